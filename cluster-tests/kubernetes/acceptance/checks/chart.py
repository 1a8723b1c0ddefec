"""The chart on a cluster that has a pod network. The first line of each case's docstring is its title."""

import http.client
import json
import threading
import time

import images
from kube import CHECKOUT, NODES, attempt, get, helm_upgrade, kubectl, on, refused, run

from .cases import wait
from .continuous_backup import await_continuous_backup
from .installation import (
    PATIENCE,
    REPOSITORY,
    VERSION,
    Context,
    endpoint,
    expect,
    ipamctl,
    items,
    nightly_backup,
    secret,
)
from .pod_network_years import PREVIOUS
from .requests import Endpoint, NotPossible

ROLLOUT = ("rollout", "status", "statefulset/ipamd", f"--timeout={2 * PATIENCE}s")


class Chart:
    def __init__(self, context: Context) -> None:
        self._context = context
        self._follow = context.reader.follow
        self._has_previous = (context.before / "ipamd").exists()

    def installing(self) -> str:
        """`helm install` alone gives a secured cluster of three restricted pods"""
        images.load_ipamd(self._context.programs, f"{REPOSITORY}:{VERSION}")
        tag = PREVIOUS if self._has_previous else VERSION
        if self._has_previous:
            images.load_ipamd(self._context.before, f"{REPOSITORY}:{PREVIOUS}")
        run("kubectl", "apply", "--filename", CHECKOUT / "deploy/kubernetes/base/namespace.yaml")
        # Five pods must fit on the three machines.
        values = f"image.tag={tag},antiAffinity=false,resources.requests.cpu=100m"
        self._follow("docs/guides/kubernetes.md", "Install", 1, f'helm() {{ command helm "$@" --set {values}; }}')
        self._ipamd = endpoint(get("service", "ipamd")["spec"]["clusterIP"])
        anonymous = Endpoint(self._ipamd.url, None, self._ipamd.authority)
        wait("a request without a token is refused", lambda: anonymous.ask("GET", "/v1/tenants")[0] == 401)
        ipamctl("tenant", "create", "default")
        ipamctl("--tenant=default", "pool", "create", "hosts", "--cidr=10.0.0.0/16")
        return tag

    def upgrading(self) -> str:
        """`helm upgrade` from the previous release under claims: no request fails, though none is repeated"""
        if not self._has_previous:
            raise NotPossible(f"its binaries are not in {self._context.before}")
        certificate = secret("ipamd-tls", "tls.crt")
        given: dict[str, str] = {}
        failures: list[str] = []
        done = threading.Event()

        def claim() -> None:
            while not done.wait(0.05):
                name = f"load-{time.monotonic_ns()}"
                try:
                    body = {"name": name, "pool": "hosts"}
                    status, answer = self._ipamd.ask("POST", "/v1/tenants/default/claims", body, seconds=10)
                except (OSError, http.client.HTTPException) as error:
                    status, answer = 0, repr(error)
                if status == 201:
                    given[name] = answer["status"]["allocatedCIDR"]
                else:
                    failures.append(f"{status} {answer}")

        load = threading.Thread(target=claim)
        load.start()
        try:
            self._follow("docs/guides/kubernetes.md", "Upgrade", 1)
        finally:
            done.set()
            load.join()
        expect(failures, [], "failed requests")
        expect(self._claims(), given, "the claims")
        expect(len(set(given.values())), len(given), "distinct addresses")
        expect(secret("ipamd-tls", "tls.crt"), certificate, "the certificate")
        return f"{len(given)} claims"

    def secondary_networks(self) -> None:
        """A network written for whereabouts gets its addresses from ipamd, and the cluster's own network is not touched"""
        self._use_this_version()
        listing = "cd /etc/cni/net.d; sha256sum *; ip route | grep via"
        before = [on(node, listing) for node in NODES]
        refused("Pod Security level restricted", *helm_upgrade("secondaryNetworks.enabled=true"))
        run("kubectl", "label", "namespace", "ipam", "--overwrite", "pod-security.kubernetes.io/enforce=privileged")
        self._follow("docs/guides/secondary-networks.md", "Secondary networks", 1)
        kubectl("rollout", "status", "daemonset/ipamd-agent", f"--timeout={PATIENCE}s")
        expect([on(node, listing) for node in NODES], before, "the hosts' networks")
        network = run(CHECKOUT / ".ci/commands", "docs/guides/secondary-networks.md", "Secondary networks", "json")
        # As Multus calls it.
        call = "CNI_CONTAINERID=c1 CNI_NETNS=/run/netns/c1 CNI_IFNAME=net1 CNI_PATH=/opt/cni/bin /opt/cni/bin/macvlan"
        added = [on(node, f"ip netns add c1; CNI_COMMAND=ADD {call}", network) for node in ("node-1", "node-2")]
        addresses = [json.loads(result)["ips"][0]["address"] for result in added]
        expect(addresses, ["192.0.2.100/24", "192.0.2.101/24"], "the addresses")
        on("node-1", "nsenter --net=/run/netns/c1 busybox ping -c 1 -w 20 192.0.2.101")
        for node in ("node-1", "node-2"):
            on(node, f"CNI_COMMAND=DEL {call}; ip netns delete c1", network)
        wait("they are released", lambda: not any(name.startswith("cni.") for name in self._claims()), PATIENCE, 1)

    def aggregating(self) -> None:
        """kubectl claims through the API server once `aggregatedApi` is enabled, and after a rollback to that revision"""
        self._use_this_version()
        manifests = run(CHECKOUT / ".ci/commands", "docs/guides/kubectl.md", "Claim a block", "yaml")
        file = self._context.reader.folder / "aggregated.yaml"
        file.write_text(manifests)

        def has_claim() -> bool:
            attempt("kubectl", "apply", "--namespace=default", "--filename", file)
            return "10.32.0.0/24" in attempt("kubectl", "get", "ipclaims", "--namespace=default").stdout

        run(*helm_upgrade("aggregatedApi.enabled=true"))
        wait("the claim has its block", has_claim, PATIENCE, 2)
        run(*helm_upgrade("aggregatedApi.enabled=false"))
        run("helm", "rollback", "ipamd", "--namespace=ipam", "--wait")
        wait("the claim is back", has_claim, PATIENCE, 2)

    def restoring(self) -> None:
        """The newest nightly backup is restored into new volumes, and the next one works"""
        self._use_this_version()
        self._follow("docs/guides/backup-kubernetes.md", "Nightly backups", 1)
        ipamctl("--tenant=default", "claim", "create", "early", "--pool=hosts")
        nightly_backup("before")
        before = self._claims()
        ipamctl("--tenant=default", "claim", "create", "late", "--pool=hosts")
        # Like a claim that was created by hand.
        kubectl("label", "persistentvolumeclaim", "data-ipamd-0", "app.kubernetes.io/name-")
        self._follow("docs/guides/backup-kubernetes.md", "Restore", 2)
        expect(self._claims(), before, "the restored claims")
        wait("all hosts have reported", lambda: "has not reported" not in ipamctl("cluster", "recover", "--status"), PATIENCE, 2)
        ipamctl("cluster", "recover", "--end", "--yes")
        nightly_backup("after")

    def restoring_continuously(self) -> None:
        """A continuous backup on the chart's own claim restores what the nightly one lacks, and both go on"""
        self._use_this_version()
        run(*helm_upgrade("backup.enabled=true"))
        self._follow("docs/guides/backup-kubernetes.md", "Continuous backup", 1)
        nightly_backup("with-continuous")
        until = await_continuous_backup(self._ipamd)["backup"]["completeUntil"]
        ipamctl("--tenant=default", "claim", "create", "latest", "--pool=hosts")
        before = self._claims()
        await_continuous_backup(self._ipamd)
        for flags, expected in {"--nightly": "the newest backup is", f"--until {until}": f"up to {until[:19]}"}.items():
            declined = self._context.reader.run(f"deploy/kubernetes/restore-backup {flags} <<<no || true")
            expect(expected in declined and "not confirmed" in declined, True, declined)
        self._follow("docs/guides/backup-kubernetes.md", "Restore", 2)
        expect(self._claims(), before, "the restored claims")
        await_continuous_backup(self._ipamd)
        wait("all hosts have reported", lambda: "has not reported" not in ipamctl("cluster", "recover", "--status"), PATIENCE, 2)
        ipamctl("cluster", "recover", "--end", "--kept-serving=no")
        nightly_backup("after-continuous")

    def growing(self) -> None:
        """Two more pods become members by the documented commands"""
        self._use_this_version()
        # The reader repeats a command that comes too early.
        patient = 'kubectl() { for _ in {1..60}; do command kubectl "$@" && return; sleep 3; done; false; }'
        self._follow("docs/guides/kubernetes.md", "More nodes", 1, patient)
        kubectl(*ROLLOUT)
        members = wait("ipamd answers", lambda: self._ipamd.ask("GET", "/v1/cluster")[1].get("members"))
        expect([member["role"] for member in members], ["voter"] * 5, "the members")

    def _use_this_version(self) -> None:
        if PREVIOUS in get("statefulset", "ipamd")["spec"]["template"]["spec"]["containers"][0]["image"]:
            run(*helm_upgrade(f"image.tag={VERSION}"))
            ipamctl("cluster", "upgrade")

    def _claims(self) -> dict[str, str]:
        (claims,) = wait("ipamd lists the claims", lambda: [items(self._ipamd, "claims")])
        return {claim["name"]: claim["status"]["allocatedCIDR"] for claim in claims}
