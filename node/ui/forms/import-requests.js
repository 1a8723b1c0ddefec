// Sends the rows of an import to the node, first as dry runs. Pools go first, then DHCP ranges, then hosts.

/** @import {Row} from "../sheet/types.js" */
/** @import {Claim, Pool, Problem} from "../types.js" */

import * as ip from "../lib/ip.js";
import { isLeased, qualifyName } from "../sheet/hosts.js";
import { lineageOf } from "../sheet/networks.js";
import { followHolder, isPending, settle, settleExisting } from "../sheet/outcome.js";
import { TooLarge } from "../sheet/plan.js";
import { creationOrder } from "../sheet/vlans.js";
import { decode, get, isTemporary, open, problemOf, tenantPath } from "../state/api.js";
import { hasRole } from "../state/session.js";
import { explain } from "./rows.js";

/** @typedef {{status: number, body?: any, problem?: Problem, abridged?: boolean}} BatchResult */
/** @typedef {{dryRun?: true}} Query */

/** The API's limit. */
const BATCH_MAX = 1000;
/** Few enough that long notes do not make a request too large. */
const HOSTS_PER_REQUEST = 250;
/** @type {Query} */
const DRY_RUN = { dryRun: true };

/**
 * Finds out what would happen to each row, and gives hosts without an address the one that they will ask for.
 * @param {string} tenant
 * @param {Row[]} rows
 * @param {() => boolean} isLatest
 */
export async function checkRows(tenant, rows, isLatest) {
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
  // The node refuses a whole batch if the user may not make one of its claims.
  for (const row of claims.filter(followHolder)) {
    const role = row.body.router || row.body.inDhcpRange ? "operator" : "user";
    if (!hasRole(role, tenant, nearestPool(row))) settle(row, "refused", `It needs the role ${role} in ${row.body.pool}.`);
  }
  for (const some of inParts(claims.filter((row) => followHolder(row) && row.body.cidr))) {
    if (!isLatest()) return;
    let clashes = await sendClaims(tenant, some, DRY_RUN);
    for (const row of clashes) row.notes.push(row.detail ?? "");
    // First with the address, and then with the VRF too.
    for (let attempt = 0; attempt < 2; attempt++) {
      for (const row of clashes) qualifyName(settle(row, "new"));
      clashes = await sendClaims(tenant, clashes, DRY_RUN);
    }
  }
  const unplaced = claims.filter((row) => isPending(row) && !row.body.cidr);
  const pool = unplaced[0]?.body.pool;
  if (!pool || !isLatest()) return;
  // The address of a refused row is probably in use, so the dry run keeps it from the others too.
  const taken = rows.filter(({ inside, body }) => inside?.name === pool && body.cidr).flatMap(({ body }) => blocksIn(body.cidr));
  if (taken.length + unplaced.length > BATCH_MAX) throw new TooLarge(BATCH_MAX, "hosts into a subnet that chooses addresses");
  await sendClaims(tenant, unplaced, DRY_RUN, placeholders(pool, taken, []));
}

/**
 * Creates the pending rows. It stops at a request without an answer, since the others would each wait for the same timeout.
 * @param {string} tenant
 * @param {Row[]} rows
 * @param {() => void} onProgress
 */
export async function addRows(tenant, rows, onProgress) {
  const { pools, ranges, claims } = byKind(rows);
  for (const step of [...[...pools, ...ranges].map((row) => [row]), ...inParts(claims)]) {
    const some = step.filter(followHolder);
    const [row] = some;
    try {
      if (row?.network) await addPool(tenant, row);
      else if (row?.kind === "DHCP range") await addRange(tenant, row, {}).then(() => settle(row, "added"));
      else await sendClaims(tenant, some, {});
    } catch (error) {
      const problem = problemOf(error);
      const isInDoubt = isTemporary(problem) || problem.status === 500;
      // A refusal says nothing about an earlier attempt.
      for (const it of some.filter(isPending))
        settle(it, isInDoubt || it.state === "unknown" ? "unknown" : "refused", explain(problem));
      if (isInDoubt) return;
    }
    onProgress();
  }
}

