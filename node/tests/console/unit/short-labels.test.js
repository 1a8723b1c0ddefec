import assert from "node:assert/strict";
import { test } from "node:test";
import { shortLabels } from "../../../ui/lib/short-labels.js";

const shorten = (names, width = 6) =>
  shortLabels(names.map((name, index) => ({ name, place: `.${index}`, fits: (text) => text.length <= width })));

test("long names keep the part in which they differ", () => {
  for (const [names, expected] of [
    ["s07-net001 s07-net002 lab", "net001 net002 lab"],
    ["berlin-voice-lan berlin-guest-lan", "voice guest"],
    ["berlin-printers berlin-cameras", "print… camer…"],
    ["b-office-floor-1 b-office-floor-12 b-voice-floor-1", "offi…1 off…12 voic…1"],
    ["warehouse01 warehouse02", "war…01 war…02"],
    ["networkAnetwork networkBnetwork", ".0 .1"],
    ["only-one-long-name", "only-…"],
  ]) {
    assert.equal(shorten(names.split(" ")).join(" "), expected);
  }
});

test("different names never get the same label", () => {
  const words = ["a", "office", "office1", "floor-1", "floor-10"];
  const names = words.flatMap((one) => words.map((other) => `site-${one}-${other}`));
  for (let width = 3; width < 20; width++) assert.equal(new Set(shorten(names, width)).size, names.length, `width ${width}`);
});
