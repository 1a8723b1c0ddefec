"""The DNS name and the MAC address of a claim, in Terraform and Ansible."""

import importlib
import json
from pathlib import Path

import pytest
from conftest import ROOT, Tenant
from test_ansible import Ansible
from workspace import Workspace, block, claim

CASES = json.loads((ROOT / "api/tests/host_labels.json").read_text())
MAC = "02:00:5e:aa:00:01"
STORED = {"dns-name": "web.example.org", "mac": MAC}
AS_LABELS = {"dns-name": "Web.Example.org.", "mac": "02-00-5E-AA-00-01"}
WRITTEN = {"dns_name": "Web.Example.org.", "mac": "02-00-5E-AA-00-01"}


def labels(tenant: Tenant, name: str = "web") -> dict[str, str]:
    return tenant.request("GET", f"claims/{name}")["labels"]


def test_terraform_stores_one_notation_and_repairs_drift(tofu: Workspace, tenant: Tenant) -> None:
    web = claim("web", labels={"team": "a"}, **WRITTEN)
    tofu.apply(web, block("claim", "read", keyword="data", name="=ipamd_claim.web.name", depends_on="=[ipamd_claim.web]"))
    assert labels(tenant) == STORED | {"team": "a"}
    assert (tofu["claim.read"]["dns_name"], tofu["claim.read"]["mac"]) == ("web.example.org", MAC)
    assert tofu.apply(claim("web", labels={"team": "a"}, dns_name="web.example.org", mac="0200.5eaa.0001")) == {}
    tenant.request("PATCH", "claims/web", {"labels": {"dns-name": None, "mac": "junk"}})
    assert tofu.apply(web) == {"web": "update"}
    assert labels(tenant) == STORED | {"team": "a"}
    assert tofu.apply(claim("web", labels={"team": "b"}, mac=MAC)) == {"web": "update"}
    assert labels(tenant) == {"mac": MAC, "team": "b"}
    tofu.assert_settled()


def test_terraform_moves_labels_to_their_attributes_in_place(tofu: Workspace, tenant: Tenant) -> None:
    tofu.apply(claim("web", labels=AS_LABELS))
    for attributes in WRITTEN, {"labels": STORED}:
        assert tofu.apply(claim("web", **attributes)) == {"web": "update"}
        assert labels(tenant) == STORED
        tofu.assert_settled()


def test_terraform_refuses_invalid_values_and_warns_of_repeated_ones(tofu: Workspace, tenant: Tenant) -> None:
    wrong = claim("a", dns_name="web"), claim("b", mac="02:00"), claim("c", mac=MAC, labels={"mac": MAC})
    output = tofu.write(*wrong).run("plan", status=1)
    assert "add the domain" in output and "twelve hexadecimal digits" in output and "Set either mac or the label" in output
    tenant.request("POST", "claims", {"name": "old", "pool": "lan", "labels": AS_LABELS})
    output = tofu.write(claim("web", **WRITTEN)).run("apply")
    assert "the DNS name web.example.org is already used by old" in output
    assert f"{MAC} is already used in 10.0.0.0/16 by old" in output


@pytest.mark.smoke
def test_ansible_parses_names_and_macs_as_ipamctl_does(tenant: Tenant, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(Ansible(tenant, tmp_path).directory)
    host = importlib.import_module("ansible_collections.ipamd.ipam.plugins.module_utils.host")
    for label, parse in ("dns-name", host.parse_dns_name), ("mac", host.parse_mac):
        for text, stored in CASES[label]["valid"].items():
            assert parse(text) == stored
        for text, rule in CASES[label]["invalid"].items():
            with pytest.raises(ValueError, match=rule):
                parse(text)


def test_ansible_checks_stores_and_removes_them_and_warns_of_repeated_ones(tenant: Tenant, tmp_path: Path) -> None:
    ansible = Ansible(tenant, tmp_path)
    tenant.request("POST", "pools", {"name": "blue", "cidrs": ["10.0.0.0/16"], "space": "blue"})
    tenant.request("POST", "claims", {"name": "other-space", "pool": "blue", "labels": AS_LABELS})
    tenant.request("POST", "claims", {"name": "old", "pool": "lan", "labels": AS_LABELS})
    for name, cidr in ("far", "10.1.0.0/24"), ("six", "fd00::/64"):
        tenant.request("POST", "pools", {"name": name, "cidrs": [cidr]})
        tenant.request("POST", "claims", {"name": name, "pool": name, "labels": AS_LABELS})
    options = [
        {"name": "web", "pool": "lan", **WRITTEN},
        {"name": "web", "pool": "lan", **WRITTEN},
        {"name": "old", "dns_name": ""},
        {"name": "a", "pool": "lan", "dns_name": "web"},
        {"name": "b", "pool": "lan", "mac": 41135167696},
        {"name": "c", "pool": "lan", "mac": MAC, "labels": {"mac": MAC}},
    ]
    results = ansible.play([("claim", one) for one in options])
    assert [(one["failed"], one["changed"]) for one in results[:3]] == [(False, True), (False, False), (False, True)], results
    assert results[0]["warnings"] == [
        "The DNS name web.example.org is already used by old, far.",
        f"The MAC address {MAC} is already used in 10.0.0.0/16 by old.",
    ]
    for result, message in zip(results[3:], ["add the domain", "Quote the value", "set either mac"], strict=True):
        assert message in result["msg"]
    assert (labels(tenant), labels(tenant, "old")) == (STORED, {"mac": AS_LABELS["mac"]})
    assert tenant.claims().keys() == {"web", "old", "other-space", "far", "six"}
