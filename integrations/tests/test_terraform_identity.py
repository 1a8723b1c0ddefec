"""A resource knows its object by more than its name, and no create takes the object of another resource."""

import json

import pytest
from test_keeping_addresses import OFFICE, late
from workspace import BEFORE_DESTROY, block, claim

long = pytest.mark.long
LATE = "=terraform_data.late.output"
RENAMED = {"name": "db-old", "previous_name": "db"}


def ordered(kind, order, old, new):
    """The resources `old` and `new`, in the order in which Terraform is to plan and apply them."""
    return (
        block(kind, "old", f"depends_on = [ipamd_{kind}.new]" if order == "create first" else "", **old),
        block(kind, "new", f"depends_on = [ipamd_{kind}.old]" if order == "rename first" else "", **new),
    )


def attempt(tofu, *arguments):
    """Runs a command whose success depends on the order of parallel steps."""
    process = tofu.start(*arguments)
    assert "bug in the provider" not in "".join(process.communicate(timeout=300))
    return process.returncode == 0


def change_claim(tenant, claim_name, action, **body):
    generation = tenant.request("GET", f"claims/{claim_name}")["status"]["generation"]
    tenant.request("POST", f"claims/{claim_name}/{action}", body | {"generation": generation})


def import_claim(tofu, tenant):
    tenant.request("POST", "claims", {"name": "db", "pool": "lan", "cidr": "10.0.7.0/25"})
    tofu.write(claim("db")).run("import", "ipamd_claim.db", "db")


@pytest.mark.smoke
def test_a_new_claim_does_not_take_one_that_is_renamed_later(tofu, tenant):
    tofu.apply(claim("old", name="db"))
    held = tenant.claims()["db"]
    # The plan reaches the rename first, and the apply the create.
    slow = 'resource "terraform_data" "slow" {\nprovisioner "local-exec" { command = "sleep 1" }\n}\n'
    delay = "".join(
        block("pool", f"d{n}", keyword="data", name=f"=data.ipamd_pool.d{n - 1}.name" if n else "lan") for n in range(9)
    )
    new = claim("new", name="db", pool="=data.ipamd_pool.d8.name")
    attempt(tofu.write(slow, delay, claim("old", "depends_on = [terraform_data.slow]", **RENAMED), new), "apply")
    assert tofu.claims() == tenant.claims()
    tofu.apply(claim("old", **RENAMED), claim("new", "depends_on = [ipamd_claim.old]", name="db"))
    assert tofu.claims()["db-old"] == held


@long
@pytest.mark.parametrize("adopts", [False, True])
@pytest.mark.parametrize("name", ["db", LATE])
@pytest.mark.parametrize("order", ["parallel", "rename first", "create first"])
@pytest.mark.parametrize("kind", ["claim", "pool"])
def test_a_rename_and_a_create_of_the_old_name_never_share_a_block(tofu, tenant, kind, order, name, adopts):
    source = {"pool": "lan"} if kind == "claim" else {"parent": "lan", "prefix_length": 24}
    tofu.apply(block(kind, "old", name="db", **source))
    before = tofu[f"{kind}.old"]
    tofu.provider["adopt_existing"] = adopts
    renamed = RENAMED if kind == "claim" else {"name": "db-old"}
    tofu.write(late("db"), *ordered(kind, order, source | renamed, source | {"name": name}))
    succeeded = attempt(tofu, "plan", "-refresh=false", "-out=saved") and attempt(tofu, "apply", "saved")
    assert succeeded or (kind, order, adopts) != ("claim", "rename first", False)
    assert [label for label, one in tofu.instances(kind) if one["cidr"] == before["cidr"]] == ["old"]
    kept = tenant.request("GET", f"{kind}s/{tofu[f'{kind}.old']['name']}")
    assert kept["annotations"]["terraform.ipamd/marker"] == before["marker"]


