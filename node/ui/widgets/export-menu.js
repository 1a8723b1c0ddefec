// The menu that saves a table's rows as one of several CSV files.

import { download } from "../lib/csv.js";
import { plural } from "../lib/format.js";
import { problemOf } from "../state/api.js";
import { createMenu } from "./menu.js";
import { toast } from "./parts.js";

/** @typedef {{records: string[], rows: number}} ExportedFile `rows` does not count the headings. */

/**
 * @param {Record<string, () => Promise<[name: string, file: ExportedFile]>>} files The function that builds each file, by the
 *   label of its menu item.
 */
export function exportMenu(files) {
  const menu = createMenu("Export");

  /** @param {(typeof files)[string]} build */
  async function save(build) {
    toast("Preparing the file…");
    try {
      const [name, { records, rows }] = await build();
      download(`${name}.csv`, records);
      toast(`Exported ${plural(rows, "row")} to ${name}.csv.`);
    } catch (error) {
      toast(`The export failed. ${problemOf(error).detail}`);
    }
  }

  menu.update(Object.fromEntries(Object.entries(files).map(([label, build]) => [label, () => save(build)])));
  return menu.element;
}
