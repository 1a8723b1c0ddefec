// Where a new site or subnet goes: its block, parent and VRF, and the remedies if that place is taken.

/** @import {Content} from "../lib/dom.js" */
/** @import {Pool, Problem} from "../types.js" */
/** @import {Field, Form, Values} from "./form.js" */

import { h } from "../lib/dom.js";
import * as ip from "../lib/ip.js";
import { isSite, siteDefaults } from "../lib/pool-defaults.js";
import { tenantPath } from "../state/api.js";
import { descendants, loadPools, pools, siteOf, spaces } from "../state/pools.js";
import { hasRole } from "../state/session.js";
import { button } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { lines, poolOption, sizeOptions, words } from "./fields.js";
import { openDialog, refusal } from "./form.js";

/** The `reservedAs` values of the addresses that a pool with `usableOnly` reserves. */
const UNUSABLE = ["NetworkAddress", "BroadcastAddress", "AnycastAddress"];

/**
 * @param {string} tenant
 * @param {string} [cidr]
 * @returns {Field[]}
 */
export function placementFields(tenant, cidr) {
  const parents = descendants().filter(({ name }) => hasRole("operator", tenant, name));
  // List the sites first, because a subnet is rarely the parent of another pool.
  const options = [...parents.filter(isSite), ...parents.filter((pool) => !isSite(pool))].map(poolOption);
  const codes = ["cidr_overlap", "address_taken", "family_mismatch", "not_private"];
  return [
    { name: "cidr", alias: "cidrs", label: "Network", value: cidr, codes },
    { name: "parent", label: "Inside", options: [["", hasRole("operator", tenant) ? "No site" : "Choose a site"], ...options] },
    { name: "prefixLength", label: "Size", options: [], codes: ["pool_exhausted"] },
    {
      name: "space",
      label: "VRF",
      placeholder: "default",
      suggestions: spaces().map(([space]) => space),
      hint: "Different VRFs can have the same addresses. A new name creates one.",
    },
  ];
}

/**
 * Proposes the site that contains the typed CIDR as the parent, and a size if there is no CIDR. Returns the form's resulting
 * parent and size.
 * @param {string} tenant
 * @param {Form} form
 * @param {Pool} [opened] The pool on whose page the form was opened.
 */
export function adaptPlacement(tenant, { values, entered, propose }, opened) {
  const { cidr, space, holds } = values();
  const [text = "", second] = words(cidr);
  const block = ip.parse(text);
  const sites = descendants().filter((pool) => isSite(pool) && hasRole("operator", tenant, pool.name));
  const around = sites.findLast((site) => !second && site.status.space === (space || "default") && isAround(site, block));
  propose("parent", { value: (opened ?? around)?.name ?? "", hidden: pools.byName.size === 0 });
  const parent = pools.byName.get(values().parent ?? "");
  propose("space", { hidden: Boolean(parent && (opened || entered().parent)) });
  const example = holds === "subnets" ? "such as 10.1.0.0/16" : "such as 10.1.10.0/24";
  propose("cidr", { placeholder: parent ? "the next free block" : example });
  if (!parent) {
    propose("prefixLength", { options: [], hidden: true });
    return { parent, size: block };
  }
  const { allocatedCIDRs, minPrefixLength, maxPrefixLength } = parent.status;
  const outer = ip.prefix(allocatedCIDRs[0] ?? "");
  const own = parent.defaultPrefixLength ?? outer.bits;
  const subnet = own < outer.bits ? own : siteDefaults(outer).defaultPrefixLength;
  const usual = holds === "subnets" ? Math.ceil((outer.length + subnet) / 2) : subnet;
  const value = String(Math.max(minPrefixLength, Math.min(maxPrefixLength, usual)));
  propose("prefixLength", { options: sizeOptions(outer.bits, minPrefixLength, maxPrefixLength), value, hidden: Boolean(cidr) });
  return { parent, size: block ?? { bits: outer.bits, length: Number(values().prefixLength) } };
}

/**
 * Reads the new pool's parent, block and VRF from the form, and returns them as body fields and as `ipamctl` flags.
 * @param {string} tenant
 * @param {Values} values
 */
export function readPlacement(tenant, values) {
  const parent = pools.byName.get(values.parent ?? "");
  const cidrs = words(values.cidr);
  const [cidr, second] = cidrs;
  const space = values.space || undefined;
  if (cidrs.some((text) => ip.parse(text) && !text.includes("/"))) throw refusal("cidr", "Add the prefix length, such as /24.");
  if (!parent) {
    if (values.parent) throw refusal("parent", "This site no longer exists.");
    if (!hasRole("operator", tenant)) throw refusal("parent", "Choose a site.", "required");
    if (!cidr)
      throw refusal(
        "cidr",
        `Enter a network such as 10.1.0.0/24${pools.byName.size > 0 ? ", or choose a site" : ""}.`,
        "required",
      );
    return { body: { cidrs, space }, flags: { cidr: cidrs, space } };
  }
  if (second) throw refusal("cidr", "Enter one network. Resize can add more later.");
  const bits = ip.parse(cidr ?? "")?.bits;
  const { family } = parent.status;
  if (bits && (bits === 32) !== (family === "IPv4")) {
    const detail = `${parent.name} has ${family} addresses, so it cannot contain an IPv${bits === 32 ? 4 : 6} network.`;
    throw refusal("cidr", detail, "family_mismatch");
  }
  if (space && space !== parent.status.space) throw refusal("space", `${parent.name} is in the VRF ${parent.status.space}.`);
  if (cidr && values.prefixLength && !cidr.endsWith(`/${values.prefixLength}`))
    throw refusal("prefixLength", "The network has another size. Choose that size, or empty the field Network.");
  const length = cidr ? undefined : Number(values.prefixLength);
  return { parent, body: { parent: parent.name, cidr, prefixLength: length }, flags: { parent: parent.name, cidr, length } };
}

