// Finds out who made a change, which watch events do not say.

/** @import {Holding} from "../types.js" */
/** @import {Change} from "./events.js" */

import { list, tenantPath } from "./api.js";
import { actorName, hasRole, session } from "./session.js";

const AUDIT_ROWS_MAX = 3000;

/**
 * The actors of some changes, by revision. One revision is one request, so it has one actor.
 * @param {string} tenant
 * @param {Change[]} changes Newest first.
 * @returns {Promise<Map<number, string>>}
 */
export async function findActors(tenant, changes) {
  const actors = new Map();
  const oldest = changes.at(-1);
  if (!oldest) return actors;
  if (hasRole("viewer")) {
    const audit = await list("v1/audit", { tenant, since: oldest.at }, AUDIT_ROWS_MAX);
    // Without access control there are no actors, only client addresses.
    for (const { revision, actor, source } of audit.items) actors.set(revision, actor ? actorName(actor) : source);
  } else if (session.identity?.accessControl) {
    // The user cannot read the audit log, which needs a role for all tenants. Use the tenant's history, which has the
    // actors of claims and releases.
    for (const { revision, cidr, name } of changes) {
      if (!cidr || actors.has(revision)) continue;
      /** @type {Holding[]} */
      const history = (await list(tenantPath(tenant, "history"), { cidr, claim: name }, 1000)).items;
      const began = history.find((holding) => holding.fromRevision === revision);
      const actor = began?.fromBy ?? history.find((holding) => holding.toRevision === revision)?.toBy;
      actors.set(revision, actor && actorName(actor));
    }
  }
  return actors;
}
