// What is known about one address or block: its state, its holder and its earlier holders.

/** @import {Content} from "../lib/dom.js" */
/** @import {Allocation, Holding, Lookup, Page} from "../types.js" */

import { editClaim, reclaimBlock, releaseClaim } from "../forms/claim.js";
import { moveClaim, renameClaim } from "../forms/relocate.js";
import { releasedClaim, restoreButton } from "../forms/restore.js";
import { h } from "../lib/dom.js";
import { age, dateTime, plural } from "../lib/format.js";
import { splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { reservedFor } from "../lib/reserved.js";
import { list, tenantPath } from "../state/api.js";
import { actorName, hasRole } from "../state/session.js";
import { badge, button, chips, facts, logLink, poolLink, stateOf, time } from "./parts.js";
import { valuesDuring } from "./values.js";

const HISTORY_ROWS_MAX = 1000;
const HOLDERS_SHOWN = 10;
/** @type {Record<string, string>} The changes that end an allocation without a release. */
const REPLACEMENTS = { rename: "renamed", move: "moved", growth: "grown", handover: "handed over" };

/**
 * Whether the whole block can be claimed.
 * @param {Lookup} lookup
 */
export function isFree(lookup) {
  return lookup.pools.length > 0 && !lookup.allocation && !lookup.heldInPart;
}

/** @param {Lookup} lookup */
export function blockHeading(lookup) {
  const { allocation, heldInPart } = lookup;
  const cidr = allocation?.cidr ?? lookup.cidr;
  const size = ip.size(ip.prefix(cidr));
  const vacant = isFree(lookup) ? badge("Free", "good") : badge(heldInPart ? "Partly allocated" : "Not in any pool", "neutral");
  return [
    h("h2", { class: "address" }, ip.short(cidr)),
    h("p", { class: "subtitle" }, allocation ? badge(...stateOf(allocation)) : vacant, size > 1n && plural(size, "address")),
  ];
}

/**
 * @param {Lookup} lookup
 * @param {Page<Holding>} [history]
 */
export function blockFacts({ allocation, claim, by, pools }, history) {
  const pool = allocation?.pool ?? pools.at(-1);
  if (!allocation) return pool && facts([["Pool", poolLink(pool)]]);
  const isReleased = allocation.phase === "Released";
  const isExcluded = allocation.purpose === "Reservation" && allocation.reason !== undefined;
  const { dnsName, mac, others } = splitLabels(claim?.labels);
  return facts([
    holderFact(allocation),
    ["Kind", claim?.router ? "Router" : claim?.inDhcpRange && "Fixed host in a DHCP range"],
    ["Managed by", claim?.status.manager],
    ["DNS name", dnsName],
    ["MAC address", mac],
    ["Owner", allocation.owner],
    ["Note", claim?.description],
    ["Labels", chips(others)],
    ["Annotations", chips(claim?.annotations)],
    ["Pool", pool && poolLink(pool)],
    ["Gateway", claim?.status.gateway],
    ["Since", !isExcluded && [time(allocation.allocatedAt), by && `, by ${actorName(by)}`]],
    ["Lease ends", time(allocation.expiresAt)],
    [isMovedAway(allocation, history) ? "Moved away" : "Released", time(allocation.releasedAt)],
    ["Free from", isReleased && (time(allocation.reclaimAt) ?? "When an operator frees it")],
    ["Generation", claim && allocation.generation],
    ["Changes", allocation.claim && logLink("claim", allocation.claim, "Change log")],
  ]);
}

/**
 * @param {Allocation} allocation
 * @returns {[string, Content]}
 */
function holderFact({ claim, child, phase, ...block }) {
  if (claim) return [phase === "Released" ? "Last claim" : "Claim", h("strong", {}, claim)];
  if (child) return ["Child pool", poolLink(child)];
  const reason = reservedFor(block);
  return reason === undefined ? ["Holder", "Another tenant"] : ["Reason", reason || "Excluded in the pool's settings"];
}

/**
 * The buttons for an allocated block that the user's role allows.
 * @param {string} tenant
 * @param {Lookup} lookup
 * @param {Page<Holding>} [history]
 */
export function blockActions(tenant, { allocation, claim }, history) {
  if (claim && hasRole("user", tenant)) {
    return [
      button("Edit", () => editClaim(tenant, claim)),
      button("Rename…", () => renameClaim(tenant, claim)),
      // The API does not move a reservation.
      ...(claim.purpose === "Reservation" ? [] : [button("Move…", () => moveClaim(tenant, claim))]),
      button("Release…", () => releaseClaim(tenant, claim), "danger"),
    ];
  }
  if (allocation?.phase !== "Released") return [];
  const { claim: name, cidr, generation, releasedAt } = allocation;
  return [
    name && !isMovedAway(allocation, history) && restoreButton(tenant, { name, cidr, generation }, releasedAt),
    hasRole("operator", tenant) && button("Free now…", () => reclaimBlock(tenant, allocation), "danger"),
  ];
}

/**
 * Only the history tells a block that a move left behind from a released one.
 * @param {Allocation} allocation
 * @param {Page<Holding>} [history]
 */
function isMovedAway({ generation }, history) {
  return history?.items.some((holding) => holding.generation === generation && holding.replacedBy === "move");
}

/**
 * @param {string} tenant
 * @param {Lookup} lookup
 */
export async function blockHistory(tenant, { cidr, space, heldInPart }) {
  // The history of a partly allocated block lists every allocation inside it.
  return heldInPart ? undefined : list(tenantPath(tenant, "history"), { cidr, space }, HISTORY_ROWS_MAX);
}

/**
 * The claims that held any part of a block before, the latest first.
 * @param {string} tenant
 * @param {Lookup} lookup
 * @param {Page<Holding>} [page]
 */
export function earlierHolders(tenant, { cidr, allocation }, page) {
  if (!page) return;
  const isVacant = !allocation || allocation.reservedAs?.endsWith("DhcpRange");
  const ended = page.items.filter((holding) => holding.to && holding.purpose !== "Child");
  const rows = ended
    .slice(-HOLDERS_SHOWN)
    .reverse()
    .map((holding) => {
      const { owner, to = "" } = holding;
      const ending = `${describeEnd(holding)} on ${dateTime(to)}`;
      const details = [holding.cidr !== cidr && ip.short(holding.cidr), owner, ending].filter(Boolean).join(" · ");
      const when = h("time", { datetime: to, title: `${holding.from} to ${to}` }, age(to));
      const restore = isVacant && restoreButton(tenant, releasedClaim(holding), to);
      return h("li", {}, when, h("span", {}, holderName(holding), h("small", {}, details), valuesDuring(holding), restore));
    });
  const isCut = page.nextPageToken || ended.length > HOLDERS_SHOWN;
  return (
    rows.length > 0 && [
      h("h3", { class: "eyebrow" }, "Earlier holders, by time since release"),
      h("ul", { class: "timeline" }, rows),
      isCut && h("p", { class: "muted" }, "The pool's History tab has the full list."),
    ]
  );
}

/** @param {Holding} holding */
export function holderName({ claim, child }) {
  return h("strong", {}, claim ? logLink("claim", claim) : child ? `Pool ${child}` : "Another tenant");
}

/**
 * How an allocation ended, and who ended it.
 * @param {Holding} holding
 */
export function describeEnd(holding) {
  const ending = endingOf(holding);
  return ending === "expired" ? "lease expired" : `${ending}${holding.toBy ? ` by ${actorName(holding.toBy)}` : ""}`;
}

/** @param {Holding} holding */
export function endingOf({ reason, replacedBy }) {
  // A move has a reason too.
  if (replacedBy) return REPLACEMENTS[replacedBy] ?? "replaced";
  return reason === "expired" ? reason : "released";
}
