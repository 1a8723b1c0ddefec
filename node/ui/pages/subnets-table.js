// The table of the subnets in a tenant or a site, with a row for each pool.

/** @import {Target} from "../forms/bulk.js" */
/** @import {Pool} from "../types.js" */
/** @import {Column} from "../widgets/chosen-columns.js" */

import { editPools, movePools } from "../forms/bulk-pools.js";
import { h } from "../lib/dom.js";
import { count, pairs, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { isSite } from "../lib/pool-defaults.js";
import { readHosts } from "../state/hosts.js";
import { isNearlyFull, parentOf, siteOf } from "../state/pools.js";
import { href } from "../state/route.js";
import { hasRole } from "../state/session.js";
import { NOTE, textColumn } from "../widgets/chosen-columns.js";
import { badge, button, meter, poolLink } from "../widgets/parts.js";
import { refusal, sortedTable } from "../widgets/sorted-table.js";
import { gateways, siteSheet, subnetsSheet, usage } from "./exports.js";
import { siteScope } from "./site-scope.js";

/** @type {Column<Pool>[]} */
const COLUMNS = [
  { id: "name", heading: "Name", cell: nameCell, key: (pool) => pool.name },
  { id: "cidr", heading: "Network", ...addresses((pool) => pool.status.allocatedCIDRs) },
  textColumn("site", "Site", siteOf, "word"),
  { ...textColumn("vrf", "VRF", ({ status }) => status.space), isNeededBy: ({ status }) => status.space !== "default" },
  { id: "vlan", heading: "VLAN", cell: vlanCell, key: ({ status }) => status.vlan },
  { ...textColumn("domain", "VLAN domain", ({ status }) => status.vlanDomain), isNeededBy: () => false },
  { id: "gateway", heading: "Gateway", ...addresses(gateways) },
  { id: "dhcp", heading: "DHCP range", ...addresses((pool) => pool.dhcpRanges ?? []) },
  { id: "used", heading: "Used", cell: usedCell, key: (pool) => usage(pool).used, isAmount: true },
  { id: "free", heading: "Free", cell: (pool) => count(usage(pool).free), key: (pool) => usage(pool).free, isAmount: true },
  { id: "full", heading: "Full", cell: (pool) => meter(pool, usage(pool)), key: shortage, isAmount: true },
  NOTE,
];

const SHOWN = [
  ["", "Sites and subnets"],
  ["subnets", "Subnets only"],
  ["full", "Nearly full"],
];

/** @type {WeakMap<Pool, Target>} Caches each pool's snapshot, because the selection compares snapshots by identity. */
const snapshots = new WeakMap();

/**
 * @param {string} tenant
 * @param {Pool} [site]
 */
export function subnetsTable(tenant, site) {
  const scope = siteScope(tenant, site);
  return sortedTable({
    tenant,
    label: "Subnets",
    placeholder: "name, IP, VLAN or label=value",
    filters: [...scope.filters, { name: "show", label: "Show", options: SHOWN }],
    columns: COLUMNS,
    coveredLabels: ["vlan"],
    order: "cidr",
    async select({ show, ...params }) {
      const { members, missing } = scope.resolve(params);
      return {
        rows: members.filter((pool) => (show === "full" ? isNearlyFull(pool) : show !== "subnets" || !isSite(pool))),
        missing,
      };
    },
    searchable,
    selection: {
      noun: "subnet",
      verbs: "edit or move",
      entry: (pool) => (hasRole("operator", tenant, pool.name) ? entry(pool) : undefined),
      rule: "your role does not cover them.",
      actions: (selected) => [
        button("Edit…", () => editPools(tenant, selected), "primary"),
        button("Move…", () => movePools(tenant, selected)),
      ],
    },
    exports: {
      "Subnets (CSV)": async (rows, params) => [scope.file(params, "subnets"), subnetsSheet(rows)],
      async "Subnets with their hosts (CSV)"(rows, params) {
        const { hosts, missing } = await readHosts(tenant, scope.resolve(params).tops);
        if (missing) throw refusal(missing);
        return [scope.file(params, "subnets-and-hosts"), await siteSheet(tenant, rows, hosts)];
      },
    },
  });
}

/** @param {Pool} pool */
function entry(pool) {
  const { name, description, labels } = pool;
  const { allocatedCIDRs, space, revision } = pool.status;
  const place = { cidr: allocatedCIDRs[0] ?? "", poolName: parentOf(pool)?.name, space };
  if (!snapshots.has(pool)) snapshots.set(pool, { name, description, labels, ...place, generation: 0, revision });
  return { name, generation: 0, snapshot: snapshots.get(pool) };
}

/** @param {Pool} pool */
function searchable(pool) {
  const { allocatedCIDRs, space, vlan, vlanDomain } = pool.status;
  const labels = pairs(pool.labels).filter((pair) => !pair.startsWith("vlan="));
  const names = [pool.name, parentOf(pool)?.name, space === "default" ? "" : space, vlanDomain];
  const texts = [...names, pool.description, ...allocatedCIDRs, ...gateways(pool), ...labels];
  return { blocks: allocatedCIDRs.map(ip.prefix), texts, vlan };
}

/** @param {Pool} pool */
function nameCell(pool) {
  return h("strong", { class: isSite(pool) ? "word site" : "word" }, poolLink(pool.name));
}

/** @param {Pool} pool */
function vlanCell({ status: { vlan, vlanInherited, invalidVlan } }) {
  return [
    vlan,
    vlanInherited && h("small", {}, "inherited"),
    invalidVlan && h("span", { title: `"${invalidVlan}" is not a VLAN ID` }, badge("Not valid", "warning")),
  ];
}

/** @param {Pool} pool */
function usedCell(pool) {
  const { used, inSubnets, inDhcp, isDivided } = usage(pool);
  const hosts = href({ page: "hosts", params: { subnet: pool.name } });
  return [
    used > 0n && !isSite(pool) ? h("a", { href: hosts, title: `Hosts in ${pool.name}` }, count(used)) : count(used),
    isDivided && h("small", {}, "in subnets"),
    inSubnets > 0n && h("small", {}, `+ ${plural(pool.status.children, "subnet")}`),
    inDhcp > 0n && h("small", {}, `+ ${count(inDhcp)} DHCP`),
  ];
}

/**
 * Returns the sort key of the column Full. A site that is only divided into subnets is not short of addresses, so it has no key
 * and sorts after the subnets.
 * @param {Pool} pool
 */
function shortage(pool) {
  const { share, isDivided } = usage(pool);
  return isDivided ? undefined : share;
}

/**
 * A column with addresses, CIDRs or ranges, one per line. A range may wrap at its hyphen.
 * @param {(pool: Pool) => string[]} texts
 * @returns {Pick<Column<Pool>, "cell" | "key" | "isNeededBy">}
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
    isNeededBy: (pool) => texts(pool).length > 0,
    key(pool) {
      const first = ip.parse(texts(pool)[0]?.split("-")[0] ?? "");
      return first && ip.rank(first);
    },
  };
}
