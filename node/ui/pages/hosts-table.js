// The table of the hosts in a tenant or a site: the claims in all of its pools.

/** @import {Prefix} from "../lib/ip.js" */
/** @import {Claim, Page, Pool} from "../types.js" */
/** @import {Column} from "../widgets/sorted-table.js" */

import { h, patch } from "../lib/dom.js";
import { count, pairs } from "../lib/format.js";
import { splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { matcher } from "../lib/match.js";
import { get, tenantPath } from "../state/api.js";
import { pools, vlanOf } from "../state/pools.js";
import { currentRoute } from "../state/route.js";
import { blockLink, button, poolLink } from "../widgets/parts.js";
import { sortedTable } from "../widgets/sorted-table.js";
import { siteScope } from "./site-scope.js";

/** @typedef {Claim & ReturnType<typeof splitLabels> & {block: Prefix, poolName: string}} Host */
/** @typedef {{hosts: Host[], requests: number, isComplete: boolean}} Reading */

const HOSTS_MAX = 50_000;
/** A list that took more requests is read again only on demand. */
const LIVE_REQUESTS_MAX = 5;

/** @type {Column<Host>[]} */
const COLUMNS = [
  {
    id: "address",
    heading: "Address",
    cell: ({ status }) => blockLink(status.pool, status.allocatedCIDR),
    key: (host) => ip.rank(host.block),
  },
  textColumn("name", "Name", (host) => host.name, "word"),
  textColumn("dns", "DNS name", (host) => host.dnsName, "word"),
  textColumn("mac", "MAC address", (host) => host.mac, "address"),
  {
    id: "subnet",
    heading: "Subnet",
    cell: (host) => h("span", { class: "word" }, poolLink(host.status.pool)),
    key: (host) => host.poolName,
  },
  textColumn("vlan", "VLAN", vlanOfHost),
  textColumn("owner", "Owner", (host) => host.owner, "word"),
  textColumn("note", "Note", (host) => host.description),
];

/**
 * @param {string} tenant
 * @param {Pool} [site]
 * @param {string[]} [sites] The choices, if no site is given.
 */
export function hostsTable(tenant, site, sites) {
  const scope = siteScope(tenant, site, sites);
  const staleness = h("div", { class: "contents" });
  /** @type {{key: string, revision: number, reading: Promise<Reading>} | undefined} */
  let cached;

  /**
   * The hosts in some pools. Sorting and filtering do not read them again.
   * @param {Pool[] | undefined} tops
   * @returns {Promise<Reading>}
   */
  async function read(tops) {
    const key = tops?.map(({ name }) => name).join() ?? "";
    if (cached?.key !== key) cached = { key, revision: pools.revision, reading: readHosts(tenant, tops) };
    const entry = cached;
    const wanted = pools.revision;
    const reading = await entry.reading.catch((error) => {
      if (cached === entry) cached = undefined;
      throw error;
    });
    if (cached !== entry) return cached?.key === key ? read(tops) : reading;
    if (entry.revision < wanted && reading.requests <= LIVE_REQUESTS_MAX) {
      cached = undefined;
      return read(tops);
    }
    patch(staleness, entry.revision < wanted && button("Show latest changes", reload));
    return reading;
  }

  function reload() {
    cached = undefined;
    return update(currentRoute().params);
  }

  const { element, update } = sortedTable({
    label: "Hosts",
    file: (params) => scope.file(params, "hosts"),
    empty: "There are no hosts yet",
    filters: [{ name: "text", label: "Filter", placeholder: "name, IP or MAC" }, ...scope.filters],
    menu: staleness,
    columns: COLUMNS,
    order: "address",
    async select(params) {
      const { hosts, isComplete } = await read(scope.resolve(params).tops);
      const matches = matcher(params.text ?? "");
      return {
        rows: params.text ? hosts.filter((host) => matches(searchable(host))) : hosts,
        missing: isComplete
          ? undefined
          : `Only ${count(HOSTS_MAX)} hosts are read. Choose a smaller site, or use ipamctl export.`,
      };
    },
    // `ipamctl import` reads this as ipamd's own format, and takes the DNS name and the MAC address from `labels`.
    csv: () => ({
      cidr: (host) => host.status.allocatedCIDR,
      name: (host) => host.name,
      "dns-name": (host) => host.dnsName,
      mac: (host) => host.mac,
      pool: (host) => host.poolName,
      vlan: vlanOfHost,
      owner: (host) => host.owner,
      description: (host) => host.description,
      labels: ({ labels = {} }) => (Object.keys(labels).length > 0 ? JSON.stringify(labels) : undefined),
      purpose: (host) => host.purpose,
      isRouter: (host) => (host.router ? "true" : undefined),
      inDhcpRange: (host) => (host.inDhcpRange ? "true" : undefined),
    }),
  });
  return { element, update };
}

/**
 * Reads the claims inside some pools, or all of the tenant.
 * @param {string} tenant
 * @param {Pool[] | undefined} tops
 * @returns {Promise<Reading>}
 */
async function readHosts(tenant, tops) {
  const queries = tops?.flatMap(({ status }) => status.allocatedCIDRs.map((within) => ({ within, space: status.space }))) ?? [{}];
  /** @type {Host[]} */
  const hosts = [];
  let requests = 0;
  for (const query of queries) {
    let pageToken;
    do {
      if (hosts.length >= HOSTS_MAX) return { hosts, requests, isComplete: false };
      /** @type {Page<Claim>} */
      const page = await get(tenantPath(tenant, "claims"), { ...query, pageToken, limit: 1000 });
      // A pool that another tenant shares may have the same addresses as a site.
      hosts.push(...page.items.filter(({ status }) => !tops || typeof status.pool === "string").map(toHost));
      pageToken = page.nextPageToken;
      requests++;
    } while (pageToken);
  }
  return { hosts, requests, isComplete: true };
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

/** @param {Host} host */
function searchable(host) {
  const { name, dnsName, mac, owner, description, poolName, others, block, status } = host;
  const texts = [name, dnsName, owner, description, poolName, status.allocatedCIDR, ...pairs(others)];
  return { blocks: [block], texts, mac, vlan: vlanOfHost(host) };
}

/** @param {Host} host */
function vlanOfHost({ poolName }) {
  const pool = pools.byName.get(poolName);
  return pool && vlanOf(pool);
}

/**
 * @param {string} id
 * @param {string} heading
 * @param {(host: Host) => string | undefined} text
 * @param {string} [style]
 * @returns {Column<Host>}
 */
function textColumn(id, heading, text, style) {
  return {
    id,
    heading,
    cell: (host) => text(host) && h("span", { class: style }, text(host)),
    key: (host) => text(host) || undefined,
  };
}
