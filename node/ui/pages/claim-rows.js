// Reads the rows of a pool's Addresses tab. The rows are allocations rather than claims, because allocations are
// indexed by pool and come in address order. Notes and labels are added from the claims.

/** @import {PoolRange} from "../lib/range.js" */
/** @import {Params} from "../state/route.js" */
/** @import {Allocation, Claim, Labels} from "../types.js" */
/** @import {Rows} from "../widgets/paged-table.js" */

import { count } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { rangeOfBlock, rangeText } from "../lib/range.js";
import { get, list, problemOf, tenantPath, withRestarts } from "../state/api.js";

/**
 * @typedef {object} Snapshot A claim at one revision. It is never modified, so a write that names its revision is refused if the
 *   claim has changed since.
 * @property {string} name
 * @property {string} cidr
 * @property {string} [poolName] Absent if the pool is another tenant's.
 * @property {string} [subnet]
 * @property {string} [gateway]
 * @property {string} [owner]
 * @property {string} [description]
 * @property {Labels} [labels]
 * @property {number} generation
 * @property {number} revision
 */

/**
 * @typedef {Allocation & {snapshot?: Snapshot, entry?: PoolRange}} ClaimRow A row of the Addresses tab. Only the tenant's own,
 *   unreleased claims get a snapshot. A row with an `entry` stands for that whole range.
 */

/**
 * Maximum number of requests that a table or bulk action sends at once. Most actions need one request per claim, and a browser
 * opens only a few connections to a server.
 */
export const PARALLEL_REQUESTS = 3;
const PAGE_MAX = 1000;
/** Maximum number of rows that the console searches to fill one page. It filters by name itself, because the API cannot. */
const SEARCHED_MAX = 10_000;

/**
 * @param {string} tenant
 * @param {string} pool
 * @param {() => PoolRange[]} ranges Returns the pool's current DHCP ranges, exclusions and former addresses.
 */
export function claimRows(tenant, pool, ranges) {
  /** @type {Map<number, Snapshot | undefined>} The claims on screen, by generation. */
  let shown = new Map();

  /**
   * @param {Params} filters
   * @param {string | undefined} position The API's page token, followed by the ranges that began on earlier pages.
   * @param {number} limit
   * @returns {Promise<Rows<ClaimRow>>}
   */
  async function load({ state, name, ...filters }, position, limit) {
    const by = state === "InUse" || state === "Released" ? "phase" : "purpose";
    let [pageToken, ...begun] = position?.split(" ") ?? [];
    /** @param {number} rows */
    const read = (rows) => list(tenantPath(tenant, "allocations"), { ...filters, [by]: state, pool, pageToken }, rows);
    const entries = ranges();
    /** @param {ClaimRow[]} rows */
    const wanted = (rows) => {
      if (name) return rows.filter((row) => (row.claim ?? row.child)?.toLowerCase().includes(name.toLowerCase()));
      const seen = new Set(begun);
      return rows.filter((row) => {
        row.entry = rangeOfBlock(entries, row);
        const text = row.entry && rangeText(row.entry.range);
        return !text || (!seen.has(text) && seen.add(text));
      });
    };
    /** @type {ClaimRow[]} */
    const items = [];
    const size = name ? PAGE_MAX : limit;
    let searched = 0;
    do {
      let page = await read(size);
      const surplus = wanted(page.items)[limit - items.length];
      // If there are more matches than fit, read again up to the first extra match, to get a page token for that
      // position.
      if (surplus) page = await read(page.items.indexOf(surplus));
      const found = wanted(page.items);
      items.push(...found);
      pageToken = page.nextPageToken;
      const reached = ip.parse(page.items.at(-1)?.cidr ?? "")?.first ?? 0n;
      const unfinished = new Set(entries.filter(({ range }) => range.last > reached).map(({ range }) => rangeText(range)));
      begun = [...begun, ...found.flatMap(({ entry }) => (entry ? rangeText(entry.range) : []))].filter((it) =>
        unfinished.has(it),
      );
      searched += size;
    } while (pageToken && items.length < limit && searched < SEARCHED_MAX);
    const note = pageToken && items.length < limit ? `Searched ${count(SEARCHED_MAX)} rows. Next searches further.` : undefined;
    return { items, nextPageToken: pageToken && [pageToken, ...begun].join(" "), note };
  }

  /** @param {ClaimRow} row */
  async function readOne(row) {
    try {
      const snapshot = snapshotOf(await get(tenantPath(tenant, "claims", row.claim ?? "")));
      if (snapshot.generation === row.generation) row.snapshot = snapshot;
    } catch (error) {
      // Ignore a 404, which means that the claim was released after the list was read.
      if (problemOf(error).status !== 404) throw error;
    }
  }

  /**
   * Adds snapshots to the rows on screen. Until a changed claim has been read, its row keeps the earlier snapshot.
   * @param {ClaimRow[]} rows
   */
  async function complete(rows) {
    const claims = rows.filter((row) => row.claim && row.phase !== "Released");
    for (const row of claims) row.snapshot = shown.get(row.generation);
    const unknown = claims.filter((row) => row.snapshot?.revision !== row.revision);
    for (let start = 0; start < unknown.length; start += PARALLEL_REQUESTS) {
      await Promise.all(unknown.slice(start, start + PARALLEL_REQUESTS).map(readOne));
    }
    shown = new Map(claims.map((row) => [row.generation, row.snapshot]));
  }

  /**
   * Reads all claims that may match the filters. Returns a function that gives a row the snapshot of its claim.
   * @param {Params} filters
   * @returns {Promise<(row: ClaimRow) => ClaimRow>}
   */
  async function readAll({ state, name, ...filters }) {
    const all = new Map();
    let pageToken;
    do {
      const page = await list(tenantPath(tenant, "claims"), { ...filters, pool, pageToken }, PAGE_MAX);
      for (const claim of page.items) all.set(claim.status.generation, snapshotOf(claim));
      pageToken = page.nextPageToken;
    } while (pageToken);
    return (row) => (row.claim && row.phase !== "Released" ? { ...row, snapshot: all.get(row.generation) } : row);
  }

  /**
   * All rows that match, with their snapshots, or undefined if there are more than `limit`.
   * @param {Params} filters
   * @param {number} limit
   */
  async function matching(filters, limit) {
    const rows = [];
    let page;
    do {
      page = await load(filters, page?.nextPageToken, limit + 1 - rows.length);
      rows.push(...page.items);
      if (rows.length > limit) return undefined;
    } while (page.nextPageToken);
    return rows.map(await readAll(filters));
  }

  /** @type {typeof matching} */
  const allMatching = (filters, limit) => withRestarts(() => matching(filters, limit));
  return { load, complete, readAll, matching: allMatching };
}

/**
 * @param {Claim} claim
 * @returns {Snapshot}
 */
export function snapshotOf({ name, owner, description, labels, status }) {
  const { allocatedCIDR: cidr, pool, subnet, gateway, generation, revision } = status;
  const poolName = typeof pool === "string" ? pool : undefined;
  return { name, cidr, poolName, subnet, gateway, owner, description, labels, generation, revision };
}
