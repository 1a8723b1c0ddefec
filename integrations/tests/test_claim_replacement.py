"""The plan of a create that comes after a destroy, and so must not fail in the apply."""

import pytest
from conftest import Tenant
from test_pool_replacement import DOUBTED, ELSEWHERE, GRACE, host, office, refusal
from workspace import Workspace, block

EXACT = {"cidr": "10.90.0.5/32"}
GENERATED = {"name": None, "name_prefix": "db-"}
NO_GRACE = {"grace_seconds": 0, "reclaim_policy": "Delete"}
KEPT = "is kept for its holder"


@pytest.mark.parametrize(
    "of_pool, of_claim",
    [
        (GRACE, EXACT),
        (GRACE, {"prefix_length": 24}),
        pytest.param({"reclaim_policy": "Retain"}, EXACT, marks=pytest.mark.long),
        pytest.param(GRACE | {"return_by_name": True}, EXACT | {"owner": "rack"}, marks=pytest.mark.long),
    ],
)
def test_a_new_name_for_a_kept_block_fails_the_plan(tofu: Workspace, tenant: Tenant, of_pool: dict, of_claim: dict) -> None:
    tofu.apply(office(**of_pool), host(**of_claim))
    held = tenant.claims()["db"]
    output = refusal(tofu.write(office(**of_pool), host(**of_claim, name="sql")), "apply")
    assert KEPT in output and "previous_name" in output
    tofu.apply(office(**of_pool), host(**of_claim, name="sql", previous_name="db"))
    assert tenant.claims() == {"sql": held}


def test_a_new_resource_for_a_kept_block_fails_the_plan(tofu: Workspace, tenant: Tenant) -> None:
    tofu.apply(office(**GRACE), host(**EXACT))
    output = refusal(tofu.write(office(**GRACE), host("sql", **EXACT)), "apply")
    assert KEPT in output and "moved block" in output
    moved = "moved {\n from = ipamd_claim.db\n to = ipamd_claim.sql\n}\n"
    tofu.apply(office(**GRACE), host("sql", **EXACT, previous_name="db"), moved)
    assert tenant.claims() == {"sql": EXACT["cidr"]}


@pytest.mark.parametrize("of_pool", [GRACE, pytest.param({"reclaim_policy": "Retain"}, marks=pytest.mark.long)])
def test_shrinking_a_kept_block_fails_the_plan(tofu: Workspace, tenant: Tenant, of_pool: dict) -> None:
    tofu.apply(office(**of_pool), host(cidr="10.90.0.0/26"))
    output = refusal(tofu.write(office(**of_pool), host(cidr="10.90.0.0/27")), "apply")
    assert KEPT in output and "grace_seconds = 0" in output and "previous_name" not in output
    for cidr in "10.90.0.0/26", "10.90.0.0/27":
        tofu.apply(office(**of_pool), host(cidr=cidr, **NO_GRACE))
    assert tenant.claims() == {"db": "10.90.0.0/27"}


def test_replacing_a_generated_name_at_a_kept_block_fails_the_plan(tofu: Workspace) -> None:
    tofu.apply(office(**GRACE), host(**GENERATED, **EXACT))
    assert KEPT in refusal(tofu, "apply", "-replace=ipamd_claim.db")
    tofu.run("taint", "ipamd_claim.db")
    assert KEPT in refusal(tofu, "apply")


@pytest.mark.parametrize(
    "before, after",
    [
        (EXACT, {}),
        (EXACT | {"owner": "rack"}, {"name": "sql"}),
        pytest.param(EXACT | GENERATED | {"owner": "rack"}, {}, marks=pytest.mark.long),
        pytest.param({"prefix_length": 24}, {}, marks=pytest.mark.long),
        pytest.param({"prefix_length": 24, "owner": "rack"}, {"name": "sql"}, marks=pytest.mark.long),
        pytest.param({"prefix_length": 24, **NO_GRACE}, {"name": "sql"}, marks=pytest.mark.long),
    ],
)
def test_a_block_that_returns_or_is_freed_passes_the_plan(tofu: Workspace, tenant: Tenant, before: dict, after: dict) -> None:
    tofu.apply(office(**GRACE), host(**before))
    held = list(tenant.claims().values())
    tofu.write(office(**GRACE), host(**before | after)).run("apply", "-replace=ipamd_claim.db")
    assert list(tenant.claims().values()) == held


