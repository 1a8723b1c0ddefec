"""Paging, filters, columns and downloads."""

import csv

import pytest
from playwright.sync_api import expect
from steps import fill, follow, press


def test_tables_page_filter_and_download_all_rows(visit, cluster, tenant):
    for start in [0, 600]:
        claims = [{"name": f"c{n}", "pool": "lan", "prefixLength": 32, "owner": f"o{n % 100}"} for n in range(start, start + 600)]
        cluster.request("POST", f"tenants/{tenant}/batch", {"atomic": True, "operations": [{"createClaim": c} for c in claims]})
    page = visit(f"{tenant}/pools/lan?tab=claims", "viewer")
    rows = page.locator("tbody tr")
    expect(rows).to_have_count(50)
    follow(page, "Next")
    expect(rows.first).to_contain_text("c50")
    follow(page, "Previous")
    expect(rows.first).to_contain_text("c0")
    with page.expect_download() as download:
        press(page, "Export")
    assert len(download.value.path().read_text().splitlines()) == 1 + 1200
    fill(page, Owner="o7")
    page.keyboard.press("Enter")
    expect(rows).to_have_count(12)
    fill(page, Within="nonsense")
    page.keyboard.press("Enter")
    expect(page.get_by_text('within is "nonsense"')).to_be_visible()
    follow(page, "Free blocks")
    page.get_by_label("Size").select_option("26")
    expect(rows.first).to_contain_text("10.0.4.192/26")
    follow(page, "Activity")
    expect(rows.first).to_contain_text("c1199")
    follow(page, "Older")
    expect(rows.first).to_contain_text("c1149")


@pytest.mark.smoke
def test_chosen_columns_are_in_the_url_remembered_and_downloaded(visit, cluster, tenant):
    labels = {"dns-name": "web.example.org", "mac": "02:00:5e:10:00:01", "rack": "r1", "env": "prod"}
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "web", "pool": "lan", "labels": labels})
    page = visit(f"{tenant}/pools/lan?tab=claims", "viewer")
    page.get_by_text("Columns").click()
    for label in ["DNS name", "MAC address", "rack", "State", "Owner", "Note", "Since"]:
        page.get_by_role("checkbox", name=label).click()
    page.get_by_label("Another label's key").fill("constructor")
    page.keyboard.press("Enter")
    page.keyboard.press("Escape")
    headings = ["Address", "Name", "DNS name", "MAC address", "Labels", "rack", "constructor"]
    cells = ["10.0.0.0/24", "web", "web.example.org", "02:00:5e:10:00:01", "env=prod", "r1", ""]
    expect(page.locator("th")).to_have_text(headings)
    expect(page.locator("td")).to_have_text(cells)
    expect(page.get_by_role("checkbox")).to_have_count(0)
    shared = page.url
    follow(page, "Map")
    follow(page, "Addresses")
    expect(page.locator("th")).to_have_text(headings)
    page.evaluate("localStorage.clear()")
    page.goto(shared)
    page.reload()
    expect(page.locator("td")).to_have_text(cells)
    with page.expect_download() as download:
        press(page, "Export")
    (row,) = csv.DictReader(download.value.path().read_text(encoding="utf-8-sig").splitlines())
    assert (row["dns-name"], row["mac"], row["label:rack"]) == ("web.example.org", "02:00:5e:10:00:01", "r1")
