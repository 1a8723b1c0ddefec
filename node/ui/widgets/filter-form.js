// The filters above a table. On a narrow screen only the first is shown, until the user asks for the others.

/** @import {Content} from "../lib/dom.js" */
/** @import {Params} from "../state/route.js" */

import { h, patch } from "../lib/dom.js";
import { go, hrefWith, replace } from "../state/route.js";

/**
 * @typedef {object} Filter
 * @property {string} name The filter's parameter in the URL.
 * @property {string} label
 * @property {string} [placeholder]
 * @property {string[][] | ((params: Params) => string[][])} [options] Each is a value and its label.
 * @property {boolean} [isLive] True if the filter applies while the user types. Not for a CIDR or selector, where partial input
 *   is an error.
 * @property {string} [resets] The name of a filter whose options depend on this one.
 */

const TYPING_PAUSE_MS = 150;

/**
 * @param {Filter[]} filters
 * @param {Content} actions
 * @param {() => void} [onFilter] Called when a filter other than the sort order changes.
 */
export function filterForm(filters, actions, onFilter) {
  const fields = filters.map((filter) => {
    const { name, placeholder, options } = filter;
    const control = options ? h("select", { name }) : h("input", { name, placeholder, autocomplete: "off", spellcheck: "false" });
    return { ...filter, control, row: h("label", {}, h("span", {}, filter.label), control) };
  });
  const more = h("button", { type: "button", class: "unfold", "aria-expanded": "false" }, "Options");
  const [first, ...others] = fields.map(({ row }) => row);
  const parts = [first, others.length > 0 && more, others, h("div", { class: "actions" }, actions)];
  const element = h("form", { class: "filters", onsubmit: submit, onchange: submit }, parts);
  /** @type {Params} */
  let values = {};
  let timer = 0;

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    const dependent = fields.find(({ control }) => control === event.target)?.resets;
    for (const { name, control } of fields) if (name === dependent) control.value = "";
    apply(go);
  }

  /** @param {(url: string) => void} navigate */
  function apply(navigate) {
    clearTimeout(timer);
    if (!element.isConnected) return;
    // Store the values before navigating, because the click that ends the typing may already act on the filters.
    remember(Object.fromEntries(fields.map(({ name, control }) => [name, control.value.trim() || undefined])));
    navigate(hrefWith({ ...values, page: undefined }));
  }

  /** @param {Params} params */
  function remember(params) {
    const narrowing = fields.filter(({ name }) => name !== "sort");
    if (narrowing.some(({ name }) => values[name] !== params[name])) onFilter?.();
    values = Object.fromEntries(fields.map(({ name }) => [name, params[name]]));
    const folded = narrowing.slice(1).filter(({ name }) => values[name]).length;
    patch(more, folded > 0 ? `Options (${folded})` : "Options");
  }

  /** @param {Params} params */
  function update(params) {
    for (const { name, options, control, row } of fields) {
      const wanted = params[name] ?? "";
      if (options) {
        const known = typeof options === "function" ? options(params) : options;
        const all = known.some(([value]) => value === wanted) ? known : [...known, [wanted, wanted]];
        patch(
          control,
          all.map(([value, label]) => h("option", { value }, label)),
        );
        row.hidden = all.length < 2;
      }
      // Set a text field only if its URL parameter changed, so that a live update does not overwrite what the user is
      // typing.
      if (options || values[name] !== params[name]) control.value = wanted;
    }
    remember(params);
  }

  more.addEventListener("click", () => more.setAttribute("aria-expanded", String(more.ariaExpanded === "false")));
  for (const { control } of fields.filter(({ isLive }) => isLive)) {
    control.addEventListener("input", () => {
      clearTimeout(timer);
      timer = setTimeout(() => apply(replace), TYPING_PAUSE_MS);
    });
  }
  return { element, update, values: () => values };
}
