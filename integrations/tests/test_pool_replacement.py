"""The plan of a pool's replacement or destroy, which comes only after the claims in the pool are released."""

import pytest
from conftest import Tenant
from workspace import BEFORE_DESTROY, Workspace, block, claim

IN_OFFICE = "=ipamd_pool.office.id"
ELSEWHERE = {"cidrs": ["10.91.0.0/24"]}
GRACE = {"grace_seconds": 600}
REFUSED = "cannot be destroyed"
DOUBTED = "may not be empty"


def office(extra: str = "", **attributes: object) -> str:
    return block("pool", "office", extra, **({"name": "office", "cidrs": ["10.90.0.0/24"]} | attributes))


def host(label: str = "db", **attributes: object) -> str:
    return claim(label, **({"pool": IN_OFFICE} | attributes))


def refusal(tofu: Workspace, *command: str) -> str:
    """The output of a run that must fail without a change."""
    revision = tofu.tenant.revision()
    output = tofu.run(*command, status=1)
    assert tofu.tenant.revision() == revision, output
    return output


@pytest.mark.parametrize(
    "of_pool, of_claim",
    [
        pytest.param(GRACE, {}, marks=pytest.mark.smoke),
        pytest.param({"max_grace_seconds": 600}, GRACE, marks=pytest.mark.long),
        pytest.param({"reclaim_policy": "Retain"}, {}, marks=pytest.mark.long),
        pytest.param({"allow_retain": True}, {"reclaim_policy": "Retain"}, marks=pytest.mark.long),
    ],
)
def test_a_grace_period_fails_the_plan_of_a_replacement(tofu: Workspace, tenant: Tenant, of_pool: dict, of_claim: dict) -> None:
    db, skipping = host(**of_claim), of_pool | {"skip_grace_on_destroy": True}
    tofu.apply(office(**of_pool), db)
    output = refusal(tofu.write(office(**of_pool, **ELSEWHERE), db), "apply")
    assert REFUSED in output and "skip_grace_on_destroy" in output and "claim db" in output
    assert "first apply that setting" in refusal(tofu.write(office(**skipping, **ELSEWHERE, name="floor"), db), "apply")
    assert DOUBTED not in tofu.write(office(**skipping, **ELSEWHERE), db).run("apply")
    assert tenant.claims() == {"db": "10.91.0.0/32"}


def test_claims_without_a_grace_period_do_not_fail_the_plan(tofu: Workspace, tenant: Tenant) -> None:
    claims = host(grace_seconds=0), host("spare", purpose="Reservation")
    tofu.apply(office(**GRACE), *claims)
    assert DOUBTED not in tofu.write(office(**GRACE, **ELSEWHERE), *claims).run("apply")
    assert DOUBTED not in tofu.run("destroy")
    assert tenant.claims() == {}


def test_a_block_that_was_released_earlier_fails_the_plan(tofu: Workspace, tenant: Tenant) -> None:
    tofu.apply(office(**GRACE), host(), host("old"))
    tofu.apply(office(**GRACE), host())
    tofu.apply(office(), host())
    assert "1 released block" in refusal(tofu.write(office(**ELSEWHERE), host()), "apply")


@pytest.mark.long
@pytest.mark.parametrize("extra", ["", BEFORE_DESTROY])
def test_a_dhcp_range_fails_the_plan_of_a_replacement(tofu: Workspace, tenant: Tenant, extra: str) -> None:
    moved = {"dhcp_ranges": ["10.91.0.64/26"], **ELSEWHERE}
    for ranges in ["10.90.0.64/26"], []:
        tofu.apply(office(extra, dhcp_ranges=ranges), host())
        assert "set dhcp_grace_seconds = 0" in refusal(tofu.write(office(extra, **moved), host()), "apply")
    tofu.apply(office(extra, dhcp_ranges=["10.90.0.64/26"]), host())
    tofu.apply(office(extra, **moved, dhcp_grace_seconds=0), host())
    assert tenant.claims() == {"db": "10.91.0.0/32"}


def test_a_grace_period_in_a_child_pool_fails_the_plan(tofu: Workspace) -> None:
    inside = block("pool", "rack", name="rack", parent=IN_OFFICE, prefix_length=28, **GRACE), host(pool="=ipamd_pool.rack.id")
    tofu.apply(office(), *inside)
    assert f"/rack {REFUSED}" in refusal(tofu.write(office(**ELSEWHERE), *inside), "apply")


