// "Import a sheet": the user gives a file or cells, confirms the columns, and then gets the preview. sheet/ has the rules.

/** @import {Row, Sheet} from "../sheet/types.js" */
/** @import {Pool} from "../types.js" */
/** @import {PreviewSpec} from "./rows.js" */

import { h } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import { proposeSheets } from "../sheet/columns.js";
import { findProblem } from "../sheet/layout.js";
import { FILE_BYTES_MAX, ROWS_MAX, TooLarge } from "../sheet/limits.js";
import { isPending, rowName } from "../sheet/outcome.js";
import { planImport } from "../sheet/plan.js";
import { problemOf } from "../state/api.js";
import { currentRoute } from "../state/route.js";
import { button } from "../widgets/parts.js";
import { createChoices } from "./import-choices.js";
import { importCommand } from "./import-command.js";
import { countStates, describeAction, omissions, previewTables } from "./import-preview.js";
import { addRows, checkRows, readTenant } from "./import-requests.js";
import { sheetSection } from "./import-sheet.js";
import { createSource } from "./import-source.js";
import { explain, openPreview } from "./rows.js";

const ROWS_PER_PAGE = 300;
const INTRODUCTION = `Sites, subnets and hosts, on one sheet or several. Up to ${count(ROWS_MAX)} rows and ${FILE_BYTES_MAX >> 20} MiB.`;

