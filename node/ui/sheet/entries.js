// Reads the networks, hosts and ranges of a plain table. Every row gives an entry, or a reason why it gives none.
//
// A row is read only if `ipamctl import` reads it the same way. Any other row is unclear, and stops the import. That
// includes every row with an address in a cell that the console would not use.

/** @import {Span} from "./addresses.js" */
/** @import {Column, Entry, Grid, Origin, Row, Setting, Sheet} from "./types.js" */

import { parseDnsName } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { isAddresses, isRange, isSize, mentionsIn, networkOf, readMask, readSpans } from "./addresses.js";
import { ADDRESS_MEANINGS, has, isOldExport } from "./columns.js";
import { CELL_LENGTH_MAX } from "./limits.js";
import { hasValue, isFreeText, meaningOf, nameFrom, plain, saysFree } from "./words.js";

/** @typedef {Column & {text: string}} Cell */
/** @typedef {{state: "skipped" | "unclear", detail: string}} Reason */
/**
 * @typedef {{spans: Span[], blocks: ip.Prefix[]}} Addresses A row's values under Address (`spans`) and under Subnet (`blocks`).
 */

/** @type {Setting[]} */
const SETTINGS = ["gateway", "vlan", "vlan-domain", "vlan-ranges", "nameservers", "dhcp-range"];
/** Matches text that looks like an attempt to write an address. Text such as "DHCP" or "Total: 45" does not match. */
const ATTEMPT = /\d[.,]\d|:.*:|\/\d|^[^\p{L}]*\p{N}[^\p{L}]*$|\dE\+|^\d+[- ]\p{L}{3,}$|^\p{L}{3,}-\d+$/u;
/** Matches the meanings of the columns that say where a network is. A value there does not show that an address is in use. */
const LOCATION = /^(vlan|site|label:(location|building|floor))$/;
/**
 * Matches a heading that suggests a range. Under it, ipamctl stops the import at any two numbers that could be a range's ends.
 */
const RANGE_HEADING = /^(?!vlan).*(range|bereich|plage|rango|pool|scope|dhcp|dynamic|reserv|exclu)/i;
const RANGE_END = /\b(start|begin|first|from|min|von|anfang|erste|end|stop|last|to|max|bis|ende|letzte)\b/i;
/** The longest name that the console imports. A longer name makes its row unclear, because ipamctl would shorten it. */
const NAME_LENGTH_MAX = 200;

/** @type {(detail: string) => Reason} */
const skipped = (detail) => ({ state: "skipped", detail });
/** @type {(detail: string) => Reason} */
const unclear = (detail) => ({ state: "unclear", detail });

/**
 * @param {Sheet} sheet
 * @param {boolean} [addsColumns] Whether to also import the columns that ipamctl leaves out.
 * @returns {(Entry | Row)[]}
 */
export function readEntries(sheet, addsColumns) {
  const { grid, header } = sheet;
  const headings = grid.rows.find(({ number }) => number === header)?.cells;
  const columns = sheet.columns
    .filter(({ meaning, isChosen }) => meaning !== "unused" || !isChosen)
    .map((column) => ({ ...column, extra: (addsColumns && !column.isChosen && column.extra) || undefined }));
  /** @type {(row: Grid["rows"][number], origin: Origin) => (Entry | Reason)[] | Reason} */
  function read({ number, cells }, origin) {
    if (number < header) return skipped("It is above the headings.");
    if (number === header) return [];
    if (String(cells) === String(headings)) return skipped("It repeats the headings.");
    if (grid.separator && headings && cells.findLastIndex(Boolean) >= headings.length)
      return unclear("It has more cells than headings. Put text that contains the separator in quotes.");
    const all = columns.map((column) => ({ ...column, text: cells[column.index] ?? "" }));
    const filled = all.filter(({ text }) => hasValue(text));
    return findDamage(all, grid.separator) ?? readRow(sheet, origin, filled);
  }
  return grid.rows.flatMap((row) => {
    const origin = { sheet: grid.name, number: row.number };
    const shown = row.cells.filter(Boolean).join(", ").slice(0, 200);
    return [read(row, origin)].flat().map((it) => ("state" in it ? { origin, ...it, notes: [shown], body: {} } : it));
  });
}

/**
 * Returns the entry for a subnet that has no row of its own, but that the row of `source` implies.
 * @param {Entry} source
 * @param {ip.Prefix} block
 * @param {string} note
 * @returns {Entry}
 */
