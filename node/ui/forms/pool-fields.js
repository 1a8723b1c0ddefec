// The settings in the forms that create and edit a pool. A test compares them with the API's editable fields.

/** @import {Labels, Pool} from "../types.js" */
/** @import {Flags} from "./command.js" */
/** @import {Field, Form, Values} from "./form.js" */
/** @import {Setting} from "./settings.js" */

import { pairs } from "../lib/format.js";
import { exclusionsOf } from "../lib/range.js";
import { hasRole, mayReshape } from "../state/session.js";
import { labelsEdit, parseLabels } from "./fields.js";
import { refusal } from "./form.js";
import {
  ANNOTATIONS,
  EDITOR,
  editable,
  GRACE,
  LABELS,
  MANAGER,
  mapFlags,
  NOTE,
  RECLAIM_POLICY,
  settingFields,
  settingsEdit,
} from "./settings.js";
import { domainSettings, editVlan, vlanField } from "./vlan.js";

/** @type {[string, string][]} */
export const STRATEGIES = [
  ["FirstFit", "Lowest free block"],
  ["BestFit", "Smallest gap that fits"],
  ["NextFit", "After the previous claim"],
  ["LeastUtilized", "From the least used CIDR"],
];

const RANGES = "CIDR or FIRST-LAST, one per line";
const LENGTH = "prefix length";
const ROUTE_NUMBERS = ["mtu", "advmss", "priority", "table", "scope"];
const DNS_FLAGS = { nameservers: "nameserver", domain: "dns-domain", search: "dns-search", options: "dns-option" };

/** @type {(kind: Setting["kind"], name: string, label: string, flag: string, more?: Partial<Setting>) => Setting} */
const setting = (kind, name, label, flag, more) => ({ kind, name, label, flag, ...more });
/** @type {(advanced: string | true, settings: Setting[]) => Setting[]} */
const section = (advanced, settings) => settings.map((one) => ({ ...one, advanced }));

const SETTINGS = [
  setting("text", "gateway", "Gateway", "gateway", {
    hint: '"first" or "last" usable address, an address, or "off".',
    codes: ["gateway_not_in_subnet"],
  }),
  { ...GRACE, placeholder: "none", hint: "A released address is kept for its holder." },
  NOTE,
  ...section(true, [
    LABELS,
    setting("list", "dhcpRanges", "DHCP ranges", "dhcp-range", { placeholder: RANGES, cleared: { "no-dhcp-ranges": true } }),
    setting("duration", "dhcpGraceSeconds", "Longest DHCP lease", "dhcp-grace", {
      hint: "Addresses that this edit takes out of a DHCP range are freed after this time. If empty, they stay reserved.",
    }),
    setting("list", "exclude", "Excluded", "exclude", {
      placeholder: `address, ${RANGES}`,
      cleared: { "exclude-nothing": true },
    }),
    ANNOTATIONS,
    MANAGER,
  ]),
  ...section("Network configuration", [
    setting("text", "subnet", "On-link prefix", "subnet", { placeholder: "the pool's CIDR" }),
    setting("list", "dns.nameservers", "Name servers", DNS_FLAGS.nameservers, { placeholder: "one per line", cleared: {} }),
    setting("text", "dns.domain", "DNS domain", DNS_FLAGS.domain, { cleared: {} }),
    setting("list", "dns.search", "Search domains", DNS_FLAGS.search, { placeholder: "one per line", cleared: {} }),
    setting("list", "dns.options", "Resolver options", DNS_FLAGS.options, { placeholder: "such as ndots:2", cleared: {} }),
    setting("list", "routes", "Routes", "route", {
      hint: 'One per line, such as 10.8.0.0/16,gw=10.0.0.2. "none" overrides the parent\'s routes.',
      cleared: {},
    }),
    setting("number", "mtu", "MTU", "mtu", { placeholder: "bytes", cleared: {} }),
    setting("map", "parameters", "Parameters", "parameter"),
  ]),
  ...section("Allocation", [
    setting("number", "defaultPrefixLength", "Default claim", "default-length", { placeholder: "prefix length, such as 24" }),
    setting("number", "minPrefixLength", "Largest claim", "min-length", { placeholder: LENGTH }),
    setting("number", "maxPrefixLength", "Smallest claim", "max-length", { placeholder: LENGTH }),
    setting("text", "strategy", "Strategy", "strategy", { options: STRATEGIES }),
    setting("number", "reservations.leading", "Reserved at the start", "reserve-leading", { placeholder: "blocks" }),
    setting("number", "reservations.trailing", "Reserved at the end", "reserve-trailing", { placeholder: "blocks" }),
    setting("number", "reservations.unitPrefixLength", "Size of those blocks", "reserve-length", { placeholder: LENGTH }),
    setting("switch", "usableOnly", "Reserve the network, broadcast and anycast addresses", "usable-only"),
    setting("switch", "allAddresses", "Allocate those addresses, even with a gateway", "all-addresses"),
    setting("switch", "sparse", "Spread blocks, so that each can grow", "sparse"),
    setting("switch", "privateOnly", "Allow only private address space", "private-only"),
    setting("switch", "drain", "Drain: refuse new claims", "drain"),
  ]),
  ...section("Leases and releases", [
    setting("switch", "returnByName", "Return a released address only to the same name and owner", "return-by-name"),
    setting("duration", "maxTtlSeconds", "Longest lease", "max-ttl", { placeholder: "unlimited" }),
    setting("duration", "maxGraceSeconds", "Longest grace period", "max-grace", { placeholder: "that of the pool" }),
    RECLAIM_POLICY,
    setting("text", "allowRetain", "Claims may keep blocks", "allow-retain", {
      cleared: EDITOR,
      options: [
        ["", "Only if the pool does"],
        ["true", "Yes"],
        ["false", "No"],
      ],
    }),
    setting("duration", "maxRetentionSeconds", "Keep blocks at most", "max-retention", { placeholder: "unlimited" }),
    setting("duration", "keepEmptySeconds", "Delete if empty for", "keep-empty", { placeholder: "never; child pools only" }),
  ]),
  ...section("Sharing and classes", [
    setting("list", "sharedWith", "Shared with", "share-with", {
      placeholder: "one tenant per line, or * for all",
      cleared: { "share-with-nobody": true },
    }),
    setting("list", "classes", "Classes", "class", { placeholder: "one per line", cleared: { "no-classes": true } }),
    setting("list", "controllers", "Load balancer controllers", "controller", {
      placeholder: "one per line",
      cleared: { "no-controllers": true },
    }),
    setting("map", "scope", "Scope", "scope", { placeholder: "role=value, one per line" }),
    setting("number", "priority", "Priority", "priority", { placeholder: "100; selectors try the lowest first" }),
  ]),
];

