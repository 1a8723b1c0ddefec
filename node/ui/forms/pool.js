// Forms that edit, rename, drain and delete pools, and create tenants.

/** @import {Pool} from "../types.js" */
/** @import {Field} from "./form.js" */

import { h } from "../lib/dom.js";
import { isSite } from "../lib/pool-defaults.js";
import { poolNoun } from "../lib/vocabulary.js";
import { tenantPath } from "../state/api.js";
import { parentOf, poolsAt, siteOf } from "../state/pools.js";
import { currentRoute, go, href, poolHref } from "../state/route.js";
import { loadTenants, mayReshape } from "../state/session.js";
import { toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { lines, NAME } from "./fields.js";
import { openDialog, refusal } from "./form.js";
import { freePoolName, nameRemedy } from "./names.js";
import { poolEdit, poolFields, showInherited } from "./pool-fields.js";
import { NOTE } from "./settings.js";
import { domainDetails, vlanRemedy } from "./vlan.js";

/** @type {Field} */
const CIDRS = {
  name: "cidrs",
  label: "Networks",
  type: "lines",
  required: true,
  placeholder: "10.0.0.0/16, one per line",
  codes: ["cidr_overlap", "family_mismatch", "not_private", "pool_in_use"],
};

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function editPool(tenant, pool) {
  const { name, status } = pool;
  const cidrsField = pool.parent || !mayReshape(tenant, pool) ? [] : [{ ...CIDRS, value: status.allocatedCIDRs.join("\n") }];
  openDialog(`Edit ${name}`, "Existing hosts keep their addresses.", {
    fields: [...cidrsField, ...poolFields(tenant, pool)],
    submit: "Save",
    adapt: (form) => showInherited(form, pool, parentOf(pool)),
    remedy: (problem, form) => vlanRemedy(tenant, problem, form, parentOf(pool)),
    request: async (_, edited) => {
      const { body, flags } = poolEdit(edited, pool, parentOf(pool));
      const cidrs = edited.cidrs === undefined ? status.allocatedCIDRs : lines(edited.cidrs);
      const add = cidrs.filter((cidr) => !status.allocatedCIDRs.includes(cidr));
      const remove = status.allocatedCIDRs.filter((cidr) => !cidrs.includes(cidr));
      const isResized = add.length + remove.length > 0;
      // CIDRs that stay keep their own gateways and subnets.
      if (isResized)
        body.cidrs = cidrs.map((cidr) => pool.cidrs?.find((old) => typeof old !== "string" && old.cidr === cidr) ?? cidr);
      const hasOtherEdits = Object.keys(edited).some((field) => field !== "cidrs" && field !== "drain");
      const commands = [
        isResized && ipamctl(tenant, ["pool", "resize", name], { add, remove }),
        hasOtherEdits && ipamctl(tenant, ["pool", "edit", name], { ...flags, drain: undefined }),
        "drain" in body && ipamctl(tenant, ["pool", "drain", name], { end: !body.drain }),
      ];
      return {
        method: "PATCH",
        path: tenantPath(tenant, "pools", name),
        headers: { "If-Revision": String(status.revision) },
        body,
        command: commands.filter(Boolean).join(" && "),
      };
    },
    preview: (/** @type {Pool} */ { status: { vlan } }) =>
      vlan !== status.vlan && `${name} will have ${vlan ? `VLAN ${vlan}` : "no VLAN"}.`,
    details: (edited) => domainDetails(pool, edited),
    done: () => toast(`Saved ${name}.`),
  });
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function renamePool(tenant, pool) {
  const { name, status } = pool;
  const place = { site: siteOf(pool), family: status.family };
  let newName = "";
  openDialog(`Rename ${name}`, `The ${poolNoun(pool)} keeps its addresses, settings and ${isSite(pool) ? "subnets" : "hosts"}.`, {
    fields: [{ ...NAME, label: "New name" }],
    submit: "Rename",
    request(values) {
      newName = values.name ?? "";
      if (!newName || newName === name) throw refusal("name", "Enter a name other than the current one.");
      const command = ipamctl(tenant, ["pool", "rename", name, newName]);
      return { method: "POST", path: tenantPath(tenant, "pools", name, "rename"), body: { name: newName }, command };
    },
    remedy: (problem, form) => nameRemedy(problem, form, (typed) => (typed === name ? "" : freePoolName(typed, place))),
    preview: () => [
      `${name} becomes `,
      h("strong", {}, newName),
      ". The old name keeps working in links and scripts, so no other site or subnet can take it.",
    ],
    async warn() {
      const labeled = poolsAt(name).filter((other) => other.name !== name);
      const names = labeled.slice(0, 5).map((other) => other.name);
      return labeled.length > 0
        ? `Afterwards, change the label site=${name} of ${names.join(", ")}${labeled[5] ? " and others" : ""}.`
        : "";
    },
    done(_, warning) {
      toast(`Renamed ${name} to ${newName}. ${warning}`);
      go(poolHref(newName, currentRoute().params));
    },
  });
}

/**
 * Starts or ends draining a pool.
 * @param {string} tenant
 * @param {Pool} pool
 */
export function toggleDrain(tenant, { name, drain }) {
  const introduction = drain
    ? `New hosts and subnets can be added to ${name} again.`
    : `Nothing new can be added to ${name}. Existing hosts keep their addresses.`;
  openDialog(drain ? `Stop draining ${name}?` : `Drain ${name}?`, introduction, {
    fields: [],
    submit: drain ? "Stop draining" : "Drain",
    request: () => ({
      method: "PATCH",
      path: tenantPath(tenant, "pools", name),
      body: { drain: !drain },
      command: ipamctl(tenant, ["pool", "drain", name], { end: drain }),
    }),
    done: () => toast(drain ? `${name} has stopped draining.` : `${name} is draining.`),
  });
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function deletePool(tenant, pool) {
  const { name, status } = pool;
  const [parent, noun] = [parentOf(pool), poolNoun(pool)];
  openDialog(`Delete ${name}?`, `Only a ${noun} without hosts, subnets and DHCP ranges can be deleted.`, {
    fields: [],
    submit: `Delete ${noun}`,
    danger: true,
    request: () => ({
      method: "DELETE",
      path: tenantPath(tenant, "pools", name),
      headers: { "If-Revision": String(status.revision) },
      command: ipamctl(tenant, ["pool", "delete", name], { "if-revision": status.revision, yes: true }),
    }),
    preview: () => `The ${noun} is empty. Deleting it cannot be undone.`,
    done: () => {
      toast(`Deleted ${name}.`);
      go(parent ? poolHref(parent.name) : href({}));
    },
  });
}

export function createTenant() {
  openDialog("New tenant", "A tenant owns sites, subnets and hosts, and is isolated from other tenants.", {
    fields: [NAME, NOTE],
    submit: "Create tenant",
    request: ({ name }, { description }) => ({
      method: "POST",
      path: "v1/tenants",
      body: { name, description },
      command: ipamctl("", ["tenant", "create", name || "NAME"], { description }),
    }),
    preview: (_, status) => {
      if (status === 200) throw refusal("name", "A tenant with this name already exists.");
      return undefined;
    },
    done: async ({ name }) => {
      await loadTenants();
      go(href({ tenant: name }));
    },
  });
}
