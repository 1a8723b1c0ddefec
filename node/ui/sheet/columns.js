// Proposes a meaning for each column. If the heading is known and the cells fit it, the proposal is the meaning that
// `ipamctl import` gives the column. If ipamctl would have to guess from the cells, the console proposes nothing, and
// the user chooses.

/** @import {Column, Grid, Sheet} from "./types.js" */

import { parseMac } from "../lib/host.js";
import { isAddresses, isSize, readMask } from "./addresses.js";
import { hasValue, labelKey, meaningOf, plain } from "./words.js";

/**
 * @type {Record<string, string>} The meanings that a column can have, with their titles. A meaning can also be any `label:KEY`.
 */
export const MEANINGS = {
  cidr: "Address",
  network: "Subnet (CIDR)",
  mask: "Mask or length",
  name: "Name",
  site: "Site",
  space: "VRF",
  vlan: "VLAN",
  gateway: "Gateway",
  "label:dns-name": "DNS name",
  "label:mac": "MAC address",
  owner: "Owner",
  description: "Note",
  state: "Status",
  nameservers: "Name servers",
  "dhcp-range": "DHCP range",
  "dhcp-first": "DHCP start",
  "dhcp-last": "DHCP end",
  first: "First address",
  last: "Last address",
  "vlan-domain": "VLAN domain",
  "vlan-ranges": "VLAN ranges",
  holds: "Holds subnets or hosts",
  unused: "Do not import",
};
/** The number of rows at the top of a sheet that are searched for the headings. */
export const HEADER_ROWS_MAX = 20;
/** The meanings of the columns that can hold the address or network that a row describes. */
export const SUBJECTS = ["cidr", "network", "first"];
export const ADDRESS_MEANINGS = [...SUBJECTS, "last", "gateway", "dhcp-range", "dhcp-first", "dhcp-last"];
/** The settings of a pool for which ipamctl reads no column. */
const EXTRAS = ["nameservers", "vlan-ranges", "holds"];
/** With one of these words in its heading, ipamctl may read a column of numbers as masks, last octets or ranges. */
const NUMBERS_HEADING = /mas[kq]|length|cidr|host|o[ck]tet|dhcp|pool|scope|dynamic|reserv|exclu|range|gateway|gw|router/;

/**
 * @param {Grid[]} grids
 * @param {string} space The VRF of the pool on whose page the import began.
 * @returns {Sheet[]}
 */
export function proposeSheets(grids, space) {
  return grids.map((grid) => {
    const isExport = Boolean(exportedTable(grid.rows[0]?.cells ?? []));
    const header = grid.isTyped ? 0 : findHeader(grid);
    const columns = isExport ? [] : proposeColumns(grid, header);
    return { grid, header, columns, isIncluded: true, isExport, space: space === "default" ? "" : space };
  });
}

/**
 * Returns "pool" or "claim" if `cells` are the headings of that table in an ipamd export, and otherwise undefined.
 * @param {string[]} cells
 */
export function exportedTable(cells) {
  const words = cells.map(plain);
  if (cells.some(isAddresses)) return undefined;
  return words.includes("cidrs") ? "pool" : words.includes("cidr") && words.includes("pool") ? "claim" : undefined;
}

/**
 * @param {{columns: Column[]}} sheet
 * @param {...string} meanings
 */
export function has({ columns }, ...meanings) {
  return columns.some(({ meaning }) => meanings.includes(meaning));
}

/**
 * Whether a sheet is an export of version 0.6.0. Such an export is an ordinary sheet, with columns that only the console reads.
 * @param {Sheet} sheet
 */
export function isOldExport({ columns }) {
  const titles = columns.map(({ title }) => title).join();
  return /^Subnet,.*,Holds,Site,VRF,|^Address,.*,Subnet name,Site,VRF,/.test(titles);
}

/** @param {string[]} cells */
export function isHeadings(cells) {
  if (cells.some(isBlock)) return false;
  const known = cells.map(meaningOf).filter(Boolean);
  return known.length > 1 && known.some((meaning) => SUBJECTS.includes(meaning));
}

/** @param {Grid} grid */
function findHeader({ rows }) {
  const top = rows.slice(0, HEADER_ROWS_MAX);
  const first = top.findIndex(({ cells }) => cells.some(isBlock));
  const above = top.slice(0, first < 0 ? 1 : first);
  const row =
    top.find(({ cells }) => isHeadings(cells) || exportedTable(cells)) ??
    above.findLast(({ cells }) => cells.some(meaningOf) || (first > 0 && cells.filter(Boolean).length > 1));
  return row?.number ?? 0;
}

