// Forms that claim, reserve, edit and release blocks.

/** @import {Allocation, Claim, Pool} from "../types.js" */
/** @import {Field, FormSpec, Values} from "./form.js" */

import { h } from "../lib/dom.js";
import { duration, pairs } from "../lib/format.js";
import { splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { get, tenantPath } from "../state/api.js";
import { pools } from "../state/pools.js";
import { blockHref, go, hrefWith, replace } from "../state/route.js";
import { hasRole } from "../state/session.js";
import { toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { labelsEdit, labelsField, NAME, noteField, parseLabels, parseNumber, sizeOptions } from "./fields.js";
import { createForm, openDialog, refusal } from "./form.js";
import { hostEdit, hostFields, repeatedLabelsWarning, subnetWarning } from "./host.js";
import { offerUndo } from "./restore.js";

/**
 * Opens the dialog that claims a pool's next free block.
 * @param {string} tenant
 * @param {Pool} pool
 */
export function claimNext(tenant, pool) {
  const { defaultPrefixLength, minPrefixLength, maxPrefixLength } = pool.status;
  // Without a default, offer one address, or a /64 if this is an IPv6 pool of subnets.
  const usual = maxPrefixLength >= 64 && minPrefixLength < 64 ? 64 : maxPrefixLength;
  const spec = claimSpec(tenant, pool, defaultPrefixLength ?? usual, (length) => ({ prefixLength: length }));
  openDialog(
    `Claim from ${pool.name}`,
    "You get the block that is next when you press Claim. To get an exact block, select it on the map.",
    { ...spec, submit: "Claim" },
  );
}

/**
 * Whether the user may claim a single address of a pool.
 * @param {string} tenant
 * @param {Pool} pool
 */
export function canAddHost(tenant, { status }) {
  return hasRole("user", tenant) && status.maxPrefixLength === ip.prefix(status.allocatedCIDRs[0] ?? "").bits;
}

/**
 * Opens the dialog that claims one address: the next free one, or one that the user enters.
 * @param {string} tenant
 * @param {Pool} pool
 * @param {string} [address]
 */
export function addHost(tenant, pool, address) {
  const prefixLength = pool.status.maxPrefixLength;
  const spec = claimSpec(tenant, pool, prefixLength, () => ({}));
  const placeholder = "empty: the next free one";
  openDialog("Add a host", `Records a server or another device as a claim of one address in ${pool.name}.`, {
    ...spec,
    fields: [
      NAME,
      { name: "cidr", label: "Address", value: address, placeholder, codes: ["address_taken", "pool_exhausted"] },
      ...spec.fields.filter(({ name }) => !["name", "prefixLength", "purpose"].includes(name)),
    ],
    submit: "Add host",
    request: (values, edited) => {
      if (!values.cidr) return claimRequest(tenant, pool.name, values, edited, { prefixLength });
      const block = ip.parse(values.cidr);
      if (!block || block.length < block.bits) throw refusal("cidr", "Enter one address, without a prefix length.");
      return claimRequest(tenant, innermostPool(pool, block).name, values, edited, { cidr: ip.cidr(block) });
    },
  });
}

/**
 * The descendant of a pool that allocates a block, or the pool itself.
 * @param {Pool} pool
 * @param {ip.Prefix} block
 * @returns {Pool}
 */
function innermostPool(pool, block) {
  const children = pools.children.get(pool.name);
  const child = children?.find(({ status }) => status.allocatedCIDRs.some((cidr) => ip.contains(ip.prefix(cidr), block)));
  return child ? innermostPool(child, block) : pool;
}

/**
 * The form that claims the block selected on the map. Changing the size changes the selection.
 * @param {string} tenant
 * @param {Pool} pool
 * @param {ip.Prefix} initial
 * @param {() => void} onClaimed
 */
export function claimBlockForm(tenant, pool, initial, onClaimed) {
  let selected = initial;
  const { minPrefixLength, maxPrefixLength } = pool.status;
  const allowedLength = () => Math.min(maxPrefixLength, Math.max(minPrefixLength, selected.length));
  const spec = claimSpec(tenant, pool, allowedLength(), (length) => ({ cidr: ip.cidr(ip.resize(selected, length)) }), onClaimed);
  const { element, check } = createForm(spec);
  const size = /** @type {HTMLSelectElement} */ (element.elements.namedItem("prefixLength"));
  size.addEventListener("change", () => {
    // A larger block may overlap an allocation. The form then stays, and shows the refusal.
    const length = Number(size.value);
    check().then(
      (isFree) => isFree && length === Number(size.value) && replace(hrefWith({ select: ip.cidr(ip.resize(selected, length)) })),
    );
  });
  return {
    element,
    /** @param {ip.Prefix} block */
    select(block) {
      if (ip.compare(block, selected) === 0) return;
      selected = block;
      size.value = String(allowedLength());
      check();
    },
  };
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {number} length The size to start with.
 * @param {(length: number) => {cidr?: string, prefixLength?: number}} block
 * @param {(claim: Claim) => void} [onClaimed] By default, shows the claim on the map.
 * @returns {FormSpec}
 */
function claimSpec(tenant, pool, length, block, onClaimed = ({ status }) => go(blockHref(status.pool, status.allocatedCIDR))) {
  const { allocatedCIDRs, minPrefixLength, maxPrefixLength } = pool.status;
  const { bits } = ip.prefix(allocatedCIDRs[0] ?? "");
  const options = sizeOptions(bits, minPrefixLength, maxPrefixLength);
  /** @type {Field[]} */
  const fields = [
    NAME,
    { name: "prefixLength", label: "Size", options, value: String(length), codes: ["pool_exhausted", "address_taken"] },
    ...hostFields().map((field) => ({ ...field, advanced: maxPrefixLength < bits })),
    noteField(),
    { name: "owner", label: "Owner", placeholder: "optional, such as team/host" },
    { name: "purpose", label: "Reserve only, so that nobody gets it", type: "checkbox" },
    { ...labelsField(), advanced: true },
    { name: "ttlSeconds", label: "Lease", placeholder: "seconds", advanced: true },
  ];
  return {
    fields,
    submit: "Claim this block",
    request: (values, edited) => claimRequest(tenant, pool.name, values, edited, block(Number(values.prefixLength))),
    preview: (/** @type {Claim} */ claim, status) => {
      const cidr = ip.short(claim.status.allocatedCIDR);
      // The API treats a repeated claim as a success, but the user asked for a new block.
      if (status === 200) throw refusal("name", `A claim with this name already holds ${cidr}.`);
      return [claim.purpose === "Reservation" ? "This reserves " : "You will get ", h("strong", { class: "address" }, cidr), "."];
    },
    warn: async (claim) => [subnetWarning(claim), await repeatedLabelsWarning(tenant, claim)].filter(Boolean).join(" "),
    done: (/** @type {Claim} */ claim, warning) => {
      const { name, purpose, status } = claim;
      onClaimed(claim);
      toast(`${purpose === "Reservation" ? "Reserved" : "Claimed"} ${ip.short(status.allocatedCIDR)} as ${name}. ${warning}`);
    },
  };
}

/**
 * @param {string} tenant
 * @param {string} pool
 * @param {Values} values
 * @param {Values} edited
 * @param {{cidr?: string, prefixLength?: number}} block
 */
function claimRequest(tenant, pool, values, edited, block) {
  const labels = parseLabels(values.labels);
  const host = hostEdit(edited, labels);
  const body = {
    name: values.name || undefined,
    pool,
    ...block,
    purpose: values.purpose ? "Reservation" : undefined,
    owner: values.owner || undefined,
    description: values.description || undefined,
    labels: { ...labels, ...host.patch },
    ttlSeconds: parseNumber(values, "ttlSeconds"),
  };
  const command = ipamctl(tenant, ["claim", "create", body.name ?? "NAME"], {
    pool,
    cidr: body.cidr,
    length: body.prefixLength,
    reservation: Boolean(body.purpose),
    owner: body.owner,
    description: body.description,
    ...host.flags,
    label: pairs(labels),
    ttl: body.ttlSeconds,
  });
  return { method: "POST", path: tenantPath(tenant, "claims"), body, command };
}

/**
 * @param {string} tenant
 * @param {Claim} claim
 */
export function editClaim(tenant, claim) {
  // Overwriting the field keeps the label that declares the claim's manager (allocator/src/legacy.rs).
  const { "from-pod-ip": _, ...others } = splitLabels(claim.labels).others;
  openDialog(`Edit ${claim.name}`, `The claim keeps ${ip.short(claim.status.allocatedCIDR)}.`, {
    fields: [...hostFields(claim.labels), noteField(claim.description), labelsField(others)],
    submit: "Save",
    request: (_, { description, ...edited }) => {
      const labels = labelsEdit(others, edited.labels);
      const host = hostEdit(edited, labels.patch);
      const isEdited = description !== undefined || Object.keys(edited).length > 0;
      return {
        method: "PATCH",
        path: tenantPath(tenant, "claims", claim.name),
        headers: { "If-Revision": String(claim.status.revision) },
        body: { description, labels: { ...labels.patch, ...host.patch } },
        command: isEdited ? ipamctl(tenant, ["claim", "edit", claim.name], { description, ...host.flags, ...labels.flags }) : "",
      };
    },
    warn: (edited) => repeatedLabelsWarning(tenant, edited),
    done: (_, warning) => toast(`Saved ${claim.name}. ${warning}`),
  });
}

/**
 * Releases the generation that is on screen. If the name was claimed again meanwhile, the new claim stays.
 * @param {string} tenant
 * @param {Claim} claim
 */
export function releaseClaim(tenant, { name, status }) {
  const { generation, pool } = status;
  const cidr = ip.short(status.allocatedCIDR);
  const grace = typeof pool === "string" && pools.byName.get(pool)?.graceSeconds;
  openDialog(`Release ${name}?`, `The claim gives up ${cidr}. A newer claim of the same name is not affected.`, {
    fields: [],
    submit: "Release",
    danger: true,
    request: () => ({
      method: "DELETE",
      path: tenantPath(tenant, "claims", name),
      query: { generation },
      command: ipamctl(tenant, ["claim", "release", name], { generation, yes: true }),
    }),
    preview: () =>
      grace ? `The pool has a grace period of ${duration(grace)}.` : "Make sure that nothing uses the block any more.",
    done: async () => {
      // Releasing an ended generation also succeeds, so only the claim's present state tells the two cases apart.
      const newer = await get(tenantPath(tenant, "claims", name)).catch(() => undefined);
      if (newer) toast(`Generation ${generation} had already ended. A newer claim ${name} keeps its block.`);
      else offerUndo(tenant, [{ name, cidr: status.allocatedCIDR, generation }]);
    },
  });
}

/**
 * Ends a released block's grace period.
 * @param {string} tenant
 * @param {Allocation} allocation
 */
export function reclaimBlock(tenant, { cidr, space, generation }) {
  openDialog(`Free ${ip.short(cidr)} now?`, "This ends the grace period of the block.", {
    fields: [],
    submit: "Free now",
    danger: true,
    request: () => ({
      method: "POST",
      path: tenantPath(tenant, "allocations", "reclaim"),
      body: { cidr, space, generation },
      command: ipamctl(tenant, ["allocation", "reclaim", cidr], { space, generation, yes: true }),
    }),
    preview: () => "The next claim can get the block, and its last holder may not get it back.",
    done: () => toast(`Freed ${ip.short(cidr)}.`),
  });
}
