// Plans the import of the console's own exports. Each row has the fields of its request, and the row's name identifies
// the pool or claim.

/** @import {Pool} from "../types.js" */
/** @import {Grid, Network, Options, Origin, Plan, Row} from "./types.js" */

import { parseDnsName, parseMac } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { exportedTable } from "./columns.js";
import { FIELDS, fieldOf, readCell, UNREAD } from "./export-format.js";
import { POOLS_MAX, TooLarge } from "./limits.js";
import { Networks } from "./networks.js";
import { followHolder, rowName, settle } from "./outcome.js";
import { comparePool } from "./updates.js";
import { shareVlans } from "./vlans.js";
import { plain } from "./words.js";

/** @typedef {{kind: keyof typeof FIELDS, headings: string[], rows: Grid["rows"]}} Table */
/** @typedef {Row & {cells: Record<string, any>}} ExportedRow */
/** @typedef {{networks: Networks, byName: Map<string, Network>}} Tree */

/** @type {Record<string, string>} */
const TYPE_NAMES = { number: "a whole number", boolean: "true or false" };

/**
 * Why the console cannot read a grid that begins like an export, if it cannot.
 * @param {Grid} grid
 */
export function findUnknownColumn(grid) {
  for (const { kind, headings } of tablesOf(grid)) {
    const fields = headings.map((heading) => fieldOf(heading, kind));
    const unknown = headings.find((heading, index) => heading && !fields[index] && !UNREAD[kind].includes(plain(heading)));
    if (unknown)
      return `The console does not read the column ${unknown} of an export. For a custom field, call it label:${unknown}.`;
    const twice = headings.find((_, index) => fields[index] && fields.indexOf(fields[index]) < index);
    if (twice) return `The column ${twice} appears twice.`;
  }
}

/**
 * Plans the import of grids in the export format. Throws `TooLarge` if they add too many pools.
 * @param {Grid[]} grids
 * @param {Options} options
 * @returns {Plan}
 */
export function planExport(grids, options) {
  const read = grids.flatMap((grid) =>
    tablesOf(grid).flatMap((table) =>
      table.rows.map(({ number, cells }) => ({ kind: table.kind, row: readRow({ sheet: grid.name, number }, table, cells) })),
    ),
  );
  const [pools = [], claims = []] = ["pool", "claim"].map((kind) => {
    const rows = read.filter((it) => it.kind === kind).map(({ row }) => row);
    const active = rows.filter(({ cells }) => cells.name && cells.phase !== "Released");
    for (const [first, ...repeats] of Map.groupBy(active, ({ cells }) => cells.name).values())
      for (const row of repeats) if (first) settle(row, "unclear", `${rowName(first.origin)} has the same name.`);
    return rows.filter(({ state }) => state === "new");
  });
  const networks = new Networks(options.pools);
  /** @type {Tree} */
  const tree = { networks, byName: new Map(networks.all.toReversed().map((network) => [network.name, network])) };
  for (const network of networks.all)
    for (const { name } of network.pool?.status.aliases ?? []) if (!tree.byName.has(name)) tree.byName.set(name, network);
  planPools(pools, tree, options);
  for (const row of claims) planClaim(row, tree);
  const rows = read.map(({ row }) => row);
  rows.forEach(followHolder);
  return { rows, asks: {} };
}

/**
 * @param {Grid} grid
 * @returns {Table[]}
 */
function tablesOf(grid) {
  /** @type {Table[]} */
  const tables = [];
  for (const row of grid.rows) {
    const kind = exportedTable(row.cells);
    if (kind) tables.push({ kind, headings: row.cells, rows: [] });
    else tables.at(-1)?.rows.push(row);
  }
  return tables;
}

