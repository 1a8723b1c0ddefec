"""Adding hosts from a spreadsheet, and several subnets at once."""

import re

import pytest
from playwright.sync_api import expect
from steps import fill, press
from test_forms import choose


def paste(page, rows):
    """Opens the dialog on a pool's page, and enters rows as a spreadsheet copies them. Returns the dialog."""
    press(page, "Paste hosts")
    dialog = page.get_by_role("dialog")
    # `fill` enters one line after the other, which takes minutes for many rows.
    script = """(field, text) => {
        const clipboardData = new DataTransfer();
        clipboardData.setData("text/plain", text);
        field.dispatchEvent(new ClipboardEvent("paste", { clipboardData, cancelable: true }));
    }"""
    dialog.get_by_label("Rows to add").evaluate(script, "".join("\t".join(row) + "\r\n" for row in rows))
    return dialog


def paste_hosts(page, rows):
    """Adds rows, of which the first has the headings, and expects every one to succeed."""
    dialog, hosts = paste(page, rows), len(rows) - 1
    press(dialog, f"Add {hosts:,} host{'s' * (hosts != 1)}")
    expect(dialog.get_by_role("status")).to_contain_text(f": {hosts:,} added.")
    press(dialog, "Close")


def expect_rows(dialog, *patterns):
    expect(dialog.locator("tbody tr")).to_have_text([re.compile(pattern, re.S) for pattern in patterns])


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
        (["", "next", "", "", ""], r"To add10\.1\.0\.5next"),
        (["10.1.0.2/22", "Müller PC", "0200.5E10.0001", '"<b>a\n""b"""', "R1"], "To add10.1.0.2Muller-PC02:00:5e:10:00:01<b>a"),
        (["10.1.0.3", "typo", "02:00"], 'To add.*"02:00" is kept as an annotation'),
        (["10.1.0.4", "moved"], "To add.*moved-10.1.0.4.*already holds 10.1.1.3"),
        (["10.1.0.2", "twin"], "Skipped.*Row 3 has the same address"),
        (["10.1.0.9", "next"], "Refused.*Row 2 has the same name"),
        (["10.9.0.1", "far"], "Refused.*not in any pool"),
        (["10.1.2.5", "nested"], "To add10.1.2.5nestedinner"),
        (["10.1.1.1", "same"], "Unchanged"),
        (["10.1.1.2", "old", "", "new note"], "Different.*no note"),
        (["10.1.0.20"], "Skipped.*names no holder"),
        (["10.1.0.21", "late"], "To add"),
        (["", "", "", "only a note"], "Skipped.*no address, name"),
    ]
    dialog = paste(page, [["IP Address", "Hostname", "MAC", "Comment", "Shelf"], *(row for row, _ in cases)])
    expect(dialog.locator("tbody tr").first).to_contain_text("SkippedIt has no address")
    dialog.get_by_label("Next free address").check()
    expect_rows(dialog, *(pattern for _, pattern in cases))
    expect(dialog).to_contain_text("Not imported: Shelf.")
    dialog.get_by_label("Import Shelf as").select_option("A label")
    expect(dialog).to_contain_text("shelf=R1")
    expect(dialog.locator(".command")).to_contain_text("--column Shelf=label:shelf")
    assert len(claims(cluster, tenant)) == 3
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "faster", "pool": "hosts", "cidr": "10.1.0.21"})
    press(dialog, "Add 6 hosts")
    expect(dialog.get_by_role("status")).to_contain_text("13 rows: 5 added, 1 unchanged, 1 different, 3 skipped, 3 refused.")
    stored = claims(cluster, tenant)
    assert stored.keys() == {"same", "old", "moved", "faster", "next", "Muller-PC", "typo", "moved-10.1.0.4", "nested"}
    assert stored["next"]["status"]["allocatedCIDR"] == "10.1.0.5/32"
    host = stored["Muller-PC"]
    assert (host["description"], host["labels"]) == ('<b>a\n"b"', {"mac": "02:00:5e:10:00:01", "shelf": "R1"})


def test_500_rows_are_added_and_too_many_are_refused(page, cluster, tenant):
    paste_hosts(page, [["IP", "Name"], *([f"10.1.{1 + n // 250}.{n % 250}", f"pc-{n}"] for n in range(500))])
    assert len(claims(cluster, tenant)) == 500
    expect(paste(page, [[f"pc-{n}"] for n in range(1001)]).get_by_role("status")).to_contain_text("at most 1,000 rows")


