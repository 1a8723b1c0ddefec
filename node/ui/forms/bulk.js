// A dialog that makes one change to many claims. It previews each row with a dry run, writes only the rows that passed,
// and keeps a result for each. Rows are independent: a refusal does not stop the others, but a failure of the node does.

/** @import {Content} from "../lib/dom.js" */
/** @import {Snapshot} from "../pages/claim-rows.js" */
/** @import {Request} from "../state/api.js" */

import { h, patch } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { sequence, throttle } from "../lib/tasks.js";
import { PARALLEL_REQUESTS } from "../pages/claim-rows.js";
import { decode, isTemporary, open, problemOf } from "../state/api.js";
import { changed } from "../state/live.js";
import { badge, button, table, toast } from "../widgets/parts.js";

/** @typedef {Omit<Snapshot, "revision"> & {revision?: number, space?: string}} Target A released claim has no revision. */
/** @typedef {"unknown" | "refused" | "unsent" | "ready" | "done" | "same" | "unchecked"} State */

/**
 * @typedef {object} Job The change of one claim.
 * @property {Target} claim
 * @property {State} state
 * @property {string} [detail] The reason for the state.
 * @property {boolean} [isInDoubt] An earlier write may have been applied.
 * @property {boolean} [isPatched] Of an edit's two writes, only the handover remains.
 */

/**
 * @typedef {object} Plan
 * @property {(claim: Target) => HTMLElement[]} changes Empty if the claim is already as requested.
 * @property {(job: Job, send: (request: Request) => Promise<unknown>) => Promise<void>} run Throws to refuse the row.
 * @property {(claim: Target) => string[]} commands
 * @property {number} [unchangedStatus] The HTTP status of a dry run that has nothing to do.
 */

/**
 * @typedef {object} BulkSpec
 * @property {string} title
 * @property {string} introduction
 * @property {Content} [fields]
 * @property {string} submit A verb, such as "Save".
 * @property {string} done Its participle.
 * @property {boolean} [danger]
 * @property {(written: Target[]) => () => void} [offerUndo] Called after each round of writes. Returns the action of Undo.
 * @property {() => Plan | undefined} plan Reads the fields. Undefined while they ask for nothing. May throw a `refusal`.
 */

const CHECK_DELAY_MS = 300;
const DRAW_PAUSE_MS = 100;

/**
 * @param {Target[]} claims
 * @param {BulkSpec} spec
 * @param {(settled: Job[]) => void} onSettled Gets the jobs that have a final result, after each round of writes.
 */
