"""What the files contain, and when they stay as they are."""

import json
import re
import shutil
import time
from pathlib import Path
from typing import Any

import pytest
from harness import EXAMPLES, Cluster, Tenant, run, until

STATIC = "@ SOA ns.example.net. admin.example.net. 1 1h 10m 2w 60\n@ NS ns.example.net.\n"


def configure_dns(tenant: Tenant, more: str = "check = []", static: str = STATIC, zones: str = "example.org") -> None:
    (tenant.home / "static").write_text(static)
    tables = (f'{{ name = "{name}", static_file = "static", file = "{name.replace("/", "-")}" }}' for name in zones.split())
    tenant.config.write_text(f'[[dns]]\ntenant = "{tenant.name}"\nzones = [{", ".join(tables)}]\n{more}')


def configure_kea(tenant: Tenant) -> None:
    (tenant.home / "kea.conf").write_text(f'{{"Dhcp4": {{"subnet4": <?include "{tenant.home}/kea.json"?>}}}}')
    check = json.dumps([str(EXAMPLES / "check-server"), "kea", "kea.conf", "{changes}"])
    tenant.config.write_text(f'[[kea]]\ntenant = "{tenant.name}"\nfile = "kea.json"\ncheck = {check}')


def records(tenant: Tenant, file: str = "example.org") -> list[str]:
    """The owner and the data of each published record."""
    lines = (tenant.home / file).read_text().split("Do not edit them.\n")[1].splitlines()
    return [f"{words[0]} {words[-1]}".replace(".example.org.", "") for words in map(str.split, lines)]


def serial(tenant: Tenant) -> int:
    return int(re.findall(r"SOA \S+ \S+ (\d+)", (tenant.home / "example.org").read_text())[0])


def subnets(tenant: Tenant) -> Any:
    return json.loads((tenant.home / "kea.json").read_text().split("\n", 1)[1])


def dynamic_ranges(tenant: Tenant) -> list[str]:
    return [pool["pool"].replace("10.20.", "") for subnet in subnets(tenant) for pool in subnet["pools"]]


def add_hosts(tenant: Tenant, count: int) -> None:
    for number in range(10, 10 + count):
        tenant.claim(f"h{number}", f"10.20.0.{number}", f"h{number}.example.org")


def test_serial_rises_only_with_a_change_and_never_falls(tenant: Tenant) -> None:
    configure_dns(tenant)
    started = int(time.time())
    tenant.publish()
    first = serial(tenant)
    assert started <= first <= time.time()
    tenant.claim("unnamed", "10.20.0.9")
    assert "wrote" not in tenant.publish()
    add_hosts(tenant, 1)
    tenant.publish()
    assert serial(tenant) > first

    configure_dns(tenant, static=STATIC.replace(" 1 ", " 4000000000 "))
    tenant.publish()
    assert serial(tenant) == 4000000001
    configure_dns(tenant, static=STATIC + "www CNAME h10\n")
    tenant.publish()
    assert serial(tenant) == 4000000002


def test_static_records_win_over_claims(tenant: Tenant) -> None:
    static = STATIC + 'www CNAME other\nlab NS ns.example.net.\n*.apps A 192.0.2.1\nmail TXT "x"\n11.0 PTR other.'
    configure_dns(tenant, static=static, zones="example.org 10.20.0.0/16")
    names = ["mail.", "ok.", "www.", "lab.", "x.lab.", "x.apps.", ""]
    for number, name in enumerate(names, 10):
        tenant.claim(f"c{number}", f"10.20.0.{number}", f"{name}example.org")
    tenant.claim("elsewhere", "10.20.0.20", "host.example.net")
    tenant.claim("reverse", "10.20.0.21", "9.0.20.10.in-addr.arpa")
    tenant.claim("wide", "10.20.0.32/28", "wide.example.org")
    printed = tenant.publish()
    assert records(tenant) == ["mail 10.20.0.10", "ok 10.20.0.11"]
    assert records(tenant, "10.20.0.0-16") == ["10.0.20.10.in-addr.arpa. mail", "20.0.20.10.in-addr.arpa. host.example.net."]
    assert re.findall(r"claim (\S+) is left out", printed) == ["wide", "c12", "c13", "c14", "c15", "c16", "reverse"]


