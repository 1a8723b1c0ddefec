// The controls that take a pasted table or a file, and say how to read it.

/** @import {SheetRow} from "../lib/csv.js" */
/** @import {Column, TableRow} from "./paste-columns.js" */
/** @import {Row} from "./rows.js" */

import { decodeText, guessSeparator, readRows, SEPARATORS } from "../lib/csv.js";
import { h, patch } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { button } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { refusal } from "./form.js";
import { findMention, placesIn, readSpans } from "./paste-addresses.js";
import { ADDRESS_COLUMNS, guessColumns, guessHeader, hasValue, isHeader, isSubject, needsFlag } from "./paste-columns.js";
import { nameFrom, plain } from "./paste-words.js";

/**
 * @typedef {object} SheetSpec
 * @property {string} label
 * @property {string} placeholder
 * @property {"cidr" | "network"} subject The meaning of the column that the rows are about.
 * @property {Record<string, string>} meanings Those that the user can choose besides the common ones, with their titles.
 * @property {number} rowsMax
 * @property {string} space
 * @property {HTMLElement} option A further control.
 * @property {(text: string) => SheetRow[] | undefined} [readTyped] The headings and rows of a text that is no table.
 */

const COLUMNS_MAX = 100;
const BYTES_MAX = 1 << 20;
const LINES_MAX = 20_000;
const WORKBOOK = /\.(xl[st][xmb]?|f?ods|numbers)$/i;
/** Headings of lease files and other systems' exports, which have rules of their own. */
const FOREIGN_HEADING = /lease|^(expire|clientid|addressstate|validlifetime|cidrs|header.+)$/;
const COMMON_MEANINGS = {
  name: "Name",
  description: "Note",
  owner: "Owner",
  state: "Status",
  mask: "Mask",
  gateway: "Gateway",
  "label:vlan": "VLAN",
  space: "Space",
  label: "A label",
  ignore: "Ignore",
};

/**
 * The user's choices last while the text keeps its columns.
 * @param {SheetSpec} spec
 */
