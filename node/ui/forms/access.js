// The forms that create and remove tokens and role bindings.

/** @import {Pool, Role} from "../types.js" */
/** @import {Field, Values} from "./form.js" */

import { h } from "../lib/dom.js";
import { list, tenantPath } from "../state/api.js";
import { loadProviders } from "../state/oidc.js";
import { POOLS_MAX } from "../state/pools.js";
import { session } from "../state/session.js";
import { button, toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { NAME } from "./fields.js";
import { copy, openDialog, refusal } from "./form.js";

const DAY_SECONDS = 86_400;

/** @param {{warnings?: string[]}} answer */
const warn = async ({ warnings = [] }) => warnings.map((text) => `Warning: ${text}.`).join(" ");

/**
 * @param {string} tenant The tenant that the form starts with.
 * @param {string} [pool] The pool that the field "Only in" starts with.
 * @returns {Promise<Field[]>}
 */
async function roleFields(tenant, pool) {
  /** @type {{items: Pool[]} | undefined} */
  const known = tenant ? await list(tenantPath(tenant, "pools"), {}, POOLS_MAX).catch(() => undefined) : undefined;
  return [
    {
      name: "role",
      label: "Role",
      value: pool && "user",
      options: [
        ["viewer", "Viewer: read only"],
        ["user", "User: also adds and releases hosts"],
        ["operator", "Operator: also manages sites and subnets"],
        ["admin", "Admin: everything, in all tenants"],
      ],
    },
    {
      name: "tenant",
      label: "Tenant",
      value: tenant,
      options: [["", "All tenants"], ...session.tenants.map((name) => /** @type {[string, string]} */ ([name, name]))],
    },
    {
      name: "pools",
      label: "Only in",
      value: pool,
      placeholder: "all sites and subnets",
      hint: "Names of subnets or sites, with commas between them. The role covers everything inside them, and still reads the whole tenant.",
      suggestions: known?.items.map(({ name }) => name),
      codes: ["pool_not_found", "pool_is_alias"],
    },
  ];
}

/**
 * Reads the role from the form's values, and returns it as `roles` for the request and as `flags` for `ipamctl`.
 * @param {Values} values
 */
function parseRole({ role = "", tenant, pools: text = "" }) {
  if (role === "admin" && tenant) throw refusal("tenant", "An admin has access to every tenant. Choose All tenants.");
  const pools = text.split(/[\s,]+/).filter(Boolean);
  if (pools.length > 0 && !["user", "operator"].includes(role))
    throw refusal("role", "Choose User or Operator for these sites or subnets.");
  if (pools.length > 0 && !tenant) throw refusal("tenant", "Choose the tenant of these sites or subnets.");
  if (pools.some((name) => name.includes("/"))) throw refusal("pools", "Enter the name of the site or subnet, not its address.");
  return {
    roles: [{ role, tenant: tenant || undefined, pools }],
    flags: { role: tenant ? `${role}@${tenant}` : role, pool: pools },
  };
}

/** @param {Role[]} roles */
export function describeRoles(roles) {
  const described = roles.map(({ role, tenant, node, pools }) => {
    const limit = pools ? ` (only ${pools.join(", ")})` : "";
    return `${role}${node ? ` ${node}` : ""} in ${tenant ?? "all tenants"}${limit}`;
  });
  return described.join(", ");
}

/**
 * Gives a colleague a role in one pool: by a binding if there is single sign-on, and otherwise by a token.
 * @param {string} tenant
 * @param {string} pool
 */
export async function giveAccess(tenant, pool) {
  const providers = await loadProviders().catch(() => []);
  return (providers.length > 0 ? createBinding : createToken)(tenant, pool);
}

/**
 * @param {string} tenant
 * @param {string} [pool]
 */
export async function createToken(tenant, pool) {
  /** @type {[string, string][]} */
  const lifetimes = [1, 7, 30, 90, 365].map((days) => [String(days), days === 1 ? "In 1 day" : `In ${days} days`]);
  openDialog("New token", "A token lets a person or a program sign in. Its name appears in the history.", {
    fields: [
      { ...NAME, placeholder: "such as dana or ci" },
      ...(await roleFields(tenant, pool)),
      { name: "days", label: "Expires", value: "90", options: [...lifetimes, ["", "Never"]] },
    ],
    submit: "Create token",
    request: (values) => {
      const { name = "", days } = values;
      const { roles, flags } = parseRole(values);
      return {
        path: "v1/tokens",
        method: "POST",
        body: { name, roles, expiresInSeconds: days ? Number(days) * DAY_SECONDS : undefined },
        command: ipamctl("", ["token", "create", name], { ...flags, "expires-in": days ? `${days}d` : undefined }),
      };
    },
    preview: ({ name, roles }) => `${name} will be ${describeRoles(roles)}.`,
    done: showSecret,
  });
}

/** @param {{name: string, token: string}} created */
function showSecret({ name, token }) {
  const secret = h("code", { class: "secret" }, token);
  /** @type {HTMLDialogElement} */
  const dialog = h(
    "dialog",
    { "aria-label": `Token ${name}` },
    h("h2", {}, `Token ${name}`),
    h("p", { class: "muted" }, "Copy it now. It is shown only once, and cannot be retrieved later."),
    secret,
    h(
      "div",
      { class: "actions" },
      button("Copy", () => copy(secret), "primary"),
      button("Done", () => dialog.close()),
    ),
  );
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}

/**
 * @param {string} tenant
 * @param {string} [pool]
 */
export async function createBinding(tenant, pool) {
  const [provider] = await loadProviders().catch(() => []);
  const introduction = provider
    ? "Gives a role to people who use single sign-on. Someone without a role sees their subject and groups when they sign in."
    : "Gives a role to the holders of JWTs or a certificate. Single sign-on is not set up, so give a colleague a token instead.";
  openDialog("New binding", introduction, {
    fields: [
      { ...NAME, placeholder: "such as network-team" },
      {
        name: "kind",
        label: "For",
        options: [
          ["group", "A group"],
          ["subject", "One person (subject)"],
          ["certificate", "A client certificate"],
        ],
      },
      { name: "subject", label: "Who", required: true, hint: "The group, the subject or the common name, exactly as issued." },
      ...(await roleFields(tenant, pool)),
      { name: "issuer", label: "Issuer", placeholder: provider?.issuer ?? "https://…", advanced: Boolean(provider) },
      {
        name: "jwtClaim",
        label: "JWT claim",
        placeholder: "such as sub or email",
        hint: "The claim that has this subject or group. Needed only if the issuer is configured with several.",
        advanced: true,
      },
    ],
    submit: "Create binding",
    request: (values) => {
      const { name = "", kind = "", subject, jwtClaim } = values;
      const { roles, flags } = parseRole(values);
      const issuer = values.issuer || (kind === "certificate" ? undefined : provider?.issuer);
      if (subject && (kind === "certificate") !== !issuer) {
        throw refusal("issuer", issuer ? "A certificate has no issuer here." : "Enter the issuer of the JWTs.");
      }
      const bearer = { issuer, [kind]: subject || undefined };
      return {
        path: "v1/bindings",
        method: "POST",
        body: { name, ...bearer, jwtClaim: jwtClaim || undefined, roles },
        command: ipamctl("", ["binding", "create", name], { ...bearer, "jwt-claim": jwtClaim || undefined, ...flags }),
      };
    },
    preview: (made) => `${made.group ?? made.subject ?? made.certificate} will be ${describeRoles(made.roles)}.`,
    warn,
    done: ({ name }, warning) => toast(`Binding ${name} created. ${warning}`),
  });
}

/**
 * @param {"token" | "binding"} kind
 * @param {string} name
 */
export function removeCredential(kind, name) {
  const [verb, label] = kind === "token" ? ["revoke", "Revoke"] : ["delete", "Delete"];
  const isOwn = session.identity?.actor === `${kind}:${name}`;
  openDialog(`${label} the ${kind} ${name}?`, isOwn && "You are signed in with this token.", {
    fields: [],
    submit: label,
    danger: true,
    request: () => ({
      path: `v1/${kind}s/${encodeURIComponent(name)}`,
      method: "DELETE",
      command: ipamctl("", [kind, verb, name]),
    }),
    preview: ({ roles }) => `Its access as ${describeRoles(roles)} ends at once.`,
    warn,
    done: () => toast(`The ${kind} ${name} was ${verb}d.`),
  });
}
