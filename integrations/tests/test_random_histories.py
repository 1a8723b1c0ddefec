"""Random histories with the real Terraform. A record outside ipamd checks that no configured claim loses its block or
shares it, and that no DHCP range or exclusion loses an address that the configuration has not removed.

HISTORIES=FIRST-LAST selects the seeds. Terraform runs its steps in parallel, so a seed does not repeat a history exactly.
"""

import copy
import itertools
import json
import os
import random
import re
import signal
import subprocess
from ipaddress import ip_address, ip_network

import pytest
from launcher import ApiError
from workspace import block

STEPS = 15
FIRST, LAST = map(int, os.environ.get("HISTORIES", "1-2").split("-"))
UNKNOWN_NAME = "A name is not known yet"
MOVES = "The claim moves to another resource"
# Its output is the tenant, and is unknown in each plan that changes its tick.
CLOCK = 'resource "terraform_data" "clock" {\ninput = { tenant = "%s", tick = %d }\n}\n'


def late(expression):
    """The same value, but unknown while the clock changes."""
    return f"=[{expression}][terraform_data.clock.output.tick * 0]"


def addresses_in(ranges: list[str]) -> set[int]:
    ends = [[ip_network(end) for end in one.split("-")] for one in ranges]
    return {number for one in ends for number in range(int(one[0][0]), int(one[-1][-1]) + 1)}


