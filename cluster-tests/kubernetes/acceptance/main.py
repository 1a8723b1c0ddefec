"""The command line of the acceptance test: which cluster, which cases, what is reported."""

import argparse
import contextlib
import os
import random
import secrets
import shutil
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path

import images
import kube
from checks.cases import Cases
from checks.chart import Chart
from checks.continuous_backup import ContinuousBackup
from checks.control_plane import ControlPlane
from checks.documents import Documents
from checks.external import External
from checks.installation import Context
from checks.kubectl import KubernetesApi, install_python_client
from checks.load_balancers import LoadBalancers
from checks.load_balancers_benchmark import LoadBalancersBenchmark
from checks.load_balancers_guide import LoadBalancersInside, LoadBalancersOutside
from checks.node_cidrs import NodeCidrs
from checks.node_cidrs_benchmark import NodeCidrsBenchmark
from checks.node_cidrs_guide import ExternalIpamd, IpamdInCluster
from checks.pod_network import PodNetwork
from checks.pod_network_reinstall import GrownNetwork, SecondaryNetworks
from checks.pod_network_roll_call import RollCall
from checks.pod_network_years import DualStack, Growth, Ipv6Only, Reinstallation, Renewal
from checks.racks import Racks
from checks.rendered import RenderedPodNetwork, RenderedStatefulSet
from checks.requests import Failed, NotPossible
from compose import Compose
from elsewhere import Elsewhere
from reader import Reader

HERE = Path(__file__).resolve().parent
WORKSPACE = HERE.parents[2]
# Without these binaries, the cases that upgrade are skipped.
BEFORE = kube.attempt(WORKSPACE / ".ci/released", "--no-build").stdout.strip() or WORKSPACE / "target" / "released"

DUAL_STACK_API = ["--control-plane-only", "--no-pod-network", "--ipv6", "dual"]
# Each suite has a cluster of its own: the flags of up.sh, the class, the cases that always run, and the others.
SUITES = {
    "control-plane": (
        ["--control-plane-only"],
        ControlPlane,
        [],
        ["refusing_values", "matching_kustomize", "keeping_backups", "configuring_single_sign_on", "creating_secrets",
         "releasing_nodes", "electing", "refusing_another_cni", "copying_labels", "approving_values"],
    ),
    "kubectl": (
        ["--control-plane-only"],
        KubernetesApi,
        ["installing"],
        ["using_verbs", "replacing_milo", "following_the_documents", "claiming_by_class", "refusing_strangers",
         "collecting_garbage", "informing", "managing_slices"],
    ),
    "kubectl-blocks": (
        ["--control-plane-only"],
        KubernetesApi,
        ["installing"],
        ["creating_saved_objects", "using_other_tools", "deleting_a_namespace", "changing_the_plan", "restoring"],
    ),
    "kubectl-scale": (["--control-plane-only"], KubernetesApi, ["installing"], ["listing"]),
    "pod-network": (
        ["--no-pod-network"],
        PodNetwork,
        ["installing"],
        ["refusing_changes", "losing_power", "churning", "routing", "deleting_a_node", "renewing", "restoring"],
    ),
    "growth": (["--no-pod-network"], Growth, ["installing", "upgrading"], ["growing", "resizing", "starving"]),
    "reinstallation": ([], Reinstallation, ["installing"], ["losing_everything", "keeping_the_data", "conflicting"]),
    "continuous-backup": (["--no-pod-network"], ContinuousBackup, ["installing"], ["restoring"]),
    "roll-call": (["--control-plane-only"], RollCall, ["installing", "reinstalling"], ["reimaging", "ending"]),
    "secondary-networks": (["--nodes", "4"], SecondaryNetworks, ["installing"], ["reinstalling"]),
    "grown-network": (["--no-pod-network", "--ipv6", "dual"], GrownNetwork, ["installing"], ["reinstalling", "reimaging"]),
    "dual-stack": (
        ["--no-pod-network", "--ipv6", "dual"],
        DualStack,
        ["installing"],
        ["losing_power", "failing_one_family", "deleting_a_node"],
    ),
    "ipv6-only": (["--no-pod-network", "--ipv6", "only"], Ipv6Only, ["installing"], []),
    "renewal": (
        ["--no-pod-network", "--nodes", "4"],
        Renewal,
        ["installing"],
        ["renewing", "expiring", "replacing_a_host"],
    ),
    "chart": (
        [],
        Chart,
        ["installing"],
        ["upgrading", "secondary_networks", "restoring", "restoring_continuously", "growing", "aggregating"],
    ),
    "rendered": (["--no-pod-network"], RenderedPodNetwork, ["installing"], ["refusing_changes", "growing"]),
    "replicas": ([], RenderedStatefulSet, ["installing"], ["refusing_changes", "shrinking", "keeping_addresses"]),
    "manifests": (
        [],
        Cases,
        ["forming", "claiming"],
        ["rolling", "deleting_all", "killing_the_leader", "losing_a_volume", "stalling", "freezing", "upgrading"],
    ),
    "documents": ([], Documents, ["open"], ["restoring", "reapplying", "machines", "securing"]),
    "external": (["--no-pod-network"], External, ["installing"], ["reinstalling"]),
    "node-cidrs": (
        ["--control-plane-only"],
        NodeCidrs,
        [],
        ["recording", "conflicting", "sharing_a_name", "exhausting", "changing_the_plan", "releasing", "restoring",
         "starving", "following_racks", "overflowing", "throttled", "churning"],
    ),
    "node-cidrs-guide": (
        ["--node-cidrs", "--nodes", "4"],
        ExternalIpamd,
        ["switching"],
        ["losing_ipamd", "restoring", "growing", "losing_a_host"],
    ),
    "node-cidrs-inside": (["--node-cidrs", "--nodes", "4"], IpamdInCluster, ["switching"], ["losing_a_host", "uninstalling"]),
    "node-cidrs-benchmark": (
        ["--control-plane-only"],
        NodeCidrsBenchmark,
        ["baseline", "assigning"],
        ["idling"],
    ),
    "racks": (["--node-cidrs", "--nodes", "4"], Racks, ["installing", "labeling_late", "moving"], ["restoring"]),
    "load-balancers": (
        DUAL_STACK_API,
        LoadBalancers,
        [],
        ["assigning", "sharing", "refusing", "switching", "restricting", "overflowing", "foreseeing", "switching_back",
         "sharing_a_name", "competing", "changing_the_plan", "restoring", "starting_over", "rebuilding", "churning_briefly"],
    ),
    "load-balancers-history": (DUAL_STACK_API, LoadBalancers, ["churning"], []),
    "load-balancers-guide": (
        [],
        LoadBalancersOutside,
        ["switching"],
        ["restoring", "missing_a_cluster", "limiting", "switching_back"],
    ),
    "load-balancers-inside": ([], LoadBalancersInside, ["switching"], []),
    "load-balancers-benchmark": (DUAL_STACK_API, LoadBalancersBenchmark, ["assigning"], ["idling"]),
}
QUICK = ["control-plane", "kubectl", "roll-call", "node-cidrs", "load-balancers", "pod-network/installing"]
COMPOSE = ["forming", "claiming", "rolling", "upgrading"]


