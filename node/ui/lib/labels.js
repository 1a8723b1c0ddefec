// Labels as the columns and filters of a table.

/** @import {Labels} from "../types.js" */

import { fold, spellings } from "./match.js";

/**
 * The pattern for a quoted text, in which a quote is doubled. It also accepts the typographic quotes that phones and word
 * processors write.
 */
const QUOTED = `"(?:[^"]|"")*"|[„“][^“”]*[“”]`;
/** Keys that `labelFilter` ignores, because a table's filter has separate rules for `vlan=` and `mac=`. */
const OTHER_TERMS = ["vlan", "mac"];

/**
 * @param {Labels | undefined} labels
 * @param {string} key The label's key. It may be the name of a property that every object has, such as `constructor`.
 */
export function labelOf(labels, key) {
  return labels && Object.hasOwn(labels, key) ? labels[key] : undefined;
}

/**
 * Returns the label keys that occur in `rows`, the most frequent first.
 * @param {{labels?: Labels}[]} rows
 * @param {string[]} [except]
 */
export function labelKeys(rows, except = []) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const { labels = {} } of rows) for (const key of Object.keys(labels)) counts.set(key, (counts.get(key) ?? 0) + 1);
  const sorted = [...counts].sort(([one, ones], [other, others]) => others - ones || one.localeCompare(other));
  return sorted.map(([key]) => key).filter((key) => !except.includes(key));
}

/**
 * The text of a filter that selects one value of a label.
 * @param {string} key
 * @param {string} value
 */
export function labelTerm(key, value) {
  return [key, value].map((text) => (/^[^\s="]+$/.test(text) ? text : `"${text.replaceAll('"', '""')}"`)).join("=");
}

/**
 * Takes the terms about labels out of a filter's text, and returns the remaining text and a test for those terms.
 *
 * `rack=r1` matches the whole value, ignoring case, so it does not match `r10`. `rack=` matches any value. A value with spaces
 * needs no quotes: the term takes the longest run of following words that is the label's value in some row.
 * @param {string} query
 * @param {{labels?: Labels}[]} rows A term with a key that no row has stays in the text.
 * @returns {{rest: string, hasLabels: (labels?: Labels) => boolean}}
 */
export function labelFilter(query, rows) {
  const keys = query.includes("=") ? labelKeys(rows, OTHER_TERMS) : [];
  const spaced = keys.filter((key) => /\s/.test(key)).map((key) => `${key.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")}|`);
  const start = new RegExp(`(?<!\\S)(${spaced.join("")}${QUOTED}|[^\\s="]+)\\s*=`, "gi");
  /** @type {((labels?: Labels) => boolean)[]} */
  const tests = [];
  let [rest, position] = ["", 0];
  for (const { 0: head, 1: key = "", index } of query.matchAll(start)) {
    const named = keys.filter((known) => fold(known) === fold(unquoted(key)));
    if (index < position || named.length === 0) continue;
    /** @param {Labels} [labels] */
    const valuesOf = (labels) => named.flatMap((known) => labelOf(labels, known) ?? []);
    const { length, wanted } = readValue(query.slice(index + head.length), [
      ...new Set(rows.flatMap((row) => valuesOf(row.labels))),
    ]);
    tests.push((labels) => valuesOf(labels).some((own) => wanted.has(own)));
    rest += query.slice(position, index);
    position = index + head.length + length;
  }
  return { rest: (rest + query.slice(position)).trim(), hasLabels: (labels) => tests.every((test) => test(labels)) };
}

/**
 * Reads a label's value at the start of a text. Accents are ignored, unless a label has the value with exactly the typed accents.
 * @param {string} text The text after the equals sign.
 * @param {string[]} values The values that the label has in the rows.
 * @returns {{length: number, wanted: Set<string>}} The number of characters read, and the values that they stand for.
 */
function readValue(text, values) {
  const quoted = new RegExp(`^\\s*(?:${QUOTED}|'[^']*')(?!\\S)`).exec(text)?.[0];
  const runs = [...text.matchAll(/\S+/g)].map((word) => text.slice(0, word.index + word[0].length)).reverse();
  /** @param {string} value */
  const tidy = (value) => value.trim().replace(/\s+/g, " ");
  for (const run of quoted ? [quoted] : runs) {
    const typed = [run.trim(), unquoted(run.trim())].slice(run.trim().startsWith('"') ? 1 : 0);
    const exact = values.filter((own) => typed.some((it) => it.toLowerCase() === own.toLowerCase()));
    const folded = typed.map((it) => fold(tidy(it)));
    const found = exact.length > 0 ? exact : values.filter((own) => spellings(tidy(own)).some((it) => folded.includes(it)));
    if (found.length > 0 || quoted) return { length: run.length, wanted: new Set(found) };
  }
  const length = text.search(/\s|$/);
  return { length, wanted: new Set(length === 0 ? values : []) };
}

/** @param {string} text */
function unquoted(text) {
  if (/^".*"$/s.test(text)) return text.slice(1, -1).replaceAll('""', '"');
  return /^('.*'|[„“].*[“”])$/s.test(text) ? text.slice(1, -1) : text;
}
