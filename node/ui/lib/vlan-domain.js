// What a VLAN domain would contain if a pool got it.

/** @import {Pool} from "../types.js" */

/**
 * A pool's own VLAN. Undefined if the pool has none, or inherits it.
 * @param {Pool} [pool]
 */
export function ownVlan(pool) {
  return pool?.status.vlanInherited ? undefined : pool?.status.vlan;
}

/**
 * Predicts the result of giving `top` a VLAN domain. Returns the pools below `top` that inherit the domain (`heirs`), the VLAN
 * IDs that several pools would then have (`duplicates`), and the joining pools whose VLAN is not a valid ID (`invalid`).
 * @param {Pool[]} all The pools of the tenant.
 * @param {Pool} top
 * @param {string} domain
 */
export function previewDomain(all, top, domain) {
  const children = Map.groupBy(all, ({ parent }) => parent);
  /** @type {(pool: Pool) => Pool[]} */
  const below = ({ name }) => (children.get(name) ?? []).flatMap((child) => (child.vlanDomain ? [] : [child, ...below(child)]));
  const heirs = below(top);
  const joining = [top, ...heirs];
  const names = new Set(joining.map(({ name }) => name));
  const members = [...joining, ...all.filter(({ name, status }) => status.vlanDomain === domain && !names.has(name))];
  const duplicates = [...Map.groupBy(vlanHolders(all, top, members), ({ status }) => status.vlan ?? 0)]
    .map(([id, pools]) => ({ id, pools: pools.map(({ name }) => name) }))
    .filter(({ pools }) => pools.length > 1 && pools.some((name) => names.has(name)))
    .sort((one, other) => one.id - other.id);
  return { heirs, duplicates, invalid: joining.filter(({ status }) => status.invalidVlan !== undefined) };
}

/**
 * Returns the members that bring a VLAN ID into a domain: every member with its own ID, and one member for each ID that is
 * inherited from an ancestor outside the domain.
 * @param {Pool[]} all The pools of the tenant.
 * @param {Pool} top The pool that gets the domain.
 * @param {Pool[]} members
 */
function vlanHolders(all, top, members) {
  const byName = new Map([...all, top].map((pool) => [pool.name, pool]));
  /** @type {(pool: Pool) => string} */
  const source = (pool) => {
    const parent = pool.status.vlanInherited && typeof pool.parent === "string" && byName.get(pool.parent);
    return parent ? source(parent) : pool.name;
  };
  const inheriting = members.filter((pool) => pool.status.vlanInherited && (pool === top || pool.vlanDomain));
  const bySource = Map.groupBy([...members.filter(ownVlan), ...inheriting], source);
  return [...bySource.values()].flatMap((pools) => pools.slice(0, 1));
}
