"""The guide to pools by rack, on real kubelets. A docstring's first line is its case's title.

Each test pod has two interfaces: `eth0` from its Node's CIDR, and `eth1` from ipam-cni. containerd attaches both, in place of
Multus. ipamd runs on node-1, which lacks the second network, because ipamd must not depend on its own addresses.
"""

import json
import os
from ipaddress import ip_interface, ip_network

import images
from kube import CHART, CHECKOUT, NAMESPACE, apply, attempt, get, kubectl, on, run

from .cases import wait
from .installation import PATIENCE, REPOSITORY, VERSION, Context, endpoint, expect, items, pod, secret
from .node_cidr_setup import Kubernetes
from .node_cidrs_guide import ALLOCATOR_OFF
from .pod_record import check_ring

WORKERS = ("node-2", "node-3", "node-4")
# The ranges of the guide's pools, by rack and by the pod's interface.
RANGES = {
    "a": {"eth0": ip_network("10.244.0.0/17"), "eth1": ip_network("192.0.2.0/24")},
    "b": {"eth0": ip_network("10.244.128.0/17"), "eth1": ip_network("198.51.100.0/24")},
}
TIMEOUT = f"--timeout={PATIENCE}s"


class Racks:
    def __init__(self, context: Context) -> None:
        self._context, self._east, self._follow = context, Kubernetes(context, "east"), context.reader.follow
        # The rack in which each Node stands, and the Node of each running test pod.
        self._racks = {"node-1": "a", "node-2": "a", "node-3": "b"}
        self._pods: dict[str, str] = {}

    def installing(self) -> str:
        """With one release and one network configuration, the Nodes and pods of two racks get their racks' addresses"""
        images.load_ipamd(self._context.programs, f"{REPOSITORY}:{VERSION}")
        run(*ALLOCATOR_OFF)
        for node in WORKERS:
            self._retire(node)
        run("cluster", "route-pods")
        values = f"--set=image.repository={REPOSITORY},replicas=1,nodeCidrs.cluster=east"
        run("helm", "install", "ipamd", CHART, "--namespace", NAMESPACE, "--create-namespace", "--wait", TIMEOUT, values)
        for node in WORKERS:
            self._power_on(node)

        inside = 'ipamctl() { kubectl -n ipam exec service/ipamd -- ipamctl --tenant=default "$@"; }'
        self._context.reader.run(f"{inside}; ipamctl pool create pods --cidr 10.128.0.0/9")
        self._follow("docs/guides/racks.md", "Label the Nodes", 1)
        self._follow("docs/guides/racks.md", "Pod CIDRs for Nodes", 1, inside)
        for node in ("node-2", "node-3"):
            self._east.assigned(node)
        run("cluster", "route-pods")
        self._follow("docs/guides/racks.md", "Addresses for pods", 1, inside)
        self._connect_ipamctl()
        for node in ("node-2", "node-3"):
            self._add_second_network(node)
        self._start_pods({"first-a": "node-2", "first-b": "node-3"})
        check_ring("first-a", "first-b")
        return self._check_racks()

    def labeling_late(self) -> str:
        """A Node without a label gets no CIDR and its pods no address, until it is labeled"""
        self._east.wait_for_event("node-4", "CIDRNotAvailable", "the Node has no label rack")
        expect(self._east.cidrs()["node-4"], [], "the CIDRs of a Node without a label")
        self._move_to_rack("node-4", "a")

        run("kubectl", "label", "node", "node-4", "rack-")
        self._east.wait_for_event("node-4", "CIDRLabelMismatch", "the Node has no label rack")
        wait("the agent sees it", lambda: "rack" not in json.loads(on("node-4", "cat /var/lib/cni/ipam-cni/node.json"))["labels"])
        apply(pod("late", "node-4"))
        self._east.wait_for_event("late", "FailedCreatePodSandBox", "this host has no label rack")
        self._check_racks()
        run("kubectl", "label", "node", "node-4", "rack=a")
        self._start_pods({"late": "node-4"})
        self._ipamctl("cluster", "backup", str(self._context.work / "backup-before-the-move"))
        return self._check_racks()

    def moving(self) -> str:
        """A Node that returns in the other rack, while ipamd still holds its CIDR, gets that rack's addresses"""
        kubectl("delete", "pod", "late")
        del self._pods["late"]
        self._retire("node-4")
        # All machines share one kernel, so a reboot does not change the boot ID.
        file = self._context.work / "cluster/state/node-4/var/lib/cni/ipam-cni/node.json"
        file.write_text(json.dumps(json.loads(file.read_text()) | {"bootId": "earlier"}))
        self._power_on("node-4")
        expect("east.node-4.ipv4" in self._ipamctl("claim", "list"), True, "that ipamd holds the former CIDR")
        self._move_to_rack("node-4", "b")
        self._start_pods({"moved": "node-4"})
        check_ring("moved", "first-a")
        kubectl("exec", "moved", "--", "ping", "-c1", "-w20", _addresses("first-b")["eth1"].split("/")[0])
        return self._check_racks()

    def restoring(self) -> str:
        """After the restore of a backup from before the move, all keep their addresses, and new pods get their racks'"""
        before = {name: _addresses(name) for name in self._pods}, self._east.cidrs()
        run(CHECKOUT / "deploy/kubernetes/restore-backup", "--yes", "--from", self._context.work / "backup-before-the-move")
        new = {f"after-{node}": node for node in WORKERS}
        apply(*(pod(name, node) for name, node in new.items()))
        self._east.wait_for_event("after-node-4", "FailedCreatePodSandBox", "closed after a restore")

        def have_reported() -> bool:
            status = attempt(self._context.programs / "ipamctl", "cluster", "recover", "--status").stdout
            return "cluster east: reported" in status and "has not" not in status and status.count(" 0 conflicts") >= 4

        wait("the controller and the hosts report without conflicts", have_reported, PATIENCE, 2)
        self._check_racks()
        self._ipamctl("cluster", "recover", "--end", "--kept-serving=recorded")
        expect(({name: _addresses(name) for name in self._pods}, self._east.cidrs()), before, "the addresses")
        self._start_pods(new)
        return self._check_racks()

    def _retire(self, node: str) -> None:
        on(node, "rm /etc/cni/net.d/*")
        run("cluster", "power-off", node)
        kubectl("delete", "pods", f"--field-selector=spec.nodeName={node}", "--force")
        self._east.delete(node)

    def _power_on(self, node: str) -> None:
        """The Node is cordoned, so that the chart's pods stay on node-1."""
        run("cluster", "power-on", node)
        wait(f"{node} has joined", lambda: attempt("kubectl", "cordon", node).returncode == 0, PATIENCE, 0.5)

    def _move_to_rack(self, node: str, rack: str) -> None:
        run("kubectl", "label", "node", node, f"rack={rack}")
        self._racks[node] = rack
        self._east.assigned(node)
        run("cluster", "route-pods")
        self._add_second_network(node)

    def _add_second_network(self, node: str) -> None:
        """containerd writes the first network only into an empty directory, so this waits until the Node is Ready."""
        run("kubectl", "wait", f"node/{node}", "--for=condition=Ready", TIMEOUT)
        network = run(CHECKOUT / ".ci/commands", "docs/guides/racks.md", "Addresses for pods", "json")
        on(node, "cat >/etc/cni/net.d/90-storage.conf", network)

    def _connect_ipamctl(self) -> None:
        """The certificate names the address of the Service `ipamd-hosts`. The cluster restores the environment when it ends."""
        address, work = get("service", "ipamd-hosts")["spec"]["clusterIP"], self._context.work
        self._ipamd = endpoint(address)
        (work / "ca.crt").write_text(secret("ipamd-tls", "ca.crt"))
        (work / "token").write_text(secret("ipamd-first-token", "token"))
        os.environ.update(IPAMCTL_ENDPOINTS=self._ipamd.url, IPAMCTL_TENANT="default")
        os.environ.update(IPAMCTL_CA_FILE=f"{work}/ca.crt", IPAMCTL_TOKEN_FILE=f"{work}/token")

    def _ipamctl(self, *arguments: str) -> str:
        return run(self._context.programs / "ipamctl", *arguments)

    def _start_pods(self, nodes: dict[str, str]) -> None:
        apply(*(pod(name, node) for name, node in nodes.items()))
        kubectl("wait", "pod", *nodes, "--for=condition=Ready", TIMEOUT)
        self._pods |= nodes

    def _check_racks(self) -> str:
        """Every Node and every interface has an address of its rack, and ipamd holds exactly those that it allocates."""
        used = []
        for node, rack in self._racks.items():
            (cidr,) = self._east.assigned(node)
            expect(ip_network(cidr).subnet_of(RANGES[rack]["eth0"]), True, f"that {cidr} of {node} is in rack {rack}")
            used.append(cidr)
        for name, node in self._pods.items():
            addresses, rack = _addresses(name), self._racks[node]
            for interface, network in RANGES[rack].items():
                is_inside = interface in addresses and ip_interface(addresses[interface]).ip in network
                expect(is_inside, True, f"that {interface} of pod {name} is in rack {rack}: {addresses}")
            used.append(f"{ip_interface(addresses['eth1']).ip}/32")

        def agree() -> bool:
            return sorted(claim["status"]["allocatedCIDR"] for claim in items(self._ipamd, "claims")) == sorted(used)

        wait(f"ipamd holds {used}, and nothing else", agree, PATIENCE, 1)
        return ", ".join(used)


def _addresses(name: str) -> dict[str, str]:
    """The IPv4 address of each interface, as the pod itself shows it."""
    lines = [line.split() for line in kubectl("exec", name, "--", "ip", "-4", "-o", "address").splitlines()]
    return {words[1]: words[3] for words in lines}
