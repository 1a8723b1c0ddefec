// Draws the preview of a change of the address plan, such as a split, as two maps of the same addresses: before and
// after.

/** @import {PlanChange, PlanPool} from "../types.js" */

import { h } from "../lib/dom.js";
import * as ip from "../lib/ip.js";
import { COLUMNS, rectangle } from "./geometry.js";

/** A map has at most 2^8 cells. */
const CELL_BITS = 8;

/** @param {PlanChange} change */
export function drawPreview({ before, after, holders }) {
  const [old, next] = [blocksOf(before, after), blocksOf(after, before)];
  const view = [...old, ...next].map(({ block }) => block).reduce(widen, undefined);
  if (!view) return undefined;
  const length = Math.min(view.bits, view.length + CELL_BITS);
  const cells = 2 ** (length - view.length);
  /** @param {ip.Prefix} block */
  const area = (block) => {
    const { row, column, rows, columns } = rectangle(view, length, block);
    return `grid-area: ${row + 1} / ${column + 1} / span ${rows} / span ${columns};`;
  };
  const held = holders.map(({ cidr }) => ip.prefix(cidr)).filter((block) => ip.contains(view, block));
  const marks = [...new Set(held.map(area))];
  /** @type {(title: string, blocks: typeof old) => HTMLElement} */
  const map = (title, blocks) =>
    h(
      "figure",
      { "aria-label": title },
      h("figcaption", {}, title, " ", h("span", { class: "address" }, ip.cidr(view))),
      h(
        "div",
        { class: "plan-map", style: `--columns: ${Math.min(COLUMNS, cells)}; --rows: ${Math.ceil(cells / COLUMNS)};` },
        marks.map((style) => h("i", { style })),
        blocks.map(({ name, cidr, block }) =>
          h("span", { style: area(block), title: `${name} ${cidr}` }, h("b", {}, name, " ", h("small", {}, cidr))),
        ),
      ),
    );
  const legend = marks.length > 0 && h("small", {}, "Colored cells have hosts whose network configuration changes.");
  return h("div", { class: "plan-maps" }, map("Before", old), map("After", next), legend);
}

/**
 * The CIDRs of the pools that `others` lacks, or has with other CIDRs.
 * @param {PlanPool[]} pools
 * @param {PlanPool[]} others
 */
function blocksOf(pools, others) {
  /** @param {PlanPool} pool */
  const key = ({ name, cidrs }) => [name, ...cidrs.map(({ cidr }) => cidr)].join(" ");
  const unchanged = new Set(others.map(key));
  return pools
    .filter((pool) => !unchanged.has(key(pool)))
    .flatMap(({ name, cidrs }) => cidrs.map(({ cidr }) => ({ name, cidr, block: ip.prefix(cidr) })));
}

/**
 * @param {ip.Prefix | undefined} view
 * @param {ip.Prefix} block
 */
function widen(view, block) {
  return ip.span(view ?? block, block);
}
