// Reads the addresses in pasted cells, and finds their pools.

/** @import {Pool} from "../types.js" */

import * as ip from "../lib/ip.js";
import { pools } from "../state/pools.js";

/** @typedef {{first: ip.Prefix, last: ip.Prefix, length?: number}} Span Its ends are single addresses. `length` is its mask. */
/** @typedef {{pool: Pool, block: ip.Prefix, subnet: string, reserved: Map<bigint, string>}} Place A pool's CIDR. */

const ITEM = /^([\da-f.:]+)(?:(?:-|–|—|to )([\da-f.:]+))?(?:(?:\/|\b (?=255\.))([\d.]+))?$/i;
const MENTION = /(?<!\d)\d+(\.\d+){3}(\/\d+)?|[\da-f]{0,4}:[\da-f]{0,4}:[\da-f:]+(\/\d+)?/gi;
/** Last octets, as in "also .81" and "DHCP 100-199". */
const OCTETS = /(^|[\s(,/])\.\d{1,3}\b|dhcp.*\b\d{1,3}-\.?\d{1,3}\b/i;

/**
 * The addresses, networks and ranges of a cell; none if it has anything else.
 * @param {string} cell
 * @returns {Span[]}
 */
export function readSpans(cell) {
  const spans = cell.split(/\s*[,;\n]\s*/).map((item) => {
    const [, from = "", to, mask] = ITEM.exec(item.replace(/\s+/g, " ").replace(/ ?([-–—/]|to ) ?/g, "$1")) ?? [];
    const [first, length] = [readAddress(from), readMask(mask ?? "")];
    const last = to ? readAddress(/^\.?\d+$/.test(to) ? from.replace(/\.\d+$/, `.${to.replace(".", "")}`) : to) : first;
    if (!first || last?.bits !== first.bits || (mask && !(Number(length) <= first.bits))) return undefined;
    return last.first > first.first || !to ? { first, last, length } : undefined;
  });
  return spans.every((span) => span !== undefined) ? spans : [];
}

/** @param {string} text */
function readAddress(text) {
  // Sheets pad octets with zeros so that they sort.
  return ip.parse(text.includes(":") ? text : text.replace(/\b0+(?=\d)/g, ""));
}

/**
 * The length in `24`, `/24` or `255.255.255.0`.
 * @param {string} text
 */
export function readMask(text) {
  if (/^\/?\d{1,3}$/.test(text)) return Number(text.replace("/", ""));
  const bits = text.startsWith("255.") ? readAddress(text)?.first.toString(2) : undefined;
  return bits?.match(/^(1+)0*$/)?.[1]?.length;
}

/**
 * The network that a span names, if it is the first address of one with its length.
 * @param {Span} span
 */
export function networkOf({ first, last, length = first.bits }) {
  const block = ip.resize(first, Math.min(length, first.bits));
  return length < first.bits && block.first === last.first ? block : undefined;
}

/**
 * The fewest blocks that cover a span without some addresses.
 * @param {Span} span
 * @param {bigint[]} holes
 * @returns {ip.Prefix[]}
 */
export function blocksOf(span, holes, block = ip.span(span.first, span.last)) {
  const [low, high] = [block.first, block.first + ip.size(block) - 1n];
  const inside = holes.filter((hole) => low <= hole && hole <= high);
  if (low >= span.first.first && high <= span.last.first && inside.length === 0) return [block];
  if (high < span.first.first || low > span.last.first || low === high) return [];
  return [low, high].flatMap((first) => blocksOf(span, inside, ip.resize({ ...block, first }, block.length + 1)));
}

/**
 * Returns a function that finds the innermost pool of a space around a block.
 * @param {string} space
 */
export function placesIn(space) {
  /** @param {ip.Prefix} block */
  const key = ({ bits, first, length }) => `${bits} ${first} ${length}`;
  /** @type {Map<string, Place>} */
  const places = new Map();
  /** @param {Pool} pool A child replaces a parent with the same CIDR. */
  function add(pool) {
    for (const cidr of pool.status.allocatedCIDRs) places.set(key(ip.prefix(cidr)), placeOf(pool, cidr));
    pools.children.get(pool.name)?.forEach(add);
  }
  for (const root of pools.children.get("") ?? []) if (root.status.space === space) add(root);
  const lengths = [...new Set([...places.values()].map(({ block }) => block.length))].sort((one, other) => other - one);
  return (/** @type {ip.Prefix} */ block) =>
    lengths.flatMap((length) => (length <= block.length && places.get(key(ip.resize(block, length)))) || [])[0];
}

/** @type {(pool: Pool, cidr: string) => Place} */
function placeOf(pool, cidr) {
  const { subnet = cidr, gateway } = pool.status.cidrs.find((one) => one.cidr === cidr) ?? {};
  const network = ip.prefix(subnet);
  const reserved = new Map();
  // A pool of wider blocks reserves no single addresses.
  if (pool.status.defaultPrefixLength === network.bits) {
    if (pool.usableOnly && ip.size(network) > 2n) {
      reserved.set(network.first, "network address");
      if (network.bits === 32) reserved.set(network.first + ip.size(network) - 1n, "broadcast address");
    }
    if (gateway) reserved.set(ip.prefix(gateway).first, "gateway");
  }
  return { pool, block: ip.prefix(cidr), subnet, reserved };
}

/**
 * The part of a text that may name an address in use. `ipamctl import` reserves such an address, or stops.
 * @param {string} text
 * @param {ReturnType<typeof placesIn>} placeAround
 * @param {string[]} own Addresses and CIDRs that the row accounts for.
 */
export function findMention(text, placeAround, own) {
  const mention = text.match(MENTION)?.find((word) => {
    const [span] = readSpans(word);
    if (!span) return word.includes(".");
    const block = networkOf(span) ?? span.first;
    const place = placeAround(block);
    if (!place) return word === text && block.length < block.bits;
    const isKnown = own.includes(ip.short(ip.cidr(block))) || (block.length === block.bits && place.reserved.has(block.first));
    // Other words may make it the end of a range.
    return place.block.length !== block.length && !(isKnown && word === text);
  });
  return mention ?? OCTETS.exec(text)?.[0].trim();
}
