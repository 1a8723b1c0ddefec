// A table whose rows the server filters and pages, with a CSV download. Filters and page are part of the URL.

/** @import {Content} from "../lib/dom.js" */
/** @import {Params} from "../state/route.js" */
/** @import {Filter} from "./filter-form.js" */

import { download, record } from "../lib/csv.js";
import { h, patch } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import { sequence } from "../lib/tasks.js";
import { isTemporary, problemOf, withRestarts } from "../state/api.js";
import { hrefWith, replace } from "../state/route.js";
import { filterForm } from "./filter-form.js";
import { notice, syncCheckboxes, table, toast } from "./parts.js";

/**
 * @template Row
 * @typedef {{items: Row[], nextPageToken?: string, note?: string}} Rows
 */

/**
 * @template Row
 * @typedef {object} TableSpec
 * @property {string} [file] The name of the CSV file, without its extension.
 * @property {string} empty What to say if there are no rows and no filters.
 * @property {Filter[]} filters
 * @property {(filters: Params, page: string | undefined, limit: number) => Promise<Rows<Row>>} load
 * @property {(rows: Row[]) => Promise<void>} [complete] Adds details to rows that are already on screen.
 * @property {(filters: Params) => Promise<(row: Row) => Row>} [prepareDownload] Returns a function that adds details to each
 *   downloaded row.
 * @property {() => void} [onFilter] Called when the filters change.
 * @property {HTMLElement} [menu] Shown next to the download button.
 * @property {HTMLElement} [toolbar] Shown above the rows.
 * @property {(rows: Row[]) => HTMLElement} draw
 * @property {() => Record<string, (row: Row) => string | number | undefined>} [csv] Returns the CSV columns. If absent, the table
 *   has no download.
 */

export const PAGE_ROWS = 50;

/**
 * @template Row
 * @param {TableSpec<Row>} spec
 */
export function pagedTable(spec) {
  const save = h("button", { type: "button", onclick: saveCsv }, "Export");
  const form = filterForm(spec.filters, [spec.menu, spec.csv && save], spec.onFilter);
  const body = h("div", {}, h("p", { class: "muted loading" }, "Loading…"));
  const begin = sequence();
  /** @type {Map<string, string | undefined>} Maps the token of each page that Next leads to, to the previous page's token. */
  const previous = new Map();
  /** Draws the rows that are on screen again. */
  let redraw = () => {};

  /** @param {Params} wanted */
  async function downloadCsv(wanted) {
    const columns = spec.csv?.() ?? {};
    const parts = [new Blob([record(Object.keys(columns))])];
    const withDetails = await spec.prepareDownload?.(wanted);
    let rows = 0;
    let page;
    do {
      page = await spec.load(wanted, page?.nextPageToken, 1000);
      const items = withDetails ? page.items.map(withDetails) : page.items;
      parts.push(new Blob(items.map((row) => record(Object.values(columns).map((cell) => cell(row))))));
      rows += page.items.length;
      save.textContent = `${plural(rows, "row")}…`;
    } while (page.nextPageToken);
    download(`${spec.file}.csv`, parts);
    toast(`Exported ${plural(rows, "row")}. ${page.note ?? ""}`);
  }

  async function saveCsv() {
    const wanted = form.values();
    save.disabled = true;
    try {
      await withRestarts(() => downloadCsv(wanted));
    } catch (error) {
      toast(`The export failed. ${problemOf(error).detail}`);
    }
    save.disabled = false;
    save.textContent = "Export";
  }

  /** @param {Params} params */
  async function update(params) {
    const isLatest = begin();
    form.update(params);
    try {
      const page = await spec.load(form.values(), params.page, PAGE_ROWS);
      if (!isLatest()) return;
      if (page.nextPageToken) previous.set(page.nextPageToken, params.page);
      const completing = spec.complete?.(page.items);
      redraw = () => render(page, params.page);
      redraw();
      await completing;
      if (completing && isLatest()) redraw();
    } catch (error) {
      const problem = problemOf(error);
      if (isTemporary(problem)) throw error;
      if (!isLatest()) return;
      if (problem.status === 410 && params.page) {
        toast("The list has changed too much to continue, so it begins again.");
        replace(hrefWith({ page: undefined }));
        return;
      }
      redraw = () => {};
      spec.toolbar?.toggleAttribute("hidden", true);
      patch(body, h("p", { class: "callout bad", role: "alert" }, problem.detail));
    }
  }

  /**
   * @param {Rows<Row>} page
   * @param {string | undefined} token The token that led to this page.
   */
  function render({ items, nextPageToken, note }, token) {
    spec.toolbar?.removeAttribute("hidden");
    const rows = spec.draw(items);
    const empty = Object.values(form.values()).some(Boolean) ? "No rows match these filters" : spec.empty;
    const total = `${plural(items.length, "row")}${token || nextPageToken ? " on this page" : ""}. ${note ?? ""}`;
    const back = previous.has(token ?? "") ? "Previous" : "First page";
    patch(
      body,
      items.length > 0 ? rows : notice(nextPageToken ? "No matches so far" : token ? "No more rows" : empty),
      h(
        "div",
        { class: "pager" },
        h("span", { class: "muted" }, items.length > 0 || nextPageToken ? total : note),
        token && h("a", { class: "button", href: hrefWith({ page: previous.get(token) }) }, back),
        nextPageToken && h("a", { class: "button", href: hrefWith({ page: nextPageToken }) }, "Next"),
      ),
    );
    syncCheckboxes(body);
  }

  return { element: h("div", {}, form.element, spec.toolbar, body), update, filters: form.values, redraw: () => redraw() };
}

/**
 * Draws rows with the same columns every time.
 * @template Row
 * @param {string} label
 * @param {Record<string, (row: Row) => Content>} columns
 * @param {(rows: Row[]) => Parameters<typeof table>[3]} [boxes]
 * @returns {TableSpec<Row>["draw"]}
 */
export function fixedColumns(label, columns, boxes) {
  const cells = Object.values(columns);
  return (rows) =>
    table(
      label,
      Object.keys(columns),
      rows.map((row) => cells.map((cell) => cell(row))),
      boxes?.(rows),
    );
}
