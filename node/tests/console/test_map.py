"""Finding things in the example company's plan: search, zoom and URLs."""

import ipaddress
import random
import re

from playwright.sync_api import expect
from steps import cell, expect_cell, expect_view, follow, search, selection


def test_search_shows_the_holder_of_an_address_and_its_earlier_holders(visit):
    page = visit("acme-corp", "viewer")
    search(page, "10.20.3.42")
    card = page.get_by_role("region", name="In space default")
    expect(card).to_contain_text(re.compile("printer-2f.*facilities/berlin.*Earlier holders.*kiosk-1.*loaner-7"))
    expect(page.get_by_role("region", name="In space lab")).to_contain_text("bench")
    follow(card, "Show on map")
    expect(cell(page, "10.20.3.42/32")).to_have_attribute("aria-selected", "true")
    search(page, "KITCHEN")
    expect(page.get_by_role("table")).to_contain_text("printer-2f")


def test_clicks_zoom_from_a_slash_8_to_an_address_and_the_back_button_returns(visit):
    page = visit("acme-corp/pools/corp", "viewer")
    for cidr in ["10.20.0.0/16", "10.20.3.0/24", "10.20.3.42/32"]:
        cell(page, cidr).click()
    expect(selection(page)).to_contain_text("printer-2f")
    for cidr, words in [(1, "reserved: gateway"), (152, "in grace period"), (160, "free"), (42, "allocated to printer-2f")]:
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
    expect(selection(page)).to_contain_text(re.compile(r"10\.20\.3\.160/27.*Free"))
    page.keyboard.press("-")
    expect(cell(page, "10.20.3.0/24")).to_be_focused()


def test_ipv6_pools_with_several_cidrs_and_partial_octets(visit):
    page = visit("acme-corp/pools/berlin-lan-v6", "viewer")
    cell(page, "2001:db8:2003:120::/72").click()
    expect_cell(page, "2001:db8:2003:120::1/128", "gateway")
    tree = page.get_by_role("navigation", name="Pools", exact=True)
    tree.get_by_title("public").first.click()
    expect(page.get_by_role("gridcell")).to_have_count(128 + 64)
    tree.get_by_title("bench").first.click()
    expect(page.get_by_role("row")).to_have_count(4)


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
        "": "Top-level pools",
        "/pools/corp-v6": "One cell is",
        "/pools/berlin-lan?tab=claims": "desk-1",
        "/pools/berlin-v6?tab=free": "2001:db8:2003:8000::/49",
        "/pools/berlin-lan?tab=settings": "DHCP range",
        "/search?q=10.20.3.42": "Matching pools",
        "/activity": "printer-2f",
        "/cluster": "Members",
    }
    for route, text in views.items():
        page.evaluate("(hash) => location.assign(hash)", f"#/acme-corp{route}")
        expect(page.get_by_role("main")).to_contain_text(text)
        assert page.evaluate("document.documentElement.scrollWidth") == 390, route
