"""Changing things: forms, their refusals and their commands."""

import re

import pytest
from playwright.sync_api import expect
from steps import cell, expect_cell, fill, follow, press, selection

AWKWARD = '-it\'s $(echo x) `y` "z" \\ *; & !1'


def choose(page, action):
    """Runs an action from the menu of a pool's page."""
    press(page, "More")
    page.get_by_role("menuitem", name=action, exact=True).click()


@pytest.mark.smoke
def test_a_claim_by_click_appears_in_a_second_window_and_is_released(visit, tenant):
    first, second = visit(f"{tenant}/pools/lan", "user"), visit(f"{tenant}/pools/lan", "viewer", node=2)
    expect_cell(second, "10.0.5.0/24", "free")
    cell(first, "10.0.5.0/24").click()
    fill(selection(first), Name="web")
    press(first, "Assign this block")
    expect_cell(second, "10.0.5.0/24", "assigned to web")
    press(first, "Release…")
    press(first.get_by_role("dialog"), "Release")
    expect_cell(second, "10.0.5.0/24", "free")
    follow(second, "Activity")
    expect(second.get_by_role("table")).to_contain_text(re.compile(r"released from web.*user-\d+.*assigned to web.*user-\d+"))


def test_refusals_appear_at_their_field_and_change_nothing(visit, cluster, tenant):
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "taken", "pool": "lan", "prefixLength": 24})
    page = visit(f"{tenant}/pools/lan", "user")
    press(page, "Assign a block")
    dialog = page.get_by_role("dialog")
    expect(dialog).to_contain_text("You will get 10.0.1.0/24")
    name, size = dialog.get_by_label("Name", exact=True), dialog.get_by_label("Size")
    for text, message in [("", "required"), ("a b", "Allowed"), ("taken", "already has 10.0.0.0/24")]:
        name.fill(text)
        press(dialog, "Assign")
        expect(name).to_have_accessible_description(re.compile(message))
    name.fill("new")
    size.select_option("16")
    expect(size).to_have_accessible_description(re.compile("/16"))
    assert len(cluster.request("GET", f"tenants/{tenant}/claims")["items"]) == 1
    size.select_option("26")
    dialog.get_by_label("Reserve only").check()
    press(dialog, "Assign")
    expect(selection(page)).to_contain_text(re.compile(r"10\.0\.1\.0/26.*Reserved.*new"))


@pytest.mark.smoke
def test_a_release_leaves_a_newer_generation_alone(visit, cluster, tenant):
    claims = f"tenants/{tenant}/claims"
    cluster.request("POST", claims, {"name": "web", "pool": "lan"})
    page = visit(f"{tenant}/pools/lan?select=10.0.0.0/24", "user")
    press(page, "Release…")
    cluster.request("DELETE", f"{claims}/web")
    newer = cluster.request("POST", claims, {"name": "web", "pool": "lan"})
    press(page.get_by_role("dialog"), "Release")
    expect(page.get_by_text("had already been released").first).to_be_visible()
    assert cluster.request("GET", f"{claims}/web")["status"]["generation"] == newer["status"]["generation"]


def test_an_empty_tenant_leads_to_a_pool_which_can_be_edited_drained_and_deleted(visit, cluster):
    cluster.request("POST", "tenants", {"name": "empty"})
    page = visit("empty", "operator")
    dialog, main = page.get_by_role("dialog"), page.get_by_role("main")
    press(page, "Add a subnet")
    fill(dialog, Name="site", Network="10.1.0.1/16")
    expect(dialog.get_by_label("Network", exact=True)).to_have_attribute("aria-invalid", "true")
    fill(dialog, Network="10.1.0.0/16")
    press(dialog, "Add subnet")
    choose(page, "Edit subnet")
    fill(dialog, Note="Main site", Networks="10.1.0.0/16\n10.9.0.0/24")
    press(dialog, "Save")
    expect_cell(page, "10.9.0.7/32", "free")
    expect_cell(page, "10.9.0.0/32", "reserved")
    expect(main).to_contain_text("Main site")
    follow(page, "Settings")
    press(page, "Drain…")
    press(dialog, "Drain")
    expect(page.get_by_role("heading", level=1)).to_contain_text("Draining")
    press(page, "Delete…")
    press(dialog, "Delete subnet")
    expect(main).to_contain_text("Start your address plan")


def test_the_commands_that_forms_show_work_in_a_shell(visit, cluster, tenant):
    page = visit(f"{tenant}/pools/lan?select=10.0.0.0/24")
    dialog = page.get_by_role("dialog")

    def run(button, shows, **fields):
        (choose if button in ("Edit site", "Assign a block") else press)(page, button)
        if fields.keys() & {"Labels", "Excluded"} and button != "Edit":
            dialog.get_by_text("More options").click()
        fill(dialog, **fields)
        expect(dialog.locator(".command code")).to_contain_text(shows)
        cluster.shell(dialog.locator(".command code").text_content())
        page.keyboard.press("Escape")

    def show(path):
        return cluster.request("GET", f"tenants/{tenant}/{path}")

    run(
        "Edit site",
        "--grace 60",
        Networks="10.0.0.0/16\n10.7.0.0/24",
        Note=AWKWARD,
        Excluded="10.0.9.1-10.0.9.5",
        Grace_period="60",
    )
    pool = show("pools/lan")
    assert (pool["description"], pool["graceSeconds"], len(pool["cidrs"]), len(pool["exclude"])) == (AWKWARD, 60, 2, 1)
    run("Assign a block", "--ttl 600", Name="web", Note=AWKWARD, Owner="a'b/$c", Labels=f"k={AWKWARD}\nold=1", Lease="600")
    claim = show("claims/web")
    assert (claim["description"], claim["owner"], claim["labels"]) == (AWKWARD, "a'b/$c", {"k": AWKWARD, "old": "1"})
    run("Edit", "--remove-label", Note="", Labels="k=v")
    claim = show("claims/web")
    assert (claim.get("description", ""), claim["labels"]) == ("", {"k": "v"})
    run("Release…", "--generation")
    run("Free now…", "reclaim")
    expect_cell(page, "10.0.0.0/24", "free")
    run("Add a subnet", "--gateway last", Name="child", Gateway="last")
    page.evaluate("(hash) => location.assign(hash)", f"#/{tenant}/pools/child?tab=settings")
    run("Drain…", "pool drain")
    run("Stop draining…", "--end")
    expect(page.get_by_role("button", name="Drain…", exact=True)).to_be_visible()
    run("Delete…", "pool delete")
    assert [pool["name"] for pool in show("pools")["items"]] == ["lan"]
