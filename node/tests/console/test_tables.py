"""Paging, filters and downloads."""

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
        press(page, "Download CSV")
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
