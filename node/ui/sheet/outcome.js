// What happens to a row of the preview.

/** @import {Origin, Row} from "./types.js" */

/**
 * @param {Row} row
 * @param {Row["state"]} state
 * @param {string} [detail]
 */
export function settle(row, state, detail) {
  return Object.assign(row, { state, detail });
}

/**
 * Records that a row's object exists, and which of its values differ from the row's.
 * @param {Row} row
 * @param {[what: string, wanted: unknown, stored: unknown][]} values
 */
export function settleExisting(row, values) {
  const differences = values.flatMap(([what, wanted, is]) =>
    wanted && String(wanted) !== String(is) ? (is ? `${what} "${is}"` : `no ${what}`) : [],
  );
  if (differences.length > 0) return settle(row, "different", `It exists with ${differences.join(", ")}, and is not changed.`);
  return settle(row, row.state === "unknown" ? "added" : "unchanged");
}

/**
 * Whether a row has yet to be sent, or to be sent again.
 * @param {Row} row
 */
export function isPending({ state }) {
  return state === "new" || state === "unknown";
}

/**
 * Refuses a row if the new pool that would hold it is not added. Returns whether the row is still pending.
 * @param {Row} row
 */
export function followHolder(row) {
  const holder = row.inside?.row;
  if (holder) followHolder(holder);
  if (isPending(row) && (holder?.state === "refused" || holder?.state === "unclear"))
    settle(row, "refused", `Its ${holder.kind} ${holder.body.name} is not added.`);
  return isPending(row);
}

/** @param {Origin} origin */
export function rowName({ sheet, number }) {
  return sheet ? `Row ${number} of ${sheet}` : `Row ${number}`;
}
