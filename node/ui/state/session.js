// Who is signed in, and what their roles allow. The server enforces the roles; the console only hides actions.

/** @import {Pool, WhoAmI} from "../types.js" */

import { get, list, token } from "./api.js";
import { lineage } from "./pools.js";

const ROLES = ["viewer", "user", "operator", "admin"];
const TENANTS_MAX = 5000;

export const session = {
  /** @type {WhoAmI | undefined} */
  identity: undefined,
  /** @type {string[]} The tenants that the user can see. */
  tenants: [],
};

/**
 * Loads the identity and its tenants, and returns whether the roles have changed. Throws an `ApiError` with status 401 if a valid
 * token is needed.
 */
export async function loadSession() {
  const identity = await get("v1/whoami");
  await loadTenants();
  const isChanged = JSON.stringify(identity.roles) !== JSON.stringify(session.identity?.roles);
  session.identity = identity;
  return isChanged;
}

export async function loadTenants() {
  session.tenants = (await list("v1/tenants", {}, TENANTS_MAX)).items.map((tenant) => tenant.name);
}

/** Forgets the token. Reloading also drops everything that was read with it. */
export function signOut() {
  token.clear();
  location.replace(location.pathname);
}

/**
 * The user's highest role in a pool, in a whole tenant if no pool is given, or across all tenants if no tenant is.
 * @param {string} [tenant]
 * @param {Pool["parent"]} [pool] The name of one of the tenant's pools. A role that is limited to pools never covers another
 *   tenant's pool.
 */
export function roleIn(tenant, pool) {
  if (session.identity?.accessControl === false) return "admin";
  const names = typeof pool === "string" ? lineage(pool) : [];
  const held = grantsIn(tenant).map(({ role, pools }) => (!pools || pools.some((it) => names.includes(it)) ? role : "viewer"));
  return ROLES.findLast((role) => held.includes(role));
}

/**
 * Whether the user has at least `role` in a pool, in a whole tenant if no pool is given, or across all tenants if no tenant is.
 * @param {"viewer" | "user" | "operator" | "admin"} role
 * @param {string} [tenant]
 * @param {Pool["parent"]} [pool]
 */
export function hasRole(role, tenant, pool) {
  return ROLES.indexOf(roleIn(tenant, pool) ?? "") >= ROLES.indexOf(role);
}

/**
 * Whether the user may resize, split, merge or delete a pool. A role that is limited to the pool itself may not.
 * @param {string} tenant
 * @param {Pool} pool
 */
export function mayReshape(tenant, pool) {
  return hasRole("operator", tenant, pool.parent);
}

/**
 * The user's roles that are limited to some pools, and that are higher than the user's role in the whole tenant.
 * @param {string} tenant
 */
export function limitedRoles(tenant) {
  const everywhere = ROLES.indexOf(roleIn(tenant) ?? "");
  return grantsIn(tenant).filter(({ role }) => ROLES.indexOf(role) > everywhere);
}

/** @param {string} [tenant] */
function grantsIn(tenant) {
  return (
    session.identity?.roles.filter((grant) => ROLES.includes(grant.role) && (!grant.tenant || grant.tenant === tenant)) ?? []
  );
}

/**
 * An actor such as `token:dana` for display.
 * @param {string} actor
 */
export function actorName(actor) {
  return actor.replace(/^(token|subject):/, "");
}
