// The dialog that shows a dry run of every row, writes exactly what it showed, and then shows each row's result.
// import.js uses it to create objects, and bulk.js to change claims.

/** @import {Content} from "../lib/dom.js" */
/** @import {Problem} from "../types.js" */

import { h, patch } from "../lib/dom.js";
import { sequence, sleep, throttle } from "../lib/tasks.js";
import { changed } from "../state/live.js";
import { button, toast } from "../widgets/parts.js";

/** @typedef {"checking" | "checked" | "sending" | "sent"} Phase */
/** @typedef {{check: () => void, send: () => void, stop: () => void, draw: () => void, leave: HTMLElement}} Controls */

/**
 * @typedef {object} PreviewSpec
 * @property {"add" | "bulk"} kind The dialog's CSS class.
 * @property {Content} inputs The dialog's fields. An `input` event in them starts a new dry run.
 * @property {() => boolean} [reset] Discards the last dry run. Returns whether the inputs need a new one.
 * @property {(isLatest: () => boolean, onProgress: () => void) => Promise<void>} check
 * @property {(isLatest: () => boolean, onProgress: () => void) => Promise<string>} send Writes the rows. Returns a summary, which
 *   becomes a toast if the dialog has been closed.
 * @property {(phase: Phase, controls: Controls) => Record<"rows" | "footnote" | "status" | "actions", Content>} view
 */

const CHECK_DELAY_MS = 250;
const DRAW_PAUSE_MS = 100;

/**
 * @param {string} title
 * @param {Content} introduction
 * @param {PreviewSpec} spec
 */
export function openPreview(title, introduction, spec) {
  const inputs = h("fieldset", {}, spec.inputs);
  const [results, footnote, actions] = [h("div"), h("div"), h("div", { class: "actions" })];
  const status = h("div", { role: "status" });
  const head = h("div", {}, h("h2", {}, title), h("p", { class: "muted" }, introduction));
  const parts = [h("div", { class: "rows-body" }, head, inputs, results, footnote), h("footer", {}, status, actions)];
  // Enter in a field clicks the view's submit button, if it has one.
  const form = h("form", { class: "form contents", novalidate: true, onsubmit: (event) => event.preventDefault() }, parts);
  const dialog = h("dialog", { class: `rows ${spec.kind}`, "aria-label": title }, form);
  const [begin, drawSoon] = [sequence(), throttle(draw, DRAW_PAUSE_MS)];
  /** @type {Phase} */
  let phase = "checked";

  function draw() {
    const hadFocus = actions.contains(document.activeElement);
    const leave = button(phase === "sent" ? "Close" : "Cancel", () => dialog.close());
    const view = spec.view(phase, { check, send, stop: begin, draw, leave });
    // The inputs of a bulk change stay disabled once it is sent, because the revisions of its rows are then out of
    // date.
    inputs.disabled = phase === "sending" || (phase === "sent" && spec.kind === "bulk");
    results.ariaBusy = String(phase === "checking" || phase === "sending");
    patch(results, view.rows);
    patch(footnote, view.footnote);
    patch(status, view.status);
    patch(actions, view.actions);
    if ((hadFocus || phase === "sent") && !dialog.contains(document.activeElement)) actions.querySelector("button")?.focus();
  }

  /**
   * Starts a new dry run after `delayMs`. The dry run on screen is discarded at once, so that it cannot be applied to newer
   * input.
   */
  async function check(delayMs = 0) {
    const isLatest = begin();
    phase = spec.reset?.() === false ? "checked" : "checking";
    // Throttle a bulk dialog's drawing, because redrawing every row at each key press would slow down typing.
    if (spec.kind === "bulk") drawSoon();
    else draw();
    await sleep(delayMs);
    if (isLatest() && phase === "checking") await spec.check(isLatest, drawSoon);
    if (!isLatest()) return;
    phase = "checked";
    draw();
  }

  async function send() {
    if (phase === "checking" || phase === "sending") return;
    phase = "sending";
    draw();
    const summary = await spec.send(begin(), drawSoon);
    phase = "sent";
    draw();
    changed();
    // Show the result as a toast if the dialog has closed meanwhile, as the browser's Back button makes it do.
    if (!dialog.open) toast(summary);
  }

  inputs.addEventListener("input", () => check(CHECK_DELAY_MS));
  dialog.addEventListener("cancel", (event) => phase === "sending" && event.preventDefault());
  dialog.addEventListener("close", () => {
    begin();
    dialog.remove();
  });
  // A bulk dialog starts its dry run at once, because its rows are already selected. An import has no rows yet.
  if (spec.kind === "bulk") check();
  else draw();
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** @param {Problem} problem */
export function explain({ code, detail, fields = [] }) {
  if (code === "too_large") return "The rows are too large for one request. Add them in parts.";
  const invalid = fields.map(
    ({ field, problem, allowed }) => `${field.split("createClaim.").at(-1)}: ${problem}. Allowed: ${allowed}.`,
  );
  return invalid.join(" ") || detail;
}
