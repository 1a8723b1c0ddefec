"""DHCP ranges, fixed hosts in them, and routers, with Terraform."""

import json

import pytest
from conftest import Tenant
from workspace import BEFORE_DESTROY, Workspace, block, claim

RANGE = "10.90.0.100-10.90.0.199"
IN_OFFICE = "=ipamd_pool.office.id"


def office(extra: str = "", **attributes: object) -> str:
    return block("pool", "office", extra, **({"name": "office", "cidrs": ["10.90.0.0/24"], "gateway": "first"} | attributes))


def ranges(tenant: Tenant) -> list[str]:
    return sorted(one for pool in tenant.request("GET", "pools")["items"] for one in pool.get("dhcpRanges", []))


@pytest.mark.smoke
def test_ranges_routers_and_fixed_hosts_change_in_place(tofu: Workspace, tenant: Tenant) -> None:
    router = claim("router", pool=IN_OFFICE, cidr="10.90.0.1/32", router=True)
    host = {"pool": IN_OFFICE, "cidr": "10.90.0.101/32"}
    tofu.apply(office(dhcp_ranges=[RANGE]), router, claim("host", **host, in_dhcp_range=True))
    generation = tofu["claim.host"]["generation"]
    routes = [{"dst": "10.50.0.0/16", "gw": "10.90.0.101"}]
    pool = office(dhcp_ranges=["10.90.0.100-10.90.0.149"], dhcp_grace_seconds=3600, return_by_name=True, routes=routes)
    assert tofu.apply(pool, router, claim("host", **host, router=True)) == {"office": "update", "host": "update"}
    tofu.assert_settled()
    shown = [block(kind, "shown", keyword="data", name=name) for kind, name in [("pool", "office"), ("claim", "host")]]
    assert tofu.apply(pool, router.replace("true", "false"), claim("host", **host), *shown) == {"router": "update"}
    assert not tenant.request("GET", "claims/router").get("router")
    pool, host = tofu["pool.shown"], tofu["claim.shown"]
    assert (pool["dhcp_ranges"], pool["return_by_name"]) == (["10.90.0.100-10.90.0.149"], True)
    (former,) = pool["status"]["former_addresses"]
    assert former["addresses"] == "10.90.0.150-10.90.0.199" and former["reclaim_at"]
    assert (host["router"], host["in_dhcp_range"], host["generation"]) == (True, False, generation)
    assert pool["status"]["manager"] == host["status"]["manager"] == "Terraform"


def test_a_configuration_without_ranges_keeps_those_of_an_operator(tofu: Workspace, tenant: Tenant) -> None:
    host = claim("host", pool=IN_OFFICE, cidr="10.90.0.101/32")
    grown = {"cidrs": ["10.90.0.0/23"], "gateway": None}
    tofu.apply(office(gateway=None), host)
    tofu.write(office(BEFORE_DESTROY, **grown), host).run("plan", "-out=saved")
    tenant.request("PATCH", "pools/office", {"dhcpRanges": [RANGE]})
    tenant.request("PATCH", "claims/host", {"inDhcpRange": True})
    tofu.run("apply", "saved")
    tofu.assert_settled()
    tofu.run("apply", "-replace=ipamd_pool.office")
    assert ranges(tenant) == [RANGE] and tenant.request("GET", "claims/host")["inDhcpRange"]
    tofu.apply(office(**grown, dhcp_ranges=[]), host)
    assert tenant.request("GET", "pools/office")["status"]["formerAddresses"] == [{"addresses": RANGE, "was": "DhcpRange"}]


@pytest.mark.long
@pytest.mark.parametrize("way_out", [{"dhcp_grace_seconds": 0}, {"skip_grace_on_destroy": True}])
def test_a_destroy_protects_leases_unless_the_configuration_says_otherwise(
    tofu: Workspace, tenant: Tenant, way_out: dict
) -> None:
    for listed in [RANGE], []:
        tofu.apply(office(dhcp_ranges=listed, dhcp_grace_seconds=3600))
        assert "set dhcp_grace_seconds = 0" in tofu.run("destroy", status=1)
    tofu.apply(office(dhcp_ranges=["10.90.0.16/28"], **way_out))
    tenant.request("POST", "claims", {"name": "other", "pool": "office"})
    assert "holds 1 claim" in tofu.run("destroy", status=1)
    tenant.request("DELETE", "claims/other")
    tofu.run("destroy")
    assert [pool["name"] for pool in tenant.request("GET", "pools")["items"]] == ["lan"]


@pytest.mark.long
@pytest.mark.parametrize(
    "path, body",
    [
        ("office/split", {"prefixLength": 25}),
        ("office/merge", {"pools": ["annex"]}),
        ("upper/insert", {"parent": "office", "cidrs": ["10.90.0.128/25"]}),
    ],
)
def test_a_change_of_the_address_plan_loses_no_range(tofu: Workspace, tenant: Tenant, path: str, body: dict) -> None:
    settings = {"gateway": None, "dhcp_ranges": [RANGE], "dhcp_grace_seconds": 0}
    tofu.apply(office(**settings))
    tenant.request("POST", "pools", {"name": "annex", "cidrs": ["10.90.2.0/24"], "dhcpRanges": ["10.90.2.64/26"]})
    tenant.request("POST", f"pools/{path}", body)
    expected, pool = ranges(tenant), tenant.request("GET", "pools/office")
    settings["cidrs"] = pool["status"]["allocatedCIDRs"]
    refusal = tofu.write(office(**settings)).run("apply", status=1)
    if path.endswith("split"):
        tofu.apply()
    else:
        assert f"dhcp_ranges = {json.dumps(pool['dhcpRanges'], separators=',:')}" in refusal
        assert tofu.apply(office(**settings | {"dhcp_ranges": pool["dhcpRanges"]})) == {}
    assert ranges(tenant) == expected


@pytest.mark.long
def test_invalid_values_fail_the_plan(tofu: Workspace) -> None:
    for config, words in [
        (office(dhcp_grace_seconds=-1), "dhcp_grace_seconds is -1"),
        (office(dhcp_ranges=["10.90.0.100-199"]), "dhcp_ranges[0]"),
        (claim("both", cidr="10.0.0.1", router=True, in_dhcp_range=True), "together with router"),
    ]:
        assert words in tofu.write(config).run("plan", status=1)


@pytest.mark.long
def test_a_state_without_these_attributes_plans_no_change(tofu: Workspace) -> None:
    tofu.apply(office(), claim("host"))
    path = tofu.directory / "terraform.tfstate"
    state = json.loads(path.read_text())
    for resource in state["resources"]:
        for name in "dhcp_ranges", "dhcp_grace_seconds", "return_by_name", "router", "in_dhcp_range":
            resource["instances"][0]["attributes"].pop(name, None)
    path.write_text(json.dumps(state))
    for refresh in "true", "false":
        tofu.run("plan", "-detailed-exitcode", f"-refresh={refresh}")
