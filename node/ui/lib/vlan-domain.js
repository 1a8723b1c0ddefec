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
  const duplicates = [...Map.groupBy(members.filter(ownVlan), ({ status }) => status.vlan ?? 0)]
    .map(([id, pools]) => ({ id, pools: pools.map(({ name }) => name) }))
    .filter(({ pools }) => pools.length > 1 && pools.some((name) => names.has(name)))
    .sort((one, other) => one.id - other.id);
  return { heirs, duplicates, invalid: joining.filter(({ status }) => status.invalidVlan !== undefined) };
}
