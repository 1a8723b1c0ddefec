// The requests that create the hosts and ranges of an import.

/** @import {Span} from "./addresses.js" */
/** @import {Networks} from "./networks.js" */
/** @import {Entry, Network, Options, Row} from "./types.js" */

import { macsInLabel, parseDnsName, parseMac } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { between, covers, parseRange } from "../lib/range.js";
import { blocksOf, isRange, spanText } from "./addresses.js";
import { has } from "./columns.js";
import { isAtSite, lineageOf, linkOf } from "./networks.js";
import { rowName, settle } from "./outcome.js";
import { readSettings, statedSettings } from "./pools.js";
import { nameFrom, ownerFrom, saysDhcp } from "./words.js";

/** @typedef {{entry: Entry, span: Span, row: Row, network: Network}} Placed */

/** As many as fit into a label. */
const MACS_MAX = 13;

/**
 * @param {Entry[]} entries
 * @param {Networks} networks
 * @param {Options} options
 * @returns {Row[]}
 */
export function planHosts(entries, networks, options) {
  /** @type {Placed[]} */
  const placed = [];
  const opened = networks.all.find(({ pool }) => pool && pool.name === options.pool?.name);
  const rows = entries.map((entry) => {
    const { span, space } = entry;
    const row = describeHost(entry);
    if (!span)
      return opened && options.takesNextFree ? takeNextFree(entry, row, opened) : settle(row, "skipped", "It has no address.");
    const network = networks.around(space, ip.span(span.first, span.last));
    if (!network || isHomeless(network))
      return settle(row, "refused", `It is in no subnet${space === "default" ? "" : ` of the VRF ${space}`}.`);
    putInto(network, entry, row);
    if (opened && !lineageOf(network).some(({ name }) => name === opened.name)) row.notes.push(`It is outside ${opened.name}.`);
    if (row.state === "new") placed.push({ entry, span, row, network });
    return row;
  });
  const further = [...Map.groupBy(placed, ({ network }) => network)].flatMap(([network, all]) => planSubnet(network, all));
  markRepeats([...rows, ...further]);
  return [...rows, ...further];
}

/**
 * Whether a host in this network, if any, lacks a subnet. An existing pool of blocks may hold hosts too.
 * @param {Network | undefined} network
 */
function isHomeless(network) {
  return (
    !network ||
    (network.isSite && (!network.pool || (network.pool.status.children > 0 && network.pool.status.claims.allocated === 0)))
  );
}

/**
 * Whether one of a pool's ranges contains an address or range.
 * @type {(ranges: string[] | undefined, text: string) => boolean}
 */
export function isLeased(ranges, text) {
  const inner = parseRange(text);
  return Boolean(ranges?.map(parseRange).some((outer) => outer && inner && covers(outer, inner)));
}

/**
 * Appends the address to a name that another address has, as "Add a host" does. If that is taken too, it adds the VRF.
 * @param {Row} row
 */
export function qualifyName({ body, inside }) {
  body.annotations.writtenName ??= body.name;
  const suffix = `-${ip.address(ip.prefix(body.cidr))}`;
  body.name = (body.name.endsWith(suffix) ? `${body.name.slice(0, -suffix.length)}-${inside?.space}` : body.name) + suffix;
}

/** @type {(entry: Entry) => Row} */
function describeHost({ origin, span, name: written, owner, description, labels, notes, columns }) {
  /** @type {Record<string, string>} */
  const annotations = {};
  const isHost = !span || !isRange(span);
  const text = written || (labels["dns-name"] ?? "");
  const dnsName = labels["dns-name"] ?? (has({ columns }, "label:dns-name") ? "" : written);
  for (const [key, annotation, parse, value] of /** @type {const} */ ([
    ["dns-name", "writtenDnsName", parseDnsName, isHost && parseDnsName(dnsName).value],
    ["mac", "writtenMac", parseMac, isHost && [...new Set(macsInLabel(labels.mac))].slice(0, MACS_MAX).join(", ")],
  ])) {
    const cell = labels[key];
    if (cell && cell !== value && (!value || parse(cell).value !== value)) annotations[annotation] = cell;
    if (value) labels[key] = value;
    else delete labels[key];
  }
  if (ownerFrom(owner) !== owner) annotations.writtenOwner = owner;
  notes.push(...Object.values(annotations).map((cell) => `"${cell}" is kept as an annotation.`));
  const name = nameFrom(text);
  if (written && written !== name) annotations.writtenName = written;
  const body = {
    name,
    cidr: span && spanText({ ...span, length: undefined }),
    owner: ownerFrom(owner) || undefined,
    description,
    labels,
    annotations,
  };
  return { origin, kind: isHost ? "host" : "block", state: "new", notes, body };
}

