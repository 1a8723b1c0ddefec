"""From an empty tenant to sites, subnets with VLANs, and hosts."""

import re
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pytest
from cluster import Cluster
from playwright.sync_api import Locator, Page, expect
from steps import fill, follow, navigate, press, search, selection
from test_forms import choose


@dataclass
class Console:
    """An operator's tab, and the API of the same tenant."""

    page: Page
    cluster: Cluster
    tenant: str

    @property
    def dialog(self) -> Locator:
        return self.page.get_by_role("dialog").last

    def create(self, name: str, kind: str = "pools", **fields: object) -> None:
        self.cluster.request("POST", f"tenants/{self.tenant}/{kind}", {"name": name, **fields})
        self.page.reload()

    def read(self, name: str, kind: str = "pools") -> dict:
        return self.cluster.request("GET", f"tenants/{self.tenant}/{kind}/{name}")

    def open(self, pool: str = "") -> None:
        navigate(self.page, f"{self.tenant}/pools/{pool}" if pool else self.tenant)
        expect(self.page.get_by_role("heading", level=1)).to_have_text(re.compile(rf"^{pool or self.tenant}( |$)"))

    def begin(self, what: str, inside: str = "", **fields: str) -> None:
        self.open(inside)
        press(self.page, f"Add a {what}")
        fill(self.dialog, **fields)

    def submit(self, button: str) -> None:
        press(self.dialog, button)
        expect(self.page.get_by_role("dialog")).to_have_count(0)

    def add(self, what: str, inside: str = "", **fields: str) -> None:
        self.begin(what, inside, **fields)
        self.submit(f"Add {what}")


@pytest.fixture
def console(visit: Callable[..., Page], cluster: Cluster, tenant: str) -> Console:
    cluster.request("DELETE", f"tenants/{tenant}/pools/lan")
    return Console(visit(tenant, "operator"), cluster, tenant)


@pytest.mark.smoke
def test_two_sites_hold_their_first_and_last_subnets_and_have_their_own_vlans(console: Console) -> None:
    console.add("site", Name="corp", Network="10.0.0.0/8")
    for site, net, subnet in ("berlin", "10.1", "0"), ("paris", "10.2", "255"):
        console.add("site", Name=site, Network=f"{net}.0.0/16")
        console.begin("subnet", site, Name=f"{site}-lan", Network=f"{net}.{subnet}.0/24")
        press(console.dialog, "Next free")
        expect(console.dialog).to_contain_text("and VLAN 100")
        console.submit("Add subnet")
        pool = console.read(site)
        assert (pool["parent"], pool["vlanDomain"], pool["status"]["capacity"]["reserved"]) == ("corp", site, "0")


def test_a_subnet_is_the_same_at_the_top_level_and_in_a_site(console: Console) -> None:
    console.add("site", Name="berlin", Network="10.1.0.0/16")
    console.add("subnet", "berlin", Name="inner", VLAN="10")
    console.begin("site", Name="outer", Network="10.2.0.0/24")
    console.dialog.get_by_role("radio", name="holds hosts").check()
    fill(console.dialog, VLAN="10")
    console.submit("Add subnet")
    wanted = {"vlan": 10, "gateway": "first", "graceSeconds": 86400, "returnByName": True, "usableOnly": True}
    wanted |= dict.fromkeys(["vlanDomain", "defaultPrefixLength", "parameters"])
    found = console.cluster.request("GET", f"tenants/{console.tenant}/pools?labelSelector=vlan%3D10")["items"]
    assert [{key: pool.get(key) for key in wanted} for pool in found] == [wanted] * 2


def test_a_host_has_a_custom_field_and_never_the_network_address(console: Console) -> None:
    console.create("berlin", cidrs=["10.1.0.0/16"], defaultPrefixLength=24)
    console.add("subnet", "berlin", Name="lab", Network="10.1.1.0/24", Gateway="")
    expect(console.page.locator(".page-head .primary")).to_have_text("Add a host")
    console.add("host", "lab", Name="web", Labels="rack = R12")
    host = console.read("web", "claims")
    assert (host["status"]["allocatedCIDR"], host["labels"]) == ("10.1.1.1/32", {"rack": "R12"})


