"""After a migration and each random edit, dig and udhcpc see only the change that was asked for, or `publish` names the other.

PUBLISH_HISTORIES is the number of histories, and PUBLISH_SEED the seed of the first.
"""

import json
import os
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_address, ip_network
from random import Random

import pytest
from lab import APEX, HOME, KEA_BASE, Lab, Lease, dig, lab_fixture, write  # noqa: F401

FIRST_SEED = int(os.environ.get("PUBLISH_SEED", "1"))
HISTORIES = int(os.environ.get("PUBLISH_HISTORIES", "1"))
STEPS = 8
ADDRESSES = {1: "10.20.0.11", 2: "10.20.0.200", 3: "10.20.1.13", 4: "10.20.0.14", 5: "10.21.0.15"}
# Each static record, and the host that it stands for.
RECORDS = {"mail MX 10 h1": 1, "_imap._tcp SRV 0 0 143 h2": 2, "www CNAME h3": 3, "backup A 10.20.0.14": 4}
BOOT_FILES = {2: "kiosk.efi", 3: "lab.efi"}
# The next server, NTP server and lease time in each /24.
SETTINGS = {"10.20.0": ("10.9.0.1", "10.9.0.11", "600"), "10.20.1": ("10.9.0.2", "10.9.0.12", "900")}
SETTINGS["10.21.0"] = ("10.9.0.3", "10.9.0.13", "1200")
# The range of this /24 is only for phones.
PHONES = "10.20.0"
WEIGHTS = {"name": 2, "mac": 2, "move": 3, "rename": 1, "release": 1, "create": 2}
WEIGHTS |= {"split": 3, "merge": 3, "range": 2, "global_option": 1, "pool_option": 1}


@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + HISTORIES))
def test_each_change_was_asked_for_or_is_named(lab: Lab, seed: int) -> None:
    print(f"PUBLISH_SEED={seed} .ci/publish DIR -k drift_histories")
    history = History(lab, seed)
    history.check()
    assert "warning" not in history.messages
    for step in range(STEPS):
        history.edit(20 + step)
        history.check()
    print(f"checks: {dict(history.checks)}")


def test_a_host_keeps_its_lease_and_boot_settings_through_a_split(lab: Lab) -> None:
    """P3. Its lease has the id of the whole subnet."""
    database = {"type": "memfile", "name": f"{HOME}/kea/leases.csv", "lfc-interval": 0}
    history = History(lab, 0, {"lease-database": database})
    history.check()
    lab.ctl("pool", "split", history.claims[2]["status"]["pool"], "--length=25", "--routed")
    history.check()
    assert history.claims[2]["status"]["address"] == "10.20.0.200/25"
    assert set(history.checks) == {"as asked"}


def mac_of(host: int, version: int = 0) -> str:
    return f"02:00:00:00:0{version}:{host:02}"


def network_of(address: str) -> str:
    return address.rsplit(".", 1)[0]


def kea_original(more: dict) -> str:
    subnets = []
    for number, (network, (boot, ntp, seconds)) in enumerate(SETTINGS.items(), 1):
        subnet = {"id": number, "subnet": f"{network}.0/24", "next-server": boot, "valid-lifetime": int(seconds)}
        subnet["option-data"] = [{"name": "routers", "data": f"{network}.1"}, {"name": "ntp-servers", "data": ntp}]
        subnet["pools"] = [{"pool": f"{network}.100-{network}.109"} | ({"client-class": "phones"} if network == PHONES else {})]
        subnet["reservations"] = [
            {"hw-address": mac_of(host), "ip-address": it} | ({"boot-file-name": BOOT_FILES[host]} if host in BOOT_FILES else {})
            for host, it in ADDRESSES.items()
            if network_of(it) == network
        ]
        subnets.append(subnet)
    phones = {"name": "phones", "test": "option[60].text == 'phone'", "boot-file-name": "phone.bin"}
    own = {"client-classes": [phones], "option-data": [{"name": "domain-name-servers", "data": "10.9.9.1"}], "subnet4": subnets}
    # Otherwise Kea 3.0 answers a repeated request with the rest of the lease time.
    own["cache-threshold"] = 0.0001
    return json.dumps({"Dhcp4": KEA_BASE | own | more}, indent=1)


