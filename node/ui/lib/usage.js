// The figures in a row of the table of subnets. The percentage is always used / (used + free).

/** @import {Pool} from "../types.js" */

import * as ip from "./ip.js";
import { parseRange, rangeSize } from "./range.js";

/**
 * @typedef {object} Usage How much of a pool is used. All counts are addresses.
 * @property {bigint} used The addresses in claims and grace periods. For a site without claims, the addresses in its subnets.
 * @property {bigint} free
 * @property {bigint} inSubnets The addresses in subnets, if `used` leaves them out.
 * @property {bigint} inDhcp The addresses in DHCP ranges.
 * @property {boolean} isDivided True if `used` counts the addresses of subnets, so that a high share is no shortage.
 * @property {number} [share] The used share, from 0 to 1. Absent if no address is left to count, as in a subnet that DHCP serves
 *   entirely.
 */

/**
 * Computes a pool's usage as the API's `fullness` does, so that a table's row agrees with the tree of pools. The only difference
 * is that fixed hosts in a DHCP range count as used here.
 * @param {Pool} pool
 * @param {(Pool & {carvedFor?: unknown, keepEmptySeconds?: number})[]} [children]
 * @returns {Usage}
 */
export function usageOf({ dhcpRanges = [], status }, children = []) {
  const { capacity, blocks, fullness } = status;
  const isDivided = status.children > 0 && fullness === undefined;
  // Leave out the child pools that ipamd carved for a host or a class. Claims create them, so they count as used in
  // their parent.
  const planned = children.filter((child) => !child.carvedFor && !(child.owner && child.keepEmptySeconds !== undefined));
  const inSubnets = isDivided ? 0n : sum(planned.map((child) => BigInt(child.status.capacity.total)));
  const used = BigInt(capacity.allocated) + BigInt(capacity.released) - inSubnets;
  const blockSize = blocks ? ip.size({ ...ip.prefix(status.allocatedCIDRs[0] ?? ""), length: blocks.prefixLength }) : 1n;
  const countsBlocks = blocks && !isDivided && (inSubnets === 0n || used >= blockSize);
  const free = countsBlocks ? BigInt(blocks.available) * blockSize : BigInt(capacity.available);
  const inDhcp = sum(dhcpRanges.flatMap((text) => parseRange(text) ?? []).map(rangeSize));
  const hasShare = used + free > 0n && !(inDhcp > 0n && fullness === undefined);
  return { used, free, inSubnets, inDhcp, isDivided, share: hasShare ? Number(used) / Number(used + free) : undefined };
}

/** @param {bigint[]} counts */
function sum(counts) {
  return counts.reduce((total, one) => total + one, 0n);
}
