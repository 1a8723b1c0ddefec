// The console's nouns for the API's objects. A pool is a site or a subnet, and a claim is a host, a block or a reservation.

/** @import {Pool} from "../types.js" */

import * as ip from "./ip.js";
import { isSite } from "./pool-defaults.js";

/** @typedef {(name: string) => Pool | undefined} PoolFinder */

/**
 * @type {Record<string, string>} Maps the API's words, in lower case, to the console's. Each pair takes the same article, "a" or
 *   "an".
 */
const WORDS = {
  pool: "subnet",
  "child pool": "subnet",
  "parent pool": "site",
  "root pool": "top-level network",
  parent: "site",
  claim: "host",
  allocation: "assigned block",
  allocated: "assigned",
  alias: "old name",
  cidr: "network",
  "the space": "the VRF",
};

/**
 * Matches text that may be the user's (in quotes, backticks or parentheses, or a name after "name" or "quota"), or else one of
 * the API's words with its plural ending and the word after it.
 */
const TOKEN = new RegExp(
  String.raw`"(?:[^"\\]|\\.)*"|\x60[^\x60]*\x60|\([^)]*\)|\b(?:name|quota|tenant) [\w.:~-]+|` +
    String.raw`(?<![\w.:~/-])(${Object.keys(WORDS).join("|")})(e?s)?(?![\w~/-]|[.:]\w)(?: ([\w.:~-]*\w))?`,
  "gi",
);

/**
 * Returns the console's noun for a pool: "site" or "subnet". A deleted pool, or another tenant's, counts as a subnet.
 * @param {Pool} [pool]
 */
export function poolNoun(pool) {
  return pool && isSite(pool) ? "site" : "subnet";
}

/**
 * Returns the console's noun for a claim: "host", "block" or "reservation".
 * @param {string} cidr
 * @param {string} [purpose]
 */
export function claimNoun(cidr, purpose) {
  if (purpose === "Reservation") return "reservation";
  return ip.short(cidr) === cidr ? "block" : "host";
}

/**
 * Returns a common noun for several claims: "host" or "block" if it fits all of them, otherwise "item".
 * @param {{cidr: string}[]} claims
 */
export function commonNoun(claims) {
  const [noun = "host", other] = new Set(claims.map(({ cidr }) => claimNoun(cidr)));
  return other ? "item" : noun;
}

/**
 * The words after the number of a pool's claims. The API does not count hosts and blocks separately, but a pool whose
 * claims have one address each has only hosts.
 * @param {Pool} pool
 */
export function claimsLabel({ status: { claims, capacity } }) {
  if (BigInt(capacity.allocated) <= BigInt(claims.allocated)) return claims.allocated === 1 ? "host" : "hosts";
  return claims.allocated === 1 ? "host or block" : "hosts and blocks";
}

/** @param {string} text */
export function capitalized(text) {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/**
 * Replaces the API's nouns in a sentence of the API. Names, such as `dhcp-pool`, and quoted text stay as they are.
 * @param {string} sentence
 * @param {PoolFinder} findPool
 * @returns {string}
 */
export function reworded(sentence, findPool) {
  return sentence.replace(TOKEN, (all, word, ending, next = "") => {
    if (!word) return all;
    const pool = !ending && /pool$/i.test(word) ? findPool(next) : undefined;
    const noun = `${pool ? poolNoun(pool) : WORDS[word.toLowerCase()]}${ending ? "s" : ""}`;
    return `${/^[A-Z][a-z]/.test(word) ? capitalized(noun) : noun}${next && ` ${next}`}`;
  });
}