@pytest.mark.long
def test_a_grace_period_fails_every_plan_that_destroys_the_pool(tofu: Workspace, tenant: Tenant) -> None:
    child = {"cidrs": None, "parent": "lan", "prefix_length": 24, **GRACE}
    tofu.apply(office(**child), host())
    assert REFUSED in refusal(tofu, "destroy")
    assert REFUSED in refusal(tofu.write(), "apply")
    assert REFUSED in refusal(tofu.write(office(**child, name="floor"), host()), "apply", "-replace=ipamd_pool.office")
    for address in "ipamd_pool.office", "ipamd_claim.db":
        tofu.run("taint", address)
    for change in {"owner": "other"}, {"parent": None, "prefix_length": None, **ELSEWHERE}:
        assert REFUSED in refusal(tofu.write(office(**child | change), host()), "apply")
    tofu.apply(office(**child, owner="other", skip_grace_on_destroy=True), host())
    tofu.run("destroy")
    assert tenant.claims() == {}


def test_an_exact_block_outside_the_new_pool_fails_the_plan(tofu: Workspace, tenant: Tenant) -> None:
    def config(pool: str, of_claim: str, of_rack: str) -> tuple[str, ...]:
        rack = block("pool", "rack", name="rack", parent=IN_OFFICE, cidr=f"{of_rack}.0.16/28")
        return office(cidrs=[f"{pool}.0.0/24"]), host(cidr=f"{of_claim}.0.5"), rack

    tofu.apply(*config("10.90", "10.90", "10.90"))
    assert "10.90.0.5/32 is outside" in refusal(tofu.write(*config("10.91", "10.90", "10.91")), "apply")
    assert "10.90.0.16/28 is outside" in refusal(tofu.write(*config("10.91", "10.91", "10.90")), "apply")
    tofu.apply(*config("10.91", "10.91", "10.91"))
    assert tenant.claims() == {"db": "10.91.0.5/32"}


def test_a_plan_warns_of_holders_that_the_workspace_did_not_create(tofu: Workspace, tenant: Tenant) -> None:
    tofu.apply(office(), host())
    tenant.request("POST", "claims", {"name": "printer", "pool": "office"})
    tenant.request("POST", "pools", {"name": "lab", "parent": "office", "prefixLength": 28})
    output = tofu.write(office(**ELSEWHERE), host()).run("plan")
    assert DOUBTED in output and "did not create: claim printer, pool lab." in output
    # An imported claim looks the same, so this cannot be an error.
    tenant.request("DELETE", "pools/lab")
    tofu.write(office(), host(), host("printer")).run("import", "ipamd_claim.printer", "printer")
    tofu.apply(office(**ELSEWHERE), host(), host("printer"))
    assert sorted(tenant.claims().values()) == ["10.91.0.0/32", "10.91.0.1/32"]


@pytest.mark.parametrize("reference", ["=ipamd_pool.office.name", pytest.param("office", marks=pytest.mark.long)])
def test_a_plan_warns_of_a_claim_that_stays_in_a_replaced_pool(tofu: Workspace, reference: str) -> None:
    tofu.apply(office())
    tofu.apply(office(), host(pool=reference))
    output = tofu.write(office(**ELSEWHERE), host(pool=reference)).run("plan")
    assert DOUBTED in output and "/db stays" in output


def test_replace_leaves_the_claims_of_a_pool_and_says_so(tofu: Workspace, tenant: Tenant) -> None:
    tofu.apply(office(), host())
    output = tofu.run("plan", "-replace=ipamd_pool.office")
    assert DOUBTED in output and "claim db" in output and "1 to add, 0 to change, 1 to destroy" in output
    refusal(tofu, "apply", "-replace=ipamd_pool.office")
    tofu.run("apply", "-replace=ipamd_pool.office", "-replace=ipamd_claim.db")
    tofu.assert_settled()
    tofu.run("taint", "ipamd_pool.office")
    assert "not its holders: claim db" in tofu.run("plan")


def test_replace_with_create_before_destroy_keeps_a_pool_with_a_grace_period(tofu: Workspace) -> None:
    tofu.apply(office(BEFORE_DESTROY, **GRACE), host())
    generation = tofu["claim.db"]["generation"]
    assert "skip_grace_on_destroy" in tofu.run("apply", "-replace=ipamd_pool.office")
    tofu.assert_settled()
    assert tofu["claim.db"]["generation"] == generation
