"""The provider's resources, data sources and errors."""

import json
import socket

import pytest
from workspace import BEFORE_DESTROY, Workspace, block, claim


@pytest.mark.smoke
def test_a_replacement_never_frees_the_block_in_the_state(tofu):
    tofu.apply(claim("plain"), claim("early", BEFORE_DESTROY), claim("fresh", BEFORE_DESTROY, name=None, name_prefix="vm-"))
    before = dict(tofu.instances("claim"))
    output = tofu.run("apply", *(f"-replace=ipamd_claim.{label}" for label in before))
    after = dict(tofu.instances("claim"))
    tofu.assert_settled()
    assert "taken over" in output
    assert after["plain"]["generation"] != before["plain"]["generation"]
    assert after["early"]["generation"] == before["early"]["generation"]
    assert after["fresh"]["name"] != before["fresh"]["name"]
    assert after["fresh"]["owner"] == f"terraform/main/{after['fresh']['name']}"

    # Under the same name there can be no second block.
    output = tofu.write(claim("early", BEFORE_DESTROY, cidr="10.0.9.9")).run("apply", status=1)
    assert "use name_prefix" in output
    assert tofu.claims()["early"] == tofu.tenant.claims()["early"] == before["early"]["cidr"]


@pytest.mark.smoke
def test_two_resources_never_share_a_name(tofu, tenant, tmp_path):
    both = claim("web"), claim("copy", name="web")
    assert "Duplicate name" in tofu.write(*both).run("apply", status=1)
    assert tenant.claims() == {}
    tofu.apply(claim("web"))
    assert "Duplicate name" in tofu.write(*both).run("apply", status=1)
    other = Workspace(tenant, tmp_path / "other", "other")
    assert 'created by the workspace "main"' in other.write(claim("web")).run("apply", status=1)
    assert other.claims() == {}
    tofu.write(claim("web")).assert_settled()


@pytest.mark.long
def test_two_states_with_one_workspace_are_reported(tofu, tenant, tmp_path):
    tofu.apply(claim("web"))
    copy = Workspace(tenant, tmp_path / "copy", "main")
    assert f"tofu import ADDRESS {tenant.name}/web" in copy.write(claim("web")).run("apply", status=1)
    copy.provider["adopt_existing"] = True
    assert "will be adopted" in copy.write(claim("web")).run("apply")
    assert "taken over by another resource" in tofu.run("plan", status=1)
    tofu.apply()
    copy.assert_settled()


def test_a_claim_released_outside_terraform_leaves_the_state(tofu, tenant):
    tofu.apply(claim("gone"), claim("reused"))
    for name in "gone", "reused":
        tenant.request("DELETE", f"claims/{name}")
    tenant.request("POST", "claims", {"name": "reused", "pool": "lan"})
    assert "by another client" in tofu.run("apply", status=1)
    tofu.apply(claim("gone"))
    assert tofu.claims() == {"gone": tenant.claims()["gone"]}
    tofu.run("destroy")
    assert list(tenant.claims()) == ["reused"]


def test_a_claim_handed_over_outside_terraform_is_not_released(tofu, tenant):
    tofu.apply(claim("web"))
    tenant.request("POST", "claims/web/handover", {"owner": "other", "generation": tofu["claim.web"]["generation"]})
    tofu.run("destroy", "-refresh=false")
    assert list(tenant.claims()) == ["web"]


def test_an_update_that_fails_after_its_handover_keeps_the_claim(tofu, tenant):
    tofu.apply(claim("web", owner="h1"))
    before, state = tenant.claims(), (tofu.directory / "terraform.tfstate").read_text()
    assert "above the pool" in tofu.write(claim("web", owner="h2", grace_seconds=999)).run("apply", status=1)
    # As if the provider had been killed before Terraform saved the new owner.
    (tofu.directory / "terraform.tfstate").write_text(state)
    assert tofu.apply(claim("web", owner="h2", description="moved")) == {"web": "update"}
    assert tenant.claims() == tofu.claims() == before
    assert list(tenant.request("GET", "claims/web")["annotations"]) == ["terraform.ipamd/marker"]


