// IPv4 and IPv6 prefix arithmetic.

/** @typedef {{bits: 32 | 128, first: bigint, length: number}} Prefix */

/**
 * Parses an address or CIDR, and clears any host bits.
 * @param {string} text
 * @returns {Prefix | undefined}
 */
export function parse(text) {
  const [, address = "", suffix] = /^([\da-f:.]+)(?:\/(\d{1,3}))?$/i.exec(text.trim()) ?? [];
  const bits = address.includes(":") ? 128 : 32;
  const first = bits === 32 ? parseV4(address) : parseV6(address);
  const length = suffix === undefined ? bits : Number(suffix);
  return first === undefined || length > bits ? undefined : resize({ bits, first, length: bits }, length);
}

/**
 * Parses a CIDR that came from the API.
 * @param {string} text
 */
export function prefix(text) {
  const parsed = parse(text);
  if (!parsed) throw new Error(`${text} is not a CIDR.`);
  return parsed;
}

/** @param {string} text */
function parseV4(text) {
  const octets = text.split(".");
  if (octets.length !== 4 || !octets.every((octet) => /^(0|[1-9]\d*)$/.test(octet) && Number(octet) < 256)) return;
  return octets.reduce((sum, octet) => (sum << 8n) | BigInt(octet), 0n);
}

/** @param {string} text */
function parseV6(text) {
  const [head = [], tail, extra] = text.split("::").map((half) => (half ? half.split(":") : []));
  const missing = 8 - head.length - (tail?.length ?? 0);
  if (extra || (tail ? missing < 1 : missing !== 0)) return;
  const groups = [...head, ...Array(missing).fill("0"), ...(tail ?? [])];
  if (!groups.every((group) => /^[\da-f]{1,4}$/i.test(group))) return;
  return BigInt(`0x${groups.map((group) => group.padStart(4, "0")).join("")}`);
}

/**
 * Formats the first address of a prefix. An IPv6 address gets the form of RFC 5952.
 * @param {Prefix} block
 */
export function address({ bits, first }) {
  if (bits === 32) return [24n, 16n, 8n, 0n].map((shift) => (first >> shift) & 255n).join(".");
  const text = groups({ first }).join(":");
  const [zeros] = [...text.matchAll(/(^|:)0(:0)+(:|$)/g)].sort((a, b) => countZeros(b[0]) - countZeros(a[0]));
  return zeros ? `${text.slice(0, zeros.index)}::${text.slice(zeros.index + zeros[0].length)}` : text;
}

/**
 * The eight groups of an IPv6 address.
 * @param {{first: bigint}} block
 */
export function groups({ first }) {
  return Array.from({ length: 8 }, (_, index) => ((first >> BigInt(112 - 16 * index)) & 0xffffn).toString(16));
}

/** @param {string} text */
function countZeros(text) {
  return text.replaceAll(":", "").length;
}

/** @param {Prefix} block */
export function cidr(block) {
  return `${address(block)}/${block.length}`;
}

/**
 * A CIDR for display: a single address loses its /32 or /128.
 * @param {string} text
 */
export function short(text) {
  return text.replace(text.includes(":") ? /\/128$/ : /\/32$/, "");
}

/**
 * The number of addresses in a prefix.
 * @param {Prefix} block
 */
export function size(block) {
  return 1n << BigInt(block.bits - block.length);
}

/**
 * The prefix of another length that contains the first address of `block`.
 * @param {Prefix} block
 * @param {number} length
 * @returns {Prefix}
 */
export function resize({ bits, first }, length) {
  const hostBits = BigInt(bits - length);
  return { bits, first: (first >> hostBits) << hostBits, length };
}

/**
 * @param {Prefix} outer
 * @param {Prefix} inner
 */
export function contains(outer, inner) {
  return outer.bits === inner.bits && outer.length <= inner.length && resize(inner, outer.length).first === outer.first;
}

/**
 * The smallest prefix that contains two prefixes of one family.
 * @param {Prefix} one
 * @param {Prefix} other
 */
export function span(one, other) {
  let block = one;
  while (block.length > 0 && !contains(block, other)) block = resize(block, block.length - 1);
  return block;
}

/**
 * Returns a sort key that orders blocks as `compare` does.
 * @param {Prefix} block
 */
export function rank({ bits, first, length }) {
  return (((BigInt(bits) << 128n) | first) << 8n) | BigInt(length);
}

/**
 * Orders two prefixes by family, then by address, then by prefix length.
 * @param {Prefix} one
 * @param {Prefix} other
 */
export function compare(one, other) {
  return one.bits - other.bits || Number(one.first - other.first) || one.length - other.length;
}
