// "Import a sheet": the user gives a file or cells, confirms the columns, and then gets the preview. sheet/ has the rules.

/** @import {Row, Sheet} from "../sheet/types.js" */
/** @import {Pool} from "../types.js" */
/** @import {PreviewSpec} from "./rows.js" */

import { h } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import { findProblem, proposeSheets } from "../sheet/columns.js";
import { FILE_BYTES_MAX, ROWS_MAX } from "../sheet/limits.js";
import { isPending, rowName } from "../sheet/outcome.js";
import { planImport, TooLarge } from "../sheet/plan.js";
import { list, problemOf, tenantPath } from "../state/api.js";
import { POOLS_MAX } from "../state/pools.js";
import { currentRoute } from "../state/route.js";
import { hasRole } from "../state/session.js";
import { hasVlanField } from "../state/vlans.js";
import { button } from "../widgets/parts.js";
import { credentialFlags, ipamctl } from "./command.js";
import { refusal } from "./form.js";
import { countKinds, countStates, omissions, previewTables } from "./import-preview.js";
import { addRows, checkRows, findFree } from "./import-requests.js";
import { select, sheetSection } from "./import-sheet.js";
import { createSource } from "./import-source.js";
import { explain, openPreview } from "./rows.js";

const ROWS_PER_PAGE = 300;
const INTRODUCTION = `Sites, subnets and hosts, on one sheet or several. Up to ${count(ROWS_MAX)} rows and ${FILE_BYTES_MAX >> 20} MiB.`;

/** @param {Pool} [pool] It supplies the VRF, and free blocks and addresses, for rows that name none. */
export function openImportForm(pool) {
  const { tenant } = currentRoute();
  /** @type {{sheets: Sheet[], rows: Row[], fileNames: string[]}} */
  let { sheets, rows, fileNames } = { sheets: [], rows: [], fileNames: [] };
  let [isPreview, unreadable, failure, guesses] = [false, "", "", ""];
  let [onlyProblems, shownMax] = [false, ROWS_PER_PAGE];
  const [sections, questions] = [h("div", { class: "sheets" }), createQuestions()];
  const included = () => sheets.filter(({ isIncluded }) => isIncluded);
  const source = createSource((grids, names, problem) => {
    const proposed = proposeSheets(grids, pool?.status.space ?? "");
    const key = JSON.stringify(proposed.map((sheet) => ({ ...sheet, grid: sheet.grid.name })));
    // The user's choices last while an edited text keeps its columns.
    sheets = proposed.map((sheet, index) => (key === guesses ? { ...sheet, ...sheets[index], grid: sheet.grid } : sheet));
    [guesses, fileNames, unreadable] = [key, names, problem];
    sections.replaceChildren(...sheets.map(sheetSection));
    showStep("columns");
  });
  const columnsStep = h("div", {}, source.element, sections);

  /** @param {"columns" | "preview"} step */
  function showStep(step) {
    isPreview = columnsStep.hidden = step === "preview";
    [rows, failure, onlyProblems, shownMax] = [[], "", false, ROWS_PER_PAGE];
    questions.show({});
    columnsStep.dispatchEvent(new Event("input", { bubbles: true }));
  }

  /** @type {PreviewSpec["view"]} */
  function columnsView(_phase, { leave }) {
    const problems = included().flatMap((sheet) => {
      const problem = findProblem(sheet);
      return problem ? { ...problem, text: `${sheets.length > 1 ? `${sheet.grid.name}: ` : ""}${problem.text}` } : [];
    });
    const remedy = problems[0]?.needsCommand ? " Change the sheet, leave it out, or use ipamctl import." : "";
    const problem = unreadable || (problems[0] && problems[0].text + remedy);
    const isOff = Boolean(problem) || included().length === 0;
    return {
      rows: !isOff && omissions(sheets),
      footnote: (unreadable || problems.length > 0) && importCommand(tenant, fileNames, pool),
      status: problem ? h("p", { class: "callout bad" }, problem) : !isOff && "Check what each column means.",
      actions: [primary("Preview", isOff, () => showStep("preview")), leave],
    };
  }

  /** @type {PreviewSpec["view"]} */
  function previewView(phase, { check, send, draw, leave }) {
    const isBusy = phase === "checking" || phase === "sending";
    const pending = rows.filter(isPending);
    const isInDoubt = rows.some(({ state }) => state === "unknown");
    const unclear = phase === "checked" && !questions.read().skipsUnclear && rows.find(({ state }) => state === "unclear");
    const leftOut = rows.filter(({ state }) => !["new", "added", "unchanged"].includes(state));
    const problems = leftOut.filter(({ state }) => state !== "skipped");
    const notable = problems.length > 0 ? problems : leftOut;
    const canFilter = notable.length > 0 && notable.length < rows.length;
    const shown = canFilter && onlyProblems ? notable : rows;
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
    const before = unclear ? "Correct the unclear rows, leave them out, or use ipamctl import." : "This is a dry run.";
    const after = isInDoubt && "Unknown rows may or may not have been added. It is safe to try again.";
    const totals = !failure && [h("strong", {}, countStates(rows)), h("small", {}, phase === "sent" ? after : before)];
    const progress = phase === "sending" ? `Adding… ${count(pending.length)} left` : "Checking…";
    const isOff = isBusy || pending.length === 0 || Boolean(unclear);
    if (phase === "sent") questions.show({});
    return {
      rows: [
        omissions(sheets),
        previewTables(shown.slice(0, shownMax)),
        shown.length > shownMax && button(`Show more of ${plural(shown.length, "row")}`, showMore),
      ],
      footnote: problem && importCommand(tenant, fileNames, pool),
      status: isBusy ? progress : [problem && h("p", { class: "callout bad" }, problem), totals],
      actions: [
        (phase !== "sent" || !isOff) && primary(isInDoubt ? "Try again" : `Add ${countKinds(pending)}`.trim(), isOff, send),
        phase !== "sending" && (phase === "sent" ? [leave, back] : [back, leave]),
        !isBusy && !isInDoubt && (failure || (phase === "sent" && problems.length > 0)) && button("Check again", check),
        canFilter && button(onlyProblems ? "All rows" : `Only ${problems.length > 0 ? "problems" : "skipped"}`, toggle),
      ],
    };
  }

  const dialog = openPreview(pool ? `Import a sheet into ${pool.name}` : "Import a sheet", INTRODUCTION, {
    kind: "add",
    inputs: [columnsStep, questions.element],
    reset: () => isPreview,
    view: (phase, controls) => (isPreview ? previewView : columnsView)(phase, controls),
    async check(isLatest) {
      try {
        const plan = await planImport(included(), { ...(await readTenant(tenant)), ...questions.read(), pool });
        await checkRows(tenant, plan.rows, isLatest);
        if (!isLatest()) return;
        [rows, failure] = [plan.rows, ""];
        questions.show({ ...plan.asks, skipsUnclear: rows.some(({ state }) => state === "unclear") });
      } catch (error) {
        if (isLatest()) [rows, failure] = [[], error instanceof TooLarge ? error.message : explain(problemOf(error))];
      }
    },
    send: (_isLatest, onProgress) => addRows(tenant, rows, onProgress).then(() => countStates(rows)),
  });
  source.acceptDrops(dialog);
}