export function impliedSubnet({ origin, space }, block, note) {
  const empty = { name: "", dnsName: "", holds: "", owner: "", description: "", labels: {}, settings: {} };
  return { ...empty, origin, space, kind: "pool", block, isImplied: true, notes: [note] };
}

/** @type {(cells: Cell[], separator?: string) => Reason | undefined} */
function findDamage(cells, separator) {
  for (const { title, meaning, text } of cells) {
    const limit = meaning === "name" ? NAME_LENGTH_MAX : CELL_LENGTH_MAX;
    if (text.length > limit) return unclear(`${title} has more than ${limit} characters.`);
    if (/^#[A-Z/0]+[!?]$|^Err:/.test(text) || (text === "#N/A" && ADDRESS_MEANINGS.includes(meaning)))
      return unclear(`${title} has the error ${text}`);
    // Detect rows that ended up inside a cell: an unclosed quote, as in `"19 inch`, swallows the rows up to the next
    // quote.
    const lines = separator && !isAddresses(text) ? text.split("\n").slice(1) : [];
    const enclosed = lines.flatMap((line) => line.split(separator ?? "")).find(isAddresses);
    if (enclosed) return unclear(`A quoted cell contains the row of ${enclosed}. Check the quotes.`);
  }
}

/** @type {(sheet: Sheet, origin: Origin, cells: Cell[]) => (Entry | Reason)[] | Reason} */
function readRow(sheet, origin, cells) {
  const details = () => readDetails(sheet, origin, cells);
  const { name, holds, labels } = details();
  const [space = sheet.space] = texts(cells, "space");
  const [size = ""] = texts(cells, "network");
  if (!["", "subnets", "hosts"].includes(holds)) return unclear(`A network holds "subnets" or "hosts", not "${holds}".`);
  if (space && (!nameFrom(space) || [...space].some((it) => /\p{L}/u.test(it) && !nameFrom(it))))
    return unclear(`The VRF "${space}" needs a name with Latin letters or digits.`);
  if (sheet.grid.isTyped && isSize(size)) return [{ ...details(), kind: "pool", size: readMask(size) }];
  if (!sheet.grid.isTyped && /^(next|same)/i.test(texts(cells, "vlan")[0] ?? ""))
    return unclear('In a sheet, a VLAN is a number. For "next" and "same-as", type a line such as "voice /24 next".');
  const addresses = readAddresses(sheet, cells);
  if ("state" in addresses) return addresses;
  const doubt = findUnusedAddress(sheet, cells, addresses);
  if (doubt) return doubt;
  const { spans, blocks } = addresses;
  if (spans.length + blocks.length === 0) {
    const octet = cells.find((cell) => mayBeOctet(cell, origin.number - sheet.header));
    if (octet) return unclear(`It has no address, but ${octet.text} under ${octet.title} may be the last octet of one.`);
    const isHost = !has(sheet, "network") || has(sheet, "cidr");
    const wantsOne = isHost && texts(cells, "cidr").length === 0 && !findFreeWord(cells, false) && (name || labels.mac);
    return wantsOne ? [details()] : skipped("It has no address.");
  }
  const entries = placeSpans(sheet, cells, addresses, details);
  if (!Array.isArray(entries)) return entries;
  if (entries[0]?.kind === "pool") {
    const state = findFreeWord(cells, true);
    if (state && plain(state) === "available") return unclear('An "available" subnet may be unused, or in working order.');
    return state ? skipped(`It says "${state}".`) : entries;
  }
  const reason = findReasonToSkip(sheet, cells);
  if (reason?.state === "unclear") return reason;
  return reason ? [reason, ...entries.map((entry) => ({ ...entry, isFree: true }))] : entries;
}

/**
 * Whether a cell has a number up to 255 that no known column explains, and that does not just count the rows.
 * @type {(cell: Cell, position: number) => boolean}
 */
function mayBeOctet({ meaning, isChosen, text }, position) {
  const number = Number(/^(\d{1,3})( ?[-–] ?\d{1,3})?$/.exec(text)?.[1]);
  return !isChosen && (meaning === "unused" || meaning === "name") && number < 256 && number !== position;
}

/** @type {(sheet: Sheet, cells: Cell[]) => Addresses | Reason} */
function readAddresses(sheet, cells) {
  const [mask = ""] = texts(cells, "mask");
  const length = readMask(mask);
  if (mask && !(Number(length) <= 128)) return unclear(`"${mask}" is not a mask.`);
  const range = [...new Set([...texts(cells, "first"), ...texts(cells, "last")])].join("-");
  if (range && texts(cells, "first").length === 0) return unclear(`"${range}" is only one end of a range.`);
  const written = [[...texts(cells, "cidr"), range].filter(Boolean), texts(cells, "network")];
  const all = written.flat();
  const unread = all.find((text) => !isAddresses(text) && (ATTEMPT.test(text) || mentionsIn(text)[0] || all.some(isAddresses)));
  if (unread) return unclear(`"${unread}" is not an address, a CIDR or a range.`);
  const pair = all.find((text) =>
    [...text.matchAll(/\.(\d+) *\/ *(\d+)/g)].some(([, one, next]) => Number(one) + 1 === Number(next)),
  );
  // A text such as 10.0.0.23/24 may also mean .23 and .24. Like ipamctl, read 24 as a length if another host of that
  // subnet has it.
  if (pair && !isUsualLength(sheet, pair)) return unclear(`"${pair}" may be an address with its length, or two addresses.`);

  const [own = [], stated = []] = written.map((some) => some.flatMap(readSpans));
  // In a dual-stack row, the mask column applies only to the IPv4 address.
  const isDual = new Set([...own, ...stated].map(({ first }) => first.bits)).size > 1;
  const maskOf = (/** @type {ip.Prefix} */ { bits }) => (isDual && bits === 128 ? undefined : length);
  const misfit = [...own, ...stated].some((it) => {
    const stands = it.length ?? maskOf(it.first);
    return (maskOf(it.first) ?? stands) !== stands || Number(stands) > it.first.bits;
  });
  if (misfit || (mask && Math.max(own.length, stated.length) > 1 + Number(isDual)))
    return unclear(`The mask ${mask} does not fit ${all.join(", ")}.`);
  const masked = (/** @type {Span} */ span) => ({ ...span, length: span.length ?? maskOf(span.first) });
  const blocks = stated.flatMap((span) => networkOf(masked(span)) ?? []);
  if (blocks.length < stated.length) return unclear(`"${written[1]?.join(", ")}" is not a network address with its length.`);
  return { spans: own.map(masked), blocks };
}

/**
 * Whether another host of the sheet is in the same subnet as `text`, such as `10.0.0.23/24`, and has the same prefix length.
 * @type {(sheet: Sheet, text: string) => boolean}
 */
function isUsualLength({ grid }, text) {
  const subnet = ip.parse(text);
  const isNeighbor = (/** @type {string} */ cell) =>
    cell !== text && cell.endsWith(`/${subnet?.length}`) && ip.parse(cell)?.first === subnet?.first;
  return Boolean(subnet) && grid.rows.some(({ cells }) => cells.some(isNeighbor));
}

/**
 * Finds an address that the console would keep as text or leave out. ipamctl reserves such an address, or stops at it.
 * @type {(sheet: Sheet, cells: Cell[], addresses: Addresses) => Reason | undefined}
 */
function findUnusedAddress(sheet, cells, { spans, blocks }) {
  const firsts = [...spans.map(({ first }) => first), ...blocks];
  const [block] = [...blocks, ...spans.flatMap(({ first, length }) => (length ? ip.resize(first, length) : []))];
  const broadcast = block && ip.address({ ...block, first: block.first + ip.size(block) - 1n });
  const start = firsts[0]?.bits === 32 && ip.address(firsts[0]).split(".", 2);
  for (const { title, meaning, text, isChosen } of cells) {
    const isSetting = meaning === "gateway" || meaning.startsWith("dhcp-");
    if (isSetting && firsts.length === 0 && /\d/.test(text)) return unclear(`Its only address is under ${title}.`);
    if (isChosen || meaning === "mask" || ADDRESS_MEANINGS.includes(meaning)) continue;
    if (/^dns|^nameserver/.test(plain(title)) && meaning === "unused" && isAddresses(text)) continue;
    if (meaningOf(title) === "broadcast" && text === broadcast) continue;
    // Ignore the row's own address inside a generated name, such as `web-10.0.0.5`. Ignore it in a name such as
    // `net-10.0.0.0-24` only in an export, because elsewhere ipamctl may read a column of such names as networks.
    const isOwn = (/** @type {string} */ it) =>
      text.endsWith(`-${it}`) || (isOldExport(sheet) && new RegExp(`^(net|import)-${it}-\\d+$`).test(text));
    const mention = mentionsIn(text).find((it) => !(firsts.some((first) => ip.address(first) === it) && isOwn(it)));
    // Also detect an address that a spreadsheet took for a number, and whose dots it therefore dropped.
    const isDamaged = meaning === "unused" && start && new RegExp(`^${start.join("\\D?")}[\\d.,' ]{2,}$`).test(text);
    if (mention || isDamaged) return unclear(`${title} has ${mention ?? text}, which may be an address in use.`);
    if (RANGE_HEADING.test(title) ? /\d\D+\d/.test(text) : /dhcp/i.test(text) && /\d ?[-–] ?\.?\d/.test(text))
      return unclear(`${title} has "${text}", which may be a range in use.`);
    const isRangeEnd =
      /\s(start|end)$/i.test(text) || (/dhcp|pool|range|reserv/i.test(text) && text.includes(" ") && RANGE_END.test(text));
    if (isRangeEnd && isFreeText(meaning) && spans.some((span) => !isRange(span) && !networkOf(span)))
      return unclear("It may be one end of a range. Write the range in one cell, as FIRST-LAST.");
  }
}

/**
 * Returns the word, such as "free", with which a row says that its addresses are unused, if there is one.
 * @type {(cells: Cell[], isNetwork: boolean) => string | undefined}
 */
function findFreeWord(cells, isNetwork) {
  const names = nameCells(cells).map(({ text }) => text);
  const words = names.length > 0 ? names : texts(cells, "description");
  const isNamedFree = !isNetwork && words.every(saysFree) && texts(cells, "owner").length === 0;
  return texts(cells, "state").find(saysFree) ?? (isNamedFree ? words[0] : undefined);
}

/**
 * Returns why a host's row is skipped or unclear, or undefined if it is imported. People list unused addresses too, so the row
 * must show some sign of a holder.
 * @type {(sheet: Sheet, cells: Cell[]) => Reason | undefined}
 */
function findReasonToSkip(sheet, cells) {
  const free = findFreeWord(cells, false);
  if (free) return skipped(`It says "${free}".`);
  if (nameCells(cells).length > 0) return;
  const doubt = unclear("Nothing but a remark suggests a holder. Give the row a name, or call it free.");
  if (cells.some(({ text }) => /^FAILED$|incomplete/i.test(text))) return doubt;
  const known = sheet.columns.filter(({ title, isChosen }) => isChosen || meaningOf(title));
  if (!known.some(({ meaning }) => isFreeText(meaning))) return;
  const needsHolder = has(sheet, "name", "label:dns-name", "owner", "description");
  const signs = cells.filter(({ meaning, isCounter, title }) => {
    if (meaning === "unused") return !(isCounter && needsHolder) && meaningOf(title) !== "broadcast";
    if (LOCATION.test(meaning) || meaning === "vlan-domain") return !needsHolder;
    return isFreeText(meaning) || meaning === "state";
  });
  if (signs.length === 0) return skipped("It has only an address, so that is taken to be free.");
  const mayBeDate = (/** @type {Cell} */ { text }) =>
    /(?<!\d)(19|20)\d\d(?!\d)|\d:[0-5]\d/.test(text) && !/^([\da-f]{2}:){5}/i.test(text);
  return signs.some((cell) => cell.meaning !== "unused" && !mayBeDate(cell)) ? undefined : doubt;
}

/** @type {(sheet: Sheet, cells: Cell[], addresses: Addresses, details: () => Entry) => Entry[] | Reason} */
function placeSpans(sheet, cells, { spans, blocks }, details) {
  /** @type {Entry[]} */
  const entries = spans.length > 0 ? [] : blocks.map((block) => ({ ...details(), kind: "pool", block }));
  const column = cells.find(({ meaning }) => meaning === "cidr");
  const mayBeClaim = column && plain(column.title) === "cidr";
  for (const span of spans) {
    const { first, length = first.bits } = span;
    const stated = blocks.find((it) => ip.contains(it, first));
    const block = networkOf(span);
    const masked = !block && length < first.bits ? ip.resize(first, length) : undefined;
    if (block && length === first.bits - 1) return unclear(`${ip.cidr(block)} may be a link, or the first host on it.`);
    if (stated && masked && stated.length !== length) return unclear(`The mask /${length} does not fit ${ip.cidr(stated)}.`);
    if (isRange(span) && spans.length > 1) return unclear("It has a range beside other addresses.");
    const subject = block ? { kind: /** @type {const} */ ("pool"), block } : { span, mayBeDhcp: Boolean(column) };
    entries.push({ ...details(), subnet: stated ?? masked, mayBeClaim, ...subject });
  }
  const stray = spans.length > 0 && blocks.find((block) => !entries.some(({ subnet }) => subnet === block));
  if (stray) return unclear(`Its address is not in ${ip.cidr(stray)}.`);
  const families = entries.map(({ block, span }) => (block ?? span?.first)?.bits);
  const isPlain = new Set(families).size === families.length || (blocks.length === 0 && !has(sheet, "vlan", "gateway"));
  if (
    entries.some(({ kind }) => kind !== entries[0]?.kind || (kind === "pool" && new Set(families).size < families.length)) ||
    !isPlain
  )
    return unclear("It has several subnets or addresses. Give each a row of its own.");
  const settings = ["gateway", "dhcp-range", "dhcp-first"].flatMap((meaning) => texts(cells, meaning));
  const foreign = settings.find((text) => readSpans(text).some(({ first }) => !families.includes(first.bits)));
  if (foreign) return unclear(`The row has no network of the family of "${foreign}".`);
  for (const [index, entry] of entries.entries()) {
    entry.isSecondary = index > 0;
    if (entry.kind === "pool") keepRepeats(entry, cells, ["cidr", "network", "gateway"]);
  }
  return entries;
}

/** @type {(sheet: Sheet, origin: Origin, filled: Cell[]) => Entry} */
function readDetails(sheet, origin, filled) {
  const cells = filled.map((cell) => ({ ...cell, meaning: cell.extra ?? cell.meaning }));
  const text = (/** @type {string} */ meaning) => texts(cells, meaning).join("\n");
  const settings = Object.fromEntries(SETTINGS.map((meaning) => [meaning, text(meaning)]));
  const leased = [text("dhcp-first"), text("dhcp-last")];
  if (leased.some(Boolean)) settings["dhcp-range"] = [...texts(cells, "dhcp-range"), leased.join("-")].join("\n");
  settings.vlan = text("vlan").replace(/^0*(\d+)(\.00?)?$/, "$1");
  const names = nameCells(filled);
  const labels = cells
    .filter(({ meaning, isChosen }) => meaning.startsWith("label:") && (meaning !== "label:dns-name" || isChosen))
    .map((cell) => [cell.meaning.slice("label:".length), cell.text]);
  const dnsNames = names.toSorted((one, other) => Number(one.meaning === "name") - Number(other.meaning === "name"));
  /** @type {Entry} */
  const entry = {
    origin,
    kind: "host",
    name: names[0]?.text ?? "",
    dnsName: dnsNames.map((cell) => parseDnsName(cell.text).value).find(Boolean) ?? "",
    owner: text("owner"),
    description: text("description"),
    space: nameFrom(has(sheet, "space") ? text("space") : sheet.space).replace(/^(global|default|)$/i, "default"),
    holds: text("holds").toLowerCase(),
    labels: Object.fromEntries([...labels, ["site", text("site")], ["vlan", settings.vlan]].filter(([, value]) => value)),
    settings,
    notes: [],
  };
  const written = names.filter(({ meaning, isChosen }) => meaning === "name" || !isChosen);
  keepRepeats(
    entry,
    written.map((cell) => ({ ...cell, meaning: "name" })),
    ["name"],
  );
  return entry;
}

/**
 * Keeps extra cells as labels: if a row has two different cells with the same meaning, the second becomes a label with its
 * heading as the key.
 * @type {(entry: Entry, cells: Cell[], meanings: string[]) => void}
 */
function keepRepeats({ labels }, cells, meanings) {
  for (const meaning of meanings) {
    const [first, ...others] = cells.filter((cell) => cell.meaning === meaning);
    for (const { title, text } of others.filter((it) => it.text.toLowerCase() !== first?.text.toLowerCase())) {
      const key = nameFrom(title).toLowerCase();
      labels[key] = Object.hasOwn(labels, key) && labels[key] !== text ? `${labels[key]}, ${text}` : text;
    }
  }
}

/**
 * Returns the cells that can give the row its name, the best first. A column that the user has marked as the DNS name comes last.
 * @param {Cell[]} cells
 */
function nameCells(cells) {
  const isLast = (/** @type {Cell} */ { meaning, isChosen }) => Number(Boolean(isChosen) && meaning !== "name");
  return cells.filter(({ meaning }) => meaning === "name" || meaning === "label:dns-name").sort((a, b) => isLast(a) - isLast(b));
}

/** @type {(cells: Cell[], meaning: string) => string[]} */
function texts(cells, meaning) {
  return cells.filter((cell) => cell.meaning === meaning).map(({ text }) => text);
}
