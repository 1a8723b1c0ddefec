"""Reinstallations of ipamd and of hosts, under running pods. The first line of each case's docstring is its title."""

import base64
import json
from concurrent.futures import ThreadPoolExecutor

import images
from kube import CHART, NAMESPACE, NODES, Object, attempt, get, helm_upgrade, kubectl, on, run

from .cases import wait
from .installation import PATIENCE, REPOSITORY, VERSION, endpoint, expect, ipamctl, items, logs
from .pod_network_years import TIMEOUT, Reinstallation
from .pod_record import addresses_in_use, check_record

NETWORKS: dict[str, Object] = {
    "plain": {"range": "192.0.2.0/24", "range_start": "192.0.2.100"},
    "storage": {"range": "10.1.0.0/24"},
    "dual": {"ipRanges": [{"range": "198.51.100.0/24"}, {"range": "2001:db8::/64"}]},
    "left": {"range": "203.0.113.0/24", "network_name": "link", "gateway": "203.0.113.1"},
    "right": {"range": "203.0.113.0/24", "network_name": "link", "gateway": "203.0.113.8"},
}


class SecondaryNetworks(Reinstallation):
    """On four machines. The plugin is called as Multus calls it."""

    def installing(self) -> str:
        """A first installation of secondary networks needs no extra step, although a host is down"""
        self._used: list[str] = []
        run("kubectl", "cordon", "node-2", "node-3", "node-4")
        _signal_kubelet("node-4", "STOP")
        run("kubectl", "wait", "node/node-4", "--for=condition=Ready=Unknown", TIMEOUT)
        self._install_secondary()
        self._import_from_whereabouts()
        for node in NODES:
            self._attach(node, "old")
        _signal_kubelet("node-4", "CONT")
        kubectl("rollout", "status", "daemonset/ipamd-agent", TIMEOUT)
        return f"{len(self._used)} addresses"

    def reinstalling(self) -> str:
        """After a reinstallation, a new pod waits for a silent host, and no address is given twice"""
        records = "ls /var/lib/cni/ipam-cni/networks/storage/held"
        wait("the agent has recorded the imported pod", lambda: "imported" in on("node-2", records), PATIENCE, 2)
        self._uninstall()
        _signal_kubelet("node-3", "STOP")
        before = len(self._used)
        with ThreadPoolExecutor() as threads:
            early = threads.submit(self._attach, "node-4", "early")
            self._install_secondary()
            run("kubectl", "wait", "node/node-3", "--for=condition=Ready=Unknown", TIMEOUT)
            wait("three hosts report", lambda: early.done() or _status().count(" 0 conflicts") == 3, PATIENCE, 2)
            expect(self._used[before:], [], "addresses given while a host is silent")
            wait("its Node has an event", lambda: "HostAwaited" in run("kubectl", "describe", "node", "node-3"), PATIENCE, 2)
            status = _status()
            expect([line for line in status.splitlines() if "has not" in line], ["  host node-3: has not reported"], status)
            expect("pool cni-plain.192.0.2.0-24: closed" in status and not early.done(), True, status)
            _signal_kubelet("node-3", "CONT")
            early.result()
        held = [claim["status"]["address"] for claim in items(self._ipamd, "claims")]
        expect(sorted(held), sorted(self._used), "the claims")
        expect("203.0.113.8/24" in held, False, "a pod has a gateway")
        expect([word for word in ("closed", "has not") if word in _status()], [], "the status")
        on("node-4", "nsenter --net=/run/netns/early busybox ping -c 1 -w 20 192.0.2.102")
        return f"{len(held)} addresses"

    def _install_secondary(self) -> None:
        values = f"--set=image.repository={REPOSITORY},secondaryNetworks.enabled=true,replicas=1"
        run("helm", "install", "ipamd", CHART, "--namespace", NAMESPACE, "--create-namespace", "--timeout=10m", values)
        self._ipamd = endpoint(get("service", "ipamd")["spec"]["clusterIP"])

    def _import_from_whereabouts(self) -> None:
        """Only the cache of Multus ties this pod to its host."""
        config = json.dumps({"name": "storage", "type": "macvlan", "ipam": NETWORKS["storage"] | {"type": "whereabouts"}})
        entry: Object = {"containerId": "imported", "ifName": "net1", "networkName": "storage"}
        entry["netns"] = "/var/run/netns/imported"
        entry |= {"config": base64.b64encode(config.encode()).decode(), "result": {"ips": [{"address": "10.1.0.1/24"}]}}
        cache = "/var/lib/cni/multus/results"
        on("node-2", f"ip netns add imported; mkdir -p {cache}; cat >{cache}/storage-imported-net1", json.dumps(entry))
        spec = {"range": "10.1.0.0/24", "allocations": {"1": {"id": "imported", "podref": "default/old", "ifname": "net1"}}}
        export = {"kind": "IPPool", "metadata": {"name": "10.1.0.0-24"}, "spec": spec}
        (self._context.reader.folder / "ippool.json").write_text(json.dumps(export))
        self._context.reader.follow("docs/guides/secondary-networks.md", "Secondary networks", 2)
        self._used.append("10.1.0.1/24")

    def _attach(self, node: str, name: str) -> None:
        """Attaches a new namespace to every network, and repeats a failed ADD as a runtime does."""
        on(node, f"ip netns add {name}")
        for network, ipam in NETWORKS.items():
            config = {"cniVersion": "1.0.0", "name": network, "type": "macvlan", "master": "eth0"}
            text = json.dumps(config | {"ipam": ipam | {"type": "ipam-cni"}})
            call = f"CNI_CONTAINERID={name} CNI_NETNS=/run/netns/{name} CNI_IFNAME={network} CNI_PATH=/opt/cni/bin"

            def add(call: str = call, text: str = text) -> object:
                result = json.loads(on(node, f"CNI_COMMAND=ADD {call} /opt/cni/bin/macvlan || true", text))
                if "ips" not in result:
                    on(node, f"CNI_COMMAND=DEL {call} /opt/cni/bin/macvlan || true", text)
                return result.get("ips")

            self._used += [one["address"] for one in wait(f"{node} attaches {network}", add, PATIENCE, 1)]
            expect(len(set(self._used)), len(self._used), f"distinct addresses in {self._used}")


