// Numbers and times as text.

/** @import {Labels} from "../types.js" */

/** @type {[number, string][]} */
const UNITS = [
  [86400, "day"],
  [3600, "hour"],
  [60, "minute"],
  [1, "second"],
];

/**
 * A count with separators; in scientific notation from a trillion on, as IPv6 needs.
 * @param {string | number | bigint} value
 */
export function count(value) {
  const digits = String(value);
  if (digits.length <= 12) return BigInt(value).toLocaleString("en");
  const exponent = String(digits.length - 1).replace(/\d/g, (digit) => "⁰¹²³⁴⁵⁶⁷⁸⁹".charAt(Number(digit)));
  return `${digits[0]}.${digits[1]} × 10${exponent}`;
}

/**
 * A count with its noun, such as "1 address" or "256 addresses".
 * @param {string | number | bigint} value
 * @param {string} noun
 */
export function plural(value, noun) {
  const suffix = noun.endsWith("s") ? "es" : "s";
  return `${count(value)} ${noun}${String(value) === "1" ? "" : suffix}`;
}

/**
 * Formats a share from 0 to 1 as a percentage. Rounding never gives 0% or 100%, which mean an empty and a full pool.
 * @param {number} share
 */
export function percent(share) {
  if (share > 0 && share < 0.01) return "<1%";
  return `${share < 1 ? Math.min(99, Math.round(share * 100)) : 100}%`;
}

/**
 * A duration in the largest unit that divides it.
 * @param {number} seconds
 */
export function duration(seconds) {
  const [size, unit] = UNITS.find(([size]) => seconds >= size && seconds % size === 0) ?? [1, "second"];
  return plural(seconds / size, unit);
}

/**
 * How long ago a time was, in a few characters.
 * @param {string} time
 */
export function age(time) {
  const seconds = (Date.now() - Date.parse(time)) / 1000;
  return seconds < 5 ? "now" : shortDuration(seconds);
}

/**
 * A duration in a few characters, rounded down.
 * @param {number} seconds
 */
export function shortDuration(seconds) {
  if (seconds < 60) return `${Math.floor(seconds)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  return seconds < 86400 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} d`;
}

const DATE_TIME = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });

/**
 * A time in the browser's locale and time zone.
 * @param {string} time
 */
export function dateTime(time) {
  return DATE_TIME.format(new Date(time));
}

const EXACT_TIME = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });

/**
 * Like `dateTime`, to the second.
 * @param {string | number} time
 */
export function exactTime(time) {
  return EXACT_TIME.format(new Date(time));
}

/**
 * A day in the browser's time zone, such as 2026-12-01.
 * @param {number} daysFromToday
 */
export function localDay(daysFromToday) {
  const now = new Date();
  return new Date(Date.UTC(now.getFullYear(), now.getMonth(), now.getDate() + daysFromToday)).toISOString().slice(0, 10);
}

/**
 * Labels as `key=value` strings.
 * @param {Labels} [labels]
 */
export function pairs(labels = {}) {
  return Object.entries(labels).map(([key, value]) => `${key}=${value}`);
}
