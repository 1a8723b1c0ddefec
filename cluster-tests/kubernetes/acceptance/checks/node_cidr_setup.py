"""The Nodes of an API server, for the cases of the node CIDR controller."""

import ipaddress
import json
import threading
import time
import urllib.request

from kube import Object

from .cases import wait
from .controller_setup import ControlledCluster, Ipamd
from .installation import expect

NODES = "/api/v1/nodes"


class Kubernetes(ControlledCluster):
    subcommand, values, metric_prefix = "node-cidrs", "nodeCidrs.cluster=any", "ipam_node_cidr"

    def join(self, name: str, *cidrs: str, finalizer: bool = False, status: Object | None = None, rack: str = "") -> None:
        metadata = {"name": name, "finalizers": ["example.com/drain"] if finalizer else []}
        metadata |= {"labels": {"rack": rack}} if rack else {}
        spec = {"podCIDR": cidrs[0], "podCIDRs": cidrs} if cidrs else {}
        self.ask("POST", NODES, {"metadata": metadata, "spec": spec, "status": status or {}})

    def delete(self, *names: str) -> None:
        for name in names:
            self.ask("DELETE", f"{NODES}/{name}")

    def finalize(self, name: str) -> None:
        def removed() -> bool:
            node = self.ask("GET", f"{NODES}/{name}")
            node["metadata"]["finalizers"] = []
            return self.api.ask("PUT", f"{NODES}/{name}", node, seconds=60)[0] == 200

        wait(f"the finalizer of {name} is removed", removed)

    def label(self, name: str, rack: str) -> None:
        def labeled() -> bool:
            node = self.ask("GET", f"{NODES}/{name}")
            node["metadata"]["labels"] = {"rack": rack}
            return self.api.ask("PUT", f"{NODES}/{name}", node, seconds=60)[0] == 200

        wait(f"{name} is in rack {rack}", labeled)

    def cidrs(self) -> dict[str, list[str]]:
        return {node["metadata"]["name"]: node["spec"].get("podCIDRs", []) for node in self.ask("GET", NODES)["items"]}

    def assigned(self, name: str) -> list[str]:
        """Waits for the CIDRs of a Node."""
        return wait(f"{name} has CIDRs", lambda: self.ask("GET", f"{NODES}/{name}")["spec"].get("podCIDRs"), 60)

    def wait_until_recorded(self, ipamd: Ipamd) -> None:
        """Every Node has CIDRs, and ipamd holds exactly those for this cluster."""

        def agree() -> bool:
            return ipamd.held(self.name) == {node: sorted(cidrs) for node, cidrs in self.cidrs().items()}

        wait(f"ipamd holds the CIDRs of the Nodes of {self.name}, and no others", agree, pause=0.3)


class NodeHistory(threading.Thread):
    """Every version of a cluster's Nodes from now on, from a watch: a record that ipamd has no part in."""

    def __init__(self, cluster: Kubernetes) -> None:
        super().__init__(daemon=True)
        listed = cluster.ask("GET", NODES)
        self._cluster, self._revision = cluster, int(listed["metadata"]["resourceVersion"])
        # The revision of etcd, the cluster and the Node, and its CIDRs; none once it is gone.
        self.versions: list[tuple[int, str, list[str]]] = []
        # When each Node was first seen with CIDRs.
        self.assigned_at: dict[str, float] = {}
        # Each Node's label `rack` in the version that first had CIDRs, with the first CIDR. The key is the Node's UID.
        self.racks_when_assigned: dict[str, tuple[str | None, str]] = {}
        self._ended = False
        for node in listed["items"]:
            self._add("ADDED", node)
        self.start()

    def _add(self, kind: str, node: Object) -> None:
        name, cidrs = node["metadata"]["name"], node["spec"].get("podCIDRs", []) if kind != "DELETED" else []
        self.versions.append((int(node["metadata"]["resourceVersion"]), f"{self._cluster.name}/{name}", cidrs))
        if cidrs:
            self.assigned_at.setdefault(name, time.monotonic())
            rack = node["metadata"].get("labels", {}).get("rack")
            self.racks_when_assigned.setdefault(node["metadata"]["uid"], (rack, cidrs[0]))

    def run(self) -> None:
        while not self._ended:
            url = f"{self._cluster.api.url}{NODES}?watch=1&timeoutSeconds=2&resourceVersion={self._revision}"
            try:
                with urllib.request.urlopen(url, context=self._cluster.api.authority, timeout=60) as events:
                    for event in map(json.loads, events):
                        self._add(event["type"], event["object"])
                        self._revision = self.versions[-1][0]
            except (TimeoutError, ConnectionError):
                continue

    def end(self) -> None:
        marker = f"end-{time.monotonic_ns()}"
        self._cluster.join(marker)
        self._cluster.delete(marker)
        wait("the watch has seen everything", lambda: any(marker in node for _, node, _ in self.versions))
        self._ended = True
        self.join()


def check_no_overlap(*histories: NodeHistory) -> int:
    """Replays the histories in the order of their common etcd. Returns how often a CIDR went to another Node."""
    current, last_user, reuses = {}, {}, 0
    for revision, node, cidrs in sorted(version for history in histories for version in history.versions):
        networks = [ipaddress.ip_network(cidr) for cidr in cidrs]
        if networks != current.pop(node, []):
            for network in networks:
                others = [other for other, used in current.items() if any(network.overlaps(it) for it in used)]
                expect(others, [], f"Nodes that overlap {network} of {node} at revision {revision}")
                reuses += last_user.get(network, node) != node
                last_user[network] = node
        current[node] = networks
    return reuses
