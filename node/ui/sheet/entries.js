// Reads the networks, hosts and ranges of a sheet. Every row gives an entry, or a reason why it gives none.

/** @import {Entry, Grid, Origin, Row, Setting, Sheet} from "./types.js" */

import * as ip from "../lib/ip.js";
import { isAddresses, isRange, isSize, mentionsIn, networkOf, readMask, readSpans } from "./addresses.js";
import { has } from "./columns.js";
import { CELL_LENGTH_MAX } from "./limits.js";
import { hasValue, nameFrom, saysDhcp, saysFree } from "./words.js";

/** @typedef {{title: string, meaning: string, text: string}} Cell */
/** @typedef {{state: "skipped" | "unclear", detail: string}} Reason */

/** @type {Setting[]} */
export const SETTINGS = ["gateway", "vlan", "vlan-domain", "vlan-ranges", "nameservers", "dhcp-range", "site"];
/** Words such as "DHCP" and "Total: 45" are no attempt at an address. */
const ATTEMPT = /\d[.,]\d|:.*:|\/\d|^[^\p{L}\d]*\d[^\p{L}]*$|\dE\+|^#N\/A|^\d+-\p{L}{3}$/u;

/** @type {(detail: string) => Reason} */
const skipped = (detail) => ({ state: "skipped", detail });
/** @type {(detail: string) => Reason} */
const unclear = (detail) => ({ state: "unclear", detail });

/**
 * @param {Sheet} sheet
 * @returns {(Entry | Row)[]}
 */
export function readEntries(sheet) {
  const { grid, header, columns } = sheet;
  const headings = grid.rows.find(({ number }) => number === header)?.cells;
  const used = columns.filter(({ meaning }) => meaning !== "unused");
  /** @type {(row: Grid["rows"][number], origin: Origin) => Entry[] | Reason} */
  function read({ number, cells }, origin) {
    if (number < header) return readTitle(sheet, origin, cells.join(" "));
    // The name of a sheet cannot have a slash.
    if (number === header) return titleSubnet(sheet, origin, grid.name.replace(/(?<=(\.\d+){3})[ _-](?=\d+\b(?!\.))/, "/"));
    if (String(cells) === String(headings)) return skipped("It repeats the headings.");
    if (grid.separator && headings && cells.findLastIndex(Boolean) >= headings.length)
      return unclear("It has more cells than headings. Put text that contains the separator in quotes.");
    const filled = used
      .map((column) => ({ ...column, text: withoutBrackets(column.meaning, cells[column.index]) }))
      .filter(({ text }) => hasValue(text));
    return findDamage(filled, grid.separator) ?? readRow(sheet, origin, filled);
  }
  return grid.rows.flatMap((row) => {
    const origin = { sheet: grid.name, number: row.number };
    const found = read(row, origin);
    const shown = row.cells.filter(Boolean).join(", ").slice(0, 200);
    return /** @type {(Entry | Row)[]} */ (Array.isArray(found) ? found : [{ origin, ...found, notes: [shown], body: {} }]);
  });
}

/**
 * A subnet that has no row of its own.
 * @param {Pick<Entry, "origin" | "space" | "subnetName">} source
 * @param {ip.Prefix} block
 * @param {string} note
 * @returns {Entry}
 */
export function impliedSubnet({ origin, space, subnetName }, block, note) {
  const empty = { subnetName: "", holds: "", owner: "", description: "", labels: {}, settings: {}, columns: [] };
  return { ...empty, origin, space, kind: "pool", block, name: subnetName, isImplied: true, notes: [note] };
}

/** @type {(sheet: Sheet, origin: Origin, text: string) => Entry[] | Reason} */
function readTitle(sheet, origin, text) {
  if (mentionsIn(text).length === 0) return skipped("It is above the headings.");
  const entries = titleSubnet(sheet, origin, text);
  return entries.length > 0 ? entries : unclear("It has an address, but is above the headings.");
}

/** @type {(sheet: Sheet, origin: Origin, text: string) => Entry[]} */
function titleSubnet(sheet, origin, text) {
  const [block, ...more] = mentionsIn(text).flatMap(readSpans).map(networkOf);
  if (!block || more.length > 0) return [];
  const subnetName = sheet.grid.name.replace(/\d+(\.\d+){3}([ _-]\d+)?/, "").trim();
  const note = `Only the CIDR is read from the title "${text.trim().slice(0, 200)}".`;
  return [impliedSubnet({ origin, space: has(sheet, "space") ? "" : spaceFrom(sheet.space), subnetName }, block, note)];
}

