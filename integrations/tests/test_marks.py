"""An apply leaves alone what ipamd and other managers have recorded on an object."""

import pytest
from conftest import Tenant
from workspace import Workspace, block, claim


def test_an_imported_pool_keeps_the_hosts_that_it_has_taken_in(tofu: Workspace, tenant: Tenant) -> None:
    hosts = [{"name": name, "pool": "lan", "owner": name} for name in ("live", "away")]
    tenant.request("PATCH", "pools/lan", {"graceSeconds": 3600})
    for index, host in enumerate(hosts):
        tenant.request("POST", "claims", host | {"preferred": f"10.0.5.{10 + index}"})
    before = tenant.claims()
    tenant.request("DELETE", "claims/away")
    tenant.request("POST", "pools/rack/insert", {"parent": "lan", "cidrs": ["10.0.5.0/24"]})
    tofu.write(block("pool", "rack", name="rack", parent="lan", cidr="10.0.5.0/24", annotations={"row": "3"}))
    tofu.run("import", "ipamd_pool.rack", "rack")
    tofu.run("apply")
    tofu.run("plan", "-detailed-exitcode")
    assert tenant.request("GET", "pools/rack")["annotations"] == {"ipamd/taken-from": "lan", "row": "3"}
    for host in hosts:
        tenant.request("POST", "claims", host)
    assert tenant.claims() == before


@pytest.mark.long
def test_an_imported_object_keeps_its_manager(tofu: Workspace, tenant: Tenant) -> None:
    pods, network = {"name": "pods", "cidrs": ["10.8.0.0/24"]}, {"cni.network": "podnet"}
    stored = {"ipamd/namespace": "default", "ipamd/spec": "{}"}
    tenant.request("POST", "pools", pods | {"labels": network | {"old": "1"}})
    tenant.request("POST", "claims", {"name": "web", "pool": "lan", "annotations": stored | {"old": "1"}})
    tofu.write(block("pool", "pods", **pods), claim("web"))
    tofu.run("import", "ipamd_pool.pods", "pods")
    tofu.run("import", "ipamd_claim.web", "web")
    tofu.run("apply")
    tofu.assert_settled()
    pool, web = tenant.request("GET", "pools/pods"), tenant.request("GET", "claims/web")
    assert (pool["labels"], pool["status"]["manager"]) == (network, "CNI")
    assert (web["annotations"], web["status"]["manager"]) == (stored, "Kubernetes")
    # A key that the configuration has listed is removed with it.
    for labels in network, {}:
        tofu.apply(block("pool", "pods", **pods, labels=labels), claim("web"))
        tofu.assert_settled()
    assert "manager" not in tenant.request("GET", "pools/pods")["status"]


@pytest.mark.long
def test_a_former_gateway_is_freed_by_listing_and_removing_it(tofu: Workspace, tenant: Tenant) -> None:
    office = {"name": "office", "cidrs": ["10.90.0.0/24"]}
    tofu.apply(block("pool", "office", **office, gateway="first"))
    for listed, former in ([], ["10.90.0.1"]), (["10.90.0.1"], ["10.90.0.1"]), ([], []):
        tofu.apply(block("pool", "office", **office, gateway="last", exclude=["10.90.0.9", *listed]))
        tofu.assert_settled()
        assert [one["addresses"] for one in tenant.request("GET", "pools/office")["status"]["formerAddresses"]] == former


@pytest.mark.long
def test_an_exclusion_with_the_reason_former_gateway_is_an_ordinary_one(tofu: Workspace, tenant: Tenant) -> None:
    office = {"name": "office", "cidrs": ["10.90.0.0/24"]}
    tofu.apply(block("pool", "office", **office, exclude=["10.90.0.9"], exclude_reasons={"10.90.0.9": "former gateway"}))
    tofu.assert_settled()
    tofu.apply(block("pool", "office", **office))
    assert "exclude" not in tenant.request("GET", "pools/office")
    tenant.request("PATCH", "pools/office", {"exclude": [{"addresses": "10.90.0.7", "reason": "former gateway"}]})
    assert "changed outside Terraform" in tofu.run("plan", status=1)
    tofu.run("apply", "-refresh-only")
    assert tofu.apply(block("pool", "office", **office)) == {"office": "update"}
    assert "exclude" not in tenant.request("GET", "pools/office")
