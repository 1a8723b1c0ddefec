"""Undo after a release, and Restore from the views of the past."""

import re

import pytest
from playwright.sync_api import expect
from steps import follow, press, search, selection
from test_bulk import box, expect_status, result


@pytest.fixture
def api(cluster, tenant):
    return lambda method, path, body=None: cluster.request(method, f"tenants/{tenant}/{path}", body)


def add_hosts(api, count):
    for n in range(count):
        labels = {"dns-name": f"host-{n}.example.org", "mac": f"02:00:5e:00:00:{n:02}", "rack": "r1"}
        fields = {"owner": f"ops/{n}", "labels": labels, "description": f"<b>desk {n}</b>"}
        api("POST", "claims", {"name": f"host-{n}", "pool": "lan", "cidr": f"10.0.0.{10 + n}"} | fields)
    return hosts(api)


def hosts(api):
    return {
        claim["name"]: (claim["status"]["allocatedCIDR"], claim.get("owner"), claim.get("labels"), claim.get("description"))
        for claim in api("GET", "claims")["items"]
    }


@pytest.mark.smoke
def test_undo_brings_back_nine_of_ten_hosts_and_names_the_new_holder_of_the_tenth(visit, tenant, api):
    before = add_hosts(api, 10)
    page = visit(f"{tenant}/pools/lan?tab=claims", "user")
    box(page, "this page").check()
    press(page, "Release…")
    press(page, "Release 10 hosts")
    expect_status(page, "Result: 10 released.")
    api("POST", "claims", {"name": "newcomer", "pool": "lan", "cidr": "10.0.0.13"})
    press(page.get_by_role("dialog"), "Undo…")
    expect_status(page, "Preview: 1 refused, 9 ready.")
    assert hosts(api).keys() == {"newcomer"}
    press(page, "Restore 9 hosts")
    expect_status(page, "Result: 1 refused, 9 restored.")
    expect(result(page, "host-3")).to_contain_text(re.compile("Refused.*newcomer"))
    after = hosts(api)
    assert after.pop("newcomer")[0] == before.pop("host-3")[0]
    assert after == before

    press(page, "Close")
    api("DELETE", "claims/newcomer")
    press(page.get_by_role("region", name="Last release"), "Undo…")
    expect_status(page, "Preview: 1 ready, 9 no change.")


def test_undo_waits_across_pages_and_works_with_the_keyboard(visit, tenant, api):
    before = add_hosts(api, 1)
    page = visit(f"{tenant}/pools/lan?select=10.0.0.10/32", "user")
    page.clock.install()
    press(page, "Release…")
    press(page, "Release")
    bar = page.get_by_role("region", name="Last release")
    expect(bar).to_contain_text("You released host-0")
    page.clock.fast_forward("10:00")
    follow(page, "Activity")
    page.get_by_role("button", name="Sign out").press("Tab")
    expect(bar.get_by_role("button", name="Undo…")).to_be_focused()
    page.keyboard.press("Enter")
    expect_status(page, "Preview: 1 ready.")
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect_status(page, "Result: 1 restored.")
    expect(bar).to_be_empty()
    assert hosts(api) == before


@pytest.mark.parametrize(
    ("route", "grace"),
    [
        ("pools/lan?select=10.0.0.10/32", 3600),
        ("pools/lan?select=10.0.0.10/32", 0),
        ("pools/lan?tab=history", 3600),
        ("search?q=host-0.example.org&history=true", 0),
    ],
)
def test_a_user_restores_one_claim_and_a_viewer_cannot(visit, tenant, api, route, grace):
    api("PATCH", "pools/lan", {"graceSeconds": grace})
    before = add_hosts(api, 1)
    api("DELETE", "claims/host-0")
    viewer = visit(f"{tenant}/{route}", "viewer")
    expect(viewer.locator("#columns")).to_contain_text("<b>desk 0</b>")
    expect(viewer.get_by_role("button", name="Restore").or_(box(viewer, "host-0"))).to_have_count(0)
    page = visit(f"{tenant}/{route}", "user")
    press(page, "Restore…")
    expect(result(page, "host-0")).to_contain_text(re.compile("ops/0.*02:00:5e:00:00:00.*<b>desk 0</b>Ready"))
    press(page, "Restore 1 host")
    expect_status(page, "Result: 1 restored.")
    assert hosts(api) == before


