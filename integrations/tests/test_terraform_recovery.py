"""Terraform with a cluster that was restored from a backup that is older than the state."""

import socket
import ssl
import subprocess
import time

import pytest
from cluster import Cluster
from workspace import BEFORE_DESTROY, block, claim

OFFICE = {"name": "office", "cidrs": ["10.90.0.0/24"], "gateway": "first"}
IN_OFFICE = "=ipamd_pool.office.id"
WAYS_OUT = "ipamctl cluster recover current.tfstate", "tofu state rm", "recover --end"


def free_address():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


class RestorableNode(Cluster):
    """One secured node, with the certificates of another cluster."""

    def __init__(self, directory, secrets):
        self.directory, self.secrets, self.address = directory, secrets, free_address()
        self.urls, self.admin = {1: f"https://{self.address}"}, (secrets / "admin.token").read_text().strip()
        self.tls = ssl.create_default_context(cafile=secrets / "ca.crt")
        self.start("first")

    def start(self, data):
        peer = free_address()
        flags = f"""--node-id 1 --data-dir {data} --listen {self.address} --peer-listen {peer} --cluster 1={peer}
            --tls-cert {self.secrets}/node/tls.crt --tls-key {self.secrets}/node/tls.key
            --bootstrap-token-file {self.secrets}/admin.token --log-filter error"""
        self.process = subprocess.Popen(["ipamd", "serve", *flags.split()], cwd=self.directory)
        deadline = time.monotonic() + 60
        while True:
            try:
                return self.request("GET", "tenants")
            except OSError:
                assert time.monotonic() < deadline and self.process.poll() is None
                time.sleep(0.1)

    def stop(self):
        self.process.kill()
        self.process.wait()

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


def test_a_pool_that_the_backup_lacks_is_not_created_again(tofu, tenant, cluster):
    cluster.back_up()
    tofu.apply(block("pool", "office", **OFFICE), *(claim(name, pool=IN_OFFICE) for name in "abc"))
    cluster.restore()
    assert_refused(tofu, "apply")
    assert [pool["name"] for pool in tenant.request("GET", "pools")["items"]] == ["lan"]


def test_claims_that_the_backup_lacks_stay_in_the_state(tofu, tenant, cluster):
    tofu.apply(claim("old"))
    cluster.back_up()
    tofu.apply(claim("old"), claim("new"), claim("vm", BEFORE_DESTROY, name=None, name_prefix="vm-"))
    cluster.restore()
    assert_refused(tofu, "apply", "apply -refresh-only")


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
def test_an_older_object_does_not_overwrite_the_state(tofu, cluster, change):
    of_pool, of_claim = CHANGES_AFTER_BACKUP[change]
    tofu.apply(block("pool", "office", **OFFICE), claim("web", pool=IN_OFFICE, cidr="10.90.0.64/28"))
    cluster.back_up()
    tofu.apply(block("pool", "office", **OFFICE | of_pool), claim("web", pool=IN_OFFICE, **of_claim))
    cluster.restore()
    assert_refused(tofu, "apply -refresh-only")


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
