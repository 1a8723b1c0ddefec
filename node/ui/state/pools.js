// The pools of the current tenant, as a tree.

/** @import {Pool} from "../types.js" */

import * as ip from "../lib/ip.js";
import { sequence } from "../lib/tasks.js";
import { list, tenantPath } from "./api.js";

export const POOLS_MAX = 20_000;
/** The fullness from which a pool counts as nearly full, as in the alerts. */
export const NEARLY_FULL = 0.8;

export const pools = {
  tenant: "",
  /** The revision at which the pools were read. */
  revision: 0,
  /** @type {Map<string, Pool>} */
  byName: new Map(),
  /** @type {Map<string, Pool[]>} Children by address, under their parent's name. Top-level pools are under "". */
  children: new Map(),
  /** True if the tenant has more than `POOLS_MAX` pools, so that some were not read. */
  truncated: false,
};

const begin = sequence();

/**
 * @param {string} tenant
 * @param {(count: number) => void} [onProgress] Gets the number of pools read so far, if there are several pages.
 */
export async function loadPools(tenant, onProgress) {
  const isLatest = begin();
  const page = await list(tenantPath(tenant, "pools"), {}, POOLS_MAX, (count) => isLatest() && onProgress?.(count));
  if (!isLatest()) return;
  /** @type {Pool[]} */
  const all = page.items;
  const sorted = all.map((pool) => ({ pool, first: ip.prefix(pool.status.allocatedCIDRs[0] ?? "") }));
  sorted.sort((one, other) => ip.compare(one.first, other.first));
  pools.tenant = tenant;
  pools.revision = page.revision;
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
 * A pool's parent. Undefined if the pool has none, or if the parent is another tenant's.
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

/**
 * The names of a pool and its ancestors. An alias stands for all of its pools.
 * @param {string} name
 */
export function lineage(name) {
  const pool = pools.byName.get(name);
  const named = pool
    ? [pool]
    : [...pools.byName.values()].filter((it) => it.status.aliases?.some((alias) => alias.name === name));
  return [name, ...named.flatMap((it) => [it, ...ancestors(it)]).map((it) => it.name)];
}

/** The top-level pools by space, the default space first. */
export function spaces() {
  const groups = [...Map.groupBy(pools.children.get("") ?? [], (pool) => pool.status.space)];
  return groups.sort(([one], [other]) => Number(other === "default") - Number(one === "default") || one.localeCompare(other));
}

/**
 * The pools inside a pool, or all of the tenant. Each comes before its children.
 * @param {string} [name]
 * @returns {Pool[]}
 */
export function descendants(name = "") {
  return (pools.children.get(name) ?? []).flatMap((pool) => [pool, ...descendants(pool.name)]);
}

/**
 * How close a pool is to refusing claims, from 0 to 1, or undefined if it cannot run out. The result is above 0 if the pool has a
 * claim, even if the API has rounded it down to 0 (it keeps four digits).
 * @param {Pool} pool
 */
export function fullness({ status }) {
  if (status.fullness === undefined) return undefined;
  return Math.max(Number(status.fullness), status.claims.allocated > 0 ? Number.EPSILON : 0);
}

/** @param {Pool} pool */
export function isNearlyFull(pool) {
  return (fullness(pool) ?? 0) >= NEARLY_FULL;
}

/**
 * Whether a pool is only divided into child pools, and serves no claims itself.
 * @param {Pool} pool
 */
export function isOnlyDivided({ status }) {
  return status.children > 0 && status.fullness === undefined;
}

/**
 * The fullest pools that are at least half full.
 * @param {number} count
 */
export function fullest(count) {
  const candidates = [...pools.byName.values()].filter((pool) => (fullness(pool) ?? 0) >= 0.5);
  return candidates.sort((one, other) => (fullness(other) ?? 0) - (fullness(one) ?? 0)).slice(0, count);
}

/**
 * The name of a pool's site: its parent, or else its label `site`. The label is used if the site has no prefix of the pool's
 * address family.
 * @param {Pool} pool
 */
export function siteOf(pool) {
  return parentOf(pool)?.name ?? pool.labels?.site;
}

/**
 * The outermost pools that are named `site`, or whose label `site` has that value.
 * @param {string} site
 */
export function poolsAt(site) {
  const matches = (/** @type {Pool} */ { name, labels }) => name === site || labels?.site === site;
  return descendants().filter((pool) => matches(pool) && !ancestors(pool).some(matches));
}

/**
 * The pools that belong to a site, each before its children. A pool belongs to a site if it lies inside the site, or if its label
 * `site` names the site, as with an IPv6 subnet of an IPv4 site.
 * @param {string} site
 */
export function siteMembers(site) {
  return poolsAt(site).flatMap((pool) => [...(pool.name === site ? [] : [pool]), ...descendants(pool.name)]);
}
