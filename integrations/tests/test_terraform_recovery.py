"""Terraform with a cluster that was restored from a backup that is older than the state."""

import contextlib
import json
import ssl

import pytest
from cluster import Cluster
from launcher import serve, unused_addresses
from workspace import BEFORE_DESTROY, block, claim

OFFICE = {"name": "office", "cidrs": ["10.90.0.0/24"], "gateway": "first"}
IN_OFFICE = "=ipamd_pool.office.id"
WAYS_OUT = "ipamctl cluster recover current.tfstate", "tofu state rm", "recover --end"


class RestorableNode(Cluster):
    """One secured node, with the certificates of another cluster."""

    def __init__(self, directory, secrets):
        self.directory, self.secrets = directory, secrets
        (self.address,) = unused_addresses("127.0.0.1", 1)
        self.urls, self.admin = {1: f"https://{self.address}"}, (secrets / "admin.token").read_text().strip()
        self.tls = ssl.create_default_context(cafile=secrets / "ca.crt")
        self.start("first")

    def start(self, data):
        (peer,) = unused_addresses("127.0.0.1", 1)
        flags = [f"--tls-cert={self.secrets}/node", f"--bootstrap-token-file={self.secrets}/admin.token"]
        self.process = serve(self.directory / f"{data}.log", 1, self.directory / data, self.address, {1: peer}, *flags)
        self.api(1).wait_until_ready(self.process)

    def stop(self):
        self.process.kill()

    def ipamctl(self, arguments):
        self.shell(f"IPAMCTL_ENDPOINTS={self.urls[1]} ipamctl {arguments} >&2")

    def back_up(self):
        self.ipamctl(f"cluster backup {self.directory}/backup")

    def restore(self):
        self.stop()
        self.shell(f"ipamd restore --keep-tokens --from {self.directory}/backup --data-dir {self.directory}/restored")
        self.start("restored")


@pytest.fixture
def cluster(cluster, tmp_path):
    node = RestorableNode(tmp_path, cluster.secrets)
    yield node
    node.stop()


def assert_refused(tofu, *commands):
    """Each command names the ways out, and leaves the state as it is."""
    before = [tofu.instances(kind) for kind in ("tenant", "pool", "claim")]
    for command in commands:
        output = tofu.run(*command.split(), status=1)
        assert all(way in output for way in WAYS_OUT), output
        assert [tofu.instances(kind) for kind in ("tenant", "pool", "claim")] == before


def recover(tofu, *other_tenants, while_ending=None):
    """Follows the error's advice. Plans are then empty, during the recovery and after it, and no claim has changed."""

    def claims():
        # A host's block that is carved again has a new name.
        return {label: one | dict.fromkeys(["generation", "marker", "pool"]) for label, one in tofu.instances("claim")}

    cluster, path, before = tofu.tenant.cluster, tofu.directory / "current.tfstate", claims()
    path.write_text(tofu.start("state pull").communicate()[0])
    for name in tofu.tenant.name, *other_tenants:
        cluster.ipamctl(f"cluster recover --tenant {name} {path}")
    tofu.run("plan", "-detailed-exitcode")
    with while_ending or contextlib.nullcontext():
        cluster.request("POST", "cluster/recovery/end")
    assert "No changes" in tofu.run("apply")
    assert claims() == before


def test_a_pool_that_the_backup_lacks_is_not_created_again(tofu, tenant, cluster):
    cluster.back_up()
    tofu.apply(block("pool", "office", **OFFICE), *(claim(name, pool=IN_OFFICE) for name in "abc"))
    cluster.restore()
    assert_refused(tofu, "apply")
    assert [pool["name"] for pool in tenant.request("GET", "pools")["items"]] == ["lan"]
    recover(tofu)


@pytest.mark.smoke
def test_claims_that_the_backup_lacks_stay_in_the_state(tofu, tenant, cluster):
    tofu.apply(claim("old"))
    cluster.back_up()
    tofu.apply(claim("old"), claim("new"), claim("vm", BEFORE_DESTROY, name=None, name_prefix="vm-"))
    cluster.restore()
    assert_refused(tofu, "apply", "apply -refresh-only")
    recover(tofu)