@long
@pytest.mark.parametrize("adopts, description", [(False, "edited"), (True, "edited"), (True, "")])
@pytest.mark.parametrize("kind", ["claim", "pool", "tenant"])
def test_a_name_that_only_the_apply_knows_takes_no_object_of_another_resource(tofu, tenant, kind, adopts, description):
    tofu.provider["token_file"] = str(tenant.cluster.secrets / "admin.token")
    old = {"claim": {"pool": "lan"}, "pool": OFFICE, "tenant": {}}[kind] | {"name": f"{tenant.name}-db"}
    tofu.apply(block(kind, "old", **old))
    tofu.provider["adopt_existing"] = adopts
    tofu.write(late(old["name"]), *ordered(kind, "rename first", old | {"description": description}, old | {"name": LATE}))
    assert "Another resource" in tofu.run("apply", status=1)
    assert [label for label, _ in tofu.instances(kind)] == ["old"]


@long
def test_replacements_and_adoptions_still_take_over(tofu, tenant):
    tofu.provider["adopt_existing"] = True
    tofu.apply(claim("db", BEFORE_DESTROY))
    before = tenant.claims()
    tofu.run("plan")
    assert "taken over" in tofu.run("apply", "-replace=ipamd_claim.db")
    for name in "db", LATE:
        tofu.run("plan")
        tofu.forget("ipamd_claim.db")
        tofu.apply(late("db") if name == LATE else "", claim("db", name=name))
    assert tofu.claims() == tenant.claims() == before
    # A resource may give up the claim of its own previous_name.
    tofu.apply(late("db"), claim("db", BEFORE_DESTROY, **RENAMED, cidr="10.0.9.9/32"))
    tofu.write(claim("db", name="last", previous_name="db-old")).run("apply", "-replace=ipamd_claim.db")
    tofu.assert_settled()


def hosts(previous_names, previous="=each.value"):
    return claim("host", for_each=previous_names, name="=each.key", previous_name=previous)


def test_previous_name_under_another_key_needs_a_moved_block(tofu, tenant):
    tofu.apply(hosts({"db": None, "web": None}))
    before, changed = tenant.claims(), hosts({"sql": "db", "web": None})
    assert "moved block" in tofu.write(changed).run("plan", status=1)
    tofu.apply(changed, 'moved {\nfrom = ipamd_claim.host["db"]\nto = ipamd_claim.host["sql"]\n}\n')
    assert tenant.claims() == {"sql": before["db"], "web": before["web"]}


@long
def test_previous_name_of_a_claim_that_another_resource_gives_up_fails_the_plan(tofu):
    tofu.apply(claim("db"), claim("vm", name=None, name_prefix="vm-"))
    for config, words in [
        (claim("sql", previous_name="db"), "moved block"),
        (claim("sql", previous_name=tofu["claim.vm"]["name"]), "moved block"),
        (claim("db", name="other") + claim("sql", "depends_on = [ipamd_claim.db]", previous_name="db"), "moved block"),
        (claim("db", "depends_on = [ipamd_claim.sql]", name="other") + claim("sql", previous_name="db"), "moved block"),
        (late("db") + claim("sql", previous_name=LATE), "-target"),
    ]:
        assert words in tofu.write(config).run("plan", "-refresh=false", status=1)


def test_an_imported_claim_keeps_its_block_when_it_is_renamed(tofu, tenant):
    import_claim(tofu, tenant)
    change_claim(tenant, "db", "rename", name="sql")
    assert 'name = "sql"' in tofu.run("apply")
    assert tofu.apply(claim("db", description="edited")) == {"db": "update"}
    tofu.assert_settled()
    assert tenant.claims() == {"sql": "10.0.7.0/25"}


@long
def test_a_claim_is_followed_through_several_changes_although_its_name_is_reused(tofu, tenant):
    import_claim(tofu, tenant)
    change_claim(tenant, "db", "rename", name="second")
    tofu.run("apply", "-refresh-only")
    change_claim(tenant, "second", "grow", prefixLength=24)
    change_claim(tenant, "second", "rename", name="third")
    tenant.request("POST", "claims", {"name": "second", "pool": "lan"})
    assert tofu.apply(claim("db")) == tofu.apply(claim("db", name="third")) == {}
    assert tofu.apply(claim("db", previous_name="third")) == {"db": "update"}
    assert tofu.claims() == {"db": "10.0.7.0/24"}
    change_claim(tenant, "db", "rename", name="fourth")
    tofu.run("destroy", "-refresh=false")
    assert list(tenant.claims()) == ["second"]


