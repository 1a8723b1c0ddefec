// A table whose rows are all in the browser, which filters, sorts and pages them. The order is the URL's `sort`: the id
// of a column, after a minus sign if it descends.

/** @import {Content} from "../lib/dom.js" */
/** @import {Params} from "../state/route.js" */
/** @import {Filter, TableSpec} from "./paged-table.js" */

import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { ApiError } from "../state/api.js";
import { hrefWith } from "../state/route.js";
import { pagedTable } from "./paged-table.js";
import { table } from "./parts.js";

/** @typedef {string | number | bigint | undefined} SortKey */

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} id
 * @property {string} heading
 * @property {(row: Row) => Content} cell
 * @property {(row: Row) => SortKey} key Rows without one come last in both directions.
 * @property {boolean} [isAmount] It is aligned to the right, and sorted in descending order at first.
 */

/**
 * @template Row
 * @typedef {object} SortedTableSpec
 * @property {string} label
 * @property {TableSpec<Row>["file"]} file
 * @property {HTMLElement} [menu]
 * @property {string} empty
 * @property {Filter[]} filters
 * @property {Column<Row>[]} columns
 * @property {string} order The id of the column that orders the rows by default.
 * @property {(filters: Params) => Promise<{rows: Row[], missing?: string}>} select The rows that match. `missing` says
 *   which others could not be read.
 * @property {TableSpec<Row>["downloaded"]} [downloaded]
 * @property {TableSpec<Row>["csv"]} csv
 */

const collator = new Intl.Collator("en", { numeric: true });

/**
 * @template Row
 * @param {SortedTableSpec<Row>} spec
 */
export function sortedTable({ label, columns, order, select, filters, ...spec }) {
  /** @type {[string, string][]} */
  const orders = columns.flatMap(({ id, heading }) => [
    [id === order ? "" : id, `${heading} ↑`],
    [`-${id}`, `${heading} ↓`],
  ]);
  // A select shows its first option until the URL names another.
  orders.sort(([one], [other]) => Number(other === "") - Number(one === ""));
  const warning = h("p", { class: "callout warning" });

  /** @param {Params} params */
  async function sorted(params) {
    const { rows, missing } = await select(params);
    warning.textContent = missing ?? "";
    const sort = params.sort ?? order;
    const column = columns.find(({ id }) => sort === id || sort === `-${id}`);
    if (!column) throw refusal(`This table has no column ${sort}.`);
    const sign = sort === column.id ? 1 : -1;
    const keyed = rows.map((row) => ({ row, key: column.key(row) }));
    return { rows: keyed.sort((one, other) => compare(one.key, other.key, sign)).map(({ row }) => row), missing };
  }

  /** @param {Row[]} rows */
  function draw(rows) {
    const element = table(
      label,
      columns.map(({ heading }) => heading),
      rows.map((row) => columns.map(({ cell }) => cell(row))),
    );
    const sort = paged.filters().sort ?? order;
    columns.forEach(({ id, heading, isAmount }, index) => {
      const cells = element.querySelectorAll(`tr > :nth-child(${index + 1})`);
      for (const cell of cells) cell.classList.toggle("amount", Boolean(isAmount));
      const next = sort === id || (isAmount && sort !== `-${id}`) ? `-${id}` : id;
      cells[0]?.replaceChildren(
        h("a", { href: hrefWith({ sort: next === order ? undefined : next, page: undefined }) }, heading),
      );
      if (sort === id || sort === `-${id}`) cells[0]?.setAttribute("aria-sort", sort === id ? "ascending" : "descending");
    });
    return element;
  }

  const paged = pagedTable({
    ...spec,
    filters: [...filters, { name: "sort", label: "Sort by", options: orders }],
    toolbar: h("div", {}, warning),
    draw,
    // One page has all rows, so that a live update cannot shift them during the download.
    async loadDownload(params) {
      const { rows, missing } = await sorted(params);
      if (missing) throw refusal(missing);
      return { items: rows };
    },
    async load(params, page, limit) {
      const { rows } = await sorted(params);
      const end = (Number(page) || 0) + limit;
      const note = rows.length > limit ? `${count(rows.length)} in all.` : undefined;
      return { items: rows.slice(end - limit, end), nextPageToken: end < rows.length ? String(end) : undefined, note };
    },
  });
  paged.element.classList.add("sorted");
  return paged;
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
function refusal(detail) {
  return new ApiError({ status: 400, code: "invalid_parameter", detail });
}
