// The menu that chooses a table's columns.

import { h, patch } from "../lib/dom.js";
import { checkbox, syncCheckboxes } from "./parts.js";

/** @param {HTMLElement} footer */
export function columnMenu(footer) {
  const options = h("div");
  const element = h("details", { class: "columns" }, h("summary", { class: "button" }, "Columns"), h("div", {}, options, footer));
  // Keep `change` events from the filter form around this menu, which would react by returning to the table's first
  // page.
  element.addEventListener("change", (event) => event.stopPropagation());
  element.addEventListener("keydown", (event) => event.key === "Escape" && element.removeAttribute("open"));
  return {
    element,
    /**
     * @param {{id: string, heading: string, checked: boolean}[]} columns
     * @param {(id: string, isShown: boolean) => void} choose
     */
    update(columns, choose) {
      const boxes = columns.map(({ id, heading, checked }) =>
        checkbox(heading, {
          "aria-label": `${heading} column`,
          "data-key": id,
          checked,
          onchange: (event) => choose(id, event.target.checked),
        }),
      );
      patch(options, boxes);
      syncCheckboxes(options);
    },
  };
}
