// A pool's page: its summary, its actions and its tabs.

/** @import {Content} from "../lib/dom.js" */
/** @import {Params, Route} from "../state/route.js" */
/** @import {Pool} from "../types.js" */

import { giveAccess } from "../forms/access.js";
import { addHost, addHostIn, canAddHost, hostSubnets } from "../forms/add-host.js";
import { addSite, addSubnet } from "../forms/add-pool.js";
import { claimNext } from "../forms/claim.js";
import { openImportForm } from "../forms/import.js";
import { mergePools, resizePool, splitPool } from "../forms/plan.js";
import { editPool, renamePool } from "../forms/pool.js";
import { canEditPool } from "../forms/range.js";
import { h, patch } from "../lib/dom.js";
import { count, percent } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { isSite } from "../lib/pool-defaults.js";
import { sequence } from "../lib/tasks.js";
import { claimsLabel, poolNoun } from "../lib/vocabulary.js";
import { createMap } from "../map/map.js";
import { get, tenantPath } from "../state/api.js";
import { ancestors, fullness, isOnlyDivided, siteMembers } from "../state/pools.js";
import { href, poolHref } from "../state/route.js";
import { hasRole, mayReshape } from "../state/session.js";
import { clearInspector, freeSelection } from "../widgets/inspector.js";
import { createMenu } from "../widgets/menu.js";
import { badge, button, cidrSummary, freeSubnets, poolLink, stats } from "../widgets/parts.js";
import { changesTable } from "./changes.js";
import { hostsTable } from "./hosts-table.js";
import { createSettings } from "./pool-settings.js";
import { claimsTable, freeTable, historyTable } from "./pool-tables.js";
import { subnetsTable } from "./subnets-table.js";

/** @typedef {{element: HTMLElement, update: (params: Params, pool: Pool) => unknown}} Tab */

/** @type {{id: string, label: string, create: (tenant: string, pool: Pool) => Tab, needsChildren?: boolean}[]} */
const TABS = [
  { id: "", label: "Map", create: createMap },
  { id: "subnets", label: "Subnets", create: subnetsTable, needsChildren: true },
  { id: "hosts", label: "All hosts", create: hostsTable, needsChildren: true },
  { id: "claims", label: "Addresses", create: claimsTable },
  { id: "free", label: "Free blocks", create: freeTable },
  { id: "history", label: "History", create: historyTable },
  { id: "changes", label: "Changes", create: (tenant, { name }) => changesTable(tenant, "pool", name) },
  { id: "settings", label: "Settings", create: createSettings },
];

/**
 * @param {Route} route
 * @param {AbortSignal} signal Aborted when the user leaves the page.
 */
export function poolPage({ tenant, name }, signal) {
  const title = h("div");
  const actions = createActions(tenant);
  const head = h("div");
  const body = h("div");
  const begin = sequence();
  /** @type {{id: string, tab: Tab} | undefined} */
  let open;

  /** @param {Route} route */
  async function update({ params }) {
    const isLatest = begin();
    /** @type {Pool} */
    const pool = await get(tenantPath(tenant, "pools", name));
    if (!isLatest() || signal.aborted) return;
    const { id, create } = TABS.find((tab) => tab.id === params.tab) ?? { id: "", create: createMap };
    if (open?.id !== id) {
      open = { id, tab: create(tenant, pool) };
      clearInspector();
      document.body.dataset.layout = id ? "tree" : "map";
      body.replaceChildren(open.tab.element);
    }
    const hasMembers = pool.status.children > 0 || siteMembers(pool.name).length > 0;
    const tabs = TABS.filter((tab) => !tab.needsChildren || hasMembers || tab.id === id).map((tab) =>
      h("a", { href: poolHref(name, { tab: tab.id }), "aria-current": tab.id === id && "page" }, tab.label),
    );
    patch(title, heading(pool));
    actions.update(pool);
    patch(head, summary(pool), h("nav", { class: "tabs", "aria-label": `Views of this ${poolNoun(pool)}` }, tabs));
    await open.tab.update(params, pool);
  }

  return { title: name, element: h("div", {}, h("div", { class: "page-head" }, title, actions.element), head, body), update };
}

