// Edits several sites and subnets together, or moves them to another site or VRF.

/** @import {PlanChange, Pool} from "../types.js" */
/** @import {Plan, Selected, Target} from "./bulk.js" */

import { h } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { isSite } from "../lib/pool-defaults.js";
import { reworded } from "../lib/vocabulary.js";
import { decode, get, open, problemOf, tenantPath } from "../state/api.js";
import { poolOf } from "../state/dual-stack.js";
import { ancestors, descendants, pools, spaces } from "../state/pools.js";
import { hasRole } from "../state/session.js";
import { checkbox } from "../widgets/parts.js";
import { change } from "../widgets/values.js";
import { openBulkDialog } from "./bulk.js";
import { choice, editChanges, editFields, field, TEXT } from "./bulk-fields.js";
import { ipamctl } from "./command.js";
import { poolOption } from "./fields.js";
import { refusal } from "./form.js";

/** The value of the option "No site". No pool can have this name. */
const NO_SITE = "-";

/**
 * @param {string} tenant
 * @param {Selected} selected
 */
export function editPools(tenant, { rows, noun, onSettled, showLabel }) {
  // Do not offer to remove the label `vlan`, because that would remove the pool's VLAN.
  const { elements: fields, read } = editFields(rows, ["vlan"]);

  /** @returns {Plan | undefined} */
  function plan() {
    const { edit, isEmpty, keys, flags } = read();
    if (keys.includes("vlan")) throw refusal("labels", "Each subnet has its own VLAN. Open the subnet to change it.");
    if (isEmpty) return undefined;
    return {
      changes: (pool) => editChanges(edit, pool),
      commands: ({ name }) => [ipamctl(tenant, ["pool", "edit", name], flags)],
      onWritten: () => showLabel && keys.forEach(showLabel),
      async run({ target: { name, revision }, isInDoubt }, send) {
        try {
          await send({
            method: "PATCH",
            path: tenantPath(tenant, "pools", name),
            headers: { "If-Revision": String(revision) },
            body: edit,
          });
        } catch (error) {
          if (problemOf(error).code !== "revision_mismatch") throw error;
          // If an earlier attempt's response was lost, that attempt may have caused the mismatch. Succeed if the pool
          // already has the edited values.
          const isOwn = isInDoubt && editChanges(edit, await readPool(tenant, name)).length === 0;
          if (!isOwn) throw refusal("", "It was changed after you selected it.");
        }
      },
    };
  }

  const [title, introduction] = [`Edit ${plural(rows.length, noun)}`, "A field that you leave empty stays as it is."];
  openBulkDialog(rows, { title, noun, introduction, fields, submit: "Save", done: "Saved", plan }, onSettled);
}

/**
 * @param {string} tenant
 * @param {Selected} selected
 */
export function movePools(tenant, { rows, noun, onSettled }) {
  const names = new Set(rows.map(({ name }) => name));
  const isMoving = (/** @type {Pool} */ pool) => [pool, ...ancestors(pool)].some(({ name }) => names.has(name));
  const targets = descendants().filter((pool) => isSite(pool) && !isMoving(pool) && hasRole("operator", tenant, pool.name));
  const site = choice("bulk-site", [["", "Choose a site"], [NO_SITE, "No site: the top of a VRF"], ...targets.map(poolOption)]);
  const space = h("input", { ...TEXT, id: "bulk-space", list: "bulk-spaces" });
  const known = h(
    "datalist",
    { id: "bulk-spaces" },
    spaces().map(([value]) => h("option", { value })),
  );
  const spaceField = h("div", {}, field("New VRF", space, "An existing VRF, or a new name."), known);
  const resize = checkbox("Take the addresses from the old site, and add them to the new one", { checked: true });

  function plan() {
    spaceField.hidden = site.value !== NO_SITE;
    if (!site.value) return undefined;
    const place = site.value === NO_SITE ? { space: space.value.trim() || undefined } : { parent: site.value };
    return movePlan(tenant, rows, { ...place, resizeParents: Boolean(resize.querySelector(":checked")) });
  }

  const fields = [field("New site", site, resize), spaceField];
  const title = `Move ${plural(rows.length, noun)}`;
  const introduction =
    "Subnets and their hosts keep their addresses. They inherit name servers, routes and the VLAN domain from the new site.";
  openBulkDialog(rows, { title, noun, introduction, fields, submit: "Move", done: "Moved", plan }, onSettled);
}

/**
 * Returns the plan that moves pools to another site or VRF. Each move changes the sites, and so outdates the previews of the
 * other rows. A write therefore repeats its dry run, continues only if the effects are still those on screen, and sends that dry
 * run's revision.
 * @param {string} tenant
 * @param {Target[]} rows
 * @param {{parent?: string, space?: string, resizeParents: boolean}} body
 * @returns {Plan}
 */
