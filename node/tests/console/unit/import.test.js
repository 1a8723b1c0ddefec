// How the rows of several sheets become sites, subnets and hosts.

import assert from "node:assert/strict";
import { test } from "node:test";
import { subnetDefaults } from "../../../ui/lib/pool-defaults.js";
import { readText } from "../../../ui/sheet/files.js";
import { plan, pool } from "./sheets.js";

/** `sheets` is pasted text, or the text of each sheet by name. Returns the requests. */
async function check(sheets, expected, options) {
  const named = typeof sheets === "string" ? { "": sheets } : sheets;
  const { rows, lines } = await plan(
    Object.entries(named).map(([name, text]) => readText(name, text)),
    options,
  );
  assert.deepEqual(lines, expected.split(/\n */));
  return rows.map(({ body }) => body);
}

test("a site holds its subnets in any order, with the defaults of the form", async () => {
  const [first, site] = await check(
    "first 10.1.0.0/24 100\nberlin 10.1.0.0/16\nlast 10.1.255.0/24\nvoice /23 next phones",
    `subnet first 10.1.0.0/24 in berlin vlan 100 via 10.1.0.1
     site berlin 10.1.0.0/16
     subnet last 10.1.255.0/24 in berlin via 10.1.255.1
     subnet voice 10.1.2.0/23 in berlin vlan 101 via 10.1.2.1 "phones"`,
  );
  assert.partialDeepStrictEqual(first, subnetDefaults({ bits: 32, length: 24 }));
  assert.deepEqual([site.usableOnly, site.gateway, site.vlanDomain], [undefined, undefined, "berlin"]);
});

test("the halves of a dual-stack subnet share their VLAN, and next avoids the IDs of later rows", async () => {
  const bodies = await check(
    "Name,IPv4,IPv6,VLAN\nb,10.1.0.0/16,fd00::/48,\nvoice,10.1.1.0/24,fd00:0:0:1::/64,next\nlan,10.1.2.0/24,fd00:0:0:2::/64,100",
    `site b 10.1.0.0/16
     site b-v6 fd00::/48
     subnet voice 10.1.1.0/24 in b vlan 101 via 10.1.1.1
     subnet voice-v6 fd00:0:0:1::/64 in b-v6 vlan 101 via fd00:0:0:1::1
     subnet lan 10.1.2.0/24 in b vlan 100 via 10.1.2.1
     subnet lan-v6 fd00:0:0:2::/64 in b-v6 vlan 100 via fd00:0:0:2::1`,
  );
  const vlans = bodies.map((body) => body.vlanDomain ?? body.vlan);
  assert.deepEqual(vlans, ["b", "b", "next", { sameAs: "voice" }, 100, { shared: 100 }]);
});

test("a VLAN that is taken, exhausted or invalid adds neither the subnet nor its hosts", () => {
  const domain = { vlanDomain: "b", vlanRanges: ["10"] };
  return check(
    { a: "a 10.1.1.0/24 10\nc 10.1.2.0/24 next\nd 10.1.3.0/24 9999\ne 10.2.0.0/24 next", b: "10.1.1.5,web" },
    `refused: old has VLAN 10. To share it, write same-as:old.
     refused: The VLAN domain b has no free ID in its ranges.
     unclear: "9999" is not valid. A VLAN is a number from 1 to 4094, "next" or "same-as:SUBNET".
     unclear: "next" needs a VLAN domain. Give the row or its site one.
     refused: Its subnet a is not added.`,
    { pools: [pool("old", "10.1.0.0/24", "b", { ...domain, vlan: 10 }), pool("b", "10.1.0.0/16", undefined, domain)] },
  );
});

