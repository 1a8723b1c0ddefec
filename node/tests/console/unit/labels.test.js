import assert from "node:assert/strict";
import { test } from "node:test";
import { labelFilter, labelKeys, labelTerm } from "../../../ui/lib/labels.js";

test("a term needs the whole value of a known label", () => {
  for (const [query, matches, rest] of [
    ["RACK=r1 web", true, "web"],
    ["rack=r", false, ""],
    ["rack=", true, ""],
    ['rack=""', false, ""],
    ["rack=r1 constructor=", false, ""],
    ["vlan=20", true, "vlan=20"],
  ]) {
    const filter = labelFilter(query, [{ labels: { rack: "R1" } }, { labels: { constructor: "" } }]);
    assert.deepEqual([filter.hasLabels({ rack: "R1" }), filter.rest], [matches, rest], query);
  }
});

test("the link of a cell selects exactly its value", () => {
  const values = ["", "a", "a b", "a=b", '19" rack', '"a"'];
  for (const value of values) {
    const { hasLabels, rest } = labelFilter(labelTerm("my key", value), values.map((own) => ({ labels: { "my key": own } })));
    assert.deepEqual([values.filter((own) => hasLabels({ "my key": own })), rest], [[value], ""]);
  }
});

test("a value with spaces or accents needs no quotes", () => {
  const values = ["Büro", "Büro 1", "Büro 10", "Buro 2", "Büro 2", "Große Halle Süd", "a (b)"];
  const rows = values.map((room) => ({ labels: { room, "serial no.": "AB 1" } }));
  for (const [query, found, rest = ""] of [
    ["room=Büro 1", ["Büro 1"]],
    ["pc room=Büro 1 hp", ["Büro 1"], "pc  hp"],
    ["room=Büro", ["Büro"]],
    ["room=Büro pc", ["Büro"], "pc"],
    ["Room = büro  10", ["Büro 10"]],
    ["room=buro 1", ["Büro 1"]],
    ["room=Buero 1", ["Büro 1"]],
    ["room=Bu\u0308ro 1", ["Büro 1"]],
    ["room=Büro 2", ["Büro 2"]],
    ["room=grosse halle sud", ["Große Halle Süd"]],
    ["room=„Büro 1“", ["Büro 1"]],
    ["room='Büro 1'", ["Büro 1"]],
    ['room="Büro" 1', ["Büro"], "1"],
    ["room=a (b) serial no.=ab 1", ["a (b)"]],
    ["room=Keller 1", [], "1"],
  ]) {
    const filter = labelFilter(query, rows);
    const rooms = rows.filter(({ labels }) => filter.hasLabels(labels)).map(({ labels }) => labels.room);
    assert.deepEqual([rooms, filter.rest], [found, rest], query);
  }
});

test("labels become columns by frequency", () => {
  const keys = labelKeys([{ labels: { Name: "", rack: "", 7: "", mac: "" } }, { labels: { rack: "" } }, {}], ["mac"]);
  assert.deepEqual(keys, ["rack", "7", "Name"]);
});