@pytest.mark.long
def test_a_run_without_a_refresh_keeps_the_state(tofu, cluster):
    cluster.back_up()
    tofu.apply(claim("edited"), claim("removed"))
    tofu.write(claim("edited", description="new")).run("plan", "-out=saved")
    cluster.restore()
    assert_refused(tofu, "apply saved", "apply -refresh=false", "destroy", "destroy -refresh=false")


@pytest.mark.long
def test_a_missing_object_counts_as_deleted_after_the_recovery(tofu, tenant, cluster):
    tofu.provider["token_file"] = str(cluster.secrets / "admin.token")
    cluster.back_up()
    config = block("tenant", "made", name="made"), claim("web")
    tofu.apply(*config)
    cluster.restore()
    assert_refused(tofu, "apply -target=ipamd_tenant.made")
    cluster.request("POST", "cluster/recovery/end")
    assert tofu.apply(*config) == {"made": "create", "web": "create"}


CHANGES_AFTER_BACKUP = {
    "grown": ({}, {"prefix_length": 27}),
    "renamed": ({}, {"name": "www", "previous_name": "web"}),
    "handed over": ({}, {"owner": "other"}),
    "replaced": ({}, {"cidr": "10.90.0.128/28"}),
    "labelled": ({}, {"dns_name": "web.example.org"}),
    "excluded": ({"exclude": ["10.90.0.200"]}, {}),
    "leasing": ({"dhcp_ranges": ["10.90.0.192/27"]}, {}),
    "resized": ({"cidrs": ["10.90.0.0/23"]}, {}),
    "pool renamed": ({"name": "floor"}, {}),
}


@pytest.mark.long
@pytest.mark.parametrize("change", CHANGES_AFTER_BACKUP)
def test_an_older_object_does_not_overwrite_the_state(tofu, tenant, cluster, change):
    of_pool, of_claim = CHANGES_AFTER_BACKUP[change]
    tofu.apply(block("pool", "office", **OFFICE), claim("web", pool=IN_OFFICE, cidr="10.90.0.64/28"))
    cluster.back_up()
    tofu.apply(block("pool", "office", **OFFICE | of_pool), claim("web", pool=IN_OFFICE, **of_claim))
    cluster.restore()
    assert_refused(tofu, "apply -refresh-only")
    # The operator first repeats the changes of the address plan.
    if action := {"resized": "resize", "pool renamed": "rename"}.get(change):
        tenant.request("POST", f"pools/office/{action}", of_pool)
    recover(tofu)


@pytest.mark.long
def test_a_claim_keeps_network_settings_that_are_newer_than_the_backup(tofu, tenant, cluster):
    config = block("pool", "office", **OFFICE), claim("web")
    tofu.apply(*config)
    cluster.back_up()
    tenant.request("PATCH", "pools/lan", {"mtu": 9000})
    tofu.run("apply")
    cluster.restore()
    assert tofu.apply(*config) == {}
    assert tofu["claim.web"]["mtu"] == 9000
    assert "may be out of date" in tofu.write(*config, block("claims", "all", keyword="data")).run("plan")


@pytest.mark.long
@pytest.mark.parametrize("is_in_backup", [False, True])
def test_imported_objects_are_recovered(tofu, tenant, cluster, is_in_backup):
    if not is_in_backup:
        cluster.back_up()
    tenant.request("POST", "pools", OFFICE)
    tenant.request("POST", "claims", {"name": "db", "pool": "office"})
    if is_in_backup:
        cluster.back_up()
    tofu.write(block("pool", "office", **OFFICE), claim("db", pool=IN_OFFICE))
    tofu.run("import", "ipamd_pool.office", "office")
    tofu.run("import", "ipamd_claim.db", "db")
    cluster.restore()
    recover(tofu)
    renamed = block("pool", "office", **OFFICE | {"name": "floor"}), claim("db", pool=IN_OFFICE, name="sql", previous_name="db")
    assert tofu.apply(*renamed) == {"office": "update", "db": "update"}
    tofu.run("destroy")
    assert tenant.claims() == {}


@pytest.mark.long
def test_a_replacement_that_kept_its_block_is_recovered(tofu, cluster):
    config = block("pool", "office", BEFORE_DESTROY, **OFFICE), claim("early", BEFORE_DESTROY), claim("plain", cidr="10.0.0.9/32")
    tofu.apply(*config)
    cluster.back_up()
    tofu.run("apply", "-replace=ipamd_pool.office", "-replace=ipamd_claim.early", "-replace=ipamd_claim.plain")
    cluster.restore()
    assert_refused(tofu, "apply")
    recover(tofu)


