// What the console proposes for a new site or subnet, in its form and in an import. The API itself proposes nothing.

/** @import {Pool, VlanRequest} from "../types.js" */

/** @typedef {{bits: 32 | 128, length: number}} Size */

/** The VLAN range proposed for a new site. It avoids VLAN 1, and the IDs from 1002 on, some of which switches reserve. */
export const VLAN_RANGE = "100-999";

/**
 * Whether a pool holds subnets rather than hosts.
 * @param {Pool} pool
 */
export function isSite({ status }) {
  return status.children > 0 || (status.defaultPrefixLength ?? status.maxPrefixLength) !== (status.family === "IPv4" ? 32 : 128);
}

/**
 * Returns the settings proposed for a new site. A site reserves no addresses, so it needs only a default prefix length, which
 * distinguishes it from a subnet while it is empty.
 * @param {Size} size
 */
export function siteDefaults({ bits, length }) {
  const usual = bits === 32 ? 24 : 64;
  return { defaultPrefixLength: length < usual ? usual : Math.max(length, Math.min(length + 2, bits - 1)) };
}

/**
 * Returns the VLAN domain and ranges proposed for a new site. The site gets its own domain even if it would inherit one, because
 * its parent may contain other sites.
 * @param {string} name
 * @param {Pool} [parent]
 */
export function siteVlanDefaults(name, parent) {
  return { vlanDomain: name, vlanRanges: parent?.status.vlanRanges?.length ? undefined : [VLAN_RANGE] };
}

/**
 * Returns the settings proposed for a new subnet. The grace period lets a host that is released by mistake get its address back
 * for a day. No gateway is proposed for a point-to-point link, which has no address to spare, or for a part of a wider link,
 * which keeps that link's gateway.
 * @param {Size} size
 * @param {Pool} [parent]
 */
export function subnetDefaults({ bits, length }, parent) {
  const needsGateway = bits - length > 1 && !parent?.status.cidrs.some(({ flat }) => flat);
  const gateway = parent?.status.cidrs[0]?.gatewayRule === "last" ? "last" : "first";
  return { usableOnly: true, gateway: needsGateway ? gateway : undefined, graceSeconds: 86400, returnByName: true };
}

/**
 * Reads `20`, `VLAN 20`, `Servers (20)`, `next` or `same-as:POOL`. An empty text has neither a value nor a problem.
 * @param {string} entry
 * @returns {{value?: VlanRequest, problem?: string}}
 */
export function parseVlan(entry) {
  const text = entry.trim();
  if (!text) return {};
  if (/^next( free)?$/i.test(text)) return { value: "next" };
  const sameAs = /^same[- ]as[: ] *(\S+)$/i.exec(text)?.[1];
  if (sameAs) return { value: { sameAs } };
  const id = Number((/^(?:vlan *)?(\d+)$/i.exec(text) ?? /^[^()]*\((\d+)\)$/.exec(text))?.[1]);
  return id >= 1 && id <= 4094 ? { value: id } : { problem: 'A VLAN is a number from 1 to 4094, "next" or "same-as:SUBNET".' };
}

/**
 * A VLAN as the value of `--vlan`.
 * @param {VlanRequest} vlan
 */
export function vlanText(vlan) {
  if (typeof vlan !== "object") return String(vlan);
  return "sameAs" in vlan ? `same-as:${vlan.sameAs}` : `shared:${vlan.shared}`;
}
