// The format of the console's exports: a table of pools, a table of claims, or both with an empty row between them.
//
// The headings are the API's fields, written as words. That is ipamd's own format (docs/reference/ipamctl.md), so `ipamctl import`
// creates each row as it is, and guesses nothing.

/** @import {Range} from "../lib/range.js" */
/** @import {Claim, Labels, Pool, PoolRef} from "../types.js" */

import { parseDnsName, parseMac } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { isSite } from "../lib/pool-defaults.js";
import { between, poolRanges } from "../lib/range.js";
import { hasValue, plain } from "./words.js";

/** @typedef {"text" | "number" | "boolean" | "list" | "json"} CellType */

/** The fields of each table, in the order of its columns. `label:KEY` is a further field. */
export const FIELDS = {
  pool: typed(
    `cidrs:list name parent space vlan:number vlanDomain vlanRanges:list gateway dhcpRanges:list exclude:list owner description
    usableOnly:boolean graceSeconds:number returnByName:boolean defaultPrefixLength:number minPrefixLength:number
    maxPrefixLength:number strategy sparse:boolean priority:number drain:boolean privateOnly:boolean allAddresses:boolean subnet
    mtu:number dns:json routes:json parameters:json reclaimPolicy maxGraceSeconds:number allowRetain:boolean maxTtlSeconds:number
    maxRetentionSeconds:number keepEmptySeconds:number sharedWith:list controllers:list classes:list scope:json carvedFor
    reservations:json labels:json annotations:json formerAddresses:json resolvedCidrs:json`,
  ),
  claim: typed(
    `cidr name label:dns-name label:mac pool purpose owner description isRouter:boolean inDhcpRange:boolean ttlSeconds:number
    graceSeconds:number reclaimPolicy labels:json annotations:json phase generation:number reclaimAt`,
  ),
};
/** The columns of an export that only inform the reader. An import ignores them. */
export const UNREAD = { pool: ["used", "free", "full", "fullness"], claim: ["site", "space", "vlan"] };
/** @type {Record<string, string>} The headings, by field, that `headingOf` cannot derive from the field's name. */
const HEADINGS = { cidr: "CIDR", cidrs: "CIDRs", "label:dns-name": "DNS name", "label:mac": "MAC address" };

/** @param {string} field */
export function headingOf(field) {
  const words = field
    .replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
    .replace(/\b(vlan|dhcp|dns|mtu|ttl)\b/g, (word) => word.toUpperCase());
  return HEADINGS[field] ?? (field.startsWith("label:") ? field : words.replace(/^./, (letter) => letter.toUpperCase()));
}

/**
 * The field that a heading names in a table of pools or claims.
 * @type {(heading: string, table: keyof typeof FIELDS) => string | undefined}
 */
export function fieldOf(heading, table) {
  if (heading.startsWith("label:")) return heading;
  const word = plain(heading).replace(/^mac$/, "macaddress");
  return Object.keys(FIELDS[table]).find((field) => plain(headingOf(field)) === word);
}

/**
 * The values of a pool's row, by field.
 * @param {Pool} pool
 * @param {Pool} [parent]
 * @returns {Record<string, any>}
 */
export function poolValues(pool, parent) {
  const { allocatedCIDRs, cidrs, space, formerAddresses } = pool.status;
  // Export a subnet's gateway as an address. A site keeps its rule, such as `first`, because later subnets inherit the
  // rule.
  const isResolved = !isSite(pool) && cidrs.length === 1 && cidrs[0]?.gatewayRule && !cidrs[0].flat;
  const { vlan, ...others } = pool.labels ?? {};
  return {
    ...pool,
    ...labelValues(vlan === String(pool.vlan) ? others : pool.labels),
    cidrs: pool.cidrs?.length ? pool.cidrs : allocatedCIDRs,
    parent: refText(pool.parent),
    space,
    gateway: (isResolved && cidrs[0]?.gateway) || pool.gateway,
    strategy: pool.strategy === "FirstFit" ? undefined : pool.strategy,
    formerAddresses: formerAddresses?.length ? formerAddresses : undefined,
    resolvedCidrs: pool.parent && !(parent && followsFromParent(pool, parent)) ? cidrs : undefined,
  };
}

/**
 * The values of a claim's row, by field.
 * @param {Claim} claim
 * @param {Pool} [pool]
 * @returns {Record<string, any>}
 */
