// The table and the totals of an import's preview, and later of its result.

/** @import {Content} from "../lib/dom.js" */
/** @import {Row, Sheet} from "../sheet/types.js" */

import { h } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { badge, chips, table } from "../widgets/parts.js";

const STATES = /** @type {const} */ ({
  new: ["To add", "info"],
  added: ["Added", "good"],
  unchanged: ["Unchanged", "neutral"],
  different: ["Different", "warning"],
  skipped: ["Skipped", "neutral"],
  refused: ["Refused", "bad"],
  /** The row may mean any address, so it stops the import. */
  unclear: ["Unclear", "bad"],
  unknown: ["Unknown", "warning"],
});
const KINDS = ["site", "subnet", "DHCP range", "host", "block"];

/** @param {string | undefined} text */
const address = (text) => text && h("span", { class: "address" }, ip.short(text));

/** @type {Record<string, (row: Row) => Content>} A column that is empty in every row is left out. */
const COLUMNS = {
  Kind: ({ kind, state }) => state !== "skipped" && kind,
  Address: ({ body, network }) => address(network ? ip.cidr(network.block) : body.cidr),
  Name: ({ body }) => body.name,
  In: ({ inside }) => inside?.name,
  VRF: ({ inside, network = inside }) => network?.space !== "default" && network?.space,
  VLAN: ({ body, network }) => network?.vlan && `${network.vlan}${body.vlan === "next" ? " (next)" : ""}`,
  Gateway: ({ network }) => address(network?.gateway),
  Details: details,
  Remarks: ({ detail, notes }) =>
    (detail || notes.length > 0) && [detail && h("div", {}, detail), h("small", {}, notes.join(" "))],
};

/**
 * One table for each sheet.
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
 * Such as "5 to add, 1 skipped."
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
 * Such as "1 site and 4 subnets".
 * @param {Row[]} rows
 */
export function countKinds(rows) {
  const counts = KINDS.flatMap((name) => {
    const { length } = rows.filter(({ kind }) => kind === name);
    return length > 0 ? plural(length, name) : [];
  });
  return new Intl.ListFormat("en-GB").format(counts);
}

/**
 * Names everything in the sheets that has no row in the preview.
 * @param {Sheet[]} sheets
 */
export function omissions(sheets) {
  const parts = sheets.flatMap(({ grid, columns, isIncluded }) => {
    if (!isIncluded) return `the sheet ${grid.name}`;
    const titles = columns.filter(({ meaning }) => meaning === "unused").map(({ title }) => title);
    if (grid.hasComments) titles.push("comments on cells");
    return titles.length > 0 ? `${titles.join(", ")}${sheets.length > 1 ? ` in ${grid.name}` : ""}` : [];
  });
  return parts.length > 0 && h("p", { class: "callout warning" }, `Not imported: ${parts.join("; ")}.`);
}

/** @param {Row} row */
function details({ body }) {
  const settings = {
    Owner: body.owner ?? body.annotations?.owner,
    "VLAN domain": body.vlanDomain,
    VLANs: body.vlanRanges?.join(", "),
    DHCP: body.dhcpRanges?.join(", "),
    "Name servers": body.dns?.nameservers.join(", "),
  };
  const text = Object.entries(settings).flatMap(([what, value]) => (value ? `${what} ${value}` : []));
  const parts = [
    body.description && h("div", {}, body.description),
    text.length > 0 && h("div", { class: "muted" }, text.join(" · ")),
    chips(body.labels),
  ];
  return parts.some(Boolean) && parts;
}
