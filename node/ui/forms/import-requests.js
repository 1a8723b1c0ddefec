// Sends the rows of an import to the node, first as dry runs. Pools go first, then DHCP ranges, updates and hosts.

/** @import {Row, Tenant} from "../sheet/types.js" */
/** @import {Claim, Pool, Problem} from "../types.js" */

import { count } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { qualifyName } from "../sheet/hosts.js";
import { TooLarge } from "../sheet/limits.js";
import { lineageOf } from "../sheet/networks.js";
import { followHolder, isPending, settle } from "../sheet/outcome.js";
import { isLeased } from "../sheet/pools.js";
import { compareClaim } from "../sheet/updates.js";
import { creationOrder } from "../sheet/vlans.js";
import { decode, get, isTemporary, list, open, problemOf, tenantPath } from "../state/api.js";
import { POOLS_MAX } from "../state/pools.js";
import { hasRole } from "../state/session.js";
import { refusal } from "./form.js";
import { explain } from "./rows.js";

/** @typedef {{status: number, body?: any, problem?: Problem, abridged?: boolean}} BatchResult */
/** @typedef {{dryRun?: true}} Query */
/** @typedef {Map<Row, Claim>} Rivals For each row, the claim that has its name but not its address, or the reverse. */

/** The API's limit on the number of operations in a batch. */
const BATCH_MAX = 1000;
/** The number of claims that an import sends in one batch. It is low enough that long notes do not make the request too large. */
const HOSTS_PER_REQUEST = 250;
/** @type {Query} */
const DRY_RUN = { dryRun: true };

/**
 * Reads what an import needs to know about the tenant. The pools are read again, because the list on screen may lack pools that
 * were just added.
 * @param {string} tenant
 * @returns {Promise<Tenant>}
 */
export async function readTenant(tenant) {
  const { items, nextPageToken } = await list(tenantPath(tenant, "pools"), {}, POOLS_MAX);
  if (nextPageToken) throw refusal("", `The tenant has more than ${count(POOLS_MAX)} sites and subnets. Use ipamctl import.`);
  const isLimited = !hasRole("operator", tenant);
  return { pools: items, isLimited, findFree: findFree.bind(undefined, tenant) };
}

/**
 * Finds out with dry runs what would happen to each row. A host without an address gets the address that the dry run chose, which
 * the import then asks for.
 * @param {string} tenant
 * @param {Row[]} rows
 * @param {boolean} updates Whether existing objects get the values of their rows.
 * @param {() => boolean} isLatest
 */
export async function checkRows(tenant, rows, updates, isLatest) {
  const { pools, ranges, claims } = byKind(rows);
  for (const row of [...pools, ...ranges]) {
    if (!isLatest() || !followHolder(row)) continue;
    try {
      if (row.network) await checkPool(tenant, row);
      else if (row.inside?.pool) await addRange(tenant, row, DRY_RUN);
    } catch (error) {
      const problem = problemOf(error);
      if (isTemporary(problem)) throw error;
      settleRefusal(row, problem);
    }
  }
  // Check each claim's access role here, because the node refuses a whole batch if the user may not make one of its
  // claims.
  for (const row of claims.filter(followHolder)) {
    const { router, inDhcpRange, exported, pool } = row.body;
    const role = router || inDhcpRange || exported ? "operator" : "user";
    if (!hasRole(role, tenant, nearestPool(row))) settle(row, "refused", `It needs the role ${role} in ${pool.name ?? pool}.`);
  }
  // Collect the names and addresses that the rows list. An existing claim that another row lists is neither moved nor
  // renamed.
  const listed = new Set(rows.flatMap(({ body, network }) => (network ? [] : [body.name, `${body.pool} ${body.cidr}`])));
  for (const some of inParts(claims.filter((row) => followHolder(row) && row.body.cidr)))
    if (isLatest()) await checkClaims(tenant, some, listed, updates);
  for (const row of claims) {
    if (row.misplacement && row.state === "new") settle(row, "unclear", row.misplacement);
    if (row.misplacement && row.state === "unchanged") row.notes.push(row.misplacement);
  }
  for (const row of rows.filter((it) => updates && it.state === "different" && it.update)) {
    try {
      if (isLatest()) await sendUpdate(tenant, settle(row, "outdated"), DRY_RUN);
    } catch (error) {
      if (isTemporary(problemOf(error))) throw error;
      settle(row, "refused", explain(problemOf(error)));
    }
  }
  const unplaced = claims.filter((row) => isPending(row) && !row.body.cidr);
  const pool = unplaced[0]?.body.pool;
  if (!pool || !isLatest()) return;
  // Reserve the addresses of all rows in the dry run, so that no other host gets one. That includes refused rows, whose
  // addresses are probably in use.
  const taken = rows.filter(({ inside, body }) => inside?.name === pool && body.cidr).flatMap(({ body }) => blocksIn(body.cidr));
  if (taken.length + unplaced.length > BATCH_MAX) throw new TooLarge(BATCH_MAX, "hosts into a subnet that chooses addresses");
  await sendClaims(tenant, unplaced, DRY_RUN, placeholders(pool, taken, []));
}