/**
 * Checks what a row says about its subnet.
 * @type {(network: Network, entry: Entry, row: Row) => void}
 */
function putInto(network, entry, row) {
  const { name, block } = network;
  const { subnet, settings } = entry;
  row.inside = network;
  row.body.pool = name;
  const site = settings.site;
  const { labels } = row.body;
  if (site && site !== labels.site && !isAtSite(network, site)) labels[labels.site ? "site-name" : "site"] = site;
  if (entry.subnetName && !name.includes(nameFrom(entry.subnetName)))
    row.notes.push(`Its subnet is not named ${entry.subnetName}.`);
  for (const [what, wanted, is] of statedSettings(entry, network)) {
    if (!wanted || String(wanted) === String(is)) continue;
    const fact = `${name} has ${is ? `the ${what} ${is}` : `no ${what}`}`;
    if (what === "gateway") settle(row, "unclear", `${fact}, but the row says ${wanted}.`);
    else row.notes.push(`${fact}, so the row's value is ${what === "VLAN" ? "a label" : "not imported"}.`);
    if (what === "VLAN") labels.vlan ??= settings.vlan;
  }
  const { problem } = readSettings(entry, block);
  if (problem) settle(row, "unclear", problem);
  if (subnet && ![block, linkOf(network)].some((it) => ip.compare(it, subnet) === 0))
    settle(row, "unclear", `The row's subnet is ${ip.cidr(subnet)}, but ${name} is ${ip.cidr(block)}.`);
}

/** @type {(entry: Entry, row: Row, network: Network) => Row} */
function takeNextFree(entry, row, network) {
  const { body } = row;
  if (isHomeless(network) || (entry.space || network.space) !== network.space)
    return settle(row, "refused", "For the next free address, start from the page of the host's subnet.");
  putInto(network, entry, row);
  const { maxPrefixLength, defaultPrefixLength = maxPrefixLength } = network.pool?.status ?? {};
  body.prefixLength = maxPrefixLength === network.block.bits ? maxPrefixLength : defaultPrefixLength;
  body.name ||= body.labels.mac && `host-${body.labels.mac.slice(0, 17).replaceAll(":", "")}`;
  return body.name ? row : settle(row, "skipped", "It has no address, and no valid name.");
}

/**
 * Returns the further rows of ranges that need several claims.
 * @type {(network: Network, all: Placed[]) => Row[]}
 */
