"""After each random edit, udhcpc and dig get what each claim says, or `publish` has said why not.

PUBLISH_HISTORIES is the number of histories, and PUBLISH_SEED the seed of the first. Odd seeds start with `host_tags`.
"""

import itertools
import os
import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from ipaddress import IPv4Address, ip_address, ip_interface, ip_network
from random import Random

import pytest
from edits import Edit
from lab import HOME, Lab, Lease, declare_dnsmasq_subnets, kea_config_get, lab_fixture, lines_starting, transfer  # noqa: F401

FIRST_SEED = int(os.environ.get("PUBLISH_SEED", "1"))
HISTORIES = int(os.environ.get("PUBLISH_HISTORIES", "2"))
STEPS = 12
ZONES = ("example.org", "20.10.in-addr.arpa")
DHCP_FILES = {"kea": "kea.published", "dnsmasq": "dnsmasq.hosts"}


@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + HISTORIES))
def test_clients_get_what_their_claims_say_after_each_random_edit(lab: Lab, seed: int) -> None:
    print(f"PUBLISH_SEED={seed} PUBLISH_HISTORIES=1 .ci/publish DIR -k random_edit")
    history = History(lab, seed)
    history.check()
    for _ in range(STEPS):
        history.edit()
        history.check()
        if history.repair():
            history.check()
    print(f"checks: {dict(history.checks)}")
    for output in lab.outputs:
        assert history.checks[output] > history.checks[f"{output} excused"]


@dataclass(frozen=True)
class Host:
    claim: str
    pool: str
    address: str
    subnet: str
    name: str | None
    mac: str | None
    promised: Lease


