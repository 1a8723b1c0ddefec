// Sets and reads the state of a row in an import's preview, such as `new` or `refused`.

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
 * Whether a row has yet to be sent, or to be sent again.
 * @param {Row} row
 */
export function isPending({ state }) {
  return state === "new" || state === "outdated" || state === "unknown";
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
