// Finds out which fields an edit changed.
//
// An event has its object as it is when the event is read, not as the edit left it. So the fields are known only if
// this tab saw the object before the edit, and missed no event since. Otherwise none are named.

/** @import {Claim, Pool} from "../types.js" */
/** @import {Change} from "./events.js" */

import { splitLabels } from "../lib/host.js";
import { RECENT_MAX } from "./live.js";

const OBJECTS_MAX = 20_000;

/** @type {Record<string, string>} The console's words for fields. Others are named as in the API. */
const WORDS = {
  description: "note",
  dnsName: "DNS name",
  mac: "MAC address",
  ttlSeconds: "lease",
  graceSeconds: "grace period",
  cidrs: "CIDRs",
  dhcpRanges: "DHCP ranges",
  exclude: "excluded addresses",
};

/** @type {Map<string, {object: Claim | Pool, named: Map<number, string[]>}>} The last version seen, and its edits by revision. */
const known = new Map();
/** @type {Change | undefined} */
let lastSeen;

/**
 * Notes an object that was read from the API, to compare it with its next edit. Events keep it up to date.
 * @param {Claim | Pool} object
 */
export function remember(object) {
  if (!known.has(keyOf(object))) known.set(keyOf(object), { object, named: new Map() });
}

/**
 * The fields that an edit changed; none if they are not known.
 * @param {Change} change
 */
export function editedFields({ type, object, revision }) {
  return (type.endsWith("Changed") && object && known.get(keyOf(object))?.named.get(revision)) || [];
}

/**
 * Compares the objects of new events with their last versions.
 * @param {Change[]} recent Consecutive events, newest first.
 */
export function trackEdits(recent) {
  const seen = recent.findIndex(({ revision, ordinal }) => revision === lastSeen?.revision && ordinal === lastSeen.ordinal);
  // Without the last event, others may have been missed.
  if ((seen < 0 && (lastSeen || recent.length >= RECENT_MAX)) || known.size > OBJECTS_MAX) known.clear();
  lastSeen = recent[0];
  const fresh = seen < 0 ? recent : recent.slice(0, seen);
  for (const [key, changes] of Map.groupBy(fresh, ({ object }) => object && keyOf(object))) {
    const [{ object, revision, type } = /** @type {Change} */ ({})] = changes;
    if (!key || !object) continue;
    const { object: before, named = new Map() } = known.get(key) ?? {};
    const isNext = before && changes.length === 1 && before.status.revision < revision && object.status.revision === revision;
    const fields = isNext ? differences(before, object) : [];
    if (type.endsWith("Changed") && fields.length > 0) named.set(revision, fields);
    // An edit that shows no difference may have been part of the version that an earlier event had.
    else if (changes.some((change) => change.type === "claimChanged")) named.clear();
    known.set(key, { object, named });
  }
}

/** @param {Claim | Pool} object */
function keyOf({ name, status }) {
  return "generation" in status ? String(status.generation) : `${name} ${status.createdAt}`;
}

/**
 * @param {Claim | Pool} before
 * @param {Claim | Pool} after
 */
function differences(before, after) {
  const [old, next] = [fieldsOf(before), fieldsOf(after)];
  const changed = Object.keys({ ...old, ...next }).filter((name) => JSON.stringify(old[name]) !== JSON.stringify(next[name]));
  return changed.map((name) => WORDS[name] ?? name);
}

/**
 * @param {Claim | Pool} object
 * @returns {Record<string, unknown>}
 */
function fieldsOf({ status: _, labels, ...fields }) {
  const { others, ...host } = splitLabels(labels);
  return { ...host, ...fields, ...Object.fromEntries(Object.entries(others).map(([key, value]) => [`label ${key}`, value])) };
}
