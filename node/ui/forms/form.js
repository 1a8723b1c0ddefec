// A form for one write. It checks its input with dry runs, shows refusals at the field that they concern, and shows
// the equivalent `ipamctl` command.

/** @import {Content} from "../lib/dom.js" */
/** @import {Request} from "../state/api.js" */
/** @import {Problem} from "../types.js" */
/** @import {Proposal} from "./control.js" */

import { h, patch } from "../lib/dom.js";
import { sequence } from "../lib/tasks.js";
import { ApiError, decode, isTemporary, open, problemOf } from "../state/api.js";
import { changed } from "../state/live.js";
import { button, toast } from "../widgets/parts.js";
import { unbroken } from "./command.js";
import { createField } from "./control.js";

/** @typedef {import("./control.js").Field} Field */

/**
 * @typedef {object} Form An open form.
 * @property {() => Values} values The values of the visible fields.
 * @property {() => Values} entered The values of the visible fields that the user has changed.
 * @property {(name: string, proposal: Proposal) => void} propose
 * @property {(name: string, value: string) => void} enter Acts as if the user had entered the value.
 * @property {() => void} refresh Checks the input again.
 * @property {(steps: Step[]) => Promise<void>} submitAfter Runs the steps, and then submits. If that fails, it undoes the steps.
 */

/**
 * @typedef {() => Promise<{undo: () => Promise<unknown>, remains: string} | undefined>} Step A preparatory change that the form's
 *   write needs. `remains` describes the change, in case it cannot be undone. The result is undefined if there was nothing to
 *   change.
 */

/** @typedef {Record<string, string>} Values A form's values by field name. A checkbox is "true" or "". */

/**
 * @typedef {Request & {command: string, further?: Request[]}} Write A form's request, with its `ipamctl` command, which is empty
 *   while there is nothing to do. If the API has no single request for the change, the `further` requests follow one by one. All
 *   requests get a dry run first.
 */

/**
 * @typedef {object} FormSpec
 * @property {Field[]} fields
 * @property {string | ((values: Values) => string)} submit
 * @property {(form: Form) => void} [adapt] Adjusts the fields with `form.propose`, at the start and after each input.
 * @property {(problem: Problem, form: Form) => Content} [remedy] A way to resolve a refusal, shown at the refused field.
 * @property {boolean} [danger]
 * @property {(values: Values, edited: Values, form: Form) => Write | Promise<Write>} request May throw a `refusal`.
 * @property {(answer: any, status: number) => Content} [preview] Describes a dry run's result. May throw a `refusal`.
 * @property {(answer: any) => Content} [details] Shown below the preview.
 * @property {(answer: any) => Promise<string>} [warn] A warning about a dry run's result, or "". It does not prevent the write.
 * @property {(answer: any) => object} [pin] Body fields that tie the write to the dry run that is on screen.
 * @property {(answer: any, warning: string) => unknown} done Called after the write. Gets the dry run's warning, which a quick
 *   user may have missed.
 */

const CHECK_DELAY_MS = 250;
const RETRY_DELAY_MS = 1000;
/** Messages by problem code, which replace API messages that make little sense in a form. */
const EXPLANATIONS = new Map([
  [
    "revision_mismatch",
    "Somebody else changed this after you opened the form. Nothing was saved. Close the form and open it again.",
  ],
  ["generation_stale", "Somebody changed this after you opened the form. Nothing was saved. Close the form and open it again."],
]);
const OUTDATED = "Something changed since the last preview, so nothing was saved. Check the new preview and try again.";
const PARTIAL = "The first part of the change was saved. The message below concerns the rest.";

/**
 * An error that the form shows at a field.
 * @param {string} field
 * @param {string} detail
 * @param {string} [code] An error with the code "required" is shown only on submit.
 */
export function refusal(field, detail, code = "invalid_field") {
  return new ApiError({ status: 422, code, field, detail });
}

/**
 * Combines several writes into one `Write`, whose requests are sent in order.
 * @param {Write[]} writes At least one.
 * @returns {Write}
 */
export function inSequence(writes) {
  const command = writes.flatMap((write) => write.command || []).join(" && ");
  return { .../** @type {Write} */ (writes[0]), further: writes.slice(1), command };
}

/**
 * @param {FormSpec} spec
 * @param {() => void} [close] Closes the form's dialog.
 */
