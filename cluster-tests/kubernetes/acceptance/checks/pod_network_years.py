"""What happens to a pod network after its first day. The first line of each case's docstring is its title."""

import itertools
import json
import threading
import time

import images
from kube import CHART, CHECKOUT, NAMESPACE, NODES, Word, apply, attempt, get, helm_upgrade, kubectl, on, refused, run

from .cases import wait
from .installation import (
    PATIENCE,
    REPOSITORY,
    VERSION,
    Context,
    endpoint,
    expect,
    ipamctl,
    items,
    logs,
    pod,
    pod_addresses,
    secret,
    seen_from,
    start_pods,
)
from .pod_record import addresses_in_use, check_record, check_ring, pod_ips
from .requests import Failed, NotPossible

PREVIOUS, PREVIOUS_COMMIT = "0.7.0", "a5803d1a0c4abe3efb0786f50f14bd85727f4ab5"
WEB = {f"web-{node[-1]}": node for node in NODES}
TIMEOUT = f"--timeout={PATIENCE}s"
SMALL_RANGE = ("podNetwork.cidr=10.244.1.128/25", "podNetwork.blockLength=28")
WIDE_RANGE = ("podNetwork.cidr=10.244.0.0/16", "podNetwork.blockLength=28")


class Installation:
    """What the suites below share."""

    hosts = list(NODES.values())

    def __init__(self, context: Context) -> None:
        self._context, self._follow = context, context.reader.follow
        images.load_ipamd(context.programs, f"{REPOSITORY}:{VERSION}")

    def _install_command(self, *values: str, chart: Word = CHART) -> list[Word]:
        hosts = f"podNetwork.hosts={{{','.join(self.hosts)}}}"
        values = (f"image.repository={REPOSITORY}", "podNetwork.enabled=true", hosts, *values)
        command: list[Word] = ["helm", "install", "ipamd", chart, "--namespace", NAMESPACE, "--create-namespace"]
        return [*command, "--wait", "--timeout=10m", *(f"--set={value}" for value in values)]

    def _install(self, *values: str, chart: Word = CHART) -> None:
        run(*self._install_command(*values, chart=chart))
        self._ipamd = endpoint(self.hosts[0])

    def _power_cycle(self, *pods: str) -> None:
        """Waits until the pods have new network namespaces."""
        before = {name: _restarts(name) for name in pods}
        for action in ("power-off", "power-on"):
            for node in NODES:
                run("cluster", action, node)
        wait("every pod runs again", lambda: all(_restarts(name) > before[name] for name in pods), 2 * PATIENCE, 1)


