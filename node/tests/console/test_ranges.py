"""DHCP ranges, routers and managers, which the console shows and leaves unchanged."""

import re
from collections.abc import Callable

import pytest
from cluster import Cluster
from playwright.sync_api import Page, expect
from steps import cell, expect_cell, fill, follow, press, selection
from test_forms import choose


@pytest.fixture
def office(cluster: Cluster, tenant: str) -> str:
    """The route of a pool with a range, a former range, a router, a fixed host and an unreachable next hop."""
    pool = {
        "name": "office",
        "cidrs": ["10.3.0.0/24"],
        "gateway": "first",
        "dhcpRanges": ["10.3.0.100-10.3.0.199"],
        "returnByName": True,
        "routes": [{"dst": "10.50.0.0/16", "gw": "10.4.0.1"}, {"dst": "10.60.0.0/16", "gw": "10.3.0.3"}],
        "exclude": [{"addresses": "10.3.0.9", "reason": "former gateway"}],
        "labels": {"cni.network": "pods", "old": "1"},
    }
    cluster.request("POST", f"tenants/{tenant}/pools", pool)
    cluster.request("PATCH", f"tenants/{tenant}/pools/office", {"dhcpRanges": ["10.3.0.100-10.3.0.149"]})
    for claim in (
        {"name": "edge", "cidr": "10.3.0.1", "router": True, "labels": {"from-pod-ip": "true"}},
        {"name": "printer", "cidr": "10.3.0.101", "inDhcpRange": True},
    ):
        cluster.request("POST", f"tenants/{tenant}/claims", claim | {"pool": "office"})
    return f"{tenant}/pools/office"


def test_the_map_the_inspector_and_the_settings_show_typed_facts(visit: Callable[..., Page], office: str) -> None:
    page = visit(office, "viewer")
    expect(page.get_by_role("main")).to_contain_text("next hop 10.4.0.1")
    expect(cell(page, "10.3.0.3/32")).to_have_text("gw")
    for octet, on_map, inspected in [
        (120, "reserved: DHCP range", "DHCP range"),
        (160, "reserved: former DHCP range", "former DHCP range"),
        (9, "reserved: excluded (former gateway)", "excluded"),
        (1, "allocated to edge", "Router.*Kubernetes"),
        (101, "allocated to printer", "Fixed host in a DHCP range"),
    ]:
        expect_cell(page, f"10.3.0.{octet}/32", on_map)
        cell(page, f"10.3.0.{octet}/32").click()
        expect(selection(page)).to_contain_text(re.compile(inspected))
    follow(page, "Settings")
    for words in "Managed byCNI", "DHCP ranges10.3.0.100-10.3.0.149", "Still reserved10.3.0.150-10.3.0.199former DHCP range":
        expect(page.get_by_role("main")).to_contain_text(words)


def test_edits_keep_ranges_routers_and_managers(visit: Callable[..., Page], cluster: Cluster, tenant: str, office: str) -> None:
    before = cluster.request("GET", f"tenants/{office}")
    page = visit(f"{office}?select=10.3.0.1/32")
    dialog = page.get_by_role("dialog")
    choose(page, "Edit pool")
    dialog.get_by_text("More options").click()
    fill(dialog, Labels="new=1", Excluded="")
    press(dialog, "Save")
    expect(dialog).to_be_hidden()
    press(page, "Edit")
    fill(dialog, Labels="new=1")
    press(dialog, "Save")
    expect(dialog).to_be_hidden()
    pool, claim = cluster.request("GET", f"tenants/{office}"), cluster.request("GET", f"tenants/{tenant}/claims/edge")
    assert pool["labels"] == {"cni.network": "pods", "new": "1"} and "exclude" not in pool
    assert pool["dhcpRanges"] == before["dhcpRanges"] and pool["returnByName"]
    assert pool["status"]["formerAddresses"] == before["status"]["formerAddresses"]
    assert claim["router"] and claim["labels"] == {"from-pod-ip": "true", "new": "1"}
