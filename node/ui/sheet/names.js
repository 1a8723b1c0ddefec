// Chooses the same names for new pools and claims as `ipamctl import` does. A name that several rows have gets the
// address appended, and a row without a name is named after its address.

/** @import {Entry} from "./types.js" */

import * as ip from "../lib/ip.js";
import { spanText } from "./addresses.js";
import { nameFrom } from "./words.js";

/**
 * Sets each entry's `suffix`, which says what to append to a name that several entries have. If several sheets each use a name
 * once, the first sheet's entry keeps the plain name.
 * @param {Entry[]} entries
 * @param {string} firstSpace The VRF that is never appended to a name.
 */
export function markSharedNames(entries, firstSpace) {
  const place = (/** @type {Entry} */ { block, span }) =>
    block ? ip.cidr(block) : span && spanText({ ...span, length: undefined });
  for (const namesakes of Map.groupBy(entries, ({ kind, name }) => `${kind} ${nameFrom(name)}`).values()) {
    const bySheet = Map.groupBy(
      namesakes.filter(({ isSecondary }) => !isSecondary),
      ({ origin }) => origin.sheet,
    );
    const alone = [...bySheet.values()].flatMap((some) => (some.length === 1 ? some : []));
    const plain = new Set(alone.filter((entry) => alone[0] && place(entry) === place(alone[0])));
    for (const same of Map.groupBy(namesakes, place).values()) {
      const isInSeveral = same.some(({ space }) => space !== same[0]?.space);
      for (const entry of same)
        entry.suffix = {
          isShared: !plain.has(entry),
          space: isInSeveral && entry.space !== firstSpace ? entry.space : undefined,
        };
    }
  }
}

/**
 * @param {Entry} entry
 * @param {ip.Prefix} block
 * @param {Set<string>} taken The names of the other pools.
 */
export function poolName({ name: written, suffix, space }, block, taken) {
  const [name, cidr] = [nameFrom(written), ip.cidr(block).replace("/", "-")];
  const wanted = [name || "net", (!name || suffix?.isShared) && cidr, suffix?.space].filter(Boolean).join("-");
  return taken.has(wanted) ? `${wanted}-${wanted.startsWith("net-") ? space : cidr}` : wanted;
}

/**
 * @param {Entry} entry
 * @param {ip.Prefix} block
 * @param {boolean} [isFurther] The block is not the first one of its range.
 */
export function claimName({ name: written, suffix }, block, isFurther) {
  const name = nameFrom(written);
  const address = name ? (isFurther || suffix?.isShared) && ip.address(block) : ip.cidr(block).replace("/", "-");
  return [name || "import", address, suffix?.space].filter(Boolean).join("-");
}
