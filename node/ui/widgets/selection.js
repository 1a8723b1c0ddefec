// The selected rows of a table, and the bar that acts on them.
//
// The selection keeps each claim or pool as it was on screen when it was selected. Live updates never replace that snapshot,
// so an edit or a release is refused if the object has changed since.

/** @import {Job, Selected, Target} from "../forms/bulk.js" */
/** @import {Content} from "../lib/dom.js" */

import { h, patch } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import { sequence } from "../lib/tasks.js";
import { problemOf } from "../state/api.js";
import { button, checkbox } from "./parts.js";

/**
 * @typedef {{name: string, generation: number, snapshot?: Target}} Entry A selectable row. `snapshot` is absent while it is being
 *   read.
 */

/**
 * @template Row
 * @typedef {object} SelectionSpec
 * @property {string} noun The word for a row, such as "host".
 * @property {string} verbs What the actions do, such as "edit or move".
 * @property {(row: Row) => Entry | undefined} entry Undefined if the row cannot be selected.
 * @property {string} rule Says which rows can be selected.
 * @property {(selected: Selected) => Content} actions
 */

/** Maximum number of selected rows. In a bulk action, each row needs its own requests and a line in the preview. */
const SELECTED_MAX = 1000;
const TOO_MANY = `You can select at most ${count(SELECTED_MAX)} rows. Narrow the filters, or use ipamctl.`;

/**
 * @template Row
 * @param {SelectionSpec<Row>} spec
 * @param {(limit: number) => Promise<Row[] | undefined>} matching All rows that match the filters, up to a limit.
 * @param {() => void} redraw Draws the table again.
 */
export function rowSelection({ noun, verbs, entry, rule, actions }, matching, redraw) {
  const bar = h("div", { class: "selection-bar", role: "group", "aria-label": `Selected ${noun}s` });
  const begin = sequence();
  /** @type {Map<string, Target>} The selected claims or pools, by name. */
  let selected = new Map();
  /** @type {Target[]} The targets on screen. */
  let shown = [];
  /** The name of the row that was clicked last. A Shift-click selects the range from that row. */
  let anchor = "";
  let message = "";
  /**
   * @type {WeakSet<Target>} The snapshots that the user's own write has outdated. Their rows can be selected once they are read
   *   again.
   */
  const written = new WeakSet();

  /** @param {Entry | undefined} row */
  const isLoading = (row) => row && (!row.snapshot || written.has(row.snapshot));
  /** @param {Pick<Target, "name" | "generation">} target */
  const isSelected = (target) => selected.get(target.name)?.generation === target.generation;

  /**
   * @param {Map<string, Target>} next
   * @param {string} [note]
   */
  function select(next, note = "") {
    begin();
    message = next.size > SELECTED_MAX ? TOO_MANY : note;
    if (next.size <= SELECTED_MAX) selected = next;
    redraw();
  }

  /**
   * Selects the targets, or deselects them if the box that was clicked is now empty.
   * @param {Target[]} targets
   * @param {MouseEvent} event
   */
  function toggle(targets, event) {
    const next = new Map(selected);
    for (const target of targets) {
      if (!(/** @type {HTMLInputElement} */ (event.target).checked)) next.delete(target.name);
      else if (!isSelected(target)) next.set(target.name, target);
    }
    select(next);
  }

  async function selectMatching() {
    const seen = new Map([...shown.map((target) => /** @type {const} */ ([target.name, target])), ...selected]);
    select(selected, "Selecting…");
    const isLatest = begin();
    try {
      const rows = await matching(SELECTED_MAX);
      if (!isLatest()) return;
      if (!rows) return select(selected, `Too many rows match. ${TOO_MANY}`);
      const targets = rows.flatMap((row) => entry(row)?.snapshot ?? []).map((target) => seen.get(target.name) ?? target);
      const skipped = rows.length - targets.length;
      const note = `Skipped ${plural(skipped, "row")}: ${rule}`;
      select(new Map(targets.map((target) => [target.name, target])), skipped > 0 ? note : "");
    } catch (error) {
      if (isLatest()) select(selected, `The rows could not be selected. ${problemOf(error).detail}`);
    }
  }

  /** @param {Job[]} settled The jobs that have a final result. */
  function deselect(settled) {
    for (const { target, state } of settled) if (state === "done") written.add(target);
    select(new Map([...selected].filter(([, target]) => !settled.some((job) => job.target === target))));
  }

  /** @param {Entry | undefined} row */
  function rowBox(row) {
    if (!row) return undefined;
    const { name, generation, snapshot: target } = row;
    if (!target || isLoading(row))
      return checkbox(`Select ${name}`, { checked: isSelected({ name, generation }), disabled: true });
    /** @param {MouseEvent} event */
    const onclick = (event) => {
      const here = shown.indexOf(target);
      const start = event.shiftKey ? shown.findIndex((other) => other.name === anchor) : -1;
      anchor = name;
      toggle(start < 0 ? [target] : shown.slice(Math.min(start, here), Math.max(start, here) + 1), event);
    };
    return checkbox(`Select ${name}`, { "data-key": `${name} ${generation}`, checked: isSelected(target), onclick });
  }

  return {
    bar,
    clear: () => select(new Map()),
    /**
     * Draws the bar, and returns the checkboxes of the heading and of each row.
     * @param {Row[]} page
     */
    show(page) {
      const rows = page.map(entry);
      shown = rows.flatMap((row) => row?.snapshot ?? []);
      const targets = [...selected.values()];
      const outdated = shown.filter(({ name, revision }) => (selected.get(name)?.revision ?? revision) !== revision);
      const names = outdated.map(({ name }) => name).join(", ");
      const note = message || (names && `Changed since you selected them: ${names}. Select them again to include them.`);
      bar.hidden = rows.length === 0 && targets.length === 0;
      patch(
        bar,
        targets.length > 0
          ? h("strong", {}, `${count(targets.length)} selected`)
          : h("span", { class: "muted" }, `Select ${noun}s to ${verbs} them.`),
        button("Select all that match", selectMatching, "quiet"),
        targets.length > 0 && [
          button("Clear", () => select(new Map()), "quiet"),
          h("div", { class: "actions" }, actions({ rows: targets, noun, onSettled: deselect })),
        ],
        note && h("p", { role: "status" }, note),
      );
      const isWhole = shown.length > 0 && shown.every(isSelected);
      const head = checkbox("Select this page", {
        checked: isWhole,
        "data-mixed": !isWhole && shown.some(isSelected),
        disabled: shown.length === 0 || rows.some(isLoading),
        onclick: (event) => toggle(shown, event),
      });
      return { head, cells: rows.map(rowBox) };
    },
  };
}
