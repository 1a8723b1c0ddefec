// The form that records a host: one address, or one of each family in an atomic batch.

/** @import {Allocation, Claim, Lookup, Pool, SearchHit} from "../types.js" */
/** @import {Field, Form, Values} from "./form.js" */

import { h } from "../lib/dom.js";
import { splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { isSite } from "../lib/pool-defaults.js";
import { takenSentence } from "../lib/refusals.js";
import { ApiError, decode, get, isTemporary, list, open, problemOf, tenantPath } from "../state/api.js";
import { furtherName, hostName, isHost, matchingSubnet, otherFamily, poolOf } from "../state/dual-stack.js";
import { descendants, pools, siteMembers } from "../state/pools.js";
import { blockHref, go } from "../state/route.js";
import { hasRole } from "../state/session.js";
import { toast } from "../widgets/parts.js";
import { claimRequest, holderFields } from "./claim.js";
import { NAME, poolOption } from "./fields.js";
import { openDialog, refusal } from "./form.js";
import { repeatedLabelsWarning } from "./host.js";
import { nameRemedy } from "./names.js";
import { canEditPool } from "./range.js";
import { takeOutRemedy } from "./take-out.js";

/** @typedef {{cidr?: string, prefixLength?: number, router?: boolean, inDhcpRange?: boolean}} Block */
/** @typedef {{pool: Pool, block: Block}} Placement */
/** @typedef {"router" | "inDhcpRange"} Kind */

const NEXT_FREE = "the next free one";
const ROWS_MAX = 1000;
/** @type {Record<string, Kind>} Maps an address's `reservedAs` to the field that lets a claim take that address. */
export const KINDS = { Gateway: "router", DhcpRange: "inDhcpRange", FormerDhcpRange: "inDhcpRange" };
const KIND_FIELDS = {
  router: { label: "This is the router", place: "a gateway" },
  inDhcpRange: { label: "Fixed host in a DHCP range: no other client leases the address", place: "in a DHCP range" },
};

/**
 * Whether the user may claim a single address of a pool.
 * @param {string} tenant
 * @param {Pool} pool
 */
export function canAddHost(tenant, pool) {
  return (
    hasRole("user", tenant, pool.name) && pool.status.maxPrefixLength === ip.prefix(pool.status.allocatedCIDRs[0] ?? "").bits
  );
}

/**
 * The subnets from which the user may give a host of this pool an address of the other family.
 * @param {string} tenant
 * @param {Pool} pool
 */
export function otherSubnets(tenant, pool) {
  return otherFamily(pool).filter((other) => !isSite(other) && canAddHost(tenant, other));
}

/**
 * The subnets of a site, or of the tenant, to which the user may add a host.
 * @param {string} tenant
 * @param {Pool} [site]
 */
export function hostSubnets(tenant, site) {
  /** @type {(pool: Pool) => boolean} Whether a pool takes hosts. A subnet with hosts still does once it has a child pool. */
  const holdsHosts = (pool) =>
    !isSite(pool) || (pool.status.claims.allocated > 0 && pool.status.defaultPrefixLength === pool.status.maxPrefixLength);
  return (site ? [site, ...siteMembers(site.name)] : descendants()).filter(
    (pool) => holdsHosts(pool) && canAddHost(tenant, pool),
  );
}

/**
 * Opens the dialog that records a host at the next free address, or at one that the user enters.
 * @param {string} tenant
 * @param {Pool} [pool] The host's subnet. If absent, the form asks for it.
 * @param {string} [address]
 * @param {Kind} [kind] Set if `address` is reserved, so that only a router or a fixed host can have it.
 */
export function addHost(tenant, pool, address, kind) {
  openHostForm(tenant, pool ? [pool] : hostSubnets(tenant), address, kind);
}

/**
 * Opens the dialog "Add a host" with a choice of the subnets of `site`, or of the whole tenant.
 * @param {string} tenant
 * @param {Pool} [site]
 */
export function addHostIn(tenant, site) {
  openHostForm(tenant, hostSubnets(tenant, site));
}

/**
 * @param {string} tenant
 * @param {Pool[]} subnets
 * @param {string} [address]
 * @param {Kind} [kind]
 */
function openHostForm(tenant, subnets, address, kind) {
  const only = subnets.length === 1 ? subnets[0] : undefined;
  /** @param {Values} values */
  const chosen = (values) => only ?? subnets.find(({ name }) => name === values.pool);
  /** @type {Field} */
  const choice = { name: "pool", label: "Subnet", options: [["", "Choose, or enter an address"], ...subnets.map(poolOption)] };
  const editable = subnets.find((pool) => canEditPool(tenant, pool));
  const [title, what] = kind === "router" ? ["Record the router", "the router"] : ["Add a host", "a server or another device"];
  let typedName = "";
  let isOtherDevice = false;
  openDialog(title, `Records ${what}${only ? ` in ${only.name}` : ""}.`, {
    fields: [
      NAME,
      ...(only ? [] : [choice]),
      { name: "cidr", label: "Address", value: address, placeholder: NEXT_FREE, codes: ["pool_exhausted"] },
      { name: "otherPool", label: "", options: [] },
      { name: "otherCidr", label: "" },
      ...holderFields(),
      ...(editable ? kindFields(tenant, editable, kind) : []),
    ],
    submit: kind === "router" ? "Record router" : "Add host",
    adapt({ values, propose }) {
      const typed = ip.parse(values().cidr ?? "");
      const around = typed ? subnets.filter((pool) => contains(pool, typed)) : [];
      propose("pool", { value: around.length === 1 ? around[0]?.name : "" });
      const pool = chosen(values());
      const [subnet, second] = pool ? secondFields(tenant, pool, [["", `None: ${pool.status.family} only`]], kind) : [];
      propose("cidr", { label: subnet && `${pool?.status.family} address` });
      propose("otherPool", { options: [], ...subnet, hidden: !subnet });
      propose("otherCidr", { label: "Second address", ...second, hidden: !second });
    },
    async request(values, _, form) {
      const pool = chosen(values);
      if (!pool) throw refusal("pool", "Choose a subnet.", "required");
      typedName = values.name ?? "";
      const request = await hostRequest(tenant, pool, form);
      isOtherDevice = request.isOtherDevice;
      return request;
    },
    details(answer) {
      const { name } = answer.results?.[0].body ?? answer;
      const text = isOtherDevice
        ? `The name ${typedName} is taken, so this host gets the name ${name}.`
        : `A host named ${typedName} exists. This adds an address to it, as ${name}. For another device, change the name.`;
      return typedName && name !== typedName && h("p", { class: "callout warning" }, text);
    },
    remedy: (problem, form) => nameRemedy(problem, form) ?? takeOutRemedy(tenant, problem, form, "add the host"),
    ...outcome(tenant),
  });
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {Form} form
 */
async function hostRequest(tenant, pool, form) {
  const [values, entered] = [form.values(), form.entered()];
  const first = await place(tenant, pool, values, "cidr");
  const address = ip.parse(first.block.cidr ?? "");
  if (address && !contains(pool, address)) throw refusal("cidr", `This address is in ${first.pool.name}, not in ${pool.name}.`);
  const other = await placeSecond(tenant, pool, values, entered);
  checkKinds(values, [first, other]);
  // Dry-run each claim by itself before building the batch, so that a refusal appears at that claim's own field.
  const one = await firstRequest(tenant, first, values);
  if (!other) return one;
  if (one.existing?.status.pool === other.pool.name) {
    const address = ip.short(one.existing.status.allocatedCIDR);
    throw refusal("otherPool", `${values.name} already has ${address} in this subnet. Choose None.`);
  }
  const two = await secondRequest(tenant, other, values);
  const operations = [one, two].map(({ body }) => ({ createClaim: body }));
  const command = `${one.command} && ${two.command}`;
  return {
    isOtherDevice: one.isOtherDevice,
    method: "POST",
    path: tenantPath(tenant, "batch"),
    body: { atomic: true, operations },
    command,
  };
}

/**
 * @param {Pool} pool
 * @param {ip.Prefix} address
 */
function contains({ status }, address) {
  return status.allocatedCIDRs.some((cidr) => ip.contains(ip.prefix(cidr), address));
}

/**
 * Opens the dialog that gives a host an address of the other family.
 * @param {string} tenant
 * @param {Pool} pool
 * @param {Claim} claim
 */
export function addSecondAddress(tenant, pool, { name, owner = "", description = "", labels, router }) {
  const { dnsName = "", mac = "" } = splitLabels(labels);
  const kind = router ? "router" : undefined;
  const host = { name: hostName(name), owner, description, "dns-name": dnsName, mac };
  openDialog(`Add an ${otherName(pool)} address to ${host.name}`, "It gets the same owner, note, DNS name and MAC address.", {
    fields: [...secondFields(tenant, pool, [["", "Choose by address"]], kind), ...kindFields(tenant, pool, kind)],
    submit: "Add address",
    async request(values, edited) {
      const other = await placeSecond(tenant, pool, values, edited.otherPool ? edited : {});
      if (!other) throw refusal("otherCidr", "Enter an address, or choose a subnet.");
      checkKinds(values, [other]);
      return secondRequest(tenant, other, host);
    },
    remedy: (problem, form) => takeOutRemedy(tenant, problem, form, "add it"),
    ...outcome(tenant),
  });
}

/**
 * The address family that a pool does not have.
 * @param {Pool} pool
 */
export function otherName({ status }) {
  return status.family === "IPv4" ? "IPv6" : "IPv4";
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {[string, string][]} options
 * @param {Kind} [kind]
 * @returns {Field[]}
 */
function secondFields(tenant, pool, options, kind) {
  const subnets = otherSubnets(tenant, pool);
  if (subnets.length === 0) return [];
  const match = matchingSubnet(pool);
  const value = subnets.find((subnet) => subnet === match && subnet.status.phase === "Ready")?.name ?? "";
  options.push(...subnets.map(poolOption));
  return [
    { name: "otherPool", label: `${otherName(pool)} subnet`, options, value, hint: value && "Proposed by its VLAN or name." },
    { name: "otherCidr", label: `${otherName(pool)} address`, placeholder: kind === "router" ? "its gateway" : NEXT_FREE },
  ];
}

/**
 * @param {string} tenant
 * @param {Pool} pool
 * @param {Kind} [expected]
 * @returns {Field[]}
 */
function kindFields(tenant, pool, expected) {
  if (!canEditPool(tenant, pool)) return [];
  return Object.entries(KIND_FIELDS).map(([name, { label }]) => ({
    name,
    label,
    type: "checkbox",
    // Tick only the router's checkbox in advance. Only the user can confirm that no DHCP client has leased an address.
    value: name === expected && name === "router" ? "true" : "",
    advanced: name !== expected,
  }));
}

/**
 * Returns the pool and the block to claim for the address in `field`. The block has `router` or `inDhcpRange` set if only a
 * router or a fixed host can have the address.
 * @param {string} tenant
 * @param {Pool} pool Allocates the address if the field is empty.
 * @param {Values} values
 * @param {string} field
 * @returns {Promise<Placement>}
 */
async function place(tenant, pool, values, field) {
  const { family, space, maxPrefixLength, cidrs } = pool.status;
  const gateway = cidrs.find(({ cidr, gateway }) => gateway && ip.contains(ip.prefix(cidr), ip.prefix(gateway)))?.gateway;
  const text = values[field] || (values.router && gateway);
  if (!text) return { pool, block: { prefixLength: maxPrefixLength } };
  const address = ip.parse(text);
  if (!address || address.length < address.bits) throw refusal(field, "Enter one address, without a prefix length.");
  if (address.bits !== maxPrefixLength) throw refusal(field, `Enter an ${family} address.`);
  /** @type {Lookup} */
  const lookup = await get(tenantPath(tenant, "lookup", ip.cidr(address)), { space });
  const innermost = lookup.pools.at(-1);
  const source = typeof innermost === "string" && pools.byName.get(innermost);
  if (!source) throw refusal(field, `No subnet of this tenant contains ${ip.address(address)}.`);
  const kind = KINDS[lookup.allocation?.reservedAs ?? ""];
  if (kind && lookup.allocation && !values[kind]) {
    const fact = takenSentence(ip.cidr(address), lookup.allocation, poolOf);
    if (kind in values) throw refusal(kind, `${fact} Confirm this, or use another address.`);
    throw refusal(field, `${fact} An operator of ${source.name} can add a host there.`);
  }
  return { pool: source, block: { cidr: ip.cidr(address), ...(kind && { [kind]: true }) } };
}

/**
 * Returns the pool and the block for the host's address of the other family, or undefined if the form asks for none. A typed
 * address overrides the proposed subnet, but not a subnet that the user chose.
 * @param {string} tenant
 * @param {Pool} pool
 * @param {Values} values
 * @param {Values} edited
 */
async function placeSecond(tenant, pool, values, edited) {
  const subnet = pools.byName.get(values.otherPool ?? "") ?? (values.otherCidr ? otherFamily(pool)[0] : undefined);
  if (!subnet && values.otherPool) throw refusal("otherPool", "This subnet no longer exists.");
  if (!subnet && values.otherCidr) throw refusal("otherCidr", `The VRF of ${pool.name} has no ${otherName(pool)} subnet.`);
  const placed = subnet && (await place(tenant, subnet, values, "otherCidr"));
  if (placed && edited.otherPool !== undefined && edited.otherPool !== placed.pool.name)
    throw refusal("otherCidr", `This address is in ${placed.pool.name}. Choose that subnet, or empty the address.`);
  return placed;
}

/**
 * @param {Values} values
 * @param {(Placement | undefined)[]} placements
 */
function checkKinds(values, placements) {
  for (const [kind, { place }] of Object.entries(KIND_FIELDS)) {
    if (values[kind] && !placements.some((it) => it && kind in it.block))
      throw refusal(kind, `Enter an address that is ${place}.`);
  }
}

/**
 * Returns the request for the host's first claim, which has the host's name. If a host in another subnet already has that name,
 * the claim gets a name that also contains its address.
 * @param {string} tenant
 * @param {Placement} placement
 * @param {Values} values
 */
async function firstRequest(tenant, placement, values) {
  const { name = "" } = values;
  const request = claimRequest(tenant, placement.pool.name, values, placement.block);
  try {
    await dryRun(request);
    return { ...request, isOtherDevice: false, existing: undefined };
  } catch (error) {
    if (!NAME.codes?.includes(problemOf(error).code)) throw atAddress(error, "cidr");
    /** @type {Claim} */
    const existing = await get(tenantPath(tenant, "claims", name));
    if (!isHost(existing)) throw error;
    /** @type {SearchHit[]} */
    const hits = (await list(tenantPath(tenant, "search"), { q: name }, ROWS_MAX)).items;
    const here = hits.find((hit) => hit.kind === "Claim" && hit.pool === placement.pool.name && hostName(hit.name) === name);
    if (here) throw refusal("name", `${name} already has ${ip.short(here.cidrs?.[0] ?? "")} in this subnet.`);
    if (existing.status.pool === placement.pool.name) throw error;
    const isOtherDevice = poolOf(existing.status.pool)?.status.space !== placement.pool.status.space;
    const further = await furtherRequest(tenant, placement, values).catch((error) => Promise.reject(atAddress(error, "cidr")));
    return { ...further, isOtherDevice, existing };
  }
}

/**
 * Attaches an `address_taken` error to a form field, because the API does not say which of a host's two addresses is taken.
 * @param {unknown} error
 * @param {string} field
 */
function atAddress(error, field) {
  return error instanceof ApiError && error.problem.code === "address_taken" ? new ApiError({ ...error.problem, field }) : error;
}

/** @type {typeof furtherRequest} Like `furtherRequest`, but shows refusals at the field for the host's second address. */
async function secondRequest(tenant, placement, values) {
  try {
    return await furtherRequest(tenant, placement, values);
  } catch (error) {
    const problem = problemOf(error);
    throw isTemporary(problem) || problem.code === "address_taken"
      ? atAddress(error, "otherCidr")
      : refusal("otherCidr", problem.detail);
  }
}

/**
 * Returns the request for an additional claim of a host. The claim's name contains its address, which a dry run finds first.
 * @param {string} tenant
 * @param {Placement} placement
 * @param {Values} values
 */
async function furtherRequest(tenant, { pool, block }, values) {
  // Look for a released claim of this host: during its grace period, an address returns only to the claim name that had
  // it.
  const query = { pool: pool.name, phase: "Released", owner: values.owner };
  /** @type {Allocation[]} */
  const released = block.cidr ? [] : (await list(tenantPath(tenant, "allocations"), query, ROWS_MAX)).items;
  const former = released.find(({ claim, cidr }) => claim === furtherName(values.name ?? "", cidr))?.claim;
  const known = block.cidr && values.name ? furtherName(values.name, block.cidr) : former;
  const found = await dryRun(claimRequest(tenant, pool.name, { ...values, name: known ?? "" }, block));
  const cidr = found.status.allocatedCIDR;
  const name = furtherName(values.name || "NAME", cidr);
  return claimRequest(tenant, pool.name, { ...values, name }, { ...block, prefixLength: undefined, cidr });
}

/**
 * @param {ReturnType<typeof claimRequest>} request
 * @returns {Promise<Claim>}
 */
async function dryRun(request) {
  const response = await open({ ...request, query: { dryRun: true } });
  return newClaim(await decode(response), response.status);
}

/**
 * Returns `claim`, or throws a refusal if it already existed (status 200). The API treats a repeated claim as a success, but the
 * user asked for a new address.
 * @param {Claim} claim
 * @param {number} status
 */
function newClaim(claim, status) {
  if (status === 200) throw refusal("name", `A host with this name already has ${ip.short(claim.status.allocatedCIDR)}.`);
  return claim;
}

/**
 * Returns the form callbacks `preview`, `warn` and `done`, which report the response to a single claim or to a batch.
 * @param {string} tenant
 */
function outcome(tenant) {
  /** @typedef {Claim | {results: {body: Claim, status: number}[]}} Answer */
  /** @type {(answer: Answer, status?: number) => Claim[]} */
  const claimsOf = (answer, status) =>
    "results" in answer
      ? answer.results.map((result) => newClaim(result.body, status ? result.status : 0))
      : [newClaim(answer, status ?? 0)];
  /** @param {Claim} claim */
  const addressOf = (claim) => ip.short(claim.status.allocatedCIDR);
  return {
    /** @type {(answer: Answer, status: number) => (string | HTMLElement)[]} */
    preview: (answer, status) => [
      ...claimsOf(answer, status).flatMap((claim, index) => [
        index > 0 ? " and " : "The host gets ",
        h("strong", { class: "address" }, addressOf(claim)),
      ]),
      ".",
    ],
    /** @param {Answer} answer */
    async warn(answer) {
      const warnings = await Promise.all(claimsOf(answer).map((claim) => repeatedLabelsWarning(tenant, claim)));
      return [...new Set(warnings)].filter(Boolean).join(" ");
    },
    /** @type {(answer: Answer, warning: string) => void} */
    done(answer, warning) {
      const [first, ...more] = claimsOf(answer);
      if (!first) return;
      go(blockHref(first.status.pool, first.status.allocatedCIDR));
      toast(`Added ${hostName(first.name)} at ${[first, ...more].map(addressOf).join(" and ")}. ${warning}`);
    },
  };
}
