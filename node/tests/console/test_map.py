"""Finding things in the example company's plan: search, zoom and URLs."""

import ipaddress
import random
import re

import pytest
from playwright.sync_api import expect
from steps import cell, expect_cell, expect_view, follow, navigate, search, selection


def test_search_shows_the_holder_of_an_address_and_its_earlier_holders(visit):
    page = visit("acme-corp", "viewer")
    search(page, "10.20.3.42")
    card = page.get_by_role("region", name="In VRF default")
    expect(card).to_contain_text(re.compile("printer-2f.*facilities/berlin.*Earlier holders.*kiosk-1.*loaner-7"))
    expect(page.get_by_role("region", name="In VRF lab")).to_contain_text("bench")
    follow(card, "Show on map")
    expect(cell(page, "10.20.3.42/32")).to_have_attribute("aria-selected", "true")
    search(page, "KITCHEN")
    expect(page.get_by_role("table")).to_contain_text("printer-2f")


@pytest.mark.smoke
def test_clicks_zoom_from_a_slash_8_to_an_address_and_the_back_button_returns(visit):
    page = visit("acme-corp/pools/corp", "viewer")
    for cidr in ["10.20.0.0/16", "10.20.3.0/24", "10.20.3.42/32"]:
        cell(page, cidr).click()
    expect(selection(page)).to_contain_text("printer-2f")
    for cidr, words in [(1, "reserved: gateway"), (152, "in grace period"), (160, "free"), (42, "assigned to printer-2f")]:
        expect_cell(page, f"10.20.3.{cidr}/32", words)
    page.reload()
    expect(selection(page)).to_contain_text("printer-2f")
    for view in ["10.20.0.0/16", "10.0.0.0/8"]:
        page.go_back()
        expect_view(page, view)


def test_the_keyboard_alone_zooms_and_selects(visit):
    page = visit("acme-corp/pools/eu-west", "viewer")
    cell(page, "10.20.0.0/24").focus()
    for key in ["ArrowRight"] * 3 + ["Enter"]:
        page.keyboard.press(key)
    expect(cell(page, "10.20.3.0/32")).to_be_focused()
    for key in ["ArrowDown"] * 10 + ["Shift+ArrowDown"]:
        page.keyboard.press(key)
    expect(selection(page)).to_contain_text(re.compile(r"10\.20\.3\.160-10\.20\.3\.176.*Select 10\.20\.3\.160/27"))
    page.keyboard.press("Shift+ArrowUp")
    expect(selection(page)).to_contain_text(re.compile(r"10\.20\.3\.160Free"))
    page.keyboard.press("-")
    expect(cell(page, "10.20.3.0/24")).to_be_focused()


def test_ipv6_pools_with_several_cidrs_and_partial_octets(visit):
    page = visit("acme-corp/pools/berlin-lan-v6", "viewer")
    cell(page, "2001:db8:2003:120::/72").click()
    expect_cell(page, "2001:db8:2003:120::1/128", "gateway")
    tree = page.get_by_role("navigation", name="Sites and subnets", exact=True)
    tree.get_by_title("public").first.click()
    expect(page.get_by_role("gridcell")).to_have_count(128 + 64)
    tree.get_by_title("bench").first.click()
    expect(page.get_by_role("row")).to_have_count(4)


@pytest.mark.smoke
def test_address_arithmetic_agrees_with_python(visit):
    generator = random.Random(1)
    groups = [[generator.choice([0, 0, 1, 0xA00, 0xDB8]) for _ in range(8)] for _ in range(300)]
    texts = [":".join(f"{group:x}" for group in address) + f"/{generator.choice([0, 37, 64, 128, 128])}" for address in groups]
    texts += ["10.20.3.42/22", "255.255.255.255/0", "::", "::1", "1::", "2001:DB8::0:1"]
    invalid = ["", "1.2.3", "1.2.3.256", "01.2.3.4", "1.2.3.4/33", "1::2::3", ":::", "1:2:3:4:5:6:7:8:9", "cafe", "::/129"]
    script = """async (texts) => {
        const ip = await import("./lib/ip.js");
        return texts.map((text) => ip.parse(text) && ip.cidr(ip.parse(text)));
    }"""
    expected = [str(ipaddress.ip_network(text, strict=False)) for text in texts] + [None] * len(invalid)
    assert visit("acme-corp").evaluate(script, texts + invalid) == expected


def test_no_view_overflows_a_phone(visit):
    page = visit("acme-corp")
    page.set_viewport_size({"width": 390, "height": 844})
    views = {
        "": "Top level",
        "/subnets": "berlin-lan-v6",
        "/hosts?subnet=berlin-lan": "desk-1",
        "/pools/corp-v6": "One cell is",
        "/pools/berlin-lan?tab=claims": "desk-1",
        "/pools/berlin-v6?tab=free": "2001:db8:2003:8000::/49",
        "/pools/berlin-lan?tab=settings": "DHCP range",
        "/search?q=10.20.3.42": "Matching sites",
        "/activity": "printer-2f",
        "/cluster": "Members",
    }
    for route, text in views.items():
        page.evaluate("(hash) => location.assign(hash)", f"#/acme-corp{route}")
        expect(page.get_by_role("main")).to_contain_text(text)
        assert page.evaluate("document.documentElement.scrollWidth") == 390, route