export function openBulkDialog(claims, spec, onSettled) {
  /** @type {Record<State, Parameters<typeof badge>>} In the order of the rows, so that problems are seen first. */
  const states = {
    unknown: ["Outcome unknown", "warning"],
    refused: ["Refused", "bad"],
    unsent: ["Not sent", "warning"],
    ready: ["Ready", "info"],
    done: [spec.done, "good"],
    same: ["No change", "neutral"],
    unchecked: ["Not checked", "neutral"],
  };
  const fields = h("fieldset", {}, spec.fields);
  const [rows, commands, actions] = [h("div"), h("div"), h("div", { class: "actions" })];
  const outcome = h("div", { role: "status" });
  const form = h(
    "form",
    { class: "form", novalidate: true, onsubmit },
    fields,
    rows,
    commands,
    h("footer", {}, outcome, actions),
  );
  const heading = [h("h2", {}, spec.title), h("p", { class: "muted" }, spec.introduction)];
  const dialog = h("dialog", { class: "bulk", "aria-label": spec.title }, heading, form);
  const begin = sequence();
  const drawSoon = throttle(draw, DRAW_PAUSE_MS);
  /** @type {Job[]} */
  let jobs = [];
  /** @type {Plan | undefined} */
  let plan;
  /** @type {"checking" | "previewed" | "writing" | "written"} */
  let phase = "checking";
  let failure = "";
  let timer = 0;
  /** @type {(() => void) | undefined} */
  let undo;

  /** @param {...State} wanted */
  const having = (...wanted) => jobs.filter((job) => wanted.includes(job.state));
  const order = /** @type {State[]} */ (Object.keys(states));

  function summary() {
    const present = order.filter((state) => having(state).length > 0);
    return `${present.map((state) => `${count(having(state).length)} ${states[state][0].toLowerCase()}`).join(", ")}.`;
  }

  function draw() {
    const isBusy = phase === "checking" || phase === "writing";
    const cells = (isBusy ? jobs : order.flatMap((state) => having(state))).map(({ claim, state, detail }) => [
      [h("strong", {}, claim.name), h("small", { class: "address" }, ip.short(claim.cidr))],
      plan?.changes(claim),
      plan && [badge(...states[state]), detail && h("small", {}, detail)],
    ]);
    patch(rows, table("Claims to change", ["Claim", "Change", "Result"], cells));
    const tone = failure ? "bad" : having("refused", "unknown", "unsent").length > 0 ? "warning" : isBusy ? "neutral" : "good";
    const lead = { checking: "Checking:", previewed: "Preview:", writing: "Working:", written: "Result:" }[phase];
    const advice = phase === "written" && having("unknown", "unsent").length > 0 && " It is safe to try again.";
    patch(outcome, (failure || plan) && h("p", { class: `callout ${tone}` }, failure || [`${lead} ${summary()}`, advice]));
    const due = having("ready", "unknown", "unsent").length;
    const isRetry = phase === "written" || (plan && failure);
    const label = isRetry ? "Try again" : `${spec.submit} ${plural(phase === "previewed" && plan ? due : jobs.length, "claim")}`;
    const style = spec.danger ? "primary danger" : "primary";
    const submit = h("button", { type: "submit", class: style, disabled: isBusy || !(isRetry || due) }, label);
    const leave =
      phase === "writing" ? button("Stop", begin) : button(phase === "written" ? "Close" : "Cancel", () => dialog.close());
    const undoButton = button("Undo…", () => {
      dialog.close();
      undo?.();
    });
    patch(actions, leave, phase === "written" && undo && undoButton, (phase !== "written" || due > 0) && submit);
  }

  /**
   * Works on a few jobs at a time, until all have had their turn, `work` returns false, or `begin` is called again.
   * @param {Job[]} queue
   * @param {(job: Job) => Promise<boolean>} work
   */
  async function each(queue, work) {
    const isLatest = begin();
    const worker = async () => {
      for (let job = queue.shift(); job && isLatest(); job = queue.shift()) {
        if (!(await work(job))) queue.length = 0;
        drawSoon();
      }
    };
    await Promise.all(Array.from({ length: PARALLEL_REQUESTS }, worker));
    return isLatest();
  }

  /** @param {number} delayMs */
  function preview(delayMs) {
    begin();
    clearTimeout(timer);
    jobs = claims.map((claim) => ({ claim, state: "unchecked" }));
    [plan, failure] = [undefined, ""];
    try {
      plan = spec.plan();
    } catch (error) {
      failure = problemOf(error).detail;
    }
    phase = plan ? "checking" : "previewed";
    if (plan) timer = setTimeout(check, delayMs, plan);
    patch(commands);
    drawSoon();
  }

  /** @param {Plan} plan */
  async function check(plan) {
    let outage = "";
    const isLatest = await each([...jobs], async (job) => {
      try {
        let isSame = plan.changes(job.claim).length === 0;
        await plan.run({ ...job }, async (request) => {
          const response = await open({ ...request, query: { ...request.query, dryRun: true } });
          isSame ||= response.status === plan.unchangedStatus;
          return decode(response);
        });
        job.state = isSame ? "same" : "ready";
      } catch (error) {
        const problem = problemOf(error);
        if (isTemporary(problem)) outage = `${problem.detail} Nothing was changed.`;
        else Object.assign(job, { state: "refused", detail: problem.detail });
      }
      return !outage;
    });
    if (!isLatest) return;
    [phase, failure] = ["previewed", outage];
    const lines = having("ready").flatMap((job) => plan.commands(job.claim));
    const script = h("div", { class: "command" }, h("code", {}, lines.join("\n")));
    const caveat = h("small", {}, "These commands do not check whether somebody has edited a claim since you selected it.");
    patch(
      commands,
      lines.length > 0 && h("details", {}, h("summary", {}, "With ipamctl"), script, claims[0]?.revision && caveat),
    );
    draw();
  }

  /**
   * @param {Plan} plan
   * @param {Job} job
   */
  async function write(plan, job) {
    /** @param {Request} request */
    async function send(request) {
      try {
        return await decode(await open(request));
      } catch (error) {
        const { status } = problemOf(error);
        if (status === 0 || status >= 500) job.isInDoubt = true;
        throw error;
      }
    }
    try {
      await plan.run(job, send);
      Object.assign(job, { state: "done", detail: undefined });
    } catch (error) {
      const problem = problemOf(error);
      const isFinal = !isTemporary(problem) && problem.status < 500 && problem.status !== 401;
      const detail = problem.detail + (isFinal && job.isInDoubt ? " Your earlier attempt may have been applied." : "");
      Object.assign(job, { state: isFinal ? "refused" : job.isInDoubt ? "unknown" : "unsent", detail });
      return isFinal;
    }
    return true;
  }

  /** @param {SubmitEvent} event */
  async function onsubmit(event) {
    event.preventDefault();
    const previewed = plan;
    if (!previewed || phase === "checking" || phase === "writing") return;
    if (failure) return preview(0);
    phase = "writing";
    fields.disabled = true;
    patch(commands);
    draw();
    await each(having("ready", "unknown", "unsent"), (job) => write(previewed, job));
    for (const job of having("ready")) job.state = "unsent";
    phase = "written";
    const written = having("done", "unknown").map(({ claim }) => claim);
    if (written.length > 0) undo = spec.offerUndo?.(written);
    draw();
    rows.firstElementChild?.scrollTo(0, 0);
    actions.querySelector("button")?.focus();
    // The browser's Back button closes the dialog.
    if (!dialog.open) toast(`Stopped: ${summary()}`);
    onSettled(having("done", "same", "refused"));
    changed();
  }

  form.addEventListener("input", () => preview(CHECK_DELAY_MS));
  dialog.addEventListener("cancel", (event) => phase === "writing" && event.preventDefault());
  dialog.addEventListener("close", () => {
    begin();
    clearTimeout(timer);
    dialog.remove();
  });
  preview(0);
  document.body.append(dialog);
  dialog.showModal();
  // A stray Enter must not confirm a release.
  if (spec.danger) actions.querySelector("button")?.focus();
  return dialog;
}