/** @type {(origin: Origin, table: Table, texts: string[]) => ExportedRow} */
function readRow(origin, { kind, headings }, texts) {
  /** @type {ExportedRow} */
  const row = { origin, state: "new", notes: [], body: {}, cells: {} };
  if (texts.some((text, index) => text && !headings[index])) settle(row, "unclear", "It has a cell without a heading.");
  for (const [index, heading] of headings.entries()) {
    const [field, text] = [heading && fieldOf(heading, kind), texts[index]];
    try {
      if (field) row.cells[field] = text ? readCell(text, FIELDS[kind][field]) : undefined;
    } catch {
      settle(row, "unclear", `The cell under ${heading} is not ${TYPE_NAMES[FIELDS[kind][field ?? ""] ?? ""] ?? "JSON"}.`);
    }
  }
  for (const [field, parse] of /** @type {const} */ ([
    ["label:dns-name", parseDnsName],
    ["label:mac", parseMac],
  ])) {
    const text = kind === "claim" && row.cells[field];
    // Do not validate a DNS name or MAC address that is repeated under `labels`: exports of 0.6.0 repeat even invalid
    // values there.
    const isRepeat = text && text === row.cells.labels?.[field.slice("label:".length)];
    const { value, problem } = text && !isRepeat ? parse(text) : {};
    if (problem) settle(row, "unclear", `"${text}" is not valid: ${problem}.`);
    if (value) row.cells[field] = value;
  }
  const { labels, ...fields } = row.cells;
  for (const [field, value] of Object.entries(fields).filter(([, it]) => it !== undefined)) {
    if (field.startsWith("label:")) row.body.labels = { ...row.body.labels, [field.slice("label:".length)]: value };
    else row.body[field] = value;
  }
  row.body.labels = { ...labels, ...row.body.labels };
  return row;
}

/** @type {(rows: ExportedRow[], tree: Tree, options: Options) => void} */
function planPools(rows, { networks, byName }, options) {
  const listed = new Set(rows.map(({ body }) => body.name));
  const blocksOf = (/** @type {Row} */ { cells }) => [cells?.cidrs ?? []].flat().map((it) => exactBlock(it?.cidr ?? it));
  const widest = (/** @type {Row} */ row) => Math.min(...blocksOf(row).map((block) => block?.length ?? 0));
  /** @type {[ExportedRow, Pool][]} */
  const existing = [];
  // Sort the rows so that parents come before their children.
  for (const row of rows.toSorted(
    (one, other) => widest(one) - widest(other) || Number(!other.body.parent) - Number(!one.body.parent),
  )) {
    const { body } = row;
    const blocks = blocksOf(row).flatMap((block) => block ?? []);
    const [block] = blocks;
    if (!block || !body.name || blocks.length < blocksOf(row).length) {
      settle(row, "unclear", "It needs a name, and networks without host bits.");
      continue;
    }
    dropImpliedSizes(row, widest(row), block.bits);
    const parent = byName.get(body.parent);
    const space = parent?.space ?? body.space ?? "default";
    const around = networks.around(space, block);
    const isRenamed = around?.block.length === block.length && around !== parent && !listed.has(around.name);
    const known = byName.get(body.name) ?? (isRenamed ? around : undefined);
    if (known?.pool) {
      if (options.updates) byName.set(body.name, known);
      Object.assign(row, { kind: known.isSite ? "site" : "subnet", network: known, inside: known.parent });
      existing.push([row, known.pool]);
      continue;
    }
    if (around && !body.parent) {
      settle(row, "unclear", `It lies in ${around.name}, but its Parent is empty.`);
      continue;
    }
    const { gateway, vlanDomain = parent?.vlanDomain, defaultPrefixLength = block.bits } = body;
    const shared = { name: body.name, space, parent, row, vlanDomain, isSite: defaultPrefixLength !== block.bits };
    const added = blocks.map((it) => ({ ...shared, block: it, gateway: ip.parse(gateway ?? "") && gateway }));
    for (const network of added) networks.add(network);
    Object.assign(row, { kind: shared.isSite ? "site" : "subnet", network: added[0], inside: parent });
    if (added[0]) byName.set(body.name, added[0]);
    if (parent?.row) parent.row.kind = "site";
    const hasEnds = body.usableOnly || body.allAddresses || body.gateway || body.resolvedCidrs || parent?.pool?.gateway;
    if (!shared.isSite && !hasEnds && body.parent && block.bits === 32 && block.length < 31)
      row.notes.push("Hosts can get its network and broadcast addresses. To prevent that, set Usable only to true.");
    if (body.parent) {
      const isOne = body.cidrs.length === 1 && typeof body.cidrs[0] === "string";
      Object.assign(body, { space: undefined, parent: poolRef(body.parent) }, isOne && { cidr: body.cidrs[0], cidrs: undefined });
    }
  }
  for (const [row, pool] of existing) {
    const { cells } = row;
    // Do not compare an empty VRF cell, because a row that the user added may leave the VRF to its site.
    if (!cells.space) delete cells.space;
    // Resolve aliases before comparing, because the row may have the old name of a pool or parent that was renamed
    // since.
    const parent = "parent" in cells && { parent: byName.get(cells.parent)?.name ?? cells.parent };
    const name = byName.get(cells.name)?.pool?.status.aliases?.some((it) => it.name === cells.name) ? pool.name : cells.name;
    comparePool(row, pool, { ...cells, ...parent, name });
  }
  const added = rows.filter(({ state }) => state === "new");
  if (added.length > POOLS_MAX) throw new TooLarge(POOLS_MAX, "new sites and subnets");
  shareVlans(
    added,
    networks,
    existing.map(([row]) => row),
  );
}

