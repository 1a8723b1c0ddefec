// Arranges the entries of all sheets as one tree of sites, subnets and hosts, whatever the order of the rows.
//
// An import only adds. Of the existing objects, it changes only a subnet that gets a DHCP range.

/** @import {Entry, Network, Options, Row, Sheet} from "./types.js" */

import { count } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { spanText } from "./addresses.js";
import { impliedSubnet, readEntries, SETTINGS } from "./entries.js";
import { planHosts } from "./hosts.js";
import { POOLS_MAX, ROWS_MAX } from "./limits.js";
import { linkOf, Networks } from "./networks.js";
import { followHolder, rowName } from "./outcome.js";
import { comparePool, planPools } from "./pools.js";
import { assignVlans } from "./vlans.js";
import { nameFrom, plain } from "./words.js";

/** @typedef {{networks: Networks, added: Map<Network, Entry>, rows: Row[]}} Tree `rows` has the entries that add nothing. */

export class TooLarge extends Error {
  /** @param {number} limit @param {string} what */
  constructor(limit, what) {
    super(`The console imports at most ${count(limit)} ${what} at a time. Import them in parts, or use ipamctl import.`);
  }
}

/**
 * The rows of the preview in the order of the sheets, and the options that would change them. Throws `TooLarge`.
 * @param {Sheet[]} sheets
 * @param {Options} options
 */
export async function planImport(sheets, options) {
  if (sheets.flatMap(({ grid, header }) => grid.rows.filter(({ number }) => number !== header)).length > ROWS_MAX)
    throw new TooLarge(ROWS_MAX, "rows");
  const read = sheets.flatMap(readEntries);
  if (read.length > 2 * ROWS_MAX) throw new TooLarge(2 * ROWS_MAX, "addresses");
  /** @type {Tree} */
  const tree = { networks: new Networks(options.pools), added: new Map(), rows: read.filter((it) => "state" in it) };
  const { networks, added } = tree;
  const entries = chooseSpaces(
    tree,
    read.flatMap((it) => ("state" in it ? [] : it)),
    options,
  );
  const hosts = entries.filter(({ kind }) => kind === "host");
  const around = (/** @type {Entry} */ { space, span }) => span && networks.around(space, span.first);

  addBlocks(
    tree,
    entries.flatMap((it) => (it.block && it.subnet ? [it, impliedSubnet(it, it.subnet, "It holds the row's subnet.")] : it)),
  );
  // Inside a subnet, another mask is an error of the host's row.
  const masked = hosts.filter((host) => around(host)?.isSite !== false);
  addBlocks(
    tree,
    masked.flatMap((it) => (it.subnet ? impliedSubnet(it, it.subnet, "It is the subnet of the row's host.") : [])),
  );
  const homeless = hosts.filter((host) => host.span && around(host)?.isSite !== false);
  for (const host of homeless) {
    const block =
      host.span && options.missingLength && ip.resize(host.span.first, host.span.first.bits === 32 ? options.missingLength : 64);
    const isFree =
      block &&
      around(host)?.isSite !== false &&
      ![...added.keys()].some((it) => it.space === host.space && ip.contains(block, it.block));
    if (isFree) addBlocks(tree, [impliedSubnet(host, block, "It is added for hosts that have no subnet.")]);
  }
  await addSizes(
    tree,
    entries.filter(({ size }) => size),
    options,
  );
  // A later network may lie between an earlier one and its parent.
  for (const network of added.keys()) {
    const { space, block } = network;
    network.parent ??= block.length > 0 ? networks.around(space, ip.resize(block, block.length - 1)) : undefined;
    if (network.parent && !network.parent.pool) network.parent.isSite = added.get(network.parent)?.holds !== "hosts";
  }
  for (const host of hosts) {
    const network = around(host);
    const entry = network && !network.isSite && added.get(network);
    if (entry) for (const key of SETTINGS) entry.settings[key] ||= host.settings[key];
  }

  if (sheets.length > 1)
    nameAfterSheets(
      [...added.values()],
      hosts.map((host) => [host.origin.sheet, around(host)]),
    );

  const pools = planPools(added, networks, options);
  assignVlans(added, networks, tree.rows, options);
  const rows = [...pools, ...tree.rows, ...planHosts(hosts, networks, options)];
  if (rows.length > 3 * ROWS_MAX) throw new TooLarge(2 * ROWS_MAX, "addresses");
  rows.forEach(followHolder);
  const listed = new Set(rows.map(({ origin }) => origin));
  for (const { origin } of entries.filter((entry) => !listed.has(entry.origin)))
    rows.push({ origin, state: "skipped", detail: "The subnet in the title is known already.", notes: [], body: {} });
  const order = new Map(read.map(({ origin }, index) => [origin, index]));
  rows.sort((one, other) => Number(order.get(one.origin)) - Number(order.get(other.origin)));
  const asks = {
    gateway: [...added].some(([{ isSite }, { settings }]) => !isSite && !settings.gateway),
    missingLength: homeless.length > 0,
    takesNextFree: Boolean(options.pool) && hosts.some(({ span }) => !span),
  };
  return { rows, asks };
}