/**
 * Creates or updates the pending rows. Stops at the first request whose outcome is unknown, because the remaining requests would
 * each wait for the same timeout.
 * @param {string} tenant
 * @param {Row[]} rows
 * @param {() => void} onProgress
 */
export async function addRows(tenant, rows, onProgress) {
  const { pools, ranges, outdated, claims } = byKind(rows);
  for (const step of [...[...pools, ...ranges, ...outdated].map((row) => [row]), ...inParts(claims)]) {
    const some = step.filter(followHolder);
    const [row] = some;
    try {
      if (row?.update) await sendUpdate(tenant, row, {}).then(() => settle(row, "updated"));
      else if (row?.network) await addPool(tenant, row);
      else if (row?.kind === "DHCP range") await addRange(tenant, row, {}).then(() => settle(row, "added"));
      else await sendClaims(tenant, some, {});
    } catch (error) {
      const problem = problemOf(error);
      const isInDoubt = isTemporary(problem) || problem.status === 500;
      // A row in the state `unknown` stays in it after a refusal, because the earlier attempt may still have been
      // applied.
      for (const it of some.filter(isPending))
        settle(it, isInDoubt || it.state === "unknown" ? "unknown" : "refused", explain(problem));
      if (isInDoubt) return;
    }
    onProgress();
  }
}

/**
 * Finds a free block of `pool` for each prefix length in `lengths`, outside `taken`. Returns each block, or the reason why there
 * is none. A batch cannot create pools, so the dry run creates reservations instead.
 * @type {(tenant: string, pool: string, taken: ip.Prefix[], lengths: number[]) => Promise<(ip.Prefix | string)[]>}
 */
async function findFree(tenant, pool, taken, lengths) {
  const results = await claimBatch(tenant, placeholders(pool, taken, lengths), DRY_RUN);
  return results
    .slice(taken.length)
    .map(({ body, problem }) => (problem ? explain(problem) : ip.prefix(body.status.allocatedCIDR)));
}

/** @type {(pool: string, blocks: ip.Prefix[], lengths: number[]) => object[]} */
function placeholders(pool, blocks, lengths) {
  const sizes = [...blocks.map((block) => ({ cidr: ip.cidr(block) })), ...lengths.map((prefixLength) => ({ prefixLength }))];
  return sizes.map((size, index) => ({ name: `dry-run-${Date.now()}-${index}`, pool, purpose: "Reservation", ...size }));
}

/**
 * Returns the block that a CIDR names, or the addresses of a range. A range is split into single addresses, because a larger
 * block would be refused as a whole if it contained one claim.
 * @param {string} text
 */
function blocksIn(text) {
  const [first, last] = text.split("-").map(ip.prefix);
  if (!first || !last) return first ?? [];
  const length = Math.min(Number(last.first - first.first) + 1, BATCH_MAX);
  return Array.from({ length }, (_, index) => ({ ...first, first: first.first + BigInt(index) }));
}

/** @param {Row[]} rows */
function byKind(rows) {
  const pending = rows.filter((row) => isPending(row) && !row.update);
  return {
    // The innermost rows come first, because an edit of a pool changes the revisions of the pools in it.
    outdated: rows
      .filter((row) => isPending(row) && row.update)
      .sort((one, other) => lineageOf(other.inside).length - lineageOf(one.inside).length),
    pools: pending.filter(({ network }) => network).sort(creationOrder),
    ranges: pending.filter(({ kind }) => kind === "DHCP range"),
    claims: pending.filter(({ kind }) => kind === "host" || kind === "block" || kind === "reservation"),
  };
}

/**
 * The innermost existing pool around a row.
 * @param {Row} row
 */
function nearestPool({ inside }) {
  return lineageOf(inside).find(({ pool }) => pool)?.name;
}

/** @param {Row[]} rows */
function inParts(rows) {
  return [...Map.groupBy(rows, (_, index) => Math.floor(index / HOSTS_PER_REQUEST)).values()];
}

/**
 * Dry-runs the creation of a row's pool. If its parent is new too, the dry run uses the nearest existing ancestor instead.
 * @type {(tenant: string, row: Row) => Promise<void>}
 */
