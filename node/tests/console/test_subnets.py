"""The tables of subnets and hosts, and which pools count as full."""

import csv
import itertools

import pytest
from playwright.sync_api import expect
from steps import fill, follow, navigate, press


def create(cluster, tenant, kind, **fields):
    cluster.request("POST", f"tenants/{tenant}/{kind}", fields)


def column(page, heading):
    return page.locator(f'tbody td[data-label="{heading}"]')


def download(page, directory, kind):
    """The file, and the rows of all its tables."""
    with page.expect_download() as started:
        press(page, "Export")
        page.get_by_role("menuitem", name=kind, exact=True).click()
    path = directory / started.value.suggested_filename
    started.value.save_as(path)
    with path.open(encoding="utf-8-sig", newline="") as file:
        tables = [list(rows) for is_filled, rows in itertools.groupby(csv.reader(file), any) if is_filled]
    return path, [dict(zip(table[0], row, strict=True)) for table in tables for row in table[1:]]


def plan_of(cluster, tenant):
    """What must be equal in a copy, by pool."""
    fields = ["parent", "description", "dhcpRanges", "exclude", "labels", "parameters", "vlan", "vlanDomain", "vlanRanges"]
    return {
        pool["name"]: (
            [pool.get(field) for field in fields],
            [(one["cidr"], one.get("gateway")) for one in pool["status"]["cidrs"]],
            pool["status"]["capacity"],
            pool["status"].get("vlan"),
        )
        for pool in cluster.request("GET", f"tenants/{tenant}/pools")["items"]
    }


@pytest.fixture
def site(cluster, tenant):
    """The site `berlin` with three subnets, one of them in a building, and a host in each. `lan` has a claim, too."""
    create(cluster, tenant, "pools", name="berlin", cidrs=["10.1.0.0/16"])
    create(cluster, tenant, "pools", name="annex", parent="berlin", cidr="10.1.128.0/17")
    office = {"gateway": "first", "dhcpRanges": ["10.1.9.100-10.1.9.199"], "description": '=1+1, "Büro"'}
    create(cluster, tenant, "pools", name="office", parent="berlin", cidr="10.1.9.0/24", parameters={"vlan": "100"}, **office)
    create(cluster, tenant, "pools", name="voice", parent="berlin", cidr="10.1.10.0/29", usableOnly=True, labels={"vlan": "20"})
    create(cluster, tenant, "pools", name="lab", parent="annex", cidr="10.1.200.0/24", usableOnly=True)
    labels = {"dns-name": "pc.example.org", "mac": "02:00:5e:10:00:01", "rack": "r1"}
    create(cluster, tenant, "claims", name="pc", pool="office", labels=labels, owner="it", description="@desk")
    for name, pool in [("phone", "voice"), ("bench", "lab"), ("elsewhere", "lan")]:
        create(cluster, tenant, "claims", name=name, pool=pool)


def test_a_full_subnet_comes_first_and_divided_sites_are_not_full(visit, cluster, tenant):
    for number in range(1, 7):
        create(cluster, tenant, "pools", name=f"site{number}", cidrs=[f"10.{number}.0.0/24"])
        for half in "ab":
            create(cluster, tenant, "pools", name=f"net{number}{half}", parent=f"site{number}", prefixLength=25)
    operations = [{"createClaim": {"name": f"host{number}", "pool": "net6b"}} for number in range(127)]
    cluster.request("POST", f"tenants/{tenant}/batch", {"atomic": True, "operations": operations})
    page = visit(tenant, "viewer")
    expect(column(page, "Subnet")).to_have_text(["net6b"])
    expect(page.locator(".fullest .name")).to_have_text(["net6b"])
    expect(page.locator("a:has(.critical, .high)").filter(has_text="site")).to_have_count(0)
    follow(page, "1 nearly full")
    expect(column(page, "Name")).to_have_text(["net6b"])
    expect(column(page, "Full")).to_have_text(["99%"])
    navigate(page, f"{tenant}/pools/site1")
    expect(page.get_by_role("heading", level=1)).to_have_text("site1 10.1.0.0/24")


