"""The forms have every field that the API can change."""

import json
import re
from collections.abc import Callable
from pathlib import Path

import pytest
from cluster import Cluster
from playwright.sync_api import Locator, Page, expect
from steps import navigate, press
from test_forms import choose

SCHEMAS = json.loads((Path(__file__).resolve().parents[3] / "api/openapi.json").read_text())["components"]["schemas"]
Visit = Callable[..., Page]

# Fields that are not marked as immutable, but that no edit form needs.
NO_SETTINGS = {
    "PoolPatch": {
        "fixed at creation": {"name", "family", "parent"},
        "for importing an export": {"status", "aliases", "resolvedCidrs", "formerAddresses", "takenFrom"},
        "the button Free now": {"reclaim"},
    },
    "ClaimPatch": {
        "fixed at creation": {"name", "family", "pool", "poolSelector", "nodeBlock", "purpose", "scope", "target", "preferred"},
        "for importing an export": {"status", "exported", "grownFrom", "moved", "takenIn", "recovery"},
    },
}

# By the name of a control: what is entered, and what the API then has.
POOL = {
    "description": ("Second floor", "Second floor"),
    "defaultPrefixLength": ("/32", 32),
    "gateway": ("last", "last"),
    "graceSeconds": ("2 hours", 7200),
    "returnByName": (True, True),
    "labels": ("a=b", {"a": "b"}),
    "annotations": ("c=d", {"c": "d"}),
    "dhcpRanges": ("10.3.0.100-10.3.0.120", ["10.3.0.100-10.3.0.120"]),
    "exclude": ("10.3.0.30-10.3.0.40", ["10.3.0.30-10.3.0.40"]),
    "subnet": ("10.3.0.0/23", "10.3.0.0/23"),
    "dns.nameservers": ("10.3.0.2\n10.3.0.3", ["10.3.0.2", "10.3.0.3"]),
    "dns.domain": ("example.org", "example.org"),
    "dns.search": ("example.net", ["example.net"]),
    "dns.options": ("ndots:2", ["ndots:2"]),
    "routes": ("10.8.0.0/16,gw=10.3.0.9,priority=5", [{"dst": "10.8.0.0/16", "gw": "10.3.0.9", "priority": 5}]),
    "mtu": ("9000", 9000),
    "parameters": ("e=f", {"e": "f"}),
    "minPrefixLength": ("28", 28),
    "maxPrefixLength": ("32", 32),
    "reservations.leading": ("2", 2),
    "reservations.trailing": ("3", 3),
    "reservations.unitPrefixLength": ("31", 31),
    "usableOnly": (True, True),
    "sparse": (True, True),
    "privateOnly": (True, True),
    "drain": (True, True),
    "maxTtlSeconds": ("1w", 604800),
    "maxGraceSeconds": ("3d", 259200),
    "reclaimPolicy": ("Retain", "Retain"),
    "allowRetain": ("true", True),
    "maxRetentionSeconds": ("30 days", 2592000),
    "sharedWith": ("*", ["*"]),
    "classes": ("hosts", ["hosts"]),
    "controllers": ("east-lb", ["east-lb"]),
    "scope": ("site=rome", {"site": "rome"}),
    "priority": ("7", 7),
}
CLAIM = {
    "description": ("Rack 4", "Rack 4"),
    "owner": ("ops/web", "ops/web"),
    "labels": ("a=b", {"a": "b"}),
    "annotations": ("c=d", {"c": "d"}),
    "ttlSeconds": ("1 day", 86400),
    "graceSeconds": ("5 minutes", 300),
    "reclaimPolicy": ("Retain", "Retain"),
}


def editable(schema: str) -> set[str]:
    """The fields of a schema, and those of its nested objects as paths."""
    found = set()
    for name, field in SCHEMAS[schema]["properties"].items():
        if "Immutable" in json.dumps(field) or any(name in names for names in NO_SETTINGS.get(schema, {}).values()):
            continue
        nested = [it["$ref"].split("/")[-1] for it in field.get("oneOf", []) if "$ref" in it]
        is_object = nested and "properties" in SCHEMAS[nested[0]]
        found |= {f"{name}.{inner}" for inner in editable(nested[0])} if is_object else {name}
    return found


def enter(dialog: Locator, values: dict[str, str | bool]) -> None:
    dialog.locator("details").evaluate_all("(all) => all.forEach((it) => { it.open = true; })")
    for name, value in values.items():
        control = dialog.locator(f'[name="{name}"]')
        if isinstance(value, bool):
            control.set_checked(value)
        elif name in ("reclaimPolicy", "allowRetain"):
            control.select_option(value)
        else:
            control.fill(value)


def stored(document: dict, table: dict) -> dict:
    return {
        name: document.get(name.split(".")[0], {}).get(name.split(".")[1]) if "." in name else document.get(name)
        for name in table
    }


