// What is known about one address or block: its state, its holder and its earlier holders.

/** @import {Content} from "../lib/dom.js" */
/** @import {Allocation, Claim, Holding, Lookup, Page, PoolRef} from "../types.js" */

import { addSecondAddress, canAddHost, otherName, otherSubnets } from "../forms/add-host.js";
import { editClaim, reclaimBlock, releaseClaim } from "../forms/claim.js";
import { moveClaim, renameClaim } from "../forms/relocate.js";
import { releasedClaim, restoreButton } from "../forms/restore.js";
import { h } from "../lib/dom.js";
import { age, dateTime, plural } from "../lib/format.js";
import { splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { poolRanges, rangeOfBlock, rangeSize, rangeText } from "../lib/range.js";
import { reservedFor } from "../lib/reserved.js";
import { capitalized, poolNoun } from "../lib/vocabulary.js";
import { list, tenantPath } from "../state/api.js";
import { isHost, otherClaims, poolOf } from "../state/dual-stack.js";
import { actorName, hasRole } from "../state/session.js";
import { badge, blockLink, button, chips, facts, logLink, poolLink, stateOf, time } from "./parts.js";
import { rangeButtons, reservedHostButton } from "./reserved.js";
import { valuesDuring } from "./values.js";

const HISTORY_ROWS_MAX = 1000;
const HOLDERS_SHOWN = 10;
/** @type {Record<string, string>} The console's word for each change that ends an allocation without a release. */
const REPLACEMENTS = { rename: "renamed", move: "moved", growth: "grown", handover: "handed over" };

/**
 * Whether the whole block can be claimed.
 * @param {Lookup} lookup
 */
export function isFree(lookup) {
  return lookup.pools.length > 0 && !lookup.allocation && !lookup.heldInPart;
}

/** @typedef {{history?: Page<Holding>, others: Claim[]}} Details `others` are a host's claims in the other address family. */

/**
 * @param {string} tenant
 * @param {Lookup} lookup
 * @returns {Promise<Details>}
 */
export async function blockDetails(tenant, { cidr, space, heldInPart, claim }) {
  const [history, others] = await Promise.all([
    // Skip the history of a partly allocated block, because it would list every allocation inside the block.
    heldInPart ? undefined : list(tenantPath(tenant, "history"), { cidr, space }, HISTORY_ROWS_MAX),
    otherClaims(tenant, claim),
  ]);
  return { history, others };
}

/**
 * The DHCP range, exclusion or former address that an allocation is part of.
 * @param {Allocation} [allocation]
 */
function reservedRange(allocation) {
  const pool = poolOf(allocation?.pool);
  return allocation?.reservedAs && pool ? rangeOfBlock(poolRanges(pool), allocation) : undefined;
}

/** @param {Lookup} lookup */
export function blockHeading(lookup) {
  const { allocation, heldInPart } = lookup;
  const cidr = allocation?.cidr ?? lookup.cidr;
  const range = reservedRange(allocation)?.range;
  const size = range ? rangeSize(range) : ip.size(ip.prefix(cidr));
  const vacant = isFree(lookup) ? badge("Free", "good") : badge(heldInPart ? "Partly used" : "Not in any subnet", "neutral");
  return [
    h("h2", { class: "address" }, range ? rangeText(range) : ip.short(cidr)),
    h("p", { class: "subtitle" }, allocation ? badge(...stateOf(allocation)) : vacant, size > 1n && plural(size, "address")),
  ];
}

/**
 * @param {Lookup} lookup
 * @param {Details} details
 */
export function blockFacts({ allocation, claim, by, pools }, { history, others: otherFamily }) {
  const pool = allocation?.pool ?? pools.at(-1);
  if (!allocation) return pool && facts([poolFact(pool)]);
  const isReleased = allocation.phase === "Released";
  const isExcluded = allocation.purpose === "Reservation" && reservedFor(allocation) !== undefined;
  const { dnsName, mac, others } = splitLabels(claim?.labels);
  return facts([
    holderFact(allocation),
    ...(claim && otherFamily.length > 0 ? addressFacts([claim, ...otherFamily]) : []),
    ["Kind", claim?.router ? "Router" : claim?.inDhcpRange && "Fixed host in a DHCP range"],
    ["Managed by", claim?.status.manager],
    ["DNS name", dnsName],
    ["MAC address", mac],
    ["Owner", allocation.owner],
    ["Note", claim?.description],
    ["Labels", chips(others)],
    ["Annotations", chips(claim?.annotations)],
    poolFact(allocation.pool),
    ["VLAN", claim?.status.vlan],
    ["Gateway", claim?.status.gateway],
    ["Since", !isExcluded && [time(allocation.allocatedAt), by && `, by ${actorName(by)}`]],
    ["Lease ends", time(allocation.expiresAt)],
    [isMovedAway(allocation, history) ? "Moved away" : "Released", time(allocation.releasedAt)],
    ["Free from", isReleased && (time(allocation.reclaimAt) ?? "When an operator frees it")],
    ["Changes", allocation.claim && logLink("claim", allocation.claim, "Change log")],
  ]);
}

/**
 * @param {PoolRef} reference
 * @returns {[string, Content]}
 */
export function poolFact(reference) {
  const pool = poolOf(reference);
  return [capitalized(poolNoun(pool)), reference && poolLink(reference)];
}

/**
 * The addresses of a dual-stack host, IPv4 first.
 * @param {Claim[]} claims
 * @returns {[string, Content][]}
 */
function addressFacts(claims) {
  return [32, 128].map((bits) => [
    bits === 32 ? "IPv4 address" : "IPv6 address",
    claims
      .filter(({ status }) => ip.prefix(status.allocatedCIDR).bits === bits)
      .map(({ status }) => h("div", {}, blockLink(status.pool, status.allocatedCIDR))),
  ]);
}

/**
 * @param {Allocation} allocation
 * @returns {[string, Content]}
 */
function holderFact({ claim, child, phase, ...block }) {
  if (claim) return [phase === "Released" ? "Last holder" : "Name", h("strong", {}, claim)];
  if (child) return ["Subnet", poolLink(child)];
  const reason = reservedFor(block);
  return reason === undefined ? ["Holder", "Another tenant"] : ["Reason", reason || "Excluded in the settings"];
}

/**
 * The buttons for an allocated block that the user's role allows.
 * @param {string} tenant
 * @param {Lookup} lookup
 * @param {Details} details
 */
export function blockActions(tenant, { allocation, claim, cidr: selected }, { history, others }) {
  const pool = poolOf(allocation?.pool);
  if (claim && hasRole("user", tenant, claim.status.pool)) {
    const editable = others.filter(({ status }) => {
      const source = poolOf(status.pool);
      return source && canAddHost(tenant, source);
    });
    const fixed = others.filter((other) => !editable.includes(other)).map(({ status }) => ip.short(status.allocatedCIDR));
    const isSingleStack = pool && isHost(claim) && others.length === 0 && otherSubnets(tenant, pool).length > 0;
    return [
      button("Edit", () => editClaim(tenant, claim, editable)),
      button("Rename…", () => renameClaim(tenant, claim, editable)),
      // Offer no Move for a reservation, because the API cannot move it.
      ...(claim.purpose === "Reservation" ? [] : [button("Move…", () => moveClaim(tenant, claim))]),
      button("Release…", () => releaseClaim(tenant, claim, editable), "danger"),
      isSingleStack &&
        !claim.status.manager &&
        button(`Add an ${otherName(pool)} address…`, () => addSecondAddress(tenant, pool, claim)),
      fixed.length > 0 && h("small", {}, `These do not change ${fixed.join(", ")}, which is in a subnet where you have no role.`),
    ];
  }
  if (pool && allocation?.reservedAs) {
    return [...rangeButtons(tenant, pool, reservedRange(allocation)), reservedHostButton(tenant, pool, allocation, selected)];
  }
  if (allocation?.phase !== "Released") return [];
  const { claim: name, cidr, generation, releasedAt } = allocation;
  return [
    name &&
      !isMovedAway(allocation, history) &&
      restoreButton(tenant, { name, cidr, generation, pool: allocation.pool }, releasedAt),
    hasRole("operator", tenant, allocation.pool) && button("Free now…", () => reclaimBlock(tenant, allocation), "danger"),
  ];
}

/**
 * Whether an allocation is the old block of a moved claim. Only the history distinguishes that from a released block.
 * @param {Allocation} allocation
 * @param {Page<Holding>} [history]
 */
function isMovedAway({ generation }, history) {
  return history?.items.some((holding) => holding.generation === generation && holding.replacedBy === "move");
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
      isCut && h("p", { class: "muted" }, "The History tab has the full list."),
    ]
  );
}

/** @param {Holding} holding */
export function holderName({ claim, child }) {
  return h("strong", {}, claim ? logLink("claim", claim) : child ? `Subnet ${child}` : "Another tenant");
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
  // Check `replacedBy` first, because a moved allocation has a `reason` too.
  if (replacedBy) return REPLACEMENTS[replacedBy] ?? "replaced";
  return reason === "expired" ? reason : "released";
}
