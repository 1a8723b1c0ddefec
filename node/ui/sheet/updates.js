// Compares a row with the pool or claim that exists, and prepares the requests that would give it the row's values.
//
// In an export, an empty cell removes a value. In any other sheet, an empty cell leaves the value unchanged.

/** @import {Claim, Pool} from "../types.js" */
/** @import {Row, Update} from "./types.js" */

import * as ip from "../lib/ip.js";
import { labelOf } from "../lib/labels.js";
import { parseVlan } from "../lib/pool-defaults.js";
import { claimValues, headingOf, poolValues, writeCell } from "./export-format.js";
import { isAtSite } from "./networks.js";
import { settle } from "./outcome.js";

/** An edit cannot change these fields. */
const FIXED = ["cidrs", "parent", "space", "owner", "purpose", "carvedFor"];
/** The fields that are not compared, because they identify the object, or only restore its status in a copy. */
const UNCOMPARED = ["name", "cidr", "pool", "phase", "generation", "reclaimAt", "formerAddresses", "resolvedCidrs"];

/**
 * @param {Row} row
 * @param {Pool} pool
 * @param {Record<string, any>} wanted The row's values by field. A `name` renames the pool.
 */
export function comparePool(row, pool, wanted) {
  const stored = poolValues(pool);
  if (wanted.strategy) stored.strategy = pool.strategy;
  // For an ordinary sheet, also read the owner from the annotation, where a root pool keeps it.
  if (!row.cells) stored.owner ??= pool.annotations?.owner;
  // Ignore an empty label `vlan`, because the node keeps that label equal to the field `vlan`.
  const { "label:vlan": vlanLabel, ...others } = wanted;
  const update = compare(row, pool, vlanLabel ? wanted : others, stored);
  return settleExisting(row, update, wanted.name);
}

/**
 * @param {Row} row
 * @param {Claim} claim
 */
export function compareClaim(row, claim) {
  const { body, inside } = row;
  const { allocatedCIDR, generation, manager } = claim.status;
  const wanted = { ...(row.cells ?? statedValues(body)) };
  const isMoved = Boolean(body.cidr) && body.cidr !== allocatedCIDR;
  // A host's row often repeats the site and the VLAN of its subnet. Do not add those values as labels to a claim that
  // lacks them.
  if (!row.cells && !claim.labels?.site && isAtSite(inside, wanted["label:site"] ?? "")) delete wanted["label:site"];
  if (!row.cells && !claim.labels?.vlan && parseVlan(wanted["label:vlan"] ?? "").value === inside?.vlan)
    delete wanted["label:vlan"];
  // Do not compare these two flags for a moved host, because a move takes it out of its DHCP range, or off the gateway.
  if (isMoved) for (const field of ["isRouter", "inDhcpRange"]) delete wanted[field];
  const update = { ...compare(row, claim, wanted, claimValues(claim)), generation };
  if (isMoved) {
    update.move = { pool: body.pool, cidr: body.cidr };
    update.changes.unshift(["Address", ip.short(allocatedCIDR), ip.short(body.cidr)]);
  }
  body.cidr ??= allocatedCIDR;
  settleExisting(row, update, body.name);
  if (manager && row.update) Object.assign(row, { update: undefined, detail: `It differs, but ${manager} manages it.` });
  return row;
}

/**
 * The owner, note and labels that a row of an ordinary sheet states, by field.
 * @param {{owner?: string, description?: string, labels?: Record<string, string>}} source
 * @returns {Record<string, any>}
 */
export function statedValues({ owner, description, labels = {} }) {
  const all = [
    ["owner", owner],
    ["description", description],
    ...Object.entries(labels).map(([key, it]) => [`label:${key}`, it]),
  ];
  return Object.fromEntries(all.filter(([, value]) => value));
}

/** @type {(row: Row, object: Pool | Claim, wanted: Record<string, any>, stored: Record<string, any>) => Update} */
function compare(row, object, wanted, stored) {
  /** @type {Record<string, any>} */
  const patch = {};
  /** @type {Update["changes"]} */
  const changes = [];
  const shown = (/** @type {unknown} */ value) => (value === undefined ? undefined : writeCell(value));
  for (const [field, value] of Object.entries(wanted)) {
    if (UNCOMPARED.includes(field) || field.startsWith("label") || comparable(value) === comparable(stored[field])) continue;
    const what = field === "description" ? "Note" : headingOf(field);
    if (FIXED.includes(field))
      settle(row, "different", `An import cannot change ${what}, which is ${shown(stored[field]) ?? "empty"}.`);
    else {
      patch[field === "isRouter" ? "router" : field] = mergePatch(stored[field], value);
      changes.push([what, shown(stored[field]), shown(value)]);
    }
  }
  for (const [key, value] of wantedLabels(wanted, stored)) {
    const before = labelOf(object.labels, key);
    if (before === value) continue;
    patch.labels = { ...patch.labels, [key]: value ?? null };
    changes.push([headingOf(`label:${key}`).replace(/^label:/, ""), before, value]);
  }
  return { name: object.name, revision: object.status.revision, patch: changes.length > 0 ? patch : undefined, changes };
}

/**
 * Returns the labels that a row sets or removes. A removed label has the value undefined.
 * @type {(wanted: Record<string, any>, stored: Record<string, any>) => Map<string, string | undefined>}
 */
function wantedLabels(wanted, stored) {
  const labels = new Map(Object.keys(("labels" in wanted && stored.labels) || {}).map((key) => [key, undefined]));
  const columns = Object.entries(wanted).flatMap(([field, value]) =>
    field.startsWith("label:") ? [[field.slice(6), value]] : [],
  );
  const [filled, empty] = [columns.filter(([, value]) => value), columns.filter(([, value]) => !value)];
  for (const [key, value] of [...empty, ...Object.entries(wanted.labels ?? {}), ...filled]) labels.set(key, value);
  return labels;
}

/** @type {(row: Row, update: Update, name?: string) => Row} */
function settleExisting(row, update, name = update.name) {
  if (name !== update.name) {
    update.newName = name;
    update.changes.unshift(["Name", update.name, name]);
  }
  const hasFixed = row.state === "different";
  if (update.changes.length === 0) return hasFixed ? row : settle(row, row.state === "unknown" ? "added" : "unchanged");
  if (hasFixed) row.notes.push(row.detail ?? "");
  row.update = update;
  return settle(row, "different");
}

/**
 * A value as a text that ignores what a file does not keep: the order of keys, outer spaces and the kind of line break.
 * @param {unknown} value
 * @returns {string}
 */
function comparable(value) {
  if (Array.isArray(value)) return JSON.stringify(value.map(comparable));
  if (isObject(value))
    return JSON.stringify(
      Object.entries(value)
        .map(([key, it]) => [key, comparable(it)])
        .sort(),
    );
  return value === false
    ? ""
    : String(value ?? "")
        .replace(/\r+\n?/g, "\n")
        .replace(/[\u200b\u200e\u200f\ufeff]/g, "")
        .trim();
}

/**
 * The JSON merge patch (RFC 7396) that turns one value into another.
 * @type {(before: unknown, after: unknown) => unknown}
 */
function mergePatch(before, after) {
  if (!isObject(before) || !isObject(after)) return after ?? null;
  return Object.fromEntries(Object.keys({ ...before, ...after }).map((key) => [key, mergePatch(before[key], after[key])]));
}

/** @type {(value: unknown) => value is Record<string, unknown>} */
function isObject(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
