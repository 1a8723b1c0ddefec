// Reads a tenant's events from the watch endpoint. It uses `fetch`, because `EventSource` cannot send a token.

/** @import {PoolRef} from "../types.js" */

import { ApiError, decode, open, tenantPath } from "./api.js";

/** @typedef {{revision: number, ordinal: number}} Position */
/**
 * @typedef {Position & {data: string}} RawEvent An event whose JSON is not parsed yet, because under load most events are never
 *   shown.
 */

/**
 * @typedef {object} Change
 * @property {number} revision
 * @property {number} ordinal
 * @property {string} at
 * @property {string} type
 * @property {string} name The name of the claim, pool or tenant.
 * @property {string} [cidr] A claim's block.
 * @property {PoolRef} [pool] A claim's pool.
 * @property {string} [partOf] The rename, move, handover or growth that the event belongs to.
 * @property {Change} [from] For a rename or move: the release of the old name or block.
 */

/** How long the stream must be silent for a replay to count as complete. A replay has no end marker. */
const REPLAY_SILENCE_MS = 400;
/** How long a watch may be silent before its connection counts as dead. The server sends a bookmark after 10 s without events. */
const STREAM_SILENCE_MS = 25_000;

/**
 * Streams the events after a revision, in batches, until the stream ends, falls silent or is aborted.
 * @param {string} tenant
 * @param {number} fromRevision
 * @param {AbortSignal} signal
 * @param {number} [silenceMs]
 * @returns {AsyncGenerator<RawEvent[]>}
 */
export async function* watch(tenant, fromRevision, signal, silenceMs = STREAM_SILENCE_MS) {
  const done = new AbortController();
  let timer = setTimeout(() => done.abort(), STREAM_SILENCE_MS);
  try {
    const path = tenantPath(tenant, "watch");
    const started = performance.now();
    const response = await open({ path, query: { fromRevision }, signal: AbortSignal.any([signal, done.signal]) });
    if (!response.ok || !response.body) return await decode(response);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    // Allow a longer silence if the response was slow, so that a slow node or network gets more time.
    const patienceMs = silenceMs + 2 * (performance.now() - started);
    let rest = "";
    for (;;) {
      clearTimeout(timer);
      timer = setTimeout(() => done.abort(), patienceMs);
      const chunk = await reader.read().catch(() => undefined);
      if (!chunk || chunk.done) return;
      const messages = (rest + chunk.value).split("\n\n");
      rest = messages.pop() ?? "";
      yield messages.flatMap(parseMessage);
    }
  } finally {
    clearTimeout(timer);
    done.abort();
  }
}

/**
 * Parses one server-sent message into an event. Bookmarks and comments have no ordinal, and give an empty list.
 * @param {string} message
 * @returns {RawEvent[]}
 */
function parseMessage(message) {
  const id = /^id: (\d+)\.(\d+)$/m.exec(message);
  const data = message.slice(message.indexOf("data: ") + "data: ".length);
  return id ? [{ revision: Number(id[1]), ordinal: Number(id[2]), data }] : [];
}

/**
 * The last `count` events before a position and after revision `floor`, newest first. A watch only reads forwards, so
 * this replays growing windows of revisions, backwards.
 * @param {string} tenant
 * @param {{before: Position, floor: number, count: number}} range
 * @param {AbortSignal} signal
 */
export async function replay(tenant, { before, floor, count }, signal) {
  /** @type {RawEvent[]} */
  let found = [];
  let [end, oldest] = [before, floor];
  for (let width = 16; found.length < count && end.revision > oldest; width *= 8) {
    const from = Math.max(oldest, end.revision - width);
    try {
      /** @type {RawEvent[]} */
      let window = [];
      for await (const batch of watch(tenant, from, signal, REPLAY_SILENCE_MS)) {
        const earlier = batch.filter((event) => order(event, end) < 0);
        window = window.concat(earlier).slice(-count);
        if (earlier.length < batch.length) break;
      }
      found = window.concat(found).slice(-count);
      end = { revision: from, ordinal: Infinity };
    } catch (error) {
      if (!(error instanceof ApiError) || error.problem.code !== "compacted") throw error;
      oldest = Math.max(from + 1, error.problem.oldestRevision ?? end.revision);
    }
  }
  return found.reverse().map(parseEvent);
}

/**
 * Orders events by time.
 * @param {Position} one
 * @param {Position} other
 */
export function order(one, other) {
  return one.revision - other.revision || one.ordinal - other.ordinal;
}

/**
 * @param {RawEvent} event
 * @returns {Change}
 */
export function parseEvent({ revision, ordinal, data }) {
  const { at, type, object, partOf } = JSON.parse(data);
  return {
    revision,
    ordinal,
    at,
    type,
    name: object?.name ?? "",
    cidr: object?.status?.allocatedCIDR,
    pool: object?.status?.pool,
    partOf,
  };
}

/**
 * Joins the two events of each rename or move, a release and an allocation in the same revision, into one change.
 * @param {Change[]} changes Newest first.
 * @returns {Change[]}
 */
export function joinRelocations(changes) {
  return [...Map.groupBy(changes, ({ revision }) => revision).values()].flatMap((events) => {
    const parts = events.filter(({ partOf }) => partOf === "rename" || partOf === "move");
    const [from, to] = ["released", "allocated"].map((wanted) => parts.find(({ type }) => type === wanted));
    if (!from || !to) return events;
    // Drop the `confirmed` event too, which the rename of a claim that is in use also causes.
    return [{ ...to, from }, ...events.filter((event) => !parts.includes(event) && event.type !== "confirmed")];
  });
}