function movePlan(tenant, rows, body) {
  const { parent, space, resizeParents } = body;
  const newSpace = space ?? pools.byName.get(parent ?? "")?.status.space;
  /** @type {Map<Target, string[]>} */
  const previews = new Map();
  const flags = { parent, space, top: !parent && !space, "resize-parents": resizeParents };
  return {
    isSequential: true,
    changes(row) {
      const effects = previews.get(row)?.map((effect) => h("small", {}, effect));
      return effects
        ? [...change("Site", row.poolName, parent), ...change("VRF", row.space, newSpace ?? row.space), ...effects]
        : [];
    },
    commands: ({ name }) => [ipamctl(tenant, ["pool", "move", name], flags)],
    async run({ target: row, state, isInDoubt }, send) {
      const pool = await readPool(tenant, row.name);
      if (isInDoubt && pool.parent === parent && pool.status.space === (newSpace ?? row.space)) return;
      if (pool.status.revision !== row.revision) throw refusal("", "It was changed after you selected it.");
      const request = { method: "POST", path: tenantPath(tenant, "pools", row.name, "move"), body };
      const inherited = inheritedChanges(pool, parent ? await readPool(tenant, parent) : undefined);
      if (state === "unchecked") {
        const carrier = ancestors(pool).find(({ name }) => rows.some((other) => other.name === name));
        if (carrier) return `It stays in ${carrier.name}, and moves with it.`;
        // Refuse a pool that overlaps another selected pool: their separate dry runs would both pass, but they cannot
        // share the new VRF.
        const rival = newSpace && [...previews.keys()].find((other) => overlap(other, row));
        if (rival) throw refusal("", `It overlaps ${rival.name}, which is also selected.`);
        const preview = /** @type {PlanChange} */ (await send(request));
        if (preview.after.length > 0) previews.set(row, [...effectsOf(row, preview), ...inherited]);
        return;
      }
      /** @type {PlanChange} */
      const now = await decode(await open({ ...request, query: { dryRun: true } }));
      if ([...effectsOf(row, now), ...inherited].join() !== previews.get(row)?.join()) {
        throw refusal("", "The move would no longer do what the preview showed. Select it again.");
      }
      await send({ ...request, body: { ...body, atRevision: now.atRevision } });
    },
  };
}

/**
 * What a move does besides changing the pool's place, in sentences.
 * @param {Target} row
 * @param {PlanChange} preview
 */
function effectsOf(row, { before, after, holdersTotal, differences = [], access = [] }) {
  /** @param {PlanChange["after"][number]} pool */
  const size = ({ cidrs }) => cidrs.reduce((total, { cidr }) => total + ip.size(ip.prefix(cidr)), 0n);
  const resized = after.flatMap((pool) => {
    const gain = size(pool) - size(before.find(({ name }) => name === pool.name) ?? pool);
    return gain === 0n || pool.name === row.name ? [] : `${pool.name} ${gain > 0n ? "gains" : "loses"} these addresses.`;
  });
  return [
    ...resized,
    ...(holdersTotal > 0 ? [`The mask, gateway or routes change for ${plural(holdersTotal, "host")}.`] : []),
    ...differences.map((it) => `${it.pool}: ${it.field} ${it.before} → ${it.after}`),
    ...access.map((sentence) => reworded(sentence, poolOf)),
  ];
}

/**
 * Describes the inherited settings of `pool` that change if it moves into `site`. The API's preview does not list them.
 * @param {Pool} pool
 * @param {Pool} [site]
 */
function inheritedChanges(pool, site) {
  /** @type {[label: string, isOwn: unknown, value: (status: Pool["status"]) => string | number | undefined][]} */
  const settings = [
    ["VLAN", pool.status.vlan && !pool.status.vlanInherited, ({ vlan }) => vlan],
    ["VLAN domain", pool.vlanDomain, ({ vlanDomain }) => vlanDomain],
    ["Name servers", pool.dns, ({ dns }) => dns?.nameservers?.join(", ")],
  ];
  return settings.flatMap(([label, isOwn, value]) => {
    const [before, after] = [pool, site].map((it) => (it && value(it.status)) || "none");
    return isOwn || before === after ? [] : `${label}: ${before} → ${after}`;
  });
}

/** @type {(one: Target, other: Target) => boolean} */
function overlap(one, other) {
  const [first, second] = [ip.prefix(one.cidr), ip.prefix(other.cidr)];
  return ip.contains(first, second) || ip.contains(second, first);
}

/** @type {(tenant: string, name: string) => Promise<Pool>} */
function readPool(tenant, name) {
  return get(tenantPath(tenant, "pools", name), { consistency: "linearizable" });
}
