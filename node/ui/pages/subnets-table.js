// The table of the subnets in a tenant or a site, with a row for each pool.

/** @import {Params} from "../state/route.js" */
/** @import {Pool} from "../types.js" */
/** @import {Column} from "../widgets/sorted-table.js" */

import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { matcher } from "../lib/match.js";
import { fullness, isNearlyFull, isOnlyDivided, vlanOf } from "../state/pools.js";
import { freeSubnets, meter, poolLink } from "../widgets/parts.js";
import { sortedTable } from "../widgets/sorted-table.js";
import { siteScope } from "./site-scope.js";
import { subnetColumns } from "./subnets-csv.js";

/** @type {Column<Pool>[]} */
const COLUMNS = [
  { id: "name", heading: "Name", cell: nameCell, key: (pool) => pool.name },
  { id: "cidr", heading: "CIDR", ...addresses((pool) => pool.status.allocatedCIDRs) },
  { id: "vlan", heading: "VLAN", cell: vlanOf, key: vlanOf },
  { id: "gateway", heading: "Gateway", ...addresses(gateways) },
  { id: "dhcp", heading: "DHCP range", ...addresses((pool) => pool.dhcpRanges ?? []) },
  { id: "used", heading: "Used", cell: (pool) => count(used(pool)), key: used, isAmount: true },
  { id: "free", heading: "Free", cell: (pool) => count(free(pool)), key: free, isAmount: true },
  { id: "full", heading: "Full", cell: meter, key: fullness, isAmount: true },
  { id: "note", heading: "Note", cell: (pool) => pool.description, key: (pool) => pool.description || undefined },
];

/**
 * @param {string} tenant
 * @param {Pool} [site]
 * @param {string[]} [sites] The choices, if no site is given.
 */
export function subnetsTable(tenant, site, sites) {
  const scope = siteScope(tenant, site, sites);
  const { element, update } = sortedTable({
    label: "Subnets",
    file: (params) => scope.file(params, "subnets"),
    empty: "There are no subnets yet",
    filters: [
      { name: "text", label: "Filter", placeholder: "name, IP or VLAN" },
      ...scope.filters,
      {
        name: "show",
        label: "Show",
        options: [
          ["", "All subnets"],
          ["full", "Nearly full"],
          ["sites", "Subnets and sites"],
        ],
      },
    ],
    columns: COLUMNS,
    order: "cidr",
    async select(params) {
      const { members, missing } = scope.resolve(params);
      return { rows: members.filter(selector(params)), missing };
    },
    // An unfiltered file has the sites too, so that an import rebuilds the plan.
    downloaded: (params) => (params.text || params.show ? params : { ...params, show: "sites" }),
    csv: (params) => subnetColumns(scope.resolve(params).members.filter(selector(params)), { used, free }),
  });
  return { element, update };
}

/**
 * @param {Params} params
 * @returns {(pool: Pool) => boolean}
 */
function selector({ text, show }) {
  const matches = matcher(text ?? "");
  return (pool) => {
    if (show === "full" ? !isNearlyFull(pool) : show !== "sites" && isOnlyDivided(pool)) return false;
    const { allocatedCIDRs, space } = pool.status;
    const texts = [pool.name, pool.description, space === "default" ? "" : space, ...allocatedCIDRs, ...gateways(pool)];
    return !text || matches({ blocks: allocatedCIDRs.map(ip.prefix), texts, vlan: vlanOf(pool) });
  };
}

/** @param {Pool} pool */
function nameCell({ name, status: { space } }) {
  return [h("strong", { class: "word" }, poolLink(name)), space !== "default" && h("small", {}, `Space ${space}`)];
}

/**
 * A column with addresses, CIDRs or ranges, one per line. A range may wrap at its hyphen.
 * @param {(pool: Pool) => string[]} texts
 * @returns {Pick<Column<Pool>, "cell" | "key">}
 */
function addresses(texts) {
  return {
    cell: (pool) =>
      texts(pool).map((text) =>
        h(
          "div",
          { class: "address" },
          text.split(/(?<=-)/).map((part) => h("span", {}, part)),
        ),
      ),
    key(pool) {
      const first = ip.parse(texts(pool)[0]?.split("-")[0] ?? "");
      return first && ip.rank(first);
    },
  };
}

/** @param {Pool} pool */
function gateways({ status }) {
  return [...new Set(status.cidrs.flatMap(({ gateway }) => gateway ?? []))];
}

/**
 * The addresses in claims, grace periods and child pools.
 * @param {Pool} pool
 */
function used({ status: { capacity } }) {
  return BigInt(capacity.allocated) + BigInt(capacity.released);
}

/**
 * The free addresses, without those that no host is given, such as the broadcast address.
 * @param {Pool} pool
 */
function free(pool) {
  const { blocks, capacity } = pool.status;
  return BigInt(blocks && !freeSubnets(pool) ? blocks.available : capacity.available);
}
