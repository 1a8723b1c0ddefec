// The requests that create the sites and subnets of an import. Their defaults are those of the form.

/** @import {Networks} from "./networks.js" */
/** @import {Entry, Network, Options, Row} from "./types.js" */

import * as ip from "../lib/ip.js";
import { parseVlan, siteDefaults, subnetDefaults } from "../lib/pool-defaults.js";
import { isRange, readSetting, spanText } from "./addresses.js";
import { isAtSite, lineageOf } from "./networks.js";
import { settle, settleExisting } from "./outcome.js";
import { readVlanRanges } from "./vlans.js";
import { nameFrom, plain } from "./words.js";

const NOTHING = /^(none|no|off|nein|false)$/i;

/**
 * @param {Map<Network, Entry>} added
 * @param {Networks} networks
 * @param {Options} options
 * @returns {Row[]}
 */
export function planPools(added, networks, options) {
  // IPv4 before IPv6, and parents before their children.
  const sorted = [...added].sort(([one], [other]) => ip.compare(one.block, other.block));
  for (const [{ isSite }, entry] of sorted)
    entry.name ||=
      entry.subnetName || (isSite ? entry.settings.site : /^(.+?) *\(\d+\)$/.exec(entry.settings.vlan ?? "")?.[1]) || "";
  const taken = new Set(options.pools.flatMap(({ name, status }) => [name, ...(status.aliases ?? []).map((it) => it.name)]));
  return sorted.map(([network, entry]) => {
    const { block, space, parent } = network;
    const name = nameFrom(entry.name);
    const site = entry.settings.site;
    network.twin = findTwin(network, entry, sorted);
    const namesakes = sorted.filter(([other, it]) => other.block.bits === block.bits && it.name === entry.name);
    const isPlain = namesakes.length === 1 || (network.isSite && namesakes.filter(([it]) => it.isSite).length === 1);
    const place = namesakes.some(([it]) => it.space !== space) && !parent && !site ? space : nameFrom(site ?? "") || parent?.name;
    const exact = `${name || "net"}-${ip.cidr(block).replace("/", "-")}`;
    const names = [
      network.twin && name && `${network.twin.name}-v6`,
      isPlain && name,
      name && place && place !== name && `${place}-${name}`,
      exact,
    ];
    network.name = names.find((it) => it && !taken.has(it)) || `${exact}-${space}`;
    taken.add(network.name);
    network.row = newPool(network, entry, options);
    const named =
      site && !isAtSite(parent, site) && networks.all.find((it) => it.isSite && it !== network && it.name === nameFrom(site));
    if (named && !network.isSite)
      entry.notes.push(
        `It is outside ${named.name} (${ip.cidr(named.block)} in the VRF ${named.space}), so the site is a label.`,
      );
    return network.row;
  });
}

/**
 * The IPv4 half of an IPv6 network: the one in its row, or else the only one with its name at its site.
 * @type {(network: Network, entry: Entry, all: [Network, Entry][]) => Network | undefined}
 */
function findTwin({ block, space, parent }, entry, all) {
  if (block.bits === 32) return;
  const others = all.filter(([it]) => it.block.bits === 32 && it.space === space && (!parent?.twin || it.parent === parent.twin));
  const named = others.filter(
    ([, it]) => it.name && it.name === entry.name.replace(/-v6$/, "") && it.settings.site === entry.settings.site,
  );
  return (others.find(([, it]) => it.origin === entry.origin) ?? (named.length === 1 ? named[0] : undefined))?.[0];
}

/** @type {(network: Network, entry: Entry, options: Options) => Row} */
function newPool(network, entry, options) {
  const { name, block, space, parent, isSite } = network;
  const { origin, settings, notes, labels } = entry;
  const cidr = ip.cidr(block);
  /** @type {Row["body"]} */
  const body = {
    name,
    ...(parent ? { parent: parent.name, cidr } : { space, cidrs: [cidr] }),
    ...(isSite ? siteDefaults(block) : subnetDefaults(block, lineageOf(parent).find(({ pool }) => pool)?.pool)),
    description: entry.description || undefined,
    labels,
    annotations: {
      ...(entry.owner && { owner: entry.owner }),
      ...(entry.name && entry.name !== name && { writtenName: entry.name }),
    },
  };
  /** @type {Row} */
  const row = { origin, kind: isSite ? "site" : "subnet", state: "new", notes, body, network, inside: parent };
  const site = settings.site;
  if (site && !isAtSite({ ...network, row }, site)) labels[labels.site ? "site-name" : "site"] = site;
  if (options.pool && !lineageOf(parent).some((it) => it.name === options.pool?.name))
    notes.push(`It is outside ${options.pool.name}.`);

  const { gateway, nameservers, dhcpRanges, problem } = readSettings(entry, block);
  if (problem) return settle(row, "unclear", problem);
  const chosen = gateway ?? (body.gateway && (options.gateway || body.gateway));
  const inherits = lineageOf(parent).some((it) => it.gateway);
  body.gateway = chosen === "none" ? (inherits ? "off" : undefined) : chosen;
  network.gateway = gatewayAddress(chosen, block);
  // A pool's own `dns` replaces all that it inherits.
  if (nameservers) body.dns = { ...lineageOf(parent).find(({ pool }) => pool)?.pool?.status.dns, nameservers };
  body.dhcpRanges = dhcpRanges;
  return row;
}

