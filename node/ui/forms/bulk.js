// Makes one change to many claims or pools. It previews each row with a dry run, writes only the rows that passed,
// and keeps a result for each. Rows are independent: a refusal does not stop the others, but a failure of the node does.

/** @import {Content} from "../lib/dom.js" */
/** @import {Snapshot} from "../pages/claim-rows.js" */
/** @import {Request} from "../state/api.js" */
/** @import {PreviewSpec} from "./rows.js" */

import { h, patch } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { PARALLEL_REQUESTS } from "../pages/claim-rows.js";
import { decode, isTemporary, open, problemOf } from "../state/api.js";
import { badge, button, table } from "../widgets/parts.js";
import { inWords } from "../widgets/values.js";
import { openPreview } from "./rows.js";

/**
 * @typedef {Omit<Snapshot, "revision"> & {revision?: number, space?: string}} Target The claim or pool of one row. A released
 *   claim has no revision. A pool has the generation 0, and its `poolName` is its parent.
 */

/**
 * @typedef {object} Selected What a table passes to a dialog.
 * @property {Target[]} rows
 * @property {string} noun
 * @property {(settled: Job[]) => void} onSettled
 * @property {(key: string) => void} [showLabel] Adds a column for the label `key` to the table.
 */

/** @typedef {"unknown" | "refused" | "unsent" | "ready" | "done" | "same" | "unchecked"} State */

/**
 * @typedef {object} Job The change of one row.
 * @property {Target} target
 * @property {State} state
 * @property {string} [detail] The reason for the state.
 * @property {boolean} [isInDoubt] An earlier write may have been applied.
 * @property {boolean} [isPatched] The edit's PATCH has succeeded, so only the handover to a new owner remains.
 */

/**
 * @typedef {object} Plan
 * @property {(target: Target) => HTMLElement[]} changes Describes a row's changes. Empty if the row is already as requested.
 * @property {(job: Job, send: (request: Request) => Promise<unknown>) => Promise<string | void>} run Sends a row's requests.
 *   Throws to refuse the row. A dry run may return a remark.
 * @property {boolean} [isSequential] Rows affect each other, so only one is in flight.
 * @property {() => void} [onWritten]
 * @property {(target: Target) => string[]} commands
 * @property {number} [unchangedStatus] The HTTP status of a dry run that has nothing to do.
 */

/**
 * @typedef {object} BulkSpec
 * @property {string} title
 * @property {string} noun The word for a row, such as "host".
 * @property {string} introduction
 * @property {Content} [fields]
 * @property {string} submit A verb, such as "Save".
 * @property {string} done The past participle of `submit`, such as "Saved".
 * @property {boolean} [danger]
 * @property {(written: Target[]) => () => void} [offerUndo] Called after each round of writes. Returns the action of Undo.
 * @property {() => Plan | undefined} plan Reads the fields. Returns undefined while they ask for no change. May throw a
 *   `refusal`.
 */

/**
 * @param {Target[]} targets
 * @param {BulkSpec} spec
 * @param {(settled: Job[]) => void} onSettled Gets the jobs that have a final result, after each round of writes.
 */
