"""Objects keep their blocks when they are restored, deployed by other tools, or lose their namespace. Each function gets kubectl
through the API server, with the namespace `team`."""

import json
from collections.abc import Callable
from pathlib import Path

from kube import Object, refused, run
from reader import Reader

from .cases import wait
from .installation import PATIENCE, expect
from .kubectl_client import API_VERSION, Kubectl, claim, pool

BLOCK = "ipamd/allocated-cidr"
HELM = ["helm", "--namespace=team"]
KEPT_BY_HELM = {"annotations": {"helm.sh/resource-policy": "keep"}}


def saved_objects_get_their_blocks(kubectl: Kubectl) -> None:
    ipclass = {"apiVersion": API_VERSION, "kind": "IPClass", "metadata": {"name": "saved"}}
    ipclass["spec"] = {"ipFamily": "IPv4", "defaultPrefixLength": 28}
    kubectl("create -f -", ipclass, pool("saved", "10.94.0.0/24", {"labels": {"saved": "yes"}}, classNames=["saved"]))
    labelled = {"labels": {"saved": "copy"}}
    originals = [
        claim("saved-first", "saved", 28),
        claim("saved-by-pool", "saved", 28, labelled),
        claim("saved-by-selector", None, 28, labelled, poolSelector={"matchLabels": {"saved": "yes"}}),
        claim("saved-by-class", None, 28, labelled, className="saved"),
        pool("saved-child", None, labelled, parentPoolRef={"name": "saved"}, prefixLength=28),
    ]
    blocks = kubectl.blocks(*originals)[1:]
    kubectl("delete ipclaim saved-first")
    selection = "ipclaims,ippools -l saved=copy"

    def by_name(field: str, key: str) -> dict[str, str]:
        return {one["metadata"]["name"]: one[field][key] for one in kubectl.get(selection)["items"]}

    before = by_name("status", "allocatedCIDR")
    expect(sorted(before.values()), blocks, "the blocks")
    for verb, kept in [("apply", "status"), ("create", "annotation"), ("apply --server-side", "annotation")]:
        uids, copies = by_name("metadata", "uid"), kubectl.get(selection)["items"]
        for copy in copies:
            annotations = {BLOCK: copy["metadata"]["annotations"][BLOCK]} if kept == "annotation" else {}
            copy["metadata"] = {"name": copy["metadata"]["name"], "annotations": annotations, **labelled}
            if kept != "status":
                del copy["status"]
        kubectl(f"delete {selection}")
        kubectl(f"{verb} -f -", *copies)
        expect(by_name("status", "allocatedCIDR"), before, f"the blocks after {verb}, from the {kept}")
        expect(set(by_name("metadata", "uid").values()) & set(uids.values()), set(), "UIDs that were used again")
    taken = {"annotations": {BLOCK: blocks[0]}}
    kubectl.refused("For a new one, remove status", "create -f -", claim("saved-twice", "saved", 28, taken))
    kubectl.refused("spec asks for another block", "create -f -", claim("saved-wider", "saved", 27, taken))


def generic_tools_work(kubectl: Kubectl) -> None:
    def web(**labels: str) -> Object:
        return claim("generic", "generic", 24, {"labels": labels})

    kubectl("apply -f -", pool("generic", "10.95.0.0/16"), web(a="1", b="2", c="3"))
    kubectl("label ipclaim generic other=1")
    kubectl("apply --server-side -f -", web(a="1", c="4"))
    expect(kubectl.get("ipclaim generic")["metadata"]["labels"], {"a": "1", "c": "4", "other": "1"}, "after a server-side apply")
    kubectl("apply -f -", web(a="1"))
    expect(kubectl.get("ipclaim generic")["metadata"]["labels"], {"a": "1", "other": "1"}, "after a client-side apply")
    kubectl("wait --for=condition=Ready --timeout=30s ippool/generic ipclaim/generic")
    for kind, phase in [("ippools", "Ready"), ("ipclaims", "Bound")]:
        for operator, count in [("=", 1), ("!=", 0)]:
            found = kubectl.get(f"{kind} --field-selector metadata.name=generic,status.phase{operator}{phase}")["items"]
            expect(len(found), count, f"{kind} with the phase {operator} {phase}")

    def definitions() -> Object:
        return json.loads(kubectl("get --raw /openapi/v2"))["definitions"]

    name = "com.miloapis.ipam.v1alpha1.IPClaim"
    wait("the cluster's OpenAPI v2 document has the group", lambda: name in definitions(), pause=2)
    described = definitions()[name]
    expect(described["x-kubernetes-group-version-kind"][0]["kind"], "IPClaim", "the kind of the definition")
    expect(described["properties"]["spec"]["properties"]["prefixLength"]["type"], "integer", "the type of a field")


