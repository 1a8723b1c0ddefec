// Fields that several forms share, and parsers for what users type into them.

/** @import {Labels, Pool} from "../types.js" */
/** @import {Field} from "./form.js" */

import { count, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { refusal } from "./form.js";

/** @type {Field} */
export const NAME = { name: "name", label: "Name", required: true, codes: ["already_exists", "claim_mismatch"] };

/** @type {Record<string, number>} */
const SECONDS = { second: 1, minute: 60, hour: 3600, day: 86400, week: 604800 };

/**
 * The prefix lengths from `shortest` to `longest`, as options of a select.
 * @param {32 | 128} bits
 * @param {number} shortest
 * @param {number} longest
 * @returns {[string, string][]}
 */
export function sizeOptions(bits, shortest, longest) {
  return Array.from({ length: longest - shortest + 1 }, (_, index) => {
    const length = shortest + index;
    const size = plural(ip.size({ bits, first: 0n, length }), "address");
    const subnets = length < 64 ? `${count(1n << BigInt(64 - length))} × /64` : "one subnet";
    return [String(length), `/${length} · ${bits === 128 && length <= 64 ? subnets : size}`];
  });
}

/**
 * A pool as an option of a select.
 * @param {Pool} pool
 * @returns {[string, string]}
 */
export function poolOption({ name, status: { allocatedCIDRs, vlan, space } }) {
  return [
    name,
    [name, allocatedCIDRs[0], vlan && `VLAN ${vlan}`, space !== "default" && `VRF ${space}`].filter(Boolean).join(" · "),
  ];
}

/**
 * The entries of a field that commas or spaces separate. A range may have spaces around its dash.
 * @param {string} [text]
 */
export function words(text = "") {
  return text
    .replace(/ *[-–] */g, "-")
    .split(/[\s,;]+/)
    .filter(Boolean);
}

/**
 * The entries of a field with one entry per line.
 * @param {string} [text]
 */
export function lines(text = "") {
  return text
    .split("\n")
    .map((line) => line.trim())
    .filter(Boolean);
}

/**
 * @param {string} [text]
 * @param {string} [field]
 * @returns {Labels}
 */
export function parseLabels(text, field = "labels") {
  const entries = lines(text).map((line) => {
    const split = line.indexOf("=");
    if (split < 1) throw refusal(field, `"${line}" is not of the form key=value, such as rack=R12.`);
    const [key, value] = [line.slice(0, split), line.slice(split + 1)];
    // A stored value may start with a space, so only "key = value" is trimmed.
    return key.endsWith(" ") ? [key.trim(), value.trim()] : [key, value];
  });
  const labels = Object.fromEntries(entries);
  if (Object.keys(labels).length < entries.length) throw refusal(field, "A key is used twice.");
  return labels;
}

/**
 * An edit of a field of labels as a merge patch. Labels that were not edited are left out.
 * @param {Labels} labels
 * @param {string} text
 * @param {string} field
 */
export function labelsEdit(labels, text, field) {
  const wanted = parseLabels(text, field);
  const removed = Object.keys(labels).filter((key) => !Object.hasOwn(wanted, key));
  const set = Object.entries(wanted).filter(([key, value]) => labels[key] !== value);
  return Object.fromEntries([...removed.map((key) => [key, null]), ...set]);
}

/**
 * The seconds of a duration such as "90", "2h" or "1 day".
 * @param {string} text
 * @param {string} field
 */
export function parseDuration(text, field) {
  const [, number, word = ""] = /^(\d{1,10}) *([a-z]*)$/i.exec(text) ?? [];
  const unit = Object.keys(SECONDS).find((name) => `${name}s`.startsWith(word.toLowerCase()));
  if (!number || !unit) throw refusal(field, "Enter a duration, such as 30 minutes, 2 hours or 1 day.");
  return Number(number) * (SECONDS[unit] ?? 1);
}

/**
 * A whole number, or undefined for an empty field. A prefix length may start with a slash.
 * @param {Record<string, string>} values
 * @param {string} name
 */
export function parseNumber(values, name) {
  const text = values[name];
  if (!text) return undefined;
  if (!/^\/?\d{1,15}$/.test(text)) throw refusal(name, "Enter a whole number.");
  return Number(text.replace("/", ""));
}
