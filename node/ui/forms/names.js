// Proposes a replacement for a name that is taken or not valid.

/** @import {Problem} from "../types.js" */
/** @import {Form} from "./form.js" */

import { nameFrom } from "../sheet/words.js";
import { pools } from "../state/pools.js";
import { button } from "../widgets/parts.js";

/**
 * A valid name like `name` that no site or subnet has or had. Empty if `name` has no usable character.
 * @param {string} name
 * @param {{site?: string, family?: string}} place Where the site or subnet is, and whether it is IPv4 or IPv6.
 */
export function freePoolName(name, { site, family }) {
  const all = [...pools.byName.values()];
  const taken = new Set(all.flatMap((pool) => [pool, ...(pool.status.aliases ?? [])]).map((it) => it.name));
  let candidate = nameFrom(name);
  /** @param {string} other */
  const isInSite = (other) => [pools.byName.get(other)?.parent, pools.byName.get(other)?.labels?.site].includes(site);
  if (site && taken.has(candidate) && !isInSite(candidate) && candidate !== site) candidate = nameFrom(`${site}-${candidate}`);
  const twin = pools.byName.get(candidate);
  if (twin && family && twin.status.family !== family) candidate += family === "IPv6" ? "-v6" : "-v4";
  const stem = candidate;
  for (let number = 2; taken.has(candidate); number++) candidate = `${stem}-${number}`;
  return candidate;
}

/**
 * The button that enters a proposed name, if the problem is with the field `name`.
 * @param {Problem} problem
 * @param {Form} form
 * @param {(name: string) => string} [propose] Derives the proposal from the typed name. The default only makes the name valid.
 */
export function nameRemedy({ code, field, fields }, form, propose = nameFrom) {
  const { name = "" } = form.values();
  if (code !== "already_exists" && (fields?.[0]?.field ?? field) !== "name") return undefined;
  const proposed = propose(name);
  return proposed && proposed !== name ? button(`Name it ${proposed}`, () => form.enter("name", proposed)) : undefined;
}