/**
 * Free blocks of a pool, or the reasons why there are none. Pools have no batch, so reservations stand in for them.
 * @type {(tenant: string, pool: string, taken: ip.Prefix[], lengths: number[]) => Promise<(ip.Prefix | string)[]>}
 */
export async function findFree(tenant, pool, taken, lengths) {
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
 * A range gives single addresses, because a block that contains one claim would be refused whole.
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
  const pending = rows.filter(isPending);
  return {
    pools: pending.filter(({ network }) => network).sort(creationOrder),
    ranges: pending.filter(({ kind }) => kind === "DHCP range"),
    claims: pending.filter(({ kind }) => kind === "host" || kind === "block"),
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
 * If the parent is new too, the nearest existing ancestor stands in for it.
 * @type {(tenant: string, row: Row) => Promise<void>}
 */
async function checkPool(tenant, row) {
  const [{ inside }, body] = [row, { ...row.body }];
  if (inside?.row) {
    body.parent = nearestPool(row);
    if (!body.parent) Object.assign(body, { cidr: undefined, cidrs: [body.cidr], space: inside.space });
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
 * The API replaces the whole list, so the request names the revision that the list was read at.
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
 * Sets the state of each row from its result. Returns the rows whose name another address has.
 * @param {string} tenant
 * @param {Row[]} rows
 * @param {Query} query
 * @param {object[]} [before] Claims that come first in the batch.
 */
async function sendClaims(tenant, rows, query, before = []) {
  // A role that is limited to pools may not name one that does not exist yet.
  const needsStandIn = query.dryRun && !hasRole("operator", tenant);
  const bodies = rows.map((row) =>
    needsStandIn && row.inside?.row
      ? { ...row.body, pool: nearestPool(row), router: undefined, inDhcpRange: undefined }
      : row.body,
  );
  const results = await claimBatch(tenant, [...before, ...bodies], query);
  const clashes = [];
  for (const [index, row] of rows.entries()) {
    const { status, body, problem, abridged } = results[before.length + index] ?? {};
    if (problem?.code === "claim_mismatch" || status === 200) {
      compareClaim(row, problem || abridged ? await get(tenantPath(tenant, "claims", row.body.name)) : body);
      if (row.state === "refused") clashes.push(row);
    } else if (problem) {
      // In a pool that does not exist yet, a dry run can only check the fields and the name.
      if (!query.dryRun || !row.inside?.row || problem.fields?.length) settleRefusal(row, problem);
    } else {
      Object.assign(row.body, { cidr: body.status.allocatedCIDR, prefixLength: undefined });
      settle(row, query.dryRun ? "new" : "added");
    }
  }
  return clashes;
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
 * Compares a row with the claim that has its name. The API does not compare notes and labels.
 * @type {(row: Row, claim: Claim) => Row}
 */
function compareClaim(row, { name, owner, description, labels = {}, status: { allocatedCIDR, pool } }) {
  const { body } = row;
  if (body.pool !== pool || (body.cidr && body.cidr !== allocatedCIDR)) {
    const place = typeof pool === "string" && pool !== body.pool ? ` in ${pool}` : "";
    return settle(row, "refused", `${name} already has ${ip.short(allocatedCIDR)}${place}.`);
  }
  body.cidr = allocatedCIDR;
  return settleExisting(row, [
    ["owner", body.owner, owner],
    ["note", body.description, description],
    ...Object.entries(body.labels).map(([key, value]) => /** @type {[string, string, unknown]} */ ([key, value, labels[key]])),
  ]);
}

/**
 * A value that the node cannot store must be corrected first. So must a range, whose free addresses would stay unrecorded.
 * @type {(row: Row, problem: Problem) => void}
 */
function settleRefusal(row, problem) {
  settle(row, problem.fields?.length || row.kind === "block" ? "unclear" : "refused", explain(problem));
}
