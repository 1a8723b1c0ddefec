// How the rows of several sheets become sites, subnets and hosts.

import assert from "node:assert/strict";
import { test } from "node:test";
import { readRows, record } from "../../../ui/lib/csv.js";
import { subnetDefaults } from "../../../ui/lib/pool-defaults.js";
import { readText } from "../../../ui/sheet/files.js";
import { plan, pool } from "./sheets.js";

/** The choices with which typed lines start. */
const FORM = { gateway: "first", addsGrace: true, addsSiteDefaults: true };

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

test("typed lines are placed in their site in any order, with the defaults of the form", async () => {
  const [first, site] = await check(
    "first 10.1.0.0/24 100\nberlin 10.1.0.0/16\nlast 10.1.255.0/24\nvoice /23 next phones",
    `subnet first 10.1.0.0/24 in berlin vlan 100 via 10.1.0.1
     site berlin 10.1.0.0/16
     subnet last 10.1.255.0/24 in berlin via 10.1.255.1
     subnet voice 10.1.2.0/23 in berlin vlan 101 via 10.1.2.1 "phones"`,
    FORM,
  );
  assert.partialDeepStrictEqual(first, subnetDefaults({ bits: 32, length: 24 }));
  assert.deepEqual([site.usableOnly, site.gateway, site.vlanDomain], [undefined, undefined, "berlin"]);
});

test("without a choice, a sheet gets no gateway, grace period, VLAN domain or further label", async () => {
  const sheet = "Name,Subnet,Shelf\nb,10.1.0.0/16,\na,10.1.0.0/24,top";
  const bodies = await check(sheet, "site b 10.1.0.0/16\nsubnet a 10.1.0.0/24 in b");
  assert.deepEqual(JSON.parse(JSON.stringify(bodies)), [
    { name: "b", space: "default", cidrs: ["10.1.0.0/16"], labels: {}, annotations: {} },
    { name: "a", parent: "b", cidr: "10.1.0.0/24", usableOnly: true, labels: {}, annotations: {} },
  ]);
  await check(sheet, "site b 10.1.0.0/16\nsubnet a 10.1.0.0/24 in b via 10.1.0.1 shelf=top", { ...FORM, addsColumns: true });
});

test("no gateway is added where the sheet has an ordinary host", async () => {
  const sheet = "Subnet,IP,Name\n10.1.0.0/24,,lan\n,10.1.0.1,files\n,10.1.0.254,Gateway";
  const plain = "subnet lan 10.1.0.0/24\nhost files 10.1.0.1 in lan\nhost Gateway 10.1.0.254 in lan";
  await check(sheet, plain);
  await check(sheet, plain, { gateway: "first", addsRouters: true });
  await check(
    sheet,
    "subnet lan 10.1.0.0/24 via 10.1.0.254\nhost files 10.1.0.1 in lan\nhost Gateway 10.1.0.254 in lan router",
    { gateway: "last", addsRouters: true },
  );
});

test("the halves of a dual-stack row share their VLAN and their site's domain", async () => {
  const bodies = await check(
    "Name,IPv4,IPv6,VLAN\nb,10.1.0.0/16,fd00::/48,\nlan,10.1.2.0/24,fd00:0:0:2::/64,100",
    `site b 10.1.0.0/16 ipv6=fd00::/48
     site b-fd00::-48 fd00::/48 ipv6=fd00::/48
     subnet lan 10.1.2.0/24 in b vlan 100 ipv6=fd00:0:0:2::/64
     subnet lan-fd00:0:0:2::-64 fd00:0:0:2::/64 in b-fd00::-48 vlan 100 ipv6=fd00:0:0:2::/64`,
    { addsSiteDefaults: true },
  );
  const vlans = bodies.map((body) => body.vlanDomain ?? body.vlan);
  assert.deepEqual(vlans, ["b", "b", 100, { shared: 100 }]);
});

test("a VLAN that is taken, exhausted or invalid adds no subnet", () => {
  const domain = { vlanDomain: "b", vlanRanges: ["10"] };
  return check(
    "a 10.1.1.0/24 10\nc 10.1.2.0/24 next\nd 10.1.3.0/24 9999\ne 10.2.0.0/24 next",
    `unclear: old has VLAN 10. To share it, list that subnet too.
     refused: The VLAN domain b has no free ID in its ranges.
     unclear: "9999" is not valid. A VLAN is a number from 1 to 4094, "next" or "same-as:SUBNET".
     unclear: "next" needs a VLAN domain. Give the row or its site one.`,
    { pools: [pool("old", "10.1.0.0/24", "b", { ...domain, vlan: 10 }), pool("b", "10.1.0.0/16", undefined, domain)] },
  );
});

test("a role that is limited to pools gets no proposed VLAN domain, which the node would refuse", async () => {
  const bodies = await check(
    "wing 10.1.16.0/20\nlan 10.1.16.0/24 next",
    "site wing 10.1.16.0/20 in b\nsubnet lan 10.1.16.0/24 in wing vlan 1 via 10.1.16.1",
    { ...FORM, pools: [pool("b", "10.1.0.0/16", undefined, { vlanDomain: "b" })], isLimited: true },
  );
  assert.ok(bodies.every((body) => !body.vlanDomain && !body.vlanRanges));
});

