// The selected rows of a pool's Claims tab, and the bar that acts on them.
//
// The selection keeps each claim as it was on screen when it was selected. Live updates never replace that snapshot, so
// an edit or a release is refused if the claim has changed since.

/** @import {Job} from "../forms/bulk.js" */
/** @import {ClaimRow, Snapshot} from "./claim-rows.js" */

import { editClaims, releaseClaims } from "../forms/claims.js";
import { h, patch } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import { sequence } from "../lib/tasks.js";
import { problemOf } from "../state/api.js";
import { button, checkbox } from "../widgets/parts.js";

/** Each claim takes its own requests, and a row in the preview. */
const SELECTED_MAX = 1000;
const TOO_MANY = `You can select at most ${count(SELECTED_MAX)} rows. Narrow the filters, or use ipamctl.`;

/**
 * @param {string} tenant
 * @param {string} pool
 * @param {(limit: number) => Promise<ClaimRow[] | undefined>} matching All rows that match the filters, up to a limit.
 * @param {() => void} redraw Draws the table again.
 */
export function claimSelection(tenant, pool, matching, redraw) {
  const bar = h("div", { class: "selection-bar", role: "group", "aria-label": "Selected claims" });
  const begin = sequence();
  /** @type {Map<string, Snapshot>} By name. */
  let selected = new Map();
  /** @type {Snapshot[]} The claims on screen. */
  let shown = [];
  /** The name of the row that was clicked last, where a range starts. */
  let anchor = "";
  let message = "";
  /** @type {WeakSet<Job["claim"]>} Outdated by the user's own write. Their rows can be selected once they are read again. */
  const written = new WeakSet();

  /** @param {ClaimRow} row */
  const isLoading = ({ claim, phase, snapshot }) => claim && phase !== "Released" && (!snapshot || written.has(snapshot));
  /** @param {Pick<Snapshot, "name" | "generation">} claim */
  const isSelected = (claim) => selected.get(claim.name)?.generation === claim.generation;

  /**
   * @param {Map<string, Snapshot>} next
   * @param {string} [note]
   */
  function select(next, note = "") {
    begin();
    message = next.size > SELECTED_MAX ? TOO_MANY : note;
    if (next.size <= SELECTED_MAX) selected = next;
    redraw();
  }

  /**
   * Selects the claims, or deselects them if the box that was clicked is now empty.
   * @param {Snapshot[]} claims
   * @param {MouseEvent} event
   */
  function toggle(claims, event) {
    const next = new Map(selected);
    for (const claim of claims) {
      if (!(/** @type {HTMLInputElement} */ (event.target).checked)) next.delete(claim.name);
      else if (!isSelected(claim)) next.set(claim.name, claim);
    }
    select(next);
  }

  async function selectMatching() {
    const seen = new Map([...shown.map((claim) => /** @type {const} */ ([claim.name, claim])), ...selected]);
    select(selected, "Selecting…");
    const isLatest = begin();
    try {
      const rows = await matching(SELECTED_MAX);
      if (!isLatest()) return;
      if (!rows) return select(selected, `Too many rows match. ${TOO_MANY}`);
      const claims = rows.flatMap(({ snapshot }) => (snapshot ? (seen.get(snapshot.name) ?? snapshot) : []));
      const skipped = rows.length - claims.length;
      const note = `Skipped ${plural(skipped, "row")}: only this tenant's current claims can be selected.`;
      select(new Map(claims.map((claim) => [claim.name, claim])), skipped > 0 ? note : "");
    } catch (error) {
      if (isLatest()) select(selected, `The rows could not be selected. ${problemOf(error).detail}`);
    }
  }

  /** @param {Job[]} settled The jobs that have a final result. */
  function deselect(settled) {
    for (const { claim, state } of settled) if (state === "done") written.add(claim);
    select(new Map([...selected].filter(([, claim]) => !settled.some((job) => job.claim === claim))));
  }

  /** @param {ClaimRow} row */
  function rowBox(row) {
    const { claim: name, phase, generation, snapshot: claim } = row;
    if (!name || phase === "Released") return undefined;
    if (!claim || isLoading(row))
      return checkbox(`Select ${name}`, { checked: isSelected({ name, generation }), disabled: true });
    /** @param {MouseEvent} event */
    const onclick = (event) => {
      const here = shown.indexOf(claim);
      const start = event.shiftKey ? shown.findIndex((other) => other.name === anchor) : -1;
      anchor = name;
      toggle(start < 0 ? [claim] : shown.slice(Math.min(start, here), Math.max(start, here) + 1), event);
    };
    return checkbox(`Select ${name}`, { "data-key": claim.generation, checked: isSelected(claim), onclick });
  }

  return {
    bar,
    clear: () => select(new Map()),
    /**
     * Draws the bar, and returns the checkboxes of the heading and of each row.
     * @param {ClaimRow[]} rows
     */
    show(rows) {
      shown = rows.flatMap((row) => row.snapshot ?? []);
      const claims = [...selected.values()];
      const outdated = shown.filter(({ name, revision }) => (selected.get(name)?.revision ?? revision) !== revision);
      const names = outdated.map(({ name }) => name).join(", ");
      const note = message || (names && `Changed since you selected them: ${names}. Select them again to include them.`);
      bar.hidden = rows.length === 0 && claims.length === 0;
      patch(
        bar,
        claims.length > 0
          ? h("strong", {}, `${count(claims.length)} selected`)
          : h("span", { class: "muted" }, "Select claims to edit or release them together."),
        button("Select all that match", selectMatching, "quiet"),
        claims.length > 0 && [
          button("Clear", () => select(new Map()), "quiet"),
          h(
            "div",
            { class: "actions" },
            button("Edit…", () => editClaims(tenant, claims, deselect), "primary"),
            button("Release…", () => releaseClaims(tenant, pool, claims, deselect), "danger"),
          ),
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
