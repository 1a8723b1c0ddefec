// Every view has a URL: #/TENANT/PAGE/NAME?PARAMETERS.

/** @import {PoolRef} from "../types.js" */

/** @typedef {Record<string, string | undefined>} Params */
/** @typedef {{tenant: string, page: string, name: string, params: Params}} Route */

/** Stands for the tenant in URLs while there is none. No tenant can have this name. */
const NO_TENANT = "-";

/** @returns {Route} */
export function currentRoute() {
  const [, path = "", query] = /^#?\/?([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  const [tenant = "", page = "", name = ""] = path.split("/").map(decodeSegment);
  return { tenant: tenant === NO_TENANT ? "" : tenant, page, name, params: Object.fromEntries(new URLSearchParams(query)) };
}

/** @param {string} segment */
function decodeSegment(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/**
 * The URL of a route; in the current tenant by default.
 * @param {Partial<Route>} route
 */
export function href({ tenant = currentRoute().tenant, page, name, params = {} }) {
  const path = [tenant || NO_TENANT, page, name].flatMap((segment) => (segment ? [encodeURIComponent(segment)] : []));
  const query = Object.entries(params).flatMap(([key, value]) => (value ? [`${key}=${encodeURIComponent(value)}`] : []));
  // Leave colons and the slash of a CIDR unescaped. They are valid in a fragment, and keep CIDRs readable.
  return `#/${path.join("/")}${query.length ? "?" : ""}${query.join("&")}`.replace(/%2F(?=\d+(&|$))|%3A/g, decodeURIComponent);
}

/**
 * @param {string} name
 * @param {Params} [params]
 */
export function poolHref(name, params) {
  return href({ page: "pools", name, params });
}

/**
 * The URL that shows a block on the map. A block in another tenant's pool has no map, so it is searched for.
 * @param {PoolRef | undefined} pool
 * @param {string} cidr
 */
export function blockHref(pool, cidr) {
  return typeof pool === "string" ? poolHref(pool, { select: cidr }) : href({ page: "search", params: { q: cidr } });
}

/**
 * The current URL with some parameters changed.
 * @param {Params} params
 */
export function hrefWith(params) {
  const route = currentRoute();
  return href({ ...route, params: { ...route.params, ...params } });
}

/** @param {string} url */
export function go(url) {
  location.assign(url);
}

/**
 * Navigates without adding to the browser's history.
 * @param {string} url
 */
export function replace(url) {
  location.replace(url);
}
