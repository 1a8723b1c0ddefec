"""Importing pasted cells and text files. unit/ tests the rules that need no browser."""

import re

import pytest
from playwright.sync_api import expect
from steps import navigate, press


def open_import(page):
    page.get_by_role("button", name="Import a sheet").first.click()
    return page.get_by_role("dialog")


def paste(page, rows):
    """Enters rows as a spreadsheet copies them, and accepts the proposed columns. Returns the dialog."""
    dialog = open_import(page)
    # `fill` enters one line after the other, which takes minutes for many rows.
    script = "(field, text) => { field.value = text; field.dispatchEvent(new Event('input', { bubbles: true })); }"
    dialog.get_by_label("Pasted cells").evaluate(script, "".join("\t".join(row) + "\r\n" for row in rows))
    press(dialog, "Preview")
    return dialog


def expect_status(dialog, text):
    expect(dialog.get_by_role("status")).to_contain_text(text)


def add(dialog, what):
    """Expects every row to succeed."""
    press(dialog, f"Add {what}")
    expect(dialog.get_by_role("status")).to_have_text(re.compile(r"^[\d,]+ added\.$"))


def expect_rows(dialog, *patterns):
    expect(dialog.locator(".import-rows tbody tr")).to_have_text([re.compile(pattern, re.S) for pattern in patterns])


def pools(cluster, tenant):
    return {pool["name"]: pool for pool in cluster.request("GET", f"tenants/{tenant}/pools?limit=1000")["items"]}


def upload(dialog, name, content):
    dialog.locator("[type=file]").set_input_files({"name": name, "mimeType": "text/plain", "buffer": content})


def claims(cluster, tenant):
    return {claim["name"]: claim for claim in cluster.request("GET", f"tenants/{tenant}/claims?limit=1000")["items"]}


@pytest.fixture
def page(visit, cluster, tenant):
    pool = {"name": "hosts", "cidrs": ["10.1.0.0/22"], "defaultPrefixLength": 32, "gateway": "first", "usableOnly": True}
    cluster.request("POST", f"tenants/{tenant}/pools", pool)
    return visit(f"{tenant}/pools/hosts", "user")


@pytest.mark.smoke
def test_every_row_has_a_dry_run_and_a_result(page, cluster, tenant):
    cluster.request("POST", f"tenants/{tenant}/pools", {"name": "inner", "parent": "hosts", "cidr": "10.1.2.0/24"})
    for name, cidr in ("same", "10.1.1.1"), ("old", "10.1.1.2"), ("moved", "10.1.1.3"):
        cluster.request("POST", f"tenants/{tenant}/claims", {"name": name, "pool": "hosts", "cidr": cidr, "owner": "it"})
    cases = [
        (["", "next", "", "", ""], r"To addhost10\.1\.0\.5next"),
        (["10.1.0.2/22", "Müller PC", "0200.5E10.0001", '"<b>a\n""b"""', "R1"], "10.1.0.2Muller-PC.*<b>a.*shelf=R1"),
        (["10.1.0.3", "typo", "02:00"], 'To add.*"02:00" is kept as an annotation'),
        (["10.1.0.4", "moved"], "To add.*moved-10.1.0.4.*already has 10.1.1.3"),
        (["10.1.0.2", "twin"], "Refused.*Row 3 has the same address"),
        (["10.1.0.9", "next"], "To add.*next-10.1.0.9"),
        (["10.9.0.1", "far"], "Refused.*in no subnet"),
        (["10.1.2.5", "nested"], "10.1.2.5nestedinner"),
        (["10.1.1.1", "same"], "Unchanged"),
        (["10.1.1.2", "old", "", "new note"], "Different.*Note: none → new note"),
        (["10.1.0.20"], "Skipped.*only an address"),
        (["10.1.0.21", "late"], "To add"),
        (["", "", "", "only a note"], "Skipped.*no address"),
    ]
    dialog = paste(page, [["IP Address", "Hostname", "MAC", "Comment", "Shelf"], *(row for row, _ in cases)])
    expect(dialog.locator(".import-rows tbody tr").first).to_contain_text("It has no address")
    dialog.get_by_label("Next free address").check()
    dialog.get_by_label("Also import Shelf").check()
    expect_rows(dialog, *(pattern for _, pattern in cases))
    assert len(claims(cluster, tenant)) == 3
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "faster", "pool": "hosts", "cidr": "10.1.0.21"})
    press(dialog, "Add 7 hosts")
    expect(dialog.get_by_role("status")).to_contain_text("6 added, 1 unchanged, 1 different, 2 skipped, 3 refused.")
    stored = claims(cluster, tenant)
    assert stored.keys() - {"same", "old", "moved", "faster"} == {
        "next",
        "next-10.1.0.9",
        "Muller-PC",
        "typo",
        "moved-10.1.0.4",
        "nested",
    }
    assert stored["next"]["status"]["allocatedCIDR"] == "10.1.0.5/32"
    host = stored["Muller-PC"]
    assert (host["description"], host["labels"]) == ('<b>a\n"b"', {"mac": "02:00:5e:10:00:01", "shelf": "R1"})


