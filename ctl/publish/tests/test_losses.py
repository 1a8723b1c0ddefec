"""A client of the real servers keeps what it has, or `publish` says what it loses."""

import re

import pytest
from clients import (  # noqa: F401
    MIGRATED_HOSTS,
    NAME_SERVER,
    PLOTTER,
    delete_leases,
    leased_address,
    mac_of,
    migrate,
    own_cluster_fixture,
    restore,
)
from harness import run, until
from lab import HOME, Lab, dig, lab_fixture, lines_starting, write  # noqa: F401

GUEST = "06:00:00:00:00:01"


@pytest.fixture
def site(lab: Lab) -> Lab:
    migrate(lab)
    return lab


def warnings_of(lab: Lab) -> str:
    """The warnings that fail `--strict`. The change is then published without it."""
    refused = lines_starting("warning:", lab.publish("--strict", code=5).stderr)
    lab.publish()
    assert lines_starting("warning:", lab.publish().stderr) == refused, "a warning lasts"
    return refused


def pool_of(lab: Lab, address: str) -> str:
    return lab.read(f"claims/{lab.claim_at(address)}")["status"]["pool"]


def test_a_range_that_is_widened_over_a_static_record(site: Lab) -> None:
    site.ctl("pool", "edit", pool_of(site, "10.20.0.11"), "--dhcp-range=10.20.0.50-10.20.0.119")
    assert f"plotter.example.org A {PLOTTER}: {PLOTTER} is in a DHCP range" in warnings_of(site)
    site.ctl("claim", "create", "plotter", f"--cidr={PLOTTER}/32", "--in-dhcp-range")
    site.publish("--strict")
    assert leased_address(site, GUEST, PLOTTER) not in (None, PLOTTER)


@pytest.mark.parametrize("change", ["split new --length=25 --routed", "resize new --length=23"])
def test_a_host_keeps_its_lease_when_a_new_subnet_gets_another_id(site: Lab, change: str) -> None:
    site.ctl("pool", "create", "new", "--cidr=10.20.3.0/24", "--gateway=first", "--grace=2h")
    site.ctl("claim", "create", "kiosk", "--cidr=10.20.3.200/32", f"--mac={mac_of(9)}")
    site.publish("--strict")
    assert leased_address(site, mac_of(9), "10.20.3.200") == "10.20.3.200"
    site.ctl("pool", *change.split())
    site.publish("--strict")
    site.publish("--strict")
    # Kea reads the lease with its former id from the lease file again.
    site.start_kea()
    assert leased_address(site, mac_of(9), "10.20.3.200") == "10.20.3.200"


def test_a_mistyped_domain_and_an_address_without_a_reverse_zone(site: Lab) -> None:
    site.ctl("claim", "edit", "h1.example.org", "--dns-name=h1.exmaple.org")
    site.ctl("pool", "create", "far", "--cidr=10.21.0.0/24", "--gateway=first", "--grace=2h")
    site.ctl("claim", "move", "h2.example.org", "--pool=far", "--cidr=10.21.0.12/32")
    first, second = warnings_of(site).splitlines()
    assert dig("h1.example.org", "h2.example.org") == ["10.21.0.12"]
    assert "claim h1.example.org is no longer served" in first and "no zone takes h1.exmaple.org" in first
    assert "claim h2.example.org is no longer served" in second and "no reverse zone takes 10.21.0.12" in second
    site.ctl("claim", "edit", "h1.example.org", "--dns-name=h1.example.org")
    site.publish("--strict", "--accept=10.21.0.12")
    site.publish("--strict")


def test_the_note_about_a_new_mac_address_deletes_keas_lease(site: Lab) -> None:
    assert leased_address(site, mac_of(1), "10.20.0.11") == "10.20.0.11"
    site.ctl("claim", "edit", "h1.example.org", f"--mac={mac_of(1, 1)}")
    messages = site.publish("--strict").stderr
    assert leased_address(site, mac_of(1, 1), "10.20.0.11") != "10.20.0.11"
    delete_leases(messages)
    assert leased_address(site, mac_of(1, 1), "10.20.0.11") == "10.20.0.11"