class Growth(Installation):
    def installing(self) -> None:
        """The chart and the image of the previous release give a small pod network"""
        if not (self._context.before / "ipam-kube").exists():
            raise NotPossible(f"its binaries are not in {self._context.before}")
        images.load_ipamd(self._context.before, f"{REPOSITORY}:{PREVIOUS}")
        work = self._context.work
        run("git", "-C", CHECKOUT, "archive", f"--output={work}/previous.tar", PREVIOUS_COMMIT, "deploy")
        run("tar", "-C", work, "-xf", work / "previous.tar")
        self._install(*SMALL_RANGE, chart=work / "deploy/helm/ipamd")
        start_pods(WEB)

    def upgrading(self) -> str:
        """`helm upgrade` from the previous release under pod churn: no pod loses its address"""
        before, done, rounds = pod_addresses(), threading.Event(), itertools.count()
        failures: list[Exception] = []

        def churn() -> None:
            try:
                while not done.wait(1):
                    number = next(rounds)
                    start_pods({f"churn-{number}-{node}": node for node in NODES})
                    used = addresses_in_use()
                    expect(len(set(used)), len(used), "distinct addresses")
                    kubectl("delete", "pod", *(f"churn-{number}-{node}" for node in NODES))
            except Failed as failure:
                failures.append(failure)

        thread = threading.Thread(target=churn)
        thread.start()
        try:
            run(*helm_upgrade(f"image.tag={PREVIOUS}"))
            self._follow("docs/guides/kubernetes.md", "Upgrade", 1)
        finally:
            done.set()
            thread.join()
        expect(failures, [], "failures of the churn")
        expect(pod_addresses(), before, "the addresses")
        check_record(self._ipamd)
        check_ring(*WEB)
        return f"{3 * next(rounds)} pods came and went"

    def growing(self) -> str:
        """A full range says so and grows with one `helm upgrade`: waiting pods start, and reach the old ones"""
        fillers = []
        for node in NODES:
            block = {"parent": "pods", "prefixLength": 28, "owner": node, "keepEmptySeconds": 300}
            while True:
                claim = {"name": f"filler-{len(fillers)}", "owner": "filler", "nodeBlock": block}
                if self._ipamd.ask("POST", "/v1/tenants/default/claims", claim)[0] != 201:
                    break
                fillers.append(claim)
        # All but the network address, the gateway and the broadcast address.
        expect(len(fillers) + len(WEB), 125, "usable addresses")
        waiting = {f"waiting-{node[-1]}": node for node in NODES}
        apply(*(pod(name, node) for name, node in waiting.items()))
        hint = "has no free /28 for this host. Grow it"
        wait("the error says how to grow", lambda: hint in kubectl("describe", "pod", "waiting-1"), PATIENCE, 1)

        self._follow("docs/guides/pod-network.md", "Grow the range", 1, _with_cidr("10.244.1.0/24"))
        kubectl("wait", "pod", *waiting, "--for=condition=Ready", TIMEOUT)
        ipamctl("--tenant=default", "owner", "release", "filler", "--yes")
        subnets = {"10.244.1.0/24"}
        wait("the blocks follow", lambda: {one["status"]["cidrs"][0]["subnet"] for one in items(self._ipamd, "pools")} == subnets)
        start_pods({"in-old-block": "node-1"})
        check_ring("waiting-1", "waiting-2", "in-old-block", "waiting-3")
        expect(seen_from("waiting-1", pod_ips("web-2")[0]), pod_ips("waiting-1")[0], "the source of a new pod")
        expect(seen_from("web-2", pod_ips("waiting-1")[0]), NODES["node-2"], "the source of an old pod")
        return f"{check_record(self._ipamd)} addresses"

    def resizing(self) -> None:
        """Upgrades work after `ipamctl pool resize`; shrinking below the pods, or moving, changes nothing"""
        refusals = {"10.244.1.128/25": "do not fit into", "10.245.0.0/16": "cannot move from 10.244.1.0/24"}
        for cidr, reason in refusals.items():
            before = get("daemonset", "ipamd-agent")["metadata"]["generation"]
            refused(reason, *helm_upgrade(f"podNetwork.cidr={cidr}"))
            expect(get("daemonset", "ipamd-agent")["metadata"]["generation"], before, "the agents' generation")
        ipamctl("--tenant=default", "pool", "resize", "pods", "--to=10.244.0.0/22")
        for values, expected in [((), "/22"), (("podNetwork.cidr=10.244.0.0/23",), "/22")]:
            run(*helm_upgrade(*values))
            expect(self._range(), f"10.244.0.0{expected}", "the range")
        run(*helm_upgrade("podNetwork.cidr=10.244.1.0/24"))
        expect(self._range(), "10.244.1.0/24", "the range")
        check_record(self._ipamd)

    def starving(self) -> None:
        """Nodes that get no processor time for 50 seconds are not restarted"""
        selector = "--selector=app.kubernetes.io/name=ipamd"
        names = [one["metadata"]["name"] for one in get("pods", selector)["items"]]
        before = list(map(_restarts, names))
        for signal, pause in [("STOP", 50), ("CONT", 0)]:
            for node in NODES:
                on(node, f"kill -{signal} $(busybox pidof ipamd)")
            time.sleep(pause)
        start_pods({"after-starving": "node-1"})
        expect(list(map(_restarts, names)), before, "restarts")

    def _range(self) -> str:
        return str(self._ipamd.ask("GET", "/v1/tenants/default/pools/pods")[1]["status"]["allocatedCIDRs"][0])