def main():
    options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # ends the `with` blocks in good order
    say(f"seed {options.seed}")
    with tempfile.TemporaryDirectory(prefix="ipamd-acceptance.") as folder:
        work = Path(folder)
        if options.compose:
            # Its project is named after the folder.
            (work := work / f"ipamd-acceptance.{os.getpid()}").mkdir()
            good = run_on(Compose(work, options.programs, Path(options.before or BEFORE)), COMPOSE, options)
        elif options.kubeconfig:
            os.environ["KUBECONFIG"] = str(options.kubeconfig)
            cluster = Elsewhere(work, WORKSPACE / "deploy/kubernetes/try", options.image, options.before, is_local=False)
            good = run_on(cluster, options.cases["manifests"], options)
        else:
            good = run_locally(work, options)
    say("all good" if good else "failed")
    return 0 if good else 1


def run_locally(work, options):
    tools = options.tools or work / "tools"
    if os.geteuid() != 0:
        sys.exit("error: the local cluster needs root; --kubeconfig uses another cluster")
    if not (tools / "bin" / "helm").exists() and not shutil.which("micromamba"):
        sys.exit("error: Kubernetes and Helm are installed from conda-forge by micromamba, which is missing")
    good, has_run = True, False
    for suite, names in options.cases.items():
        flags, kind, _, _ = SUITES[suite]
        if "--control-plane-only" not in flags and not Path("/sys/fs/cgroup/memory").is_dir():
            skip(f"[kernel] Kubernetes suite {suite}: kubelets need cgroup v1")
            continue
        has_run = True
        say(f"--- {suite}")
        (folder := work / suite).mkdir()
        context = Context(folder, options.programs, Path(options.before or BEFORE), Reader(folder, options.programs),
                          contextlib.ExitStack(), options.seed)
        if "informing" in names:
            install_python_client(folder)
        with kube.local_cluster(folder / "cluster", tools, flags), context.cleanup:
            if kind is Cases:
                passed = run_on(local_pods(context), names, options)
            else:
                cases = kind(context)
                passed = all(run(cases, name) for name in names)  # each builds on the one before
            if not passed:
                good = False
                say(kube.diagnosis())
                if options.pause:
                    say(f"the cluster stays until you interrupt this: export PATH={folder}/cluster/bin:$PATH")
                    signal.pause()
    # .ci/run and .ci/long judge the skips themselves.
    if not has_run and "IPAM_CI_SKIPS" not in os.environ:
        sys.exit("error: none of the selected suites can run on this host")
    return good


