"""DHCP ranges, exclusions, routers and managers."""

import csv
import ipaddress
import random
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
        (1, "assigned to edge", "Router.*Kubernetes"),
        (101, "assigned to printer", "Fixed host in a DHCP range"),
    ]:
        expect_cell(page, f"10.3.0.{octet}/32", on_map)
        cell(page, f"10.3.0.{octet}/32").click()
        expect(selection(page)).to_contain_text(re.compile(inspected))
    follow(page, "Settings")
    for words in "Managed byCNI", "DHCP ranges10.3.0.100-10.3.0.149", "Still reserved10.3.0.150-10.3.0.199former DHCP range":
        expect(page.get_by_role("main")).to_contain_text(words)


@pytest.mark.smoke
def test_edits_keep_ranges_routers_and_managers(visit: Callable[..., Page], cluster: Cluster, tenant: str, office: str) -> None:
    before = cluster.request("GET", f"tenants/{office}")
    page = visit(f"{office}?select=10.3.0.1/32")
    dialog = page.get_by_role("dialog")
    choose(page, "Edit subnet")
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


def test_a_dhcp_range_is_dragged_changed_and_removed(visit: Callable[..., Page], cluster: Cluster, tenant: str) -> None:
    cluster.request("POST", f"tenants/{tenant}/pools", {"name": "wifi", "cidrs": ["10.4.0.0/24"]})
    page = visit(f"{tenant}/pools/wifi", "operator")
    dialog, rows = page.get_by_role("dialog"), page.locator("tbody tr")
    cell(page, "10.4.0.199/32").drag_to(cell(page, "10.4.0.100/32"))
    expect(page.locator('.cell[aria-selected="true"]')).to_have_count(100)
    cell(page, "10.4.0.190/32").click(modifiers=["Shift"])
    expect(selection(page)).to_contain_text("10.4.0.190-10.4.0.199")
    cell(page, "10.4.0.100/32").click(modifiers=["Shift"])
    expect(selection(page)).to_contain_text("10.4.0.100-10.4.0.199")
    press(page, "Make it a DHCP range…")
    press(dialog, "Add DHCP range")
    expect_cell(page, "10.4.0.150/32", "DHCP range")
    cell(page, "10.4.0.150/32").click()
    press(page, "Add a host at 10.4.0.150…")
    fill(dialog, Name="printer")
    press(dialog, "Add host")
    expect(dialog).to_contain_text("Confirm this")
    dialog.get_by_label("Fixed host").check()
    press(dialog, "Add host")
    expect(selection(page)).to_contain_text("Fixed host in a DHCP range")

    follow(page, "Addresses")
    expect(rows).to_contain_text([re.compile("10.4.0.100-10.4.0.199DHCP range"), "printer"])
    expect(rows).to_have_count(2)
    press(rows.first, "Change…")
    fill(dialog, Last_address=".179")
    expect(dialog).to_contain_text("10.4.0.180-10.4.0.199 stays reserved until you free it")
    press(dialog, "Save")
    expect(rows).to_contain_text(["10.4.0.100-10.4.0.179", "printer", "10.4.0.180-10.4.0.199former DHCP range"])
    press(rows.last, "Free now…")
    press(dialog, "Free now")
    expect(rows).to_have_count(2)
    press(rows.first, "Remove…")
    fill(dialog, Longest_lease="0")
    expect(dialog.locator(".command code")).to_contain_text("--no-dhcp-ranges --dhcp-grace 0")
    press(dialog, "Remove")
    expect(rows).to_have_count(1)


