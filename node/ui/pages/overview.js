// A tenant's first page: each top-level pool with a small map, or what to do first.

/** @import {Route} from "../state/route.js" */
/** @import {Grid, Pool} from "../types.js" */

import { ipamctl } from "../forms/command.js";
import { createPool, createTenant } from "../forms/pool.js";
import { h, patch } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { COLUMNS } from "../map/geometry.js";
import { fillStyle, lookOf } from "../map/grid.js";
import { get, tenantPath } from "../state/api.js";
import { fullest, isNearlyFull, pools, spaces } from "../state/pools.js";
import { href, poolHref } from "../state/route.js";
import { hasRole, limitedRoles, roleIn } from "../state/session.js";
import { button, cidrSummary, meter, notice, poolLink, remaining, stats, table } from "../widgets/parts.js";

/** Each card costs a request. The tree lists all pools. */
const CARDS_MAX = 12;

/** @param {Route} route */
export function overviewPage({ tenant }) {
  const element = h("div", { class: "overview" });

  async function update() {
    if (!tenant) return patch(element, noTenant());
    const { description, status } = await get(tenantPath(tenant));
    if (pools.tenant !== tenant) return;
    const all = spaces().flatMap(([, roots]) => roots);
    const roots = all.slice(0, CARDS_MAX);
    /** @type {Grid[]} */
    const grids = await Promise.all(roots.map((pool) => loadThumbnail(tenant, pool)));
    const head = h(
      "div",
      { class: "page-head" },
      h("div", {}, h("h1", {}, tenant), description && h("p", { class: "muted" }, description)),
      h(
        "div",
        { class: "actions" },
        hasRole("admin") && button("New tenant", createTenant),
        roots.length > 0 && hasRole("operator", tenant) && button("New pool", () => createPool(tenant), "primary"),
      ),
    );
    if (roots.length === 0) return patch(element, head, firstSteps(tenant));
    const full = fullest(6).map((pool) => [
      h("strong", {}, poolLink(pool.name)),
      h("span", { class: "address" }, cidrSummary(pool)),
      meter(pool),
      remaining(pool),
    ]);
    patch(
      element,
      head,
      limitedRoles(tenant).map(({ role, pools: names = [] }) =>
        h(
          "p",
          { class: "callout neutral" },
          `You are ${role} in `,
          names.map((name, index) => [index > 0 && ", ", poolLink(name)]),
          `. In the other pools you are ${roleIn(tenant)}.`,
        ),
      ),
      stats([
        [count(status.usage.pools), "pools"],
        [count(status.usage.claims), "claims"],
        [count(status.usage.ipv4Addresses), "IPv4 addresses claimed"],
        [count(status.usage.ipv6Prefixes64), "IPv6 /64s claimed"],
      ]),
      full.length > 0 && [
        h("h2", { class: "eyebrow" }, "Fullest pools", nearlyFullLink()),
        table("Fullest pools", ["Pool", "CIDR", "Full", "Free"], full),
      ],
      h(
        "h2",
        { class: "eyebrow" },
        all.length > roots.length ? `Top-level pools: ${roots.length} of ${count(all.length)}` : "Top-level pools",
      ),
      h(
        "div",
        { class: "cards roots" },
        roots.map((pool, index) => poolCard(pool, grids[index])),
      ),
    );
  }

  return { title: tenant || "Welcome", element, update };
}

function nearlyFullLink() {
  const total = [...pools.byName.values()].filter(isNearlyFull).length;
  const params = { sort: "-full", show: total > 0 ? "full" : undefined };
  return h("a", { href: href({ page: "subnets", params }) }, total > 0 ? `${count(total)} nearly full` : "All subnets");
}

/**
 * The pool's first CIDR in as many cells as possible. A thumbnail has no axes, so it need not follow octets.
 * @param {string} tenant
 * @param {Pool} pool
 */
function loadThumbnail(tenant, pool) {
  const top = ip.prefix(pool.status.allocatedCIDRs[0] ?? "");
  const query = { within: ip.cidr(top), prefixLength: Math.min(top.bits, top.length + 8) };
  return get(tenantPath(tenant, "pools", pool.name, "cells"), query);
}

/**
 * @param {Pool} pool
 * @param {Grid | undefined} grid
 */
function poolCard(pool, grid) {
  const cells =
    grid?.items.map((cell) => h("i", { class: lookOf(cell), style: cell.state === "Mixed" && fillStyle(cell) })) ?? [];
  const { space, children, claims } = pool.status;
  const contents = [
    space !== "default" && `Space ${space}`,
    children > 0 && plural(children, "child pool"),
    plural(claims.allocated, "claim"),
  ];
  return h(
    "a",
    { class: "card", href: poolHref(pool.name) },
    h("span", { class: "thumbnail", "aria-hidden": "true", style: `--columns: ${Math.min(COLUMNS, cells.length)};` }, cells),
    h("strong", {}, pool.name),
    h("span", { class: "address" }, cidrSummary(pool)),
    meter(pool),
    h("small", {}, contents.filter(Boolean).join(" · ")),
  );
}

/** @param {string} tenant */
function firstSteps(tenant) {
  if (!hasRole("operator", tenant)) {
    return notice(
      "This tenant has no pools yet",
      h("p", {}, "Ask an operator of this tenant to create one. It will appear here."),
    );
  }
  /** @type {(words: string[], flags?: Record<string, string>) => HTMLElement} */
  const command = (words, flags) => h("div", { class: "command" }, h("code", {}, ipamctl(tenant, words, flags)));
  return notice(
    "Start with a pool",
    h(
      "p",
      {},
      "A pool is address space that you own, such as 10.0.0.0/16. Create one, then claim subnets and addresses from its map.",
    ),
    button("Create the first pool", () => createPool(tenant), "primary"),
    h("p", {}, "Or import an existing address plan from a spreadsheet:"),
    command(["import", "plan.xlsx"]),
  );
}

function noTenant() {
  if (!hasRole("admin")) {
    return notice(
      "No tenant to show",
      h("p", {}, "Your token has no role in any existing tenant. Ask an administrator for one."),
    );
  }
  return notice(
    "Welcome to ipamd",
    h("p", {}, "Pools and claims belong to a tenant. Create one to begin."),
    button("Create the first tenant", createTenant, "primary"),
  );
}
