// The pools that the rows of a pasted table, or typed lines, ask for.

/** @import {SheetRow} from "../lib/csv.js" */
/** @import {Pool} from "../types.js" */
/** @import {TableRow} from "./paste-columns.js" */
/** @import {Row} from "./rows.js" */

import { guessSeparator, readRows } from "../lib/csv.js";
import * as ip from "../lib/ip.js";
import { pools } from "../state/pools.js";
import { networkOf, placesIn, readMask, readSpans } from "./paste-addresses.js";
import { findDoubt, isBlock, isHeader, isSize, readDetails, textsOf } from "./paste-columns.js";
import { FREE_WORDS, isAmong, nameFrom } from "./paste-words.js";
import { leftOut } from "./rows.js";

/** @typedef {TableRow & {block?: ip.Prefix, size?: number}} Subnet */

const LINE =
  /^(?<name>.*?)[ ,;]*?(?<block>(?<=^|[ ,;])[\da-f.:]+\/\d+|\/\d+)(?: *[ ,;] *(?:(?:vlan[ =]*)?(?<vlan>\d+)(?:[ ,;]+|$)|[,;] *)?(?<note>.*))?$/i;

/**
 * The lines of a text as a table with headings, if spaces separate the fields of any line. Spaces cannot leave a field empty,
 * so a number after the CIDR is the VLAN.
 * @param {string} text
 * @returns {SheetRow[] | undefined}
 */
export function readTypedLines(text) {
  const separator = guessSeparator(text);
  const rows = readRows(text, separator, 200);
  const isTyped = rows.some(
    ({ cells }) => cells.some((cell) => /\/\d/.test(cell)) && (separator === " " || !cells.some(isBlock)),
  );
  if (!isTyped || text.includes("\t") || rows.some(({ cells }) => isHeader(cells))) return;
  const lines = text.split("\n").map((line, index) => {
    const { name = "", block = line.trim(), vlan = "", note = "" } = LINE.exec(line.trim())?.groups ?? {};
    return { number: index + 1, cells: [name, block, vlan, note] };
  });
  return [{ number: 0, cells: ["Name", "Subnet", "VLAN", "Note"] }, ...lines.filter(({ cells }) => cells.some(Boolean))];
}

/**
 * @param {TableRow[]} rows
 * @param {Pool} parent
 * @param {string} defaultGateway For the rows without one.
 * @returns {Row[]}
 */
