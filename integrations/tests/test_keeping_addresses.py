"""Ways in which a Terraform run could release an address although nobody asked for that."""

import json
import re

import pytest
from workspace import BEFORE_DESTROY, Workspace, block, claim

OFFICE = {"name": "office", "cidrs": ["10.90.0.0/24"], "gateway": "first", "usable_only": True}
DB = claim("db", pool="=ipamd_pool.office.id")


def late(value):
    """A resource whose output is unknown in the plan that changes it."""
    return f'resource "terraform_data" "late" {{\ninput = {json.dumps(value)}\n}}\n'


def generations(tenant):
    return {one["name"]: one["status"]["generation"] for one in tenant.request("GET", "claims")["items"]}


@pytest.mark.smoke
def test_tofu_test_leaves_the_live_objects(tofu, tenant):
    tofu.apply(block("pool", "office", **OFFICE), DB, claim("web"))
    # Not even a plan of a replacement, which is never applied, lets the test take the claim.
    tofu.run("plan", "-replace=ipamd_claim.web")
    revision = tenant.revision()
    (tofu.directory / "main.tftest.hcl").write_text('run "apply" {}\n')
    assert f"tofu import ADDRESS {tenant.name}/office" in tofu.run("test", status=1)
    tofu.write(claim("web")).run("plan", "-replace=ipamd_claim.web")
    assert f"tofu import ADDRESS {tenant.name}/web" in tofu.run("test", status=1)
    assert tenant.revision() == revision


def test_tofu_test_leaves_a_claim_whose_name_it_does_not_know_yet(tofu, tenant):
    tofu.apply(late("db"), claim("db", name="=terraform_data.late.output"))
    tofu.run("plan", "-replace=ipamd_claim.db")
    revision = tenant.revision()
    (tofu.directory / "main.tftest.hcl").write_text('run "apply" {}\n')
    assert "already exists" in tofu.run("test", status=1)
    assert tenant.revision() == revision


def test_a_deletion_beside_an_unknown_name_fails_the_plan(tofu, tenant):
    tofu.apply(claim("db"))
    revision = tenant.revision()
    output = "=terraform_data.late.output"
    for value, attributes in ("db", {"name": output}), (tenant.name, {"name": "db", "tenant": output}):
        assert "-target" in tofu.write(late(value), claim("new", **attributes)).run("apply", status=1)
    assert tenant.revision() == revision


@pytest.mark.long
def test_a_saved_plan_and_a_taint_replace_under_the_same_name(tofu, tenant):
    tofu.apply(claim("early", BEFORE_DESTROY), claim("plain"))
    before = generations(tenant)
    tofu.run("plan", "-replace=ipamd_claim.early", "-out=saved")
    tofu.run("apply", "saved")
    for label in before:
        tofu.run("taint", f"ipamd_claim.{label}")
    assert "2 added, 0 changed, 2 destroyed" in tofu.run("apply")
    tofu.assert_settled()
    assert generations(tenant)["early"] == before["early"]


@pytest.mark.parametrize(
    "path, body, advice",
    [
        ("office/split", {"prefixLength": 25}, '["office-1","office-2"]'),
        ("office/rename", {"name": "floor"}, 'name = "floor"'),
        pytest.param("lan/merge", {"pools": ["office"]}, '["lan"]', marks=pytest.mark.long),
        pytest.param("office/merge", {"pools": ["lan"]}, "cidrs = [", marks=pytest.mark.long),
        pytest.param("office/move", {"parent": "lan", "resizeParents": True}, 'parent = "lan"', marks=pytest.mark.long),
        pytest.param("office/resize", {"prefixLength": 23}, 'cidrs = ["10.90.0.0/23"]', marks=pytest.mark.long),
    ],
)
def test_a_plan_says_how_to_follow_a_changed_pool(tofu, tenant, path, body, advice):
    tofu.apply(block("pool", "office", **OFFICE), DB)
    tenant.request("POST", f"pools/{path}", body)
    revision = tenant.revision()
    assert advice in tofu.run("apply", status=1)
    output, _ = tofu.start("plan", "-json").communicate()
    (error,) = (event["diagnostic"] for event in map(json.loads, output.splitlines()) if event["@level"] == "error")
    if values := re.findall(r"^  (\w+) = (.*)$", error["detail"], re.MULTILINE):
        tofu.apply(block("pool", "office", **OFFICE | {name: f"={value}" for name, value in values}), DB)
    else:
        tofu.apply(claim("db", pool="office"))
    tofu.assert_settled()
    assert tenant.revision() == revision


@pytest.mark.long
def test_a_claim_stays_when_its_pool_is_renamed_and_the_alias_freed(tofu, tenant):
    tofu.apply(block("pool", "office", name="office", parent="lan", prefix_length=24), DB)
    before = generations(tenant)
    tenant.request("POST", "pools/office/rename", {"name": "floor"})
    tenant.request("DELETE", "aliases/office")
    assert 'name = "floor"' in tofu.run("apply", status=1)
    tofu.forget("ipamd_pool.office")
    assert 'pool = "floor"' in tofu.run("apply")
    assert generations(tenant) == before


def test_an_unknown_value_replaces_nothing(tofu, tenant):
    def config(tick):
        values = {"tenant": tenant.name, "pool": "lan", "name": "late", "length": 28, "cidrs": OFFICE["cidrs"], "tick": tick}
        output = "=terraform_data.late.output."
        return (
            late(values),
            block("pool", "office", **OFFICE | {"cidrs": output + "cidrs"}),
            DB,
            claim("late", name=output + "name", pool=output + "pool", prefix_length=output + "length", tenant=output + "tenant"),
        )

    tofu.provider["tenant"] = "${terraform_data.late.output.tenant}"
    tofu.apply(*config(1))
    revision = tenant.revision()
    assert set(tofu.apply(*config(2)).values()) == {"update"}
    assert tenant.revision() == revision


