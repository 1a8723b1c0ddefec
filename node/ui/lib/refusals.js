// The API's refusals in the console's words. A common refusal gets a sentence of its own, which is built from the
// problem's fields. Any other refusal keeps the API's sentence, with the console's nouns.

/** @import {Allocation, Problem} from "../types.js" */
/** @import {PoolFinder} from "./vocabulary.js" */

import { dateTime, plural } from "./format.js";
import * as ip from "./ip.js";
import { between, covers, endRanges, poolRanges, rangeOfBlock, rangeText } from "./range.js";
import { reservedFor } from "./reserved.js";
import { claimNoun, poolNoun, reworded } from "./vocabulary.js";

/**
 * The sentence for each problem code, or a falsy value if the problem lacks the fields for it. /docs lists the fields.
 * @type {Record<string, (problem: any, findPool: PoolFinder) => string | false | undefined>}
 */
const SENTENCES = {
  address_taken: ({ cidr, held }, findPool) => cidr && held && takenSentence(cidr, held, findPool),
  already_exists: ({ kind, name }, findPool) => kind === "pool" && nameTakenSentence(name, findPool),
  cidr_overlap: ({ cidr, other, pool }, findPool) => `${cidr} overlaps the ${poolNoun(findPool(pool))} ${pool} (${other}).`,
  claim_mismatch: ({ claim }) => `Another host or block has the name ${claim}.`,
  claim_not_found: ({ claim }) => `There is no host or block ${claim}. It may have been released or renamed.`,
  family_mismatch: ({ asked, family }) =>
    `An ${family} site or subnet cannot have ${asked} addresses. Add a separate ${asked} subnet for them.`,
  pool_draining: ({ pool }) => `${pool} is draining, so nothing can be added to it. You can stop that in its Settings tab.`,
  pool_exhausted: exhaustedSentence,
  pool_in_use: inUseSentence,
  pool_is_alias: ({ alias, pools }) => `${alias} is a former name of ${pools.join(", ")}. Use the current name.`,
  pool_not_found: ({ pool }) => pool && `There is no site or subnet ${pool}.`,
  prefix_length_out_of_bounds: ({ minPrefixLength: min, maxPrefixLength: max }) =>
    `The size must be ${min === max ? `/${min}` : `from /${min} to /${max}`} here.`,
  vlan_taken: ({ pool, vlan, vlanDomain }) => `${pool} already has VLAN ${vlan} in the domain ${vlanDomain}.`,
  vlans_exhausted: ({ vlanDomain, vlanRanges }) =>
    `The domain ${vlanDomain} has no free VLAN in ${vlanRanges.join(", ")}. Widen its ranges, or enter a VLAN.`,
};

/**
 * A copy of a problem whose texts use the console's words.
 * @param {Problem} problem
 * @param {PoolFinder} findPool
 * @returns {Problem}
 */
export function inConsoleWords(problem, findPool) {
  const reword = (text = "") => reworded(text.replace(/^operations\[\d+\] was refused, so nothing was applied: /, ""), findPool);
  // Do not reword a refused sign-in: there, "claim" means a JWT claim, not a host.
  if (problem.status === 401) return problem;
  return {
    ...problem,
    detail: SENTENCES[problem.code]?.(problem, findPool) || reword(problem.detail),
    fields: problem.fields?.map((it) =>
      /jwt/i.test(it.field) ? it : { ...it, problem: reword(it.problem), allowed: reword(it.allowed) },
    ),
  };
}

/**
 * Says what is in the way of a block. The API reports only one prefix of a range, so the range comes from the pool.
 * @param {string} cidr The block that was asked for.
 * @param {Allocation} held
 * @param {PoolFinder} findPool
 */
export function takenSentence(cidr, held, findPool) {
  const pool = typeof held.pool === "string" ? findPool(held.pool) : undefined;
  const [asked, block] = [between(ip.prefix(cidr)), between(ip.prefix(held.cidr))];
  const entry = pool && rangeOfBlock(poolRanges(pool), held);
  const end = pool && held.reservedAs === "EndReservation" ? endRanges(pool).find((it) => covers(it.range, block)) : undefined;
  const range = (entry ?? end)?.range ?? block;
  const isSame = covers(asked, range) && covers(range, asked);
  const subject = `${ip.short(cidr)} ${isSame ? "is" : covers(range, asked) ? "is in" : "overlaps"}`;
  const place = isSame ? "" : ` (${ip.short(held.cidr)})`;
  if (held.phase === "Released") {
    const until = held.reclaimAt ? dateTime(held.reclaimAt) : "an operator frees it";
    const kept = `kept for ${held.claim ?? "another tenant"}, which was released or moved, until ${until}`;
    return isSame ? `${subject} ${kept}.` : `${subject} ${ip.short(held.cidr)}. That is ${kept}.`;
  }
  if (held.child) return `${subject} the ${poolNoun(findPool(held.child))} ${held.child}${place}.`;
  if (held.claim) {
    const holder = `the ${claimNoun(held.cidr, held.purpose)} ${held.claim}`;
    return `${subject} ${isSame ? "taken by " : ""}${holder}${place}.`;
  }
  if (!held.reservedAs) return `${subject} ${isSame ? "" : `${ip.short(held.cidr)}, which is `}taken by another tenant.`;
  const span = isSame ? "" : ` ${rangeText(range)}`;
  if (held.reservedAs === "EndReservation") return `${subject} the reserved range${span} at an end of the ${poolNoun(pool)}.`;
  if (held.reservedAs !== "Exclusion") return `${subject} the ${reservedFor(held)}${span}.`;
  return `${subject} ${isSame ? "excluded" : `the excluded range${span}`}${held.reason ? ` (${held.reason})` : ""}.`;
}

/**
 * Says which site or subnet has a name. If no pool is found, the sentence says that the name may be a pool's former name.
 * @param {string} name
 * @param {PoolFinder} findPool
 */
export function nameTakenSentence(name, findPool) {
  const pool = findPool(name);
  if (!pool) return `Another site or subnet has the name ${name}, or had it before.`;
  const place = typeof pool.parent === "string" ? `in ${pool.parent}` : `at ${pool.status.allocatedCIDRs[0]}`;
  return `A ${poolNoun(pool)} ${name} already exists ${place}. Names are unique across all sites.`;
}

/** @type {(problem: {pool: string, prefixLength: number, largestFreePrefixLength?: number}, findPool: PoolFinder) => string} */
function exhaustedSentence({ pool: name, prefixLength, largestFreePrefixLength: largest }, findPool) {
  const pool = findPool(name);
  if (prefixLength !== (pool?.status.family === "IPv6" ? 128 : 32)) {
    return `${name} has no free /${prefixLength}.${largest ? ` Its largest free block is a /${largest}.` : ""}`;
  }
  const isReserving = pool && poolRanges(pool).length > 0;
  const advice = isReserving ? " To use an address in a DHCP range or an excluded range, enter that address." : "";
  return `${name} has no free address for a host.${advice}`;
}

/** @param {{pool: string, claims?: number, children?: number, cidr?: string, dhcpRange?: string}} problem */
function inUseSentence({ pool, claims, children, cidr, dhcpRange }) {
  if (dhcpRange) return `DHCP clients may have leases in ${dhcpRange}. First remove that range of ${pool}, and free it.`;
  if (cidr) return `${cidr} of ${pool} is in use.`;
  const hosts = claims && `${plural(claims, "host")} or ${claims === 1 ? "block" : "blocks"}`;
  return `${pool} still has ${[children && plural(children, "subnet"), hosts].filter(Boolean).join(" and ")}.`;
}
