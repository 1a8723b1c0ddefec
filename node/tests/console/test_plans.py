"""Resizing, splitting and merging pools, with their previews."""

import pytest
from playwright.sync_api import expect
from steps import expect_cell, fill, press
from test_forms import choose


def office(cluster, tenant):
    """Creates a child pool with one host, and returns the host's request."""
    pool = {"name": "office", "parent": "lan", "cidr": "10.0.0.0/24", "defaultPrefixLength": 32, "gateway": "first"}
    cluster.request("POST", f"tenants/{tenant}/pools", pool)
    claim = {"name": "printer", "pool": "office", "cidr": "10.0.0.200/32"}
    cluster.request("POST", f"tenants/{tenant}/claims", claim)
    return claim


@pytest.mark.smoke
def test_a_resize_draws_its_preview_and_applies_only_what_it_showed(visit, cluster, tenant):
    office(cluster, tenant)
    page = visit(f"{tenant}/pools/office", "operator")
    dialog = page.get_by_role("dialog")
    choose(page, "Resize")
    fill(dialog, Networks="10.0.0.0/25")
    expect(dialog).to_contain_text("printer")
    fill(dialog, Networks="10.0.0.0/23")
    expect(dialog.get_by_role("figure", name="Before")).to_contain_text("office 10.0.0.0/24")
    expect(dialog.get_by_role("figure", name="After")).to_contain_text("office 10.0.0.0/23")
    expect(dialog).to_contain_text("printer (10.0.0.200): subnet 10.0.0.0/24 → 10.0.0.0/23")
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "late", "pool": "office"})
    press(dialog, "Resize")
    expect(dialog).to_contain_text("nothing was saved")
    expect(dialog).to_contain_text("changes for 2 hosts")
    press(dialog, "Resize")
    expect(page.get_by_role("heading", level=1)).to_contain_text("10.0.0.0/23")


def test_a_pool_is_split_and_merged_again_under_its_host(visit, cluster, tenant):
    claim = office(cluster, tenant)
    page = visit(f"{tenant}/pools/office", "operator")
    dialog = page.get_by_role("dialog")
    choose(page, "Split")
    fill(dialog, Names="a\nb")
    expect(dialog.get_by_role("figure", name="After")).to_contain_text("b 10.0.0.128/25")
    expect(dialog).to_contain_text("pool split office --length 25 --names a,b")
    press(dialog, "Split")
    expect(page.get_by_role("heading", level=1)).to_contain_text("lan")
    assert cluster.request("POST", f"tenants/{tenant}/claims", claim)["status"]["pool"] == "b"

    cluster.request("PATCH", f"tenants/{tenant}/pools/b", {"graceSeconds": 60})
    page = visit(f"{tenant}/pools/a", "operator")
    dialog = page.get_by_role("dialog")
    choose(page, "Merge")
    fill(dialog, Subnets_to_absorb="b")
    expect(dialog).to_contain_text("b: graceSeconds 60")
    press(dialog, "Merge")
    expect_cell(page, "10.0.0.200/32", "assigned to printer")