/** @param {Pool} pool */
function heading(pool) {
  const { phase, space, aliasOf, conditions } = pool.status;
  const unreachable = conditions.find(({ type, status }) => type === "UnreachableNextHop" && status === "True");
  const crumbs = [
    h("a", { href: href({}) }, space === "default" ? "Overview" : `VRF ${space}`),
    ...ancestors(pool).map(({ name }) => poolLink(name)),
  ];
  return [
    h("nav", { class: "crumbs", "aria-label": "Location" }, crumbs),
    h(
      "h1",
      {},
      pool.name,
      " ",
      h("span", { class: "address" }, cidrSummary(pool)),
      " ",
      phase !== "Ready" &&
        !(phase === "Exhausted" && isOnlyDivided(pool)) &&
        badge(phase === "Exhausted" ? "Full" : phase, "warning"),
    ),
    aliasOf &&
      h(
        "p",
        { class: "muted" },
        "A former name of",
        aliasOf.map((name) => [" ", poolLink(name)]),
      ),
    pool.description && h("p", { class: "muted" }, pool.description),
    unreachable && h("p", {}, badge("Unreachable next hop", "warning"), ` Hosts cannot add a route: ${unreachable.message}.`),
  ];
}

/** @type {(tenant: string, site: Pool) => void} */
function addSubnetAtSelection(tenant, site) {
  const free = freeSelection();
  if (free && free.block.length < free.block.bits) addSubnet(tenant, free.pool, ip.cidr(free.block));
  else addSubnet(tenant, site);
}

/** @type {(tenant: string, pool: Pool) => void} */
function addHostAtSelection(tenant, pool) {
  const free = freeSelection();
  if (free && free.block.length === free.block.bits && canAddHost(tenant, free.pool))
    addHost(tenant, free.pool, ip.address(free.block));
  else addHostIn(tenant, pool);
}

/**
 * Creates a pool's buttons for common actions, and a menu with the other actions. The menu is not redrawn with `patch`, so it
 * stays open during live updates.
 * @param {string} tenant
 */
function createActions(tenant) {
  const buttons = h("div", { class: "contents" });
  const menu = createMenu("More");
  const element = h("div", { class: "actions" }, buttons);

  /** @param {Pool} pool */
  function update(pool) {
    const canClaim = hasRole("user", tenant, pool.name);
    const canManage = canEditPool(tenant, pool);
    const offered = [
      canManage && isSite(pool) && button("Add a subnet", () => addSubnetAtSelection(tenant, pool)),
      hostSubnets(tenant, pool).length > 0 && button("Add a host", () => addHostAtSelection(tenant, pool)),
    ].filter((it) => it !== false);
    offered[0]?.classList.add("primary");
    patch(
      buttons,
      offered,
      canClaim && !canManage && button("Assign a block", () => claimNext(tenant, pool)),
      canClaim && button("Import a sheet", () => openImportForm(pool)),
    );
    menu.update({
      [`Edit ${poolNoun(pool)}`]: () => editPool(tenant, pool),
      Rename: () => renamePool(tenant, pool),
      ...(isSite(pool)
        ? { "Add a site in it": () => addSite(tenant, pool) }
        : { "Add a subnet in it": () => addSubnet(tenant, pool) }),
      "Assign a block": () => claimNext(tenant, pool),
      ...(mayReshape(tenant, pool) && {
        Resize: () => resizePool(tenant, pool),
        Split: () => splitPool(tenant, pool),
        Merge: () => mergePools(tenant, pool),
      }),
      ...(hasRole("admin") && { "Give access": () => giveAccess(tenant, pool.name) }),
    });
    if (!canManage) menu.element.remove();
    else if (!menu.element.parentNode) element.append(menu.element);
  }

  return { element, update };
}

/** @param {Pool} pool */
function summary(pool) {
  const { largestFreePrefixLength: largest, capacity, children, claims, cidrs } = pool.status;
  const share = fullness(pool);
  const blocks = freeSubnets(pool);
  /** @type {[Content, string][]} */
  const items = [
    [share !== undefined && percent(share), "full"],
    [isOnlyDivided(pool) && percent(Number(pool.status.utilization)), "in subnets"],
    blocks ? [count(blocks.available), `/${blocks.prefixLength} blocks free`] : [count(capacity.available), "addresses free"],
    [largest !== undefined && `/${largest}`, "largest free block"],
    [(claims.allocated > 0 || !isSite(pool)) && count(claims.allocated), claimsLabel(pool)],
    [isSite(pool) && count(children), children === 1 ? "subnet" : "subnets"],
    [cidrs.length === 1 && cidrs[0]?.gateway, "gateway"],
    [pool.status.vlan, "VLAN"],
    [isSite(pool) && pool.status.vlanDomain, "VLAN domain"],
  ];
  return stats(items.filter(([value]) => value));
}
