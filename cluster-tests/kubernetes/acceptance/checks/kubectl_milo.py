"""The situations of Milo's end-to-end tests for claims with `poolRef` or `poolSelector`, as kubectl commands."""

from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_network

from .installation import expect
from .kubectl_client import Kubectl, claim, compact, pool


def a_claim_comes_and_goes(kubectl: Kubectl) -> None:
    def available() -> int:
        return int(kubectl.get("ippool life")["status"]["capacity"]["available"])

    made = [pool("life", "10.128.0.0/20"), claim("one", "life", 24), claim("two", "life", 24)]
    expect(kubectl.blocks(*made), ["10.128.0.0/20", "10.128.0.0/24", "10.128.1.0/24"], "the blocks")
    name = kubectl.get("ipclaim one")["status"]["boundAllocationRef"]["name"]
    allocation = kubectl.get(f"ipalloc {name}")
    expect((allocation["metadata"]["namespace"], allocation["status"]["allocatedCIDR"]), ("team", "10.128.0.0/24"), name)
    kubectl.refused("which still exists", f"delete ipalloc {name}")
    before = available()
    kubectl("delete ipclaim one")
    kubectl.refused("(NotFound)", f"get ipalloc {name}")
    expect(available() - before, 256, "freed addresses")
    expect(kubectl.blocks(made[1]), ["10.128.0.0/24"], "the block of the new claim")


def a_block_is_retained(kubectl: Kubectl) -> None:
    kept = claim("kept", "retain", 24, reclaimPolicy="Retain")
    kubectl("create -f -", pool("retain", "10.129.0.0/20"), kept)
    name = kubectl.get("ipclaim kept")["status"]["boundAllocationRef"]["name"]
    kubectl("delete ipclaim kept")
    expect(kubectl.get(f"ipalloc {name}")["spec"].get("claimRef"), None, "the claim of a retained block")
    expect(kubectl.get(f"ipalloc {name}")["status"]["retainedFor"], "kept", "its former claim")
    kubectl.refused(f"the IPAllocation {name} retains", "create -f -", claim("kept", "retain", 25))
    expect(kubectl.blocks(claim("next", "retain", 24), kept), ["10.129.1.0/24", "10.129.0.0/24"], "the blocks")
    kubectl("delete ipclaim kept")
    kubectl(f"delete ipalloc {name}")
    expect(kubectl.blocks(claim("last", "retain", 24)), ["10.129.0.0/24"], "the freed block")


def pools_nest(kubectl: Kubectl) -> None:
    root = pool("env", "10.32.0.0/11", allocation={"minPrefixLength": 12, "maxPrefixLength": 16})
    regions = [pool(f"region-{number}", parentPoolRef={"name": "env"}, prefixLength=12) for number in (1, 2)]
    blocks = kubectl.blocks(root, *regions, claim("leaf", "region-1", 24))
    expect(blocks[1:], ["10.32.0.0/12", "10.48.0.0/12", "10.32.0.0/24"], "the blocks")
    kubectl.refused("active allocation", "delete ippool region-1")
    kubectl.refused("(BadRequest)", "create -f -", pool("lost", parentPoolRef={"name": "none"}, prefixLength=12))
    kubectl.refused("(Conflict)", "create -f -", pool("overlap", "10.40.0.0/16"))


def pools_run_out(kubectl: Kubectl) -> None:
    for name, cidr in [("pair", "192.168.0.0/31"), ("hosts", "10.150.1.0/29"), ("hosts6", "2001:db8::/126")]:
        network = ip_network(cidr)
        family = f"IPv{network.version}"
        count = network.num_addresses
        *all_of_it, extra = [claim(f"{name}-{n}", name, network.max_prefixlen, ipFamily=family) for n in range(count + 1)]
        expected = [f"{address}/{network.max_prefixlen}" for address in network]
        expect(kubectl.blocks(pool(name, cidr), *all_of_it)[1:], expected, "the addresses")
        kubectl.refused("(InsufficientStorage)", "create -f -", extra)
    kubectl("delete ipclaim hosts6-1")
    expect(kubectl.blocks(extra), ["2001:db8::1/128"], "the freed address")


