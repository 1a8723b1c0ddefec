// Forms that resize, split and merge pools. Each applies exactly the preview that it shows.

/** @import {PlanChange, Pool} from "../types.js" */
/** @import {Field, Values} from "./form.js" */

import { h } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { capitalized, poolNoun, reworded } from "../lib/vocabulary.js";
import { drawPreview } from "../map/preview.js";
import { tenantPath } from "../state/api.js";
import { poolOf } from "../state/dual-stack.js";
import { parentOf, pools } from "../state/pools.js";
import { go, href, poolHref } from "../state/route.js";
import { toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { lines, sizeOptions } from "./fields.js";
import { openDialog, refusal } from "./form.js";

const HOLDERS_SHOWN = 100;
/** A pool splits into at most 2^8 parts. */
const SPLIT_BITS_MAX = 8;

/**
 * @typedef {object} PlanForm
 * @property {"Resize" | "Split" | "Merge"} verb
 * @property {string} introduction
 * @property {Field[]} fields
 * @property {(values: Values) => {body: object, words?: string[], flags: Parameters<typeof ipamctl>[2]}} request
 * @property {() => unknown} done
 */

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function resizePool(tenant, pool) {
  const value = pool.status.allocatedCIDRs.join("\n");
  openPlanDialog(tenant, pool, {
    verb: "Resize",
    introduction: `Hosts keep their addresses.${pool.parent ? " New addresses come from the site around it." : ""}`,
    fields: [
      {
        name: "cidrs",
        label: "Networks",
        type: "lines",
        required: true,
        value,
        hint: `All networks that ${pool.name} is to have`,
      },
    ],
    request: ({ cidrs }) => ({ body: { cidrs: lines(cidrs) }, flags: { to: lines(cidrs) } }),
    done: () => {
      toast(`Resized ${pool.name}.`);
      go(poolHref(pool.name));
    },
  });
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function splitPool(tenant, pool) {
  const blocks = pool.status.allocatedCIDRs.map(ip.prefix);
  const bits = blocks[0]?.bits ?? 32;
  const shortest = Math.min(bits - 1, ...blocks.map(({ length }) => length));
  const options = sizeOptions(bits, shortest + 1, Math.min(bits, shortest + SPLIT_BITS_MAX));
  const parent = parentOf(pool);
  openPlanDialog(tenant, pool, {
    verb: "Split",
    introduction: `The parts replace ${pool.name}. Requests that name it keep working.`,
    fields: [
      { name: "prefixLength", label: "Size of each part", options },
      { name: "names", label: "Names", type: "lines", placeholder: `one per line; default ${pool.name}-1, ${pool.name}-2, …` },
      { name: "routed", label: "Each part gets its own subnet and gateway", type: "checkbox" },
    ],
    request: (values) => {
      const [prefixLength, routed, names] = [Number(values.prefixLength), Boolean(values.routed), lines(values.names)];
      return {
        body: { prefixLength, routed, names },
        flags: { length: prefixLength, routed, names: names.join(",") || undefined },
      };
    },
    done: () => {
      toast(`Split ${pool.name}.`);
      go(parent ? poolHref(parent.name) : href({}));
    },
  });
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 */
export function mergePools(tenant, pool) {
  const siblings = (pools.children.get(parentOf(pool)?.name ?? "") ?? [])
    .filter(({ name, status }) => name !== pool.name && status.space === pool.status.space)
    .map(({ name }) => name);
  const hint = siblings.length > 0 ? `Such as ${siblings.slice(0, 5).join(", ")}` : undefined;
  openPlanDialog(tenant, pool, {
    verb: "Merge",
    introduction: `${pool.name} absorbs other ${poolNoun(pool)}s next to it, and its settings win. Their names keep working.`,
    fields: [
      {
        name: "pools",
        label: `${capitalized(poolNoun(pool))}s to absorb`,
        type: "lines",
        required: true,
        placeholder: "one per line",
        hint,
      },
    ],
    request: (values) => {
      const others = lines(values.pools);
      if (others.length === 0) throw refusal("pools", "This field is required.");
      return { body: { pools: others }, words: others, flags: {} };
    },
    done: () => {
      toast(`Merged into ${pool.name}.`);
      go(poolHref(pool.name));
    },
  });
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {PlanForm} form
 */
function openPlanDialog(tenant, { name }, { verb, introduction, fields, request, done }) {
  const action = verb.toLowerCase();
  openDialog(`${verb} ${name}`, introduction, {
    fields,
    submit: verb,
    request: (values) => {
      const { body, words = [], flags } = request(values);
      const command = ipamctl(tenant, ["pool", action, name, ...words], flags);
      return { method: "POST", path: tenantPath(tenant, "pools", name, action), body, command };
    },
    preview: summary,
    details,
    pin: ({ atRevision }) => ({ atRevision }),
    done,
  });
}

/** @param {PlanChange} change */
function summary({ after, holdersTotal }) {
  if (after.length === 0) return "Nothing changes.";
  if (holdersTotal === 0) return "No host's mask, gateway or routes change.";
  return `The network configuration changes for ${plural(holdersTotal, "host")}. All keep their addresses.`;
}

/** @param {PlanChange} change */
function details(change) {
  const { holders, holdersTotal, differences = [], access = [] } = change;
  /** @type {(label: string, before?: string, after?: string) => string | false} */
  const changed = (label, before = "none", after = "none") => before !== after && `${label} ${before} → ${after}`;
  const rows = holders.slice(0, HOLDERS_SHOWN).map(({ claim = "another tenant", cidr, before, after, routesChange }) => {
    const what = [changed("subnet", before.subnet, after.subnet), changed("gateway", before.gateway, after.gateway)];
    return `${claim} (${ip.short(cidr)}): ${[...what, routesChange && "routes"].filter(Boolean).join(", ")}`;
  });
  if (holdersTotal > rows.length) rows.push(`${holdersTotal - rows.length} more; ipamctl lists them with --dry-run -o wide`);
  /** @type {(title: string, items: string[]) => HTMLElement | false} */
  const list = (title, items) =>
    items.length > 0 &&
    h(
      "section",
      {},
      h("h3", {}, title),
      h(
        "ul",
        {},
        items.map((item) => h("li", {}, item)),
      ),
    );
  const settings = differences.map(({ pool, field, before, after }) => `${pool}: ${changed(field, before, after)}`);
  return h(
    "div",
    { class: "plan" },
    list("Settings that differ", settings),
    drawPreview(change),
    list("Hosts", rows),
    list(
      "Access",
      access.map((sentence) => reworded(sentence, poolOf)),
    ),
  );
}
