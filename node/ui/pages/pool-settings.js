// The Settings tab of a pool.

/** @import {Content} from "../lib/dom.js" */
/** @import {PoolRange} from "../lib/range.js" */
/** @import {Pool} from "../types.js" */

import { deletePool, editPool, toggleDrain } from "../forms/pool.js";
import { STRATEGIES, withoutVlanKeys } from "../forms/pool-fields.js";
import { editDomain } from "../forms/vlan.js";
import { h, patch } from "../lib/dom.js";
import { count, duration, plural } from "../lib/format.js";
import { isSite } from "../lib/pool-defaults.js";
import { poolRanges } from "../lib/range.js";
import { formerUse } from "../lib/reserved.js";
import { poolNoun } from "../lib/vocabulary.js";
import { hasRole, mayReshape } from "../state/session.js";
import { button, chips, facts, poolLink, time } from "../widgets/parts.js";
import { rangeButtons } from "../widgets/reserved.js";

/** @param {string} tenant */
export function createSettings(tenant) {
  const element = h("div", { class: "cards settings" });
  /** @type {(params: unknown, pool: Pool) => void} */
  const update = (_, pool) =>
    patch(
      element,
      general(withoutVlanKeys(pool)),
      ranges(tenant, pool),
      vlans(tenant, pool),
      network(pool),
      advanced(pool),
      hasRole("operator", tenant, pool.name) && retire(tenant, pool),
    );
  return { element, update };
}

/**
 * @param {string} title
 * @param {...Content} content
 */
function card(title, ...content) {
  return h("section", { class: "card" }, h("h2", {}, title), ...content);
}

/** @param {(string | undefined)[]} [items] */
function addresses(items = []) {
  const given = items.filter(Boolean);
  return given.length > 0 && given.map((item) => h("div", { class: "address" }, item));
}

/** @param {Pool} pool */
function general({ parent, description, labels, owner, sharedWith = [], status }) {
  const { total, allocated, released, reserved, available } = status.capacity;
  return card(
    "General",
    facts([
      ["Networks", addresses(status.allocatedCIDRs)],
      ["VRF", status.space],
      ["Inside", parent && poolLink(parent)],
      ["Former names", status.aliases?.map(({ name }) => name).join(", ")],
      ["Note", description],
      ["Owner", owner],
      ["Managed by", status.manager],
      ["Labels", chips(labels)],
      [
        "Shared with",
        sharedWith.includes("*") ? "All tenants" : sharedWith.length > 0 && plural(sharedWith.length, "other tenant"),
      ],
      ["Created", time(status.createdAt)],
      ["Addresses", count(total)],
      ["In use", count(allocated)],
      ["In grace period", count(released)],
      ["Reserved", count(reserved)],
      ["Free", count(available)],
    ]),
  );
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
function ranges(tenant, pool) {
  const lists = Map.groupBy(poolRanges(pool), ({ list }) => list);
  /** @param {PoolRange["list"]} list */
  const entries = (list) =>
    lists.get(list)?.map((entry) => {
      const { addresses, reason, was, reclaimAt } = entry;
      const end = reclaimAt ? [", free from ", time(reclaimAt)] : ", until an operator frees it";
      const note = was ? h("small", {}, formerUse(was), end) : reason && h("small", {}, reason);
      const actions = h("span", { class: "row-actions" }, rangeButtons(tenant, pool, entry));
      return h("div", {}, h("span", { class: "address" }, addresses), note, actions);
    });
  return card(
    "Reserved addresses",
    facts([
      ["Excluded", entries("exclude") ?? "Nothing"],
      ["DHCP ranges", entries("dhcpRanges")],
      ["Still reserved", entries("former")],
      ["Grace period", pool.graceSeconds ? duration(pool.graceSeconds) : "None"],
    ]),
  );
}

/**
 * The card of advanced settings. It is the only card that uses the API's words.
 * @param {Pool} pool
 */
function advanced({ strategy, returnByName, controllers, maxTtlSeconds, status }) {
  return card(
    "Advanced settings",
    h("p", { class: "muted" }, "In the API and in ipamctl, a site or subnet is a pool, and a host or block is a claim."),
    facts([
      ["State", status.phase],
      ["Claim sizes", `/${status.minPrefixLength} to /${status.maxPrefixLength}`],
      ["Default claim", status.defaultPrefixLength === undefined ? "None" : `/${status.defaultPrefixLength}`],
      ["Strategy", STRATEGIES.find(([name]) => name === strategy)?.[1]],
      ["Blocks return to", returnByName && "The same name and owner only"],
      ["Load balancer controllers", controllers?.join(", ")],
      ["Longest lease", maxTtlSeconds ? duration(maxTtlSeconds) : "Unlimited"],
    ]),
  );
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
function vlans(tenant, pool) {
  const { vlan, vlanInherited, vlanDomain, vlanRanges = [], invalidVlan } = pool.status;
  /** @type {(value: string | number | undefined, isOwn: unknown) => string | undefined} */
  const marked = (value, isOwn) => (value ? `${value}${isOwn ? "" : " (inherited)"}` : undefined);
  const change = isSite(pool)
    ? mayReshape(tenant, pool) && button("Change domain and ranges…", () => editDomain(tenant, pool))
    : hasRole("operator", tenant, pool.name) && button("Change the VLAN…", () => editPool(tenant, pool));
  return card(
    "VLANs",
    facts([
      ["VLAN", marked(vlan, !vlanInherited) ?? (!isSite(pool) && "None")],
      ["Not a VLAN ID", invalidVlan],
      ["Domain", marked(vlanDomain, pool.vlanDomain) ?? "None, so duplicates are not refused"],
      ["Ranges", marked(vlanRanges.join(", "), pool.vlanRanges?.length) ?? (vlanDomain && "1-4094")],
    ]),
    change && h("div", { class: "actions" }, change),
  );
}

/** @param {Pool} pool */
function network({ status }) {
  return card(
    "Network configuration",
    h("p", { class: "muted" }, "Hosts get these values with their address, including those inherited from the site."),
    facts([
      ["Gateway", addresses(status.cidrs.map(({ gateway }) => gateway)) || "None"],
      ["Routes", addresses(status.routes?.map(({ dst, gw }) => (gw ? `${dst} via ${gw}` : dst)))],
      ["Name servers", addresses(status.dns?.nameservers)],
      ["DNS domain", status.dns?.domain],
      ["MTU", status.mtu],
      ["Parameters", chips(status.parameters)],
    ]),
  );
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
function retire(tenant, pool) {
  return card(
    `Retire this ${poolNoun(pool)}`,
    h("p", { class: "muted" }, "Drain it, so that nothing new is added. Delete it once it is empty."),
    h(
      "div",
      { class: "actions" },
      button(pool.drain ? "Stop draining…" : "Drain…", () => toggleDrain(tenant, pool)),
      mayReshape(tenant, pool) && button("Delete…", () => deletePool(tenant, pool), "danger"),
    ),
  );
}