@pytest.mark.parametrize("in_use", [False, True])
def test_a_pool_that_reserves_its_ends_is_made_a_site(console: Console, in_use: bool) -> None:
    console.create("berlin", cidrs=["10.1.0.0/16"], usableOnly=True, gateway="first")
    if in_use:
        console.create("web", "claims", pool="berlin", cidr="10.1.9.9")
    console.begin("subnet", Name="first", Network="10.1.0.0/24")
    for button in "Add it inside berlin", "Make berlin a site…", "Make it a site":
        press(console.dialog, button)
    expect(console.dialog).to_contain_text("first gets 10.1.0.0/24")
    console.submit("Add subnet")
    console.add("subnet", "berlin", Name="last", Network="10.1.255.0/24")


@pytest.mark.parametrize("in_site", [False, True])
def test_a_second_customer_is_offered_a_vrf(console: Console, in_site: bool) -> None:
    if in_site:
        console.add("site", Name="berlin", Network="10.0.0.0/16")
    console.add("subnet", Name="acme", Network="10.0.0.0/24")
    console.begin("subnet", Name="globex", Network="10.0.0.0/24")
    press(console.dialog, "Use another VRF")
    console.submit("Add subnet")
    assert [console.read(name)["status"]["space"] for name in ("acme", "globex")] == ["default", "globex"]


def test_a_vlan_is_shared_only_on_request(console: Console) -> None:
    console.create("berlin", cidrs=["10.1.0.0/16"], vlanDomain="b", vlanRanges=["10"])
    console.create("six", cidrs=["fd00::/48"], vlanDomain="b", defaultPrefixLength=64)
    console.create("office", parent="berlin", prefixLength=24, vlan=10)
    console.begin("subnet", "berlin", Name="second")
    for text, words in ("9999", "1 to 4094"), ("next", "Change the ranges of berlin"), ("10", "office"):
        fill(console.dialog, VLAN=text)
        press(console.dialog, "Add subnet")
        expect(console.dialog.get_by_label("VLAN", exact=True)).to_have_accessible_description(re.compile(words))
    press(console.dialog, "Share it with office")
    console.submit("Add subnet")
    console.add("subnet", "six", Name="office-v6")
    console.begin("subnet", "six", Name="other")
    console.dialog.get_by_label("Same as").select_option("office")
    expect(console.dialog).to_contain_text("--vlan same-as:office")
    console.cluster.shell(console.dialog.locator(".command code").text_content())
    assert [console.read(name)["vlan"] for name in ("second", "office-v6", "other")] == [10] * 3


def test_a_site_without_a_domain_is_offered_one_with_a_preview(console: Console) -> None:
    console.create("berlin", cidrs=["10.1.0.0/16"])
    for name, field, vlan in ("a", "labels", "Servers (100)"), ("b", "parameters", "100"), ("c", "labels", "<b>9999"):
        console.create(name, parent="berlin", prefixLength=24, **{field: {"vlan": vlan}})
    console.begin("subnet", "berlin", Name="voice", VLAN="next")
    press(console.dialog, "Give berlin a VLAN domain…")
    expect(console.dialog.get_by_role("listitem")).to_have_text(["VLAN 100: a, b", 'c: "<b>9999"'])
    press(console.dialog, "Save")
    expect(console.dialog).to_contain_text("and VLAN 101")
    console.submit("Add subnet")
    follow(console.page.get_by_role("main").filter(has_text="voice 10.1.3.0"), "Settings")
    expect(console.page.get_by_role("main")).to_contain_text("VLAN101Domainberlin (inherited)Ranges100-999 (inherited)")


def test_an_edit_neither_shows_nor_drops_the_label_of_the_vlan(console: Console) -> None:
    console.create("lab", cidrs=["10.1.0.0/24"], vlan=10, labels={"a": "b"})
    console.open("lab")
    choose(console.page, "Edit subnet")
    console.dialog.get_by_text("More options").click()
    expect(console.dialog.get_by_label("Labels")).to_have_value("a=b")
    fill(console.dialog, Labels="vlan=11")
    expect(console.dialog).to_contain_text('Enter vlan in the field "VLAN"')
    fill(console.dialog, Labels="")
    console.submit("Save")
    assert console.read("lab")["labels"] == {"vlan": "10"}


