// Starts the console: signs in, shows the page that the URL names, and refreshes it when data changes.

/** @import {Route} from "./state/route.js" */

import { byId, h, patch } from "./lib/dom.js";
import { inConsoleWords } from "./lib/refusals.js";
import { sequence, sleep, throttle } from "./lib/tasks.js";
import { accessPage } from "./pages/access.js";
import { activityPage } from "./pages/activity.js";
import { changesPage } from "./pages/changes.js";
import { clusterPage } from "./pages/cluster.js";
import { overviewPage } from "./pages/overview.js";
import { poolPage } from "./pages/pool.js";
import { searchPage } from "./pages/search.js";
import { signIn, signInAgain } from "./pages/sign-in.js";
import { hostsPage, subnetsPage } from "./pages/subnets.js";
import { isTemporary, onRefusal, onSignedOut, problemOf, token } from "./state/api.js";
import { health, monitorHealth } from "./state/health.js";
import { follow, onChange } from "./state/live.js";
import { takeResponse } from "./state/oidc.js";
import { clearPools, loadPools, pools } from "./state/pools.js";
import { currentRoute, href, replace } from "./state/route.js";
import { loadSession, session } from "./state/session.js";
import { renderFeed } from "./widgets/feed.js";
import { mountHeader, renderHeader, showQuery } from "./widgets/header.js";
import { clearInspector, mountInspector } from "./widgets/inspector.js";
import { notice, toast } from "./widgets/parts.js";
import { progress } from "./widgets/progress.js";
import { renderTree } from "./widgets/tree.js";

/**
 * @typedef {object} Page A page of the console. The object lives as long as the URL's path stays the same.
 * @property {string} title
 * @property {HTMLElement} element
 * @property {(route: Route) => unknown} update Loads and shows the data. Called on every navigation and change.
 */

/** @type {Map<string, (route: Route, signal: AbortSignal) => Page>} */
const PAGES = new Map(
  Object.entries({
    "": overviewPage,
    pools: poolPage,
    subnets: subnetsPage,
    hosts: hostsPage,
    "claim-log": changesPage,
    "pool-log": changesPage,
    search: searchPage,
    activity: activityPage,
    cluster: clusterPage,
    access: accessPage,
  }),
);
/** The pages that are not about a tenant. They must work while pools cannot be read, so the pools are not loaded for them. */
const CLUSTER_PAGES = ["cluster", "access"];
const REFRESH_PAUSE_MS = 400;

const failure = h("div", { role: "alert" });
const loading = h("div");
const begin = sequence();
/** @type {{key: string, tenant: string, page: Page, left: AbortController} | undefined} */
let current;
/** True if the last update of the page failed with a temporary error, so that it should be repeated. */
let needsRetry = false;

async function authenticate() {
  if (location.search) patch(byId("main"), notice("Signing in…"));
  let failed = await takeResponse().then((idToken) => void (idToken && token.set(idToken)), problemOf);
  for (;;) {
    try {
      await loadSession();
      return failed && toast(failed.detail);
    } catch (error) {
      const problem = problemOf(error);
      const { status, detail } = problem;
      if (status === 401) {
        const signedIn = signIn(failed ?? (token.get() ? problem : undefined));
        if (!("subject" in problem)) token.clear();
        failed = undefined;
        await signedIn;
        continue;
      }
      patch(byId("main"), notice("Waiting for the node", h("p", {}, `${detail} The console keeps trying.`)));
      await sleep(1000);
    }
  }
}

