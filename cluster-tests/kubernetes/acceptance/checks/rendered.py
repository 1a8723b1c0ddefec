"""The chart without Helm's access to the cluster. The first line of each case's docstring is its title."""

import json
import re
from pathlib import Path

import images
from kube import CHART, CHECKOUT, NAMESPACE, NODES, Word, get, helm_upgrade, kubectl, on, refused, run

from .cases import wait
from .control_plane import POD_NETWORK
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
    start_pods,
)
from .pod_network_years import PREVIOUS, PREVIOUS_COMMIT, TIMEOUT, WEB
from .pod_record import check_record, check_ring
from .requests import Failed

APPLY = ("kubectl", "--namespace", NAMESPACE, "apply", "--filename=-")
LEVEL = "pod-security.kubernetes.io/enforce"
KINDS = (
    "daemonsets,statefulsets,deployments,cronjobs,configmaps,services,"
    "serviceaccounts,roles,rolebindings,clusterroles,clusterrolebindings"
)
HARMFUL = {
    "cni.tenant=other": "this cluster uses the tenant default",
    "podNetwork.dataDir=/var/lib/other": "dataDir cannot be changed",
    "podNetwork.hosts={10.99.0.12,10.99.0.11,10.99.0.13}": "cannot be reordered",
    "podNetwork.hosts={10.99.0.11}": "node 2 is still a member",
    "podNetwork.hosts={10.99.0.11,10.99.0.22,10.99.0.23}": "replaces a majority",
    "podNetwork.cidr=10.245.0.0/16": "cannot move",
    "podNetwork.cidr=10.96.0.0/16": "a Node or a Service",
    "serviceAccountIssuer=https://other.example": "set serviceAccountIssuer",
}


class Rendered:
    """What the suites below share."""

    def __init__(self, context: Context) -> None:
        self._context, self._follow = context, context.reader.follow
        images.load_ipamd(context.programs, f"{REPOSITORY}:{VERSION}")
        run("kubectl", "create", "namespace", NAMESPACE)

    def _apply_as_documented(self, values: str) -> None:
        (self._context.reader.folder / "values.yaml").write_text(f"image: {{repository: {REPOSITORY}}}")
        helm = f"helm() {{ command helm \"$@\" --set '{values}'; }}"
        self._follow("docs/guides/gitops.md", "Argo CD and kubectl apply", 1, helm)


class RenderedPodNetwork(Rendered):
    def installing(self) -> str:
        """`kubectl apply` installs the previous release, and upgrades it"""
        if not (self._context.before / "ipam-kube").exists():
            self._install(CHART)
            return "without an upgrade: the previous binaries are missing"
        self._install_release(PREVIOUS, PREVIOUS_COMMIT, self._context.before)
        self._apply_as_documented(POD_NETWORK)
        _await_rollouts()
        self._check_network("upgraded")
        return PREVIOUS

    def refusing_changes(self) -> None:
        """Harmful values change nothing, with Argo CD's phases and with `kubectl apply`, and pods keep starting"""
        for value, reason in HARMFUL.items():
            _check_refusal(f"{POD_NETWORK},{value}", reason)
        _check_refusal("secondaryNetworks.enabled=true", "podNetwork.enabled cannot be changed")
        run("kubectl", "label", "namespace", NAMESPACE, f"{LEVEL}=baseline")
        before = _installed("daemonsets")
        refused("Pod Security level forbids", *APPLY, stdin=_render(f"{POD_NETWORK},image.pullPolicy=Never"))
        expect(_installed("daemonsets"), before, "the DaemonSets")
        run("kubectl", "label", "namespace", NAMESPACE, f"{LEVEL}-")
        self._check_network("refused")

    def growing(self) -> None:
        """One sync of Argo CD grows the range"""
        expect(_sync(_render(f"{POD_NETWORK},podNetwork.cidr=10.244.0.0/15")), True, "the sync")
        pool = next(one for one in items(self._ipamd, "pools") if one["name"] == "pods")
        expect(pool["status"]["allocatedCIDRs"], ["10.244.0.0/15"], "the range")
        self._check_network("grown")

    def _install_release(self, version: str, commit: str, binaries: Path) -> None:
        work = self._context.work
        images.load_ipamd(binaries, f"{REPOSITORY}:{version}")
        run("git", "-C", CHECKOUT, "archive", f"--output={work}/previous.tar", commit, "deploy")
        run("tar", "-C", work, "-xf", work / "previous.tar")
        self._install(work / "deploy/helm/ipamd")

    def _install(self, chart: Path) -> None:
        run(*APPLY, stdin=_render(POD_NETWORK, chart))
        expect(_job_succeeds("ipamd-setup"), True, "the setup")
        self._ipamd = endpoint(NODES["node-1"])
        start_pods(WEB)

    def _check_network(self, name: str) -> None:
        check_ring(*WEB, *start_pods({f"{name}-{node}": node for node in NODES}))
        check_record(self._ipamd)


