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
    const filter = labelFilter(query, ["rack", "constructor"]);
    assert.deepEqual([filter.hasLabels({ rack: "R1" }), filter.rest], [matches, rest], query);
  }
});

test("the link of a cell selects exactly its value", () => {
  const values = ["", "a", "a b", "a=b", '19" rack', '"a"'];
  for (const value of values) {
    const { hasLabels, rest } = labelFilter(labelTerm("my key", value), ["my key"]);
    assert.deepEqual([values.filter((own) => hasLabels({ "my key": own })), rest], [[value], ""]);
  }
});

test("labels become columns by frequency", () => {
  const keys = labelKeys([{ labels: { Name: "", rack: "", 7: "", mac: "" } }, { labels: { rack: "" } }, {}], ["mac"]);
  assert.deepEqual(keys, ["rack", "7", "Name"]);
});