class History:
    def __init__(self, tofu, tenant, seed):
        self.tofu, self.tenant, self.random = tofu, tenant, random.Random(seed)
        self.serial, self.tick, self.log = itertools.count(1), 0, []
        # The attributes of each resource, by address. "@ADDRESS" refers to a pool's resource.
        self.config = {
            "ipamd_pool.site": {"name": "site", "cidrs": ["10.8.0.0/20"]},
            "ipamd_pool.a": {"name": "a", "parent": "@ipamd_pool.site", "cidr": "10.8.2.0/24", "gateway": "first"},
            "ipamd_pool.b": {"name": "b", "parent": "@ipamd_pool.site", "prefix_length": 24},
            "ipamd_pool.c": {"name": "c", "cidrs": ["10.9.0.0/24"], "gateway": "last"},
            "ipamd_pool.d": {"name": "d", "cidrs": ["10.9.2.0/24"], "dhcp_ranges": ["10.9.2.100-10.9.2.139"]},
        }
        # The block, generation and owner with which each claim was last seen.
        self.record = {}
        # The addresses that must stay in a DHCP range, and those that an edit may remove from one.
        self.leased, self.removable = set(), set()
        # The addresses that must stay excluded, and the `moved` blocks of the next apply.
        self.excluded, self.moved = set(), []
        self.late = self.random.sample(["tenant", "pool", "parent", "name", "prefix_length", "cidrs", "cidr"], 3)
        for _ in range(6):
            self.add_claim()

    def run(self):
        self.settle()
        steps = [self.edit] * 5 + [self.operate] * 5 + [self.interrupt] * 2 + [self.test]
        steps += [self.reuse_name, self.change_address, self.import_and_rename, self.merge_child]
        for _ in range(STEPS):
            self.random.choice(steps)()
        self.write().run("plan", "-detailed-exitcode")
        assert {one["name"] for one in self.of("claim").values()} == self.record.keys() == self.tenant.claims().keys()

    def note(self, event, detail=""):
        self.log.append(f"{event} | {detail}")

    def of(self, kind):
        return {address: one for address, one in self.config.items() if address.startswith(f"ipamd_{kind}.")}

    def pick(self, kind):
        return self.random.choice([*self.of(kind).items()] or [(None, {})])

    def write(self):
        def expression(name, value):
            text = f"{value[1:]}.id" if str(value)[:1] == "@" else json.dumps(value)
            return late(text) if name in self.late else f"={text}"

        blocks = [CLOCK % (self.tenant.name, self.tick), *self.moved]
        for address, attributes in self.config.items():
            kind, label = address.removeprefix("ipamd_").split(".")
            blocks.append(block(kind, label, **{name: expression(name, value) for name, value in attributes.items()}))
        if "tenant" in self.late:
            self.tofu.provider["tenant"] = "${terraform_data.clock.output.tenant}"
        return self.tofu.write(*blocks)

    def check(self):
        claims = {one["name"]: one for one in self.tenant.request("GET", "claims?limit=1000")["items"]}
        for name in (one["name"] for one in self.of("claim").values()):
            if name not in claims:
                assert name not in self.record, f"{name} has lost {self.record[name]}"
                continue
            status = claims[name]["status"]
            now = (ip_network(status["allocatedCIDR"]), status["generation"], claims[name].get("owner"))
            before = self.record.get(name, now)
            # Only growth and a handover start a new generation without a release.
            is_successor = before[0].subnet_of(now[0]) and (before[0], before[2]) != (now[0], now[2])
            assert now == before or is_successor, f"{name} had {before}, and has {now}"
            self.record[name] = now
        self.record = {name: held for name, held in self.record.items() if name in claims}
        pools = self.tenant.request("GET", "pools")["items"]
        leased = addresses_in([one for pool in pools for one in pool.get("dhcpRanges", [])])
        lost = self.leased - self.removable - leased
        assert not lost, f"{ip_address(min(lost))} has left its DHCP range"
        self.leased = leased
        excluded = addresses_in([one for pool in pools for one in pool.get("exclude", []) if isinstance(one, str)])
        assert self.excluded <= excluded, f"{ip_address(min(self.excluded - excluded))} is no longer excluded"

    def apply(self, *flags):
        """Returns the errors."""
        output, _ = self.write().start("apply", "-json", *flags).communicate(timeout=900)
        self.check()
        events = map(json.loads, output.splitlines())
        found = [event["diagnostic"] for event in events if event["type"] == "diagnostic" and event["@level"] == "error"]
        for one in found:
            # Terraform reports no address for a resource that was removed from the configuration.
            is_actionable = "address" in one or one["summary"] == UNKNOWN_NAME
            assert is_actionable and "bug in the provider" not in one["detail"], f"{one['summary']}: {one['detail']}"
        return found

    def settle(self, before_edit=None):
        """Applies, and does what the errors say until there are none."""
        for _ in range(12):
            errors = self.apply()
            if not errors:
                self.removable = set()
                return
            if any(error["summary"] == UNKNOWN_NAME for error in errors):
                self.apply("-target=terraform_data.clock")
                continue
            for error in errors:
                self.note(error["summary"], f"{error.get('address')}: {error['detail']}")
                if error["address"] in self.config and not self.follow(error):
                    address = error["address"]
                    if before_edit and self.config.get(address) != before_edit.get(address):
                        self.config[address] = before_edit.get(address)
                        self.config = {address: one for address, one in self.config.items() if one}
                    elif address.startswith("ipamd_claim.") and self.config[address]["name"] not in self.record:
                        del self.config[address]
                    else:
                        assert address.startswith("ipamd_pool."), error
                        self.tofu.forget(address)
                        self.drop_pool(address)
        pytest.fail("the errors do not end")

    def follow(self, error):
        address, summary, detail = error["address"], error["summary"], error["detail"]
        if summary == "The pool was changed outside Terraform":
            values = {name: json.loads(value) for name, value in re.findall(r"^  (\w+) = (.*)$", detail, re.MULTILINE)}
            self.config[address] = {name: one for name, one in (self.config[address] | values).items() if one is not None}
        elif summary == "The pool was split or merged outside Terraform":
            self.drop_pool(address)
        elif summary == "The change needs a replacement" and address.startswith("ipamd_claim."):
            self.note("plan again")
        elif summary == "No such pool" and address.startswith("ipamd_claim.") and self.config[address]["name"] in self.record:
            self.config[address]["pool"] = self.tenant.request("GET", f"claims/{self.config[address]['name']}")["status"]["pool"]
        elif found := re.search(r"tofu import ADDRESS (\S+)", detail):
            if "state rm" in detail:
                self.tofu.forget(address)
            if owner := re.search(r'the owner "(\S+)"', detail):
                self.config[address]["owner"] = owner[1]
            self.write().run("import", address, found[1])
        else:
            return False
        return True

    def drop_pool(self, address):
        name = self.config.pop(address)["name"]
        for attributes in self.config.values():
            attributes.update({key: name for key, value in attributes.items() if value == f"@{address}"})

    def add_claim(self):
        address, pool = self.pick("pool")
        source = f"@{address}" if address else "lan"
        # A claim in the pool `site` could take the block of a child pool that the same apply creates.
        if pool.get("name") == "site":
            source = "lan"
        name = f"vm-{next(self.serial)}"
        self.config[f"ipamd_claim.{name}"] = {"name": name, "pool": source, "prefix_length": self.random.choice([28, 30, 32])}

    def add_placed_claim(self, flag: str) -> None:
        """Adds a claim for a gateway, or for the first address of a DHCP range."""
        places = []
        for pool in self.tenant.request("GET", "pools")["items"]:
            gateways = [one["gateway"] for one in pool["status"]["cidrs"] if "gateway" in one]
            leasable = [re.split("[-/]", one)[0] for one in pool["status"].get("leasableRanges", [])]
            places += [{"pool": pool["name"], "cidr": f"{one}/32"} for one in (gateways if flag == "router" else leasable)]
        if places:
            name = f"vm-{next(self.serial)}"
            self.config[f"ipamd_claim.{name}"] = {"name": name, flag: True} | self.random.choice(places)

    def random_range(self, pool: dict) -> str:
        cidr = ip_network(pool["status"]["allocatedCIDRs"][0])
        first = self.random.randrange(cidr.num_addresses)
        return f"{cidr[first]}-{cidr[min(first + self.random.randint(1, 40), cidr.num_addresses - 1)]}"

    def change_ranges(self, attributes: dict) -> None:
        for pool in self.tenant.request("GET", "pools")["items"]:
            if pool["name"] == attributes.get("name"):
                self.removable |= addresses_in(pool.get("dhcpRanges", []))
                attributes["dhcp_ranges"] = [self.random_range(pool) for _ in range(self.random.randint(0, 2))]
                attributes["dhcp_grace_seconds"] = self.random.choice([None, 0, 3600])

    def change_config(self):
        (claim_address, claim), (_, pool) = self.pick("claim"), self.pick("pool")
        of_claims = ["add", "add", "remove", "label", "owner", "grow", "router", "fixed host"]
        kind = self.random.choice([*of_claims, "rename pool", "resize pool", "ranges", "ranges", "return by name"])
        self.note(f"edit: {kind}", f"{claim_address} {pool.get('name')}")
        if kind == "add" or not claim:
            self.add_claim()
        elif kind == "remove":
            del self.config[claim_address]
        elif kind == "label":
            claim["labels"] = {"step": str(next(self.serial))}
        elif kind == "owner":
            claim["owner"] = f"host-{next(self.serial)}"
        elif kind == "grow" and "cidr" in claim:
            claim.update({flag: not claim[flag] for flag in claim.keys() & {"router", "in_dhcp_range"}})
        elif kind == "grow":
            claim["prefix_length"] -= 1
        elif kind in ("router", "fixed host"):
            self.add_placed_claim("router" if kind == "router" else "in_dhcp_range")
        elif kind == "ranges":
            self.change_ranges(pool)
        elif kind == "return by name":
            pool["return_by_name"] = not pool.get("return_by_name")
        elif kind == "rename pool" and pool:
            pool["name"] = f"p{next(self.serial)}"
        elif "prefix_length" in pool:
            pool["prefix_length"] += self.random.choice([-1, 1])
        elif "cidrs" in pool:
            first = ip_network(pool["cidrs"][0])
            pool["cidrs"] = [str(self.random.choice([first.supernet(), *first.subnets()])), *pool["cidrs"][1:]]

    def edit(self):
        before = copy.deepcopy(self.config)
        self.tick += self.random.random() < 0.4
        for _ in range(self.random.randint(1, 3)):
            self.change_config()
        self.settle(before)

    def operate(self):
        """Changes the address plan behind Terraform's back."""
        for _ in range(self.random.randint(1, 2)):
            next((True for _ in range(20) if self.try_operation()), None)
        if self.random.random() < 0.2:
            self.note("refresh only")
            self.apply("-refresh-only")
            # The next apply undoes the operator's changes to the configured ranges.
            for label, state in self.tofu.instances("pool"):
                if "dhcp_ranges" in self.config.get(f"ipamd_pool.{label}", {}):
                    self.removable |= addresses_in(state["dhcp_ranges"])
        self.tick += self.random.random() < 0.3
        self.settle()

    def try_operation(self):
        pools = self.tenant.request("GET", "pools")["items"]
        pool, other = self.random.choice(pools), self.random.choice(pools)
        cidr, new = ip_network(pool["status"]["allocatedCIDRs"][0]), f"p{next(self.serial)}"
        path, aliases = f"pools/{pool['name']}", [alias["name"] for one in pools for alias in one["status"].get("aliases", [])]
        claim = self.random.choice([*self.record] or ["none"])
        held, generation, _ = self.record.get(claim, (cidr, 0, None))
        place = {"parent": pool["parent"]} if "parent" in pool else {"space": pool["space"]}
        operations = {
            "resize": (f"{path}/resize", {"prefixLength": cidr.prefixlen + self.random.choice([-1, 1])}),
            "split": (f"{path}/split", {"prefixLength": cidr.prefixlen + 1, "routed": self.random.random() < 0.5}),
            "merge": (f"{path}/merge", {"pools": [other["name"]]}),
            "move": (
                f"{path}/move",
                self.random.choice([{"space": new}, {"parent": other["name"]}, {}]) | {"resizeParents": True},
            ),
            "insert": (f"pools/{new}/insert", {"cidrs": [str(cidr.supernet())], **place}),
            "rename": (f"{path}/rename", {"name": new}),
            "unalias": (f"aliases/{self.random.choice(aliases or ['none'])}", None),
            "grow": (f"claims/{claim}/grow", {"prefixLength": held.prefixlen - 1, "generation": generation}),
            "handover": (f"claims/{claim}/handover", {"owner": new, "generation": generation}),
            "add range": (path, {"dhcpRanges": [*pool.get("dhcpRanges", []), self.random_range(pool)]}),
            "take in": (f"pools/{new}/insert", {"cidrs": [str(self.random.choice([*cidr.subnets()]))], "parent": pool["name"]}),
        }
        kind = self.random.choices([*operations], [3, 2, 12, 3, 2, 2, 3, 1, 1, 3, 2])[0]
        path, body = operations[kind]
        try:
            self.tenant.request({"unalias": "DELETE", "add range": "PATCH"}.get(kind, "POST"), path, body)
        except ApiError as error:
            assert error.status < 500
            return False
        self.note(f"operator: {kind}", f"{path} {body}")
        self.check()
        return True

    def expect_rename(self, old: str, new: str) -> None:
        """Checks that a claim has kept its block under a new name."""
        assert self.tenant.claims().get(new) == str(self.record.pop(old)[0]), f"{old} has lost its block as {new}"

    def apply_unchecked(self, *flags: str) -> str:
        return "".join(self.write().start("apply", *flags).communicate(timeout=900))

    def reuse_name(self) -> None:
        """Renames a claim, and gives its name to a new resource in the same apply."""
        address, claim = self.pick("claim")
        if not claim:
            return
        old, new = claim["name"], f"vm-{next(self.serial)}"
        self.note("reuse name", f"{old} {new}")
        successor, pool = f"ipamd_claim.{new}", self.tenant.request("GET", f"claims/{old}")["status"]["pool"]
        self.config[successor] = {"name": old, "pool": pool, "prefix_length": self.record[old][0].prefixlen}
        claim.update(name=new, previous_name=old)
        self.tick += self.random.random() < 0.5
        self.tofu.provider["adopt_existing"] = self.random.random() < 0.3
        self.apply_unchecked(f"-refresh={self.random.choice(['true', 'false'])}")
        self.tofu.provider["adopt_existing"] = False
        assert all(one["generation"] != self.record[old][1] for label, one in self.tofu.instances("claim") if label == new)
        self.apply_unchecked(f"-target={address}")
        self.expect_rename(old, new)
        self.settle()

    def change_address(self) -> None:
        """Renames a claim together with its resource, at first without a `moved` block."""
        address, claim = self.pick("claim")
        if not claim:
            return
        old, new = claim["name"], f"vm-{next(self.serial)}"
        self.note("change address", f"{old} {new}")
        self.config[f"ipamd_claim.{new}"] = self.config.pop(address) | {"name": new, "previous_name": old}
        assert MOVES in self.apply_unchecked()
        self.moved = [f"moved {{\nfrom = {address}\nto = ipamd_claim.{new}\n}}\n"]
        self.apply_unchecked()
        self.moved = []
        self.expect_rename(old, new)
        self.settle()

    def import_and_rename(self) -> None:
        old, new = f"vm-{next(self.serial)}", f"vm-{next(self.serial)}"
        self.note("import and rename", f"{old} {new}")
        pool = max(self.tenant.request("GET", "pools")["items"], key=lambda one: int(one["status"]["capacity"]["available"]))
        self.tenant.request("POST", "claims", {"name": old, "pool": pool["name"], "prefixLength": 32})
        claim = self.config[f"ipamd_claim.{old}"] = {"name": old, "pool": pool["name"], "prefix_length": 32}
        self.settle()
        self.tenant.request("POST", f"claims/{old}/rename", {"name": new, "generation": self.record[old][1]})
        self.tick += self.random.random() < 0.5
        self.apply_unchecked()
        assert old not in self.tenant.claims(), f"{old} was created again"
        self.expect_rename(old, new)
        claim["name"] = new
        self.settle()

    def merge_child(self) -> None:
        """Merges a child pool with an exclusion into a managed pool."""
        parent, child = self.pick("pool")[1].get("name"), f"p{next(self.serial)}"
        try:
            created = self.tenant.request("POST", "pools", {"name": child, "parent": parent, "prefixLength": 30})
            address = ip_network(created["status"]["allocatedCIDRs"][0])[2]
            self.tenant.request("PATCH", f"pools/{child}", {"exclude": [str(address)]})
            self.tenant.request("POST", f"pools/{parent}/merge", {"pools": [child]})
        except ApiError as error:
            assert error.status < 500
            return
        self.note("merge child", f"{parent} {address}")
        self.excluded = {int(address)}
        self.tick += self.random.random() < 0.5
        self.settle()
        # A later resize may cut it off.
        self.excluded = set()

    def interrupt(self):
        """Kills Terraform and the provider in the middle of an apply."""
        before = copy.deepcopy(self.config)
        self.add_claim()
        self.add_claim()
        self.change_config()
        state = self.tofu.directory / "terraform.tfstate"
        saved = state.read_text()
        apply = self.write().start("apply", "-json", "-lock=false", start_new_session=True)
        completed = (line for line in apply.stdout if '"apply_complete"' in line)
        if next(itertools.islice(completed, self.random.randrange(2), None), None):
            os.killpg(apply.pid, signal.SIGKILL)
            self.note("killed")
        apply.communicate()
        # Terraform does not write this file atomically.
        if not state.read_text().endswith("}\n"):
            state.write_text(saved)
        self.check()
        self.tofu.provider["adopt_existing"] = self.random.random() < 0.5
        self.settle(before)
        self.tofu.provider["adopt_existing"] = False

    def test(self):
        self.note("tofu test")
        (self.tofu.directory / "main.tftest.hcl").write_text('run "apply" {}\n')
        self.write().start("test", output=subprocess.DEVNULL).wait(timeout=900)
        self.check()


@pytest.mark.parametrize("seed", range(FIRST, LAST + 1))
@pytest.mark.smoke
def test_no_configured_claim_loses_its_block(tofu, tenant, seed):
    history = History(tofu, tenant, seed)
    try:
        history.run()
    finally:
        print(f"seed {seed}", *history.log, sep="\n")
