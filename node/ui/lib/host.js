// The DNS name and the MAC address of a claim, which are labels. The validation rules are the same as in
// api/src/host_labels.rs.

/** @import {Labels} from "../types.js" */

/**
 * @typedef {{value?: string, problem?: string}} Parsed A parser's result: `value` in the stored notation, or `problem`, the rule
 *   that the text breaks.
 */

/**
 * Splits a claim's labels into its DNS name, its MAC address and all other labels.
 * @param {Labels} [labels]
 */
export function splitLabels({ "dns-name": dnsName, mac, ...others } = {}) {
  return { dnsName, mac, others };
}

/**
 * Parses a fully qualified host name. The value is in lower case, without a trailing dot.
 * @param {string} text
 * @returns {Parsed}
 */
export function parseDnsName(text) {
  const name = text.replace(/\.$/, "");
  if (/[^A-Za-z0-9.-]/.test(name)) return { problem: "use only ASCII letters, digits, hyphens and dots" };
  if (!name.includes(".")) return { problem: "add the domain, as in web.example.org" };
  if (name.length > 253) return { problem: "use at most 253 characters" };
  if (!name.split(".").every((part) => /^(?!-).{1,63}$/.test(part) && !part.endsWith("-"))) {
    return { problem: "each part between dots needs 1 to 63 characters, and no hyphen at either end" };
  }
  return /\.\d+$/.test(name) ? { problem: "the last part cannot be a number" } : { value: name.toLowerCase() };
}

/**
 * Parses a MAC address in any usual notation. The value has the form aa:bb:cc:dd:ee:ff.
 * @param {string} text
 * @returns {Parsed}
 */
export function parseMac(text) {
  const separator = text.match(/[:. -]/)?.[0] ?? ":";
  const groups = text.split(separator);
  const width = 12 / groups.length;
  const widthMin = separator === ":" && groups.length === 6 ? 1 : width;
  /** @param {string} group */
  const isGroup = (group) => group.length >= widthMin && group.length <= width && !/[^0-9A-Fa-f]/.test(group);
  if (![1, 2, 3, 6].includes(groups.length) || !groups.every(isGroup)) {
    return { problem: "use twelve hexadecimal digits, as in 02:00:5e:10:00:01" };
  }
  const digits = groups.map((group) => group.toLowerCase().padStart(width, "0")).join("");
  if (/^(0+|f+)$/.test(digits)) return { problem: "no host has all zeros or all ones" };
  return { value: digits.replace(/..(?!$)/g, "$&:") };
}

/**
 * The valid MAC addresses in a stored label, which may be in any notation and may list several.
 * @param {string} [label]
 */
export function macsInLabel(label = "") {
  return [label, ...label.split(/[,; \n]/)].flatMap((word) => parseMac(word).value ?? []);
}