def a_pool_is_deployed_with_its_claim(kubectl: Kubectl, ipamctl: Callable[[str], str], folder: Path) -> None:
    both = pool("together", "10.93.0.0/24"), claim("together", "together", 28)
    refused("a release of its own", *HELM, "install", "unordered", _chart(folder / "unordered", *both))
    run(*HELM, "uninstall", "unordered")

    pools = _chart(folder / "pools", pool("together", "10.93.0.0/24", KEPT_BY_HELM))
    shop = _chart(folder / "shop", both[1])
    run(*HELM, "install", "pools", pools, "--wait")
    run(*HELM, "install", "shop", shop, "--wait")
    before = kubectl.get("ipclaim together")["metadata"]["uid"]
    ipamctl("pool edit together --exclude 10.93.0.0/27")
    run(*HELM, "upgrade", "pools", pools, "--wait")
    run(*HELM, "upgrade", "shop", shop, "--wait")
    expect(kubectl.get("ipclaim together")["metadata"]["uid"], before, "the claim after an upgrade")
    for charts in [shop], [pools, shop]:
        for chart in reversed(charts):
            run(*HELM, "uninstall", chart.name)
        for chart in charts:
            run(*HELM, "install", chart.name, chart, "--wait")
        expect(_block(kubectl, "together"), "10.93.0.32/28", f"the block after reinstalling {len(charts)} releases")
    run(*HELM, "uninstall", "shop", "pools")
    kubectl("delete ippool together")

    _write(folder / "kustomize/net.yaml", *both)
    _write(folder / "kustomize/kustomization.yaml", {"resources": ["net.yaml"]})
    kubectl.refused("sortOptions: {order: fifo}", f"apply -k {folder}/kustomize")
    kubectl("delete ippool together")
    _write(folder / "kustomize/kustomization.yaml", {"resources": ["net.yaml"], "sortOptions": {"order": "fifo"}})
    kubectl(f"apply -k {folder}/kustomize")
    kubectl.refused("run it again", f"delete -k {folder}/kustomize")
    kubectl(f"delete -k {folder}/kustomize --ignore-not-found")
    kubectl.refused("(NotFound)", "get ippool together")


def a_pool_stops_being_a_hook(kubectl: Kubectl, ipamctl: Callable[[str], str], reader: Reader) -> None:
    def reinstall() -> str:
        run(*HELM, "uninstall", "shop")
        run(*HELM, "install", "shop", shop)
        return _block(kubectl, "hooked")

    hook = pool("hooked", "10.93.1.0/24", {"annotations": {"helm.sh/hook": "pre-install"}})
    shop = _chart(reader.folder / "shop", hook, claim("hooked", "hooked", 28))
    run(*HELM, "install", "shop", shop)
    ipamctl("pool edit hooked --exclude 10.93.1.0/27")
    expect(reinstall(), "10.93.1.0/28", "the excluded block, of which the guide warns")

    ipamctl("pool edit hooked --exclude 10.93.1.0/27")
    uids = "get ippool/hooked ipclaim/hooked -o jsonpath={..uid}"
    before = kubectl(uids)
    _chart(shop, claim("hooked", "hooked", 28))
    _chart(reader.folder / "pools", pool("hooked", "10.93.1.0/24", KEPT_BY_HELM))
    reader.follow("docs/guides/kubectl.md", "If a pool is a hook already", 1, "export HELM_NAMESPACE=team")
    expect(kubectl(uids), before, "the pool and its claim after the move")
    expect(reinstall(), "10.93.1.32/28", "the block after the move")
    run(*HELM, "uninstall", "shop", "pools")
    kubectl("delete ippool hooked")


