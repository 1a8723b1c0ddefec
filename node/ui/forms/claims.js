// Edits and releases several claims together. Each write names the revision or generation that its claim had when the
// user selected it. Revisions never repeat, so the write is refused if the claim has changed, or if a newer claim has
// taken its name.

/** @import {Snapshot} from "../pages/claim-rows.js" */
/** @import {Plan, Selected, Target} from "./bulk.js" */
/** @import {Edit} from "./bulk-fields.js" */

import { h } from "../lib/dom.js";
import { duration, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { snapshotOf } from "../pages/claim-rows.js";
import { ApiError, get, problemOf, tenantPath } from "../state/api.js";
import { HOST_LABELS } from "../state/hosts.js";
import { pools } from "../state/pools.js";
import { change } from "../widgets/values.js";
import { openBulkDialog } from "./bulk.js";
import { editChanges, editFields, field, TEXT } from "./bulk-fields.js";
import { ipamctl } from "./command.js";
import { refusal } from "./form.js";
import { offerUndo } from "./restore.js";

/**
 * @param {string} tenant
 * @param {Selected} selected
 */
export function editClaims(tenant, { rows, noun, onSettled, showLabel }) {
  const { elements, read } = editFields(rows);
  const ownerInput = h("input", { ...TEXT, id: "bulk-owner" });

  function plan() {
    const { edit, isEmpty, keys, flags } = read();
    const unique = keys.find((key) => HOST_LABELS.includes(key));
    if (unique) throw refusal("labels", `Each host needs its own ${unique}. Edit the ${noun}s one by one.`);
    const owner = ownerInput.value.trim() || undefined;
    if (isEmpty && !owner) return undefined;
    return { ...editPlan(tenant, { ...edit, owner }, flags), onWritten: () => showLabel && keys.forEach(showLabel) };
  }

  const fields = [...elements, field("Owner", ownerInput, "A new owner gets a full lease. An owner cannot be removed.")];
  const introduction = "A field that you leave empty stays as it is, and so do addresses and other labels.";
  const title = `Edit ${plural(rows.length, noun)}`;
  openBulkDialog(rows, { title, noun, introduction, fields, submit: "Save", done: "Saved", plan }, onSettled);
}

/**
 * @param {string} tenant
 * @param {Edit & {owner?: string}} edit
 * @param {Parameters<typeof ipamctl>[2]} flags The same edit, without the owner, for `ipamctl claim edit`.
 * @returns {Plan}
 */
function editPlan(tenant, { owner, ...body }, flags) {
  /** @param {Target} claim */
  const patched = (claim) => editChanges(body, claim);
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
      const claim = job.target;
      const path = tenantPath(tenant, "claims", claim.name);
      try {
        // A handover cannot check the claim's revision, so the patch is sent for that check even if it is empty.
        if (!job.isPatched) await send({ method: "PATCH", path, headers: { "If-Revision": String(claim.revision) }, body });
      } catch (error) {
        if (!isConflict(error)) throw error;
        const now = await read(tenant, claim.name);
        // If an earlier attempt's response was lost, that attempt may have caused the conflict. Continue if the claim
        // already has the edited values.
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
 * @param {Selected} selected
 */
export function releaseClaims(tenant, { rows: claims, noun, onSettled }) {
  const [grace, ...otherGraces] = new Set(claims.map(({ poolName = "" }) => pools.byName.get(poolName)?.graceSeconds));
  /** @type {Plan} */
  const plan = {
    changes: ({ cidr, owner, description }) => [
      h("div", {}, `Gives up ${ip.short(cidr)}`, h("small", {}, [owner, description].filter(Boolean).join(" · "))),
    ],
    commands: ({ name, generation }) => [ipamctl(tenant, ["claim", "release", name], { generation, yes: true })],
    async run({ target: claim, isInDoubt }, send) {
      const { name, generation, revision } = claim;
      // Read the claim first. The API reports success for a generation that has already ended, even if the claim was
      // only renamed and still has its block.
      const now = await read(tenant, name);
      if (isInDoubt && now?.generation !== generation) {
        const space = pools.byName.get(claim.poolName ?? "")?.status.space;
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
  const period = grace && otherGraces.length === 0 ? ` They have a grace period of ${duration(grace)}.` : "";
  const introduction = `Make sure that nothing uses these addresses any more.${period}`;
  const title = `Release ${plural(claims.length, noun)}?`;
  const spec = { title, noun, introduction, submit: "Release", done: "Released", danger: true, plan: () => plan };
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
      : "added again, moved or handed over";
  return refusal("", `It was ${what} after you selected it.`);
}
