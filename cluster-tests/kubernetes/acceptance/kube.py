"""A Kubernetes cluster as the tests use it: kubectl, Helm, and the machines of ../local-cluster."""

import contextlib
import ctypes
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from checks.requests import Failed

CHECKOUT = Path(__file__).resolve().parents[3]
SCRIPTS = CHECKOUT / "cluster-tests/kubernetes/local-cluster"
CHART = CHECKOUT / "deploy/helm/ipamd"
NODES = {f"node-{number}": f"10.99.0.1{number}" for number in (1, 2, 3)}
CONTROL_PLANE = "10.99.0.1"
NAMESPACE = "ipam"

Object = dict[str, Any]
Word = str | Path


def attempt(*command: Word, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)


def run(*command: Word, stdin: str = "") -> str:
    """Returns the standard output of a command that must succeed."""
    done = attempt(*command, stdin=stdin)
    if done.returncode != 0:
        raise Failed(f"{' '.join(map(str, command))}: {done.stdout}{done.stderr}")
    return done.stdout


def refused(reason: str, *command: Word, stdin: str = "") -> None:
    """Runs a command that must fail with this reason."""
    done = attempt(*command, stdin=stdin)
    if done.returncode == 0 or reason not in done.stdout + done.stderr:
        raise Failed(f"{' '.join(map(str, command))} should fail with {reason!r}: {done.stdout}{done.stderr}")


def kubectl(*arguments: Word, stdin: str = "") -> str:
    """In the namespace of ipamd, unless the arguments name another."""
    return run("kubectl", "--namespace", NAMESPACE, *arguments, stdin=stdin)


def get(*arguments: str) -> Object:
    found: Object = json.loads(kubectl("get", *arguments, "--output=json"))
    return found


def apply(*objects: Object) -> None:
    kubectl("apply", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def helm_upgrade(*values: str) -> list[Word]:
    """The command that changes these values of the release."""
    command: list[Word] = ["helm", "upgrade", "ipamd", CHART, "--namespace", NAMESPACE, "--reset-then-reuse-values"]
    return [*command, "--wait", "--timeout=10m", *(f"--set={value}" for value in values)]


def on(node: str, script: str, stdin: str = "") -> str:
    """Runs a shell script on a machine."""
    return run("cluster", "on", node, "sh", "-ec", script, stdin=stdin)


def diagnosis() -> str:
    """What helps to understand a failure."""
    commands = [
        "kubectl get nodes,pods --all-namespaces --output wide",
        "kubectl events --all-namespaces --types Warning | tail -n 20",
        f"kubectl --namespace {NAMESPACE} logs --selector app.kubernetes.io/name --all-containers --prefix --tail 8",
    ]
    return "\n".join(attempt("sh", "-c", f"{command} 2>&1 | cut -c -400").stdout for command in commands)


@contextlib.contextmanager
def local_cluster(folder: Path, tools: Path, flags: list[str]) -> Iterator[None]:
    """Starts a cluster, and moves this thread into the network of its control plane, which has no route to the outside."""
    environment = dict(os.environ)
    try:
        run(SCRIPTS / "up.sh", folder, "--tools", tools, *flags)
        process = (folder / "state/process").read_text().split()[0]
        os.environ.update(
            KUBECONFIG=str(folder / "state/keys/admin.conf"),
            KUBECACHEDIR=str(folder / "state/cache"),
            PATH=f"{tools}/bin:{folder}/bin:{os.environ['PATH']}",
            no_proxy="*",
            NO_PROXY="*",
        )
        with open("/proc/thread-self/ns/net") as outside, open(f"/proc/{process}/ns/net") as inside:
            _enter(inside.fileno())
            try:
                yield
            finally:
                _enter(outside.fileno())
    finally:
        os.environ.clear()
        os.environ.update(environment)
        run(SCRIPTS / "down.sh", folder)


def _enter(namespace: int) -> None:
    # os.setns needs Python 3.12.
    if ctypes.CDLL(None, use_errno=True).setns(namespace, 0) != 0:
        raise OSError(ctypes.get_errno(), "setns")
