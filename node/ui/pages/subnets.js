// The pages Subnets and Hosts, for a whole tenant. A site's page has the same tables as tabs.

/** @import {Content} from "../lib/dom.js" */
/** @import {Params, Route} from "../state/route.js" */

import { addHost, addHostIn, hostSubnets } from "../forms/add-host.js";
import { addSite, addSubnet, canAddPool } from "../forms/add-pool.js";
import { openImportForm } from "../forms/import.js";
import { h, patch } from "../lib/dom.js";
import { pools } from "../state/pools.js";
import { hasRole } from "../state/session.js";
import { button, notice } from "../widgets/parts.js";
import { hostsTable } from "./hosts-table.js";
import { subnetsTable } from "./subnets-table.js";

const FIRST_STEP =
  "A site holds subnets, such as 10.1.0.0/16 for one office. A subnet holds hosts. Add either, or import your spreadsheet.";

/** @param {Route} route */
export function subnetsPage({ tenant }) {
  return tablePage(tenant, "Subnets", subnetsTable(tenant), (params) => poolButtons(tenant, params));
}

/** @param {Route} route */
export function hostsPage({ tenant }) {
  return tablePage(tenant, "Hosts", hostsTable(tenant), (params) => {
    const site = pools.byName.get(params.site ?? "");
    const subnets = hostSubnets(tenant, params.subnet ? undefined : site);
    if (subnets.length === 0) return poolButtons(tenant, params);
    const subnet = subnets.find(({ name }) => name === params.subnet);
    return [
      button("Add a host", () => (subnet ? addHost(tenant, subnet) : addHostIn(tenant, site)), "primary"),
      button("Import a sheet", () => openImportForm(subnet ?? site)),
    ];
  });
}

/**
 * @param {string} tenant
 * @param {Params} params
 */
function poolButtons(tenant, params) {
  const site = pools.byName.get(params.site ?? "");
  if (site ? !hasRole("operator", tenant, site.name) : !canAddPool(tenant)) return undefined;
  const isFirst = pools.byName.size === 0;
  return [
    button("Add a site", () => addSite(tenant), isFirst ? "primary" : undefined),
    button("Add a subnet", () => addSubnet(tenant, site), isFirst ? undefined : "primary"),
    button("Import a sheet", () => openImportForm(site)),
  ];
}

/**
 * @param {string} tenant
 * @param {string} title
 * @param {{element: HTMLElement, update: (params: Params) => Promise<void>, isEmpty: () => boolean}} table
 * @param {(params: Params) => Content} buttons
 */
function tablePage(tenant, title, table, buttons) {
  const actions = h("div", { class: "actions" });
  const start = h("div");

  /** @param {Route} route */
  async function update({ params }) {
    if (pools.tenant !== tenant) return;
    const offered = buttons(params);
    patch(actions, pools.byName.size > 0 && offered);
    await table.update(params);
    // Check the table too, because a tenant without pools may have hosts in another tenant's shared pool.
    const isNew = pools.byName.size === 0 && table.isEmpty();
    const advice = h("p", {}, offered ? FIRST_STEP : "Ask an operator of this tenant to add a subnet.");
    table.element.hidden = isNew;
    patch(start, isNew && notice(`There are no ${title.toLowerCase()} yet`, advice, h("div", { class: "actions" }, buttons({}))));
  }

  const head = h("div", { class: "page-head" }, h("h1", {}, title), actions);
  return { title, element: h("div", {}, head, start, table.element), update };
}