def a_namespace_ends_and_leaves_what_it_must(kubectl: Kubectl, ipamctl: Callable[[str], str]) -> None:
    ipamctl("tenant create lender")
    ipamctl("-t lender pool create lent --cidr 10.97.0.0/24 --share-with kubernetes --allow-retain true")
    ipamctl("pool create patient --cidr 10.98.0.0/24 --grace 3600 --allow-retain true")
    kubectl("create namespace brief")
    claims = [
        claim("lent", None, 28, poolRef={"name": "lent", "projectRef": {"name": "lender"}}, reclaimPolicy="Retain"),
        claim("graced", "patient", 28),
        claim("retained", "patient", 28, reclaimPolicy="Retain"),
    ]
    brief = kubectl.with_flags("--namespace=brief")
    blocks = brief.blocks(*claims)
    kubectl(f"delete namespace brief --timeout={PATIENCE}s")
    expect(brief.get("ipclaims")["items"], [], "the claims of a deleted namespace")
    kept = brief.get("ipallocations")["items"]
    expect(sorted(one["status"]["allocatedCIDR"] for one in kept), blocks, "the blocks that are kept")
    expect(kubectl.blocks(claim("patient", "patient", 28)), ["10.98.0.32/28"], "the next block")


def dependents_outlast_changes_of_the_plan(
    kubectl: Kubectl, ipamctl: Callable[[str], str], start_collector: Callable[[], None]
) -> None:
    def uid(name: str) -> str:
        return str(kubectl.get(name)["metadata"]["uid"])

    def owned_by(kind: str, name: str) -> Object:
        return {"ownerReferences": [{"apiVersion": API_VERSION, "kind": kind, "name": name, "uid": uid(f"{kind} {name}")}]}

    def collect() -> None:
        """Returns once the garbage collector has acted on what came before."""
        kubectl("create -f -", claim("canary", "owner-kept", 28))
        kubectl("create -f -", claim("of-canary", "owner-kept", 28, owned_by("IPClaim", "canary")))
        kubectl("delete ipclaim canary")
        kubectl(f"wait ipclaim/of-canary --for delete --timeout={PATIENCE}s")

    pools = ["owner-kept", "owner-absorbed", "owner-renamed", "owner-split"]
    kubectl("create -f -", *(pool(name, f"10.92.{index}.0/24") for index, name in enumerate(pools)))
    kubectl("create -f -", *(claim(f"of-{name}", name, 28, owned_by("IPPool", name)) for name in pools))
    kubectl("create -f -", claim("owner", "owner-renamed", 28, address="10.92.2.128"))
    kubectl("create -f -", claim("of-owner", "owner-kept", 28, owned_by("IPClaim", "owner")))
    names = [
        *(f"ippool {name}" for name in pools),
        *(f"ipclaim of-{name}" for name in pools),
        "ipclaim owner",
        "ipclaim of-owner",
    ]
    before = list(map(uid, names))
    collect()
    for line in [
        "pool rename owner-renamed between",
        "pool rename between renamed",
        "pool split owner-split --length 25",
        "pool merge owner-kept owner-absorbed --yes",
        "claim handover team.owner --to host-1",
        "claim grow team.owner --length 27",
    ]:
        ipamctl(line)
    for step in (lambda: None), start_collector:
        step()
        collect()
        expect(list(map(uid, names)), before, "the UIDs")
    expect(uid("ippool renamed"), uid("ippool owner-renamed"), "the UID of the renamed pool")
    expect("owner-renamed" in kubectl("get ippools -o name"), False, "a former name in the list")
    kubectl.refused("is an alias", "delete ippool owner-renamed")
    kubectl("delete ipclaim owner")
    kubectl(f"wait ipclaim/of-owner --for delete --timeout={PATIENCE}s")


def _block(kubectl: Kubectl, name: str) -> str:
    return str(kubectl.get(f"ipclaim {name}")["status"]["allocatedCIDR"])


def _chart(folder: Path, *objects: Object) -> Path:
    """Writes a chart with these objects, named after its folder."""
    _write(folder / "Chart.yaml", {"apiVersion": "v2", "name": folder.name, "version": "1.0.0"})
    _write(folder / "templates/net.yaml", *objects)
    return folder


def _write(file: Path, *objects: Object) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("\n---\n".join(map(json.dumps, objects)))