export function createForm(spec, close) {
  const fields = spec.fields.map(createField);
  const folded = Map.groupBy(fields, ({ field }) => (field.advanced === true ? "More options" : field.advanced || ""));
  const sections = [...folded].map(([title, members]) => {
    const rows = members.map(({ row }) => row);
    return title ? h("details", {}, h("summary", {}, title), rows) : rows;
  });
  const outcome = h("div", { class: "outcome", "aria-live": "polite" });
  const command = h("code");
  const submit = h("button", { type: "submit", class: spec.danger ? "primary danger" : "primary" });
  const element = h(
    "form",
    { class: "form", novalidate: true, onsubmit },
    sections,
    outcome,
    h("div", { class: "actions" }, submit, close && button("Cancel", close)),
    h(
      "div",
      { class: "command" },
      h("span", {}, "Same as"),
      button("Copy", () => copy(command), "quiet"),
      command,
    ),
  );
  const begin = sequence();
  let timer = 0;
  let isSending = false;
  /**
   * True if the last write may have been applied. A retry then skips the dry run, which would report a conflict with that write.
   */
  let isInDoubt = false;
  /** @type {Request[]} The requests of the last write. A retry resumes at the first request that got no response. */
  let requests = [];
  /** @type {unknown[]} */
  let answers = [];
  /** @type {object | undefined} The result of `spec.pin` for the preview of the current input. */
  let pinned;
  let warning = "";
  const byName = new Map(fields.map((it) => [it.field.name, it]));
  /** @type {Form} */
  const form = {
    values: () => valuesOf(fields),
    entered: () => valuesOf(fields.filter(({ isEntered }) => isEntered())),
    propose: (name, proposal) => byName.get(name)?.propose(proposal),
    enter: (name, value) => byName.get(name)?.enter(value),
    refresh: () => element.dispatchEvent(new Event("input")),
    submitAfter: (steps) => whileBusy(() => sendAfter(steps)),
  };

  function adapt() {
    spec.adapt?.(form);
    patch(submit, typeof spec.submit === "string" ? spec.submit : spec.submit(form.values()));
  }

  /** @param {() => boolean} isLatest */
  async function buildRequest(isLatest) {
    let text = "";
    try {
      const request = await spec.request(
        valuesOf(fields),
        valuesOf(fields.filter(({ read, initial }) => read() !== initial)),
        form,
      );
      text = request.command;
      return [request, ...(request.further ?? [])];
    } finally {
      // If the input could not be parsed, `text` is still empty, which clears the command on screen.
      if (isLatest()) patch(command, unbroken(text));
    }
  }

  /** @param {Problem} [problem] */
  function showProblem(problem) {
    const shown = fields.filter(({ row }) => !row.hidden).map(({ field }) => field);
    const messages = problem ? messagesOf(problem, shown) : new Map();
    for (const { field, control, error, remedy } of fields) {
      patch(remedy, problem && messages.has(field.name) && spec.remedy?.(problem, form));
      error.textContent = messages.get(field.name) ?? "";
      control.ariaInvalid = String(messages.has(field.name));
      if (messages.has(field.name)) control.closest("details")?.setAttribute("open", "");
    }
    patch(outcome, messages.has("") && h("p", { class: "callout bad" }, messages.get("")));
  }

  /** Runs the request as a dry run, and returns whether it would succeed. */
  async function check() {
    clearTimeout(timer);
    const isLatest = begin();
    /** @param {Problem} problem */
    const isUnfilled = (problem) =>
      (problem.code === "required" && !isSending) ||
      missing().some(({ field }) => messagesOf(problem, spec.fields).has(field.name));
    try {
      const results = [];
      for (const request of await buildRequest(isLatest)) {
        const response = await open({ ...request, query: { ...request.query, dryRun: true } });
        results.push({ answer: await decode(response), status: response.status });
      }
      const { answer, status = 0 } = results[0] ?? {};
      const preview = spec.preview?.(answer, status);
      const found = (await spec.warn?.(answer)) ?? "";
      if (!isLatest()) return true;
      warning = found;
      showProblem();
      const callout = preview && h("p", { class: `callout ${spec.danger ? "warning" : "good"}` }, preview);
      patch(outcome, callout, warning && h("p", { class: "callout warning" }, warning), spec.details?.(answer));
      pinned = spec.pin?.(answer);
      return true;
    } catch (error) {
      const failed = problemOf(error);
      const isHarmless = isTemporary(failed) && !isInDoubt;
      const problem = isHarmless ? { ...failed, detail: `${failed.detail} Nothing was changed.` } : failed;
      // A required field that is still empty is only an error on submit.
      if (isLatest()) showProblem(isUnfilled(problem) ? undefined : problem);
      if (isLatest() && isTemporary(problem)) checkAfter(RETRY_DELAY_MS);
      return false;
    }
  }

  /** @param {number} delayMs */
  function checkAfter(delayMs) {
    clearTimeout(timer);
    timer = setTimeout(() => element.isConnected && !isSending && check(), delayMs);
  }

  function missing() {
    return fields.filter(({ field, read }) => field.required && !read());
  }

  /** Returns whether all required fields are filled in, and shows an error at the first one that is not. */
  function requireFields() {
    const [empty] = missing();
    if (!empty) return true;
    clearTimeout(timer);
    begin();
    showProblem(refusal(empty.field.name, "This field is required.").problem);
    return false;
  }

  /** @param {Step[]} steps */
  async function sendAfter(steps) {
    if (!requireFields()) return;
    clearTimeout(timer);
    begin();
    [requests, answers] = [[], []];
    const made = [];
    /** @param {string} text */
    const warn = (text) => (element.isConnected ? outcome.prepend(h("p", { class: "callout warning" }, text)) : toast(text));
    // Disable the form while the steps run, so that the user cannot change the write that they prepare.
    element.inert = true;
    try {
      for (const step of steps) made.push(await step());
      if (!spec.pin || (await check())) await send();
    } catch (error) {
      const problem = problemOf(error);
      showProblem(problem);
      if (isTemporary(problem)) warn("The range may or may not have been changed. Try again, or check it on the map.");
    }
    for (const change of answers.length > 0 ? [] : made.filter((it) => it !== undefined).reverse()) {
      // Do not undo a step if the write got no response: the write may still be applied, and a retry needs the step
      // too.
      if (isInDoubt) warn(change.remains);
      else await change.undo().catch((error) => warn(`${change.remains} Undoing that failed: ${problemOf(error).detail}`));
    }
    element.inert = false;
    changed();
  }

  async function send() {
    if (!requireFields()) return;
    // A write that is tied to its preview (`spec.pin`) is sent only once that preview has been on screen.
    if (spec.pin && !pinned) return void (await check());
    if (!spec.pin && !isInDoubt && !(await check())) return;
    if (!isInDoubt) [requests, answers] = [[], []];
    try {
      if (!isInDoubt) requests = await buildRequest(() => true);
      for (const request of requests.slice(answers.length)) {
        answers.push(await decode(await open(pinned ? { ...request, body: { ...request.body, ...pinned } } : request)));
      }
      close?.();
      await spec.done(answers[0], warning);
    } catch (error) {
      const problem = problemOf(error);
      isInDoubt = isTemporary(problem) && answers.length < requests.length;
      if (pinned && !isInDoubt) {
        pinned = undefined;
        if (await check()) outcome.prepend(h("p", { class: "callout warning" }, OUTDATED));
        return changed();
      }
      const advice = isInDoubt ? " The change may or may not have been made. It is safe to try again." : "";
      showProblem({ ...problem, detail: problem.detail + advice });
      if (answers.length > 0 && answers.length < requests.length) outcome.prepend(h("p", { class: "callout warning" }, PARTIAL));
    }
    changed();
  }

  /** @param {SubmitEvent} event */
  function onsubmit(event) {
    event.preventDefault();
    return whileBusy(send);
  }

  /** @param {() => Promise<void>} work */
  async function whileBusy(work) {
    if (isSending) return;
    isSending = true;
    submit.ariaBusy = "true";
    await work();
    isSending = false;
    submit.ariaBusy = "false";
    fields.find(({ control }) => control.ariaInvalid === "true")?.control.focus();
  }

  element.addEventListener("input", () => {
    adapt();
    isInDoubt = false;
    pinned = undefined;
    // Discard any dry run in flight, so that its result for the earlier input is not tied to the write.
    if (spec.pin) begin();
    checkAfter(CHECK_DELAY_MS);
  });
  adapt();
  check();
  return { element, check, refresh: form.refresh };
}

