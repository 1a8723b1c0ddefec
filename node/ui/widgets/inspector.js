// The panel next to the map: the selected block, and what can be done with it. For a free block of a site, the main
// action is to add a subnet.

/** @import {Range} from "../lib/range.js" */
/** @import {Lookup, Pool} from "../types.js" */

import { addHost, canAddHost, otherSubnets } from "../forms/add-host.js";
import { addSubnet } from "../forms/add-pool.js";
import { BLOCK_NOTICE, claimBlockForm } from "../forms/claim.js";
import { byId, h, patch } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { isSite } from "../lib/pool-defaults.js";
import { between, rangeSize, rangeText } from "../lib/range.js";
import { sequence } from "../lib/tasks.js";
import { get, tenantPath } from "../state/api.js";
import { pools } from "../state/pools.js";
import { href, hrefWith, replace } from "../state/route.js";
import { hasRole } from "../state/session.js";
import { blockActions, blockDetails, blockFacts, blockHeading, earlierHolders, isFree, poolFact } from "./block.js";
import { button, facts } from "./parts.js";
import { newRangeButtons } from "./reserved.js";

const summary = h("div", { "aria-live": "polite" });
const formSlot = h("div");
const footer = h("div");
const begin = sequence();

/** @typedef {{pool: string, form: ReturnType<typeof claimBlockForm>}} Claiming */

/** @type {Claiming | undefined} The claim form on screen. It is kept while the selection moves within its pool. */
let claiming;
/**
 * @type {string | undefined} The pool in which the user pressed "Assign or reserve…". That pool's claim form then stays visible
 *   until it is closed.
 */
let unfolded;
/** @type {{pool: Pool, block: ip.Prefix} | undefined} The selected block and the pool that it lies in, if the block is free. */
let free;

/** The free block that is selected. The page's buttons for a new subnet or host start with this block. */
export function freeSelection() {
  return free;
}

export function mountInspector() {
  byId("inspector").append(summary, formSlot, footer);
  byId("inspector").addEventListener("keydown", (event) => {
    if (event.key === "Escape") deselect();
  });
}

/** Moves the focus to the main action, the claim form or else the first action. */
export function focusInspector() {
  /** @type {HTMLElement | null} */ (
    summary.querySelector(".primary") ?? formSlot.querySelector("input") ?? footer.querySelector("button, a")
  )?.focus();
}

/** Whether the panel offers to make a subnet of the selection, or to claim it. */
export function isOfferingFreeBlock() {
  return claiming !== undefined || summary.querySelector(".primary") !== null;
}

function focusMap() {
  // Prefer the grid that has the selection, because each grid of a pool has its own tab stop.
  const grid = document.querySelector(".grid:has(.selection)") ?? document;
  /** @type {HTMLElement | null} */ (grid.querySelector('.cell[tabindex="0"]'))?.focus();
}

function deselect() {
  focusMap();
  replace(hrefWith({ select: undefined }));
}

/** Empties the panel. */
export function clearInspector() {
  free = undefined;
  begin();
  showForm();
  patch(summary);
  patch(footer);
  byId("inspector").classList.remove("open");
}

/**
 * Shows the selected block of a pool, or how to select one.
 * @param {string} tenant
 * @param {Pool} pool
 * @param {ip.Prefix | undefined} selected
 * @param {Range} [range] The addresses that are selected, if they are only a part of that block.
 */