def test_the_keyboard_alone_claims_and_returns_to_the_map(visit, cluster, tenant):
    page = visit(f"{tenant}/pools/lan", "user")
    name = selection(page).get_by_label("Name", exact=True)
    expect_view(page, "10.0.0.0/16")
    for _ in range(40):
        page.keyboard.press("Tab")
        if page.locator(".cell:focus").count():
            break
    for keys, claim, cursor in [
        (["ArrowRight"], "one", "10.0.1.0/24"),
        (["ArrowRight", "Space", "Shift+ArrowRight"], "two", "10.0.3.0/24"),
    ]:
        for key in keys:
            page.keyboard.press(key)
            if key != "ArrowRight":
                expect(page.locator(".cell:focus")).to_have_attribute("aria-selected", "true")
        page.keyboard.press("Enter")
        expect(name).to_be_focused()
        page.keyboard.type(claim)
        page.keyboard.press("Enter")
        expect_cell(page, cursor, f"assigned to {claim}")
        expect(cell(page, cursor)).to_be_focused()
    assert cluster.request("GET", f"tenants/{tenant}/claims/two")["status"]["allocatedCIDR"] == "10.0.2.0/23"
    expect(selection(page)).to_contain_text("Nametwo")
    page.keyboard.press("Enter")
    expect(selection(page).get_by_role("button", name="Edit")).to_be_focused()
    page.keyboard.press("Escape")
    expect(cell(page, "10.0.3.0/24")).to_be_focused()


OVERLAPS = """() => {
    const hasText = (element) => [...element.childNodes].some((node) => node instanceof Text && node.data.trim());
    const labels = [...document.querySelectorAll(".grid *")]
        .filter((element) => hasText(element) && element.checkVisibility({visibilityProperty: true}));
    const box = (element) => {
        if (!element.matches(".axis")) return element.getBoundingClientRect();
        const text = new Range();
        text.selectNodeContents(element);
        return text.getBoundingClientRect();
    };
    const outer = labels.filter((label) => !labels.includes(label.parentElement)).map((label) => [label.textContent, box(label)]);
    const overlap = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
    return outer.flatMap(([text, a], index) =>
        outer.slice(0, index).filter(([, b]) => overlap(a, b)).map(([other]) => [text, other]));
}"""


def crowd(cluster, tenant):
    """Fills `lan` with small pools, pools inside them and claims, all with long names."""

    def pool(cidr, parent):
        name = f"a-pool-with-a-very-long-name-{re.sub('[./]', '-', cidr)}"
        cluster.request("POST", f"tenants/{tenant}/pools", {"name": name, "parent": parent, "cidr": cidr})
        return name

    for row in 0, 16, 32:
        outer = pool(f"10.0.{row}.0/21", "lan")
        inner = pool(f"10.0.{row}.0/22", outer)
        for cidr, source in (f"10.0.{row}.0/23", inner), (f"10.0.{row + 4}.0/22", outer):
            claim = {"name": f"a-claim-with-a-very-long-name-{source}", "pool": source, "cidr": cidr}
            cluster.request("POST", f"tenants/{tenant}/claims", claim)
        for column, length in (8, 24), (9, 24), (10, 23), (12, 22):
            pool(f"10.0.{row + column}.0/{length}", "lan")
    for first in 0, 4, 16, 20:
        pool(f"10.0.99.{first}/30", "lan")


def test_labels_never_overlap(visit, cluster, tenant):
    crowd(cluster, tenant)
    page = visit(tenant)
    views = [
        (f"{tenant}/pools/lan?select=10.0.12.0/22", "10.0.0.0/16"),
        (f"{tenant}/pools/lan?view=10.0.99.0/24", "10.0.99.0/24"),
        ("acme-corp/pools/corp-v6", "2001:db8::/32"),
    ]
    for route, view in views:
        navigate(page, route)
        expect_view(page, view)
        for width in 390, 1440:
            page.set_viewport_size({"width": width, "height": 844})
            page.evaluate("new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)))")
            assert page.evaluate(OVERLAPS) == [], (route, width)
            # Only the selection's label takes the place of a child pool's name.
            assert page.locator(".outline:not(.nested) > a.covered").count() <= ("select" in route)
            label, first = (page.locator(it).first.bounding_box() for it in (".axis.row", ".cell"))
            assert page.locator(".axis.row").first.evaluate("(it) => it.scrollWidth <= it.clientWidth"), (route, width)
            assert label["x"] + label["width"] <= first["x"]


def test_an_ipv6_cell_is_its_row_plus_its_column(visit, cluster, tenant):
    cluster.request("POST", f"tenants/{tenant}/pools", {"name": "v6", "cidrs": ["fd00::/32"]})
    page = visit(tenant)
    for view, row, column in [
        ("fd00::/32", "fd00:0:1000::/36", "+100"),
        ("fd00:0:100::/46", "fd00:0:101:0::/48", "+1000"),
        ("fd00:0:1:200::/56", "fd00:0:1:210::/60", "+1"),
        ("fd00:0:0:0:100::/72", "fd00::110:0:0:0/76", "+1"),
        ("fd00:0:1:2::/120", "fd00:0:1:2::10/124", "+1"),
    ]:
        view = ipaddress.ip_network(view)
        navigate(page, f"{tenant}/pools/v6?view={view}")
        expect_view(page, view)
        second = page.get_by_role("row").nth(1)
        expect(second.locator(".axis")).to_have_text(row)
        expect(page.locator(".axis:not(.row)").nth(1)).to_have_text(column)
        cells = [ipaddress.ip_network(it.get_attribute("data-cidr")) for it in second.get_by_role("gridcell").all()]
        assert list(ipaddress.collapse_addresses(cells)) == [ipaddress.ip_network(row)]
