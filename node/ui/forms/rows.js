// The dialog that shows a dry run of every row, writes exactly what it showed, and then shows each row's result.
// `openRowsDialog` uses it to create objects, and bulk.js to change claims.

/** @import {Content} from "../lib/dom.js" */
/** @import {Problem} from "../types.js" */

import { h, patch } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import { sequence, sleep, throttle } from "../lib/tasks.js";
import { decode, isTemporary, open, problemOf, tenantPath } from "../state/api.js";
import { changed } from "../state/live.js";
import { badge, button, table, toast } from "../widgets/parts.js";

/** @typedef {"checking" | "checked" | "sending" | "sent"} Phase */
/** @typedef {{check: () => void, send: () => void, stop: () => void, draw: () => void, leave: HTMLElement}} Controls */

/**
 * @typedef {object} PreviewSpec
 * @property {"add" | "bulk"} kind Its CSS class.
 * @property {Content} inputs An `input` event in them starts a new dry run.
 * @property {() => boolean} [reset] Discards the last dry run. Returns whether the inputs need a new one.
 * @property {(isLatest: () => boolean, onProgress: () => void) => Promise<void>} check
 * @property {(isLatest: () => boolean, onProgress: () => void) => Promise<string>} send Returns the toast for a closed dialog.
 * @property {(phase: Phase, controls: Controls) => Record<"rows" | "footnote" | "status" | "actions", Content>} view
 */

/**
 * @typedef {object} Row
 * @property {number} number
 * @property {keyof typeof STATES} state
 * @property {string} [detail] The reason for the state.
 * @property {string[]} notes How the input was read, if that is not obvious.
 * @property {Record<string, any>} body The request that creates the object.
 */

/**
 * @typedef {object} RowsSpec
 * @property {string} noun What a row creates.
 * @property {HTMLElement} inputs An `input` event in it starts a new dry run.
 * @property {(isLatest: () => boolean) => Promise<Row[]>} check May throw a `refusal`.
 * @property {(rows: Row[]) => Promise<void>} apply Creates the rows, and sets the state of each.
 * @property {Record<string, (row: Row) => Content>} columns A column that is empty in every row is left out.
 * @property {(pending: Row[]) => Content} footnote
 */

/** @typedef {{status: number, body?: any, problem?: Problem, abridged?: boolean}} BatchResult */

const CHECK_DELAY_MS = 250;
const DRAW_PAUSE_MS = 100;
const STATES = /** @type {const} */ ({
  new: ["To add", "info"],
  added: ["Added", "good"],
  unchanged: ["Unchanged", "neutral"],
  different: ["Different", "warning"],
  skipped: ["Skipped", "neutral"],
  refused: ["Refused", "bad"],
  /** The row may mean any address, so no row is added. */
  unclear: ["Unclear", "bad"],
  unknown: ["Unknown", "warning"],
});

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
    // A change of claims cannot be edited once it is sent, because their revisions are then out of date.
    inputs.disabled = phase === "sending" || (phase === "sent" && spec.kind === "bulk");
    results.ariaBusy = String(phase === "checking" || phase === "sending");
    patch(results, view.rows);
    patch(footnote, view.footnote);
    patch(status, view.status);
    patch(actions, view.actions);
    if ((hadFocus || phase === "sent") && !dialog.contains(document.activeElement)) actions.querySelector("button")?.focus();
  }

  /** Discards the dry run on screen at once, so that it cannot be applied to newer input. */
  async function check(delayMs = 0) {
    const isLatest = begin();
    phase = spec.reset?.() === false ? "checked" : "checking";
    // Redrawing every claim at each key press would slow down typing.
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
    // The browser's Back button closes the dialog.
    if (!dialog.open) toast(summary);
  }

  inputs.addEventListener("input", () => check(CHECK_DELAY_MS));
  dialog.addEventListener("cancel", (event) => phase === "sending" && event.preventDefault());
  dialog.addEventListener("close", () => {
    begin();
    dialog.remove();
  });
  // Claims are selected beforehand, but rows to add have yet to be entered.
  if (spec.kind === "bulk") check();
  else draw();
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/**
 * @param {string} title
 * @param {Content} introduction
 * @param {RowsSpec} spec
 */