async function checkPool(tenant, row) {
  const [{ inside }, body] = [row, { ...row.body }];
  if (inside?.row) {
    body.parent = nearestPool(row);
    if (!body.parent) Object.assign(body, { cidr: undefined, cidrs: body.cidrs ?? [body.cidr], space: inside.space });
    if (!body.parent) body.owner = body.keepEmptySeconds = body.carvedFor = undefined;
    body.resolvedCidrs = undefined;
    body.labels = { ...body.labels, vlan: undefined };
  }
  if (inside?.row || body.vlan?.sameAs) body.vlan = undefined;
  await decode(await open({ method: "POST", path: tenantPath(tenant, "pools"), query: DRY_RUN, body }));
}

/** @type {(tenant: string, row: Row) => Promise<void>} */
async function addPool(tenant, row) {
  const response = await open({ method: "POST", path: tenantPath(tenant, "pools"), body: row.body });
  /** @type {Pool} */
  const { status } = await decode(response);
  if (row.network && row.body.vlan && status.vlan !== row.network.vlan) {
    row.notes.push(`The free VLANs changed after the preview, which showed ${row.network.vlan}.`);
    row.network.vlan = status.vlan;
  }
  settle(row, response.status === 200 && row.state === "new" ? "unchanged" : "added");
}

/**
 * Adds a row's DHCP range to its pool. The API replaces the whole list of ranges, so the request names the revision at which the
 * list was read.
 * @type {(tenant: string, row: Row, query: Query) => Promise<void>}
 */
async function addRange(tenant, { body: { pool, cidr } }, query) {
  const path = tenantPath(tenant, "pools", pool);
  const { dhcpRanges = [], status } = await get(path, { consistency: "linearizable" });
  if (isLeased(dhcpRanges, cidr)) return;
  const headers = { "If-Revision": String(status.revision) };
  await decode(await open({ method: "PATCH", path, query, headers, body: { dhcpRanges: [...dhcpRanges, cidr] } }));
}

/**
 * Edits, moves and renames the object of a row. Each request is refused if somebody has changed the object since the preview.
 * @type {(tenant: string, row: Row, query: Query) => Promise<void>}
 */
async function sendUpdate(tenant, { update, network, inside, state }, query) {
  if (!update) return;
  const { name, revision, patch, move, newName } = update;
  const path = tenantPath(tenant, network ? "pools" : "claims", name);
  /** @type {(step: "patch" | "move" | "newName", request: Omit<import("../state/api.js").Request, "query">) => Promise<void>} */
  const send = async (step, request) => {
    const { status } = await decode(await open({ method: "POST", ...request, query }));
    // Mark this step as done, so that a retry after a lost response sends only the remaining steps.
    if (!query.dryRun) Object.assign(update, { [step]: undefined, generation: status?.generation });
  };
  // A retry sends no revision, because the earlier edit, whose response was lost, may itself have changed the revision.
  const headers = state === "unknown" ? undefined : { "If-Revision": String(revision) };
  if (patch) await send("patch", { method: "PATCH", path, headers, body: patch });
  // A dry run cannot move a host into a subnet that does not exist yet.
  if (move && !(query.dryRun && inside?.row))
    await send("move", { path: `${path}/move`, body: { ...move, generation: update.generation } });
  if (newName) await send("newName", { path: `${path}/rename`, body: { name: newName, generation: update.generation } });
}

/**
 * Makes the dry run of some claims, and finds the claims that their rows would rename or move.
 * @type {(tenant: string, rows: Row[], listed: Set<string>, updates: boolean) => Promise<void>}
 */
async function checkClaims(tenant, rows, listed, updates) {
  const written = new Map(rows.map((row) => [row, row.body.name]));
  const rivals = await sendClaims(tenant, rows, DRY_RUN);
  const namesakes = [...rivals].filter(([row, { name }]) => name === row.body.name);
  // If a host's name is taken, append its address to the name, and if that is taken too, its VRF. Rows of an export
  // keep their names.
  let clashes = namesakes.map(([row]) => row).filter(({ cells }) => !cells);
  for (const row of clashes) row.notes.push(row.detail ?? "");
  for (let attempt = 0; attempt < 2; attempt++) {
    for (const row of clashes) qualifyName(settle(row, "new"));
    clashes = [...(await sendClaims(tenant, clashes, DRY_RUN))].flatMap(([row, { name }]) => (name === row.body.name ? row : []));
  }
  for (const [row, claim] of rivals) {
    const { pool, allocatedCIDR } = claim.status;
    const [before, after] = [allocatedCIDR, row.body.cidr].map(ip.prefix);
    if (claim.name !== written.get(row)) {
      if (!listed.has(claim.name)) compareClaim(row, claim);
    } else if (before?.bits === after?.bits && before?.length === after?.length) {
      row.mayMove = row.state === "new" && !listed.has(`${pool} ${allocatedCIDR}`);
      if (!row.cells && !(row.mayMove && updates)) continue;
      Object.assign(row, { notes: row.cells ? row.notes : [], body: { ...row.body, name: claim.name } });
      compareClaim(row, claim);
    }
  }
}

