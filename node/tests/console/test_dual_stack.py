"""Hosts with an IPv4 and an IPv6 address."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest
from cluster import Cluster
from playwright.sync_api import Page, Route, expect
from steps import fill, follow, navigate, press, search, selection

MAC = "02:00:5e:aa:00:01"
Visit = Callable[..., Page]
Claims = Callable[[], dict[str, dict]]


@pytest.fixture
def claims(cluster: Cluster, tenant: str) -> Claims:
    """Creates the two subnets of VLAN 10, and returns a function that reads the tenant's claims."""
    common = {"gateway": "first", "usableOnly": True, "parameters": {"vlan": "10"}, "graceSeconds": 3600, "returnByName": True}
    for name, cidr in ("office", "10.1.0.0/24"), ("six", "fd00:1::/64"):
        cluster.request("POST", f"tenants/{tenant}/pools", common | {"name": name, "cidrs": [cidr]})
    return lambda: {it["name"]: it for it in cluster.request("GET", f"tenants/{tenant}/claims")["items"]}


def test_a_host_is_recorded_edited_renamed_and_released_as_one(visit: Visit, tenant: str, claims: Claims) -> None:
    page = visit(f"{tenant}/pools/office", "user")
    dialog = page.get_by_role("dialog")
    press(page, "Add a host")
    expect(dialog.get_by_label("IPv6 subnet")).to_have_value("six")
    fill(dialog, Name="web", DNS_name="web.example.org", MAC_address=MAC, Owner="ops", IPv6_address="fd00:1::20")
    press(dialog, "Add host")
    both = "IPv4 address10.1.0.2IPv6 addressfd00:1::20"
    expect(selection(page)).to_contain_text(both)
    shared = ("ops", {"dns-name": "web.example.org", "mac": MAC})
    assert {name: (it["owner"], it["labels"]) for name, it in claims().items()} == {"web": shared, "web-fd00:1::20": shared}
    follow(selection(page), "fd00:1::20")
    expect(selection(page)).to_contain_text(f"Nameweb-fd00:1::20{both}")
    follow(selection(page), "10.1.0.2")
    expect(selection(page)).to_contain_text(f"Nameweb{both}")

    press(page, "Edit")
    fill(dialog, Owner="")
    expect(dialog).to_contain_text("not removed")
    fill(dialog, Owner="dev", DNS_name="app.example.org")
    press(dialog, "Save")
    expect(dialog).to_be_hidden()
    expect(selection(page)).to_contain_text(re.compile(f"{both}.*Ownerdev"))
    assert [(it["owner"], it["labels"]["dns-name"]) for it in claims().values()] == [("dev", "app.example.org")] * 2
    press(page, "Rename…")
    fill(dialog, New_name="app")
    press(dialog, "Rename")
    expect(dialog).to_be_hidden()
    assert set(claims()) == {"app", "app-fd00:1::20"}
    page.reload()
    press(page, "Release…")
    dialog.get_by_label("Also release fd00:1::20").check()
    press(dialog, "Release")
    expect(dialog).to_be_hidden()
    assert not claims()
    press(page, "Add a host")
    fill(dialog, Name="app", Owner="dev")
    expect(dialog).to_contain_text("The host gets 10.1.0.2 and fd00:1::20.")


@pytest.mark.smoke
def test_a_host_gets_both_addresses_or_neither(visit: Visit, cluster: Cluster, tenant: str, claims: Claims) -> None:
    page = visit(f"{tenant}/pools/office", "user")
    dialog = page.get_by_role("dialog")
    press(page, "Add a host")
    for text, words in ("10.1.0.9", "IPv6 address"), ("fd00:2::1", "No subnet"), ("fd00:1::1", "gateway"):
        fill(dialog, Name="web", IPv6_address=text)
        expect(dialog.get_by_label("IPv6 address")).to_have_accessible_description(re.compile(words))
    fill(dialog, IPv6_address="")

    def race(route: Route) -> None:
        cluster.request("POST", f"tenants/{tenant}/claims", {"name": "quicker", "pool": "six"})
        route.continue_()

    page.route("**/batch", race, times=1)
    press(dialog, "Add host")
    expect(dialog.locator(".error:not(:empty), .callout.bad")).to_contain_text("fd00:1::2")
    assert set(claims()) == {"quicker"}

    def lose_the_response(route: Route) -> None:
        route.fetch()
        route.abort()

    page.route("**/batch", lose_the_response, times=1)
    press(dialog, "Add host")
    expect(dialog).to_contain_text("safe to try again")
    press(dialog, "Add host")
    expect(selection(page)).to_contain_text("IPv6 addressfd00:1::3")
    assert set(claims()) == {"quicker", "web", "web-fd00:1::3"}


def test_a_known_host_gets_no_second_address_in_the_proposed_subnet(visit, cluster, tenant, claims):
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "anna", "pool": "office"})
    page = visit(f"{tenant}/pools/six", "user")
    dialog = page.get_by_role("dialog")
    press(page, "Add a host")
    fill(dialog, Name="anna")
    expect(dialog.get_by_label("IPv4 subnet")).to_have_accessible_description(re.compile("anna already has 10.1.0."))
    dialog.get_by_label("IPv4 subnet").select_option("")
    press(dialog, "Add host")
    expect(dialog).to_be_hidden()
    assert sorted(it["status"]["pool"] for it in claims().values()) == ["office", "six"]


