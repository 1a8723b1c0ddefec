// Whether the cluster accepts the VLAN fields of pools, which it does not during an upgrade from state version 6.

import { decode, open, problemOf, tenantPath } from "./api.js";
import { health } from "./health.js";
import { hasRole, limitedRoles } from "./session.js";

const STATE_VERSION = 7;

/**
 * Whether the cluster accepts the VLAN fields of pools. Only a role for all tenants can read the state version, so for other
 * users a dry run finds out.
 * @param {string} tenant
 */
export async function hasVlanField(tenant) {
  if (health.cluster?.stateVersion) return health.cluster.stateVersion >= STATE_VERSION;
  const parent = limitedRoles(tenant).find(({ role }) => role === "operator")?.pools?.[0];
  const place = hasRole("operator", tenant) ? { cidrs: ["192.0.2.0/24"] } : { parent, prefixLength: 32 };
  const body = { name: "dry-run", vlan: 1, ...place };
  try {
    await decode(await open({ method: "POST", path: tenantPath(tenant, "pools"), query: { dryRun: true }, body }));
    return true;
  } catch (error) {
    return problemOf(error).code !== "version_refused";
  }
}
