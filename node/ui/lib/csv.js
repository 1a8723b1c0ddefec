// Writes CSV downloads, and reads the tables that spreadsheets save or copy.

/**
 * @typedef {{number: number, cells: string[]}} SheetRow A row of a table. `number` starts at 1 and counts empty rows, as in a
 *   spreadsheet.
 */

export const SEPARATORS = { "\t": "Tab", ";": "Semicolon", ",": "Comma", "|": "Vertical bar", " ": "Spaces" };
const SEPARATOR_LINE = /^"?sep=(.)"?[\t;,]*\n/i;
const FORMULA = /^(\s*[=+\-@＝＋－＠]|[\t\r\n'])/;
const MONTHS = "january february march april may june july august september october november december".split(" ");

/**
 * One CSV record (RFC 4180). A cell that a spreadsheet could evaluate as a formula gets a leading apostrophe.
 * @param {(string | number | undefined)[]} cells
 * @param {boolean[]} [isText] True for each cell that also gets an apostrophe if a spreadsheet could take it for a number or a
 *   date.
 */
export function record(cells, isText = []) {
  const quoted = cells.map((cell, index) => {
    const text = String(cell ?? "");
    const guard = FORMULA.test(text) || (isText[index] && mayBeConverted(text)) ? "'" : "";
    return `"${guard}${text.replaceAll('"', '""')}"`;
  });
  return `${quoted.join(",")}\r\n`;
}

/**
 * Whether a spreadsheet may save a text in another spelling, as it does with `007`, `1-9` and `true`. The rule is that of
 * ctl/import/src/text/formula_escape.rs.
 * @param {string} cell
 */
function mayBeConverted(cell) {
  if (/^\d*$/.test(cell)) return cell.length > 11 || /^0./.test(cell);
  const text = cell.trim().toLowerCase();
  if (text === "true" || text === "false") return true;
  const numbers = text.match(/\d+/g)?.length ?? 0;
  if (numbers === 0 || numbers > (text.includes(":") ? 7 : 3) || text.includes("::")) return false;
  return (text.match(/[^\d .,/:+%()$€£¥-]+/g) ?? []).every(
    (word) => (word.length > 2 && MONTHS.some((it) => it.startsWith(word))) || (/^\d/.test(text) && /^(e|am|pm|t|z)$/.test(word)),
  );
}

/**
 * Saves records as a file. The byte order mark makes Excel read it as UTF-8.
 * @param {string} name
 * @param {BlobPart[]} parts
 */
export function download(name, parts) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob(["\ufeff", ...parts], { type: "text/csv" }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/**
 * The text of a file in UTF-8, UTF-16 or Windows-1252.
 * @param {Uint8Array} bytes
 */
export function decodeText(bytes) {
  // Without a byte order mark, UTF-16 is recognized by the zero byte in each ASCII character.
  const zero = bytes.indexOf(0);
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return new TextDecoder("utf-16le").decode(bytes);
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return new TextDecoder("utf-16be").decode(bytes);
  if (zero >= 0 && bytes[zero + 2] === 0) return new TextDecoder(zero % 2 ? "utf-16le" : "utf-16be").decode(bytes);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return new TextDecoder("windows-1252").decode(bytes);
  }
}

/**
 * Returns the separator that a `sep=` line names, or else the separator that splits the most rows.
 * @param {string} text
 */
export function guessSeparator(text) {
  const named = SEPARATOR_LINE.exec(text)?.[1];
  if (named && Object.hasOwn(SEPARATORS, named)) return named;
  // Names contain spaces too, so a space is a candidate only if the text has an IP address, and its rows count half.
  const candidates = Object.keys(SEPARATORS).filter((separator) => separator !== " " || /(\.\d+){3}|::/.test(text));
  const counts = candidates.map((separator) => {
    const split = readRows(text, separator, 50).filter(({ cells }) => cells.length > 1).length;
    return separator === " " ? split / 2 : split;
  });
  return candidates[counts.indexOf(Math.max(...counts))] ?? "\t";
}

/**
 * The first `limit` rows that are not empty. Cells are trimmed, and lose the apostrophe that `record` adds.
 * @param {string} text With line feeds only, as a textarea has it.
 * @param {string} separator A key of `SEPARATORS`.
 * @param {number} limit
 */
export function readRows(text, separator, limit) {
  const end = separator === " " ? "[ \\t]+" : `[${separator}]`;
  // A quote that does not enclose the whole cell is text: spreadsheets copy `"big" rack` as it is.
  const cell = new RegExp(`(?: *"([^"]*(?:""[^"]*)*)" *?|([^\\n]*?))(${end}|\\n|$)`, "y");
  cell.lastIndex = SEPARATOR_LINE.exec(text)?.[0].length ?? 0;
  /** @type {SheetRow[]} */
  const rows = [];
  for (let number = 1; cell.lastIndex < text.length && rows.length < limit; number++) {
    const cells = [];
    for (let isLast = false; !isLast; ) {
      const [, quoted, plain = "", after] = cell.exec(text) ?? [];
      const value = (quoted?.replaceAll('""', '"') ?? plain).replace(/[\u200b\u200e\u200f\ufeff]/g, "");
      const isGuarded = value.startsWith("'") && (FORMULA.test(value.slice(1)) || mayBeConverted(value.slice(1)));
      cells.push(value.slice(Number(isGuarded)).trim());
      isLast = !after || after === "\n";
    }
    // Skip empty rows, and a line of dashes such as the one under a Markdown table's headings.
    if (!cells.every((text) => /^([:+]*---[-:+]*)?$/.test(text))) rows.push({ number, cells });
  }
  return rows;
}
