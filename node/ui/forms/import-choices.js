// The options in an import's preview. Each option adds something to what `ipamctl import` would create, and appears
// only if a row needs it.

/** @import {Sheet} from "../sheet/types.js" */
/** @import {Pool} from "../types.js" */

import { h } from "../lib/dom.js";
import { subnetDefaults, VLAN_RANGE } from "../lib/pool-defaults.js";
import { isOldExport } from "../sheet/columns.js";
import { select } from "./import-sheet.js";

export function createChoices() {
  const gateway = select([
    ["", "None"],
    ["first", "First address"],
    ["last", "Last address"],
  ]);
  const lengths = [16, 20, 21, 22, 23, 24, 25, 26, 27, 28].map((it) => [String(it), `Add a /${it} (IPv6: /64)`]);
  const missing = select([["", "Add no subnet"], ...lengths]);
  const box = () => h("input", { type: "checkbox" });
  const [grace, sites, routers, columns, next, updates, skips] = [box(), box(), box(), box(), box(), box(), box()];
  const columnNames = h("span");
  const labels = {
    updates: h("label", {}, updates, "Update the rows that differ, and move hosts to their new addresses"),
    gateway: h("label", {}, "Gateway, if a row has none", gateway),
    missingLength: h("label", {}, "For hosts in no subnet", missing),
    addsGrace: h("label", {}, grace, "Grace period: keep a released address for its host for a day"),
    addsSiteDefaults: h("label", {}, sites, `Give each new site a VLAN domain (${VLAN_RANGE}) and a subnet size`),
    addsRouters: h("label", {}, routers, "Record a host at the gateway as the router"),
    addsColumns: h("label", {}, columns, columnNames),
    takesNextFree: h("label", {}, next, "Next free address for rows without one"),
    skipsUnclear: h("label", {}, skips, "Leave out the unclear rows"),
  };
  const element = h(
    "div",
    { class: "import-choices", role: "group", "aria-label": "Choices", hidden: true },
    Object.values(labels),
  );
  return {
    element,
    read: () => ({
      gateway: gateway.value,
      addsGrace: grace.checked,
      addsSiteDefaults: sites.checked,
      addsRouters: routers.checked,
      addsColumns: columns.checked,
      missingLength: Number(missing.value),
      takesNextFree: next.checked,
      updates: updates.checked,
      skipsUnclear: skips.checked,
    }),
    /**
     * Sets the initial choices. A sheet starts with none. Typed lines start with the defaults of "Add a subnet" and "Add a site".
     * An export of ipamd 0.6.0 starts with its routers and all its columns chosen.
     * @param {Sheet[]} sheets
     * @param {Pool} [pool] The pool on whose page the import began.
     */
    reset(sheets, pool) {
      const isTyped = sheets.some(({ grid }) => grid.isTyped);
      gateway.value = (isTyped && subnetDefaults({ bits: 32, length: 24 }, pool).gateway) || "";
      grace.checked = sites.checked = isTyped;
      routers.checked = columns.checked = sheets.some(isOldExport);
      updates.checked = false;
    },
    /**
     * @param {Record<string, boolean>} asked
     * @param {Sheet[]} [sheets]
     */
    show(asked, sheets = []) {
      for (const [name, label] of Object.entries(labels)) label.hidden = !asked[name];
      element.hidden = !Object.values(asked).some(Boolean);
      const extras = sheets.flatMap((sheet) => sheet.columns.filter(({ extra, isChosen }) => extra && !isChosen));
      columnNames.textContent = `Also import ${[...new Set(extras.map(({ title }) => title))].join(", ")}`;
      // Untick "Leave out the unclear rows" whenever it is hidden: the user agreed only for the rows that were on
      // screen.
      if (!asked.skipsUnclear) skips.checked = false;
    },
  };
}