@pytest.mark.long
def test_a_grown_block_that_returns_is_not_taken_for_the_smaller_one(tofu, tenant):
    tenant.request("POST", "pools", {"name": "kept", "cidrs": ["10.5.0.0/24"], "graceSeconds": 600})
    for length in (26, 25):
        tofu.apply(claim("web", pool="kept", prefix_length=length))
    assert "has grown" in tofu.write(claim("web", pool="kept", prefix_length=26)).run("plan", "-detailed-exitcode")
    assert "cannot shrink" in tofu.run("apply", "-replace=ipamd_claim.web", status=1)
    assert tenant.claims() == tofu.claims() == {}


def test_a_replacement_that_cannot_succeed_releases_nothing(tofu, tenant):
    tofu.apply(claim("a"), claim("b"), claim("c"))
    before = tenant.claims()
    impossible = claim("a", prefix_length=33), claim("b", pool="misspelt"), claim("c", cidr="192.0.2.1")
    output = tofu.write(*impossible).run("apply", status=1)
    assert output.count("Error:") == 3 and "prefix_length_out_of_bounds" in output and "pool_not_found" in output
    assert tenant.claims() == tofu.claims() == before
    # A dry run cannot see a pool that the same plan creates.
    new = block("pool", "new", name="new", cidrs=["10.5.0.0/24"], grace_seconds=600)
    assert tofu.apply(new, claim("a", pool="=ipamd_pool.new.name"))["a"] == "replace"
    assert "skip_grace_on_destroy" in tofu.run("destroy", status=1)


def test_an_exact_address_without_a_pool_is_claimed_from_the_innermost_pool(tofu, tenant):
    rack = block("pool", "rack", name="rack", parent="lan", cidr="10.0.4.0/24")

    def web(cidr):
        return claim("web", "depends_on = [ipamd_pool.rack]", pool=None, cidr=cidr)

    for cidr, pool in ("10.0.4.9", "rack"), ("10.0.5.9", "lan"):
        tofu.apply(rack, web(cidr))
        tofu.run("plan", "-detailed-exitcode")
        assert (tofu["claim.web"]["pool"], tenant.claims()) == (pool, {"web": f"{cidr}/32"})
    tenant.request("POST", "pools", {"name": "twin", "space": "other", "cidrs": ["10.0.0.0/16"]})
    tofu.run("plan", "-detailed-exitcode")
    assert "contains 192.0.2.1/32" in tofu.write(rack, web("192.0.2.1")).run("apply", status=1)
    assert "lan (space default), twin (space other)" in tofu.write(rack, web("10.0.6.9")).run("apply", status=1)
    assert tenant.claims() == {"web": "10.0.5.9/32"}


@pytest.mark.smoke
def test_an_import_is_followed_by_an_empty_plan(tofu, tenant):
    tofu.provider["token_file"] = str(tenant.cluster.secrets / "admin.token")
    tenant.request("POST", "pools", {"name": "v6", "cidrs": ["2001:db8::/32"], "exclude": ["2001:db8::/64"]})
    tenant.request("POST", "pools", {"name": "child", "parent": "v6", "cidr": "2001:db8:7::/48"})
    tenant.request("POST", "claims", {"name": "exact", "pool": "lan", "cidr": "10.0.7.0/24", "owner": "rack-1"})
    tofu.write(
        block("tenant", "own", name=tenant.name),
        block("pool", "v6", name="v6", cidrs=["2001:DB8:0::/32"], exclude=["2001:db8::/64"], strategy="FirstFit", labels={}),
        block("pool", "child", name="child", parent="=ipamd_pool.v6.id", prefix_length=48),
        claim("exact", prefix_length=24),
    )
    revision = tenant.revision()
    ids = {"tenant.own": tenant.name, "pool.v6": "v6", "pool.child": "child", "claim.exact": f"{tenant.name}/exact"}
    imports = "".join(f'import {{\nto = ipamd_{address}\nid = "{id}"\n}}\n' for address, id in ids.items())
    (tofu.directory / "imports.tf").write_text(imports)
    assert "4 imported, 0 added, 0 changed, 0 destroyed" in tofu.run("apply")
    tofu.assert_settled()
    assert tenant.revision() == revision


