// The limits of one import in the browser. docs/reference/console.md lists them.

import { count } from "../lib/format.js";

export const FILE_BYTES_MAX = 4 << 20;
/** Of a workbook's XML, whose DOM takes many times as much memory. */
export const UNPACKED_BYTES_MAX = 16 << 20;
export const SHEETS_MAX = 100;
export const COLUMNS_MAX = 100;
/** Of all sheets together. */
export const ROWS_MAX = 10_000;
/** New sites and subnets. Each takes a request of its own. */
export const POOLS_MAX = 500;
/** The characters of an imported cell. No field takes more. */
export const CELL_LENGTH_MAX = 1024;

/** An import exceeds one of these limits. */
export class TooLarge extends Error {
  /** @param {number} limit @param {string} what */
  constructor(limit, what) {
    super(`The console imports at most ${count(limit)} ${what} at a time. Import them in parts, or use ipamctl import.`);
  }
}