class GrownNetwork(Reinstallation):
    hosts = [NODES["node-1"]]
    _values = ("podNetwork.blockLength=30", "podNetwork.blockLength6=126", "cni.deletedNodeGraceSeconds=40")
    _grown = ("podNetwork.cidr=10.244.0.0/26", "podNetwork.cidr6=fd00:244::/120")

    def installing(self) -> str:
        """A dual-stack pod network grows downwards, until pods have the first addresses of the new ranges"""
        run("kubectl", "cordon", "node-2", "node-3")
        self._install(*self._values, "podNetwork.cidr=10.244.0.16/28", "podNetwork.cidr6=fd00:244::40/122")
        self._start({f"old-{number}": f"node-{number}" for number in (1, 2, 3)})
        run(*helm_upgrade(*self._grown))
        for number in range(4):
            if {"10.244.0.1", "fd00:244::1"} <= set(addresses_in_use()):
                return f"{check_record(self._ipamd)} addresses"
            self._start({f"grown-{number}-{index}": "node-3" for index in range(4)})
        raise AssertionError(addresses_in_use())

    def reinstalling(self) -> str:
        """After a reinstallation with empty data, both gateways stay, and new pods have traffic"""
        self._uninstall()
        on("node-1", "rm -r /var/lib/ipamd/*")
        # As 0.4.0 wrote the records.
        for node in NODES:
            on(node, """sed -i 's/,"gateway":"[^"]*"//g' /var/lib/cni/ipam-cni/networks/podnet/held/*""")
        self._install(*self._values, *self._grown)
        self._start({f"new-{number}": f"node-{number}" for number in (1, 2, 3)})
        gateways = {pool["status"]["cidrs"][0]["gateway"] for pool in items(self._ipamd, "pools")}
        expect(gateways, {"10.244.0.17", "fd00:244::41"}, "the gateways")
        expect(gateways & set(addresses_in_use()), set(), "gateways that pods have")
        for number in (1, 2, 3):
            for one in get("pod", f"old-{number % 3 + 1}", "--namespace=default")["status"]["podIPs"]:
                ping = ["kubectl", "exec", f"new-{number}", "--", "ping", "-c1", "-w3", one["ip"]]
                wait(f"new-{number} reaches {one}", lambda ping=ping: attempt(*ping).returncode == 0, PATIENCE, 1)
        return f"{check_record(self._ipamd)} addresses"

    def reimaging(self) -> str:
        """A host that is reimaged and rejoins within the grace period loses its earlier claims and blocks"""
        run("cluster", "power-off", "node-3")
        run("kubectl", "delete", "pods", "--all-namespaces", "--field-selector=spec.nodeName=node-3", "--force")
        run("kubectl", "delete", "node", "node-3")
        disk = self._context.work / "cluster/state/node-3"
        run("rm", "-r", "--one-file-system", *(disk / part for part in ("etc", "opt", "var")))
        run("cluster", "power-on", "node-3")
        wait("it has joined", lambda: attempt("kubectl", "get", "node", "node-3").returncode == 0, PATIENCE, 1)
        images.load_ipamd(self._context.programs, f"{REPOSITORY}:{VERSION}")
        # Saves the kubelet's back-off after it has missed the image.
        kubectl("delete", "pods", "--field-selector=spec.nodeName=node-3")
        self._start({"reimaged": "node-3"})
        wait("its claims are reported", lambda: "another installation" in _status(), PATIENCE, 2)
        wait("they are released", lambda: "Node node-3: released" in logs("ipamd-controller"), PATIENCE, 2)
        wait(
            "it has one block per family", lambda: [one.get("owner") for one in items(self._ipamd, "pools")].count("node-3") == 2
        )
        return f"{check_record(self._ipamd)} addresses"


def _signal_kubelet(node: str, signal: str) -> None:
    """The pods of a stopped kubelet keep running, but no agent starts."""
    on(node, f"kill -{signal} $(busybox pidof kubelet)")


def _status() -> str:
    return ipamctl("cluster", "recover", "--status")
