// One row of a form: its label, control, error and hint.

/** @import {Content} from "../lib/dom.js" */

import { h, patch } from "../lib/dom.js";

/**
 * @typedef {object} Field
 * @property {string} name The API's name for the field, so that a refusal appears at the field that it names.
 * @property {string} [alias] A second name that refusals may use.
 * @property {string} label
 * @property {"lines" | "checkbox" | "radio"} [type]
 * @property {string} [value]
 * @property {[value: string, label: string, hint?: string][]} [options]
 * @property {string[]} [suggestions] Values that a text field offers.
 * @property {(enter: (value: string) => void) => Content} [shortcuts] Controls next to the field that fill it in.
 * @property {string} [placeholder]
 * @property {string} [hint]
 * @property {boolean} [required]
 * @property {boolean | string} [advanced] Shown under "More options", or in a folded section with this title.
 * @property {string[]} [codes] Problem codes that concern this field, although the problem does not name it.
 */

/**
 * @typedef {Partial<Pick<Field, "label" | "value" | "options" | "placeholder" | "hint">> & {hidden?: boolean}} Proposal Changes
 *   to a field in response to the other fields of its form. A value that the user entered is neither replaced nor hidden.
 */

let nextId = 0;

/** @param {Field} field */
export function createField(field) {
  const id = `field-${nextId++}`;
  const { type } = field;
  const { control, read, write } = type === "radio" ? createRadios(field, id) : createInput(field, id);
  if (field.value !== undefined) write(field.value);
  const suggestions = field.suggestions?.map((value) => h("option", { value }));
  if (suggestions) control.setAttribute("list", `${id}-list`);
  const error = h("p", { class: "error", "aria-live": "polite" });
  const remedy = h("div", { class: "remedy" });
  const hint = h("small", {}, field.hint);
  const help = h("div", { id: `${id}-help` }, error, remedy, hint);
  if (suggestions) help.append(h("datalist", { id: `${id}-list` }, suggestions));
  const label = h("label", { for: type !== "radio" && id }, field.label);
  const controls = field.shortcuts ? h("div", { class: "shortcuts" }, control, field.shortcuts(enter)) : control;
  const row = h("div", { class: `field ${type ?? ""}` }, type === "checkbox" ? [control, label] : [label, controls], help);
  let isEntered = false;
  control.addEventListener("input", () => {
    isEntered = true;
  });

  /** @param {string} value */
  function enter(value) {
    write(value);
    control.dispatchEvent(new Event("input", { bubbles: true }));
    control.focus();
  }

  /** @param {Proposal} proposal */
  function propose({ value, options, hidden, ...texts }) {
    const before = read();
    if (options) {
      patch(control, optionsOf(options));
      isEntered &&= options.some(([option]) => option === before);
      if (isEntered) write(before);
    }
    if (!isEntered && value !== undefined) write(value);
    if (hidden !== undefined) row.hidden = hidden && !(isEntered && (before || control === document.activeElement));
    patch(label, texts.label ?? field.label);
    patch(hint, texts.hint ?? field.hint);
    if (texts.placeholder !== undefined) control.setAttribute("placeholder", texts.placeholder || (field.placeholder ?? ""));
  }

  return { field, control, error, remedy, row, read, enter, propose, initial: read(), isEntered: () => isEntered };
}

/** @typedef {{control: HTMLElement, read: () => string, write: (value: string) => void}} Control */

/** @type {(field: Field, id: string) => Control} */
function createInput({ name, type, options, placeholder, required }, id) {
  const common = { id, name, placeholder, required, autocomplete: "off", spellcheck: "false", "aria-describedby": `${id}-help` };
  if (type === "checkbox") {
    const control = h("input", { ...common, type });
    return { control, read: () => (control.checked ? "true" : ""), write: (value) => (control.checked = Boolean(value)) };
  }
  const control = options ? h("select", common, optionsOf(options)) : h(type === "lines" ? "textarea" : "input", common);
  return { control, read: () => control.value.trim(), write: (value) => (control.value = value) };
}

/** @type {(field: Field, id: string) => Control} */
function createRadios({ name, label, options = [] }, id) {
  const radios = options.map(([value]) => h("input", { type: "radio", name, value }));
  const choices = options.map(([, text, hint], index) => h("label", {}, radios[index], text, " ", h("small", {}, hint)));
  return {
    control: h("div", { id, role: "radiogroup", "aria-label": label }, choices),
    read: () => radios.find(({ checked }) => checked)?.value ?? "",
    write(value) {
      for (const radio of radios) radio.checked = radio.value === value;
    },
  };
}

/** @param {NonNullable<Field["options"]>} options */
function optionsOf(options) {
  return options.map(([value, label]) => h("option", { value }, label));
}
