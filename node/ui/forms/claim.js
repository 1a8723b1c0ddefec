// Forms that claim, reserve, edit and release blocks.

/** @import {Allocation, Claim, Pool} from "../types.js" */
/** @import {Field, FormSpec, Values, Write} from "./form.js" */
/** @import {Setting} from "./settings.js" */

import { h } from "../lib/dom.js";
import { duration, pairs } from "../lib/format.js";
import { splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { claimNoun } from "../lib/vocabulary.js";
import { get, tenantPath } from "../state/api.js";
import { pools } from "../state/pools.js";
import { blockHref, go, hrefWith, replace } from "../state/route.js";
import { hasRole } from "../state/session.js";
import { toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { NAME, parseDuration, parseLabels, sizeOptions } from "./fields.js";
import { createForm, inSequence, openDialog, refusal } from "./form.js";
import { hostEdit, hostFields, othersField, repeatedLabelsWarning, subnetWarning } from "./host.js";
import { nameRemedy } from "./names.js";
import { offerUndo } from "./restore.js";
import { ANNOTATIONS, GRACE, LABELS, MANAGER, NOTE, RECLAIM_POLICY, settingFields, settingsEdit } from "./settings.js";

/** @type {Field} */
const OWNER = { name: "owner", label: "Owner", placeholder: "optional, without spaces, such as team/host" };
/** @type {Setting} */
const LEASE = { name: "ttlSeconds", label: "Lease", kind: "duration", flag: "ttl", advanced: true };
/**
 * @type {Setting[]} The settings of a claim. A test checks that these, with the owner, the DNS name and the MAC address, are the
 *   API's editable fields.
 */
const SETTINGS = [
  NOTE,
  LABELS,
  LEASE,
  ...[{ ...GRACE, placeholder: "that of the subnet" }, RECLAIM_POLICY, ANNOTATIONS, MANAGER].map((it) => ({
    ...it,
    advanced: true,
  })),
  { name: "router", label: "This is the router", kind: "switch", flag: "router", advanced: true },
  { name: "inDhcpRange", label: "Fixed host in a DHCP range", kind: "switch", flag: "in-dhcp-range", advanced: true },
];
export const BLOCK_NOTICE = "A block goes to one user as a whole, and cannot hold hosts.";
/** The fields that the claims of a dual-stack host have in common. */
const SHARED = ["dns-name", "mac", "owner", "description"];

/**
 * Opens the dialog that claims a pool's next free block.
 * @param {string} tenant
 * @param {Pool} pool
 */
export function claimNext(tenant, pool) {
  const { defaultPrefixLength, minPrefixLength, maxPrefixLength } = pool.status;
  // If the pool has no default size, offer its smallest block, or a /64 if it is an IPv6 pool of subnets.
  const usual = maxPrefixLength >= 64 && minPrefixLength < 64 ? 64 : maxPrefixLength;
  const spec = claimSpec(tenant, pool, defaultPrefixLength ?? usual, (length) => ({ prefixLength: length }));
  openDialog(
    `Assign a block of ${pool.name}`,
    `${BLOCK_NOTICE} You get the next free block. To get an exact block, select it on the map.`,
    { ...spec, submit: "Assign" },
  );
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
  const { element, check, refresh } = createForm(spec);
  const size = /** @type {HTMLSelectElement} */ (element.elements.namedItem("prefixLength"));
  size.addEventListener("change", () => {
    // Change the map's selection only if the resized block is free. If it overlaps an allocation, the form stays and
    // shows the refusal.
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
      refresh();
      check();
    },
  };
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {number} length The prefix length that the form starts with.
 * @param {(length: number) => {cidr?: string, prefixLength?: number}} block
 * @param {(claim: Claim) => void} [onClaimed] By default, shows the claim on the map.
 * @returns {FormSpec}
 */
function claimSpec(tenant, pool, length, block, onClaimed = ({ status }) => go(blockHref(status.pool, status.allocatedCIDR))) {
  const { allocatedCIDRs, minPrefixLength, maxPrefixLength } = pool.status;
  const { bits } = ip.prefix(allocatedCIDRs[0] ?? "");
  const options = sizeOptions(bits, minPrefixLength, maxPrefixLength);
  const folded = maxPrefixLength < bits ? ["labels", "dns-name", "mac"] : ["labels"];
  /** @type {Field[]} */
  const fields = [
    NAME,
    { name: "prefixLength", label: "Size", options, value: String(length), codes: ["pool_exhausted", "address_taken"] },
    ...holderFields().map((field) => (folded.includes(field.name) ? { ...field, advanced: true } : field)),
    { name: "purpose", label: "Reserve only, so that nobody gets it", type: "checkbox" },
  ];
  return {
    fields,
    submit: ({ purpose, prefixLength }) =>
      purpose ? "Reserve" : Number(prefixLength) === bits ? "Add host" : "Assign this block",
    remedy: nameRemedy,
    request: (values) => claimRequest(tenant, pool.name, values, block(Number(values.prefixLength))),
    preview: (/** @type {Claim} */ claim, status) => {
      const cidr = ip.short(claim.status.allocatedCIDR);
      // The API treats a repeated claim as a success, but the user asked for a new block.
      if (status === 200)
        throw refusal("name", `A ${claimNoun(claim.status.allocatedCIDR, claim.purpose)} with this name already has ${cidr}.`);
      return [claim.purpose === "Reservation" ? "This reserves " : "You will get ", h("strong", { class: "address" }, cidr), "."];
    },
    warn: async (claim) => [subnetWarning(claim), await repeatedLabelsWarning(tenant, claim)].filter(Boolean).join(" "),
    done: (/** @type {Claim} */ claim, warning) => {
      const { name, purpose, status } = claim;
      onClaimed(claim);
      toast(`Added the ${claimNoun(status.allocatedCIDR, purpose)} ${name} at ${ip.short(status.allocatedCIDR)}. ${warning}`);
    },
  };
}

/**
 * The fields that describe the holder of a new claim.
 * @returns {Field[]}
 */
export function holderFields() {
  return [...hostFields(), NOTE, OWNER, ...settingFields([LABELS, LEASE])];
}

/**
 * @param {string} tenant
 * @param {string} pool
 * @param {Values} values
 * @param {{cidr?: string, prefixLength?: number, router?: boolean, inDhcpRange?: boolean}} block
 */
export function claimRequest(tenant, pool, values, block) {
  const labels = parseLabels(values.labels);
  const host = hostEdit(Object.fromEntries(Object.entries(values).filter(([, text]) => text)), labels);
  const body = {
    name: values.name || undefined,
    pool,
    ...block,
    purpose: values.purpose ? "Reservation" : undefined,
    owner: values.owner || undefined,
    description: values.description || undefined,
    labels: { ...labels, ...host.patch },
    ttlSeconds: values.ttlSeconds ? parseDuration(values.ttlSeconds, "ttlSeconds") : undefined,
  };
  const command = ipamctl(tenant, ["claim", "create", body.name ?? "NAME"], {
    pool,
    cidr: body.cidr,
    length: body.prefixLength,
    router: body.router,
    "in-dhcp-range": body.inDhcpRange,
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
 * @param {Claim[]} others The host's claims in the other address family.
 */
export function editClaim(tenant, claim, others) {
  // Only an operator can make a claim a router or a fixed host.
  const settings = SETTINGS.filter(({ kind }) => kind !== "switch" || hasRole("operator", tenant, claim.status.pool));
  const shown = { ...claim, labels: splitLabels(claim.labels).others, manager: claim.status.manager };
  const owner = { ...OWNER, value: claim.owner };
  const both = othersField(others, "Apply changes of DNS name, MAC address, owner and note also to", "true");
  openDialog(`Edit ${claim.name}`, `${claim.name} keeps ${ip.short(claim.status.allocatedCIDR)}.`, {
    fields: [...hostFields(claim.labels), owner, ...settingFields(settings, shown), ...both],
    submit: "Save",
    request: (values, edited) => {
      if (edited.owner === "") throw refusal("owner", "An owner can be replaced, but not removed.");
      const shared = Object.fromEntries(Object.entries(edited).filter(([name]) => SHARED.includes(name)));
      const rest = values.others && Object.keys(shared).length > 0 ? others : [];
      return inSequence([editWrites(tenant, claim, edited), ...rest.map((other) => editWrites(tenant, other, shared))].flat());
    },
    warn: (edited) => repeatedLabelsWarning(tenant, edited),
    done: (_, warning) => toast(`Saved ${claim.name}. ${warning}`),
  });
}

/**
 * Returns the writes that edit a claim: a patch, and then a handover if the owner changes. A handover cannot check the claim's
 * revision, so the patch is sent for that check even if it is empty.
 * @param {string} tenant
 * @param {Claim} claim
 * @param {Values} edited
 * @returns {Write[]}
 */
function editWrites(tenant, { name, status: { revision, generation }, ...claim }, { owner, others: _, ...edited }) {
  const { body, flags } = settingsEdit(SETTINGS, edited, { ...claim, labels: splitLabels(claim.labels).others });
  const host = hostEdit(edited, body.labels);
  const path = tenantPath(tenant, "claims", name);
  const patch = {
    method: "PATCH",
    path,
    headers: { "If-Revision": String(revision) },
    body: { ...body, labels: { ...body.labels, ...host.patch } },
    command: Object.keys(edited).length > 0 ? ipamctl(tenant, ["claim", "edit", name], { ...host.flags, ...flags }) : "",
  };
  if (!owner || owner === claim.owner) return [patch];
  const command = ipamctl(tenant, ["claim", "handover", name], { to: owner, generation });
  return [patch, { method: "POST", path: `${path}/handover`, body: { owner, generation }, command }];
}

/**
 * Opens the dialog that releases a claim. The request names the generation on screen, so a newer claim of the same name stays.
 * @param {string} tenant
 * @param {Claim} claim
 * @param {Claim[]} others The host's claims in the other address family.
 */
export function releaseClaim(tenant, claim, others) {
  const { name, status } = claim;
  const { generation, pool } = status;
  const cidr = ip.short(status.allocatedCIDR);
  const grace = typeof pool === "string" && pools.byName.get(pool)?.graceSeconds;
  const noun = claimNoun(status.allocatedCIDR, claim.purpose);
  let released = [{ name, cidr: status.allocatedCIDR, generation }];
  openDialog(`Release ${name}?`, `${name} gives up ${cidr}. A newer ${noun} of the same name is not affected.`, {
    fields: othersField(others, "Also release", ""),
    submit: "Release",
    danger: true,
    request: (values) => {
      const claims = values.others ? [claim, ...others] : [claim];
      released = claims.map(({ name, status }) => ({ name, cidr: status.allocatedCIDR, generation: status.generation }));
      const commands = released.map(({ name, generation }) =>
        ipamctl(tenant, ["claim", "release", name], { generation, yes: true }),
      );
      const command = commands.join(" && ");
      if (!values.others) return { method: "DELETE", path: tenantPath(tenant, "claims", name), query: { generation }, command };
      const operations = released.map(({ name, generation }) => ({ releaseClaim: { name, generation } }));
      return { method: "POST", path: tenantPath(tenant, "batch"), body: { atomic: true, operations }, command };
    },
    preview: () =>
      grace ? `${pool} has a grace period of ${duration(grace)}.` : `Make sure that nothing uses ${cidr} any more.`,
    done: async () => {
      // A release also succeeds if its generation had already ended. Read the name again to see whether a newer claim
      // has it.
      const newer = await get(tenantPath(tenant, "claims", name)).catch(() => undefined);
      if (newer) toast(`${name} had already been released. A newer ${noun} of that name was left alone.`);
      if (!newer || released.length > 1) offerUndo(tenant, released.slice(newer ? 1 : 0));
    },
  });
}

/**
 * Ends a released block's grace period.
 * @param {string} tenant
 * @param {Allocation} allocation
 * @param {() => void} [onFreed]
 */
export function reclaimBlock(tenant, { cidr, space, generation }, onFreed) {
  openDialog(`Free ${ip.short(cidr)} now?`, "This ends its grace period.", {
    fields: [],
    submit: "Free now",
    danger: true,
    request: () => ({
      method: "POST",
      path: tenantPath(tenant, "allocations", "reclaim"),
      body: { cidr, space, generation },
      command: ipamctl(tenant, ["allocation", "reclaim", cidr], { space, generation, yes: true }),
    }),
    preview: () => "Anybody can then get it, and its last holder may not get it back.",
    done() {
      toast(`Freed ${ip.short(cidr)}.`);
      onFreed?.();
    },
  });
}
