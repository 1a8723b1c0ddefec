"""The DNS name and the MAC address of a claim."""

import json
import re
from collections.abc import Callable
from pathlib import Path

import pytest
from cluster import Cluster
from playwright.sync_api import Page, expect
from steps import expect_cell, fill, follow, press, search, selection

CASES = json.loads((Path(__file__).resolve().parents[3] / "api/tests/host_labels.json").read_text())
MAC = "02:00:5e:aa:00:01"
Visit = Callable[..., Page]


@pytest.mark.smoke
def test_the_console_parses_names_and_macs_as_ipamctl_does(visit: Visit, tenant: str) -> None:
    page = visit(tenant)
    script = "async ([parser, text]) => (await import('/ui/lib/host.js'))[parser](text)"
    for label, parser in ("dns-name", "parseDnsName"), ("mac", "parseMac"):
        for text, stored in CASES[label]["valid"].items():
            assert page.evaluate(script, [parser, text]) == {"value": stored}
        for text, rule in CASES[label]["invalid"].items():
            assert rule in page.evaluate(script, [parser, text])["problem"], text


@pytest.mark.smoke
def test_a_host_is_checked_stored_shown_and_found(visit: Visit, cluster: Cluster, tenant: str) -> None:
    cluster.request("POST", f"tenants/{tenant}/pools", {"name": "hosts", "cidrs": ["10.1.0.0/24"], "parameters": {"vlan": "77"}})
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "old", "pool": "hosts", "labels": {"mac": "02005EAA0001"}})
    cluster.request("POST", f"tenants/{tenant}/pools", {"name": "six", "cidrs": ["fd00::/64"]})
    labels = {"dns-name": "WEB.example.org.", "mac": MAC}
    for name, pool in ("far", "lan"), ("other-family", "six"):
        cluster.request("POST", f"tenants/{tenant}/claims", {"name": name, "pool": pool, "labels": labels})
    page = visit(f"{tenant}/pools/hosts", "user")
    press(page, "Assign a block")
    dialog = page.get_by_role("dialog")
    fill(dialog, Name="web", DNS_name="web")
    expect(dialog.get_by_label("DNS name")).to_have_accessible_description(re.compile("add the domain"))
    fill(dialog, DNS_name="Web.Example.org.", MAC_address="02:00")
    expect(dialog.get_by_label("MAC address")).to_have_accessible_description(re.compile("twelve"))
    fill(dialog, MAC_address="0200.5EAA.0001")
    warning = f"The DNS name web.example.org is already used by far. The MAC address {MAC} is already used in 10.1.0.0/24 by old."
    expect(dialog).to_contain_text(warning)
    expect(dialog.locator(".command code")).to_contain_text(f"--dns-name web.example.org --mac {MAC}")
    press(dialog, "Assign")
    expect(page.locator("#toast")).to_contain_text(warning)
    expect(selection(page)).to_contain_text(f"DNS nameweb.example.orgMAC address{MAC}")
    assert cluster.request("GET", f"tenants/{tenant}/claims/web")["labels"] == {"dns-name": "web.example.org", "mac": MAC}
    search(page, "02-00-5E-AA-00-01")
    expect(page.get_by_role("table")).to_contain_text(re.compile("old.*far.*web"))
    search(page, "VLAN 77")
    expect(page.get_by_role("table")).to_contain_text("hostsSubnet")


def test_an_edit_changes_only_the_edited_labels(visit: Visit, cluster: Cluster, tenant: str) -> None:
    labels = {"dns-name": "web.example.org", "mac": "not checked", "team": "a"}
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "web", "pool": "lan", "labels": labels})
    page = visit(f"{tenant}/pools/lan?select=10.0.0.0/24")
    press(page, "Edit")
    dialog = page.get_by_role("dialog")
    expect(dialog.get_by_label("Labels")).to_have_value("team=a")
    fill(dialog, Labels="mac=x")
    expect(dialog.get_by_label("Labels")).to_have_accessible_description(re.compile("MAC address"))
    fill(dialog, Labels="team=b", DNS_name="")
    expect(dialog.locator(".command code")).to_contain_text("--dns-name none --label team=b")
    command = dialog.locator(".command code").text_content()
    press(dialog, "Save")
    expect(page.locator("#toast")).to_contain_text("Saved web.")
    assert cluster.request("GET", f"tenants/{tenant}/claims/web")["labels"] == {"mac": "not checked", "team": "b"}
    cluster.shell(command)


