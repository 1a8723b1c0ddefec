// The limits of one import in the browser. docs/reference/console.md lists them.

import { count } from "../lib/format.js";

export const FILE_BYTES_MAX = 4 << 20;
/** Maximum unpacked size of a workbook's XML, whose DOM takes many times as much memory. */
export const UNPACKED_BYTES_MAX = 16 << 20;
export const SHEETS_MAX = 100;
export const COLUMNS_MAX = 100;
/** Maximum number of rows in all sheets together. */
export const ROWS_MAX = 10_000;
/** Maximum number of new sites and subnets in one import, because each needs its own request. */
export const POOLS_MAX = 500;
/** Maximum number of characters in an imported cell. No name, label or note can be longer. */
export const CELL_LENGTH_MAX = 1024;

/** The error for an import that exceeds one of the console's limits. */
export class TooLarge extends Error {
  /** @param {number} limit @param {string} what */
  constructor(limit, what) {
    super(`The console imports at most ${count(limit)} ${what} at a time. Import them in parts, or use ipamctl import.`);
  }
}
