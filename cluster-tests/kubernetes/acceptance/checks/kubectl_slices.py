"""KubeSlice's kinds with a real kubectl. `.ci/pages` runs the commands of their guide."""

import json
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kube import Object, attempt, refused, run

from .cases import wait
from .installation import expect
from .kubectl_client import Kubectl, compact

CLIENTS = 16


def every_verb_works(kubectl: Kubectl) -> None:
    def expect_clusters(*clusters: str) -> None:
        expect(kubectl.get("sliceconfig red")["spec"]["clusters"], list(clusters), "the clusters")
        expect(sorted(_subnets(kubectl)), sorted(clusters), "the clusters with a subnet")

    kubectl("create --dry-run=server -f -", _slice("x"))
    kubectl("apply -f -", _slice("b", "a"))
    stale = kubectl.get("sliceconfig red")
    expect(kubectl("apply -f -", _slice("b", "a")).split()[-1], "unchanged", "a second apply")
    kubectl("apply -f -", _slice("c", "b"))
    expect_clusters("c", "b")
    kubectl.refused("(Conflict)", "replace -f -", stale)
    kubectl("apply --server-side -f -", _slice("b", "c", "d"))
    run("env", "KUBE_EDITOR=sed -i /-.d$/s/d/e/", *kubectl.command("edit sliceconfig red"))
    expect_clusters("b", "c", "e")
    kubectl(f"patch sliceconfig red --type=merge -p {compact({'spec': {'clusters': None}})}")
    kubectl(_append("a"))
    expect(_subnets(kubectl), {"a": "10.1.1.0/24"}, "a cluster that has returned")
    kubectl.refused("(MethodNotAllowed)", "delete workersliceconfig red-a")
    kubectl("delete sliceconfig --all")
    expect(kubectl("get sliceconfigs,sliceipams,workersliceconfigs,ippools -o name"), "", "the objects that are left")


def a_chart_is_rendered_and_applied(direct: Kubectl, aggregated: Kubectl, chart: Path) -> None:
    """Helm installs no SliceConfig in either way of connecting. An applied one has its subnets at once, and no conditions."""
    (chart / "templates").mkdir(parents=True)
    (chart / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "slices", "version": "1.0.0"}))
    (chart / "templates/red.yaml").write_text(json.dumps(_slice("a")))
    for way, reason in (direct, "ipamd has nothing at this path"), (aggregated, 'no matches for kind "SliceConfig"'):
        refused(reason, "helm", "install", "slices", chart, f"--kubeconfig={way.kubeconfig}", f"--namespace={direct.tenant}")
    expect(direct("get sliceconfigs -o name"), "", "the slices after Helm has failed")
    run(*direct.command("apply -f -"), stdin=run("helm", "template", "slices", chart))
    expect(_subnets(direct), {"a": "10.1.0.0/24"}, "the subnets of a rendered chart")
    for name in "sliceconfig/red", "sliceipam/red", "workersliceconfig/red-a":
        expect(direct.get(name)["status"].get("conditions"), None, f"the conditions of {name}")
    direct("wait --for=create workersliceconfig/red-a --timeout=30s")
    direct("delete sliceconfig red")


def concurrent_patches_lose_no_cluster(nodes: list[Kubectl], kill_first_node: Callable[[], None]) -> str:
    acknowledged: list[str] = []
    conflicts: list[str] = []
    is_done = threading.Event()

    def patch(client: int) -> None:
        for turn in range(200):
            if is_done.is_set():
                return
            cluster = f"c{client}-{turn}"
            result = attempt(*nodes[(client + turn) % len(nodes)].command(_append(cluster)))
            if result.returncode == 0:
                acknowledged.append(cluster)
            elif "(Conflict)" in result.stderr:
                conflicts.append(cluster)

    nodes[0]("create -f -", _slice(subnetSize=28))
    with ThreadPoolExecutor(CLIENTS) as threads:
        clients = threads.map(patch, range(CLIENTS))
        try:
            wait("patches before the leader's death", lambda: len(acknowledged) >= 2 * CLIENTS)
            kill_first_node()
            count = len(acknowledged)
            wait("patches after it", lambda: len(acknowledged) >= count + 3 * CLIENTS)
        finally:
            is_done.set()
        list(clients)
    subnets = _subnets(nodes[1])
    expect(conflicts, [], "patches that were refused as conflicts")
    expect(set(acknowledged) - set(subnets), set(), "acknowledged clusters without a subnet")
    expect(len(set(subnets.values())), len(subnets), "different subnets")
    expect(sorted(nodes[2].get("sliceconfig red")["spec"]["clusters"]), sorted(subnets), "the clusters")
    return f"{len(acknowledged)} acknowledged patches, {len(subnets)} subnets"


def _slice(*clusters: str, **spec: object) -> Object:
    spec = {"sliceIpamType": "Dynamic", "sliceSubnet": "10.1.0.0/16", "clusters": clusters, **spec}
    return {"apiVersion": "controller.kubeslice.io/v1alpha1", "kind": "SliceConfig", "metadata": {"name": "red"}, "spec": spec}


def _append(cluster: str) -> str:
    return f"patch sliceconfig red --type=json -p {compact([{'op': 'add', 'path': '/spec/clusters/-', 'value': cluster}])}"


def _subnets(kubectl: Kubectl) -> dict[str, str]:
    workers = kubectl.get("workersliceconfigs -l original-slice-name=red")["items"]
    return {one["metadata"]["labels"]["worker-cluster"]: one["spec"]["clusterSubnetCIDR"] for one in workers}
