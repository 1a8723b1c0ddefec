// The claims that the rows of a pasted table ask for.

/** @import {Pool} from "../types.js" */
/** @import {Place, Span} from "./paste-addresses.js" */
/** @import {Cell, Column, TableRow} from "./paste-columns.js" */
/** @import {Row} from "./rows.js" */

import { macsInLabel, parseDnsName, parseMac } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { refusal } from "./form.js";
import { blocksOf, networkOf, placesIn, readMask, readSpans } from "./paste-addresses.js";
import { ADDRESS_COLUMNS, findDoubt, needsFlag, readDetails, readDnsName, textsOf } from "./paste-columns.js";
import {
  FREE_WORDS,
  isAmong,
  LOCATION_LABELS,
  meaningOf,
  NO_WORDS,
  nameFrom,
  ownerFrom,
  plain,
  USED_WORDS,
  YES_WORDS,
} from "./paste-words.js";
import { leftOut, settle } from "./rows.js";

/** @typedef {Row & {isRange?: boolean, isNameTaken?: boolean, written?: string}} HostRow One claim. `written` is the name in its row. */
/** @typedef {TableRow & {spans: Span[]}} Host A row that is in use. */
/** @typedef {{pool: Pool, columns: Column[],  placeAround: ReturnType<typeof placesIn>}} Table */

/** A row such as "DHCP start", which makes a range with a later one. */
const RANGE_START = /. start$|^(?=.* )(?=.*(dhcp|pool|range|reserv)).*\b(start|begin|first|from|min|von|anfang|erste)\b/i;
const MACS_MAX = 13;

/**
 * @param {TableRow[]} rows
 * @param {Column[]} columns
 * @param {Pool} pool
 * @param {boolean} takesNextFree Whether a row without an address gets one.
 * @returns {HostRow[]}
 */
export function readHosts(rows, columns, pool, takesNextFree) {
  if (columns.some(({ meaning, heading }) => meaning === "cidr" && plain(heading) === "cidr"))
    throw refusal("", 'The heading "cidr" marks an export of ipamd. Use ipamctl import, or change the heading to "Address".');
  const has = (/** @type {string} */ wanted) => columns.some(({ meaning }) => meaning === wanted);
  const hasStart = has("first") || columns.some(({ meaning, heading }) => meaning === "cidr" && /start|begin/i.test(heading));
  if (hasStart !== has("last") || (has("last") && has("cidr")))
    throw refusal("", "Ranges need a first and a last address, and no other column of addresses. Use ipamctl import.");
  const placeAround = placesIn(pool.status.space);
  const table = { pool, columns, placeAround };
  const read = rows.map((row) => readRow(row, table, takesNextFree));
  const hosts = read.filter((row) => "spans" in row);
  const names = Map.groupBy(
    hosts.filter(({ spans }) => spans.length > 0),
    ({ cells }) => nameFrom(textsOf(cells, "name")[0] ?? ""),
  );
  const all = hosts.flatMap(({ number, spans }) => spans.map((span) => ({ ...span, number, span })));
  const [singles = [], ranges = []] = [false, true].map((is) => all.filter((span) => isRange(span) === is));
  const holders = Map.groupBy(singles, ({ first }) => ip.cidr(first));

  /** @type {(host: Host, span: Span, isPlain: boolean) => HostRow[]} */
  function claimsOf(host, span, isPlain) {
    const { first, last } = span;
    const place = placeAround(ip.span(first, last));
    const [holder] = holders.get(ip.cidr(first)) ?? [];
    if (!isRange(span)) {
      if (holder && holder.span !== span) return [leftOut(host, "skipped", `Row ${holder.number} has the same address.`)];
      if (!place) return [leftOut(host, "refused", `${ip.address(first)} is not in any pool.`)];
      const what = place.reserved.get(first.first);
      if (what) return [leftOut(host, "skipped", `${ip.address(first)} is the ${what} of ${place.pool.name}.`)];
      return [claimRow(host, pool, { place, block: first, isPlain })];
    }
    const overlaps = (/** @type {Span} */ other) => ip.compare(other.first, last) <= 0 && ip.compare(first, other.last) <= 0;
    const other = ranges.find((other) => other.span !== span && overlaps(other));
    if (other) return [leftOut(host, "unclear", `The range overlaps row ${other.number}.`)];
    if (!place || place.pool.status.children > 0) return [leftOut(host, "unclear", "The range is not inside one subnet.")];
    const dhcpRanges = (place.pool.dhcpRanges ?? []).flatMap(readSpans);
    if (dhcpRanges.some((range) => range.first.first === first.first && range.last.first === last.first))
      return [leftOut(host, "unchanged", `It is a DHCP range of ${place.pool.name}.`)];
    const [title = ""] = [...textsOf(host.cells, "name"), ...textsOf(host.cells, "description")];
    if (/^(?=.* ).*(dhcp|dynamic)/i.test(title))
      return [leftOut(host, "unclear", `It may be a DHCP range of ${place.pool.name}.`)];
    if (ip.size(place.block) - (last.first - first.first) <= 4n)
      return [leftOut(host, "unclear", `The range would fill ${place.pool.name}.`)];
    const blocks = blocksOf(span, [...place.reserved.keys(), ...singles.filter(overlaps).map((single) => single.first.first)]);
    if (blocks.length === 0) return [leftOut(host, "skipped", "Other rows have all its addresses.")];
    return blocks.map((block, index) => claimRow(host, pool, { place, block, isPlain: isPlain && index === 0, isRange: true }));
  }

  return read.flatMap((row) => {
    if (!("spans" in row)) return row;
    if (row.spans.length === 0) return claimRow(row, pool);
    const isAlone = names.get(nameFrom(textsOf(row.cells, "name")[0] ?? ""))?.length === 1;
    return row.spans.flatMap((span, index) => claimsOf(row, span, isAlone && index === 0));
  });
}