def test_short_grace_period_is_warned_of(tenant: Tenant) -> None:
    configure_dns(tenant, f'check = []\n[[kea]]\ntenant = "{tenant.name}"\nfile = "kea.json"\ncheck = []')
    tenant.claim("web", "10.20.0.10", "web.example.org", "02:00:00:00:00:10")
    assert "grace period" not in tenant.publish()
    tenant.ctl("pool", "edit", "lan", "--grace=60")
    printed = tenant.publish()
    assert "pool lan: a grace period of 60 s is shorter than the TTL of 300 s" in printed
    assert "pool lan: a grace period of 60 s is shorter than the lease time of 3600 s" in printed


def test_follower_stays_correct_through_changes_of_the_plan(tenant: Tenant) -> None:
    configure_dns(tenant, 'check = []\npools = "site=fra"')
    tenant.pool("other", "10.21.0.0/24", labels={})
    tenant.pool("blue", "10.20.0.0/24", space="blue")
    tenant.claim("unselected", "10.21.0.9", "unselected.example.org", pool="other")
    tenant.claim("other-space", "10.20.0.9", "blue.example.org", pool="blue")
    add_hosts(tenant, 2)
    follower = tenant.follow()
    follower.wait_for("wrote")
    expected = ["h10 10.20.0.10", "h11 10.20.0.11"]
    steps = [
        "pool rename lan office",
        "pool insert corner --parent=office --cidr=10.20.0.8/29",
        "claim rename h10 first",
        "pool resize office --length=23",
        "pool rename office lan",
    ]
    for number, step in enumerate(steps, 100):
        tenant.ctl(*step.split())
        tenant.claim(f"h{number}", f"10.20.0.{number}", f"h{number}.example.org")
        expected.append(f"h{number} 10.20.0.{number}")
        until(lambda: records(tenant), expected)
    # No file in between lacked a host. The message follows the sync of the directory, so it may come after the file.
    until(lambda: re.findall(r"wrote .*: (\d+)", follower.printed()), ["2", "3", "4", "5", "6", "7"])
    tenant.ctl("pool", "edit", "other", "--label=site=fra")
    until(lambda: records(tenant), [*expected, "unselected 10.21.0.9"])


def test_removal_of_most_records_needs_force_even_in_steps(tenant: Tenant) -> None:
    configure_dns(tenant)
    add_hosts(tenant, 10)
    follower = tenant.follow()
    follower.wait_for("10 records")
    tenant.ctl("claim", "release", "h10", "h11", "h12", "h13", "--yes")
    follower.wait_for("6 records")
    tenant.ctl("claim", "release", "h14", "h15", "--yes")
    follower.wait_for("would lose 6 of 10 records")
    tenant.ctl("claim", "release", "h16", "h17", "h18", "--yes")
    assert "would lose" in tenant.publish(code=5)
    assert len(records(tenant)) >= 5
    tenant.publish("--force")
    assert records(tenant) == ["h19 10.20.0.19"]
    follower.wait_for("is written again")
    tenant.ctl("claim", "release", "h19", "--yes")
    until(lambda: records(tenant), [])


def test_selector_that_matches_no_pool_changes_nothing(tenant: Tenant) -> None:
    configure_dns(tenant, 'check = []\npools = "site=typo"')
    assert "no pool of the space default is selected" in tenant.publish("--force", code=5)
    assert not (tenant.home / "example.org").exists()


def test_foreign_file_is_replaced_only_with_force_and_keeps_its_mode_and_serial(tenant: Tenant) -> None:
    configure_dns(tenant)
    zone = tenant.home / "example.org"
    zone.write_text(STATIC.replace(" 1 ", " 3026010100 "))
    zone.chmod(0o640)
    assert "was not written by ipamctl publish" in tenant.publish(code=5)
    tenant.publish("--force")
    assert (serial(tenant), zone.stat().st_mode & 0o777) == (3026010101, 0o640)


def test_failed_reload_is_repeated_by_the_next_run(tenant: Tenant) -> None:
    configure_dns(tenant, 'check = ["test", "-s", "{candidate}"]\nreload = ["cp", "{file}", "server/"]')
    assert "the reload failed: cp ended with exit status: 1" in tenant.publish(code=5)
    (tenant.home / "server").mkdir()
    assert "wrote" not in tenant.publish()
    (tenant.home / "server/example.org").unlink()
    tenant.publish()
    assert not list((tenant.home / "server").iterdir())


