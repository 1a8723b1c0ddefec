"""Daily work: adding, renaming and finding sites, subnets and hosts, and the words that the pages use for them."""

import re
from collections.abc import Callable

import pytest
from cluster import Cluster
from playwright.sync_api import Locator, Page, Route, expect
from steps import cell, fill, follow, navigate, press, search, selection
from test_forms import choose
from test_sites import Console

API_WORDS = re.compile(r"\b(pools?|(re)?claim\w*|allocat\w+|generation|CIDRs?|child(ren)?|alias\w*)\b", re.IGNORECASE)
# The text and the labels of a page, without commands and advanced settings.
ORDINARY_TEXT = """() => {
    const page = document.body.cloneNode(true);
    const advanced = [...page.querySelectorAll(".card")].filter((card) => card.firstChild.textContent === "Advanced settings");
    for (const part of [...page.querySelectorAll(".command, details > :not(summary), noscript"), ...advanced]) part.remove();
    const texts = [...page.querySelectorAll("*")].flatMap((element) => [
        ...["aria-label", "title", "placeholder"].map((name) => element.getAttribute(name)),
        ...[...element.childNodes].map((node) => node.nodeValue),
    ]);
    return [document.title, ...texts].filter(Boolean).join("\\n");
}"""


@pytest.fixture
def berlin(visit: Callable[..., Page], cluster: Cluster, tenant: str) -> Console:
    """The site `berlin` with the subnet `office`, whose addresses .2 to .19 are excluded."""
    cluster.request("DELETE", f"tenants/{tenant}/pools/lan")
    gear = {"addresses": "10.1.10.2-10.1.10.19", "reason": "network gear"}
    for pool in (
        {"name": "berlin", "cidrs": ["10.1.0.0/16"], "defaultPrefixLength": 24, "vlanDomain": "berlin"},
        {"name": "office", "parent": "berlin", "cidr": "10.1.10.0/24", "gateway": "first", "vlan": 20, "exclude": [gear]},
    ):
        cluster.request("POST", f"tenants/{tenant}/pools", pool)
    return Console(visit(tenant, "operator"), cluster, tenant)


def address(console: Console, host: str) -> str:
    return console.read(host, "claims")["status"]["allocatedCIDR"]


def exclusions(console: Console, pool: str) -> list[str]:
    return [entry if isinstance(entry, str) else entry["addresses"] for entry in console.read(pool).get("exclude", [])]


def names(page: Page) -> Locator:
    return page.locator('tbody td[data-label="Name"]')


@pytest.mark.smoke
def test_the_main_action_on_a_free_block_of_a_site_adds_a_subnet(berlin: Console) -> None:
    berlin.create("six", cidrs=["fd00::/56"])
    for site, cidr in ("berlin", "10.1.11.0/24"), ("six", "fd00:0:0:5::/64"):
        berlin.open(site)
        cell(berlin.page, cidr).click()
        selection(berlin.page).locator(".primary").click()
        fill(berlin.dialog, Name=f"{site}-voice")
        berlin.submit("Add subnet")
        expect(berlin.page.locator(".page-head .primary")).to_have_text("Add a host")
        assert berlin.read(f"{site}-voice")["status"]["allocatedCIDRs"] == [cidr]
    assert berlin.cluster.request("GET", f"tenants/{berlin.tenant}/claims")["items"] == []
    berlin.open("berlin")
    cell(berlin.page, "10.1.12.0/24").click()
    press(berlin.page, "Assign or reserve…")
    expect(selection(berlin.page)).to_contain_text("cannot hold hosts")
    fill(selection(berlin.page), Name="cloud")
    press(berlin.page, "Assign this block")
    expect(selection(berlin.page)).to_contain_text("Namecloud")
    follow(berlin.page, "Hosts")
    expect(berlin.page.locator('td[data-label="Address"]')).to_have_text("10.1.12.0/24block")


def test_the_main_button_of_the_page_uses_the_free_selection(berlin: Console) -> None:
    for pool, cidr, name, submit in (
        ("berlin", "10.1.77.0/24", "voice", "Add subnet"),
        ("office", "10.1.10.77/32", "pc", "Add host"),
    ):
        berlin.open(pool)
        cell(berlin.page, cidr).click()
        expect(selection(berlin.page)).to_contain_text("Free")
        berlin.page.locator(".page-head .primary").click()
        fill(berlin.dialog, Name=name)
        berlin.submit(submit)
    assert (berlin.read("voice")["status"]["allocatedCIDRs"], address(berlin, "pc")) == (["10.1.77.0/24"], "10.1.10.77/32")


