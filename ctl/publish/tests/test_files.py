"""What the files contain, and when they stay as they are."""

import json
import re
import shutil
import time
from pathlib import Path
from typing import Any

from harness import EXAMPLES, Cluster, Tenant, run, until

STATIC = "@ SOA ns.example.net. admin.example.net. 1 1h 10m 2w 60\n@ NS ns.example.net.\n"


def configure_dns(tenant: Tenant, more: str = "check = []", static: str = STATIC) -> None:
    (tenant.home / "static").write_text(static)
    zone = '{ name = "example.org", static_file = "static", file = "example.org" }'
    tenant.config.write_text(f'[[dns]]\ntenant = "{tenant.name}"\nzones = [{zone}]\n{more}')


def configure_kea(tenant: Tenant) -> None:
    (tenant.home / "kea.conf").write_text(f'{{"Dhcp4": {{"subnet4": <?include "{tenant.home}/kea.json"?>}}}}')
    check = json.dumps([str(EXAMPLES / "check-server"), "kea", "kea.conf", "{changes}"])
    tenant.config.write_text(f'[[kea]]\ntenant = "{tenant.name}"\nfile = "kea.json"\ncheck = {check}')


def records(tenant: Tenant) -> list[str]:
    """The owner and the data of each published record."""
    lines = (tenant.home / "example.org").read_text().split("Do not edit them.\n")[1].splitlines()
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


def test_serial_starts_at_the_time(tenant: Tenant) -> None:
    configure_dns(tenant)
    started = int(time.time())
    tenant.publish()
    assert started <= serial(tenant) <= time.time()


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


def test_foreign_file_is_replaced_only_with_force_and_keeps_its_mode_and_serial(tenant: Tenant) -> None:
    configure_dns(tenant)
    zone = tenant.home / "example.org"
    zone.write_text(STATIC.replace(" 1 ", " 3026010100 "))
    zone.chmod(0o640)
    assert "was not written by ipamctl publish" in tenant.publish(code=5)
    tenant.publish("--force")
    assert (serial(tenant), zone.stat().st_mode & 0o777) == (3026010101, 0o640)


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


def test_strict_and_accept_set_the_exit_code(tenant: Tenant) -> None:
    configure_dns(tenant, static=STATIC + "www CNAME gone\n")
    assert "static, line 3: www.example.org CNAME" in tenant.publish("--strict", code=5)
    assert "--accept found no warning" in tenant.publish("--accept=typo", code=5)
    tenant.publish("--accept=www.example.org")
    tenant.publish("--strict")
    tenant.publish("--strict", "--follow", code=2)
    tenant.config.write_text("")
    tenant.publish(code=1)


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
    follower.wait_for("line 3: alias.example.org A 10.20.0.30: claim unlabelled no longer has")
    follower.wait_for("claim in-range no longer has 10.20.0.100")
    follower.wait_for("reservation 02:00:00:00:00:10: it no longer applies to the host that had 10.20.0.10")