@pytest.mark.long
def test_claims_in_carved_pools_are_recovered(tofu, tenant, cluster):
    tenant.request("POST", "classes", {"name": "net", "family": "IPv6", "poolPer": ["network"], "defaultPrefixLength": 48})
    tenant.request("POST", "classes", {"name": "nic", "family": "IPv6", "parent": "net", "defaultPrefixLength": 96})
    tenant.request("POST", "pools", {"name": "ula", "cidrs": ["fd42:aa::/32"], "classes": ["net"]})
    cluster.back_up()
    red = claim("red", pool=None, scope={"network": "red"}, **{"class": "nic"})
    tofu.apply(red)
    tofu.apply(red, claim("blue", pool=None, scope={"network": "blue"}, target="ScopeRange", **{"class": "net"}))
    cluster.restore()
    recover(tofu)


@pytest.mark.long
def test_a_state_follows_a_claim_that_is_newer_in_the_backup(tofu, tenant, cluster):
    tofu.apply(claim("web", prefix_length=28, preferred="10.0.7.0/28"))
    tenant.request("POST", "claims/web/grow", {"prefixLength": 27, "generation": tofu["claim.web"]["generation"]})
    cluster.back_up()
    cluster.restore()
    cluster.ipamctl(f"cluster recover --tenant {tenant.name} {tofu.directory}/terraform.tfstate")
    assert "has grown" in tofu.run("apply")
    assert tofu.claims() == tenant.claims() == {"web": "10.0.7.0/27"}


def resources_with_every_attribute():
    """The kind, label and attributes of each."""
    notes = {"labels": {"site": "a"}, "annotations": {"b": "é"}, "description": 'a "text"'}
    network = {
        "cidrs": ["10.2.0.0/24", "10.1.0.0/24"],
        "space": "blue",
        "family": "IPv4",
        "gateway": "first",
        "cidr_settings": {"10.2.0.0/24": {"gateway": "last", "subnet": "10.2.0.0/24"}},
        "exclude": ["10.1.0.10-10.1.0.20", "10.1.0.128/26"],
        "exclude_reasons": {"10.1.0.128/26": "printers"},
        "routes": [{"dst": "0.0.0.0/0"}, {"dst": "10.50.0.0/16", "gw": "10.1.0.5"}],
        "dns": {"nameservers": ["10.1.0.53"], "domain": "example.org"},
        "mtu": 1400,
        "parameters": {"vlan_id": "7"},
        "vlan": "next",
        "vlan_domain": "berlin",
        "vlan_ranges": ["7-20"],
        "dhcp_ranges": ["10.1.0.200-10.1.0.220"],
        "dhcp_grace_seconds": 60,
    }
    sizes = {"min_prefix_length": 26, "max_prefix_length": 32, "default_prefix_length": 32, "strategy": "BestFit"}
    policy = {"usable_only": True, "private_only": True, "shared_with": ["b", "a"], "priority": 5, "return_by_name": True}
    grace = {"grace_seconds": 60, "reclaim_policy": "Retain"}
    limits = {"max_grace_seconds": 600, "allow_retain": True, "max_retention_seconds": 900, "skip_grace_on_destroy": True}
    offer = {"classes": ["public"], "scope": {"location": "fra"}, "reservations": {"leading": 4}, "all_addresses": True}
    child = {"parent": "lan", "owner": "rack-1", "keep_empty_seconds": 9000, "subnet": "10.0.0.0/16", "max_ttl_seconds": 9000}
    net, made = {"pool": "=ipamd_pool.net.id"}, {"tenant": "=ipamd_tenant.made.id"}
    host = {"owner": "shop/web", "dns_name": "Web.example.org", "mac": "02-00-5E-AA-00-01", "ttl_seconds": 9000}
    return [
        ("tenant", "made", notes | {"quota": {"pools": 5, "claims": 5, "ipv4_addresses": 500, "ipv6_prefixes64": 70000}}),
        ("pool", "net", notes | network | sizes | policy | grace | limits),
        ("pool", "public", offer | {"cidrs": ["203.0.113.0/24"]}),
        ("pool", "services", {"cidrs": ["198.51.100.0/24"], "controllers": ["west", "east"]}),
        ("pool", "rack", child | {"prefix_length": 24}),
        ("pool", "row", {"parent": "lan", "cidr": "10.0.200.0/24", "drain": True}),
        ("pool", "halves", {"parent": "lan", "cidrs": ["10.0.210.0/24", "10.0.220.0/24"]}),
        ("pool", "v6", made | {"cidrs": ["2001:DB8:0::/48"], "sparse": True}),
        ("claim", "v6", made | {"pool": "=ipamd_pool.v6.name", "prefix_length": 64, "family": "IPv6"}),
        ("claim", "web", notes | net | grace | host | {"within": ["10.2.0.0/25"], "previous_name": "www"}),
        ("claim", "vm", net | {"name": None, "name_prefix": "vm-", "preferred": "10.2.0.99"}),
        ("claim", "router", net | {"cidr": "10.1.0.1/32", "router": True}),
        ("claim", "fixed", net | {"cidr": "10.1.0.201/32", "in_dhcp_range": True}),
        ("claim", "spare", net | {"cidr": "10.2.0.128/28", "purpose": "Reservation"}),
        ("claim", "leased", {"pool": "=ipamd_pool.rack.id"}),
        ("claim", "selected", {"pool_selector": "={ match_labels = ipamd_pool.net.labels }"}),
        ("claim", "classed", {"class": "public", "scope": "=ipamd_pool.public.scope", "target": "Block"}),
        ("claim", "pod", {"node_block": {"parent": "lan", "owner": "host-1", "prefix_length": 26}}),
    ]


