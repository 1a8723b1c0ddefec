"""The guide to node pod CIDRs on real kubelets, with `bridge` and `host-local`. A docstring's first line is its case's title."""

import ipaddress
import os
import time
from concurrent.futures import ThreadPoolExecutor

import images
from kube import Object, get, helm_upgrade, kubectl, on, run

from .cases import wait
from .controller_setup import URLS, Ipamd
from .installation import PATIENCE, REPOSITORY, VERSION, Context, expect, ipamctl, logs, start_pods
from .node_cidr_setup import Kubernetes
from .pod_record import addresses_in_use, check_ring

# The reader puts in the endpoints of the own ipamd.
ENDPOINTS = f"helm() {{ command helm \"$@\" --set 'external.endpoints={{{','.join(URLS)}}}'; }}"
ALLOCATOR_OFF = ["cluster", "restart-controller-manager", "--allocate-node-cidrs=false", "--cluster-cidr=10.244.0.0/16"]


class RunningCluster:
    """kube-controller-manager has given three Nodes their CIDRs, and pods run on them. The fourth machine is off."""

    def __init__(self, context: Context) -> None:
        self._context, self._east, self._follow = context, Kubernetes(context, "east"), context.reader.follow
        images.load_ipamd(context.programs, f"{REPOSITORY}:{VERSION}")
        self._retire("node-4")

    def losing_a_host(self) -> str:
        """With the host of either replica powered off, a new Node gets its CIDR"""
        hosts, seconds = sorted({it["spec"]["nodeName"] for it in _replicas()}), []
        expect(len(hosts), 2, "the number of hosts with a replica")
        for host in hosts:
            self._prepare_loss_of(host)
            run("cluster", "power-off", host)
            begun = time.monotonic()
            self._east.join(f"after-{host}")
            self._east.assigned(f"after-{host}")
            seconds.append(f"{time.monotonic() - begun:.1f} s")
            self._east.delete(f"after-{host}")
            run("cluster", "power-on", host)
            run("cluster", "route-pods")
            wait("its replica has restarted", lambda it=host: _has_restarted(it), PATIENCE, 1)
            kubectl("wait", "pod", "--all", "--for=condition=Ready", f"--timeout={PATIENCE}s")
        run(*helm_upgrade("nodeCidrs.replicas=3"))
        expect(len(_replicas()), 3, "the replicas")
        return f"after {' and '.join(seconds)}"

    def _prepare_loss_of(self, host: str) -> None:
        pass

    def _retire(self, node: str) -> None:
        on(node, "rm /etc/cni/net.d/*")
        run("cluster", "power-off", node)
        self._east.delete(node)

    def _start_first_pods(self) -> None:
        start_pods({f"web-{number}": f"node-{number}" for number in (1, 2, 3)})
        self._first_pods, self._first_cidrs = self._containers(), self._east.cidrs()

    def _containers(self) -> list[Object]:
        """With their IDs, start times and restart counts."""
        return [get("pod", f"web-{number}")["status"]["containerStatuses"] for number in (1, 2, 3)]

    def _switch_over(self) -> None:
        run(*ALLOCATOR_OFF)
        run("cluster", "power-on", "node-4")
        self._wait_for_log("Nodes without a CIDR: 1")
        with ThreadPoolExecutor() as threads:
            upgrade = threads.submit(self._follow, "docs/guides/node-pod-cidrs.md", "Switch over", 1)
            # As a CNI would, since the chart's hook may run on the new Node.
            self._east.assigned("node-4")
            run("cluster", "route-pods")
            upgrade.result()
        self._check_pod_on("node-4", "web-4")
        expect({node: self._east.cidrs()[node] for node in self._first_cidrs}, self._first_cidrs, "the earlier CIDRs")
        expect(self._containers(), self._first_pods, "the containers that ran before")

    def _wait_for_log(self, text: str) -> None:
        wait(f"the controller logs {text!r}", lambda: text in logs("ipamd-node-cidrs"), PATIENCE, 1)

    def _check_pod_on(self, node: str, pod: str) -> None:
        """A new pod has an address of its Node's CIDR that no other pod has, and reaches the pods of other Nodes."""
        address = start_pods({pod: node})[pod]
        cidr = self._east.assigned(node)[0]
        expect(ipaddress.ip_address(address) in ipaddress.ip_network(cidr), True, f"that {address} lies in {cidr}")
        run("cluster", "route-pods")
        check_ring("web-1", pod, "web-2")
        used = addresses_in_use(self._east.cidrs())
        expect(len(set(used)), len(used), "distinct addresses")