def test_the_note_about_a_new_mac_address_deletes_dnsmasqs_lease(lab: Lab) -> None:
    lab.tenant.claim("web", "10.20.0.10", mac=mac_of(1))
    lab.add_dnsmasq()
    lab.serve()
    lab.verify()
    assert lab.lease("dnsmasq", mac_of(1), "-C").address == "10.20.0.10/24"
    lab.ctl("claim", "edit", "web", f"--mac={mac_of(1, 1)}")
    (command,) = re.findall(r"^note: .* that lease: (.*)", lab.publish("--strict").stderr, re.MULTILINE)
    assert lab.lease("dnsmasq", mac_of(1, 1), "-C") is None
    inside = ("nsenter", "--net=/run/netns/lab-dnsmasq")
    run(*inside, "ip", "link", "set", "lo", "up")
    run(*inside, *command.replace("INTERFACE", "eth0").split())
    until(lambda: lab.lease("dnsmasq", mac_of(1, 1), "-C") == lab.promised("web"))


def test_a_host_that_a_restore_has_lost(site: Lab) -> None:
    site.ctl("cluster", "backup", site.tenant.home / "backup")
    late = ("claim", "create", "late", "--cidr=10.20.0.20/32", "--dns-name=late.example.org", f"--mac={mac_of(9)}")
    site.ctl(*late)
    site.publish("--strict")
    restore(site, site.tenant.home / "backup")
    dns, kea = warnings_of(site).splitlines()
    assert dig("late.example.org") == []
    assert "host late.example.org was served with 10.20.0.20" in dns
    assert f"host late.example.org ({mac_of(9)}) was served with 10.20.0.20" in kea
    site.ctl(*late)
    site.ctl("claim", "release", "h3.example.org", "--yes")
    site.publish("--strict")


def test_a_range_that_shrinks_with_a_short_grace_period(site: Lab) -> None:
    edit = ("pool", "edit", pool_of(site, "10.20.0.11"))
    shrink = (*edit, "--dhcp-range=10.20.0.100-10.20.0.109")
    site.ctl(*shrink, "--dhcp-grace=10m")
    assert "a grace period of 600 s is shorter than the lease time of 1800 s" in warnings_of(site)
    site.ctl(*edit, "--dhcp-range=10.20.0.100-10.20.0.119")
    site.publish("--strict")
    site.ctl(*shrink, "--dhcp-grace=30m")
    site.publish("--strict")


def test_a_migrated_reservation_with_a_comment_goes_with_its_host(site: Lab) -> None:
    assert "by the door" in (HOME / "kea.static").read_text()
    site.ctl("claim", "release", "h1.example.org", "--yes")
    site.publish("--strict")
    assert leased_address(site, mac_of(1), "10.20.0.105") == "10.20.0.105"


def test_a_new_vlan_inherits_the_global_options_without_a_warning(site: Lab) -> None:
    flags = ("--cidr=10.20.7.0/24", "--gateway=first", "--grace=2h", "--dhcp-range=10.20.7.100-10.20.7.199")
    site.ctl("pool", "create", "office", *flags)
    assert lines_starting(("warning", "note"), site.publish("--strict").stderr) == ""
    assert site.lease("kea", GUEST, link="10.20.7.100").name_servers == NAME_SERVER


def test_a_migration_of_dnsmasq_keeps_the_lease_time_and_names_a_lost_host_name(lab: Lab) -> None:
    lab.ctl("pool", "delete", "lan", "--yes")
    lines = ["domain=example.org", "dhcp-range=10.20.0.100,10.20.0.119,255.255.255.0,12h"]
    lines.append(f"dhcp-host={mac_of(1)},10.20.0.11,door_bell")
    original = write("old.conf", "\n".join(lines) + "\n")
    assert '10.20.0.11 loses its host name "door_bell.example.org"' in lab.ctl("import", original, "--grace=12h").stderr
    lab.add_dnsmasq(lease_seconds=12 * 3600)
    (advised,) = re.findall(r"^note: .* needs (dhcp-range=.*)", lab.publish("--strict").stderr, re.MULTILINE)
    # Otherwise dnsmasq first waits three seconds for an answer from the address.
    write("dnsmasq.conf", re.sub("dhcp-range=.*", f"{advised}\nno-ping", (HOME / "dnsmasq.conf").read_text()))
    lab.start()
    assert [lab.lease("dnsmasq", it).variables["lease"] for it in (GUEST, mac_of(1))] == ["43200", "43200"]
