"""kubectl's verbs. Each function is run directly and through the API server, with the namespace `team`."""

import json
import subprocess

from kube import attempt, run

from .installation import expect
from .kubectl_client import Kubectl, claim, compact, pool


def reading(kubectl: Kubectl) -> None:
    kubectl("create -f -", pool("read", "10.1.0.0/16"))
    made = [claim(name, "read", 24, {"labels": {"set": "read", "app": name}}) for name in ("b", "a.x", "c")]
    expect(kubectl.blocks(*made), ["10.1.0.0/24", "10.1.1.0/24", "10.1.2.0/24"], "the blocks in the responses")
    kubectl.refused("(AlreadyExists)", "create -f -", made[0])
    table = [line.split() for line in kubectl("get ipclaims -l set=read --chunk-size 1").splitlines()]
    expect(table[0], ["NAME", "CLASS", "FAMILY", "ALLOCATED", "POOL", "PHASE", "AGE"], "the columns")
    expect(table[1][:-1], ["a.x", "<none>", "IPv4", "10.1.1.0/24", "read", "Bound"], "the first row")
    by_block = kubectl("get ipclaim -A -l set=read --sort-by .status.allocatedCIDR --no-headers").splitlines()
    expect([line.split()[:2] for line in by_block], [["team", "b"], ["team", "a.x"], ["team", "c"]], "sorted rows")
    selected = kubectl("get ipclaims --field-selector spec.poolRef.name=read -l app!=b -o name")
    expect([name.split("/")[1] for name in selected.split()], ["a.x", "c"], "selected claims")
    expect(kubectl("get ipclaims -n default -l set=read -o name"), "", "claims of another namespace")
    expect(kubectl("get ippool read --no-headers").split()[:5], ["read", "10.1.0.0/16", "IPv4", "<none>", "1.17%"], "row")
    expect("10.1.2.0/24" in kubectl("describe ipclaim c"), True, "the block in a description")
    expect("prefix length of the block" in kubectl("explain ipclaim.spec.prefixLength"), True, "an explanation")
    kubectl("wait ipclaim/c --for condition=Allocated --timeout 30s")
    kubectl.refused('ipclaims.ipam.miloapis.com "none" not found', "get ipclaim none")
    kubectl.refused("spec.poolRef.name", "get ipclaims --field-selector spec.colour=red")


def applying(kubectl: Kubectl) -> None:
    def web(**labels: str) -> dict:
        return claim("web", "apply", 24, {"labels": labels, "annotations": {"note": "x" * 1000}})

    both = {"apiVersion": "v1", "kind": "List", "items": [pool("apply", "10.2.0.0/16"), web(a="1", b="2")]}
    expect(kubectl("apply -f -", both).split()[1::2], ["created"] * 2, "the first apply")
    expect(kubectl("apply -f -", both).split()[1::2], ["unchanged"] * 2, "the second apply")
    expect(kubectl("diff -f -", both), "", "the difference of equal objects")
    diff = attempt(*kubectl.command("diff -f -"), stdin=json.dumps(web(a="3"))).stdout.splitlines()
    changed = [line.replace(" ", "") for line in diff if line.startswith(("+ ", "- "))]
    expect(changed, ['-a:"1"', '-b:"2"', '+a:"3"'], "the difference")
    kubectl("apply -f -", web(a="3"))
    metadata = kubectl.get("ipclaim web")["metadata"]
    expect((metadata["labels"], metadata["annotations"]["note"]), ({"a": "3"}, "x" * 1000), "after an apply")

    dry = "create --dry-run=server -f - -o jsonpath={.status.allocatedCIDR}"
    expect(kubectl(dry, claim("dry", "apply", 24)), "10.2.1.0/24", "the block of a dry run")
    kubectl("delete ipclaim web --dry-run=server")
    expect(kubectl.get("ippool apply")["status"]["capacity"]["allocated"], "256", "allocated after dry runs")

    def side(**labels: str) -> dict:
        return claim("side", "apply", 24, {"labels": labels})

    kubectl("apply --server-side -f -", side(a="1", b="2"))
    version = kubectl.get("ipclaim side")["metadata"]["resourceVersion"]
    kubectl("apply --server-side -f -", side(a="1", b="2"))
    expect(kubectl.get("ipclaim side")["metadata"]["resourceVersion"], version, "the version after an equal apply")
    kubectl("label ipclaim side --overwrite a=7 c=8")
    kubectl.refused('conflict with "kubectl-label": .metadata.labels.a', "apply --server-side -f -", side(a="1"))
    kubectl("apply --server-side --force-conflicts -f -", side(a="1"))
    expect(kubectl.get("ipclaim side")["metadata"]["labels"], {"a": "1", "c": "8"}, "labels after a forced apply")


