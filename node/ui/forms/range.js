// Forms that add, change and remove one DHCP range or exclusion of a pool, and free former addresses.

/** @import {PoolRange, Range} from "../lib/range.js" */
/** @import {Pool} from "../types.js" */
/** @import {Field, Values} from "./form.js" */

import { h } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { between, ends, exclusionsOf, poolRanges, rangeSize, rangeText } from "../lib/range.js";
import { formerUse } from "../lib/reserved.js";
import { tenantPath } from "../state/api.js";
import { hasRole } from "../state/session.js";
import { toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { parseDuration } from "./fields.js";
import { openDialog, refusal } from "./form.js";
import { EDITOR } from "./settings.js";

/** @typedef {"dhcpRanges" | "exclude"} List */

const NOUNS = { dhcpRanges: "DHCP range", exclude: "exclusion" };
const PURPOSES = {
  dhcpRanges: "A DHCP server leases these addresses, so ipamd gives them to nobody.",
  exclude: "ipamd gives these addresses to no host by itself.",
};

/** @type {Field} */
const LEASE = {
  name: "dhcpGraceSeconds",
  label: "Longest lease",
  placeholder: "such as 2 hours",
  hint: "Addresses that leave the range are freed after this time; 0 frees them now. If empty, they stay reserved until you free them.",
};

/**
 * Whether the user may change a pool's ranges, and record hosts at the addresses that it reserves.
 * @param {string} tenant
 * @param {Pool} pool
 */
export function canEditPool(tenant, pool) {
  return hasRole("operator", tenant, pool.name) && !pool.status.aliasOf;
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {List} list
 * @param {Range} [selected]
 */
export function addRange(tenant, pool, list, selected) {
  const title = list === "exclude" ? `Exclude addresses in ${pool.name}` : `Add a DHCP range to ${pool.name}`;
  const tip = selected ? "" : " You can also drag across them on the map.";
  openDialog(title, PURPOSES[list] + tip, {
    ...rangeSpec(tenant, pool, list, selected),
    submit: list === "exclude" ? "Exclude" : "Add DHCP range",
  });
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {List} list
 * @param {PoolRange} old
 */
export function changeRange(tenant, pool, list, old) {
  openDialog(`Change the ${NOUNS[list]}`, PURPOSES[list], { ...rangeSpec(tenant, pool, list, old.range, old), submit: "Save" });
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {List} list
 * @param {Range} [initial]
 * @param {PoolRange} [old] The DHCP range or exclusion to replace.
 */
function rangeSpec(tenant, pool, list, initial, old) {
  const [first, last] = initial ? ends(initial).map(ip.address) : [];
  const block = ip.prefix(pool.status.allocatedCIDRs[0] ?? "");
  /** @param {bigint} offset */
  const example = (offset) => (offset < ip.size(block) ? `such as ${ip.address({ ...block, first: block.first + offset })}` : "");
  /** @type {Field[]} */
  const fields = [
    { name: "first", label: "First address", value: first, placeholder: example(100n), required: true },
    { name: list, label: "Last address", value: last, placeholder: example(199n) },
  ];
  if (list === "exclude") fields.push({ name: "reason", label: "Note", placeholder: "optional", value: old?.reason });
  else if (old) fields.push(LEASE);
  /** @type {Range} */
  let range;
  return {
    fields,
    /** @param {Values} values */
    request(values) {
      range = typedRange(pool, values, list);
      const text = rangeText(range);
      const isKnown = (/** @type {PoolRange} */ it) =>
        it.list === list && it.addresses !== old?.addresses && rangeText(it.range) === text;
      if (poolRanges(pool).some(isKnown)) throw refusal(list, `${pool.name} already has this ${NOUNS[list]}.`);
      return replaceEntry(tenant, pool, list, values, old, { addresses: text, reason: values.reason || undefined });
    },
    preview: () => [h("strong", { class: "address" }, rangeText(range)), ` has ${plural(rangeSize(range), "address")}.`],
    /** @param {Pool} after */
    async warn(after) {
      const held = after.status.outOfPolicy - pool.status.outOfPolicy;
      const claims = held > 0 && `The range contains ${plural(held, "host")}. Existing hosts keep their addresses.`;
      return [claims, stillReserved(pool, after)].filter(Boolean).join(" ");
    },
    /** @type {(after: Pool, warning: string) => void} */
    done: (_, warning) => toast(`Saved the ${NOUNS[list]} ${rangeText(range)}. ${warning}`),
  };
}

/**
 * Parses the range that the user typed. The first field may hold a whole range or a CIDR. An IPv4 address may be given as its
 * last octet alone, if that is unambiguous.
 * @param {Pool} pool
 * @param {Values} values
 * @param {List} list The name of the second field.
 */
function typedRange({ status }, values, list) {
  const [from = "", ...rest] = (values.first ?? "").split(/\s*[-–]\s*/);
  const [to, extra] = [...rest, ...(values[list] ? [values[list]] : [])];
  if (extra !== undefined || (to && from.includes("/")))
    throw refusal("first", "Enter one address here, or empty the last address.");
  /** @type {(text: string, near?: ip.Prefix) => ip.Prefix | undefined} */
  const parse = (text, near) =>
    ip.parse(near?.bits === 32 && /^\.?\d+$/.test(text) ? ip.address(near).replace(/\d+$/, text.replace(".", "")) : text);
  const [only, other] = status.allocatedCIDRs.map(ip.prefix);
  const first = parse(from, only && !other && only.length >= 24 ? only : undefined);
  if (!first || (from.includes("/") && first.first !== ip.parse(from.split("/")[0] ?? "")?.first))
    throw refusal("first", `Enter an address in ${status.allocatedCIDRs.join(" or ")}.`);
  if (to === undefined) {
    if (list === "dhcpRanges" && !from.includes("/")) throw refusal(list, "Enter the last address of the range.");
    return between(first);
  }
  const last = to.includes("/") ? undefined : parse(to, first);
  if (last?.bits !== first.bits) throw refusal(list, `Enter an ${first.bits === 32 ? "IPv4" : "IPv6"} address.`);
  if (last.first < first.first) throw refusal(list, "The last address comes before the first.");
  return between(first, last);
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {List} list
 * @param {PoolRange} old
 */
export function removeRange(tenant, pool, list, old) {
  const introduction = list === "exclude" ? "New hosts can then get these addresses." : "Clients may still have leases in it.";
  openDialog(`Remove the ${NOUNS[list]} ${rangeText(old.range)}?`, introduction, {
    fields: list === "exclude" ? [] : [LEASE],
    submit: "Remove",
    danger: true,
    request: (values) => replaceEntry(tenant, pool, list, values, old),
    preview: (after) => stillReserved(pool, after),
    done: (after) => toast(`Removed the ${NOUNS[list]}. ${stillReserved(pool, after)}`),
  });
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {PoolRange} former
 * @param {() => void} [onFreed]
 */
export function freeFormer(tenant, { name, status }, { range, was = "" }, onFreed) {
  const reclaim = [rangeText(range)];
  openDialog(`Free ${reclaim} now?`, `It is reserved as a ${formerUse(was)}.`, {
    fields: [],
    submit: "Free now",
    danger: true,
    request: () => ({
      method: "PATCH",
      path: tenantPath(tenant, "pools", name),
      headers: { "If-Revision": String(status.revision) },
      body: { reclaim },
      command: ipamctl(tenant, ["pool", "edit", name], { reclaim }),
    }),
    preview: () => "Make sure that no host uses it any more.",
    done() {
      toast(`Freed ${reclaim}.`);
      onFreed?.();
    },
  });
}

/**
 * Returns the request that adds, replaces or removes one DHCP range or exclusion. The API replaces the whole list, so the request
 * names the revision at which the list was read.
 * @param {string} tenant
 * @param {Pool} pool
 * @param {List} list
 * @param {Values} values
 * @param {PoolRange} [old]
 * @param {{addresses: string, reason?: string}} [next]
 */
function replaceEntry(tenant, pool, list, { dhcpGraceSeconds: lease }, old, next) {
  /** @type {{addresses: string, reason?: string}[]} */
  const entries = list === "exclude" ? exclusionsOf(pool) : (pool.dhcpRanges ?? []).map((addresses) => ({ addresses }));
  const index = entries.findIndex(({ addresses, reason }) => addresses === old?.addresses && reason === old.reason);
  entries.splice(index < 0 ? entries.length : index, 1, ...(next ? [next] : []));
  const texts = entries.map(({ addresses }) => addresses);
  const dhcpGraceSeconds = lease ? parseDuration(lease, LEASE.name) : undefined;
  const flags =
    list === "exclude"
      ? { exclude: texts, "exclude-nothing": texts.length === 0, ...(entries.some(({ reason }) => reason) && EDITOR) }
      : { "dhcp-range": texts, "no-dhcp-ranges": texts.length === 0, "dhcp-grace": dhcpGraceSeconds };
  return {
    method: "PATCH",
    path: tenantPath(tenant, "pools", pool.name),
    headers: { "If-Revision": String(pool.status.revision) },
    body: list === "exclude" ? { exclude: entries } : { dhcpRanges: texts, dhcpGraceSeconds },
    command: ipamctl(tenant, ["pool", "edit", pool.name], flags),
  };
}

/**
 * Returns a sentence about the addresses that an edit leaves reserved as former addresses, or "" if there are none.
 * @param {Pool} before
 * @param {Pool} after
 */
function stillReserved(before, after) {
  const known = new Set(before.status.formerAddresses?.map(({ addresses }) => addresses));
  const added = after.status.formerAddresses?.filter(({ addresses }) => !known.has(addresses)) ?? [];
  const end = added[0]?.reclaimAt ? "the leases have ended" : "you free it";
  return added.length > 0 ? `${added.map(({ addresses }) => addresses).join(" and ")} stays reserved until ${end}.` : "";
}
