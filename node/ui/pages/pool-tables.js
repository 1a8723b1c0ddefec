// The Addresses, Free blocks and History tabs of a pool.

/** @import {Holding, Pool} from "../types.js" */
/** @import {Params} from "../state/route.js" */
/** @import {ClaimRow} from "./claim-rows.js" */
/** @import {TableSpec} from "../widgets/paged-table.js" */

import { sizeOptions } from "../forms/fields.js";
import { releasedClaim, restoreButton } from "../forms/restore.js";
import { h, patch } from "../lib/dom.js";
import { count, pairs } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { poolRanges, rangeText } from "../lib/range.js";
import { reservedFor } from "../lib/reserved.js";
import { get, list, tenantPath } from "../state/api.js";
import { blockHref } from "../state/route.js";
import { actorName, hasRole } from "../state/session.js";
import { endingOf, holderName } from "../widgets/block.js";
import { fixedColumns, pagedTable } from "../widgets/paged-table.js";
import { badge, blockLink, stateOf, table, time } from "../widgets/parts.js";
import { addButtons } from "../widgets/reserved.js";
import { rowSelection } from "../widgets/selection.js";
import { historyReach, inWords, valuesDuring } from "../widgets/values.js";
import { claimActions } from "./claim-actions.js";
import { claimColumns } from "./claim-columns.js";
import { claimRows } from "./claim-rows.js";
import { historySelection } from "./history-selection.js";

