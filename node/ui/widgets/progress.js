// Shows how far a long read has come.

import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";

/**
 * @param {string} what What is being read, such as "hosts".
 * @param {number} done
 * @param {number} [total] The expected number, if it is known.
 */
export function progress(what, done, total) {
  const text = `Reading ${what}: ${count(done)}${total ? ` of ${count(Math.max(done, total))}` : " so far"}`;
  const bar = h("progress", { "aria-label": `Reading ${what}`, value: total ? done : undefined, max: total || undefined });
  return h("p", { class: "progress muted" }, bar, text);
}
