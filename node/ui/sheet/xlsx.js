// Reads the cells of an .xlsx workbook (ECMA-376) as text. tests/console/test_workbooks.py compares the result with
// that of calamine, the library that `ipamctl import` uses. A formula gives the result that was saved with it.

/** @import {Grid} from "./types.js" */

import { decodeText } from "../lib/csv.js";
import { COLUMNS_MAX, SHEETS_MAX, UNPACKED_BYTES_MAX } from "./limits.js";
import { openZip, UnreadableFile } from "./zip.js";

/** @typedef {ReturnType<typeof openZip>} Zip */
/** @typedef {{strings: string[], dateStyles: boolean[], is1904: boolean}} Shared What the cells of all sheets refer to. */

const DAY_MS = 86_400_000;
/** Matches the IDs of Excel's built-in date and time formats, except 46, which is a duration. */
const DATE_FORMAT_ID = /^(1[4-9]|2[0-27-9]|3[0-6]|4[57]|5[0-8])$/;
const AS_IS = { createHTML: (/** @type {string} */ text) => text };
/**
 * The Trusted Types policy, which `DOMParser` needs even for XML. It passes text through unchanged: only strings leave this
 * module, never DOM nodes.
 */
let policy = AS_IS;

/**
 * Returns a grid for each worksheet, including hidden sheets. Throws `UnreadableFile`.
 * @param {ArrayBuffer} buffer
 * @returns {Promise<Grid[]>}
 */
export async function readWorkbook(buffer) {
  try {
    return await readSheets(openZip(buffer, UNPACKED_BYTES_MAX));
  } catch (cause) {
    throw cause instanceof UnreadableFile ? cause : new UnreadableFile("is damaged, or is not an .xlsx workbook", { cause });
  }
}

/** @param {Zip} zip */
async function readSheets(zip) {
  const path = (await readLinks(zip, "")).find(({ type }) => type === "officeDocument")?.path ?? "xl/workbook.xml";
  const [book, links] = [await readXml(zip, path), await readLinks(zip, path)];
  /** @param {string} wanted */
  const optional = (wanted) => {
    const part = links.find(({ type }) => type === wanted)?.path ?? `xl/${wanted}.xml`;
    return zip.names.includes(part.toLowerCase()) ? readXml(zip, part) : undefined;
  };
  const sheets = below(book, "sheets", "sheet");
  if (sheets.length === 0) throw new Error("there is no sheet");
  if (sheets.length > SHEETS_MAX) throw new UnreadableFile(`has more than ${SHEETS_MAX} sheets`);
  const shared = {
    strings: below(await optional("sharedStrings"), "si").map(richText),
    dateStyles: findDateStyles(await optional("styles")),
    is1904: isTrue(below(book, "workbookPr")[0]?.getAttribute("date1904")),
  };
  const grids = [];
  for (const sheet of sheets) {
    const id = [...sheet.attributes].find(({ localName }) => localName === "id")?.value;
    const link = links.find((it) => it.id === id);
    if (!link) throw new Error(`the sheet ${id} is missing`);
    // Skip chart and dialog sheets, which have no cells.
    if (link.type !== "worksheet") continue;
    grids.push({
      name: sheet.getAttribute("name") ?? "",
      isHidden: /hidden/i.test(sheet.getAttribute("state") ?? ""),
      hasComments: (await readLinks(zip, link.path)).some(({ type }) => type === "comments"),
      ...readCells(await readXml(zip, link.path), shared),
    });
  }
  return grids;
}

/**
 * @param {Element} sheet
 * @param {Shared} shared
 */
function readCells(sheet, shared) {
  /** @type {Map<number, Grid["rows"][number]>} */
  const rows = new Map();
  let [number, characters, uncomputed, hasResults, isWide] = [0, 0, "", false, false];
  /** @param {string} text A cell's text. The total is limited, because any number of cells can refer to one long string. */
  function count(text) {
    characters += text.length;
    if (characters > UNPACKED_BYTES_MAX) throw new UnreadableFile(`has more than ${UNPACKED_BYTES_MAX >> 20} MiB of text`);
  }
  for (const line of below(sheet, "sheetData", "row")) {
    // A row or cell without a reference follows the one before it.
    number = Number(line.getAttribute("r") ?? number + 1);
    let column = -1;
    for (const cell of below(line, "c")) {
      const reference = cell.getAttribute("r");
      [column, number] = reference ? position(reference) : [column + 1, number];
      const text = readValue(cell, shared);
      const [formula] = below(cell, "f");
      // Detect a formula without a result. A library that cannot compute formulas saves no result, or saves 0 even for
      // a text formula.
      const isMissing = text === "0" ? /&|CONCAT/.test(formula?.textContent ?? "") : !text && cell.getAttribute("t") !== "str";
      if (formula && isMissing) uncomputed ||= reference ?? `row ${number}`;
      else if (formula && text !== "0") hasResults = true;
      count(text);
      if (!text.trim()) continue;
      isWide ||= column >= COLUMNS_MAX;
      if (column >= COLUMNS_MAX) continue;
      const row = rows.get(number) ?? { number, cells: [] };
      rows.set(number, row);
      while (row.cells.length < column) row.cells.push("");
      row.cells[column] = text.trim();
    }
  }
  const sorted = [...rows.values()].sort((one, other) => one.number - other.number);
  const indexes = new Map(sorted.map((row, index) => [row.number, index]));
  // Copy the text of a merged cell into each row that it spans.
  for (const merge of below(sheet, "mergeCells", "mergeCell")) {
    const [from = "", to = from] = (merge.getAttribute("ref") ?? "").split(":");
    const [[column, top], [, bottom]] = [position(from), position(to)];
    const text = rows.get(top)?.cells[column];
    if (!text) continue;
    for (let index = Number(indexes.get(top)) + 1; Number(sorted[index]?.number) <= bottom; index++) {
      const cells = sorted[index]?.cells ?? [];
      while (cells.length < column) cells.push("");
      cells[column] = text;
      count(text);
    }
  }
  return {
    rows: sorted,
    uncomputed: hasResults ? "" : uncomputed,
    isWide,
  };
}

