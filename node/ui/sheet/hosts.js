// The requests that create the hosts and ranges of a sheet. They are the requests that `ipamctl import` would send,
// plus the user's choices.

/** @import {Span} from "./addresses.js" */
/** @import {Networks} from "./networks.js" */
/** @import {Entry, Network, Options, Row} from "./types.js" */

import { macsInLabel, parseDnsName, parseMac } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { parseVlan } from "../lib/pool-defaults.js";
import { between, parseRange } from "../lib/range.js";
import { blocksOf, isRange, spanText } from "./addresses.js";
import { claimName } from "./names.js";
import { lineageOf, linkOf } from "./networks.js";
import { rowName, settle } from "./outcome.js";
import { fills, gatewayConflict, isLeased, readSettings } from "./pools.js";
import { nameFrom, ownerFrom, saysDhcp } from "./words.js";

/** @typedef {{entry: Entry, span: Span, row: Row, network: Network}} Placed */

/** Maximum number of MAC addresses that a host keeps, which is as many as fit into a label's value. */
const MACS_MAX = 13;

/**
 * @param {Entry[]} entries
 * @param {Networks} networks
 * @param {Row[]} poolRows The rows planned so far, which may add DHCP ranges to existing subnets.
 * @param {Options} options
 * @returns {Row[]}
 */
export function planHosts(entries, networks, poolRows, options) {
  /** @type {Placed[]} */
  const placed = [];
  const opened = networks.all.find(({ pool }) => pool && pool.name === options.pool?.name);
  const rows = entries.flatMap((entry) => {
    const { span, space } = entry;
    const row = describeHost(entry);
    if (!span)
      return opened && options.takesNextFree ? takeNextFree(entry, row, opened) : settle(row, "skipped", "It has no address.");
    const network = networks.around(space, ip.span(span.first, span.last));
    if (network) putInto(network, entry, row);
    else if (entry.subnet || entry.settings.gateway || span.length)
      settle(row, "unclear", "Its subnet is neither in the sheet nor in the tenant.");
    else settle(row, "refused", `It is in no subnet${space === "default" ? "" : ` of the VRF ${space}`}.`);
    if (entry.isFree) return row.state === "unclear" ? row : [];
    if (!network) return row;
    if (opened && !lineageOf(network).some(({ name }) => name === opened.name)) row.notes.push(`It is outside ${opened.name}.`);
    if (isRange(span) && networks.all.some((it) => it.parent === network && overlap(span, between(it.block))))
      settle(row, "unclear", "The range reaches into a subnet.");
    if (row.state === "new") placed.push({ entry, span, row, network });
    return row;
  });
  const newRanges = Map.groupBy(
    poolRows.filter(({ kind }) => kind === "DHCP range"),
    ({ inside }) => inside,
  );
  const further = [...Map.groupBy(placed, ({ network }) => network)].flatMap(([network, all]) => {
    const leased = [...(network.row?.body.dhcpRanges ?? []), ...(newRanges.get(network) ?? []).map(({ body }) => body.cidr)];
    return planSubnet(network, all, leased, options);
  });
  markRepeats([...rows, ...further]);
  return [...rows, ...further];
}

/**
 * Appends a row's address to its name, which another address already has, as "Add a host" does. If the name already ends with the
 * address, inserts the VRF.
 * @param {Row} row
 */
export function qualifyName({ body, inside }) {
  body.annotations.writtenName ??= body.name;
  const suffix = `-${ip.address(ip.prefix(body.cidr))}`;
  body.name = (body.name.endsWith(suffix) ? `${body.name.slice(0, -suffix.length)}-${inside?.space}` : body.name) + suffix;
}