export function openBulkDialog(targets, spec, onSettled) {
  /** @type {Record<State, Parameters<typeof badge>>} Each state's badge. Rows are sorted in this order, problems first. */
  const states = {
    unknown: ["Outcome unknown", "warning"],
    refused: ["Refused", "bad"],
    unsent: ["Not sent", "warning"],
    ready: ["Ready", "info"],
    done: [spec.done, "good"],
    same: ["No change", "neutral"],
    unchecked: ["Not checked", "neutral"],
  };
  const { noun } = spec;
  const commands = h("div");
  /** @type {Job[]} */
  let jobs = [];
  /** @type {Plan | undefined} */
  let plan;
  let failure = "";
  /** @type {(() => void) | undefined} */
  let undo;

  /** @param {...State} wanted */
  const having = (...wanted) => jobs.filter((job) => wanted.includes(job.state));
  const order = /** @type {State[]} */ (Object.keys(states));

  function summary() {
    const present = order.filter((state) => having(state).length > 0);
    return `${present.map((state) => `${count(having(state).length)} ${states[state][0].toLowerCase()}`).join(", ")}.`;
  }

  /** @type {PreviewSpec["view"]} */
  function view(phase, { check, send, stop, leave }) {
    const isBusy = phase === "checking" || phase === "sending";
    const cells = (isBusy ? jobs : order.flatMap((state) => having(state))).map(({ target, state, detail }) => [
      [h("strong", {}, target.name), h("small", { class: "address" }, ip.short(target.cidr))],
      plan?.changes(target),
      plan && [badge(...states[state]), detail && h("small", {}, detail)],
    ]);
    const rows = table(`${inWords(noun)}s to change`, [inWords(noun), "Change", "Result"], cells);
    const tone = failure ? "bad" : having("refused", "unknown", "unsent").length > 0 ? "warning" : isBusy ? "neutral" : "good";
    const lead = { checking: "Checking:", checked: "Preview:", sending: "Working:", sent: "Result:" }[phase];
    const advice = phase === "sent" && having("unknown", "unsent").length > 0 && " It is safe to try again.";
    const status = (failure || plan) && h("p", { class: `callout ${tone}` }, failure || [`${lead} ${summary()}`, advice]);
    const due = having("ready", "unknown", "unsent").length;
    const isRetry = phase === "sent" || (plan && failure);
    const label = isRetry ? "Try again" : `${spec.submit} ${plural(phase === "checked" && plan ? due : jobs.length, noun)}`;
    const style = spec.danger ? "primary danger" : "primary";
    const onclick = () => plan && (failure ? check() : send());
    const submit = h("button", { type: "submit", class: style, disabled: isBusy || !(isRetry || due), onclick }, label);
    const undoButton = button("Undo…", () => {
      dialog.close();
      undo?.();
    });
    const first = phase === "sending" ? button("Stop", stop) : leave;
    const actions = phase === "sent" ? [first, undo && undoButton, due > 0 && submit] : [first, submit];
    return { rows, footnote: commands, status, actions };
  }

  /**
   * Works on a few jobs at a time, until all have had their turn, or `work` or `isLatest` returns false.
   * @param {Job[]} queue
   * @param {Parameters<PreviewSpec["check"]>} round
   * @param {(job: Job) => Promise<boolean>} work
   */
  async function each(queue, [isLatest, onProgress], work) {
    const worker = async () => {
      for (let job = queue.shift(); job && isLatest(); job = queue.shift()) {
        if (!(await work(job))) queue.length = 0;
        onProgress();
      }
    };
    await Promise.all(Array.from({ length: plan?.isSequential ? 1 : PARALLEL_REQUESTS }, worker));
    return isLatest();
  }

  function reset() {
    jobs = targets.map((target) => ({ target, state: "unchecked" }));
    [plan, failure] = [undefined, ""];
    try {
      plan = spec.plan();
    } catch (error) {
      failure = problemOf(error).detail;
    }
    patch(commands);
    return Boolean(plan);
  }

  /** @type {(plan: Plan, round: Parameters<PreviewSpec["check"]>) => Promise<void>} */
  async function dryRun(plan, round) {
    let outage = "";
    const isLatest = await each([...jobs], round, async (job) => {
      try {
        let isSame = false;
        const remark = await plan.run({ ...job }, async (request) => {
          const response = await open({ ...request, query: { ...request.query, dryRun: true } });
          isSame ||= response.status === plan.unchangedStatus;
          return decode(response);
        });
        job.detail = remark || undefined;
        job.state = isSame || plan.changes(job.target).length === 0 ? "same" : "ready";
      } catch (error) {
        const problem = problemOf(error);
        if (isTemporary(problem)) outage = `${problem.detail} Nothing was changed.`;
        else Object.assign(job, { state: "refused", detail: problem.detail });
      }
      return !outage;
    });
    if (!isLatest) return;
    failure = outage;
    const lines = having("ready").flatMap((job) => plan.commands(job.target));
    const script = h("div", { class: "command" }, h("code", {}, lines.join("\n")));
    const caveat = h(
      "small",
      {},
      `These commands do not check whether somebody has edited these ${noun}s since you selected them.`,
    );
    patch(
      commands,
      lines.length > 0 && h("details", {}, h("summary", {}, "With ipamctl"), script, targets[0]?.revision && caveat),
    );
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

  const dialog = openPreview(spec.title, spec.introduction, {
    kind: "bulk",
    inputs: spec.fields,
    view,
    reset,
    check: async (...round) => plan && dryRun(plan, round),
    async send(...round) {
      patch(commands);
      await each(having("ready", "unknown", "unsent"), round, (job) => write(/** @type {Plan} */ (plan), job));
      for (const job of having("ready")) job.state = "unsent";
      const written = having("done", "unknown").map(({ target }) => target);
      if (written.length > 0) undo = spec.offerUndo?.(written);
      if (written.length > 0) plan?.onWritten?.();
      dialog.querySelector(".table")?.scrollTo(0, 0);
      onSettled(having("done", "same", "refused"));
      return `Stopped: ${summary()}`;
    },
  });
  // In a dangerous dialog, keep the focus off the submit button, so that a stray Enter cannot confirm a release.
  if (spec.danger) dialog.querySelector("button")?.focus();
  return dialog;
}
