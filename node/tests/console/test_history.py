"""Who held an address on a date, and what Activity and the change logs say about a change."""

import re
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from playwright.sync_api import expect
from steps import fill, follow, navigate, press, search, selection


def test_a_day_lists_all_its_holders_and_days_before_the_history_are_unknown(visit, cluster, context, tenant):
    claims = f"tenants/{tenant}/claims"
    cluster.request("POST", claims, {"name": "first", "pool": "lan", "cidr": "10.0.0.5"})
    cluster.request("DELETE", f"{claims}/first")
    second = cluster.request("POST", claims, {"name": "second", "pool": "lan", "cidr": "10.0.0.5"})
    # It is about noon in this zone, so the test does not cross midnight.
    claimed = datetime.fromisoformat(second["status"]["allocatedAt"])
    zone = f"Etc/GMT{(claimed.hour - 12) or 1:+d}"
    today = claimed.astimezone(ZoneInfo(zone)).date()
    page = visit(tenant, "viewer")
    context.new_cdp_session(page).send("Emulation.setTimezoneOverride", {"timezoneId": zone})
    page.reload()
    answer, holders = page.locator(".past"), page.get_by_role("table", name="Holders")
    search(page, "who held 10.0.0.5 last week?")
    follow(page, "Look up 10.0.0.5, now or at a date")
    follow(page, "Last week")
    expect(answer).to_contain_text("Who held it before that is unknown")
    expect(answer).not_to_contain_text(re.compile("free|No holder|second", re.IGNORECASE))

    fill(page, Who_held_it_on=str(today), **{"Until (optional)": ""})
    press(page, "Look up")
    expect(holders).to_contain_text(re.compile("first.*released by .*second.*Still holds it"))
    expect(answer).to_contain_text(f"Times are in {zone}")
    assert page.url.endswith(f"search?q=10.0.0.5&on={today}")

    for query, words in [
        (f"q=10.0.0.6&on={today}", "No holder is recorded from"),
        (f"q=10.0.0.5&on={today + timedelta(days=1)}", "in the future"),
        ("q=10.0.0.5&on=2026-02-31", "not valid"),
        (f"q=10.0.0.5&on={today}&until=2020-01-01", "before the first"),
        (f"q=second&on={today}", "only to an address"),
    ]:
        navigate(page, f"{tenant}/search?{query}")
        expect(answer).to_contain_text(words)

    page.clock.set_fixed_time(claimed + timedelta(days=1))
    navigate(page, f"{tenant}/search?q=10.0.0.5&on={today + timedelta(days=1)}")
    expect(holders.locator("tbody tr")).to_have_text([re.compile("^second")])
    expect(answer).not_to_contain_text("unknown")


def test_every_view_shows_an_edit_a_rename_and_a_move_with_the_values_of_that_time(visit, cluster, tenant):
    claims, old, new = f"tenants/{tenant}/claims", "02:00:5e:00:00:01", "02:00:5e:00:00:02"
    cluster.request("POST", claims, {"name": "web", "pool": "lan", "cidr": "10.0.0.5", "labels": {"mac": old}})
    status = cluster.request("PATCH", f"{claims}/web", {"labels": {"mac": new}, "description": "<b>new</b>"})["status"]
    status = cluster.request("POST", f"{claims}/web/rename", {"name": "www", "generation": status["generation"]})["status"]
    cluster.request("POST", f"{claims}/www/move", {"cidr": "10.0.0.6", "generation": status["generation"]})
    cluster.request("PATCH", f"{claims}/www", {"description": "last"})
    page = visit(f"{tenant}/pools/lan?select=10.0.0.5/32", "user")
    values, edit = f"Until .*: {old}Then: {new} · <b>new</b>", f"MAC address: {old} → {new}"

    def expect_rows(table, *patterns):
        rows = page.get_by_role("table", name=table).locator("tbody tr")
        expect(rows).to_have_text([re.compile(pattern) for pattern in patterns])

    expect(selection(page)).to_contain_text(re.compile(f"wwwmoved by .*webrenamed by .*{values}"))
    expect(selection(page)).not_to_contain_text(re.compile("Restore|Released"))
    follow(selection(page), "Change log")
    expect_rows(
        "Change log",
        "^Edited.*Note: <b>new</b> → lastbootstrap",
        "^Moved.*Address: 10.0.0.5/32 → 10.0.0.6/32",
        "^Renamed.*Name: web → www",
        f"^Editedweb.*{edit}",
        f"^Createdweb.*none → {old}",
    )
    navigate(page, f"{tenant}/pools/lan?tab=history")
    expect_rows("History", f"web{values}.*Renamed$", "www.*<b>new</b>.*Moved$", "Then: .*last.*Current$")
    expect(page.get_by_role("main")).to_contain_text("The history goes back to")
    search(page, "10.0.0.5")
    follow(page, "Last 7 days")
    expect_rows("Holders", f"^web{values}.*renamed by", "^www.*moved by")
    follow(page, "Activity")
    expect(page.get_by_role("table")).to_contain_text(re.compile(f"</b> → last.*www moved from.*web renamed to.*{edit}"))


