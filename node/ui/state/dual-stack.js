// Finds the counterpart of a host or subnet in the other address family. The API does not record these links.
//
// A dual-stack host is two claims with the same owner, DNS name and MAC address. As in `ipamctl import`, the first
// claim has the host's name, and the second has that name with its address appended.

/** @import {Claim, Labels, Page, Pool, PoolRef, SearchHit} from "../types.js" */

import { macsInLabel, parseDnsName, splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { get, list, problemOf, tenantPath } from "./api.js";
import { parentOf, pools } from "./pools.js";

const HITS_MAX = 1000;
const ADDRESSES_MAX = 8;
const FAMILY_SUFFIX = /[-_.]?(ip)?v[46]$/i;

/**
 * Caches the last search for a host's other claims. A search reads the whole tenant, so it is repeated only if the claim or a
 * pool of the other family has changed.
 */
let searched = { key: "", names: /** @type {string[]} */ ([]) };

/**
 * Returns a claim's name without an appended address. Any address is removed, because the claim may have moved since it was
 * named.
 * @param {string} name
 */
export function hostName(name) {
  const dash = name.lastIndexOf("-");
  return dash > 0 && ip.parse(name.slice(dash + 1)) ? name.slice(0, dash) : name;
}

/**
 * The name of a host's additional claim: the host's name with the address appended, such as `web-2001:db8::5`.
 * @param {string} host
 * @param {string} cidr
 */
export function furtherName(host, cidr) {
  return `${host}-${ip.short(cidr)}`;
}

/**
 * Whether a claim is one address that somebody uses.
 * @param {Claim} claim
 */
export function isHost({ purpose, status }) {
  return purpose !== "Reservation" && isAddress(status.allocatedCIDR);
}

/** @param {string} cidr */
function isAddress(cidr) {
  return ip.short(cidr) !== cidr;
}

/**
 * The host's claims in the other address family.
 * @param {string} tenant
 * @param {Claim} [claim]
 * @returns {Promise<Claim[]>}
 */
export async function otherClaims(tenant, claim) {
  // Skip the CNI plugin's claims, because a pod's claims have nothing in common that a search could find.
  const pool = claim && isHost(claim) && claim.status.manager !== "CNI" && poolOf(claim.status.pool);
  const sources = pool ? otherFamily(pool) : [];
  if (!claim || sources.length === 0) return [];
  const key = [tenant, claim.name, claim.status.revision, ...sources.map(({ status }) => status.contentRevision)].join();
  const names = searched.key === key ? searched.names : await searchNames(tenant, claim, sources);
  searched = { key, names };
  const read = names.map((name) =>
    get(tenantPath(tenant, "claims", name)).catch((error) => {
      if (problemOf(error).status !== 404) throw error;
    }),
  );
  return (await Promise.all(read)).filter((other) => other && isHost(other) && isSameHost(claim, other));
}

/**
 * @param {string} tenant
 * @param {Claim} claim
 * @param {Pool[]} sources
 */
async function searchNames(tenant, claim, sources) {
  const { name, dnsName, macs } = identity(claim);
  const sourceNames = new Set(sources.map((source) => source.name));
  const names = new Set();
  for (const q of new Set([name, dnsName, macs[0]].filter(Boolean))) {
    /** @type {Page<SearchHit>} */
    const { items } = await list(tenantPath(tenant, "search"), { q }, HITS_MAX);
    for (const hit of items) {
      const isCandidate = hit.kind === "Claim" && typeof hit.pool === "string" && sourceNames.has(hit.pool);
      if (isCandidate && hit.cidrs?.every(isAddress) && isSameHost(claim, hit)) names.add(hit.name);
    }
  }
  return [...names].slice(0, ADDRESSES_MAX);
}

/** @typedef {{name: string, owner?: string, labels?: Labels}} Named */

/** @param {Named} claim */
function identity({ name, owner, labels }) {
  const { dnsName = "", mac } = splitLabels(labels);
  return { name: hostName(name), owner, dnsName: parseDnsName(dnsName).value, macs: macsInLabel(mac) };
}

/**
 * Whether two claims belong to the same host. Their DNS names decide if both have one, and otherwise their MAC addresses. The
 * claims' names are the last resort, and count only with the same owner, because many hosts may be named "printer".
 * @param {Named} claim
 * @param {Named} candidate
 */
function isSameHost(claim, candidate) {
  const [one, other] = [identity(claim), identity(candidate)];
  if (one.dnsName && other.dnsName) return one.dnsName === other.dnsName;
  if (one.macs.length > 0 && other.macs.length > 0) return one.macs.some((mac) => other.macs.includes(mac));
  return one.name === other.name && one.owner === other.owner;
}

/**
 * Returns the pool that a reference names, or undefined if it is another tenant's.
 * @param {PoolRef} [pool]
 */
export function poolOf(pool) {
  return typeof pool === "string" ? pools.byName.get(pool) : undefined;
}

/**
 * The pools of the other address family in the same space that can allocate single addresses.
 * @param {{status: {family: string, space: string}}} pool
 */
export function otherFamily({ status: { family, space } }) {
  const single = family === "IPv4" ? 128 : 32;
  return [...pools.byName.values()].filter(
    ({ status }) => status.family !== family && status.space === space && status.maxPrefixLength === single,
  );
}

/**
 * Returns the subnet of the other address family that is on the same link as `pool`. Each subnet must be the other's only best
 * match, because every site may have a VLAN 10.
 * @param {Pool} pool
 */
export function matchingSubnet(pool) {
  const match = bestMatch(pool);
  return match && bestMatch(match)?.name === pool.name ? match : undefined;
}

/**
 * The only pool of the other family that has a new pool's name, as "lan" does for "lan-v6".
 * @param {string} name
 * @param {32 | 128} bits
 * @param {string} space
 */
export function namesake(name, bits, space) {
  const candidates = otherFamily({ status: { family: bits === 32 ? "IPv4" : "IPv6", space } });
  const [match, second] = candidates.filter((other) => stem(other) === name.replace(FAMILY_SUFFIX, ""));
  return second ? undefined : match;
}

/** @param {Pool} pool */
function bestMatch(pool) {
  const subnets = otherFamily(pool).filter(({ status }) => status.children === 0);
  const [best, second] = subnets.map((other) => ({ other, score: likeness(pool, other) })).sort((a, b) => b.score - a.score);
  return best && best.score > (second?.score ?? 0) ? best.other : undefined;
}

/**
 * @param {Pool} one
 * @param {Pool} other
 */
function likeness(one, other) {
  /** @param {(pool: Pool) => string | number | undefined} read */
  const agree = (read) => (read(one) && read(other) ? read(one) === read(other) : undefined);
  const vlan = agree(({ status }) => status.vlan);
  const site = agree(({ labels }) => labels?.site);
  const name = agree(stem);
  const domain = agree(({ status }) => status.vlanDomain);
  const parent = agree((pool) => stem(parentOf(pool)));
  if (vlan === false || site === false || !(vlan || name)) return 0;
  // The same VLAN ID in different domains is a different VLAN, so it is no match without other evidence.
  if (domain === false && !(name || site || parent)) return 0;
  return (vlan ? 2 : 0) + (domain || site || parent ? 1 : 0) + (name ? 4 : 0);
}

/**
 * A pool's name without a family suffix, as in "lan-v6", and without the CIDR that an import appends.
 * @param {Pool} [pool]
 */
function stem(pool) {
  const cidr = pool?.status.allocatedCIDRs[0]?.replace("/", "-");
  return pool?.name.replace(`-${cidr}`, "").replace(FAMILY_SUFFIX, "");
}
