// Adds a site around existing subnets. The API takes two requests: one inserts the pool, and one saves its settings.

/** @import {PlanChange} from "../types.js" */
/** @import {Values} from "./form.js" */

import { plural } from "../lib/format.js";
import { open, problemOf, tenantPath } from "../state/api.js";
import { pools } from "../state/pools.js";
import { go, poolHref } from "../state/route.js";
import { toast } from "../widgets/parts.js";
import { ipamctl } from "./command.js";
import { words } from "./fields.js";
import { openDialog, refusal } from "./form.js";
import { poolEdit } from "./pool-fields.js";

/**
 * @param {string} tenant
 * @param {Values} values The values of the form "Add a site".
 * @param {Values} settings
 * @param {() => void} onInserted
 */
export async function insertSite(tenant, { name = "", cidr, parent, space, owner }, settings, onInserted) {
  const { body, flags } = poolEdit(settings, undefined, pools.byName.get(parent ?? ""));
  const edit = {
    method: "PATCH",
    path: tenantPath(tenant, "pools", name),
    body,
    command: ipamctl(tenant, ["pool", "edit", name], flags),
  };
  const place = parent ? { parent } : { space: space || undefined };
  /** @param {PlanChange} change */
  const inside = ({ after }) => after.flatMap((it) => (it.parent === name && pools.byName.get(it.name)) || []);
  const done = () => toast(`Added ${name}.`);
  openDialog(`Add ${name} around the existing subnets?`, "They keep their addresses, hosts and VLANs.", {
    fields: [],
    submit: "Add site",
    request() {
      if (owner) throw refusal("owner", "A site around existing subnets cannot have an owner. Cancel, and empty that field.");
      const command = `${ipamctl(tenant, ["pool", "insert", name], { cidr: words(cidr), ...place })} && ${edit.command}`;
      return { method: "POST", path: `${edit.path}/insert`, body: { cidrs: words(cidr), ...place }, command };
    },
    preview: (change) => `${name} will hold ${plural(inside(change).length, "subnet")}.`,
    async warn(change) {
      const other = inside(change).find(({ vlanDomain }) => vlanDomain && vlanDomain !== body.vlanDomain);
      return other ? `${other.name} stays in the VLAN domain ${other.vlanDomain}, so ${name} can use its VLAN again.` : "";
    },
    async done() {
      onInserted();
      const problem = await open(edit).then(() => undefined, problemOf);
      const advice = `${problem?.detail} Try again, or cancel and edit the site.`;
      const retry = { fields: [], submit: "Save settings", request: () => edit, done };
      if (problem) return openDialog(`${name} was added, but saving its settings failed`, advice, retry);
      done();
      go(poolHref(name));
    },
  });
}
