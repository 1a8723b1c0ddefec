"""The Terraform states that each release's provider wrote, with the data of their cluster."""

import subprocess
from types import SimpleNamespace

import pytest
from conftest import ROOT
from launcher import attempts
from restore.node import Node
from workspace import Workspace


@pytest.mark.smoke
@pytest.mark.parametrize("version", ["0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"])
def test_a_released_state_plans_no_change(tmp_path, version):
    archive = ROOT / "cluster-tests/data" / version / "clients.tar.xz"
    subprocess.run(["tar", "-xJf", archive, "-C", tmp_path, "--no-same-owner"], check=True)
    node = Node(tmp_path)
    try:
        node.start("node-1")
        for _ in attempts("the state version of 0.7.0 is active"):
            if node.api.call("GET", "cluster")["stateVersion"] == 8:
                break
        tenant = SimpleNamespace(environment=node.environment | {"IPAMCTL_TENANT": "terraform"})
        tofu = Workspace(tenant, tmp_path / "main", "main")
        for file in (tmp_path / "terraform").iterdir():
            file.rename(tofu.directory / file.name)
        assert len(tofu.claims()) == 6
        tofu.run("plan", "-detailed-exitcode")
    finally:
        node.kill()