/**
 * Reads the pools again, because those on screen may lack the ones that were just added.
 * @param {string} tenant
 */
async function readTenant(tenant) {
  const { items, nextPageToken } = await list(tenantPath(tenant, "pools"), {}, POOLS_MAX);
  if (nextPageToken) throw refusal("", `The tenant has more than ${count(POOLS_MAX)} pools. Use ipamctl import.`);
  const isLimited = !hasRole("operator", tenant);
  return { pools: items, isLimited, hasVlanField: await hasVlanField(tenant), findFree: findFree.bind(undefined, tenant) };
}

/** The choices that the preview offers if a row needs them. */
function createQuestions() {
  const gateway = select([
    ["", "Proposed"],
    ["first", "First address"],
    ["last", "Last address"],
    ["none", "None"],
  ]);
  const lengths = [16, 20, 21, 22, 23, 24, 25, 26, 27, 28].map((it) => [String(it), `Add a /${it} (IPv6: /64)`]);
  const missing = select([["", "Add no subnet"], ...lengths]);
  const [next, skips] = [h("input", { type: "checkbox" }), h("input", { type: "checkbox" })];
  const labels = {
    missingLength: h("label", {}, "For hosts in no subnet", missing),
    gateway: h("label", {}, "Gateway, if a row has none", gateway),
    takesNextFree: h("label", {}, next, "Next free address for rows without one"),
    skipsUnclear: h("label", {}, skips, "Leave out the unclear rows"),
  };
  const element = h("p", { class: "actions", hidden: true }, Object.values(labels));
  return {
    element,
    read: () => ({
      gateway: gateway.value,
      missingLength: Number(missing.value),
      takesNextFree: next.checked,
      skipsUnclear: skips.checked,
    }),
    /** @param {Record<string, boolean>} asked */
    show(asked) {
      for (const [name, label] of Object.entries(labels)) label.hidden = !asked[name];
      element.hidden = !Object.values(asked).some(Boolean);
      // The consent is for the rows on screen.
      if (!asked.skipsUnclear) skips.checked = false;
    },
  };
}

/** @type {(label: string, disabled: boolean, onclick: () => void) => HTMLElement} */
function primary(label, disabled, onclick) {
  return h("button", { type: "button", class: "primary", disabled, onclick }, label);
}

/** @type {(tenant: string, fileNames: string[], pool?: Pool) => HTMLElement} */
function importCommand(tenant, fileNames, pool) {
  const files = fileNames.length > 0 ? fileNames.map((name) => name.replace(/^-/, "./-")) : ["FILE"];
  const space = pool?.status.space !== "default" && pool?.status.space;
  return h(
    "div",
    { class: "command" },
    "ipamctl reads larger files, more formats and more layouts. Run this, and then again without --dry-run.",
    h("code", {}, ipamctl(tenant, ["import", ...files], { space, "dry-run": true, ...credentialFlags() })),
  );
}
