"""The console's export comes back whole, through the console and through `ipamctl import`.

PLANS sets the number of random plans, and PLANS_SEED the first seed.
"""

import contextlib
import os
import random
from pathlib import Path

import pytest
from importers import console_import, differences, ipamctl_import, items, new_tenant, stored
from launcher import ApiError

# What "Subnets with their hosts" saves for a whole tenant.
EXPORT = """async (tenant) => {
    const names = ["state/pools", "state/hosts", "pages/exports"];
    const ui = Object.assign({}, ...(await Promise.all(names.map((name) => import(`./${name}.js`)))));
    await ui.loadPools(tenant);
    const { records } = await ui.siteSheet(tenant, ui.descendants(), (await ui.readHosts(tenant)).hosts);
    return records.join("");
}"""
TEXTS = [
    "R1",
    "007",
    "1-2",
    "=1+1",
    "'a",
    "''b",
    'a, "b"; c=d',
    "Büro €",
    "two\nlines",
    "free",
    "n/a",
    "see 10.1.0.77",
    "DHCP range",
]


def random_plan(cluster, rng: random.Random) -> str:
    """A new tenant. The node refuses a few of the requests, such as a claim in an exclusion."""
    tenant = new_tenant(cluster)

    def send(path: str, body: dict | None, method: str = "POST") -> None:
        with contextlib.suppress(ApiError):
            cluster.request(method, f"tenants/{tenant}/{path}", body)

    def some(share: float, **fields: object) -> dict:
        return {field: value for field, value in fields.items() if rng.random() < share}

    def texts() -> dict:
        labels = some(0.3, rack=rng.choice(TEXTS), site="x", Name=rng.choice(["", " a", "b"]), **{"a b": "c"})
        return some(0.4, description=rng.choice(TEXTS), labels=labels) | some(0.1, annotations={"k": rng.choice(TEXTS)})

    for site in range(rng.randint(1, 2)):
        # An IPv6 plan has the same numbers, which it reads as hexadecimal.
        is_six, name = rng.random() < 0.2, f"site{site}"
        start, bits = (f"fd00:{site}:0:", 128) if is_six else (f"10.{rng.randint(1, 2)}.", 32)
        subnet_end, length = ("::", 64) if is_six else (".", 24)
        settings = some(0.6, vlanDomain=name, vlanRanges=["1-9", "100-199"], defaultPrefixLength=length, space=f"vrf{site}")
        settings |= some(0.1, gateway="last", dns={"nameservers": ["10.1.0.53"]}, exclude=[f"{start}77{subnet_end}0/{length}"])
        send("pools", {"name": name, "cidrs": [f"{start}0{subnet_end}0/{length - 8 - 8 * is_six}"], **settings, **texts()})
        for purpose in rng.sample(["Claim", "Reservation"], rng.randint(0, 2)):
            send("claims", {"name": f"{name}-{purpose}", "pool": name, "prefixLength": length, "purpose": purpose, **texts()})
        for third in rng.sample(range(10, 20), rng.randint(0, 3)):
            pool, net = f"{name}-net{third}", f"{start}{third}{subnet_end}"
            excluded = [f"{net}2-{net}19", {"addresses": f"{net}240/{bits - 2}", "reason": rng.choice(TEXTS)}, f"{net}230"]
            settings = some(
                0.6,
                gateway=rng.choice(["first", "last", f"{net}250"]),
                exclude=rng.sample(excluded, rng.randint(1, 3)),
                dhcpRanges=[f"{net}100-{net}149", f"{net}160-{net}169"][: rng.randint(1, 2)],
                vlan=rng.choice(["next", {"shared": 5}, 100 + third]),
                usableOnly=True,
                graceSeconds=86400,
            ) | some(0.1, owner="team/a", mtu=9000, strategy="BestFit", returnByName=True)
            send("pools", {"name": pool, "parent": name, "cidr": f"{net}0/{length}", **settings, **texts()})
            host = {"labels": {"dns-name": f"h.{pool}.example.org", "mac": f"02:00:5e:10:0{site}:{third}"}}
            claims = [
                {},
                host | {"owner": "it/a"},
                {"cidr": f"{net}1", "router": True},
                {"cidr": f"{net}120", "inDhcpRange": True},
                {"cidr": f"{net}{rng.randint(20, 29)}", "purpose": "Reservation"},
                {"prefixLength": bits - 4, "purpose": "Reservation"},
                {"prefixLength": bits - 3},
            ]
            for number, claim in enumerate(rng.sample(claims, rng.randint(0, 5))):
                send("claims", {"name": f"{pool}-{number}", "pool": pool, **texts(), **claim})
            later = [
                (f"pools/{pool}", {"gateway": f"{net}251"}, "PATCH"),
                (f"pools/{pool}", {"dhcpRanges": [f"{net}130-{net}139"]}, "PATCH"),
                (f"pools/{pool}", {"exclude": [f"{net}1-{net}40"]}, "PATCH"),
                (f"pools/{pool}", {"drain": True}, "PATCH"),
            ]
            for request in (it for it in later if rng.random() < 0.1):
                send(*request)
    for it in items(cluster, tenant, "claims"):
        if (luck := rng.random()) < 0.2:
            send(f"claims/{it['name']}", None, "DELETE")
        elif luck < 0.3:
            send(f"claims/{it['name']}/move", {"generation": it["status"]["generation"]})
    return tenant


