"""Clients hold leases while an operator edits at random. Each unasked change of an answer is named, and correct edits are quiet.

PUBLISH_HISTORIES is the number of histories of each kind, and PUBLISH_SEED the seed of the first. The record of what clients
should get is kept here, from the commands alone. It never comes from ipamd or the published files.
"""

import os
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy
from dataclasses import dataclass, field
from random import Random

import pytest
from clients import MIGRATED_HOSTS, PLOTTER, delete_leases, leased_address, mac_of, migrate, own_cluster_fixture, restore  # noqa: F401
from lab import Lab, dig, lab_fixture, lines_starting  # noqa: F401

FIRST_SEED = int(os.environ.get("PUBLISH_SEED", "1"))
HISTORIES = int(os.environ.get("PUBLISH_HISTORIES", "1"))
STEPS = 10
CORRECT_EDITS = {"create": 2, "name": 1, "mac": 2, "move": 2, "release": 1, "widen": 1, "shrink": 1, "subnet": 2, "split": 4}
MISTAKES = {"mistype": 2, "move_far": 2, "widen_far": 2, "shrink_briefly": 2}
PROBES = ("A", "PTR", "lease")


@pytest.mark.parametrize("makes_mistakes", [False, True])
@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + HISTORIES))
def test_each_loss_is_named_and_correct_edits_cause_no_warning(lab: Lab, seed: int, makes_mistakes: bool) -> None:
    print(f"PUBLISH_SEED={seed} .ci/publish DIR -k loss_histories")
    history = History(lab, seed, makes_mistakes)
    history.check()
    backup_step, restore_step = sorted(history.random.sample(range(STEPS), 2))
    for step in range(STEPS):
        if step == backup_step:
            history.back_up()
        history.edit(20 + step)
        history.check()
        # A correct operator restores only a backup that lacks nothing.
        if step == restore_step:
            if not makes_mistakes:
                history.back_up()
            history.restore()
            history.check()
    print(f"checks: {dict(history.checks)}")


@dataclass(frozen=True)
class Host:
    name: str
    mac: str
    address: str


@dataclass
class Plan:
    hosts: dict[str, Host]
    # The last octets of the migrated subnet's range.
    first: int = 100
    last: int = 119
    # The third octet of each new subnet that is still whole.
    subnets: list[int] = field(default_factory=list)