def test_a_server_is_recorded_from_a_pool_of_subnets_and_from_a_search(visit: Visit, cluster: Cluster, tenant: str) -> None:
    cluster.request("POST", f"tenants/{tenant}/pools", {"name": "rack", "parent": "lan", "cidr": "10.0.7.0/24"})
    page = visit(f"{tenant}/pools/lan", "user")
    dialog = page.get_by_role("dialog")
    press(page, "Assign a block")
    fill(dialog, DNS_name="db.example.org")
    expect(dialog).to_contain_text("This is a whole /24")
    press(dialog, "Cancel")
    press(page, "Add a host")
    fill(dialog, Name="db", Address="10.0.7.9/24", DNS_name="db.example.org", MAC_address=MAC)
    expect(dialog.get_by_label("Address", exact=True)).to_have_accessible_description(re.compile("one address"))
    fill(dialog, Address="10.0.7.9")
    press(dialog, "Add host")
    expect(selection(page)).to_contain_text(re.compile(f"10.0.7.9.*db.example.org.*{MAC}Subnetrack"))
    search(page, "10.0.7.10")
    press(page, "Add a host here…")
    fill(dialog, Name="db2")
    press(dialog, "Add host")
    expect_cell(page, "10.0.7.10/32", "assigned to db2")


def test_a_host_is_renamed_and_moved_and_activity_says_so(visit: Visit, cluster: Cluster, tenant: str) -> None:
    claims = f"tenants/{tenant}/claims"
    cluster.request("POST", f"tenants/{tenant}/pools", {"name": "rack", "cidrs": ["10.1.0.0/24"], "graceSeconds": 3600})
    cluster.request("POST", claims, {"name": "taken", "pool": "lan", "cidr": "10.0.0.9"})
    created = cluster.request("POST", claims, {"name": "scanner", "pool": "lan", "cidr": "10.0.0.5"})
    cluster.request("POST", f"{claims}/scanner/confirm", {"generation": created["status"]["generation"]})
    page = visit(f"{tenant}/pools/lan?select=10.0.0.5/32", "user")
    dialog = page.get_by_role("dialog")
    press(page, "Rename…")
    fill(dialog, New_name="taken")
    expect(dialog).to_contain_text("Another host has the name taken")
    fill(dialog, New_name="copier")
    expect(dialog).to_contain_text("scanner becomes copier")
    command = dialog.locator(".command code").text_content()
    press(dialog, "Rename")
    expect(selection(page)).to_contain_text(re.compile("Namecopier.*scanner.*renamed by"))
    cluster.shell(command)

    press(page, "Move…")
    expect(dialog).to_contain_text("nobody else gets it until an operator frees it")
    for address, words in ("10.0.0.5", "already there"), ("10.0.0.9", "taken"):
        fill(dialog, New_address=address)
        expect(dialog.get_by_label("New address")).to_have_accessible_description(re.compile(words))
    fill(dialog, New_address="10.1.0.20")
    expect(dialog).to_contain_text("copier gets 10.1.0.20 in rack")
    command = dialog.locator(".command code").text_content()
    press(dialog, "Move")
    expect_cell(page, "10.1.0.20/32", "assigned to copier")
    cluster.shell(command)
    assert cluster.request("GET", f"tenants/{tenant}/lookup/10.0.0.5")["allocation"]["phase"] == "Released"

    press(page, "Move…")
    dialog.get_by_label("New subnet").select_option("lan")
    expect(dialog).to_contain_text(re.compile("in lan.*grace period of 1 hour"))
    cluster.request("DELETE", f"{claims}/copier")
    newer = cluster.request("POST", claims, {"name": "copier", "pool": "rack", "cidr": "10.1.0.30"})
    press(dialog, "Move")
    expect(dialog.locator(".callout.bad")).to_be_visible()
    assert cluster.request("GET", f"{claims}/copier")["status"]["generation"] == newer["status"]["generation"]
    press(dialog, "Cancel")
    follow(page, "Activity")
    changes = page.locator("tbody td:first-child")
    expect(changes.nth(2)).to_have_text("copier moved from 10.0.0.5 to 10.1.0.20")
    expect(changes.nth(3)).to_have_text("scanner renamed to copier at 10.0.0.5")