def local_pods(context):
    images.load_ipamd(context.programs, "ipamd:latest")
    has_before = (context.before / "ipamd").exists()
    if has_before:
        images.load_ipamd(context.before, "ipamd:before")
    before = "ipamd:before" if has_before else None
    return Elsewhere(context.work, WORKSPACE / "deploy/kubernetes/try", "ipamd:latest", before, is_local=True)


def run_on(cluster, names, options):
    with cluster:
        say(str(cluster))
        cases = Cases(cluster, random.Random(options.seed), say)
        good = all(run(cases, name) for name in names)
        if not good:
            show_logs(cluster)
    return good


def run(cases, name):
    case = getattr(cases, name)
    title = case.__doc__.splitlines()[0]
    begun = time.monotonic()
    try:
        found = case()
    except NotPossible as reason:
        skip(f"{title}: {reason}")
        return True
    except Failed as failure:
        found, good = failure, False
    except Exception:
        found, good = traceback.format_exc(), False
    else:
        good = True
    seconds = time.monotonic() - begun
    say(f"{'ok  ' if good else 'FAIL'} {seconds:6.1f} s  {title}" + (f": {found}" if found else ""))
    return good


def show_logs(cluster):
    for ordinal in range(cluster.replicas):
        try:
            # Without what it says of each claim of the load.
            lines = [line for line in cluster.log(ordinal).splitlines() if "allocated" not in line]
        except Exception as error:
            lines = [repr(error)]
        say("\n".join([f"--- pod {ordinal}, the end of its log", *lines[-15:]]))


def parse():
    listed = [f"  {suite}: {' '.join(first + others)}" for suite, (_, _, first, others) in SUITES.items()]
    parser = argparse.ArgumentParser(
        prog="run",
        description="Tests the Helm chart and the manifests on a Kubernetes that it starts on this machine. Needs root.",
        epilog="\n".join(["suites and their cases:", *listed]),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("selected", nargs="*", metavar="SUITE[/CASE]", help="only these [default: all]")
    parser.add_argument("--quick", action="store_true", help=f"only {', '.join(QUICK)}")
    parser.add_argument("--seed", type=int, default=secrets.randbits(32), help="repeats the random choices of a run")
    parser.add_argument(
        "--programs",
        type=path,
        default=WORKSPACE / "target" / "release",
        help="folder with ipamd, ipamctl, ipam-cni and ipam-kube [default: target/release of the workspace]",
    )
    parser.add_argument("--before", help="folder with the binaries of 0.7.0; with --kubeconfig the name of its image")
    parser.add_argument("--tools", type=path, help="install Kubernetes and Helm there, and keep them for the next run")
    parser.add_argument("--pause", action="store_true", help="keep the cluster running after a failure")
    parser.add_argument("--compose", action="store_true", help="containers of deploy/compose.yaml by Docker, no pods")
    parser.add_argument("--kubeconfig", type=path, help="use this cluster, only for `manifests`, in a new namespace")
    parser.add_argument("--image", help="with --kubeconfig: the image to test, as NAME:TAG")
    options = parser.parse_args()
    if options.image and not options.kubeconfig:
        parser.error("--image needs --kubeconfig")
    if sum(map(bool, [options.selected or options.kubeconfig, options.quick, options.compose])) > 1:
        parser.error("--quick, --compose and a choice of suites or of a cluster exclude each other")

    default = ["manifests"] if options.kubeconfig else QUICK if options.quick else SUITES
    options.cases = {}
    for selected in options.selected or default:
        suite, _, case = selected.partition("/")
        _, _, first, others = SUITES.get(suite, (None, None, [], []))
        if suite not in SUITES or case not in ["", *first, *others]:
            parser.error(f"there is no {selected}; --help lists the suites and cases")
        if options.kubeconfig and suite != "manifests":
            parser.error(f"{suite} changes the whole cluster, so it runs only on the local one")
        names = options.cases.setdefault(suite, list(first))
        names += [name for name in others if case in ("", name) and name not in names]
    return options


def path(text):
    return Path(text).resolve()


def skip(text: str) -> None:
    """Also records it for the list at the end of .ci/run and .ci/long."""
    say(f"skip           {text}")
    with open(os.environ.get("IPAM_CI_SKIPS", os.devnull), "a") as skips:
        print(text, file=skips)


def say(text):
    print(text, flush=True)


if __name__ == "__main__":
    sys.exit(main())
