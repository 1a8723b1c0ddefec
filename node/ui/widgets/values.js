// The values that a claim or pool had in the past, and how they changed.

/** @import {HistoryGap, Holding, Labels, LoggedChange} from "../types.js" */

import { h } from "../lib/dom.js";
import { exactTime, pairs, plural } from "../lib/format.js";
import { splitLabels } from "../lib/host.js";

/** @type {Record<string, string>} The console's words for fields. Other fields are named as in the API. */
const FIELDS = {
  description: "Note",
  labels: "Label",
  "labels dns-name": "DNS name",
  "labels mac": "MAC address",
  cidr: "Address",
  pool: "Subnet",
  parent: "Site",
  aliases: "Former names",
  cidrs: "Networks",
  dns: "DNS",
  mtu: "MTU",
  space: "VRF",
  vlan: "VLAN",
  vlanDomain: "VLAN domain",
  vlanRanges: "VLAN ranges",
  dhcpRanges: "DHCP ranges",
  exclude: "Excluded addresses",
};

/**
 * Turns an API name such as `handedOver` into words: "Handed over".
 * @param {string} name
 */
export function inWords(name) {
  return name.charAt(0).toUpperCase() + name.slice(1).replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}

/**
 * The type of a logged change in the console's words: `reclaimed` is "Freed".
 * @param {string} type
 */
export function changeName(type) {
  return inWords(type === "reclaimed" ? "freed" : type);
}

/** @param {{historySince?: string, historyGaps?: HistoryGap[]}} page */
export function historyReach({ historySince, historyGaps = [] }) {
  return historySince ? [`The history goes back to ${exactTime(historySince)}.`, ...historyGaps.map(gapText)].join(" ") : "";
}

/** @param {HistoryGap} gap */
export function gapText({ from, to }) {
  return `Changes from ${exactTime(from)} to ${exactTime(to)} are unknown, because the cluster was restored from a backup.`;
}

/**
 * A field's value before and after, unless they are the same.
 * @param {string} label
 * @param {string | undefined} before
 * @param {string | undefined} after
 */
export function change(label, before, after) {
  /** @type {(tag: "del" | "ins", value?: string) => HTMLElement} */
  const show = (tag, value) => (value === undefined ? h("i", {}, "none") : h(tag, {}, value || '""'));
  return before === after ? [] : [h("div", { class: "change" }, `${label}: `, show("del", before), " → ", show("ins", after))];
}

/**
 * The fields of a change as text. The console never names other tenants or their pools.
 * @param {LoggedChange} logged
 */
export function fieldTexts({ fields = [] }) {
  return fields.map(({ field, key, before, after }) => {
    /** @param {any} value */
    const text = (value) => {
      if (value === undefined) return undefined;
      if (field === "sharedWith") return value.includes("*") ? "all tenants" : plural(value.length, "other tenant");
      const isForeign = value?.tenant || key === "tenant" || key === "name";
      if (isForeign && ["pool", "parent", "poolSelector"].includes(field)) return "a subnet shared by another tenant";
      return typeof value === "string" ? value : JSON.stringify(value);
    };
    return { field, key, before: text(before), after: text(after) };
  });
}

/** @param {LoggedChange} logged */
export function changedFields(logged) {
  const lines = fieldTexts(logged).flatMap(({ field, key = "", before, after }) => {
    const label = FIELDS[`${field} ${key}`] ?? `${FIELDS[field] ?? inWords(field)} ${key}`.trim();
    return change(label, before, before === after ? `${after} (changed)` : after);
  });
  return [...lines, logged.valuesUnknown && h("small", {}, "Values unknown: they were not recorded before version 0.5.0.")];
}

/** @param {{labels?: Labels, description?: string}} values */
export function valuesText({ labels, description }) {
  const { dnsName, mac, others } = splitLabels(labels);
  return [dnsName, mac, ...pairs(others), description].filter(Boolean).join(" · ");
}

/**
 * The labels and notes that an allocation had from `startMs` until before `endMs`, oldest first.
 * @param {Holding} holding
 */
export function valuesDuring(holding, startMs = 0, endMs = Infinity) {
  const { earlier = [], earlierOmitted, valuesUnknownBefore, to } = holding;
  const periods = earlier.map((values) => ({ to: values.to, text: valuesText(values) || "no labels or note" }));
  if (valuesUnknownBefore) periods.unshift({ to: valuesUnknownBefore, text: "labels and note unknown" });
  const relevant = periods.filter((period) => Date.parse(period.to) >= startMs);
  const last = relevant.findIndex((period) => Date.parse(period.to) >= endMs);
  const lines = relevant.slice(0, last + 1 || undefined).map((period) => `Until ${exactTime(period.to)}: ${period.text}`);
  if (last < 0 && earlierOmitted) lines.push("The change log has the later edits.");
  // Add the final values. If some edits were omitted, add them only if the period includes the allocation's end, the
  // only time at which they are known to apply.
  if (last < 0 && (!earlierOmitted || (to ? Date.parse(to) : Date.now()) < endMs)) {
    lines.push(lines.length > 0 ? `Then: ${valuesText(holding) || "no labels or note"}` : valuesText(holding));
  }
  return lines.map((line) => line && h("small", {}, line));
}
