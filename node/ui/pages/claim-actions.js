// What can be done with selected claims, in a pool's Claims tab and in the table of hosts.

/** @import {Selected} from "../forms/bulk.js" */

import { editClaims, releaseClaims } from "../forms/claims.js";
import { moveClaims } from "../forms/renumber.js";
import { button } from "../widgets/parts.js";

/**
 * @param {string} tenant
 * @param {Selected} selected
 */
export function claimActions(tenant, selected) {
  return [
    button("Edit…", () => editClaims(tenant, selected), "primary"),
    button("Move…", () => moveClaims(tenant, selected)),
    button("Release…", () => releaseClaims(tenant, selected), "danger"),
  ];
}
