// Decides whether a sheet is one plain table, which the console reads as `ipamctl import` does. Any other layout needs ipamctl,
// and gets no rule in the console.

/** @import {Span} from "./addresses.js" */
/** @import {Sheet} from "./types.js" */

import * as ip from "../lib/ip.js";
import { MASK_LENGTH_MIN, mentionsIn, networkOf, readMask, readSpans } from "./addresses.js";
import { has, isHeadings, SUBJECTS } from "./columns.js";
import { findUnknownColumn } from "./exported.js";
import { COLUMNS_MAX } from "./limits.js";
import { meaningOf, plain } from "./words.js";

const REPEATABLE = ["cidr", "network", "gateway", "name", "label:dns-name", "nameservers", "description", "unused", ""];
/** Matches the headings that, together with a column `cidr`, mark a table as a list of ipamd's own claims. */
const CLAIM_HEADING =
  /^(pool|purpose|claim|labels|annotations|phase|generation|reason|child|family|revision|tenant|isrouter|indhcprange|class.+|.+(seconds|policy|at))$/;

/**
 * Returns why a sheet cannot be read with its current choices, if it cannot. `needsCommand` is true if the layout needs
 * `ipamctl import`.
 * @param {Sheet} sheet
 * @param {Sheet[]} [all] The sheets that are imported together.
 * @returns {{text: string, needsCommand?: boolean} | undefined}
 */
export function findProblem(sheet, all = [sheet]) {
  const { grid, columns, isExport } = sheet;
  if (grid.uncomputed)
    return { text: `The formula in ${grid.uncomputed} has no result. Open the file in a spreadsheet program, and save it.` };
  const layout =
    (grid.isWide && `The sheet has more than ${COLUMNS_MAX} columns.`) ||
    (isExport && all.some((it) => !it.isExport && it.grid.rows.length > 0) && "An export cannot be mixed with other sheets.") ||
    (isExport
      ? findUnknownColumn(grid)
      : (findForeignHeading(sheet) ?? findOtherTable(sheet) ?? findMixedColumn(sheet) ?? findUnreadMask(sheet)));
  if (layout) return { text: layout, needsCommand: true };
  for (const column of columns) {
    const { title, meaning } = column;
    const first = columns.find((other) => other.meaning === meaning);
    if (!meaning) return { text: `Choose what ${title} means.` };
    if (meaning === "label:") return { text: `Enter a label key for ${title}.` };
    if (first !== column && !REPEATABLE.includes(meaning)) return { text: `${first?.title} and ${title} have the same meaning.` };
  }
}

