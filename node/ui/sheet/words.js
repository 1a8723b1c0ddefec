// The words that a sheet may use, and valid names for what people write. `ipamctl import` compiles in the same words.json.

import words from "./words.json" with { type: "json" };

/**
 * Maps each known heading to its meaning. `words.proposals` adds the headings that ipamctl recognizes by their words and cells,
 * or that only the console uses.
 */
const MEANINGS = new Map(
  [words.headings, words.proposals]
    .flatMap((lists) => Object.entries(lists))
    .flatMap(([meaning, headings]) => headings.split(" ").map((heading) => [heading, meaning])),
);

/**
 * What a heading means; empty if it is not known.
 * @param {string} heading
 * @returns {string}
 */
export function meaningOf(heading) {
  const label = [plain(heading), plain(heading).replace(/(id|number|nummer|nr|no)$/, "")].find((it) => isAmong(words.labels, it));
  const whole = MEANINGS.get(plain(heading)) ?? (label ? `label:${label}` : "");
  if (whole || !/[/(&]/.test(heading)) return whole.replace(/^label:(site|vlan)$/, "$1");
  // The heading lists alternatives, as in "Device/Host", so look up each part.
  const parts = heading.split(/[/(&]/).map(meaningOf);
  if (!parts.every(isFreeText)) return "";
  return parts.find((part) => part === "name" || part === "label:dns-name") ? "name" : (parts[0] ?? "");
}

/**
 * Whether a column with this meaning has text that people write.
 * @param {string} meaning
 */
export function isFreeText(meaning) {
  return /^(name|owner|description|site|vlan|label:.*)$/.test(meaning);
}

/** @param {string} text */
export function saysFree(text) {
  return isAmong(words.free, text);
}

/**
 * Whether a text says that a DHCP server leases its addresses, and nothing else.
 * @param {string} text
 */
export function saysDhcp(text) {
  const telling = (text.match(/dhcp|\p{L}+/giu) ?? []).filter((word) => !isAmong(words.neutral, word));
  return telling.length > 0 && telling.every((word) => isAmong(words.dynamic, word));
}

/** @param {string} cell A cell's text. A dash or "n/a" counts as empty. */
export function hasValue(cell) {
  return !/^(n\/a|\[\])?$/i.test(cell.replace(/^[-–—#]+|(?<![-–—#])[-–—#]+$/g, ""));
}

/** @param {string} heading */
export function labelKey(heading) {
  if (heading.startsWith("label:")) return heading.slice("label:".length);
  return /^[a-z\d][\w./-]*$/.test(heading) ? heading : nameFrom(heading).toLowerCase() || plain(heading);
}

/**
 * A valid name for what people write: "Müller PC" becomes Muller-PC.
 * @param {string} text
 */
export function nameFrom(text) {
  return ascii(text)
    .replace(/[^\w.:~]+/g, "-")
    .replace(/^[^a-z\d]+|-$/gi, "");
}

/** @param {string} text */
export function ownerFrom(text) {
  if (/^[!-~]+$/.test(text) && text.split("/").every(Boolean)) return text;
  const segments = text.split("/").map((segment) =>
    ascii(segment)
      .replace(/^[^!-~]+/, "")
      .replace(/-?[^!-~]+/g, "-")
      .replace(/-+$/, ""),
  );
  return segments.filter(Boolean).join("/");
}

/** @param {string} text */
function ascii(text) {
  return text.normalize("NFKD").replace(/\p{M}/gu, "").replaceAll("ß", "ss").replace(/æ/gi, "ae").replace(/ø/gi, "o");
}

/** @param {string} text */
export function plain(text) {
  return text
    .normalize("NFKD")
    .replace(/[^\p{L}\p{N}]/gu, "")
    .toLowerCase();
}

/**
 * @param {string} list
 * @param {string} text
 */
function isAmong(list, text) {
  return list.split(" ").includes(plain(text));
}