def test_settings_are_set_repaired_and_removed_in_place(tofu, tenant):
    tofu.provider |= {"token_file": str(tenant.cluster.secrets / "admin.token")}
    name = f"{tenant.name}-made"
    meta = {"labels": {"a": "1"}, "annotations": {"b": "é"}, "description": 'a "text"'}
    pool = meta | {
        "cidr_settings": {"10.2.0.0/24": {"gateway": "last"}},
        "exclude": ["10.1.0.10-10.1.0.20", "10.1.0.128/25"],
        "exclude_reasons": {"10.1.0.128/25": "DHCP"},
        "gateway": "first",
        "routes": [{"dst": "0.0.0.0/0"}],
        "dns": {"nameservers": ["10.1.0.53"]},
        "parameters": {"vlan": "7"},
        "shared_with": ["b", "a"],
        "strategy": "BestFit",
        "priority": 5,
        "usable_only": True,
        "grace_seconds": 600,
    }

    def config(of_tenant, of_pool, of_claim):
        inside = {"tenant": "=ipamd_tenant.made.id"}
        cidrs = ["10.2.0.0/24", "10.1.0.0/24"]
        return (
            block("tenant", "made", name=name, **of_tenant),
            block("pool", "net", name="net", cidrs=cidrs, skip_grace_on_destroy=True, **inside, **of_pool),
            claim("host", pool="=ipamd_pool.net.id", **inside, **of_claim),
        )

    full = config(meta | {"quota": {"claims": 5}}, pool, meta | {"grace_seconds": 60})
    tofu.apply(*full)
    host = tofu["claim.host"]
    assert (host["address"], host["ip"], host["gateway"]) == ("10.1.0.21/24", "10.1.0.21", "10.1.0.1")
    assert host["dns"]["nameservers"] == ["10.1.0.53"]
    path = f"tenants/{name}/pools/net"
    shown = tenant.cluster.request("GET", path)
    assert {"cidr": "10.2.0.0/24", "gateway": "last"} in shown["cidrs"]
    assert {"addresses": "10.1.0.128/25", "reason": "DHCP"} in shown["exclude"]
    assert tofu.apply(*full) == {}

    tenant.cluster.request("PATCH", path, {"labels": {"extra": "1"}, "dns": {"domain": "example"}, "mtu": 1400})
    assert tofu.apply(*full) == {"net": "update"}
    assert tenant.cluster.request("GET", path) | {"status": None} == shown | {"status": None}

    bare = config({}, {"grace_seconds": 600}, {})
    assert tofu.apply(*bare) == dict.fromkeys(["made", "net", "host"], "update")
    assert tofu.apply(*bare) == {}
    assert tofu["claim.host"]["generation"] == host["generation"]
    assert not tenant.cluster.request("GET", path).keys() & {"routes", "dns", "parameters", "sharedWith", "description"}
    tofu.run("destroy")
    assert name not in [one["name"] for one in tenant.cluster.request("GET", "tenants?limit=1000")["items"]]