class ExternalIpamd(RunningCluster):
    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._ipamd = Ipamd(context)
        # The cluster restores the environment when it ends.
        os.environ.update(self._ipamd.settings)
        (context.reader.folder / "ca.crt").write_text(self._ipamd.ca.read_text())

    def switching(self) -> None:
        """A running cluster switches over by the guide, and no pod restarts"""
        self._follow("docs/guides/node-pod-cidrs.md", "Create the cluster's pool", 1)
        self._follow("docs/guides/node-pod-cidrs.md", "Install the controller", 1, ENDPOINTS)
        self._start_first_pods()
        self._wait_for_log("CIDRs recorded: 3, conflicts: 0, Nodes without a CIDR: 0")
        shown = self._follow("docs/guides/node-pod-cidrs.md", "Install the controller", 2)
        expect("east.node-1.ipv4" in shown, True, shown)
        self._ipamd.ctl(f"cluster backup {self._context.work}/backup")
        self._switch_over()
        self._east.wait_until_recorded(self._ipamd)
        metrics = "".join(on("node-1", f"busybox wget -qO- http://{it['status']['podIP']}:7403/metrics") for it in _replicas())
        expect('ipam_node_cidr_assignments_total{cluster="east"} 1' in metrics, True, metrics)

    def losing_ipamd(self) -> None:
        """Pods start while ipamd is down, also on a machine that reboots; a new Node waits"""
        self._ipamd.stop()
        self._east.join("waiting")
        self._east.wait_for_event("waiting", "CIDRAssignmentFailed", "from ipamd")
        self._east.delete("waiting")
        for node in self._east.cidrs():
            self._check_pod_on(node, f"later-{node}")
        run("cluster", "power-off", "node-4")
        run("cluster", "power-on", "node-4")
        self._check_pod_on("node-4", "after-reboot")
        self._ipamd.start()
        self._east.wait_until_recorded(self._ipamd)

    def restoring(self) -> None:
        """The guide recovers a Node and a pool that the backup lacks"""
        self._ipamd.replace(f"--from={self._context.work}/backup")
        self._follow("docs/guides/node-pod-cidrs.md", "After a restore", 1)
        self._follow("docs/guides/node-pod-cidrs.md", "After a restore", 2)

        def status() -> str:
            return self._follow("docs/guides/node-pod-cidrs.md", "After a restore", 3)

        wait("the cluster reports", lambda: "4 recovered, 0 conflicts" in status(), PATIENCE, 2)
        expect("cluster north: has not reported" in status(), True, "that north is awaited")
        self._ipamd.ctl("pool delete north --yes")
        self._follow("docs/guides/node-pod-cidrs.md", "After a restore", 4)
        self._east.join("after-restore")
        self._east.wait_until_recorded(self._ipamd)
        expect(self._containers(), self._first_pods, "the containers that ran before")
        self._ipamd.ctl("cluster recover --end --kept-serving=recorded")

    def growing(self) -> None:
        """The guide adds IPv6 and grows the pools"""
        self._follow("docs/guides/node-pod-cidrs.md", "IPv6", 1)
        self._follow("docs/guides/node-pod-cidrs.md", "Grow a pool", 1)
        self._east.join("dual")
        expect(self._east.assigned("dual")[1], "fd00:244::/64", "the second CIDR")
        self._east.wait_until_recorded(self._ipamd)


class IpamdInCluster(RunningCluster):
    def switching(self) -> None:
        """A cluster that runs ipamd itself switches over without a token"""
        self._follow("docs/guides/kubernetes.md", "Install", 1)
        self._start_first_pods()
        inside = 'ipamctl() { kubectl -n ipam exec service/ipamd -- ipamctl --tenant=default "$@"; }'
        self._follow("docs/guides/node-pod-cidrs.md", "Create the cluster's pool", 1, inside)
        self._follow("docs/guides/node-pod-cidrs.md", "ipamd in the same cluster", 1)
        self._wait_for_log("CIDRs recorded: 3, conflicts: 0")
        self._switch_over()
        expect(self._east.cidrs()["node-4"][0] in ipamctl("--tenant=default", "claim", "list"), True, "the new claim")

    def uninstalling(self) -> None:
        """Without its name, the controller is removed"""
        run(*helm_upgrade("nodeCidrs.cluster=,nodeCidrs.recordOnly=false,nodeCidrs.replicas=null"))
        expect(kubectl("get", "deployment", "ipamd-node-cidrs", "--ignore-not-found"), "", "the removed controller")

    def _prepare_loss_of(self, host: str) -> None:
        """ipamd's leader is lost with it."""
        (pod,) = get("pods", "--selector=app.kubernetes.io/name=ipamd", f"--field-selector=spec.nodeName={host}")["items"]
        ipamctl("cluster", "transfer", str(int(pod["metadata"]["name"][-1]) + 1))


def _replicas() -> list[Object]:
    pods = get("pods", "--selector=app.kubernetes.io/name=ipamd-node-cidrs")["items"]
    return [it for it in pods if "deletionTimestamp" not in it["metadata"]]


def _has_restarted(host: str) -> bool:
    return any(it["status"]["containerStatuses"][0]["restartCount"] for it in _replicas() if it["spec"]["nodeName"] == host)