def test_files_stay_while_a_pool_is_closed_after_a_restore(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, size=1, port=7600)
    cluster.start()
    tenant = Tenant(cluster, "acme", tmp_path)
    try:
        configure_dns(tenant)
        add_hosts(tenant, 1)
        tenant.ctl("cluster", "backup", tmp_path / "backup")
        tenant.claim("late", "10.20.0.11", "late.example.org")
        follower = tenant.follow()
        follower.wait_for("2 records")
        cluster.kill()
        shutil.rmtree(tmp_path / "node-1")
        run("ipamd", "restore", "--from", tmp_path / "backup", "--data-dir", tmp_path / "node-1")
        cluster.start()
        follower.wait_for("pool lan is closed")
        assert "pool lan is closed" in tenant.publish("--force", code=5)
        assert records(tenant) == ["h10 10.20.0.10", "late 10.20.0.11"]
        tenant.claim("late", "10.20.0.11", "recovered.example.org", recovery=True)
        tenant.ctl("cluster", "recover", "--end", "--yes")
        until(lambda: records(tenant), ["h10 10.20.0.10", "recovered 10.20.0.11"])
    finally:
        tenant.close()
        cluster.kill()


def test_kea_ranges_are_merged_and_omit_the_gateway_and_the_ends_of_the_subnet(tenant: Tenant) -> None:
    configure_kea(tenant)
    tenant.pool("wide", "10.30.0.0/24", gateway="10.30.0.100", defaultPrefixLength=28)
    for name, cidr in [("a", "10.20.0.128/26"), ("b", "10.20.0.192/26")]:
        tenant.dynamic_range(name, cidr)
    tenant.claim("all", "10.30.0.0/24", pool="wide", purpose="Reservation", labels={"dhcp-range": ""})
    tenant.claim("not-reserved", "10.20.0.16/28", labels={"dhcp-range": "true"})
    assert "claim not-reserved is left out: only a reservation" in tenant.publish()
    assert [[pool["pool"] for pool in subnet["pools"]] for subnet in subnets(tenant)] == [
        ["10.20.0.128 - 10.20.0.254"],
        ["10.30.0.1 - 10.30.0.99", "10.30.0.101 - 10.30.0.254"],
    ]


def test_kea_subnet_keeps_its_id_and_may_repeat_a_mac_address_of_another(tenant: Tenant) -> None:
    configure_kea(tenant)
    tenant.claim("web", "10.20.0.10", mac="02:00:00:00:00:10")
    tenant.publish()
    [before] = subnets(tenant)
    tenant.pool("earlier", "10.19.0.0/24")
    tenant.claim("roaming", "10.19.0.10", mac="02-00-00-00-00-10", pool="earlier")
    tenant.ctl("pool", "rename", "lan", "office")
    assert "left out" not in tenant.publish()
    earlier, after = subnets(tenant)
    assert after == before
    assert earlier["reservations"] == [{"hw-address": "02:00:00:00:00:10", "ip-address": "10.19.0.10"}]


def test_stray_host_in_a_parent_pool_does_not_hide_the_subnets_of_its_children(tenant: Tenant) -> None:
    configure_kea(tenant)
    tenant.pool("site", "10.40.0.0/16")
    tenant.claim("stray", "10.40.9.9", mac="02:00:00:00:00:01", pool="site")
    tenant.pool("floor", "10.40.0.0/24", parent="site")
    tenant.claim("web", "10.40.0.10", mac="02:00:00:00:00:02", pool="floor")
    assert "subnet 10.40.0.0/16 is left out" in tenant.publish()
    assert [subnet["subnet"] for subnet in subnets(tenant)] == ["10.20.0.0/24", "10.40.0.0/24"]


ZONE = 'zones = [{ name = "example.org", static_file = "a", file = "b" }]'


@pytest.mark.parametrize(
    ("kind", "keys", "reason"),
    [
        ("dns", ZONE, "missing field `check`"),
        ("dns", "check = []", "dns output 1: zones is missing"),
        ("dns", f"check = []\n{ZONE}\nlease_seconds = 600", "[[dns]] has no key lease_seconds"),
        ("dns", f"check = []\n{ZONE}\nselector = 'a'", "unknown field `selector`"),
        ("dns", "check = []\n" + ZONE.replace("example.org", "10.20.0.0/22"), "a multiple of 8 bits"),
        ("dns", "check = []\n" + ZONE.replace('"b"', '"a"'), "is also a static_file"),
        ("kea", "check = ['sh', '-c', 'cat {file}']\nfile = 'a'", "a placeholder must be a whole argument"),
        ("kea", "check = []\nfile = 'a'\npools = '=a'", "kea output 1: pools:"),
        ("dnsmasq", "check = []\nfile = 'a'", "options_file is missing"),
    ],
)
def test_invalid_configuration_is_refused_with_its_cause(tenant: Tenant, kind: str, keys: str, reason: str) -> None:
    tenant.config.write_text(f'[[{kind}]]\ntenant = "{tenant.name}"\n{keys}')
    assert reason in tenant.publish(code=1)


