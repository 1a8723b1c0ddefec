"""VLANs with OpenTofu and Ansible."""

import json
from pathlib import Path
from typing import Any

import pytest
from conftest import Tenant
from test_ansible import Ansible
from workspace import Workspace, block, claim

SITE = {"name": "site", "cidrs": ["10.1.0.0/16"], "vlan_domain": "berlin", "vlan_ranges": ["100-199"]}
# The parent of each pool. Only `site` has a domain.
LABELLED = {"field-inside": "site", "label-inside": "site", "field-outside": "lan", "label-outside": "lan"}


@pytest.fixture
def site(tenant: Tenant) -> None:
    tenant.request("POST", "pools", {"name": "site", "cidrs": SITE["cidrs"], "vlanDomain": "berlin", "vlanRanges": ["100-199"]})


def child(name: str, **options: Any) -> dict[str, Any]:
    return {"name": name, "parent": "site", "prefix_length": 24} | options


def subnet(name: str, **attributes: Any) -> str:
    return block("pool", name, **child(name, **attributes))


def stored(tenant: Tenant, name: str) -> tuple[int | None, str | None]:
    """A pool's field and label."""
    pool = tenant.request("GET", f"pools/{name}")
    return pool.get("vlan"), pool["labels"].get("vlan")


@pytest.mark.usefixtures("site")
def test_each_change_of_a_vlan_is_an_update_that_settles(tofu: Workspace, tenant: Tenant) -> None:
    other = subnet("other", vlan=7)
    tofu.apply(other, subnet("net", labels={"vlan": "20"}))
    # The attributes, the resulting field and label, and whether the plan knows the ID.
    for attributes, field, label, is_known in [
        ({"vlan": "next"}, 20, "20", True),
        ({"vlan": "next", "labels": {"a": "b"}}, 20, "20", True),
        ({"vlan": 21, "labels": {"vlan": "Voice (21)"}}, 21, "Voice (21)", True),
        ({"vlan": 21}, 21, "Voice (21)", True),
        ({"description": "omitted"}, 21, "Voice (21)", True),
        ({"vlan": "same-as:${ipamd_pool.other.id}"}, 7, "7", False),
        ({"vlan": ""}, None, None, False),
        ({"vlan": "next"}, 100, "100", False),
        ({"labels": {"vlan": "100"}}, 100, "100", True),
        ({"labels": {"vlan": "22"}}, 22, "22", False),
        ({"vlan": "", "labels": {"vlan": "22"}}, None, "22", False),
        ({"parameters": {"vlan": "23"}, "vlan": 23}, 23, "23", True),
        ({"vlan": 23}, 23, "23", True),
    ]:
        output = tofu.write(other, subnet("net", **attributes)).run("apply")
        assert "0 added, 1 changed, 0 destroyed" in output, attributes
        assert ("known after apply" not in output) == is_known, output
        assert stored(tenant, "net") == (field, label), attributes
        assert tofu["pool.net"]["vlan_id"] == tenant.request("GET", "pools/net")["status"].get("vlan")
        tofu.assert_settled()


@pytest.mark.usefixtures("site")
def test_only_a_configured_vlan_is_repaired(tofu: Workspace, tenant: Tenant) -> None:
    config = [subnet("fixed", vlan=7), subnet("any", vlan="next"), subnet("silent")]
    config.append(subnet("twin", vlan="same-as:${ipamd_pool.fixed.name}"))
    tofu.apply(*config)
    names = "fixed", "any", "silent", "twin"
    for number, name in enumerate(names, 30):
        tenant.request("PATCH", f"pools/{name}", {"vlan": number, "vlanRanges": ["300"]})
    assert tofu.apply(*config) == {"fixed": "update", "twin": "update"}
    assert [tofu[f"pool.{name}"]["vlan_id"] for name in names] == [7, 31, 32, 7]
    tenant.request("PATCH", "pools/any", {"vlan": None})
    assert tofu.apply(*config) == {"any": "update"}
    assert stored(tenant, "any") == (300, "300")


@pytest.mark.usefixtures("site")
def test_an_import_keeps_the_vlan_and_claims_and_data_sources_show_it(tofu: Workspace, tenant: Tenant) -> None:
    pools = {"any": "next", "fixed": 101, "silent": None}
    for name in pools:
        tenant.request("POST", "pools", {"name": name, "parent": "site", "prefixLength": 24, "vlan": "next"})
    config = [subnet(name, vlan=vlan) for name, vlan in pools.items()]
    config += [f'import {{\nto = ipamd_pool.{name}\nid = "{name}"\n}}\n' for name in [*pools, "site"]]
    config += [claim("host", pool="any", prefix_length=32), block("pool", "read", keyword="data", name="fixed")]
    config.append(block("claim", "read", keyword="data", name="=ipamd_claim.host.name"))
    assert "4 imported, 1 added, 0 changed" in tofu.write(*config, block("pool", "site", **SITE)).run("apply")
    assert [tofu[name]["vlan_id"] for name in ("claim.host", "claim.read", "pool.read", "pool.silent")] == [100, 100, 101, 102]
    config.append(block("pool", "site", **SITE | {"vlan_domain": "", "vlan_ranges": []}))
    tofu.apply(*config)
    assert not tenant.request("GET", "pools/site").keys() & {"vlanDomain", "vlanRanges"}
    tofu.run("plan", "-detailed-exitcode")