export function claimValues(claim, pool) {
  const { allocatedCIDR, phase, generation, reclaimAt } = claim.status;
  // Export the phase and generation if the pool would refuse the claim as a new one. With them, an import restores it
  // anyway.
  const needsStatus = phase === "Released" || (pool && mayBeRefused(claim, pool));
  return {
    ...claim,
    ...labelValues(claim.labels),
    ...(needsStatus && { phase, generation, reclaimAt }),
    cidr: ip.short(allocatedCIDR),
    pool: refText(claim.status.pool),
    purpose: claim.purpose ?? "Claim",
    isRouter: claim.router,
  };
}

/**
 * Formats a value as a cell's text. A list of simple words is joined with semicolons, and any other structure becomes JSON.
 * @param {unknown} value
 */
export function writeCell(value) {
  if (value === undefined || value === null) return "";
  const isPlain = Array.isArray(value) && value.length > 0 && value.every((it) => /^[\w.:/*-]+$/.test(it));
  if (isPlain) return value.join("; ");
  return typeof value === "object" ? JSON.stringify(value) : String(value);
}

/**
 * Parses a cell that is not empty. Throws a `SyntaxError` if the text is not of the given type. The node validates the value.
 * @type {(text: string, type?: CellType) => unknown}
 */
export function readCell(text, type) {
  if (type === "json" || (type === "list" && text.startsWith("["))) return JSON.parse(text);
  if (type === "list") return text.split(/\s*;\s*/).filter(Boolean);
  if (type !== "boolean" && type !== "number") return text;
  if (type === "boolean" && /^(true|false)$/i.test(text)) return /^t/i.test(text);
  if (type === "number" && /^-?\d+(\.00?)?$/.test(text)) return Number(text);
  throw new SyntaxError(`${text} is not a ${type}`);
}

/**
 * Whether a pool may refuse a new claim like this one, because its settings have changed since the claim was made.
 * @type {(claim: Claim, pool: Pool) => boolean}
 */
function mayBeRefused({ purpose, router, status }, pool) {
  if (pool.drain || pool.status.outOfPolicy) return true;
  // Check routers and reservations here, because `outOfPolicy` counts neither a router at a former gateway nor a
  // reservation.
  if (!router && purpose !== "Reservation") return false;
  const { bits, first, last } = between(ip.prefix(status.allocatedCIDR));
  const overlaps = (/** @type {Range} */ range) => range.bits === bits && range.first <= last && first <= range.last;
  const isAtGateway = pool.status.cidrs.some(({ gateway }) => gateway && overlaps(between(ip.prefix(gateway))));
  return router ? !isAtGateway : isAtGateway || poolRanges(pool).some(({ range }) => overlaps(range));
}

/** @param {PoolRef | undefined} pool */
function refText(pool) {
  return typeof pool === "object" ? [pool.tenant, pool.name].filter(Boolean).join("/") : pool;
}

/**
 * Gives each label a column of its own, if an import would read its key and value back unchanged. All other labels share the
 * field `labels`.
 * @param {Labels} [labels]
 */
function labelValues(labels = {}) {
  /** @param {[string, string]} label */
  function fitsColumn([key, value]) {
    if (key === "dns-name" || key === "mac") return (key === "mac" ? parseMac : parseDnsName)(value).value === value;
    return /^[a-z][\w./-]*$/i.test(key) && hasValue(value) && value === value.trim() && !/[\p{C}＝＋－＠]/u.test(value);
  }
  const { own = [], shared } = Object.groupBy(Object.entries(labels), (label) => (fitsColumn(label) ? "own" : "shared"));
  return {
    ...Object.fromEntries(own.map(([key, value]) => [`label:${key}`, value])),
    labels: shared && Object.fromEntries(shared),
  };
}

/**
 * Whether the parent would accept the pool as a new child, and give it the subnet and gateway that it has.
 * @type {(pool: Pool, parent: Pool) => boolean}
 */
function followsFromParent({ status, gateway }, parent) {
  const isOwnLink = status.cidrs.length === 1 && status.cidrs.every((it) => it.subnet === it.cidr && (gateway || !it.gateway));
  const setsNoLink = !parent.gateway && parent.status.cidrs.every((it) => !it.gateway && !it.gatewayRule && !it.flat);
  return isOwnLink && setsNoLink && !parent.drain && !parent.status.outOfPolicy;
}

/**
 * @param {string} list Words such as `name` and `vlan:number`.
 * @returns {Record<string, CellType>}
 */
function typed(list) {
  const fields = list.split(/\s+/).map((word) => /^(.+?)(?::(number|boolean|list|json))?$/.exec(word) ?? []);
  return Object.fromEntries(fields.map(([, field, type = "text"]) => [field, type]));
}
