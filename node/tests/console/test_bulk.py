"""Selecting claims in a pool's table, and editing or releasing them together."""

import re

import pytest
from playwright.sync_api import expect
from steps import fill, follow, press


@pytest.fixture
def seed(cluster, tenant):
    def create(names, **fields):
        operations = [{"createClaim": {"name": name, "pool": "lan", "prefixLength": 32} | fields} for name in names]
        cluster.request("POST", f"tenants/{tenant}/batch", {"atomic": True, "operations": operations})

    return create


@pytest.fixture
def claims(cluster, tenant):
    return lambda: {claim["name"]: claim for claim in cluster.request("GET", f"tenants/{tenant}/claims?limit=1000")["items"]}


def box(page, name):
    return page.get_by_role("checkbox", name=f"Select {name}", exact=True)


def result(page, name):
    return page.get_by_role("dialog").get_by_role("row").filter(has=page.get_by_text(name, exact=True))


def expect_status(page, text):
    expect(page.get_by_role("dialog").get_by_role("status")).to_contain_text(text)


def test_an_edit_sets_clears_and_keeps_fields_and_its_commands_do_the_same(visit, cluster, tenant, seed, claims):
    seed(["a", "b", "c", "d"], description="old", owner="ops", labels={"env": "test", "rack": "1", "keep": "me"})
    page = visit(f"{tenant}/pools/lan?tab=claims", "user")
    box(page, "a").click()
    box(page, "c").click(modifiers=["Shift"])
    press(page, "Edit…")
    dialog = page.get_by_role("dialog")
    expect(dialog.get_by_role("button", name="Save 3 hosts")).to_be_disabled()
    for labels, problem in [("env", "key=value"), ("mac=02:00:5e:10:00:01", "own mac"), ("k=" + "v" * 256, "3 refused")]:
        fill(dialog, Set_labels=labels)
        expect_status(page, problem)
    fill(dialog, Set_labels="env=<b>prod</b>", Owner="web team")
    expect_status(page, "3 refused")
    fill(dialog, Owner="web")
    dialog.get_by_label("Clear the note").check()
    dialog.get_by_label("rack").check()
    expect(result(page, "b")).to_contain_text("Owner: ops → webNote: old → noneenv: test → <b>prod</b>rack: 1 → none")
    expect_status(page, "Preview: 3 ready.")
    assert claims()["a"]["description"] == "old"
    commands = dialog.locator(".command").text_content()
    dialog.get_by_label("Owner").press("Enter")
    expect_status(page, "Result: 3 saved.")
    expect(dialog.get_by_role("button", name="Close")).to_be_focused()

    def fields(claim):
        return claim["owner"], claim.get("description"), claim["labels"]

    wanted = ("web", None, {"env": "<b>prod</b>", "keep": "me"})
    assert [fields(claim) == wanted for claim in claims().values()] == [True, True, True, False]
    generation = claims()["d"]["status"]["generation"]
    for command in commands.splitlines()[:2]:
        cluster.shell(re.sub(r"--generation \d+", f"--generation {generation}", command.replace(" a ", " d ")))
    assert fields(claims()["d"]) == wanted


@pytest.mark.parametrize("action", ["Edit", "Release"])
@pytest.mark.smoke
def test_only_claims_that_are_still_as_they_were_selected_are_written(visit, cluster, tenant, seed, claims, action):
    def interfere(changed, recreated, renamed):
        path = f"tenants/{tenant}/claims"
        cluster.request("PATCH", f"{path}/{changed}", {"description": "theirs"})
        cluster.request("DELETE", f"{path}/{recreated}")
        seed([recreated], description="theirs")
        generation = claims()[renamed]["status"]["generation"]
        cluster.request("POST", f"{path}/{renamed}/rename", {"name": f"{renamed}-new", "generation": generation})

    seed("abcdefgh")
    page = visit(f"{tenant}/pools/lan?tab=claims", "user")
    box(page, "this page").check()
    interfere("a", "b", "c")
    expect(box(page, "c-new")).to_be_enabled()
    expect(page.get_by_text("Changed since you selected them: a, b.")).to_be_visible()
    expect(box(page, "b")).not_to_be_checked()
    press(page, f"{action}…")
    if action == "Edit":
        fill(page.get_by_role("dialog"), Note="mine", Owner="me")
    expect_status(page, "Preview: 3 refused, 5 ready.")
    interfere("d", "e", "f")
    before = claims()
    page.get_by_role("button", name=re.compile("5 hosts")).click()
    expect_status(page, "Result: 6 refused, 2 ")
    for names, reason in [("ad", "was changed"), ("be", "added again"), ("cf", "released or renamed")]:
        for name in names:
            expect(result(page, name)).to_contain_text(reason)
    after = claims()
    assert {name for name in before if before[name] != after.get(name)} == {"g", "h"}
    assert after.get("g", {}).get("description") == ("mine" if action == "Edit" else None)