@pytest.mark.smoke
def test_a_host_is_taken_out_of_an_excluded_range(berlin: Console) -> None:
    berlin.begin("host", "office", Name="switch", Address="10.1.10.5")
    message = re.compile(r"10\.1\.10\.5 is in the excluded range 10\.1\.10\.2-10\.1\.10\.19 \(network gear\)")
    expect(berlin.dialog.get_by_label("Address", exact=True)).to_have_accessible_description(message)
    berlin.submit("Take 10.1.10.5 out of the range, and add the host")
    assert address(berlin, "switch") == "10.1.10.5/32"
    rest = ["10.1.10.2-10.1.10.4", "10.1.10.6-10.1.10.19"]
    assert berlin.read("office")["exclude"] == [{"addresses": part, "reason": "network gear"} for part in rest]
    press(selection(berlin.page), "Move…")
    fill(berlin.dialog, New_address="10.1.10.19")
    berlin.submit("Take 10.1.10.19 out of the range, and move switch")
    assert (address(berlin, "switch"), exclusions(berlin, "office")[1]) == ("10.1.10.19/32", "10.1.10.6-10.1.10.18")


def test_both_addresses_of_a_host_are_taken_out_of_overlapping_ranges(berlin: Console) -> None:
    berlin.create("office-v6", cidrs=["fd00::/64"], exclude=["fd00::1-fd00::ff", "fd00::/124"])
    berlin.open("office")
    cell(berlin.page, "10.1.10.2/32").click()
    press(berlin.page, "Add a host at 10.1.10.2…")
    fill(berlin.dialog, Name="switch", IPv6_address="fd00::2")
    berlin.submit("Take 10.1.10.2 out of the range, and add the host")
    assert (address(berlin, "switch"), address(berlin, "switch-fd00::2")) == ("10.1.10.2/32", "fd00::2/128")
    assert berlin.read("office-v6")["status"]["capacity"]["reserved"] == "255"


@pytest.mark.parametrize(
    ("settings", "reservation", "words"),
    [
        ({"exclude": ["10.2.0.0/28"]}, None, "excluded range 10.2.0.0-10.2.0.15"),
        ({"reservations": {"leading": 16}}, None, "reserved range 10.2.0.0-10.2.0.15"),
        ({}, "10.2.0.0/28", "reservation gear (10.2.0.0/28)"),
    ],
)
def test_a_range_stays_whole_unless_the_host_is_added(berlin: Console, settings: dict, reservation: str, words: str) -> None:
    def next_free() -> str:
        claim = berlin.cluster.request("POST", f"tenants/{berlin.tenant}/claims?dryRun=true", {"name": "next", "pool": "lab"})
        return claim["status"]["allocatedCIDR"]

    def refuse(route: Route) -> None:
        route.fulfill(status=403, json={"status": 403, "code": "forbidden", "detail": "Not today."})

    berlin.create("lab", cidrs=["10.2.0.0/24"], graceSeconds=86400, returnByName=True, **settings)
    if reservation:
        berlin.create("gear", "claims", pool="lab", cidr=reservation, purpose="Reservation")
    berlin.begin("host", "lab", Name="switch", Address="10.2.0.5")
    expect(berlin.dialog).to_contain_text(words)
    take_out = "Take 10.2.0.5 out of the range, and add the host"
    berlin.page.route("**/claims", refuse)
    press(berlin.dialog, take_out)
    expect(berlin.dialog).to_contain_text("Not today.")
    expect(berlin.dialog.get_by_role("button", name="Add host")).to_have_attribute("aria-busy", "false")
    assert next_free() == "10.2.0.16/32"
    berlin.page.unroute("**/claims")
    press(berlin.dialog, "Add host")
    berlin.submit(take_out)
    assert (address(berlin, "switch"), next_free()) == ("10.2.0.5/32", "10.2.0.16/32")


