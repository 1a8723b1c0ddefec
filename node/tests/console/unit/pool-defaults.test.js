import assert from "node:assert/strict";
import { test } from "node:test";
import { prefix } from "../../../ui/lib/ip.js";
import { isSite, parseVlan, siteDefaults, siteVlanDefaults, subnetDefaults, vlanText } from "../../../ui/lib/pool-defaults.js";
import { previewDomain } from "../../../ui/lib/vlan-domain.js";

test("an empty site is recognized by the size of its subnets", () => {
  const sizes = { "10.0.0.0/8": 24, "10.0.0.0/24": 26, "10.0.0.0/30": 31, "fd00::/48": 64, "fd00::/64": 66 };
  for (const [cidr, defaultPrefixLength] of Object.entries(sizes)) {
    assert.deepEqual(siteDefaults(prefix(cidr)), { defaultPrefixLength });
    assert(isSite({ status: { family: cidr.includes(":") ? "IPv6" : "IPv4", children: 0, defaultPrefixLength } }));
  }
  assert(!isSite({ status: { family: "IPv4", children: 0, defaultPrefixLength: 32 } }));
});

test("a site inherits ranges, but not a domain", () => {
  const parent = { status: { vlanDomain: "corp", vlanRanges: ["5-9"] } };
  assert.deepEqual(siteVlanDefaults("rome", parent), { vlanDomain: "rome", vlanRanges: undefined });
});

test("a gateway is proposed only for a link that needs its own", () => {
  const gateway = (cidr, ...cidrs) => subnetDefaults(prefix(cidr), { status: { cidrs } }).gateway;
  assert.equal(gateway("10.0.0.0/30"), "first");
  assert.equal(gateway("10.0.0.0/24", { gatewayRule: "last" }), "last");
  assert.equal(gateway("10.0.0.0/24", { flat: true }), undefined);
  for (const cidr of ["10.0.0.0/31", "10.0.0.0/32", "fd00::/127"]) assert.equal(gateway(cidr), undefined);
});

test("a VLAN entry is read or refused", () => {
  const valid = { "001": "1", "VLAN 4094": "4094", "Servers (8)": "8", " Next ": "next", "same as Lab:1": "same-as:Lab:1" };
  for (const [text, flag] of Object.entries(valid)) assert.equal(vlanText(parseVlan(text).value), flag);
  for (const text of ["0", "4095", "-1", "1.5", "1e2", "10,20", "a (1), b (2)", "same-as:"]) assert(parseVlan(text).problem, text);
  assert.deepEqual(parseVlan(" "), {});
});

test("a domain's preview covers its members and the pools that would inherit it", () => {
  const all = [
    { name: "top", status: {} },
    { name: "a", parent: "top", status: { vlan: 10 } },
    { name: "heir", parent: "a", status: { vlan: 10, vlanInherited: true } },
    { name: "typo", parent: "top", status: { invalidVlan: "9999" } },
    { name: "own", parent: "top", vlanDomain: "other", status: { vlanDomain: "other" } },
    { name: "b", parent: "own", status: { vlan: 10, vlanDomain: "other" } },
    ...[10, 20, 20].map((vlan, index) => ({ name: `member${index}`, status: { vlan, vlanDomain: "d" } })),
  ];
  const { duplicates, invalid } = previewDomain(all, all[0], "d");
  assert.deepEqual(duplicates, [{ id: 10, pools: ["a", "member0"] }]);
  assert.deepEqual(invalid, [all[3]]);
});

test("a domain's preview counts an ID that it inherits from outside", () => {
  const inherited = { vlan: 100, vlanInherited: true };
  const all = [
    { name: "campus", status: { vlan: 100 } },
    { name: "site", parent: "campus", status: inherited },
    { name: "plain", parent: "site", status: inherited },
    { name: "west", parent: "campus", vlanDomain: "d", status: { ...inherited, vlanDomain: "d" } },
  ];
  assert.deepEqual(previewDomain(all, all[1], "d").duplicates, []);
  all.push({ name: "own", parent: "site", status: { vlan: 100 } });
  assert.deepEqual(previewDomain(all, all[1], "d").duplicates, [{ id: 100, pools: ["own", "site"] }]);
});
