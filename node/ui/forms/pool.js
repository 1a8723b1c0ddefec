// Forms that edit, drain and delete pools, and create tenants.

/** @import {Pool} from "../types.js" */
/** @import {Field} from "./form.js" */

import { tenantPath } from "../state/api.js";
import { parentOf } from "../state/pools.js";
import { go, href, poolHref } from "../state/route.js";
import { loadTenants, mayReshape } from "../state/session.js";
import { toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { lines, NAME } from "./fields.js";
import { openDialog, refusal } from "./form.js";
import { poolEdit, poolFields, showInherited } from "./pool-fields.js";
import { NOTE } from "./settings.js";
import { domainDetails, vlanRemedy } from "./vlan.js";

/** @type {Field} */
const CIDRS = {
  name: "cidrs",
  label: "CIDRs",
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
  openDialog(`Edit ${name}`, "Existing claims keep their blocks.", {
    fields: [...cidrsField, ...poolFields(tenant, pool)],
    submit: "Save",
    adapt: (form) => showInherited(form, pool, parentOf(pool)),
    remedy: (problem, form) => vlanRemedy(tenant, problem, form, parentOf(pool)),
    request: async (_, edited) => {
      const { body, flags } = await poolEdit(edited, pool, parentOf(pool));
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
 * Starts or ends draining a pool.
 * @param {string} tenant
 * @param {Pool} pool
 */
export function toggleDrain(tenant, { name, drain }) {
  const introduction = drain
    ? "The pool will allocate new blocks again."
    : "The pool will refuse new claims. Existing claims keep their blocks.";
  openDialog(drain ? `Stop draining ${name}?` : `Drain ${name}?`, introduction, {
    fields: [],
    submit: drain ? "Stop draining" : "Drain",
    request: () => ({
      method: "PATCH",
      path: tenantPath(tenant, "pools", name),
      body: { drain: !drain },
      command: ipamctl(tenant, ["pool", "drain", name], { end: drain }),
    }),
    done: () => toast(drain ? `Pool ${name} allocates again.` : `Pool ${name} is draining.`),
  });
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function deletePool(tenant, pool) {
  const { name, status } = pool;
  const parent = parentOf(pool);
  openDialog(`Delete ${name}?`, "Only a pool without claims, subnets and DHCP ranges can be deleted.", {
    fields: [],
    submit: "Delete pool",
    danger: true,
    request: () => ({
      method: "DELETE",
      path: tenantPath(tenant, "pools", name),
      headers: { "If-Revision": String(status.revision) },
      command: ipamctl(tenant, ["pool", "delete", name], { "if-revision": status.revision, yes: true }),
    }),
    preview: () => "The pool is empty. Deleting it cannot be undone.",
    done: () => {
      toast(`Deleted pool ${name}.`);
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