class History:
    """An operator who runs the commands in notes, and corrects no mistake."""

    def __init__(self, lab: Lab, seed: int, makes_mistakes: bool) -> None:
        self.lab, self.random, self.makes_mistakes = lab, Random(seed), makes_mistakes
        self.checks: Counter[str] = Counter()
        names = {host: f"h{host}.example.org" for host in MIGRATED_HOSTS}
        self.plan = Plan({name: Host(name, mac_of(host), MIGRATED_HOSTS[host]) for host, name in names.items()})
        # The probes that each claim has ever passed.
        self.served: set[tuple[str, str]] = set()
        # The hosts that were served when a restore took them away.
        self.lost: set[Host] = set()
        self.guests: dict[int, str] = {}
        migrate(lab)
        (self.lan,) = (it["name"] for it in lab.read("pools")["items"])
        lab.ctl("pool", "create", "far", "--cidr=10.21.0.0/24", "--gateway=first", "--grace=2h")

    def edit(self, number: int) -> None:
        weights = CORRECT_EDITS | (MISTAKES if self.makes_mistakes else {})
        while True:
            (kind,) = self.random.choices(list(weights), list(weights.values()))
            if getattr(self, kind)(self.random.choice(sorted(self.plan.hosts)), number) is not False:
                self.checks[f"edit {kind}"] += 1
                return

    def ctl(self, command: str) -> None:
        self.lab.ctl(*command.split(), "-o", "name")

    def change(self, claim: str, **fields: str) -> None:
        self.plan.hosts[claim] = Host(**vars(self.plan.hosts[claim]) | fields)

    def create(self, _: str, number: int, address: str = "") -> None:
        host = self.plan.hosts[f"c{number}"] = Host(f"h{number}.example.org", mac_of(number), address or f"10.20.0.{number}")
        self.ctl(f"claim create c{number} --cidr={host.address}/32 --dns-name={host.name} --mac={host.mac}")

    def name(self, claim: str, number: int, domain: str = "example.org") -> None:
        self.change(claim, name=f"n{number}.{domain}")
        self.ctl(f"claim edit {claim} --dns-name=n{number}.{domain}")

    def mistype(self, claim: str, number: int) -> None:
        self.name(claim, number, "exmaple.org")

    def mac(self, claim: str, number: int) -> None:
        self.change(claim, mac=mac_of(number, 1))
        self.ctl(f"claim edit {claim} --mac={mac_of(number, 1)}")

    def move(self, claim: str, number: int) -> None:
        self.change(claim, address=f"10.20.0.{number}")
        self.ctl(f"claim move {claim} --pool={self.lan} --cidr=10.20.0.{number}/32")

    def move_far(self, claim: str, number: int) -> None:
        self.change(claim, address=f"10.21.0.{number}")
        self.ctl(f"claim move {claim} --pool=far --cidr=10.21.0.{number}/32")

    def release(self, claim: str, _: int) -> bool:
        if len(self.plan.hosts) == 1:
            return False
        del self.plan.hosts[claim]
        self.served -= {(claim, it) for it in PROBES}
        self.ctl(f"claim release {claim} --yes")
        return True

    def set_range(self, first: int, last: int, flags: str = "") -> None:
        self.plan.first, self.plan.last = first, last
        self.ctl(f"pool edit {self.lan} --dhcp-range=10.20.0.{first}-10.20.0.{last} {flags}")

    def widen(self, *_: object) -> None:
        self.set_range(self.plan.first, self.plan.last + 5)

    def widen_far(self, *_: object) -> None:
        self.set_range(50, self.plan.last)

    def shrink(self, *_: object) -> None:
        self.set_range(self.plan.first, self.plan.last - 1, self.random.choice(["", "--dhcp-grace=30m", "--dhcp-grace=2h"]))

    def shrink_briefly(self, *_: object) -> None:
        self.set_range(self.plan.first, self.plan.last - 1, "--dhcp-grace=0")

    def subnet(self, claim: str, number: int) -> None:
        third = 2 * number + 1
        self.plan.subnets.append(third)
        self.ctl(f"pool create p{third} --cidr=10.20.{third}.0/24 --gateway=first --grace=2h")
        self.create(claim, number, f"10.20.{third}.200")

    def split(self, *_: object) -> bool:
        if not self.plan.subnets:
            return False
        pool = f"p{self.plan.subnets.pop()}"
        self.ctl(self.random.choice([f"pool split {pool} --length=25 --routed", f"pool resize {pool} --length=23"]))
        return True

    def back_up(self) -> None:
        self.backup = (self.lab.tenant.home / f"backup-{self.checks.total()}", deepcopy(self.plan))
        self.lab.ctl("cluster", "backup", self.backup[0])

    def restore(self) -> None:
        before, (file, self.plan) = self.plan, self.backup
        restore(self.lab, file)
        self.lost = {it for claim, it in before.hosts.items() if it != self.plan.hosts.get(claim)}
        # From here on, a claim that has gone back is judged by what it is served with next.
        self.served = {(claim, probe) for claim, probe in self.served if before.hosts.get(claim) == self.plan.hosts.get(claim)}

    def check(self) -> None:
        # A restore can take away most hosts of this small site.
        messages = self.lab.publish(*(["--force"] if self.makes_mistakes else ["--strict"])).stderr
        self.warnings = lines_starting("warning:", messages)
        assert self.makes_mistakes or not self.warnings
        delete_leases(messages)
        with ThreadPoolExecutor(8) as threads:
            answers = dict(zip(self.plan.hosts, threads.map(self.probe, self.plan.hosts.values()), strict=True))
        for claim, passed in answers.items():
            self.check_host(claim, passed)
        for host in self.lost:
            self.expect_named("restore", f"was served with {host.address},")
        self.lost = set()
        self.check_guests()

    def probe(self, host: Host) -> set[str]:
        answers = {
            "A": dig(host.name) == [host.address],
            "PTR": dig("-x", host.address) == [f"{host.name}."],
            "lease": leased_address(self.lab, host.mac, host.address) == host.address,
        }
        return {probe for probe, is_right in answers.items() if is_right}

    def check_host(self, claim: str, passed: set[str]) -> None:
        assert "lease" in passed, f"{claim} has lost its lease"
        if any((claim, it) in self.served for it in set(PROBES) - passed):
            self.expect_named("record", f"claim {claim} is ")
        elif passed == set(PROBES):
            assert f"claim {claim} " not in self.warnings, "the warning has outlived its cause"
            self.checks["as asked"] += 1
        self.served |= {(claim, it) for it in passed}

    def check_guests(self) -> None:
        """A guest leases the last address of the range. Another leases the plotter's, if the range has it."""
        last = self.plan.last
        self.guests[last] = f"10.20.0.{last}"
        assert leased_address(self.lab, f"06:00:00:00:00:{last:02x}", self.guests[last]) == self.guests[last]
        if self.plan.first < 60:
            assert leased_address(self.lab, "06:00:00:00:01:00", PLOTTER) == PLOTTER
            self.expect_named("plotter", f"plotter.example.org A {PLOTTER}")
        for address in (it for octet, it in self.guests.items() if octet > last):
            if self.lab.ctl("claim", "create", "probe", f"--cidr={address}/32", "--dry-run", code=None).returncode == 0:
                self.expect_named("leased", "still lease")

    def expect_named(self, kind: str, text: str) -> None:
        assert text in self.warnings, f"no warning has {text!r}"
        self.checks[f"named {kind}"] += 1