class Reinstallation(Installation):
    """Its pods are in the namespace `default`, which outlives ipamd's."""

    def installing(self) -> str:
        """Another CNI's range is refused. Without its routes, its pods keep their addresses, and their hosts are named"""
        self._start({f"former-{node[-1]}": node for node in NODES})
        refused("another CNI or network uses the range 10.244.0.0/16", *self._install_command(*WIDE_RANGE))
        expect(get("daemonsets")["items"], [], "what was rolled out")
        run("helm", "uninstall", "ipamd", "--namespace", NAMESPACE)
        for number, node in enumerate(NODES, 1):
            on(node, "ip route flush root 10.244.0.0/16")
            # It stays unused, also through the reinstallations.
            run("kubectl", "patch", "node", node, "--patch", json.dumps({"spec": {"podCIDR": f"10.244.{number - 1}.0/24"}}))
        self._install(*WIDE_RANGE)
        wait("the pool opens", lambda: "opened pool pods" in logs("ipamd-controller"), PATIENCE, pause=1)
        for node in NODES:
            if f"the agent on {node} is silent" not in run("kubectl", "describe", "node", node):
                raise Failed(f"{node} has no event")
        count = check_record(self._ipamd)
        run("kubectl", "delete", "pods", "--all")
        for node in NODES:
            on(node, "ip link delete local0")
        self._start({f"old-{number}": f"node-{number % 3 + 1}" for number in range(6)})
        check_record(self._ipamd)
        return f"{count} addresses"

    def losing_everything(self) -> str:
        """After the release, its namespace and all data are deleted, no address is given twice and routes stay"""
        routes, before = _routes(), addresses_in_use()
        self._uninstall()
        for node in NODES:
            on(node, "rm -r /var/lib/ipamd/*")
        self._start({f"new-{number}": f"node-{number % 3 + 1}" for number in range(20)}, is_awaited=False)
        self._install(*WIDE_RANGE)

        def have_started() -> bool:
            expect(routes - _routes(), set(), "lost routes")
            # The kubelet reports an address some time after the pod has it.
            return len(addresses_in_use()) == len(before) + 20 and all(pod_addresses().values())

        wait("the new pods start", have_started, PATIENCE, pause=1)
        expect(set(before) - set(addresses_in_use()), set(), "lost addresses")
        expect("silent" in logs("ipamd-controller"), False, "a host counts as silent")
        addresses = pod_addresses()
        for client, server in [("old-0", "old-1"), ("old-1", "old-2"), ("old-2", "new-0"), ("new-1", "old-0")]:
            url = f"http://{addresses[server]}:8080/cgi-bin/peer"
            command = ["kubectl", "exec", client, "--", "timeout", "3", "wget", "-qO-", url]
            wait(f"{client} reaches {server}", lambda command=command: attempt(*command).stdout, PATIENCE, pause=1)
        return f"{check_record(self._ipamd)} addresses"

    def keeping_the_data(self) -> None:
        """A reinstallation over old data names the cause and the way back in, which works"""
        self._uninstall()
        refused("data of an earlier installation", *self._install_command(*WIDE_RANGE))
        self._follow("docs/guides/kubernetes.md", "Reinstall", 1)
        self._ipamd = endpoint(self.hosts[0])
        self._start({"after-reinstalling": "node-2"})
        check_record(self._ipamd)

    def conflicting(self) -> None:
        """A pod whose address another claim has is reported as an event and a metric, until it is deleted"""
        claim = next(one for one in items(self._ipamd, "claims") if one["labels"]["pod"] == "old-0")
        thief = {"name": "thief", "pool": claim["status"]["pool"], "cidr": claim["status"]["allocatedCIDR"]}
        release = {"name": claim["name"], "generation": claim["status"]["generation"]}
        batch = {"atomic": True, "operations": [{"releaseClaim": release}, {"createClaim": thief}]}
        expect(self._ipamd.ask("POST", "/v1/tenants/default/batch", batch)[0], 200, "the batch")
        wait("the Node has an event", lambda: "AddressConflict" in run("kubectl", "describe", "node", "node-1"), PATIENCE, 1)
        expect(self._conflicts(), "1", "the metric")
        expect("pod default/old-0" in ipamctl("cluster", "recover", "--status"), True, "the pod is named")
        run("kubectl", "delete", "pod", "old-0")
        wait("the conflict is withdrawn", lambda: self._conflicts() == "0", PATIENCE, pause=1)

    def _conflicts(self) -> str:
        header = f"Authorization: Bearer {self._ipamd.token}"
        metrics = run("curl", "--silent", "--insecure", "--header", header, f"{self._ipamd.url}/metrics")
        return metrics.split("\nipam_pod_address_conflicts ")[1].split()[0]

    def _start(self, nodes: dict[str, str], is_awaited: bool = True) -> None:
        pods = [pod(name, node) for name, node in nodes.items()]
        run("kubectl", "apply", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": pods}))
        if is_awaited:
            run("kubectl", "wait", "pod", *nodes, "--for=condition=Ready", TIMEOUT)

    def _uninstall(self) -> None:
        run("helm", "uninstall", "ipamd", "--namespace", NAMESPACE)
        # Only to save the minute that the last nodes wait for their turn to stop.
        kubectl("delete", "pod", "--all", "--grace-period=1")
        run("kubectl", "delete", "namespace", NAMESPACE)


class DualStack(Installation):
    def installing(self) -> None:
        """An IPv4 installation adds IPv6: new pods have both, and reach pods and a Service over both"""
        self._install(*WIDE_RANGE)
        start_pods({"ipv4-only": "node-1"})
        refused("contains fd00:99::1", *helm_upgrade("podNetwork.cidr6=fd00:99::/64"))
        self._follow("docs/guides/pod-network.md", "IPv6", 1)
        start_pods(WEB)
        expect([len(pod_ips(name)) for name in ("ipv4-only", *WEB)], [1, 2, 2, 2], "addresses of each pod")
        self._check_traffic()

    def losing_power(self) -> None:
        """After a power loss, both families work again"""
        self._power_cycle("ipv4-only", *WEB)
        wait("every pod has both", lambda: len(pod_ips("ipv4-only")) == 2, PATIENCE, pause=1)
        self._check_traffic()

    def failing_one_family(self) -> None:
        """A pod that cannot get an IPv6 address gets no IPv4 address either"""
        pools = [one["name"] for one in items(self._ipamd, "pools") if one["name"].startswith("pods-6")]
        for name in pools:
            ipamctl("--tenant=default", "pool", "drain", name)
        apply(pod("both-or-neither", "node-1"))
        wait("its ADD fails", lambda: "draining" in kubectl("describe", "pod", "both-or-neither"), PATIENCE, pause=1)
        expect([one for one in items(self._ipamd, "claims") if one["labels"]["pod"] == "both-or-neither"], [], "its claims")
        for name in pools:
            ipamctl("--tenant=default", "pool", "drain", name, "--end")
        kubectl("wait", "pod", "both-or-neither", "--for=condition=Ready", TIMEOUT)

    def deleting_a_node(self) -> None:
        """A deleted Node loses its addresses, blocks and routes of both families"""
        run(*helm_upgrade("cni.deletedNodeGraceSeconds=5"))
        run("cluster", "power-off", "node-3")
        run("kubectl", "delete", "node", "node-3")
        show = "ip route show proto 173; ip -6 route show proto 173"
        expect(on("node-1", show).count(" via "), 4, "routes before")
        wait("its routes go", lambda: on("node-1", show).count(" via ") == 2, 2 * PATIENCE, pause=1)
        check_record(self._ipamd, ["node-1", "node-2"])

    def _check_traffic(self) -> None:
        spec = {"selector": {"app": "served"}, "ports": [{"port": 8080}], "ipFamilyPolicy": "PreferDualStack"}
        apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec})
        kubectl("label", "pod", "web-2", "app=served", "--overwrite")
        check_ring(*WEB)
        for source, address in zip(pod_ips("web-3"), get("service", "web")["spec"]["clusterIPs"], strict=True):
            expect(seen_from("web-3", address), source, "the source address through a Service")
        check_record(self._ipamd)


