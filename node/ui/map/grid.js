// Draws the cells of one view, with child pools, multi-cell claims and the selection on top.

/** @import {Range} from "../lib/range.js" */
/** @import {Cell, Grid} from "../types.js" */

import { h } from "../lib/dom.js";
import { percent, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { asPrefix, between, covers } from "../lib/range.js";
import { reservedFor } from "../lib/reserved.js";
import { poolHref } from "../state/route.js";
import { COLUMNS, lastOctet, rectangle, rectangles } from "./geometry.js";

/** The smallest share of a partly used cell that is drawn as filled, so that even one used address in a huge cell is visible. */
const FILL_MIN = 0.14;
/**
 * Maximum length of the start that the labels of IPv6 rows share. A longer start is shown as "…:", to leave room for the cells.
 */
const SHARED_CHARACTERS_MAX = 21;

/**
 * @param {Grid} grid
 * @param {Range | undefined} range The selection.
 * @param {string | undefined} cursor The CIDR of the cell that was focused last.
 */
export function drawGrid(grid, range, cursor) {
  const view = ip.prefix(grid.cidr);
  const columns = Math.min(COLUMNS, grid.items.length);
  const shapes = range && covers(between(view), range) ? rectangles(view, grid.prefixLength, range) : [];
  const [selection] = shapes;
  const selected = range && asPrefix(range);
  const cursorIndex = grid.items.findIndex((cell) => cell.cidr === cursor);
  const tabStop = cursorIndex >= 0 ? cursorIndex : (selection?.index ?? 0);
  const cells = grid.items.map((cell, index) => {
    const isSelected = shapes.some((shape) => index >= shape.index && index < shape.index + shape.cells);
    return drawCell(cell, index === tabStop, isSelected);
  });
  const rows = [];
  for (let start = 0; start < cells.length; start += COLUMNS) {
    const first = ip.prefix(grid.items[start]?.cidr ?? "");
    const label = view.bits === 32 ? rowLabelV4(first) : rowLabelV6(first, view);
    rows.push(
      h(
        "div",
        { role: "row" },
        h("span", { class: "axis row", "aria-hidden": "true" }, label),
        cells.slice(start, start + COLUMNS),
      ),
    );
  }
  const isVacant =
    selection && grid.items.slice(selection.index, selection.index + selection.cells).every(({ state }) => state === "Free");
  const hasRoom = selection && selection.columns >= (view.bits === 32 ? 4 : 8) && grid.prefixLength < view.bits;
  const selectionLabel = selected && isVacant && hasRoom && h("span", { "aria-hidden": "true" }, ip.cidr(selected));
  const step = 2 ** (-grid.prefixLength & (view.bits === 32 ? 7 : 15));
  const offsets = Array.from({ length: columns }, (_, column) => `+${(column * step).toString(view.bits === 32 ? 10 : 16)}`);
  const label = `Map of ${grid.cidr}, one /${grid.prefixLength} per cell`;
  return h(
    "div",
    {
      class: `grid ${rows.length > 4 ? "" : "short"} ${view.bits === 32 ? "" : "v6"}`,
      "data-key": grid.cidr,
      style: `--columns: ${columns};`,
    },
    h(
      "div",
      { "aria-hidden": "true" },
      h("span"),
      offsets.map((offset) => h("span", { class: "axis" }, offset)),
    ),
    h("div", { role: "grid", "aria-label": label, "aria-multiselectable": "true", "aria-describedby": "map-keys" }, rows),
    h("div", { "aria-hidden": "true" }, drawClaims(grid, view)),
    h("div", {}, drawPools(grid, view)),
    shapes.map((shape) => h("span", { class: "selection", style: area(shape) }, selectionLabel)),
  );
}

/**
 * A row's label: its first octet value, or the prefix that the row stands for.
 * @param {ip.Prefix} first The row's first cell.
 */
function rowLabelV4(first) {
  const block = first.length % 8 === 0 ? first : ip.resize(first, first.length - 4);
  const outerOctets = ip.address(block).split(".", block.length / 8 - 1);
  return [
    block !== first &&
      h(
        "span",
        {},
        outerOctets.map((octet) => `${octet}.`),
      ),
    lastOctet(block),
  ];
}

/**
 * Returns the label of an IPv6 row: the prefix that the row stands for. The address group to which the columns' offsets are added
 * is always written, even if it is zero. The groups that all rows share are in a separate span, which a narrow map hides.
 * @param {ip.Prefix} first The row's first cell.
 * @param {ip.Prefix} view
 */
function rowLabelV6(first, view) {
  const length = Math.max(view.length, first.length - 4);
  const [from, to] = [Math.max(0, Math.ceil(length / 16) - 1), Math.ceil(first.length / 16)];
  const groups = ip.groups(first).slice(from);
  // Fill the remaining groups with ones before formatting, so that `::` can only replace zeros in the shared groups.
  const shared = ip.address({ ...first, first: first.first | ((1n << BigInt(128 - 16 * from)) - 1n) });
  const head = shared.slice(0, 1 - 5 * groups.length);
  const tail = to === 8 || head.includes("::") ? groups.join(":") : `${groups.slice(0, to - from).join(":")}::`;
  return [h("span", {}, head.length > SHARED_CHARACTERS_MAX ? "…:" : head), `${tail}/${length}`];
}

/**
 * @param {Cell} cell
 * @param {boolean} isTabStop
 * @param {boolean} isSelected
 */
function drawCell(cell, isTabStop, isSelected) {
  const block = ip.prefix(cell.cidr);
  const octet = block.bits === 32 ? [h("span", { class: "dot" }, "."), lastOctet(block)] : lastOctet(block).toString(16);
  const text = block.length === block.bits && (cell.reserved_as === "Gateway" ? "gw" : octet);
  const attributes = {
    role: "gridcell",
    class: `cell ${lookOf(cell)}${cell.reserved_as === "DhcpRange" ? " dhcp" : ""}`,
    style: cell.state === "Mixed" && fillStyle(cell),
    tabindex: isTabStop ? 0 : -1,
    "data-cidr": cell.cidr,
    "aria-label": describeCell(cell),
    "aria-selected": String(isSelected),
  };
  return h("div", attributes, text && h("span", {}, text));
}

/**
 * The CSS class for a cell's state.
 * @param {Cell} cell
 */
export function lookOf({ state, used, excluded, cidr }) {
  if (state === "Mixed") return BigInt(excluded) === ip.size(ip.prefix(cidr)) ? "reserved" : used === "0" ? "carved" : "mixed";
  return {
    Free: "free",
    Allocated: "allocated",
    InUse: "allocated",
    Child: "allocated",
    Released: "grace",
    Reserved: "reserved",
  }[state];
}

/** @param {Cell} cell */
export function fillStyle(cell) {
  return `--fill: ${Math.round(100 * (FILL_MIN + (1 - FILL_MIN) * shareOf(cell)))}%;`;
}

/** @param {Cell} cell */
function shareOf(cell) {
  return Number(cell.used) / Number(ip.size(ip.prefix(cell.cidr)));
}

/**
 * A cell in words, for screen readers and the tooltip.
 * @param {Cell} cell
 */
export function describeCell(cell) {
  const holder = cell.claim ?? "another tenant";
  const used = `${cell.approximate ? "about " : ""}${percent(shareOf(cell))} used (${plural(cell.used, "address")})`;
  const state = {
    Free: "free",
    Allocated: `assigned to ${holder}`,
    InUse: `in use by ${holder}`,
    Released: `in grace period for ${holder}`,
    Reserved: ["reserved", reservedFor(cell) ?? holder].filter(Boolean).join(": "),
    Child: "a subnet of another tenant",
    Mixed: cell.used === "0" ? "contains empty subnets" : used,
  }[cell.state];
  return `${ip.short(cell.cidr)} · ${state} · in ${cell.pool}`;
}

/**
 * Draws each claim that covers several cells as one named shape.
 * @param {Grid} grid
 * @param {ip.Prefix} view
 */
function drawClaims(grid, view) {
  const blocks = new Map(
    grid.items.filter((cell) => cell.block !== cell.cidr && cell.block).map((cell) => [cell.block ?? "", cell]),
  );
  return [...blocks].map(([block, cell]) => {
    const shape = rectangle(view, grid.prefixLength, ip.prefix(block));
    const name = cell.claim ?? reservedFor(cell) ?? "another tenant";
    // Draw no shape over reserved single addresses, such as an excluded range, so that the cells still show their
    // addresses.
    if (reservedFor(cell) !== undefined && grid.prefixLength === view.bits) return undefined;
    const size = shape.columns >= 4 && h("small", {}, block.slice(block.indexOf("/")));
    // Put the name in the lower half of a one-row shape, because its pool's name may take the upper half.
    const isLow = shape.rows === 1 && grid.pools.some(({ name }) => name === cell.pool);
    return h(
      "span",
      { class: `shape ${lookOf(cell)} ${isLow ? "low" : ""}`, style: area(shape) },
      h("span", labelAttributes(name, ip.prefix(block)), name, " ", size),
    );
  });
}

/**
 * Outlines the child pools and names them, down to grandchildren.
 * @param {Grid} grid
 * @param {ip.Prefix} view
 */
function drawPools(grid, view) {
  const all = grid.pools.map(({ name, cidr }) => ({ name, cidr, block: ip.prefix(cidr) }));
  return all.map(({ name, cidr, block }, index) => {
    const depth = all.slice(0, index).filter((outer) => ip.contains(outer.block, block)).length;
    const shape = rectangle(view, grid.prefixLength, block);
    const detail = shape.columns >= 8 ? cidr : shape.columns >= 4 && `/${block.length}`;
    const link = h(
      "a",
      { href: poolHref(name), title: `Open ${name}, ${cidr}`, "aria-label": name, ...labelAttributes(name, block) },
      name,
      detail && h("small", {}, ` ${detail}`),
    );
    return h(
      "span",
      { class: `outline ${depth > 0 ? "nested" : ""} ${shape.columns === 1 ? "narrow" : ""}`, style: area(shape) },
      depth < 2 && link,
    );
  });
}

/**
 * The attributes from which `shortenLabels` makes a label's text.
 * @param {string} name
 * @param {ip.Prefix} block
 */
function labelAttributes(name, block) {
  const group = ip.groups(block)[Math.max(0, Math.ceil(block.length / 16) - 1)];
  return { "data-name": name, "data-place": block.bits === 32 ? `.${lastOctet(block)}` : `:${group}` };
}

/**
 * Places an overlay. The first row and column of the CSS grid are the axes.
 * @param {ReturnType<typeof rectangle>} shape
 */
function area({ row, column, rows, columns }) {
  return `grid-area: ${row + 2} / ${column + 2} / span ${rows} / span ${columns};`;
}
