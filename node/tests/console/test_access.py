"""Signing in, roles, tenant isolation, and hostile text."""

import csv
import re

import pytest
from playwright.sync_api import expect
from steps import cell, expect_cell, fill, follow, press, search, selection

MARKUP = """=1+1"><img src=x onerror=alert(1)><b id="injected">'&amp;"""
OWNER = "@<script>alert(1)</script>"


def tour(page, tenant, block):
    """Visits every view of the pool `lan`, and yields once each shows its data."""
    views = {
        "": "Top level",
        "/subnets": "Sites and subnets",
        "/hosts": "10.0.0.0/24",
        f"/pools/lan?select={block}": "Since",
        "/pools/lan?tab=claims": "Assigned",
        "/pools/lan?tab=free": "Last address",
        "/pools/lan?tab=history": "Current",
        "/pools/lan?tab=changes": "Created",
        "/pools/lan?tab=settings": "Claim sizes",
        f"/search?q={block}": "Matching sites",
        "/activity": "Site lan created",
        "/cluster": "in sync",
    }
    for route, text in views.items():
        page.evaluate("(hash) => location.assign(hash)", f"#/{tenant}{route}")
        expect(page.locator("#columns")).to_contain_text(text)
        yield route


@pytest.mark.smoke
def test_the_token_is_checked_and_kept_for_the_tab_only(cluster, context):
    assert f"{cluster.urls[1]}/ui/" in cluster.guide
    page = context.new_page()
    page.goto(cluster.urls[1])
    fill(page, Token="wrong")
    press(page, "Sign in")
    expect(page.get_by_role("alert")).not_to_be_empty()
    fill(page, Token=cluster.admin)
    press(page, "Sign in")
    expect(page.get_by_role("heading", level=1)).to_have_text("acme-corp")
    assert context.storage_state() == {"cookies": [], "origins": []}
    other = context.new_page()
    other.goto(page.url)
    expect(other.get_by_label("Token")).to_be_visible()
    press(page, "Sign out")
    expect(page.get_by_label("Token")).to_be_visible()
    assert page.evaluate("sessionStorage.length") == 0


def test_a_revoked_token_leads_back_to_the_sign_in(visit, cluster, tenant):
    page = visit(f"{tenant}/pools/lan", "user")
    name = page.locator(".user").text_content().split()[0]
    cluster.request("DELETE", f"tokens/{name}")
    expect(page.get_by_label("Token")).to_be_visible()
    assert "10.0.0.0" not in page.content()


def test_an_administrator_creates_and_revokes_a_token_and_a_binding(visit, cluster, context, tenant):
    page = visit(f"{tenant}/access")
    dialog = page.get_by_role("dialog")
    press(page, "New token")
    fill(dialog, Name="colleague")
    expect(dialog).to_contain_text(f"token create colleague --role viewer@{tenant} --expires-in 90d")
    press(dialog, "Create token")
    secret = page.locator(".secret").text_content()
    press(dialog, "Done")
    row = page.get_by_role("row").filter(has_text="colleague")
    expect(row).to_contain_text(f"viewer in {tenant}")
    assert secret not in page.content()
    other = context.new_page()
    other.goto(page.url)
    fill(other, Token=secret)
    press(other, "Sign in")
    expect(other.get_by_role("alert")).to_contain_text("admin")
    page.bring_to_front()
    press(row, "Revoke…")
    press(dialog, "Revoke")
    expect(row).to_have_count(0)
    expect(other.get_by_label("Token")).to_be_visible()

    press(page, "New binding")
    fill(dialog, Name="team", Who=MARKUP, Issuer="https://login.example")
    dialog.get_by_label("Role").select_option("admin")
    expect(dialog).to_contain_text("Choose All tenants")
    dialog.get_by_label("Role").select_option("operator")
    expect(dialog).to_contain_text("does not know the issuer")
    press(dialog, "Create binding")
    row = page.get_by_role("row").filter(has_text=MARKUP)
    expect(row).to_contain_text(f"operator in {tenant}")
    assert [binding["group"] for binding in cluster.request("GET", "bindings")["items"]] == [MARKUP]
    press(row, "Delete…")
    press(dialog, "Delete")
    expect(row).to_have_count(0)


