// A tenant's first page: each top-level pool with a small map, or what to do first.

/** @import {Route} from "../state/route.js" */
/** @import {Grid, Pool} from "../types.js" */

import { addSite, addSubnet } from "../forms/add-pool.js";
import { credentialFlags, ipamctl, unbroken } from "../forms/command.js";
import { openImportForm } from "../forms/import.js";
import { createTenant } from "../forms/pool.js";
import { h, patch } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { isSite } from "../lib/pool-defaults.js";
import { claimsLabel } from "../lib/vocabulary.js";
import { COLUMNS } from "../map/geometry.js";
import { fillStyle, lookOf } from "../map/grid.js";
import { get, tenantPath } from "../state/api.js";
import { descendants, fullest, isNearlyFull, pools, spaces } from "../state/pools.js";
import { href, poolHref } from "../state/route.js";
import { hasRole, limitedRoles, roleIn } from "../state/session.js";
import { button, cidrSummary, meter, notice, poolLink, remaining, stats, table } from "../widgets/parts.js";

/** Maximum number of top-level pools that get a card, because each card costs a request. The tree still lists all pools. */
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
        roots.length > 0 && hasRole("operator", tenant) && addButtons(tenant),
        hasRole("admin") && button("New tenant", createTenant),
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
          `. Elsewhere you are ${roleIn(tenant)}.`,
        ),
      ),
      stats([
        [count(status.usage.pools), status.usage.pools === 1 ? "site or subnet" : "sites and subnets"],
        [count(status.usage.claims), status.usage.claims === 1 ? "host or block" : "hosts and blocks"],
        addressesInUse(status.usage.ipv4Addresses, "IPv4"),
        ipv6InUse(status.usage.ipv6Prefixes64),
      ]),
      full.length > 0 && [
        h("h2", { class: "eyebrow" }, "Fullest subnets", nearlyFullLink()),
        table("Fullest subnets", ["Subnet", "Network", "Full", "Free"], full),
      ],
      h(
        "h2",
        { class: "eyebrow" },
        all.length > roots.length ? `Top level: ${roots.length} of ${count(all.length)}` : "Top level",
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

/** @param {string} tenant */
function addButtons(tenant) {
  return [
    button("Add a site", () => addSite(tenant), "primary"),
    button("Add a subnet", () => addSubnet(tenant)),
    button("Import a sheet", () => openImportForm()),
  ];
}

/** @type {(total: number, family: string) => [string, string]} */
function addressesInUse(total, family) {
  return [count(total), `${family} ${total === 1 ? "address" : "addresses"} in use`];
}

/**
 * Returns the figure and caption for a tenant's IPv6 use. `units` comes from the quota, which counts even a single address as a
 * whole /64. The caption says "addresses" only if the pools show that every unit is one address.
 * @param {number} units
 * @returns {[string, string]}
 */
function ipv6InUse(units) {
  let addresses = 0n;
  for (const { parent, status } of descendants().filter(({ status }) => status.family === "IPv6")) {
    const { allocated, released, total } = status.capacity;
    // Subtract a child pool's size, because its parent counts the whole block as allocated.
    addresses += BigInt(allocated) + BigInt(released) - (typeof parent === "string" ? BigInt(total) : 0n);
  }
  if (units === 0 || addresses === BigInt(units)) return addressesInUse(units, "IPv6");
  return [count(units), `IPv6 ${units === 1 ? "block" : "blocks"} of up to a /64 in use`];
}

function nearlyFullLink() {
  const total = [...pools.byName.values()].filter(isNearlyFull).length;
  const params = { sort: "-full", show: total > 0 ? "full" : undefined };
  return h("a", { href: href({ page: "subnets", params }) }, total > 0 ? `${count(total)} nearly full` : "All subnets");
}

/**
 * Loads a pool's first CIDR in up to 256 cells. A thumbnail has no axes, so its cells need not end at octet boundaries.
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
    space !== "default" && `VRF ${space}`,
    isSite(pool) && plural(children, "subnet"),
    (claims.allocated > 0 || !isSite(pool)) && `${count(claims.allocated)} ${claimsLabel(pool)}`,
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
      "This tenant has no subnets yet",
      h("p", {}, "Ask an operator of this tenant to create one. It will appear here."),
    );
  }
  const credentials = credentialFlags();
  const files = Object.values(credentials).filter(Boolean).join(" and ");
  return notice(
    "Start your address plan",
    h(
      "p",
      {},
      "A site, such as 10.1.0.0/16, holds subnets, and a subnet holds hosts. If your plan is in a workbook or a CSV file, import it.",
    ),
    h("div", { class: "actions" }, addButtons(tenant)),
    h(
      "div",
      { class: "command" },
      files ? `Or import from a terminal, with your paths for ${files}:` : "Or import from a terminal:",
      h("code", {}, unbroken(ipamctl(tenant, ["import", "plan.xlsx"], credentials))),
    ),
  );
}

function noTenant() {
  const advice = hasRole("admin")
    ? [
        h("p", {}, "Sites, subnets and hosts belong to a tenant, such as your company. Create one to begin."),
        button("Create the first tenant", createTenant, "primary"),
      ]
    : h("p", {}, "Your token has no role in any existing tenant. Ask an administrator for one.");
  return h("div", { class: "notice" }, h("h1", {}, "Welcome to ipamd"), advice);
}
