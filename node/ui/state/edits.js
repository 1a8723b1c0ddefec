// Finds out what an edit changed. A watch event does not say, because it carries the object as it is when the event is
// read.

/** @import {LoggedChange} from "../types.js" */
/** @import {Change} from "./events.js" */

import { isTemporary, list, problemOf, tenantPath } from "./api.js";

const LOG_ROWS_MAX = 200;

/**
 * Reads change logs for the edits among some events.
 * @param {string} tenant
 * @param {Change[]} changes
 * @param {Map<string, LoggedChange | undefined>} known The previous result, which is not read again.
 */
export async function findEdits(tenant, changes, known) {
  const edits = changes.filter(({ type, name }) => name && (type === "claimChanged" || type === "poolChanged"));
  const found = new Map(edits.map((edit) => [editKey(edit), known.get(editKey(edit))]));
  const byLog = Map.groupBy(
    edits.filter((edit) => !known.has(editKey(edit))),
    ({ type, name }) => tenantPath(tenant, type === "poolChanged" ? "pools" : "claims", name, "changes"),
  );
  for (const [path, wanted] of byLog) {
    try {
      const log = new Map((await list(path, {}, LOG_ROWS_MAX)).items.map((item) => [item.revision, item]));
      for (const edit of wanted) found.set(editKey(edit), log.get(edit.revision));
    } catch (error) {
      if (isTemporary(problemOf(error))) throw error;
    }
  }
  return found;
}

/** @param {Change} change */
export function editKey({ revision, ordinal }) {
  return `${revision}.${ordinal}`;
}
