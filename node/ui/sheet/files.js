// Turns files and pasted text into grids.

/** @import {Grid} from "./types.js" */

import { decodeText, guessSeparator, readRows } from "../lib/csv.js";
import { isAddresses, isSize } from "./addresses.js";
import { isHeadings } from "./columns.js";
import { CELL_LENGTH_MAX, COLUMNS_MAX, FILE_BYTES_MAX, ROWS_MAX } from "./limits.js";
import { readWorkbook } from "./xlsx.js";
import { UnreadableFile } from "./zip.js";

/**
 * Matches a typed line, such as `office 10.1.0.0/24 10 note`. Spaces cannot mark an empty field, so a number after the CIDR is
 * always the VLAN.
 */
const TYPED_LINE =
  /^(?<name>.*?)(?<block>(?<=^|[ ,;])[\da-f.:]+\/\d+|\/\d+)(?: *[ ,;] *(?:(?:vlan[ =]*)?(?<vlan>\d+|next|same-as:[^ ,;]+)(?:[ ,;]+|$)|[,;] *)?(?<note>.*))?$/i;

/**
 * Reads an .xlsx or CSV file, and returns a grid for each sheet. Throws `UnreadableFile`.
 * @param {File} file
 * @param {string} [separator] The separator of a text file. By default it is guessed.
 * @returns {Promise<Grid[]>}
 */
export async function readFile(file, separator) {
  if (file.size > FILE_BYTES_MAX) throw new UnreadableFile(`is larger than ${FILE_BYTES_MAX >> 20} MiB`);
  if (/\.(xlsb?|f?ods|numbers|json|ya?ml|xml)$/i.test(file.name)) throw new UnreadableFile("is neither .xlsx nor CSV");
  const buffer = await file.arrayBuffer().catch(() => Promise.reject(new UnreadableFile("cannot be opened")));
  const signature = buffer.byteLength >= 4 && new DataView(buffer).getUint32(0);
  if (signature === 0xd0cf11e0) throw new UnreadableFile("has a password, or is an .xls workbook");
  const text = signature === 0x504b0304 ? undefined : decodeText(new Uint8Array(buffer));
  if (text?.includes("\0")) throw new UnreadableFile("is neither .xlsx nor CSV");
  const grids =
    text === undefined ? await readWorkbook(buffer) : [readText(file.name.replace(/(?<=.)\.[a-z]+$/i, ""), text, separator)];
  if (grids.every(({ rows, isWide }) => rows.length === 0 && !isWide)) throw new UnreadableFile("is empty");
  return grids;
}

/**
 * Reads CSV text, pasted cells or typed lines as a grid. It stops at twice `ROWS_MAX` rows, so a text that is cut off is still
 * refused as too large.
 * @param {string} name Empty for pasted text, which may also be typed lines.
 * @param {string} content
 * @param {string} [chosen] The separator. By default it is guessed.
 * @returns {Grid}
 */
export function readText(name, content, chosen) {
  const text = content.replace(/\r+\n?/g, "\n");
  const separator = chosen || guessSeparator(text);
  const rows = readRows(text, separator, 2 * ROWS_MAX);
  /** @param {{cells: string[]}} row */
  const isTyped = ({ cells }) =>
    cells.some((cell) => /(^|\s)([\da-f]*[.:][\da-f.:]*)?\/\d+(\s|$)/i.test(cell)) &&
    (separator === " " || !cells.some((cell) => isSize(cell) || isAddresses(cell)));
  if (name || chosen || text.includes("\t") || !rows.some(isTyped) || rows.some(({ cells }) => isHeadings(cells))) {
    const isWide = rows.some(({ cells }) => cells.findLastIndex(Boolean) >= COLUMNS_MAX);
    return { name, separator, isWide, rows: rows.map(({ number, cells }) => ({ number, cells: cells.slice(0, COLUMNS_MAX) })) };
  }
  const lines = text.split("\n").flatMap((line, index) => (line.trim() ? { line: line.trim(), number: index + 1 } : []));
  const typed = lines.slice(0, 2 * ROWS_MAX).map(({ line, number }) => {
    const fields = line.length > CELL_LENGTH_MAX ? undefined : TYPED_LINE.exec(line)?.groups;
    const { name = "", block = line, vlan = "", note = "" } = fields ?? {};
    return { number, cells: [name.replace(/[ ,;]+$/, ""), block, vlan, note] };
  });
  return { name, separator, isTyped: true, rows: typed };
}