def test_an_exclusion_is_typed_and_is_one_row(visit: Callable[..., Page], cluster: Cluster, tenant: str, office: str) -> None:
    before = cluster.request("GET", f"tenants/{office}")
    page = visit(f"{office}?tab=claims", "operator")
    dialog, row = page.get_by_role("dialog"), page.locator("tbody tr").filter(has_text="10.3.0.2")
    press(page, "Exclude")
    for first, last, words in [
        ("10.3.0.250", "10.3.0.201", "comes before"),
        ("10.3.0.201", "fd00::1", "IPv4 address"),
        ("10.3.0.201/28", "", "Enter an address in 10.3.0.0/24"),
        ("10.3.0.201-10.3.0.210", "10.3.0.220", "Enter one address"),
        ("10.3.0.120", "130", "DHCP range"),
        ("10.3.0.201 - .250", "", "10.3.0.201-10.3.0.250 has 50 addresses"),
    ]:
        fill(dialog, First_address=first, Last_address=last)
        expect(dialog).to_contain_text(words)
    press(dialog, "Exclude")
    expect(row).to_have_text(re.compile("^10.3.0.201-10.3.0.250excludedChange"))
    expect(page.get_by_role("main")).not_to_contain_text("Another tenant")
    press(row, "Change…")
    fill(dialog, First_address="210", Note="Cameras")
    press(dialog, "Save")
    expect(row).to_contain_text("10.3.0.210-10.3.0.250excluded (Cameras)")
    user = visit(f"{office}?select=10.3.0.230/32", "user")
    expect(selection(user)).to_contain_text(re.compile("10.3.0.210-10.3.0.250.*41 addresses"))
    expect(user.get_by_role("button", name=re.compile("Change|Remove|DHCP|Exclude"))).to_have_count(0)
    press(row, "Remove…")
    press(dialog, "Remove")
    expect(row).to_have_count(0)
    assert cluster.request("GET", f"tenants/{office}")["exclude"] == before["exclude"]


@pytest.mark.parametrize("network", ["10.5.0.0/20", "fd00:5::/116"])
def test_each_range_is_one_row_on_any_page(visit: Callable[..., Page], cluster: Cluster, tenant: str, network: str) -> None:
    generator, addresses = random.Random(network), ipaddress.ip_network(network)
    bounds = sorted(generator.sample(range(1, addresses.num_addresses), 60))
    ranges = {first: f"{addresses[first]}-{addresses[last]}" for first, last in zip(bounds[::2], bounds[1::2], strict=True)}
    hosts = {at: str(addresses[at]) for at in generator.sample(range(addresses.num_addresses), 80) if at not in bounds}
    cluster.request("POST", f"tenants/{tenant}/pools", {"name": "many", "cidrs": [network]})
    operations = [{"createClaim": {"name": f"h{at}", "pool": "many", "cidr": host}} for at, host in hosts.items()]
    cluster.request("POST", f"tenants/{tenant}/batch", {"atomic": True, "operations": operations})
    texts = list(ranges.values())
    cluster.request("PATCH", f"tenants/{tenant}/pools/many", {"dhcpRanges": texts[::2], "exclude": texts[1::2]})
    wanted = [text for _, text in sorted((ranges | hosts).items())]
    page = visit(f"{tenant}/pools/many?tab=claims", "viewer")
    for start in range(0, len(wanted), 50):
        if start:
            follow(page, "Next")
        expect(page.locator("tbody td:first-child")).to_have_text(wanted[start : start + 50])
    with page.expect_download() as download:
        press(page, "Export")
    rows = csv.DictReader(download.value.path().read_text(encoding="utf-8-sig").splitlines())
    assert [row["cidr"].split("/")[0] for row in rows] == wanted


def test_address_shows_its_service(visit: Callable[..., Page], cluster: Cluster, tenant: str, office: str) -> None:
    cluster.request("PATCH", f"tenants/{office}", {"controllers": ["east-lb"]})
    labels = {"cluster": "east-lb", "namespace": "shop", "service": "web"}
    claim = {"name": "c", "pool": "office", "cidr": "10.3.0.50", "owner": "east-lb/1", "manager": "LoadBalancers"}
    cluster.request("POST", f"tenants/{tenant}/claims", claim | {"labels": labels})
    page = visit(f"{office}?select=10.3.0.50/32")
    expect(selection(page)).to_contain_text(re.compile("LoadBalancers.*cluster.*east-lb.*namespace.*shop.*service.*web"))
    follow(page, "Settings")
    expect(page.get_by_role("main")).to_contain_text("Load balancer controllerseast-lb")