def test_600_rows_are_added_and_too_many_are_refused(page, cluster, tenant):
    add(paste(page, [["IP", "Name"], *([f"10.1.{1 + n // 250}.{n % 250}", f"pc-{n}"] for n in range(600))]), "600 hosts")
    assert len(claims(cluster, tenant)) == 600
    press(page, "Close")
    expect_status(paste(page, [["Name"], *([f"pc-{n}"] for n in range(10_001))]), "at most 10,000 rows")


def test_a_lost_answer_is_unknown_and_safe_to_retry(page, cluster, tenant):
    dialog = paste(page, [["Name"], ["a"], ["b"]])
    dialog.get_by_label("Next free address").check()
    page.route("**/batch", lambda route: (route.fetch(), route.abort()), times=1)
    press(dialog, "Add 2 hosts")
    expect(dialog.get_by_role("status")).to_contain_text("2 unknown")
    press(dialog, "Try again")
    expect(dialog.get_by_role("status")).to_contain_text("2 added")
    assert claims(cluster, tenant).keys() == {"a", "b"}


def test_files_are_read_however_they_were_saved(page):
    dialog = open_import(page)
    for n, encoding in enumerate(["utf-8-sig", "utf-16", "utf-16-be", "cp1252"]):
        upload(dialog, "hosts.csv", f"sep=;\rIP;Name;Note\r10.1.0.7\xa0;pc{n};'=5 €, Köln\r".encode(encoding))
        expect(dialog.locator("tbody td")).to_have_text(["10.1.0.7", f"pc{n}", "=5 €, Köln"])
    dialog.get_by_label("Headings").select_option("None")
    expect(dialog.locator("tbody tr")).to_have_count(2)


def test_the_user_changes_columns_and_leaves_out_unclear_rows(page, cluster, tenant):
    dialog = open_import(page)
    dialog.get_by_label("Pasted cells").fill("IP,Name,iLO,Shelf,Price\n10.1.0.5,a,10.1.1.5,top,9\n10.1.0.300,b")
    expect_status(dialog, "Choose what iLO means.")
    dialog.get_by_label("Import iLO as").select_option("Address")
    dialog.get_by_label("Import Shelf as").select_option("Label (custom field)")
    dialog.get_by_label("Label key for Shelf").fill("rack")
    page.keyboard.press("Enter")
    press(dialog, "Preview")
    expect(dialog.get_by_role("button", name="Add 2 hosts")).to_be_disabled()
    expect(dialog).to_contain_text("Not imported: Price.")
    expect(dialog.locator(".command")).to_contain_text("import FILE --column iLO=cidr --column Shelf=label:rack --dry-run")
    assert not claims(cluster, tenant)
    dialog.get_by_label("Leave out the unclear rows").check()
    press(dialog, "Add 2 hosts")
    expect_status(dialog, "2 added, 1 unclear.")
    assert [claim["labels"] for claim in claims(cluster, tenant).values()] == [{"rack": "top"}] * 2


def test_a_range_called_dhcp_becomes_a_dhcp_range(visit, cluster, tenant):
    pool = {"name": "wifi", "cidrs": ["10.2.20.0/24"], "usableOnly": True, "dhcpRanges": ["10.2.20.10-10.2.20.19"]}
    cluster.request("POST", f"tenants/{tenant}/pools", pool)
    rows = [["IP", "Name"], ["10.2.20.100-10.2.20.199", "DHCP range"]]
    add(paste(visit(f"{tenant}/pools/wifi", "operator"), rows), "1 DHCP range")
    assert pools(cluster, tenant)["wifi"]["dhcpRanges"] == ["10.2.20.10-10.2.20.19", "10.2.20.100-10.2.20.199"]
    assert not claims(cluster, tenant)


