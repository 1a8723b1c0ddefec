// Arranges the entries of all sheets as one tree of sites, subnets and hosts, whatever the order of the rows.
//
// Unless the user makes a choice in the preview, the result is the same as that of `ipamctl import`.
// tests/console/test_agreement.py compares the two.

/** @import {Entry, Network, Options, Plan, Row, Sheet} from "./types.js" */

import * as ip from "../lib/ip.js";
import { MASK_LENGTH_MIN, spanText } from "./addresses.js";
import { impliedSubnet, readEntries } from "./entries.js";
import { planExport } from "./exported.js";
import { planHosts } from "./hosts.js";
import { POOLS_MAX, ROWS_MAX, TooLarge } from "./limits.js";
import { markSharedNames } from "./names.js";
import { linkOf, Networks } from "./networks.js";
import { followHolder, rowName } from "./outcome.js";
import { planExistingPool, planPools } from "./pools.js";
import { assignVlans } from "./vlans.js";
import { nameFrom } from "./words.js";

/** @typedef {{networks: Networks, added: Map<Network, Entry>, rows: Row[]}} Tree `rows` has the entries that add no pool. */

/** Loopback, multicast and link-local addresses, for which ipamctl adds no subnet. */
const SPECIAL = ["0.0.0.0/8", "127.0.0.0/8", "224.0.0.0/3", "::/127", "fe00::/7"].map(ip.prefix);

/**
 * Plans an import, and returns the rows of its preview in the order of the sheets. Throws `TooLarge`.
 * @param {Sheet[]} sheets
 * @param {Options} options
 * @returns {Promise<Plan>}
 */
export async function planImport(sheets, options) {
  if (sheets.flatMap(({ grid, header }) => grid.rows.filter(({ number }) => number !== header)).length > ROWS_MAX)
    throw new TooLarge(ROWS_MAX, "rows");
  const grids = sheets.map(({ grid }) => grid);
  if (sheets.some(({ isExport }) => isExport)) return planExport(grids, options);
  const read = sheets.flatMap((sheet) => readEntries(sheet, options.addsColumns));
  if (read.length > 2 * ROWS_MAX) throw new TooLarge(2 * ROWS_MAX, "addresses");
  /** @type {Tree} */
  const tree = { networks: new Networks(options.pools), added: new Map(), rows: read.filter((it) => "state" in it) };
  const { networks, added } = tree;
  const entries = leaveOutDoubtful(
    tree,
    read.flatMap((it) => ("state" in it ? [] : it)),
    sheets.length,
  );
  markSharedNames(
    entries.filter(({ isFree, span, block }) => !isFree && (span || block)),
    sheets.find(({ space }) => space)?.space ?? "default",
  );
  const hosts = entries.filter(({ kind }) => kind === "host");
  const around = (/** @type {Entry} */ { space, span }) => span && networks.around(space, span.first);

  addBlocks(tree, entries);
  addSubnetsOfMasks(tree, hosts);
  const homeless = hosts.filter((host) => host.span && !host.isFree && around(host)?.isSite !== false);
  for (const host of homeless) {
    const block =
      host.span && options.missingLength && ip.resize(host.span.first, host.span.first.bits === 32 ? options.missingLength : 64);
    if (block && around(host)?.isSite !== false && !holdsNetworks(tree, host.space, block))
      addBlocks(tree, [impliedSubnet(host, block, "It is added for hosts that have no subnet.")]);
  }
  await addSizes(
    tree,
    entries.filter(({ size }) => size),
    options,
  );
  for (const [network, entry] of added) {
    const [{ space, block }, { subnet }] = [network, entry];
    // Find the parents only now, because a network that was added later may lie between an earlier network and its
    // parent.
    network.parent ??= block.length > 0 ? networks.around(space, ip.resize(block, block.length - 1)) : undefined;
    if (network.parent && !network.parent.pool) network.parent.isSite = added.get(network.parent)?.holds !== "hosts";
    if (subnet && networks.around(space, subnet)?.block.length !== subnet.length)
      leaveOut(tree, entry, "unclear", `Give ${ip.cidr(subnet)} a row of its own.`);
  }
  const byNetwork = Map.groupBy(hosts, around);
  for (const [network, entry] of added) takeHostSettings(entry, byNetwork.get(network) ?? []);

  const pools = planPools(added, byNetwork, options);
  assignVlans(added, networks, tree.rows, options);
  const rows = [...pools, ...tree.rows, ...planHosts(hosts, networks, tree.rows, options)];
  if (rows.length > 3 * ROWS_MAX) throw new TooLarge(2 * ROWS_MAX, "addresses");
  rows.forEach(followHolder);
  const order = new Map(read.map(({ origin }, index) => [origin, index]));
  rows.sort((one, other) => Number(order.get(one.origin)) - Number(order.get(other.origin)));
  const asks = {
    gateway: [...added].some(([{ isSite }, { settings }]) => !isSite && !settings.gateway),
    addsGrace: [...added.keys()].some(({ isSite }) => !isSite),
    addsSiteDefaults: [...added.keys()].some(({ isSite }) => isSite),
    addsRouters: rows.some(({ body }) => body.router),
    addsColumns: sheets.some(({ columns }) => columns.some(({ extra, isChosen }) => extra && !isChosen)),
    missingLength: homeless.length > 0,
    takesNextFree: Boolean(options.pool) && hosts.some(({ span }) => !span),
  };
  return { rows, asks };
}

/**
 * Makes an entry unclear if it has a special address, such as loopback, or if its meaning depends on the tenant's pools or on
 * other sheets. Returns the remaining entries.
 * @type {(tree: Tree, entries: Entry[], sheetCount: number) => Entry[]}
 */
