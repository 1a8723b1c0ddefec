// The exports that people read: the console's headings, one plain value per cell, and a column for each label.

/** @import {Host} from "../state/hosts.js" */
/** @import {Pool} from "../types.js" */

import { percent } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { labelKeys, withLabelColumns } from "../lib/labels.js";
import { isSite } from "../lib/pool-defaults.js";
import { usageOf } from "../lib/usage.js";
import { HOST_LABELS, vlanOfHost } from "../state/hosts.js";
import { pools, siteOf } from "../state/pools.js";
import { records } from "../widgets/export-menu.js";

/** @type {Record<string, (pool: Pool) => string | number | undefined>} */
const SUBNET = {
  Subnet: ({ status }) => status.allocatedCIDRs.join(", "),
  Name: (pool) => pool.name,
  Holds: (pool) => (isSite(pool) ? "subnets" : "hosts"),
  Site: siteOf,
  VRF: ({ status }) => status.space,
  VLAN: ({ status }) => status.vlan,
  "VLAN domain": ({ status }) => status.vlanDomain,
  "VLAN ranges": ({ status }) => status.vlanRanges?.join(", "),
  Gateway: (pool) => gateways(pool).join(", "),
  "Name servers": ({ status }) => status.dns?.nameservers?.join(", "),
  "DHCP range": (pool) => pool.dhcpRanges?.join(", "),
  Used: (pool) => String(usage(pool).used),
  Free: (pool) => String(usage(pool).free),
  Full(pool) {
    const { share, inDhcp } = usage(pool);
    return !share && inDhcp > 0n ? "DHCP" : share === undefined ? undefined : percent(share);
  },
  Owner: (pool) => pool.owner,
  Note: (pool) => pool.description,
};

/** @type {Record<string, (host: Host) => string | number | undefined>} */
const HOST = {
  Address: ({ status }) => ip.short(status.allocatedCIDR),
  Name: (host) => host.name,
  "DNS name": (host) => host.dnsName,
  "MAC address": (host) => host.mac,
  Subnet: ({ status }) => status.subnet,
  "Subnet name": (host) => host.poolName,
  Site(host) {
    const pool = pools.byName.get(host.poolName);
    return pool && siteOf(pool);
  },
  VRF: (host) => pools.byName.get(host.poolName)?.status.space,
  VLAN: vlanOfHost,
  Owner: (host) => host.owner,
  Note: (host) => host.description,
};

/** @param {Pool[]} rows */
export function subnetsSheet(rows) {
  return records(withLabelColumns(SUBNET, labelKeys(rows, ["vlan"])), rows);
}

/** @param {Host[]} rows */
export function hostsSheet(rows) {
  return records(withLabelColumns(HOST, labelKeys(rows, HOST_LABELS)), rows);
}

/**
 * One table in which each subnet is followed by its hosts.
 * @param {Pool[]} subnets
 * @param {Host[]} hosts Those of other subnets are left out.
 */
export function siteSheet(subnets, hosts) {
  const byPool = Map.groupBy(
    hosts.toSorted((one, other) => ip.compare(one.block, other.block)),
    (host) => host.poolName,
  );
  const rows = subnets.flatMap((pool) => [pool, ...(byPool.get(pool.name) ?? [])]);
  const headings = new Set(["Subnet", "Address", "Name", "DNS name", "MAC address", ...Object.keys(SUBNET)]);
  /** @type {(heading: string) => (row: Pool | Host) => string | number | undefined} */
  const cell = (heading) => (row) => ("poolName" in row ? HOST[heading]?.(row) : SUBNET[heading]?.(row));
  const columns = Object.fromEntries([...headings].map((heading) => [heading, cell(heading)]));
  const keys = [
    ...labelKeys(subnets, ["vlan"]),
    ...labelKeys(
      rows.filter((row) => "poolName" in row),
      HOST_LABELS,
    ),
  ];
  return records(withLabelColumns(columns, keys), rows);
}

/** @param {Pool} pool */
export function gateways({ status }) {
  return [...new Set(status.cidrs.flatMap(({ gateway }) => gateway ?? []))];
}

/** @param {Pool} pool */
export function usage(pool) {
  return usageOf(pool, pools.children.get(pool.name));
}