def editing(kubectl: Kubectl) -> None:
    kubectl("create -f -", pool("edit", "10.3.0.0/16"), claim("edit", "edit", 24))
    old = kubectl.get("ipclaim edit")
    kubectl("label ipclaim edit a=unedited b=2")
    run("env", "KUBE_EDITOR=sed -i s/unedited/two/", *kubectl.command("edit ipclaim edit"))
    kubectl(f"patch ipclaim edit --type merge -p {compact({'metadata': {'labels': {'b': None}}})}")
    kubectl(f"patch ipclaim edit --type json -p {compact([{'op': 'add', 'path': '/metadata/labels/c', 'value': '3'}])}")
    kubectl(f"patch ipclaim edit -p {compact({'spec': {'reclaimPolicy': 'Delete'}})}")
    new = kubectl.get("ipclaim edit")
    expect((new["metadata"]["labels"], new["spec"]["reclaimPolicy"]), ({"a": "two", "c": "3"}, "Delete"), "edited")
    kubectl.refused("the object has been modified", "replace -f -", old)
    del new["metadata"]["labels"]
    kubectl("replace -f -", new)
    kubectl.refused("spec.prefixLength: cannot be changed", f"patch ipclaim edit -p {compact({'spec': {'prefixLength': 25}})}")
    kubectl.refused("finalizers", f"patch ipclaim edit -p {compact({'metadata': {'finalizers': ['a/b']}})}")
    kubectl.refused('unknown field "spec.colour"', "create -f -", claim("odd", "edit", 24, colour="red"))
    expect(kubectl.get("ipclaim edit")["metadata"].get("labels"), None, "labels after a replace")
    kubectl("delete ipclaim edit")
    kubectl("delete ippool edit")


def watching(kubectl: Kubectl) -> None:
    kubectl("create -f -", pool("watch", "10.4.0.0/16"), claim("old", "watch", 24, {"labels": {"watched": "yes"}}))
    command = ["timeout", "60", *kubectl.command("get ipclaims -l watched -w --output-watch-events --no-headers")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as watch:

        def sees(kind: str, name: str) -> None:
            expect(watch.stdout.readline().split()[:2], [kind, name], "the next event")

        try:
            sees("ADDED", "old")
            kubectl("create -f -", claim("new", "watch", 24))
            kubectl("label ipclaim new other=1")
            kubectl("label ipclaim new watched=yes")
            sees("ADDED", "new")
            kubectl("annotate ipclaim new note=1")
            sees("MODIFIED", "new")
            kubectl("label ipclaim new watched-")
            sees("DELETED", "new")
            kubectl("delete ipclaim new old")
            sees("DELETED", "old")
        finally:
            watch.terminate()
    waiting = kubectl.command("wait ippool/watch --for jsonpath={.status.capacity.available}=0 --timeout 60s")
    with subprocess.Popen(waiting, stdout=subprocess.DEVNULL) as wait:
        kubectl("get ippool watch")
        kubectl("create -f -", claim("all", "watch", 16))
        expect(wait.wait(), 0, "the exit code of wait")


def keeping_vlans(kubectl: Kubectl) -> None:
    def subnet(name: str, label: str | None = None, **spec: object) -> dict:
        metadata = {"labels": {"vlan": label}} if label else None
        return pool(name, None, metadata, parentPoolRef={"name": "vlans"}, prefixLength=24, **spec)

    def vlan(name: str) -> object:
        return kubectl.get(f"ippool {name}")["status"].get("vlan")

    kubectl("create -f -", pool("vlans", "10.5.0.0/16", vlanDomain="berlin", vlanRanges=["100-199"]))
    kubectl("replace -f -", pool("vlans", "10.5.0.0/16"))
    kubectl("create -f -", subnet("lower", vlan="next"), subnet("voice", vlan="next"))
    for replacement in subnet("voice", vlan="next"), subnet("voice"):
        kubectl("replace -f -", replacement)
    saved = kubectl.get("ippool voice")
    kubectl("delete ippool/lower ippool/voice")
    kubectl("create -f -", saved)
    expect(vlan("voice"), 101, "the VLAN of a saved copy")

    for name, flags in ("client-side", ""), ("server-side", "--server-side"):
        for manifest, expected in [
            (subnet(name, "20"), 20),
            (subnet(name, vlan="next"), 20),
            (subnet(name, "21", vlan=21), 21),
            (subnet(name, vlan=21), 21),
            (subnet(name, vlan="same-as:voice"), 101),
            (subnet(name), None),
            (subnet(name, vlan="next"), 100),
            (subnet(name, "100"), 100),
            (subnet(name, "22"), 22),
        ]:
            kubectl(f"apply {flags} -f -", manifest)
            expect(vlan(name), expected, f"the VLAN of {manifest}")
            expect(kubectl(f"diff {flags} -f -", manifest), "", "the difference after an apply")
        kubectl.refused("contradicts", f"apply {flags} -f -", subnet(name, "22", vlan=23))
        kubectl.refused("voice", f"apply {flags} -f -", subnet(name, vlan=101))
        kubectl.refused("nowhere", f"apply {flags} -f -", subnet(name, vlan="same-as:nowhere"))
        kubectl(f"delete ippool {name}")
    for invalid in 4095, "nxt", True:
        kubectl.refused("spec.vlan", "create -f -", subnet("invalid", vlan=invalid))


ALL = [reading, applying, editing, watching, keeping_vlans]