def test_imported_hosts_show_both_addresses(visit: Visit, cluster: Cluster, tenant: str, claims: Claims, tmp_path: Path) -> None:
    rows = [
        "Hostname,IPv4,IPv6,MAC",
        "db,10.1.0.5,fd00:1::5,",
        "db2,10.1.0.6,,",
        "mail.example.org,10.1.0.7,,",
        "mail.example.org,,fd00:1::7,",
        "printer,10.1.0.8,fd00:1::8,02:00:5e:00:00:08",
        "printer,10.1.0.9,fd00:1::9,02:00:5e:00:00:09",
    ]
    (tmp_path / "hosts.csv").write_text("\n".join(rows))
    cluster.shell(f"ipamctl --endpoint {cluster.urls[1]} -t {tenant} import {tmp_path}/hosts.csv")
    page = visit(tenant, "user")
    for last in 5, 7, 8, 9:
        for address in f"10.1.0.{last}", f"fd00:1::{last}":
            search(page, address)
            card = page.get_by_role("region", name="In VRF default")
            expect(card.get_by_role("heading", level=2)).to_have_text(address)
            expect(card.locator("dd a.address")).to_have_text([f"10.1.0.{last}", f"fd00:1::{last}"])
    search(page, "10.1.0.6")
    press(page, "Add an IPv6 address…")
    dialog = page.get_by_role("dialog")
    expect(dialog).to_contain_text("The host gets fd00:1::2.")
    press(dialog, "Add address")
    expect(selection(page)).to_contain_text("Namedb2-fd00:1::2IPv4 address10.1.0.6")


def test_the_router_is_recorded_from_the_gateways_row(visit: Visit, cluster: Cluster, tenant: str, claims: Claims) -> None:
    page = visit(f"{tenant}/pools/office?tab=claims", "operator")
    press(page.get_by_role("row").filter(has_text="gateway"), "Record the router…")
    dialog = page.get_by_role("dialog")
    fill(dialog, Name="gw")
    expect(dialog.locator(".command code")).to_contain_text("gw-fd00:1::1")
    command = dialog.locator(".command code").text_content()
    press(dialog, "Record router")
    expect(selection(page)).to_contain_text("IPv4 address10.1.0.1IPv6 addressfd00:1::1KindRouter")
    cluster.shell(command)
    assert [it["router"] for it in claims().values()] == [True, True]


def test_a_subnet_is_proposed_only_if_the_plan_is_unambiguous(visit: Visit, cluster: Cluster, tenant: str) -> None:
    # Name, VLAN, site, and the proposal. The pools without one are IPv6.
    plan = [
        ("dmz", "", "", "dmz-v6"),
        ("dmz-v6", "", "", None),
        ("rome", "10", "a", "r"),
        ("oslo", "10", "b", "o"),
        ("r", "10", "a", None),
        ("o", "10", "b", None),
        ("one", "20", "", ""),
        ("two", "20", "", ""),
        ("either", "20", "", None),
        ("lab", "30", "", ""),
        ("lab-v6", "31", "", None),
    ]
    for index, (name, vlan, site, proposal) in enumerate(plan):
        cidr = f"fd00:{index}::/64" if proposal is None else f"10.1.{index}.0/24"
        labels = {key: value for key, value in {"vlan": vlan, "site": site}.items() if value}
        cluster.request("POST", f"tenants/{tenant}/pools", {"name": name, "cidrs": [cidr], "labels": labels})
    page = visit(tenant, "user")
    for name, _, _, proposal in plan:
        if proposal is not None:
            navigate(page, f"{tenant}/pools/{name}")
            expect(page.get_by_role("heading", level=1)).to_contain_text(name)
            press(page, "Add a host")
            expect(page.get_by_label("IPv6 subnet")).to_have_value(proposal)
            page.keyboard.press("Escape")


def test_an_edit_that_is_saved_in_part_says_so(visit: Visit, cluster: Cluster, tenant: str, claims: Claims) -> None:
    for name, pool in ("web", "office"), ("web-fd00:1::2", "six"):
        cluster.request("POST", f"tenants/{tenant}/claims", {"name": name, "pool": pool})
    page = visit(f"{tenant}/pools/office?select=10.1.0.2/32", "user")
    dialog = page.get_by_role("dialog")
    page.route("**/claims/web/handover", lambda route: route.abort(), times=1)
    press(page, "Edit")
    fill(dialog, Note="Rack 4", Owner="ops")
    press(dialog, "Save")
    expect(dialog).to_contain_text(re.compile("first part of the change was saved.*safe to try again"))
    press(dialog, "Save")
    expect(dialog).to_be_hidden()
    assert [(it["owner"], it["description"]) for it in claims().values()] == [("ops", "Rack 4")] * 2
