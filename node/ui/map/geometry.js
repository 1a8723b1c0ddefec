// How a view is divided into cells, and which view a zoom leads to.
//
// The map zooms one octet at a time. Cells are in address order, 16 per row, so every prefix is a rectangle.

/** @import {Range} from "../lib/range.js" */

import * as ip from "../lib/ip.js";

export const COLUMNS = 16;

/**
 * The prefix length of the next zoom level: the next octet boundary.
 * @param {ip.Prefix} view
 */
export function zoomLength(view) {
  return Math.min(view.bits, (view.length & ~7) + 8);
}

/**
 * The prefix length of a cell in `view`. If the view would fit into one row, as the four /24s of a /22 would, the cells are
 * smaller, so that each /24 gets a whole row.
 * @param {ip.Prefix} view
 */
export function cellLength(view) {
  const length = zoomLength(view);
  return length - view.length <= 4 && length < view.bits ? length + 4 : length;
}

/**
 * The view in which `block` covers whole cells, inside the pool's CIDR `top`.
 * @param {ip.Prefix} block
 * @param {ip.Prefix} top
 */
export function viewOf(block, top) {
  const view = ip.resize(block, Math.max(top.length, (block.length - 1) & ~7));
  return cellLength(top) >= block.length ? top : view;
}

/**
 * The zoom levels from the pool's CIDR `top` down to `view`.
 * @param {ip.Prefix} top
 * @param {ip.Prefix} view
 */
export function zoomPath(top, view) {
  const path = [];
  for (let level = top; level.length < view.length; level = ip.resize(view, zoomLength(level))) path.push(level);
  return [...path, view];
}

/**
 * The cells that a block touches in a view, by zero-based row and column.
 * @param {ip.Prefix} view
 * @param {number} length The prefix length of a cell.
 * @param {ip.Prefix} block A block that overlaps the view.
 */
export function rectangle(view, length, block) {
  const part = block.length < view.length ? view : block;
  const index = Number((part.first - view.first) >> BigInt(view.bits - length));
  const cells = 2 ** Math.max(0, length - part.length);
  return {
    index,
    cells,
    row: Math.floor(index / COLUMNS),
    column: index % COLUMNS,
    rows: Math.ceil(cells / COLUMNS),
    columns: Math.min(cells, COLUMNS),
  };
}

/**
 * The cells that a range in a view touches: the rest of its first row, its whole rows, and the start of its last row.
 * @param {ip.Prefix} view
 * @param {number} length The prefix length of a cell.
 * @param {Range} range
 * @returns {ReturnType<typeof rectangle>[]}
 */
export function rectangles(view, length, range) {
  const [first = 0, last = 0] = [range.first, range.last].map((it) => Number((it - view.first) >> BigInt(view.bits - length)));
  const shapes = [];
  for (let index = first; index <= last; ) {
    const [column, left] = [index % COLUMNS, last + 1 - index];
    const columns = Math.min(left, COLUMNS - column);
    const rows = columns === COLUMNS ? Math.floor(left / COLUMNS) : 1;
    shapes.push({ index, cells: rows * columns, row: Math.floor(index / COLUMNS), column, rows, columns });
    index += rows * columns;
  }
  return shapes;
}

/**
 * The octet of a block's address that contains the last bit of its prefix.
 * @param {ip.Prefix} block
 */
export function lastOctet({ bits, first, length }) {
  return Number((first >> BigInt(bits - Math.ceil(length / 8) * 8)) & 255n);
}
