"""One sheet has one result: the console stores what `ipamctl import` stores, or stops and names that command.

SHEETS sets the number of random sheets, SHEETS_SEED the first seed, and MORE_SAMPLES a further directory of samples.
"""

import csv
import os
import random
import re
from pathlib import Path

import pytest
from importers import console_import, differences, ipamctl_import, new_tenant, stored

ROOT = Path(__file__).parents[3]
DIRECTORIES = [
    "cluster-tests/tests/cluster/import/files",
    "ctl/tests/commands/files",
    "chaos/fuzz/corpus/sheets",
    "node/tests/console/tables",
    *filter(None, [os.environ.get("MORE_SAMPLES")]),
]
# The pools that the samples in tables/ expect.
SUBNET = {"parent": "site", "gateway": "first", "usableOnly": True}
POOLS = [
    {"name": "site", "cidrs": ["10.1.0.0/16"], "defaultPrefixLength": 24},
    {"name": "office", "cidr": "10.1.0.0/24", **SUBNET},
    {"name": "servers", "cidr": "10.1.1.0/24", "dhcpRanges": ["10.1.1.200-10.1.1.220"], **SUBNET},
    {"name": "lab", "cidr": "10.1.2.0/25", **SUBNET},
    {"name": "six", "cidrs": ["2001:db8:1::/64"]},
]


class Comparison:
    def __init__(self, cluster, page, pools) -> None:
        self.cluster, self.page, self.pools = cluster, page, pools
        self.tenant = new_tenant(cluster, pools)
        self.imported: list[str] = []
        self.failures: list[str] = []

    def add(self, *files: Path) -> None:
        preview = console_import(self.page, self.tenant, list(files), dry_run=True)
        # In these cases, the dialog imports nothing and shows the command.
        if "unclear" in preview or preview.keys() <= {"skipped"}:
            return
        # If the console would add nothing, ipamctl must leave the shared tenant as it is.
        own, other = (new_tenant(self.cluster, self.pools) for _ in range(2)) if "new" in preview else [self.tenant] * 2
        if "new" in preview:
            console_import(self.page, own, list(files))
            self.imported.append(files[0].name)
        expected = stored(self.cluster, own)
        done = ipamctl_import(self.cluster, other, list(files))
        found = differences(expected, stored(self.cluster, other))
        if found or (done.returncode and not preview.keys() & {"refused", "different"}):
            self.failures.append("\n".join([str(files), str(preview), done.stderr, *found[:6]]))
            self.tenant = new_tenant(self.cluster, self.pools)


def guide_examples(directory: Path) -> list[Path]:
    files = []
    for page in sorted((ROOT / "docs").rglob("*.md")):
        for name, text in re.findall(r"```csv\n# file: (\S+)\n(.*?)```", page.read_text(), re.S):
            files.append(directory / f"{page.stem}-{name}")
            files[-1].write_text(text)
    return files


@pytest.mark.parametrize("pools", [pytest.param([], marks=pytest.mark.smoke, id="empty"), pytest.param(POOLS, id="with pools")])
def test_every_sample_has_one_result(visit, cluster, tenant, tmp_path, pools):
    samples = sorted(file for it in DIRECTORIES for file in (ROOT / it).rglob("*") if file.is_file()) + guide_examples(tmp_path)
    # These exports have other names for the networks of POOLS, which the console offers to rename, and ipamctl refuses.
    samples += [] if pools else sorted((ROOT / "node/tests/console/exports-0.6.0").iterdir())
    comparison = Comparison(cluster, visit(tenant), pools)
    for file in samples:
        comparison.add(file)
    comparison.add(tmp_path / "sheets-netbox-prefixes.csv", tmp_path / "sheets-netbox-addresses.csv")
    assert not comparison.failures, "\n\n".join(comparison.failures)
    assert len(samples) > 150 and len(comparison.imported) > 20
    assert comparison.imported.count("sheets-netbox-prefixes.csv") == 2


@pytest.mark.parametrize(
    "text",
    [
        "Subnet,Name,Lease range\n10.1.8.0/24,a,from 100 to 199",
        "Subnet,Name,Note\n10.1.8.0/24,a,DHCP 100-199",
        "Subnet,Name\n10.1.8.0/24,net-10.1.8.0-24",
        "Name,First IP,Last IP\na,10.1.0.10,10.1.0.20\nb,,10.1.0.200",
        "IP,Mask,Name\n10.1.8.0,24,a\n10.1.9.0,,b\n10.1.10.0,24,c",
        "IP,Width,Name\n10.1.8.0,24,a\n10.1.9.0,24,b\n10.1.10.0,25,c",
        "Subnet,Unit,Name\n10.1.8.0/24,,\n,15,a.example.org\n,17,b.example.org",
        "| Subnet | Name |\n|---|---|\n| 10.1.8.0/24 | **a** |",
        "cidrs,name,parent\n10.9.0.0/16,a,\n10.9.1.0/24,b,",
    ],
)
def test_a_cell_that_only_ipamctl_has_a_rule_for_gets_the_command(visit, tenant, tmp_path, text):
    (tmp_path / "sheet.csv").write_text(text)
    assert "unclear" in console_import(visit(tenant), tenant, [tmp_path / "sheet.csv"], dry_run=True)


