// The pool tree by space, and the fullest pools.

/** @import {Route} from "../state/route.js" */
/** @import {Pool} from "../types.js" */

import { byId, h, patch } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { ancestors, fullest, POOLS_MAX, pools, spaces } from "../state/pools.js";
import { currentRoute, poolHref } from "../state/route.js";
import { button, cidrSummary, meter, remaining } from "./parts.js";

/** Siblings are shown in steps of this many. */
const STEP = 50;

/** @type {Map<string, boolean>} Branches that were opened or closed. By default only the top level is open. */
const expanded = new Map();
/** @type {Map<string, number>} */
const shownSiblings = new Map();

/**
 * Opens the branches that lead to the route's pool.
 * @param {Route} route
 */
export function reveal(route) {
  const pool = pools.byName.get(route.name);
  for (const { name } of pool ? [...ancestors(pool), pool] : []) expanded.set(name, true);
}

export function renderTree() {
  const full = fullest(4).map((pool) => h("li", {}, h("div", { class: "node" }, poolRow(pool, `${remaining(pool)} left`))));
  patch(
    byId("tree"),
    spaces().map(([space, roots]) => [h("h2", {}, "VRF: ", h("span", {}, space)), branch(`/${space}`, roots, 0)]),
    pools.truncated && h("p", { class: "muted" }, `The first ${count(POOLS_MAX)} pools are listed. Search finds the others.`),
    full.length > 0 && [h("h2", {}, "Fullest"), h("ul", { class: "fullest" }, full)],
  );
}

/**
 * @param {string} key
 * @param {Pool[]} siblings
 * @param {number} depth
 * @returns {HTMLElement}
 */
function branch(key, siblings, depth) {
  const shown = shownSiblings.get(key) ?? STEP;
  const showMore = () => {
    shownSiblings.set(key, shown + STEP);
    renderTree();
  };
  return h(
    "ul",
    { style: `--depth: ${depth};` },
    siblings.slice(0, shown).map((pool) => node(pool, depth)),
    siblings.length > shown && h("li", {}, button(`${count(siblings.length - shown)} more…`, showMore, "quiet")),
  );
}

/**
 * @param {Pool} pool
 * @param {number} depth
 */
function node(pool, depth) {
  const children = pools.children.get(pool.name);
  const isOpen = expanded.get(pool.name) ?? depth === 0;
  const onclick = () => {
    expanded.set(pool.name, !isOpen);
    renderTree();
  };
  const label = `Subnets of ${pool.name}`;
  const toggle = children && h("button", { type: "button", "aria-expanded": String(isOpen), "aria-label": label, onclick });
  const row = poolRow(pool, cidrSummary(pool));
  if (currentRoute().name === pool.name && currentRoute().page !== "claim-log") row.ariaCurrent = "page";
  return h("li", {}, h("div", { class: "node" }, row, toggle), children && isOpen && branch(pool.name, children, depth + 1));
}

/**
 * @param {Pool} pool
 * @param {string | undefined} detail
 */
function poolRow(pool, detail) {
  return h(
    "a",
    { href: poolHref(pool.name), title: pool.name },
    h("span", { class: "name" }, pool.name),
    meter(pool),
    h("small", {}, detail),
  );
}
