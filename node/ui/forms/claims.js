// Edits and releases several claims together. Each write names the revision or generation of its claim's snapshot.
// Revisions never repeat, so a newer claim of the same name is refused like any other change.

/** @import {Snapshot} from "../pages/claim-rows.js" */
/** @import {Job, Plan, Target} from "./bulk.js" */

import { h } from "../lib/dom.js";
import { duration, pairs, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { snapshotOf } from "../pages/claim-rows.js";
import { ApiError, get, problemOf, tenantPath } from "../state/api.js";
import { pools } from "../state/pools.js";
import { checkbox } from "../widgets/parts.js";
import { change } from "../widgets/values.js";
import { openBulkDialog } from "./bulk.js";
import { ipamctl } from "./command.js";
import { parseLabels } from "./fields.js";
import { refusal } from "./form.js";
import { offerUndo } from "./restore.js";

/** @typedef {{description?: string, owner?: string, labels: Record<string, string | null>}} Edit Null removes a label. */

/**
 * @param {string} tenant
 * @param {Snapshot[]} claims
 * @param {(settled: Job[]) => void} onSettled
 */
export function editClaims(tenant, claims, onSettled) {
  const text = { placeholder: "unchanged", autocomplete: "off", spellcheck: "false" };
  const note = h("input", { ...text, id: "bulk-note" });
  const owner = h("input", { ...text, id: "bulk-owner" });
  const labels = h("textarea", { ...text, id: "bulk-labels", placeholder: "key=value, one per line" });
  const clear = checkbox("Clear the note", {});
  const keys = [...new Set(claims.flatMap((claim) => Object.keys(claim.labels ?? {})))].sort();
  const removals = keys.map((key) => checkbox(key, {}));
  /** @type {(label: string, control: HTMLElement, help?: HTMLElement) => HTMLElement} */
  const field = (label, control, help) =>
    h("div", { class: "field" }, h("label", { for: control.id || undefined }, label), control, h("div", {}, help));

  function plan() {
    const set = parseLabels(labels.value);
    const removed = keys.filter((_, index) => removals[index]?.querySelector(":checked"));
    const isCleared = clear.querySelector(":checked");
    if (isCleared && note.value.trim()) throw refusal("description", "Either enter a note or clear the note.");
    for (const key of Object.keys(set)) {
      if (removed.includes(key)) throw refusal("labels", `Either set or remove the label ${key}.`);
      if (key === "dns-name" || key === "mac")
        throw refusal("labels", `Each host needs its own ${key}. Edit the claims one by one.`);
    }
    const edit = {
      description: isCleared ? "" : note.value.trim() || undefined,
      owner: owner.value.trim() || undefined,
      labels: { ...set, ...Object.fromEntries(removed.map((key) => [key, null])) },
    };
    const flags = { description: edit.description, label: pairs(set), "remove-label": removed };
    const isEmpty = edit.description === undefined && !edit.owner && Object.keys(edit.labels).length === 0;
    return isEmpty ? undefined : editPlan(tenant, edit, flags);
  }

  const fields = [
    field("Note", note, clear),
    field("Owner", owner, h("small", {}, "A new owner takes over the claim with a full lease. An owner cannot be removed.")),
    field("Set labels", labels),
    keys.length > 0 && field("Remove labels", h("div", { role: "group", "aria-label": "Remove labels" }, removals)),
  ];
  const introduction = "A field that you leave empty stays as it is. Each claim keeps its block and its other labels.";
  const title = `Edit ${plural(claims.length, "claim")}`;
  openBulkDialog(claims, { title, introduction, fields, submit: "Save", done: "Saved", plan }, onSettled);
}

/**
 * @param {string} tenant
 * @param {Edit} edit
 * @param {Parameters<typeof ipamctl>[2]} flags The same edit, without the owner, for `ipamctl claim edit`.
 * @returns {Plan}
 */
function editPlan(tenant, { owner, ...body }, flags) {
  /** @param {Target} claim */
  function patched(claim) {
    const before = new Map(Object.entries(claim.labels ?? {}));
    return [
      ...change("Note", claim.description || undefined, (body.description ?? claim.description) || undefined),
      ...Object.entries(body.labels).flatMap(([key, value]) => change(key, before.get(key), value ?? undefined)),
    ];
  }
  /** @param {Target} claim */
  const isHandedOver = (claim) => owner && owner !== claim.owner;
  return {
    changes: (claim) => [...change("Owner", claim.owner, owner ?? claim.owner), ...patched(claim)],
    commands: (claim) => [
      ...(patched(claim).length > 0 ? [ipamctl(tenant, ["claim", "edit", claim.name], flags)] : []),
      ...(isHandedOver(claim)
        ? [ipamctl(tenant, ["claim", "handover", claim.name], { to: owner, generation: claim.generation })]
        : []),
    ],
    async run(job, send) {
      const { claim } = job;
      const path = tenantPath(tenant, "claims", claim.name);
      try {
        // A handover cannot name a revision, so the patch is sent even if it is empty.
        if (!job.isPatched) await send({ method: "PATCH", path, headers: { "If-Revision": String(claim.revision) }, body });
      } catch (error) {
        if (!isConflict(error)) throw error;
        const now = await read(tenant, claim.name);
        // The newer revision may be that of an earlier attempt, whose response was lost.
        const isOwn = job.isInDoubt && patched(claim).length > 0 && now?.generation === claim.generation && !patched(now).length;
        if (!isOwn) throw conflict(claim, now);
      }
      job.isPatched = true;
      if (!isHandedOver(claim)) return;
      try {
        await send({ method: "POST", path: `${path}/handover`, body: { owner, generation: claim.generation } });
      } catch (error) {
        const problem = problemOf(error);
        const rest = job.state !== "unchecked" && patched(claim).length > 0 ? " The other changes were saved." : "";
        throw new ApiError({ ...problem, detail: `New owner: ${problem.detail}${rest}` });
      }
    },
  };
}

/**
 * @param {string} tenant
 * @param {string} pool
 * @param {Snapshot[]} claims
 * @param {(settled: Job[]) => void} onSettled
 */
export function releaseClaims(tenant, pool, claims, onSettled) {
  const grace = pools.byName.get(pool)?.graceSeconds;
  const space = pools.byName.get(pool)?.status.space;
  /** @type {Plan} */
  const plan = {
    changes: ({ cidr, owner, description }) => [
      h("div", {}, `Gives up ${ip.short(cidr)}`, h("small", {}, [owner, description].filter(Boolean).join(" · "))),
    ],
    commands: ({ name, generation }) => [ipamctl(tenant, ["claim", "release", name], { generation, yes: true })],
    async run({ claim, isInDoubt }, send) {
      const { name, generation, revision } = claim;
      // Releasing an ended generation also succeeds, although a renamed claim still has its block.
      const now = await read(tenant, name);
      if (isInDoubt && now?.generation !== generation) {
        const { allocation } = await get(tenantPath(tenant, "lookup", claim.cidr), { space, consistency: "linearizable" });
        if (!allocation || allocation.phase === "Released") return;
      }
      if (now?.revision !== revision) throw conflict(claim, now);
      const headers = { "If-Revision": String(revision) };
      await send({ method: "DELETE", path: tenantPath(tenant, "claims", name), query: { generation }, headers }).catch(
        async (error) => {
          throw isConflict(error) ? conflict(claim, await read(tenant, name)) : error;
        },
      );
    },
  };
  const introduction = `Make sure that nothing uses these blocks any more.${grace ? ` The pool has a grace period of ${duration(grace)}.` : ""}`;
  const title = `Release ${plural(claims.length, "claim")}?`;
  const spec = { title, introduction, submit: "Release", done: "Released", danger: true, plan: () => plan };
  openBulkDialog(claims, { ...spec, offerUndo: (released) => offerUndo(tenant, released) }, onSettled);
}

/**
 * The claim that has this name now, if any.
 * @param {string} tenant
 * @param {string} name
 */
async function read(tenant, name) {
  try {
    const claim = await get(tenantPath(tenant, "claims", name), { consistency: "linearizable" });
    return claim.status.phase === "Released" ? undefined : snapshotOf(claim);
  } catch (error) {
    if (problemOf(error).status !== 404) throw error;
  }
}

/** @param {unknown} error */
function isConflict(error) {
  return ["revision_mismatch", "generation_stale", "claim_not_found"].includes(problemOf(error).code);
}

/**
 * @param {Target} claim
 * @param {Snapshot | undefined} now
 */
function conflict(claim, now) {
  const what = !now
    ? "released or renamed"
    : now.generation === claim.generation
      ? "changed"
      : "claimed again, moved or handed over";
  return refusal("", `It was ${what} after you selected it.`);
}