@pytest.mark.smoke
def test_a_viewer_sees_no_action_and_no_name_of_another_tenant(visit, cluster, tenant):
    cluster.request("POST", "tenants", {"name": "secret-tenant"})
    cluster.request("PATCH", f"tenants/{tenant}/pools/lan", {"sharedWith": ["secret-tenant"]})
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "own", "pool": "lan"})
    shared = {"name": "lan", "tenant": tenant}
    cluster.request("POST", "tenants/secret-tenant/claims", {"name": "secret-claim", "pool": shared, "owner": "secret-owner"})
    cluster.request("POST", "tenants/secret-tenant/pools", {"name": "secret-pool", "parent": shared, "prefixLength": 24})
    page = visit(tenant, "viewer")
    for block in ["10.0.0.0/24", "10.0.1.0/24", "10.0.2.0/24"]:
        for route in tour(page, tenant, block):
            assert not re.search("secret-|acme-corp|demo", page.content()), route
            buttons = page.locator("#main button:visible, #side button").all_text_contents()
            assert set(buttons) <= {"Export", "Look up", "×"}, route
    page.evaluate("(hash) => location.assign(hash)", f"#/{tenant}/pools/lan")
    expect_cell(page, "10.0.1.0/24", "assigned to another tenant")
    cluster.request("POST", "tenants/secret-tenant/claims", {"name": "secret-later", "pool": shared})
    expect_cell(page, "10.0.3.0/24", "assigned to another tenant")
    cell(page, "10.0.9.0/24").click()
    expect(selection(page)).to_contain_text("Free")
    expect(selection(page).locator("form")).to_have_count(0)
    page.evaluate("location.assign('#/secret-tenant/pools/secret-pool')")
    expect(page.get_by_role("alert")).to_contain_text("Not found")
    for log in "claim-log/secret-claim", "pool-log/secret-pool":
        table = visit(f"secret-tenant/{log}", "viewer").get_by_role("table")
        expect(table).to_contain_text("a subnet shared by another tenant")
        expect(table).not_to_contain_text(tenant)


@pytest.mark.smoke
def test_markup_stays_text_in_every_view_and_formulas_stay_text_in_csv(visit, cluster, tenant):
    text = {"description": MARKUP, "labels": {"<i>": MARKUP}}
    cluster.request("PATCH", f"tenants/{tenant}", text)
    cluster.request("PATCH", f"tenants/{tenant}/pools/lan", text | {"exclude": [{"addresses": "10.0.8.0/21", "reason": MARKUP}]})
    cluster.request("POST", f"tenants/{tenant}/claims", text | {"name": "javascript:x", "pool": "lan", "owner": OWNER})
    page = visit(tenant, "operator")
    for route in tour(page, tenant, "10.0.0.0/24"):
        expect(page.locator("#injected, body script, #columns img, a[href^='javascript']")).to_have_count(0)
        if route not in ["/activity", "/cluster"]:
            expect(page.get_by_role("main")).to_contain_text(MARKUP)
    search(page, MARKUP)
    expect(page.get_by_role("heading", level=1)).to_contain_text(MARKUP)
    follow(page, "javascript:x")
    expect(selection(page)).to_contain_text(f"{OWNER}Note{MARKUP}Labels<i>={MARKUP}")
    follow(page, "Addresses")
    with page.expect_download() as download:
        press(page, "Export")
    with open(download.value.path(), encoding="utf-8-sig", newline="") as file:
        row = next(csv.DictReader(file))
    assert (row["cidr"], row["description"], row["owner"]) == ("10.0.0.0/24", f"'{MARKUP}", f"'{OWNER}")