/**
 * The columns that have a heading or a value.
 * @param {Grid} grid
 * @param {number} header
 * @returns {Column[]}
 */
export function proposeColumns({ rows, isTyped }, header) {
  const headings = isTyped ? ["Name", "Subnet", "VLAN", "Note"] : (rows.find(({ number }) => number === header)?.cells ?? []);
  const below = rows.filter(({ number }) => number > header);
  const columns = Array.from({ length: rows.reduce((most, { cells }) => Math.max(most, cells.length), 0) }, (_, index) => {
    const heading = headings[index] ?? "";
    const values = below.map(({ cells }) => cells[index] ?? "").filter(hasValue);
    return { index, heading, values, ...(isTyped ? { meaning: meaningOf(heading) } : fromHeading(heading, values)) };
  }).filter(({ heading, values }) => heading || values.length > 0);
  const isNamed = () => columns.some(({ meaning }) => meaning === "name" || meaning === "label:dns-name");
  const device = columns.find(({ meaning, values }) => meaning === "label:device" && !mostly(values, isCount));
  if (device && !isNamed()) device.meaning = "name";
  return columns.map(({ index, heading, values, meaning, extra }) => {
    // If no known heading has the names, ipamctl looks for them in the other text columns. So let the user choose the
    // meaning of such a column.
    const mayHaveNames = extra !== undefined && !isNamed() && !mostly(values, isAddresses) && values.some(hasLetters);
    const isCounter = values.length === below.length && values.every(isCount) && new Set(values).size > 2;
    return { index, title: heading || `Column ${index + 1}`, meaning: mayHaveNames ? "" : meaning, extra, isCounter };
  });
}

/**
 * Returns the meaning of a heading, or "" if the user must choose, as when the cells below it contradict it. For a column that
 * ipamctl does not import, `extra` is the meaning that the console can offer for it, or "".
 * @param {string} heading
 * @param {string[]} values
 * @returns {{meaning: string, extra?: string}}
 */
function fromHeading(heading, values) {
  const [word, question] = [plain(heading), { meaning: "" }];
  const meaning = word === "dns" ? (mostly(values, isAddresses) ? "nameservers" : "label:dns-name") : meaningOf(heading);
  const isMask = (/** @type {string} */ cell) => /^(255\.|\/)/.test(cell) && readMask(cell);
  if (!heading) return question;
  if (EXTRAS.includes(meaning)) return { meaning: "unused", extra: values.length > 0 ? meaning : "" };
  if (meaning === "broadcast") return { meaning: "unused" };
  if (values.length === 0) return { meaning: isImported(meaning) && !/first|last/.test(meaning) ? meaning : "unused" };
  if ((!meaning || SUBJECTS.includes(meaning)) && mostly(values, isMask)) return { meaning: "mask" };
  if ((meaning === "network" || word === "cidr") && mostly(values, readMask)) return { meaning: "mask" };
  if (meaning === "name" || meaning === "label:dns-name")
    return mostly(values, (cell) => isAddresses(cell) || /^\.?\d{1,5}$/.test(cell)) ? question : { meaning };
  if (ADDRESS_MEANINGS.includes(meaning))
    return mostly(values, (cell) => /\d\.\d|:.*:|^\.\d|^\d+ ?[-–] ?\d+$/.test(cell)) ? { meaning } : question;
  if (isImported(meaning)) return values.some(isAddresses) && meaning === "unused" ? question : { meaning };
  if (values.every((cell) => /[:.-]/.test(cell) && parseMac(cell).value)) return { meaning: "label:mac" };
  const mayBeRead =
    /^tag$|namespace/.test(word) ||
    values.some((cell) => isBlock(cell) || parseMac(cell).value) ||
    (NUMBERS_HEADING.test(word) && values.some((cell) => /^[\d\s./–-]+$/.test(cell)));
  if (mayBeRead) return question;
  return { meaning: "unused", extra: meaning !== "counted" && labelKey(heading) ? `label:${labelKey(heading)}` : "" };
}

/** @param {string} meaning */
function isImported(meaning) {
  return Object.hasOwn(MEANINGS, meaning) || meaning.startsWith("label:");
}

/** @param {string} cell */
function isBlock(cell) {
  return isSize(cell) || isAddresses(cell);
}

/** @param {string} cell */
function isCount(cell) {
  return /^\d{1,5}$/.test(cell);
}

/** @param {string} cell */
function hasLetters(cell) {
  return /\p{L}/u.test(cell);
}

/** @type {(values: string[], test: (cell: string) => unknown) => boolean} */
function mostly(values, test) {
  return values.filter((cell) => test(cell)).length * 2 > values.length;
}
