// Builds the queries for the API's search, and filters its hits. Both are needed because the API matches each word as a
// part of any text, so that `vlan 20` also finds VLAN 120, and because it recognizes a MAC address in another notation
// only if the address is complete.

/** @import {SearchHit} from "../types.js" */
/** @import {PoolFinder} from "./vocabulary.js" */

import { macsInLabel, parseMac } from "./host.js";
import * as ip from "./ip.js";
import { labelFilter } from "./labels.js";
import { isOfVlan, macPart, matcher, queryWords, VLAN_TERM } from "./match.js";
import { parseVlan } from "./pool-defaults.js";

/**
 * The queries to send. The second query, if there is one, has the parts of MAC addresses in the stored notation.
 * @param {string} query
 */
export function apiQueries(query) {
  const words = queryWords(query.replace(VLAN_TERM, (_, id) => `vlan ${Number(id)}`));
  const notated = words.map((word) => (ip.parse(word) || parseMac(word).value ? word : (macPart(word) ?? word)));
  return [...new Set([words, notated].map((list) => list.join(" ") || query))];
}

/**
 * Whether `meantHits` may drop or merge hits, so that the API's pages cannot be shown one by one.
 * @param {string} query
 */
export function needsNarrowing(query) {
  return query.search(VLAN_TERM) >= 0 || query.includes("=") || apiQueries(query).length > 1;
}

/**
 * Merges the hits of the `apiQueries` without duplicates, and keeps only the hits that match the query's VLANs and label values
 * in full: `vlan 20` drops VLAN 120.
 * @param {string} query
 * @param {SearchHit[][]} answers The hits of each of the `apiQueries`.
 * @param {PoolFinder} findPool
 */
export function meantHits(query, [typed = [], notated = []], findPool) {
  /** @param {SearchHit} hit */
  const identity = ({ kind, name, until }) => `${kind} ${name} ${until}`;
  const known = new Set(typed.map(identity));
  const hasMacPart = matcher(queryWords(query).filter(macPart).join("\n"));
  const byMac = notated.filter(({ labels }) =>
    macsInLabel(labels?.mac).some((mac) => hasMacPart({ blocks: [], texts: [], mac })),
  );
  const hits = [...typed, ...byMac.filter((hit) => !known.has(identity(hit)))];
  const { hasLabels } = labelFilter(query, hits);
  const vlans = [...query.matchAll(VLAN_TERM)].map(([, id]) => Number(id));
  return hits.filter(({ kind, name, description, labels, until }) => {
    const labeled = parseVlan(labels?.vlan ?? "").value;
    const current = kind === "Pool" && !until ? findPool(name)?.status.vlan : undefined;
    const row = { vlan: current ?? Number(labeled), texts: [name, description, ...Object.values(labels ?? {})] };
    return hasLabels(labels) && vlans.every((id) => isOfVlan(row, id));
  });
}
