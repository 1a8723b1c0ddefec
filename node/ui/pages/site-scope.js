// The pools that a table of subnets or hosts covers: the site whose page shows it, the site that its filter names, or the
// whole tenant.

/** @import {Params} from "../state/route.js" */
/** @import {Pool} from "../types.js" */
/** @import {Filter} from "../widgets/filter-form.js" */

import { count } from "../lib/format.js";
import { isSite } from "../lib/pool-defaults.js";
import { ApiError } from "../state/api.js";
import { descendants, POOLS_MAX, pools, poolsAt, spaces } from "../state/pools.js";

/**
 * @param {string} tenant
 * @param {Pool | undefined} fixed The pool whose page shows the table.
 */
export function siteScope(tenant, fixed) {
  const sites = () =>
    [...new Set(descendants().flatMap((pool) => [isSite(pool) ? pool.name : [], pool.labels?.site || []].flat()))].map((name) => [
      name,
      name,
    ]);
  const vrfs = () => (spaces().length > 1 ? spaces().map(([name]) => [name, name]) : []);
  return {
    /** @type {Filter[]} */
    filters: fixed
      ? []
      : [
          { name: "site", label: "Site", options: () => [["", "All sites"], ...sites().sort()], resets: "subnet" },
          { name: "vrf", label: "VRF", options: () => [["", "All VRFs"], ...vrfs()], resets: "subnet" },
        ],
    /**
     * @param {Params} params
     * @param {string} what
     */
    file: (params, what) =>
      [tenant, params.vrf, params.subnet ?? fixed?.name ?? params.site, what, isFiltered(params) && "filtered"]
        .filter(Boolean)
        .join("-"),
    /**
     * Returns the pools that the table covers. `tops` are the outermost pools, of which an alias may have several, or undefined
     * for the whole tenant. `members` also has all pools inside them.
     * @param {Params} params
     */
    resolve({ site, subnet, vrf }) {
      const names = subnet ? [subnet] : fixed ? (fixed.status.aliasOf ?? [fixed.name]) : site ? [site] : undefined;
      const name = fixed?.name ?? site;
      const atSite = name && !subnet && !fixed?.status.aliasOf ? poolsAt(name) : [];
      const named = atSite.length > 0 ? atSite : names?.map(findPool);
      const tops = vrf ? (named ?? pools.children.get("") ?? []).filter(({ status }) => status.space === vrf) : named;
      const members = tops?.flatMap((pool) => [pool, ...descendants(pool.name)]) ?? descendants();
      const missing = pools.truncated
        ? `Only ${count(POOLS_MAX)} sites and subnets are read. ipamctl export lists all.`
        : undefined;
      return { tops, members, missing };
    },
  };
}

/**
 * Whether the filters hide some rows of the table's site.
 * @param {Params} params
 */
function isFiltered({ text, show }) {
  return Boolean(text) || show === "full" || show === "subnets";
}

/** @param {string} name */
function findPool(name) {
  const pool = pools.byName.get(name);
  if (!pool) throw new ApiError({ status: 404, code: "pool_not_found", detail: `There is no site or subnet ${name}.` });
  return pool;
}