export function readSubnets(rows, parent, defaultGateway) {
  const { space, allocatedCIDRs } = parent.status;
  const placeAround = placesIn(space);
  // A state that every row has cannot mean that a subnet is unused.
  const isAllAvailable = rows.every(({ cells }) => /^available$/i.test(textsOf(cells, "state")[0] ?? ""));
  const read = rows.map((row) => {
    const subnet = readRow(row, isAllAvailable);
    if ("state" in subnet) return subnet;
    const { block, cells } = subnet;
    const own = block ? [ip.cidr(block), ip.address({ ...block, first: block.first + ip.size(block) - 1n })] : [];
    const doubt = findDoubt(cells, ["cidr", "network", "mask", "gateway"], space, placeAround, own);
    return doubt ? leftOut(row, "unclear", doubt) : subnet;
  });
  const subnets = read.flatMap((row) => ("state" in row ? [] : row));

  return read.map((row) => {
    if ("state" in row) return row;
    const { number, block, cells } = row;
    const place = block && placeAround(block);
    const { written, owner, description, labels, annotations } = readDetails(cells);
    let name = nameFrom(written);
    if (block) {
      const inner = subnets.find((other) => other !== row && other.block && ip.contains(block, other.block));
      const same = subnets.find((other) => other.block && ip.compare(block, other.block) === 0);
      if (same && same !== row) return leftOut(row, "skipped", `Row ${same.number} has the same subnet.`);
      if (place?.block.length === block.length)
        return {
          number,
          state: "unchanged",
          notes: ["The pool keeps its settings."],
          body: { name: place.pool.name, cidr: ip.cidr(block) },
        };
      if (!allocatedCIDRs.some((cidr) => ip.contains(ip.prefix(cidr), block)))
        return leftOut(row, "unclear", `${ip.cidr(block)} is outside ${parent.name}.`);
      if (inner?.block && inner.block.length > block.length)
        return leftOut(row, "unclear", `It contains row ${inner.number}. Add the wider subnet first.`);
      const isShared = subnets.some((other) => other !== row && nameFrom(textsOf(other.cells, "name")[0] ?? "") === name);
      const isTaken = pools.byName.get(name)?.status.space === space;
      if (!name || isShared || isTaken) name = `${name || "net"}-${ip.cidr(block).replace("/", "-")}`;
    } else if (!name) return leftOut(row, "unclear", "A size needs a name.");

    const [stated] = textsOf(cells, "gateway");
    const gateway = stated && block ? readGateway(stated, block) : defaultGateway || undefined;
    if (stated && !(block && gateway))
      return leftOut(row, "unclear", `The gateway "${stated}" is not a host address in the subnet.`);
    if (/^\d+$/.test(labels.vlan ?? "") && Number(labels.vlan) > 4094)
      return leftOut(row, "unclear", "A VLAN is a number from 1 to 4094.");
    if (owner) annotations.owner = owner;
    if (written && written !== name) annotations.writtenName = written;
    const above = place?.pool ?? parent;
    const inherited = above.status.parameters;
    // The claims of the subnet would otherwise be configured with the VLAN of its parent.
    const parameters =
      inherited?.vlan && labels.vlan && inherited.vlan !== labels.vlan ? { ...inherited, vlan: labels.vlan } : undefined;
    const notes = parameters ? [`The VLAN also replaces the parameter vlan of ${above.name}.`] : [];
    const size = block ? { cidr: ip.cidr(block) } : { prefixLength: row.size };
    const details = { description: description || undefined, labels, annotations, parameters };
    return { number, state: "new", notes, body: { name, parent: above.name, ...size, gateway, usableOnly: true, ...details } };
  });
}

/**
 * The block or size of a row, or else the reason why it gives no pool.
 * @param {TableRow} row
 * @param {boolean} isAllAvailable
 * @returns {Subnet | Row}
 */
function readRow(row, isAllAvailable) {
  const [[state = ""], [mask = ""]] = [textsOf(row.cells, "state"), textsOf(row.cells, "mask")];
  if (isAmong(FREE_WORDS, state) && !isAllAvailable) return leftOut(row, "skipped", `It says "${state}".`);
  const texts = [...textsOf(row.cells, "cidr"), ...textsOf(row.cells, "network")];
  const [text = isSize(mask) ? mask : "", second] = texts.filter((text) => /\d\.\d|:.*:|\/\d|^#|^[^\p{L}]+$/u.test(text));
  if (!text) return leftOut(row, "skipped", "It has no subnet.");
  if (second) return leftOut(row, "unclear", `The row has both ${text} and ${second}.`);
  if (isSize(text)) return { ...row, size: readMask(text) };
  const [span, more] = readSpans(text);
  const length = mask ? readMask(mask) : span?.length;
  const block = span && !more && (span.length ?? length) === length && networkOf({ ...span, length });
  return block ? { ...row, block } : leftOut(row, "unclear", `"${`${text} ${mask}`.trim()}" is not a network with its length.`);
}

/**
 * A gateway, which may be written as its last octet.
 * @param {string} text
 * @param {ip.Prefix} block
 */
function readGateway(text, block) {
  const octet = block.length >= 24 && /^\.?(\d+)$/.exec(text)?.[1];
  const [span, more] = readSpans(octet ? ip.address(block).replace(/\.\d+$/, `.${octet}`) : text);
  const offset =
    span && !more && span.first === span.last && span.first.bits === block.bits ? span.first.first - block.first : 0n;
  return span && offset > 0n && offset < ip.size(block) - 1n ? ip.address(span.first) : undefined;
}
