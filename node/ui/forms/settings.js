// Turns a table of an object's settings into form fields, and the edited fields into a merge patch and `ipamctl` flags.

/** @import {Labels} from "../types.js" */
/** @import {Flags} from "./command.js" */
/** @import {Field, Values} from "./form.js" */

import { duration, pairs } from "../lib/format.js";
import { labelsEdit, lines, parseDuration, parseNumber, words } from "./fields.js";

/**
 * @typedef {object} Mapping
 * @property {"text" | "number" | "duration" | "switch" | "list" | "words" | "map"} kind
 * @property {string} flag The flag of `ipamctl`.
 * @property {Flags} [cleared] The `ipamctl` flags for an emptied field. By default, `flag` gets the value `none`.
 */

/** @typedef {Field & Mapping} Setting One editable setting. `name` is a field of the API, or a path such as `dns.domain`. */

/** The flag `--editor`, which stands in for an edit that `ipamctl` has no other flags for. */
export const EDITOR = { editor: true };

/** Matches the label and annotation keys that declare an object's manager or hold its records (types/src/manager_keys.rs). */
const MANAGER_KEYS = /^(cni\.network|from-pod-ip|ipamd\/(namespace|spec|metadata)|terraform\.ipamd\/.*)$/;
const MANAGERS = ["CNI", "Kubernetes", "LoadBalancers", "NodeCIDRs", "Terraform"];

/** @type {Setting} */
export const NOTE = { name: "description", label: "Note", kind: "text", flag: "description", placeholder: "optional" };
/** @type {Setting} */
export const LABELS = { name: "labels", label: "Labels", kind: "map", flag: "label", hint: "Custom fields, such as rack=R12." };
/** @type {Setting} */
export const ANNOTATIONS = { name: "annotations", label: "Annotations", kind: "map", flag: "annotation" };
/** @type {Setting} */
export const GRACE = { name: "graceSeconds", label: "Grace period", kind: "duration", flag: "grace" };
/** @type {Setting} */
export const MANAGER = {
  name: "manager",
  label: "Managed by",
  kind: "text",
  flag: "manager",
  options: [["", "No program"], ...MANAGERS.map((name) => /** @type {[string, string]} */ ([name, name]))],
};
/** @type {Setting} */
export const RECLAIM_POLICY = {
  name: "reclaimPolicy",
  label: "After the grace period",
  kind: "text",
  flag: "reclaim-policy",
  cleared: EDITOR,
  options: [
    ["", "Default"],
    ["Delete", "Free the block"],
    ["Retain", "Keep it until an operator frees it"],
  ],
};

/**
 * @param {Setting[]} settings
 * @param {object} [object] The pool or claim that has the fields' initial values.
 * @returns {Field[]}
 */
export function settingFields(settings, object) {
  return settings.map((setting) => {
    const value = valueAt(object, setting.name);
    switch (setting.kind) {
      case "switch":
        return { ...setting, type: "checkbox", value: value ? "true" : "" };
      case "list":
        return { ...setting, type: "lines", value: value?.join("\n") };
      case "words":
        return { ...setting, value: value?.join(", ") };
      case "map":
        return { placeholder: "key=value, one per line", ...setting, type: "lines", value: pairs(editable(value)).join("\n") };
      case "duration":
        return { placeholder: "such as 2 hours", ...setting, value: value >= 0 ? duration(value).replaceAll(",", "") : "" };
      default:
        return { ...setting, value: value?.toString() };
    }
  });
}

/**
 * The edited settings as body fields and as flags. An emptied field resets its setting.
 * @param {Setting[]} settings
 * @param {Values} edited
 * @param {object} [object] Absent for a new object, whose flags differ.
 */
export function settingsEdit(settings, edited, object) {
  /** @type {Record<string, any>} */
  const body = {};
  /** @type {Flags} */
  const flags = {};
  for (const setting of settings) {
    const { name, kind, flag, cleared } = setting;
    const text = edited[name];
    if (text === undefined || (!text && !object)) continue;
    const [field = "", key] = name.split(".");
    const value = kind === "map" ? labelsEdit(editable(valueAt(object, name)), text, name) : parse(setting, text);
    body[field] = key ? { ...body[field], [key]: value } : value;
    if (kind === "map") Object.assign(flags, mapFlags(flag, value));
    else if (kind === "switch") flags[flag] = object ? String(value) : value;
    else Object.assign(flags, value === null ? (cleared ?? { [flag]: "none" }) : { [flag]: value });
  }
  return { body, flags };
}

/**
 * The flags for a merge patch of labels or a similar map.
 * @param {string} flag
 * @param {Record<string, string | null>} patch
 */
export function mapFlags(flag, patch) {
  const keys = Object.keys(patch);
  return {
    [flag]: keys.filter((key) => patch[key] !== null).map((key) => `${key}=${patch[key]}`),
    [`remove-${flag}`]: keys.filter((key) => patch[key] === null),
  };
}

/**
 * @param {Setting} setting
 * @param {string} text
 * @returns {any}
 */
function parse({ name, kind }, text) {
  if (kind === "switch") return text === "true";
  if (!text) return name === NOTE.name ? "" : null;
  if (kind === "list") return lines(text);
  if (kind === "words") return words(text);
  if (kind === "duration") return parseDuration(text, name);
  return kind === "number" ? parseNumber({ [name]: text }, name) : text;
}

/**
 * @param {any} object
 * @param {string} path
 */
function valueAt(object, path) {
  return path.split(".").reduce((value, key) => value?.[key], object);
}

/**
 * Returns the entries of a map, such as labels, that a form field shows. It leaves out a manager's keys, and values that one line
 * cannot hold, so an edit of the field keeps those entries.
 * @param {Labels} [map]
 */
export function editable(map = {}) {
  const shown = Object.entries(map).filter(([key, value]) => !MANAGER_KEYS.test(key) && !/[\r\n]|\s$/.test(value));
  return Object.fromEntries(shown);
}
