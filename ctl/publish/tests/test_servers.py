"""What the clients of BIND, Kea and dnsmasq see."""

import itertools
import json
import os
import re
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from harness import EXAMPLES, Tenant, run, until
from servers import Servers

MAC = "02:00:00:00:00:10"
PROMISED_SECONDS = 3
HOSTILE = [
    'a.example.org"',
    "a.example.org.\n$INCLUDE /nonexistent\nevil.example.org",
    "$INCLUDE /nonexistent",
    "evil.example.org. 60 IN A 192.0.2.66 ;",
    "$(touch harmed).example.org",
    "`touch harmed`; touch harmed",
    '"}], "evil": <?include "/nonexistent"?>',
    "evil.example.org,ignore\ndhcp-script=/nonexistent",
    "*.example.org",
    "_evil.example.org",
    "ignore",
    "10.20.0.66",
    "{file}",
    "e" * 64 + ".example.org",
]


@pytest.fixture
def servers(tenant: Tenant) -> Iterator[Servers]:
    tenant.pool("lan6", "2001:db8::/64")
    tenant.claim("anchor", "10.20.0.99", "anchor.example.org", "02:00:00:00:00:99")
    servers = Servers(tenant)
    try:
        servers.start()
        yield servers
        assert all(process.poll() is None for process in [servers.follower, *servers.processes.values()])
        logs = "".join(process.printed() for process in servers.processes.values())
        assert not re.findall(
            r".*(?:not loaded due to errors|LOAD_FAIL|RECONFIGURATION_FAIL|bad DHCP|bad option|duplicate dhcp-host).*", logs
        )
    finally:
        servers.stop()


def lease(address: str) -> str:
    return f"{address}/24 via 10.20.0.1 dns 192.0.2.1 192.0.2.2"


def expect_host(servers: Servers, name: str, address: str, mac: str = MAC) -> None:
    """All servers have the host, within the promised time from now."""
    started = time.monotonic()
    until(lambda: servers.dig(name, "A"), [address] * 2)
    until(lambda: servers.dig("-x", address), [f"{name}."] * 2)
    # A client whose request comes too early would wait a second before its next one.
    files = ("etc/kea/ipamd-subnets.json", "var/lib/ipamd-publish/dnsmasq.hosts")
    until(lambda: all(re.search(rf"{mac}.*{address}\b.*{name}", (servers.home / file).read_text()) for file in files))
    until(lambda: list(servers.home.rglob(".*.reload")), [])
    until(lambda: servers.leases(mac), [lease(address)] * 2)
    elapsed = time.monotonic() - started
    print(f"{name} at {address} after {elapsed:.2f} s")
    # In a plain run other tests share the disk, and the load average does not tell how long a sync takes.
    if os.environ.get("IPAM_TESTS_FULL"):
        assert elapsed < PROMISED_SECONDS * slowdown()


def slowdown() -> float:
    """The promise is for a host with a free processor, so the limit grows with the number of waiting processes."""
    with open("/proc/loadavg") as load:
        return max(1.0, float(load.read().split()[0]) / 2)


@contextmanager
def files_stay_whole(servers: Servers) -> Iterator[None]:
    """Reads the published files over and over. Each must have the anchor, which comes last, and its end."""
    ends = {
        "var/lib/bind/example.org.zone": "anchor.example.org.\t300\tIN\tA\t10.20.0.99\n",
        "var/lib/bind/10.20.zone": "PTR\tanchor.example.org.\n",
        "etc/kea/ipamd-subnets.json": '"anchor.example.org."}\n]}\n]\n',
        "var/lib/ipamd-publish/dnsmasq.hosts": "anchor.example.org,3600\n",
    }
    broken: list[str] = []
    done = threading.Event()

    def read() -> None:
        while not done.wait(0.005):
            for file, end in ends.items():
                try:
                    text = (servers.home / file).read_text()
                except OSError as error:
                    text = str(error)
                if not text.endswith(end):
                    broken.append(text)

    reader = threading.Thread(target=read)
    reader.start()
    try:
        yield
    finally:
        done.set()
        reader.join()
    assert not broken