/**
 * A subnet without a row or a name is named after its sheet, if all hosts of that sheet are in it.
 * @type {(pools: Entry[], hosts: [sheet: string, network: Network | undefined][]) => void}
 */
function nameAfterSheets(pools, hosts) {
  for (const entry of pools.filter(({ isImplied, name }) => isImplied && !name)) {
    const { sheet } = entry.origin;
    if (new Set(hosts.flatMap(([name, network]) => (name === sheet && network) || [])).size === 1) entry.name = sheet;
  }
}

/**
 * Gives each entry without a VRF the only one that fits it, or else the default one. Returns the entries that have one.
 * @type {(tree: Tree, entries: Entry[], options: Options) => Entry[]}
 */
function chooseSpaces(tree, entries, options) {
  /** @type {Map<string, {space: string, block: ip.Prefix}>} */
  const stated = new Map();
  for (const { space, span, block = span?.first } of entries)
    if (space && block) stated.set(`${space} ${ip.rank(block)}`, { space, block });
  const known = new Networks(options.pools);
  /** @type {(entry: Entry, space?: string) => void} */
  const choose = (entry, space = "default") => {
    entry.space = space;
    if (space !== "default") entry.notes.push(`The row names no VRF, and only ${space} fits.`);
  };
  for (const entry of entries) {
    const { block } = entry;
    if (!block) continue;
    if (!entry.space) {
      const related = [...stated.values()].filter((it) => ip.contains(block, it.block) || ip.contains(it.block, block));
      choose(entry, new Set(related.map(({ space }) => space)).size === 1 ? related[0]?.space : undefined);
    }
    known.add({ name: "", space: entry.space, block, isSite: entry.holds === "subnets" });
  }
  return entries.filter((entry) => {
    const { span } = entry;
    if (entry.space || !span) return true;
    const around = [...known.spaces].flatMap((space) => known.around(space, span.first) ?? []);
    const subnets = around.filter(({ isSite }) => !isSite);
    const spaces = (subnets.length > 0 ? subnets : around).map(({ space }) => space);
    if (spaces.length > 1) leaveOut(tree, entry, "unclear", `It fits the VRFs ${spaces.join(" and ")}. Enter the sheet's VRF.`);
    else choose(entry, spaces[0]);
    return spaces.length <= 1;
  });
}

/** @type {(tree: Tree, entries: Entry[]) => void} */
function addBlocks(tree, entries) {
  const { networks, added } = tree;
  const rank = (/** @type {Entry} */ { block, isImplied, holds }) =>
    (block?.length ?? 0) * 3 + (isImplied ? 2 : Number(holds !== "subnets"));
  for (const entry of entries.toSorted((one, other) => rank(one) - rank(other))) {
    const { block, space } = entry;
    if (!block) continue;
    const around = networks.around(space, block);
    const earlier = around && added.get(around);
    const isSame = around?.block.length === block.length;
    if (entry.isImplied && around && (isSame || ip.compare(linkOf(around), block) === 0)) continue;
    // A small site may consist of one subnet.
    const fillsSite = isSame && earlier?.holds === "subnets" && entry.holds !== "subnets";
    if (around && isSame && !fillsSite) {
      const { parent } = around;
      const isParent = entry.holds === "subnets" && parent?.block.length === block.length;
      if (earlier) leaveOut(tree, entry, "refused", `${rowName(earlier.origin)} has the same subnet and VRF.`);
      else tree.rows.push(comparePool(entry, isParent ? parent : around));
    } else if (!(entry.isImplied && earlier?.notes[0] === entry.notes[0])) {
      // The masks of two hosts never make a site and its subnet.
      if (around && earlier) around.isSite = earlier.holds !== "hosts";
      const network = {
        name: nameFrom(entry.name),
        space,
        block,
        isSite: entry.holds === "subnets",
        parent: fillsSite ? around : undefined,
      };
      networks.add(network);
      if (added.set(network, entry).size > POOLS_MAX) throw new TooLarge(POOLS_MAX, "new sites and subnets");
    }
  }
}

