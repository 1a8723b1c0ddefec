// CSV downloads.

/**
 * One CSV record (RFC 4180). A cell that a spreadsheet could evaluate as a formula gets a leading apostrophe.
 * @param {(string | number | undefined)[]} cells
 */
export function record(cells) {
  const quoted = cells.map((cell) => {
    const text = String(cell ?? "").replace(/^(?=\s*[=+\-@＝＋－＠]|[\t\r\n])/, "'");
    return `"${text.replaceAll('"', '""')}"`;
  });
  return `${quoted.join(",")}\r\n`;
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
