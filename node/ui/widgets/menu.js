// A button that opens a list of actions, with the keys of the ARIA menu button pattern.

import { h, patch } from "../lib/dom.js";

/** @param {string} label */
export function createMenu(label) {
  const list = h("div", { role: "menu", "aria-label": label, hidden: true });
  const opener = h("button", { type: "button", "aria-haspopup": "menu", "aria-expanded": "false" }, label);
  const element = h("div", { class: "menu" }, opener, list);

  /** @param {number} index The item to focus. A negative index counts from the end. */
  function show(index) {
    list.hidden = false;
    opener.ariaExpanded = "true";
    // Shift the list to the right if it would leave the screen. On a narrow screen, the button may be at the left edge.
    list.style.right = `${Math.min(0, opener.getBoundingClientRect().right - list.offsetWidth - 14)}px`;
    [...list.querySelectorAll("button")].at(index % list.children.length)?.focus();
  }

  function hide() {
    if (list.contains(document.activeElement)) opener.focus();
    list.hidden = true;
    opener.ariaExpanded = "false";
  }

  opener.addEventListener("click", () => (list.hidden ? show(0) : hide()));
  // Close the menu before the action runs, so that a dialog that the action opens later returns the focus to the menu's
  // button.
  list.addEventListener("click", hide, { capture: true });
  // Keep the focus in place on a click. Safari does not focus a clicked button, and the lost focus would close the
  // menu.
  element.addEventListener("mousedown", (event) => event.preventDefault());
  element.addEventListener("focusout", ({ relatedTarget }) => element.contains(/** @type {Node} */ (relatedTarget)) || hide());
  element.addEventListener("keydown", (event) => {
    const at = [...list.children].indexOf(/** @type {Element} */ (event.target));
    const next = { ArrowDown: at + 1, ArrowUp: Math.max(at, 0) - 1, Home: 0, End: -1 }[event.key];
    if (next !== undefined) show(next);
    else if (event.key === "Escape" && !list.hidden) hide();
    else return;
    event.preventDefault();
    event.stopPropagation();
  });

  return {
    element,
    /** @param {Record<string, () => unknown>} actions The action of each menu item, by its label. */
    update(actions) {
      const items = Object.entries(actions);
      patch(
        list,
        items.map(([text, onclick]) => h("button", { type: "button", role: "menuitem", tabindex: -1, onclick }, text)),
      );
    },
  };
}