/**
 * @param {string} tenant
 * @param {Problem} problem
 * @param {Form} form
 * @param {() => void} addAround
 * @returns {Content}
 */
export function placementRemedy(tenant, { code, held, pool }, form, addAround) {
  const { name = "", cidr = "", parent: parentName = "", holds } = form.values();
  const parent = pools.byName.get(parentName);
  if (parent && code === "family_mismatch") return familyRemedy(tenant, form, parent);
  const isReserved = code === "pool_exhausted" ? parent?.usableOnly : UNUSABLE.includes(held?.reservedAs ?? "");
  if (parent && isReserved)
    return [
      h("small", {}, `${parent.name} is set up for hosts. A site does not reserve its first and last address.`),
      button(`Make ${parent.name} a site…`, () => makeSite(tenant, parent, form.refresh)),
    ];
  const other = pools.byName.get(String(code === "cidr_overlap" ? pool : (held?.child ?? "")));
  if (!other) return undefined;
  const separate = () => {
    const isUsed = spaces().some(([space]) => space === name);
    form.enter("parent", "");
    form.enter("space", isUsed ? `${name}-${spaces().length}` : name);
  };
  const fits = isAround(other, ip.parse(cidr)) && hasRole("operator", tenant, other.name);
  const blocks = words(cidr).flatMap((text) => ip.parse(text) ?? []);
  const encloses = other.status.allocatedCIDRs.every((inner) => blocks.some((block) => ip.contains(block, ip.prefix(inner))));
  const isRepeat = isSite(other) && other.status.allocatedCIDRs.includes(cidr);
  return [
    holds === "subnets" && encloses && !isRepeat && button("Add it around the existing subnets…", addAround),
    fits && button(`Add it inside ${other.name}`, () => form.enter("parent", other.name)),
    hasRole("operator", tenant) && [
      button("Use another VRF", separate),
      h("small", {}, "A separate network, such as another customer's, needs its own VRF."),
    ],
  ];
}

/**
 * Returns the remedy for a network that `site` cannot contain, because it has the other address family. The remedy puts the
 * network into the pool that contains its addresses, or at the top level. The label `site` ties the network to the site, and at
 * the top level the network also gets the site's VLAN domain.
 * @param {string} tenant
 * @param {Form} form
 * @param {Pool} site
 * @returns {Content}
 */
function familyRemedy(tenant, form, site) {
  const { cidr = "", labels = "", holds } = form.values();
  const { space, family, vlanDomain, vlanRanges = [] } = site.status;
  const around = descendants().findLast((it) => it.status.space === space && isSite(it) && isAround(it, ip.parse(cidr)));
  const kind = `${family === "IPv4" ? "IPv6" : "IPv4"} ${holds === "subnets" ? "site" : "subnet"}`;
  if (!hasRole("operator", tenant, around?.name)) return h("small", {}, `An operator of the whole tenant can add an ${kind}.`);
  const name = isSite(site) ? site.name : siteOf(site);
  const domain = around?.status.vlanDomain ? undefined : vlanDomain;
  function place() {
    const others = lines(labels).filter((line) => !/^site\s*=/.test(line));
    if (name) form.enter("labels", [...others, `site=${name}`].join("\n"));
    if (domain && vlanRanges.length > 0) form.enter("vlanRanges", vlanRanges.join());
    if (domain) form.enter("vlanDomain", domain);
    if (!around && space !== "default") form.enter("space", space);
    form.enter("parent", around?.name ?? "");
  }
  const effects = [name && `is listed with ${name} through the label site=${name}`, domain && "shares its VLANs"].filter(Boolean);
  return [
    button(around ? `Add it inside ${around.name}` : `Add it next to ${site.name}, as an ${kind}`, place),
    effects.length > 0 && h("small", {}, `The ${kind} ${effects.join(", and ")}.`),
  ];
}

/**
 * @param {Pool} pool
 * @param {ip.Prefix} [block]
 */
function isAround({ status }, block) {
  return block && status.allocatedCIDRs.map(ip.prefix).some((outer) => outer.length < block.length && ip.contains(outer, block));
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {() => void} onSaved
 */
function makeSite(tenant, { name, status }, onSaved) {
  openDialog(`Make ${name} a site?`, "It stops reserving its first and last address, so that subnets can have them.", {
    fields: [],
    submit: "Make it a site",
    request: () => ({
      method: "PATCH",
      path: tenantPath(tenant, "pools", name),
      body: { usableOnly: false },
      command: ipamctl(tenant, ["pool", "edit", name], { "usable-only": "false" }),
    }),
    warn: async () => (status.claims.allocated > 0 ? `${name} has hosts of its own. A new one could get such an address.` : ""),
    async done() {
      await loadPools(tenant);
      onSaved();
    },
  });
}
