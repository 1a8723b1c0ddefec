// The settings in the forms that create and edit a pool. A test compares them with the API's editable fields.

/** @import {Labels, Pool, PoolStatus} from "../types.js" */
/** @import {Flags} from "./command.js" */
/** @import {Field, Values} from "./form.js" */
/** @import {Setting} from "./settings.js" */

import { pairs } from "../lib/format.js";
import { exclusionsOf } from "../lib/range.js";
import { parseLabels, parseVlan } from "./fields.js";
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

/** @type {[string, string][]} */
export const STRATEGIES = [
  ["FirstFit", "Lowest free block"],
  ["BestFit", "Smallest gap that fits"],
  ["NextFit", "After the previous claim"],
  ["LeastUtilized", "From the least used CIDR"],
];

/** What the forms propose for a new subnet: a host that is released by mistake can get its address back for a day. */
export const PROPOSED = { graceSeconds: 86400, returnByName: true };

const RANGES = "CIDR or FIRST-LAST, one per line";
const LENGTH = "prefix length";
const ROUTE_NUMBERS = ["mtu", "advmss", "priority", "table", "scope"];
const DNS_FLAGS = { nameservers: "nameserver", domain: "dns-domain", search: "dns-search", options: "dns-option" };

/** @type {(kind: Setting["kind"], name: string, label: string, flag: string, more?: Partial<Setting>) => Setting} */
const setting = (kind, name, label, flag, more) => ({ kind, name, label, flag, ...more });
/** @type {(advanced: string | true, settings: Setting[]) => Setting[]} */
const section = (advanced, settings) => settings.map((one) => ({ ...one, advanced }));

const SETTINGS = [
  NOTE,
  setting("number", "defaultPrefixLength", "Default claim", "default-length", { placeholder: "prefix length, such as 24" }),
  setting("text", "gateway", "Gateway", "gateway", {
    placeholder: "first, last or an address",
    codes: ["gateway_not_in_subnet"],
  }),
  { ...GRACE, placeholder: "none", hint: "A released address is kept for its holder." },
  setting("switch", "returnByName", "Return it only to the same name and owner", "return-by-name"),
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
    setting("list", "dns.nameservers", "Nameservers", DNS_FLAGS.nameservers, { placeholder: "one per line", cleared: {} }),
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
 * @param {Pool | undefined} pool Absent for a new pool.
 * @param {PoolStatus} [inherited] The status of its parent.
 * @returns {Field[]}
 */
export function poolFields(pool, inherited) {
  const { vlan: _, ...parameters } = pool?.parameters ?? {};
  const shown = pool && {
    ...pool,
    parameters,
    manager: pool.status.manager,
    exclude: exclusionsOf(pool).map(({ addresses }) => addresses),
    routes: pool.routes?.length === 0 ? ["none"] : pool.routes?.map(routeText),
  };
  /** @type {Record<string, unknown>} */
  const hints = {
    ...(!pool?.dns && Object.fromEntries(Object.entries(inherited?.dns ?? {}).map(([key, value]) => [`dns.${key}`, value]))),
    routes: inherited?.routes?.map(routeText).join("\n"),
    mtu: inherited?.mtu,
    parameters: !pool?.parameters && pairs(inherited?.parameters).join("\n"),
  };
  const fields = settingFields(SETTINGS, shown ?? PROPOSED)
    .filter(({ name }) => pool || name !== "dhcpGraceSeconds")
    .map((field) => (hints[field.name] ? { ...field, placeholder: `inherited: ${hints[field.name]}` } : field));
  const value = pool ? (pool.status.parameters?.vlan ?? pool.labels?.vlan) : inherited?.parameters?.vlan;
  return [{ name: "vlan", label: "VLAN", placeholder: "optional, 1 to 4094", value }, ...fields];
}

/**
 * The edited settings as body fields and as flags.
 * @param {Values} edited
 * @param {Pool | undefined} pool Absent for a new pool.
 * @param {PoolStatus} [inherited] The status of its parent.
 */
export function poolEdit({ parameters, ...edited }, pool, inherited) {
  const { body, flags } = settingsEdit(SETTINGS, edited, pool);
  if (body.allowRetain) body.allowRetain = body.allowRetain === "true";
  if (body.routes?.join() === "none") {
    body.routes = [];
    Object.assign(flags, { route: undefined, "no-routes": true });
  } else body.routes &&= body.routes.map(parseRoute);
  if (body.exclude) {
    // Entries that stay keep their reasons.
    const old = exclusionsOf(pool);
    body.exclude = body.exclude.map((/** @type {string} */ text) => old.find(({ addresses }) => addresses === text) ?? text);
    if (body.exclude.some((/** @type {{reason?: string}} */ { reason }) => reason)) Object.assign(flags, EDITOR);
  }
  if (Object.values(body.reservations ?? {}).includes(null)) Object.assign(flags, EDITOR);
  if (body.dns) editDns(body, flags, pool?.dns, inherited?.dns);
  editParameters(body, flags, { vlan: edited.vlan, parameters }, pool, inherited?.parameters);
  flags.inherit = ["routes", "dns", "mtu", "parameters"].filter((name) => body[name] === null);
  return { body, flags };
}

/**
 * A pool with DNS settings of its own inherits none, so the first edit copies the others.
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
 * The VLAN is a parameter, a label or both, and is edited where it is. Like DNS settings, parameters are inherited as a whole.
 * @param {Record<string, any>} body
 * @param {Flags} flags
 * @param {{vlan?: string, parameters?: string}} edited
 * @param {Pool | undefined} pool
 * @param {Labels} [inherited]
 */
function editParameters(body, flags, edited, pool, inherited) {
  const before = pool?.parameters ?? inherited ?? {};
  const wanted = { ...before };
  if (edited.parameters !== undefined) {
    const typed = parseLabels(edited.parameters, "parameters");
    if (Object.hasOwn(typed, "vlan")) throw refusal("parameters", 'Enter vlan in the field "VLAN".');
    for (const key of Object.keys(editable(pool?.parameters))) if (key !== "vlan") delete wanted[key];
    Object.assign(wanted, typed);
  }
  if (edited.vlan !== undefined) {
    const vlan = parseVlan(edited.vlan)?.vlan;
    const isLabel = pool?.labels?.vlan !== undefined;
    if (body.labels?.vlan !== undefined) throw refusal("vlan", "Change the VLAN either here or in the labels.");
    if (isLabel) body.labels = { ...body.labels, vlan: vlan ?? null };
    if (isLabel) Object.assign(flags, mapFlags("label", body.labels));
    if (!vlan) delete wanted.vlan;
    else if (!isLabel || before.vlan) wanted.vlan = vlan;
  }
  if (pairs(wanted).sort().join("\n") === pairs(before).sort().join("\n")) return;
  if (Object.keys(wanted).length === 0 && !inherited?.vlan) body.parameters = null;
  else {
    body.parameters = { ...Object.fromEntries(Object.keys(pool?.parameters ?? {}).map((key) => [key, null])), ...wanted };
    // No flag overrides the parent's parameters with none.
    Object.assign(flags, Object.keys(body.parameters).length > 0 ? mapFlags("parameter", body.parameters) : EDITOR);
  }
}

/** @param {{dst: string}} route */
function routeText({ dst, ...options }) {
  return [dst, ...Object.entries(options).map(([name, value]) => `${name}=${value}`)].join(",");
}

/** @param {string} line In the notation of `ipamctl`. */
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
