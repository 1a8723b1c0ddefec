"""The node CIDR controller as a process, in two clusters without kubelets. A docstring's first line is its case's title."""

import http.server
import ipaddress
import itertools
import json
import random
import secrets
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from kube import CONTROL_PLANE

from .cases import wait
from .controller_setup import Ipamd, start_process
from .installation import PATIENCE, Context, expect
from .node_cidr_setup import NODES, Kubernetes, NodeHistory, check_no_overlap

# A deleted Node's CIDR is free for another after three seconds.
QUICK_RELEASE = "--grace-seconds=1"
SHORT_GRACE = "--grace=2s"
CHURN_NODES = 500
RETRY_AFTER_SECONDS = 3
BY_RACK = "--node-labels=rack"
POOL_FLAGS = "--default-length=24 --grace=1h"
# The pools of the cluster west while its Nodes come and go.
CHURN_RACKS = {"a": "10.245.0.0/17", "b": "10.245.128.0/17"}


class NodeCidrs:
    def __init__(self, context: Context) -> None:
        self._context, self._ipamd = context, Ipamd(context)
        self._east, self._west = self._clusters = Kubernetes(context, "east"), Kubernetes(context, "west", 6444)
        self._ipamd.ctl("tenant create default")
        for cluster in self._clusters:
            cluster.install(self._ipamd)

    def recording(self) -> None:
        """Record-only mode claims the CIDRs that Nodes have, names overlaps between clusters, and assigns nothing"""
        ipamd, east, west = self._start_over("10.244.0.0/16", "10.245.0.0/16")
        existing = {"a": ["10.244.0.0/24"], "b": ["10.244.2.0/23"], "c": ["10.244.1.128/25"]}
        for name, cidrs in existing.items():
            east.join(name, *cidrs)
        east.join("new")
        east.start_controller("--record-only")
        east.wait_for_metrics(recorded=3, conflicts=0, waiting_nodes=1, controller_up=1)
        expect(ipamd.held("east"), existing, "the claims")

        west.join("a", "10.244.0.0/24")
        west.join("own", "10.245.0.0/24")
        west.start_controller("--record-only")
        west.wait_for_event("a", "CIDRConflict", "overlaps 10.244.0.0/24 of claim east.a.ipv4")
        west.wait_for_metrics(recorded=1, conflicts=1)
        ipamd.wait_for_status("Node a: 10.244.0.0/24 is outside the pools of cluster west")
        west.delete("a")
        wait("the conflict is withdrawn", lambda: "Node a" not in ipamd.status())
        expect(east.cidrs()["new"], [], "the CIDRs of a new Node")

        east.restart_controller()
        expect(east.assigned("new"), ["10.244.4.0/24"], "the first free block")
        east.wait_until_recorded(ipamd)

    def conflicting(self) -> None:
        """A CIDR that ipamd cannot hold is reported and avoided, as are the addresses of Services"""
        ipamd, east, west = self._start_over("10.244.0.0/16", "10.96.0.0/15")
        ipamd.ctl(f"pool edit east {SHORT_GRACE}")
        east.join("a", "10.244.0.0/24")
        east.join("b", "10.244.0.0/22")
        east.join("new")
        east.start_controller(QUICK_RELEASE)
        east.wait_for_metrics(conflicts=1)
        expect(east.assigned("new"), ["10.244.4.0/24"], "the first block outside both")
        east.delete("a")
        east.wait_until_recorded(ipamd)
        east.wait_for_metrics(conflicts=0)
        ipamd.ctl("pool edit east --grace=6s")
        east.join("former", "10.244.9.0/24")
        east.wait_until_recorded(ipamd)
        east.delete("former")
        east.join("heir", "10.244.9.0/24")
        wait("it is counted", lambda: "CIDRs in the grace period of a former Node: 1" in east.log())
        east.wait_until_recorded(ipamd)

        # The Services of west have 10.97.0.0/16.
        ipamd.ctl("pool edit west --default-length=17")
        west.start_controller()
        for name in "abc":
            west.join(name)
        west.wait_for_metrics(recorded=2, starved_nodes=1)
        expect(sorted(west.cidrs().values()), [[], ["10.96.0.0/17"], ["10.96.128.0/17"]], "the CIDRs beside Services")

    def sharing_a_name(self) -> None:
        """A second cluster under the name of the first gets none of its CIDRs, and releases none"""
        ipamd, east, west = self._start_over("10.244.0.0/16", "10.245.0.0/16")
        for name in ("same", "only-east"):
            east.join(name)
        east.start_controller(QUICK_RELEASE)
        east.wait_until_recorded(ipamd)
        west.join("same")
        west.start_controller("--pools=east")
        west.wait_for_event("same", "CIDRAssignmentFailed", "belongs to cluster east")
        west.issue_token(ipamd, "east")
        west.restart_controller("--record-only")
        wait("the token is refused", lambda: "the token may not claim from pool west for cluster west" in west.log())
        west.restart_controller(QUICK_RELEASE, cluster="east")
        ipamd.wait_for_status("another cluster with the ID")
        time.sleep(4)
        expect(west.cidrs(), {"same": []}, "the Nodes of the second cluster")
        expect(ipamd.held("east"), east.cidrs(), "the claims")

    def exhausting(self) -> None:
        """A Node gets both families or neither, and waits until its pool grows"""
        ipamd, east, west = self._start_over("10.244.0.0/16", "10.245.0.0/16")
        ipamd.create_pool("east-6", "east", "fd00:244::/63", "--default-length=64")
        ipamd.create_pool("west-6", "west", "fd00:245::/56", "--default-length=64 --grace=1h")
        east.start_controller("--pools=east-6,east")
        east.join("a")
        east.wait_for_event("a", "CIDRAssignmentFailed", "pool east-6 has no grace period")
        east.wait_for_metrics(controller_up=0)
        ipamd.ctl("pool edit east-6 --grace=1h")
        expect(east.assigned("a"), ["fd00:244::/64", "10.244.0.0/24"], "the CIDRs, in the order of the pools")
        east.join("b")
        east.assigned("b")
        east.join("c")
        east.wait_for_event("c", "CIDRNotAvailable", "pool east-6 has no free /64")
        east.wait_for_metrics(controller_up=1, recorded=4, waiting_nodes=1, starved_nodes=1, assignments_total=2)
        expect(sorted(ipamd.held("east")), ["a", "b"], "the Nodes with claims")
        ipamd.ctl("pool resize east-6 --to=fd00:244::/56")
        expect(east.assigned("c"), ["fd00:244:0:2::/64", "10.244.2.0/24"], "the CIDRs after the growth")

        west.start_controller("--pools=west-6")
        wait("the family is noticed", lambda: "west-6, is not of the cluster's primary address family" in west.log())
        west.join("a")
        expect(west.assigned("a"), ["fd00:245::/64"], "the CIDRs with IPv6 only")

    def changing_the_plan(self) -> None:
        """Nodes keep their CIDRs, and new ones get some, when the pool is renamed, split, merged and grown"""
        ipamd, east, _ = self._start_over("10.244.0.0/22", "10.245.0.0/16")
        east.start_controller(QUICK_RELEASE)
        east.join("first")
        east.assigned("first")
        for name, change in {
            "renamed": "pool rename east orient",
            "split": "pool split orient --length=23 --names=low,high",
            "merged": "pool merge low high --yes",
        }.items():
            ipamd.ctl(change)
            east.join(name)
            east.wait_until_recorded(ipamd)
        ipamd.ctl("pool resize low --to=10.244.0.0/21")
        east.join("grown")
        east.wait_until_recorded(ipamd)
        east.wait_for_metrics(recorded=5, conflicts=0, releases_total=0)

    def releasing(self) -> None:
        """A CIDR is released only when its Node is gone, and a Node that returns in time gets it back"""
        ipamd, east, _ = self._start_over("10.244.0.0/16", "10.245.0.0/16")
        east.start_controller(QUICK_RELEASE)
        for name in ("draining", "gone", "unseen"):
            east.join(name, finalizer=name == "draining")
        east.wait_until_recorded(ipamd)
        before = east.cidrs()
        east.delete("draining", "gone")
        wait("one is released", lambda: "gone" not in ipamd.held("east"))
        east.join("other")
        expect(east.assigned("other"), ["10.244.3.0/24"], "a new Node's CIDR during the grace period")
        east.join("gone")
        expect(east.assigned("gone"), before["gone"], "the CIDR of the Node that returned")

        # Deleted while no controller runs, and then the Nodes cannot be read.
        east.kill_controllers()
        east.delete("unseen")
        binding = json.loads(east.kubectl("get", "clusterrolebinding", "ipamd-node-cidrs:ipam", "--output=json"))
        east.kubectl("delete", "clusterrolebinding", "ipamd-node-cidrs:ipam")
        east.start_controller(QUICK_RELEASE)
        wait("the controller reports it", lambda: "403" in east.log())
        time.sleep(3)
        expect(sorted(ipamd.held("east")), ["draining", "gone", "other", "unseen"], "held while the API refuses")
        east.kubectl("create", "--filename=-", stdin=json.dumps(binding))
        wait("it is released", lambda: "unseen" not in ipamd.held("east"))
        expect(ipamd.held("east")["draining"], before["draining"], "the claim of a Node with a finalizer")
        east.finalize("draining")
        east.wait_until_recorded(ipamd)

    def restoring(self) -> None:
        """After a restore each cluster recovers its CIDRs and reports; a silent one is named, and no pool opens"""
        ipamd, east, west = self._start_over("10.244.0.0/16", "10.245.0.0/16")
        ipamd.ctl(f"pool edit east {SHORT_GRACE}")
        for cluster in self._clusters:
            cluster.start_controller(QUICK_RELEASE)
        for name in ("kept", "replaced"):
            east.join(name)
        taken = east.assigned("replaced")
        backup = ipamd.back_up()
        east.delete("replaced")
        wait("its block is free", lambda: taken[0] not in [it["cidr"] for it in ipamd.items("allocations")])
        east.join("successor")
        expect(east.assigned("successor"), taken, "the block that the backup has for another Node")
        west.join("late")
        west.assigned("late")

        west.kill_controllers()
        ipamd.replace(*backup)
        east.join("waiting")
        ipamd.wait_for_status("cluster east: reported", "2 recovered, 0 conflicts", "cluster west: has not reported")
        east.wait_for_event("waiting", "CIDRAssignmentFailed", "pool east is closed after a restore")
        west.start_controller()
        ipamd.wait_for_status("cluster west: reported")
        time.sleep(3)
        expect(east.cidrs()["waiting"], [], "the CIDRs of a Node while its pool is closed")
        ipamd.ctl("pool drain pods --end")
        ipamd.ctl("pool drain pods-6 --end")
        ipamd.ctl("cluster recover --end")
        for cluster in self._clusters:
            cluster.wait_until_recorded(ipamd)

    def starving(self) -> None:
        """After a restart with a full pool, only the Nodes that do not fit wait"""
        ipamd, east, _ = self._start_over("10.244.0.0/22", "10.245.0.0/16")
        east.start_controller(QUICK_RELEASE)
        for name in "abcd":
            east.join(name)
        east.wait_until_recorded(ipamd)
        before = east.cidrs()
        east.delete("a")
        east.wait_until_recorded(ipamd)
        east.restart_controller(QUICK_RELEASE)
        east.join("new")
        east.wait_for_event("new", "CIDRNotAvailable", "pool east has no free /24")
        east.delete("b")
        east.join("a")
        expect(east.assigned("a"), before["a"], "the CIDR of the Node that returned")
        east.wait_for_metrics(controller_up=1, starved_nodes=1, releases_total=1)

        ipamd.create_pool("east-6", "east", "fd00:244::/64", "--default-length=64 --grace=1h")
        ipamd.ctl("claim create filler --pool=east-6 --ttl=1h")
        east.restart_controller(QUICK_RELEASE, "--pools=east,east-6")
        ipamd.ctl("pool resize east --to=10.244.0.0/21")
        east.wait_for_event("new", "CIDRNotAvailable", "pool east-6 has no free /64")
        east.delete("c")
        east.wait_for_metrics(controller_up=1, starved_nodes=1, releases_total=1)

    def following_racks(self) -> None:
        """A Node waits for its label, keeps its CIDR when the label changes, and gets another if it returns in another rack"""
        ipamd, east, _ = self._start_over("10.244.0.0/16", "10.245.0.0/16")
        ipamd.create_pool("east-a", "east", "10.1.0.0/16", f"{POOL_FLAGS} --label=rack=a")
        ipamd.create_pool("east-b", "east", "10.2.0.0/16", POOL_FLAGS)
        backup = ipamd.back_up()
        east.join("old", "10.244.7.0/24")
        east.join("late")
        east.start_controller("--pools=east-a,east-b")
        east.wait_for_event("late", "CIDRAssignmentFailed", "needs nodeCidrs.nodeLabels")
        east.restart_controller("--pools=east,east-a,east-b", BY_RACK)
        east.wait_for_event("late", "CIDRNotAvailable", "the Node has no label rack")
        east.label("late", "b")
        east.wait_for_event("late", "CIDRNotAvailable", "no IPv4 pool of the cluster has the Node's rack=b")
        east.wait_for_metrics(controller_up=1, recorded=1, waiting_nodes=1, starved_nodes=0)
        expect("pool east-b lacks a label" in east.log(), True, "the warning of a pool without the label")
        ipamd.ctl("pool edit east-b --label=rack=b")
        expect(east.assigned("late"), ["10.2.0.0/24"], "the CIDR after the late label")

        east.label("late", "a")
        east.wait_for_event("late", "CIDRLabelMismatch", "10.2.0.0/24 is from pool east-b with rack=b, but the Node has rack=a")
        east.wait_for_metrics(recorded=2, conflicts=0, releases_total=0)
        for rack, expected in (("b", "10.2.0.0/24"), ("a", "10.1.0.0/24"), ("b", "10.2.0.0/24")):
            east.delete("late")
            east.join("late")
            east.label("late", rack)
            expect(east.assigned("late"), [expected], f"the CIDR after a return in rack {rack}")
            east.wait_until_recorded(ipamd)
        east.wait_for_metrics(releases_total=2)

        ipamd.replace(*backup)
        ipamd.wait_for_status("cluster east: reported", "2 recovered, 0 conflicts")
        ipamd.ctl("cluster recover --end --yes")
        east.join("new", rack="b")
        east.wait_for_event("new", "CIDRNotAvailable", "no IPv4 pool")
        ipamd.ctl("pool edit east-b --label=rack=b")
        expect(east.assigned("new"), ["10.2.1.0/24"], "the CIDR once the pool has its label again")

        ipamd.ctl("pool split east-a --length=17 --names=low,high")
        ipamd.ctl("pool edit high --label=rack=c")
        east.join("split", rack="c")
        east.wait_for_event("split", "CIDRAssignmentFailed", "pool east-a was split")
        east.restart_controller("--pools=east,low,high,low", BY_RACK)
        east.wait_for_event("split", "CIDRAssignmentFailed", "pool low overlaps pool low")
        east.restart_controller("--pools=east,low,high,east-b", BY_RACK)
        expect(east.assigned("split"), ["10.1.128.0/24"], "the CIDR from a part of the split pool")
        east.wait_until_recorded(ipamd)

    def overflowing(self) -> None:
        """With two replicas, a rack's Nodes fill its pools in order, skip a draining one, and need every family"""
        ipamd, east, _ = self._start_over("10.244.0.0/16", "10.245.0.0/16")
        pools = {"first": "10.3.0.0/24", "drained": "10.2.0.0/24", "last": "10.1.0.0/22"}
        for name, cidr in pools.items():
            ipamd.create_pool(name, "east", cidr, f"{POOL_FLAGS} --label=rack=a")
        ipamd.create_pool("east-6", "east", "fd00:244::/56", "--default-length=64 --grace=1h --label=rack=a")
        ipamd.ctl("pool drain drained")
        ipamd.ctl("pool edit east --label=rack=b")
        for _ in range(2):
            east.start_controller("--pools=east,first,east-6,drained,last", BY_RACK)
        for number, expected in enumerate(["10.3.0.0/24", *(f"10.1.{it}.0/24" for it in range(4))]):
            east.join(f"a-{number}", rack="a")
            ipv4, ipv6 = east.assigned(f"a-{number}")
            expect((ipv4, ipv6[:9]), (expected, "fd00:244:"), "the CIDRs")
        east.join("full", rack="a")
        east.wait_for_event("full", "CIDRNotAvailable", "pool last has no free /24")
        east.join("half", rack="b")
        east.wait_for_event("half", "CIDRNotAvailable", "no IPv6 pool of the cluster has the Node's rack=b")
        east.wait_for_metrics(recorded=10, waiting_nodes=2, starved_nodes=1)
        expect(len(ipamd.held("east")), 5, "the Nodes with claims")
        failures = east.ask("GET", "/api/v1/events?fieldSelector=reason=CIDRAssignmentFailed")["items"]
        expect([event["message"] for event in failures], [], "failures of the slower replica")

    def throttled(self) -> None:
        """A request that the API server answers with 429 is repeated no sooner than `Retry-After` allows"""
        times: dict[str, list[float]] = {}

        class Busy(http.server.BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                times.setdefault(self.path.split("?")[0], []).append(time.monotonic())
                self.send_response(429)
                self.send_header("Retry-After", str(RETRY_AFTER_SECONDS))
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        keys, tls = self._context.work / "cluster/state/keys", ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(keys / "apiserver.crt", keys / "apiserver.key")
        with http.server.ThreadingHTTPServer((CONTROL_PLANE, 6450), Busy) as server:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
            threading.Thread(target=server.serve_forever, daemon=True).start()
            flags = [flag.replace("port=6443", "port=6450") for flag in self._east.flags()]
            command = [self._context.programs / "ipam-kube", "node-cidrs", "--cluster=east", *flags]
            controller = start_process(self._context, "throttled", *command)
            wait("the list of Nodes is repeated", lambda: len(times.get(NODES, [])) > 3)
            controller.kill()
            server.shutdown()
        pauses = [later - earlier for one in times.values() for earlier, later in itertools.pairwise(one)]
        expect([pause for pause in pauses if pause < RETRY_AFTER_SECONDS], [], "shorter pauses")

    def churning(self) -> str:
        """500 Nodes join and leave through kills and restores: no two overlap, none is in the wrong rack, and nothing leaks"""
        ipamd, east, west = self._start_over("10.244.0.0/17", CHURN_RACKS["a"])
        ipamd.create_pool("east-6", "east", "fd00:244::/57", "--default-length=64")
        ipamd.create_pool("west-b", "west", CHURN_RACKS["b"], f"{POOL_FLAGS} --label=rack=b")
        ipamd.ctl("pool edit west --label=rack=a")
        for pool in ("east", "east-6", "west", "west-b"):
            ipamd.ctl(f"pool edit {pool} {SHORT_GRACE}")
        flags = {east: [QUICK_RELEASE, "--pools=east,east-6"], west: [QUICK_RELEASE, "--pools=west,west-b", BY_RACK]}
        print(f"churn seed {(seed := secrets.randbits(32))}", flush=True)
        histories, faults, counts = [NodeHistory(it) for it in self._clusters], random.Random(seed), [0, 0, 0]
        for cluster in self._clusters:
            cluster.start_controller(*flags[cluster])
        backups = []
        with ThreadPoolExecutor() as threads:
            churns = [threads.submit(_churn, it, random.Random(seed + it.port)) for it in self._clusters]
            for step in itertools.count():
                time.sleep(faults.uniform(0.2, 1.5))
                if all(churn.done() for churn in churns):
                    break
                backups.append(ipamd.back_up())
                cluster = faults.choice(self._clusters)
                kind = 2 if step % 10 == 9 else faults.randrange(2)
                counts[kind] += 1
                if kind == 0:
                    cluster.kill_controllers()
                    time.sleep(faults.uniform(0, 1))
                    for _ in range(faults.choice([1, 1, 2])):
                        cluster.start_controller(*flags[cluster])
                elif kind == 1:
                    ipamd.kill_leader()
                else:
                    ipamd.replace(*faults.choice(backups[:-4]))
                    wait("both report without conflicts", lambda: ipamd.status().count(" 0 conflicts") == 2, PATIENCE)
                    ipamd.ctl("cluster recover --end --yes")
            for churn in churns:
                churn.result()
        expect(0 in counts, False, f"a missing kind of fault among {counts}")
        for cluster in self._clusters:
            cluster.wait_until_recorded(ipamd)
            _delete_nodes(cluster)
        for history in histories:
            history.end()
        wait("no block is held", lambda: all("child" in it for it in ipamd.items("allocations")), PATIENCE, 0.5)
        for rack, cidr in histories[1].racks_when_assigned.values():
            is_inside = rack in CHURN_RACKS and ipaddress.ip_network(cidr).subnet_of(ipaddress.ip_network(CHURN_RACKS[rack]))
            expect(is_inside, True, f"that {cidr} is in rack {rack}")
        assigned, reuses = sum(len(it.assigned_at) for it in histories), check_no_overlap(*histories)
        expect(assigned >= CHURN_NODES and reuses > 0, True, f"{assigned} Nodes with CIDRs and {reuses} reuses")
        return "{} Nodes, {} reused CIDRs, {} kills of controllers, {} of leaders, {} restores".format(assigned, reuses, *counts)

    def _start_over(self, east_cidr: str, west_cidr: str) -> tuple[Ipamd, Kubernetes, Kubernetes]:
        """No Nodes, no controllers, and a new ipamd with one pool for each cluster."""
        ipamd = self._ipamd
        for cluster in self._clusters:
            cluster.kill_controllers()
            _delete_nodes(cluster)
            cluster.ask("DELETE", "/api/v1/namespaces/default/events")
        ipamd.replace()
        ipamd.ctl("tenant create default")
        ipamd.ctl("pool create pods --cidr=10.0.0.0/8")
        ipamd.ctl("pool create pods-6 --cidr=fd00::/16")
        for cluster, cidr in zip(self._clusters, (east_cidr, west_cidr), strict=True):
            cluster.issue_token(ipamd, cluster.name)
            ipamd.create_pool(cluster.name, cluster.name, cidr)
        return ipamd, self._east, self._west


def _delete_nodes(cluster: Kubernetes) -> None:
    cluster.ask("DELETE", NODES)
    for name in cluster.cidrs():
        cluster.finalize(name)


def _churn(cluster: Kubernetes, choices: random.Random) -> None:
    """Half of the Nodes join this cluster. Some leave before they have CIDRs, and some return under their name.

    Each Node joins in a random rack. Some get their label late, and some are relabeled at once.
    """
    present: dict[str, bool] = {}
    finalizing: dict[str, float] = {}
    gone: list[str] = []
    for number in range(CHURN_NODES // 2):
        names = [f"node-{number}"]
        names += [gone.pop(-choices.randint(1, min(5, len(gone))))] if gone and choices.random() < 0.2 else []
        for name in names:
            present[name] = choices.random() < 0.25
            rack = choices.choice(["", *CHURN_RACKS])
            cluster.join(name, finalizer=present[name], rack=rack)
            if not rack or choices.random() < 0.2:
                cluster.label(name, choices.choice(list(CHURN_RACKS)))
        cluster.join(f"brief-{number}")
        cluster.delete(f"brief-{number}")
        while len(present) > choices.randint(30, 50):
            name = choices.choice(list(present))
            cluster.assigned(name)
            cluster.delete(name)
            if present.pop(name):
                # Longer than both grace periods.
                finalizing[name] = time.monotonic() + choices.uniform(4, 10)
            else:
                gone.append(name)
        for name in [name for name, due in finalizing.items() if due < time.monotonic()]:
            cluster.finalize(name)
            del finalizing[name]
            gone.append(name)
        time.sleep(0.3)
