// Shows the top of a sheet, with a choice of meaning above each column.

/** @import {Column, Sheet} from "../sheet/types.js" */

import { h, patch } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import { HEADER_ROWS_MAX, has, MEANINGS, proposeColumns } from "../sheet/columns.js";
import { findProblem } from "../sheet/layout.js";
import { labelKey } from "../sheet/words.js";

const ROWS_SHOWN = 30;
const CHARACTERS_SHOWN = 60;

/** @param {Sheet} sheet The section's controls modify this object. */
export function sheetSection(sheet) {
  const { grid } = sheet;
  const name = grid.name || "Pasted rows";
  if (grid.rows.length === 0 && !findProblem(sheet)) return h("p", { class: "muted" }, `${name} is empty.`);
  const included = h("input", { type: "checkbox", checked: sheet.isIncluded, "aria-label": `Import ${name}` });
  const candidates = grid.rows.slice(0, HEADER_ROWS_MAX).map(({ number }) => [String(number), `Row ${number}`]);
  const header = select([["0", "None"], ...candidates], String(sheet.header));
  const space = h("input", { value: sheet.space, placeholder: "optional" });
  const spaceLabel = h("label", {}, "VRF", space);
  const options = h("div", { class: "actions" }, !grid.isTyped && h("label", {}, "Headings", header), spaceLabel);
  const [size, remarks] = [h("span", { class: "muted" }), h("div")];
  const cells = h("div", { class: "sheet-cells", tabindex: 0, role: "group", "aria-label": "Cells" }, cellTable(sheet));
  const head = h("header", {}, h("label", {}, included, h("strong", {}, name), size), options);
  const section = h("section", { class: "sheet", "aria-label": name }, head, remarks, cells);

  function update() {
    Object.assign(sheet, { isIncluded: included.checked, space: space.value.trim() });
    options.hidden = cells.hidden = !sheet.isIncluded || sheet.isExport;
    spaceLabel.hidden = has(sheet, "space");
    const rows = grid.rows.filter(({ number }) => number > sheet.header).length;
    size.textContent = `${sheet.isExport ? "An export of ipamd" : plural(rows, "row")}${grid.isHidden ? ", hidden in the workbook" : ""}`;
    const problem = sheet.isIncluded && findProblem(sheet)?.text;
    const isBare = sheet.isIncluded && !sheet.isExport && !problem && !has(sheet, "cidr", "network", "first");
    const bare = "No column has addresses or subnets.";
    patch(remarks, problem && h("p", { class: "callout bad" }, problem), isBare && h("p", { class: "callout warning" }, bare));
  }
  header.addEventListener("input", () => {
    sheet.header = Number(header.value);
    sheet.columns = proposeColumns(grid, sheet.header);
    cells.replaceChildren(cellTable(sheet));
  });
  section.addEventListener("input", update);
  update();
  return section;
}

/**
 * @param {string[][]} options Values with their titles.
 * @param {string} [chosen]
 */
export function select(options, chosen) {
  return h(
    "select",
    {},
    options.map(([value, title]) => h("option", { value, selected: value === chosen }, title)),
  );
}

/** @param {Sheet} sheet */
function cellTable({ grid, header, columns }) {
  const below = grid.rows.filter(({ number }) => number > header);
  const rows = below.slice(0, ROWS_SHOWN).map(({ number, cells }) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, number),
      columns.map(({ index }) => h("td", {}, shorten(cells[index] ?? ""))),
    ),
  );
  const rest = below.length - rows.length;
  const more = rest > 0 && h("tr", {}, h("td", { colspan: columns.length + 1, class: "muted" }, plural(rest, "more row")));
  return h("table", {}, h("thead", {}, h("tr", {}, h("td"), columns.map(columnHead))), h("tbody", {}, rows, more));
}

/** @param {Column} column The heading's controls set `column.meaning`. */
function columnHead(column) {
  const { title, meaning } = column;
  const isLabel = meaning.startsWith("label:") && !Object.hasOwn(MEANINGS, meaning);
  const choices = [...(meaning ? [] : [["", "Choose…"]]), ["label", "Label (custom field)"], ...Object.entries(MEANINGS)];
  const field = select(choices, isLabel ? "label" : meaning);
  field.setAttribute("aria-label", `Import ${title} as`);
  const key = h("input", {
    "aria-label": `Label key for ${title}`,
    placeholder: "key",
    value: isLabel ? meaning.slice("label:".length) : labelKey(title),
  });
  const head = h("th", { scope: "col" }, h("strong", {}, shorten(title)), h("div", {}, field, key));
  function update() {
    key.hidden = field.value !== "label";
    column.meaning = key.hidden ? field.value : `label:${key.value.trim()}`;
    head.dataset.meaning = field.value;
    field.ariaInvalid = String(!field.value);
  }
  head.addEventListener("input", () => {
    column.isChosen = true;
    update();
  });
  update();
  return head;
}

/** @param {string} text */
function shorten(text) {
  return text.length > CHARACTERS_SHOWN ? `${text.slice(0, CHARACTERS_SHOWN)}…` : text;
}
