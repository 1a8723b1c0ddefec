// Chooses the columns of a sorted table. By default it shows those that have values, and the most frequent labels.
//
// The URL's `columns` lists only the exceptions, such as `-owner,label:rack`, so a new label still appears by itself. A URL
// without it gets the last choice that was made in this browser.

/** @import {Content} from "../lib/dom.js" */
/** @import {Labels} from "../types.js" */

import { h } from "../lib/dom.js";
import { labelOf, labelTerm } from "../lib/labels.js";
import { currentRoute, hrefWith } from "../state/route.js";
import { columnMenu } from "./column-menu.js";

/** @typedef {string | number | bigint | undefined} SortKey */

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} id
 * @property {string} heading
 * @property {(row: Row) => Content} cell
 * @property {(row: Row) => SortKey} key A row's sort key. Rows without a key come last in both directions.
 * @property {boolean} [isAmount] True for a column of amounts, which is aligned right and sorted in descending order first.
 * @property {(row: Row) => unknown} [isNeededBy] If set, the column is shown by default only if this is true for some row.
 */

/** @type {Column<{description?: string}>} */
export const NOTE = {
  id: "note",
  heading: "Note",
  cell: ({ description }) => description && h("span", { class: "note", title: description }, description),
  key: ({ description }) => description || undefined,
};

const LABEL = "label:";
const LABELS_SHOWN = 4;
const LABELS_OFFERED = 200;
const HINT = "Each label is a column. To add your own, such as rack, select rows and press Edit…";

/**
 * @template {{labels?: Labels}} Row
 * @param {string} storageKey
 * @param {Column<Row>[]} fixed The built-in columns. The first is always shown, and label columns go before the last.
 * @param {() => void} redraw
 */
export function chosenColumns(storageKey, fixed, redraw) {
  const menu = columnMenu(h("small", {}, HINT));

  function exceptions() {
    const words = (currentRoute().params.columns ?? localStorage.getItem(storageKey) ?? "").split(",").filter(Boolean);
    return new Map(words.map((word) => [word.replace(/^-/, "").replace(/%2C|%25/g, decodeURIComponent), word[0] !== "-"]));
  }

  /** @type {(id: string, isShown: boolean) => void} */
  function choose(id, isShown) {
    const all = [...exceptions().set(id, isShown)];
    const columns = all.map(([one, isOn]) => (isOn ? "" : "-") + one.replace(/[,%]/g, encodeURIComponent)).join();
    localStorage.setItem(storageKey, columns);
    // Change the URL without navigating, which would close the dialog that has just set a label.
    history.replaceState(null, "", hrefWith({ columns }));
    redraw();
  }

  return {
    menu: menu.element,
    /** @param {string} key */
    showLabel: (key) => choose(LABEL + key, true),
    /** @type {(id: string) => Column<Row> | undefined} */
    find: (id) => (id.startsWith(LABEL) ? labelColumn(id.slice(LABEL.length)) : fixed.find((column) => column.id === id)),
    /**
     * Updates the menu, and returns the columns to show.
     * @param {Row[]} rows The rows before the text filter, so that the columns stay in place while the user types.
     * @param {string[]} keys The rows' label keys, the most frequent first.
     */
    show(rows, keys) {
      const chosen = exceptions();
      const offered = keys.filter((key, rank) => rank < LABELS_OFFERED || chosen.has(LABEL + key)).sort();
      const usual = fixed.map((column) => ({ ...column, checked: !column.isNeededBy || rows.some(column.isNeededBy) }));
      const labels = offered.map((key) => ({ ...labelColumn(key), checked: keys.slice(0, LABELS_SHOWN).includes(key) }));
      const all = usual.toSpliced(-1, 0, ...labels);
      for (const column of all.slice(1)) column.checked = chosen.get(column.id) ?? column.checked;
      menu.update(all.slice(1), choose);
      return all.filter(({ checked }) => checked);
    },
  };
}

/**
 * @template Row
 * @param {string} id
 * @param {string} heading
 * @param {(row: Row) => string | number | undefined} text
 * @param {string} [style]
 * @returns {Column<Row>}
 */
export function textColumn(id, heading, text, style) {
  const cell = (/** @type {Row} */ row) => text(row) && h("span", { class: style }, text(row));
  return { id, heading, cell, key: (row) => text(row) || undefined, isNeededBy: text };
}

/**
 * Returns the column for a label. A click on a value filters the table by that value.
 * @param {string} key
 * @returns {Column<{labels?: Labels}>}
 */
function labelColumn(key) {
  return {
    id: LABEL + key,
    heading: key,
    key: ({ labels }) => labelOf(labels, key),
    cell({ labels }) {
      const value = labelOf(labels, key);
      if (value === undefined) return undefined;
      const text = labelTerm(key, value);
      return h("a", { class: "word", href: hrefWith({ text, page: undefined }), title: `Show only ${text}` }, value || "✓");
    },
  };
}
