// Search results. An address or CIDR also shows its holder and earlier holders, in every space, and can be
// looked up at a date.

/** @import {Route} from "../state/route.js" */
/** @import {Lookup, Page, SearchHit} from "../types.js" */

import { addHost, canAddHost } from "../forms/add-host.js";
import { restoreButton } from "../forms/restore.js";
import { h, patch } from "../lib/dom.js";
import { count } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { apiQueries, meantHits, needsNarrowing } from "../lib/search.js";
import { sequence } from "../lib/tasks.js";
import { capitalized, claimNoun, poolNoun } from "../lib/vocabulary.js";
import { get, list, tenantPath } from "../state/api.js";
import { poolOf } from "../state/dual-stack.js";
import { changed } from "../state/live.js";
import { pools } from "../state/pools.js";
import { blockHref, go, href, hrefWith } from "../state/route.js";
import { blockActions, blockDetails, blockFacts, blockHeading, earlierHolders, isFree } from "../widgets/block.js";
import { PAGE_ROWS } from "../widgets/paged-table.js";
import {
  badge,
  blockLink,
  button,
  checkbox,
  chips,
  logLink,
  notice,
  poolLink,
  syncCheckboxes,
  table,
  time,
} from "../widgets/parts.js";
import { createDayForm, pastHolders } from "../widgets/past-holders.js";
import { changeName, historyReach } from "../widgets/values.js";

/**
 * The shortest interval at which live updates repeat a search. A text search reads the whole tenant, and a lookup at a date reads
 * the whole history.
 */
const REPEAT_MS = 10_000;
/** Maximum number of hits that the console reads for a query if it has to filter the hits itself. */
const NARROWED_MAX = 10_000;
const TOO_MANY = `Only the first ${count(NARROWED_MAX)} candidates were checked. Add a word, or use the filter on Subnets or Hosts.`;

/** @param {Route} route */
export function searchPage({ tenant }) {
  const [title, holders, matches] = [h("h1"), h("div", { class: "cards holders" }), h("div")];
  const [days, past] = [createDayForm(), h("div", { class: "past", "aria-live": "polite" })];
  const scope = h("p");
  const begin = sequence();
  let searched = { key: "", at: 0 };
  let timer = 0;

  /** @param {Route} route */
  async function update({ params }) {
    const { q = "", page, on, until } = params;
    const history = params.history === "true" || undefined;
    const isLatest = begin();
    const block = ip.parse(q);
    const key = `${page} ${on} ${until} ${history} ${q}`;
    const isNew = searched.key !== key;
    patch(title, "Results for ", h("q", {}, q));
    const onchange = () => go(hrefWith({ history: history ? undefined : "true", page: undefined }));
    patch(scope, checkbox("Include released hosts and earlier values", { checked: history, onchange }));
    syncCheckboxes(scope);
    if (isNew) patch(matches, h("p", { class: "muted" }, "Searching…"));
    if (isNew) patch(past);
    days.element.hidden = !block;
    days.update(params);
    const cards = block && !page ? await holderCards(tenant, block) : [];
    if (!isLatest()) return;
    const before = holders.textContent;
    patch(holders, cards);
    clearTimeout(timer);
    const pauseMs = searched.at + REPEAT_MS - Date.now();
    if (!isNew && before === holders.textContent && pauseMs > 0) {
      timer = setTimeout(() => element.isConnected && changed(), pauseMs);
      return;
    }
    searched = { key, at: Date.now() };
    try {
      const answer = (on || until) && (await pastHolders(tenant, block, params));
      if (searched.key === key) patch(past, answer, answer && cards.length > 0 && h("h2", { class: "eyebrow" }, "Now"));
      const hits = await findHits(tenant, q, history, page);
      const reach = history && h("p", { class: "pager muted" }, historyReach(hits));
      if (searched.key === key)
        patch(
          matches,
          hits.isCut && h("p", { class: "callout warning" }, TOO_MANY),
          hitTable(tenant, hits, q, cards.length > 0),
          reach,
        );
    } catch (error) {
      searched.key = "";
      throw error;
    }
  }

  const element = h("div", {}, h("div", { class: "page-head" }, title, scope), days.element, past, holders, matches);
  return { title: "Search", element, update };
}

/**
 * Returns one page of search hits. If the console has to filter the hits itself, the page token is an offset.
 * @param {string} tenant
 * @param {string} query
 * @param {true | undefined} history
 * @param {string} [page]
 * @returns {Promise<Page<SearchHit> & {isCut?: boolean}>}
 */
