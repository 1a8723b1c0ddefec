// The selected rows of a pool's History tab, and the bar that restores them.

/** @import {Target} from "../forms/bulk.js" */
/** @import {Holding} from "../types.js" */

import { releasedClaim, restoreClaims } from "../forms/restore.js";
import { h, patch } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { button, checkbox } from "../widgets/parts.js";

/**
 * @param {string} tenant
 * @param {() => void} redraw Draws the table again.
 */
export function historySelection(tenant, redraw) {
  const bar = h("div", { class: "selection-bar", role: "group", "aria-label": "Selected rows" });
  /** @type {Map<number, Target>} The selected claims, keyed by generation, because a name can be released many times. */
  const selected = new Map();
  const clear = () => deselect([...selected.values()]);
  const restore = () => restoreClaims(tenant, [...selected.values()], (settled) => deselect(settled.map(({ target }) => target)));

  /** @param {Target[]} claims */
  function deselect(claims) {
    for (const { generation } of claims) selected.delete(generation);
    redraw();
  }

  /**
   * @param {string} label
   * @param {Target[]} claims
   */
  function box(label, claims) {
    const { length } = claims.filter(({ generation }) => selected.has(generation));
    const checked = length > 0 && length === claims.length;
    const onclick = () => {
      if (checked) return deselect(claims);
      for (const claim of claims) selected.set(claim.generation, claim);
      redraw();
    };
    return checkbox(`Select ${label}`, { checked, "data-mixed": length > 0 && !checked, disabled: !claims.length, onclick });
  }

  /**
   * Draws the bar, and returns the checkboxes of the heading and of each row.
   * @param {Holding[]} rows
   */
  function show(rows) {
    const claims = rows.map(releasedClaim);
    const shown = claims.filter((claim) => claim !== undefined);
    const actions = h("div", { class: "actions" }, button("Restore selected…", restore, "primary"));
    bar.hidden = shown.length === 0 && selected.size === 0;
    if (selected.size === 0) patch(bar, h("span", { class: "muted" }, "Select released hosts to restore them together."));
    else patch(bar, h("strong", {}, `${count(selected.size)} selected`), button("Clear", clear, "quiet"), actions);
    return { head: box("this page", shown), cells: claims.map((claim) => claim && box(claim.name, [claim])) };
  }

  return { bar, clear, show };
}
