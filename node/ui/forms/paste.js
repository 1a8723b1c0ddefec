// The dialog that adds hosts from rows of a spreadsheet.

/** @import {Claim, Pool} from "../types.js" */
/** @import {HostRow} from "./paste-hosts.js" */
/** @import {BatchResult, Row} from "./rows.js" */

import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { get, problemOf, tenantPath } from "../state/api.js";
import { chips } from "../widgets/parts.js";
import { refusal } from "./form.js";
import { readHosts, rename } from "./paste-hosts.js";
import { createSheet } from "./paste-sheet.js";
import { nameFrom } from "./paste-words.js";
import { claimBatch, markRepeats, openRowsDialog, settle, settleFailure, settleRefusal } from "./rows.js";

/** The rows fit into one batch, so that the dry run sees them together. */
const ROWS_MAX = 1000;
const PARALLEL_READS = 3;
const MEANINGS = {
  cidr: "Address",
  first: "First address",
  last: "Last address",
  network: "Subnet",
  "label:dns-name": "DNS name",
  "label:mac": "MAC address",
};

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function pasteHosts(tenant, pool) {
  const takesNextFree = h("input", { type: "checkbox" });
  const sheet = createSheet({
    label: "Rows to add",
    placeholder: "IP address\tName\tMAC address\n…",
    subject: "cidr",
    meanings: MEANINGS,
    rowsMax: ROWS_MAX,
    space: pool.status.space,
    option: h("label", {}, takesNextFree, "Next free address for rows without one"),
  });
  const introduction = `Paste cells from a spreadsheet, or drop a CSV file: up to ${count(ROWS_MAX)} rows. Each host goes into the subnet of its address, and free rows are skipped.`;
  const dialog = openRowsDialog(`Paste hosts into ${pool.name}`, introduction, {
    noun: "host",
    inputs: sheet.element,
    columns: {
      Address: ({ body }) => body.cidr && h("span", { class: "address" }, ip.short(body.cidr)),
      Name: ({ body }) => body.name,
      Pool: ({ body }) => body.pool !== pool.name && body.pool,
      "DNS name": ({ body }) => body.labels?.["dns-name"],
      MAC: ({ body }) => body.labels?.mac && h("span", { class: "address" }, body.labels.mac),
      Owner: ({ body }) => body.owner,
      Note: ({ body }) => body.description,
      Labels: ({ body }) => chips(splitLabels(body.labels).others),
    },
    check: async (isLatest) => {
      const { rows, columns, others } = sheet.read();
      const hosts = readHosts(rows, columns, pool, takesNextFree.checked);
      if (hosts.length > ROWS_MAX)
        throw refusal("", `The rows need more than ${count(ROWS_MAX)} claims. Add them in parts, or use ipamctl import.`);
      markRepeats(hosts);
      await dryRun(tenant, hosts, isLatest);
      return [...others, ...hosts];
    },
    apply: async (rows) => {
      try {
        await record(tenant, rows, await claimBatch(tenant, bodies(rows), {}), "added");
      } catch (error) {
        const problem = problemOf(error);
        for (const row of rows) if (row.state === "new" || row.state === "unknown") settleFailure(row, problem);
      }
    },
    footnote: () => sheet.command(tenant),
  });
  sheet.acceptDrops(dialog);
}

/** @param {Row[]} rows */
function bodies(rows) {
  return rows.map(({ body }) => body);
}

/**
 * Finds out what would happen to each row, and gives rows without an address the one that they will ask for.
 * @param {string} tenant
 * @param {HostRow[]} rows
 * @param {() => boolean} isLatest
 */
async function dryRun(tenant, rows, isLatest) {
  /** @param {HostRow[]} some */
  const check = async (some) => record(tenant, some, await claimBatch(tenant, bodies(some), { dryRun: true }), "new", isLatest);
  const placed = rows.filter(({ state, body }) => state === "new" && body.cidr);
  const unplaced = rows.filter(({ state, body }) => state === "new" && !body.cidr);
  await check(placed);
  // A name that another address has gets the row's address appended.
  const clashes = placed.filter(({ isNameTaken, body, written = "" }) => isNameTaken && body.name === nameFrom(written));
  for (const row of clashes) {
    row.notes.push(row.detail ?? "");
    rename(row, `${row.body.name}-${ip.address(ip.prefix(row.body.cidr))}`);
  }
  await check(clashes);
  // `ipamctl import` would claim the rest of the range.
  for (const row of placed) if (row.isRange && row.state === "refused") row.state = "unclear";
  if (unplaced.length === 0 || !isLatest()) return;
  // The address of a refused row is probably in use, so the dry run keeps it from the others too.
  const taken = rows
    .filter(({ body }) => body.cidr)
    .map(({ number, state, body: { pool, cidr }, body }) =>
      state === "new" ? body : { name: `dry-run-${Date.now()}-${number}`, pool, cidr, purpose: "Reservation" },
    );
  const results = await claimBatch(tenant, [...taken, ...bodies(unplaced)], { dryRun: true });
  await record(tenant, unplaced, results.slice(taken.length), "new", isLatest);
}

/**
 * Sets the state of each row from its result.
 * @param {string} tenant
 * @param {Row[]} rows
 * @param {BatchResult[]} results
 * @param {"new" | "added"} created The state of a row whose claim did not exist.
 * @param {() => boolean} [isWanted]
 */
async function record(tenant, rows, results, created, isWanted = () => true) {
  /** @type {Row[]} */
  const unread = [];
  rows.forEach((row, index) => {
    const { status, body, problem, abridged } = results[index] ?? {};
    if (problem?.code === "claim_mismatch" || (status === 200 && abridged)) unread.push(row);
    else if (problem) settleRefusal(row, problem);
    else if (status === 200) compare(row, body);
    else {
      Object.assign(row.body, { cidr: body.status.allocatedCIDR, prefixLength: undefined });
      settle(row, created);
    }
  });
  while (unread.length > 0 && isWanted()) {
    const some = unread.splice(0, PARALLEL_READS);
    await Promise.all(some.map(async (row) => compare(row, await get(tenantPath(tenant, "claims", row.body.name)))));
  }
}

/**
 * Compares a row with the claim that has its name. The API does not compare notes and labels.
 * @param {HostRow} row
 * @param {Claim} claim
 */
function compare(row, { name, owner, description, labels = {}, status }) {
  const { body } = row;
  const { allocatedCIDR, pool } = status;
  if (body.cidr ? body.cidr !== allocatedCIDR : body.pool !== pool) {
    const place = typeof pool === "string" && pool !== body.pool ? ` in ${pool}` : "";
    row.isNameTaken = true;
    return settle(row, "refused", `A claim named ${name} already holds ${ip.short(allocatedCIDR)}${place}.`);
  }
  body.cidr = allocatedCIDR;
  const stored = new Map(Object.entries(labels));
  const fields = [
    ["owner", body.owner, owner],
    ["note", body.description, description],
    ...Object.entries(body.labels).map(([key, value]) => [key, value, stored.get(key)]),
  ];
  const differences = fields.flatMap(([what, wanted, is]) =>
    wanted && wanted !== is ? (is ? `${what} "${is}"` : `no ${what}`) : [],
  );
  if (differences.length > 0) settle(row, "different", `The existing claim is not changed. It has ${differences.join(", ")}.`);
  else settle(row, row.state === "unknown" ? "added" : "unchanged");
}
