// The text filter of the tables of subnets and hosts.

/** @import {Prefix} from "./ip.js" */

import { macsInLabel, parseMac } from "./host.js";
import * as ip from "./ip.js";

/** @typedef {{blocks: Prefix[], texts: (string | undefined)[], vlan?: number, mac?: string}} Searchable */

/**
 * A test of whether a row has every word of a query. An address or CIDR matches the blocks that overlap it, a MAC
 * address matches in any notation, and `vlan 30` matches that VLAN. Any other word is a part of a text, in any case
 * and with any accents.
 * @param {string} query
 * @returns {(row: Searchable) => boolean}
 */
export function matcher(query) {
  const words = fold(query).match(/vlan[\s=]*\d+(?!\S)|\S+/g) ?? [];
  const tests = words.map(wordTest);
  return (row) => tests.every((test) => test(row));
}

/**
 * @param {string} word
 * @returns {(row: Searchable) => boolean}
 */
function wordTest(word) {
  const block = ip.parse(word);
  if (block) return ({ blocks }) => blocks.some((own) => ip.contains(own, block) || ip.contains(block, own));
  const vlan = /^vlan[\s=]*(\d+)$/.exec(word)?.[1];
  const mac = parseMac(word).value;
  return (row) =>
    (vlan !== undefined && row.vlan === Number(vlan)) ||
    (mac !== undefined && macsInLabel(row.mac).includes(mac)) ||
    fold([...row.texts, row.vlan, row.mac].join("\n")).includes(word);
}

/** @param {string} text */
function fold(text) {
  return text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase();
}