/** @param {Span} span */
function isRange({ first, last }) {
  return first.first !== last.first;
}

/**
 * The addresses of a row that is in use, or else the reason why it gives no claim.
 * @param {TableRow} row
 * @param {Table} table
 * @param {boolean} takesNextFree
 * @returns {Host | Row}
 */
function readRow(row, table, takesNextFree) {
  const { cells } = row;
  const { placeAround, pool } = table;
  const range = [...textsOf(cells, "first"), ...textsOf(cells, "last")].join("-");
  // Words such as "DHCP" and "Total: 45" are no attempt at an address.
  const isAttempt = (/** @type {string} */ text) => /\d\.\d|:.*:|^[^\p{L}]*\p{N}[^\p{L}]*$|\dE\+|^#|^\d+-\p{L}{3}$/u.test(text);
  const addresses = [...textsOf(cells, "cidr"), range].filter(isAttempt);
  const texts = addresses.length > 0 ? addresses : textsOf(cells, "network").filter(isAttempt);
  const mask = readMask(textsOf(cells, "mask")[0] ?? "");
  const spans = texts.flatMap((text) =>
    readSpans(text).map((span) => ({
      ...span,
      length: span.length ?? (text.includes(":") === Number(mask) > 32 ? mask : undefined),
    })),
  );
  const [own] = spans;
  const network = own && networkOf(own);
  const place = own && placeAround(network ?? own.first);
  const unclear = (/** @type {string} */ detail) => leftOut(row, "unclear", detail);

  const gateway = textsOf(cells, "gateway").find((text) => {
    const [span] = readSpans(text);
    return span ? placeAround(span.first)?.reserved.get(span.last.first) !== "gateway" : own && !isAmong(NO_WORDS, text);
  });
  if (gateway) return unclear(`${gateway} is not the gateway of a pool.`);
  const free = freeWord(cells);
  if (free && !network) return leftOut(row, "skipped", `It says "${free}".`);
  const unread = texts.find((text) => readSpans(text).length === 0);
  if (unread) return unclear(`"${unread}" is not an address or a range.`);
  const doubt = findDoubt(
    cells,
    ADDRESS_COLUMNS,
    pool.status.space,
    placeAround,
    spans.map(({ first }) => ip.address(first)),
  );
  if (doubt) return unclear(doubt);
  if (!own) return takesNextFree ? { ...row, spans } : leftOut(row, "skipped", "It has no address.");
  // Without a column of addresses, a number may be a host's last octet.
  const hasAddresses = table.columns.some(({ meaning }) => meaning === "cidr");
  if (network && hasAddresses && spans.length === 1 && place?.block.length === network.length)
    return leftOut(row, "unchanged", `It is the pool ${place.pool.name}.`);
  if (addresses.length === 0 || spans.some(networkOf))
    return unclear(`${texts.join(", ")} is not the address of a host. Add subnets first.`);
  if (new Set(texts.map((text) => text.includes(":"))).size < texts.length)
    return unclear("Two columns have addresses of one family. Paste one table at a time.");
  const wrong =
    textsOf(cells, "mask").find((text) => readMask(text) === undefined) ??
    textsOf(cells, "network").find((text) => ![place?.subnet, place?.subnet.split("/")[0]].includes(text));
  if (wrong) return unclear(`"${wrong}" is not the mask or subnet of the row's pool.`);
  for (const { first, length = first.bits } of spans) {
    const { subnet, pool } = placeAround(first) ?? {};
    if (length !== first.bits && !subnet?.endsWith(`/${length}`))
      return unclear(
        `The mask of ${ip.address(first)} is /${length}, but ${pool ? `${pool.name} is ${subnet}` : "it is in no pool"}.`,
      );
  }
  const pair = texts.find((text) => text.includes(".31/32"));
  if (pair && cells.some(({ column }) => column.meaning === "cidr" && column.values.some((cell) => !cell.includes("/"))))
    return unclear(`${pair} may be one address or two.`);
  const start = cells.find(({ column, text }) => column.meaning && RANGE_START.test(text));
  if (start && !isRange(own)) return unclear(`"${start.text}" may begin a range. Write the range in one cell, as FIRST-LAST.`);
  if (/^deprecated$/i.test(textsOf(cells, "state")[0] ?? "") && readDnsName(cells))
    return unclear("A deprecated address may have lost its DNS name.");
  return hasHolder(cells, table) ? { ...row, spans } : leftOut(row, "skipped", "It names no holder.");
}

