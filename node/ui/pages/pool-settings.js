// The Settings tab of a pool.

/** @import {Content} from "../lib/dom.js" */
/** @import {Pool} from "../types.js" */

import { deletePool, STRATEGIES, toggleDrain } from "../forms/pool.js";
import { h, patch } from "../lib/dom.js";
import { count, duration, plural } from "../lib/format.js";
import { formerUse } from "../lib/reserved.js";
import { hasRole } from "../state/session.js";
import { button, chips, facts, poolLink, time } from "../widgets/parts.js";

/** @param {string} tenant */
export function createSettings(tenant) {
  const element = h("div", { class: "cards settings" });
  /** @type {(params: unknown, pool: Pool) => void} */
  const update = (_, pool) =>
    patch(element, general(pool), rules(pool), network(pool), hasRole("operator", tenant) && retire(tenant, pool));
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
      ["CIDRs", addresses(status.allocatedCIDRs)],
      ["Space", status.space],
      ["Parent", parent && poolLink(parent)],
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
      ["Allocated", count(allocated)],
      ["In grace period", count(released)],
      ["Reserved", count(reserved)],
      ["Free", count(available)],
    ]),
  );
}

/** @param {Pool} pool */
function rules({ strategy, graceSeconds, returnByName, maxTtlSeconds, exclude = [], dhcpRanges, status }) {
  const exclusions = exclude.map((entry) => {
    const { addresses, reason } = typeof entry === "string" ? { addresses: entry, reason: undefined } : entry;
    return h("div", {}, h("span", { class: "address" }, addresses), reason && h("small", {}, reason));
  });
  const former = (status.formerAddresses ?? []).map(({ addresses, was, reclaimAt }) => {
    const end = reclaimAt ? [", free from ", time(reclaimAt)] : ", until an operator reclaims it";
    return h("div", {}, h("span", { class: "address" }, addresses), h("small", {}, formerUse(was), end));
  });
  return card(
    "Allocation",
    facts([
      ["State", status.phase],
      ["Claim sizes", `/${status.minPrefixLength} to /${status.maxPrefixLength}`],
      ["Default claim", status.defaultPrefixLength === undefined ? "None" : `/${status.defaultPrefixLength}`],
      ["Strategy", STRATEGIES.find(([name]) => name === strategy)?.[1]],
      ["Grace period", graceSeconds ? duration(graceSeconds) : "None"],
      ["Blocks return to", returnByName && "The same name and owner only"],
      ["Longest lease", maxTtlSeconds ? duration(maxTtlSeconds) : "Unlimited"],
      ["Excluded", exclusions.length > 0 ? exclusions : "Nothing"],
      ["DHCP ranges", addresses(dhcpRanges)],
      ["Still reserved", former.length > 0 && former],
    ]),
  );
}

/** @param {Pool} pool */
function network({ status }) {
  return card(
    "Network configuration",
    h("p", { class: "muted" }, "Holders get these values with their block, including those inherited from parent pools."),
    facts([
      ["Gateway", addresses(status.cidrs.map(({ gateway }) => gateway)) || "None"],
      ["Routes", addresses(status.routes?.map(({ dst, gw }) => (gw ? `${dst} via ${gw}` : dst)))],
      ["Nameservers", addresses(status.dns?.nameservers)],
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
    "Retire this pool",
    h("p", { class: "muted" }, "Drain the pool to refuse new claims. Delete it once its claims are released."),
    h(
      "div",
      { class: "actions" },
      button(pool.drain ? "Stop draining…" : "Drain…", () => toggleDrain(tenant, pool)),
      button("Delete…", () => deletePool(tenant, pool), "danger"),
    ),
  );
}
