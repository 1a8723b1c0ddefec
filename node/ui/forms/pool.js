// Forms that create, edit, drain and delete pools, and create tenants.

/** @import {Pool} from "../types.js" */
/** @import {Field} from "./form.js" */

import { h } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { tenantPath } from "../state/api.js";
import { parentOf } from "../state/pools.js";
import { go, href, poolHref } from "../state/route.js";
import { hasRole, loadTenants, mayReshape } from "../state/session.js";
import { button, toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { lines, NAME, sizeOptions } from "./fields.js";
import { openDialog, refusal } from "./form.js";
import { poolEdit, poolFields } from "./pool-fields.js";
import { NOTE } from "./settings.js";
import { addSubnets } from "./subnets.js";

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
 * Opens the dialog that creates a top-level pool, or a child pool of `parent`.
 * @param {string} tenant
 * @param {Pool} [parent]
 * @param {string} [selected] The block to offer for a child pool.
 */
export function createPool(tenant, parent, selected) {
  const several = () => {
    document.querySelector("dialog")?.close();
    if (parent) addSubnets(tenant, parent);
  };
  const introduction = parent
    ? ["A child pool takes a block of its parent and has its own rules. ", button("Add several subnets at once", several)]
    : "A pool is address space to claim blocks from.";
  openDialog(parent ? `New child pool in ${parent.name}` : "New pool", introduction, {
    fields: [NAME, ...placementFields(parent, selected), ...permitted(tenant, poolFields(undefined, parent?.status))],
    submit: "Create pool",
    request: (values, edited) => {
      const { graceSeconds = "", returnByName = "" } = values;
      const { body, flags } = poolEdit({ ...edited, graceSeconds, returnByName }, undefined, parent?.status);
      const owner = values.owner || undefined;
      const cidr = values.cidr || undefined;
      const prefixLength = parent && !cidr ? Number(values.prefixLength) : undefined;
      if (cidr && edited.prefixLength && !cidr.endsWith(`/${edited.prefixLength}`))
        throw refusal("prefixLength", "The CIDR has another size. Choose that size, or empty the CIDR.");
      const space = values.space || undefined;
      const cidrs = parent ? undefined : lines(values.cidrs);
      // As with `ipamctl pool create`, a pool of single addresses with a gateway reserves those that no host can use.
      const lengths = [body.defaultPrefixLength, body.maxPrefixLength];
      const hasGateway = values.gateway && values.gateway !== "off";
      if (hasGateway && !body.allAddresses && lengths.every((length) => !length || length === 32 || length === 128))
        body.usableOnly = true;
      const placement = { parent: parent?.name, cidr: cidrs ?? cidr, length: prefixLength, space, owner };
      return {
        method: "POST",
        path: tenantPath(tenant, "pools"),
        body: { name: values.name, parent: parent?.name, cidr, cidrs, prefixLength, space, owner, ...body },
        command: ipamctl(tenant, ["pool", "create", values.name || "NAME"], { ...placement, ...flags }),
      };
    },
    preview: (/** @type {Pool} */ pool, status) => {
      if (status === 200) throw refusal("name", "A pool with this name already exists.");
      const cidrs = h("strong", { class: "address" }, pool.status.allocatedCIDRs.join(", "));
      return ["The pool will have ", cidrs, `, ${plural(pool.status.capacity.total, "address")}.`];
    },
    done: (/** @type {Pool} */ pool) => {
      toast(`Created pool ${pool.name}.`);
      go(poolHref(pool.name));
    },
  });
  // The dialog would start at the button in its introduction.
  /** @type {HTMLElement | null} */ (document.querySelector("dialog[open] input"))?.focus();
}

/**
 * @param {Pool} [parent]
 * @param {string} [cidr]
 * @returns {Field[]}
 */
function placementFields(parent, cidr) {
  if (!parent)
    return [
      CIDRS,
      { name: "space", label: "Space", placeholder: "default", hint: "Pools in different spaces may overlap.", advanced: true },
    ];
  const { allocatedCIDRs, minPrefixLength, maxPrefixLength } = parent.status;
  const options = sizeOptions(ip.prefix(allocatedCIDRs[0] ?? "").bits, minPrefixLength, maxPrefixLength);
  const value = String(Math.min(maxPrefixLength, minPrefixLength + 4));
  const codes = ["address_taken", "family_mismatch"];
  const owner = { name: "owner", label: "Owner", placeholder: "optional; cannot be changed later", advanced: true };
  if (cidr) return [{ name: "cidr", label: "CIDR", value: cidr, required: true, codes }, owner];
  return [
    { name: "cidr", label: "CIDR", placeholder: `within ${allocatedCIDRs[0]}`, codes },
    {
      name: "prefixLength",
      label: "Size",
      options,
      value,
      hint: "Without a CIDR, the pool gets the next free block of this size.",
      codes: ["pool_exhausted"],
    },
    owner,
  ];
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function editPool(tenant, pool) {
  const { name, status } = pool;
  const inherited = parentOf(pool)?.status;
  const cidrsField = pool.parent ? [] : [{ ...CIDRS, value: status.allocatedCIDRs.join("\n") }];
  openDialog(`Edit ${name}`, "Existing claims keep their blocks.", {
    fields: permitted(tenant, [...cidrsField, ...poolFields(pool, inherited)], pool),
    submit: "Save",
    request: (_, edited) => {
      const { body, flags } = poolEdit(edited, pool, inherited);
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
    done: () => toast(`Saved pool ${name}.`),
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
  openDialog(`Delete ${name}?`, "Only a pool without claims, child pools and DHCP ranges can be deleted.", {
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
  openDialog("New tenant", "A tenant owns pools and claims, and is isolated from other tenants.", {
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

/**
 * The fields without those that a role limited to pools cannot set.
 * @param {string} tenant
 * @param {Field[]} fields
 * @param {Pool} [pool] Absent for a new pool.
 */
function permitted(tenant, fields, pool) {
  const fixed = ["sharedWith", ...(pool && !mayReshape(tenant, pool) ? ["cidrs", "keepEmptySeconds"] : [])];
  return hasRole("operator", tenant) ? fields : fields.filter(({ name }) => !fixed.includes(name));
}