class History:
    """An operator who edits, publishes, reads the messages and acts on them. Only the pool `site` has the selected label."""

    def __init__(self, lab: Lab, seed: int) -> None:
        self.lab, self.random, self.numbers = lab, Random(seed), itertools.count(10)
        self.checks: Counter[str] = Counter()
        # For each output, the name or MAC address and the address of each host that the last check found.
        self.served: dict[str, set[tuple[str | None, str]]] = {"dns": set(), "kea": set(), "dnsmasq": set()}
        self.dnsmasq_subnets: list[str] = []
        self.messages = self.errors = self.notes = ""
        lab.ctl("pool", "delete", "lan", "--yes")
        lab.tenant.pool("site", "10.20.0.0/16", dns={"nameservers": ["192.0.2.1"]})
        child = {"parent": "site", "labels": {}, "gateway": "first"}
        lab.tenant.pool("lan", "10.20.0.0/24", dhcpRanges=["10.20.0.100-10.20.0.119"], **child)
        lab.tenant.pool("annex", self.random.choice(["10.20.1.0/24", "10.20.3.0/24"]), mtu=1450, **child)
        for number, place in enumerate(["--pool=lan", "--cidr=10.20.0.140/32", "--pool=annex", "--pool=annex"], 1):
            labels = (f"--dns-name=h{number}.example.org", f"--mac=02:00:00:00:00:0{number}")
            lab.ctl("claim", "create", f"c{number}", place, *labels)
        for zone in ZONES:
            lab.add_zone(zone)
        lab.add_kea(pools="site=fra")
        lab.add_dnsmasq(pools="site=fra", host_tags=seed % 2 == 1)
        # Outside the plan, so that no edit can take it.
        lab.server_address = "192.0.2.250/24"
        lab.serve()
        lab.verify()

    def edit(self) -> None:
        for _ in range(50):
            commands = Edit(self.random, next(self.numbers), self.pools, self.claims).commands()
            if commands and self.attempt(commands[0]):
                for command in commands[1:]:
                    self.attempt(command)
                return
        raise AssertionError("ipamd refuses every edit")

    def attempt(self, command: str) -> bool:
        done = self.lab.ctl(*command.split(), "-o", "name", code=None)
        assert done.returncode in (0, 5, 6, 7), done.stderr
        return done.returncode == 0

    def repair(self) -> bool:
        """Sets `host_tags`, selects the pools that moved to the top, and gives the pools of one link the same subnet."""
        if needs_host_tags := self.has_warning("dnsmasq", "pool .*host_tags"):
            self.lab.outputs["dnsmasq"]["host_tags"] = True
            self.lab.verify()
        commands = [f"pool edit {name} --label=site=fra" for name in self.unselected]
        subnets = [(pool["name"], ip_network(it["subnet"])) for pool in self.pools for it in pool["status"]["cidrs"]]
        subnets = [(name, subnet) for name, subnet in subnets if name != "site"]
        for left_out in map(ip_network, re.findall(r"^warning: kea[^:]*: subnet ([\d./]+)", self.messages, re.MULTILINE)):
            link = min((it for _, it in subnets if it.overlaps(left_out)), key=lambda it: it.prefixlen)
            commands += [f"pool edit {name} --subnet={link}" for name, it in subnets if it.subnet_of(link) and it != link]
        return any([self.attempt(command) for command in commands]) or needs_host_tags

    def check(self) -> None:
        self.read_plan()
        self.publish()
        self.check_dns()
        subnets = kea_config_get()["subnet4"]
        self.check_ranges(subnets)
        self.update_dnsmasq([it["subnet"] for it in subnets])
        for server, leases in self.request_leases().items():
            self.check_leases(server, leases)
        reserved = {(host["hw-address"], host["ip-address"]) for it in subnets for host in it["reservations"]}
        assert reserved == self.served["kea"]
        reserved = set(re.findall(r"^(02:[^,]+),.*?(?<=,)(10\.[\d.]+),", (HOME / "dnsmasq.hosts").read_text(), re.MULTILINE))
        assert reserved == self.served["dnsmasq"]

    def read_plan(self) -> None:
        self.pools = self.lab.read("pools")["items"]
        self.claims = [it for it in self.lab.read("claims")["items"] if it["status"]["phase"] == "Allocated"]
        self.hosts = []
        for claim in self.claims:
            status, labels = claim["status"], claim.get("labels", {})
            place = (status["pool"], str(ip_interface(status["address"]).ip), status["subnet"])
            self.hosts.append(Host(claim["name"], *place, labels.get("dns-name"), labels.get("mac"), Lease.promised(status)))
        by_name = {it["name"]: it for it in self.pools}

        def is_selected(pool: dict) -> bool:
            return "site" in pool.get("labels", {}) or ("parent" in pool and is_selected(by_name[pool["parent"]]))

        self.unselected = [it["name"] for it in self.pools if not is_selected(it)]

    def publish(self) -> None:
        """Confirms a removal, if `publish` asks for that and has kept the hosts of those subnets."""
        done = self.lab.publish(code=None)
        self.errors = lines_starting("error:", done.stderr)
        # A note is printed once, so the forced run does not repeat it.
        self.notes = lines_starting("note:", done.stderr)
        if done.returncode != 0:
            assert done.returncode == 5 and "--force" in done.stderr, done.stderr
            assert self.unselected or ": subnet " in done.stderr or ": claim " in done.stderr, "nothing had to vanish"
            for server, file in DHCP_FILES.items():
                held = [ip_network(it) for it in re.findall(rf"error: {server} [^:]*: ([\d./]+):", self.errors)]
                for mac, address in self.served[server]:
                    if any(ip_address(address) in it for it in held):
                        assert re.search(rf"{mac}.*{address}\b", (HOME / file).read_text())
            done = self.lab.publish("--force")
        self.messages = done.stderr
        assert self.messages.endswith("2 outputs up to date, 1 output written\n")

    def has_warning(self, output: str, pattern: str) -> bool:
        return re.search(rf"^warning: {output} [^:]*: {pattern}", self.messages, re.MULTILINE) is not None

    def check_dns(self) -> None:
        records = {(name, value) for name, _, kind, value in transfer(*ZONES) if kind in ("A", "PTR")}
        served = {(it.name, it.address) for it in self.hosts if (f"{it.name}.", it.address) in records}
        pointers = {(f"{ip_address(address).reverse_pointer}.", f"{name}.") for name, address in served}
        assert records == {(f"{name}.", address) for name, address in served} | pointers
        named = [it for it in self.hosts if it.name]
        assert sorted(name for name, _ in served) == sorted({it.name for it in named}), "each name has one address"
        for host in named:
            if (host.name, host.address) in served:
                self.checks["dns"] += 1
            else:
                assert self.has_warning("dns", f"claim {host.claim} is left out"), host
                assert (host.name, host.address) not in self.served["dns"], f"{host} lost its name to another claim"
                self.checks["dns excused"] += 1
        self.served["dns"] = served

    def check_ranges(self, subnets: list[dict]) -> None:
        leasable = set()
        for pool in self.pools:
            for cidr in pool["status"]["cidrs"]:
                if pool["name"] not in self.unselected and not self.has_warning("kea", f"subnet {cidr['subnet']} is left out"):
                    ranges = addresses(pool["status"].get("leasableRanges", []))
                    if inside := ranges and ranges & addresses([cidr["cidr"]]):
                        leasable |= inside
                        self.check_guest(pool, cidr, IPv4Address(max(inside)))
        assert addresses([pool["pool"] for it in subnets for pool in it["pools"]]) == leasable

    def check_guest(self, pool: dict, cidr: dict, address: IPv4Address) -> None:
        """A client without a claim gets the settings of the pool whose range has its address."""
        status = pool["status"] | {"address": f"{address}/{ip_network(cidr['subnet']).prefixlen}", "gateway": cidr.get("gateway")}
        lease = self.lab.lease("kea", f"06:00:{address.packed.hex(':')}", f"-r{address}", link=str(address))
        assert lease == Lease.promised(status), pool["name"]

    def update_dnsmasq(self, subnets: list[str]) -> None:
        """As the guide says: declares each subnet, and deletes the lease of a former MAC address. A restart does both."""
        advice = self.notes + self.messages
        for new in map(ip_network, set(subnets) - set(self.dnsmasq_subnets)):
            if any(new.overlaps(ip_network(it)) for it in self.dnsmasq_subnets):
                assert f"dhcp-range=set:ipamd-{new[0]}-{new.prefixlen}," in advice, "clients would keep the former mask"
        if subnets != self.dnsmasq_subnets or self.served["dnsmasq"] - {(it.mac, it.address) for it in self.hosts}:
            self.dnsmasq_subnets = subnets
            declare_dnsmasq_subnets(subnets)
            self.lab.start_dnsmasq()

    def is_left_out(self, server: str, host: Host) -> bool:
        subjects = (f"claim {host.claim} is left out", f"subnet {host.subnet} is left out")
        return host.pool in self.unselected or any(self.has_warning(server, it) for it in subjects)

    def request_leases(self) -> dict[str, dict[Host, Lease | None]]:
        """Clients run at once, unless they have one MAC address."""
        leases: dict[str, dict[Host, Lease | None]] = {server: {} for server in DHCP_FILES}

        def request(server: str, mac: str) -> None:
            for host in self.hosts:
                if host.mac == mac and not self.is_left_out(server, host):
                    leases[server][host] = self.lab.lease(server, mac, link=host.address)

        clients = list(itertools.product(DHCP_FILES, {it.mac for it in self.hosts if it.mac}))
        with ThreadPoolExecutor(16) as threads:
            list(threads.map(lambda client: request(*client), clients))
        return leases

    def check_leases(self, server: str, leases: dict[Host, Lease | None]) -> None:
        for host in (it for it in self.hosts if it.mac):
            lease = leases.get(host)
            if host not in leases:
                was_served = (host.mac, host.address) in self.served[server]
                assert not was_served or f"error: {server} " in self.errors, f"{server} dropped {host} without a confirmation"
            elif self.has_warning(server, f"pool {host.pool}: .*host_tags"):
                assert not self.lab.outputs[server]["host_tags"]
                assert lease and lease.address == host.promised.address, (server, host)
            else:
                assert lease == host.promised, (server, host)
            self.checks[server if lease == host.promised else f"{server} excused"] += 1
        self.served[server] = {(it.mac, it.address) for it in leases}


def addresses(ranges: list[str]) -> set[int]:
    """Of ranges that are written as `FIRST-LAST`, as a CIDR or as one address."""
    found: set[int] = set()
    for text in ranges:
        ends = [ip_network(it) for it in text.split("-")]
        found.update(range(int(ends[0][0]), int(ends[-1][-1]) + 1))
    return found