def concurrent_claims_do_not_overlap(kubectl: Kubectl) -> None:
    kubectl("create -f -", pool("many", "10.64.0.0/16"))
    with ThreadPoolExecutor(10) as clients:
        blocks = clients.map(lambda number: kubectl.blocks(claim(f"many-{number}", "many", 24))[0], range(10))
    expect(len(set(blocks)), 10, "distinct blocks")
    expect(len(kubectl.get("ipalloc --field-selector spec.poolRef.name=many")["items"]), 10, "allocations")


def a_selector_chooses_the_pool(kubectl: Kubectl) -> None:
    regions = {"west": "10.70.0.0/20", "east": "10.71.0.0/20"}
    kubectl("create -f -", *(pool(name, cidr, {"labels": {"region": name}}) for name, cidr in regions.items()))
    selector = {"matchExpressions": [{"key": "region", "operator": "In", "values": ["west"]}]}
    expect(kubectl.blocks(claim("chosen", None, 24, poolSelector=selector)), ["10.70.0.0/24"], "the block")
    expect(kubectl.get("ipclaim chosen")["spec"]["poolSelector"], selector, "the selector")
    nowhere = {"matchLabels": {"region": "north"}}
    kubectl.refused("no IPPool matches", "create -f -", claim("lost", None, 24, poolSelector=nowhere))
    kubectl.refused("mutually exclusive", "create -f -", claim("both", "west", 24, poolSelector=selector))


def invalid_objects_are_refused(kubectl: Kubectl) -> None:
    kubectl("create -f -", pool("valid", "10.80.0.0/20"), pool("valid6", "2001:db8:1::/48"))
    for reason, invalid in [
        ("spec.cidr: is missing", pool("odd", ipFamily="IPv4")),
        ('spec.cidr: is "ten"', pool("odd", "ten")),
        ("this pool allows 20 to 32", claim("odd", "valid", 16)),
        ("this pool allows 20 to 32", claim("odd", "valid", 0)),
        ("is set together with prefixLength", claim("odd", "valid", 30, address="10.80.0.64/26")),
        ("address family IPv6 of spec.ipFamily does not match", claim("odd", "valid", 64, ipFamily="IPv6")),
        ("address family IPv4 of spec.ipFamily does not match", claim("odd", "valid6", 24)),
    ]:
        kubectl.refused(reason, "create -f -", invalid)
    for field, value in {"cidr": "10.81.0.0/20", "ipFamily": "IPv6"}.items():
        kubectl.refused(f"spec.{field}", f"patch ippool valid -p {compact({'spec': {field: value}})}")
    kubectl(f"patch ippool valid -p {compact({'spec': {'allocation': {'strategy': 'BestFit'}}})}")
    expect(kubectl.get("ippool valid")["spec"]["allocation"], {"strategy": "BestFit"}, "the strategy")


def projects_are_isolated(alpha: Kubectl, beta: Kubectl, platform: Kubectl) -> None:
    alpha("create -f -", pool("private", "10.100.0.0/20"), pool("shared", "172.20.0.0/20", visibility="shared"))
    expect(beta.blocks(pool("own", "10.100.0.0/20")), ["10.100.0.0/20"], "the same range in another project")
    for outsider in (beta, platform):
        outsider.refused("(NotFound)", "get ippool private")

    def from_project(name: str, project: Kubectl, source: str) -> dict:
        return claim(name, None, 24, poolRef={"name": source, "projectRef": {"name": project.tenant}})

    with ThreadPoolExecutor(4) as clients:
        blocks = clients.map(lambda number: beta.blocks(from_project(f"c{number}", alpha, "shared"))[0], range(4))
    expect(sorted(blocks), [f"172.20.{number}.0/24" for number in range(4)], "the blocks from the shared pool")
    alpha.refused("(NotFound)", "get ipclaim c0")
    beta.refused("(Forbidden)", "create -f -", from_project("no", alpha, "private"))
    alpha.refused("(Forbidden)", "create -f -", from_project("no", beta, "own"))


ALL = [
    a_claim_comes_and_goes,
    a_block_is_retained,
    pools_nest,
    pools_run_out,
    concurrent_claims_do_not_overlap,
    a_selector_chooses_the_pool,
    invalid_objects_are_refused,
]
