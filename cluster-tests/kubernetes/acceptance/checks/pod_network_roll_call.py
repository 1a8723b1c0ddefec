"""The controller, the agents and the plugin as processes, without kubelets. A docstring's first line is its case's title."""

import contextlib
import json
import shutil
from pathlib import Path

from launcher import Process, serve

from kube import NAMESPACE, Object, Word, apply, attempt, kubectl, run

from .cases import wait
from .control_plane import POD_NETWORK, ipam_kube
from .installation import PATIENCE, Context, endpoint, expect, items, pod, secret
from .requests import Endpoint

NETWORKS: dict[str, Object] = {
    "podnet": {"pools": ["pods"], "nodeBlock": {"prefixLength": 30}},
    "named": {"pools": ["lan"], "gateway": "10.7.0.2"},
    "dual": {"ipRanges": [{"range": "10.1.0.0/24"}, {"range": "fd00:1::/64"}]},
    "shared": {"range": "10.2.0.0/24", "network_name": "link", "node_slice_size": "/28"},
    "sticky": {"subnet": "10.3.0.0/24", "sticky": "pod"},
}
HOSTS = ("a", "slow", "idle")


class RollCall:
    def __init__(self, context: Context) -> None:
        self._context, self._work, self._tls = context, context.work, context.work / "tls"
        self._processes = context.cleanup.enter_context(contextlib.ExitStack())
        self._used: dict[str, str] = {}
        run("kubectl", "create", "namespace", NAMESPACE)
        run(*ipam_kube(context, POD_NETWORK, "ipamd-secrets", "hook-secrets.yaml", "secrets"), "--certificate-names=localhost")
        self._controller = ipam_kube(context, POD_NETWORK, "ipamd-controller", "controller.yaml", "controller")
        self._tls.mkdir()
        for name in ("ca.crt", "tls.crt", "tls.key"):
            (self._tls / name).write_text(secret("ipamd-tls", name))
        (self._tls / "token").write_text(secret("ipamd-first-token", "token"))
        self._credentials = [f"--token={self._tls}/token", f"--ca={self._tls}/ca.crt"]

    def installing(self) -> None:
        """A first installation gives addresses by itself, although a Node is down"""
        apply(*({"apiVersion": "v1", "kind": "Node", "metadata": {"name": host}} for host in HOSTS))
        self._start_ipamd(7400, "10.244.0.16/28")
        self._start_agents("a", "slow")
        self._wait_until_open()
        for host in ("a", "slow"):
            for network in NETWORKS:
                self._add(host, network, host)
        while "code" not in self._add("a", "podnet", f"filler-{len(self._used)}"):
            pass
        self._ipamctl("pool", "resize", "pods", "--to=10.244.0.0/26")
        while "10.244.0.1" not in self._used:
            expect(self._add("a", "podnet", f"filler-{len(self._used)}")["ips"][0]["gateway"], "10.244.0.17", "the gateway")

    def reinstalling(self) -> None:
        """An empty ipamd at another endpoint waits for every host, and keeps their addresses and gateways"""
        self._processes.close()
        self._start_ipamd(7410, "10.244.0.0/26")
        self._install("idle")
        self._check_closed()
        self._start_agents("a", "idle")
        wait("two hosts report", lambda: self._status().count(" 0 conflicts") == 2, PATIENCE)
        status = self._status()
        expect([line for line in status.splitlines() if "has not" in line], ["  host slow: has not reported"], status)
        expect("pool cni-dual.fd00:1::-64: closed" in status and "pool pods: closed" in status, True, status)
        self._check_closed()
        self._start_agents("slow")
        self._wait_until_open()
        expect(self._held(), set(self._used), "the recovered addresses")
        for network in NETWORKS:
            expect("ips" in self._add("idle", network, "new"), True, f"an ADD in {network}")
        expect(self._add("a", "podnet", "later")["ips"][0]["gateway"], "10.244.0.17", "the gateway")
        reserved = {one["cidr"] for one in items(self._ipamd, "allocations") if one.get("reservedAs")}
        expect({"10.244.0.17/32", "10.244.0.31/32", "10.7.0.2/32"} - reserved, set(), "addresses that are not reserved")

    def reimaging(self) -> None:
        """A host's earlier claims are released after a new boot, except sticky ones and those that a Pod reports"""
        earlier = {address for address, host in self._used.items() if host == "slow"}
        kept = {address for address in earlier if address.startswith(("10.3.", "fd00:"))}
        witness = pod("witness", "a")
        seen = [{"name": "dual", "ips": [address for address in kept if ":" in address]}]
        witness["metadata"]["annotations"] = {"k8s.v1.cni.cncf.io/network-status": json.dumps(seen)}
        attempt("kubectl", "--namespace", NAMESPACE, "create", "serviceaccount", "default")
        apply(witness)
        shutil.move(self._work / "slow", self._work / "old-disk")
        self._install("slow")
        self._add("slow", "dual", "reimaged")
        wait("it is only reported", lambda: "not seen to change" in run("kubectl", "get", "events"), PATIENCE, 0.5)
        expect(self._held(), set(self._used), "the addresses without a new boot")
        kubectl("patch", "node", "slow", "--subresource=status", '--patch={"status": {"nodeInfo": {"bootID": "2"}}}')
        wait("they are released", lambda: "Node slow: released" in (self._work / "controller.log").read_text(), PATIENCE)
        expect(set(self._used) - self._held(), earlier - kept, "the released addresses")
        for address in earlier - kept:
            del self._used[address]

    def ending(self) -> None:
        """`cluster recover --end` ends a roll call that waits for a host"""
        apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "off"}})
        self._ipamctl("tenant", "create", "default", "--ask-hosts")
        wait("it waits", lambda: "host off: has not reported" in self._status(), PATIENCE)
        expect(self._add("a", "named", "last").get("code"), 11, "the code of an ADD")
        self._ipamctl("cluster", "recover", "--end", "--yes")
        expect("ips" in self._add("a", "named", "last"), True, "an ADD")

    def _start(self, name: str, *command: Word) -> None:
        self._processes.enter_context(Process(self._work / f"{name}.log", *command))

    def _start_ipamd(self, port: int, cidr: str) -> None:
        self._url, admin = f"https://localhost:{port}", endpoint("127.0.0.1")
        self._ipamd = Endpoint(self._url, admin.token, admin.authority)
        place = self._work / "ipamd.log", 1, self._work / str(port), f"127.0.0.1:{port}", {1: "127.0.0.1:7401"}
        flags = [f"--tls-cert={self._tls}", f"--bootstrap-token-file={self._tls}/token"]
        self._processes.enter_context(serve(*place, *flags, program=self._context.programs / "ipamd"))
        wait("ipamd serves", lambda: self._ipamd.ask("GET", "/v1/tenants")[0] == 200, PATIENCE)
        self._ipamctl("tenant", "create", "default", "--ask-hosts")
        pods = {"name": "pods", "cidrs": [cidr], "subnet": cidr, "gateway": "first", "labels": {"cni.network": "podnet"}}
        expect(self._ipamd.ask("POST", "/v1/tenants/default/pools", pods)[0], 201, "the pool, as the chart creates it")
        self._ipamctl("pool", "create", "lan", "--cidr=10.7.0.0/24", "--gateway=first")
        self._start("controller", *self._controller, f"--endpoints={self._url}", *self._credentials, "--grace-seconds=1")

    def _install(self, host: str) -> None:
        flags = [f"--state-dir={self._work / host}", f"--bin-dir={self._work}/bin", f"--node-name={host}"]
        run(self._context.programs / "ipam-cni", "install", f"--endpoint={self._url}", *flags, *self._credentials)

    def _start_agents(self, *hosts: str) -> None:
        for host in hosts:
            self._install(host)
            flags = [f"--state-dir={self._work / host}", f"--results-dir={self._work}/results", "--every=1s"]
            self._start(host, self._work / "bin/ipam-cni", "agent", *flags)

    def _add(self, host: str, network: str, name: str) -> Object:
        """Returns the result or the error. Fails if the pod gets an address that is in use."""
        namespace = Path(f"{self._work}/netns-{name}")
        if not namespace.exists():
            namespace.symlink_to("/proc/self/ns/net")
        config = {"cniVersion": "1.0.0", "name": network, "ipam": NETWORKS[network] | {"stateDir": str(self._work / host)}}
        call = ["CNI_COMMAND=ADD", f"CNI_CONTAINERID={name}", f"CNI_NETNS={namespace}", "CNI_IFNAME=eth0", "CNI_PATH=/"]
        call += [f"CNI_ARGS=K8S_POD_NAMESPACE=ns;K8S_POD_NAME={name}"]
        result: Object = json.loads(attempt("env", *call, self._work / "bin/ipam-cni", stdin=json.dumps(config)).stdout)
        for address in (one["address"].split("/")[0] for one in result.get("ips", [])):
            expect(self._used.get(address), None, f"the other user of {address}")
            self._used[address] = host
        return result

    def _check_closed(self) -> None:
        for network in NETWORKS:
            error = self._add("idle", network, "early")
            expect((error.get("code"), "is closed" in error.get("msg", "")), (11, True), f"{network}: {error}")

    def _wait_until_open(self) -> None:
        wait("the roll call ends", lambda: "roll call" not in self._status(), 60, 0.3)

    def _held(self) -> set[str]:
        return {claim["status"]["address"].split("/")[0] for claim in items(self._ipamd, "claims")}

    def _status(self) -> str:
        return self._ipamctl("cluster", "recover", "--status")

    def _ipamctl(self, *arguments: str) -> str:
        settings = [
            f"IPAMCTL_ENDPOINTS={self._url}",
            f"IPAMCTL_CA_FILE={self._tls}/ca.crt",
            f"IPAMCTL_TOKEN_FILE={self._tls}/token",
        ]
        return run("env", *settings, self._context.programs / "ipamctl", "--tenant=default", *arguments)