/**
 * Gives each size a free block of its site.
 * @type {(tree: Tree, entries: Entry[], options: Options) => Promise<void>}
 */
async function addSizes(tree, entries, options) {
  const { networks, added } = tree;
  if (added.size + entries.length > POOLS_MAX) throw new TooLarge(POOLS_MAX, "new sites and subnets");
  const byName = Map.groupBy(networks.all, (it) => plain(it.name || (added.get(it)?.settings.site ?? "")));
  /** @param {Entry} entry */
  function siteOf({ settings, size = 0, space }) {
    const fits = (/** @type {Network} */ it) =>
      it.block.length < size && (it.block.bits === 128) === size > 32 && (space || it.space) === it.space;
    const named = settings.site ? byName.get(plain(settings.site))?.filter(fits) : undefined;
    if (named) return new Set(named.map((it) => it.pool ?? it)).size === 1 ? named[0] : undefined;
    const listed = [...added.keys(), ...tree.rows.flatMap(({ network }) => network ?? [])].filter(fits);
    const only = listed.length === 1 && !settings.site ? listed[0] : undefined;
    return only?.isSite || !options.pool ? only : networks.all.find(({ pool }) => pool?.name === options.pool?.name);
  }
  for (const [site, group] of Map.groupBy(entries, siteOf)) {
    const children = networks.all.filter(({ pool }) => pool && site?.pool && pool.parent === site.name);
    const wanted = group.filter((entry) => {
      const name = nameFrom(entry.name);
      const existing = children.find(
        (it) => [name, `${site?.name}-${name}`].includes(it.name) || it.name === `${name}-${ip.cidr(it.block).replace("/", "-")}`,
      );
      if (!site) leaveOut(tree, entry, "unclear", "A size needs a site. Name one, or start from the site's page.");
      else if (!name) leaveOut(tree, entry, "unclear", "A size needs a name.");
      else if (existing) tree.rows.push(comparePool(entry, existing));
      return site && name && !existing;
    });
    if (!site || wanted.length === 0) continue;
    const taken = [...added.keys()]
      .filter((it) => it.space === site.space && !ip.contains(it.block, site.block))
      .map((it) => it.block)
      .sort(ip.compare);
    const lengths = wanted.map(({ size }) => Number(size));
    const blocks = site.pool
      ? await options.findFree(site.name, taken, lengths)
      : lengths.map((it) => takeFirstFree(site.block, taken, it));
    wanted.forEach((entry, index) => {
      const block = blocks[index] ?? `The other rows leave no free /${entry.size}.`;
      if (typeof block === "string") leaveOut(tree, entry, "refused", block);
      else addBlocks(tree, [{ ...entry, block, space: site.space }]);
    });
  }
}

/** @type {(site: ip.Prefix, taken: ip.Prefix[], length: number) => ip.Prefix | undefined} */
function takeFirstFree(site, taken, length) {
  if (length > site.bits) return;
  const block = { ...site, length };
  for (const other of taken.sort(ip.compare)) {
    if (ip.contains(other, block)) block.first = other.first + ip.size(other);
    else if (ip.contains(block, other)) block.first += ip.size(block);
  }
  if (!ip.contains(site, block)) return;
  taken.push(block);
  return block;
}

/** @type {(tree: Tree, entry: Entry, state: Row["state"], detail: string) => void} */
function leaveOut({ rows }, { origin, name, block, span }, state, detail) {
  rows.push({ origin, state, detail, notes: [], body: { name, cidr: block ? ip.cidr(block) : span && spanText(span) } });
}
