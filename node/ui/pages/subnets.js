// The subnets and the hosts of a whole tenant. A site's page has the same tables as tabs.

/** @import {Route} from "../state/route.js" */

import { h, patch } from "../lib/dom.js";
import { descendants } from "../state/pools.js";
import { href } from "../state/route.js";
import { hostsTable } from "./hosts-table.js";
import { subnetsTable } from "./subnets-table.js";

/** @param {Route} route */
export function subnetsPage({ tenant }) {
  const head = h("div");
  const body = h("div");
  /** @type {{key: string, table: ReturnType<typeof subnetsTable>} | undefined} */
  let open;

  /** @param {Route} route */
  async function update({ params }) {
    const tab = params.tab === "hosts" ? "hosts" : undefined;
    // A table's filters are fixed, and one of them lists the sites.
    const sites = descendants()
      .filter((pool) => pool.status.children > 0)
      .map((pool) => pool.name);
    if (params.site && !sites.includes(params.site)) sites.push(params.site);
    const key = [tab, ...sites].join();
    if (open?.key !== key) {
      open = { key, table: (tab ? hostsTable : subnetsTable)(tenant, undefined, sites) };
      body.replaceChildren(open.table.element);
    }
    /** @type {(id: string | undefined, label: string) => HTMLElement} */
    const link = (id, label) =>
      h(
        "a",
        { href: href({ page: "subnets", params: { tab: id, site: params.site } }), "aria-current": id === tab && "page" },
        label,
      );
    patch(
      head,
      h("h1", {}, "Subnets"),
      h("nav", { class: "tabs", "aria-label": "Tables" }, link(undefined, "Subnets"), link("hosts", "Hosts")),
    );
    await open.table.update(params);
  }

  return { title: "Subnets", element: h("div", { class: "subnets" }, head, body), update };
}