/**
 * The word that says that a row is unused: its state, or else its only name or note.
 * @param {Cell[]} cells
 */
function freeWord(cells) {
  const [state = ""] = textsOf(cells, "state");
  if (isAmong(FREE_WORDS, state)) return state;
  const words = textsOf(cells, textsOf(cells, "name").length > 0 ? "name" : "description");
  return textsOf(cells, "owner").length === 0 && words.every((word) => isAmong(FREE_WORDS, word)) ? words[0] : undefined;
}

/**
 * Whether anything in a row suggests that its address is in use. People list unused addresses too.
 * @param {Cell[]} cells
 * @param {Table} table
 */
function hasHolder(cells, { columns }) {
  const stated = columns.filter((column) => needsFlag(column) || meaningOf(column.heading)).map(({ meaning }) => meaning);
  const hasHolders = stated.some((meaning) => ["name", "description", "owner"].includes(meaning));
  if (!hasHolders && !stated.some((meaning) => meaning.startsWith("label:"))) return true;
  const isForeign = !stated.some((meaning) => ["cidr", "first", "network"].includes(meaning));
  return cells.some(({ column, text }) => {
    const { meaning, heading, values } = column;
    const [isNo, isFree] = [isAmong(NO_WORDS, text), isAmong(FREE_WORDS, text)];
    if (meaning.startsWith("label:")) return !hasHolders || !isAmong(LOCATION_LABELS, meaning.slice(6));
    if (meaning === "ignore")
      return !needsFlag(column) && meaningOf(heading) === meaning && /^\p{L}+$/u.test(text) && !isNo && !isFree;
    if (meaning) return ["name", "description", "owner", "state"].includes(meaning);
    if (/dns|ntp/i.test(heading) && readSpans(text).length > 0) return false;
    if (!hasHolders || meaningOf(heading) === "name") return true;
    if (isNo) return isAmong(`${FREE_WORDS} inactive`, heading);
    if (isFree || (isAmong(YES_WORDS, text) && isAmong(FREE_WORDS, heading))) return false;
    // A column with a number or the same text in every row says nothing about one of them.
    const isNumbers = values.every((cell) => /^[+-]?(\d*\.?\d+(e[+-]?\d+)?|nan|inf(inity)?)$/i.test(cell));
    const isUniform = !column.hasGaps && values.length > 1 && (new Set(values).size === 1 || isNumbers);
    return isForeign || !isUniform || isAmong(USED_WORDS, isAmong(YES_WORDS, text) ? heading : text);
  });
}

