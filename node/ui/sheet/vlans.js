// The VLANs of the new pools of an import. A dry run knows nothing of the other rows, so the preview's IDs are computed here.
// The node still checks each ID, and chooses the one for `next`.

/** @import {Networks} from "./networks.js" */
/** @import {Entry, Network, Options, Row} from "./types.js" */

import { parseVlan, siteVlanDefaults } from "../lib/pool-defaults.js";
import { lineageOf } from "./networks.js";
import { settle } from "./outcome.js";
import { nameFrom } from "./words.js";

const ID_MAX = 4094;

/**
 * Gives the new pools of a sheet their VLANs and domains.
 * @param {Map<Network, Entry>} added
 * @param {Networks} networks
 * @param {Row[]} existing The import's rows that add nothing.
 * @param {Options} options
 */
export function assignVlans(added, networks, existing, options) {
  const rows = [...added].flatMap(([network, entry]) => (network.row ? { network, entry, row: network.row } : []));
  rows.sort((one, other) => lineageOf(one.network).length - lineageOf(other.network).length);
  for (const { network, entry, row } of rows) {
    const { value, problem } = parseVlan(entry.settings.vlan ?? "");
    if (problem) settle(row, "unclear", `"${entry.settings.vlan}" is not valid. ${problem}`);
    row.body.vlan = value;
    if (typeof value === "number") row.body.labels.vlan = entry.settings.vlan;
    else delete row.body.labels.vlan;
    setDomain(network, entry, row, options);
  }
  shareVlans(
    rows.map(({ row }) => row),
    networks,
    existing,
  );
}

/**
 * Works out the VLAN IDs of an import's new pools. Pools of the import that have the same ID share it. A row becomes unclear if
 * its ID belongs to a pool that the import does not list.
 * @param {Row[]} added The new pools.
 * @param {Networks} networks
 * @param {Row[]} existing The import's rows that add nothing.
 */
export function shareVlans(added, networks, existing) {
  const key = (/** @type {Network} */ { vlanDomain, vlan }) => `${vlanDomain} ${vlan}`;
  const listed = new Set(existing.flatMap(({ network }) => (network ? key(network) : [])));
  const holders = new Map(
    networks.all.filter(({ pool, vlan }) => pool && vlan && !pool.status.vlanInherited).map((it) => [key(it), it]),
  );
  for (const row of added.toSorted(creationOrder)) {
    const [{ network }, { vlan }] = [row, row.body];
    if (!network) continue;
    if (!vlan || row.state !== "new") network.vlan ??= network.parent?.vlan;
    else if (vlan === "next") {
      network.vlan = idsOf(network.vlanRanges).find((id) => !holders.has(`${network.vlanDomain} ${id}`));
      if (!network.vlanDomain) settle(row, "unclear", '"next" needs a VLAN domain. Give the row or its site one.');
      else if (!network.vlan) settle(row, "refused", `The VLAN domain ${network.vlanDomain} has no free ID in its ranges.`);
    } else if (vlan.sameAs) {
      network.vlan = networks.all.find(({ name }) => name === vlan.sameAs)?.vlan;
      if (!network.vlan) settle(row, "unclear", `There is no subnet ${vlan.sameAs} with a VLAN.`);
    } else {
      network.vlan = vlan;
      const holder = network.vlanDomain && holders.get(key(network));
      if (holder && (holder.row || listed.has(key(network)))) {
        row.body.vlan = { shared: vlan };
        row.notes.push(`It shares VLAN ${vlan} with ${holder.name}.`);
      } else if (holder) settle(row, "unclear", `${holder.name} has VLAN ${vlan}. To share it, list that subnet too.`);
    }
    if (vlan && row.state === "new" && !holders.has(key(network))) holders.set(key(network), network);
  }
}

/**
 * Orders the rows of new pools for creation: parents before their children, explicit VLAN IDs before `next`, and `next` before
 * `sameAs`.
 * @type {(one: Row, other: Row) => number}
 */
export function creationOrder(one, other) {
  /** @param {Row} row */
  const rank = ({ network }) => {
    const stages = lineageOf(network).map(({ row }) => (row?.body.vlan?.sameAs ? 2 : Number(row?.body.vlan === "next")));
    return Math.max(...stages) * 1000 + stages.length * 2 + Number(network?.block.bits === 128);
  };
  return rank(one) - rank(other) || one.origin.sheet.localeCompare(other.origin.sheet) || one.origin.number - other.origin.number;
}

/** @param {string} [text] */
export function readVlanRanges(text) {
  return text ? text.replace(/\s*[-–]\s*/g, "-").split(/[\s,;]+/) : undefined;
}

/** @type {(network: Network, entry: Entry, row: Row, options: Options) => void} */
function setDomain(network, { name, settings }, { body }, { isLimited, addsSiteDefaults }) {
  const { parent, isSite } = network;
  const stated = settings["vlan-domain"] && (nameFrom(settings["vlan-domain"]) || settings["vlan-domain"]);
  // Name the domain after the site's name in the sheet, so that the IPv4 and IPv6 halves of a dual-stack site share it.
  if (isSite && addsSiteDefaults && !isLimited) Object.assign(body, siteVlanDefaults(nameFrom(name) || network.name));
  if (parent?.vlanRanges?.length) body.vlanRanges = undefined;
  if (stated) body.vlanDomain = stated === parent?.vlanDomain ? undefined : stated;
  body.vlanRanges = readVlanRanges(settings["vlan-ranges"]) ?? body.vlanRanges;
  if (String(body.vlanRanges) === String(parent?.vlanRanges)) body.vlanRanges = undefined;
  network.vlanDomain = body.vlanDomain ?? parent?.vlanDomain;
  network.vlanRanges = body.vlanRanges ?? parent?.vlanRanges;
}

/** @param {string[]} ranges */
function idsOf(ranges = []) {
  const ends = ranges.map((range) => range.split("-").map(Number));
  const all = Array.from({ length: ID_MAX }, (_, index) => index + 1);
  return ends.length === 0 ? all : all.filter((id) => ends.some(([first = 0, last = first]) => first <= id && id <= last));
}
