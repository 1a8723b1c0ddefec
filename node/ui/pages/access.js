// The tokens and role bindings of the cluster, for administrators.

/** @import {Role} from "../types.js" */
/** @import {Route} from "../state/route.js" */

import { createBinding, createToken, describeRoles, removeCredential } from "../forms/access.js";
import { h, patch } from "../lib/dom.js";
import { list } from "../state/api.js";
import { actorName, session } from "../state/session.js";
import { badge, button, table, time } from "../widgets/parts.js";

/**
 * @typedef {object} Credential A token or a binding.
 * @property {string} name
 * @property {Role[]} roles
 * @property {string} [issuer]
 * @property {string} [subject]
 * @property {string} [group]
 * @property {string} [jwtClaim]
 * @property {string} [certificate]
 * @property {{createdAt: string, createdBy?: string, expiresAt?: string, lastUsedAt?: string}} status
 */

/** @param {Route} route */
export function accessPage({ tenant }) {
  const element = h("div");

  async function update() {
    const [tokens = [], bindings = []] = await Promise.all(
      ["v1/tokens", "v1/bindings"].map(async (path) => (await list(path, {}, Infinity)).items),
    );
    const unsecured = "Access control is off, so anyone who reaches the cluster may do everything.";
    patch(
      element,
      h(
        "div",
        { class: "page-head" },
        h("div", {}, h("h1", {}, "Access"), h("p", { class: "muted" }, "Who may use ipamd, and with which role.")),
      ),
      session.identity?.accessControl === false && h("p", { class: "callout warning" }, unsecured),
      sectionHead("Bindings", "Roles for people who use single sign-on, service accounts and certificates.", () =>
        createBinding(tenant),
      ),
      bindings.length > 0 && table("Bindings", ["Name", "Roles", "For", "Created", "Last used", ""], bindings.map(bindingRow)),
      sectionHead("Tokens", "Secrets for programs, and for people without single sign-on.", () => createToken(tenant)),
      tokens.length > 0 && table("Tokens", ["Name", "Roles", "Expires", "Created", "Last used", ""], tokens.map(tokenRow)),
    );
  }

  return { title: "Access", element, update };
}

/**
 * @param {string} title
 * @param {string} purpose
 * @param {() => unknown} create
 */
function sectionHead(title, purpose, create) {
  return h(
    "div",
    { class: "page-head section" },
    h("div", {}, h("h2", {}, title), h("p", { class: "muted" }, purpose)),
    h("div", { class: "actions" }, button(`New ${title.toLowerCase().slice(0, -1)}`, create, "primary")),
  );
}

/** @param {Credential} token */
function tokenRow({ name, roles, status }) {
  const isExpired = Date.parse(status.expiresAt ?? "") < Date.now();
  return [
    h("strong", {}, name),
    describeRoles(roles),
    isExpired ? badge("Expired", "warning") : (time(status.expiresAt) ?? "Never"),
    ...usage(status),
    button("Revoke…", () => removeCredential("token", name), "danger"),
  ];
}

/** @param {Credential} binding */
function bindingRow({ name, roles, issuer, subject, group, jwtClaim, certificate, status }) {
  const kind = group ? "Group" : subject ? "Subject" : "Certificate";
  return [
    h("strong", {}, name),
    describeRoles(roles),
    [
      `${kind} `,
      h("code", {}, group ?? subject ?? certificate),
      issuer && h("small", {}, jwtClaim ? `${jwtClaim} of ${issuer}` : issuer),
    ],
    ...usage(status),
    button("Delete…", () => removeCredential("binding", name), "danger"),
  ];
}

/** @param {Credential["status"]} status */
function usage({ createdAt, createdBy, lastUsedAt }) {
  return [[time(createdAt), createdBy && h("small", {}, `by ${actorName(createdBy)}`)], time(lastUsedAt) ?? "Never"];
}
