// Proposes a meaning for each column, from its heading and from whether its cells parse. The user confirms or changes it.
//
// A sheet is one table. Any other layout needs `ipamctl import`, and gets no rule here.

/** @import {Column, Grid, Sheet} from "./types.js" */

import { parseDnsName, parseMac } from "../lib/host.js";
import { parseVlan } from "../lib/pool-defaults.js";
import { isAddresses, isSize, networkOf, readMask, readSpans } from "./addresses.js";
import { COLUMNS_MAX } from "./limits.js";
import { hasValue, labelKey, meaningOf, plain } from "./words.js";

/** @type {Record<string, string>} Besides these, a meaning can be `label:KEY`. */
export const MEANINGS = {
  cidr: "Address",
  network: "Prefix (CIDR)",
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
  "subnet-name": "Subnet name",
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
/** The headings are among this many rows at the top. */
export const HEADER_ROWS_MAX = 20;
/** What a row can be about. */
const SUBJECTS = ["cidr", "network", "first"];
const ADDRESS_MEANINGS = [...SUBJECTS, "last", "gateway", "nameservers", "dhcp-range", "dhcp-first", "dhcp-last"];
const REPEATABLE = ["cidr", "network", "gateway", "nameservers", "dhcp-range", "description", "unused", ""];
const SAMPLES_MAX = 200;

/**
 * @param {Grid[]} grids
 * @param {string} space That of the pool on whose page the import began.
 * @returns {Sheet[]}
 */
export function proposeSheets(grids, space) {
  const sheets = grids.map((grid) => {
    const header = grid.isTyped ? 0 : findHeader(grid);
    const holds = /^(sites|locations|standorte|aggregates)$/i.test(grid.name) ? "subnets" : "";
    return { grid, header, columns: proposeColumns(grid, header), isIncluded: true, holds, site: "", space };
  });
  // Several lists of subnets, with names that are no headings, are one for each site.
  const lists = sheets.filter(
    (sheet) =>
      has(sheet, "network") &&
      !has(sheet, "cidr", "site") &&
      !sheet.holds &&
      !/^(sheet|tabelle) ?\d+$/i.test(sheet.grid.name) &&
      !sheet.grid.name.split(/[ _-]/).some((word) => meaningOf(word.replace(/e?s$|e$/i, ""))),
  );
  if (lists.length > 1) for (const sheet of lists) sheet.site = sheet.grid.name;
  return sheets;
}

/**
 * @param {{columns: Column[]}} sheet
 * @param {...string} meanings
 */
export function has({ columns }, ...meanings) {
  return columns.some(({ meaning }) => meanings.includes(meaning));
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
    above.find(({ cells }) => isHeadings(cells)) ??
    above.find(({ cells }) => cells.some((cell) => SUBJECTS.includes(meaningOf(cell)))) ??
    top.find(({ cells }) => isHeadings(cells)) ??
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
    const values = below
      .map(({ cells }) => cells[index] ?? "")
      .filter(hasValue)
      .slice(0, SAMPLES_MAX);
    return { index, heading, values, meaning: isTyped ? meaningOf(heading) : fromHeading(heading, values) };
  }).filter(({ heading, values }) => heading || values.length > 0);
  const lacks = (/** @type {string[]} */ ...meanings) => !has({ columns: columns.map(titled) }, ...meanings);
  /** @type {(meaning: string, test: (cell: string) => unknown) => void} */
  const propose = (meaning, test) => {
    const column = columns.find((it) => !it.meaning && mostly(it.values, test));
    if (column && lacks(meaning)) column.meaning = meaning;
  };
  const isText = (/** @type {string} */ cell) => /\p{L}/u.test(cell) && !isBlock(cell);

  propose("mask", (cell) => cell.startsWith("255.") && readMask(cell));
  propose("network", (cell) => readSpans(cell).some(networkOf));
  if (lacks(...SUBJECTS)) propose("cidr", isAddresses);
  propose(lacks(...SUBJECTS) ? "network" : "mask", (cell) => (lacks(...SUBJECTS) ? isBlock(cell) : isSize(cell)));
  propose("label:mac", (cell) => /[:.-]/.test(cell) && parseMac(cell).value);
  if (headings.length === 0) {
    if (lacks("cidr")) propose("vlan", (cell) => parseVlan(cell).value);
    propose("name", isText);
    propose("label:dns-name", (cell) => parseDnsName(cell).value);
    propose("description", isText);
  }
  if (lacks("name") && !lacks("cidr")) propose("label:dns-name", (cell) => parseDnsName(cell).value);
  const naming = columns.find(({ meaning }) => meaning === (lacks("cidr") ? "subnet-name" : "label:device"));
  if (naming && lacks("name")) naming.meaning = "name";
  for (const column of columns) {
    const { meaning, heading, values } = column;
    const isRepeat = !REPEATABLE.includes(meaning) && columns.find((it) => it.meaning === meaning) !== column;
    if (meaning && !isRepeat && !(meaning === "subnet-name" && lacks("cidr"))) continue;
    // Addresses under an unknown heading may be in use, so the user must say what they are.
    const mayBeOctets = !meaning && meaningOf(heading) === "name" && lacks("cidr");
    if (!heading || mayBeOctets || mostly(values, isAddresses)) column.meaning = "";
    else column.meaning = labelKey(heading) && values.length > 0 ? `label:${labelKey(heading)}` : "unused";
    if (columns.some((other) => other !== column && other.meaning === column.meaning) && column.meaning.startsWith("label:"))
      column.meaning += `-${column.index + 1}`;
  }
  return columns.map(titled);
}

