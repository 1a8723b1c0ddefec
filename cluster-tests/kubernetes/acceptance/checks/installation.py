"""What the cases for the Helm chart and the CNI plugin share: a client of ipamd, and test pods."""

import base64
import json
import re
import ssl
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from kube import CHART, NAMESPACE, Object, apply, attempt, get, kubectl, run
from reader import Reader

from .cases import wait
from .requests import Endpoint, Failed

# The image that the documents name.
REPOSITORY = "registry.example/ipamd"
VERSION = re.findall(r"appVersion: (.*)", (CHART / "Chart.yaml").read_text())[0]
# Long enough for a busy machine.
PATIENCE = 300
# Answers with the address of its client.
SERVER = """
mkdir -p /tmp/cgi-bin
printf '#!/bin/sh\\necho\\necho $REMOTE_ADDR\\n' >/tmp/cgi-bin/peer
chmod +x /tmp/cgi-bin/peer
exec httpd -f -p 8080 -h /tmp
"""


@dataclass(frozen=True)
class Context:
    work: Path
    programs: Path
    # The binaries of the previous release.
    before: Path
    reader: Reader
    # Ends the processes of a suite.
    cleanup: ExitStack
    seed: int


def expect(actual: object, expected: object, what: str) -> None:
    if actual != expected:
        raise Failed(f"{what}: {actual!r}, expected {expected!r}")


def secret(name: str, key: str) -> str:
    return base64.b64decode(get("secret", name)["data"][key]).decode()


def url_host(host: str) -> str:
    return f"[{host}]" if ":" in host else host


def endpoint(address: str) -> Endpoint:
    """ipamd at an address, as its administrator."""
    tls = ssl.create_default_context(cadata=secret("ipamd-tls", "ca.crt"))
    tls.check_hostname = False
    return Endpoint(f"https://{url_host(address)}:7400", secret("ipamd-first-token", "token"), tls)


def ipamctl(*arguments: str) -> str:
    return kubectl("exec", "service/ipamd", "--", "ipamctl", *arguments)


def items(ipamd: Endpoint, resource: str) -> list[Object]:
    """Raises OSError, on which `wait` tries again, if ipamd cannot answer."""
    found: list[Object] = []
    token = ""
    while True:
        path = f"/v1/tenants/default/{resource}?consistency=linearizable&limit=1000{token}"
        status, page = ipamd.ask("GET", path, seconds=10)
        if status != 200:
            raise OSError(f"{status} {page}")
        found += page["items"]
        if not page.get("nextPageToken"):
            return found
        token = f"&pageToken={page['nextPageToken']}"


def logs(name: str, *flags: str) -> str:
    selector = f"--selector=app.kubernetes.io/name={name}"
    return attempt("kubectl", "--namespace", NAMESPACE, "logs", selector, "--tail=-1", *flags).stdout


def nightly_backup(name: str) -> None:
    """Runs the CronJob now."""
    kubectl("create", "job", name, "--from=cronjob/ipamd-backup")
    kubectl("wait", f"job/{name}", "--for=condition=Complete", f"--timeout={PATIENCE}s")


def pod(name: str, node: str, app: str = "web") -> Object:
    container = {"name": "web", "image": "localhost/busybox:latest", "imagePullPolicy": "Never"}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": app}},
        "spec": {
            "nodeName": node,
            "automountServiceAccountToken": False,
            "terminationGracePeriodSeconds": 1,
            "containers": [container | {"command": ["sh", "-c", SERVER]}],
        },
    }


def start_pods(nodes: dict[str, str]) -> dict[str, str]:
    """Starts a pod of each name on its node. Returns their addresses."""
    apply(*(pod(name, node) for name, node in nodes.items()))
    kubectl("wait", "pod", *nodes, "--for=condition=Ready", f"--timeout={PATIENCE}s")
    return {name: address for name, address in pod_addresses().items() if name in nodes}


def pod_addresses() -> dict[str, str]:
    """The address of each pod on the pod network, by Kubernetes' account; empty if it has none yet."""
    pods = json.loads(run("kubectl", "get", "pods", "--all-namespaces", "--output=json"))["items"]
    return {
        one["metadata"]["name"]: one["status"].get("podIP", "")
        for one in pods
        if not one["spec"].get("hostNetwork") and one["status"]["phase"] not in ("Succeeded", "Failed")
    }


def seen_from(client: str, host: str) -> str:
    """Waits until a pod reaches a server. Returns the source address that the server saw."""
    command = ["timeout", "3", "wget", "-qO-", f"http://{url_host(host)}:8080/cgi-bin/peer"]

    def ask() -> str:
        return attempt("kubectl", "--namespace", NAMESPACE, "exec", client, "--", *command).stdout.strip()

    source = str(wait(f"pod {client} reaches {host}", ask, PATIENCE, pause=0.5))
    return source.strip("[]").removeprefix("::ffff:")


def check_addresses(ipamd: Endpoint) -> int:
    """Waits until ipamd holds exactly the addresses of the pods, each for its pod. Returns their number."""
    difference: set[tuple[str, str]] = set()

    def agree() -> bool:
        nonlocal difference
        held = {(one["labels"]["pod"], one["status"]["address"].split("/")[0]) for one in items(ipamd, "claims")}
        difference = held ^ set(pod_addresses().items())
        return not difference

    try:
        wait("ipamd and Kubernetes agree", agree, PATIENCE, pause=1)
    except Failed as failure:
        raise Failed(f"{failure}; they differ in {sorted(difference)}") from None
    addresses = list(pod_addresses().values())
    expect(len(set(addresses)), len(addresses), "distinct addresses")
    return len(addresses)
