// Plans an import without a browser or a node.

import * as ip from "../../../ui/lib/ip.js";
import { proposeSheets } from "../../../ui/sheet/columns.js";
import { findProblem } from "../../../ui/sheet/layout.js";
import { planImport } from "../../../ui/sheet/plan.js";

/** An existing pool. With a parent, it is a subnet whose gateway is the first address. */
export function pool(name, cidr, parent, status = {}) {
  const block = ip.prefix(cidr);
  const gateway = parent && ip.address({ ...block, first: block.first + 1n });
  const defaults = { space: "default", family: block.bits === 32 ? "IPv4" : "IPv6", children: 0, claims: { allocated: 0 } };
  const cidrs = [{ cidr, subnet: cidr, gateway }];
  const defaultPrefixLength = parent ? block.bits : 24;
  return { name, parent, usableOnly: Boolean(parent), status: { ...defaults, cidrs, defaultPrefixLength, ...status } };
}

/** The rows for the proposed columns, and a line for each. A sheet that cannot be read gives only its problem. */
export async function plan(grids, options = {}) {
  const sheets = proposeSheets(grids, "");
  const problem = sheets.map((sheet) => findProblem(sheet, sheets)).find(Boolean);
  if (problem) return { rows: [], lines: [`${problem.needsCommand ? "ipamctl" : "question"}: ${problem.text}`] };
  const { rows } = await planImport(sheets, { pools: [], ...options });
  return { rows, lines: rows.map(describe) };
}

function describe({ state, detail, update, kind, body, network, inside }) {
  if (state !== "new") return [state, detail ?? update?.changes.map(([what]) => what)].filter(Boolean).join(": ");
  const { space } = network ?? inside;
  const words = [
    kind,
    body.name,
    network ? ip.cidr(network.block) : ip.short(body.cidr),
    inside && `in ${inside.name}`,
    space !== "default" && `vrf ${space}`,
    network?.vlan && `vlan ${network.vlan}`,
    network?.gateway && `via ${network.gateway}`,
    body.dhcpRanges && `dhcp ${body.dhcpRanges}`,
    body.router && "router",
    body.inDhcpRange && "fixed",
    body.owner && `of ${body.owner}`,
    body.description && JSON.stringify(body.description),
    ...Object.entries(body.labels ?? {})
      .filter(([key]) => !network || key !== "vlan")
      .map((pair) => pair.join("=")),
  ];
  return words.filter(Boolean).join(" ");
}