export function openRowsDialog(title, introduction, spec) {
  /** @type {Row[]} */
  let rows = [];
  let [failure, onlyProblems] = ["", false];
  const pending = () => rows.filter(({ state }) => state === "new" || state === "unknown");

  function summary() {
    const counts = Object.entries(STATES).flatMap(([name, [label]]) => {
      const { length } = rows.filter(({ state }) => state === name);
      return length > 0 ? `${count(length)} ${label.toLowerCase()}` : [];
    });
    return `${plural(new Set(rows.map(({ number }) => number)).size, "row")}: ${counts.join(", ")}.`;
  }

  /** @type {PreviewSpec["view"]} */
  function view(phase, { check, send, draw, leave }) {
    const isBusy = phase === "checking" || phase === "sending";
    const isInDoubt = rows.some(({ state }) => state === "unknown");
    const problems = rows.filter(({ state }) => !["new", "added", "unchanged", "skipped"].includes(state));
    const notable = problems.length > 0 ? problems : rows.filter(({ state }) => state === "skipped");
    const canFilter = notable.length > 0 && notable.length < rows.length;
    const toggle = () => {
      onlyProblems = !onlyProblems;
      draw();
    };
    const filter = h(
      "button",
      { type: "button", onclick: toggle },
      onlyProblems ? "All rows" : `Only ${notable === problems ? "problems" : "skipped"}`,
    );
    const advice = isInDoubt ? "Unknown rows may or may not have been added. It is safe to try again." : "";
    const label = isInDoubt ? "Try again" : `Add ${pending().length > 0 ? plural(pending().length, spec.noun) : `${spec.noun}s`}`;
    const unclear = rows.find(({ state }) => state === "unclear");
    const isOff = isBusy || pending().length === 0 || Boolean(unclear);
    const status = [
      !isBusy && failure && h("p", { class: "callout bad" }, failure),
      !isBusy &&
        unclear &&
        h("p", { class: "callout bad" }, `Row ${unclear.number}: ${unclear.detail} Correct it, or use ipamctl import.`),
      isBusy && (phase === "sending" ? "Adding…" : "Checking…"),
      !isBusy &&
        rows.length > 0 && [
          h("strong", {}, summary()),
          h("small", {}, phase === "sent" ? advice : unclear ? "Nothing is added while a row is unclear." : "This is a dry run."),
        ],
    ];
    const actions = [
      (phase !== "sent" || !isOff) && h("button", { type: "button", class: "primary", disabled: isOff, onclick: send }, label),
      phase !== "sending" && leave,
      !isBusy && !isInDoubt && (failure || (phase === "sent" && problems.length > 0)) && button("Check again", check),
      canFilter && filter,
    ];
    const shown = canFilter && onlyProblems ? notable : rows;
    return { rows: rows.length > 0 && rowsTable(spec, shown), footnote: spec.footnote(pending()), status, actions };
  }

  return openPreview(title, introduction, {
    kind: "add",
    inputs: spec.inputs,
    view,
    async check(isLatest) {
      const found = await spec.check(isLatest).catch(problemOf);
      if (!isLatest()) return;
      [rows, failure] = Array.isArray(found) ? [found.sort((one, other) => one.number - other.number), ""] : [[], explain(found)];
    },
    send: () => spec.apply(pending()).then(summary),
  });
}

/**
 * Creates claims in order, each independently of the others.
 * @param {string} tenant
 * @param {object[]} claims
 * @param {{dryRun?: true}} query
 * @returns {Promise<BatchResult[]>}
 */
export async function claimBatch(tenant, claims, query) {
  if (claims.length === 0) return [];
  const body = { atomic: false, operations: claims.map((createClaim) => ({ createClaim })) };
  return (await decode(await open({ method: "POST", path: tenantPath(tenant, "batch"), query, body }))).results;
}

/**
 * @param {Row} row
 * @param {Row["state"]} state
 * @param {string} [detail]
 */
export function settle(row, state, detail) {
  Object.assign(row, { state, detail });
}

/**
 * The result of a row that asks for nothing. It shows the row's cells.
 * @param {{number: number, cells: {text: string}[]}} row
 * @param {Row["state"]} state
 * @param {string} detail
 * @returns {Row}
 */
export function leftOut({ number, cells }, state, detail) {
  return { number, state, detail, notes: [cells.map(({ text }) => text).join(", ")], body: {} };
}

/**
 * Refuses each row that repeats the name of an earlier row, and notes repeated MAC addresses.
 * @param {Row[]} rows
 */
export function markRepeats(rows) {
  /** @type {Map<string, Row>} */
  const seen = new Map();
  for (const row of rows.filter(({ state }) => state === "new")) {
    for (const [what, value] of Object.entries({ name: row.body.name, "MAC address": row.body.labels?.mac })) {
      const earlier = value && seen.get(`${what} ${value}`)?.number;
      if (!earlier) seen.set(`${what} ${value}`, row);
      else if (what === "name") settle(row, "refused", `Row ${earlier} has the same name.`);
      else if (earlier !== row.number) row.notes.push(`Row ${earlier} has the same MAC address.`);
    }
  }
}

/**
 * Records that the node refuses a row. A value that it cannot store, such as a long note, must be corrected first.
 * @param {Row} row
 * @param {Problem} problem
 */
export function settleRefusal(row, problem) {
  settle(row, problem.fields?.length ? "unclear" : "refused", explain(problem));
}

/**
 * Records that the request to create a row failed as a whole. That says nothing about an earlier attempt.
 * @param {Row} row
 * @param {Problem} problem
 */
export function settleFailure(row, problem) {
  const isInDoubt = isTemporary(problem) || problem.status === 500 || row.state === "unknown";
  settle(row, isInDoubt ? "unknown" : "refused", explain(problem));
}

/** @param {Problem} problem */
export function explain({ code, detail, fields = [] }) {
  if (code === "too_large") return "The rows are too large for one request. Add them in parts.";
  const invalid = fields.map(
    ({ field, problem, allowed }) => `${field.split("createClaim.").at(-1)}: ${problem}. Allowed: ${allowed}.`,
  );
  return invalid.join(" ") || detail;
}

/**
 * @param {RowsSpec} spec
 * @param {Row[]} rows
 */
function rowsTable({ columns }, rows) {
  const used = Object.entries(columns).filter(([, cell]) => rows.some(cell));
  const cells = rows.map((row) => [
    [h("span", { class: "muted" }, row.number), badge(STATES[row.state][0], STATES[row.state][1])],
    ...used.map(([, cell]) => cell(row)),
    [row.detail && h("div", {}, row.detail), row.notes.length > 0 && h("small", {}, row.notes.join(" "))],
  ]);
  return table("Rows", ["Row", ...used.map(([heading]) => heading), "Remarks"], cells);
}