/**
 * @param {Element} cell
 * @param {Shared} shared
 */
function readValue(cell, { strings, dateStyles, is1904 }) {
  const [inline] = below(cell, "is");
  const [type, value] = [cell.getAttribute("t"), below(cell, "v")[0]?.textContent?.trim()];
  if (inline) return richText(inline);
  if (!value) return "";
  if (type === "s") {
    const text = strings[Number(value)];
    if (text === undefined) throw new Error(`the string ${value} is missing`);
    return text;
  }
  if (type === "b") return String(isTrue(value));
  if ((type && type !== "n") || Number.isNaN(Number(value))) return unescapeText(value);
  const number = Number(value);
  // Excel counts 29 February 1900, which did not exist, so dates before it need an epoch that is one day later.
  const epoch = is1904 ? Date.UTC(1904, 0, 1) : Date.UTC(1899, 11, number < 60 ? 31 : 30);
  const date = dateStyles[Number(cell.getAttribute("s") ?? -1)] && new Date(epoch + Math.round(number * DAY_MS)).toJSON();
  return date ? date.replace(/T.*/, "") : String(number);
}

/**
 * For each cell style, whether it shows a number as a date or time.
 * @param {Element | undefined} styles
 */
function findDateStyles(styles) {
  const custom = new Map(
    below(styles, "numFmts", "numFmt").map((format) => {
      // Read at most 255 characters, which is Excel's limit for a format code.
      const code = (format.getAttribute("formatCode") ?? "").slice(0, 255);
      const [tokens = ""] = code.replace(/"[^"]*"|[\\_*].|general|e[+-]/gi, "").split(";");
      const isDate = !/\[(h+|m+|s+)\]/i.test(tokens) && /[dmhysbeg]|aaa|a\/p/i.test(tokens.replace(/\[.*?\]/g, ""));
      return [format.getAttribute("numFmtId"), isDate];
    }),
  );
  const ids = below(styles, "cellXfs", "xf").map((style) => style.getAttribute("numFmtId") ?? "");
  return ids.map((id) => custom.get(id) ?? DATE_FORMAT_ID.test(id));
}

/**
 * The text of a string's runs, without its phonetic guide.
 * @param {Element} item
 */
function richText(item) {
  return [...below(item, "t"), ...below(item, "r", "t")].map((run) => unescapeText(run.textContent ?? "")).join("");
}

/** @param {string} text Text with escapes such as `_x000D_`, each for a character that XML cannot hold. */
function unescapeText(text) {
  return text.replace(/_x([\dA-Fa-f]{4})_/g, (_, code) => String.fromCharCode(Number.parseInt(code, 16)));
}

/** @param {string | null | undefined} value */
function isTrue(value) {
  return /^(1|true)$/i.test(value ?? "");
}

/**
 * @param {string} reference Such as `D3`.
 * @returns {[column: number, row: number]} Columns count from 0, and rows from 1.
 */
function position(reference) {
  const [, letters, row] = /^\$?([A-Z]{1,3})\$?(\d+)$/.exec(reference.toUpperCase()) ?? [];
  if (!letters) throw new Error(`${reference} is not a cell`);
  return [[...letters].reduce((sum, letter) => sum * 26 + letter.charCodeAt(0) - 64, 0) - 1, Number(row)];
}

/**
 * The parts of the archive that a part refers to.
 * @param {Zip} zip
 * @param {string} path Empty for the archive itself.
 */
async function readLinks(zip, path) {
  const list = path.replace(/[^/]*$/, "_rels/$&.rels");
  const links = zip.names.includes(list.toLowerCase()) ? below(await readXml(zip, list), "Relationship") : [];
  return links
    .filter((link) => link.getAttribute("TargetMode") !== "External")
    .map((link) => ({
      id: link.getAttribute("Id"),
      type: link.getAttribute("Type")?.split("/").at(-1),
      path: decodeURI(new URL(link.getAttribute("Target") ?? "", `file:///${path}`).pathname.slice(1)),
    }));
}

/**
 * @param {Zip} zip
 * @param {string} path
 */
async function readXml(zip, path) {
  const text = decodeText(await zip.read(path)).trimStart();
  // Refuse a DTD: its entities could expand past the size limit, and the .xlsx format forbids it.
  if (text.includes("<!DOCTYPE")) throw new Error(`${path} has a DTD`);
  if (policy === AS_IS) policy = Reflect.get(globalThis, "trustedTypes")?.createPolicy("workbook-xml", AS_IS) ?? AS_IS;
  const xml = new DOMParser().parseFromString(policy.createHTML(text), "application/xml");
  if (xml.querySelector("parsererror")) throw new Error(`${path} is not XML`);
  return xml.documentElement;
}

/**
 * Returns the children of `parent` named `name`, or their children named `innerName`. Only local names are compared, because
 * programs write different namespaces and prefixes.
 * @param {Element | undefined} parent
 * @param {string} name
 * @param {string} [innerName]
 * @returns {Element[]}
 */
function below(parent, name, innerName) {
  const found = [];
  for (let child = parent?.firstElementChild; child; child = child.nextElementSibling)
    if (child.localName === name) found.push(child);
  return innerName ? found.flatMap((child) => below(child, innerName)) : found;
}
