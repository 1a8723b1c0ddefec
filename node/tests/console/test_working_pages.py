"""Adding, editing and moving on the pages Subnets and Hosts."""

import pytest
from playwright.sync_api import expect
from steps import fill, follow, press
from test_bulk import box, expect_status, result
from test_subnets import column, create


@pytest.fixture
def read(cluster, tenant):
    """Creates ten hosts from 10.0.1.11 in `old`, and one at 10.0.2.13 in `new`. Returns a function that lists objects."""
    for third, name in [(1, "old"), (2, "new")]:
        create(cluster, tenant, "pools", name=name, parent="lan", cidr=f"10.0.{third}.0/24", gateway="first")
    hosts = [{"name": f"pc{n}", "pool": "old", "cidr": f"10.0.1.{11 + n}/32"} for n in range(10)]
    hosts.append({"name": "nas", "pool": "new", "cidr": "10.0.2.13/32", "labels": {"rack": "r10"}})
    create(cluster, tenant, "batch", atomic=True, operations=[{"createClaim": host} for host in hosts])
    return lambda kind: {it["name"]: it for it in cluster.request("GET", f"tenants/{tenant}/{kind}")["items"]}


def open_for_all(page, action):
    box(page, "this page").check()
    press(page, action)
    return page.get_by_role("dialog")


def addresses(read):
    return [it["status"]["allocatedCIDR"].removesuffix("/32") for name, it in read("claims").items() if name != "nas"]


@pytest.mark.usefixtures("read")
def test_a_label_is_set_on_many_hosts_becomes_a_column_and_filters(visit, tenant):
    page = visit(tenant, "user")
    follow(page, "Hosts")
    page.get_by_text("Columns", exact=True).click()
    page.get_by_label("rack column").uncheck()
    page.reload()
    page.get_by_label("Filter").press_sequentially("pc")
    expect(column(page, "Name")).to_have_count(10)
    expect(column(page, "rack")).to_have_count(0)
    fill(open_for_all(page, "Edit…"), Set_labels="rack = r1")
    press(page, "Save 10 hosts")
    expect_status(page, "Result: 10 saved.")
    press(page, "Close")
    fill(page, Filter="")
    expect(column(page, "rack")).to_have_text(["r1"] * 10 + ["r10"])
    column(page, "rack").get_by_role("link").first.click()
    expect(page.get_by_label("Filter")).to_have_value("rack=r1")
    expect(column(page, "rack")).to_have_text(["r1"] * 10)
    open_for_all(page, "Release…")
    press(page, "Release 10 hosts")
    expect_status(page, "Result: 10 released.")


@pytest.mark.smoke
def test_renumbered_hosts_get_the_previewed_address_or_stay(visit, cluster, tenant, read):
    page = visit(f"{tenant}/hosts?subnet=old", "user")
    open_for_all(page, "Move…").get_by_label("New subnet").select_option("new")
    expect_status(page, "Preview: 10 ready.")
    expect(result(page, "pc9")).to_contain_text("Address: 10.0.1.20 → 10.0.2.11Gateway: 10.0.1.1 → 10.0.2.1")
    create(cluster, tenant, "claims", name="quick", pool="new", cidr="10.0.2.2/32")
    press(page, "Move 10 hosts")
    expect_status(page, "Result: 1 refused, 9 moved.")
    assert addresses(read)[:10] == ["10.0.1.11", *(f"10.0.2.{n}" for n in range(3, 12))]


def test_renumbering_keeps_host_parts_or_counts_from_an_address(visit, cluster, tenant, read):
    create(cluster, tenant, "pools", name="tiny", parent="lan", cidr="10.0.3.0/29", gateway="first")
    page = visit(f"{tenant}/hosts?subnet=old", "user")
    dialog = open_for_all(page, "Move…")
    for subnet, mode, outcome in [
        ("old", "next", "10 no change."),
        ("tiny", "next", "5 refused, 5 ready."),
        ("tiny", "keep", "10 refused."),
        ("new", "keep", "1 refused, 9 ready."),
    ]:
        dialog.get_by_label("New subnet").select_option(subnet)
        dialog.get_by_label("Addresses").select_option(mode)
        expect_status(page, f"Preview: {outcome}")
    expect(result(page, "pc9")).to_contain_text("10.0.1.20 → 10.0.2.20")
    dialog.get_by_label("Addresses").select_option("from")
    for start, outcome in [("10.0.9.1", "address in 10.0.2.0/24"), ("10.0.2.250", "5 refused"), ("10.0.2.50", "10 ready.")]:
        fill(dialog, First_address=start)
        expect_status(page, outcome)
    cluster.shell(dialog.locator(".command").text_content().splitlines()[0])
    press(page, "Move 10 hosts")
    expect_status(page, "Result: 10 moved.")
    assert addresses(read) == [f"10.0.2.{n}" for n in range(50, 60)]


