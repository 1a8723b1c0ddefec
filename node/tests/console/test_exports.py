"""Uploading an export: into an empty tenant, into its own, and after an edit. test_round_trip.py has the random plans."""

from pathlib import Path

import pytest
from importers import console_import, differences, new_tenant, stored
from playwright.sync_api import expect
from steps import press
from test_paste import add, claims, expect_rows, expect_status, open_import, paste, pools
from test_round_trip import check_round_trip, facts, quiet_page
from test_subnets import column, download

OLD_EXPORTS = Path(__file__).parent / "exports-0.6.0"


@pytest.fixture
def site(cluster) -> str:
    """A tenant with one site."""
    subnet = {"parent": "berlin", "gateway": "first", "usableOnly": True, "graceSeconds": 86400}
    tenant = new_tenant(
        cluster,
        [
            {"name": "berlin", "cidrs": ["10.1.0.0/16"], "defaultPrefixLength": 24, "vlanDomain": "berlin"},
            {"name": "office", "cidr": "10.1.0.0/24", "vlan": 10, "exclude": ["10.1.0.2-10.1.0.19"], **subnet},
            {"name": "lab", "cidr": "10.1.1.0/24", "vlan": 20, **subnet},
        ],
    )
    for claim in [
        {"name": "partner", "pool": "berlin", "cidr": "10.1.9.0/24"},
        {"name": "pc", "pool": "office", "cidr": "10.1.0.40", "labels": {"rack": "R1", "mac": "02:00:5e:10:00:01"}},
        {"name": "printer", "pool": "office", "cidr": "10.1.0.41", "labels": {"rack": "R2"}, "description": "hall"},
        {"name": "spare", "pool": "office", "cidr": "10.1.0.48/28", "purpose": "Reservation"},
    ]:
        cluster.request("POST", f"tenants/{tenant}/claims", claim)
    return tenant


def export(page, directory: Path) -> Path:
    expect(column(page, "Name")).to_have_count(3)
    return download(page, directory, "Subnets with their hosts (CSV)")[0]


def preview(page, file: Path):
    dialog = open_import(page)
    dialog.locator("[type=file]").set_input_files(file)
    press(dialog, "Preview")
    return dialog


def edit(file: Path, *replacements: tuple[str, str]) -> Path:
    text = file.read_text()
    for old, new in replacements:
        assert old in text
        text = text.replace(old, new)
    file.write_text(text)
    return file


@pytest.mark.smoke
def test_an_exclusion_a_reservation_and_a_block_keep_their_kinds(visit, cluster, site, tmp_path):
    page, copy = visit(f"{site}/subnets?site=berlin"), new_tenant(cluster)
    file = export(page, tmp_path)
    expect_status(preview(page, file), "7 unchanged.")
    add(preview(visit(copy, "operator"), file), "1 site, 2 subnets, 2 hosts, 1 block and 1 reservation")
    assert not differences(facts(cluster, site), facts(cluster, copy))
    host = cluster.request("POST", f"tenants/{copy}/claims", {"name": "next", "pool": "office"})
    assert host["status"]["allocatedCIDR"] == "10.1.0.20/32"


@pytest.mark.smoke
def test_edited_rows_update_and_move_their_hosts(visit, cluster, site, tmp_path):
    page = visit(f"{site}/subnets?site=berlin", "operator")
    file = edit(export(page, tmp_path), ('"R1"', '"R7"'), ("10.1.0.41", "10.1.1.41"))
    dialog = preview(page, file)
    expect_status(dialog, "5 unchanged, 2 different.")
    expect(dialog.get_by_role("button", name="Add", exact=True)).to_be_disabled()
    dialog.get_by_label("Update the rows that differ").check()
    expect(dialog.locator("tr", has_text="To update")).to_contain_text(["rack: R1 → R7", "Address: 10.1.0.41 → 10.1.1.41"])
    press(dialog, "Update 2 hosts")
    expect_status(dialog, "2 updated, 5 unchanged.")
    hosts = claims(cluster, site)
    assert hosts.keys() == {"partner", "pc", "printer", "spare"}
    assert hosts["pc"]["labels"] == {"rack": "R7", "mac": "02:00:5e:10:00:01"}
    assert [hosts["printer"]["status"][it] for it in ["allocatedCIDR", "pool"]] == ["10.1.1.41/32", "lab"]
    assert console_import(page, site, [file]).keys() == {"unchanged"}


def test_an_edit_can_rename_remove_a_value_and_change_a_subnet(visit, cluster, site, tmp_path):
    page = visit(f"{site}/subnets?site=berlin")
    replacements = ('"pc"', '"desk"'), ('"hall","R2"', '"",""'), ("0.2-10.1.0.19", "0.2-10.1.0.9"), ('"lab"', '"bench"')
    file = edit(export(page, tmp_path), *replacements, ('"Reservation"', '"Claim"'))
    before = stored(cluster, site)
    assert len(console_import(page, site, [file])["different"]) == 5
    assert stored(cluster, site) == before
    states = console_import(page, site, [file], updates=True)
    assert (len(states["updated"]), states["different"]) == (4, ["10: An import cannot change Purpose, which is Reservation."])
    hosts, subnets = claims(cluster, site), pools(cluster, site)
    assert (hosts["desk"]["labels"]["rack"], hosts["printer"]["labels"], hosts["printer"].get("description")) == ("R1", {}, None)
    assert (subnets["office"]["exclude"], subnets["bench"]["vlan"]) == (["10.1.0.2-10.1.0.9"], 20)