function planSubnet(network, all) {
  const link = linkOf(network);
  const { first, last } = between(link);
  const isUsableOnly = (network.pool ?? network.row?.body)?.usableOnly && !network.isSite && ip.size(link) > 2n;
  const unusable = isUsableOnly ? (link.bits === 32 ? [first, last] : [first]) : [];
  const gateway = network.gateway && !network.isSite ? [ip.prefix(network.gateway).first] : [];
  const singles = all.filter(({ span }) => !isRange(span));
  const holes = [...unusable, ...gateway, ...singles.map(({ span }) => span.first.first)];
  const ranges = all.filter(({ span }) => isRange(span));
  const further = ranges.flatMap((range) => {
    const { span, row } = range;
    const other = ranges.find(
      (it) => it !== range && it.span.first.first <= span.last.first && span.first.first <= it.span.last.first,
    );
    if (other) settle(row, "unclear", `${rowName(other.row.origin)} overlaps this range.`);
    return other ? [] : planRange(range, holes);
  });
  const leased = [
    ...(network.row?.body.dhcpRanges ?? []),
    ...ranges.flatMap(({ row }) => (row.kind === "DHCP range" ? row.body.cidr : [])),
  ];
  for (const [address, [holder, ...repeats]] of Map.groupBy(singles, ({ span }) => span.first.first)) {
    if (!holder) continue;
    const { row, span } = holder;
    for (const repeat of repeats) settle(repeat.row, "refused", `${rowName(row.origin)} has the same address.`);
    setBlock(row, span.first);
    if (unusable.includes(address))
      settle(row, "skipped", `It is the ${address === first ? "network" : "broadcast"} address of ${network.name}.`);
    else if (gateway.includes(address)) {
      row.body.router = true;
      row.notes.push("It has the gateway's address, so it is recorded as the router.");
    } else if (isLeased(leased, row.body.cidr)) {
      row.body.inDhcpRange = true;
      row.notes.push("It is a fixed address in the DHCP range.");
    }
  }
  return further;
}

/** @type {(range: Placed, holes: bigint[]) => Row[]} */
function planRange({ entry, span, row, network }, holes) {
  const { cidr, pool } = row.body;
  const words = [entry.name, entry.description, entry.owner, ...Object.values(entry.labels)].filter(Boolean);
  const exists = isLeased(network.pool?.dhcpRanges, cidr);
  if (exists || words.some(saysDhcp)) {
    const lost = words.filter((text) => !saysDhcp(text));
    if (lost.length > 0) row.notes.push(`A DHCP range has only addresses. Not imported: ${lost.join(", ")}.`);
    Object.assign(row, { kind: "DHCP range", body: { cidr, pool }, state: exists ? "unchanged" : "new" });
    const body = network.row?.body;
    if (body && !isLeased(body.dhcpRanges, cidr)) body.dhcpRanges = [...(body.dhcpRanges ?? []), cidr];
    return [];
  }
  const [block, ...more] = blocksOf(span, holes);
  if (words.some((text) => /dhcp|dynamic/i.test(text))) settle(row, "unclear", 'If it is a DHCP range, call it just "DHCP".');
  else if (ip.size(network.block) - (span.last.first - span.first.first) <= 4n)
    settle(row, "unclear", `The range would fill ${pool}.`);
  else if (!block) settle(row, "skipped", "Other rows have all its addresses.");
  if (!block || row.state !== "new") return [];
  const further = more.map((it) => setBlock({ ...row, notes: [], body: structuredClone(row.body) }, it));
  setBlock(row, block);
  return further;
}

/** @type {(row: Row, block: ip.Prefix) => Row} */
function setBlock(row, block) {
  row.body.cidr = ip.cidr(block);
  row.body.name ||= `import-${row.body.cidr.replace("/", "-")}`;
  return row;
}

/**
 * Makes the names differ, and notes repeated MAC addresses.
 * @param {Row[]} rows
 */
function markRepeats(rows) {
  const claims = rows.filter(({ state, body }) => state === "new" && body.name);
  const taken = new Set(claims.map(({ body }) => body.name));
  for (const namesakes of Map.groupBy(claims, ({ body }) => body.name).values()) {
    // A host without an address has nothing to append to its name.
    const first = namesakes.find(({ body }) => !body.cidr) ?? namesakes[0];
    for (const row of namesakes.filter((it) => it !== first)) {
      while (row.body.cidr && taken.has(row.body.name)) qualifyName(row);
      taken.add(row.body.name);
      if (!row.body.cidr && first) settle(row, "refused", `${rowName(first.origin)} has the same name.`);
    }
  }
  for (const [mac, [first, ...others]] of Map.groupBy(claims, ({ body }) => body.labels.mac))
    for (const row of others)
      if (mac && first && row.origin !== first.origin) row.notes.push(`${rowName(first.origin)} has the same MAC address.`);
}