def test_a_subnet_is_renamed_and_keeps_its_hosts(berlin: Console) -> None:
    berlin.create("pc", "claims", pool="office")
    berlin.open("office")
    choose(berlin.page, "Rename")
    fill(berlin.dialog, New_name="berlin")
    expect(berlin.dialog).to_contain_text("A site berlin already exists")
    fill(berlin.dialog, New_name="Büro 1")
    berlin.dialog.get_by_role("button", name=re.compile("^Name it B")).click()
    name = berlin.dialog.get_by_label("New name").input_value()
    berlin.submit("Rename")
    expect(berlin.page.get_by_role("heading", level=1)).to_have_text(f"{name} 10.1.10.0/24")
    assert (berlin.read("pc", "claims")["status"]["pool"], address(berlin, "pc")) == (name, "10.1.10.20/32")
    berlin.begin("subnet", "berlin", Name="office")
    expect(berlin.dialog).to_contain_text("or had it before")
    press(berlin.dialog, "Name it berlin-office")
    berlin.submit("Add subnet")


def test_a_taken_name_gets_a_free_proposal(berlin: Console) -> None:
    berlin.create("paris", cidrs=["10.2.0.0/16"], defaultPrefixLength=24)
    for site, proposed in ("berlin", "office-2"), ("berlin", "office-3"), ("paris", "paris-office"), ("paris", "paris-office-2"):
        berlin.begin("subnet", site, Name="office")
        expect(berlin.dialog).to_contain_text("A subnet office already exists in berlin")
        press(berlin.dialog, f"Name it {proposed}")
        berlin.submit("Add subnet")
        assert berlin.read(proposed)["parent"] == site


@pytest.mark.parametrize("parent", [None, "corp-v6"])
def test_an_ipv6_subnet_joins_an_ipv4_site(berlin: Console, parent: str | None) -> None:
    if parent:
        berlin.create(parent, cidrs=["2001:db8::/32"], defaultPrefixLength=64)
    berlin.begin("subnet", "berlin", Name="office-v6", Network="2001:db8:1:10::/64")
    expect(berlin.dialog).to_contain_text("berlin has IPv4 addresses")
    press(berlin.dialog, f"Add it inside {parent}" if parent else "Add it next to berlin, as an IPv6 subnet")
    berlin.submit("Add subnet")
    pool = berlin.read("office-v6")
    assert (pool.get("parent"), pool["labels"]["site"], pool["vlanDomain"], pool["status"]["vlan"]) == (
        parent,
        "berlin",
        "berlin",
        20,
    )
    navigate(berlin.page, f"{berlin.tenant}/pools/berlin?tab=subnets")
    expect(names(berlin.page)).to_have_text(["berlin", "office", "office-v6"])


def test_a_large_plan_shows_the_current_site_with_labels_that_differ(berlin: Console) -> None:
    page, pools = berlin.page, f"tenants/{berlin.tenant}/pools"
    for number in range(2, 56):
        berlin.cluster.request("POST", pools, {"name": f"s{number:02}", "cidrs": [f"10.{number}.0.0/16"]})
    for number in range(12):
        berlin.cluster.request("POST", pools, {"name": f"s55-network-number{number:03}", "parent": "s55", "prefixLength": 24})
    page.reload()
    tree = page.get_by_role("navigation", name="Sites and subnets")
    for pool, site in ("berlin", "berlin"), ("s55-network-number011", "s55"), ("s55", "s55"):
        berlin.open(pool)
        expect(tree.get_by_role("button", expanded=True)).to_have_accessible_name(f"Subnets of {site}")
        expect(tree.locator("[aria-current]")).to_be_in_viewport()
    labels = page.locator(".outline > a")
    expect(labels).to_have_count(12)
    assert len(set(labels.all_inner_texts())) == 12
    assert labels.evaluate_all("(all) => all.every((it) => it.scrollWidth <= it.clientWidth)")
    follow(page, "Hosts")
    expect(tree).to_be_hidden()
    follow(page, "Overview")
    expect(tree.get_by_role("link", name="berlin")).to_be_in_viewport()


def test_reading_many_hosts_shows_progress(berlin: Console) -> None:
    for name in "a", "b", "c":
        berlin.create(name, "claims", pool="office")
    waiting: list[Route] = []

    def in_pages_of_two(route: Route) -> None:
        if "pageToken" in route.request.url:
            waiting.append(route)
        else:
            route.continue_(url=route.request.url.replace("limit=1000", "limit=2"))

    berlin.page.route("**/claims?*", in_pages_of_two)
    follow(berlin.page, "Hosts")
    expect(berlin.page.get_by_role("main")).to_contain_text("Reading hosts: 2 of 3")
    berlin.page.unroute("**/claims?*")
    expect(names(berlin.page)).to_have_count(3)
    expect(berlin.page.get_by_role("progressbar")).to_have_count(0)


