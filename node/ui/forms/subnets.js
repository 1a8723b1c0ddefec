// The dialog that creates several child pools, one for each row.

/** @import {Pool} from "../types.js" */
/** @import {Row} from "./rows.js" */

import { h } from "../lib/dom.js";
import { pairs } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { decode, get, isTemporary, open, problemOf, tenantPath } from "../state/api.js";
import { chips } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { createSheet } from "./paste-sheet.js";
import { readSubnets, readTypedLines } from "./paste-subnets.js";
import { claimBatch, explain, markRepeats, openRowsDialog, settle, settleFailure, settleRefusal } from "./rows.js";

/** Each row takes a request of its own. */
const ROWS_MAX = 100;
const GATEWAYS = { "": "From the row or the parent", first: "First address of each subnet", last: "Last address of each subnet" };

/**
 * @param {string} tenant
 * @param {Pool} parent
 */
export function addSubnets(tenant, parent) {
  const block = ip.prefix(parent.status.allocatedCIDRs[0] ?? "");
  const length = Math.min(block.bits, Math.max(block.length + 2, block.bits === 32 ? 24 : 64));
  const gateway = h(
    "select",
    {},
    Object.entries(GATEWAYS).map(([value, label]) => h("option", { value }, label)),
  );
  const sheet = createSheet({
    label: "Subnets",
    placeholder: `office ${ip.cidr(ip.resize(block, length))} 10\nvoice /${length} 20\nguests /${length}`,
    subject: "network",
    meanings: { network: "Subnet", cidr: "Address" },
    rowsMax: ROWS_MAX,
    space: parent.status.space,
    option: h("label", {}, "Gateway", gateway),
    readTyped: readTypedLines,
  });
  // `ipamctl import` has no sizes, and takes gateways only from the rows.
  let isImportable = true;
  const introduction = `Paste cells from a spreadsheet, or type one subnet per line: name, CIDR, and optionally VLAN and note. A size such as /${length} gets the next free block.`;
  const dialog = openRowsDialog(`Add subnets to ${parent.name}`, introduction, {
    noun: "subnet",
    inputs: sheet.element,
    columns: {
      Name: ({ body }) => body.name,
      CIDR: ({ body }) => body.cidr && h("span", { class: "address" }, body.cidr),
      Parent: ({ body }) => body.parent !== parent.name && body.parent,
      VLAN: ({ body }) => body.labels?.vlan,
      Gateway: ({ body }) => body.gateway && h("span", { class: "address" }, body.gateway),
      Note: ({ body }) => body.description,
      Labels: ({ body }) => chips(Object.fromEntries(Object.entries(body.labels ?? {}).filter(([key]) => key !== "vlan"))),
    },
    check: async (isLatest) => {
      const table = sheet.read();
      const rows = readSubnets(table.rows, parent, gateway.value);
      isImportable = !table.isTyped && !gateway.value && !rows.some(({ body }) => body.prefixLength || body.parameters);
      markRepeats(rows);
      for (const row of rows) if (row.state === "new" && isLatest()) await check(tenant, row);
      await place(tenant, parent, rows);
      return [...table.others, ...rows];
    },
    apply: async (rows) => {
      for (const row of rows) {
        try {
          const { status } = await create(tenant, row, {});
          settle(row, status === 200 && row.state === "new" ? "unchanged" : "added");
        } catch (error) {
          settleFailure(row, problemOf(error));
          // The other rows would each wait for the same timeout.
          if (row.state === "unknown") return;
        }
      }
    },
    footnote: (rows) => {
      if (isImportable || rows.length === 0) return sheet.command(tenant);
      const commands = rows.map(({ body: { name, parent, cidr, gateway, description, labels, annotations, parameters } }) =>
        ipamctl(tenant, ["pool", "create", name], {
          parent,
          cidr,
          gateway,
          "usable-only": true,
          description,
          label: pairs(labels),
          annotation: pairs(annotations),
          parameter: pairs(parameters),
        }),
      );
      return h("div", { class: "command" }, "Same as", h("code", {}, commands.join("\n")));
    },
  });
  sheet.acceptDrops(dialog);
}

/**
 * Runs one row as a dry run, which knows nothing of the other rows.
 * @param {string} tenant
 * @param {Row} row
 * @returns {Promise<void>}
 */
async function check(tenant, row) {
  try {
    const { status, pool } = await create(tenant, row, { dryRun: true });
    if (status !== 200) return;
    row.body.cidr = pool.status.allocatedCIDRs[0];
    settle(row, "unchanged");
  } catch (error) {
    if (isTemporary(problemOf(error))) throw error;
    // A pool that this dialog created from a size has an exact CIDR, so only that repeats the request.
    if (problemOf(error).code === "already_exists" && !row.body.cidr) {
      const [cidr] = (await get(tenantPath(tenant, "pools", row.body.name))).status.allocatedCIDRs;
      if (ip.prefix(cidr).length === row.body.prefixLength) {
        Object.assign(row.body, { cidr, prefixLength: undefined });
        return check(tenant, row);
      }
    }
    settleRefusal(row, problemOf(error));
  }
}

/**
 * Gives each size its block. Pools have no batch, so a dry run of reservations stands in for them.
 * @param {string} tenant
 * @param {Pool} parent
 * @param {Row[]} rows
 */
async function place(tenant, parent, rows) {
  const exact = rows.filter(({ body }) => body.cidr);
  const sized = rows.filter(({ state, body }) => state === "new" && !body.cidr);
  if (sized.length === 0) return;
  const claims = [
    ...exact.filter(({ state }) => state === "new"),
    ...exact.filter(({ state }) => state === "refused"),
    ...sized,
  ].map(({ number, body: { cidr, prefixLength } }) => ({
    name: `dry-run-${Date.now()}-${number}`,
    pool: parent.name,
    purpose: "Reservation",
    cidr,
    prefixLength,
  }));
  const results = (await claimBatch(tenant, claims, { dryRun: true })).slice(-sized.length);
  sized.forEach((row, index) => {
    const { body, problem } = results[index] ?? {};
    if (problem)
      settle(
        row,
        "refused",
        problem.code === "pool_exhausted" ? `The other rows leave no free /${row.body.prefixLength}.` : explain(problem),
      );
    else Object.assign(row.body, { cidr: body.status.allocatedCIDR, prefixLength: undefined });
  });
}

/**
 * @param {string} tenant
 * @param {Row} row
 * @param {{dryRun?: true}} query
 */
async function create(tenant, { body }, query) {
  const response = await open({ method: "POST", path: tenantPath(tenant, "pools"), query, body });
  return { status: response.status, pool: /** @type {Pool} */ (await decode(response)) };
}