/**
 * The fields that the user's role can set.
 * @param {string} tenant
 * @param {Pool} [pool] Absent for a new pool.
 * @returns {Field[]}
 */
export function poolFields(tenant, pool) {
  const shown = pool && {
    ...withoutVlanKeys(pool),
    manager: pool.status.manager,
    exclude: exclusionsOf(pool).map(({ addresses }) => addresses),
    routes: pool.routes?.length === 0 ? ["none"] : pool.routes?.map(routeText),
  };
  const omitted = [
    !pool && "dhcpGraceSeconds",
    !hasRole("operator", tenant) && "sharedWith",
    pool && !mayReshape(tenant, pool) && ["keepEmptySeconds", "vlanDomain", "vlanRanges"],
  ].flat();
  const settings = pool
    ? [...SETTINGS, ...section("Network configuration", domainSettings())]
    : [...domainSettings(), ...SETTINGS];
  return [vlanField(pool), ...settingFields(settings, shown)].filter(({ name }) => !omitted.includes(name));
}

/**
 * Shows in the empty fields what the pool inherits.
 * @param {Form} form
 * @param {Pool} [pool] Absent for a new pool.
 * @param {Pool} [parent]
 */
export function showInherited({ propose }, pool, parent) {
  const { dns, routes, mtu, parameters, vlan, vlanDomain, vlanRanges } = parent?.status ?? {};
  const inherited = {
    ...Object.fromEntries(Object.keys(DNS_FLAGS).map((key) => [`dns.${key}`, !pool?.dns && Reflect.get(dns ?? {}, key)])),
    routes: routes?.map(routeText).join("\n"),
    parameters: !pool?.parameters && pairs(parameters).join("\n"),
    mtu,
    vlan,
    vlanDomain,
    vlanRanges: vlanRanges?.join(", "),
  };
  for (const [name, value] of Object.entries(inherited)) propose(name, { placeholder: value ? `inherited: ${value}` : "" });
}

/**
 * A pool without the label and the parameter that the server keeps equal to its VLAN.
 * @param {Pool} pool
 */
export function withoutVlanKeys(pool) {
  /** @type {(map?: Labels) => Labels} */
  const others = ({ vlan: _, ...rest } = {}) => rest;
  return { ...pool, labels: others(pool.labels), parameters: others(pool.parameters) };
}

/**
 * The edited settings as body fields and as flags.
 * @param {Values} edited
 * @param {Pool} [pool] Absent for a new pool.
 * @param {Pool} [parent]
 */