def test_an_update_is_refused_if_its_address_is_taken_or_its_host_has_changed(visit, cluster, site, tmp_path):
    page = visit(f"{site}/subnets?site=berlin")
    dialog = preview(page, edit(export(page, tmp_path), ('"R1"', '"R7"'), ("10.1.0.41", "10.1.0.5")))
    dialog.get_by_label("Update the rows that differ").check()
    expect_status(dialog, "1 to update, 5 unchanged, 1 refused.")
    cluster.request("PATCH", f"tenants/{site}/claims/pc", {"labels": {"rack": "R9"}})
    press(dialog, "Update 1 host")
    expect_status(dialog, "5 unchanged, 2 refused.")
    assert claims(cluster, site)["pc"]["labels"]["rack"] == "R9"


def test_a_host_of_an_ordinary_sheet_is_moved_only_on_request(visit, cluster, site):
    rows = [["IP", "Name", "Rack"], ["10.1.0.40", "pc", "R7"], ["10.1.0.42", "printer", ""]]
    dialog = paste(visit(f"{site}/hosts"), rows)
    expect_rows(dialog, "Different", "To add.*printer-10.1.0.42")
    dialog.get_by_label("Update the rows that differ").check()
    expect_rows(dialog, "To update.*R1 → R7", "To update.*10.1.0.41 → 10.1.0.42")
    press(dialog, "Update 2 hosts")
    expect_status(dialog, "2 updated.")
    printer = claims(cluster, site)["printer"]
    assert (printer["status"]["allocatedCIDR"], printer["labels"]) == ("10.1.0.42/32", {"rack": "R2"})


def test_the_demo_tenant_comes_back_whole(visit, cluster, tmp_path):
    check_round_trip(cluster, quiet_page(visit), "acme-corp", tmp_path / "acme.csv")


@pytest.mark.parametrize("names", [["subnets-and-hosts"], ["hosts", "subnets"], ["hosts-ipamctl", "subnets-ipamctl"]])
def test_the_exports_of_the_last_release_still_import(visit, cluster, names):
    tenant = new_tenant(cluster)
    dialog = preview(visit(tenant, "operator"), [OLD_EXPORTS / f"{name}.csv" for name in names])
    add(dialog, "2 sites, 2 subnets and 4 hosts")
    office, hosts = pools(cluster, tenant)["office"], claims(cluster, tenant)
    assert (office["status"]["cidrs"][0]["gateway"], office["dhcpRanges"], office["vlan"]) == (
        "10.1.0.1",
        ["10.1.0.100-10.1.0.199"],
        100,
    )
    assert (office["status"]["dns"]["nameservers"], office["status"]["vlanRanges"]) == (["10.1.0.53"], ["100-999"])
    assert (hosts["core"]["router"], hosts["printer"]["inDhcpRange"], hosts["pc"]["description"]) == (True, True, "=desk")
    assert {"costCenter": "7", "rack": "R1", "dns-name": "pc.example.org"}.items() <= hosts["pc"]["labels"].items()
    press(dialog, "Back")
    press(dialog, "Preview")
    expect_status(dialog, "8 unchanged.")


def test_a_new_host_outside_the_subnet_that_its_row_names_is_unclear(visit, site, tmp_path):
    (tmp_path / "hosts.csv").write_text("CIDR,Name,Pool\n10.1.1.77,camera,office\n")
    states = console_import(visit(site), site, [tmp_path / "hosts.csv"])
    assert states == {"unclear": ["2: The row names office, but its address is in lab."]}


def test_one_file_renames_a_site_and_edits_what_is_in_it(visit, cluster, site, tmp_path):
    page = visit(f"{site}/subnets?site=berlin")
    renames = ('/16","berlin"', '/16","hq"'), ('/24","office"', '/24","desks"')
    file = edit(export(page, tmp_path), *renames, ("0.2-10.1.0.19", "0.2-10.1.0.9"), ('"R1"', '"R7"'))
    file.write_text(file.read_text().replace('"10.1.1.0/24",', '10.1.30.0/24,guests,berlin\n"10.1.1.0/24",'))
    dialog = preview(page, file)
    expect(dialog.locator("tr", has_text="guests")).to_contain_text("Usable only")
    states = console_import(page, site, [file], updates=True)
    assert states.keys() == {"added", "updated", "unchanged"}, states
    subnets = pools(cluster, site)
    assert (subnets["desks"]["exclude"], subnets["guests"]["parent"]) == (["10.1.0.2-10.1.0.9"], "hq")
    assert console_import(page, site, [file], updates=True).keys() == {"unchanged"}


def test_a_changed_subnet_without_a_changed_address_is_pointed_out(visit, site, tmp_path):
    page = visit(f"{site}/subnets?site=berlin")
    (tmp_path / "hosts.csv").write_text("CIDR,Name,Pool\n10.1.0.40,pc,lab\n")
    expect(preview(page, tmp_path / "hosts.csv")).to_contain_text("The row names lab, but its address is in office.")