/**
 * Creates the rows' claims in one batch, and sets the state of each row from its result.
 * @param {string} tenant
 * @param {Row[]} rows
 * @param {Query} query
 * @param {object[]} [before] Claims that come first in the batch.
 * @returns {Promise<Rivals>}
 */
async function sendClaims(tenant, rows, query, before = []) {
  // If the user's role is limited to pools, the dry run names the nearest existing pool, because such a role may not
  // name a pool that does not exist yet.
  const needsStandIn = query.dryRun && !hasRole("operator", tenant);
  const bodies = rows.map((row) =>
    needsStandIn && row.inside?.row
      ? { ...row.body, pool: nearestPool(row), router: undefined, inDhcpRange: undefined }
      : row.body,
  );
  const results = await claimBatch(tenant, [...before, ...bodies], query);
  /** @type {Rivals} */
  const rivals = new Map();
  /**
   * @type {(name: string) => Promise<Claim | undefined>} Reads a claim. Returns undefined if it does not exist, as when only an
   *   earlier row of the dry run made it.
   */
  const read = async (name) => {
    const response = await open({ path: tenantPath(tenant, "claims", name) });
    return response.status === 404 ? undefined : decode(response);
  };
  for (const [index, row] of rows.entries()) {
    const { status, body, problem, abridged } = results[before.length + index] ?? {};
    const { held } = problem ?? {};
    const isReleased = row.body.exported?.phase === "Released";
    const isKnown = !isReleased && (problem?.code === "claim_mismatch" || status === 200);
    /** @type {Claim | undefined} */
    const claim = isKnown ? (problem || abridged ? await read(row.body.name) : body) : undefined;
    if (isReleased && (status === 200 || held)) {
      settle(row, held && held.phase !== "Released" ? "skipped" : row.state === "unknown" ? "added" : "unchanged");
    } else if (claim) {
      const { allocatedCIDR, pool } = claim.status;
      const isInPool = JSON.stringify(pool) === JSON.stringify(row.body.pool);
      if (isInPool && (row.body.cidr ?? allocatedCIDR) === allocatedCIDR) compareClaim(row, claim);
      else {
        const place = typeof pool === "string" && !isInPool ? ` in ${pool}` : "";
        rivals.set(settle(row, "refused", `${claim.name} already has ${ip.short(allocatedCIDR)}${place}.`), claim);
      }
    } else if (problem) {
      const isExact = query.dryRun && held?.claim && held.cidr === row.body.cidr && held.phase !== "Released";
      const holder = isExact ? await read(held.claim ?? "") : undefined;
      if (holder && holder.status.allocatedCIDR === row.body.cidr) rivals.set(row, holder);
      // If the row's pool does not exist yet, a dry run can check only the fields and the name, so ignore its other
      // refusals.
      if (!query.dryRun || !row.inside?.row || problem.fields?.length) settleRefusal(row, problem);
    } else {
      Object.assign(row.body, { cidr: body.status.allocatedCIDR, prefixLength: undefined });
      settle(row, query.dryRun ? "new" : "added");
    }
  }
  return rivals;
}

/**
 * Creates claims in order, each independently of the others.
 * @type {(tenant: string, claims: object[], query: Query) => Promise<BatchResult[]>}
 */
async function claimBatch(tenant, claims, query) {
  if (claims.length === 0) return [];
  const body = { atomic: false, operations: claims.map((createClaim) => ({ createClaim })) };
  return (await decode(await open({ method: "POST", path: tenantPath(tenant, "batch"), query, body }))).results;
}

/**
 * Sets the state of a row that the node refused. The row becomes `unclear` if it has an invalid value, or if it is not a host and
 * the refusal is not a 403: the addresses of a refused subnet or range would stay free, whereas `ipamctl import` reserves them.
 * Any other row becomes `refused`.
 * @type {(row: Row, problem: Problem) => void}
 */
function settleRefusal(row, problem) {
  settle(
    row,
    problem.fields?.length || (row.kind !== "host" && problem.status !== 403) ? "unclear" : "refused",
    explain(problem),
  );
}
