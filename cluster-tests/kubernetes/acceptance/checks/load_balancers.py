"""The load balancer controller as a process, in two clusters that share pools. A docstring's first line is its case's title."""

import re
import time

from kube import kubectl, refused

from .cases import wait
from .controller_setup import Ipamd
from .installation import Context, expect
from .load_balancer_setup import ADDRESS, DUAL, KEY, POOL, PREFER, SINGLE, Services, addresses, allocated, create_address_pools
from .load_balancers_history import POOLS, run_history

FLAGS = ["--pools=lb,lb-6,small", "--grace-seconds=1"]
ALL_POOLS = [f"--pools={','.join(POOLS)}", "--grace-seconds=1"]


class LoadBalancers:
    def __init__(self, context: Context) -> None:
        self._context, self._ipamd = context, Ipamd(context)
        self._east, self._west = self._clusters = Services(context, "east"), Services(context, "west", 6444)
        self._ipamd.ctl("tenant create default")
        for cluster in self._clusters:
            cluster.install(self._ipamd)

    def assigning(self) -> None:
        """A Service gets what it asks for, and gets its last address back after a deletion"""
        ipamd, east, west = self._start_over()
        for cluster, expected in [(east, "192.0.2.1"), (west, "192.0.2.2")]:
            cluster.start_controller(*FLAGS, "--dns-suffix=example.org")
            cluster.create("web")
            cluster.wait_for("web", expected)
        labels = re.findall(r"Label: *(.*)", ipamd.ctl("lookup 192.0.2.2"))
        expect(labels, ["cluster=west", "namespace=default", "service=web"], "the lookup")
        east.create("other-class", loadBalancerClass="example.org/other")
        east.create("six", ipFamilies=["IPv6"])
        east.wait_for("six", "2001:db8::1")
        east.edit("web", {"ipamd/dns-name": "Web.example.org"}, **DUAL)
        east.wait_for("web", "192.0.2.1", "2001:db8::2")
        wait("the name is set", lambda: east.claims(ipamd)["192.0.2.1"]["labels"].get("dns-name") == "web.example.org")
        east.edit("web", {ADDRESS: "192.0.2.40", "ipamd/dns-name": None})
        east.wait_for("web", "192.0.2.40", "2001:db8::2")
        wait("the name is removed", lambda: all("dns-name" not in it["labels"] for it in east.claims(ipamd).values()))
        east.edit("web", {ADDRESS: None, POOL: "small"}, **SINGLE)
        east.wait_for("web", "198.51.100.1")
        east.wait_until_recorded(ipamd)
        east.delete("web")
        east.edit("six", type="ClusterIP")
        east.wait_until_recorded(ipamd)
        expect([allocated(east.get(name)) for name in ("six", "other-class")], [{}, {}], "the conditions")
        east.create("web", **DUAL)
        east.wait_for("web", "198.51.100.1", "2001:db8::2")

    def sharing(self) -> None:
        """The first Service keeps its address when it starts a group, and the claim ends with the last member"""
        ipamd, east, _ = self._start_over()
        east.start_controller(*FLAGS)
        east.create("first")
        east.wait_for("first", "192.0.2.1")
        ipamd.ctl("claim edit east.default.first.ipv4 --label=team=dns")
        east.edit("first", {KEY: "dns"})
        east.create("second", {"metallb.io/allow-shared-ip": "dns"}, 53)
        east.wait_for("second", "192.0.2.1")
        east.create("clash", {KEY: "dns"})
        east.wait_for_refusal("clash", "AddressInUse", "both have the port 80/TCP")
        claim = east.claims(ipamd)["192.0.2.1"]
        expect((claim["name"], claim["labels"]["team"]), ("east.default._dns.ipv4", "dns"), "the claim")
        east.edit("first", {KEY: "not a name!"})
        east.wait_for("first", "192.0.2.2")
        east.wait_for("clash", "192.0.2.1")
        for name in ("second", "clash"):
            east.delete(name)
            east.wait_until_recorded(ipamd)

    def refusing(self) -> None:
        """A refusal is a condition, an event and a metric, and stops nothing else, also after a restart"""
        ipamd, east, west = self._start_over()
        ipamd.ctl("pool edit small --exclude=198.51.100.2-198.51.100.6")
        ipamd.ctl("claim create printer --pool=small --ttl=1h")
        east.create("full", {POOL: "small"}, **DUAL)
        east.start_controller(*FLAGS)
        east.wait_for_refusal("full", "PoolExhausted", "pool small has no free address")
        expect(east.claims(ipamd), {}, "the claim of the other family")
        east.create("web")
        east.wait_for("web", "192.0.2.1")
        east.edit("web", loadBalancerIP="198.51.100.1")
        east.wait_for_refusal("web", "AddressInUse", "of claim printer", "192.0.2.1")
        east.edit("web", loadBalancerIP="soon")
        east.wait_for_refusal("web", "InvalidRequest", "not an IP address", "192.0.2.1")
        ipamd.ctl("pool edit small --exclude-nothing")
        east.wait_for("full", "198.51.100.2", "2001:db8::1")

        ipamd.ctl("pool edit lb --remove-controller=west")
        west.start_controller(*FLAGS)
        west.create("web")
        west.wait_for_refusal("web", "AssignmentFailed", "ipamctl pool edit lb --add-controller west")
        west.wait_for_metrics(controller_up=0)
        ipamd.ctl("pool edit lb --add-controller=west")
        west.wait_for("web", "192.0.2.2")

    def switching(self) -> None:
        """Record-only mode claims every address in use and changes no Service; the switch-over changes no address"""
        ipamd, east, west = self._start_over()
        for name, annotations, port, address in [
            ("plain", {}, 80, "192.0.2.1"),
            ("ignored", {ADDRESS: "192.0.2.30"}, 80, "192.0.2.2"),
            ("shared", {KEY: "k"}, 80, "192.0.2.3"),
            ("ipam/shared", {KEY: "k"}, 81, "192.0.2.3"),
            ("same-key", {KEY: "k"}, 82, "192.0.2.4"),
        ]:
            east.create(name, annotations, port)
            east.overwrite(name, address)
        east.create("external", type="ClusterIP", externalIPs=["192.0.2.5"])
        east.create("new")
        before = east.all()
        east.start_controller(*FLAGS, "--record-only")
        east.wait_for_metrics(recorded=5, conflicts=0, waiting_services=1)
        east.wait_for_event("ignored", "InvalidRequest", "192.0.2.2 is not the requested address")
        expect(east.all(), before, "the Services")
        east.wait_for_event("shared", "IrregularSharing", "Service ipam/shared also has 192.0.2.3")
        # The other allocator knows no grace period.
        east.delete("plain")
        east.wait_until_recorded(ipamd)
        east.create("heir", loadBalancerClass="example.org/other")
        east.overwrite("heir", "192.0.2.1")
        east.wait_until_recorded(ipamd)

        west.create("twin")
        west.overwrite("twin", "192.0.2.1")
        west.start_controller(*FLAGS)
        west.wait_for_event("twin", "AddressConflict", "of claim east.default.heir.ipv4")
        ipamd.wait_for_status("Service default/twin")
        expect(west.addresses(), {"default/twin": ["192.0.2.1"]}, "the Service with the conflict")
        west.edit("twin", {POOL: "small"})
        wait("the conflict is withdrawn", lambda: "twin" not in ipamd.status())
        before = east.addresses()
        east.restart_controller(*FLAGS)
        east.wait_for("new", "192.0.2.6")
        east.wait_for_refusal("ignored", "InvalidRequest", "keeps it until its request changes", "192.0.2.2")
        expect(east.addresses(), before | {"default/new": ["192.0.2.6"]}, "the addresses")
        for name, port in [("ipam/shared", 81), ("shared", 80)]:
            east.delete(name)
            east.wait_until_recorded(ipamd)
            east.create(name, {KEY: "k", ADDRESS: "192.0.2.3"}, port)
            east.wait_for(name, "192.0.2.3")
        east.create("kube-system/stranger", {KEY: "k", ADDRESS: "192.0.2.3"}, 83)
        east.wait_for_refusal("kube-system/stranger", "AddressInUse", "the same namespace and sharing key")

    def restricting(self) -> None:
        """A limit of MetalLB is named until the controller has it; no other namespace then gets a new address of that pool"""
        ipamd, east, _ = self._start_over()
        limited = {"addresses": [POOLS["public"], POOLS["public-6"]], "serviceAllocation": {"namespaces": ["ipam"]}}
        create_address_pools({"private": {"addresses": [POOLS["lb"], POOLS["lb-6"]]}, "public": limited})
        east.start_controller(*ALL_POOLS, "--record-only")
        east.wait_for_metrics(missing_restrictions=1)
        for value in ["loadBalancers.namespaces.public={ipam}", "loadBalancers.autoAssign={public,lb}"]:
            wait(f"the log has {value}", lambda it=value: it in east.log())
        east.restart_controller(*ALL_POOLS)
        for number, name in enumerate(["early", "deleted"], 65):
            east.create(name, {POOL: "public"})
            east.wait_for(name, f"203.0.113.{number}")
        east.wait_for_metrics(missing_restrictions=1)
        east.kill_controllers()
        east.delete("deleted")
        east.create("deleted")

        for _ in range(2):
            east.start_controller(*ALL_POOLS, "--namespaces=public=ipam", "--auto-assign=public,lb")
        east.wait_for("deleted", "192.0.2.1")
        east.wait_for_event("early", "NamespaceNotAllowed", "203.0.113.65 is in pool public")
        east.wait_for("early", "203.0.113.65")
        east.create("ipam/gateway", **DUAL)
        east.wait_for("ipam/gateway", "203.0.113.67", "2001:db8:2::1")
        for name, request in {"by-pool": {POOL: "public"}, "by-address": {ADDRESS: "2001:db8:2::5"}}.items():
            east.create(name, request, **DUAL)
            east.wait_for_refusal(name, "InvalidRequest", "does not serve the namespace default")
        east.delete("early")
        east.wait_until_recorded(ipamd)
        east.create("early")
        east.wait_for("early", "192.0.2.2")
        east.wait_for_metrics(missing_restrictions=0)
        kubectl("delete", "crd", "--all")

    def overflowing(self) -> None:
        """Both families overflow together into the next pool, but not from a named or a closed pool"""
        ipamd, east, _ = self._start_over()
        ipamd.ctl("pool edit near-6 --exclude=2001:db8:1::2-2001:db8:1::7")
        for _ in range(2):
            east.start_controller(*ALL_POOLS, "--auto-assign=near,lb")
        for name, *expected in [("first", "203.0.113.1", "2001:db8:1::1"), ("second", "192.0.2.1", "2001:db8::1")]:
            east.create(name, **DUAL)
            east.wait_for(name, *expected)
        east.create("named", {POOL: "near"}, **DUAL)
        east.wait_for_refusal("named", "PoolExhausted", "pool near-6 has no free address")
        east.delete("second")
        east.wait_until_recorded(ipamd)
        east.create("second")
        east.wait_for("second", "192.0.2.1")
        ipamd.ctl("pool edit lb-6 --exclude=2001:db8::2-2001:db8::3f")
        east.create("third", **DUAL)
        east.wait_for_refusal("third", "PoolExhausted", "all of the Service's pools")
        ipamd.ctl("pool drain near")
        east.create("fourth")
        east.wait_for_refusal("fourth", "PoolClosed", "pool near")

    def foreseeing(self) -> None:
        """A recorded Service gains no family, and record-only mode names what a second switch-over changes"""
        _, east, _ = self._start_over()
        east.create("preferring", **PREFER)
        east.overwrite("preferring", "192.0.2.1")
        for name, port, policy in [("local", 80, "Local"), ("spread", 81, "Cluster")]:
            east.create(name, {KEY: "k"}, port, externalTrafficPolicy=policy, selector={"app": "dns"})
            east.overwrite(name, "192.0.2.2")
        east.start_controller(*FLAGS, "--record-only")
        east.wait_for_event("local", "UnsafeSharing", "only one of them has externalTrafficPolicy Local")
        east.wait_for_metrics(recorded=2, pending_changes=0)
        for _ in range(2):
            east.restart_controller(*FLAGS)
            east.wait_for_metrics(recorded=2)
            east.wait_for("preferring", "192.0.2.1")
        east.wait_for("local", "192.0.2.2")

        east.restart_controller(*FLAGS, "--record-only")
        east.edit("preferring", **DUAL)
        east.overwrite("spread", "192.0.2.3")
        east.wait_for_event("preferring", "PendingChange", "to give it 192.0.2.1 and an address from pool lb-6")
        east.wait_for_metrics(recorded=3, pending_changes=1)
        log_start = len(east.log())
        east.restart_controller(*FLAGS)
        east.wait_for("preferring", "192.0.2.1", "2001:db8::1")
        east.wait_for("spread", "192.0.2.3")
        east.wait_for_metrics(recorded=4, foreign_changes_total=0)
        expect("turn it off" in east.log()[log_start:], False, "a warning about the allocator that is off")

    def switching_back(self) -> None:
        """The guide's program rewrites each request that MetalLB would not meet, and names those that it cannot rewrite"""
        _, east, _ = self._start_over()
        create_address_pools({"lb": {"addresses": [POOLS["lb"], POOLS["lb-6"]]}})
        east.start_controller(*FLAGS)
        both, key = "metallb.io/loadBalancerIPs", "it's $HOME"
        for name, annotations, spec, expected in [
            ("plain", {}, {}, ["192.0.2.1"]),
            ("fitting", {}, {"loadBalancerIP": "192.0.2.10"}, ["192.0.2.10"]),
            ("half", {}, {"loadBalancerIP": "192.0.2.11", **DUAL}, ["192.0.2.11", "2001:db8::1"]),
            ("half-annotated", {both: "192.0.2.12"}, PREFER, ["192.0.2.12", "2001:db8::2"]),
            ("ours", {ADDRESS: "192.0.2.13", POOL: "lb", KEY: key}, {}, ["192.0.2.13"]),
            ("unknown", {POOL: "small"}, {}, ["198.51.100.1"]),
        ]:
            east.create(name, annotations, **spec)
            east.wait_for(name, *expected)
        east.create("waiting", loadBalancerIP="10.0.0.1")
        east.create("refused")
        east.wait_for("refused", "192.0.2.2")
        east.edit("refused", {POOL: "lb", ADDRESS: "198.51.100.5"})
        east.wait_for_refusal("refused", "InvalidRequest", "is not in the requested pool", "192.0.2.2")
        east.restart_controller(*FLAGS, "--record-only")
        follow = self._context.reader.follow
        follow("docs/guides/load-balancers-switch.md", "Switch back", 3)
        remaining = follow("docs/guides/load-balancers-switch.md", "Switch back", 4).rpartition("requests.jq\n")[2]
        by_hand = [
            '# default/refused was refused the pool "lb". Remove that request',
            '# default/unknown asks for the pool "small", but no IPAddressPool has that name',
        ]
        expect(remaining.splitlines(), by_hand, "the last check")
        services = east.all().items()
        requests = {name: (it["metadata"].get("annotations"), it["spec"].get("loadBalancerIP")) for name, it in services}
        expect(requests["default/plain"], (None, None), "the request of plain")
        expect(requests["default/fitting"], (None, "192.0.2.10"), "the request of fitting")
        expect(requests["default/half"], ({both: "192.0.2.11,2001:db8::1"}, None), "the request of half")
        expect(requests["default/half-annotated"], ({both: "192.0.2.12,2001:db8::2"}, None), "the request of half-annotated")
        ours = {both: "192.0.2.13", "metallb.io/address-pool": "lb", "metallb.io/allow-shared-ip": key}
        expect(requests["default/ours"], (ours, None), "the request of ours")
        kubectl("delete", "crd", "--all")

        finalizers = ["service.kubernetes.io/load-balancer-cleanup", "example.org/other"]
        east.set_finalizers("plain", finalizers)
        follow("docs/guides/load-balancers-switch.md", "Other announcers", 1)
        expect(east.get("plain")["metadata"]["finalizers"], finalizers[1:], "the finalizers")
        east.set_finalizers("plain", [])

    def sharing_a_name(self) -> None:
        """The status keeps showing that two running clusters have one name, even if only one of them has claims"""
        ipamd, east, west = self._start_over()
        east.start_controller(*FLAGS)
        east.create("web")
        east.wait_for("web", "192.0.2.1")
        west.issue_token(ipamd, "east")
        west.start_controller(*FLAGS, cluster="east")
        wait("the first cluster notices", lambda: "another running cluster also reports as east" in east.log(), 60)
        for _ in range(12):
            expect("another cluster with the ID" in ipamd.status(), True, "the conflict in the status")
            time.sleep(0.5)

    def competing(self) -> None:
        """Another allocator's address is recorded, its erasures are answered ever more slowly, and MetalLB's gaps are named"""
        ipamd, east, _ = self._start_over()
        create_address_pools({"lb": {"addresses": ["192.0.2.1 - 192.0.2.9"]}})
        log_start = len(east.log())
        east.start_controller(*FLAGS)
        east.create("web")
        east.wait_for("web", "192.0.2.1")
        erasures, end = 0, time.monotonic() + 8
        while time.monotonic() < end:
            if addresses(east.get("web")):
                east.overwrite("web")
                erasures += 1
            time.sleep(0.05)
        expect(erasures <= 3, True, f"a pause between the {erasures} erasures")
        east.wait_for_event("web", "AssignedElsewhere", "were removed from the status")
        east.wait_for("web", "192.0.2.1")
        expect("NotAnnounced" in east.log()[log_start:], False, "a warning of an address in the range")
        east.overwrite("web", "192.0.2.50")
        east.wait_for_event("web", "AssignedElsewhere", "another allocator has assigned 192.0.2.50 in place of 192.0.2.1")
        (counted,) = [int(it.split()[1]) for it in east.metrics() if it.startswith("ipam_load_balancer_foreign_changes_total")]
        expect(0 < counted <= erasures + 1, True, f"that the metric's {counted} counts {erasures + 1} changes")
        east.wait_for_event("web", "NotAnnounced", "192.0.2.50")
        east.wait_until_recorded(ipamd)
        kubectl("delete", "crd", "--all")

    def changing_the_plan(self) -> None:
        """Services keep their addresses, and new ones get some, through changes of the plan and a restore"""
        ipamd, east, _ = self._start_over("--controller=east")
        east.start_controller(*FLAGS)
        changes = [
            "pool edit lb --description=first",
            "pool edit lb --exclude=192.0.2.1",
            "pool insert rack --parent=lb --cidr=192.0.2.2/31",
            "pool rename lb front",
            "pool split front --length=27 --names=low,high",
            "pool merge low high --yes",
        ]
        for number, (change, octet) in enumerate(zip(changes, [1, 2, 4, 5, 6, 7], strict=True)):
            ipamd.ctl(change)
            east.create(f"s{number}", {POOL: "lb"})
            east.wait_for(f"s{number}", f"192.0.2.{octet}")
        backup = ipamd.back_up()
        east.create("in-rack", {ADDRESS: "192.0.2.3"})
        east.wait_for("in-rack", "192.0.2.3")
        before = east.addresses()
        ipamd.replace(*backup)
        ipamd.wait_for_status("7 recovered, 0 conflicts")
        expect(east.addresses(), before, "the addresses")

    def restoring(self) -> None:
        """After a restore, a pool stays closed for a silent cluster without claims, and for what the backup lacks"""
        ipamd, east, west = self._start_over()
        ipamd.ctl("pool edit small --remove-controller=west")
        east.start_controller(*FLAGS)
        east.create("gone")
        east.wait_for("gone", "192.0.2.1")
        ipamd.ctl("claim create printer --cidr=192.0.2.9")
        west.create("intruder", type="ClusterIP", externalIPs=["192.0.2.9"])
        backup = ipamd.back_up()
        east.delete("gone")
        east.wait_until_recorded(ipamd)
        changes = ["pool resize lb --to=192.0.2.0/25", "pool edit small --add-controller=west"]
        for command in ["allocation reclaim 192.0.2.1 --yes", *changes]:
            ipamd.ctl(command)
        west.start_controller(*FLAGS)
        for name, address in {"heir": "192.0.2.1", "grown": "192.0.2.100", "unlisted": "198.51.100.1"}.items():
            west.create(name, {ADDRESS: address})
            west.wait_for(name, address)
        before = west.addresses()
        del before["default/intruder"]

        west.kill_controllers()
        ipamd.replace(*backup)
        east.create("gone")
        east.wait_for_refusal("gone", "PoolClosed", "pool lb is closed")
        ipamd.wait_for_status("cluster east: reported", "cluster west: has not reported")
        end = ipamd.command("cluster recover --end --yes")
        refused("reported without conflicts: west", *end)
        west.start_controller(*FLAGS)
        ipamd.wait_for_status("192.0.2.100 is outside", "small does not list the controller west", "of claim printer")
        refused("reported without conflicts: west", *end)
        west.delete("intruder")
        for command in changes:
            ipamd.ctl(command)
        ipamd.wait_for_status("3 recovered, 0 conflicts")
        ipamd.ctl("cluster recover --end --kept-serving=recorded")
        east.wait_for("gone", "192.0.2.2")
        west.wait_until_recorded(ipamd)
        expect(west.addresses(), before, "the addresses")

    def starting_over(self) -> None:
        """Services keep their addresses while ipamd is down; without a backup, a new pool waits for both clusters"""
        ipamd, east, west = self._start_over()
        for number, cluster in enumerate(self._clusters, 1):
            cluster.start_controller(*FLAGS)
            cluster.create("web")
            cluster.wait_for("web", f"192.0.2.{number}")
        west.kill_controllers()
        ipamd.stop()
        east.create("new")
        east.wait_for_event("new", "AssignmentFailed", "ipamd")
        east.wait_for_metrics(controller_up=0, waiting_services=1)
        east.wait_for("web", "192.0.2.1")
        self._replace_ipamd("--controller=east,west --closed")
        ipamd.wait_for_status("1 recovered, 0 conflicts", "cluster west: has not reported")
        refused("reported without conflicts: west", *ipamd.command("pool drain lb --end"))
        west.start_controller(*FLAGS)
        ipamd.wait_for_status("cluster west: reported")
        ipamd.ctl("pool drain lb --end")
        east.wait_for("new", "192.0.2.3")

    def rebuilding(self) -> None:
        """A rebuilt cluster gets its predecessor's addresses, but only with the command in its log"""
        ipamd, old, new = self._start_over()
        old.start_controller(*FLAGS)
        for number, name in enumerate(["dropped", "web"], 1):
            old.create(name)
            old.wait_for(name, f"192.0.2.{number}")
        old.kill_controllers()
        new.issue_token(ipamd, "east")
        new.start_controller(*FLAGS, cluster="east")
        new.create("web")
        new.wait_for_refusal("web", "AddressInUse", "another cluster with the ID")
        ipamd.ctl(re.findall("`ipamctl (owner handover .*)`", new.log())[0] + " --yes")
        new.wait_for("web", "192.0.2.2")
        wait("the other claim is released", lambda: list(old.claims(ipamd)) == ["192.0.2.2"])

    def churning_briefly(self) -> str:
        """A short random history"""
        return self._churn(200)

    def churning(self) -> str:
        """Through kills, restores and switch-overs, no address has two users or a wrong namespace, leaks, or changes unasked"""
        return self._churn(2000)

    def _churn(self, change_count: int) -> str:
        ipamd, *_ = self._start_over()
        for pool in POOLS:
            ipamd.ctl(f"pool edit {pool} --grace=5s")
        return run_history(ipamd, self._clusters, self._context.seed, change_count)

    def _start_over(self, flags: str = "--controller=east,west") -> tuple[Ipamd, Services, Services]:
        """No Services, no controllers, and a new ipamd."""
        for cluster in self._clusters:
            cluster.kill_controllers()
            cluster.delete(*cluster.all())
            cluster.ask("DELETE", "/api/v1/namespaces/default/events")
        self._replace_ipamd(flags)
        return self._ipamd, self._east, self._west

    def _replace_ipamd(self, flags: str) -> None:
        self._ipamd.replace()
        self._ipamd.ctl("tenant create default")
        for name, cidr in POOLS.items():
            self._ipamd.ctl(f"pool create {name} --cidr={cidr} --usable-only --grace=1h {flags}")
        for cluster in self._clusters:
            cluster.issue_token(self._ipamd, cluster.name)