/** @type {(cells: Cell[], separator?: string) => Reason | undefined} */
function findDamage(cells, separator) {
  for (const { title, text } of cells) {
    if (text.length > CELL_LENGTH_MAX) return unclear(`${title} has more than ${CELL_LENGTH_MAX} characters.`);
    if (/^#[A-Z/0]+[!?]$/.test(text)) return unclear(`${title} has the error ${text}`);
    // A stray quote, as in "19 inch, takes in the rows up to the next one.
    const lines = separator && !isAddresses(text) ? text.split("\n").slice(1) : [];
    const enclosed = lines.flatMap((line) => line.split(separator ?? "")).find(isAddresses);
    if (enclosed) return unclear(`A quoted cell contains the row of ${enclosed}. Check the quotes.`);
  }
}

/** @type {(sheet: Sheet, origin: Origin, cells: Cell[]) => Entry[] | Reason} */
function readRow(sheet, origin, cells) {
  const details = () => readDetails(sheet, origin, cells);
  const { name, description, owner, holds, labels } = details();
  const [[state = ""], [mask = ""], [space = sheet.space]] = [texts(cells, "state"), texts(cells, "mask"), texts(cells, "space")];
  const range = [...new Set([...texts(cells, "first"), ...texts(cells, "last")])].join("-");
  const addresses = [...texts(cells, "cidr"), range].filter((text) => ATTEMPT.test(text));
  const networks = texts(cells, "network").filter((text) => ATTEMPT.test(text));
  const free = [state, owner ? "" : name || description].find(saysFree);
  if (free) return skipped(`It says "${free}".`);
  if (!["", "subnets", "hosts"].includes(holds)) return unclear(`A network holds "subnets" or "hosts", not "${holds}".`);
  if (space && !nameFrom(space)) return unclear(`The VRF "${space}" needs a name with Latin letters or digits.`);
  const length = readMask(mask);
  if (mask && !(Number(length) <= 128)) return unclear(`"${mask}" is not a mask.`);
  const all = [...addresses, ...networks];
  const size = all.length === 0 && !has(sheet, "cidr") ? length : isSize(String(all)) && readMask(String(all));
  if (size) return [{ ...details(), kind: "pool", size }];
  const unread = all.find((text) => !isAddresses(text));
  if (unread) return unclear(`"${unread}" is not an address, a CIDR or a range.`);

  // In a dual-stack row, the mask is that of one family.
  const isDual = new Set(all.flatMap(readSpans).map(({ first }) => first.bits)).size > 1;
  const maskOf = (/** @type {ip.Prefix} */ { bits }) => (!isDual || (bits === 128) === Number(length) > 32 ? length : undefined);
  const [spans = [], stated = []] = [addresses, networks].map((some) =>
    some.flatMap(readSpans).map((span) => ({ ...span, length: span.length ?? maskOf(span.first) })),
  );
  if ([...spans, ...stated].some(({ first, length }) => (maskOf(first) ?? length) !== length || Number(length) > first.bits))
    return unclear(`The mask ${mask} does not fit ${all.join(", ")}.`);
  const blocks = stated.flatMap((span) => (span.length === span.first.bits ? span.first : (networkOf(span) ?? [])));
  if (blocks.length < stated.length) return unclear(`"${networks.join(", ")}" is not a network address with its length.`);
  const families = [...spans, ...stated].map(({ first }) => first.bits);
  const settings = ["gateway", "dhcp-range", "dhcp-first"].flatMap((meaning) => texts(cells, meaning));
  const foreign = settings.find((text) => readSpans(text).some(({ first }) => !families.includes(first.bits)));
  if (foreign && families.length > 0) return unclear(`The row has no network of the family of "${foreign}".`);
  if (spans.length === 0) {
    const stray =
      blocks.length === 0 &&
      cells.find(({ meaning, text }) => !SETTINGS.some((it) => it === meaning) && mentionsIn(text).length > 0);
    if (stray && stray.meaning !== "mask") return unclear(`Its only address is under ${stray.title}.`);
    if (texts(cells, "cidr").length > 0) return skipped("It has no address.");
    if (blocks.length > 0) return blocks.map((block) => ({ ...details(), kind: "pool", block }));
    if (!has(sheet, "cidr") && (holds || has(sheet, "network"))) return skipped("It has no CIDR.");
    return name || labels.mac || labels["dns-name"] ? [details()] : skipped("It has no address.");
  }
  if (range && blocks.length > 0 && !has(sheet, "cidr"))
    return unclear("It has both a subnet and a range. Import the range's columns as DHCP start and end, or not at all.");
  if (
    !spans.some(isRange) &&
    [name, description].some((text) => saysDhcp(text) && /start|begin|first|anfang|end|last/i.test(text))
  )
    return unclear("It may be one end of a range. Write the range in one cell, as FIRST-LAST.");
  // People list unused addresses too.
  const isBare = !name && !description && !owner && Object.keys(labels).length === 0;
  if (isBare && has(sheet, "name", "label:dns-name") && !spans.some((span) => isRange(span) || networkOf(span)))
    return skipped("It has only an address, so that is taken to be free.");
  return placeSpans(spans, blocks, details);
}

/**
 * @param {import("./addresses.js").Span[]} spans A row's addresses.
 * @param {ip.Prefix[]} blocks Its subnets.
 * @param {() => Entry} details
 * @returns {Entry[] | Reason}
 */
function placeSpans(spans, blocks, details) {
  /** @type {Entry[]} */
  const entries = [];
  for (const span of spans) {
    const { first, length = first.bits } = span;
    // Both addresses of a point-to-point link are hosts.
    const block = length < first.bits - 1 ? networkOf(span) : undefined;
    const masked = !block && length < first.bits ? ip.resize(first, length) : undefined;
    const stated = blocks.find((it) => ip.contains(it, first));
    if (stated && masked && stated.length !== length) return unclear(`The mask /${length} does not fit ${ip.cidr(stated)}.`);
    entries.push({ ...details(), subnet: stated ?? masked, ...(block ? { kind: "pool", block } : { span }) });
  }
  const stray = blocks.find((block) => !entries.some(({ subnet }) => subnet === block));
  return stray ? unclear(`Its address is not in ${ip.cidr(stray)}.`) : entries;
}

/** @type {(sheet: Sheet, origin: Origin, cells: Cell[]) => Entry} */
function readDetails(sheet, origin, cells) {
  const text = (/** @type {string} */ meaning) => texts(cells, meaning).join("\n");
  const settings = Object.fromEntries(SETTINGS.map((meaning) => [meaning, text(meaning)]));
  const leased = [text("dhcp-first"), text("dhcp-last")];
  if (leased.some(Boolean)) settings["dhcp-range"] = [...texts(cells, "dhcp-range"), leased.join("-")].join("\n");
  settings.site ||= sheet.site;
  settings.vlan = text("vlan").replace(/^(\d+)[.,]00?$/, "$1");
  const labels = cells.filter(({ meaning }) => meaning.startsWith("label:"));
  const mentions = [text("description"), ...labels.map((cell) => cell.text)].flatMap(mentionsIn);
  return {
    origin,
    kind: "host",
    name: text("name"),
    subnetName: text("subnet-name"),
    owner: text("owner"),
    description: text("description"),
    space: spaceFrom(text("space") || sheet.space || (has(sheet, "space") ? "default" : "")),
    // NetBox's status of a prefix that holds others.
    holds: text("holds").toLowerCase() || (/^container$/i.test(text("state")) ? "subnets" : sheet.holds),
    labels: Object.fromEntries([
      ...texts(cells, "state").map((state) => ["status", state]),
      ...labels.map((cell) => [cell.meaning.slice("label:".length), cell.text]),
    ]),
    settings,
    columns: sheet.columns,
    notes: mentions.length > 0 ? [`${mentions.join(", ")} is kept as text, and is not reserved.`] : [],
  };
}

/** @type {(cells: Cell[], meaning: string) => string[]} */
function texts(cells, meaning) {
  return cells.filter((cell) => cell.meaning === meaning).map(({ text }) => text);
}

/** @param {string} text */
function spaceFrom(text) {
  return nameFrom(text).replace(/^(global|default)$/i, "default");
}

/**
 * Scripts write a list as `['10.0.0.1', '10.0.0.2']`.
 * @param {string} meaning
 */
function withoutBrackets(meaning, cell = "") {
  const isList = ["gateway", "nameservers"].includes(meaning) && /^\[.*\]$/s.test(cell);
  return isList ? cell.slice(1, -1).replace(/['"]/g, "").trim() : cell;
}
