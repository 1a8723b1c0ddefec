// Small pieces of markup that several pages share.

/** @import {Attribute, Content} from "../lib/dom.js" */
/** @import {Allocation, Labels, Pool, PoolRef} from "../types.js" */

import { byId, h, patch } from "../lib/dom.js";
import { count, dateTime, pairs, percent, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { fullness, NEARLY_FULL } from "../state/pools.js";
import { blockHref, href, poolHref } from "../state/route.js";

/**
 * @param {string} label
 * @param {() => unknown} onclick
 * @param {"primary" | "danger" | "quiet"} [kind]
 */
export function button(label, onclick, kind) {
  return h("button", { type: "button", class: kind, "data-key": label, onclick: () => onclick() }, label);
}

/**
 * @param {string} label
 * @param {Record<string, Attribute>} attributes `data-mixed` shows a partial choice.
 */
export function checkbox(label, attributes) {
  return h("label", { class: "check" }, h("input", { type: "checkbox", ...attributes }), h("span", {}, label));
}

/**
 * Makes checkboxes follow their attributes after a `patch`. A browser ignores `checked` once the user has clicked.
 * @param {HTMLElement} parent
 */
export function syncCheckboxes(parent) {
  for (const box of parent.querySelectorAll("input")) {
    box.checked = box.defaultChecked;
    box.indeterminate = box.hasAttribute("data-mixed");
  }
}

/**
 * A pool's fullness as a bar and a percentage, if it can run out. The bar changes color at 80% and 90%, unless it shows how
 * much of a site is divided.
 * @param {Pool} pool
 * @param {{share?: number, isDivided?: boolean}} [usage]
 */
export function meter(pool, { share, isDivided } = { share: fullness(pool) }) {
  // Show "DHCP" instead of 0%, because only the DHCP server knows how many addresses are leased.
  if (!share && pool.dhcpRanges?.length) return h("span", {}, badge("DHCP", "neutral"));
  if (share === undefined) return undefined;
  const level = isDivided ? "divided" : share >= 0.9 ? "critical" : share >= NEARLY_FULL ? "high" : "normal";
  const bar = h("span", { class: "bar" }, share > 0 && h("span", { style: `width: ${share * 100}%;` }));
  return h("span", { class: `meter ${level}` }, bar, h("span", {}, percent(share)));
}

/**
 * What a pool has left, in blocks of its default size.
 * @param {Pool} pool
 */
export function remaining(pool) {
  const blocks = freeSubnets(pool);
  return blocks ? `${count(blocks.available)} × /${blocks.prefixLength}` : plural(pool.status.capacity.available, "address");
}

/**
 * The free blocks of a pool's default size, unless it allocates single addresses.
 * @param {Pool} pool
 */
export function freeSubnets({ status: { blocks, allocatedCIDRs } }) {
  return blocks?.prefixLength === ip.prefix(allocatedCIDRs[0] ?? "").bits ? undefined : blocks;
}

/**
 * A pool's first CIDR, and how many more it has.
 * @param {Pool} pool
 */
export function cidrSummary({ status }) {
  const [first, ...more] = status.allocatedCIDRs;
  return more.length > 0 ? `${first} +${more.length}` : first;
}

/** @param {[value: Content, label: string][]} items */
export function stats(items) {
  return h(
    "dl",
    { class: "stats" },
    items.map(([value, label]) => h("div", {}, h("dt", {}, label), h("dd", {}, value))),
  );
}

/**
 * Renders a list of properties. Properties without a value are left out.
 * @param {[label: string, value: Content][]} items
 */
export function facts(items) {
  const shown = items.filter(([, value]) => value || value === 0);
  return h(
    "dl",
    { class: "facts" },
    shown.map(([label, value]) => [h("dt", {}, label), h("dd", {}, value)]),
  );
}

/** @param {Labels} [labels] */
export function chips(labels) {
  const all = pairs(labels);
  return (
    all.length > 0 &&
    h(
      "span",
      { class: "chips" },
      all.map((pair) => h("code", {}, pair)),
    )
  );
}

/** @param {string} [value] */
export function time(value) {
  return value && h("time", { datetime: value, title: value }, dateTime(value));
}

/**
 * @param {string} text
 * @param {"good" | "info" | "warning" | "bad" | "neutral"} tone
 */
export function badge(text, tone) {
  return h("span", { class: `badge ${tone}` }, text);
}

/**
 * The state of an allocation in the console's words.
 * @param {Allocation} allocation
 * @returns {Parameters<typeof badge>}
 */
export function stateOf({ purpose, phase }) {
  if (purpose === "Child") return ["Subnet", "neutral"];
  if (purpose === "Reservation") return ["Reserved", "neutral"];
  if (phase === "Released") return ["In grace period", "warning"];
  return [phase === "InUse" ? "In use" : "Assigned", "info"];
}

/**
 * A link to a pool. The console never names other tenants or their objects.
 * @param {PoolRef} pool
 */
export function poolLink(pool) {
  return typeof pool === "string" ? h("a", { href: poolHref(pool) }, pool) : "A subnet shared by another tenant";
}

/**
 * A link to a block on the map.
 * @param {PoolRef | undefined} pool
 * @param {string} cidr
 */
export function blockLink(pool, cidr) {
  return h("a", { class: "address", href: blockHref(pool, cidr) }, ip.short(cidr));
}

/**
 * A link to a change log.
 * @param {"claim" | "pool"} kind
 * @param {string} name
 */
export function logLink(kind, name, label = name) {
  return h("a", { href: href({ page: `${kind}-log`, name }), title: `Change log of ${name}` }, label);
}

/**
 * What a page shows in place of content.
 * @param {string} title
 * @param {...Content} content
 */
export function notice(title, ...content) {
  return h("div", { class: "notice" }, h("h2", {}, title), ...content);
}

/**
 * A table that turns into a list of cards on a narrow screen.
 * @param {string} label
 * @param {string[]} headings
 * @param {Content[][]} rows
 * @param {{head: Content, cells: Content[]}} [boxes] Checkboxes for the heading and for each row.
 */
export function table(label, headings, rows, boxes) {
  const head = h(
    "tr",
    {},
    boxes && h("th", { scope: "col", class: "pick" }, boxes.head),
    headings.map((heading) => h("th", { scope: "col" }, heading)),
  );
  const body = rows.map((cells, row) =>
    h(
      "tr",
      {},
      boxes && h("td", { class: "pick" }, boxes.cells[row]),
      cells.map((cell, index) => h("td", { "data-label": headings[index] }, cell)),
    ),
  );
  return h("div", { class: "table" }, h("table", { "aria-label": label }, h("thead", {}, head), h("tbody", {}, body)));
}

let toastTimer = 0;

/**
 * Shows a short message, which screen readers also announce.
 * @param {string} message
 */
export function toast(message) {
  patch(byId("toast"), h("p", {}, message));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => patch(byId("toast")), 5000);
}