@long
def test_the_next_holder_of_a_released_block_is_not_followed(tofu, tenant):
    import_claim(tofu, tenant)
    tenant.request("DELETE", "claims/db")
    tenant.request("POST", "claims", {"name": "other", "pool": "lan", "cidr": "10.0.7.0/25"})
    change_claim(tenant, "other", "rename", name="sql")
    assert tofu.apply(claim("db")) == {"db": "create"}


@long
@pytest.mark.parametrize("doubt", ["handover", "move", "no history"])
def test_a_renamed_claim_that_may_be_anothers_fails_the_plan(tofu, tenant, doubt):
    import_claim(tofu, tenant)
    change_claim(tenant, "db", "rename", name="sql")
    if doubt == "no history":
        path = tofu.directory / "terraform.tfstate"
        state = json.loads(path.read_text())
        state["resources"][0]["instances"][0]["attributes"]["generation"] = 1
        path.write_text(json.dumps(state))
    else:
        change_claim(tenant, "sql", doubt, **({"owner": "other"} if doubt == "handover" else {"cidr": "10.0.8.0/25"}))
    assert f"tofu import ADDRESS {tenant.name}/sql" in tofu.run("apply", status=1)
    tofu.apply()
    assert list(tenant.claims()) == ["sql"]


@long
def test_a_rename_that_the_state_has_missed_is_found(tofu, tenant):
    tofu.apply(claim("db"))
    state = (tofu.directory / "terraform.tfstate").read_text()
    tofu.apply(claim("db", **RENAMED))
    (tofu.directory / "terraform.tfstate").write_text(state)
    assert tofu.apply(claim("db", **RENAMED)) == {"db": "update"}
    tofu.assert_settled()


@long
def test_an_imported_pool_is_found_without_its_alias(tofu, tenant):
    tenant.request("POST", "pools", {"name": "rack", "parent": "lan", "prefixLength": 24})
    tofu.write(block("pool", "rack", name="rack", parent="lan", prefix_length=24)).run("import", "ipamd_pool.rack", "rack")
    tenant.request("POST", "pools/rack/rename", {"name": "row"})
    tenant.request("DELETE", "aliases/rack")
    assert 'name = "row"' in tofu.run("apply", status=1)


def merge_child(tenant, **fields):
    tenant.request("POST", "pools", {"name": "child", "parent": "office", "cidr": "10.90.0.64/26"} | fields)
    tenant.request("POST", "pools/office/merge", {"pools": ["child"]})


def test_the_exclusion_of_a_merged_child_fails_the_plan(tofu, tenant):
    tofu.apply(block("pool", "office", **OFFICE))
    merge_child(tenant, exclude=["10.90.0.70"])
    assert 'exclude = ["10.90.0.70' in tofu.run("apply", status=1)
    assert tofu.apply(block("pool", "office", **OFFICE, exclude=["10.90.0.70"])) == {}


@long
@pytest.mark.parametrize("attribute, field", [("exclude", "exclude"), ("dhcp_ranges", "dhcpRanges")])
def test_an_edit_of_a_list_keeps_the_entries_of_a_merged_child(tofu, tenant, attribute, field):
    tofu.apply(block("pool", "office", **OFFICE))
    tofu.write(block("pool", "office", **OFFICE | {attribute: ["10.90.0.16/28"]})).run("plan", "-out=saved")
    merge_child(tenant, **{field: ["10.90.0.70-10.90.0.80"]})
    tenant.request("DELETE", "aliases/child")
    for flag in "saved", "-refresh=false":
        assert "Plan again" in tofu.run("apply", flag, status=1)
    assert "changed outside Terraform" in tofu.run("apply", status=1)
    assert tenant.request("GET", "pools/office")[field][0] == "10.90.0.70-10.90.0.80"
    tofu.apply(block("pool", "office", **OFFICE | {attribute: ["10.90.0.16/28", "10.90.0.64/27"]}))