/**
 * Opens a form in a modal dialog.
 * @param {string} title
 * @param {Content} introduction
 * @param {FormSpec} spec
 */
export function openDialog(title, introduction, spec) {
  const dialog = h(
    "dialog",
    { "aria-label": title },
    h("h2", {}, title),
    introduction && h("p", { class: "muted" }, introduction),
  );
  dialog.append(createForm(spec, () => dialog.close()).element);
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  // Focus Cancel in a dangerous dialog, so that a stray Enter cannot confirm a deletion.
  if (spec.danger) /** @type {HTMLElement | null} */ (dialog.querySelector('[data-key="Cancel"]'))?.focus();
  return dialog;
}

/** @param {ReturnType<typeof createField>[]} fields */
function valuesOf(fields) {
  return Object.fromEntries(fields.filter(({ row }) => !row.hidden).map(({ field, read }) => [field.name, read()]));
}

/**
 * A problem's messages by field name. A message that concerns no field of the form is under "".
 * @param {Problem} problem
 * @param {Field[]} fields
 */
function messagesOf(problem, fields) {
  /** @param {string} [path] A field's path in a problem, such as `labels.team` or `cidrs[1]`. */
  const named = (path) =>
    fields.find(({ name, alias = name }) => [name, alias].some((it) => `${path}.`.replace("[", ".").startsWith(`${it}.`)));
  /** @type {Map<string, string>} */
  const messages = new Map();
  for (const { field, problem: text, allowed } of problem.fields ?? []) {
    const target = named(field);
    messages.set(target?.name ?? "", `${target ? "Not valid" : field}: ${text.replace(/^is /, "")}. Allowed: ${allowed}.`);
  }
  const target = fields.find(({ codes }) => codes?.includes(problem.code)) ?? named(problem.field);
  if (messages.size === 0) messages.set(target?.name ?? "", EXPLANATIONS.get(problem.code) ?? problem.detail);
  return messages;
}

/** @param {HTMLElement} element */
export async function copy(element) {
  try {
    await navigator.clipboard.writeText(element.textContent ?? "");
    toast("Copied.");
  } catch {
    // The clipboard API needs HTTPS or localhost. Without it, select the text for the user to copy.
    getSelection()?.selectAllChildren(element);
    toast("The text is selected. Press Ctrl+C to copy it.");
  }
}