def test_the_defaults_of_the_console_are_choices(visit, cluster, tenant):
    rows = [
        ["Name", "Subnet", "IP"],
        ["berlin", "10.0.16.0/20"],
        ["voice", "10.0.16.0/24"],
        ["core", "", "10.0.16.1"],
        ["office", "10.0.31.0/24"],
    ]
    dialog = paste(visit(f"{tenant}/pools/lan", "operator"), rows)
    expect_rows(dialog, "berlinlan$", "voiceberlin$", "corevoice$", "officeberlin$")
    dialog.get_by_label("Gateway, if a row has none").select_option("first")
    dialog.get_by_label("Grace period").check()
    dialog.get_by_label("VLAN domain (100-999)").check()
    expect_rows(dialog, "VLAN domain berlin", "no gateway, because the sheet has core", "corevoice$", "10.0.31.1Grace period")
    add(dialog, "1 site, 2 subnets and 1 host")
    stored = pools(cluster, tenant)
    assert [stored[name].get("gateway") for name in ["voice", "office"]] == [None, "first"]
    assert (stored["voice"]["graceSeconds"], stored["voice"]["status"]["vlanDomain"]) == (86400, "berlin")


def test_sizes_are_placed_around_the_other_rows(visit, cluster, tenant):
    dialog = paste(visit(f"{tenant}/pools/lan", "operator"), [["voice /24 20"], ["Head office, 10.0.0.0/24, 10"], ["late /24"]])
    dialog.get_by_label("Gateway, if a row has none").select_option("last")
    expect_rows(dialog, "10.0.1.0/24voicelan2010.0.1.254", "10.0.0.0/24Head-officelan10", "10.0.2.0/24late")
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "faster", "pool": "lan", "cidr": "10.0.2.0/24"})
    press(dialog, "Add 3 subnets")
    expect_rows(dialog, "Added", "Added", "Refused.*faster")
    press(dialog, "Check again")
    expect_rows(dialog, "Unchanged", "Unchanged", "To addsubnet10.0.3.0/24late")


def test_rows_in_new_pools_are_checked_before_anything_is_added(visit, cluster, tenant):
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "core", "pool": "lan"})
    cases = [
        (["10.7.0.0/16", "rome"], "To addsite"),
        (["10.7.0.0/24", "a", "10.7.0.1"], "To addsubnet"),
        (["10.7.0.1", "core"], "To add.*core-10.7.0.1.*router"),
        (["10.7.0.2", "long", "", "x" * 300], "Unclear.*labels"),
        (["10.7.1.0/24", "b", "10.9.9.9"], "(Unclear|Refused).*gateway"),
        (["10.7.1.5", "orphan"], "Refused.*Its subnet b is not added"),
    ]
    dialog = paste(visit(f"{tenant}/pools/lan", "operator"), [["IP", "Name", "Gateway", "Rack"], *(row for row, _ in cases)])
    dialog.get_by_label("Record a host at the gateway").check()
    expect_rows(dialog, *(pattern for _, pattern in cases))


def test_the_menu_works_by_keyboard_and_survives_a_live_update(visit, cluster, tenant):
    page = visit(f"{tenant}/pools/lan", "operator")
    more = page.get_by_role("button", name="More", exact=True)
    more.press("ArrowUp")
    cluster.request("PATCH", f"tenants/{tenant}/pools/lan", {"description": "changed"})
    expect(page.locator(".page-head")).to_contain_text("changed")
    page.keyboard.press("ArrowUp")
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog", name="Split lan")).to_be_visible()
    page.keyboard.press("Escape")
    expect(more).to_be_focused()
    expect(page.get_by_role("menu")).to_be_hidden()


def test_rows_that_need_an_operator_do_not_stop_those_of_a_user(page):
    rows = [["10.1.0.1", "core"], ["10.1.0.5", "web"], ["10.1.0.100-199", "DHCP range"], ["10.9.0.0/24", "lab"]]
    dialog = paste(page, [["IP", "Name"], *rows])
    dialog.get_by_label("Record a host at the gateway").check()
    expect_rows(dialog, "Refused", "To add", "Refused", "Refused")


def test_an_operator_of_one_site_adds_only_what_is_inside_it(page, cluster, tenant):
    cluster.request("PATCH", f"tenants/{tenant}/pools/lan", {"vlanDomain": "lan", "vlanRanges": ["10-19"]})
    roles = [{"role": "operator", "tenant": tenant, "pools": ["lan"]}]
    token = cluster.request("POST", "tokens", {"name": f"{tenant}-lan", "roles": roles})["token"]
    page.evaluate("(token) => sessionStorage.setItem('ipamd.token', token)", token)
    navigate(page, f"{tenant}/pools/lan")
    page.reload()
    rows = [["10.0.1.0/24", "lab", "10", "annex"], ["10.0.1.1", "core"], ["10.0.1.5", "web"], ["10.1.0.5", "far"]]
    dialog = paste(page, [["IP", "Name", "VLAN", "Site"], *rows])
    expect_rows(dialog, "To add", "To add", "To add", "Refused.*role")
    press(dialog, "Add 1 subnet and 2 hosts")
    expect_status(dialog, "3 added, 1 refused.")
