// What can be done with selected claims, in a pool's Addresses tab and in the table of hosts.

/** @import {Selected} from "../forms/bulk.js" */

import { editClaims, releaseClaims } from "../forms/claims.js";
import { moveClaims } from "../forms/renumber.js";
import { commonNoun } from "../lib/vocabulary.js";
import { button } from "../widgets/parts.js";

/**
 * @param {string} tenant
 * @param {Selected} chosen
 */
export function claimActions(tenant, chosen) {
  const selected = { ...chosen, noun: commonNoun(chosen.rows) };
  return [
    button("Edit…", () => editClaims(tenant, selected), "primary"),
    button("Move…", () => moveClaims(tenant, selected)),
    button("Release…", () => releaseClaims(tenant, selected), "danger"),
  ];
}
