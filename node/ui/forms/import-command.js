// The `ipamctl import` command for the files that the console cannot read, with the user's choices as flags.

/** @import {Sheet} from "../sheet/types.js" */
/** @import {Pool} from "../types.js" */

import { h } from "../lib/dom.js";
import { credentialFlags, ipamctl } from "./command.js";

/** @type {Record<string, string>} Maps a column's meaning to its name in `ipamctl import --column`, where the two differ. */
const FIELDS = {
  site: "label:site",
  "label:dns-name": "dns-name",
  "label:mac": "mac",
  first: "cidr-first",
  last: "cidr-last",
  nameservers: "reference",
  "vlan-ranges": "ignore",
  holds: "ignore",
  unused: "ignore",
};

/**
 * @param {string} tenant
 * @param {string[]} fileNames Empty if the user pasted the cells.
 * @param {Sheet[]} sheets
 * @param {Pool} [pool] The pool on whose page the import began.
 */
export function importCommand(tenant, fileNames, sheets, pool) {
  const included = sheets.filter(({ isIncluded }) => isIncluded);
  // A text file is one sheet, named after the file. If the user left that sheet out, leave the file out of the command.
  const isLeftOut = (/** @type {string} */ file) =>
    sheets.some(({ grid, isIncluded }) => !isIncluded && grid.separator && grid.name === file.replace(/(?<=.)\.[a-z]+$/i, ""));
  const files = fileNames.filter((file) => !isLeftOut(file)).map((name) => name.replace(/^-/, "./-"));
  const chosen = included.flatMap(({ columns }) => columns.filter(({ isChosen, meaning }) => isChosen && meaning));
  const space = sheets.length > 0 ? included.find((it) => it.space && !it.isExport)?.space : pool?.status.space;
  const flags = {
    sheet:
      sheets.some(({ grid, isIncluded }) => !isIncluded && !grid.separator) &&
      included.flatMap(({ grid }) => (grid.separator ? [] : grid.name)),
    column: [...new Set(chosen.map(({ title, meaning }) => `${title}=${FIELDS[meaning] ?? meaning}`))],
    space: space !== "default" && space,
    "dry-run": true,
    ...credentialFlags(),
  };
  return h(
    "div",
    { class: "command" },
    "ipamctl reads larger files, more formats and more layouts. ",
    `${fileNames.length > 0 ? "Run" : "Save the cells as a file, run"} this, and then again without --dry-run.`,
    h("code", {}, ipamctl(tenant, ["import", ...(fileNames.length > 0 ? files : ["FILE"])], flags)),
  );
}