function leaveOutDoubtful(tree, entries, sheetCount) {
  return entries.filter((entry) => {
    const { space, block, span, mayBeClaim } = entry;
    const first = block ?? span?.first;
    const around = block && tree.networks.around(space, block);
    const isOwnPool = around?.block.length === block?.length && around?.name.startsWith(nameFrom(entry.name) || "net-");
    if (first && SPECIAL.some((it) => ip.contains(it, ip.resize(first, first.bits))))
      leaveOut(tree, entry, "unclear", "It has a loopback, multicast, link-local or unspecified address.");
    else if (mayBeClaim && (!block || sheetCount > 1 || (around && !isOwnPool)))
      leaveOut(
        tree,
        entry,
        "unclear",
        'Under "CIDR", it may be a subnet or a block in use. Call the column "Subnet" or "Address".',
      );
    else return true;
    return false;
  });
}

/**
 * Adds the subnets that the hosts' masks imply. A mask adds nothing inside an existing subnet, where a different mask is an error
 * in the host's row.
 * @type {(tree: Tree, hosts: Entry[]) => void}
 */
function addSubnetsOfMasks(tree, hosts) {
  const tried = new Set();
  for (const host of hosts) {
    const { space, span, subnet } = host;
    const key = subnet && `${space} ${ip.rank(subnet)}`;
    if (!span || !subnet || subnet.length < MASK_LENGTH_MIN || tried.has(key)) continue;
    tried.add(key);
    const around = tree.networks.around(space, span.first);
    // Do not divide a site that has a gateway or hosts of its own, because its own hosts may have a different mask.
    const isDivisible = !around || (around.isSite && !around.gateway && !around.pool?.status.claims.allocated);
    if (isDivisible && !holdsNetworks(tree, space, subnet))
      addBlocks(tree, [impliedSubnet(host, subnet, "It is the subnet of the row's host.")]);
  }
}

/** @type {(tree: Tree, space: string, block: ip.Prefix) => boolean} */
function holdsNetworks({ networks }, space, block) {
  return networks.all.some((it) => it.space === space && ip.contains(block, it.block));
}

/**
 * Gives a new pool the gateway and the VLAN in its hosts' rows, unless its own row has them.
 * @type {(pool: Entry, hosts: Entry[]) => void}
 */
function takeHostSettings({ settings }, hosts) {
  for (const { settings: stated, isFree } of hosts) {
    settings.gateway ||= stated.gateway;
    settings.nameservers ||= stated.nameservers;
    if (isFree || !stated.vlan) continue;
    settings.vlan ||= stated.vlan;
    settings["vlan-domain"] ||= stated["vlan-domain"];
  }
}

/** @type {(tree: Tree, entries: Entry[]) => void} */
function addBlocks(tree, entries) {
  const { networks, added } = tree;
  const rank = (/** @type {Entry} */ { block, holds }) => (block?.length ?? 0) * 2 + Number(holds !== "subnets");
  for (const entry of entries.toSorted((one, other) => rank(one) - rank(other))) {
    const { block, space } = entry;
    if (!block) continue;
    const around = networks.around(space, block);
    const earlier = around && added.get(around);
    const isSame = around?.block.length === block.length;
    if (entry.isImplied && around && (isSame || ip.compare(linkOf(around), block) === 0)) continue;
    // A subnet may have the same CIDR as its site, because a small site may consist of one subnet.
    const fillsSite = isSame && earlier?.holds === "subnets" && entry.holds !== "subnets";
    if (around && isSame && !fillsSite) {
      const { parent } = around;
      const isParent = entry.holds === "subnets" && parent?.block.length === block.length;
      if (earlier) leaveOut(tree, entry, "unclear", `${rowName(earlier.origin)} has the same subnet and VRF.`);
      else tree.rows.push(...planExistingPool(entry, isParent ? parent : around));
      continue;
    }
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

/**
 * Finds a free block for each typed line that has only a size, such as `voice /24`. The block comes from the only site among the
 * lines, or else from the pool whose page is open.
 * @type {(tree: Tree, entries: Entry[], options: Options) => Promise<void>}
 */
async function addSizes(tree, entries, options) {
  const { networks, added } = tree;
  if (added.size + entries.length > POOLS_MAX) throw new TooLarge(POOLS_MAX, "new sites and subnets");
  /** @param {Entry} entry */
  function siteOf({ size = 0, space }) {
    const fits = (/** @type {Network} */ it) =>
      it.block.length < size && (it.block.bits === 128) === size > 32 && space === it.space;
    const listed = [...added.keys(), ...tree.rows.flatMap(({ network }) => network ?? [])].filter(fits);
    const only = listed.length === 1 ? listed[0] : undefined;
    return only?.isSite || !options.pool ? only : networks.all.find(({ pool }) => pool?.name === options.pool?.name);
  }
  for (const [site, group] of Map.groupBy(entries, siteOf)) {
    const children = networks.all.filter(({ pool }) => pool && site?.pool && pool.parent === site.name);
    const wanted = group.filter((entry) => {
      const name = nameFrom(entry.name);
      const existing = children.find(
        (it) => [name, `${site?.name}-${name}`].includes(it.name) || it.name === `${name}-${ip.cidr(it.block).replace("/", "-")}`,
      );
      if (!site) leaveOut(tree, entry, "unclear", "A size needs a site. Type a line for it, or start from the site's page.");
      else if (!name) leaveOut(tree, entry, "unclear", "A size needs a name.");
      else if (existing) tree.rows.push(...planExistingPool(entry, existing));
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
