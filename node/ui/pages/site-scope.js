// The pools that a table of subnets or hosts covers: the site whose page shows it, the site that its filter names, or the
// whole tenant.

/** @import {Params} from "../state/route.js" */
/** @import {Pool} from "../types.js" */
/** @import {Filter} from "../widgets/paged-table.js" */

import { count } from "../lib/format.js";
import { ApiError } from "../state/api.js";
import { descendants, POOLS_MAX, pools } from "../state/pools.js";

/**
 * @param {string} tenant
 * @param {Pool | undefined} fixed The pool whose page shows the table.
 * @param {string[]} [sites] The choices otherwise.
 */
export function siteScope(tenant, fixed, sites = []) {
  /** @type {[string, string][]} */
  const options = sites.toSorted().map((name) => [name, name]);
  return {
    /** @type {Filter[]} */
    filters: options.length > 0 ? [{ name: "site", label: "Site", options: [["", "All sites"], ...options] }] : [],
    /**
     * @param {Params} params
     * @param {string} what
     */
    file: (params, what) =>
      [tenant, fixed?.name ?? params.site, what, isFiltered(params) && "filtered"].filter(Boolean).join("-"),
    /**
     * The outermost pools, which an alias may have several of, and those with all pools inside them.
     * @param {Params} params
     */
    resolve({ site }) {
      const names = fixed ? (fixed.status.aliasOf ?? [fixed.name]) : site ? [site] : undefined;
      const tops = names?.map(findPool);
      const members = tops?.flatMap((pool) => [pool, ...descendants(pool.name)]) ?? descendants();
      const missing = pools.truncated ? `Only ${count(POOLS_MAX)} pools are read. ipamctl export lists all.` : undefined;
      return { tops, members, missing };
    },
  };
}

/**
 * Whether a table lacks some rows of its site.
 * @param {Params} params
 */
function isFiltered({ text, show }) {
  return Boolean(text) || show === "full";
}

/** @param {string} name */
function findPool(name) {
  const pool = pools.byName.get(name);
  if (!pool) throw new ApiError({ status: 404, code: "pool_not_found", detail: `The pool tree has no pool ${name}.` });
  return pool;
}
