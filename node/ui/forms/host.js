// The fields of claim forms for a host's DNS name and MAC address, and the warning if either is in use.

/** @import {Claim, Labels, Page, PoolRef, SearchHit} from "../types.js" */
/** @import {Field, Values} from "./form.js" */

import { macsInLabel, parseDnsName, parseMac, splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { list, problemOf, tenantPath } from "../state/api.js";
import { pools } from "../state/pools.js";
import { refusal } from "./form.js";

const HITS_MAX = 1000;
/** The fields for a host's DNS name and MAC address. Each `name` is also the label's key and the flag of `ipamctl`. */
const FIELDS = [
  { name: "dns-name", label: "DNS name", example: "web.example.org", parse: parseDnsName },
  { name: "mac", label: "MAC address", example: "02:00:5e:10:00:01", parse: parseMac },
];

/**
 * @param {Labels} [labels]
 * @returns {Field[]}
 */
export function hostFields(labels) {
  return FIELDS.map(({ name, label, example }) => ({
    name,
    label,
    placeholder: `optional, such as ${example}`,
    value: labels?.[name],
  }));
}

/**
 * The checkbox that extends a change to a host's claims in the other address family, if it has any.
 * @param {Claim[]} others
 * @param {string} action
 * @param {"true" | ""} value
 * @returns {Field[]}
 */
export function othersField(others, action, value) {
  const addresses = others.map(({ status }) => ip.short(status.allocatedCIDR)).join(", ");
  return addresses ? [{ name: "others", label: `${action} ${addresses}`, type: "checkbox", value }] : [];
}

/**
 * The fields that were edited, as a merge patch of the labels and as `ipamctl` flags. An emptied field removes its label.
 * @param {Values} edited
 * @param {object} [typed] The labels entered in the field "Labels", which must not include `dns-name` or `mac`.
 */
export function hostEdit(edited, typed = {}) {
  const entries = FIELDS.flatMap(({ name, label, parse }) => {
    if (Object.hasOwn(typed, name)) throw refusal("labels", `Enter ${name} in the field "${label}".`);
    const text = edited[name];
    if (text === undefined) return [];
    const { value = null, problem } = text ? parse(text) : {};
    if (problem) throw refusal(name, `Not a ${label}: ${problem}.`);
    return [{ name, value }];
  });
  return {
    patch: Object.fromEntries(entries.map(({ name, value }) => [name, value])),
    flags: Object.fromEntries(entries.map(({ name, value }) => [name, value ?? "none"])),
  };
}

/**
 * Returns a warning if a claim has a host's DNS name or MAC address, but holds more than one address.
 * @param {Claim} claim
 */
export function subnetWarning({ labels, status }) {
  const { dnsName, mac } = splitLabels(labels);
  const { bits, length } = ip.prefix(status.allocatedCIDR);
  return (dnsName || mac) && length < bits ? `This is a whole /${length}. One host usually needs the size /${bits}.` : "";
}

/**
 * Returns a warning if another claim has this claim's DNS name in the same address family, or its MAC address in the same subnet.
 * Also warns if the check fails.
 * @param {string} tenant
 * @param {Claim} claim An existing claim, or the result of a dry run.
 */
export async function repeatedLabelsWarning(tenant, claim) {
  const warnings = await Promise.all(FIELDS.map(({ name }) => labelWarning(tenant, claim, name)));
  return warnings.filter(Boolean).join(" ");
}

/**
 * @param {string} tenant
 * @param {Claim} claim
 * @param {string} key
 */
async function labelWarning(tenant, { name, labels, status }, key) {
  const isMac = key === "mac";
  const normalized = (text = "") => (isMac ? macsInLabel(text) : [parseDnsName(text).value]);
  const [value] = normalized(labels?.[key]);
  if (!value) return "";
  const used = isMac ? `MAC address ${value} is already used in ${status.subnet}` : `DNS name ${value} is already used`;
  const subnet = ip.prefix(status.subnet);
  /** @param {PoolRef} [pool] */
  const spaceOf = (pool) => (typeof pool === "string" ? pools.byName.get(pool)?.status.space : undefined);
  const space = spaceOf(status.pool);
  try {
    /** @type {Page<SearchHit>} Uses the search, because a label selector would miss the value in another notation. */
    const { items } = await list(tenantPath(tenant, "search"), { q: value }, HITS_MAX);
    const others = items.filter(
      (hit) =>
        hit.kind === "Claim" &&
        hit.name !== name &&
        hit.cidrs?.some((cidr) => (isMac ? ip.contains(subnet, ip.prefix(cidr)) : subnet.bits === ip.prefix(cidr).bits)) &&
        normalized(hit.labels?.[key]).includes(value) &&
        // The space of another tenant's pool is unknown, so assume that it is the same as this claim's space.
        (!space || space === (spaceOf(hit.pool) ?? space)),
    );
    const names = others.map((hit) => hit.name).join(", ");
    return names && `The ${used} by ${names}.`;
  } catch (error) {
    return `Could not check whether the ${used}. ${problemOf(error).detail}`;
  }
}