async function findHits(tenant, query, history, page) {
  const path = tenantPath(tenant, "search");
  const queries = apiQueries(query);
  if (!needsNarrowing(query)) return list(path, { q: queries[0], history, pageToken: page }, PAGE_ROWS);
  const answers = await Promise.all(queries.map((q) => list(path, { q, history }, NARROWED_MAX)));
  const hits = meantHits(
    query,
    answers.map(({ items }) => items),
    poolOf,
  );
  const end = (Number(page) || 0) + PAGE_ROWS;
  return {
    .../** @type {Page<SearchHit>} */ (answers[0]),
    items: hits.slice(end - PAGE_ROWS, end),
    nextPageToken: end < hits.length ? String(end) : undefined,
    isCut: answers.some(({ nextPageToken }) => nextPageToken),
  };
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
    const details = await blockDetails(tenant, lookup);
    const pool = lookup.allocation?.pool ?? lookup.pools.at(-1);
    const onMap = typeof pool === "string" && blockHref(pool, lookup.allocation?.cidr ?? lookup.cidr);
    const source = typeof pool === "string" && isFree(lookup) && pools.byName.get(pool);
    const canAdd = source && block.length === block.bits && canAddHost(tenant, source);
    return h(
      "section",
      { class: "card block", "aria-label": `In VRF ${lookup.space}` },
      (known.length > 1 || lookup.space !== "default") && h("p", { class: "space" }, h("strong", {}, `In VRF ${lookup.space}`)),
      blockHeading(lookup),
      blockFacts(lookup, details),
      h(
        "div",
        { class: "actions" },
        onMap && h("a", { class: "button", href: onMap }, "Show on map"),
        canAdd && button("Add a host here…", () => addHost(tenant, source, ip.address(block))),
        blockActions(tenant, lookup, details),
      ),
      earlierHolders(tenant, lookup, details.history),
    );
  });
  return Promise.all(cards);
}

/**
 * @param {string} tenant
 * @param {Page<SearchHit>} hits
 * @param {string} query
 * @param {boolean} hasCards
 */
function hitTable(tenant, { items, nextPageToken }, query, hasCards) {
  const rows = items.filter((hit) => hit.kind !== "Tenant").map((hit) => hitRow(tenant, hit));
  if (rows.length === 0) {
    const q = query.split(/[\s?,]+/).find(ip.parse);
    const lookup =
      q && h("a", { class: "button", href: href({ page: "search", params: { q } }) }, `Look up ${q}, now or at a date`);
    return (
      !hasCards &&
      notice("Nothing found", h("p", {}, "All words must occur in a name, owner, note, label or address of this tenant."), lookup)
    );
  }
  return [
    h("h2", { class: "eyebrow" }, "Matching sites, subnets and hosts"),
    table("Search results", ["Name", "Kind", "Address", "Inside", "Owner", "Note"], rows),
    nextPageToken &&
      h("div", { class: "pager" }, h("span"), h("a", { class: "button", href: hrefWith({ page: nextPageToken }) }, "Next")),
  ];
}

/**
 * @param {string} tenant
 * @param {SearchHit} hit
 */
function hitRow(tenant, { kind, name, cidrs = [], pool, owner, description, labels, until, endedBy = "ended", generation }) {
  const [cidr = ""] = cidrs;
  const link = kind === "Pool" ? poolLink(name) : h("a", { href: blockHref(pool, cidr) }, name);
  const inside = kind === "Pool" && !until ? poolOf(name)?.parent : pool;
  const released = generation && ["released", "expired"].includes(endedBy) ? { name, cidr, generation, pool } : undefined;
  const noun = capitalized(kind === "Pool" ? poolNoun(poolOf(name)) : claimNoun(cidr));
  const ending = endedBy === "edited" ? "Earlier values" : changeName(endedBy);
  return [
    h("strong", {}, until ? logLink(kind === "Pool" ? "pool" : "claim", name) : link),
    until
      ? [badge(ending, "warning"), h("small", {}, `${noun}, until `, time(until)), restoreButton(tenant, released, until)]
      : badge(noun, kind === "Pool" ? "neutral" : "info"),
    cidrs.map((cidr) => h("div", {}, kind === "Pool" ? h("span", { class: "address" }, cidr) : blockLink(pool, cidr))),
    inside && poolLink(inside),
    owner,
    [description && h("div", {}, description), chips(labels)],
  ];
}