async function navigate() {
  const route = currentRoute();
  const [firstTenant] = session.tenants;
  const create = PAGES.get(route.page);
  if (!route.tenant && firstTenant) return replace(href({ ...route, tenant: firstTenant }));
  const isIncomplete = create === poolPage || create === changesPage ? !route.name : route.page === "search" && !route.params.q;
  if (!create || isIncomplete || (!route.tenant && route.page && !CLUSTER_PAGES.includes(route.page))) return replace(href({}));
  if (current?.tenant !== route.tenant) {
    clearPools();
    follow(route.tenant);
  }
  if (CLUSTER_PAGES.includes(route.page)) clearPools();
  const key = href({ ...route, params: {} });
  if (current?.key !== key) {
    const hadFocus = byId("main").contains(document.activeElement);
    const left = new AbortController();
    current?.left.abort();
    current = { key, tenant: route.tenant, page: create(route, left.signal), left };
    document.title = `${current.page.title} · ipamd`;
    document.body.dataset.page = route.page || "overview";
    document.body.dataset.layout = route.page === "pools" && !route.params.tab ? "map" : "tree";
    clearInspector();
    patch(failure);
    patch(loading);
    byId("main").replaceChildren(failure, loading, current.page.element);
    byId("main").scrollTo(0, 0);
    scrollTo(0, 0);
    if (hadFocus) byId("main").focus({ preventScroll: true });
  }
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  showQuery(route);
  renderHeader(route);
  await update(pools.tenant !== route.tenant || (route.name !== "" && !pools.byName.has(route.name)));
}

/**
 * Shows how many pools have been read, unless the page already shows the result of an earlier read.
 * @param {number} count
 */
function showProgress(count) {
  if (!pools.tenant) patch(loading, progress("sites and subnets", count));
}

/** @param {boolean} reloadPools */
async function update(reloadPools) {
  const isLatest = begin();
  const route = currentRoute();
  const page = current?.page;
  // Do nothing if the URL already names another page: `navigate` is about to run.
  if (!page || current?.key !== href({ ...route, params: {} })) return;
  try {
    if (reloadPools && route.tenant && !CLUSTER_PAGES.includes(route.page)) await loadPools(route.tenant, showProgress);
    if (page !== current.page) return;
    if (pools.tenant === route.tenant) patch(loading);
    renderTree();
    renderFeed();
    await page.update(currentRoute());
    if (!isLatest()) return;
    patch(failure);
    page.element.hidden = false;
    needsRetry = false;
  } catch (error) {
    const problem = problemOf(error);
    if (!isLatest()) return;
    patch(loading);
    needsRetry = isTemporary(problem);
    // After a temporary failure the old data stays, and the banner says that it may be stale.
    page.element.hidden = !needsRetry;
    const back = h(
      "a",
      { class: "button", href: href(problem.code === "pool_not_found" ? {} : { tenant: "" }) },
      "Back to the overview",
    );
    if (!needsRetry)
      patch(
        failure,
        notice(problem.status === 404 ? "Not found" : "This page cannot be shown", h("p", {}, problem.detail), back),
      );
    else if (health.state === "ready")
      patch(failure, h("p", { class: "callout warning" }, `${problem.detail} The console keeps trying.`));
  }
}

onRefusal((problem) => inConsoleWords(problem, (name) => pools.byName.get(name)));
await authenticate();
const refresh = throttle(() => update(true), REFRESH_PAUSE_MS);
const refreshSession = throttle(() => loadSession().then((isChanged) => (isChanged ? refresh() : undefined), problemOf), 10_000);
let knownRevision = 0;
mountHeader();
mountInspector();
onSignedOut(async (problem) => {
  await signInAgain(problem);
  loadSession().then(refresh, problemOf);
});
onChange(refresh);
addEventListener("hashchange", navigate);
navigate();
monitorHealth(() => {
  const route = currentRoute();
  renderHeader(route);
  renderFeed();
  if (route.page === "cluster" || (needsRetry && health.state === "ready")) refresh();
  if (health.revision !== knownRevision) {
    refreshSession();
    // Refresh on any change in the cluster if the tenant's watch may miss it. The watch leaves out tokens and bindings,
    // and what other tenants claim in this tenant's shared pools.
    if (route.page === "access" || [...pools.byName.values()].some((pool) => pool.sharedWith?.length)) refresh();
  }
  knownRevision = health.revision;
});
