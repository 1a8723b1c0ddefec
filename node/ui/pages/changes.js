// The change log of a claim or a pool: who changed what and when. It outlives a release or a deletion.

/** @import {Route} from "../state/route.js" */
/** @import {LoggedChange} from "../types.js" */
/** @import {TableSpec} from "../widgets/paged-table.js" */

import { h } from "../lib/dom.js";
import { exactTime } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { list, tenantPath } from "../state/api.js";
import { actorName } from "../state/session.js";
import { fixedColumns, pagedTable } from "../widgets/paged-table.js";
import { changedFields, changeName, fieldTexts, historyReach } from "../widgets/values.js";

/** @param {Route} route */
export function changesPage({ tenant, page, name }) {
  const kind = page === "pool-log" ? "pool" : "claim";
  const log = changesTable(tenant, kind, name);
  const title = `Change log of ${name}`;
  const element = h("div", {}, h("div", { class: "page-head" }, h("h1", {}, title)), log.element);
  return { title, element, update: (/** @type {Route} */ { params }) => log.update(params) };
}

/**
 * @param {string} tenant
 * @param {"claim" | "pool"} kind
 * @param {string} name
 */
export function changesTable(tenant, kind, name) {
  /** @type {TableSpec<LoggedChange>} */
  const spec = {
    file: `${tenant}-${name}-changes`,
    empty: "No changes are recorded",
    filters: [],
    load: async (_, pageToken, limit) => {
      const page = await list(tenantPath(tenant, `${kind}s`, name, "changes"), { pageToken }, limit);
      return { ...page, note: historyReach(page) };
    },
    draw: fixedColumns("Change log", {
      Change: (row) => [h("strong", {}, changeName(row.type)), h("small", {}, row.name, row.cidr && ` · ${ip.short(row.cidr)}`)],
      Values: changedFields,
      By: (row) => (row.actor ? actorName(row.actor) : row.source),
      Time: (row) => h("time", { datetime: row.at, title: row.at }, exactTime(row.at)),
    }),
    csv: () => ({
      at: (row) => row.at,
      by: (row) => row.actor ?? row.source,
      type: (row) => row.type,
      name: (row) => row.name,
      fields: (row) => JSON.stringify(fieldTexts(row)),
      valuesUnknown: (row) => row.valuesUnknown && "true",
    }),
  };
  return pagedTable(spec);
}