def test_a_selection_restores_the_latest_claim_of_a_name_and_its_commands_do_the_same(visit, cluster, tenant, api):
    api("POST", "claims", {"name": "host-0", "pool": "lan", "cidr": "10.0.0.99"})
    api("DELETE", "claims/host-0")
    before = add_hosts(api, 4)
    for n in range(3):
        api("DELETE", f"claims/host-{n}")
    page = visit(f"{tenant}/pools/lan?tab=history", "user")
    page.get_by_label("State").select_option("Ended")
    expect(page.locator("tbody tr")).to_have_count(4)
    box(page, "this page").check()
    box(page, "host-2").uncheck()
    press(page, "Restore selected…")
    expect_status(page, "Preview: 1 refused, 2 ready.")
    expect(result(page, "10.0.0.99")).to_contain_text("A later host")
    cluster.shell(page.locator(".command").text_content().splitlines()[0])
    assert hosts(api)["host-0"] == before["host-0"]
    press(page, "Restore 2 hosts")
    expect_status(page, "Result: 1 refused, 2 restored.")
    del before["host-2"]
    assert hosts(api) == before


def test_all_that_one_release_ended_is_restored_across_pools(visit, tenant, api):
    add_hosts(api, 4)
    api("POST", "pools", {"name": "lab", "cidrs": ["10.1.0.0/24"], "graceSeconds": 3600})
    api("POST", "claims", {"name": "probe", "pool": "lab", "cidr": "10.1.0.5"})
    before = hosts(api)
    together = ["host-1", "host-2", "probe"]
    api("DELETE", "claims/host-0")
    api("POST", "batch", {"atomic": True, "operations": [{"releaseClaim": {"name": name}} for name in together]})
    api("DELETE", "claims/host-3")
    page = visit(f"{tenant}/pools/lab?select=10.1.0.5/32", "user")
    press(selection(page), "Restore…")
    press(page, "Preview all 3")
    press(page, "Restore 3 hosts")
    expect_status(page, "Result: 3 restored.")
    assert hosts(api) == {name: before[name] for name in together}


def test_an_address_in_a_dhcp_range_needs_the_confirmation_of_an_operator(visit, cluster, tenant, api):
    api("POST", "pools", {"name": "office", "cidrs": ["10.3.0.0/24"], "dhcpRanges": ["10.3.0.100-10.3.0.199"]})
    api("POST", "claims", {"name": "printer", "pool": "office", "cidr": "10.3.0.101", "inDhcpRange": True})
    api("DELETE", "claims/printer")
    for role, outcome in ("user", "Refused.*operator"), ("operator", "Ready"):
        page = visit(f"{tenant}/pools/office?select=10.3.0.101/32", role)
        press(page, "Restore…")
        expect_status(page, "Preview: 1 refused.")
        page.get_by_label("No DHCP client has leased").check()
        expect(result(page, "printer")).to_contain_text(re.compile(outcome))
    cluster.shell(page.locator(".command").text_content())
    assert api("GET", "claims/printer")["inDhcpRange"]


def test_search_finds_released_hosts_and_earlier_values_on_request(visit, tenant, api):
    add_hosts(api, 2)
    api("PATCH", "claims/host-0", {"labels": {"mac": "02:00:5e:00:00:99"}})
    api("DELETE", "claims/host-1")
    page = visit(f"{tenant}/search?q=02:00:5e:00:00:00", "user")
    expect(page.get_by_text("Nothing found")).to_be_visible()
    page.get_by_label("Include released hosts and earlier values").check()
    rows = page.locator("tbody tr")
    expect(rows).to_have_text([re.compile("host-0Earlier values.*mac=02:00:5e:00:00:00")])
    expect(rows.get_by_role("button")).to_have_count(0)
    expect(page.get_by_role("main")).to_contain_text("The history goes back to")
    search(page, "host-1.example.org")
    expect(rows).to_have_text([re.compile("host-1Released.*Restore…")])
    follow(page, "host-1")
    expect(rows).to_have_text([re.compile("^Released.*host-1.example.org → none"), re.compile("^Created")])