export function poolEdit({ parameters, vlan, ...edited }, pool, parent) {
  const inherited = parent?.status;
  for (const [field, text] of Object.entries({ labels: edited.labels, parameters }))
    if (Object.hasOwn(parseLabels(text, field), "vlan")) throw refusal(field, 'Enter vlan in the field "VLAN".');
  const { body, flags } = settingsEdit([...domainSettings(), ...SETTINGS], edited, pool && withoutVlanKeys(pool));
  if (body.allowRetain) body.allowRetain = body.allowRetain === "true";
  if (body.routes?.join() === "none") {
    body.routes = [];
    Object.assign(flags, { route: undefined, "no-routes": true });
  } else body.routes &&= body.routes.map(parseRoute);
  if (body.exclude) {
    // An exclusion that the edit keeps also keeps its reason, which the field does not show.
    const old = exclusionsOf(pool);
    body.exclude = body.exclude.map((/** @type {string} */ text) => old.find(({ addresses }) => addresses === text) ?? text);
    if (body.exclude.some((/** @type {{reason?: string}} */ { reason }) => reason)) Object.assign(flags, EDITOR);
  }
  if (Object.values(body.reservations ?? {}).includes(null)) Object.assign(flags, EDITOR);
  if (body.dns) editDns(body, flags, pool?.dns, inherited?.dns);
  editParameters(body, flags, { text: parameters, hasNewVlan: Boolean(vlan) }, pool, inherited?.parameters);
  if (vlan !== undefined) editVlan({ body, flags }, vlan, pool, parent);
  flags.inherit = ["routes", "dns", "mtu", "parameters"].filter((name) => body[name] === null);
  return { body, flags };
}

/**
 * Completes an edit of DNS settings in `body` and `flags`. A pool with any DNS setting of its own inherits none, so the first
 * edit copies the inherited settings.
 * @param {Record<string, any>} body
 * @param {Flags} flags
 * @param {Pool["dns"]} own
 * @param {Pool["dns"]} inherited
 */
function editDns(body, flags, own, inherited) {
  if (!own) body.dns = { ...inherited, ...body.dns };
  if (Object.values({ ...own, ...body.dns }).every((value) => value === null)) body.dns = null;
  else if (Object.values(body.dns).includes(null)) Object.assign(flags, EDITOR);
  else for (const [key, flag] of Object.entries(DNS_FLAGS)) flags[flag] = body.dns[key];
}

/**
 * Adds an edit of parameters to `body` and `flags`. A pool with any parameter of its own inherits none, so the first edit copies
 * the inherited parameters.
 * @param {Record<string, any>} body
 * @param {Flags} flags
 * @param {{text?: string, hasNewVlan: boolean}} edited
 * @param {Pool | undefined} pool
 * @param {Labels} [inherited]
 */
function editParameters(body, flags, { text, hasNewVlan }, pool, inherited) {
  const own = pool?.parameters;
  if (text === undefined) return;
  const shown = editable(pool && withoutVlanKeys(pool).parameters);
  const patch = { ...(!own && inherited), ...labelsEdit(shown, text, "parameters") };
  // Replace a copied parameter `vlan` with the pool's own VLAN ID, which the inherited ID could contradict.
  if (patch.vlan && pool?.status.vlan) patch.vlan = String(pool.status.vlan);
  if (hasNewVlan) delete patch.vlan;
  body.parameters = own && Object.values({ ...own, ...patch }).every((value) => value === null) ? null : patch;
  // An empty patch needs `--editor`, because no flag overrides the parent's parameters with an empty set.
  if (body.parameters) Object.assign(flags, Object.keys(patch).length > 0 ? mapFlags("parameter", patch) : EDITOR);
}

/** @param {{dst: string}} route */
function routeText({ dst, ...options }) {
  return [dst, ...Object.entries(options).map(([name, value]) => `${name}=${value}`)].join(",");
}

/** @param {string} line A route in the notation of `ipamctl`. */
function parseRoute(line) {
  const [dst, ...parts] = line.split(",");
  const options = parts.map((part) => {
    const [, name = "", value = ""] = /^(\w+)=(.+)$/.exec(part) ?? [];
    if (name === "gw") return [name, value];
    if (ROUTE_NUMBERS.includes(name) && /^\d+$/.test(value)) return [name, Number(value)];
    throw refusal("routes", `"${part}" is neither gw=ADDRESS nor one of ${ROUTE_NUMBERS.join(", ")} with =NUMBER.`);
  });
  return { dst, ...Object.fromEntries(options) };
}