@pytest.mark.long
def test_a_full_pool_passes_the_plan_if_another_claim_can_make_room(tofu: Workspace) -> None:
    tofu.apply(office(**GRACE), host(prefix_length=25), host("spare", prefix_length=25, **NO_GRACE))
    tofu.write(office(**GRACE), host(prefix_length=25, name="sql")).run("plan")


@pytest.mark.long
def test_a_kept_block_passes_the_plan_if_its_pool_is_replaced_too(tofu: Workspace, tenant: Tenant) -> None:
    tofu.apply(office(**GRACE, skip_grace_on_destroy=True), host(**GENERATED, **EXACT))
    tofu.run("apply", "-replace=ipamd_pool.office", "-replace=ipamd_claim.db")
    assert list(tenant.claims().values()) == [EXACT["cidr"]]


def test_two_claims_for_one_block_fail_the_plan(tofu: Workspace) -> None:
    tofu.apply(office(), host(**EXACT), host("web", cidr="10.90.0.6/32"))
    tofu.write(office(), host(cidr="10.90.0.7/32"), host("web", cidr="10.90.0.7"))
    assert "also asks for 10.90.0.7/32" in refusal(tofu, "apply")
    other = block("pool", "lab", name="lab", cidrs=["10.90.0.0/24"], space="lab")
    tofu.apply(office(), other, host(cidr="10.90.0.7/32"), host("web", cidr="10.90.0.7/32", pool="=ipamd_pool.lab.id"))


def test_an_exact_block_outside_a_new_pool_fails_the_plan(tofu: Workspace, tenant: Tenant) -> None:
    pools = office(), block("pool", "lab", name="lab", **ELSEWHERE)
    tofu.apply(office(), host(**EXACT))
    assert "10.90.0.5/32 is outside" in refusal(tofu.write(*pools, host(**EXACT, pool="=ipamd_pool.lab.id")), "apply")
    tofu.apply(*pools, host(cidr="10.91.0.5/32", pool="=ipamd_pool.lab.id"))
    assert tenant.claims() == {"db": "10.91.0.5/32"}


def test_a_plan_warns_of_a_new_pool_that_overlaps_another(tofu: Workspace) -> None:
    output = tofu.write(office(cidrs=["10.0.1.0/24"])).run("plan")
    assert "/office may fail" in output and "of pool lan" in output
    assert "may fail" not in tofu.write(office()).run("plan")


def test_a_claim_that_follows_its_pool_is_not_advised_to_create_first(tofu: Workspace) -> None:
    tofu.apply(office(), host())
    output = tofu.write(office(**ELSEWHERE), host()).run("plan")
    assert "may fail after the destroy" in output and "create_before_destroy" not in output


def test_a_plan_warns_of_a_tenant_with_a_pool_from_elsewhere(tofu: Workspace, tenant: Tenant) -> None:
    name, own = f"{tenant.name}-lab", {"tenant": "=ipamd_tenant.lab.name"}
    tofu.provider["token_file"] = str(tenant.cluster.secrets / "admin.token")
    tofu.apply(block("tenant", "lab", name=name), office(**own), host(**own))
    assert DOUBTED not in tofu.run("plan", "-destroy")
    tenant.cluster.request("POST", f"tenants/{name}/pools", {"name": "guest", **ELSEWHERE})
    output = tofu.run("plan", "-destroy")
    assert f"tenant {name} {DOUBTED}" in output and "did not create: pool guest." in output
