// Ranges of addresses, which need not be prefixes, and the ranges that a pool reserves.

/** @import {Pool} from "../types.js" */

import * as ip from "./ip.js";

/** @typedef {{bits: 32 | 128, first: bigint, last: bigint}} Range A range of addresses, including `first` and `last`. */

/**
 * @typedef {object} PoolRange An entry of a pool's `dhcpRanges`, `exclude` or `status.formerAddresses`.
 * @property {"dhcpRanges" | "exclude" | "former"} list
 * @property {string} addresses The range's text, as the API writes it.
 * @property {Range} range
 * @property {string} [reason]
 * @property {string} [was]
 * @property {string} [reclaimAt]
 */

/**
 * Parses an address, a CIDR or FIRST-LAST.
 * @param {string} text
 * @returns {Range | undefined}
 */
export function parseRange(text) {
  const parts = text.split(/[-–]/);
  const [from, to = from] = parts.map(ip.parse);
  if (!from || !to || parts.length > 2 || (parts.length === 2 && (text.includes("/") || to === from))) return;
  return from.bits === to.bits && from.first <= to.first ? between(from, to) : undefined;
}

/**
 * The smallest range that contains two prefixes of one family.
 * @param {ip.Prefix} one
 * @param {ip.Prefix} [other]
 * @returns {Range}
 */
export function between(one, other = one) {
  const [end, otherEnd] = [one.first + ip.size(one), other.first + ip.size(other)];
  const first = one.first < other.first ? one.first : other.first;
  return { bits: one.bits, first, last: (end > otherEnd ? end : otherEnd) - 1n };
}

/**
 * Returns the first and the last address of a range.
 * @param {Range} range
 * @returns {[ip.Prefix, ip.Prefix]}
 */
export function ends({ bits, first, last }) {
  return [
    { bits, first, length: bits },
    { bits, first: last, length: bits },
  ];
}

/**
 * Formats a range as FIRST-LAST, or as one address if it has only one.
 * @param {Range} range
 */
export function rangeText(range) {
  return [...new Set(ends(range).map(ip.address))].join("-");
}

/** @param {Range} range */
export function rangeSize({ first, last }) {
  return last - first + 1n;
}

/**
 * Returns the prefix that has exactly the addresses of `range`, or undefined if there is none.
 * @param {Range} range
 */
export function asPrefix(range) {
  const block = ip.span(...ends(range));
  return ip.size(block) === rangeSize(range) ? block : undefined;
}

/**
 * @param {Range} outer
 * @param {Range} inner
 */
export function covers(outer, inner) {
  return outer.bits === inner.bits && outer.first <= inner.first && inner.last <= outer.last;
}

/**
 * The parts of a range before and after a range inside it.
 * @param {Range} outer
 * @param {Range} inner
 * @returns {Range[]}
 */
export function without(outer, inner) {
  return [
    { ...outer, last: inner.first - 1n },
    { ...outer, first: inner.last + 1n },
  ].filter(({ first, last }) => first <= last);
}

/**
 * The ranges that a pool's `reservations` cover at the ends of each of its CIDRs.
 * @param {Pool} pool
 * @returns {{end: "leading" | "trailing", range: Range}[]}
 */
export function endRanges({ reservations = {}, status }) {
  return status.allocatedCIDRs.map(ip.prefix).flatMap((block) => {
    const whole = between(block);
    const unit = ip.size({ ...block, length: reservations.unitPrefixLength ?? block.bits });
    return /** @type {const} */ (["leading", "trailing"]).flatMap((end) => {
      const size = BigInt(reservations[end] ?? 0) * unit;
      const range = end === "leading" ? { ...whole, last: whole.first + size - 1n } : { ...whole, first: whole.last - size + 1n };
      return size > 0n ? [{ end, range: covers(whole, range) ? range : whole }] : [];
    });
  });
}

/**
 * A pool's `exclude`, with every entry as an object.
 * @param {Pool} [pool]
 */
export function exclusionsOf(pool) {
  return (pool?.exclude ?? []).map((entry) => (typeof entry === "string" ? { addresses: entry } : entry));
}

/**
 * @param {Pool} pool
 * @returns {PoolRange[]}
 */
export function poolRanges(pool) {
  const former = pool.status.formerAddresses ?? [];
  /** @type {(list: PoolRange["list"], entries: {addresses: string}[]) => PoolRange[]} */
  const parsed = (list, entries) =>
    entries.flatMap((entry) => {
      const range = parseRange(entry.addresses);
      return range ? [{ ...entry, list, range }] : [];
    });
  const leased = (pool.dhcpRanges ?? []).map((addresses) => ({ addresses }));
  // A former gateway is also an entry of `exclude`. Drop it there, so that it is listed only once.
  const single = new Set(former.filter(({ was }) => was !== "DhcpRange").map(({ addresses }) => ip.short(addresses)));
  const excluded = exclusionsOf(pool).filter(({ addresses }) => !single.has(ip.short(addresses)));
  return [...parsed("dhcpRanges", leased), ...parsed("exclude", excluded), ...parsed("former", former)];
}

/** @type {Record<string, PoolRange["list"][]>} For each `reservedAs` of a block, the pool's lists that may have its range. */
const LISTS = {
  DhcpRange: ["dhcpRanges"],
  Exclusion: ["exclude", "former"],
  FormerDhcpRange: ["former"],
  FormerGateway: ["former"],
};

/**
 * The range that a reserved block is part of. The API reports a range as the prefixes that it consists of.
 * @param {PoolRange[]} ranges
 * @param {{cidr: string, reservedAs?: string, reason?: string}} allocation
 */
export function rangeOfBlock(ranges, { cidr, reservedAs = "", reason = "" }) {
  const lists = LISTS[reservedAs];
  if (!lists) return;
  const block = between(ip.prefix(cidr));
  const around = ranges.filter(({ list, range }) => lists.includes(list) && covers(range, block));
  // Exclusions may overlap, so prefer the range that has the allocation's reason.
  return around.find((entry) => (entry.reason ?? "") === reason) ?? around[0];
}
