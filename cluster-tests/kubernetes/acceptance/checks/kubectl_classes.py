"""The situations of Milo's end-to-end tests for claims with `className`, and the rest of the class form, as kubectl commands."""

import re
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from ipaddress import ip_network

from kube import Object, attempt

from .cases import wait
from .installation import expect
from .kubectl_client import API_VERSION, Kubectl, compact, pool


def ip_class(name: str, family: str, length: int, metadata: Object | None = None, **spec: object) -> Object:
    spec = {"ipFamily": family, "defaultPrefixLength": length, **spec}
    return {"apiVersion": API_VERSION, "kind": "IPClass", "metadata": {"name": name, **(metadata or {})}, "spec": spec}


def claim_of(name: str, class_name: str | None, **spec: object) -> Object:
    spec = {**({"className": class_name} if class_name else {}), **spec}
    return {"apiVersion": API_VERSION, "kind": "IPClaim", "metadata": {"name": name}, "spec": spec}


def scope(**names: str) -> Object:
    return {role: {"apiGroup": "net.example.com", "kind": role.title(), "name": name} for role, name in names.items()}


def chain(name: str, cidr: str) -> list[Object]:
    """A /48 for each network, a /64 for each of its locations, and a /96 for each claim of the class `name`."""
    router = {"leading": 1, "unitPrefixLength": 96}
    bounds = {"min": 96, "max": 96}
    return [
        ip_class(f"{name}-net", "IPv6", 48, poolPer=["network"]),
        ip_class(
            f"{name}-subnet", "IPv6", 64, parentClassName=f"{name}-net", poolPer=["network", "location"], reservations=router
        ),
        ip_class(name, "IPv6", 96, parentClassName=f"{name}-subnet", uniqueWithin=["network"], allowedPrefixLengths=bounds),
        pool(name, cidr, classNames=[f"{name}-net"]),
    ]


def _carved(kubectl: Kubectl, class_name: str) -> list[Object]:
    found: list[Object] = kubectl.get(f"ippools --field-selector spec.classRef.name={class_name}")["items"]
    return found


def _allocation(kubectl: Kubectl, name: str) -> str:
    return str(kubectl.get(f"ipclaim {name}")["status"]["boundAllocationRef"]["name"])


def _refused_with(kubectl: Kubectl, parts: list[str], refused: Object) -> None:
    """The `Status` of a refused creation contains every part. kubectl shows it only in its log."""
    done = attempt(*kubectl.command("create -v=6 -f -"), stdin=compact(refused))
    _, _, status = done.stderr.partition("server response object")
    expect([part for part in parts if part not in status], [], f"what is missing from {done.stdout}{done.stderr}")


def ten_clients_claim_into_one_new_scope(kubectl: Kubectl) -> None:
    kubectl("create -f -", *chain("herd", "fd42:1::/32"))
    where = scope(network="red", location="ams")
    with ThreadPoolExecutor(10) as clients:
        blocks = set(clients.map(lambda number: kubectl.blocks(claim_of(f"herd-{number}", "herd", scope=where))[0], range(10)))
    expect(blocks, {f"fd42:1::{number:x}:0:0/96" for number in range(1, 11)}, "the blocks")
    [network], [subnet] = _carved(kubectl, "herd-net"), _carved(kubectl, "herd-subnet")
    expect(subnet["spec"]["parentPoolRef"]["name"], network["metadata"]["name"], "the parent of the subnet")
    expect(subnet["spec"]["scope"], where, "the scope of the subnet")
    claims = kubectl.get("ipclaims --field-selector spec.className=herd")["items"]
    expect([one["status"]["poolRef"]["name"] for one in claims], [subnet["metadata"]["name"]] * 10, "the pools of the claims")
    expect(kubectl.get("ipclass herd-subnet")["status"]["provisionedPools"], 1, "the pools of the class")


