// The remedies that a form offers if a host is to get an address that is excluded, reserved or in its grace period.
//
// The API has no request that both frees an address and assigns it. So the form takes the address out of its range only
// when the user submits, assigns the address with the next request, and restores the range if that request is refused.

/** @import {Content} from "../lib/dom.js" */
/** @import {Range} from "../lib/range.js" */
/** @import {Request} from "../state/api.js" */
/** @import {Allocation, Claim, Lookup, Pool, Problem} from "../types.js" */
/** @import {Form, Step} from "./form.js" */

import { h } from "../lib/dom.js";
import * as ip from "../lib/ip.js";
import {
  between,
  covers,
  endRanges,
  exclusionsOf,
  parseRange,
  poolRanges,
  rangeOfBlock,
  rangeText,
  without,
} from "../lib/range.js";
import { decode, get, open, tenantPath } from "../state/api.js";
import { poolOf } from "../state/dual-stack.js";
import { hasRole } from "../state/session.js";
import { button } from "../widgets/parts.js";
import { reclaimBlock } from "./claim.js";
import { refusal } from "./form.js";
import { canEditPool, freeFormer } from "./range.js";

const LATEST = { consistency: "linearizable" };

/**
 * @param {string} tenant
 * @param {Problem} problem
 * @param {Form} form A form with addresses in the fields `cidr` and `otherCidr`. Both are taken out of their ranges.
 * @param {string} action What the form does, such as "add the host".
 * @returns {Content}
 */
export function takeOutRemedy(tenant, { code, cidr = "", held }, form, action) {
  const [address, pool] = [ip.parse(cidr), poolOf(held?.pool)];
  if (code !== "address_taken" || !held || !pool || !address || address.length < address.bits) return undefined;
  const entry = rangeOfBlock(poolRanges(pool), held);
  const isFormer = entry?.list === "former" && entry.was !== "DhcpRange";
  if (held.phase !== "Released" && !isFormer && !isInRange(held, pool)) return undefined;
  if (!mayFree(tenant, held, pool)) return h("small", {}, `An operator of ${pool.name} can free this address for you.`);
  if (held.phase === "Released") return button("Free it now…", () => reclaimBlock(tenant, held, form.refresh));
  if (isFormer) return button("Free it now…", () => freeFormer(tenant, pool, entry, form.refresh));
  const typed = () => [form.values().cidr, form.values().otherCidr].flatMap((text) => ip.parse(text ?? "") ?? []);
  // Check that the address is still in the form, because the button stays for a moment after the user has typed
  // another.
  const submit = () =>
    typed().some((one) => ip.compare(one, address) === 0) &&
    form.submitAfter(typed().map((one) => takeOut(tenant, one, held.space)));
  return [
    button(`Take ${ip.address(address)} out of the range, and ${action}`, submit),
    h("small", {}, `The rest of the range stays reserved.${typed().length > 1 ? " The same goes for the other address." : ""}`),
  ];
}

/**
 * Whether an allocation is a part of an excluded or reserved range, from which one address can be taken.
 * @param {Allocation} allocation
 * @param {Pool} pool
 */
export function isInRange(allocation, pool) {
  const { claim, purpose, phase, reservedAs } = allocation;
  if (claim) return purpose === "Reservation" && phase !== "Released";
  if (reservedAs === "Exclusion") return rangeOfBlock(poolRanges(pool), allocation)?.list !== "former";
  return reservedAs === "EndReservation";
}

/** @type {(tenant: string, held: Allocation, pool: Pool) => boolean} */
function mayFree(tenant, { claim, phase }, pool) {
  return claim && phase !== "Released" ? hasRole("user", tenant, pool.name) : canEditPool(tenant, pool);
}

/**
 * The step that takes an address out of its excluded or reserved range. It does nothing if the address is in no such range.
 * @param {string} tenant
 * @param {ip.Prefix} address
 * @param {string} space
 * @returns {Step}
 */
function takeOut(tenant, address, space) {
  return async () => {
    /** @type {Lookup} */
    const { allocation, claim } = await get(tenantPath(tenant, "lookup", ip.cidr(address)), { space, ...LATEST });
    if (typeof allocation?.pool !== "string") return undefined;
    /** @type {Pool} */
    const pool = await get(tenantPath(tenant, "pools", allocation.pool), LATEST);
    if (!isInRange(allocation, pool)) return undefined;
    const undo = await (claim ? splitReservation(tenant, claim, address) : splitExclusions(tenant, pool, between(address)));
    return { undo, remains: `${ip.address(address)} is not reserved any more.` };
  };
}

/**
 * Removes an address from all exclusions, and returns a function that undoes this. The reserved addresses at a pool's start or
 * end cannot have a gap, so the same request turns them into an exclusion if they include the address.
 * @param {string} tenant
 * @param {Pool} pool
 * @param {Range} address
 */
async function splitExclusions(tenant, pool, address) {
  const ends = endRanges(pool);
  const end = ends.find(({ range }) => covers(range, address))?.end;
  const converted = ends.filter((it) => it.end === end).map(({ range }) => ({ addresses: rangeText(range), reason: "reserved" }));
  const exclude = [...exclusionsOf(pool), ...converted].flatMap((entry) => {
    const range = parseRange(entry.addresses);
    return range && covers(range, address)
      ? without(range, address).map((rest) => ({ ...entry, addresses: rangeText(rest) }))
      : entry;
  });
  /** @type {(from: Pool, body: object) => Promise<Pool>} */
  const edit = ({ name, status }, body) =>
    write({
      method: "PATCH",
      path: tenantPath(tenant, "pools", name),
      headers: { "If-Revision": String(status.revision) },
      body,
    });
  const edited = await edit(pool, { exclude, reservations: end && { [end]: 0 } });
  return () => edit(edited, { exclude: exclusionsOf(pool), reservations: end && pool.reservations });
}

/**
 * Replaces a reservation with reservations of its other addresses, in one atomic batch. The largest part keeps the name.
 * @param {string} tenant
 * @param {Claim} claim
 * @param {ip.Prefix} address
 */
async function splitReservation(tenant, claim, address) {
  const { name, owner, description, labels, annotations, purpose, status } = claim;
  if (status.manager) throw refusal("", `${status.manager} manages the reservation ${name}. Change it there.`);
  if (status.expiresAt) throw refusal("", `The reservation ${name} has a lease, which its parts would lose. Release it instead.`);
  const block = ip.prefix(status.allocatedCIDR);
  const parts = Array.from({ length: address.bits - block.length }, (_, index) => {
    const half = ip.resize(address, block.length + index + 1);
    const cidr = ip.cidr({ ...half, first: half.first ^ ip.size(half) });
    return { name: index === 0 ? name : `${name}-${cidr.replace("/", "-")}`, cidr };
  });
  /** @type {(old: Claim[], next: {name: string, cidr: string}[]) => Promise<Claim[]>} */
  const replace = async (old, next) => {
    const operations = [
      ...old.map((it) => ({ releaseClaim: { name: it.name, generation: it.status.generation } })),
      ...next.map((it) => ({ createClaim: { ...it, pool: status.pool, purpose, owner, description, labels, annotations } })),
    ];
    /** @type {{results: {body: Claim}[]}} */
    const { results } = await write({ method: "POST", path: tenantPath(tenant, "batch"), body: { atomic: true, operations } });
    return results.slice(old.length).map(({ body }) => body);
  };
  const created = await replace([claim], parts);
  return () => replace(created, [{ name, cidr: status.allocatedCIDR }]);
}

/** @param {Request} request */
async function write(request) {
  return decode(await open(request));
}