def test_filters_and_the_search_find_what_was_meant(berlin: Console) -> None:
    page = berlin.page
    berlin.create("voice", parent="berlin", prefixLength=24, vlan=120)
    berlin.create("pc", "claims", pool="office", labels={"room": "Büro 1", "mac": "00:50:56:ab:00:01"})
    berlin.create("phone1", "claims", pool="voice", labels={"room": "Büro 12", "mac": "00:50:56:ac:00:01"})
    for query, host, hit in ("room=Büro 1", "pc", "pc"), ("0050.56ab", "pc", "pc"), ("vlan 20", "pc", "office"):
        navigate(page, f"{berlin.tenant}/hosts")
        expect(names(page)).to_have_count(2)
        fill(page, Filter=query)
        expect(names(page)).to_have_text([host])
        search(page, query)
        expect(page.get_by_role("table", name="Search results").locator("tbody strong")).to_have_text([hit])


def test_ordinary_pages_and_refusals_do_not_use_the_words_of_the_api(berlin: Console) -> None:
    page = berlin.page

    def check(shown: str) -> None:
        expect(page.locator("body")).to_contain_text(shown)
        # The title of a folded section of advanced settings.
        lines = [line for line in page.evaluate(ORDINARY_TEXT).splitlines() if line != "Allocation"]
        assert [line for line in lines if API_WORDS.search(line)] == []

    berlin.create("tiny", parent="berlin", cidr="10.1.11.0/32", vlan=30)
    for host in {"name": "pc", "pool": "office"}, {"name": "old", "pool": "office"}, {"name": "last", "pool": "tiny"}:
        berlin.cluster.request("POST", f"tenants/{berlin.tenant}/claims", host)
    berlin.cluster.request("DELETE", f"tenants/{berlin.tenant}/claims/old")
    for route, shown in {
        "": "Fullest subnets",
        "/subnets": "VLAN",
        "/hosts": "10.1.10.20",
        "/activity": "released from old",
        "/search?q=10.1.10.20": "Matching",
        "/claim-log/pc": "Created",
        "/pools/nowhere": "Not found",
        "/pools/berlin?select=10.1.12.0/24": "Add a subnet here",
        "/pools/berlin?tab=free": "Last address",
        "/pools/office?select=10.1.10.30/32": "You will get",
        "/pools/office?tab=claims": "network gear",
        "/pools/office?tab=history": "Restore",
        "/pools/office?tab=settings": "Retire",
    }.items():
        navigate(page, berlin.tenant + route)
        check(shown)
    for route, action, fields, shown in [
        ("office?tab=settings", "Delete…", {}, "office still has 1 host"),
        ("office?tab=settings", "Drain…", {}, "Nothing new"),
        ("office?select=10.1.10.20/32", "Rename…", {"New_name": "last"}, "Another host has the name last"),
        ("office?select=10.1.10.20/32", "Move…", {"New_address": "10.1.11.0"}, "taken by the host last"),
        ("office?select=10.1.10.20/32", "Release…", {}, "Make sure"),
        ("office?select=10.1.10.20/32", "Edit", {}, "pc keeps"),
        ("office", "Resize", {"Networks": "10.1.10.128/25"}, "Give the subnet office"),
        ("office", "Edit subnet", {"VLAN": "30"}, "tiny already has VLAN 30"),
        ("tiny", "Add a host", {"Name": "more"}, "tiny has no free address"),
        ("berlin", "Add a subnet", {"Name": "a", "Network": "10.2.0.0/24"}, "does not lie in"),
        ("berlin", "Add a subnet", {"Name": "a", "Network": "10.1.10.0/25"}, "is in the subnet office"),
        ("berlin", "Assign a block", {"Name": "pc"}, "Another host or block has the name pc"),
    ]:
        navigate(page, f"{berlin.tenant}/pools/{route}")
        expect(page.get_by_role("heading", level=1)).to_contain_text(route.split("?")[0])
        (choose if action in ("Resize", "Edit subnet", "Assign a block") else press)(page, action)
        fill(berlin.dialog, **fields)
        check(shown)
        press(berlin.dialog, "Cancel")