export async function inspect(tenant, pool, selected, range) {
  const isLatest = begin();
  if (!selected || range || (free && ip.compare(free.block, selected) !== 0)) free = undefined;
  if (!selected) {
    const use = isSite(pool) ? (hasRole("operator", tenant, pool.name) ? "add a subnet" : "assign it") : "add a host";
    const hint = `Select a cell to see who holds it${hasRole("user", tenant, pool.name) ? `, or a free cell to ${use}` : ""}. Drag across cells to select a range.`;
    byId("inspector").classList.remove("open");
    showForm();
    patch(summary, h("p", { class: "hint" }, hint));
    patch(footer);
    return;
  }
  /** @type {Lookup} */
  const lookup = await get(tenantPath(tenant, "lookup", ip.cidr(selected)), { space: pool.status.space });
  const details = range ? { others: [] } : await blockDetails(tenant, lookup);
  if (!isLatest()) return;
  const innermost = lookup.pools.at(-1);
  const source = innermost === pool.name ? pool : typeof innermost === "string" ? pools.byName.get(innermost) : undefined;
  const close = h(
    "button",
    { type: "button", class: "close quiet", "aria-label": "Clear the selection", onclick: deselect },
    "×",
  );
  byId("inspector").classList.add("open");
  if (range) {
    const heading = [
      h("h2", { class: "address" }, rangeText(range)),
      h("p", { class: "subtitle" }, plural(rangeSize(range), "address")),
    ];
    const whole = h("a", { class: "button", href: hrefWith({ select: lookup.cidr }) }, `Select ${lookup.cidr}`);
    showForm();
    patch(summary, close, heading, innermost && facts([poolFact(innermost)]));
    patch(footer, h("div", { class: "actions" }, source && newRangeButtons(tenant, source, range), whole));
    return;
  }
  const claimable = isFree(lookup) && hasRole("user", tenant, innermost) ? source : undefined;
  free = claimable && { pool: claimable, block: selected };
  const isDivisible = !lookup.allocation && selected.length < selected.bits;
  const canDivide = isDivisible && claimable && hasRole("operator", tenant, innermost);
  const isSubnetFirst = canDivide && suitsSubnet(claimable, selected);
  const hasForm = claimable && (!isSubnetFirst || unfolded === claimable.name);
  const unfold = async () => {
    unfolded = claimable?.name;
    await inspect(tenant, pool, selected);
    formSlot.querySelector("input")?.focus();
  };
  const actions = [
    ...blockActions(tenant, lookup, details),
    isDivisible && h("a", { class: "button", href: hrefWith({ view: ip.cidr(selected), select: undefined }) }, "Zoom in"),
    canDivide && !isSubnetFirst && button("Make it a subnet…", () => addSubnet(tenant, claimable, lookup.cidr)),
  ];
  const isDualStack = claimable && !isDivisible && canAddHost(tenant, claimable) && otherSubnets(tenant, claimable).length > 0;
  // Put the buttons for other actions above the claim form, because the form fills a small screen.
  const alternatives = [
    isSubnetFirst &&
      button("Add a subnet here…", () => addSubnet(tenant, claimable, lookup.cidr), hasForm ? undefined : "primary"),
    isSubnetFirst && !hasForm && button("Assign or reserve…", unfold),
    isDualStack && button("Add a dual-stack host…", () => addHost(tenant, claimable, ip.address(selected))),
    ...(source && !lookup.allocation ? newRangeButtons(tenant, source, between(selected)) : []),
  ];
  const offered = alternatives.some(Boolean) && h("div", { class: "actions" }, alternatives);
  const notice =
    hasForm && isDivisible && h("p", { class: "hint" }, BLOCK_NOTICE, !canDivide && " An operator can add a subnet for hosts.");
  patch(summary, close, blockHeading(lookup), blockFacts(lookup, details), offered, notice);
  if (hasForm && claiming?.pool !== claimable.name) {
    const form = claimBlockForm(tenant, claimable, selected, () => {
      if (claiming?.form !== form && document.activeElement !== byId("inspector")) return;
      focusMap();
      showForm();
    });
    showForm({ pool: claimable.name, form });
  } else if (hasForm) claiming?.form.select(selected);
  else showForm();
  const past = h("a", { href: href({ page: "search", params: { q: ip.short(lookup.cidr) } }) }, "Who held it on a date?");
  const holders = earlierHolders(tenant, lookup, details.history);
  const hadFocus = footer.contains(document.activeElement);
  patch(footer, actions.some(Boolean) && h("div", { class: "actions" }, actions), holders, h("p", { class: "past-link" }, past));
  // Move the focus to the map if the redraw removed the focused button, as it does after a release.
  if (hadFocus && !footer.contains(document.activeElement)) focusMap();
}

/**
 * Whether a free block is most likely meant as a subnet: it lies in a site, or it has a subnet's size and lies in a pool that
 * has neither hosts nor a gateway yet.
 * @param {Pool} pool
 * @param {ip.Prefix} block
 */
function suitsSubnet(pool, { bits, length }) {
  const { claims, cidrs } = pool.status;
  return isSite(pool) || (length <= (bits === 32 ? 24 : 64) && claims.allocated === 0 && !cidrs.some(({ gateway }) => gateway));
}

/** @param {Claiming} [next] */
function showForm(next) {
  // Move the focus to the panel before its form is removed, or the focus would fall back to the top of the page.
  if (formSlot.contains(document.activeElement)) byId("inspector").focus();
  claiming = next;
  if (!next) unfolded = undefined;
  formSlot.replaceChildren(...(next ? [next.form.element] : []));
}
