// A table whose rows are all in the browser, which filters, sorts and pages them. The URL's parameter `sort` has the ID
// of the column to sort by, with a leading minus for descending order.

/** @import {Params} from "../state/route.js" */
/** @import {Labels} from "../types.js" */
/** @import {Column, SortKey} from "./chosen-columns.js" */
/** @import {Filter} from "./filter-form.js" */
/** @import {SelectionSpec} from "./selection.js" */
/** @import {ExportedFile} from "./export-menu.js" */

import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { labelFilter, labelKeys } from "../lib/labels.js";
import { matcher } from "../lib/match.js";
import { ApiError } from "../state/api.js";
import { hrefWith } from "../state/route.js";
import { chosenColumns } from "./chosen-columns.js";
import { exportMenu } from "./export-menu.js";
import { pagedTable } from "./paged-table.js";
import { table } from "./parts.js";
import { rowSelection } from "./selection.js";

/**
 * @template Row
 * @typedef {object} SortedTableSpec
 * @property {string} tenant
 * @property {string} label
 * @property {HTMLElement} [toolbar]
 * @property {string} placeholder The placeholder of the text filter.
 * @property {Filter[]} filters The filters besides the text filter.
 * @property {Column<Row>[]} columns
 * @property {string[]} coveredLabels The label keys that `columns` already show.
 * @property {string} order The id of the column that orders the rows by default.
 * @property {(filters: Params) => Promise<{rows: Row[], missing?: string}>} select The rows that match `filters`. `missing`
 *   says which rows could not be read.
 * @property {(row: Row) => import("../lib/match.js").Searchable} searchable
 * @property {SelectionSpec<Row>} selection
 * @property {Record<string, (rows: Row[], filters: Params) => Promise<[name: string, file: ExportedFile]>>} exports The function
 *   that builds each export, by its menu label.
 */

const collator = new Intl.Collator("en", { numeric: true });

/**
 * @template {{labels?: Labels}} Row
 * @param {SortedTableSpec<Row>} spec
 */
export function sortedTable({ label, order, ...spec }) {
  const warning = h("p", { class: "callout warning" });
  const redraw = () => paged.redraw();
  const chosen = chosenColumns(`ipamd.columns.${spec.tenant}/${label}`, spec.columns, redraw);
  const selection = rowSelection(
    { ...spec.selection, actions: (selected) => spec.selection.actions({ ...selected, showLabel: chosen.showLabel }) },
    (limit) => allMatching(paged.filters()).then((rows) => (rows.length > limit ? undefined : rows)),
    redraw,
  );
  /**
   * @type {{rows: Row[], keys: string[], isEditable: boolean}} The rows before the text filter is applied, and their label keys.
   */
  let scope = { rows: [], keys: [], isEditable: false };

  /** @param {Params} params */
  async function sorted(params) {
    const { rows, missing } = await spec.select(params);
    scope = { rows, keys: labelKeys(rows, spec.coveredLabels), isEditable: rows.some(spec.selection.entry) };
    warning.textContent = missing ?? "";
    const sort = params.sort ?? order;
    const column = chosen.find(sort.replace(/^-/, ""));
    if (!column) throw refusal(`This table has no column ${sort}.`);
    const sign = sort === column.id ? 1 : -1;
    const { rest, hasLabels } = labelFilter(params.text ?? "", rows);
    const matches = matcher(rest);
    const found = rows.filter((row) => hasLabels(row.labels) && (!rest || matches(spec.searchable(row))));
    const keyed = found.map((row) => ({ row, key: column.key(row) }));
    return { rows: keyed.sort((one, other) => compare(one.key, other.key, sign)).map(({ row }) => row), missing };
  }

  /** @param {Params} params */
  async function allMatching(params) {
    const { rows, missing } = await sorted(params);
    if (missing) throw refusal(missing);
    return rows;
  }

  /** @param {Row[]} rows */
  function draw(rows) {
    const columns = chosen.show(scope.rows, scope.keys);
    selection.bar.hidden = true;
    const boxes = scope.isEditable ? selection.show(rows) : undefined;
    const element = table(
      label,
      columns.map(({ heading }) => heading),
      rows.map((row) => columns.map(({ cell }) => cell(row))),
      boxes,
    );
    const sort = paged.filters().sort ?? order;
    columns.forEach(({ id, heading, isAmount }, index) => {
      const cells = element.querySelectorAll(`tr > :nth-child(${index + (boxes ? 2 : 1)})`);
      for (const cell of cells) cell.classList.toggle("amount", Boolean(isAmount));
      const next = sort === id || (isAmount && sort !== `-${id}`) ? `-${id}` : id;
      cells[0]?.replaceChildren(
        h("a", { href: hrefWith({ sort: next === order ? undefined : next, page: undefined }) }, heading),
      );
      if (sort === id || sort === `-${id}`) cells[0]?.setAttribute("aria-sort", sort === id ? "ascending" : "descending");
    });
    return element;
  }

  const files = Object.entries(spec.exports).map(([text, build]) => [
    text,
    async (params = paged.filters()) => build(await allMatching(params), params),
  ]);
  const orders = spec.columns.flatMap(({ id, heading }) => [
    [id === order ? "" : id, `${heading} ↑`],
    [`-${id}`, `${heading} ↓`],
  ]);
  /** @type {ReturnType<typeof pagedTable>} */
  const paged = pagedTable({
    empty: `There are no ${label.toLowerCase()} yet`,
    filters: [
      { name: "text", label: "Filter", placeholder: spec.placeholder, isLive: true },
      ...spec.filters,
      { name: "sort", label: "Sort by", options: orders },
    ],
    onFilter: selection.clear,
    menu: h("div", { class: "contents" }, chosen.menu, exportMenu(Object.fromEntries(files))),
    toolbar: h("div", { class: "contents" }, warning, spec.toolbar, selection.bar),
    draw,
    async load(params, page, limit) {
      const { rows } = await sorted(params);
      const end = (Number(page) || 0) + limit;
      const note = rows.length > limit ? `${count(rows.length)} in all.` : undefined;
      return { items: rows.slice(end - limit, end), nextPageToken: end < rows.length ? String(end) : undefined, note };
    },
  });
  paged.element.classList.add("sorted");
  return { element: paged.element, update: paged.update, isEmpty: () => scope.rows.length === 0 };
}

/**
 * @param {SortKey} one
 * @param {SortKey} other
 * @param {number} sign
 */
function compare(one, other, sign) {
  if (one === undefined || other === undefined) return Number(one === undefined) - Number(other === undefined);
  if (typeof one === "string" && typeof other === "string") return sign * collator.compare(one, other);
  return sign * (Number(one > other) - Number(one < other));
}

/** @param {string} detail */
export function refusal(detail) {
  return new ApiError({ status: 400, code: "invalid_parameter", detail });
}