def test_a_router_has_an_address_in_each_vlan(console: Console) -> None:
    console.create("berlin", cidrs=["10.1.0.0/16"])
    for name in "office", "voice":
        console.create(name, parent="berlin", prefixLength=24, gateway="first")
    for address in "10.1.0.1", "10.1.1.1":
        console.begin("host", "berlin", Name="core-1", Address=address)
        console.dialog.get_by_label("This is the router").check()
        expect(console.dialog).to_contain_text("A host named core-1 exists" if address == "10.1.1.1" else "The host gets")
        console.submit("Add host")
        expect(selection(console.page)).to_contain_text(address)
    assert console.read("core-1-10.1.1.1", "claims")["router"]
    console.begin("host", "voice", Name="core-1")
    expect(console.dialog).to_contain_text("core-1 already has 10.1.1.1 in this subnet")
    press(console.dialog, "Cancel")
    search(console.page, "core-1")
    expect(console.page.get_by_role("main").locator("tbody tr")).to_contain_text(["10.1.0.1", "10.1.1.1"])


def test_an_ipv6_host_counts_as_one_address(console: Console) -> None:
    console.create("six", cidrs=["fd00::/48"])
    console.create("lab", parent="six", prefixLength=64)
    console.create("web", "claims", pool="lab")
    expect(console.page.locator(".stats div").last).to_have_text("IPv6 address in use1")
    console.create("block", "claims", pool="six", prefixLength=63)
    expect(console.page.locator(".stats div").last).to_have_text("IPv6 blocks of up to a /64 in use3")


def test_the_import_command_of_an_empty_tenant_has_the_credentials(
    console: Console, visit: Callable[..., Page], tmp_path: Path
) -> None:
    page = visit(console.tenant)
    expect(page.get_by_role("button", name="Import a sheet")).to_be_visible()
    for name in "ca.crt", "admin.token":
        shutil.copy(console.cluster.secrets / name, tmp_path)
    (tmp_path / "plan.csv").write_text("Name,Subnet\nlab,10.1.0.0/24\n")
    command = page.locator(".command code").text_content().replace("plan.xlsx", "plan.csv")
    subprocess.run(["sh", "-c", command], cwd=tmp_path, check=True)
    assert console.read("lab")["cidrs"] == ["10.1.0.0/24"]


def test_the_welcome_page_has_a_heading(visit: Callable[..., Page]) -> None:
    page = visit("")
    page.route("**/v1/tenants?*", lambda route: route.fulfill(json={"items": [], "revision": 1}))
    page.goto(page.url.split("#")[0])
    expect(page.get_by_role("heading", level=1)).to_have_text("Welcome to ipamd")


@pytest.mark.parametrize("fails", [False, True])
def test_a_site_is_added_around_its_subnets(console: Console, fails: bool) -> None:
    console.create("office", cidrs=["10.1.0.0/24"], vlan=100)
    console.begin("site", Name="london", Network="10.1.0.0/16")
    press(console.dialog, "Add it around the existing subnets…")
    expect(console.dialog).to_contain_text("london will hold 1 subnet.")
    if fails:
        console.page.route("**/pools/london", lambda route: route.abort())
        press(console.dialog, "Add site")
        expect(console.dialog).to_contain_text("london was added, but saving its settings failed")
        console.page.unroute("**/pools/london")
    console.submit("Save settings" if fails else "Add site")
    expect(console.page.get_by_text("Added london.")).to_be_visible()
    office = console.read("office")
    assert (office["parent"], office["status"]["vlanDomain"]) == ("london", "london")


def test_a_name_that_works_is_offered(console: Console) -> None:
    console.create("servers", cidrs=["10.1.0.0/24"])
    console.begin("site", Name="New York", Network="10.2.0.0/16")
    press(console.dialog, "Name it New-York")
    console.submit("Add site")
    console.begin("subnet", "New-York", Name="servers")
    press(console.dialog, "Name it New-York-servers")
    console.submit("Add subnet")
    assert console.read("New-York-servers")["status"]["vlanDomain"] == "New-York"


def test_a_host_with_the_same_name_in_another_vrf_is_another_device(console: Console) -> None:
    for name in ("red", "blue"):
        console.create(name, cidrs=["10.0.0.0/24"], space=name, usableOnly=True)
    console.create("web", "claims", pool="red")
    console.begin("host", "blue", Name="web")
    expect(console.dialog).to_contain_text("The name web is taken, so this host gets the name web-10.0.0.1.")
