"""The collection's modules and inventory, with ansible-playbook."""

import json
import re
import runpy
import socket
import subprocess

import pytest
import yaml
from conftest import ROOT, Tenant


class Ansible:
    def __init__(self, tenant, directory):
        self.directory = directory
        (directory / "ansible_collections/ipamd").mkdir(parents=True)
        (directory / "ansible_collections/ipamd/ipam").symlink_to(ROOT / "integrations/ansible")
        settings = {"ANSIBLE_COLLECTIONS_PATH": str(directory), "ANSIBLE_PIPELINING": "1"}
        self.environment = tenant.environment | settings

    def run(self, *command):
        done = subprocess.run(
            command, cwd=self.directory, env=self.environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def play(self, tasks, *flags):
        """Runs `(module, options)` pairs, and returns their results."""
        steps = [
            {f"ipamd.ipam.{module}": options, "register": f"r{index}", "ignore_errors": True}
            for index, (module, options) in enumerate(tasks)
        ]
        results = ", ".join(step["register"] for step in steps)
        save = {"copy": {"content": f"{{{{ [{results}] | to_json }}}}", "dest": "results.json"}, "check_mode": False}
        play = {"hosts": "localhost", "gather_facts": False, "tasks": [*steps, save | {"diff": False}]}
        (self.directory / "play.yml").write_text(json.dumps([play]))
        self.output = self.run("ansible-playbook", "play.yml", *flags)
        return json.loads((self.directory / "results.json").read_text())

    def changes(self, tasks, *flags):
        results = self.play(tasks, *flags)
        assert not any(result["failed"] for result in results), self.output
        return [result["changed"] for result in results]


@pytest.fixture
def ansible(tenant, tmp_path):
    return Ansible(tenant, tmp_path)


@pytest.mark.smoke
def test_check_mode_changes_nothing_and_a_second_run_reports_no_change(ansible, tenant):
    tenant.request("POST", "claims", {"name": "old", "pool": "lan"})
    tenant.request("POST", "claims", {"name": "kept", "pool": "lan", "labels": {"a": "1", "b": "2"}})
    tenant.request("POST", "pools", {"name": "unused", "cidrs": ["10.8.0.0/24"]})
    tasks = [
        ("pool", {"name": "v6", "cidrs": ["2001:DB8::/48"], "default_prefix_length": 64, "parameters": {"vlan": 12}}),
        ("claim", {"name": "net", "pool": "v6"}),
        ("claim", {"name": "kept", "pool": "lan", "labels": {"a": None, "c": "3"}, "description": "new text"}),
        ("claim", {"name": "old", "state": "absent"}),
        ("pool", {"name": "unused", "state": "absent"}),
    ]
    revision = tenant.revision()
    assert all(ansible.changes(tasks, "--check", "--diff"))
    assert re.search(r'^\+ +"description": "new text"', ansible.output, re.MULTILINE)
    assert tenant.revision() == revision
    assert all(ansible.changes(tasks))
    assert tenant.claims() == {"kept": "10.0.0.3/32", "net": "2001:db8::/64"}
    assert tenant.request("GET", "claims/kept")["labels"] == {"b": "2", "c": "3"}
    revision = tenant.revision()
    assert not any(ansible.changes(tasks))
    assert tenant.revision() == revision


def test_values_are_accepted_as_users_write_them(ansible, tenant):
    tasks = [
        ("claim", {"name": "flag", "pool": "lan", "labels": {"monitored": True, "vlan": 30}}),
        ("claim", {"name": "masked", "pool": "lan", "cidr": "10.0.0.10/16"}),
        ("claim", {"name": "by-prefix", "pool": "10.0.0.0/16"}),
    ]
    refused = [
        ("claim", {"name": "mistyped", "pool": "lan", "cidr": "10.0.1.0/23"}),
        ("claim", {"name": "nowhere", "pool": "10.0.0.0/24"}),
    ]
    results = ansible.play(tasks * 2 + refused)
    assert [(one["failed"], one["changed"]) for one in results[:6]] == [(False, True)] * 3 + [(False, False)] * 3, results
    assert "neither the start of a block" in results[6]["msg"] and "No pool" in results[7]["msg"]
    assert tenant.claims() == {"flag": "10.0.0.2/32", "masked": "10.0.0.10/32", "by-prefix": "10.0.0.3/32"}
    assert tenant.request("GET", "claims/flag")["labels"] == {"monitored": "true", "vlan": "30"}


def test_templated_numbers_in_nested_options_are_accepted(ansible, tenant):
    """ansible-core 2.16 renders every template as a string. `| string` makes later versions do the same."""

    def templated(number):
        return f"{{{{ {number} | string }}}}"

    nested = {"reservations": {"leading": templated(2)}, "routes": [{"dst": "0.0.0.0/0", "mtu": templated(1400)}]}
    block = {"parent": "10.5.0.0/16", "owner": "node-1", "prefix_length": templated(26), "blocksMax": templated(2)}
    tasks = [("pool", {"name": "pods", "cidrs": ["10.5.0.0/16"], **nested}), ("claim", {"name": "pod", "node_block": block})]
    assert ansible.changes(tasks) == [True, True]
    pool = tenant.request("GET", "pools/pods")
    assert (pool["reservations"], pool["routes"]) == ({"leading": 2}, [{"dst": "0.0.0.0/0", "mtu": 1400}])
    assert tenant.claims()["pod"].startswith("10.5.0.6")


@pytest.mark.long
def test_an_empty_exclude_keeps_a_former_gateway(ansible, tenant):
    tenant.request("PATCH", "pools/lan", {"gateway": "last", "exclude": ["10.0.0.9"]})
    tasks = [("pool", {"name": "lan", "exclude": exclude}) for exclude in (["10.0.0.9"], [], [])]
    assert ansible.changes(tasks) == [False, True, False]
    assert tenant.request("GET", "pools/lan")["exclude"] == [{"addresses": "10.0.0.1", "reason": "former gateway"}]


@pytest.mark.long
def test_a_reason_does_not_decide_what_is_a_former_gateway(ansible: Ansible, tenant: Tenant) -> None:
    tenant.request("PATCH", "pools/lan", {"gateway": "last"})
    tenant.request("PATCH", "pools/lan", {"exclude": ["10.0.0.1/32", {"addresses": "10.0.0.9", "reason": "former gateway"}]})
    assert ansible.changes([("pool", {"name": "lan", "exclude": []})] * 2) == [True, False]
    assert tenant.request("GET", "pools/lan")["exclude"] == ["10.0.0.1/32"]


def test_ranges_routers_and_fixed_hosts_converge(ansible: Ansible, tenant: Tenant) -> None:
    tenant.request("POST", "claims", {"name": "early", "pool": "lan", "cidr": "10.0.0.101"})
    tenant.request("PATCH", "pools/lan", {"dhcpRanges": ["10.0.0.100-10.0.0.199"]})
    tasks = [
        ("pool", {"name": "new", "cidrs": ["10.8.0.0/24"], "dhcp_ranges": ["10.8.0.64/26"], "dhcp_grace_seconds": 60}),
        ("pool", {"name": "lan", "dhcp_ranges": ["10.0.0.100-10.0.0.149"], "dhcp_grace_seconds": 3600, "return_by_name": True}),
        ("claim", {"name": "router", "pool": "lan", "cidr": "10.0.0.1/16", "router": True}),
        ("claim", {"name": "early", "pool": "lan", "in_dhcp_range": True}),
    ]
    revision = tenant.revision()
    assert all(ansible.changes(tasks, "--check"))
    assert tenant.revision() == revision
    assert ansible.changes(tasks * 2) == [True] * 4 + [False] * 4
    lan = tenant.request("GET", "pools/lan")
    (former,) = lan["status"]["formerAddresses"]
    assert lan["returnByName"] and former["addresses"] == "10.0.0.150-10.0.0.199" and "reclaimAt" in former
    assert tenant.request("GET", "claims/router")["router"] and tenant.request("GET", "claims/early")["inDhcpRange"]


@pytest.mark.long
def test_a_pool_with_ranges_is_deleted_only_without_a_grace_period(ansible: Ansible, tenant: Tenant) -> None:
    for ranges in ["10.0.1.0/24"], ["10.0.2.0/24"]:
        tenant.request("PATCH", "pools/lan", {"dhcpRanges": ranges})
    absent, no_grace = {"name": "lan", "state": "absent"}, {"name": "lan", "dhcp_grace_seconds": 0}
    revision = tenant.revision()
    protected, useless = ansible.play([("pool", absent), ("pool", no_grace)])
    assert "set dhcp_grace_seconds to 0" in protected["msg"] and "without dhcp_ranges" in useless["msg"]
    assert ansible.changes([("pool", absent | no_grace)], "--check") == [True]
    assert tenant.revision() == revision
    assert ansible.changes([("pool", absent | no_grace)] * 2) == [True, False]


@pytest.mark.long
def test_pools_are_resized_under_their_claims(ansible, tenant):
    tenant.request("POST", "pools", {"name": "child", "parent": "lan", "cidr": "10.0.4.0/24"})
    tenant.request("POST", "claims", {"name": "web", "pool": "child"})
    claims, revision = tenant.claims(), tenant.revision()
    tasks = [
        ("pool", {"name": "lan", "cidrs": ["10.0.0.0/15"], "exclude": ["10.1.0.0/24"]}),
        ("pool", {"name": "child", "parent": "lan", "prefix_length": 23}),
    ]
    assert [result["cidrs"] for result in ansible.play(tasks, "--check")] == [["10.0.0.0/15"], ["10.0.4.0/23"]]
    assert tenant.revision() == revision
    assert ansible.changes(tasks * 2) == [True, True, False, False]
    assert tenant.request("GET", "pools/child")["cidr"] == "10.0.4.0/23"
    assert tenant.claims() == claims


@pytest.mark.long
def test_a_refusal_fails_the_task_and_changes_nothing(ansible, tenant):
    tenant.request("POST", "claims", {"name": "web", "pool": "lan", "owner": "rack-1"})
    cases = [
        ("claim", {"name": "web", "owner": "rack-1", "cidr": "10.0.9.9", "description": "x"}, "claim_mismatch"),
        ("claim", {"name": "web", "state": "absent"}, "has the owner rack-1"),
        ("claim", {"name": "../pools/lan", "state": "absent"}, "allowed:"),
        ("claim", {"name": "web", "state": "absent", "tenant": "demo"}, "tenant_not_found"),
        ("pool", {"name": "lan", "state": "absent"}, "pool_in_use"),
    ]
    revision = tenant.revision()
    for result, (_, _, words) in zip(ansible.play([case[:2] for case in cases]), cases, strict=True):
        assert result["failed"] and words in result["msg"], result
    assert tenant.revision() == revision


@pytest.mark.long
def test_a_dead_endpoint_is_skipped_and_the_token_is_not_logged(ansible, tenant):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        dead = f"https://127.0.0.1:{closed.getsockname()[1]}"
        options = {"name": "web", "pool": "lan", "token": tenant.token}
        tasks = [
            ("claim", options | {"endpoints": [dead, tenant.cluster.urls[2]]}),
            ("claim", options | {"endpoints": [dead], "timeout": 1, "state": "absent"}),
        ]
        served, unserved = ansible.play(tasks, "-vvv")
    assert served["address"] == "10.0.0.2/16"
    assert unserved["failed"] and dead in unserved["msg"]
    assert tenant.token not in ansible.output


@pytest.mark.long
def test_claims_succeed_while_a_leader_is_elected(ansible, tenant):
    with tenant.without(tenant.cluster.request("GET", "cluster")["leader"]):
        assert all(ansible.changes([("claim", {"name": f"vm-{index}", "pool": "lan"}) for index in range(3)]))
    assert len(set(tenant.claims().values())) == 3


@pytest.mark.long
def test_the_inventory_has_every_single_address_and_keeps_text_as_text(ansible, tenant):
    claims = [{"name": "web", "labels": {"role": "web", "note": "{{ 6 * 7 }}"}}, {"name": "net", "prefixLength": 24}]
    claims += [{"name": "spare", "purpose": "Reservation"}, *({"name": f"vm-{index}"} for index in range(1000))]
    for part in claims[:500], claims[500:]:
        tenant.request("POST", "batch", {"atomic": True, "operations": [{"createClaim": one | {"pool": "lan"}} for one in part]})
    inventory = {"plugin": "ipamd.ipam.claims", "keyed_groups": [{"key": "ipamd_labels.role", "prefix": "role"}]}
    (ansible.directory / "ipamd.yml").write_text(json.dumps(inventory))
    assert "hosts (1001)" in ansible.run("ansible", "-i", "ipamd.yml", "all", "--list-hosts")
    shown = ansible.run("ansible", "-i", "ipamd.yml", "role_web", "-m", "debug", "-a", "msg={{ansible_host~ipamd_labels.note}}")
    assert "10.0.0.2{{ 6 * 7 }}" in shown


@pytest.mark.parametrize("kind", ["pool", "claim"])
@pytest.mark.smoke
def test_a_module_has_a_documented_option_for_every_field_of_the_api(kind, ansible, monkeypatch):
    monkeypatch.syspath_prepend(ansible.directory)
    module = runpy.run_path(str(ROOT / f"integrations/ansible/plugins/modules/{kind}.py"))
    schema = json.loads((ROOT / "api/openapi.json").read_text())["components"]["schemas"][f"{kind.title()}Create"]
    fields = {re.sub("[A-Z]", lambda letter: f"_{letter[0].lower()}", field) for field in schema["properties"]}
    # Only `ipamctl` sets these, in a recovery or an import.
    fields -= {"recovery", "aliases", "carved_for", "grown_from", "resolved_cidrs", "exported"}
    fields -= {"former_addresses", "taken_from", "taken_in", "moved"}
    # A task is no manager, and could not repeat a reclaim.
    fields -= {"manager", "reclaim"}
    # These two options are stored as labels.
    fields |= {"dns_name", "mac"} if kind == "claim" else set()
    assert fields == {"name", *module["OPTIONS"]}
    documented = yaml.safe_load(module["DOCUMENTATION"])["options"]
    assert documented.keys() == fields | {"state"}
    assert_documented(module["OPTIONS"], documented)


def assert_documented(options, documented):
    for name, option in options.items():
        assert all(documented[name][key] == option[key] for key in option.keys() - {"options", "no_log"}), name
        assert option.get("options", {}).keys() == documented[name].get("suboptions", {}).keys(), name
        assert_documented(option.get("options", {}), documented[name].get("suboptions"))


def test_controllers_converge(ansible: Ansible, tenant: Tenant) -> None:
    assert ansible.changes([("pool", {"name": "lan", "controllers": ["west", "east"]})] * 2) == [True, False]
    assert tenant.request("GET", "pools/lan")["controllers"] == ["west", "east"]


def test_an_exact_address_without_a_pool_is_claimed_from_the_innermost_pool(ansible: Ansible, tenant: Tenant) -> None:
    tenant.request("POST", "pools", {"name": "rack", "parent": "lan", "cidr": "10.0.4.0/24"})
    blocks = {"web": "10.0.4.9", "masked": "10.0.5.9/16", "net": "10.0.8.0/24"}
    tasks = [("claim", {"name": name, "cidr": cidr}) for name, cidr in blocks.items()]
    assert ansible.changes(tasks) == [True] * 3
    assert [tenant.request("GET", f"claims/{name}")["status"]["pool"] for name in blocks] == ["rack", "lan", "lan"]
    tenant.request("POST", "pools", {"name": "twin", "space": "other", "cidrs": ["10.0.0.0/16"]})
    refused = [("claim", {"name": "new", "cidr": cidr}) for cidr in ("192.0.2.1", "10.0.6.9", "10.0.6")]
    *repeated, outside, ambiguous, mistyped = ansible.play(tasks + refused)
    assert not any(one["failed"] or one["changed"] for one in repeated)
    assert "contains 192.0.2.1/32" in outside["msg"] and "lan (space default), twin (space other)" in ambiguous["msg"]
    assert "cidr is '10.0.6'" in mistyped["msg"]


def test_check_mode_warns_of_an_edit_of_an_object_that_an_earlier_task_creates(ansible: Ansible, tenant: Tenant) -> None:
    tasks = [
        ("pool", {"name": "new", "cidrs": ["10.8.0.0/24"]}),
        ("pool", {"name": "new", "dhcp_ranges": ["10.8.0.64/26"], "gateway": "first"}),
        ("pool", {"name": "rack", "parent": "lan", "cidr": "10.0.4.0/24"}),
        ("pool", {"name": "rack", "prefix_length": 23, "keep_empty_seconds": 600}),
        ("pool", {"name": "rack", "parent": "lan", "description": "edited"}),
        ("claim", {"name": "web", "cidr": "10.8.0.9"}),
        ("claim", {"name": "web", "labels": {"role": "web"}}),
    ]
    results = ansible.play(tasks, "--check")
    assert [(one["failed"], one["changed"]) for one in results] == [(False, True)] * len(tasks), ansible.output
    assert all("an earlier task creates" in results[index]["warnings"][0] for index in (1, 3, 4, 5, 6))
    assert ansible.play([("pool", {"name": "new", "strategy": "Nearest"})], "--check")[0]["failed"]
    assert ansible.play([tasks[1]])[0]["failed"]
    assert all(ansible.changes(tasks))


def test_keyed_groups_accept_the_vlan_which_stays_a_number(ansible: Ansible, tenant: Tenant) -> None:
    tenant.request("POST", "pools", {"name": "voice", "cidrs": ["10.8.0.0/24"], "vlan": 30})
    for name, pool in ("phone", "voice"), ("web", "lan"):
        tenant.request("POST", "claims", {"name": name, "pool": pool})
    inventory = {
        "plugin": "ipamd.ipam.claims",
        "keyed_groups": [{"key": "ipamd_vlan", "prefix": "vlan"}],
        "groups": {"voice": "ipamd_vlan == 30"},
        "compose": {"tag": "ipamd_vlan"},
    }
    (ansible.directory / "ipamd.yml").write_text(json.dumps(inventory))
    listed = json.loads(ansible.run("ansible-inventory", "-i", "ipamd.yml", "--list"))
    groups = {name: group["hosts"] for name, group in listed.items() if "hosts" in group}
    assert groups == {"vlan_30": ["phone"], "voice": ["phone"], "ungrouped": ["web"]}
    assert listed["_meta"]["hostvars"]["phone"]["ipamd_vlan"] == listed["_meta"]["hostvars"]["phone"]["tag"] == 30


def test_a_refused_deletion_names_the_grace_period(ansible: Ansible, tenant: Tenant) -> None:
    tenant.request("PATCH", "pools/lan", {"graceSeconds": 600})
    tenant.request("POST", "claims", {"name": "web", "pool": "lan"})
    tenant.request("DELETE", "claims/web")
    (result,) = ansible.play([("pool", {"name": "lan", "state": "absent"})])
    assert "holds 1 released block" in result["msg"] and "grace period of 10.0.0.2/32 ends at 2" in result["msg"]
    assert "1 claim" not in result["msg"]