def test_servers_follow_a_host_through_rename_move_and_release(tenant: Tenant, servers: Servers) -> None:
    tenant.ctl("claim", "create", "web", "--pool=lan", "--cidr=10.20.0.10/32", "--dns-name=web.example.org", f"--mac={MAC}")
    expect_host(servers, "web.example.org", "10.20.0.10")
    tenant.claim("web6", "2001:db8::10", "web.example.org", MAC, pool="lan6")
    until(lambda: servers.dig("web.example.org", "AAAA"), ["2001:db8::10"] * 2)
    until(lambda: servers.dig("-x", "2001:db8::10"), ["web.example.org."] * 2)

    tenant.ctl("claim", "rename", "web", "shop")
    tenant.ctl("claim", "edit", "shop", "--dns-name=shop.example.org")
    expect_host(servers, "shop.example.org", "10.20.0.10")
    assert servers.dig("web.example.org", "A") == [""] * 2

    tenant.ctl("claim", "move", "shop", "--cidr=10.20.0.11/32")
    expect_host(servers, "shop.example.org", "10.20.0.11")
    assert servers.dig("-x", "10.20.0.10") == [""] * 2

    tenant.dynamic_range("guests", "10.20.0.128/26")
    tenant.ctl("claim", "release", "shop", "--yes")
    until(lambda: servers.dig("shop.example.org", "A") + servers.dig("-x", "10.20.0.11"), [""] * 4)
    until(lambda: servers.leases(MAC), [lease("10.20.0.128"), ""])


def test_servers_follow_a_range_with_a_fixed_host_and_a_router(tenant: Tenant, servers: Servers) -> None:
    tenant.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.100-10.20.0.101")
    tenant.claim("router", "10.20.0.1", "router.example.org", router=True)
    tenant.claim("web", "10.20.0.100", "web.example.org", MAC, inDhcpRange=True)
    expect_host(servers, "web.example.org", "10.20.0.100")
    assert servers.dig("router.example.org", "A") == ["10.20.0.1"] * 2
    guest = "02:00:00:00:00:11"
    until(lambda: servers.leases(guest), [lease("10.20.0.101"), ""])

    tenant.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.110-10.20.0.119")
    until(lambda: servers.leases(guest), [lease("10.20.0.110"), ""])
    assert "former DHCP range" in tenant.ctl("lookup", "10.20.0.101")
    expect_host(servers, "web.example.org", "10.20.0.100")


def test_servers_keep_whole_files_while_the_leader_the_cluster_or_the_follower_dies(tenant: Tenant, servers: Servers) -> None:
    cluster, numbers = tenant.cluster, itertools.count(10)

    def add_host() -> tuple[str, str, str]:
        number = next(numbers)
        name, address, mac = f"h{number}.example.org", f"10.20.0.{number}", f"02:00:00:00:00:{number}"
        tenant.ctl("claim", "create", f"h{number}", "--pool=lan", f"--cidr={address}/32", f"--dns-name={name}", f"--mac={mac}")
        return name, address, mac

    with files_stay_whole(servers):
        before = add_host()
        cluster.kill(cluster.leader())
        expect_host(servers, *add_host())
        expect_host(servers, *before)

        cluster.kill()
        servers.follower.kill()
        servers.follower = servers.follow("--timeout=2")
        servers.follower.wait_for("the files stay, trying again")
        assert "no endpoint could be reached" in tenant.publish("--timeout=1", code=8)
        expect_host(servers, *before)
        cluster.start()
        servers.follower.wait_for("following tenant")
        expect_host(servers, *add_host())

        # An outage that the running follower has to notice.
        cluster.kill()
        servers.follower.wait_for("the files stay, trying again", count=2)
        cluster.start()
        servers.follower.wait_for("following tenant", count=2)
        expect_host(servers, *add_host())


def test_hostile_text_leaves_out_only_its_own_host(tenant: Tenant, servers: Servers) -> None:
    for number, text in enumerate(HOSTILE, 20):
        tenant.claim(f"name{number}", f"10.20.0.{number}", text, f"02:00:00:00:01:{number}", description=text)
        tenant.claim(f"mac{number}", f"10.20.0.{number + 30}", mac=text, description=text)
    tenant.ctl("pool", "edit", "lan", '--dns-domain=evil",<?include"x"?>', f"--description={HOSTILE[1]}")
    tenant.claim("static", "10.20.0.90", "NS1.example.org.")
    tenant.claim("same-mac", "10.20.0.91", mac="0200.0000.0099")
    tenant.claim("same-name", "10.20.0.92", "anchor.example.org")
    tenant.claim("web", "10.20.0.10", "web.example.org", MAC, description="\n".join(HOSTILE))
    expect_host(servers, "web.example.org", "10.20.0.10")
    expect_host(servers, "anchor.example.org", "10.20.0.99", "02:00:00:00:00:99")
    assert servers.dig("ns1.example.org", "A") == ["192.0.2.1"] * 2
    assert servers.leases("02:00:00:00:01:20") == [lease("10.20.0.20")] * 2

    printed = servers.follower.printed()
    assert "error" not in printed
    for number, _ in enumerate(HOSTILE, 20):
        assert f"claim name{number} is left out: not a DNS name" in printed
        assert f"claim mac{number} is left out: not a MAC address" in printed
    assert "claim same-mac is left out: the older claim anchor has the MAC address" in printed
    assert "claim same-name is left out: the older claim anchor has the name" in printed
    assert "claim static is left out: a static record answers for ns1.example.org" in printed
    assert not list(servers.home.rglob("harmed"))
    for file in [
        *servers.home.glob("var/lib/bind/*.zone"),
        *servers.home.rglob("ipamd-*.json"),
        *servers.home.rglob("dnsmasq.[ho]*"),
    ]:
        assert not re.findall("evil|INCLUDE|include|touch|ignore", file.read_text())


