// Asks for a token, on a cluster with access control.

import { byId, h } from "../lib/dom.js";
import { problemOf, token } from "../state/api.js";
import { loadSession } from "../state/session.js";

/**
 * Shows the sign-in form, and resolves once the user has signed in.
 * @param {string} message Why an earlier token no longer works.
 * @returns {Promise<void>}
 */
export function signIn(message) {
  const input = h("input", {
    id: "token",
    type: "password",
    autocomplete: "off",
    required: true,
    "aria-describedby": "token-error",
  });
  const error = h("p", { id: "token-error", class: "error", role: "alert" }, message);
  return new Promise((resolve) => {
    /** @param {SubmitEvent} event */
    const onsubmit = async (event) => {
      event.preventDefault();
      const value = input.value.trim();
      // Other characters cannot be sent in a header.
      if (!/^[!-~]+$/.test(value)) {
        error.textContent = "A token has only ASCII characters and no spaces.";
        return;
      }
      token.set(value);
      try {
        await loadSession();
        resolve();
      } catch (thrown) {
        token.clear();
        error.textContent = problemOf(thrown).detail;
        input.select();
      }
    };
    const form = h(
      "form",
      { class: "card sign-in", onsubmit },
      h("img", { src: "icon.svg", alt: "" }),
      h("h1", {}, "Sign in to ipamd"),
      h("p", { class: "muted" }, "Your token stays in this tab, until you close it or sign out."),
      h("label", { for: "token" }, "Token"),
      input,
      error,
      h("button", { type: "submit", class: "primary" }, "Sign in"),
      h("small", {}, "An administrator creates tokens with ", h("code", {}, "ipamctl token create"), "."),
    );
    document.title = "Sign in · ipamd";
    byId("main").replaceChildren(form);
    input.focus();
  });
}
