// Brings released claims back, and offers that as Undo after a release.
//
// Each request names a generation, so it restores the release on screen and never a later one of the same name.

/** @import {Claim, Holding, PoolRef} from "../types.js" */
/** @import {Job, Plan, Target} from "./bulk.js" */

import { byId, h, patch } from "../lib/dom.js";
import { count, plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { commonNoun } from "../lib/vocabulary.js";
import { list, problemOf, tenantPath } from "../state/api.js";
import { hasRole } from "../state/session.js";
import { button, checkbox } from "../widgets/parts.js";
import { valuesText } from "../widgets/values.js";
import { openBulkDialog } from "./bulk.js";
import { ipamctl } from "./command.js";
import { refusal } from "./form.js";

const HISTORY_ROWS_MAX = 10_000;

/**
 * The claim of a history row, if it ended in a way that a restore can undo.
 * @param {Holding} holding
 * @returns {Target | undefined}
 */
export function releasedClaim(holding) {
  return holding.claim && holding.to && !holding.replacedBy ? { ...holding, name: holding.claim } : undefined;
}

/**
 * The button that restores one claim, if the user's role allows it.
 * @param {string} tenant
 * @param {(Target & {pool?: PoolRef}) | undefined} claim
 * @param {string | undefined} releasedAt
 */
export function restoreButton(tenant, claim, releasedAt) {
  return (
    claim &&
    releasedAt &&
    hasRole("user", tenant, claim.pool) &&
    button("Restore…", () => restoreClaim(tenant, claim, releasedAt))
  );
}

/**
 * Shows Undo above every page, until it is dismissed or used, or the next release replaces it.
 * @param {string} tenant
 * @param {Target[]} claims
 * @returns {() => void} Opens the preview.
 */
export function offerUndo(tenant, claims) {
  const dismiss = () => {
    if (byId("undo").contains(document.activeElement)) byId("main").focus();
    patch(byId("undo"));
  };
  const undo = () =>
    restoreClaims(tenant, claims, (settled) => {
      if (settled.filter(({ state }) => state !== "refused").length === claims.length) dismiss();
    });
  const what = claims.length === 1 ? claims[0]?.name : plural(claims.length, commonNoun(claims));
  const buttons = [button("Undo…", undo), button("Dismiss", dismiss, "quiet")];
  patch(byId("undo"), h("span", {}, `You released ${what} in ${tenant}.`), buttons);
  return undo;
}

/**
 * Previews the restore of one claim, and offers to include the other claims that the same request released, in any pool.
 * @param {string} tenant
 * @param {Target} claim
 * @param {string} releasedAt
 */
async function restoreClaim(tenant, claim, releasedAt) {
  const dialog = restoreClaims(tenant, [claim], () => {});
  const query = { phase: "Released", since: new Date(Date.parse(releasedAt) - 1).toISOString() };
  const page = await list(tenantPath(tenant, "history"), query, HISTORY_ROWS_MAX).catch(problemOf);
  const fields = dialog.querySelector("fieldset");
  if (!("items" in page)) return fields?.append(h("small", {}, `The rest of this release could not be read. ${page.detail}`));
  const revision = page.items.find(({ generation }) => generation === claim.generation)?.toRevision;
  const all = page.items.flatMap((row) => (row.toRevision === revision && releasedClaim(row)) || []);
  if (!revision || all.length < 2) return;
  const widen = button(`Preview all ${count(all.length)}`, () => {
    dialog.close();
    restoreClaims(tenant, all, () => {});
  });
  const others = `${page.nextPageToken ? "at least " : ""}${plural(all.length - 1, `other ${commonNoun(all)}`)}`;
  fields?.append(h("p", {}, `The same release ended ${others}. `, widen));
}

/**
 * @param {string} tenant
 * @param {Target[]} claims
 * @param {(settled: Job[]) => void} onSettled
 */
export function restoreClaims(tenant, claims, onSettled) {
  const fields = h("div", { hidden: true }, checkbox("No DHCP client has leased these addresses", {}));
  const noun = commonNoun(claims);
  const inDhcpRange = () => (fields.querySelector(":checked") ? true : undefined);
  /**
   * @type {Map<Target, Claim>} Each claim as the node would restore it. The preview shows these values, because a block in its
   *   grace period has no labels.
   */
  const answers = new Map();
  /** @type {Plan} */
  const plan = {
    unchangedStatus: 200,
    changes(claim) {
      const values = answers.get(claim) ?? claim;
      const details = [values.owner, valuesText(values)].filter(Boolean).join(" · ");
      return [h("div", {}, `Gets ${ip.short(claim.cidr)} back`, h("small", {}, details))];
    },
    commands: ({ name, generation }) => [
      ipamctl(tenant, ["claim", "restore", name], { generation, "in-dhcp-range": inDhcpRange() }),
    ],
    async run({ target: claim }, send) {
      const { name, cidr, space, generation } = claim;
      // If two selected claims have the same name or address, refuse the older one. Both would pass their dry runs, and
      // then race.
      const isRival = (/** @type {Target} */ other) => other.name === name || (other.cidr === cidr && other.space === space);
      if (claims.some((other) => other.generation > generation && isRival(other))) {
        throw refusal("", `A later ${noun} with the same name or address is also selected.`);
      }
      const [path, body] = [tenantPath(tenant, "claims", name, "restore"), { generation, inDhcpRange: inDhcpRange() }];
      try {
        answers.set(claim, /** @type {Claim} */ (await send({ method: "POST", path, body })));
      } catch (error) {
        if (problemOf(error).held?.reservedAs?.endsWith("DhcpRange")) fields.hidden = false;
        throw error;
      }
    },
  };
  const title = `Restore ${plural(claims.length, noun)}`;
  const introduction = `Each ${noun} gets its address back, with its owner, labels and note. No address is taken from anybody.`;
  return openBulkDialog(
    claims,
    { title, noun, introduction, fields, submit: "Restore", done: "Restored", plan: () => plan },
    onSettled,
  );
}