def test_a_configuration_that_the_server_would_refuse_holds_its_files_back(tenant: Tenant, servers: Servers) -> None:
    damage = {
        "etc/bind/example.org.static": "@ NS no-address\n",
        "etc/kea/kea-dhcp4.conf": "}\n",
        "etc/dnsmasq.conf": "no-such-option\n",
    }
    good = {file: (servers.home / file).read_text() for file in damage}
    for file, line in damage.items():
        (servers.home / file).write_text(good[file] + line)
    tenant.claim("web", "10.20.0.10", "web.example.org", MAC)
    servers.follower.wait_for("the check failed, so the files stay", count=3)
    assert "no-address.example.org' has no address records" in servers.follower.printed()
    assert servers.dig("web.example.org", "A") + servers.leases(MAC) == [""] * 4

    for file, text in good.items():
        (servers.home / file).write_text(text)
    servers.follower.wait_for("is up to date again", count=2)
    servers.follower.wait_for("dnsmasq output 1 is written again")
    expect_host(servers, "web.example.org", "10.20.0.10")
    assert not list(servers.home.rglob(".*.new*"))


def test_a_follower_leaves_a_node_that_hangs(tenant: Tenant) -> None:
    tenant.config.write_text(f'[[kea]]\ntenant = "{tenant.name}"\nfile = "kea.json"\ncheck = []')
    follower = tenant.follow()
    follower.wait_for("wrote")
    tenant.cluster.nodes[1].send_signal(signal.SIGSTOP)
    try:
        command = [word for word in tenant.command if f":{tenant.cluster.ports[1]}" not in word]
        run(*command, "claim", "create", "web", "--pool=lan", f"--mac={MAC}")
        until(lambda: MAC in (tenant.home / "kea.json").read_text())
        run(*command, "claim", "release", "web", "--yes")
        until(lambda: MAC not in (tenant.home / "kea.json").read_text())
    finally:
        # A node that was paused during a sync would exit when it resumes. The next test starts it again.
        tenant.cluster.kill(1)


@pytest.mark.parametrize(
    ("server", "configuration"),
    [
        ("knot", 'database:\n  storage: "HOME"\nzone:\n  - domain: example.org\n    file: "HOME/example.org.zone"\n'),
        ("nsd", 'zone:\n  name: example.org\n  zonefile: "HOME/example.org.zone"\n'),
    ],
    ids=["knot", "nsd"],
)
def test_other_servers_check_the_zone(tenant: Tenant, server: str, configuration: str) -> None:
    static, zone = tenant.home / "static", tenant.home / "example.org.zone"
    static.write_text((EXAMPLES / "example.org.static").read_text())
    (tenant.home / "server.conf").write_text(configuration.replace("HOME", str(tenant.home)))
    tenant.config.write_text(f"""
        [[dns]]
        tenant = "{tenant.name}"
        zones = [{{ name = "example.org", static_file = "static", file = "example.org.zone" }}]
        check = {json.dumps([str(EXAMPLES / "check-server"), server, "server.conf", "{changes}"])}
    """)
    tenant.claim("web", "10.20.0.10", "web.example.org")
    tenant.publish()
    good = zone.read_text()
    assert "web.example.org.\t300\tIN\tA\t10.20.0.10" in good

    static.write_text(static.read_text() + "broken A 192.0.2\n")
    assert "the check failed" in tenant.publish(code=5)
    (tenant.home / "server.conf").write_text("server:\n")
    assert "does not name" in tenant.publish(code=5)
    assert zone.read_text() == good
