// The controls that take files or pasted cells.

/** @import {Grid} from "../sheet/types.js" */

import { SEPARATORS } from "../lib/csv.js";
import { h } from "../lib/dom.js";
import { sequence } from "../lib/tasks.js";
import { readFile, readText } from "../sheet/files.js";
import { FILE_BYTES_MAX, SHEETS_MAX } from "../sheet/limits.js";
import { UnreadableFile } from "../sheet/zip.js";
import { button } from "../widgets/parts.js";
import { select } from "./import-sheet.js";

/**
 * The longest pasted text that goes into the textarea. Longer text is read like a file, because a textarea takes seconds to lay
 * it out.
 */
const TEXT_LENGTH_MAX = 100_000;
const HINT = "or drop it here: .xlsx or CSV";
const PLACEHOLDER = "Or paste cells, or type lines:\nberlin 10.1.0.0/16\noffice 10.1.0.0/24 10\nvoice /24 next";

/** @param {(grids: Grid[], fileNames: string[], problem: string) => void} onRead */
export function createSource(onRead) {
  const text = h("textarea", {
    "aria-label": "Pasted cells",
    placeholder: PLACEHOLDER,
    wrap: "off",
    spellcheck: "false",
    autofocus: true,
  });
  const picker = h("input", { type: "file", multiple: true, hidden: true });
  const chosen = h("span", { class: "muted" }, HINT);
  const separator = select([["", "Automatic"], ...Object.entries(SEPARATORS)]);
  const separatorLabel = h("label", { hidden: true }, "Separator", separator);
  const remove = button("Remove", () => load([]), "quiet");
  const actions = h(
    "div",
    { class: "actions" },
    button("Choose a file…", () => picker.click()),
    chosen,
    remove,
    separatorLabel,
  );
  const element = h("div", { class: "import-source" }, actions, text, picker);
  const begin = sequence();
  /** @type {File[]} */
  let files = [];

  /** @param {File[]} next The files to read. If there are none, the text in the textarea is read. */
  async function load(next) {
    const isLatest = begin();
    files = next;
    const names = files.map(({ name }) => name);
    [text.hidden, remove.hidden] = [files.length > 0, files.length === 0];
    if (files.length > 0) {
      chosen.textContent = "Reading…";
      onRead([], names, "");
    }
    const pasted = text.value.trim() ? [readText("", text.value, separator.value)] : [];
    const read = files.length > 0 ? await readFiles(files, separator.value) : pasted;
    if (!isLatest()) return;
    const [grids, problem] = typeof read === "string" ? [[], read] : [read, ""];
    chosen.textContent = names.join(", ") || HINT;
    separatorLabel.hidden = !grids.some((grid) => grid.separator);
    onRead(grids, names, problem);
  }

  /** @param {HTMLElement} dialog */
  function acceptDrops(dialog) {
    dialog.addEventListener("dragover", (event) => event.dataTransfer?.types.includes("Files") && event.preventDefault());
    dialog.addEventListener("drop", (event) => {
      if (!event.dataTransfer?.files.length) return;
      event.preventDefault();
      if (!text.matches(":disabled")) load([...event.dataTransfer.files]);
    });
  }

  remove.hidden = true;
  picker.addEventListener("change", () => {
    load([...(picker.files ?? [])]);
    // Reset the picker, so that choosing the same file again, after correcting it, fires `change`.
    picker.value = "";
  });
  for (const control of [text, separator]) control.addEventListener("input", () => load(files));
  text.addEventListener("paste", (event) => {
    const pasted = event.clipboardData?.getData("text/plain") ?? "";
    if (pasted && pasted.length <= TEXT_LENGTH_MAX) return;
    event.preventDefault();
    const whole = [text.value.slice(0, text.selectionStart), pasted, text.value.slice(text.selectionEnd)];
    load(pasted ? [new File(whole, "pasted.tsv")] : [...(event.clipboardData?.files ?? [])]);
  });
  return { element, acceptDrops };
}

/**
 * The grids of all files, or the reason why one cannot be read.
 * @type {(files: File[], separator: string) => Promise<Grid[] | string>}
 */
async function readFiles(files, separator) {
  if (files.length > 1 && files.reduce((sum, { size }) => sum + size, 0) > FILE_BYTES_MAX)
    return `The files are larger than ${FILE_BYTES_MAX >> 20} MiB together.`;
  const grids = [];
  for (const file of files) {
    try {
      grids.push(...(await readFile(file, separator)));
    } catch (error) {
      return `${file.name} ${error instanceof UnreadableFile ? error.message : `cannot be read (${error})`}.`;
    }
    if (grids.length > SHEETS_MAX) return `The files have more than ${SHEETS_MAX} sheets.`;
  }
  return grids;
}
