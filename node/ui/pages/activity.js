// Who did what in a tenant, newest first. The first page is live.

/** @import {Change} from "../state/events.js" */
/** @import {Route} from "../state/route.js" */

import { h, patch } from "../lib/dom.js";
import { exactTime } from "../lib/format.js";
import { sequence } from "../lib/tasks.js";
import { findActors } from "../state/actors.js";
import { editKey, findEdits } from "../state/edits.js";
import { joinRelocations, replay } from "../state/events.js";
import { live, RECENT_MAX } from "../state/live.js";
import { hrefWith } from "../state/route.js";
import { actorName, hasRole, session } from "../state/session.js";
import { describeChange } from "../widgets/feed.js";
import { notice, poolLink, table } from "../widgets/parts.js";

/**
 * @param {Route} route
 * @param {AbortSignal} signal
 */
export function activityPage({ tenant }, signal) {
  const body = h("div");
  const begin = sequence();
  /** @type {Map<number, string | undefined>} The actors of the rows on screen, by revision. */
  let actors = new Map();
  /** @type {Awaited<ReturnType<typeof findEdits>>} */
  let edits = new Map();
  /** @type {{before?: string, changes?: Change[]}} The cached page of older changes, which never needs to be read again. */
  let older = {};

  /** @param {Route} route */
  async function update({ params: { before } }) {
    const isLatest = begin();
    if (before && older.before !== before) {
      const [revision = 0, ordinal = 0] = before.split(".").map(Number);
      older = { before, changes: await replay(tenant, { before: { revision, ordinal }, floor: 0, count: RECENT_MAX }, signal) };
    }
    const changes = before ? older.changes : live.recent;
    if (!isLatest()) return;
    if (!changes) return patch(body, h("p", { class: "muted" }, "Loading…"));
    const found = await findActors(
      tenant,
      changes.filter(({ revision }) => !actors.has(revision)),
    );
    if (!isLatest()) return;
    actors = new Map(changes.map(({ revision }) => [revision, actors.get(revision) ?? found.get(revision)]));
    render(changes, Boolean(before));
    edits = await findEdits(tenant, changes, edits);
    if (isLatest()) render(changes, Boolean(before));
  }

  /**
   * @param {Change[]} changes
   * @param {boolean} isOlder
   */
  function render(changes, isOlder) {
    const rows = joinRelocations(changes).map((change) => {
      const edit = edits.get(editKey(change));
      return [
        describeChange(change, edit),
        change.pool && poolLink(change.pool),
        edit?.actor ? actorName(edit.actor) : actors.get(change.revision),
        h("time", { datetime: change.at, title: change.at }, exactTime(change.at)),
      ];
    });
    const last = changes[RECENT_MAX - 1];
    const who = session.identity?.accessControl ? "By" : "From";
    patch(
      body,
      rows.length > 0
        ? table("Activity", ["Change", "Site or subnet", who, "Time"], rows)
        : notice(isOlder ? "No older changes are kept" : "No recent changes"),
      h(
        "div",
        { class: "pager" },
        h(
          "span",
          { class: "muted" },
          !hasRole("viewer") && "Your role shows who added, edited and released hosts. The rest is in the cluster's audit log.",
        ),
        isOlder && h("a", { class: "button", href: hrefWith({ before: undefined }) }, "Newest"),
        last && h("a", { class: "button", href: hrefWith({ before: `${last.revision}.${last.ordinal}` }) }, "Older"),
      ),
    );
  }

  const head = h(
    "div",
    {},
    h("h1", {}, "Activity"),
    h("p", { class: "muted" }, `Changes in ${tenant}, newest first, as they happen.`),
  );
  return { title: "Activity", element: h("div", {}, h("div", { class: "page-head" }, head), body), update };
}