/** The API lists at most this many free blocks. */
const FREE_BLOCKS_MAX = 1000;

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function claimsTable(tenant, pool) {
  const rows = claimRows(tenant, pool.name, () => poolRanges(pool));
  const columns = claimColumns(tenant, () => pool);
  const tools = h("div", { class: "actions table-tools" });
  const selection = hasRole("user", tenant, pool.name)
    ? rowSelection(
        {
          noun: "row",
          verbs: "edit, move or release",
          entry: (/** @type {ClaimRow} */ row) =>
            row.claim && row.phase !== "Released" ? { ...row, name: row.claim } : undefined,
          rule: "only this tenant's current hosts and blocks can be selected.",
          actions: (selected) => claimActions(tenant, selected),
        },
        (limit) => rows.matching(paged.filters(), limit),
        () => paged.redraw(),
      )
    : undefined;
  /** @type {TableSpec<ClaimRow>} */
  const spec = {
    file: `${tenant}-${pool.name}-claims`,
    empty: "No addresses are in use yet",
    filters: [
      { name: "name", label: "Name", placeholder: "any part of it", isLive: true },
      {
        name: "state",
        label: "State",
        options: [
          ["", "All"],
          ["Claim", "Hosts and blocks"],
          ["InUse", "In use"],
          ["Released", "In grace period"],
          ["Reservation", "Reserved"],
          ["Child", "Subnets"],
        ],
      },
      { name: "within", label: "Within", placeholder: pool.status.allocatedCIDRs[0] },
      { name: "ownerPrefix", label: "Owner", placeholder: "team or team/host" },
      { name: "labelSelector", label: "Labels", placeholder: "env=prod" },
    ],
    load: rows.load,
    complete: rows.complete,
    prepareDownload: rows.readAll,
    onFilter: selection?.clear,
    menu: columns.menu,
    toolbar: h("div", { class: "contents" }, tools, selection?.bar),
    draw: (items) => {
      const shown = columns.show(items);
      const cells = items.map((row) => shown.map(({ cell }) => cell(row)));
      return table(
        "Addresses",
        shown.map(({ heading }) => heading),
        cells,
        selection?.show(items),
      );
    },
    csv: () => ({
      cidr: (row) => (row.entry ? rangeText(row.entry.range) : row.cidr),
      name: (row) => row.claim ?? row.child,
      // Export the states as "Child pool" and "Allocated", because `ipamctl import` reads these words.
      state: (row) => (row.purpose === "Child" ? "Child pool" : stateOf(row)[0].replace("Assigned", "Allocated")),
      owner: (row) => row.owner,
      description: (row) =>
        row.snapshot?.description ?? (row.reservedAs === "Exclusion" && row.reason ? row.reason : reservedFor(row)),
      labels: (row) => pairs(row.snapshot?.labels).join(","),
      allocatedAt: (row) => row.allocatedAt,
      expiresAt: (row) => row.expiresAt,
      reclaimAt: (row) => row.reclaimAt,
      generation: (row) => row.generation,
      ...columns.csv(),
    }),
  };
  const paged = pagedTable(spec);
  return {
    element: paged.element,
    /** @type {(params: Params, current: Pool) => unknown} */
    update(params, current) {
      pool = current;
      patch(tools, addButtons(tenant, pool));
      columns.update(params.columns);
      return paged.update(params);
    },
  };
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function freeTable(tenant, { name: pool, status }) {
  const sizes = sizeOptions(ip.prefix(status.allocatedCIDRs[0] ?? "").bits, status.minPrefixLength, status.maxPrefixLength);
  /** @param {string} cidr */
  const lastAddress = (cidr) => {
    const block = ip.prefix(cidr);
    return ip.address({ ...block, first: block.first + ip.size(block) - 1n });
  };
  /** @type {TableSpec<string>} */
  const spec = {
    file: `${tenant}-${pool}-free`,
    empty: "There are no free blocks",
    filters: [{ name: "prefixLength", label: "Size", options: [["", "Any, largest first"], ...sizes] }],
    // The API has no page tokens for free blocks, so an offset serves as the token.
    load: async ({ prefixLength }, page, rows) => {
      const offset = Number(page ?? 0);
      const limit = Math.min(FREE_BLOCKS_MAX, offset + rows + 1);
      const { items } = await get(tenantPath(tenant, "pools", pool, "free"), { prefixLength, limit });
      return {
        items: items.slice(offset, offset + rows),
        nextPageToken: items.length > offset + rows ? String(offset + rows) : undefined,
        note: items.length === FREE_BLOCKS_MAX ? `Only the first ${count(FREE_BLOCKS_MAX)} free blocks are listed.` : undefined,
      };
    },
    draw: fixedColumns("Free blocks", {
      Block: (cidr) => blockLink(pool, cidr),
      "Last address": (cidr) => h("span", { class: "address" }, lastAddress(cidr)),
      Addresses: (cidr) => count(ip.size(ip.prefix(cidr))),
      Action: (cidr) => h("a", { href: blockHref(pool, cidr) }, "Select on map"),
    }),
    csv: () => ({ cidr: (cidr) => cidr, lastAddress, addresses: (cidr) => String(ip.size(ip.prefix(cidr))) }),
  };
  return pagedTable(spec);
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function historyTable(tenant, { name: pool, status }) {
  /** @type {(at?: string, actor?: string) => (HTMLElement | string | undefined)[]} */
  const stamp = (at, actor) => [time(at), actor && h("small", {}, `by ${actorName(actor)}`)];
  const selection = hasRole("user", tenant, pool) ? historySelection(tenant, () => paged.redraw()) : undefined;
  /** @type {TableSpec<Holding>} */
  const spec = {
    file: `${tenant}-${pool}-history`,
    empty: "There is no history yet",
    filters: [
      { name: "cidr", label: "Address or network", placeholder: status.allocatedCIDRs[0] },
      { name: "claim", label: "Name", placeholder: "exact name" },
      { name: "owner", label: "Owner", placeholder: "exact owner" },
      {
        name: "phase",
        label: "State",
        options: [
          ["", "All"],
          ["Released", "Ended"],
        ],
      },
    ],
    onFilter: selection?.clear,
    toolbar: selection?.bar,
    load: async (filters, pageToken, limit) => {
      const page = await list(tenantPath(tenant, "history"), { ...filters, pool, space: status.space, pageToken }, limit);
      return { ...page, note: `Past holders come first, oldest first. ${historyReach(page)}` };
    },
    draw: fixedColumns(
      "History",
      {
        Address: (row) => blockLink(pool, row.cidr),
        Holder: (row) => [holderName(row), valuesDuring(row)],
        Owner: (row) => row.owner,
        From: (row) => stamp(row.from, row.fromBy),
        Until: (row) => row.to && stamp(row.to, row.toBy),
        State: (row) => (row.to ? badge(inWords(endingOf(row)), "neutral") : badge("Current", "info")),
        ...(selection && { Action: (row) => restoreButton(tenant, releasedClaim(row), row.to) }),
      },
      selection?.show,
    ),
    csv: () => ({
      cidr: (row) => row.cidr,
      name: (row) => row.claim ?? row.child,
      owner: (row) => row.owner,
      description: (row) => row.description,
      from: (row) => row.from,
      fromBy: (row) => row.fromBy,
      to: (row) => row.to,
      toBy: (row) => row.toBy,
      reason: (row) => row.replacedBy ?? row.reason,
      generation: (row) => row.generation,
    }),
  };
  const paged = pagedTable(spec);
  return paged;
}