/**
 * The addresses that a row gives a pool. A dual-stack row has the gateways and ranges of both families.
 * @param {Entry} entry
 * @param {ip.Prefix} block
 * @returns {{gateway?: string, nameservers?: string[], dhcpRanges?: string[], problem?: string}}
 */
export function readSettings({ settings }, block) {
  const { gateway = "", nameservers = "", "dhcp-range": dhcp = "" } = settings;
  const rule = NOTHING.test(gateway) ? "none" : /^(first|last)$/i.exec(gateway)?.[0].toLowerCase();
  const [gateways, servers, ranges] = [rule ? "" : gateway, nameservers, dhcp].map((text) =>
    text && !NOTHING.test(text) ? readSetting(text, block) : [],
  );
  const [own, second] = gateways?.filter(({ first }) => first.bits === block.bits) ?? [];
  if (!gateways || second || (own && isRange(own))) return { problem: `The gateway "${gateway}" is not one address.` };
  if (!servers || servers.some(isRange)) return { problem: `The name servers "${nameservers}" are not addresses.` };
  if (!ranges) return { problem: `The DHCP range "${dhcp}" is not FIRST-LAST.` };
  const leased = ranges.filter(({ first }) => first.bits === block.bits).map(spanText);
  return {
    gateway: rule ?? (own && ip.address(own.first)),
    nameservers: servers.length > 0 ? servers.map(spanText) : undefined,
    dhcpRanges: leased.length > 0 ? leased : undefined,
  };
}

/** @type {(gateway: string | undefined, block: ip.Prefix) => string | undefined} */
function gatewayAddress(gateway, block) {
  if (gateway !== "first" && gateway !== "last") return gateway === "none" ? undefined : gateway;
  // A point-to-point link has no network or broadcast address.
  const margin = ip.size(block) > 2n ? 1n : 0n;
  const offset = gateway === "first" ? margin : ip.size(block) - 1n - (block.bits === 32 ? margin : 0n);
  return ip.address({ ...block, first: block.first + offset });
}

/**
 * Each setting that a row states, with the value that its pool has.
 * @type {(entry: Entry, network: Network) => [string, unknown, unknown][]}
 */
export function statedSettings(entry, network) {
  const { settings } = entry;
  const { pool, row, block } = network;
  const { gateway, nameservers, dhcpRanges } = readSettings(entry, block);
  const vlan = parseVlan(settings.vlan ?? "").value ?? settings.vlan;
  const storedVlan = network.vlan ?? pool?.labels?.vlan;
  return [
    ["gateway", gatewayAddress(gateway, block), network.gateway],
    ["name servers", nameservers, (pool?.status ?? row?.body)?.dns?.nameservers],
    ["DHCP range", dhcpRanges, (pool ?? row?.body)?.dhcpRanges?.join()],
    ["VLAN", storedVlan && (vlan === "next" || typeof vlan === "object") ? storedVlan : vlan, storedVlan],
    ["VLAN domain", nameFrom(settings["vlan-domain"] ?? ""), network.vlanDomain],
    ["VLAN ranges", readVlanRanges(settings["vlan-ranges"]), network.vlanRanges?.join()],
  ];
}

/** @type {(entry: Entry, network: Network) => Row} */
export function comparePool(entry, network) {
  const { name, block, isSite, parent } = network;
  const { description, owner, labels = {}, annotations = {} } = /** @type {Record<string, any>} */ (network.pool);
  const site = entry.settings.site;
  /** @type {Row} */
  const row = {
    origin: entry.origin,
    kind: isSite ? "site" : "subnet",
    state: "new",
    notes: [],
    body: { name },
    network,
    inside: parent,
  };
  const { problem } = readSettings(entry, block);
  if (problem) return settle(row, "unclear", problem);
  return settleExisting(row, [
    ["name", ![name, annotations.writtenName ?? ""].map(plain).includes(plain(entry.name)) && entry.name, name],
    ["length", entry.size, block.length],
    ["note", entry.description, description],
    ["owner", entry.owner, owner ?? annotations.owner],
    ["site", site && !isAtSite(network, site) && site, labels.site ?? parent?.name],
    ...statedSettings(entry, network),
    ...Object.entries(entry.labels).map(([key, value]) => /** @type {[string, string, unknown]} */ ([key, value, labels[key]])),
  ]);
}
