// Search results. An address or CIDR also shows its holder and earlier holders, in every space.

/** @import {Route} from "../state/route.js" */
/** @import {Lookup, Page, SearchHit} from "../types.js" */

import { h, patch } from "../lib/dom.js";
import * as ip from "../lib/ip.js";
import { sequence } from "../lib/tasks.js";
import { get, list, tenantPath } from "../state/api.js";
import { blockHref, hrefWith } from "../state/route.js";
import { blockActions, blockFacts, blockHeading, earlierHolders } from "../widgets/block.js";
import { PAGE_ROWS } from "../widgets/paged-table.js";
import { badge, blockLink, chips, notice, poolLink, table } from "../widgets/parts.js";

/** A text search reads the whole tenant, so live updates repeat it at most this often. */
const REPEAT_MS = 10_000;

/** @param {Route} route */
export function searchPage({ tenant }) {
  const [title, holders, matches] = [h("h1"), h("div", { class: "cards holders" }), h("div")];
  const begin = sequence();
  let searched = { key: "", at: 0 };

  /** @param {Route} route */
  async function update({ params: { q = "", page } }) {
    const isLatest = begin();
    const block = ip.parse(q);
    const key = `${page} ${q}`;
    const isNew = searched.key !== key;
    patch(title, "Results for ", h("q", {}, q));
    if (isNew) patch(matches, h("p", { class: "muted" }, "Searching…"));
    const cards = block && !page ? await holderCards(tenant, block) : [];
    if (!isLatest()) return;
    patch(holders, cards);
    if (!isNew && Date.now() - searched.at < REPEAT_MS) return;
    searched = { key, at: Date.now() };
    try {
      /** @type {Page<SearchHit>} */
      const hits = await list(tenantPath(tenant, "search"), { q, pageToken: page }, PAGE_ROWS);
      if (searched.key === key) patch(matches, hitTable(hits, cards.length > 0));
    } catch (error) {
      searched.key = "";
      throw error;
    }
  }

  return { title: "Search", element: h("div", {}, h("div", { class: "page-head" }, title), holders, matches), update };
}

/**
 * @param {string} tenant
 * @param {ip.Prefix} block
 */
async function holderCards(tenant, block) {
  /** @type {Lookup} */
  const first = await get(tenantPath(tenant, "lookup", ip.cidr(block)));
  const known = [first, ...(first.elsewhere ?? [])].filter((lookup) => lookup.pools.length > 0 || lookup.allocation);
  const cards = (known.length > 0 ? known : [first]).map(async (lookup) => {
    const pool = lookup.allocation?.pool ?? lookup.pools.at(-1);
    const onMap = typeof pool === "string" && blockHref(pool, lookup.allocation?.cidr ?? lookup.cidr);
    return h(
      "section",
      { class: "card block", "aria-label": `In space ${lookup.space}` },
      (known.length > 1 || lookup.space !== "default") &&
        h("p", { class: "space" }, h("strong", {}, `In routing space ${lookup.space}`)),
      blockHeading(lookup),
      blockFacts(lookup),
      h(
        "div",
        { class: "actions" },
        onMap && h("a", { class: "button", href: onMap }, "Show on map"),
        blockActions(tenant, lookup),
      ),
      await earlierHolders(tenant, lookup),
    );
  });
  return Promise.all(cards);
}

/**
 * @param {Page<SearchHit>} hits
 * @param {boolean} hasCards
 */
function hitTable({ items, nextPageToken }, hasCards) {
  const rows = items
    .filter((hit) => hit.kind !== "Tenant")
    .map(({ kind, name, cidrs = [], pool, owner, description, labels }) => [
      h("strong", {}, kind === "Pool" ? poolLink(name) : h("a", { href: blockHref(pool, cidrs[0] ?? "") }, name)),
      kind === "Pool" ? badge("Pool", "neutral") : badge("Claim", "info"),
      cidrs.map((cidr) => h("div", {}, kind === "Pool" ? h("span", { class: "address" }, cidr) : blockLink(pool, cidr))),
      pool && poolLink(pool),
      owner,
      [description && h("div", {}, description), chips(labels)],
    ]);
  if (rows.length === 0) {
    return (
      !hasCards &&
      notice("Nothing found", h("p", {}, "All words must occur in a name, owner, note, label or address of this tenant."))
    );
  }
  return [
    h("h2", { class: "eyebrow" }, "Matching pools and claims"),
    table("Search results", ["Name", "Kind", "Block", "Pool", "Owner", "Note"], rows),
    nextPageToken &&
      h("div", { class: "pager" }, h("span"), h("a", { class: "button", href: hrefWith({ page: nextPageToken }) }, "Next")),
  ];
}
