// Moves several hosts to another subnet. Each gets exactly the address that the preview showed, or is refused.

/** @import {ApiError} from "../state/api.js" */
/** @import {Claim, Pool, Problem} from "../types.js" */
/** @import {Plan, Selected, Target} from "./bulk.js" */

import { h } from "../lib/dom.js";
import { plural } from "../lib/format.js";
import * as ip from "../lib/ip.js";
import { decode, open, refused, tenantPath } from "../state/api.js";
import { descendants, isOnlyDivided, pools } from "../state/pools.js";
import { hasRole } from "../state/session.js";
import { change } from "../widgets/values.js";
import { openBulkDialog } from "./bulk.js";
import { choice, field, TEXT } from "./bulk-fields.js";
import { ipamctl } from "./command.js";
import { poolOption } from "./fields.js";
import { refusal } from "./form.js";
import { repeatedLabelsWarning } from "./host.js";

/** @typedef {Map<Target, string | ApiError>} Blocks The new block of each claim, or why it gets none. */

const INTRODUCTION =
  "Each gets a new address, and keeps its name, DNS name, MAC address, labels and note. Nobody else gets the old address " +
  "during its grace period or, without one, until an operator frees it. Reconfigure the devices afterwards.";

/**
 * @param {string} tenant
 * @param {Selected} selected
 */
