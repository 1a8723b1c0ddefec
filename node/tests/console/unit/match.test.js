import assert from "node:assert/strict";
import { test } from "node:test";
import { matcher } from "../../../ui/lib/match.js";
import { apiQueries, meantHits } from "../../../ui/lib/search.js";

test("a part of a MAC address matches in any notation", () => {
  const notations = ["0050.56ab", "00-50-56-AB", "005056ab", "00 50 56 ab", "0050-56ab", "005056-ab", "0:50:56:ab", "0050.56a"];
  const parts = [...notations, "56ab.0c01", "6ab.0c01", "ab0c", "56:ab:c:01", "0050.56ab.", "mac=0050.56ab", "MAC: 0050.56ab", "00 50 56 ab 0c 01"];
  for (const mac of ["00:50:56:ab:0c:01", "0050.56AB.0C01", "02:00:00:00:00:01, 00-50-56-ab-0c-01"]) {
    for (const query of parts) assert.ok(matcher(query)({ blocks: [], texts: [], mac }), `${query} in ${mac}`);
  }
  for (const query of ["0050.56ac", "50.56", "0505", "ab 56 50"]) {
    assert.ok(!matcher(query)({ blocks: [], texts: [], mac: "00:50:56:ab:0c:01" }), query);
  }
});

test("a VLAN matches only as a whole number", () => {
  const rows = [
    { vlan: 20, texts: ["office"] },
    { vlan: 120, texts: ["vlan120", "room 20"] },
    { vlan: 200, texts: ["vlan200", "VLAN 200"] },
    { texts: ["vlan20-printers"] },
  ].map((row) => ({ ...row, blocks: [] }));
  for (const query of ["vlan 20", "VLAN20", "vlan=20", "vlan = 020", "vlan-20", "VLAN-ID: 20"]) {
    assert.deepEqual(rows.map(matcher(query)), [true, false, false, true], query);
  }
  assert.deepEqual(rows.map(matcher("office vlan 20")), [true, false, false, false]);
});

test("a word matches with any accents", () => {
  const row = { blocks: [], texts: ["Straße", "Büro", "Łódź"] };
  for (const query of ["strasse", "BUERO", "buro", '"Büro"', "lodz"]) assert.ok(matcher(query)(row), query);
});

test("the search asks for the notations that the API knows", () => {
  for (const [query, sent] of [
    ["printer 10.20", ["printer 10.20"]],
    ["VLAN-020", ["vlan 20"]],
    ['room="Büro 1"', ["room= Büro 1"]],
    ["hp 0050.56AB", ["hp 0050.56AB", "hp 00:50:56:ab"]],
    ["0050.56ab.0c01", ["0050.56ab.0c01"]],
    ["2001:db8::1", ["2001:db8::1"]],
  ]) {
    assert.deepEqual(apiQueries(query), sent);
  }
});

test("the search keeps the hits that were meant", () => {
  const hit = (name, labels, kind = "Claim") => ({ kind, name, labels });
  const names = (query, ...answers) =>
    meantHits(query, answers, (name) => ({ status: { vlan: Number(name.slice(1)) } })).map(({ name }) => name);
  assert.deepEqual(names("vlan 20", [hit("n20", {}, "Pool"), hit("n120", {}, "Pool"), hit("pc", { vlan: "20" })]), ["n20", "pc"]);
  assert.deepEqual(names("room=Büro 1", [hit("a", { room: "Büro 1" }), hit("b1", { room: "Büro 12" })]), ["a"]);
  const byMac = [hit("a", { mac: "02:00:00:00:20:24" }), hit("b", { since: "20:24" })];
  assert.deepEqual(names("2024", [hit("pc-2024"), byMac[0]], byMac), ["pc-2024", "a"]);
});