test("a role that is limited to pools gets no proposed VLAN domain, which the node would refuse", async () => {
  const bodies = await check(
    "Prefix,Name,Site,VLAN\n10.1.1.0/24,lab,annex,next\n10.1.16.0/20,wing,,\n10.1.16.0/24,lan,,next",
    `subnet lab 10.1.1.0/24 in b vlan 1 via 10.1.1.1 site=annex
     site wing 10.1.16.0/20 in b
     subnet lan 10.1.16.0/24 in wing vlan 2 via 10.1.16.1`,
    { pools: [pool("b", "10.1.0.0/16", undefined, { vlanDomain: "b" })], isLimited: true },
  );
  assert.ok(bodies.every((body) => !body.vlanDomain && !body.vlanRanges));
});

test("before state version 7, a VLAN is a label", async () => {
  const expected = "site b 10.1.0.0/16\nsubnet a 10.1.0.0/24 in b vlan 10 via 10.1.0.1 vlan=10";
  const bodies = await check("b 10.1.0.0/16\na 10.1.0.0/24 10", expected, { hasVlanField: false });
  assert.ok(bodies.every((body) => !body.vlan && !body.vlanDomain && !body.vlanRanges));
});

test("a range called DHCP is a DHCP range, and may have fixed hosts", () =>
  check(
    "10.2.20.0/24\tlan\n10.2.20.100-10.2.20.199\tDHCP\n10.2.20.150\tprinter\n10.2.20.1\tcore",
    `subnet lan 10.2.20.0/24 via 10.2.20.1 dhcp 10.2.20.100-10.2.20.199
     DHCP range 10.2.20.100-10.2.20.199 in lan
     host printer 10.2.20.150 in lan fixed
     host core 10.2.20.1 in lan router`,
  ));

test("with one sheet for each site, equal names get the site's", () =>
  check(
    { Berlin: "Name,Subnet\noffice,10.1.0.0/24", Paris: "Name,Subnet\noffice,10.2.0.0/24" },
    `subnet Berlin-office 10.1.0.0/24 via 10.1.0.1 site=Berlin
     subnet Paris-office 10.2.0.0/24 via 10.2.0.1 site=Paris`,
  ));

test("with one sheet for each subnet, it comes from the name, the title, the masks or the user", async () => {
  await check(
    {
      "lab 10.0.1.0_25": "IP,Name\n10.0.1.5,a",
      Office: "Network 10.0.2.0/24\nIP,Name\n10.0.2.5,b",
      Servers: "IP,Name,Gateway,VLAN\n10.0.3.5/26,c,10.0.3.62,30",
      Guests: "IP,Name\n10.0.4.5,d",
    },
    `subnet lab 10.0.1.0/25 via 10.0.1.1
     host a 10.0.1.5 in lab
     subnet Office 10.0.2.0/24 via 10.0.2.1
     host b 10.0.2.5 in Office
     subnet Servers 10.0.3.0/26 vlan 30 via 10.0.3.62
     host c 10.0.3.5 in Servers
     subnet Guests 10.0.4.0/24 via 10.0.4.1
     host d 10.0.4.5 in Guests`,
    { missingLength: 24 },
  );
  await check("IP,Name\n10.0.4.5,d", "refused: It is in no subnet.");
});

test("a row without a VRF takes the only one that fits", () =>
  check(
    {
      Sites: "Site,Prefix\nRome,10.5.0.0/16",
      Subnets: "Name,Prefix,VRF\nlan,10.0.0.0/24,red\nlan,10.0.0.0/24,blue\ndmz,10.5.0.0/24,red",
      Hosts: "IP,Name\n10.0.0.5,a\n10.5.0.5,b",
    },
    `site Rome 10.5.0.0/16 vrf red
     subnet red-lan 10.0.0.0/24 vrf red via 10.0.0.1
     subnet blue-lan 10.0.0.0/24 vrf blue via 10.0.0.1
     subnet dmz 10.5.0.0/24 in Rome vrf red via 10.5.0.1
     unclear: It fits the VRFs red and blue. Enter the sheet's VRF.
     host b 10.5.0.5 in dmz vrf red`,
  ));

