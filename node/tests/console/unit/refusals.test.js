import assert from "node:assert/strict";
import { test } from "node:test";
import { inConsoleWords } from "../../../ui/lib/refusals.js";

const status = { family: "IPv4", children: 0, maxPrefixLength: 32, allocatedCIDRs: ["10.1.10.0/24"] };
const POOLS = {
  berlin: { status: { ...status, children: 1 } },
  office: {
    status,
    exclude: [{ addresses: "10.1.10.2-10.1.10.19", reason: "VPN pool" }],
    dhcpRanges: ["10.1.10.100-10.1.10.199"],
    reservations: { trailing: 10 },
  },
};
const detail = (problem) => inConsoleWords(problem, (name) => POOLS[name]).detail;

test("a taken address names the whole range or the holder", () => {
  for (const [cidr, held, expected] of [
    ["5/32", { cidr: "4/30", reservedAs: "Exclusion", reason: "VPN pool" }, "is in the excluded range ~2-~19 (VPN pool)"],
    ["0/28", { cidr: "4/30", reservedAs: "Exclusion" }, "overlaps the excluded range ~2-~19"],
    ["101/32", { cidr: "100/30", reservedAs: "DhcpRange" }, "is in the DHCP range ~100-~199"],
    ["250/32", { cidr: "248/29", reservedAs: "EndReservation" }, "is in the reserved range ~246-~255 at an end of the subnet"],
    ["0/32", { cidr: "0/32", reservedAs: "NetworkAddress" }, "is the network address"],
    ["33/32", { cidr: "32/28", claim: "gear", purpose: "Reservation" }, "is in the reservation gear (~32/28)"],
    ["33/32", { cidr: "33/32", claim: "web" }, "is taken by the host web"],
    ["33/32", { cidr: "33/32" }, "is taken by another tenant"],
    ["0/25", { cidr: "0/24", child: "office" }, "is in the subnet office (~0/24)"],
    ["33/32", { cidr: "33/32", claim: "web", phase: "Released" }, "is kept for web, which was released or moved, until an operator frees it"],
  ]) {
    const problem = { code: "address_taken", cidr: `10.1.10.${cidr}`, held: { ...held, pool: "office", cidr: `10.1.10.${held.cidr}` } };
    assert.equal(detail(problem), `~${cidr.replace("/32", "")} ${expected}.`.replaceAll("~", "10.1.10."));
  }
});

test("any other refusal gets the console's nouns, and keeps names and quoted text", () => {
  for (const [sentence, expected] of [
    ["Some allocations of the pool berlin do not fit.", "Some assigned blocks of the site berlin do not fit."],
    ["Pools would be nested. Edit the pool first.", "Subnets would be nested. Edit the subnet first."],
    ["The pool dhcp-pool and the pool pool.", "The subnet dhcp-pool and the subnet pool."],
    ["It is an alias of a pool with two CIDRs.", "It is an old name of a subnet with two networks."],
    ["Another claim has the name claim.", "Another host has the name claim."],
    ['It is "a pool" (VPN pool): see `ipamctl pool list`.', 'It is "a pool" (VPN pool): see `ipamctl pool list`.'],
    ["It is held by claim pool.example.org.", "It is held by host pool.example.org."],
    ["It would not lie in its parent pool.", "It would not lie in its site."],
  ]) {
    assert.equal(detail({ code: "plan_blocked", detail: sentence }), expected);
  }
});