@pytest.mark.long
def test_only_a_change_that_needs_another_block_replaces(tofu, tenant):
    tenant.request("PATCH", "pools/lan", {"labels": {"site": "a"}})
    tenant.request("POST", "pools", {"name": "dmz", "cidrs": ["10.9.0.0/24"]})
    changes = {
        "inside": ({"within": ["10.0.0.0/17"]}, "update"),
        "outside": ({"within": ["10.0.128.0/17"]}, "replace"),
        "selected": ({"pool": None, "pool_selector": {"match_labels": {"site": "a"}}}, "update"),
        "moved": ({"pool": "dmz"}, "replace"),
        "qualified": ({"pool": f"{tenant.name}/lan", "prefix_length": 32, "family": "IPv4"}, None),
        "renamed": ({"name": "other"}, "replace"),
    }
    tofu.apply(*map(claim, changes))
    actions = tofu.apply(*(claim(label, **attributes) for label, (attributes, _) in changes.items()))
    assert actions == {label: action for label, (_, action) in changes.items() if action}
    tofu.assert_settled()


def test_pools_are_resized_renamed_and_moved_under_their_claims(tofu, tenant):
    def config(name="site", cidr="10.1.0.0/24", length=26, space="blue", child="rack"):
        return (
            block(
                "pool", "site", name=name, cidrs=[cidr], space=space, exclude=[cidr.rsplit(".", 1)[0] + ".200"], gateway="last"
            ),
            block("pool", "rack", name=child, parent="=ipamd_pool.site.id", prefix_length=length, usable_only=True),
            claim("near", pool="=ipamd_pool.rack.name"),
            claim("far", pool="=ipamd_pool.site.id", cidr="10.1.0.150/32"),
        )

    tofu.apply(*config())
    before = tofu["claim.far"], tenant.claims()
    assert tofu.apply(*config(cidr="10.1.0.0/23", length=25)) == {"site": "update", "rack": "update"}
    assert tofu["pool.rack"]["cidr"] == "10.1.0.0/25"
    assert tofu["pool.site"]["networks"] == [{"cidr": "10.1.0.0/23", "subnet": "10.1.0.0/23", "gateway": "10.1.0.254"}]
    tofu.assert_settled()
    assert "plan_blocked" in tofu.write(*config(cidr="10.1.0.0/23", length=24)).run("plan", status=1)

    last = config("campus", "10.1.0.0/23", 25, "red", "row")
    assert set(tofu.apply(*last).values()) == {"update"}
    tofu.assert_settled()
    assert tenant.request("GET", "pools/row")["status"]["space"] == "red"

    tenant.request("POST", "pools/campus/rename", {"name": "elsewhere"})
    tofu.run("apply", "-refresh-only")
    assert set(tofu.apply(*last).values()) == {"update"}
    tofu.assert_settled()
    assert (tofu["claim.far"]["generation"], tenant.claims()) == (before[0]["generation"], before[1])
    output = tofu.write(*config("campus", "10.2.0.0/23", 25, "red", "row")).run("plan", status=1)
    assert "campus would lose 10.1.0.0/23" in output and "10.1.0.150/32 is outside 10.2.0.0/23" in output
    tofu.write(*last).run("destroy")
    assert [pool["name"] for pool in tenant.request("GET", "pools")["items"]] == ["lan"]


@pytest.mark.long
def test_a_claim_grows_in_place_if_it_can_and_keeps_its_block_under_a_new_owner_or_pool_name(tofu, tenant):
    tofu.apply(claim("free", cidr="10.0.5.0/24"), claim("boxed", cidr="10.0.8.0/24"), claim("next", cidr="10.0.9.0/24"))
    wider = claim("free", prefix_length=23, owner="b"), claim("boxed", prefix_length=23), claim("next", cidr="10.0.9.0/24")
    assert "held by claim next" in tofu.write(*wider).run("plan", status=1)
    tofu.run("taint", "ipamd_claim.boxed")
    assert tofu.apply(*wider) == {"free": "update", "boxed": "replace"}
    assert (tofu.claims()["free"], tenant.request("GET", "claims/free")["owner"]) == ("10.0.4.0/23", "b")
    tenant.request("POST", "pools/lan/rename", {"name": "office"})
    tofu.assert_settled()


