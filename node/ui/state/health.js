// Polls the health of the node that serves the console.

/** @import {Cluster} from "../types.js" */

import { sleep } from "../lib/tasks.js";
import { decode, open, problemOf, send } from "./api.js";
import { hasRole, loadSession } from "./session.js";

const INTERVAL_MS = 1500;
const TIMEOUT_MS = 5000;

export const health = {
  /** @type {"connecting" | "ready" | "stale" | "away"} */
  state: "connecting",
  /** @type {string[]} Why the node is not ready. */
  reasons: [],
  /** @type {string[]} */
  warnings: [],
  /** The revision of the node's state. */
  revision: 0,
  /** @type {Cluster | undefined} The cluster's last known status. Reading it needs a role for all tenants. */
  cluster: undefined,
};

/**
 * Checks the node while the tab is visible, and calls `onUpdate` after each check.
 * @param {() => void} onUpdate
 */
export async function monitorHealth(onUpdate) {
  for (;;) {
    if (!document.hidden) {
      await check();
      onUpdate();
    }
    await sleep(document.hidden ? 250 : INTERVAL_MS);
  }
}

async function check() {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  try {
    const response = await send({ path: "readyz", signal });
    const { reasons, warnings = [] } = await response.json();
    if (!Array.isArray(reasons)) throw new Error("not a health document");
    const revision = Number(response.headers.get("ipam-revision"));
    Object.assign(health, { state: response.ok ? "ready" : "stale", reasons, warnings, revision });
  } catch {
    health.state = "away";
    return;
  }
  // Without a role for all tenants, call `whoami` instead, because either request shows whether the token is still
  // valid.
  const path = hasRole("viewer") ? "v1/cluster" : "v1/whoami";
  try {
    const answer = await decode(await open({ path, signal }));
    health.cluster = answer.members ? answer : undefined;
  } catch (error) {
    // A 403 means that the user has lost the role for all tenants, so reload the session. Any other failure shows in
    // the next check.
    if (problemOf(error).status === 403) await loadSession().catch(problemOf);
  }
}
