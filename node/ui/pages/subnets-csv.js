// The export of subnets with every setting, in the format that `ipamctl import` reads.

/** @import {Pool} from "../types.js" */

import { parentOf } from "../state/pools.js";

/** Fields of a pool that other columns replace, or that only identify the object. */
const REPLACED = ["apiVersion", "kind", "tenant", "status", "cidr", "prefixLength", "family", "exported"];

/**
 * @param {Pool[]} rows
 * @param {(pool: Pool) => {used: bigint, free: bigint}} usage
 * @returns {Record<string, (pool: Pool) => string | undefined>}
 */
export function subnetColumns(rows, usage) {
  const names = new Set(rows.map(({ name }) => name));
  const documents = new Map(rows.map((pool) => [pool.name, standalone(pool, names.has(parentOf(pool)?.name ?? ""))]));
  /** @type {(field: string) => (pool: Pool) => string | undefined} */
  const setting = (field) => (pool) => cellOf(documents.get(pool.name)?.[field]);
  const first = {
    name: setting("name"),
    cidrs: setting("cidrs"),
    vlan: setting("vlan"),
    gateway: setting("gateway"),
    dhcpRanges: setting("dhcpRanges"),
    used: (/** @type {Pool} */ pool) => String(usage(pool).used),
    free: (/** @type {Pool} */ pool) => String(usage(pool).free),
    fullness: (/** @type {Pool} */ pool) => pool.status.fullness,
    description: setting("description"),
    parent: setting("parent"),
    space: setting("space"),
    exclude: setting("exclude"),
  };
  const fields = new Set([...documents.values()].flatMap(Object.keys));
  const further = [...fields].filter((field) => !(field in first) && !REPLACED.includes(field));
  return { ...first, ...Object.fromEntries(further.map((field) => [field, setting(field)])) };
}

/**
 * A pool with the values that it has resolved. Without its parent it becomes a root pool, which states what it inherited.
 * @param {Pool} pool
 * @param {boolean} hasParent Whether the file has its parent.
 * @returns {Record<string, unknown>}
 */
function standalone(pool, hasParent) {
  const { allocatedCIDRs, cidrs, space, routes, dns, mtu, parameters, formerAddresses } = pool.status;
  const { minPrefixLength, maxPrefixLength, defaultPrefixLength } = pool.status;
  const { vlan, vlanDomain, vlanRanges } = pool.status;
  return {
    ...pool,
    ...(!hasParent && { parent: undefined, keepEmptySeconds: undefined, routes, dns, mtu, parameters, vlanDomain, vlanRanges }),
    // An inherited parameter must not override or contradict the VLAN.
    ...(!hasParent && vlan && parameters?.vlan && !pool.parameters && { parameters: { ...parameters, vlan: String(vlan) } }),
    ...(!hasParent && pool.status.vlanInherited && !pool.status.invalidVlan && !parameters?.vlan && { vlan }),
    ...{ space, minPrefixLength, maxPrefixLength, defaultPrefixLength, formerAddresses },
    cidrs: pool.cidrs?.length ? pool.cidrs : allocatedCIDRs,
    gateway: (cidrs.length === 1 && cidrs[0]?.gateway) || pool.gateway,
    resolvedCidrs: cidrs,
  };
}

/**
 * A list of addresses has semicolons between them, and any other structure is JSON.
 * @param {unknown} value
 */
function cellOf(value) {
  if (value === undefined || value === null) return undefined;
  const isPlain = Array.isArray(value) && value.length > 0 && value.every((it) => /^[\da-f.:/-]+$/.test(it));
  if (isPlain) return value.join(";");
  return typeof value === "object" ? JSON.stringify(value) : String(value);
}