def a_class_runs_out(kubectl: Kubectl) -> None:
    *fitting, extra = [claim_of(f"scarce-{number}", "scarce") for number in range(5)]
    kubectl("create -f -", ip_class("scarce", "IPv4", 32), pool("scarce-pool", "100.64.0.0/30", classNames=["scarce"]))
    expect(kubectl.blocks(*fitting), [f"{address}/32" for address in ip_network("100.64.0.0/30")], "the addresses")
    _refused_with(kubectl, ['"code": 507', '"name": "scarce-pool"', '"reason": "Exhausted"'], extra)
    kubectl.refused("(NotFound)", "get ipclaim scarce-4")
    kubectl("delete ipclaim scarce-1")
    expect(kubectl.blocks(extra), ["100.64.0.1/32"], "the freed address")

    kubectl("create -f -", *chain("tight", "fd42:2::/48"), claim_of("tight-1", "tight", scope=scope(network="a", location="x")))
    _refused_with(
        kubectl, ['"code": 507', '"name": "tight"'], claim_of("tight-2", "tight", scope=scope(network="b", location="x"))
    )
    expect(len(_carved(kubectl, "tight-subnet")), 1, "the subnets after a refusal")


def a_retained_block_has_a_lease(kubectl: Kubectl) -> None:
    def lease(name: str) -> float | None:
        """Creates and deletes a claim. For how many seconds is its block kept?"""
        kubectl("create -f -", claim_of(name, name))
        allocation = _allocation(kubectl, name)
        expect(kubectl.get(f"ipalloc {allocation}")["status"].get("expiresAt"), None, "the expiry of a bound block")
        kubectl(f"delete ipclaim {name}")
        status = kubectl.get(f"ipalloc {allocation}")["status"]
        start = datetime.fromisoformat(status["retainedAt"])
        return (datetime.fromisoformat(status["expiresAt"]) - start).total_seconds() if "expiresAt" in status else None

    leases = {"hour": "1h", "day": "24h", "brief": "1s", "endless": None}
    kubectl(
        "create -f -", *(ip_class(name, "IPv4", 32, reclaimPolicy="Retain", retentionLease=it) for name, it in leases.items())
    )
    capped = pool("capped", "100.64.1.0/24", classNames=["hour", "day"], maxRetentionLease="2h")
    kubectl("create -f -", capped, pool("uncapped", "100.64.2.0/24", classNames=["brief", "endless"]))
    expect([lease(name) for name in ("hour", "day", "endless", "hour")], [3600, 7200, None, 3600], "the leases")
    [block] = kubectl.blocks(claim_of("brief", "brief"))
    allocation = _allocation(kubectl, "brief")
    kubectl("delete ipclaim brief")
    wait("the lease ends", lambda: "(NotFound)" in attempt(*kubectl.command(f"get ipalloc {allocation}")).stderr, pause=0.5)
    expect(kubectl.blocks(claim_of("brief-2", "brief")), [block], "the block after its lease")


def the_reclaim_policy_decides(kubectl: Kubectl) -> None:
    classes = [ip_class("keep", "IPv4", 32, reclaimPolicy="Retain"), ip_class("drop", "IPv4", 32, reclaimPolicy="Delete")]
    kubectl("create -f -", *classes, pool("reclaim", "100.64.3.0/24", classNames=["keep", "drop"]))
    claims = [
        claim_of("by-class", "keep"),
        claim_of("by-claim", "drop", reclaimPolicy="Retain"),
        claim_of("dropped", "drop"),
        claim_of("overridden", "keep", reclaimPolicy="Delete"),
    ]
    kubectl("create -f -", *claims)
    allocation = _allocation(kubectl, "by-class")
    kubectl.refused("which still exists", f"delete ipalloc {allocation}")
    kubectl("delete -f -", *claims)
    left = kubectl.get("ipalloc --field-selector spec.poolRef.name=reclaim")["items"]
    kept = sorted((one["status"]["allocatedCIDR"], one["spec"]["className"], one["spec"].get("claimRef")) for one in left)
    expect(kept, [("100.64.3.0/32", "keep", None), ("100.64.3.1/32", "drop", None)], "the retained blocks")
    expect(kubectl.blocks(claim_of("later", "drop")), ["100.64.3.2/32"], "the next block")
    kubectl(f"delete ipalloc {allocation}")
    expect(kubectl.blocks(claim_of("latest", "drop")), ["100.64.3.0/32"], "the reclaimed block")