def test_subnets_are_edited_together_unless_they_have_changed(visit, cluster, tenant, read):
    page = visit(f"{tenant}/subnets", "operator")
    dialog = open_for_all(page, "Edit…")
    fill(dialog, Set_labels="vlan=7")
    expect_status(page, "its own VLAN")
    fill(dialog, Set_labels="floor=<b>2</b>", Note="mine")
    expect_status(page, "Preview: 3 ready.")
    cluster.shell(dialog.locator(".command").text_content().splitlines()[0].replace("mine", "theirs"))
    press(page, "Save 3 subnets")
    expect_status(page, "Result: 1 refused, 2 saved.")
    expect(column(page, "floor")).to_have_text(["<b>2</b>"] * 3)
    assert [pool["description"] for pool in read("pools").values()] == ["theirs", "mine", "mine"]


def test_subnets_move_to_another_site_after_a_lost_response(visit, cluster, tenant, read):
    def lose_response(route):
        route.fetch()
        route.abort()

    create(cluster, tenant, "pools", name="paris", cidrs=["10.7.0.0/16"], defaultPrefixLength=24, vlanDomain="fr")
    before = addresses(read)
    page = visit(f"{tenant}/subnets?show=subnets", "operator")
    open_for_all(page, "Move…").get_by_label("New site", exact=True).select_option("paris")
    for text in ["Site: lan → paris", "lan loses", "paris gains", "VLAN domain: none → fr"]:
        expect(result(page, "new")).to_contain_text(text)
    page.route("**/move", lose_response, times=1)
    press(page, "Move 2 subnets")
    expect_status(page, "Result: 1 outcome unknown, 1 not sent.")
    press(page, "Try again")
    expect_status(page, "Result: 2 moved.")
    expect(column(page, "Site")).to_have_text(["paris", "paris"])
    assert addresses(read) == before


def test_a_subnet_does_not_move_if_the_effects_have_changed(visit, cluster, tenant, read):
    create(cluster, tenant, "pools", name="paris", cidrs=["10.7.0.0/16"], defaultPrefixLength=24)
    page = visit(f"{tenant}/subnets?show=subnets", "operator")
    open_for_all(page, "Move…").get_by_label("New site", exact=True).select_option("paris")
    expect_status(page, "Preview: 2 ready.")
    cluster.request("PATCH", f"tenants/{tenant}/pools/paris", {"routes": [{"dst": "192.0.2.0/24"}]})
    press(page, "Move 2 subnets")
    expect_status(page, "Result: 2 refused.")
    assert read("pools")["old"]["parent"] == "lan"


def test_a_site_moves_to_another_vrf_with_its_selected_subnets(visit, tenant, read):
    page = visit(f"{tenant}/subnets", "operator")
    dialog = open_for_all(page, "Move…")
    dialog.get_by_label("New site", exact=True).select_option("-")
    fill(dialog, New_VRF="red")
    expect(result(page, "old")).to_contain_text("moves with it")
    press(page, "Move 1 subnet")
    expect(column(page, "VRF")).to_have_text(["red"] * 3)
    assert read("pools")["old"]["parent"] == "lan"


def test_the_empty_pages_offer_the_next_step(visit, cluster, tenant):
    def expect_dialogs(*names):
        for name in names:
            press(page, name)
            press(page.get_by_role("dialog"), "Cancel")

    cluster.request("DELETE", f"tenants/{tenant}/pools/lan")
    page = visit(f"{tenant}/subnets", "operator")
    expect(page.get_by_text("There are no subnets yet").first).to_be_visible()
    expect_dialogs("Add a site", "Add a subnet", "Import a sheet")
    follow(page, "Hosts")
    expect(page.get_by_text("There are no hosts yet").first).to_be_visible()
    expect_dialogs("Add a subnet")
    create(cluster, tenant, "pools", name="office", cidrs=["10.0.0.0/24"])
    expect_dialogs("Add a host")


def test_a_phone_shows_the_tenant_and_the_first_claim(visit):
    page = visit("acme-corp/pools/berlin-lan?tab=claims")
    page.set_viewport_size({"width": 390, "height": 700})
    expect(page.locator("tbody tr").first).to_be_in_viewport(ratio=1)
    assert page.get_by_label("Tenant").bounding_box()["width"] >= 100
    assert page.evaluate("document.documentElement.scrollWidth") == 390
    press(page, "Options")
    expect(page.get_by_label("Within")).to_be_visible()