/**
 * Removes the size limits that follow from a pool's blocks, as `ipamctl import` does. Exports of version 0.6.0 state these
 * limits, but a stored limit would not follow a later resize.
 * @type {(row: ExportedRow, widest: number, bits: number) => void}
 */
function dropImpliedSizes({ body, cells }, widest, bits) {
  const hasAnyMax = body.maxPrefixLength === bits;
  const implied = { minPrefixLength: widest, ...(hasAnyMax && { maxPrefixLength: bits, defaultPrefixLength: bits }) };
  for (const [field, value] of Object.entries(implied))
    for (const values of [body, cells]) if (values[field] === value) delete values[field];
}

/** @type {(row: ExportedRow, tree: Tree) => void} */
function planClaim(row, { networks, byName }) {
  const { isRouter, phase, generation, reclaimAt, ...body } = row.body;
  const block = exactBlock(body.cidr);
  if (!block) return void settle(row, "unclear", `"${body.cidr ?? ""}" is not an address, or a CIDR without host bits.`);
  if (!body.pool) return void settle(row, "unclear", "It needs the name of its subnet under Pool.");
  const named = byName.get(body.pool);
  // Look up the subnet by address, because an edited address may lie in another subnet than the row names.
  const inside = named && (networks.around(named.space, block) ?? named);
  const cidr = ip.cidr(block);
  const exported = phase && generation ? { phase, endsAt: phase === "Released" ? reclaimAt : undefined } : undefined;
  row.kind = body.purpose === "Reservation" ? "reservation" : block.length < block.bits ? "block" : "host";
  row.inside = inside;
  row.body = { name: `import-${cidr.replace("/", "-")}`, ...body, cidr, router: isRouter, exported };
  row.body.pool = inside?.name ?? poolRef(body.pool);
  if ("purpose" in row.cells) row.cells.purpose ??= "Claim";
  if (named && inside?.name !== named.name)
    row.misplacement = `The row names ${named.name}, but its address is in ${inside?.name}.`;
  if (phase === "Released") row.notes.push("It was released, and its address is in its grace period.");
  if (phase === "Released" && (!exported || Date.parse(reclaimAt) < Date.now())) settle(row, "skipped", "It was released.");
  else if (!inside && typeof row.body.pool === "string") settle(row, "refused", `There is no subnet ${body.pool}.`);
}

/**
 * Parses an address or a CIDR. Returns undefined if the text is neither, or if the CIDR has host bits set.
 * @param {unknown} text
 */
function exactBlock(text) {
  const block = ip.parse(String(text));
  return block && ip.parse(String(text).split("/")[0] ?? "")?.first === block.first ? block : undefined;
}

/** @param {string} text `NAME` or `TENANT/NAME`. */
function poolRef(text) {
  const [tenant, name] = text.split("/");
  return name ? { tenant, name } : text;
}