@pytest.mark.usefixtures("site")
@pytest.mark.smoke
def test_subnets_are_sorted_filtered_and_live(visit, cluster, tenant):
    page = visit(tenant, "viewer")
    follow(page, "Subnets")
    names = column(page, "Name")
    expect(names).to_have_text(["lan", "berlin", "office", "voice", "annex", "lab"])
    page.get_by_role("combobox", name="Show").select_option("subnets")
    expect(names).to_have_text(["office", "voice", "lab"])
    cells = ["office", "10.1.9.0/24", "berlin", "100", "10.1.9.1", "10.1.9.100-10.1.9.199", "1+ 100 DHCP", "152", "<1%"]
    expect(page.locator("tbody tr").first.locator("td")).to_have_text([*cells, '=1+1, "Büro"'])
    page.get_by_role("combobox", name="Site").select_option("berlin")
    for heading, order in [("VLAN", "voice office lab"), ("VLAN", "office voice lab"), ("Free", "lab office voice")]:
        follow(page, heading)
        expect(names).to_have_text(order.split())
    for text, found in [("BURO", "office"), ("vlan 20", "voice"), ("10.1.200.7", "lab"), ("10.1.8.0/22 voi", "voice")]:
        fill(page, Filter=text)
        expect(names).to_have_text([found])
    create(cluster, tenant, "claims", name="second", pool="voice")
    expect(column(page, "Full")).to_have_text(["33%"])
    page.goto(page.url.replace("site=berlin", "site=typo"))
    expect(page.get_by_text("no site or subnet typo")).to_be_visible()


@pytest.mark.usefixtures("site")
def test_a_site_is_exported_and_imported_again(visit, cluster, tenant, tmp_path):
    exclusions = ["10.1.200.240-10.1.200.250", {"addresses": "10.1.200.7", "reason": "a; b"}]
    cluster.request("PATCH", f"tenants/{tenant}/pools/lab", {"exclude": exclusions, "gateway": "10.1.200.254"})
    cluster.request("PATCH", f"tenants/{tenant}/pools/lab", {"gateway": "10.1.200.253"})
    cluster.request("PATCH", f"tenants/{tenant}/pools/berlin", {"vlanDomain": "berlin", "vlanRanges": ["100-199", "300"]})
    cluster.request("PATCH", f"tenants/{tenant}/pools/annex", {"vlan": {"sameAs": "voice"}})
    page = visit(f"{tenant}/pools/berlin?tab=subnets", "viewer")
    expect(column(page, "VLAN")).to_have_text(["", "100", "20", "20", "20inherited"])
    subnets_file, subnets = download(page, tmp_path, "Subnets (CSV)")
    office = next(row for row in subnets if row["Name"] == "office")
    assert office["Description"] == '\'=1+1, "Büro"'
    navigate(page, f"{tenant}/pools/berlin?tab=hosts")
    expect(column(page, "Name")).to_have_text(["pc", "phone", "bench"])
    follow(page, "Name")
    expect(column(page, "Name")).to_have_text(["bench", "pc", "phone"])
    hosts_file, hosts = download(page, tmp_path, "Hosts (CSV)")
    assert [host["Description"] for host in hosts] == ["", "'@desk", ""]
    fill(page, Filter="0200.5E10.0001")
    expect(column(page, "Name")).to_have_text(["pc"])
    cluster.request("PATCH", f"tenants/{tenant}/claims/pc", {"description": "moved"})
    expect(column(page, "Note")).to_have_text(["moved"])

    copy = f"{tenant}-copy"
    cluster.request("POST", "tenants", {"name": copy})
    for file in [subnets_file, hosts_file]:
        cluster.shell(f"ipamctl --endpoint {cluster.urls[1]} --tenant {copy} import {file}")
    original = plan_of(cluster, tenant)
    assert plan_of(cluster, copy) == {name: original[name] for name in ["berlin", "annex", "office", "voice", "lab"]}
    old, new = (cluster.request("GET", f"tenants/{one}/claims/pc") for one in [tenant, copy])
    assert (new["labels"], new["owner"], new["description"]) == (old["labels"], "it", "@desk")
    assert new["status"]["allocatedCIDR"] == old["status"]["allocatedCIDR"]


@pytest.mark.usefixtures("site")
def test_a_subnet_is_exported_with_its_site(visit, cluster, tenant, tmp_path):
    routes = [{"dst": "192.0.2.0/24", "gw": "10.1.9.5"}]
    cluster.request("PATCH", f"tenants/{tenant}/pools/berlin", {"routes": routes, "vlanDomain": "berlin"})
    page = visit(f"{tenant}/subnets?text=office", "viewer")
    expect(column(page, "Name")).to_have_text(["office"])
    file, _ = download(page, tmp_path, "Subnets (CSV)")
    assert file.name == f"{tenant}-subnets-filtered.csv"
    copy = f"{tenant}-copy"
    cluster.request("POST", "tenants", {"name": copy})
    cluster.shell(f"ipamctl --endpoint {cluster.urls[1]} --tenant {copy} import {file}")
    old, new = (cluster.request("GET", f"tenants/{one}/pools/office") for one in [tenant, copy])
    assert (new["status"]["routes"], new["status"]["capacity"]["reserved"]) == (routes, old["status"]["capacity"]["reserved"])
    assert (new["status"]["vlan"], new["status"]["vlanDomain"]) == (100, "berlin")


