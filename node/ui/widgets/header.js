// The top bar, and the banner that appears when the node is unreachable or stale.

/** @import {Route} from "../state/route.js" */
/** @import {Member} from "../types.js" */

import { byId, h, patch } from "../lib/dom.js";
import { health } from "../state/health.js";
import { personName } from "../state/oidc.js";
import { currentRoute, go, href } from "../state/route.js";
import { actorName, hasRole, limitedRoles, roleIn, session, signOut } from "../state/session.js";
import { button } from "./parts.js";

const SEARCH_HINT = "Search an address, name, MAC, VLAN or note";

const navigation = h("nav", { "aria-label": "Main" });
const account = h("div", { class: "account" });
const query = h("input", { type: "search", placeholder: SEARCH_HINT, "aria-label": SEARCH_HINT, spellcheck: "false" });
const search = h("form", { role: "search", onsubmit: submitSearch }, query, h("kbd", { "aria-hidden": "true" }, "/"));

export function mountHeader() {
  const skip = h("button", { type: "button", class: "skip", onclick: () => byId("main").focus() }, "Skip to content");
  byId("header").append(skip, navigation, search, account);
  document.addEventListener("keydown", (event) => {
    const isTyping = event.target instanceof Element && event.target.closest("input, textarea, select, dialog");
    if (event.key !== "/" || isTyping) return;
    event.preventDefault();
    query.focus();
    query.select();
  });
}

/** @param {SubmitEvent} event */
function submitSearch(event) {
  event.preventDefault();
  const { history } = currentRoute().params;
  if (query.value.trim()) go(href({ page: "search", params: { q: query.value.trim(), history } }));
}

/**
 * Puts the route's query into the search box.
 * @param {Route} route
 */
export function showQuery(route) {
  query.value = route.page === "search" ? (route.params.q ?? "") : "";
}

/** @param {Route} route */
export function renderHeader(route) {
  const { tenant } = route;
  const section = route.page === "pools" ? "subnets" : route.page;
  /** @type {(page: string, label: string, site?: string) => HTMLElement} */
  const link = (page, label, site) =>
    h("a", { href: href({ page, params: { site } }), "aria-current": page === section && "page" }, label);
  const options = session.tenants.map((name) => h("option", { selected: name === tenant }, name));
  /** @param {{target: HTMLSelectElement}} event */
  const onchange = (event) => go(href({ tenant: event.target.value }));
  const unknown = !session.tenants.includes(tenant) && h("option", { selected: true, disabled: true }, "Choose a tenant");
  patch(
    navigation,
    h(
      "a",
      { class: "brand", href: href({}), "aria-label": "ipamd" },
      h("img", { src: "icon.svg", alt: "" }),
      h("span", {}, "ipamd"),
    ),
    options.length > 0 && h("select", { "aria-label": "Tenant", "data-key": tenant, onchange }, unknown, options),
    h(
      "div",
      { class: "links" },
      link("", "Overview"),
      tenant && [
        link("subnets", "Subnets", route.params.site),
        link("hosts", "Hosts", route.params.site),
        link("activity", "Activity"),
      ],
      link("cluster", "Cluster"),
      hasRole("admin") && link("access", "Access"),
    ),
  );
  search.hidden = !tenant;
  const [tone, summary] = statusSummary();
  const actor = session.identity?.actor;
  patch(
    account,
    h("a", { class: `status ${tone}`, href: href({ page: "cluster" }), title: summary }, h("span", {}, summary)),
    actor &&
      h(
        "span",
        { class: "muted user", title: actor },
        [personName() ?? actorName(actor), limitedRoles(tenant).length > 0 ? "limited role" : roleIn(tenant)]
          .filter(Boolean)
          .join(" · "),
      ),
    actor && button("Sign out", signOut, "quiet"),
  );
  patch(byId("banner"), banner());
}

/** @returns {[tone: string, summary: string]} */
function statusSummary() {
  if (health.state === "connecting") return ["neutral", "Connecting"];
  if (health.state === "away") return ["bad", "Disconnected"];
  if (health.state === "stale") return ["warning", "Stale"];
  const members = health.cluster?.members ?? [];
  const connected = members.filter(isConnected).length;
  const tone = connected < members.length || health.warnings.length > 0 ? "warning" : "good";
  return [tone, members.length > 1 ? `${connected} of ${members.length} nodes` : "Live"];
}

/**
 * Whether the node that serves the console has a working connection to a member.
 * @param {Member} member
 */
export function isConnected(member) {
  // A long silence means a lost connection only on the leader, because only the leader exchanges heartbeats with every
  // member.
  const isSilent = health.cluster?.node === health.cluster?.leader && (member.lastContactMs ?? 0) > 3000;
  return Boolean(member.version) && !isSilent;
}

/**
 * A link to the current view in another member's console.
 * @param {Member} member
 */
export function memberLink({ id, httpUrl }) {
  const isWeb = httpUrl && /^https?:\/\//.test(httpUrl);
  return isWeb && h("a", { href: `${httpUrl.replace(/\/$/, "")}/ui/${location.hash}` }, `node ${id}`);
}

function banner() {
  if (health.state !== "away" && health.state !== "stale") return;
  const others = health.cluster?.members.filter((member) => member.id !== health.cluster?.node) ?? [];
  const links = others.map(memberLink).filter(Boolean);
  return h(
    "p",
    { class: health.state === "away" ? "bad" : "warning" },
    h("strong", {}, health.state === "away" ? "This node is not responding." : "This node is not in sync with the cluster."),
    " The data shown may be stale. The console keeps trying.",
    links.length > 0 && [" You can also continue on ", ...links.flatMap((link, index) => [index > 0 && " or ", link]), "."],
  );
}
