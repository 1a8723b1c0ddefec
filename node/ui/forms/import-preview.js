// The table and the totals of an import's preview, and later of its result.

/** @import {Content} from "../lib/dom.js" */
/** @import {Row, Sheet} from "../sheet/types.js" */
/** @import {Pool} from "../types.js" */

import { h } from "../lib/dom.js";
import { count, duration, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { exclusionsOf } from "../lib/range.js";
import { badge, chips, table } from "../widgets/parts.js";
import { change } from "../widgets/values.js";

const STATES = /** @type {const} */ ({
  new: ["To add", "info"],
  added: ["Added", "good"],
  outdated: ["To update", "info"],
  updated: ["Updated", "good"],
  unchanged: ["Unchanged", "neutral"],
  different: ["Different", "warning"],
  skipped: ["Skipped", "neutral"],
  refused: ["Refused", "bad"],
  /** An unclear row might refer to any address, so it stops the import. */
  unclear: ["Unclear", "bad"],
  unknown: ["Unknown", "warning"],
});
const KINDS = ["site", "subnet", "DHCP range", "host", "block", "reservation"];

/** @param {string | undefined} text */
const address = (text) => text && h("span", { class: "address" }, ip.short(text));

/**
 * @type {Record<string, (row: Row) => Content>} Renders the preview's cells, by column title. A column that is empty in every row
 *   is left out.
 */
const COLUMNS = {
  Kind: ({ kind, state }) => state !== "skipped" && kind,
  Address: ({ body, network }) => address(network ? ip.cidr(network.block) : body.cidr),
  Name: ({ body }) => body.name,
  In: ({ inside }) => inside?.name,
  VRF: ({ inside, network = inside }) => network?.space !== "default" && network?.space,
  VLAN: ({ body, network }) => network?.vlan && `${network.vlan}${body.vlan === "next" ? " (next)" : ""}`,
  Gateway: ({ network }) => address(network?.gateway),
  Details: (row) => row.update?.changes.flatMap((it) => change(...it)) ?? details(row),
  Remarks: ({ detail, notes }) =>
    (detail || notes.length > 0) && [detail && h("div", {}, detail), h("small", {}, notes.join(" "))],
};

/**
 * Returns one preview table for each sheet.
 * @param {Row[]} rows
 */
export function previewTables(rows) {
  return [...Map.groupBy(rows, ({ origin }) => origin.sheet)].map(([sheet, some]) => {
    const used = Object.entries(COLUMNS).filter(([, cell]) => some.some(cell));
    const cells = some.map((row) => [
      [h("span", { class: "muted" }, row.origin.number), badge(STATES[row.state][0], STATES[row.state][1])],
      ...used.map(([, cell]) => cell(row)),
    ]);
    return h(
      "div",
      { class: "import-rows" },
      sheet && h("h3", {}, sheet),
      table(sheet || "Rows", ["Row", ...used.map(([it]) => it)], cells),
    );
  });
}

/**
 * Counts the rows by state, in a sentence such as "5 to add, 1 skipped."
 * @param {Row[]} rows
 */
export function countStates(rows) {
  const counts = Object.entries(STATES).flatMap(([name, [label]]) => {
    const { length } = rows.filter(({ state }) => state === name);
    return length > 0 ? `${count(length)} ${label.toLowerCase()}` : [];
  });
  return counts.length > 0 ? `${counts.join(", ")}.` : "There are no rows below the headings.";
}

/**
 * Returns the label of the submit button, such as "Add 1 site and 4 subnets, update 2 hosts".
 * @param {Row[]} pending
 */
export function describeAction(pending) {
  const [added, updated] = [false, true].map((isUpdate) => {
    const counts = KINDS.flatMap((name) => {
      const { length } = pending.filter(({ kind, update }) => kind === name && Boolean(update) === isUpdate);
      return length > 0 ? plural(length, name) : [];
    });
    return new Intl.ListFormat("en-GB").format(counts);
  });
  if (!updated) return `Add ${added}`.trim();
  return added ? `Add ${added}, update ${updated}` : `Update ${updated}`;
}

/**
 * Returns the notices that name what the import ignores: sheets, columns and comments on cells.
 * @param {Sheet[]} sheets
 * @param {boolean} [addsColumns]
 */
export function omissions(sheets, addsColumns) {
  const parts = sheets.flatMap(({ grid, columns, isIncluded }) => {
    if (!isIncluded) return `the sheet ${grid.name}`;
    const titles = columns
      .filter(({ meaning, extra, isChosen }) => meaning === "unused" && !(addsColumns && extra && !isChosen))
      .map(({ title }) => title);
    if (grid.hasComments) titles.push("comments on cells");
    return titles.length > 0 ? `${titles.join(", ")}${sheets.length > 1 ? ` in ${grid.name}` : ""}` : [];
  });
  return [
    parts.length > 0 && h("p", { class: "callout warning" }, `Not imported: ${parts.join("; ")}.`),
    sheets.some(({ isExport }) => isExport) &&
      h("p", { class: "muted" }, "Edits to a subnet's Used, Free and Full, or to a host's Site, Space and VLAN, have no effect."),
  ];
}

/** @param {Row} row */
function details({ body, network }) {
  // Leave out the label `vlan` if the preview's column VLAN already shows its value.
  const { vlan, ...others } = body.labels ?? {};
  const labels = vlan === String(network?.vlan) ? others : body.labels;
  const settings = {
    Owner: body.owner ?? body.annotations?.owner,
    "VLAN domain": body.vlanDomain,
    VLANs: body.vlanRanges?.join(", "),
    DHCP: body.dhcpRanges?.join(", "),
    Excluded: exclusionsOf(/** @type {Pool} */ (body))
      .map(({ addresses }) => addresses)
      .join(", "),
    "Name servers": body.dns?.nameservers?.join(", "),
    "Grace period": body.graceSeconds && duration(body.graceSeconds),
  };
  const text = Object.entries(settings).flatMap(([what, value]) => (value ? `${what} ${value}` : []));
  const parts = [
    body.description && h("div", {}, body.description),
    text.length > 0 && h("div", { class: "muted" }, text.join(" · ")),
    chips(labels),
  ];
  return parts.some(Boolean) && parts;
}
