// The table of the hosts in a tenant or a site: the claims in all of its pools.

/** @import {Host, Reading} from "../state/hosts.js" */
/** @import {Params} from "../state/route.js" */
/** @import {Pool} from "../types.js" */
/** @import {Column} from "../widgets/chosen-columns.js" */
/** @import {Snapshot} from "./claim-rows.js" */

import { poolOption } from "../forms/fields.js";
import { h, patch } from "../lib/dom.js";
import { pairs } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { isSite } from "../lib/pool-defaults.js";
import { sequence } from "../lib/tasks.js";
import { claimNoun } from "../lib/vocabulary.js";
import { HOST_LABELS, readHosts, vlanOfHost } from "../state/hosts.js";
import { descendants, pools, poolsAt } from "../state/pools.js";
import { currentRoute } from "../state/route.js";
import { hasRole } from "../state/session.js";
import { NOTE, textColumn } from "../widgets/chosen-columns.js";
import { blockLink, button, poolLink } from "../widgets/parts.js";
import { progress } from "../widgets/progress.js";
import { sortedTable } from "../widgets/sorted-table.js";
import { claimActions } from "./claim-actions.js";
import { snapshotOf } from "./claim-rows.js";
import { hostsSheet } from "./exports.js";
import { siteScope } from "./site-scope.js";

/**
 * The list of hosts is updated live only if reading it took at most this many requests. A longer list is read again on demand.
 */
const LIVE_REQUESTS_MAX = 5;

/** @type {Column<Host>[]} */
const COLUMNS = [
  {
    id: "address",
    heading: "Address",
    cell({ status, purpose }) {
      const noun = claimNoun(status.allocatedCIDR, purpose);
      return [blockLink(status.pool, status.allocatedCIDR), noun !== "host" && h("small", {}, noun)];
    },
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
  { ...textColumn("vrf", "VRF", spaceOf), isNeededBy: (host) => (spaceOf(host) ?? "default") !== "default" },
  textColumn("vlan", "VLAN", vlanOfHost),
  textColumn("owner", "Owner", (host) => host.owner, "word"),
  NOTE,
];

/** @type {WeakMap<Host, Snapshot>} Caches each host's snapshot, because the selection compares snapshots by identity. */
const snapshots = new WeakMap();

/**
 * @param {string} tenant
 * @param {Pool} [site]
 */
export function hostsTable(tenant, site) {
  const scope = siteScope(tenant, site);
  const staleness = h("div", { class: "stale" });
  const loading = h("div");
  const begin = sequence();
  /** @type {{key: string, revision: number, reading: Promise<Reading>} | undefined} */
  let cached;
  let shown = { key: "", requests: 0 };

  /**
   * Returns the hosts in and below the pools `tops`, or in the whole tenant. The result is cached, so sorting and filtering do
   * not read the hosts again.
   * @param {Pool[] | undefined} tops
   * @returns {Promise<Reading>}
   */
  async function read(tops) {
    const key = tops?.map(({ name }) => name).join() ?? "*";
    if (cached?.key !== key) cached = { key, revision: pools.revision, reading: readWithProgress(tops, key) };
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

  /**
   * Reads the hosts and shows the progress, except for a live update of the hosts that are on screen.
   * @param {Pool[] | undefined} tops
   * @param {string} key
   */
  async function readWithProgress(tops, key) {
    const isLatest = begin();
    const members = tops?.flatMap((pool) => [pool, ...descendants(pool.name)]) ?? descendants();
    const total = members.reduce((sum, { status }) => sum + status.claims.allocated, 0);
    const isShown = shown.key === key && shown.requests <= LIVE_REQUESTS_MAX;
    patch(staleness);
    try {
      const reading = await readHosts(
        tenant,
        tops,
        (done) => isLatest() && !isShown && patch(loading, progress("hosts", done, total)),
      );
      shown = { key, requests: reading.requests };
      return reading;
    } finally {
      if (isLatest()) patch(loading);
    }
  }

  function reload() {
    cached = undefined;
    return table.update(currentRoute().params);
  }

  /** @param {Params} params */
  function subnets({ site: name, vrf }) {
    const within = name ?? site?.name;
    const all = within ? poolsAt(within).flatMap((pool) => [pool, ...descendants(pool.name)]) : descendants();
    const offered = all.filter((pool) => !isSite(pool) && (!vrf || pool.status.space === vrf));
    return [["", "All subnets"], ...offered.map(poolOption)];
  }

  const table = sortedTable({
    tenant,
    label: "Hosts",
    placeholder: "name, IP, MAC or label=value",
    filters: [...scope.filters, { name: "subnet", label: "Subnet", options: subnets }],
    toolbar: h("div", {}, loading, staleness),
    columns: COLUMNS,
    coveredLabels: HOST_LABELS,
    order: "address",
    async select(params) {
      const { hosts, missing } = await read(scope.resolve(params).tops);
      return { rows: hosts, missing };
    },
    searchable,
    selection: {
      noun: "host",
      verbs: "edit, move or release",
      entry: (host) => (hasRole("user", tenant, host.status.pool) ? entry(host) : undefined),
      rule: "your role does not cover them.",
      actions: (selected) =>
        claimActions(tenant, {
          ...selected,
          onSettled(jobs) {
            // Drop the cache, so that even a list that is too long for live updates shows the user's own changes.
            cached = undefined;
            selected.onSettled(jobs);
          },
        }),
    },
    exports: {
      "Hosts (CSV)": async (rows, params) => [scope.file(params, "hosts"), hostsSheet(rows)],
    },
  });
  return table;
}

/** @param {Host} host */
function entry(host) {
  if (!snapshots.has(host)) snapshots.set(host, snapshotOf(host));
  return { name: host.name, generation: host.status.generation, snapshot: snapshots.get(host) };
}

/** @param {Host} host */
function searchable({ name, dnsName, mac, owner, description, poolName, others, block, status }) {
  const texts = [name, dnsName, owner, description, poolName, status.allocatedCIDR, ...pairs(others)];
  return { blocks: [block], texts, mac, vlan: vlanOfHost({ poolName, status }) };
}

/** @param {Host} host */
function spaceOf({ poolName }) {
  return pools.byName.get(poolName)?.status.space;
}