def test_a_range_replaces_labelled_reservations_without_a_gap(tenant: Tenant) -> None:
    configure_kea(tenant)
    tenant.dynamic_range("low", "10.20.0.96/27")
    tenant.dynamic_range("high", "10.20.0.128/26")
    tenant.publish()
    assert dynamic_ranges(tenant) == ["0.96 - 0.191"]
    for step in ("pool edit lan --dhcp-range=10.20.0.96-10.20.0.191", "claim release low --yes", "claim release high --yes"):
        tenant.ctl(*step.split())
        assert "wrote" not in tenant.publish()


def test_a_follower_leaves_the_claims_and_next_hops_out_of_a_range(tenant: Tenant) -> None:
    configure_kea(tenant)
    tenant.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.0/25")
    tenant.dynamic_range("labelled", "10.20.0.192/26")
    tenant.follow().wait_for("wrote")
    assert dynamic_ranges(tenant) == ["0.2 - 0.127", "0.192 - 0.254"]
    tenant.claim("unlabelled", "10.20.0.50", inDhcpRange=True)
    until(lambda: dynamic_ranges(tenant), ["0.2 - 0.49", "0.51 - 0.127", "0.192 - 0.254"])
    tenant.ctl("claim", "release", "unlabelled", "--yes")
    tenant.ctl("pool", "edit", "lan", "--route=10.50.0.0/16,gw=10.20.0.2", "--route=10.60.0.0/16,gw=10.20.0.254")
    until(lambda: dynamic_ranges(tenant), ["0.3 - 0.49", "0.51 - 0.127", "0.192 - 0.253"])
    tenant.ctl("allocation", "reclaim", "10.20.0.50", "--yes")
    until(lambda: dynamic_ranges(tenant), ["0.3 - 0.127", "0.192 - 0.253"])
    tenant.ctl("pool", "edit", "lan", "--exclude=10.20.0.192")
    until(lambda: dynamic_ranges(tenant), ["0.3 - 0.127", "0.193 - 0.253"])


def test_a_range_is_divided_among_its_ipv4_subnets(tenant: Tenant) -> None:
    configure_kea(tenant)
    tenant.ctl("pool", "create", "two", "--cidr=10.20.1.0/24", "--cidr=10.20.2.0/24", "--dhcp-range=10.20.1.200-10.20.2.50")
    tenant.pool("six", "2001:db8::/64", dhcpRanges=["2001:db8::100/120"])
    assert "pool six: the range 2001:db8::100/120 is left out" in tenant.publish()
    assert dynamic_ranges(tenant) == ["1.200 - 1.254", "2.1 - 2.50"]


def test_a_follower_warns_of_static_entries_that_lose_their_claims(tenant: Tenant) -> None:
    kea = f'[[kea]]\ntenant = "{tenant.name}"\nfile = "kea.json"\nstatic_file = "kea.static"\ncheck = []'
    configure_dns(tenant, f"check = []\n{kea}", STATIC + "alias A 10.20.0.30\ngw A 10.20.0.1\nfar A 192.0.2.1\n")
    own = [{"client-id": "01:02", "ip-address": "10.20.0.100"}, {"hw-address": "02:00:00:00:00:10", "boot-file-name": "x"}]
    (tenant.home / "kea.static").write_text(json.dumps([{"subnet": "10.20.0.0/24", "reservations": own}]))
    tenant.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.100-10.20.0.109")
    tenant.claim("unlabelled", "10.20.0.30")
    tenant.claim("in-range", "10.20.0.100", inDhcpRange=True)
    tenant.claim("web", "10.20.0.10", mac="02:00:00:00:00:10")
    assert "static" not in tenant.publish().replace(str(tenant.home), "")
    follower = tenant.follow()
    follower.wait_for("following")
    tenant.ctl("claim", "release", "unlabelled", "in-range", "--yes")
    tenant.ctl("claim", "edit", "web", "--mac=02:00:00:00:00:11")
    follower.wait_for("a static file uses 10.20.0.30, but no claim has it")
    follower.wait_for("a static file uses 10.20.0.100, but no claim has it")
    follower.wait_for("the static reservation of 02:00:00:00:00:10 no longer applies to 10.20.0.10")
