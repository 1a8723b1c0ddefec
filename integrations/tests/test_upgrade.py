"""The provider of the previous release, and its state, across an upgrade of the cluster."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from cluster import Cluster
from conftest import ROOT
from workspace import BEFORE_DESTROY, block, claim


@pytest.fixture(scope="module")
def released():
    """The directory with the binaries of the previous release."""
    return subprocess.run([ROOT / ".ci/released"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


@pytest.fixture
def cluster(released, tmp_path_factory, monkeypatch):
    """A cluster of the previous release."""
    with monkeypatch.context() as patch:
        patch.setenv("PATH", released, prepend=os.pathsep)
        started = Cluster(tmp_path_factory.mktemp("released"))
    yield started
    started.stop()


def versions(cluster):
    return {member.get("version") for member in cluster.request("GET", "cluster")["members"]}


def upgrade(tenant):
    cluster = tenant.cluster
    before = versions(cluster)
    for node in cluster.urls:
        with tenant.without(node):
            cluster.commands[node][0] = shutil.which("ipamd")
    cluster.request("POST", "cluster/upgrade", {})
    assert versions(cluster) != before


def resources(tenant, team):
    notes = {"labels": {"team": team}, "annotations": {"ticket": team}}
    network = {"gateway": "first", "exclude": ["10.90.0.99"], "routes": [{"dst": "10.91.0.0/16", "gw": "10.90.0.254"}]}
    return [
        block("tenant", "made", name=f"{tenant.name}-made", quota={"claims": 5}),
        block("pool", "office", name="office", cidrs=["10.90.0.0/24"], **network, **notes),
        block("pool", "rack", name="rack", parent="lan", prefix_length=24),
        claim("db", pool="=ipamd_pool.office.id", dns_name="db.example.org", mac="02:00:5e:aa:00:01", **notes),
        claim("generated", BEFORE_DESTROY, name=None, name_prefix="vm-"),
        claim(team),
    ]


@pytest.mark.smoke
def test_the_previous_provider_works_after_an_upgrade_and_its_state_plans_no_change(tofu, tenant, released):
    tofu.provider["token_file"] = str(tenant.cluster.secrets / "admin.token")
    tofu.use_provider(released)
    tofu.apply(*resources(tenant, "red"))
    upgrade(tenant)
    tofu.assert_settled()
    assert tofu.apply(*resources(tenant, "blue")) == {"office": "update", "db": "update", "red": "delete", "blue": "create"}
    tofu.assert_settled()

    tofu.use_provider(Path(shutil.which("terraform-provider-ipamd")).parent)
    tofu.assert_settled()
    tofu.run("destroy")
    assert tenant.claims() == {}
