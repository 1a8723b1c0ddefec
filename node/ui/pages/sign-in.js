// Signs the user in, with single sign-on or a token. The form is a page at first, and a dialog if a session expires
// while there is unsaved work.

/** @import {Content} from "../lib/dom.js" */
/** @import {Provider} from "../state/oidc.js" */
/** @import {Problem} from "../types.js" */

import { byId, h, patch } from "../lib/dom.js";
import { sleep } from "../lib/tasks.js";
import { ApiError, decode, isTemporary, problemOf, send, token } from "../state/api.js";
import { loadProviders, redirectToProvider, signInWithPopup } from "../state/oidc.js";
import { signOut } from "../state/session.js";
import { button, facts } from "../widgets/parts.js";

/**
 * @typedef {Problem & {issuer?: string, subject?: string, subjectClaim?: string, groups?: string[]}} Refusal A refused sign-in.
 *   It has a `subject` if the token is valid, but no binding gives it a role.
 */

/**
 * Shows the sign-in page, and resolves once the stored token is valid.
 * @param {Problem} [problem] Why an earlier token or sign-in did not work.
 * @returns {Promise<void>}
 */
export function signIn(problem) {
  return new Promise((resolve) => {
    const form = signInForm("Sign in to ipamd", problem, redirectToProvider, resolve);
    form.classList.add("card");
    document.title = "Sign in · ipamd";
    byId("main").replaceChildren(form);
  });
}

/**
 * Gets a new token. The page is kept if it has unsaved work; otherwise it is reloaded, which drops the data on screen.
 * @param {Problem} problem
 * @returns {Promise<void>}
 */
export function signInAgain(problem) {
  return new Promise((resolve) => {
    if (!document.querySelector("dialog[open], #columns .form, #columns td input:checked")) return location.reload();
    const dialog = h("dialog", { class: "signed-out", "aria-label": "Sign in again", closedby: "none" });
    const done = () => {
      dialog.onclose = null;
      dialog.close();
      dialog.remove();
      resolve();
    };
    const form = signInForm("Sign in again to keep your input", problem, signInWithPopup, done);
    form.append(button("Discard it and sign out", signOut, "quiet"));
    dialog.append(form);
    dialog.onclose = () => dialog.showModal();
    document.body.append(dialog);
    dialog.showModal();
  });
}

/**
 * @param {string} title
 * @param {Problem | undefined} initial
 * @param {(provider: Provider) => Promise<string | void>} signInWith Signs in at a provider. Returns the ID token, unless it
 *   redirects the page.
 * @param {() => void} done
 */
function signInForm(title, initial, signInWith, done) {
  const input = h("input", { id: "token", type: "password", autocomplete: "off", required: true });
  const submit = h("button", { type: "submit" }, "Sign in");
  const outcome = h("div", { role: "alert" });
  const providers = h("div", { class: "providers" });

  /** @param {() => Promise<string | void>} getToken */
  async function tryToken(getToken) {
    let value;
    try {
      value = await getToken();
      if (!value) return;
      await decode(await send({ path: "v1/whoami" }, value));
      token.set(value);
      done();
    } catch (error) {
      show(problemOf(error), value);
    }
  }

  /**
   * @param {Refusal} refusal
   * @param {string | null | void} refused The token that was refused.
   */
  function show(refusal, refused) {
    // Keep a token that only lacks a role: it will work once an administrator has created a binding.
    if (refusal.subject && refused) token.set(refused);
    const retry = button("Check again", () => tryToken(async () => refused ?? ""));
    patch(outcome, refusal.subject ? noRole(refusal, retry) : h("p", { class: "callout bad" }, refusal.detail));
  }

  /** @param {SubmitEvent} event */
  function onsubmit(event) {
    event.preventDefault();
    input.select();
    tryToken(async () => {
      // Accept only printable ASCII, because the token is sent in an HTTP header.
      if (/^[!-~]+$/.test(input.value.trim())) return input.value.trim();
      throw new ApiError({ status: 401, code: "invalid_field", detail: "A token has only ASCII characters and no spaces." });
    });
  }

  async function showProviders() {
    /** @type {Provider[] | undefined} */
    let all;
    while (!all) {
      all = await loadProviders().catch((error) => (isTemporary(problemOf(error)) ? sleep(1000).then(() => undefined) : []));
    }
    const buttons = all.map(({ issuer }) => {
      // Load the providers again, because the node may have reached this provider since the page was loaded.
      const start = async () => {
        const provider = (await loadProviders()).find((it) => it.issuer === issuer);
        return provider ? signInWith(provider) : location.reload();
      };
      return button(`Continue with ${new URL(issuer).hostname}`, () => tryToken(start), "primary");
    });
    const warnings = all.map(({ warning }) => warning && h("small", { class: "callout warning" }, `Warning: ${warning}.`));
    patch(providers, buttons, warnings, all.length > 0 && h("p", { class: "muted" }, "or use a token"));
    submit.classList.toggle("primary", all.length === 0);
    if (!input.value) (buttons[0] ?? input).focus();
  }

  if (initial) show(initial, token.get());
  showProviders();
  return h(
    "form",
    { class: "sign-in", onsubmit },
    h("img", { src: "icon.svg", alt: "" }),
    h("h1", {}, title),
    outcome,
    providers,
    h("label", { for: "token" }, "Token"),
    input,
    submit,
    h("small", {}, "The sign-in applies to this tab only. An administrator can give you a token."),
  );
}

/**
 * @param {Refusal} refusal
 * @param {Content} retry
 */
function noRole({ issuer, subject, subjectClaim, groups = [], detail }, retry) {
  const listed = groups.map((group) => h("div", {}, h("code", {}, group)));
  return h(
    "div",
    { class: "callout warning no-role" },
    h("strong", {}, "Your account has no role in ipamd."),
    h("p", {}, "Ask an administrator for one, and give them these details:"),
    facts([
      ["Issuer", h("code", {}, issuer)],
      ["Subject", h("code", {}, subject)],
      ["JWT claim", subjectClaim && subjectClaim !== "sub" && h("code", {}, subjectClaim)],
      ["Groups", listed.length > 0 ? listed : `None. ${detail}`],
    ]),
    retry,
  );
}