/** @type {(entry: Entry) => Row} */
function describeHost({ origin, span, name: written, owner, description, dnsName, labels, notes }) {
  /** @type {Record<string, string>} */
  const annotations = {};
  const isHost = !span || !isRange(span);
  for (const [key, annotation, parse, value] of /** @type {const} */ ([
    ["dns-name", "writtenDnsName", parseDnsName, isHost && dnsName],
    ["mac", "writtenMac", parseMac, isHost && [...new Set(macsInLabel(labels.mac))].slice(0, MACS_MAX).join(", ")],
  ])) {
    const cell = labels[key];
    if (cell && cell !== value && (!value || parse(cell).value !== value)) annotations[annotation] = cell;
    if (value) labels[key] = value;
    else delete labels[key];
  }
  if (ownerFrom(owner) !== owner) annotations.writtenOwner = owner;
  notes.push(...Object.values(annotations).map((cell) => `"${cell}" is kept as an annotation.`));
  const name = nameFrom(written);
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
 * Puts a host's row into `network`. Makes the row unclear if what it says about its subnet, such as the gateway, does not fit.
 * @type {(network: Network, entry: Entry, row: Row) => void}
 */
function putInto(network, entry, row) {
  const { name, block } = network;
  const { subnet, settings } = entry;
  row.inside = network;
  row.body.pool = name;
  const { gateway, dhcpRanges, problem } = readSettings(entry, network);
  if (settings.vlan && !entry.isFree && parseVlan(settings.vlan).value !== network.vlan) {
    const fact = `${name} has ${network.vlan ? `the VLAN ${network.vlan}` : "no VLAN"}`;
    if (network.row) settle(row, "unclear", `${fact}, but the row says ${settings.vlan}.`);
    else row.notes.push(`${fact}, so the row's value is only a label.`);
  }
  const domain = nameFrom(settings["vlan-domain"] ?? "");
  if (domain && !entry.isFree && domain !== network.vlanDomain)
    settle(row, "unclear", `${name} is not in the VLAN domain ${domain}. State it in the row of the subnet.`);
  if (gateway && gateway !== network.gateway) settle(row, "unclear", gatewayConflict(network, gateway));
  if (dhcpRanges) settle(row, "unclear", "A DHCP range belongs in the row of its subnet.");
  if (problem) settle(row, "unclear", problem);
  if (subnet && ![block, linkOf(network)].some((it) => ip.compare(it, subnet) === 0))
    settle(row, "unclear", `The row's subnet is ${ip.cidr(subnet)}, but ${name} is ${ip.cidr(block)}.`);
}

/** @type {(entry: Entry, row: Row, network: Network) => Row} */
function takeNextFree(entry, row, network) {
  const { body } = row;
  const isDivided = Number(network.pool?.status.children) > 0 && network.pool?.status.claims.allocated === 0;
  if (isDivided || entry.space !== network.space)
    return settle(row, "refused", "For the next free address, start from the page of the host's subnet.");
  putInto(network, entry, row);
  const { maxPrefixLength, defaultPrefixLength = maxPrefixLength } = network.pool?.status ?? {};
  body.prefixLength = maxPrefixLength === network.block.bits ? maxPrefixLength : defaultPrefixLength;
  body.name ||= body.labels.mac && `host-${body.labels.mac.slice(0, 17).replaceAll(":", "")}`;
  return body.name ? row : settle(row, "skipped", "It has no address, and no valid name.");
}

/**
 * Plans the hosts and ranges of one subnet. Returns the extra rows for ranges that need several claims. `added` has the DHCP
 * ranges that the subnet's own row adds.
 * @type {(network: Network, all: Placed[], added: string[], options: Options) => Row[]}
 */
function planSubnet(network, all, added, options) {
  const link = linkOf(network);
  const { first, last } = between(link);
  const isUsableOnly = (network.pool ?? network.row?.body)?.usableOnly && ip.size(link) > 2n;
  const unusable = isUsableOnly ? (link.bits === 32 ? [first, last] : [first]) : [];
  const gateway = network.gateway ? [ip.prefix(network.gateway).first] : [];
  const singles = all.filter(({ span }) => !isRange(span));
  const holes = [...unusable, ...gateway, ...singles.map(({ span }) => span.first.first)];
  const ranges = all.filter(({ span }) => isRange(span));
  const further = ranges.flatMap((range) => {
    const { span, row } = range;
    const other = ranges.find((it) => it !== range && overlap(span, between(it.span.first, it.span.last)));
    const isReserved = [...unusable, ...gateway].some((it) => span.first.first <= it && it <= span.last.first);
    if (other) settle(row, "unclear", `${rowName(other.row.origin)} overlaps this range.`);
    else if (added.some((it) => overlap(span, parseRange(it)))) settle(row, "unclear", "It overlaps the subnet's DHCP range.");
    else return planRange(range, holes, isReserved);
    return [];
  });
  const leased = [
    ...added,
    ...ranges.flatMap(({ row }) => (row.kind === "DHCP range" && row.state === "new" ? row.body.cidr : [])),
  ];
  for (const [address, [holder, ...repeats]] of Map.groupBy(singles, ({ span }) => span.first.first)) {
    if (!holder) continue;
    const { entry, row, span } = holder;
    // A repeated address is refused within one sheet. Across sheets it is unclear, because ipamctl would merge the
    // rows.
    for (const { row: repeat } of repeats)
      settle(
        repeat,
        repeat.origin.sheet === row.origin.sheet ? "refused" : "unclear",
        `${rowName(row.origin)} has the same address.`,
      );
    setBlock(row, entry, span.first);
    if (unusable.includes(address))
      settle(row, "skipped", `It is the ${address === first ? "network" : "broadcast"} address of ${network.name}.`);
    else if (gateway.includes(address)) {
      row.body.router = true;
      if (options.addsRouters) row.notes.push("It has the gateway's address, so it is recorded as the router.");
      else settle(row, "skipped", `It has the gateway's address, which ${network.name} reserves.`);
    } else if (isLeased(leased, row.body.cidr)) {
      row.body.inDhcpRange = true;
      row.notes.push("It is a fixed address in the DHCP range.");
    }
  }
  return further;
}

/** @type {(range: Placed, holes: bigint[], hasReserved: boolean) => Row[]} */
function planRange({ entry, span, row, network }, holes, hasReserved) {
  const { cidr, pool } = row.body;
  const words = [entry.name, entry.description, entry.owner, ...Object.values(entry.labels)].filter(Boolean);
  const title = entry.name || entry.description;
  const [block, ...more] = blocksOf(span, holes);
  if (fills(span, network.block)) settle(row, "unclear", `The range would fill ${pool}.`);
  else if (entry.mayBeDhcp && saysDhcp(title) && title.includes(" ") && !words.some((text) => /static|fixed/i.test(text))) {
    const exists = isLeased(network.pool?.dhcpRanges, cidr);
    const lost = words.filter((text) => !saysDhcp(text));
    if (lost.length > 0) row.notes.push(`A DHCP range has only addresses. Not imported: ${lost.join(", ")}.`);
    Object.assign(row, { kind: "DHCP range", body: { cidr, pool }, state: exists ? "unchanged" : "new" });
    if (hasReserved || network.isSite) settle(row, "unclear", `The range has addresses that ${pool} cannot lease.`);
    const body = row.state === "new" && network.row?.body;
    if (body) body.dhcpRanges = [...(body.dhcpRanges ?? []), cidr];
    return [];
  } else if (words.some((text) => /dhcp|dynamic/i.test(text)))
    settle(row, "unclear", 'If it is a DHCP range, write it as FIRST-LAST in one cell, and call it "DHCP range".');
  else if (!block) settle(row, "skipped", "Other rows have all its addresses.");
  if (!block || row.state !== "new") return [];
  const further = more.map((it) => setBlock({ ...row, notes: [], body: structuredClone(row.body) }, entry, it, true));
  setBlock(row, entry, block);
  return further;
}

/** @type {(row: Row, entry: Entry, block: ip.Prefix, isFurther?: boolean) => Row} */
function setBlock(row, entry, block, isFurther) {
  Object.assign(row.body, { cidr: ip.cidr(block), name: claimName(entry, block, isFurther) });
  if (entry.name && entry.name !== row.body.name) row.body.annotations.writtenName = entry.name;
  return row;
}

/** @type {(span: Span, range: import("../lib/range.js").Range | undefined) => boolean} */
function overlap({ first, last }, range) {
  return range?.bits === first.bits && range.first <= last.first && first.first <= range.last;
}

/**
 * Makes the names of new claims unique, even names that became equal through a suffix, and adds a note to each row that repeats a
 * MAC address.
 * @param {Row[]} rows
 */
function markRepeats(rows) {
  const claims = rows.filter(({ state, body }) => state === "new" && body.name);
  const taken = new Set(claims.map(({ body }) => body.name));
  for (const namesakes of Map.groupBy(claims, ({ body }) => body.name).values()) {
    // Let a host without an address keep the plain name, because it has no address to append.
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
