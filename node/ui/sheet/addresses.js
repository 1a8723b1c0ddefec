// Reads the addresses in cells.

import * as ip from "../lib/ip.js";
import { CELL_LENGTH_MAX } from "./limits.js";

/**
 * @typedef {{first: ip.Prefix, last: ip.Prefix, length?: number}} Span An address, network or range in a cell. `first` and `last`
 *   are single addresses, and `length` is the prefix length, if the cell has a mask.
 */

/** The shortest mask that names a subnet. ipamctl takes a shorter mask for a placeholder. */
export const MASK_LENGTH_MIN = 8;
const ITEM = /^([\da-f.:]+)(?:(?:-|–|—|to )([\da-f.:]+))?(?:(?:\/|\b (?=255\.))([\d.]+))?$/i;
const MENTION = /(?<!\d)\d+(\.[\dx*]+){3,}|(?<![\w.])\.\d{1,3}(?!\d)|(?<![\da-f])[\da-f]{0,4}(:[\da-f]{0,4}){2,}/gi;

/**
 * Returns the addresses, networks and ranges in a cell, or an empty list if the cell contains anything else.
 * @param {string} cell
 * @returns {Span[]}
 */
export function readSpans(cell) {
  if (cell.length > CELL_LENGTH_MAX) return [];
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
  // Strip the leading zeros with which sheets pad IPv4 octets so that they sort.
  return ip.parse(text.includes(":") ? text : text.replace(/\b0+(?=\d)/g, ""));
}

/**
 * Reads a prefix length that is written as `24`, `/24` or `255.255.255.0`.
 * @param {string} text
 */
export function readMask(text) {
  if (/^\/?\d{1,3}$/.test(text)) return Number(text.replace("/", ""));
  const bits = text.startsWith("255.") ? readAddress(text)?.first.toString(2) : undefined;
  return bits?.match(/^(1+)0*$/)?.[1]?.length;
}

/**
 * Returns the network that a span names, such as 10.1.0.0/24. Undefined if the span has no mask, or is not a network's first
 * address.
 * @param {Span} span
 */
export function networkOf({ first, last, length = first.bits }) {
  const block = ip.resize(first, Math.min(length, first.bits));
  return length < first.bits && block.first === last.first ? block : undefined;
}

/**
 * Returns the fewest blocks that cover a span, except for the addresses in `holes`.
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

/** @param {string} cell A cell that has only a prefix length, such as `/24`, asks for any free subnet of that size. */
export function isSize(cell) {
  return /^\/\d+$/.test(cell);
}

/** @param {string} cell */
export function isAddresses(cell) {
  return readSpans(cell).length > 0;
}

/** @param {Span} span */
export function isRange({ first, last }) {
  return first.first !== last.first;
}

/**
 * Formats a span as FIRST-LAST, as a CIDR or as a single address.
 * @param {Span} span
 */
export function spanText(span) {
  const block = networkOf(span);
  return block ? ip.cidr(block) : [...new Set([span.first, span.last].map(ip.address))].join("-");
}

/**
 * The parts of a text that may be addresses, even mistyped ones or last octets such as `.5`.
 * @param {string} text
 * @returns {string[]}
 */
export function mentionsIn(text) {
  const found = text.slice(0, CELL_LENGTH_MAX + 1).match(MENTION) ?? [];
  return found.filter((it) => !it.includes(":") || it.includes("::") || it.split(":").length === 8);
}

/**
 * The addresses and ranges of a pool's setting, or undefined if the text has anything else. In a /24 or smaller `block`, `.1` and
 * `100-199` suffice.
 * @param {string} text
 * @param {ip.Prefix} [block]
 */
export function readSetting(text, block) {
  const start = block?.bits === 32 && block.length >= 24 && ip.address(block).replace(/\d+$/, "");
  const spans = readSpans(start ? text.replace(/^\.(?=\d{1,3}$)|^\.?(?=\d{1,3} ?[-–] ?\.?\d{1,3}$)/, start) : text);
  return spans.length > 0 && spans.every(({ length }) => length === undefined) ? spans : undefined;
}
