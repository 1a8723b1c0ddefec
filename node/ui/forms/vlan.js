// The VLAN of a pool in forms, the remedies if it is refused, and the form for a site's VLAN domain.

/** @import {Content} from "../lib/dom.js" */
/** @import {Pool, Problem} from "../types.js" */
/** @import {Flags} from "./command.js" */
/** @import {Field, Form} from "./form.js" */
/** @import {Setting} from "./settings.js" */

import { h } from "../lib/dom.js";
import { isSite, parseVlan, siteVlanDefaults, vlanText } from "../lib/pool-defaults.js";
import { ownVlan, previewDomain } from "../lib/vlan-domain.js";
import { tenantPath } from "../state/api.js";
import { descendants, loadPools, parentOf, pools } from "../state/pools.js";
import { hasRole } from "../state/session.js";
import { button, toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { openDialog, refusal } from "./form.js";
import { settingFields, settingsEdit } from "./settings.js";

const LISTED_MAX = 20;
const NO_DOMAIN = "no_vlan_domain";

/** @returns {Setting[]} */
export function domainSettings() {
  return [
    {
      kind: "text",
      name: "vlanDomain",
      label: "VLAN domain",
      flag: "vlan-domain",
      suggestions: [...new Set(descendants().flatMap(({ vlanDomain }) => vlanDomain ?? []))],
      hint: "A VLAN is unique in its domain. Sites that share switches need the same domain.",
    },
    {
      kind: "words",
      name: "vlanRanges",
      label: "VLAN ranges",
      flag: "vlan-range",
      cleared: { "no-vlan-ranges": true },
      placeholder: "such as 100-199, 300",
      hint: '"Next free" chooses from these. You can still enter any VLAN.',
    },
  ];
}

/**
 * @param {Pool} [pool] Absent for a new pool.
 * @returns {Field}
 */
export function vlanField(pool) {
  const others = descendants().filter((other) => ownVlan(other) && other.name !== pool?.name);
  const groups = [...Map.groupBy(others, ({ status }) => status.vlanDomain ?? "No VLAN domain")].map(([label, members]) => {
    const options = members.map(({ name, status }) => h("option", { value: name }, `${name} · ${status.vlan}`));
    return h("optgroup", { label }, options);
  });
  const invalid = pool?.status.invalidVlan;
  return {
    name: "vlan",
    label: "VLAN",
    placeholder: "1 to 4094",
    value: ownVlan(pool)?.toString() ?? invalid,
    hint: invalid && `"${invalid}" is not a VLAN ID.`,
    codes: ["vlan_taken", "vlans_exhausted"],
    shortcuts(enter) {
      const select = h("select", { "aria-label": "Same as" }, h("option", { value: "" }, "Same as…"), groups);
      select.onchange = () => {
        enter(vlanText({ sameAs: select.value }));
        select.value = "";
      };
      return [!ownVlan(pool) && button("Next free", () => enter("next")), others.length > 0 && select];
    },
  };
}

/**
 * Adds an edited VLAN to a request.
 * @param {{body: Record<string, any>, flags: Flags}} edit
 * @param {string} text
 * @param {Pool} [pool] Absent for a new pool.
 * @param {Pool} [parent]
 */
export function editVlan({ body, flags }, text, pool, parent) {
  const { value, problem } = parseVlan(text);
  if (problem) throw refusal("vlan", problem);
  const domain = ("vlanDomain" in body ? body.vlanDomain : pool?.vlanDomain) ?? parent?.status.vlanDomain;
  if (value === "next" && ownVlan(pool)) throw refusal("vlan", `It already has VLAN ${ownVlan(pool)}. Remove that one first.`);
  if (value === "next" && !domain)
    throw parent
      ? refusal("vlan", `${parent.name} has no VLAN domain in which to find a free VLAN.`, NO_DOMAIN)
      : refusal("vlanDomain", "Enter the domain in which to find a free VLAN.");
  body.vlan = value ?? null;
  flags.vlan = value ? vlanText(value) : "none";
}

/**
 * @param {string} tenant
 * @param {Problem} problem
 * @param {Form} form
 * @param {Pool} [site]
 * @returns {Content}
 */
export function vlanRemedy(tenant, { code, pool }, form, site) {
  if (code === "vlan_taken" && typeof pool === "string" && form.entered().vlan)
    return button(`Share it with ${pool}`, () => form.enter("vlan", vlanText({ sameAs: pool })));
  if (!site || (code !== NO_DOMAIN && code !== "vlans_exhausted")) return undefined;
  if (!hasRole("operator", tenant)) return h("small", {}, "An operator of the whole tenant can change this.");
  const label = code === NO_DOMAIN ? `Give ${site.name} a VLAN domain…` : `Change the ranges of ${site.name}…`;
  return button(label, () => editDomain(tenant, site, form.refresh));
}

/**
 * Opens the dialog for a pool's VLAN domain and ranges.
 * @param {string} tenant
 * @param {Pool} pool
 * @param {() => void} [onSaved]
 */
export function editDomain(tenant, pool, onSaved) {
  const settings = domainSettings();
  const parent = parentOf(pool);
  const proposed = pool.status.vlanDomain ? undefined : siteVlanDefaults(pool.name, pool);
  openDialog(`VLANs of ${pool.name}`, "These settings also apply to its subnets, which keep their VLANs.", {
    fields: settingFields(settings, pool),
    submit: "Save",
    adapt({ propose }) {
      const { vlanDomain, vlanRanges } = parent?.status ?? {};
      propose("vlanDomain", { value: proposed?.vlanDomain, placeholder: vlanDomain && `inherited: ${vlanDomain}` });
      propose("vlanRanges", { value: proposed?.vlanRanges?.join(), placeholder: vlanRanges?.[0] && `inherited: ${vlanRanges}` });
    },
    request(_, edited) {
      const { body, flags } = settingsEdit(settings, edited, pool);
      return {
        method: "PATCH",
        path: tenantPath(tenant, "pools", pool.name),
        headers: { "If-Revision": String(pool.status.revision) },
        body,
        command: Object.keys(body).length > 0 ? ipamctl(tenant, ["pool", "edit", pool.name], flags) : "",
      };
    },
    details: (edited) => domainDetails(pool, edited),
    async done() {
      toast(`Saved ${pool.name}.`);
      await loadPools(tenant);
      onSaved?.();
    },
  });
}

/**
 * What to check before a pool enters a domain.
 * @param {Pool} before
 * @param {Pool} after The result of a dry run.
 */
export function domainDetails(before, after) {
  const domain = after.status.vlanDomain;
  if (!domain || domain === before.status.vlanDomain) return undefined;
  const { heirs, duplicates, invalid } = previewDomain(descendants(), after, domain);
  const warnings = [
    warning(
      "These sites join the domain too, unless you first give them their own:",
      heirs.filter(isSite).map(({ name }) => name),
    ),
    warning(
      "These VLANs are used more than once, and will count as shared:",
      duplicates.map(({ id, pools }) => `VLAN ${id}: ${pools.join(", ")}`),
    ),
    warning(
      "These values are not VLAN IDs, and will reserve none:",
      invalid.map(({ name, status }) => `${name}: "${status.invalidVlan}"`),
    ),
    pools.truncated && h("p", { class: "callout warning" }, "The tenant has too many subnets to check them all."),
  ];
  return warnings.some(Boolean) ? warnings : h("p", { class: "callout good" }, `This adds no duplicate VLAN to ${domain}.`);
}

/**
 * @param {string} title
 * @param {string[]} items
 */
function warning(title, items) {
  const shown = items.length > LISTED_MAX ? [...items.slice(0, LISTED_MAX), `and ${items.length - LISTED_MAX} more`] : items;
  const rows = shown.map((item) => h("li", {}, item));
  return items.length > 0 && h("div", { class: "callout warning" }, title, h("ul", {}, rows));
}