/**
 * @param {Host} host
 * @param {Pool} pool The one that gives the next free address.
 * @param {{place: Place, block: ip.Prefix, isPlain: boolean, isRange?: boolean}} [at] `isPlain`: the name needs no address.
 * @returns {HostRow}
 */
function claimRow({ number, cells }, pool, at) {
  const { written, owner, description, labels, annotations } = readDetails(cells);
  const notes = at ? [] : ["The row has no address."];
  const macs = textsOf(cells, "label:mac").map((text) => [...new Set(macsInLabel(text))].slice(0, MACS_MAX).join(", "));
  for (const [key, annotation, parse, value] of /** @type {const} */ ([
    ["dns-name", "writtenDnsName", parseDnsName, at?.isRange ? undefined : readDnsName(cells)],
    ["mac", "writtenMac", parseMac, at?.isRange ? undefined : macs.find(Boolean)],
  ])) {
    const text = labels[key];
    if (text && (!value || parse(text).value !== value)) annotations[annotation] = text;
    if (value) labels[key] = value;
    else delete labels[key];
  }
  if (ownerFrom(owner) !== owner) annotations.writtenOwner = owner;
  notes.push(...Object.values(annotations).map((text) => `"${text}" is kept as an annotation.`));

  const { status } = pool;
  const { bits } = ip.prefix(status.allocatedCIDRs[0] ?? "");
  const prefixLength = status.maxPrefixLength === bits ? bits : (status.defaultPrefixLength ?? status.maxPrefixLength);
  const place = at ? { pool: at.place.pool.name, cidr: ip.cidr(at.block) } : { pool: pool.name, prefixLength };
  const body = { ...place, owner: ownerFrom(owner) || undefined, description, labels, annotations };
  /** @type {HostRow} */
  const row = { number, state: "new", notes, body, written, isRange: at?.isRange };
  const name = nameFrom(written);
  if (!at) rename(row, name || labels["dns-name"] || (labels.mac ? `host-${labels.mac.slice(0, 17).replaceAll(":", "")}` : ""));
  else if (!name) rename(row, `import-${ip.cidr(at.block).replace("/", "-")}`);
  else rename(row, at.isPlain ? name : `${name}-${ip.address(at.block)}`);
  if (!row.body.name) settle(row, "skipped", "It has no address, name, DNS name or MAC address.");
  if (at?.block.bits === bits && !status.allocatedCIDRs.some((cidr) => ip.contains(ip.prefix(cidr), at.block)))
    notes.push(`The address is outside ${pool.name}.`);
  return row;
}

/**
 * Names a claim, and keeps the name in its row as an annotation if that differs.
 * @param {HostRow} row
 * @param {string} name
 */
export function rename({ body, written }, name) {
  body.name = name;
  if (written && written !== name) body.annotations.writtenName = written;
}
