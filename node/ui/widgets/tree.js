// The pool tree by space, and the fullest pools.

/** @import {Pool} from "../types.js" */

import { byId, h, patch } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { ancestors, fullest, POOLS_MAX, parentOf, pools, spaces } from "../state/pools.js";
import { currentRoute, poolHref } from "../state/route.js";
import { button, cidrSummary, meter, remaining } from "./parts.js";

/** The number of sibling pools that the tree shows at first, and that each click on "more…" adds. */
const STEP = 50;

/** @type {Map<string, boolean>} Branches that were opened or closed since the user came to the current pool. */
const expanded = new Map();
/** @type {Map<string, number>} */
const shownSiblings = new Map();
/** The tenant, page and pool for which the tree last opened a branch and scrolled. */
let revealed = "";

export function renderTree() {
  const { page, name } = currentRoute();
  const current = page === "pools" ? pools.byName.get(name) : undefined;
  const key = `${pools.tenant}/${page}/${current?.name}`;
  const isNew = key !== revealed;
  revealed = key;
  if (isNew) reveal(current);
  const full = fullest(4).map((pool) => h("li", {}, h("div", { class: "node" }, poolRow(pool, `${remaining(pool)} left`))));
  patch(
    byId("tree"),
    spaces().map(([space, roots]) => [h("h2", {}, "VRF: ", h("span", {}, space)), branch(`/${space}`, roots, 0)]),
    pools.truncated &&
      h("p", { class: "muted" }, `The first ${count(POOLS_MAX)} sites and subnets are listed. Search finds the others.`),
    full.length > 0 && [h("h2", {}, "Fullest"), h("ul", { class: "fullest" }, full)],
  );
  if (isNew) scrollToCurrent();
}

/**
 * Opens the branches that lead to a pool, and closes all others.
 * @param {Pool} [current]
 */
function reveal(current) {
  expanded.clear();
  shownSiblings.clear();
  for (const pool of current ? [...ancestors(current), current] : []) {
    const [parent, { space }] = [parentOf(pool), pool.status];
    const siblings = (pools.children.get(parent?.name ?? "") ?? []).filter(({ status }) => status.space === space);
    expanded.set(pool.name, true);
    shownSiblings.set(parent?.name ?? `/${space}`, STEP * Math.ceil((siblings.indexOf(pool) + 1) / STEP));
  }
}

/**
 * Scrolls the tree to the current pool, and leaves room for an open site's subnets below it. It avoids `scrollIntoView`, which
 * would also move the page.
 */
function scrollToCurrent() {
  const tree = byId("tree");
  const row = tree.querySelector("[aria-current]");
  if (!row) return tree.scrollTo(0, 0);
  const [frame, box] = [tree.getBoundingClientRect(), row.getBoundingClientRect()];
  const rowsBelow = row.closest("li")?.querySelector("ul") ? 4 : 0;
  if (box.top < frame.top + box.height || box.bottom + rowsBelow * box.height > frame.bottom)
    tree.scrollTop += box.top - frame.top - 3 * box.height;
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
  const isOpen = expanded.get(pool.name) ?? (depth === 0 && pools.children.get("")?.length === 1);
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
    h("small", {}, detail),
    meter(pool),
  );
}