export function createSheet(spec) {
  const { label, placeholder, rowsMax, space } = spec;
  const limits = `${count(rowsMax)} rows, ${COLUMNS_MAX} columns and 1 MiB`;
  const tooLarge = `The console takes at most ${limits} at a time. Add the rows in parts, or use ipamctl import.`;
  const text = h("textarea", { "aria-label": label, placeholder, wrap: "off", spellcheck: "false", autofocus: true });
  const source = createSource(text, tooLarge);
  const separator = h(
    "select",
    {},
    Object.entries(SEPARATORS).map(([value, label]) => h("option", { value }, label)),
  );
  const [hasHeader, headerLabel] = [h("input", { type: "checkbox" }), h("span")];
  const options = h(
    "div",
    { class: "actions", hidden: true },
    h("label", {}, "Separator", separator),
    h("label", {}, hasHeader, headerLabel),
  );
  const [controls, ignored] = [h("div", { class: "columns" }), h("div")];
  const assignments = h("div", {}, controls, ignored);
  const element = h("div", {}, text, h("div", { class: "actions" }, source.picker, options, spec.option), assignments);
  /** @type {Column[]} */
  let columns = [];
  /** @type {Map<string, string>} */
  const guesses = new Map();
  /** @type {(name: string, ...guess: unknown[]) => boolean} */
  const isNewGuess = (name, ...guess) => guesses.get(name) !== guesses.set(name, JSON.stringify(guess)).get(name);

  function split() {
    const guessed = guessSeparator(text.value);
    if (isNewGuess("separator", guessed)) separator.value = guessed;
    const all = readRows(text.value, separator.value, 2 * rowsMax);
    if (all.some(({ cells }) => cells.findLastIndex(Boolean) >= COLUMNS_MAX)) throw refusal("", tooLarge);
    const likely = guessHeader(all);
    if (isNewGuess("header", likely?.cells, all.length > 0)) hasHeader.checked = Boolean(likely);
    headerLabel.textContent = `Row ${(likely ?? all[0])?.number} has the headings`;
    const header = hasHeader.checked ? (likely ?? all[0]) : undefined;
    // Runs of tabs only align the columns if every row has a cell for each heading.
    const filled = new Set(all.map(({ cells }) => cells.filter(Boolean).length).filter((length) => length > 1));
    if (header && separator.value === "\t" && filled.size === 1)
      for (const row of all) if (filled.has(row.cells.filter(Boolean).length)) row.cells = row.cells.filter(Boolean);
    return { all, header };
  }

  /** The rows of the table, and the results of the other rows. */
  function read() {
    const typed = spec.readTyped?.(text.value);
    const { all, header } = typed ? { all: typed, header: typed[0] } : split();
    options.hidden = assignments.hidden = Boolean(typed) || all.length === 0;
    const placeAround = placesIn(space);
    const others = all.flatMap((row) => (row !== header && outsideTable(row, header, placeAround)) || []);
    const below = all.filter((row) => row !== header && !others.some(({ number }) => number === row.number));
    const found = guessColumns(below, header?.cells, spec.subject);
    if (
      isNewGuess(
        "columns",
        found.map(({ index, title, meaning, standard }) => [index, title, meaning, standard]),
      )
    ) {
      columns = found;
      controls.replaceChildren(...columns.map((column) => columnControl(column, { ...spec.meanings, ...COMMON_MEANINGS })));
    }
    for (const [index, column] of columns.entries()) Object.assign(column, found[index], { meaning: column.meaning });
    const unused = columns
      .filter(({ meaning, values }) => ["", "ignore"].includes(meaning) && values.length > 0)
      .map(({ title }) => title);
    patch(ignored, unused.length > 0 && h("p", { class: "callout warning" }, `Not imported: ${unused.join(", ")}.`));
    if (source.problem) throw refusal("", source.problem);
    if (all.length - Number(Boolean(header)) > rowsMax) throw refusal("", tooLarge);
    if (header && all.length === 1) throw refusal("", "There are no rows below the headings.");
    if (!header && separator.value === " " && columns.some(({ meaning }) => ["", "description"].includes(meaning)))
      throw refusal(
        "",
        "Spaces do not show which words belong together. Use tabs or commas, or ipamctl import for a hosts file.",
      );
    checkColumns(columns);
    /** @type {TableRow[]} */
    const rows = below.map(({ number, cells }) => ({
      number,
      cells: columns
        .map((column) => ({ column, text: cells[column.index] ?? "" }))
        .filter(({ column, text }) => hasValue(text) || (text === "#N/A" && ADDRESS_COLUMNS.includes(column.meaning))),
    }));
    return { rows, columns, others, isTyped: Boolean(typed) };
  }

  /** @param {string} tenant */
  function command(tenant) {
    const flagged = assignments.hidden ? [] : columns.filter(needsFlag);
    const column = flagged.map(({ heading, index, meaning }) => `${heading || `column ${index + 1}`}=${meaning}`);
    return h(
      "div",
      { class: "command" },
      "To import a file with these columns, or a whole workbook, run this, and then again without --dry-run.",
      // Without them, `ipamctl import` may take the table for a hosts file, or close up its empty cells.
      !assignments.hidden &&
        !hasHeader.checked &&
        columns.length > 1 &&
        ' Give the file the headings "column 1", "column 2" and so on.',
      h(
        "code",
        {},
        ipamctl(tenant, ["import", source.fileName], { space: space !== "default" && space, column, "dry-run": true }),
      ),
    );
  }

  return { element, read, command, acceptDrops: source.acceptDrops };
}

/**
 * The result of a row that is not one of the table's own.
 * @param {SheetRow} row
 * @param {SheetRow | undefined} header
 * @param {ReturnType<typeof placesIn>} placeAround
 * @returns {Row | undefined}
 */
function outsideTable({ number, cells }, header, placeAround) {
  /** @type {(state: Row["state"], detail: string) => Row} */
  const result = (state, detail) => ({ number, state, detail, notes: [cells.filter(Boolean).join(", ")], body: {} });
  // A stray quote, as in "19 inch, takes in the rows up to the next one.
  const parts = cells.flatMap((text) => text.split("\n").slice(1)).flatMap((line) => line.split(/[,;|\t]/));
  const enclosed = parts.find((part) => readSpans(part.trim()).length > 0);
  if (enclosed && !cells.some((cell) => cell.includes("\n") && readSpans(cell).length > 0))
    return result("unclear", `A quoted cell contains the row of ${enclosed.trim()}. Check the quotes.`);
  if (header && number < header.number) {
    const hasAddress = cells.some((cell) => findMention(cell, placeAround, []));
    return result(
      hasAddress ? "unclear" : "skipped",
      `The row ${hasAddress ? "has an address, but " : ""}is above the headings.`,
    );
  }
  if (String(cells) === String(header?.cells)) return result("skipped", "The row repeats the headings.");
  if (isHeader(cells)) return result("unclear", "The row begins another table. Paste one table at a time.");
  if (header && cells.findLastIndex(Boolean) >= header.cells.length)
    return result("unclear", "The row has more cells than headings. Put text that contains the separator in quotes.");
}

