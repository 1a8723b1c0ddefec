// Changes as sentences, and the list of the latest ones next to the map.

/** @import {LoggedChange} from "../types.js" */
/** @import {Change} from "../state/events.js" */

import { byId, h, patch } from "../lib/dom.js";
import { age } from "../lib/format.js";
import { capitalized, poolNoun } from "../lib/vocabulary.js";
import { joinRelocations } from "../state/events.js";
import { live } from "../state/live.js";
import { pools } from "../state/pools.js";
import { href } from "../state/route.js";
import { blockLink, logLink, poolLink } from "./parts.js";
import { changedFields } from "./values.js";

const SHOWN = 6;

/** @type {Record<string, string>} For each event type, the words between a claim's block and its name. */
const CLAIM_EVENTS = {
  allocated: "assigned to",
  confirmed: "confirmed by",
  renewed: "renewed for",
  expiring: "is about to expire for",
  expired: "expired for",
  released: "released from",
  returned: "returned to",
  reclaimed: "freed from",
  claimChanged: "edited for",
  claimGrown: "grown for",
  claimHandedOver: "handed over for",
};

/** @type {Record<string, string>} */
const VERBS = {
  Changed: "edited",
  BlockAdded: "got a block",
  BlockRemoved: "gave up a block",
  AliasRemoved: "lost a former name",
};

/**
 * @param {Change} change
 * @param {LoggedChange} [edit] The change's row in the change log. If absent, an edit gets a link to that log.
 */
export function describeChange({ type, name, cidr, pool, from, partOf }, edit) {
  if (from?.cidr && cidr) {
    const what =
      from.name === name
        ? [h("strong", {}, name), " moved from ", blockLink(from.pool, from.cidr), " to ", blockLink(pool, cidr)]
        : [h("strong", {}, from.name), " renamed to ", h("strong", {}, name), " at ", blockLink(pool, cidr)];
    return h("span", {}, what);
  }
  const log = type === "claimChanged" ? "claim" : type === "poolChanged" && "pool";
  const edited = edit ? changedFields(edit) : log && name && h("small", {}, logLink(log, name, "What changed?"));
  const [, kind, verb = ""] = /^(pool|tenant)(\w+)$/.exec(type) ?? [];
  if (kind) {
    const subject = kind === "pool" && pools.byName.has(name) ? poolLink(name) : name;
    return h(
      "span",
      {},
      kind === "pool" ? `${capitalized(poolNoun(pools.byName.get(name)))} ` : "Tenant ",
      h("strong", {}, subject),
      ` ${VERBS[verb] ?? verb.toLowerCase()}`,
      edited,
    );
  }
  // Do not call this a release if it is half of a rename or move, whose other half may be on another page.
  const words = partOf && type === "released" ? `was part of a ${partOf} of` : (CLAIM_EVENTS[type] ?? type);
  return h("span", {}, cidr ? blockLink(pool, cidr) : "Block", ` ${words} `, h("strong", {}, name), edited);
}

export function renderFeed() {
  const changes = live.recent && joinRelocations(live.recent);
  const rows = changes?.slice(0, SHOWN).map((change) => {
    const when = h("time", { datetime: change.at, title: change.at }, age(change.at));
    return h("li", {}, when, describeChange(change));
  });
  patch(
    byId("feed"),
    h("h2", { class: "eyebrow" }, "Live", h("a", { href: href({ page: "activity" }) }, "All activity")),
    rows?.length ? h("ul", { class: "timeline" }, rows) : h("p", { class: "muted" }, rows ? "No recent changes." : "Loading…"),
  );
}
