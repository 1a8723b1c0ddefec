// The CSV exports of subnets and hosts. sheet/export-format.js defines their columns.

/** @import {Claim, Pool} from "../types.js" */
/** @import {ExportedFile} from "../widgets/export-menu.js" */

import { record } from "../lib/csv.js";
import { count, percent } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { usageOf } from "../lib/usage.js";
import { claimValues, FIELDS, headingOf, poolValues, writeCell } from "../sheet/export-format.js";
import { ApiError, list, tenantPath } from "../state/api.js";
import { vlanOfHost } from "../state/hosts.js";
import { ancestors, parentOf, pools, siteOf } from "../state/pools.js";

const RELEASED_MAX = 50_000;
/** The columns that an exported table has even if they are empty. The label columns follow, and then the other fields in use. */
const MAIN_COLUMNS = {
  pool: "cidrs name parent space vlan vlanDomain vlanRanges gateway dhcpRanges exclude used free full owner description",
  claim: "cidr name label:dns-name label:mac pool site space vlan purpose owner description",
};
/** The fields with users' text, which a spreadsheet must not turn into a number or a date. */
const TEXT_FIELD = /^label:(?!mac$)|^(name|parent|pool|space|owner|description|vlanDomain|vlanRanges)$/;

/**
 * Returns the CSV table of `subnets`. It includes the sites around them, which an import into another tenant needs.
 * @param {Pool[]} subnets
 * @returns {ExportedFile}
 */
export function subnetsSheet(subnets) {
  const matching = new Set(subnets.map(({ name }) => name));
  const all = subnets.flatMap((pool) => [...ancestors(pool).filter(({ name }) => !matching.has(name)), pool]);
  const rows = [...new Map(all.map((pool) => [pool.name, pool])).values()];
  return table(
    "pool",
    rows.map((pool) => {
      const { used, free, share, inDhcp } = usage(pool);
      const full = !share && inDhcp > 0n ? "DHCP" : share === undefined ? undefined : percent(share);
      return { ...poolValues(pool, parentOf(pool)), used, free, full };
    }),
  );
}

/**
 * @param {Claim[]} hosts
 * @returns {ExportedFile}
 */
export function hostsSheet(hosts) {
  return table(
    "claim",
    hosts.map((host) => {
      const pool = typeof host.status.pool === "string" ? pools.byName.get(host.status.pool) : undefined;
      const vlan = vlanOfHost({ poolName: pool?.name ?? "", status: host.status });
      return { ...claimValues(host, pool), site: pool && siteOf(pool), space: pool?.status.space, vlan };
    }),
  );
}

/**
 * Returns a CSV file with the table of `subnets`, and below it the table of their claims. Released claims are included, last,
 * because their addresses are not free yet.
 * @param {string} tenant
 * @param {Pool[]} subnets
 * @param {Claim[]} hosts Hosts that are not in `subnets` are left out.
 * @returns {Promise<ExportedFile>}
 */
export async function siteSheet(tenant, subnets, hosts) {
  const released = await list(tenantPath(tenant, "claims"), { phase: "Released" }, RELEASED_MAX);
  if (released.nextPageToken) {
    const detail = `The tenant has more than ${count(RELEASED_MAX)} released addresses. Use ipamctl export.`;
    throw new ApiError({ status: 400, code: "too_large", detail });
  }
  const claims = [hosts, released.items].flatMap((/** @type {Claim[]} */ some) => {
    const blocks = some.map((claim) => ({ claim, block: ip.prefix(claim.status.allocatedCIDR) }));
    const sorted = blocks.sort((one, other) => ip.compare(one.block, other.block)).map(({ claim }) => claim);
    const byPool = Map.groupBy(sorted, ({ status }) => status.pool);
    return subnets.flatMap(({ name }) => byPool.get(name) ?? []);
  });
  const [upper, lower] = [subnetsSheet(subnets), hostsSheet(claims)];
  return lower.rows > 0 ? { records: [...upper.records, record([]), ...lower.records], rows: upper.rows + lower.rows } : upper;
}

/** @param {Pool} pool */
export function gateways({ status }) {
  return [...new Set(status.cidrs.flatMap(({ gateway }) => gateway ?? []))];
}

/** @param {Pool} pool */
export function usage(pool) {
  return usageOf(pool, pools.children.get(pool.name));
}

/** @type {(kind: keyof typeof FIELDS, rows: Record<string, unknown>[]) => ExportedFile} */
function table(kind, rows) {
  const used = new Set(rows.flatMap((row) => Object.keys(row).filter((field) => row[field] !== undefined)));
  const labels = [...used].filter((field) => field.startsWith("label:")).sort();
  const settings = Object.keys(FIELDS[kind]).filter((field) => used.has(field));
  const fields = [...new Set([...MAIN_COLUMNS[kind].split(" "), ...labels, ...settings])];
  const isText = fields.map((field) => TEXT_FIELD.test(field));
  const records = rows.map((row) =>
    record(
      fields.map((field) => writeCell(row[field])),
      isText,
    ),
  );
  return { records: [record(fields.map(headingOf)), ...records], rows: rows.length };
}