@contextlib.contextmanager
def without_controllers(tenant, pool):
    """No controller runs here, and a silent one keeps the recovery from ending."""
    controllers = tenant.request("GET", f"pools/{pool}")["controllers"]
    tenant.request("PATCH", f"pools/{pool}", {"controllers": []})
    yield
    tenant.request("PATCH", f"pools/{pool}", {"controllers": controllers})


@pytest.mark.long
def test_a_state_with_every_attribute_is_recovered(tofu, tenant, cluster):
    tofu.provider["token_file"] = str(cluster.secrets / "admin.token")
    tenant.request("POST", "classes", {"name": "public", "family": "IPv4", "defaultPrefixLength": 32})
    cluster.back_up()
    resources = [(kind, label, {"name": label} | attributes) for kind, label, attributes in resources_with_every_attribute()]
    tofu.apply(*(block(kind, label, **attributes) for kind, label, attributes in resources))
    output, _ = tofu.start("providers schema", "-json").communicate()
    (provider,) = json.loads(output)["provider_schemas"].values()
    for type_name, schema in provider["resource_schemas"].items():
        inputs = {name for name, one in schema["block"]["attributes"].items() if one.get("optional") or one.get("required")}
        assert inputs == {name for kind, _, attributes in resources if type_name == f"ipamd_{kind}" for name in attributes}
    tofu.run("plan", "-detailed-exitcode")
    cluster.restore()
    recover(tofu, "made", while_ending=without_controllers(tenant, "services"))


@pytest.mark.smoke
def test_twenty_parallel_pools_get_twenty_vlans_and_keep_them_through_a_restore(tofu, tenant, cluster):
    def vlans():
        return {pool["name"]: pool.get("vlan") for pool in tenant.request("GET", "pools")["items"]}

    def subnet(name, vlan):
        return block("pool", name, name=name, parent="=ipamd_pool.site.id", prefix_length=24, vlan=vlan)

    site = {"name": "site", "cidrs": ["10.1.0.0/16"]}
    tofu.apply(block("pool", "site", **site), subnet("net0", None), subnet("changed", 7), subnet("removed", 8))
    cluster.back_up()
    tofu.write(
        block("pool", "site", **site, vlan_domain="berlin", vlan_ranges=["100-199"]),
        *(subnet(f"net{index}", "next") for index in range(20)),
        subnet("twin", "same-as:${ipamd_pool.net1.id}"),
        subnet("changed", 9),
        subnet("removed", ""),
    )
    assert "vlan_id = (known after apply)" in tofu.run("apply", "-parallelism=20")
    assert sorted(tofu[f"pool.net{index}"]["vlan_id"] for index in range(20)) == list(range(100, 120))
    tofu.assert_settled()
    before = vlans()
    cluster.restore()
    assert_refused(tofu, "apply")
    recover(tofu)
    assert vlans() == before