test("the exports of NetBox need no change", () =>
  check(
    {
      netbox_prefixes:
        "Prefix,Status,Children,VRF,Site,VLAN\n10.1.0.0/16,Container,1,Global,Oslo,\n10.1.8.0/24,Active,0,,Oslo,Web (8)",
      netbox_ip: "IP Address,VRF,Status,Assigned,DNS name\n10.1.8.5/24,Global,Reserved,False,a.example.org",
    },
    `site Oslo 10.1.0.0/16 status=Container
     subnet Web 10.1.8.0/24 in Oslo vlan 8 via 10.1.8.1 status=Active vlan=Web (8)
     host a.example.org 10.1.8.5 in Web status=Reserved dns-name=a.example.org`,
  ));

test("a site may be as large as its only subnet, and a second row for a subnet is refused", () =>
  check(
    "Name,Subnet,Holds\nlan,10.1.0.0/24,hosts\nshop,10.1.0.0/24,subnets\nagain,10.1.0.0/24,hosts",
    `subnet lan 10.1.0.0/24 in shop via 10.1.0.1
     site shop 10.1.0.0/24
     refused: Row 2 has the same subnet and VRF.`,
  ));

test("an address in another column is not skipped", () =>
  check("Name,IP\na,10.0.0.5\nLab 10.0.1.0/24", "refused: It is in no subnet.\nunclear: Its only address is under Name."));

test("the first address of a point-to-point link can be its gateway", () =>
  check("Name,Subnet,Gateway\nlink,10.0.0.0/31,first", "subnet link 10.0.0.0/31 via 10.0.0.0"));

test("a setting for the other family is not dropped", () =>
  check("Subnet,Gateway\nfd00::/64,10.0.0.1", 'unclear: The row has no network of the family of "10.0.0.1".'));

test("too many rows or subnets are refused", async () => {
  const lines = (length, line) => Array.from({ length }, (_, n) => line(`${n >> 8}.${n & 255}`)).join("\n");
  await assert.rejects(check(lines(5001, (it) => `10.0.${it}`)), /at most 5,000 rows/);
  await assert.rejects(check(lines(501, (it) => `10.${it}.0/24`)), /at most 500 new sites and subnets/);
});

test("a site without a prefix is the VLAN domain of its subnets", async () => {
  const bodies = await check(
    "Name,Subnet,Site,VLAN\na,10.1.0.0/24,London,100\nb,10.1.1.0/24,london,next\nc,10.2.0.0/24,New York,next",
    `subnet a 10.1.0.0/24 vlan 100 via 10.1.0.1 site=London
     subnet b 10.1.1.0/24 vlan 101 via 10.1.1.1 site=london
     subnet c 10.2.0.0/24 vlan 100 via 10.2.0.1 site=New York`,
  );
  assert.deepEqual(bodies.map((it) => `${it.vlanDomain} ${it.vlanRanges}`), ["London 100-999", "London 100-999", "New-York 100-999"]);
});

test("an export gains neither VLAN ranges nor DNS names", async () => {
  const bodies = await check(
    `Subnet,Address,Name,DNS name,Holds,VLAN domain,VLAN ranges
10.1.0.0/16,,a,,subnets,a,20-29
10.2.0.0/16,,b,,subnets,b,
10.1.0.0/24,,lan,,hosts,a,20-29
10.1.0.0/24,10.1.0.31,import-10.1.0.31-32,,,,`,
    `site a 10.1.0.0/16
     site b 10.2.0.0/16
     subnet lan 10.1.0.0/24 in a via 10.1.0.1
     host import-10.1.0.31-32 10.1.0.31 in lan`,
  );
  assert.deepEqual(bodies.map((it) => it.vlanRanges), [["20-29"], undefined, undefined, undefined]);
});

test("lists in brackets and plural headings are read, but a count stays a label", async () => {
  const [{ dns }] = await check(
    `Hosts,Names,Subnet,Gateways,DNS Server\n5,a,10.0.0.0/24,['10.0.0.254'],"['10.1.1.1', ""10.2.1.1""]"`,
    "subnet a 10.0.0.0/24 via 10.0.0.254 hosts=5",
  );
  assert.deepEqual(dns.nameservers, ["10.1.1.1", "10.2.1.1"]);
});