def test_a_long_list_of_hosts_is_read_again_on_demand(visit, cluster, tenant):
    # Each CIDR of a site takes a request, as a thousand hosts do.
    create(cluster, tenant, "pools", name="wide", cidrs=[f"10.{number}.0.0/24" for number in range(1, 7)])
    create(cluster, tenant, "claims", name="first", pool="wide")
    page = visit(f"{tenant}/hosts?site=wide", "viewer")
    expect(column(page, "Name")).to_have_text(["first"])
    create(cluster, tenant, "claims", name="second", pool="wide")
    press(page, "Show latest changes")
    expect(column(page, "Name")).to_have_text(["first", "second"])


@pytest.mark.usefixtures("site")
def test_a_colleague_can_read_the_export_of_a_site(visit, cluster, tenant, tmp_path):
    cluster.request("PATCH", f"tenants/{tenant}/pools/office", {"labels": {"site": "=HQ"}})
    page = visit(f"{tenant}/subnets?site=berlin", "viewer")
    expect(column(page, "Name")).to_have_count(5)
    _, rows = download(page, tmp_path, "Subnets with their hosts (CSV)")
    assert [row["Name"] for row in rows] == ["berlin", "office", "voice", "annex", "lab", "pc", "phone", "bench"]
    office = {
        "CIDRs": "10.1.9.0/24",
        "Parent": "berlin",
        "Gateway": "10.1.9.1",
        "Free": "152",
        "Full": "<1%",
        "label:site": "'=HQ",
    }
    pc = {"CIDR": "10.1.9.2", "Pool": "office", "VLAN": "100", "Description": "'@desk", "label:rack": "r1"}
    assert office.items() <= rows[1].items() and pc.items() <= rows[5].items()
    assert office.items() <= download(page, tmp_path, "Subnets (CSV)")[1][1].items()
    follow(page, "Hosts")
    expect(column(page, "Name")).to_have_text(["pc", "phone", "bench"])
    assert pc.items() <= download(page, tmp_path, "Hosts (CSV)")[1][0].items()


def test_each_percentage_of_the_example_agrees_with_its_row_and_with_the_api(visit, cluster):
    page = visit("acme-corp/subnets", "viewer")
    expect(column(page, "Name")).to_contain_text(["eu-west"])
    pools = {pool["name"]: pool["status"] for pool in cluster.request("GET", "tenants/acme-corp/pools")["items"]}
    for name, *cells in zip(*(column(page, it).all_inner_texts() for it in ["Name", "Used", "Free", "Full"]), strict=True):
        if pools[name]["family"] == "IPv4":
            used, free, full = (int(cell.split()[0].replace(",", "").strip("<%")) for cell in cells)
            share = used / (used + free)
            assert full == pytest.approx(100 * share, abs=1), name
            assert float(pools[name].get("fullness", share)) == pytest.approx(share, abs=0.001), name


def test_a_dhcp_range_is_not_shown_as_empty(visit, cluster, tenant):
    for name, third, last in [("partly", 1, 200), ("wholly", 2, 254)]:
        ranges = [f"10.0.{third}.2-10.0.{third}.{last}"]
        create(cluster, tenant, "pools", name=name, parent="lan", cidr=f"10.0.{third}.0/24", gateway="first", dhcpRanges=ranges)
    page = visit(f"{tenant}/subnets?show=subnets", "viewer")
    expect(column(page, "Full")).to_have_text(["DHCP", "DHCP"])
    expect(column(page, "Used")).to_have_text(["0+ 199 DHCP", "0+ 253 DHCP"])


def test_a_site_without_a_prefix_is_filtered_exported_and_extended(visit, cluster, tenant, tmp_path):
    london = {"labels": {"site": "London"}, "vlanDomain": "London", "vlanRanges": ["20-29"]}
    create(cluster, tenant, "pools", name="office", cidrs=["10.1.0.0/24"], vlan=20, **london)
    for name, pool in [("pc", "office"), ("elsewhere", "lan")]:
        create(cluster, tenant, "claims", name=name, pool=pool)
    page = visit(f"{tenant}/hosts", "operator")
    page.get_by_role("combobox", name="Site").select_option("London")
    expect(column(page, "Name")).to_have_text(["pc"])
    follow(page, "Subnets")
    expect(column(page, "Name")).to_have_text(["office"])
    rows = download(page, tmp_path, "Subnets with their hosts (CSV)")[1]
    assert (rows[0]["label:site"], rows[0]["VLAN ranges"], rows[1]["Site"]) == ("London", "'20-29", "London")
    press(page, "Add a subnet")
    fill(page.get_by_role("dialog"), Name="voice", Network="10.1.1.0/24", VLAN="next")
    press(page, "Add subnet")
    expect(page.get_by_role("dialog")).to_have_count(0)
    assert cluster.request("GET", f"tenants/{tenant}/pools/voice")["labels"] == {"site": "London", "vlan": "21"}