def facts(cluster, tenant: str) -> dict[str, dict]:
    """A copy asks for the blocks and the gateways that the original has got by a rule."""
    objects = stored(cluster, tenant)
    for it in objects.values():
        for field in ["cidr", "prefixLength", "family", "gateway"]:
            it.pop(field, None)
        for cidr in it.get("status", {}).get("cidrs") or []:
            cidr.pop("gatewayRule", None)
    return objects


def revisions(cluster, tenant: str) -> list:
    return [
        [it["status"]["revision"] for it in items(cluster, tenant, path)] for path in ["pools", "claims", "claims?phase=Released"]
    ]


def quiet_page(visit):
    """The cluster's page, which does not replace the console's list of pools while EXPORT reads that list."""
    page = visit("acme-corp/cluster")
    page.locator("main table").first.wait_for()
    return page


def check_round_trip(cluster, page, tenant: str, file: Path) -> None:
    file.write_text(page.evaluate(EXPORT, tenant), encoding="utf-8-sig", newline="")
    original, before = facts(cluster, tenant), revisions(cluster, tenant)
    by_console, by_ipamctl = new_tenant(cluster), new_tenant(cluster)
    states = console_import(page, by_console, [file])
    assert states.keys() == {"added"}, (file, states)
    assert not differences(original, facts(cluster, by_console)), file
    done = ipamctl_import(cluster, by_ipamctl, [file])
    assert done.returncode == 0, done.stderr
    assert not differences(original, facts(cluster, by_ipamctl)), file

    states = console_import(page, tenant, [file], updates=True)
    assert states.keys() == {"unchanged"}, (file, states)
    done = ipamctl_import(cluster, tenant, [file])
    counts = dict(zip(*(line.split() for line in done.stdout.splitlines()), strict=True))
    assert (done.returncode, counts["UNCHANGED"]) == (0, counts["ROWS"]), done.stderr
    assert revisions(cluster, tenant) == before


@pytest.mark.smoke
def test_random_plans_come_back_whole(visit, cluster, tmp_path):
    count, first = int(os.environ.get("PLANS", "8")), int(os.environ.get("PLANS_SEED", "0"))
    page, kinds = quiet_page(visit), set()
    for seed in range(first, first + count):
        plan = random_plan(cluster, random.Random(seed))
        check_round_trip(cluster, page, plan, tmp_path / f"seed-{seed}.csv")
        kinds |= {it.get(field) for it in items(cluster, plan, "allocations") for field in ["reservedAs", "purpose", "phase"]}
    assert kinds >= {"Exclusion", "DhcpRange", "Reservation", "Claim", "Child", "Released"}


def test_holders_that_their_subnet_would_now_refuse_come_back(visit, cluster, tmp_path):
    tenant = new_tenant(cluster, [{"name": "lan", "cidrs": ["10.1.0.0/24"], "gateway": "first"}])
    for claim in [
        {"name": "router", "cidr": "10.1.0.1", "router": True},
        {"name": "spare", "cidr": "10.1.0.32/28", "purpose": "Reservation"},
    ]:
        cluster.request("POST", f"tenants/{tenant}/claims", {"pool": "lan", **claim})
    cluster.request("PATCH", f"tenants/{tenant}/pools/lan", {"gateway": "10.1.0.254", "exclude": ["10.1.0.30-10.1.0.40"]})
    check_round_trip(cluster, quiet_page(visit), tenant, tmp_path / "lan.csv")