def reserved_blocks_are_withheld(kubectl: Kubectl) -> None:
    kubectl("create -f -", *chain("held", "fd42:3::/32"))
    first = claim_of("held", "held", scope=scope(network="red", location="ams"))
    expect(kubectl.blocks(first), ["fd42:3::1:0:0/96"], "the first block")
    [subnet] = _carved(kubectl, "held-subnet")
    expect(subnet["spec"]["reservations"]["leading"], 1, "the reservation of the subnet")
    expect(int(subnet["status"]["capacity"]["allocated"]), 2 << 32, "the reserved and the claimed addresses")

    ends = pool("ends", "100.64.4.0/30", classNames=["ends"], reservations={"leading": 1, "trailing": 1, "unitPrefixLength": 32})
    kubectl("create -f -", ip_class("ends", "IPv4", 32), ends)
    expect(
        kubectl.blocks(claim_of("ends-1", "ends"), claim_of("ends-2", "ends")), ["100.64.4.1/32", "100.64.4.2/32"], "the blocks"
    )
    kubectl.refused("(InsufficientStorage)", "create -f -", claim_of("ends-3", "ends"))


def a_replacement_gets_the_retained_block(kubectl: Kubectl) -> None:
    classes = [ip_class(name, "IPv4", 32, reclaimPolicy="Retain") for name in ("stable", "unlike")]
    kubectl("create -f -", *classes, pool("stable", "100.64.5.0/31", classNames=["stable", "unlike"]))
    replaced = claim_of("replaced", "stable")
    [_, block] = kubectl.blocks(claim_of("neighbor", "stable"), replaced)
    _refused_with(kubectl, ['"reason": "Conflict"', '"reason": "ClaimExists"'], replaced)
    kubectl("delete ipclaim replaced")
    kubectl.refused("(InsufficientStorage)", "create -f -", claim_of("stranger", "stable"))
    _refused_with(kubectl, ['"code": 409', '"reason": "AllocationRetained"'], claim_of("replaced", "unlike"))
    expect(kubectl.blocks(replaced), [block], "the block of the replacement")


def scopes_are_validated(kubectl: Kubectl) -> None:
    kubectl("create -f -", *chain("strict", "fd42:4::/32"))
    where = scope(network="red", location="ams")
    for parts, invalid in [
        (["ScopeRolesMissing", '"field": "spec.scope.location"'], claim_of("odd", "strict", scope=scope(network="red"))),
        (['"field": "spec.scope.network"'], claim_of("odd", "strict", scope=scope(vpc="red", location="ams"))),
        (["PrefixLengthRejected"], claim_of("odd", "strict", scope=where, prefixLength=80)),
        (["PrefixLengthRejected"], claim_of("odd", "strict", scope=where, prefixLength=0)),
        (["FamilyMismatch"], claim_of("odd", "strict", scope=where, ipFamily="IPv4")),
        (["ClassNotFound"], claim_of("odd", "unknown")),
        (["mutually exclusive"], claim_of("odd", "strict", poolRef={"name": "strict"})),
    ]:
        _refused_with(kubectl, parts, invalid)
    expect(_carved(kubectl, "strict-net"), [], "the pools after the refusals")