@pytest.mark.usefixtures("site")
def test_a_bad_or_taken_vlan_is_refused_but_a_replacement_may_reuse_its_own(tofu: Workspace, tenant: Tenant) -> None:
    first = subnet("first", vlan=7, prefix_length=None, cidr="10.1.1.0/24")
    tofu.apply(first)
    revision = tenant.revision()
    for command, attributes, message in [
        ("validate", {"vlan": 4095}, "4094"),
        ("validate", {"vlan": "nxt"}, "same-as:POOL"),
        ("validate", {"vlan": 8, "labels": {"vlan": "9"}}, "Remove one"),
        ("validate", {"vlan": "next", "parameters": {"vlan": "9"}}, "Remove one"),
        ("validate", {"vlan_ranges": ["9-8"]}, "vlan_ranges"),
        ("plan", {"vlan": "same-as:other/first"}, "same tenant"),
        ("apply", {"vlan": 7}, "first"),
        ("apply", {"vlan": "next", "parent": "lan"}, "domain"),
    ]:
        assert message in tofu.write(first, subnet("net", **attributes)).run(command, status=1).partition("Error:")[2]
    assert tenant.revision() == revision
    assert tofu.apply(first.replace("10.1.1.0", "10.1.2.0")) == {"first": "replace"}
    assert stored(tenant, "first") == (7, "7")


def labelled(first: int | None) -> list[dict[str, Any]]:
    """The options of the four pools, with consecutive IDs or none."""
    pools = enumerate(LABELLED.items())
    return [child(name, parent=parent, labels={"vlan": first and str(first + index)}) for index, (name, parent) in pools]


def copy_labels_to_fields(tenant: Tenant) -> None:
    for name in "field-inside", "field-outside":
        tenant.request("PATCH", f"pools/{name}", {"vlan": tenant.request("GET", f"pools/{name}")["status"]["vlan"]})


def assert_labelled(tenant: Tenant, first: int | None) -> None:
    for pool in labelled(first):
        name, label = pool["name"], pool["labels"]["vlan"]
        assert stored(tenant, name) == (int(label) if label and name.startswith("field") else None, label)


@pytest.mark.usefixtures("site")
def test_a_provider_changes_and_removes_the_label_without_drift(tofu: Workspace, tenant: Tenant) -> None:
    tofu.apply(*(subnet(**pool) for pool in labelled(10)))
    copy_labels_to_fields(tenant)
    tofu.assert_settled()
    for first in 20, None:
        assert tofu.apply(*(subnet(**pool) for pool in labelled(first))) == dict.fromkeys(LABELLED, "update")
        assert_labelled(tenant, first)
        tofu.assert_settled()


@pytest.mark.usefixtures("site")
def test_the_collection_changes_and_removes_the_label_without_drift(tenant: Tenant, tmp_path: Path) -> None:
    ansible = Ansible(tenant, tmp_path)
    assert all(ansible.changes([("pool", pool) for pool in labelled(10)]))
    copy_labels_to_fields(tenant)
    for first in 20, None:
        assert ansible.changes([("pool", pool) for pool in labelled(first)] * 2) == [True] * 4 + [False] * 4
        assert_labelled(tenant, first)


def test_ansible_gets_a_vlan_once_and_shows_it(tenant: Tenant, tmp_path: Path) -> None:
    ansible = Ansible(tenant, tmp_path)
    tasks = [
        ("pool", SITE | {"vlan_ranges": ["100-199", 300]}),
        ("pool", child("voice", vlan="next", labels={"a": "b"})),
        ("pool", child("twin", vlan="same-as:voice")),
        ("pool", child("fixed", vlan="20")),
        ("claim", {"name": "phone", "pool": "voice", "prefix_length": 32}),
    ]
    ansible.changes(tasks[:1])
    revision = tenant.revision()
    checked = ansible.play(tasks[1:], "--check")
    assert [(one["changed"], one.get("vlan")) for one in checked] == [(True, 100), (True, None), (True, 20), (True, None)]
    assert tenant.revision() == revision
    assert [one["vlan"] for one in ansible.play(tasks[1:])] == [100, 100, 20, 100]
    revision = tenant.revision()
    assert not any(ansible.changes(tasks))
    same, resized = ansible.play([tasks[1], ("pool", child("fixed", vlan=21, prefix_length=23))], "--check")
    assert (same["changed"], resized["vlan"]) == (False, 21)
    refused = ansible.play([("pool", child("fixed", vlan=vlan)) for vlan in (100, 0, "nxt", False)])
    assert [one["problem"]["code"] for one in refused] == ["vlan_taken"] + ["invalid_field"] * 3
    assert tenant.revision() == revision

    inventory = {"plugin": "ipamd.ipam.claims", "keyed_groups": [{"key": "ipamd_vlan | string", "prefix": "vlan"}]}
    (tmp_path / "ipamd.yml").write_text(json.dumps(inventory))
    assert "phone" in ansible.run("ansible-inventory", "-i", "ipamd.yml", "--graph", "vlan_100")

    removals = [("pool", child("fixed", vlan="")), ("pool", SITE | {"vlan_domain": "", "vlan_ranges": []})]
    assert ansible.changes(removals * 2) == [True, True, False, False]
    assert stored(tenant, "fixed") == (None, None)
    assert ansible.changes([tasks[0], ("pool", child("new", vlan="next"))], "--check") == [True, True]
