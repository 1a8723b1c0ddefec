// The VLANs of the new pools of an import. A dry run knows nothing of the other rows, so the preview's IDs are computed here.
// The node still checks each ID, and chooses the one for `next`.

/** @import {Networks} from "./networks.js" */
/** @import {Entry, Network, Options, Row} from "./types.js" */

import { parseVlan, siteVlanDefaults } from "../lib/pool-defaults.js";
import { has } from "./columns.js";
import { isAtSite, lineageOf } from "./networks.js";
import { settle } from "./outcome.js";
import { nameFrom, plain } from "./words.js";

const ID_MAX = 4094;

/**
 * Equal IDs within one import are shared. An ID that only another pool has is refused.
 * @param {Map<Network, Entry>} added
 * @param {Networks} networks
 * @param {Row[]} existing The import's rows that add nothing.
 * @param {Options} options
 */
export function assignVlans(added, networks, existing, options) {
  const rows = [...added].flatMap(([network, entry]) => (network.row ? { network, entry, row: network.row } : []));
  for (const { entry, row } of rows) {
    const { value, problem } = parseVlan(entry.settings.vlan ?? "");
    if (problem) settle(row, "unclear", `"${entry.settings.vlan}" is not valid. ${problem}`);
    row.body.vlan = value;
  }
  rows.sort(
    (one, other) =>
      one.network.block.bits - other.network.block.bits || lineageOf(one.network).length - lineageOf(other.network).length,
  );
  for (const { network, entry, row } of rows) {
    if (options.hasVlanField) setDomain(network, entry, row, networks, options);
    else useLabel(network, entry, row);
    if (row.body.vlan === "next" && network.twin?.row?.body.vlan) row.body.vlan = { sameAs: network.twin.name };
  }
  const key = (/** @type {Network} */ { vlanDomain, vlan }) => `${vlanDomain} ${vlan}`;
  const listed = new Set(existing.flatMap(({ network }) => (network ? key(network) : [])));
  const holders = new Map(
    networks.all.filter(({ pool, vlan }) => pool && vlan && !pool.status.vlanInherited).map((it) => [key(it), it]),
  );
  for (const { network, row } of rows.sort((one, other) => creationOrder(one.row, other.row))) {
    const { vlan } = row.body;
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
      } else if (holder) settle(row, "refused", `${holder.name} has VLAN ${vlan}. To share it, write same-as:${holder.name}.`);
    }
    if (vlan && row.state === "new" && !holders.has(key(network))) holders.set(key(network), network);
  }
}

/**
 * Parents come before their children, stated IDs before `next`, and `next` before `sameAs`.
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

/** @type {(network: Network, entry: Entry, row: Row, networks: Networks, options: Options) => void} */
function setDomain(network, { settings, columns }, row, networks, { isLimited }) {
  const { parent, twin, isSite } = network;
  const { body } = row;
  const stated = settings["vlan-domain"] && (nameFrom(settings["vlan-domain"]) || settings["vlan-domain"]);
  if (isSite && !isLimited) Object.assign(body, siteVlanDefaults(twin?.vlanDomain ?? network.name));
  // A site without a prefix has no pool from which its subnets could inherit.
  const site = !isSite && !isLimited && settings.site && !isAtSite(parent, settings.site) && nameFrom(settings.site);
  if (site) Object.assign(body, siteVlanDefaults(site));
  if (parent?.vlanRanges?.length || (stated && has({ columns }, "vlan-ranges"))) body.vlanRanges = undefined;
  const peer = site && !stated && networks.all.find(({ vlanDomain }) => vlanDomain && plain(vlanDomain) === plain(site));
  if (peer) Object.assign(body, { vlanDomain: peer.vlanDomain, vlanRanges: peer.vlanRanges });
  if (stated) body.vlanDomain = stated === parent?.vlanDomain ? undefined : stated;
  body.vlanRanges = readVlanRanges(settings["vlan-ranges"]) ?? body.vlanRanges;
  if (String(body.vlanRanges) === String(parent?.vlanRanges)) body.vlanRanges = undefined;
  // The name in "Servers (8)" would otherwise be lost.
  if (typeof body.vlan === "number" && settings.vlan?.endsWith(")")) body.labels.vlan = settings.vlan;
  network.vlanDomain = body.vlanDomain ?? parent?.vlanDomain;
  network.vlanRanges = body.vlanRanges ?? parent?.vlanRanges;
}

/**
 * Before state version 7, a VLAN is a label.
 * @type {(network: Network, entry: Entry, row: Row) => void}
 */
function useLabel(network, { settings }, row) {
  const { body } = row;
  if (settings["vlan-domain"] || settings["vlan-ranges"] || (body.vlan && typeof body.vlan !== "number"))
    settle(row, "unclear", "Until the cluster's upgrade is finished, a VLAN is a number, and has no domain or ranges.");
  else if (body.vlan) {
    network.vlan = body.vlan;
    body.labels.vlan = String(body.vlan);
    const inherited = lineageOf(network).find(({ pool }) => pool)?.pool?.status.parameters;
    // The hosts would otherwise be configured with the VLAN of the parent.
    if (inherited?.vlan) body.parameters = { ...inherited, vlan: body.labels.vlan };
  }
  body.vlan = undefined;
}

/** @param {string[]} ranges */
function idsOf(ranges = []) {
  const ends = ranges.map((range) => range.split("-").map(Number));
  const all = Array.from({ length: ID_MAX }, (_, index) => index + 1);
  return ends.length === 0 ? all : all.filter((id) => ends.some(([first = 0, last = first]) => first <= id && id <= last));
}