def a_claim_holds_a_range(kubectl: Kubectl) -> None:
    kubectl("create -f -", *chain("range", "fd42:5::/32"))
    network = claim_of("network", "range-net", target="ScopeRange", scope=scope(network="red"))
    inside = claim_of("inside", "range", scope=scope(network="red", location="ams"))
    expect(kubectl.blocks(network, inside), ["fd42:5::/48", "fd42:5::1:0:0/96"], "the blocks")
    expect(kubectl.get("ipclaim network")["status"].get("boundAllocationRef"), None, "the allocation of a range")
    kubectl("label ipclaim network colour=red")
    kubectl.refused("(Conflict)", "create -f -", network | {"metadata": {"name": "rival"}})
    kubectl.refused("its range is in use", "delete ipclaim network")
    kubectl("delete ipclaim inside network")
    expect(_carved(kubectl, "range-net") + _carved(kubectl, "range-subnet"), [], "the pools after the release")


def a_family_has_a_default_class(kubectl: Kubectl) -> None:
    plain = claim_of("plain", None, ipFamily="IPv4", scope=scope(location="fra"))
    _refused_with(kubectl, ["NoDefaultClass"], plain)
    kubectl("create -f -", ip_class("usual", "IPv4", 28))
    kubectl("annotate ipclass usual ipam.miloapis.com/is-default-class=true")
    kubectl("create -f -", pool("usual-ams", "100.64.6.0/24", classNames=["usual"], scope=scope(location="ams")))
    _refused_with(kubectl, ["NoOfferingPool"], plain)
    kubectl("create -f -", pool("usual-fra", "100.64.7.0/24", classNames=["usual"], scope=scope(location="fra")))
    for verb in ("apply", "apply", "replace"):
        kubectl(f"{verb} -f -", plain)
    row = kubectl("get ipclaim plain --no-headers")
    expect(bool(re.match(r"plain +usual +IPv4 +100.64.7.0/28 +usual-fra", row)), True, f"the columns in {row}")
    kubectl("annotate ipclass usual ipam.miloapis.com/is-default-class-")
    _refused_with(kubectl, ["NoDefaultClass"], plain | {"metadata": {"name": "plainer"}})


def classes_are_edited_and_deleted(kubectl: Kubectl) -> None:
    edited = ip_class("edited", "IPv4", 28, retentionLease="90m", routing={"internal": "None"}, strategy="FirstFit")
    for verb in ("apply", "apply", "apply --server-side"):
        kubectl(f"{verb} -f -", edited)
    kubectl(f"patch ipclass edited --type=merge -p {compact({'spec': {'defaultPrefixLength': 27}})}")
    changed = {"defaultPrefixLength": 27, "retentionLease": "1h30m0s"}
    expect(kubectl.get("ipclass edited")["spec"], edited["spec"] | changed, "the class")
    heading, row = kubectl("get ipclass edited").splitlines()
    expect(re.split(" {2,}", heading), ["NAME", "FAMILY", "PARENT", "PREFIX", "POOL PER", "PHASE", "AGE"], "the columns")
    expect("/27" in row.split(), True, f"the length in {row}")
    kubectl.refused("spec.ipFamily", f"patch ipclass edited --type=merge -p {compact({'spec': {'ipFamily': 'IPv6'}})}")
    unsupported: Object = {
        "source": {"project": "platform", "name": "public"},
        "provisioner": "example.com/cloud",
        "parameters": {"zone": "a"},
        "strategy": "LeastUtilized",
        "uniqueWithin": ["network"],
    }
    for field, value in unsupported.items():
        kubectl.refused(f"spec.{field}", "create -f -", ip_class("odd", "IPv4", 32, None, **{field: value}))
    kubectl("create -f -", pool("edited", "100.64.8.0/24", classNames=["edited"]), claim_of("edited", "edited"))
    kubectl.refused("(Conflict)", "delete ipclass edited")
    kubectl("delete ipclaim/edited ipclass/edited")
    kubectl.refused("(NotFound)", "get ipclass edited")


ALL = [
    ten_clients_claim_into_one_new_scope,
    a_class_runs_out,
    a_retained_block_has_a_lease,
    the_reclaim_policy_decides,
    reserved_blocks_are_withheld,
    a_replacement_gets_the_retained_block,
    scopes_are_validated,
    a_claim_holds_a_range,
    a_family_has_a_default_class,
    classes_are_edited_and_deleted,
]