@pytest.mark.parametrize("method", ["PATCH", "POST", "DELETE"])
def test_a_lost_response_is_reported_as_unknown_and_is_safe_to_retry(visit, tenant, seed, claims, method):
    def lose_response(route):
        if route.request.method != method or "dryRun" in route.request.url:
            return route.fallback()
        route.fetch()
        route.abort()

    seed("abcde")
    page = visit(f"{tenant}/pools/lan?tab=claims", "user")
    box(page, "this page").check()
    press(page, "Release…" if method == "DELETE" else "Edit…")
    if method != "DELETE":
        fill(page.get_by_role("dialog"), Note="mine", Owner="me")
    page.route("**/claims/**", lose_response)
    page.get_by_role("button", name=re.compile("5 hosts")).click()
    expect_status(page, "Result: 3 outcome unknown, 2 not sent. It is safe to try again.")
    page.unroute("**/claims/**")
    press(page, "Try again")
    expect_status(page, "Result: 5 released." if method == "DELETE" else "Result: 5 saved.")
    assert [(claim["owner"], claim["description"]) for claim in claims().values()] == [("me", "mine")] * 5 * (method != "DELETE")


def test_all_that_match_spans_pages_skips_other_rows_and_has_a_limit(visit, cluster, tenant, seed, claims):
    cluster.request("PATCH", f"tenants/{tenant}/pools/lan", {"graceSeconds": 3600})
    seed(f"db-{n}" for n in range(970))
    seed(f"web-{n}" for n in range(61))
    cluster.request("DELETE", f"tenants/{tenant}/claims/web-0")
    cluster.request("POST", f"tenants/{tenant}/pools", {"name": "web-pool", "parent": "lan", "prefixLength": 24})
    page = visit(f"{tenant}/pools/lan?tab=claims", "user")
    box(page, "db-0").check()
    press(page, "Select all that match")
    expect(page.get_by_text("Too many rows match. You can select at most 1,000 rows.")).to_be_visible()
    fill(page, Name="WEB")
    page.keyboard.press("Enter")
    rows = page.locator("tbody tr")
    expect(rows.first).to_contain_text("In grace period")
    expect(rows.first.get_by_role("checkbox")).to_have_count(0)
    expect(rows).to_have_count(50)
    expect(page.get_by_text("1 selected")).to_have_count(0)
    press(page, "Select all that match")
    expect(page.get_by_role("group", name="Selected rows")).to_contain_text(re.compile("60 selected.*Skipped 2 rows"))
    follow(page, "Next")
    expect(rows).to_have_count(12)
    box(page, "web-60").uncheck()
    press(page, "Release…")
    press(page, "Release 59 hosts")
    expect_status(page, "Result: 59 released.")
    assert [name for name in claims() if "web" in name] == ["web-60"]


def test_of_500_hosts_30_are_edited_and_10_released_while_a_second_window_changes_one(visit, tenant, seed, claims):
    seed(f"host-{n:03}" for n in range(500))
    page = visit(f"{tenant}/pools/lan?tab=claims", "user")
    box(page, "host-000").click()
    box(page, "host-029").click(modifiers=["Shift"])
    press(page, "Edit…")
    fill(page.get_by_role("dialog"), Note="mine")
    expect_status(page, "Preview: 30 ready.")
    other = visit(f"{tenant}/pools/lan?select={claims()['host-007']['status']['allocatedCIDR']}", "user")
    press(other, "Edit")
    fill(other.get_by_role("dialog"), Note="theirs")
    press(other, "Save")
    expect(other.get_by_text("Saved host-007.")).to_be_visible()
    other.close()
    press(page, "Save 30 hosts")
    expect_status(page, "Result: 1 refused, 29 saved.")
    expect(result(page, "host-007")).to_contain_text("It was changed after you selected it.")
    press(page, "Close")
    box(page, "host-040").click()
    box(page, "host-049").click(modifiers=["Shift"])
    press(page, "Release…")
    press(page, "Release 10 hosts")
    expect_status(page, "Result: 10 released.")
    notes = {f"host-{n:03}": "mine" if n < 30 else None for n in range(500) if not 40 <= n < 50} | {"host-007": "theirs"}
    assert {name: claim.get("description") for name, claim in claims().items()} == notes


def test_selecting_all_applies_the_filter_that_was_just_typed(visit, tenant, seed):
    seed(["web-1", "web-2", "db-1"])
    page = visit(f"{tenant}/pools/lan?tab=claims", "user")
    expect(box(page, "db-1")).to_be_enabled()
    fill(page, Name="web")
    press(page, "Select all that match")
    expect(box(page, "db-1")).to_have_count(0)
    expect(page.get_by_text("2 selected")).to_be_visible()
