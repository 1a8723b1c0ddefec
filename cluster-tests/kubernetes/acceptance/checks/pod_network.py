"""ipamd as the pod network of a cluster that starts without one. The first line of each case's docstring is its title."""

import http.server
import json
import shutil
import threading
import time
from pathlib import Path

import images
from kube import CONTROL_PLANE, NAMESPACE, NODES, apply, attempt, get, helm_upgrade, kubectl, on, refused, run

from .cases import wait
from .installation import (
    PATIENCE,
    REPOSITORY,
    VERSION,
    Context,
    check_addresses,
    endpoint,
    expect,
    ipamctl,
    items,
    logs,
    nightly_backup,
    pod,
    pod_addresses,
    secret,
    seen_from,
    start_pods,
)
from .requests import Failed

WEB = {f"web-{node[-1]}": node for node in NODES}
TIMEOUT = f"--timeout={PATIENCE}s"


class PodNetwork:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._follow = context.reader.follow

    def installing(self) -> str:
        """One `helm install` makes three Kubernetes nodes Ready, and pods reach pods, a Service and cluster DNS"""
        images.load_ipamd(self._context.programs, f"{REPOSITORY}:{VERSION}")
        coredns = Path(shutil.which("coredns") or "coredns")
        images.load([coredns], {"Entrypoint": ["/usr/bin/coredns"]}, "localhost/coredns:latest")
        run("kubectl", "apply", "--filename", Path(__file__).with_name("coredns.yaml"))
        expect(run("kubectl", "get", "nodes").count("NotReady"), len(NODES), "Nodes that are not ready")

        started = time.monotonic()
        # Small blocks, so that a few pods need several.
        small = 'helm() { command helm "$@" --set podNetwork.blockLength=29; }'
        self._follow("docs/guides/pod-network.md", "The pod network", 1, small)
        seconds = time.monotonic() - started

        self._ipamd = endpoint(NODES["node-1"])
        start_pods(WEB)
        kubectl("expose", "pod", "web-2", "--name=web", "--port=8080")
        self._check_traffic()
        with http.server.HTTPServer((CONTROL_PLANE, 8080), _Peer) as outside:
            threading.Thread(target=outside.serve_forever, daemon=True).start()
            expect(seen_from("web-2", CONTROL_PLANE), NODES["node-2"], "the source of traffic that leaves")
            outside.shutdown()
        check_addresses(self._ipamd)
        return f"Ready after {seconds:.0f} s"

    def refusing_changes(self) -> None:
        """An upgrade that changes an immutable value is refused before anything is rolled out"""
        refused("cannot be changed in an existing", *helm_upgrade(), "--set-json", json.dumps(_NO_POD_NETWORK))
        for value, reason in {
            "podNetwork.dataDir=/var/lib/other": "dataDir cannot be changed",
            "podNetwork.hosts={10.99.0.12,10.99.0.11,10.99.0.13}": "cannot be reordered",
            "cni.tenant=other": "this cluster uses the tenant default",
        }.items():
            refused(reason, *helm_upgrade(value))
        history = json.loads(run("helm", "history", "ipamd", "--namespace", NAMESPACE, "--output=json"))
        expect(len(history), 1, "revisions of the release")

    def losing_power(self) -> str:
        """All machines are powered off and on: everything returns, and no address is leaked or held twice"""
        before = pod_addresses()
        for action in ("power-off", "power-on"):
            for node in NODES:
                run("cluster", action, node)

        def renumbered() -> bool:
            now = pod_addresses()
            return all(now.get(name) not in ("", address) for name, address in before.items())

        wait("every pod runs again", renumbered, PATIENCE, pause=1)
        self._check_traffic()
        return f"{check_addresses(self._ipamd)} addresses"

    def churning(self) -> str:
        """60 pods are created and deleted while the leader is killed: no address is leaked or held twice"""
        nodes = list(NODES)
        apply(*(pod(f"churn-{number}", nodes[number % 3], "churn") for number in range(60)))
        wait("the first pods have addresses", lambda: len(items(self._ipamd, "claims")) > 10, PATIENCE)
        self._kill_leader()
        kubectl("wait", "pod", "--selector=app=churn", "--for=condition=Ready", f"--timeout={2 * PATIENCE}s")
        count = check_addresses(self._ipamd)
        addresses = pod_addresses()
        expect(seen_from("churn-57", addresses["churn-59"]), addresses["churn-57"], "the source address")
        kubectl("rollout", "status", "daemonset/ipamd", TIMEOUT)
        kubectl("delete", "pod", "--selector=app=churn", "--wait=false")
        self._kill_leader()
        kubectl("wait", "pod", "--selector=app=churn", "--for=delete", TIMEOUT)
        return f"{count} addresses, then {check_addresses(self._ipamd)}"

    def routing(self) -> None:
        """The agent repairs its routes, leaves others alone, reports a node on another link, and can be switched off"""
        foreign = f"10.244.250.0/24 via {CONTROL_PLANE}"
        before = _routes("node-1")
        on("node-1", f"ip route add {foreign}; ip route flush proto 173")
        on("node-1", f"ip route add 10.244.251.0/24 via {CONTROL_PLANE} proto 173")
        wait("the routes are repaired", lambda: _routes("node-1") == before, PATIENCE, pause=0.5)

        far = {"addresses": [{"type": "InternalIP", "address": "192.0.2.9"}]}
        apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "far"}, "status": far})
        block = {"parent": "pods", "prefixLength": 26, "owner": "far", "keepEmptySeconds": 1}
        claim = {"name": "far", "owner": "far", "nodeBlock": block}
        expect(self._ipamd.ask("POST", "/v1/tenants/default/claims", claim)[0], 201, "a claim")
        message = "192.0.2.9 is not on a link"
        wait("the agent reports it", lambda: message in logs("ipamd-agent", "-c", "routes"), PATIENCE, pause=1)
        wait("the Node has an event", lambda: message in run("kubectl", "describe", "node", "node-1"), pause=1)
        ipamctl("--tenant=default", "claim", "release", "far", "--yes")
        run("kubectl", "delete", "node", "far")
        wait("its pod is gone", lambda: " far " not in kubectl("get", "pods", "-o", "wide"), PATIENCE, pause=1)

        run(*helm_upgrade("podNetwork.routes=false"))
        wait("the routes are deleted", lambda: not any(map(_routes, NODES)), PATIENCE, pause=1)
        run(*helm_upgrade("podNetwork.routes=true"))
        self._check_traffic()
        # Fails if the agent has deleted it.
        on("node-1", f"ip route delete {foreign}")

    def deleting_a_node(self) -> str:
        """A NotReady node keeps its blocks, a deleted one loses them, and reports that when it returns"""
        run(*helm_upgrade("cni.deletedNodeGraceSeconds=5"))
        lost = self._blocks("node-3")
        run("cluster", "power-off", "node-3")
        run("kubectl", "wait", "node/node-3", "--for=condition=Ready=Unknown", TIMEOUT)
        expect(self._blocks("node-3"), lost, "the blocks of a NotReady node")
        self._follow("docs/guides/removed-hosts.md", "Deleted nodes", 1)
        wait("its blocks return", lambda: not self._blocks("node-3"), PATIENCE, pause=1)
        wait("its routes go", lambda: NODES["node-3"] not in _routes("node-1"), PATIENCE, pause=1)
        wait("its pods go", lambda: "node-3" not in kubectl("get", "pods", "-o", "wide"), PATIENCE, pause=1)
        check_addresses(self._ipamd)

        # Another holder takes the first block, so that the host would collide if it went on using it.
        ipamctl("--tenant=default", "pool", "create", "taken", "--parent=pods", f"--cidr={lost[0]}")
        run("cluster", "power-on", "node-3")
        message = f"this host lost its blocks {', '.join(lost)}"
        wait("the agent reports it", lambda: message in logs("ipamd-agent", "-c", "routes"), PATIENCE, pause=1)
        start_pods({"web-3": "node-3"})
        if lost[0] in self._blocks("node-3"):
            raise Failed(f"node-3 has {lost[0]} again")
        wait("ipamd runs there again", lambda: get("daemonset", "ipamd")["status"]["numberReady"] == 3, PATIENCE, 1)
        self._check_traffic()
        check_addresses(self._ipamd)
        # No agent recovers this pool, so ending a later recovery would ask for confirmation.
        ipamctl("--tenant=default", "pool", "delete", "taken", "--yes")
        return ", ".join(lost)

    def renewing(self) -> None:
        """An upgrade keeps the Secrets; the documented renewal brings a new certificate of the same CA"""
        keys = [("ipamd-ca", "ca.key"), ("ipamd-first-token", "token"), ("ipamd-tls", "tls.crt")]
        before = [secret(*key) for key in keys]
        run(*helm_upgrade())
        expect([secret(*key) for key in keys], before, "the Secrets after an upgrade")

        def served() -> str:
            return attempt("openssl", "s_client", "-connect", f"{NODES['node-2']}:7400").stdout

        self._follow("docs/guides/kubernetes.md", "Renew the certificate", 1)
        after = [secret(*key) for key in keys]
        expect([old == new for old, new in zip(before, after, strict=True)], [True, True, False], "unchanged")
        wait("ipamd serves the new certificate", lambda: after[2].strip() in served(), PATIENCE, pause=2)
        start_pods({"renewed": "node-2"})

    def restoring(self) -> str:
        """All data is lost and restored under running pods: each keeps its address, and new pods get other ones"""
        reader = self._context.reader
        self._follow("docs/guides/backup-kubernetes.md", "Nightly backups", 1)
        nightly_backup("before")
        self._follow("docs/guides/backup-kubernetes.md", "Backup files", 1)
        # The backup knows none of these, nor the blocks that they need.
        start_pods({f"late-{number}": "node-2" for number in range(self._free_addresses("node-2") + 2)})
        kubectl("delete", "pod", "web-3")
        start_pods({"web-3": "node-3"})
        before = pod_addresses()

        reader.run("head -c -9 ipamd.backup >damaged.backup")
        script = reader.folder / "deploy/kubernetes/restore-backup"
        refused("nothing was changed", script, "--yes", "--from", reader.folder / "damaged.backup")
        # The nightly backup is read and verified before the question is declined.
        declined = reader.run(f"{script} <<<no || true")
        if "A copy of it is kept" not in declined or "cannot be used" in declined:
            raise Failed(f"the nightly backup cannot be restored: {declined}")
        check_addresses(self._ipamd)

        routes = [_routes(node) for node in NODES]
        for node in NODES:
            # A running node would write some of its files again.
            on(node, "kill -STOP $(busybox pidof ipamd) && rm -r /var/lib/ipamd/*")
        kubectl("delete", "pod", "--selector=app.kubernetes.io/name=ipamd", "--grace-period=1")
        refused("restore a backup", *helm_upgrade())
        self._follow("docs/guides/backup-kubernetes.md", "Backup files", 2)
        for node, old in zip(NODES, routes, strict=True):
            expect(set(old.splitlines()) - set(_routes(node).splitlines()), set(), f"routes that {node} lost")
        check_addresses(self._ipamd)
        wait("all hosts have reported", self._have_reported, PATIENCE, pause=1)
        self._follow("docs/guides/backup-kubernetes.md", "Restore", 3)

        start_pods({f"new-{node}": node for node in NODES})
        count = check_addresses(self._ipamd)
        expect(before.items() - pod_addresses().items(), set(), "pods that lost their address")
        self._check_traffic()
        nightly_backup("after")
        return f"{count} addresses"

    def _have_reported(self) -> bool:
        hosts = self._ipamd.ask("GET", "/v1/tenants/default/recovery")[1].get("hosts", [])
        return {host["node"]: host["conflictCount"] for host in hosts} == dict.fromkeys(NODES, 0)

    def _check_traffic(self) -> None:
        addresses = pod_addresses()
        for client, server in [("web-1", "web-2"), ("web-2", "web-3"), ("web-3", "web-1")]:
            expect(seen_from(client, addresses[server]), addresses[client], "the source address")
        seen_from("web-3", f"web.{NAMESPACE}.svc.cluster.local")

    def _blocks(self, node: str) -> list[str]:
        pools = wait("ipamd lists the pools", lambda: items(self._ipamd, "pools"))
        return sorted(pool["status"]["allocatedCIDRs"][0] for pool in pools if pool.get("owner") == node)

    def _free_addresses(self, node: str) -> int:
        pools = (pool for pool in items(self._ipamd, "pools") if pool.get("owner") == node)
        return sum(int(pool["status"]["capacity"]["available"]) for pool in pools)

    def _kill_leader(self) -> None:
        leader = wait("there is a leader", lambda: self._ipamd.ask("GET", "/v1/cluster")[1].get("leader"))
        on(f"node-{leader}", "kill -KILL $(busybox pidof ipamd)")


_NO_POD_NETWORK = {"podNetwork": {"enabled": False, "cidr": "", "hosts": []}}


def _routes(node: str) -> str:
    return on(node, "ip route show proto 173")


class _Peer(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.client_address[0].encode())

    def log_message(self, *_: object) -> None:
        pass
