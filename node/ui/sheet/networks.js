// An index by address of the tenant's existing pools and the pools that an import adds.

/** @import {Pool} from "../types.js" */
/** @import {Network} from "./types.js" */

import * as ip from "../lib/ip.js";
import { isSite } from "../lib/pool-defaults.js";
import { plain } from "./words.js";

export class Networks {
  /** @type {Network[]} */
  all = [];
  /** @type {Map<string, Network>} */
  #byBlock = new Map();
  /** @type {number[]} The prefix lengths of the indexed networks, longest first. */
  #lengths = [];

  /** @param {Pool[]} pools */
  constructor(pools) {
    const children = Map.groupBy(pools, ({ parent }) => (typeof parent === "string" ? parent : ""));
    /** @type {(name: string) => Pool[]} */
    const descendants = (name) => (children.get(name) ?? []).flatMap((pool) => [pool, ...descendants(pool.name)]);
    for (const pool of descendants("")) {
      const { space, cidrs, vlan, vlanDomain, vlanRanges } = pool.status;
      for (const { cidr, gateway } of cidrs) {
        const block = ip.prefix(cidr);
        const parent = this.around(space, block);
        this.add({ name: pool.name, space, block, isSite: isSite(pool), parent, pool, gateway, vlan, vlanDomain, vlanRanges });
      }
    }
  }

  /** @param {Network} network If its parent has the same CIDR, `around` returns this network from then on. */
  add(network) {
    const { space, block } = network;
    this.all.push(network);
    this.#byBlock.set(`${space} ${ip.rank(block)}`, network);
    if (!this.#lengths.includes(block.length)) this.#lengths = [...this.#lengths, block.length].sort((one, other) => other - one);
  }

  /**
   * The innermost network that contains a block, or equals it.
   * @param {string} space
   * @param {ip.Prefix} block
   */
  around(space, block) {
    for (const length of this.#lengths) {
      const found = length <= block.length && this.#byBlock.get(`${space} ${ip.rank(ip.resize(block, length))}`);
      if (found) return found;
    }
  }
}

/**
 * A network and its ancestors, innermost first.
 * @param {Network | undefined} network
 * @returns {Network[]}
 */
export function lineageOf(network) {
  return network ? [network, ...lineageOf(network.parent)] : [];
}

/**
 * Whether a network or one of its ancestors is the site that a row names, or has that site as its label `site`.
 * @param {Network | undefined} network
 * @param {string} site
 */
export function isAtSite(network, site) {
  return lineageOf(network).some(({ name, pool, row }) => {
    const { labels, annotations } = /** @type {Record<string, any>} */ (pool ?? row?.body ?? {});
    return [name, labels?.site, annotations?.writtenName].some((it) => it && site && plain(it) === plain(site));
  });
}

/**
 * The on-link prefix that the hosts of a network configure. It is wider than the network if the pool is only a part of a link.
 * @param {Network} network
 */
export function linkOf({ pool, block }) {
  const subnet = pool?.status.cidrs.find(({ cidr }) => cidr === ip.cidr(block))?.subnet;
  return subnet ? ip.prefix(subnet) : block;
}