class RenderedStatefulSet(Rendered):
    values = "resources.requests.cpu=100m,backup.enabled=true"

    def installing(self) -> None:
        """Helm installs three members"""
        run(*helm_upgrade(f"image.repository={REPOSITORY}", self.values), "--install")

    def refusing_changes(self) -> None:
        """Fewer replicas than members, a pod network, and agents that Pod Security forbids change nothing"""
        before = _installed()
        refused("node 2 is still a member", *helm_upgrade("replicas=1"))
        expect(_installed(), before, "the objects")
        _check_refusal(f"{self.values},replicas=1", "node 2 is still a member")
        _check_refusal(f"{POD_NETWORK},backup.enabled=true", "podNetwork.enabled cannot be changed")
        run("kubectl", "label", "namespace", NAMESPACE, f"{LEVEL}=restricted")
        _check_refusal(f"{self.values},secondaryNetworks.enabled=true", "Pod Security level restricted")
        run("kubectl", "label", "namespace", NAMESPACE, f"{LEVEL}-")
        ipamctl("tenant", "create", "with-quorum")

    def shrinking(self) -> None:
        """`replicas=1` is accepted once the other members are removed"""
        for arguments in (("transfer", "1"), ("remove", "3", "--yes"), ("remove", "2", "--yes")):
            kubectl("exec", "ipamd-0", "--", "ipamctl", "cluster", *arguments)
        run(*helm_upgrade("replicas=1"))
        ipamctl("tenant", "create", "alone")

    def keeping_addresses(self) -> None:
        """With `secondaryNetworks.sticky`, a pod gets its address again on another host; a rollback passes the policy"""
        run(*helm_upgrade("secondaryNetworks.enabled=true", "secondaryNetworks.sticky=true"))
        _await_rollouts()
        first = _attach("ADD", "node-1", "db-0")
        _attach("DEL", "node-1", "db-0")
        expect(_attach("ADD", "node-3", "db-1") == first, False, "another pod has the address")
        expect(_attach("ADD", "node-2", "db-0"), first, "the address")
        run("helm", "rollback", "ipamd", "--namespace", NAMESPACE)


def _attach(command: str, node: str, pod: str) -> list[str]:
    """Calls macvlan as Multus does, and tries again as the kubelet does."""
    ipam = {"type": "ipam-cni", "range": "192.0.2.0/24", "sticky": "pod"}
    network = json.dumps({"cniVersion": "1.0.0", "name": "storage", "type": "macvlan", "master": "eth0", "ipam": ipam})
    script = f"""[ -e /run/netns/{pod} ] || ip netns add {pod}
        CNI_ARGS='IgnoreUnknown=1;K8S_POD_NAMESPACE=shop;K8S_POD_NAME={pod}' CNI_CONTAINERID={pod}-{node} \
        CNI_COMMAND={command} CNI_NETNS=/run/netns/{pod} CNI_IFNAME=net1 CNI_PATH=/opt/cni/bin /opt/cni/bin/macvlan || true"""

    def call() -> list[list[str]]:
        result = json.loads(on(node, script, network) or "{}")
        if result.get("code") not in (None, 11):
            raise Failed(f"{command}: {result}")
        return [] if "code" in result else [[one["address"] for one in result.get("ips", [])]]

    return wait(f"{command} succeeds", call, PATIENCE, pause=2)[0]


def _render(values: str, chart: Word = CHART) -> str:
    return run("helm", "template", "ipamd", chart, "--namespace", NAMESPACE, f"--set=image.repository={REPOSITORY},{values}")


def _check_refusal(values: str, reason: str) -> None:
    before, text = _installed(), _render(values)
    expect(_sync(text), False, f"the sync of {values}")
    if reason not in (log := logs("ipamd-secrets")):
        raise Failed(f"{values} should fail with {reason!r}: {log}")
    refused("has not approved", *APPLY, stdin=text)
    expect(_installed(), before, f"the objects after {values}")


def _sync(text: str) -> bool:
    """As Argo CD: the first hook, the rollout and the last hook each start only if the step before has succeeded."""
    phases: dict[str, list[str]] = {"pre": [], "": [], "post": []}
    for part in text.split("\n---\n"):
        hook = re.search(r'helm\.sh/hook"?: ?"?(pre|post)-', part)
        phases[hook[1] if hook else ""].append(part)
    _delete_jobs()
    for phase, job in {"pre": "ipamd-secrets", "": None, "post": "ipamd-setup"}.items():
        run(*APPLY, stdin="\n---\n".join(phases[phase]))
        if not job:
            _await_rollouts()
        elif not _job_succeeds(job):
            return False
    return True


def _job_succeeds(name: str) -> bool:
    def ends() -> set[str]:
        return {one["type"] for one in get("job", name)["status"].get("conditions", [])} & {"Complete", "Failed"}

    return "Complete" in wait(f"Job {name} ends", ends, PATIENCE, pause=1)


def _delete_jobs() -> None:
    kubectl("delete", "jobs", "--all", "--cascade=foreground")


def _await_rollouts() -> None:
    kubectl("rollout", "status", "daemonsets,statefulsets,deployments", TIMEOUT)


def _installed(kinds: str = KINDS) -> dict[str, object]:
    """The version of each object, except those of the hook that checks the values."""
    found = get(kinds, "--selector=app.kubernetes.io/name,app.kubernetes.io/name!=ipamd-secrets")["items"]
    return {
        f"{one['kind']}/{one['metadata']['name']}": one["metadata"].get("generation") or one["metadata"]["resourceVersion"]
        for one in found
    }
