// Forms that rename a claim and move it to another block. Both name the generation that is on screen.

/** @import {Claim} from "../types.js" */
/** @import {Write} from "./form.js" */

import { h } from "../lib/dom.js";
import { duration } from "../lib/format.js";
import { splitLabels } from "../lib/host.js";
import * as ip from "../lib/ip.js";
import { tenantPath } from "../state/api.js";
import { furtherName, hostName } from "../state/dual-stack.js";
import { pools } from "../state/pools.js";
import { blockHref, go } from "../state/route.js";
import { hasRole } from "../state/session.js";
import { toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { poolOption } from "./fields.js";
import { inSequence, openDialog, refusal } from "./form.js";
import { othersField, repeatedLabelsWarning } from "./host.js";
import { nameRemedy } from "./names.js";
import { takeOutRemedy } from "./take-out.js";

const MANIFESTS = "Update any manifest or playbook that names it.";

/**
 * @param {string} tenant
 * @param {Claim} claim
 * @param {Claim[]} others The host's claims in the other address family.
 */
export function renameClaim(tenant, claim, others) {
  const { name, labels } = claim;
  const { allocatedCIDR } = claim.status;
  const namesakes = others.filter((other) => hostName(other.name) === hostName(name));
  /** @type {(from: Claim, to: string) => Write} */
  const rename = ({ name, status: { generation } }, to) => ({
    method: "POST",
    path: tenantPath(tenant, "claims", name, "rename"),
    body: { name: to, generation },
    command: ipamctl(tenant, ["claim", "rename", name, to], { generation }),
  });
  const { dnsName } = splitLabels(labels);
  const kept = `${ip.short(allocatedCIDR)}${dnsName ? ` and the DNS name ${dnsName}` : ""}`;
  openDialog(`Rename ${name}`, `${name} keeps ${kept}. ${MANIFESTS}`, {
    fields: [{ name: "name", label: "New name", required: true }, ...othersField(namesakes, "Also rename it at", "true")],
    submit: "Rename",
    remedy: nameRemedy,
    request: (values) => {
      if (!values.name || values.name === name) throw refusal("name", "Enter a name other than the current one.");
      const host = hostName(values.name);
      const rest = values.others && host !== hostName(name) ? namesakes : [];
      return inSequence([
        rename(claim, values.name),
        ...rest.map((it) => rename(it, furtherName(host, it.status.allocatedCIDR))),
      ]);
    },
    preview: (renamed) => [`${name} becomes `, h("strong", {}, renamed.name), ". The old name is free at once."],
    done: (renamed) => toast(`Renamed ${name} to ${renamed.name}.`),
  });
}

/**
 * @param {string} tenant
 * @param {Claim} claim
 */
export function moveClaim(tenant, claim) {
  const { name } = claim;
  const { generation, allocatedCIDR } = claim.status;
  const { bits, length } = ip.prefix(allocatedCIDR);
  const options = [...pools.byName.values()]
    .filter(({ status }) => ip.prefix(status.allocatedCIDRs[0] ?? "").bits === bits)
    .filter(({ name }) => hasRole("user", tenant, name))
    .map(poolOption);
  const label = length === bits ? "New address" : "New block";
  let hasTarget = false;
  openDialog(`Move ${name}`, `Enter a ${label.toLowerCase()}, or choose where to get the next free one. ${MANIFESTS}`, {
    fields: [
      { name: "cidr", label, placeholder: `now ${ip.short(allocatedCIDR)}`, codes: ["address_taken"] },
      {
        name: "pool",
        label: length === bits ? "New subnet" : "New site or subnet",
        options: [["", "Choose by address"], ...options],
        codes: ["pool_exhausted"],
      },
    ],
    submit: "Move",
    remedy: (problem, form) => takeOutRemedy(tenant, problem, form, `move ${name}`),
    request: (values) => {
      const target = { pool: values.pool || undefined, cidr: values.cidr || undefined };
      hasTarget = Boolean(target.pool || target.cidr);
      return {
        method: "POST",
        path: tenantPath(tenant, "claims", name, "move"),
        // The API needs a target. Until the user enters one, send the current block: a move to it changes nothing.
        body: { ...(hasTarget ? target : { cidr: allocatedCIDR }), generation },
        command: hasTarget ? ipamctl(tenant, ["claim", "move", name], { ...target, generation }) : "",
      };
    },
    preview: (/** @type {Claim} */ { status }) => {
      if (!hasTarget) return undefined;
      if (status.generation === generation) throw refusal("cidr", `${name} is already there. Enter another address or subnet.`);
      const pool = typeof status.pool === "string" && ` in ${status.pool}`;
      const gateway = status.gateway && `, with gateway ${status.gateway}`;
      return [`${name} gets `, h("strong", { class: "address" }, ip.short(status.allocatedCIDR)), pool, gateway, "."];
    },
    details: () => h("p", { class: "muted after-move" }, oldBlockNotice(claim)),
    warn: (moved) => repeatedLabelsWarning(tenant, moved),
    // Return undefined while there is no target, so that submitting sends nothing and the form stays open.
    pin: () => (hasTarget ? {} : /** @type {any} */ (undefined)),
    done: (/** @type {Claim} */ { status }, warning) => {
      toast(`Moved ${name} from ${ip.short(allocatedCIDR)} to ${ip.short(status.allocatedCIDR)}. ${warning}`);
      go(blockHref(status.pool, status.allocatedCIDR));
    },
  });
}

/**
 * Returns a sentence that says how long a moved claim's old block stays reserved. Without a grace period, the block is retained.
 * @param {Claim} claim
 */
function oldBlockNotice({ graceSeconds, reclaimPolicy, status }) {
  const pool = typeof status.pool === "string" ? pools.byName.get(status.pool) : undefined;
  const grace = (reclaimPolicy ?? pool?.reclaimPolicy) !== "Retain" && (graceSeconds || pool?.graceSeconds);
  const retained = pool ? "until an operator frees it, or a retention limit ends" : "for as long as its subnet's settings say";
  const period = grace && pool ? `for a grace period of ${duration(grace)}` : retained;
  return `The host uses ${ip.short(status.allocatedCIDR)} until you reconfigure it, so nobody else gets it ${period}.`;
}