/** @param {{index: number, heading: string, meaning: string}} column */
function titled({ index, heading, meaning }) {
  return { index, title: heading || `Column ${index + 1}`, meaning };
}

/**
 * The meaning of a heading, unless the cells below it contradict it.
 * @param {string} heading
 * @param {string[]} values
 */
function fromHeading(heading, values) {
  // A plural above numbers, such as "Hosts", is a count.
  const singulars = mostly(values, (cell) => /[^\d,]/.test(cell)) ? [/s$/i, /es$/i].map((end) => heading.replace(end, "")) : [];
  const guess = singulars.map(meaningOf).find((it) => it !== "unused" && Object.hasOwn(MEANINGS, it));
  const meaning = meaningOf(heading) || (guess ?? "");
  if (!Object.hasOwn(MEANINGS, meaning) && !meaning.startsWith("label:")) return "";
  if (values.length === 0) return meaning;
  if (plain(heading) === "dns") return mostly(values, isAddresses) ? "nameservers" : "label:dns-name";
  if (/^(prefix|cidr|size)$/.test(plain(heading)) && mostly(values, isSize)) return "mask";
  if (/^(prefix|cidr)$/.test(plain(heading)) && mostly(values, (cell) => /^\d\d?$/.test(cell))) return "mask";
  if (meaning === "network" && mostly(values, (cell) => cell.startsWith("255."))) return "mask";
  if (meaning === "cidr" && values.every((cell) => isSize(cell) || readSpans(cell).some(networkOf))) return "network";
  if (meaning === "name" && mostly(values, (cell) => isAddresses(cell) || /^\.?\d{1,3}$/.test(cell))) return "";
  // Such as the street of a site under "Address".
  const isWords = !values.some((cell) => /\d\.\d|:.*:|^#|^[^\p{L}]+$|\dE\+|^(first|last|none|off)$/u.test(cell));
  if (ADDRESS_MEANINGS.includes(meaning) && isWords) return meaning === "network" ? "subnet-name" : "";
  if (meaning === "vlan" && !values.some((cell) => /\d/.test(cell) || parseVlan(cell).value)) return "subnet-name";
  return meaning;
}

/**
 * Why a sheet cannot be read with its current choices. `needsCommand`: `ipamctl import` has rules for it.
 * @param {Sheet} sheet
 * @returns {{text: string, needsCommand?: boolean} | undefined}
 */
export function findProblem(sheet) {
  const layout = findLayout(sheet);
  if (layout) return { text: layout, needsCommand: true };
  const { grid, columns } = sheet;
  if (grid.uncomputed)
    return { text: `The formula in ${grid.uncomputed} has no result. Open the file in a spreadsheet program, and save it.` };
  for (const column of columns) {
    const { title, meaning } = column;
    const first = columns.find((other) => other.meaning === meaning);
    if (!meaning) return { text: `Choose what ${title} means.` };
    if (meaning === "label:") return { text: `Enter a label key for ${title}.` };
    if (first !== column && !REPEATABLE.includes(meaning)) return { text: `${first?.title} and ${title} have the same meaning.` };
  }
}

/** @param {Sheet} sheet */
function findLayout(sheet) {
  const { grid, header } = sheet;
  const columns = sheet.columns.filter(({ meaning }) => meaning !== "unused");
  const titles = columns.map(({ title }) => title);
  if (grid.isWide) return `The sheet has more than ${COLUMNS_MAX} columns.`;
  // A merged title above the headings belongs to no row.
  const merge = grid.merges?.find(({ lastRow }) => lastRow >= header);
  if (merge) return `The cells ${merge.cells} are merged.`;
  if (titles.includes("cidrs") || (titles.includes("cidr") && titles.includes("pool")))
    return "This is a complete export of ipamd.";
  const foreign = titles.find((title) => meaningOf(title).startsWith("expires") || /^header-|^lease.?exp/i.test(title));
  if (foreign) return `The column ${foreign} marks a list of leases, or another system's export.`;
  const subjects = columns.filter(({ meaning }) => SUBJECTS.includes(meaning)).map(({ title }) => title);
  const names = columns.filter(({ title }) => meaningOf(title) === "name" && plain(title) !== "dns");
  if (new Set(subjects).size < subjects.length || (names.length > 1 && columns.filter((it) => it.meaning === "cidr").length > 1))
    return "The sheet seems to have tables side by side.";
  if (has(sheet, "first") !== has(sheet, "last") || has(sheet, "dhcp-first") !== has(sheet, "dhcp-last"))
    return "A range needs a column for its first address and one for its last.";
  if (grid.separator === " " && !grid.isTyped && !header && has(sheet, "description"))
    return "Spaces do not show which words belong together.";
  const headings = String(grid.rows.find(({ number }) => number === header)?.cells);
  for (const { number, cells, numeric } of grid.rows.filter((row) => row.number > header)) {
    const column = columns.find(({ index, meaning }) => numeric?.includes(index) && ADDRESS_MEANINGS.includes(meaning));
    if (column) return `Row ${number} has the number or date ${cells[column.index]} under ${column.title}, not an address.`;
    if (String(cells) !== headings && isHeadings(cells)) return `Row ${number} begins another table.`;
  }
}

/** @param {string} cell */
function isBlock(cell) {
  return isSize(cell) || isAddresses(cell);
}

/** @type {(values: string[], test: (cell: string) => unknown) => boolean} */
function mostly(values, test) {
  return values.filter((cell) => test(cell)).length * 2 > values.length;
}
