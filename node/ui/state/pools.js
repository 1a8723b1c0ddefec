// The pools of the current tenant, as a tree.

/** @import {Pool} from "../types.js" */

import * as ip from "../lib/ip.js";
import { sequence } from "../lib/tasks.js";
import { list, tenantPath } from "./api.js";

export const POOLS_MAX = 5000;

export const pools = {
  tenant: "",
  /** @type {Map<string, Pool>} */
  byName: new Map(),
  /** @type {Map<string, Pool[]>} Children by address, under their parent's name. Top-level pools are under "". */
  children: new Map(),
  /** The tenant has more than `POOLS_MAX` pools. */
  truncated: false,
};

const begin = sequence();

/** @param {string} tenant */
export async function loadPools(tenant) {
  const isLatest = begin();
  const page = await list(tenantPath(tenant, "pools"), {}, POOLS_MAX);
  if (!isLatest()) return;
  /** @type {Pool[]} */
  const all = page.items;
  const sorted = all.map((pool) => ({ pool, first: ip.prefix(pool.status.allocatedCIDRs[0] ?? "") }));
  sorted.sort((one, other) => ip.compare(one.first, other.first));
  pools.tenant = tenant;
  pools.truncated = Boolean(page.nextPageToken);
  pools.byName = new Map(all.map((pool) => [pool.name, pool]));
  pools.children = Map.groupBy(
    sorted.map(({ pool }) => pool),
    (pool) => parentOf(pool)?.name ?? "",
  );
}

/** Forgets the pools, and any request for them that is in flight. */
export function clearPools() {
  begin();
  Object.assign(pools, { tenant: "", byName: new Map(), children: new Map(), truncated: false });
}

/**
 * A pool's parent, unless it has none or that is another tenant's.
 * @param {Pool} pool
 */
export function parentOf(pool) {
  return typeof pool.parent === "string" ? pools.byName.get(pool.parent) : undefined;
}

/**
 * A pool's ancestors, outermost first.
 * @param {Pool} pool
 * @returns {Pool[]}
 */
export function ancestors(pool) {
  const parent = parentOf(pool);
  return parent ? [...ancestors(parent), parent] : [];
}

/** The top-level pools by space, the default space first. */
export function spaces() {
  const groups = [...Map.groupBy(pools.children.get("") ?? [], (pool) => pool.status.space)];
  return groups.sort(([one], [other]) => Number(other === "default") - Number(one === "default") || one.localeCompare(other));
}

/**
 * A pool's utilization from 0 to 1. The API rounds down to four digits, but a pool with anything in it is not empty.
 * @param {Pool} pool
 */
export function utilization({ status }) {
  return Math.max(Number(status.utilization), status.capacity.allocated === "0" ? 0 : Number.EPSILON);
}

/**
 * The fullest pools that are at least half full.
 * @param {number} count
 */
export function fullest(count) {
  const candidates = [...pools.byName.values()].filter((pool) => utilization(pool) >= 0.5);
  return candidates.sort((one, other) => utilization(other) - utilization(one)).slice(0, count);
}