def random_sheet(rng: random.Random) -> list[list[str]]:
    """A table of subnets, hosts or both. A few cells are odd."""

    def pick(usual: list[str], odd: str = "") -> str:
        return rng.choice(odd.split("|") if odd and rng.random() < 0.04 else usual)

    def row(net: str, is_host: bool) -> dict[str, str]:
        octet, third = rng.choice([1, 254, *range(2, 200, 9)]), net.split(".")[2]
        host = f"{net}.{octet}"
        odd = f"{host}-{octet + 9}|{host}/25|{host}, {net}.251|DHCP|{net}.20/21|.{octet}|{host}/32|{net}.0|{net}.64/26|{host} old"
        names = ["web", "db.example.org", f"pc{octet}", f"Büro {octet}", f"h{octet}.example.org", ""]
        return {
            "address": pick([host + suffix] * 6 + [f"{host}-{net}.{min(octet + 5, 254)}"], odd) if is_host else "",
            "six": pick(["", f"2001:db8:{third}::{octet}/64" if is_host else f"2001:db8:{third}::/64"]),
            "network": f"{net}.0/24"
            if is_host
            else pick([f"{net}.0/24"] * 5 + ["10.1.0.0/16"], f"{net}.0|{net}.5/24|{net}.0/31"),
            "mask": pick([mask], "255.255.0.0|x|"),
            "name": pick(names, "free|DHCP range|DHCP|cameras start|Gateway|12|n/a|東京|'007|10.1.0.9"),
            "dns": pick(["", f"n{octet}.example.org"], "not a name|10.1.0.53|Web.Example.ORG."),
            "mac": pick(["", f"02-00-5E-10-00-{octet:02X}"], "02:00|0200.5e10.0001, 02:00:5e:10:00:02|incomplete"),
            "gateway": pick(["", f"{net}.1"], f"{net}.254|.1|yes|none|first|10.9.9.9|{net}.1/24|{net}.1 (HSRP .2)|1"),
            "dhcp": "" if is_host else pick(["", f"{net}.100-{net}.150"], f"100-150|yes|{net}.1-{net}.254|{net}.9|{net}.1-9"),
            "vlan": pick(["", str(10 + int(third))], "next|0|Lab|Servers (8)|VLAN 30|30.0|010|10"),
            "domain": pick(["", "hq"], "Köln 1|other"),
            "site": pick(["", "Berlin", "site"]),
            "space": pick(["", "", "red"], "Global|default|Blue VRF"),
            "state": pick(["", "Active", "used", "Reserved"], "free|available|Container|Deprecated|2024-01-05|expired"),
            "owner": pick(["", "it", "Jörg Müller"], "a//b|-"),
            "note": pick(
                ["", "", "rack 2", "a\nb"], f"also {net}.77|was {net}.7|.5|unused|DHCP pool|static|=1+1|12:30|DHCP 60-90"
            ),
            "label": pick(["", "R1", "7"], f"{net}.88|#N/A|2024-01-05"),
            "other": pick(["", "abc", "12"], f"{net}.99|yes|no|FAILED|/24|02:00:5e:00:00:01|10-20|{net}|60 to 90|fd00::1"),
        }

    headings = {
        "address": ["IP", "IP Address", "Adresse", "IPv4", "CIDR"],
        "six": ["IPv6"],
        "network": ["Subnet", "Prefix", "Network"],
        "mask": ["Mask", "Netmask"],
        "name": ["Name", "Name", "Hostname", "Device", "Device/Host"],
        "dns": ["DNS name", "FQDN", "DNS", "Host"],
        "mac": ["MAC", "MAC address", "Card"],
        "gateway": ["Gateway", "Router", "GW"],
        "dhcp": ["DHCP range", "DHCP", "DHCP pool"],
        "vlan": ["VLAN", "VLAN ID"],
        "domain": ["VLAN domain"],
        "site": ["Site", "Location"],
        "space": ["VRF"],
        "state": ["Status"],
        "owner": ["Owner", "Contact"],
        "note": ["Note", "Description", "Comment"],
        "label": ["Rack", "Role", "Room no"],
        "other": ["Serial", "Nr", "Assigned", "Reserved", "Size", "Client", "Range", "label:x"],
    }
    subjects = rng.choice([["network"], ["address"], ["address"], ["network", "address"], ["network", "address"]])
    suffix, mask = rng.choice(["", "/24"]), rng.choice(["24", "255.255.255.0"])
    odds = {"name": 0.85, "address": 0, "network": 0, "mask": 0.1, "six": 0.1}
    columns = subjects + [it for it in headings if rng.random() < odds.get(it, 0.25)]
    rng.shuffle(columns)
    rows = []
    for third in rng.sample([0, 1, 8, 9], rng.randint(1, 3)):
        rows += [row(f"10.1.{third}", False)] if "network" in subjects and rng.random() < 0.8 else []
        rows += [row(f"10.1.{third}", True) for _ in range(rng.randint(1, 3) if "address" in subjects else 0)]
    return [[rng.choice(headings[it]) for it in columns], *([row[it] for it in columns] for row in rows)]


def test_random_sheets_have_one_result(visit, cluster, tenant, tmp_path):
    count, first = int(os.environ.get("SHEETS", "60")), int(os.environ.get("SHEETS_SEED", "0"))
    page = visit(tenant)
    comparisons = [Comparison(cluster, page, []), Comparison(cluster, page, POOLS)]
    for seed in range(first, first + count):
        rng = random.Random(seed)
        files = [tmp_path / f"seed-{seed}-{number}.csv" for number in range(rng.choice([1, 1, 1, 2]))]
        for file in files:
            with file.open("w", newline="") as stream:
                csv.writer(stream).writerows(random_sheet(rng))
        comparisons[seed % 2].add(*files)
    failures = [failure for it in comparisons for failure in it.failures]
    assert not failures, "\n\n".join(failures)
    assert sum(len(it.imported) for it in comparisons) > count / 6
