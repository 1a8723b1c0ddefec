// The text filter of the tables of subnets and hosts, and the terms that it shares with the search.

/** @import {Prefix} from "./ip.js" */

import { macsInLabel, parseMac } from "./host.js";
import * as ip from "./ip.js";

/** @typedef {{blocks: Prefix[], texts: (string | undefined)[], vlan?: number, mac?: string}} Searchable */

/** Matches a VLAN in a query, such as `vlan 20`, `VLAN20`, `vlan=020` or `VLAN-ID: 20`. The capture group is the ID. */
export const VLAN_TERM = /(?<!\S)vlan(?:[\s_-]?id)?[\s=:#_-]*(\d+)(?!\S)/gi;
const VLAN_IN_TEXT = /vlan(?:[ _-]?id)?[ =:#_-]*(\d+)/gi;
/**
 * Matches three to six bytes of a MAC address that spaces separate, such as `00 50 56`. Only two numbers would too often be
 * something else.
 */
const SPACED_BYTES = /(?<!\S)[\da-f]{2}(?: [\da-f]{2}){2,5}(?!\S)/gi;
/**
 * @type {Record<string, string>} Plain spellings of the letters that Unicode does not decompose. The server's search replaces the
 *   same letters.
 */
const LETTERS = { ß: "ss", æ: "ae", œ: "oe", ø: "o", ł: "l", đ: "d", ð: "d", ħ: "h", ı: "i", ς: "σ" };

/**
 * A test of whether a row has every word of a query. An address or CIDR matches the blocks that overlap it, a MAC address or a
 * part of one matches in any notation, and `vlan 30` matches that VLAN. Any other word matches a part of the row's texts,
 * ignoring case and accents.
 * @param {string} query
 * @returns {(row: Searchable) => boolean}
 */
export function matcher(query) {
  const vlans = [...query.matchAll(VLAN_TERM)].map(([, id]) => Number(id));
  const tests = queryWords(query.replace(VLAN_TERM, "")).map(wordTest);
  return (row) => vlans.every((id) => isOfVlan(row, id)) && tests.every((test) => test(row));
}

/**
 * The words of a query, without quotes and without `mac=` or `mac:`. Bytes that are separated by spaces are one word.
 * @param {string} query
 */
export function queryWords(query) {
  const joined = query.replace(/(?<!\S)mac\s*[=:]|["„“”]/gi, " ").replace(SPACED_BYTES, (bytes) => bytes.replaceAll(" ", "\0"));
  return (joined.match(/\S+/g) ?? []).map((word) => word.replaceAll("\0", " "));
}

/**
 * Whether a row has a VLAN, or a text that names the VLAN, such as the name `vlan20-printers`.
 * @param {Pick<Searchable, "vlan" | "texts">} row
 * @param {number} id
 */
export function isOfVlan({ vlan, texts }, id) {
  return vlan === id || [...texts.join("\n").matchAll(VLAN_IN_TEXT)].some(([, number]) => Number(number) === id);
}

/**
 * Converts a MAC address, or a part of one, to the stored notation: `0050.56ab` becomes `00:50:56:ab`. Returns undefined if the
 * word has fewer than four digits, or is not written like a MAC address, such as `10.20`.
 * @param {string} word
 */
export function macPart(word) {
  const whole = parseMac(word).value;
  const groups = word
    .toLowerCase()
    .split(/[:. -]/)
    .filter(Boolean);
  if (whole || !/^[\da-f:. -]+$/i.test(word)) return whole;
  const width = Math.max(...groups.map(({ length }) => length));
  const isOneGroup = groups.length === 1;
  if (!isOneGroup && !(word.includes(".") ? [4] : [2, 4, 6]).includes(width)) return undefined;
  // Only the first and last group may be incomplete. Pad the inner bytes, because some programs omit a byte's leading
  // zero.
  const inner = groups.slice(1, -1).map((group) => (width === 2 ? group.padStart(2, "0") : group));
  if (inner.some(({ length }) => length !== width)) return undefined;
  const [first = "", last = ""] = [groups[0], isOneGroup ? "" : groups.at(-1)];
  const digits = [first, ...inner, last].join("");
  if (digits.length < 4 || digits.length > 12) return undefined;
  const half = isOneGroup ? 0 : first.length % 2;
  return [digits.slice(0, half), ...(digits.slice(half).match(/..?/g) ?? [])].filter(Boolean).join(":");
}

/**
 * @param {string} word
 * @returns {(row: Searchable) => boolean}
 */
function wordTest(word) {
  const block = ip.parse(word);
  if (block) return ({ blocks }) => blocks.some((own) => ip.contains(own, block) || ip.contains(block, own));
  const [part, folded] = [macPart(word), fold(word)];
  return (row) =>
    (part !== undefined && macsInLabel(row.mac).some((mac) => mac.includes(part))) ||
    spellings([...row.texts, row.vlan, row.mac].join("\n")).some((text) => text.includes(folded));
}

/**
 * Returns the spellings under which a search finds a text, in lower case and without accents. "Büro" has two: `buro` and `buero`.
 * @param {string} text
 */
export function spellings(text) {
  const expanded = text.normalize("NFC").replace(/[äöü]/gi, "$&e");
  return expanded.length > text.normalize("NFC").length ? [fold(text), fold(expanded)] : [fold(text)];
}

/**
 * A text in lower case and without accents.
 * @param {string} text
 */
export function fold(text) {
  const plain = text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase();
  return plain.replace(/[^ -~\n]/g, (letter) => LETTERS[letter] ?? letter);
}