test("a range called DHCP range is one, and may have fixed hosts", () =>
  check(
    "IP,Name\n10.2.20.0/24,lan\n10.2.20.100-10.2.20.199,DHCP range\n10.2.20.150,printer",
    `subnet lan 10.2.20.0/24 dhcp 10.2.20.100-10.2.20.199
     DHCP range 10.2.20.100-10.2.20.199 in lan
     host printer 10.2.20.150 in lan fixed`,
  ));

test("a missing subnet comes from the masks or from the user's choice", async () => {
  await check(
    { Servers: "IP,Name,Gateway,VLAN\n10.0.3.5/26,c,10.0.3.62,30", Guests: "IP,Name\n10.0.4.5,d" },
    `subnet net-10.0.3.0-26 10.0.3.0/26 vlan 30 via 10.0.3.62
     host c 10.0.3.5 in net-10.0.3.0-26 vlan=30
     subnet net-10.0.4.0-24 10.0.4.0/24
     host d 10.0.4.5 in net-10.0.4.0-24`,
    { missingLength: 24 },
  );
  await check("IP,Name\n10.0.4.5,d", "refused: It is in no subnet.");
});

test("with its column Holds, a site may be as large as its only subnet", () =>
  check(
    "Name,Subnet,Holds\nlan,10.1.0.0/24,hosts\nshop,10.1.0.0/24,subnets\nagain,10.1.0.0/24,hosts",
    `subnet lan 10.1.0.0/24 in shop
     site shop 10.1.0.0/24
     unclear: Row 2 has the same subnet and VRF.`,
    { addsColumns: true },
  ));

test("an address in a cell that the console would not use stops the import", async () => {
  for (const [heading, cell, mention] of [
    ["Note", "printers 10.0.0.10-10.0.0.49", "10.0.0.10"],
    ["Note", "reserved: .10 to .49", ".10"],
    ["Rack", "fd00::5", "fd00::5"],
    ["Remarks 2", "see 10.0.0.300", "10.0.0.300"],
    ["Broadcast", "10.0.0.127", "10.0.0.127"],
    ["Serial", "1000254", "1000254"],
  ])
    await check(`Name,Subnet,${heading}\na,10.0.0.0/24,${cell}`, `unclear: ${heading} has ${mention}, which may be an address in use.`);
  await check("Name,Subnet,Reserved\na,10.0.0.0/24,10-49", "question: Choose what Reserved means.");
  await check("Name,Subnet,Gateway\na,,10.0.0.1", "unclear: Its only address is under Gateway.");
  await check("Subnet,Gateway\nfd00::/64,10.0.0.1", 'unclear: The row has no network of the family of "10.0.0.1".');
});

test("too many rows or subnets are refused", async () => {
  const lines = (length, line) => Array.from({ length }, (_, n) => line(`${n >> 8}.${n & 255}`)).join("\n");
  await assert.rejects(check(`IP\n${lines(10_001, (it) => `10.0.${it}`)}`), /at most 10,000 rows/);
  await assert.rejects(check(`Subnet\n${lines(501, (it) => `10.${it}.0/24`)}`, ""), /at most 500 new sites and subnets/);
});

test("a damaged export stops the import", async () => {
  const pools = "CIDRs,Name,Exclude\n10.1.0.0/24,lan,";
  const claims = `${pools}\n\nCIDR,Name,Pool,MAC address\n`;
  const lan = "subnet lan 10.1.0.0/24\n";
  await check(`${pools}[10.1.0.5`, "unclear: The cell under Exclude is not JSON.");
  await check(`${pools},10.1.0.9`, "unclear: It has a cell without a heading.");
  await check(`${claims}10.1.0.5/24,a,lan`, `${lan}unclear: "10.1.0.5/24" is not an address, or a CIDR without host bits.`);
  await check(`${claims}10.1.0.5,a,lan\n10.1.0.6,a,lan`, `${lan}host a 10.1.0.5 in lan\nunclear: Row 5 has the same name.`);
  await check(`${claims}10.1.0.5,a,wan`, `${lan}refused: There is no subnet wan.`);
  await check(
    "CIDR,Pool,rack\n10.1.0.5,lan,R1",
    "ipamctl: The console does not read the column rack of an export. For a custom field, call it label:rack.",
  );
});

test("a text keeps its apostrophes, and is guarded against a spreadsheet's formulas and conversions", () => {
  const texts = ["=1+1", "'=1", "'a", "007", "1-9", "true", "mar-1", "10.0.0.1", "42", "web-1"];
  const line = record(
    texts,
    texts.map(() => true),
  );
  assert.equal(line, `"'=1+1","''=1","''a","'007","'1-9","'true","'mar-1","10.0.0.1","42","web-1"\r\n`);
  assert.deepEqual(readRows(line.trim(), ",", 1)[0].cells, texts);
});

test("an export with a damaged cell, a title, or a host without its subnet is not imported", async () => {
  const pools = "CIDRs,Name,Grace seconds,Usable only";
  await check(`${pools}\n10.1.0.0/24,a,86.400,`, "unclear: The cell under Grace seconds is not a whole number.");
  await check(`${pools}\n10.1.0.0/24,a,,WAHR`, "unclear: The cell under Usable only is not true or false.");
  await check(`Our plan\n${pools}\n10.1.0.0/24,a,,`, "ipamctl: Row 2 has the headings of an export. Delete the rows above it.");
  await check("CIDR,Name,Pool,Space\n10.1.0.9,pc,,red", "unclear: It needs the name of its subnet under Pool.");
});
