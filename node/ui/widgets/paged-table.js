// A table whose rows the server filters and pages, with a CSV download. Filters and page are part of the URL.

/** @import {Content} from "../lib/dom.js" */
/** @import {Params} from "../state/route.js" */

import { download, record } from "../lib/csv.js";
import { h, patch } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import { sequence } from "../lib/tasks.js";
import { isTemporary, problemOf } from "../state/api.js";
import { go, hrefWith } from "../state/route.js";
import { notice, syncCheckboxes, table, toast } from "./parts.js";

/** @typedef {{name: string, label: string, placeholder?: string, options?: [value: string, label: string][]}} Filter */

/**
 * @template Row
 * @typedef {{items: Row[], nextPageToken?: string, note?: string}} Rows
 */

/**
 * @template Row
 * @typedef {object} TableSpec
 * @property {string | ((filters: Params) => string)} file The name of the CSV file, without its extension.
 * @property {string} empty What to say if there are no rows and no filters.
 * @property {Filter[]} filters
 * @property {(filters: Params, page: string | undefined, limit: number) => Promise<Rows<Row>>} load
 * @property {TableSpec<Row>["load"]} [loadDownload] Takes the place of `load` in a download.
 * @property {(rows: Row[]) => Promise<void>} [complete] Adds details to rows that are already on screen.
 * @property {(filters: Params) => Promise<(row: Row) => Row>} [prepareDownload] Its result adds details to each row.
 * @property {() => void} [onFilter] Called when the filters change.
 * @property {HTMLElement} [menu] Shown next to the download button.
 * @property {HTMLElement} [toolbar] Shown above the rows.
 * @property {(rows: Row[]) => HTMLElement} draw
 * @property {(filters: Params) => Params} [downloaded] The filters of the CSV file, if they differ from those on screen.
 * @property {(filters: Params) => Record<string, (row: Row) => string | number | undefined>} csv
 */

export const PAGE_ROWS = 50;

/**
 * @template Row
 * @param {TableSpec<Row>} spec
 */
export function pagedTable(spec) {
  const controls = spec.filters.map(filterControl);
  const save = h("button", { type: "button", onclick: saveCsv }, "Download CSV");
  const labeled = controls.map((control, index) => h("label", {}, h("span", {}, spec.filters[index]?.label), control));
  const form = h(
    "form",
    { class: "filters", onsubmit: applyFilters, onchange: applyFilters },
    labeled,
    h("div", { class: "actions" }, spec.menu, save),
  );
  const body = h("div", {}, h("p", { class: "muted" }, "Loading…"));
  const begin = sequence();
  /** @type {Map<string, string | undefined>} The page before each page that was reached with Next. */
  const previous = new Map();
  /** @type {Params} */
  let filters = {};
  /** Draws the rows that are on screen again. */
  let redraw = () => {};

  /** @param {Event} event */
  function applyFilters(event) {
    event.preventDefault();
    // At once, because the click that ends the typing may already act on the filters.
    setFilters(Object.fromEntries(controls.map(({ name, value }) => [name, value.trim() || undefined])));
    go(hrefWith({ ...filters, page: undefined }));
  }

  /** @param {Params} params */
  function setFilters(params) {
    if (controls.some(({ name }) => filters[name] !== params[name])) spec.onFilter?.();
    filters = Object.fromEntries(controls.map(({ name }) => [name, params[name]]));
  }

  async function saveCsv() {
    const wanted = spec.downloaded?.(filters) ?? filters;
    const columns = spec.csv(wanted);
    const parts = [new Blob([record(Object.keys(columns))])];
    save.disabled = true;
    try {
      const withDetails = await spec.prepareDownload?.(wanted);
      let rows = 0;
      let page;
      do {
        page = await (spec.loadDownload ?? spec.load)(wanted, page?.nextPageToken, 1000);
        const items = withDetails ? page.items.map(withDetails) : page.items;
        parts.push(new Blob(items.map((row) => record(Object.values(columns).map((cell) => cell(row))))));
        rows += page.items.length;
        save.textContent = `${plural(rows, "row")}…`;
      } while (page.nextPageToken);
      download(`${typeof spec.file === "string" ? spec.file : spec.file(wanted)}.csv`, parts);
      toast(`Downloaded ${plural(rows, "row")}. ${page.note ?? ""}`);
    } catch (error) {
      toast(`The download failed. ${problemOf(error).detail}`);
    }
    save.disabled = false;
    save.textContent = "Download CSV";
  }

  /** @param {Params} params */
  async function update(params) {
    const isLatest = begin();
    for (const control of controls) {
      // A live update must not overwrite what the user is typing.
      if (filters[control.name] !== params[control.name]) control.value = params[control.name] ?? "";
    }
    setFilters(params);
    try {
      const page = await spec.load(filters, params.page, PAGE_ROWS);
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
    const rows = spec.draw(items);
    const empty = Object.values(filters).some(Boolean) ? "No rows match these filters" : spec.empty;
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

  return { element: h("div", {}, form, spec.toolbar, body), update, filters: () => filters, redraw: () => redraw() };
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

/** @param {Filter} filter */
function filterControl({ name, placeholder, options }) {
  if (!options) return h("input", { name, placeholder, autocomplete: "off", spellcheck: "false" });
  return h(
    "select",
    { name },
    options.map(([value, label]) => h("option", { value }, label)),
  );
}
