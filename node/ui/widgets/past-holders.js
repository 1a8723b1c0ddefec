// Shows who held an address or block on a day, or during several days, in the browser's time zone.
//
// The result never calls an address free: the history is finite, and a restore from a backup leaves a gap in it.

/** @import {Params} from "../state/route.js" */
/** @import {Holding, Page} from "../types.js" */

import { h, patch } from "../lib/dom.js";
import { count, exactTime, localDay } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { get, isTemporary, list, problemOf, tenantPath } from "../state/api.js";
import { go, hrefWith } from "../state/route.js";
import { describeEnd, holderName } from "./block.js";
import { blockLink, table } from "./parts.js";
import { gapText, historyReach, valuesDuring } from "./values.js";

const ROWS_READ_MAX = 10_000;
const ROWS_SHOWN = 200;
const DAY = new Intl.DateTimeFormat(undefined, { dateStyle: "full" });
const ZONE = DAY.resolvedOptions().timeZone;

/** The form that puts the days into the URL, as `on` and `until`. */
export function createDayForm() {
  const [on, until] = [h("input", { type: "date", required: true }), h("input", { type: "date" })];
  const shortcuts = h("p", { class: "shortcuts" });
  /** @param {SubmitEvent} event */
  const onsubmit = (event) => {
    event.preventDefault();
    go(hrefWith({ on: on.value, until: until.value, page: undefined }));
  };
  const element = h(
    "form",
    { class: "filters days", "aria-label": "Look up a date", onsubmit },
    h("label", {}, h("span", {}, "Who held it on"), on),
    h("label", {}, h("span", {}, "Until (optional)"), until),
    h("button", { type: "submit" }, "Look up"),
    shortcuts,
  );
  /** @type {Params} */
  let shown = {};

  /** @param {Params} params */
  function update(params) {
    // Set the fields only if the URL's dates changed, so that a live update does not overwrite what the user is typing.
    if (shown.on !== params.on || shown.until !== params.until) [on.value, until.value] = [params.on ?? "", params.until ?? ""];
    shown = params;
    /** @type {(label: string, on?: string, until?: string) => HTMLElement} */
    const link = (label, on, until) => h("a", { href: hrefWith({ on, until, page: undefined }) }, label);
    const sinceMonday = (new Date().getDay() + 6) % 7;
    patch(
      shortcuts,
      link("Yesterday", localDay(-1)),
      link("Last 7 days", localDay(-6), localDay(0)),
      link("Last week", localDay(-sinceMonday - 7), localDay(-sinceMonday - 1)),
      params.on && link("Clear"),
    );
  }

  return { element, update };
}

/**
 * @param {string} tenant
 * @param {ip.Prefix | undefined} block
 * @param {Params} params
 */
export async function pastHolders(tenant, block, { on = "", until = on }) {
  const [first, last] = [parseDay(on), parseDay(until)];
  if (!block) return callout("bad", "A date applies only to an address or a network.");
  if (!first || !last) return callout("bad", "The date is not valid. Choose a day above.");
  if (last < first) return callout("bad", "The last day is before the first.");
  if (first.getTime() > Date.now()) return callout("bad", "That day is in the future.");
  const [start, end] = [first.getTime(), new Date(last.getFullYear(), last.getMonth(), last.getDate() + 1).getTime()];
  const cidr = ip.cidr(block);
  const query = { cidr, since: new Date(Math.max(0, start)).toISOString() };
  /** @type {Page<Holding>} */
  const { items, nextPageToken, historySince, historyGaps } = await list(tenantPath(tenant, "history"), query, ROWS_READ_MAX);
  const since = historySince ? Date.parse(historySince) : Date.now();
  const held = items
    .filter(({ purpose, from, to }) => purpose !== "Child" && Date.parse(from) < end && (!to || Date.parse(to) >= start))
    .sort((one, other) => Date.parse(one.from) - Date.parse(other.from) || one.generation - other.generation);
  const moments = end > since ? [Math.max(start, since), Math.min(end - 1, Date.now())] : [];
  const doubts = new Set(await Promise.all(moments.map((moment) => doubtAt(tenant, cidr, moment))));
  if (start < since) {
    const unknown = held.length > 0 ? "Other holders before that are unknown." : "Who held it before that is unknown.";
    doubts.add(`The history only goes back to ${exactTime(since)}. ${unknown} An archive, if you keep one, has older history.`);
  }
  for (const gap of historyGaps ?? []) {
    if (Date.parse(gap.from) < end && Date.parse(gap.to) > start) doubts.add(gapText(gap));
  }
  if (nextPageToken || held.length > ROWS_SHOWN) {
    doubts.add(
      `The list is incomplete: it has at most ${count(ROWS_SHOWN)} rows. Look up a smaller block, or use ipamctl history.`,
    );
  }
  const rest = start < since ? `from ${exactTime(since)} on` : "for that time";
  const headings = ["Holder", "Address", "Owner", "From", "Until"];
  const rows = held.slice(0, ROWS_SHOWN).map((holding) => holderRow(holding, start, end));
  const reach = start >= since && historyReach({ historySince });
  return [
    h("h2", {}, `Holders ${on === until ? "on" : "during"} ${DAY.formatRange(first, last)}`),
    h("p", { class: "muted" }, `Everybody who held it at any time from midnight to midnight. Times are in ${ZONE}. `, reach),
    ...[...doubts].map((doubt) => doubt && callout("warning", doubt)),
    held.length > 0 && table("Holders", headings, rows),
    held.length === 0 && end > since && !nextPageToken && callout("neutral", `No holder is recorded ${rest}.`),
  ];
}

/** @type {(tone: string, text: string) => HTMLElement} */
const callout = (tone, text) => h("p", { class: `callout ${tone}` }, text);

/**
 * The start of a day such as 2026-12-01.
 * @param {string} text
 */
function parseDay(text) {
  const day = new Date(`${text}T00:00`);
  // Compare the day of the month, because `Date` turns a 31st that does not exist into a day of the next month.
  return /^\d{4}-\d\d-\d\d$/.test(text) && day.getDate() === Number(text.slice(-2)) ? day : undefined;
}

/**
 * Returns why the history may be wrong at a given time, such as an unfinished recovery or a wrong clock. It calls the API's
 * lookup, because only a lookup reports that.
 * @param {string} tenant
 * @param {string} cidr
 * @param {number} moment
 * @returns {Promise<string | undefined>}
 */
async function doubtAt(tenant, cidr, moment) {
  try {
    return (await get(tenantPath(tenant, "lookup", cidr), { at: new Date(moment).toISOString() })).warning;
  } catch (error) {
    if (isTemporary(problemOf(error))) throw error;
    return problemOf(error).detail;
  }
}

/**
 * @param {Holding} holding
 * @param {number} startMs
 * @param {number} endMs
 */
function holderRow(holding, startMs, endMs) {
  const { pool, cidr, space, owner, from, to } = holding;
  /** @param {string} [text] */
  const detail = (text) => text && h("small", {}, text);
  return [
    [holderName(holding), valuesDuring(holding, startMs, endMs)],
    [blockLink(pool, cidr), space !== "default" && detail(`in VRF ${space}`)],
    owner,
    h("time", { datetime: from, title: from }, exactTime(from)),
    to ? [h("time", { datetime: to, title: to }, exactTime(to)), detail(describeEnd(holding))] : "Still holds it",
  ];
}
