// What a VLAN domain would contain if a pool got it.

/** @import {Pool} from "../types.js" */

/**
 * A pool's VLAN, unless it is an ancestor's.
 * @param {Pool} [pool]
 */
export function ownVlan(pool) {
  return pool?.status.vlanInherited ? undefined : pool?.status.vlan;
}

/**
 * The pools below `top` that follow it into a domain, the IDs that they would share, and their values that are no IDs.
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
 * The members that give a domain its IDs: those with their own ID, and one for each ancestor outside the domain whose ID it inherits.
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
