// Labels as the columns and filters of a table.

/** @import {Labels} from "../types.js" */

/** `key=value` as a whole word. Either side may be quoted, with a quote inside it doubled. */
const TERM = /(?<!\S)("(?:[^"]|"")*"|[^\s="]+)=("(?:[^"]|"")*"|\S*)(?!\S)/g;

/**
 * @param {Labels | undefined} labels
 * @param {string} key It may be the name of a property that every object has, such as `constructor`.
 */
export function labelOf(labels, key) {
  return labels && Object.hasOwn(labels, key) ? labels[key] : undefined;
}

/**
 * The keys that occur, the most frequent first.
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
 * Takes the terms about labels out of a filter's text. `rack=r1` needs the whole value, in any case, so it does not
 * match `r10`. `rack=` matches any value.
 * @param {string} query
 * @param {string[]} keys A term with another key stays in the text.
 * @returns {{rest: string, hasLabels: (labels?: Labels) => boolean}}
 */
export function labelFilter(query, keys) {
  /** @type {((labels?: Labels) => boolean)[]} */
  const tests = [];
  const rest = query.replace(TERM, (term, key, value) => {
    const named = keys.filter((known) => known.toLowerCase() === unquoted(key));
    if (named.length === 0) return term;
    const wanted = unquoted(value);
    const matches = (/** @type {string | undefined} */ own) => own !== undefined && (!value || own.toLowerCase() === wanted);
    tests.push((labels) => named.some((known) => matches(labelOf(labels, known))));
    return "";
  });
  return { rest: rest.trim(), hasLabels: (labels) => tests.every((test) => test(labels)) };
}

/** @param {string} text */
function unquoted(text) {
  return (/^".*"$/s.test(text) ? text.slice(1, -1).replaceAll('""', '"') : text).toLowerCase();
}
