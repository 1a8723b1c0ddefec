// The buttons for the addresses that a pool reserves: its gateway, its DHCP ranges and its exclusions.

/** @import {PoolRange, Range} from "../lib/range.js" */
/** @import {Allocation, Pool} from "../types.js" */

import { addHost, canAddHost, hostSubnets, KINDS } from "../forms/add-host.js";
import { addRange, canEditPool, changeRange, freeFormer, removeRange } from "../forms/range.js";
import { isInRange } from "../forms/take-out.js";
import * as ip from "../lib/ip.js";
import { button } from "./parts.js";

/**
 * The buttons that add a host or a range to a pool.
 * @param {string} tenant
 * @param {Pool} pool
 */
export function addButtons(tenant, pool) {
  // Offer "Add a host" here only if the page's head lacks it. The head has it if the pool is a subnet or contains
  // subnets.
  const needsButton = canAddHost(tenant, pool) && hostSubnets(tenant, pool).length === 0;
  return [needsButton && button("Add a host", () => addHost(tenant, pool)), ...newRangeButtons(tenant, pool)];
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {Range} [selected]
 */
export function newRangeButtons(tenant, pool, selected) {
  if (!canEditPool(tenant, pool)) return [];
  const isLeasable = selected
    ? selected.first < selected.last && hostSubnets(tenant, pool)[0]?.name === pool.name
    : pool.status.children === 0;
  const [lease, exclude] = selected ? ["Make it a DHCP range…", "Exclude…"] : ["Add a DHCP range", "Exclude"];
  return [
    isLeasable && canAddHost(tenant, pool) && button(lease, () => addRange(tenant, pool, "dhcpRanges", selected)),
    button(exclude, () => addRange(tenant, pool, "exclude", selected)),
  ];
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {PoolRange} [entry]
 */
export function rangeButtons(tenant, pool, entry) {
  if (!entry || !canEditPool(tenant, pool)) return [];
  const { list } = entry;
  if (list === "former") return [button("Free now…", () => freeFormer(tenant, pool, entry), "danger")];
  return [
    button("Change…", () => changeRange(tenant, pool, list, entry)),
    button("Remove…", () => removeRange(tenant, pool, list, entry), "danger"),
  ];
}

/**
 * The button that records the router or another host at a reserved address.
 * @param {string} tenant
 * @param {Pool} pool
 * @param {Allocation} allocation
 * @param {string} cidr The part of the allocation that is selected.
 */
export function reservedHostButton(tenant, pool, allocation, cidr) {
  const [kind, address] = [KINDS[allocation.reservedAs ?? ""], ip.short(cidr)];
  if (!(kind || isInRange(allocation, pool)) || address === cidr || !canEditPool(tenant, pool) || !canAddHost(tenant, pool))
    return undefined;
  return button(kind === "router" ? "Record the router…" : `Add a host at ${address}…`, () =>
    addHost(tenant, pool, address, kind),
  );
}