/** @param {Sheet} sheet */
function findForeignHeading(sheet) {
  const { grid, header, columns } = sheet;
  if (columns.some(({ title, isChosen }) => title === "CIDRs" && !isChosen))
    return `Row ${header} has the headings of an export. Delete the rows above it.`;
  const titles = columns.filter(({ isChosen }) => !isChosen).map(({ title }) => title);
  const hasBlocks = columns.some(({ title, meaning }) => plain(title) === "cidr" && meaning === "cidr");
  const foreign = titles.find(
    (title) =>
      meaningOf(title).startsWith("expires") ||
      /^header|^lease|nexthop|^addressstate$|^cidrs$/.test(plain(title)) ||
      (hasBlocks && CLAIM_HEADING.test(plain(title))),
  );
  if (foreign) return `The column ${foreign} marks a list of leases or routes, or another program's export.`;
  if (has(sheet, "first") !== has(sheet, "last") || has(sheet, "dhcp-first") !== has(sheet, "dhcp-last"))
    return "A range needs a column for its first address and one for its last.";
  if (has(sheet, "first") && has(sheet, "cidr", "network", "mask")) return "The sheet has ranges beside addresses or subnets.";
  if (grid.separator === "|" && grid.rows.some(({ cells }) => cells.some((cell) => /[*`[<\\~]|^_|&\w+;/.test(cell))))
    return "The table has Markdown formatting.";
  if (grid.separator === " " && !grid.isTyped) return "Spaces do not show which words belong together.";
}

/** @param {Sheet} sheet */
function findOtherTable(sheet) {
  const { grid, header, columns } = sheet;
  if (grid.isTyped) return;
  const headings = grid.rows.find(({ number }) => number === header)?.cells;
  for (const [index, { number, cells }] of grid.rows.entries()) {
    const hasAddress = cells.some((cell) => mentionsIn(cell).length > 0);
    if (number <= header && hasAddress) return `Row ${number} has an address in a title or heading.`;
    if (number <= header || hasAddress || String(cells) === String(headings)) continue;
    const filled = cells.filter(Boolean);
    const isAfterGap = number - Number(grid.rows[index - 1]?.number) > 1;
    if (isHeadings(cells) || filled.filter(meaningOf).length > 2 || (isAfterGap && filled.length > 1))
      return `Row ${number} may begin another table.`;
  }
  for (const meaning of [...SUBJECTS, "gateway"]) {
    const same = columns.filter((column) => column.meaning === meaning && !column.isChosen);
    const families = same.flatMap(({ index }) => [...new Set(spansIn(sheet, index).map(({ first }) => first.bits))]);
    const hasOwnNames = meaning === "cidr" && columns.filter(({ title }) => meaningOf(title) === "name").length > 1;
    const isDualStack =
      new Set(families).size === families.length && new Set(same.map(({ title }) => title)).size === same.length;
    if (same.length > 1 && (hasOwnNames || !isDualStack)) return "The sheet seems to have tables side by side.";
  }
}

/**
 * Finds an address in a column of subnets that may itself be a subnet, with its length missing or mistyped.
 * @param {Sheet} sheet
 */
function findMixedColumn(sheet) {
  for (const { index, title } of sheet.columns.filter(({ meaning, isChosen }) => meaning === "cidr" && !isChosen)) {
    const { networks, hosts } = Object.groupBy(spansIn(sheet, index), (span) => (networkOf(span) ? "networks" : "hosts"));
    if (!networks || !hosts || has(sheet, "network")) continue;
    const isForBoth = /^(cidr|ipv4|ipv6)$/.test(plain(title));
    const mask = networks.length > 2 * hosts.length ? 7n : 255n;
    const odd = hosts.every(({ first }) => (first.first & mask) === 0n) ? hosts[0] : hosts.find((it) => isForBoth && it.length);
    if (odd) return `${ip.address(odd.first)} stands among the subnets of ${title}, but is not one.`;
  }
}

/**
 * Finds a subnet that would become a host: its mask is missing, or is in a column that is not imported.
 * @param {Sheet} sheet
 */
function findUnreadMask({ grid, columns }) {
  const subjects = columns.filter(({ meaning, isChosen }) => meaning === "cidr" && !isChosen);
  const masks = columns.filter(({ meaning, isChosen }) => meaning === "mask" || (meaning === "unused" && !isChosen));
  for (const subject of subjects) {
    const rows = grid.rows.flatMap(({ cells }) => readSpans(cells[subject.index] ?? "").map((span) => ({ span, cells })));
    for (const { index, title, meaning } of masks) {
      const spans = rows.map(({ span, cells }) => ({ ...span, length: span.length ?? readMask(cells[index] ?? "") }));
      const isMasked = (/** @type {Span} */ { length = 0 }) => length >= MASK_LENGTH_MIN;
      const networks = spans.filter(
        (span, at) => isMasked(span) && networkOf(span) && (meaning === "mask" || !rows[at]?.span.length),
      );
      const bare = spans.find((span) => !isMasked(span) && (span.first.first & 3n) === 0n);
      if (meaning === "mask" && networks.length > 0 && bare)
        return `${ip.address(bare.first)} may be a subnet that lacks its mask.`;
      if (meaning === "unused" && networks.length > Math.max(1, rows.length / 2))
        return `${title} may have the lengths of subnets.`;
    }
  }
}

/** @type {(sheet: Sheet, index: number) => Span[]} */
function spansIn({ grid }, index) {
  return grid.rows.flatMap(({ cells }) => readSpans(cells[index] ?? ""));
}