def test_a_day_shows_only_its_own_values_and_says_which_are_unknown(visit, tenant):
    def day(number):
        return f"2024-03-{number:02}T12:00:00Z"

    # A real history cannot span days within a test, or begin before an upgrade.
    holding = {"claim": "web", "cidr": "10.0.0.5/32", "pool": "lan", "space": "default", "from": day(1), "to": day(20)}
    earlier = [{"to": day(8), "description": "first"}, {"to": day(12), "description": "second"}]
    holding |= {"valuesUnknownBefore": day(4), "earlier": earlier, "earlierOmitted": True, "description": "last"}
    edit = {"at": day(4), "type": "edited", "name": "web", "fields": [], "valuesUnknown": True}
    reach = {"historySince": day(1), "historyGaps": [{"from": day(17), "to": day(19)}]}
    page = visit(tenant, "viewer")
    page.route("**/history?*", lambda route: route.fulfill(json={"items": [holding], **reach}))
    page.route("**/changes?*", lambda route: route.fulfill(json={"items": [edit], **reach}))
    holders = page.get_by_role("table", name="Holders")
    for days, lines in [
        ("on=2024-03-02", ["labels and note unknown"]),
        ("on=2024-03-06", ["first"]),
        ("on=2024-03-06&until=2024-03-10", ["first", "second"]),
        ("on=2024-03-15", ["later edits"]),
        ("on=2024-03-15&until=2024-03-22", ["later edits", "last"]),
    ]:
        navigate(page, f"{tenant}/search?q=10.0.0.5&{days}")
        expect(holders.locator("td:first-child small")).to_have_text([re.compile(line) for line in lines])
        expect(page.get_by_text("restored from a backup")).to_have_count(int("03-22" in days))
    follow(holders, "web")
    expect(page.get_by_role("table", name="Change log")).to_contain_text("Values unknown")
    expect(page.get_by_role("main")).to_contain_text("restored from a backup")


@pytest.mark.smoke
def test_the_change_log_of_a_pool_is_live_and_outlives_the_pool(visit, cluster, tenant):
    lan = f"tenants/{tenant}/pools/lan"
    page = visit(f"{tenant}/pools/lan?tab=changes", "viewer")
    newest = page.locator("tbody tr").first
    expect(newest).to_contain_text("Created")
    cluster.request("PATCH", lan, {"description": "Office", "graceSeconds": 60, "dns": {"nameservers": ["10.0.0.53"]}})
    for words in "Note: none → Office", "→ 60", "10.0.0.53", "bootstrap":
        expect(newest).to_contain_text(words)
    follow(page, "Map")
    follow(page, "What changed?")
    expect(page.get_by_role("main")).to_contain_text("The history goes back to")
    cluster.request("DELETE", lan)
    expect(newest).to_contain_text(re.compile("^Deleted.*Office → none"))


def test_a_batch_that_replaces_a_claim_is_not_shown_as_a_rename(visit, cluster, tenant):
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "old", "pool": "lan"})
    operations = [{"releaseClaim": {"name": "old"}}, {"createClaim": {"name": "new", "pool": "lan", "cidr": "10.0.0.0/24"}}]
    cluster.request("POST", f"tenants/{tenant}/batch", {"atomic": True, "operations": operations})
    page = visit(f"{tenant}/activity")
    expect(page.get_by_role("table")).to_contain_text(re.compile("assigned to new.*released from old"))
