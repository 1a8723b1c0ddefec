// The form that adds a site or a subnet, at the top level or inside another pool.

/** @import {Pool} from "../types.js" */
/** @import {Field, Form, Values} from "./form.js" */

import { h } from "../lib/dom.js";
import { duration, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { isSite, parseVlan, siteDefaults, siteVlanDefaults, subnetDefaults, vlanText } from "../lib/pool-defaults.js";
import { nameTakenSentence } from "../lib/refusals.js";
import { ownVlan } from "../lib/vlan-domain.js";
import { nameFrom } from "../sheet/words.js";
import { tenantPath } from "../state/api.js";
import { namesake, poolOf } from "../state/dual-stack.js";
import { ancestors, descendants, pools } from "../state/pools.js";
import { currentRoute, go, poolHref } from "../state/route.js";
import { hasRole, limitedRoles } from "../state/session.js";
import { toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { NAME } from "./fields.js";
import { openDialog, refusal } from "./form.js";
import { insertSite } from "./insert-site.js";
import { freePoolName, nameRemedy } from "./names.js";
import { adaptPlacement, placementFields, placementRemedy, readPlacement } from "./placement.js";
import { poolEdit, poolFields, showInherited } from "./pool-fields.js";
import { vlanRemedy } from "./vlan.js";

/** @type {Field} */
const HOLDS = {
  name: "holds",
  label: "Kind",
  type: "radio",
  options: [
    ["subnets", "Site", "holds subnets"],
    ["hosts", "Subnet", "holds hosts"],
  ],
};
/** @type {Field} */
const OWNER = { name: "owner", label: "Owner", placeholder: "optional; cannot be changed later", advanced: true };

/**
 * Whether the user may add a site or a subnet anywhere in a tenant.
 * @param {string} tenant
 */
export function canAddPool(tenant) {
  return hasRole("operator", tenant) || limitedRoles(tenant).some(({ role }) => role === "operator");
}

/**
 * @param {string} tenant
 * @param {Pool} [parent]
 */
export function addSite(tenant, parent) {
  addPool(tenant, "subnets", parent);
}

/**
 * @param {string} tenant
 * @param {Pool} [parent]
 * @param {string} [cidr]
 */
export function addSubnet(tenant, parent, cidr) {
  addPool(tenant, "hosts", parent, cidr);
}

/**
 * @param {string} tenant
 * @param {"subnets" | "hosts"} holds
 * @param {Pool} [opened]
 * @param {string} [cidr]
 */
function addPool(tenant, holds, opened, cidr) {
  const hasDomains = hasRole("operator", tenant);
  /** @type {Values} */
  let settings = {};
  /** @type {HTMLDialogElement} */
  const dialog = openDialog("Add a site or subnet", undefined, {
    fields: [{ ...HOLDS, value: holds }, NAME, ...placementFields(tenant, cidr), ...poolFields(tenant), OWNER],
    submit: (values) => (values.holds === "subnets" ? "Add site" : "Add subnet"),
    adapt: (form) => proposeSettings(form, { ...adaptPlacement(tenant, form, opened), hasDomains }),
    request(values, edited) {
      settings = edited;
      return createRequest(tenant, values, edited);
    },
    remedy: (problem, form) =>
      nameRemedy(problem, form, () => proposedName(form.values())) ??
      placementRemedy(tenant, problem, form, () => insertSite(tenant, form.values(), settings, () => dialog.close())) ??
      vlanRemedy(tenant, problem, form, pools.byName.get(form.values().parent ?? "")),
    preview,
    async warn(/** @type {Pool} */ added) {
      const other = added.vlanDomain && isSite(added) && descendants().find((pool) => pool.vlanDomain === added.vlanDomain);
      return other ? `It shares its VLAN domain with ${other.name}.` : "";
    },
    done(/** @type {Pool} */ pool, warning) {
      toast(`Added ${pool.name}${ownVlan(pool) ? ` with VLAN ${ownVlan(pool)}` : ""}. ${warning}`);
      go(poolHref(pool.name));
    },
  });
  /** @type {HTMLElement | null} */ (dialog.querySelector('[name="name"]'))?.focus();
}

/**
 * @param {Form} form
 * @param {{parent?: Pool, size?: {bits: 32 | 128, length: number}, hasDomains: boolean}} place
 */
function proposeSettings(form, { parent, size = { bits: 32, length: 16 }, hasDomains }) {
  const { propose } = form;
  const { holds, name = "", space, allAddresses, minPrefixLength, maxPrefixLength } = form.values();
  const subnet = holds === "hosts" ? subnetDefaults(size, parent) : undefined;
  showInherited(form, undefined, parent);
  propose("owner", { hidden: !parent });
  propose("gateway", { value: subnet?.gateway ?? "", hidden: !subnet });
  propose("graceSeconds", { value: subnet ? duration(subnet.graceSeconds) : "", hidden: !subnet });
  propose("returnByName", { value: subnet?.returnByName ? "true" : "" });
  propose("usableOnly", { value: subnet?.usableOnly && !allAddresses ? "true" : "" });
  const needsLength = !subnet && !minPrefixLength && !maxPrefixLength;
  propose("defaultPrefixLength", { value: needsLength ? String(siteDefaults(size).defaultPrefixLength) : "" });

  // Offer no VLAN domain in a block of another tenant's pool, because that tenant decides the VLAN.
  const mayHaveDomain = hasDomains && !(parent && (ancestors(parent)[0] ?? parent).parent);
  const twin = subnet && mayHaveDomain ? namesake(name, size.bits, parent?.status.space ?? (space || "default")) : undefined;
  const isTwin = twin && ownVlan(twin) && twin.status.vlanDomain === (parent?.status.vlanDomain ?? form.entered().vlanDomain);
  propose("vlan", { value: isTwin ? vlanText({ sameAs: twin.name }) : "", hidden: !subnet });
  const site = !subnet && mayHaveDomain ? siteVlanDefaults(nameFrom(name), parent) : undefined;
  // If a site has no prefix, and so no pool, each of its subnets carries the VLAN domain, the VLAN ranges and the label
  // `site`. Propose these values from a sibling subnet.
  const siblings = subnet && mayHaveDomain ? (pools.children.get(parent?.name ?? "") ?? []) : [];
  const peers = siblings.filter((pool) => pool.vlanDomain && !isSite(pool));
  const filtered = peers.find(({ labels }) => labels?.site && labels.site === currentRoute().params.site);
  const hidden = !site && peers.length === 0 && !(!parent && parseVlan(form.values().vlan ?? "").value === "next");
  propose("vlanDomain", { value: (site ?? filtered)?.vlanDomain ?? "", hidden });
  const { vlanDomain } = form.values();
  const peer = [filtered, ...peers].find((pool) => pool && pool.vlanDomain === vlanDomain);
  propose("vlanRanges", { value: (site ?? peer)?.vlanRanges?.join() ?? "", hidden });
  propose("labels", { value: peer?.labels?.site ? `site=${peer.labels.site}` : "" });
}

/**
 * The name to propose if the form's name is taken or not valid.
 * @param {Values} values
 */
function proposedName({ name = "", parent = "", cidr = "", labels = "", vlanDomain, space }) {
  const bits = ip.parse(cidr)?.bits;
  const family = bits ? (bits === 32 ? "IPv4" : "IPv6") : pools.byName.get(parent)?.status.family;
  return freePoolName(name, { site: parent || /^site=(.+)$/m.exec(labels)?.[1] || vlanDomain || space || undefined, family });
}

/**
 * @param {string} tenant
 * @param {Values} values
 * @param {Values} edited
 */
async function createRequest(tenant, values, edited) {
  if (values.name && pools.byName.has(values.name)) throw refusal("name", nameTakenSentence(values.name, poolOf));
  const place = readPlacement(tenant, values);
  const { body, flags } = poolEdit(edited, undefined, place.parent);
  const owner = values.owner || undefined;
  return {
    method: "POST",
    path: tenantPath(tenant, "pools"),
    body: { name: values.name, ...place.body, owner, ...body },
    command: ipamctl(tenant, ["pool", "create", values.name || "NAME"], { ...place.flags, owner, ...flags }),
  };
}

/**
 * @param {Pool} pool
 * @param {number} httpStatus
 */
function preview({ name, status }, httpStatus) {
  if (httpStatus === 200) throw refusal("name", nameTakenSentence(name, poolOf));
  const { allocatedCIDRs, cidrs, space, vlan, capacity } = status;
  return [
    `${name} gets `,
    h("strong", { class: "address" }, allocatedCIDRs.join(", ")),
    space !== "default" && ` in the VRF ${space}`,
    vlan !== undefined && [" and ", h("strong", {}, `VLAN ${vlan}`)],
    `, with ${plural(capacity.available, "free address")}.`,
    cidrs.length === 1 && cidrs[0]?.gateway && ` Its gateway is ${cidrs[0].gateway}.`,
  ];
}
