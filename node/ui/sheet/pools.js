// The requests that create the sites and subnets of a sheet. They are the requests that `ipamctl import` would send,
// plus the user's choices.

/** @import {Span} from "./addresses.js" */
/** @import {Entry, Network, Options, Row} from "./types.js" */

import * as ip from "../lib/ip.js";
import { parseVlan, siteDefaults, subnetDefaults } from "../lib/pool-defaults.js";
import { between, covers, parseRange } from "../lib/range.js";
import { isRange, readSetting, spanText } from "./addresses.js";
import { poolName } from "./names.js";
import { isAtSite, lineageOf } from "./networks.js";
import { settle } from "./outcome.js";
import { comparePool, statedValues } from "./updates.js";
import { readVlanRanges } from "./vlans.js";
import { meaningOf, nameFrom } from "./words.js";

const NOTHING = /^(none|no|off|nein|false)$/i;

/**
 * @param {Map<Network, Entry>} added
 * @param {Map<Network | undefined, Entry[]>} hosts The hosts' entries, by the network that contains them.
 * @param {Options} options
 * @returns {Row[]}
 */
export function planPools(added, hosts, options) {
  const taken = new Set(options.pools.flatMap(({ name, status }) => [name, ...(status.aliases ?? []).map((it) => it.name)]));
  const spaces = ["default", ...new Set([...added.keys()].map(({ space }) => space).sort())];
  // Sort by VRF and address, so that parents come before their children, and the first VRF keeps the plain names.
  const sorted = [...added].sort(
    ([one], [other]) => spaces.indexOf(one.space) - spaces.indexOf(other.space) || ip.compare(one.block, other.block),
  );
  return sorted.map(([network, entry]) => {
    network.name = poolName(entry, network.block, taken);
    taken.add(network.name);
    network.row = newPool(network, entry, options);
    if (network.row.state === "new" && !network.gateway) addGateway(network, entry, hosts.get(network) ?? [], options);
    return network.row;
  });
}

/**
 * The row of a pool that exists, and a further row for each DHCP range that the pool lacks.
 * @type {(entry: Entry, network: Network) => Row[]}
 */
export function planExistingPool(entry, network) {
  const { name, isSite, parent, pool } = network;
  const { origin, settings } = entry;
  /** @type {Row} */
  const row = { origin, kind: isSite ? "site" : "subnet", state: "new", notes: [], body: { name }, network, inside: parent };
  const { gateway, nameservers, dhcpRanges = [], problem } = readSettings(entry, network);
  const vlan = parseVlan(settings.vlan ?? "").value;
  if (problem || !pool) return [settle(row, "unclear", problem)];
  if (gateway && gateway !== network.gateway) return [settle(row, "unclear", gatewayConflict(network, gateway))];
  const wanted = statedValues(entry);
  if (vlan) delete wanted["label:vlan"];
  if (isAtSite(network, wanted["label:site"] ?? "")) delete wanted["label:site"];
  if (typeof vlan === "number" && vlan !== network.vlan) wanted.vlan = vlan;
  if (nameservers && String(nameservers) !== String(pool.status.dns?.nameservers))
    wanted.dns = { ...pool.status.dns, nameservers };
  const [domain, ranges] = [nameFrom(settings["vlan-domain"] ?? ""), readVlanRanges(settings["vlan-ranges"])];
  if (domain && domain !== network.vlanDomain) wanted.vlanDomain = domain;
  if (ranges && String(ranges) !== String(network.vlanRanges)) wanted.vlanRanges = ranges;
  if (nameFrom(entry.name) && !name.startsWith(nameFrom(entry.name))) row.notes.push(`It is not named ${entry.name}.`);
  if (entry.size && entry.size !== network.block.length) settle(row, "different", `It is a /${network.block.length}.`);
  const missing = dhcpRanges.filter((range) => !isLeased(pool.dhcpRanges, range));
  return [
    comparePool(row, pool, wanted),
    ...missing.map(
      (cidr) =>
        /** @type {Row} */ ({ origin, kind: "DHCP range", state: "new", notes: [], body: { cidr, pool: name }, inside: network }),
    ),
  ];
}

/** @type {(network: Network, gateway: string) => string} */
export function gatewayConflict({ name, gateway: own }, gateway) {
  return `${name} has ${own ? `the gateway ${own}` : "no gateway"}, but the row says ${gateway}.`;
}

/**
 * Whether any of `ranges`, a pool's DHCP ranges, contains the address or range in `text`.
 * @type {(ranges: string[] | undefined, text: string) => boolean}
 */
export function isLeased(ranges, text) {
  const inner = parseRange(text);
  return Boolean(ranges?.map(parseRange).some((outer) => outer && inner && covers(outer, inner)));
}

/**
 * Reads the gateway, name servers and DHCP ranges that a row gives a pool. A dual-stack row lists the gateways and ranges of both
 * families, and only the pool's family is returned.
 * @param {Entry} entry
 * @param {Network} network
 * @returns {{gateway?: string, nameservers?: string[], dhcpRanges?: string[], problem?: string}}
 */
