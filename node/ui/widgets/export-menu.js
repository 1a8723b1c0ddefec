// The menu that saves a table's rows as one of several CSV files.

import { download, record } from "../lib/csv.js";
import { plural } from "../lib/format.js";
import { problemOf } from "../state/api.js";
import { createMenu } from "./menu.js";
import { toast } from "./parts.js";

/** @param {Record<string, () => Promise<[name: string, records: string[]]>>} files By the label of their menu item. */
export function exportMenu(files) {
  const menu = createMenu("Export");

  /** @param {(typeof files)[string]} build */
  async function save(build) {
    toast("Preparing the file…");
    try {
      const [name, lines] = await build();
      download(`${name}.csv`, lines);
      toast(`Exported ${plural(lines.length - 1, "row")} to ${name}.csv.`);
    } catch (error) {
      toast(`The export failed. ${problemOf(error).detail}`);
    }
  }

  menu.update(Object.fromEntries(Object.entries(files).map(([label, build]) => [label, () => save(build)])));
  return menu.element;
}

/**
 * The headings, and a CSV record for each row.
 * @template Row
 * @param {Record<string, (row: Row) => string | number | undefined>} columns
 * @param {Row[]} rows
 */
export function records(columns, rows) {
  const cells = Object.values(columns);
  return [record(Object.keys(columns)), ...rows.map((row) => record(cells.map((cell) => cell(row))))];
}