def test_a_changed_name_replaces_a_claim_unless_previous_name_names_it(tofu, tenant):
    tofu.apply(claim("kept"), claim("fresh"), claim("other"))
    before = tenant.claims()
    output = tofu.write(claim("kept", name="other", previous_name="kept"), claim("fresh")).run("plan", status=1)
    assert "Another claim has the name other" in output
    changed = claim("kept", name="www", previous_name="kept", description="renamed"), claim("fresh", name="db"), claim("other")
    assert tofu.apply(*changed) == {"kept": "update", "fresh": "replace"}
    assert (tenant.claims()["www"], sorted(tenant.claims())) == (before["kept"], ["db", "other", "www"])
    assert tenant.request("GET", "claims/www")["description"] == "renamed"
    tofu.assert_settled()
    tofu.run("destroy")
    assert tenant.claims() == {}


@pytest.mark.long
def test_a_claim_of_a_class_gets_its_block_from_the_pool_of_its_scope(tofu, tenant):
    tenant.request("POST", "classes", {"name": "public", "family": "IPv4", "defaultPrefixLength": 32})
    offer = {"classes": ["public"], "scope": {"location": "fra"}, "reservations": {"leading": 4}, "sparse": False}
    tofu.apply(
        block("pool", "fra", name="fra", cidrs=["203.0.113.0/24"], **offer),
        claim("web", pool=None, scope="=ipamd_pool.fra.scope", **{"class": "public"}),
        claim("wish", preferred="10.0.7.7"),
    )
    assert tofu.claims() == {"web": "203.0.113.4/32", "wish": "10.0.7.7/32"}
    tofu.assert_settled()


def test_data_sources_show_pools_claims_and_holders(tofu, tenant):
    tenant.request("POST", "claims", {"name": "web", "pool": "lan"})
    for name, row, owner in ("r1", "1", "dc"), ("r2", "2", "dc"), ("r3", "1", "other"):
        tenant.request(
            "POST", "pools", {"name": name, "parent": "lan", "prefixLength": 28, "labels": {"row": row}, "owner": owner}
        )
        tenant.request("POST", "claims", {"name": name, "pool": "lan" if row == "1" else name, "owner": f"{owner}/host"})
    tofu.apply(
        block("pool", "lan", keyword="data", name="lan"),
        block("claim", "web", keyword="data", name="web"),
        block("pools", "racks", keyword="data", parent=f"{tenant.name}/lan", label_selector="row=1", owner="dc"),
        block("claims", "hosts", keyword="data", pool="lan", owner_prefix="dc"),
        block("claims", "none", keyword="data", label_selector="missing"),
        block("lookup", "held", keyword="data", cidr="10.0.0.2"),
        block("lookup", "free", keyword="data", cidr="10.0.5.0/24"),
    )
    assert tofu["pool.lan"]["status"]["claims"]["allocated"] == 3
    assert [(one["id"], one["cidr"]) for one in tofu["pools.racks"]["pools"]] == [(f"{tenant.name}/r1", "10.0.0.16/28")]
    assert [(one["name"], one["ip"]) for one in tofu["claims.hosts"]["claims"]] == [("r1", "10.0.0.3")]
    assert tofu["claims.none"]["claims"] == []
    assert tofu["claim.web"]["address"] == "10.0.0.2/16"
    assert tofu["lookup.held"]["claim"]["name"] == "web"
    assert (tofu["lookup.free"]["allocation"], tofu["lookup.free"]["pools"]) == (None, ["lan"])


@pytest.mark.long
def test_a_list_has_the_claims_of_all_pages(tofu, tenant):
    for part in range(3):
        operations = [{"createClaim": {"name": f"vm-{part}-{index}", "pool": "lan"}} for index in range(400)]
        tenant.request("POST", "batch", {"atomic": True, "operations": operations})
    tofu.apply(block("claims", "all", keyword="data"))
    assert len({one["ip"] for one in tofu["claims.all"]["claims"]}) == 1200