@pytest.mark.long
def test_another_tenant_in_the_environment_replaces_nothing(tofu):
    tofu.apply(claim("web"))
    tofu.environment["IPAMCTL_TENANT"] = "demo"
    assert "Correct the variable" in tofu.run("plan", status=1)


def test_a_claim_that_cannot_grow_keeps_its_block(tofu, tenant):
    tofu.apply(claim("web", cidr="10.0.4.0/24"))
    # The new claim is created first, so it takes the room after the plan has found it free.
    wider = claim("web", "depends_on = [ipamd_claim.new]", prefix_length=23), claim("new", cidr="10.0.5.0/24")
    for command in "apply", "plan":
        output = tofu.write(*wider).run(command, status=1)
        assert "cannot grow in place" in output and "held by claim new" in output
    assert tenant.claims() == {"web": "10.0.4.0/24", "new": "10.0.5.0/24"}


def test_a_name_that_moves_to_another_resource_fails_the_plan(tofu, tenant):
    def counted(*names):
        return block("claim", "vm", count=len(names), name=f"={json.dumps(names)}[count.index]", pool="lan")

    tofu.apply(counted("db", "web"))
    revision = tenant.revision()
    output = tofu.write(counted("app", "db", "web")).run("apply", status=1)
    assert all(f"{name} would lose {cidr}" in output for name, cidr in tenant.claims().items()), output
    assert "for_each" in output
    for config in counted("web"), claim("db") + claim("web"):
        assert "moved block" in tofu.write(config).run("apply", status=1)
    assert tenant.revision() == revision


def test_a_generated_configuration_imports_without_a_change(tofu, tenant, tmp_path):
    tenant.request("PATCH", "pools/lan", {"labels": {"site": "a"}})
    tenant.request("POST", "pools", {"name": "rack", "parent": "lan", "prefixLength": 24})
    tenant.request("POST", "classes", {"name": "public", "family": "IPv4", "defaultPrefixLength": 32})
    tenant.request("POST", "pools", {"name": "public", "cidrs": ["203.0.113.0/24"], "classes": ["public"]})
    for name, source in {"db": "pool", "selected": "poolSelector", "classed": "class"}.items():
        value = {"pool": "rack", "poolSelector": {"matchLabels": {"site": "a"}}, "class": "public"}[source]
        tenant.request("POST", "claims", {"name": name, source: value})
    Workspace(tenant, tmp_path / "former", "main").apply(claim("vm", name=None, name_prefix="vm-"))
    objects = [("claim", name) for name in tenant.claims()] + [("pool", name) for name in ("lan", "rack", "public")]
    tofu.write(*(f'import {{\nto = ipamd_{kind}.{name}\nid = "{name}"\n}}\n' for kind, name in objects))
    assert "7 to import, 0 to add, 0 to change, 0 to destroy" in tofu.run("plan", "-generate-config-out=generated.tf")
    tofu.run("apply")
    tofu.assert_settled()
    # The same file also creates these objects.
    before = tenant.claims()
    tofu.write().run("apply", "-replace=ipamd_claim.db", "-replace=ipamd_claim.selected", "-replace=ipamd_claim.classed")
    assert tenant.claims() == before


@pytest.mark.long
def test_unknown_cidrs_that_need_a_replacement_fail_clearly(tofu, tenant):
    def config(cidr):
        return late([cidr]), block("pool", "office", **OFFICE | {"cidrs": "=terraform_data.late.output"}), DB

    tofu.apply(*config("10.90.0.0/24"))
    assert "did not know cidrs yet" in tofu.write(*config("10.91.0.0/24")).run("apply", status=1)
    assert tenant.claims() == {"db": "10.90.0.2/32"}
    assert "db would lose 10.90.0.2/32" in tofu.run("apply")
    assert tenant.claims() == {"db": "10.91.0.2/32"}


@pytest.mark.long
def test_a_change_that_cannot_work_fails_the_plan(tofu, tenant):
    def config(cidrs=("10.90.0.0/24", "10.91.0.0/24"), parent="=ipamd_pool.office.id", **of_claim):
        rack = block("pool", "rack", name="rack", parent=parent, prefix_length=28)
        return block("pool", "office", name="office", cidrs=cidrs), rack, claim("db", **of_claim), claim("web", cidr="10.0.0.9")

    tofu.apply(*config())
    tenant.request("POST", "claims", {"name": "far", "pool": "office", "cidr": "10.91.0.200"})
    for changed, words in [
        (config(cidrs=["10.90.0.0/24", "10.91.0.0/25"]), "held by claim far"),
        (config(cidrs=["10.90.0.0/24"]), "is in use"),
        (config(cidrs=["10.0.0.0/8"]), "cannot be resized"),
        (config(parent="lan"), "cannot move"),
        (config(cidr="10.0.0.9"), "address_taken"),
    ]:
        assert words in tofu.write(*changed).run("plan", status=1)


@pytest.mark.long
def test_a_plan_after_a_handover_makes_one_statement(tofu, tenant):
    tofu.apply(claim("web"))
    tenant.request("POST", "claims/web/handover", {"owner": "other", "generation": tofu["claim.web"]["generation"]})
    output = tofu.run("plan", status=1)
    assert 'now belongs to the owner "other"' in output
    assert output.count("Error:") == 1 and "taken over" not in output and "deleted" not in output
    tofu.apply()
    assert list(tenant.claims()) == ["web"]
