// Follows the current tenant's changes.
//
// A browser allows six HTTP/1.1 connections to a node, across all tabs. So at most two tabs hold a watch open. Other
// visible tabs fetch new events when the node's revision has changed, and hidden tabs wait until they are shown.
// Tabs share no data, since each may have its own token.

/** @import {Change, RawEvent} from "./events.js" */

import { sleep, throttle } from "../lib/tasks.js";
import { isTemporary, problemOf } from "./api.js";
import { order, parseEvent, replay, watch } from "./events.js";
import { health } from "./health.js";

export const RECENT_MAX = 50;
const WATCH_LOCKS = ["ipamd-watch-1", "ipamd-watch-2"];

export const live = {
  /** @type {Change[] | undefined} The latest changes, newest first; undefined until they are loaded. */
  recent: undefined,
};

let following = new AbortController();
let notify = () => {};

/**
 * Sets the function that is called when data may have changed.
 * @param {() => void} listener
 */
export function onChange(listener) {
  notify = listener;
}

/** Reloads what is on screen, for example after a write. */
export function changed() {
  notify();
}

/**
 * Follows a tenant's changes, and stops following the previous tenant.
 * @param {string} tenant
 */
export async function follow(tenant) {
  following.abort();
  following = new AbortController();
  const { signal } = following;
  live.recent = undefined;
  let seen = 0;
  while (tenant && !signal.aborted) {
    if (document.hidden || health.state !== "ready") {
      await sleep(100);
      continue;
    }
    try {
      const revision = health.revision;
      if (revision > seen) {
        notify();
        const range = { before: { revision, ordinal: Infinity }, floor: seen, count: RECENT_MAX };
        add(await replay(tenant, range, signal), signal);
        seen = revision;
      }
      await withWatchSlot(() => stream(tenant, seen, signal));
    } catch (error) {
      // Do not report the error here: the page and the banner show its cause. After a refusal, such as an unknown
      // tenant, wait longer.
      if (!isTemporary(problemOf(error))) await sleep(10_000);
    }
    await sleep(1000);
  }
}

/**
 * Runs `work` if this tab may hold a connection open.
 * @param {() => Promise<void>} work
 */
async function withWatchSlot(work) {
  // Web Locks need HTTPS or localhost. Without them, only the focused tab watches.
  if (!navigator.locks) return document.hasFocus() ? work() : undefined;
  for (const name of WATCH_LOCKS) {
    if (await navigator.locks.request(name, { ifAvailable: true }, (lock) => lock && work().then(() => true))) return;
  }
}

/**
 * @param {string} tenant
 * @param {number} fromRevision
 * @param {AbortSignal} signal
 */
async function stream(tenant, fromRevision, signal) {
  if (document.hidden || signal.aborted) return;
  const left = new AbortController();
  const leave = () => left.abort();
  document.addEventListener("visibilitychange", leave, { signal: left.signal });
  if (!navigator.locks) window.addEventListener("blur", leave, { signal: left.signal });
  /** @type {RawEvent[]} */
  let pending = [];
  const flush = throttle(() => add(pending.splice(0).map(parseEvent), signal), 250);
  try {
    for await (const batch of watch(tenant, fromRevision, AbortSignal.any([signal, left.signal]))) {
      pending = pending.concat(batch).slice(-RECENT_MAX);
      if (batch.length > 0) flush();
    }
  } finally {
    leave();
  }
}

/**
 * @param {Change[]} changes
 * @param {AbortSignal} signal Aborted if the changes belong to a tenant that is no longer shown.
 */
function add(changes, signal) {
  if (signal.aborted) return;
  const unique = new Map([...(live.recent ?? []), ...changes].map((change) => [`${change.revision}.${change.ordinal}`, change]));
  live.recent = [...unique.values()].sort((one, other) => order(other, one)).slice(0, RECENT_MAX);
  notify();
}