class Ipv6Only(DualStack):
    hosts = [f"fd00:99::1{number}" for number in (1, 2, 3)]

    def installing(self) -> None:
        """On hosts without IPv4, pods reach pods and a Service"""
        self._install("podNetwork.cidr6=fd00:244::/56")
        start_pods(WEB)
        self._check_traffic()


class Renewal(Installation):
    """A fourth machine stays off until it replaces the third."""

    def installing(self) -> None:
        """Only the Deployment that renews the certificate may read the CA's key"""
        run("cluster", "power-off", "node-4")
        run("kubectl", "delete", "node", "node-4")
        self._install(*WIDE_RANGE, "tls.minutes=4")
        start_pods(WEB)
        accounts = [one["metadata"]["name"] for one in get("serviceaccounts")["items"]]
        question = ["kubectl", "auth", "can-i", "get", "secret/ipamd-ca", f"--namespace={NAMESPACE}"]
        prefix = f"--as=system:serviceaccount:{NAMESPACE}:"
        allowed = [name for name in accounts if attempt(*question, prefix + name).returncode == 0]
        expect(allowed, ["ipamd-renewal"], "accounts that read the key")

    def renewing(self) -> str:
        """With a certificate of four minutes, pods start through three renewals, and no node restarts"""
        nodes = get("pods", "--selector=app.kubernetes.io/name=ipamd")["items"]
        seen, started = {secret("ipamd-tls", "tls.crt")}, 0
        while len(seen) < 4:
            started += 1
            apply(pod("probe", f"node-{started % 3 + 1}"))
            kubectl("wait", "pod", "probe", "--for=condition=Ready", "--timeout=45s")
            kubectl("delete", "pod", "probe")
            seen.add(secret("ipamd-tls", "tls.crt"))
            expect(started < 100, True, "three renewals in time")
            time.sleep(8)
        expect([_restarts(one["metadata"]["name"]) for one in nodes], [0, 0, 0], "restarts")
        return f"{started} pods"

    def expiring(self) -> None:
        """After a shutdown that outlasts the certificate, the pod network returns by itself"""
        for node in NODES:
            run("cluster", "power-off", node)
        check = ["openssl", "x509", "-checkend", "0"]
        wait("it expires", lambda: attempt(*check, stdin=secret("ipamd-tls", "tls.crt")).returncode, PATIENCE, pause=2)
        for node in NODES:
            run("cluster", "power-on", node)
        wait("every pod runs again", lambda: all(map(_restarts, WEB)), 2 * PATIENCE, pause=1)
        check_ring(*WEB)
        check_record(self._ipamd)

    def replacing_a_host(self) -> None:
        """A lost host is replaced as documented; afterwards another one may fail"""
        run("cluster", "power-off", "node-3")
        run("cluster", "power-on", "node-4")
        wait("the new host has joined", lambda: "10.99.0.14" in run("kubectl", "get", "nodes", "--output=wide"), PATIENCE, 1)
        self._follow("docs/guides/pod-network.md", "Replace a lost host", 1)
        run("cluster", "power-off", "node-1")
        start_pods({"on-new-host": "node-4"})
        check_ring("web-2", "on-new-host")


def _with_cidr(cidr: str) -> str:
    """Overrides the value in a documented command."""
    return f'helm() {{ command helm "$@" --set podNetwork.cidr={cidr}; }}'


def _restarts(name: str) -> int:
    return int(get("pod", name)["status"]["containerStatuses"][0]["restartCount"])


def _routes() -> set[str]:
    return {f"{node} {route}" for node in NODES for route in on(node, "ip route show proto 173").splitlines()}