def test_a_lost_answer_is_unknown_and_safe_to_retry(page, cluster, tenant):
    dialog = paste(page, [["a"], ["b"]])
    dialog.get_by_label("Next free address").check()
    page.route("**/batch", lambda route: (route.fetch(), route.abort()), times=1)
    press(dialog, "Add 2 hosts")
    expect(dialog.get_by_role("status")).to_contain_text("2 unknown")
    press(dialog, "Try again")
    expect(dialog.get_by_role("status")).to_contain_text("2 added")
    assert claims(cluster, tenant).keys() == {"a", "b"}


def test_files_are_read_however_they_were_saved(page, tenant):
    press(page, "Paste hosts")
    dialog = page.get_by_role("dialog")
    for n, encoding in enumerate(["utf-8-sig", "utf-16", "utf-16-be", "cp1252"]):
        upload(dialog, "hosts.csv", f"sep=;\rIP;Name;Note\r10.1.0.7\xa0;pc{n};'=5 €, Köln\r".encode(encoding))
        expect_rows(dialog, f"To add10.1.0.7pc{n}=5 €, Köln$")
    dialog.get_by_label("has the headings").uncheck()
    expect(dialog.locator("tbody tr")).to_have_count(2)
    upload(dialog, "my plan.xlsx", b"PK\3\4\0\0")
    expect(dialog.locator(".command")).to_contain_text(f"ipamctl -t {tenant} import 'my plan.xlsx' --dry-run")


def test_subnets_are_placed_around_each_other_and_created(visit, cluster, tenant):
    page = visit(f"{tenant}/pools/lan", "operator")
    dialog = page.get_by_role("dialog")
    choose(page, "New child pool")
    fill(dialog, Name="site", CIDR="10.0.8.0/21", VLAN="7")
    press(dialog, "Create pool")
    expect(page.get_by_role("heading", level=1)).to_contain_text("site 10.0.8.0/21")
    expect(page.locator(".stats")).to_contain_text("VLAN7")
    choose(page, "New child pool")
    press(dialog, "Add several subnets at once")
    lines = "voice /24 20\nHead office, 10.0.8.0/24, 10, 2nd floor\nlate /24\nprint, 10.0.12.0/24, , 2 floor printers"
    added = ["To addvoice10.0.9.0/2420", "To addHead-office10.0.8.0/24102nd floor", "To addlate10.0.10.0/24", "To addprint"]
    fill(dialog, Subnets=f"{lines}\nx /24 5000\n/24")
    expect_rows(dialog, *added, "Unclear.*1 to 4094", "Unclear.*needs a name")
    expect(dialog.get_by_role("button", name="Add 4 subnets")).to_be_disabled()
    fill(dialog, Subnets=lines)
    dialog.get_by_role("combobox", name="Gateway", exact=True).select_option("first")
    expect(dialog.get_by_role("status")).to_contain_text("4 rows: 4 to add.")
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "faster", "pool": "site", "cidr": "10.0.10.0/24"})
    press(dialog, "Add 4 subnets")
    expect_rows(dialog, "Added", "Added", "Refused.*faster", "Added")
    voice, printers = (cluster.request("GET", f"tenants/{tenant}/pools/{name}") for name in ("voice", "print"))
    assert (voice["labels"], voice["parameters"], voice["gateway"]) == ({"vlan": "20"}, {"vlan": "20"}, "first")
    assert (printers["labels"], printers["description"]) == ({}, "2 floor printers")
    press(dialog, "Check again")
    expect_rows(dialog, "Unchanged", "Unchanged", "To addlate10.0.11.0/24", "Unchanged")
    cluster.shell(dialog.locator(".command code").text_content())
    assert cluster.request("GET", f"tenants/{tenant}/pools/late")["status"]["allocatedCIDRs"] == ["10.0.11.0/24"]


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


def test_free_rows_and_totals_are_listed(page):
    dialog = paste(page, [["IP", "Hostname", "Status"], ["10.1.0.2", "web"], ["10.1.0.3", "", "Free"], ["Total: 45"]])
    expect_rows(dialog, "To add10.1.0.2web", 'SkippedIt says "Free".10.1.0.3', "SkippedIt has no address.Total: 45")


def test_spaces_may_separate_an_address_and_a_name(page):
    expect_rows(paste(page, [["10.1.0.5 web"], ["10.1.0.6   db"]]), "To add10.1.0.5web$", "To add10.1.0.6db$")


def test_an_empty_cell_is_no_vlan(visit, tenant):
    page = visit(f"{tenant}/pools/lan", "operator")
    press(page, "Add subnets")
    fill(page.get_by_role("dialog"), Subnets="print\t10.0.9.0/24\t\t2 floor printers")
    expect(page.get_by_role("dialog").locator("[data-label=Note]")).to_have_text("2 floor printers")
    expect(page.get_by_role("columnheader", name="VLAN")).to_have_count(0)
