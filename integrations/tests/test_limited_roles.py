"""Terraform with a role that is limited to pools."""

from pathlib import Path

import pytest
from workspace import block, claim


def limit(tenant, role, pool):
    """Replaces the tenant's token with one for this pool."""
    roles = [{"role": role, "tenant": tenant.name, "pools": [pool]}]
    token = tenant.cluster.request("POST", "tokens", {"name": f"{tenant.name}-{role}", "roles": roles})["token"]
    Path(tenant.environment["IPAMCTL_TOKEN_FILE"]).write_text(token)


@pytest.mark.smoke
def test_a_replacement_that_the_role_forbids_fails_before_its_destroy(tenant, tofu):
    for name, cidr in [("ours", "10.0.1.0/24"), ("theirs", "10.0.2.0/24")]:
        tenant.request("POST", "pools", {"name": name, "parent": "lan", "cidr": cidr})
    limit(tenant, "operator", "ours")
    rack = block("pool", "rack", name="rack", parent="ours", cidr="10.0.1.128/28")
    tofu.apply(rack, claim("web", pool="ours"))
    held = tenant.claims()
    assert "only within the pool ours" in tofu.write(rack, claim("web", pool="theirs")).run("apply", status=1)
    assert tenant.claims() == held
    later = 'resource "terraform_data" "later" {\n  input = "theirs"\n}\n'
    unknown = "=terraform_data.later.output"
    noted = claim("web", name="other", pool="theirs", description=unknown)
    assert "only within the pool ours" in tofu.write(rack, later, noted).run("plan", status=1)
    assert "may fail after the destroy" in tofu.write(rack, later, claim("web", name="other", pool=unknown)).run("plan")
    tofu.write(rack, claim("web", pool="ours")).assert_settled()


def test_a_create_or_move_that_the_role_forbids_fails_the_plan(tenant, tofu):
    for name, cidr in [("ours", "10.0.1.0/24"), ("theirs", "10.0.2.0/24")]:
        tenant.request("POST", "pools", {"name": name, "parent": "lan", "cidr": cidr})
    limit(tenant, "operator", "ours")
    rack, web = block("pool", "rack", name="rack", parent="ours", prefix_length=28), claim("web", pool="ours")
    tofu.apply(rack, web)
    held = tenant.claims()
    for resources in [
        (rack, claim("other", pool="theirs")),
        (block("pool", "rack", name="rack", parent="theirs", prefix_length=28), web),
        (block("pool", "shelf", name="shelf", parent="theirs", prefix_length=28), web),
    ]:
        assert "only within the pool ours" in tofu.write(*resources).run("apply", status=1)
    later = 'resource "terraform_data" "later" {\n  input = "theirs"\n}\n'
    unknown = claim("other", pool="=terraform_data.later.output")
    assert "The role cannot be checked" in tofu.write(rack, later, unknown).run("plan")
    selected = block("claim", "other", name="other", pool_selector={"match_labels": {"env": "prod"}})
    assert "matches the selector" in tofu.write(rack, selected).run("plan")
    tofu.write(rack, claim("web", pool="theirs")).run("taint", "ipamd_claim.web")
    assert "only within the pool ours" in tofu.run("apply", status=1)
    assert tenant.claims() == held