@pytest.mark.parametrize(
    "command, cases",
    [
        (
            "plan",
            [
                (claim("a", cidr="10.0.0.1/24"), "cidr", "host bits"),
                (claim("b", prefix_length=1.5), "prefix_length", "prefix_length"),
                (block("tenant", "t", name="t", quota={"claim": 2}), "quota", "check their spelling"),
                (claim("c", name_prefix="x"), "name", "either name or name_prefix"),
                (block("pool", "d", name="d", cidrs=["10.7.0.0/24"], strategy="Fast"), "strategy", "FirstFit"),
                (block("pool", "e", name="e", cidrs=["10.7.0.0/24"], exclude_reasons={"x": "y"}), "exclude_reasons", "entry"),
            ],
        ),
        (
            "apply",
            [
                (claim("a", pool="none"), "pool", "pool_not_found"),
                (claim("b", cidr="10.0.0.1"), "cidr", "address_taken"),
                (claim("c", prefix_length=8), "prefix_length", "prefix_length_out_of_bounds"),
                (block("pool", "d", name="d", cidrs=["10.0.0.0/24"]), "cidrs", "cidr_overlap"),
            ],
        ),
    ],
)
def test_a_refusal_is_reported_at_its_attribute(tofu, tenant, command, cases):
    output, _ = tofu.write(*(text for text, _, _ in cases)).start(command, "-json").communicate()
    errors = [event["diagnostic"] for event in map(json.loads, output.splitlines()) if event["@level"] == "error"]
    found = {error["snippet"]["context"]: (error["snippet"]["code"].split()[0], error["detail"]) for error in errors}
    for text, attribute, words in cases:
        at, detail = found[text.split(" {")[0]]
        assert at == attribute and words in detail, text
    assert tenant.claims() == {}


@pytest.mark.smoke
def test_the_token_is_in_neither_the_state_nor_the_log(tofu, tenant):
    del tofu.environment["IPAMCTL_TOKEN_FILE"]
    tofu.provider["token"] = tenant.token
    tofu.environment["TF_LOG"] = "trace"
    log = tofu.write(claim("web")).run("apply")
    assert "ConfigureProvider" in log and tenant.token not in log
    assert tenant.token not in (tofu.directory / "terraform.tfstate").read_text()


def test_a_proxy_is_used_only_if_the_provider_has_one(tofu):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{closed.getsockname()[1]}"
        tofu.environment["HTTPS_PROXY"] = f"http://jo:hunter2@{address}"
        tofu.apply(claim("web"))
        for settings, expected in [
            ({"proxy": "env"}, "through the proxy"),
            ({"proxy": "socks5://127.0.0.1"}, "Invalid proxy"),
            ({"endpoints": [f"https://{address}"]}, 'HTTPS_PROXY is set, but applies only with proxy = "env"'),
        ]:
            tofu.provider = {"workspace": "main", "timeout_seconds": 1} | settings
            output = tofu.write(claim("web")).run("plan", status=1)
            assert expected in output and "hunter2" not in output


def test_a_token_of_another_tenant_removes_nothing_from_the_state(tofu, tenant):
    tofu.apply(claim("web"))
    tofu.provider["token"] = tenant.cluster.token(f"{tenant.name}-stranger", "operator", "demo")
    assert "has no role in it" in tofu.write(claim("web")).run("apply", "-refresh-only", status=1)
    assert tofu.claims() == tenant.claims() != {}


def test_controllers_keep_their_order_and_stay_if_omitted(tofu, tenant):
    def pool(**attributes):
        return block("pool", "services", name="services", cidrs=["10.91.0.0/24"], **attributes)

    tofu.apply(pool(controllers=["west", "east"]))
    tofu.assert_settled()
    assert tofu.apply(pool()) == {}
    assert tenant.request("GET", "pools/services")["controllers"] == ["west", "east"]
    assert tofu.apply(pool(controllers=[])) == {"services": "update"}
    assert "controllers" not in tenant.request("GET", "pools/services")