/** @param {Pool} [pool] The pool to import into. Rows that name no VRF, block or address get them from this pool. */
export function openImportForm(pool) {
  const { tenant } = currentRoute();
  /** @type {{sheets: Sheet[], rows: Row[], fileNames: string[]}} */
  let { sheets, rows, fileNames } = { sheets: [], rows: [], fileNames: [] };
  let [isPreview, unreadable, failure, guesses] = [false, "", "", ""];
  let [onlyProblems, shownMax] = [false, ROWS_PER_PAGE];
  const [sections, choices] = [h("div", { class: "sheets" }), createChoices()];
  const included = () => sheets.filter(({ isIncluded }) => isIncluded);
  const command = () => importCommand(tenant, fileNames, sheets, pool);
  const source = createSource((grids, names, problem) => {
    const proposed = proposeSheets(grids, pool?.status.space ?? "");
    const key = JSON.stringify(proposed.map((sheet) => ({ ...sheet, grid: sheet.grid.name })));
    // Keep the user's choices for each sheet as long as an edit of the text does not change the proposed columns.
    sheets = proposed.map((sheet, index) => (key === guesses ? { ...sheet, ...sheets[index], grid: sheet.grid } : sheet));
    if (key !== guesses) choices.reset(sheets, pool);
    [guesses, fileNames, unreadable] = [key, names, problem];
    sections.replaceChildren(...sheets.map(sheetSection));
    showStep("columns");
  });
  const columnsStep = h("div", {}, source.element, sections);

  /** @param {"columns" | "preview"} step */
  function showStep(step) {
    isPreview = columnsStep.hidden = step === "preview";
    [rows, failure, onlyProblems, shownMax] = [[], "", false, ROWS_PER_PAGE];
    choices.show({});
    columnsStep.dispatchEvent(new Event("input", { bubbles: true }));
  }

  /** @type {PreviewSpec["view"]} */
  function columnsView(_phase, { leave }) {
    const problems = included().flatMap((sheet) => {
      const problem = findProblem(sheet, included());
      return problem ? { ...problem, text: `${sheets.length > 1 ? `${sheet.grid.name}: ` : ""}${problem.text}` } : [];
    });
    const remedy = problems[0]?.needsCommand ? " Change the sheet, leave it out, or use ipamctl import." : "";
    const problem = unreadable || (problems[0] && problems[0].text + remedy);
    const isOff = Boolean(problem) || included().length === 0;
    return {
      rows: !isOff && omissions(sheets),
      footnote: (unreadable || problems.length > 0) && command(),
      status: problem
        ? h("p", { class: "callout bad" }, problem)
        : !isOff && (included().every((it) => it.isExport) ? "Preview shows what differs." : "Check what each column means."),
      actions: [primary("Preview", isOff, () => showStep("preview")), leave],
    };
  }

  /** @type {PreviewSpec["view"]} */
  function previewView(phase, { check, send, draw, leave }) {
    const isBusy = phase === "checking" || phase === "sending";
    const pending = rows.filter(isPending);
    const isInDoubt = rows.some(({ state }) => state === "unknown");
    const unclear = phase === "checked" && !choices.read().skipsUnclear && rows.find(({ state }) => state === "unclear");
    const leftOut = rows.filter(({ state }) => !["new", "added", "outdated", "updated", "unchanged"].includes(state));
    const problems = leftOut.filter(({ state }) => state !== "skipped");
    const changes = rows.filter(({ state }) => state !== "unchanged");
    const [notable, filter] = problems.length > 0 ? [problems, "problems"] : [leftOut, "skipped"];
    const canFilter = notable.length > 0 && notable.length < changes.length;
    // An edited export has a few changes among thousands of rows, so the changes come first.
    const ordered = rows.length > ROWS_PER_PAGE ? [...changes, ...rows.filter(({ state }) => state === "unchanged")] : rows;
    const shown = canFilter && onlyProblems ? notable : ordered;
    const back = button("Back", () => showStep("columns"));
    const showMore = () => {
      shownMax += ROWS_PER_PAGE;
      draw();
    };
    const toggle = () => {
      onlyProblems = !onlyProblems;
      draw();
    };
    const problem = failure || (unclear && `${rowName(unclear.origin)}: ${unclear.detail}`);
    const canUpdate = rows.some(({ state, update }) => state === "different" && update);
    const dryRun = `This is a dry run.${canUpdate ? ' To apply the differences, choose "Update the rows that differ".' : ""}`;
    const before = unclear ? "Correct the unclear rows, leave them out, or use ipamctl import." : dryRun;
    const after = isInDoubt && "Unknown rows may or may not have been written. It is safe to try again.";
    const totals = !failure && [h("strong", {}, countStates(rows)), h("small", {}, phase === "sent" ? after : before)];
    const progress = phase === "sending" ? `Importing… ${count(pending.length)} left` : "Checking…";
    const isOff = isBusy || pending.length === 0 || Boolean(unclear);
    const isIncomplete =
      rows.some(({ state }) => state === "refused") || (!isBusy && rows.every(({ state }) => state === "skipped"));
    if (phase === "sent") choices.show({});
    return {
      rows: [
        // Put the `ipamctl` command first, because nobody would find it below a long table.
        (problem || isIncomplete) && !sheets[0]?.grid.isTyped && command(),
        omissions(sheets, choices.read().addsColumns),
        previewTables(shown.slice(0, shownMax)),
        shown.length > shownMax && button(`Show more of ${plural(shown.length, "row")}`, showMore),
      ],
      footnote: undefined,
      status: isBusy ? progress : [problem && h("p", { class: "callout bad" }, problem), totals],
      actions: [
        (phase !== "sent" || !isOff) && primary(isInDoubt ? "Try again" : describeAction(pending), isOff, send),
        phase !== "sending" && (phase === "sent" ? [leave, back] : [back, leave]),
        !isBusy && !isInDoubt && (failure || (phase === "sent" && problems.length > 0)) && button("Check again", check),
        canFilter && button(onlyProblems ? "All rows" : `Only ${filter}`, toggle),
      ],
    };
  }

  const dialog = openPreview(pool ? `Import a sheet into ${pool.name}` : "Import a sheet", INTRODUCTION, {
    kind: "add",
    inputs: [columnsStep, choices.element],
    reset: () => isPreview,
    view: (phase, controls) => (isPreview ? previewView : columnsView)(phase, controls),
    async check(isLatest) {
      try {
        const chosen = choices.read();
        const plan = await planImport(included(), { ...(await readTenant(tenant)), ...chosen, pool });
        await checkRows(tenant, plan.rows, chosen.updates, isLatest);
        if (!isLatest()) return;
        [rows, failure] = [plan.rows, ""];
        const updates = rows.some(({ update, mayMove }) => update || mayMove);
        choices.show({ ...plan.asks, updates, skipsUnclear: rows.some(({ state }) => state === "unclear") }, included());
      } catch (error) {
        if (isLatest()) [rows, failure] = [[], error instanceof TooLarge ? error.message : explain(problemOf(error))];
      }
    },
    send: (_isLatest, onProgress) => addRows(tenant, rows, onProgress).then(() => countStates(rows)),
  });
  source.acceptDrops(dialog);
}

/** @type {(label: string, disabled: boolean, onclick: () => void) => HTMLElement} */
function primary(label, disabled, onclick) {
  return h("button", { type: "button", class: "primary", disabled, onclick }, label);
}