export function moveClaims(tenant, { rows, noun, onSettled }) {
  const claims = rows.toSorted((one, other) => ip.compare(ip.prefix(one.cidr), ip.prefix(other.cidr)));
  const families = new Set(claims.map(({ cidr }) => ip.prefix(cidr).bits));
  const targets = descendants().filter(
    (pool) => families.has(firstBlock(pool).bits) && !isOnlyDivided(pool) && hasRole("user", tenant, pool.name),
  );
  const subnet = choice("bulk-subnet", [["", "Choose a subnet"], ...targets.map(poolOption)]);
  const mode = choice("bulk-mode", [
    ["next", "The next free ones"],
    ["keep", "Keep the host part: .23 stays .23"],
    ["from", "Consecutive, from an address"],
  ]);
  const start = h("input", { ...TEXT, id: "bulk-start", placeholder: "" });
  const startField = h("div", {}, field("First address", start));

  function plan() {
    startField.hidden = mode.value !== "from";
    const pool = targets.find(({ name }) => name === subnet.value);
    if (!pool || (mode.value === "from" && !start.value.trim())) return undefined;
    const movable = claims.filter(({ cidr }) => ip.prefix(cidr).bits === firstBlock(pool).bits);
    if (mode.value === "next") return movePlan(tenant, pool, () => nextFree(tenant, pool, movable));
    const blocks = mode.value === "keep" ? sameHostParts(pool, movable) : consecutive(pool, movable, start.value);
    return movePlan(tenant, pool, async () => blocks);
  }

  const fields = [field("New subnet", subnet), field("Addresses", mode), startField];
  const title = `Move ${plural(claims.length, noun)}`;
  openBulkDialog(claims, { title, noun, introduction: INTRODUCTION, fields, submit: "Move", done: "Moved", plan }, onSettled);
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {() => Promise<Blocks>} choose
 * @returns {Plan}
 */
function movePlan(tenant, pool, choose) {
  /** @type {Promise<Blocks> | undefined} */
  let choosing;
  /** @type {Map<Target, Claim["status"]>} */
  const results = new Map();
  return {
    changes(claim) {
      const after = results.get(claim);
      if (!after) return [];
      const space = pools.byName.get(claim.poolName ?? "")?.status.space;
      return [
        ...change("Address", ip.short(claim.cidr), ip.short(after.allocatedCIDR)),
        ...change("Gateway", claim.gateway, after.gateway),
        ...change("VRF", space, pool.status.space),
      ];
    },
    commands(claim) {
      const flags = { pool: pool.name, cidr: results.get(claim)?.allocatedCIDR, generation: claim.generation };
      return [ipamctl(tenant, ["claim", "move", claim.name], flags)];
    },
    async run({ target: claim, state }, send) {
      choosing ??= choose();
      const cidr = (await choosing).get(claim) ?? refusal("", `${pool.name} has only ${pool.status.family} addresses.`);
      if (typeof cidr !== "string") throw cidr;
      // With the generation, the node refuses to move a newer claim of this name, and a repeated request is harmless.
      const body = { pool: pool.name, cidr, generation: claim.generation };
      const moved = /** @type {Claim} */ (
        await send({ method: "POST", path: tenantPath(tenant, "claims", claim.name, "move"), body })
      );
      results.set(claim, moved.status);
      if (state === "unchecked") return repeatedLabelsWarning(tenant, moved);
    },
  };
}

/**
 * Finds the next free block of `pool` for each claim, with one dry run that creates as many new claims. Separate dry runs of the
 * moves would all get the same address.
 * @param {string} tenant
 * @param {Pool} pool
 * @param {Target[]} claims
 */
async function nextFree(tenant, pool, claims) {
  /** @type {Blocks} */
  const blocks = new Map(claims.map((claim) => [claim, claim.cidr]));
  const arriving = claims.filter((claim) => claim.poolName !== pool.name);
  if (arriving.length === 0) return blocks;
  const operations = arriving.map(({ cidr }, index) => ({
    createClaim: { name: `preview-${Date.now()}-${index}`, pool: pool.name, prefixLength: ip.prefix(cidr).length },
  }));
  const request = { method: "POST", path: tenantPath(tenant, "batch"), query: { dryRun: true } };
  const { results } = await decode(await open({ ...request, body: { atomic: false, operations } }));
  arriving.forEach((claim, index) => {
    /** @type {{body?: Claim, problem: Problem}} */
    const { body, problem } = results[index];
    blocks.set(claim, body?.status.allocatedCIDR ?? refused(problem));
  });
  return blocks;
}

/**
 * Chooses a block in `pool` for each claim, at the same offset from the start of the subnet as its old block.
 * @param {Pool} pool
 * @param {Target[]} claims
 */
function sameHostParts(pool, claims) {
  const [subnet = "", ...further] = new Set(pool.status.cidrs.map((it) => it.subnet));
  if (further.length > 0)
    throw refusal("", `${pool.name} has several networks. Use the next free addresses, or enter the first.`);
  /** @type {Blocks} */
  const blocks = new Map();
  /** @type {{name: string, block: ip.Prefix}[]} */
  const given = [];
  for (const claim of claims) {
    const old = ip.prefix(claim.cidr);
    const block = { ...old, first: ip.prefix(subnet).first + old.first - ip.prefix(claim.subnet ?? claim.cidr).first };
    // Refuse a block that overlaps one given to an earlier claim, because their separate dry runs would both pass.
    const rival = given.find((other) => ip.contains(other.block, block) || ip.contains(block, other.block));
    blocks.set(claim, rival ? refusal("", `${rival.name} has the same host part.`) : inside(pool, block));
    given.push({ name: claim.name, block });
  }
  return blocks;
}

/**
 * @param {Pool} pool
 * @param {Target[]} claims
 * @param {string} text The first address.
 */
function consecutive(pool, claims, text) {
  const start = ip.parse(text);
  if (!start || text.includes("/") || typeof inside(pool, start) !== "string") {
    throw refusal("", `Enter a host address in ${pool.status.allocatedCIDRs.join(" or ")}.`);
  }
  /** @type {Blocks} */
  const blocks = new Map();
  let next = start.first;
  for (const claim of claims) {
    const old = ip.prefix(claim.cidr);
    // Round `next` up to a multiple of the block's size, where a block must start.
    const block = ip.resize({ ...start, first: next + ip.size(old) - 1n }, old.length);
    blocks.set(claim, inside(pool, block));
    next = block.first + ip.size(block);
  }
  return blocks;
}

/**
 * The block as a CIDR, or a refusal if a host of the pool cannot have it.
 * @param {Pool} pool
 * @param {ip.Prefix} block
 */
function inside({ name, status }, block) {
  const part = status.cidrs.find(({ cidr }) => ip.contains(ip.prefix(cidr), block));
  if (!part) return refusal("", `Its new address would be outside ${name}.`);
  // Refuse the network and broadcast addresses. A pool without `usableOnly` grants them to an exact request, but the
  // user has not typed this address.
  const subnet = ip.prefix(part.subnet);
  const isEnd = block.first === subnet.first || (block.bits === 32 && block.first === subnet.first + ip.size(subnet) - 1n);
  const isUnusable = isEnd && block.length === block.bits && ip.size(subnet) > 2n;
  return isUnusable ? refusal("", `${ip.address(block)} is the network or broadcast address of ${name}.`) : ip.cidr(block);
}

/** @param {Pool} pool */
function firstBlock({ status }) {
  return ip.prefix(status.allocatedCIDRs[0] ?? "");
}