export function readSettings({ settings, block: own, subnet }, network) {
  const { block } = network;
  const { gateway = "", nameservers = "", "dhcp-range": dhcp = "" } = settings;
  const [gateways, servers, ranges] = [gateway, nameservers, dhcp].map((text) =>
    text && !NOTHING.test(text) ? readSetting(text, own ?? subnet) : [],
  );
  const isInside = (/** @type {Span} */ { first, last }) => ip.contains(block, first) && ip.contains(block, last);
  const [router, second] = gateways?.filter(({ first }) => first.bits === block.bits) ?? [];
  if (!gateways || second || (router && isRange(router))) return { problem: `The gateway "${gateway}" is not one address.` };
  const [lowest, highest] = [gatewayAt("first", block).first, gatewayAt("last", block).first];
  const isUsable = (/** @type {Span} */ span) => isInside(span) && span.first.first >= lowest && span.last.first <= highest;
  if (router && !isUsable(router)) return { problem: `The gateway ${gateway} is not a host address of ${ip.cidr(block)}.` };
  if (!servers || servers.some(isRange)) return { problem: `The name servers "${nameservers}" are not addresses.` };
  const leased = ranges?.filter(({ first }) => first.bits === block.bits);
  if (!leased?.every(isRange)) return { problem: `The DHCP range "${dhcp}" is not FIRST-LAST.` };
  if (!leased.every(isUsable)) return { problem: `The DHCP range ${dhcp} is not among the host addresses of ${ip.cidr(block)}.` };
  if (leased.some((span) => fills(span, block) || (router && covers(between(span.first, span.last), between(router.first)))))
    return { problem: `The DHCP range ${dhcp} fills the subnet, or has its gateway.` };
  if (network.isSite && !network.pool && (router || leased.length > 0))
    return { problem: "It holds subnets, but has a gateway or a DHCP range." };
  return {
    gateway: router && ip.address(router.first),
    nameservers: servers.length > 0 ? servers.map(spanText) : undefined,
    dhcpRanges: leased.length > 0 ? leased.map(spanText) : undefined,
  };
}

/**
 * Whether a range covers almost all of `block`, so that it may only be listing the subnet's usable addresses.
 * @type {(span: Span, block: ip.Prefix) => boolean}
 */
export function fills({ first, last }, block) {
  return ip.size(block) - (last.first - first.first) <= 4n;
}

/** @type {(network: Network, entry: Entry, options: Options) => Row} */
function newPool(network, entry, options) {
  const { name, block, space, parent, isSite } = network;
  const { origin, notes, labels } = entry;
  const cidr = ip.cidr(block);
  const { graceSeconds, returnByName } = subnetDefaults(block);
  /** @type {Row["body"]} */
  const body = {
    name,
    ...(parent ? { parent: parent.name, cidr } : { space, cidrs: [cidr] }),
    ...(isSite ? (options.addsSiteDefaults || entry.holds) && siteDefaults(block) : { usableOnly: true }),
    ...(!isSite && options.addsGrace && { graceSeconds, returnByName }),
    description: entry.description || undefined,
    labels,
    annotations: {
      ...(entry.owner && { owner: entry.owner }),
      ...(entry.name && entry.name !== name && { writtenName: entry.name }),
    },
  };
  /** @type {Row} */
  const row = { origin, kind: isSite ? "site" : "subnet", state: "new", notes, body, network, inside: parent };
  if (options.pool && !lineageOf(parent).some((it) => it.name === options.pool?.name))
    notes.push(`It is outside ${options.pool.name}.`);
  const { gateway, nameservers, dhcpRanges, problem } = readSettings(entry, network);
  if (problem) return settle(row, "unclear", problem);
  body.gateway = network.gateway = gateway;
  // Copy the inherited DNS settings too, because a pool with its own `dns` inherits none.
  if (nameservers) body.dns = { ...lineageOf(parent).find(({ pool }) => pool)?.pool?.status.dns, nameservers };
  body.dhcpRanges = dhcpRanges;
  return row;
}

/**
 * Sets a new subnet's gateway: the gateway that it inherits, or else the user's choice of first or last address. The chosen
 * address is not used if the sheet has an ordinary host there.
 * @type {(network: Network, entry: Entry, hosts: Entry[], options: Options) => void}
 */
function addGateway(network, { settings }, hosts, options) {
  const { block, row } = network;
  const ancestor = lineageOf(network.parent).find(({ pool }) => pool)?.pool;
  const { gateway: inherited, gatewayRule = "", flat } = ancestor?.status.cidrs[0] ?? {};
  if (!row || network.isSite) return;
  if (inherited)
    network.gateway = flat || !/^(first|last)$/.test(gatewayRule) ? inherited : ip.address(gatewayAt(gatewayRule, block));
  if (inherited || !options.gateway || settings.gateway || !subnetDefaults(block, ancestor).gateway) return;
  const gateway = gatewayAt(options.gateway, block);
  const holder = hosts.find(({ span, isFree }) => span && !isFree && covers(between(span.first, span.last), between(gateway)));
  const isRouter = holder?.span && !isRange(holder.span) && meaningOf(holder.name) === "gateway";
  if ((holder && !isRouter) || isLeased(row.body.dhcpRanges, ip.address(gateway)))
    row.notes.push(`It gets no gateway, because the sheet has ${holder?.name || "a holder"} at ${ip.address(gateway)}.`);
  else [row.body.gateway, network.gateway] = [options.gateway, ip.address(gateway)];
}

/**
 * The "first" or "last" host address of a block.
 * @type {(rule: string, block: ip.Prefix) => ip.Prefix}
 */
function gatewayAt(rule, block) {
  // A point-to-point link has no network or broadcast address.
  const margin = ip.size(block) > 2n ? 1n : 0n;
  const offset = rule === "first" ? margin : ip.size(block) - 1n - (block.bits === 32 ? margin : 0n);
  return { ...block, first: block.first + offset, length: block.bits };
}
