// Reads the hosts of a tenant or a site: the claims in all of its pools.

/** @import {Prefix} from "../lib/ip.js" */
/** @import {Claim, Page, Pool} from "../types.js" */

import { count } from "../lib/format.js";
import { splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { get, tenantPath, withRestarts } from "./api.js";
import { pools } from "./pools.js";

/** @typedef {Claim & ReturnType<typeof splitLabels> & {block: Prefix, poolName: string}} Host */
/**
 * @typedef {{hosts: Host[], requests: number, missing?: string}} Reading The result of `readHosts`. `missing` says why the list
 *   is incomplete.
 */

/** The labels that have fixed columns in the table of hosts. */
export const HOST_LABELS = ["dns-name", "mac"];
const HOSTS_MAX = 50_000;
const TOO_MANY = `Only ${count(HOSTS_MAX)} hosts are read. Choose a smaller site, or use ipamctl export.`;

/**
 * Reads the claims inside some pools, or all of the tenant.
 * @param {string} tenant
 * @param {Pool[] | undefined} tops
 * @param {(count: number) => void} [onProgress] Gets the number of hosts read so far, before each request.
 * @returns {Promise<Reading>}
 */
export function readHosts(tenant, tops, onProgress) {
  return withRestarts(() => readHostPages(tenant, tops, onProgress));
}

/** @type {typeof readHosts} */
async function readHostPages(tenant, tops, onProgress) {
  const queries = tops?.flatMap(({ status }) => status.allocatedCIDRs.map((within) => ({ within, space: status.space }))) ?? [{}];
  /** @type {Host[]} */
  const hosts = [];
  let requests = 0;
  for (const query of queries) {
    let pageToken;
    do {
      if (hosts.length >= HOSTS_MAX) return { hosts, requests, missing: TOO_MANY };
      onProgress?.(hosts.length);
      /** @type {Page<Claim>} */
      const page = await get(tenantPath(tenant, "claims"), { ...query, pageToken, limit: 1000 });
      // When reading a site, drop the claims in other tenants' shared pools, which may have the same addresses as the
      // site.
      hosts.push(...page.items.filter(({ status }) => !tops || typeof status.pool === "string").map(toHost));
      pageToken = page.nextPageToken;
      requests++;
    } while (pageToken);
  }
  return { hosts, requests };
}

/**
 * @param {Claim} claim
 * @returns {Host}
 */
function toHost(claim) {
  const { pool, allocatedCIDR } = claim.status;
  const poolName = typeof pool === "string" ? pool : `${pool.tenant}/${pool.name}`;
  return { ...claim, ...splitLabels(claim.labels), block: ip.prefix(allocatedCIDR), poolName };
}

/**
 * Returns a host's VLAN from its pool, because no event updates a host when its subnet's VLAN changes. The host's own status is
 * used only if the pool is another tenant's.
 * @param {Pick<Host, "poolName" | "status">} host
 */
export function vlanOfHost({ poolName, status }) {
  return (pools.byName.get(poolName)?.status ?? status).vlan;
}
