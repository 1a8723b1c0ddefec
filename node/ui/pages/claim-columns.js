// The columns of a pool's Addresses tab, and the menu that chooses them. The choice is the URL's `columns`. A URL without
// it gets the last choice that was made in this browser for the tenant.

/** @import {Content} from "../lib/dom.js" */
/** @import {Pool} from "../types.js" */
/** @import {ClaimRow} from "./claim-rows.js" */

import { h } from "../lib/dom.js";
import { labelOf } from "../lib/labels.js";
import { rangeText } from "../lib/range.js";
import { reservedFor } from "../lib/reserved.js";
import { blockHref, hrefWith, replace } from "../state/route.js";
import { columnMenu } from "../widgets/column-menu.js";
import { badge, blockLink, chips, freeSubnets, poolLink, stateOf, time } from "../widgets/parts.js";
import { rangeButtons, reservedHostButton } from "../widgets/reserved.js";

/**
 * @typedef {{heading: string, cell: (row: ClaimRow) => Content, label?: string}} Column In a label's column, `label` is the
 *   label's key.
 */

/**
 * The prefix of a label column's ID, as in `label:rack`. The labels `dns-name` and `mac` have fixed columns, without the prefix.
 */
const LABEL = "label:";

/**
 * @param {string} tenant
 * @param {() => Pool} pool Returns the pool's current state.
 */
export function claimColumns(tenant, pool) {
  const storageKey = `ipamd.columns.${tenant}`;
  const usual = freeSubnets(pool()) ? "name,state,owner,note,labels,since" : "name,state,dns-name,mac,owner,note,labels";
  /** @type {Map<string, Column>} */
  const fixed = new Map([
    ["name", { heading: "Name", cell: (row) => [holder(row), reservedActions(row)] }],
    ["state", { heading: "State", cell: (row) => badge(...stateOf(row)) }],
    ["dns-name", labelColumn("DNS name", "dns-name")],
    ["mac", labelColumn("MAC address", "mac", "address")],
    ["owner", { heading: "Owner", cell: (row) => row.owner && h("span", { class: "word" }, row.owner) }],
    ["note", { heading: "Note", cell: (row) => row.snapshot?.description }],
    ["labels", { heading: "Labels", cell: otherLabels }],
    ["since", { heading: "Since", cell: (row) => time(row.allocatedAt) }],
    ["expires", { heading: "Lease ends", cell: (row) => time(row.expiresAt) }],
  ]);
  const other = h("input", { placeholder: "Another label's key", "aria-label": "Another label's key", onchange: addLabel });
  const menu = columnMenu(other);
  /** @type {string[]} */
  let chosen = [];

  /** @param {string} id */
  function column(id) {
    const key = id.slice(LABEL.length);
    return fixed.get(id) ?? labelColumn(key, key);
  }

  /** @param {string} key */
  function labelId(key) {
    return fixed.get(key)?.label ? key : LABEL + key;
  }

  /** @param {ClaimRow} row */
  function otherLabels(row) {
    return chips(
      Object.fromEntries(Object.entries(row.snapshot?.labels ?? {}).filter(([key]) => !chosen.includes(labelId(key)))),
    );
  }

  /** @param {ClaimRow} row */
  function reservedActions(row) {
    const buttons = row.entry ? rangeButtons(tenant, pool(), row.entry) : [reservedHostButton(tenant, pool(), row, row.cidr)];
    return buttons.some(Boolean) && h("span", { class: "row-actions" }, buttons);
  }

  /** @param {ClaimRow} row */
  function block({ cidr, entry }) {
    if (!entry) return blockLink(pool().name, cidr);
    return h("a", { class: "address", href: blockHref(pool().name, cidr) }, rangeText(entry.range));
  }

  /** @param {string[]} ids */
  function choose(ids) {
    chosen = [...fixed.keys(), ...new Set(ids.filter((id) => id.startsWith(LABEL)))].filter((id) => ids.includes(id));
    // Always list the column `block`, which cannot be hidden, so that choosing no columns differs from having made no
    // choice.
    const columns = ["block", ...chosen].join(",");
    localStorage.setItem(storageKey, columns);
    replace(hrefWith({ columns }));
  }

  function addLabel() {
    const keys = other.value.split(",").map((key) => key.trim());
    choose([...chosen, ...keys.filter(Boolean).map(labelId)]);
    other.value = "";
  }

  return {
    menu: menu.element,
    /** @param {string | undefined} columns The URL's parameter `columns`. */
    update(columns) {
      const ids = (columns ?? localStorage.getItem(storageKey) ?? usual).split(",");
      chosen = ids.filter((id) => fixed.has(id) || id.startsWith(LABEL));
    },
    /**
     * Returns the chosen columns, and updates the menu so that it also offers the labels of `rows`.
     * @param {ClaimRow[]} rows
     * @returns {Column[]}
     */
    show(rows) {
      const labels = rows.flatMap((row) => Object.keys(row.snapshot?.labels ?? {}).map(labelId));
      const ids = [...new Set([...fixed.keys(), ...[...chosen, ...labels].sort()])];
      menu.update(
        ids.map((id) => ({ id, heading: column(id).heading, checked: chosen.includes(id) })),
        (id, isShown) => choose(isShown ? [...chosen, id] : chosen.filter((one) => one !== id)),
      );
      return [{ heading: "Address", cell: block }, ...chosen.map(column)];
    },
    /** The CSV columns for the labels that have a column of their own. */
    csv() {
      const labels = chosen.map((id) => ({ id, key: column(id).label })).filter(({ key }) => key);
      return Object.fromEntries(
        labels.map(({ id, key = "" }) => [id, (/** @type {ClaimRow} */ row) => labelOf(row.snapshot?.labels, key)]),
      );
    },
  };
}

/**
 * @param {string} heading
 * @param {string} key
 * @param {string} [style]
 * @returns {Column}
 */
function labelColumn(heading, key, style = "word") {
  return {
    heading,
    label: key,
    cell: (row) => labelOf(row.snapshot?.labels, key) && h("span", { class: style }, labelOf(row.snapshot?.labels, key)),
  };
}

/** @param {ClaimRow} row */
function holder({ child, claim, ...block }) {
  if (child) return poolLink(child);
  return claim ? h("strong", { class: "word" }, claim) : h("span", { class: "muted" }, reservedFor(block) ?? "Another tenant");
}