/** @param {Column[]} columns */
function checkColumns(columns) {
  const [left, right] = [columns.findIndex(isSubject), columns.findLastIndex(isSubject)];
  const hasGap = Number(columns[right]?.index) - Number(columns[left]?.index) > right - left;
  const names = columns.filter(({ meaning, heading }) => meaning === "name" && !/dns|fqdn/i.test(heading));
  if (hasGap || (names.length > 1 && columns.filter(({ meaning }) => meaning === "cidr").length > 1))
    throw refusal("", "These seem to be tables side by side. Paste one at a time, or use ipamctl import.");
  for (const { title, heading, meaning, index } of columns) {
    if (meaning === "label:") throw refusal("", `Enter a label key for ${title}.`);
    if (FOREIGN_HEADING.test(plain(heading)))
      throw refusal("", `The column ${title} marks a list of leases or an export, which needs ipamctl import.`);
    if (meaning && columns.some((other) => other.index < index && plain(other.title) === plain(title)))
      throw refusal("", `Two columns are called ${title}. Paste one table at a time, or use ipamctl import.`);
  }
}

/**
 * @param {Column} column The control changes its meaning.
 * @param {Record<string, string>} meanings
 */
function columnControl(column, meanings) {
  const { title, heading, values, meaning } = column;
  const isLabel = meaning.startsWith("label:") && !(meaning in meanings);
  const choices = isLabel || meaning in meanings ? meanings : { [meaning]: "Unknown", ...meanings };
  const field = h(
    "select",
    { "aria-label": `Import ${title} as` },
    Object.entries(choices).map(([value, label]) => h("option", { value }, label)),
  );
  const value = isLabel ? meaning.slice(6) : nameFrom(heading).toLowerCase();
  const key = h("input", { "aria-label": `Label key for ${title}`, placeholder: "key", value, hidden: !isLabel });
  const element = h("div", {}, h("strong", {}, title), h("small", {}, values[0] ?? "empty"), field, key);
  field.value = isLabel ? "label" : meaning;
  element.addEventListener("input", () => {
    key.hidden = field.value !== "label";
    column.meaning = key.hidden ? field.value : `label:${key.value.trim()}`;
  });
  return element;
}

/**
 * Fills a textarea from the clipboard, or from a file that is chosen or dropped.
 * @param {HTMLTextAreaElement} text
 * @param {string} tooLarge
 */
function createSource(text, tooLarge) {
  const picker = h("input", { type: "file", hidden: true });
  const source = { picker: [button("Choose a file…", () => picker.click()), picker], fileName: "FILE", problem: "", acceptDrops };

  /**
   * @param {string} content
   * @param {string} [problem]
   */
  function replaceText(content, problem = "") {
    // A textarea takes seconds to lay out a very long text.
    const isLarge = content.length > BYTES_MAX || readRows(content, "\t", LINES_MAX).length === LINES_MAX;
    text.value = isLarge ? "" : content;
    text.dispatchEvent(new Event("input", { bubbles: true }));
    source.problem = isLarge ? tooLarge : problem;
  }

  /** @param {File[]} files */
  async function load([file, ...more]) {
    if (!file || text.matches(":disabled")) return;
    const bytes = await file
      .slice(0, BYTES_MAX)
      .arrayBuffer()
      .catch(() => undefined);
    const content = bytes ? decodeText(new Uint8Array(bytes)) : "";
    picker.value = "";
    source.fileName = file.name.replace(/^-/, "./-");
    if (more.length > 0) replaceText("", "Drop one file at a time.");
    else if (WORKBOOK.test(file.name) || content.includes("\0"))
      replaceText("", `${file.name} is not a text file. Copy its cells and paste them here, or use ipamctl import.`);
    else if (file.size > BYTES_MAX) replaceText("", tooLarge);
    else replaceText(content, content.trim() ? "" : `${file.name} is empty or cannot be read.`);
  }

  /** @param {HTMLElement} dialog */
  function acceptDrops(dialog) {
    dialog.addEventListener("dragover", (event) => event.dataTransfer?.types.includes("Files") && event.preventDefault());
    dialog.addEventListener("drop", (event) => {
      if (!event.dataTransfer?.files.length) return;
      event.preventDefault();
      load([...event.dataTransfer.files]);
    });
  }

  picker.addEventListener("change", () => load([...(picker.files ?? [])]));
  text.addEventListener("input", () => (source.problem = ""));
  text.addEventListener("paste", (event) => {
    const pasted = event.clipboardData?.getData("text/plain") ?? "";
    if (pasted.length <= BYTES_MAX && text.selectionEnd - text.selectionStart < text.value.length) return;
    event.preventDefault();
    if (pasted) replaceText(pasted);
    else load([...(event.clipboardData?.files ?? [])]);
  });
  return source;
}