@pytest.mark.smoke
def test_the_edit_forms_have_the_editable_fields_of_the_api(visit: Visit, cluster: Cluster, tenant: str) -> None:
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "web", "pool": "lan"})
    page = visit(f"{tenant}/pools/lan?select=10.0.0.0/24", "operator")
    controls, names = page.get_by_role("dialog").locator("[name]"), "(all) => all.map((it) => it.name)"
    press(page, "Edit")
    assert set(controls.evaluate_all(names)) == editable("ClaimPatch") | {"dns-name", "mac", "owner"}
    page.keyboard.press("Escape")
    choose(page, re.compile("^Edit (site|subnet)$"))
    assert set(controls.evaluate_all(names)) == editable("PoolPatch")


@pytest.mark.parametrize("way", ["form", "command"])
def test_fields_are_saved_and_reset(visit: Visit, cluster: Cluster, tenant: str, way: str) -> None:
    cluster.request(
        "POST", f"tenants/{tenant}/pools", {"name": "old", "cidrs": ["10.3.0.0/24"], "maxGraceSeconds": 600, "allowRetain": True}
    )
    cluster.request("POST", f"tenants/{tenant}/claims", {"name": "web", "pool": "old", "cidr": "10.3.0.50"})
    page = visit(f"{tenant}/pools/old?select=10.3.0.50/32", "operator")
    dialog = page.get_by_role("dialog")

    def save(values: dict[str, str | bool], path: str, submit: str = "Save") -> dict:
        enter(dialog, values)
        if way == "form":
            press(dialog, submit)
            expect(dialog).to_be_hidden()
        else:
            with page.expect_request(lambda it: "dryRun" in it.url and values["description"] in (it.post_data or "")):
                dialog.locator('[name="description"]').dispatch_event("input")
            cluster.shell(dialog.locator(".command code").text_content())
        page.reload()
        return cluster.request("GET", f"tenants/{tenant}/{path}")

    press(page, "Edit")
    claim = save({name: text for name, (text, _) in CLAIM.items()}, "claims/web")
    assert stored(claim, CLAIM) == {name: value for name, (_, value) in CLAIM.items()}
    choose(page, re.compile("^Edit (site|subnet)$"))
    typed, wanted = ({name: pair[index] for name, pair in POOL.items()} for index in (0, 1))
    assert stored(save(typed, "pools/old"), POOL) == wanted

    choose(page, re.compile("^Edit (site|subnet)$"))
    # No flags reset these.
    kept = (
        {"reclaimPolicy", "allowRetain", *(name for name in POOL if name.startswith("reservations"))}
        if way == "command"
        else set()
    )
    emptied = {name: False if text is True else "" for name, text in typed.items() if name not in kept}
    pool = stored(save(emptied | {"description": "Reset"}, "pools/old"), emptied)
    # A former gateway stays excluded.
    defaults = {"description": "Reset", "priority": 100, "reclaimPolicy": "Delete", "exclude": pool["exclude"]}
    assert {name: value for name, value in pool.items() if value and value != defaults.get(name)} == {}
    assert "10.3.0.30" not in str(pool["exclude"])

    navigate(page, f"{tenant}/pools/lan")
    expect(page.get_by_role("heading", level=1)).to_contain_text("lan")
    press(page, "Add a subnet")
    expect(dialog).to_be_visible()
    typed, wanted = (json.loads(json.dumps(it).replace("10.3.", "10.0.")) for it in (typed, wanted))
    assert stored(save({"name": "new", "cidr": "10.0.0.0/24"} | typed, "pools/new", "Add subnet"), POOL) == wanted


def test_a_vlan_replaces_a_label_or_parameter_and_inherited_values_stay(visit: Visit, cluster: Cluster, tenant: str) -> None:
    pools = f"tenants/{tenant}/pools"
    cluster.request("PATCH", f"{pools}/lan", {"parameters": {"vlan": "5", "a": "b"}, "dns": {"nameservers": ["10.0.0.2"]}})
    cluster.request("POST", pools, {"name": "heir", "parent": "lan", "prefixLength": 24})
    cluster.request("POST", pools, {"name": "untagged", "cidrs": ["10.8.0.0/24"], "parameters": {"vlan": "5", "a": "b"}})
    cluster.request("POST", pools, {"name": "labelled", "cidrs": ["10.9.0.0/24"], "labels": {"vlan": "5"}})
    page = visit(tenant, "operator")
    dialog = page.get_by_role("dialog")
    for name, vlan, parameters, labels in [
        ("heir", "6", {"vlan": "6", "a": "b"}, {"vlan": "6"}),
        ("untagged", "", {"a": "b"}, None),
        ("labelled", "7", None, {"vlan": "7"}),
    ]:
        navigate(page, f"{tenant}/pools/{name}")
        expect(page.get_by_role("heading", level=1)).to_contain_text(name)
        choose(page, re.compile("^Edit (site|subnet)$"))
        expect(dialog.get_by_label("VLAN", exact=True)).to_have_value("" if name == "heir" else "5")
        enter(dialog, {"vlan": vlan, "dns.domain": "example.org"})
        press(dialog, "Save")
        expect(dialog).to_be_hidden()
        pool = cluster.request("GET", f"{pools}/{name}")
        assert (pool["status"].get("parameters"), pool.get("labels") or None) == (parameters, labels)
    assert cluster.request("GET", f"{pools}/heir")["status"]["dns"] == {"nameservers": ["10.0.0.2"], "domain": "example.org"}