class History:
    """An operator who never corrects the static files. A host's number is in its claim's name."""

    def __init__(self, lab: Lab, seed: int, kea_settings: dict | None = None) -> None:
        self.lab, self.random, self.name_server = lab, Random(seed), "10.9.9.1"
        self.checks: Counter[str] = Counter()
        # What each MAC address got at each address, when its subnet was last published.
        self.leases: dict[tuple[str, str], dict[str, str]] = {}
        lab.ctl("pool", "delete", "lan", "--yes")
        records = [*(f"h{host} A {address}" for host, address in ADDRESSES.items()), *RECORDS]
        lab.add_zone(original=f"$ORIGIN example.org.\n$TTL 300\n{APEX}" + "\n".join(records) + "\n")
        lab.add_kea_original(kea_original(kea_settings or {}))
        lab.ctl("import", "example.org.original", "kea.original", "--grace=2h")
        lab.publish("--write-static")
        lab.server_address = "192.0.2.250/24"
        lab.serve()
        lab.verify()
        del lab.outputs["kea"]["reload"]

    def edit(self, number: int) -> None:
        for _ in range(50):
            (kind,) = self.random.choices(list(WEIGHTS), list(WEIGHTS.values()))
            if kind == "global_option":
                old, self.name_server = self.name_server, f"10.9.9.{number}"
                write("kea.static", (HOME / "kea.static").read_text().replace(f'"{old}"', f'"{self.name_server}"'))
                return
            if not (command := self.command(kind, number)):
                continue
            done = self.lab.ctl(*command.split(), "-o", "name", code=None)
            assert done.returncode in (0, 5, 6, 7), done.stderr
            if done.returncode == 0:
                return
        raise AssertionError("ipamd refuses every edit")

    def command(self, kind: str, number: int) -> str:
        choice = self.random.choice
        host = choice(list(self.claims))
        pool = choice(self.pools)
        claim, cidr = self.claims[host]["name"], ip_network(pool["status"]["cidrs"][0]["cidr"])
        address = choice([*ADDRESSES.values(), f"{choice(list(SETTINGS))}.{choice([0, 150]) + number}"])
        if kind in ("move", "create"):
            # Ends a grace period, so that a host can get another's former address.
            self.lab.ctl("allocation", "reclaim", address, "--yes", code=None)
        network = network_of(str(cidr[0]))
        halves = [it["name"] for it in self.pools if ip_network(it["status"]["cidrs"][0]["cidr"]).supernet() == cidr.supernet()]
        return {
            "name": f"claim edit {claim} --dns-name={choice('hxx')}{host}.example.org",
            "mac": f"claim edit {claim} --mac={mac_of(host, choice([0, 1, 1]))}",
            "move": f"claim move {claim} --cidr={address}/32 --pool={self.pool_at(address)['name']}",
            "rename": f"claim rename {claim} h{host}-{number}",
            "release": f"claim release {claim} --yes" if len(self.claims) > 1 else "",
            "create": f"claim create h{number} --cidr={address}/32 --dns-name=h{number}.example.org --mac={mac_of(number)}",
            "split": f"pool split {pool['name']} --length={cidr.prefixlen + 1} --routed",
            "merge": f"pool merge {' '.join(halves)} --yes" if len(halves) == 2 else "",
            "range": f"pool edit {pool['name']} --dhcp-range={network}.100-{network}.{choice([105, 109, 119, 119])}",
            "pool_option": f"pool edit {pool['name']} --nameserver={choice([self.name_server, '192.0.2.53'])}",
        }[kind]

    def pool_at(self, address: str) -> dict:
        pools = ((pool, ip_network(it["cidr"])) for pool in self.pools for it in pool["status"]["cidrs"])
        return next(pool for pool, cidr in pools if ip_address(address) in cidr)

    def check(self) -> None:
        self.pools = self.lab.read("pools")["items"]
        claims = (it for it in self.lab.read("claims")["items"] if it["status"]["phase"] == "Allocated")
        self.claims = {int(re.match(r"h(\d+)", it["name"])[1]): it for it in claims}
        self.addresses = {host: it["status"]["address"].split("/")[0] for host, it in self.claims.items()}
        done = self.lab.publish(code=None)
        self.messages = done.stderr
        self.held = [ip_network(it) for it in re.findall(r"^error: kea[^:]*: ([\d./]+): .*static, line", done.stderr, re.M)]
        assert done.returncode == (5 if self.held else 0)
        assert all(it.prefixlen < 24 for it in self.held), "only a merge of different subnets is unclear"
        self.check_dns()
        self.check_dhcp()

    def is_held(self, address: str) -> bool:
        return any(ip_address(address) in it for it in self.held)

    def expect(self, is_as_asked: bool, file: str, text: str, words: str = "") -> bool:
        """Returns whether a warning names the entry with `text`. A JSON object starts up to two lines before that."""
        lines, reach = (HOME / file).read_text().splitlines(), 3 if file == "kea.static" else 1
        named = re.findall(rf"^warning: .*/{file}, line (\d+): .*{re.escape(words)}", self.messages, re.M)
        is_named = any(text in "".join(lines[int(it) - 1 :][:reach]) for it in named)
        assert is_as_asked or is_named, f"{text} in {file} has changed unnoticed"
        self.checks["as asked" if is_as_asked else f"named {text}"] += 1
        return is_named

    def check_dns(self) -> None:
        assert dig(*(it["labels"]["dns-name"] for it in self.claims.values())) == sorted(self.addresses.values())
        for record, host in RECORDS.items():
            owner, kind, *_ = record.split()
            (answer,) = dig(f"{owner}.example.org", kind)
            is_as_asked = ([answer] if kind == "A" else dig(answer.split()[-1])) == [self.addresses.get(host)]
            assert self.expect(is_as_asked, "example.org.static", record) != is_as_asked, f"{record} is named without a cause"

    def check_dhcp(self) -> None:
        self.leases = {(mac, address): it for (mac, address), it in self.leases.items() if self.is_held(address)}
        for (mac, address), before in self.leases.items():
            # Global settings apply to a held subnet too.
            assert self.lab.lease("kea", mac, link=address).variables | {"dns": ""} == before | {"dns": ""}
            self.checks["held"] += 1
        ranges = {it.split("-")[0].split("/")[0] for pool in self.pools for it in pool.get("dhcpRanges", [])}
        with ThreadPoolExecutor(16) as threads:
            hosts = [threads.submit(self.check_host, host) for host, it in self.addresses.items() if not self.is_held(it)]
            for check in hosts + [threads.submit(self.check_guests, it) for it in ranges if not self.is_held(it)]:
                check.result()

    def check_host(self, host: int) -> None:
        claim, address = self.claims[host], self.addresses[host]
        lease = self.lab.lease("kea", claim["labels"]["mac"], link=address)
        assert lease == Lease.promised(claim["status"])
        self.leases[claim["labels"]["mac"], address] = lease.variables
        self.check_settings(lease, address)
        if not self.is_held(ADDRESSES.get(host, address)):
            self.expect(lease.variables.get("boot_file") == BOOT_FILES.get(host), "kea.static", mac_of(host))

    def check_guests(self, link: str) -> None:
        mac = ip_address(link).packed.hex(":")
        phone = self.lab.lease("kea", f"06:01:{mac}", "-Vphone", link=link)
        assert phone.variables["boot_file"] == "phone.bin"
        self.check_settings(phone, link)
        guest = self.lab.lease("kea", f"06:02:{mac}", link=link)
        self.expect((guest is None) == (network_of(link) == PHONES), "kea.static", '"client-class"')

    def check_settings(self, lease: Lease, address: str) -> None:
        assert tuple(lease.variables.get(it) for it in ("siaddr", "ntpsrv", "lease")) == SETTINGS[network_of(address)]
        is_as_asked = lease.name_servers in (self.name_server, "192.0.2.53")
        self.expect(is_as_asked, "kea.static", "domain-name-servers", f"pool {self.pool_at(address)['name']} (")
