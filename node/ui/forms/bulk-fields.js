// The fields of dialogs that change several rows, and the edit of notes and labels that claims and pools share.

/** @import {Content} from "../lib/dom.js" */
/** @import {Labels} from "../types.js" */

import { h } from "../lib/dom.js";
import { pairs } from "../lib/format.js";
import { labelKeys, labelOf } from "../lib/labels.js";
import { checkbox } from "../widgets/parts.js";
import { change } from "../widgets/values.js";
import { parseLabels } from "./fields.js";
import { refusal } from "./form.js";

/** @typedef {{description?: string, labels: Record<string, string | null>}} Edit A merge patch: null removes a label. */

export const TEXT = { placeholder: "unchanged", autocomplete: "off", spellcheck: "false" };

/**
 * @param {string} label
 * @param {HTMLElement} control
 * @param {Content} [help]
 */
export function field(label, control, help) {
  const below = typeof help === "string" ? h("small", {}, help) : help;
  return h("div", { class: "field" }, h("label", { for: control.id || undefined }, label), control, h("div", {}, below));
}

/**
 * @param {string} id
 * @param {string[][]} options Each is a value and its label.
 */
export function choice(id, options) {
  return h(
    "select",
    { id },
    options.map(([value, label]) => h("option", { value }, label)),
  );
}

/**
 * @param {{labels?: Labels}[]} rows
 * @param {string[]} [hidden] Labels that are not offered for removal.
 */
export function editFields(rows, hidden) {
  const note = h("input", { ...TEXT, id: "bulk-note" });
  const labels = h("textarea", { ...TEXT, id: "bulk-labels", placeholder: "such as rack=R12" });
  const clear = checkbox("Clear the note", {});
  const keys = labelKeys(rows, hidden).sort();
  const removals = keys.map((key) => checkbox(key, {}));
  return {
    elements: [
      field("Set labels", labels, "Labels are custom fields. Enter key=value, one per line."),
      keys.length > 0 && field("Remove labels", h("div", { role: "group", "aria-label": "Remove labels" }, removals)),
      field("Note", note, clear),
    ],
    /** Reads the fields. Returns the edit, the label keys that it sets, and its flags for `ipamctl`. May throw a `refusal`. */
    read() {
      const set = parseLabels(labels.value.replace(/^([^=\n]*?) *= */gm, "$1="));
      const removed = keys.filter((_, index) => removals[index]?.querySelector(":checked"));
      const isCleared = clear.querySelector(":checked");
      if (isCleared && note.value.trim()) throw refusal("description", "Either enter a note or clear the note.");
      const both = removed.find((key) => Object.hasOwn(set, key));
      if (both) throw refusal("labels", `Either set or remove the label ${both}.`);
      const description = isCleared ? "" : note.value.trim() || undefined;
      /** @type {Edit} */
      const edit = { description, labels: { ...set, ...Object.fromEntries(removed.map((key) => [key, null])) } };
      const isEmpty = description === undefined && Object.keys(edit.labels).length === 0;
      return { edit, isEmpty, keys: Object.keys(set), flags: { description, label: pairs(set), "remove-label": removed } };
    },
  };
}

/**
 * What an edit changes in one row.
 * @param {Edit} edit
 * @param {{description?: string, labels?: Labels}} row
 */
export function editChanges(edit, { description, labels }) {
  return [
    ...change("Note", description || undefined, (edit.description ?? description) || undefined),
    ...Object.entries(edit.labels).flatMap(([key, value]) => change(key, labelOf(labels, key), value ?? undefined)),
  ];
}
