"""Import, then publish, serves what the input served."""

import json
import re
import shutil
from pathlib import Path
from typing import Any

import pytest
from harness import Tenant, run
from lab import APEX, HOME, KEA_BASE, Lab, Lease, dig, kea_config_get, lab_fixture, lines_starting, transfer, write  # noqa: F401

NAS, GUEST = "02:00:00:00:00:06", "02:00:00:00:00:99"
REVERSE = "20.10.in-addr.arpa"
HEAD = f"$ORIGIN example.org.\n$TTL 300\n{APEX}"
SAMPLES = {
    "absolute.zone": "gw.example.org. IN A 10.20.0.1\nnas.example.org. IN A 10.20.0.6\n",
    "relative.zone": "$ORIGIN example.org.\nprinter IN A 10.20.0.8\nsw1.mgmt IN A 10.20.0.7\n",
    "dhcpd.conf": "host nas { hardware ethernet 02:00:00:00:00:06; fixed-address 10.20.0.6; }\n",
    "kea.json": """{"Dhcp4": {"subnet4": [{"id": 1, "subnet": "10.20.0.0/24",
        "pools": [{"pool": "10.20.0.100 - 10.20.0.199"}],
        "option-data": [{"name": "routers", "data": "10.20.0.1"}, {"name": "domain-name-servers", "data": "10.9.0.53"},
                        {"name": "domain-name", "data": "example.org"}],
        "reservations": [{"hw-address": "02:00:00:00:00:06", "ip-address": "10.20.0.6", "hostname": "nas"}]}]}}""",
    "kea-comma.json": '{"Dhcp4": {"subnet4": [{"id": 1, "subnet": "10.20.0.0/24",}]}}',
    "kea-ddns.json": """{"Dhcp4": {
        "dhcp-ddns": {"enable-updates": true, "server-ip": "127.0.0.1", "sender-ip": "127.0.0.1", "max-queue-size": 1024},
        "subnet4": [{"id": 1, "subnet": "10.20.0.0/24"}]}}""",
    "netbox.csv": "IP Address,VRF,Status,Role,Tenant,Assigned,DNS Name,Description\n"
    "10.20.0.20/24,,Deprecated,,,False,db.example.org,old\n10.20.0.21/24,,Active,,,True,db.example.org,new\n",
}
RICH_ZONE = rf"""; Büro Köln. The origin comes from named.conf.
$TTL 1h
@       IN SOA ns1 hostmaster (
            2024010100 ; serial
            1h 10m 2w 60 )
        IN NS  ns1
        IN MX  10 mail
        IN A   10.20.0.20
        IN TXT "v=spf1 ip4:10.20.0.25 -all; (no comment)"
ns1        A   10.20.0.3
gw         A   10.20.0.1
nas        A   10.20.0.6 ; the next two lines take their name from this one
           TXT "rack 4"
           AAAA 2001:db8::6
Mail IN 3600 A 10.20.0.25
smtp       A   10.20.0.25
www        A   10.20.0.20
           A   10.20.0.21
half       A   10.20.0.27
           AAAA 2001:db8:ffff::27 ; in no pool
brief   60 A   10.20.0.22
printer    A   10.20.0.120
laptop     A   10.20.0.121
outside    A   198.51.100.1
files      CNAME nas
*.apps     A   10.20.0.23
one.apps   A   10.20.0.24
branch     NS  ns.branch
ns.branch  A   10.20.0.26
_sip._udp  SRV 0 5 5060 mail
odd        TYPE65280 \# 4 0a140006
$GENERATE 100-103 guest-$ A 10.20.0.$
$INCLUDE {HOME}/lab.inc lab.example.org.
$ORIGIN mgmt.example.org.
sw1        A   10.21.0.7
"""
RICH_REVERSE_ZONE = f"""$ORIGIN {REVERSE}.
$TTL 1h
{APEX}
6.0   PTR nas.example.org.
25.0  PTR smtp.example.org.
77.0  PTR forgotten.example.org.
"""
RICH_KEA = """# Written by hand.
{"Dhcp4": {BASE,
  "valid-lifetime": 7200, /* for all subnets */
  "option-data": [{"name": "domain-name-servers", "data": "10.9.0.53, 10.9.0.54"}, {"code": 15, "data": "example.org"}],
  "client-classes": [{"name": "voip", "test": "substring(option[60].hex,0,4) == 'voip'", "boot-file-name": "http://boot/#1"}],
  "reservations-global": true,
  "reservations": [{"hw-address": "02:00:00:00:00:50", "hostname": "roamer"},
                   {"hw-address": "02:00:00:00:00:51", "ip-address": "10.21.0.51"}],
  "shared-networks": [{"name": "annex", "relay": {"ip-addresses": ["10.21.0.1"]},
    "option-data": [{"name": "domain-name-servers", "data": "10.9.0.55"}],
    "subnet4": [
      {"id": 2, "subnet": "10.22.0.0/24", "pools": [{"pool": "10.22.0.128/26"}]},
      {"id": 3, "subnet": "10.21.0.0/24", "option-data": [{"code": 3, "data": "10.21.0.1, 10.21.0.2"}],
       "reservations": [{"hw-address": "02:00:00:00:00:07", "ip-address": "10.21.0.7"}]}]}],
  "subnet4": [{"id": 1, "subnet": "10.20.0.0/24", "next-server": "10.9.0.69", // PXE
    "pools": [{"pool": "10.20.0.100-10.20.0.149"}, {"pool": "10.20.0.150 - 10.20.0.199", "client-class": "voip"}],
    "option-data": [{"name": "routers", "data": "10.20.0.1"}, {"name": "ntp-servers", "data": "10.9.0.123"},
                    {"name": "interface-mtu", "data": "1400", "always-send": true}],
    "reservations": <?include "HOME/hosts.inc"?>,
  }]
}}""".replace("BASE", json.dumps(KEA_BASE)[1:-1]).replace("HOME", str(HOME))
RICH_KEA_HOSTS = """[
  {"hw-address": "02:00:00:00:00:06", "ip-address": "10.20.0.6", "hostname": "nas", "boot-file-name": "nas.efi"},
  {"hw-address": "02:00:00:00:00:AB", "ip-address": "10.20.0.120", "hostname": "printer.example.org"},
  {"hw-address": "02:00:00:00:00:25", "ip-address": "10.20.0.25",
   "option-data": [{"name": "domain-name-servers", "data": "10.9.0.99"}]},
  {"client-id": "01:11:22:33:44:55:66", "ip-address": "10.20.0.30"},
  {"hw-address": "02:00:00:00:00:31", "hostname": "no-address"}]"""


@pytest.fixture(autouse=True)
def samples_and_no_pool(lab: Lab) -> None:
    lab.ctl("pool", "delete", "lan", "--yes")
    for name, text in SAMPLES.items():
        write(name, text)


def unordered(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: unordered(it) for key, it in sorted(value.items())}
    return sorted(map(unordered, value), key=json.dumps) if isinstance(value, list) else value


def served_by_kea() -> list[str]:
    return json.dumps(unordered(kea_config_get()), indent=1).splitlines()


@pytest.mark.parametrize("pool", ["new", "existing"])
def test_kea_serves_the_imported_range_name_server_and_domain(tenant: Tenant, lab: Lab, pool: str) -> None:
    """I1."""
    if pool == "existing":
        tenant.pool("lan", "10.20.0.0/24")
    lab.ctl("import", "kea.json")
    lab.add_kea()
    lab.serve()
    assert lab.lease("kea", NAS) == Lease("10.20.0.6/24", "10.20.0.1", "10.9.0.53", "example.org")
    assert lab.lease("kea", GUEST) == Lease("10.20.0.100/24", "10.20.0.1", "10.9.0.53", "example.org")


def test_relative_names_get_their_origin(tenant: Tenant, lab: Lab) -> None:
    """I2."""
    tenant.pool("lan", "10.20.0.0/24")
    lab.ctl("import", "relative.zone")
    lab.add_zone()
    lab.add_zone(REVERSE)
    lab.serve()
    assert dig("sw1.mgmt.example.org", "printer.example.org") == ["10.20.0.7", "10.20.0.8"]
    assert dig("-x", "10.20.0.7") == ["sw1.mgmt.example.org."]


@pytest.mark.parametrize("dhcp", ["dhcpd.conf", "kea.json"])
@pytest.mark.parametrize("imports", ["ZONE DHCP", "DHCP ZONE", "ZONE, DHCP", "DHCP, ZONE"])
def test_a_host_gets_its_name_from_one_file_and_its_mac_from_another(tenant: Tenant, lab: Lab, dhcp: str, imports: str) -> None:
    """I3. A comma separates two runs of the import."""
    tenant.pool("lan", "10.20.0.0/24")
    # Without a domain, only the zone knows the host's full name.
    write("kea.json", SAMPLES["kea.json"].replace('"domain-name"', '"nis-domain"'))
    for files in imports.replace("ZONE", "absolute.zone").replace("DHCP", dhcp).split(","):
        lab.ctl("import", *files.split())
    lab.add_dnsmasq()
    lab.publish()
    assert f"{NAS},10.20.0.6,nas.example.org," in (HOME / "dnsmasq.hosts").read_text()


def test_a_contradiction_is_reported_and_needs_update(tenant: Tenant, lab: Lab) -> None:
    """I3."""
    tenant.pool("lan", "10.20.0.0/24")
    tenant.claim("storage", "10.20.0.6", "nas.example.org", GUEST)
    assert "--update" in lab.ctl("import", "dhcpd.conf", code=None).stderr
    assert lab.read("claims/storage")["labels"]["mac"] == GUEST
    lab.ctl("import", "dhcpd.conf", "--update")
    lab.add_zone()
    lab.add_dnsmasq()
    lab.serve()
    assert lab.lease("dnsmasq", NAS).address == "10.20.0.6/24"
    assert dig("nas.example.org") == ["10.20.0.6"]


def test_further_names_and_round_robin_are_all_served(tenant: Tenant, lab: Lab) -> None:
    """I4."""
    tenant.pool("lan", "10.20.0.0/24")
    lab.add_zone(original=f"{HEAD}nas A 10.20.0.6\nfiles A 10.20.0.6\nwww A 10.20.0.20\nwww A 10.20.0.21\n")
    lab.ctl("import", "example.org.original")
    lab.publish("--write-static")
    assert not lines_starting(("lost:", "changed:", "added:"), lab.publish("--compare").stdout)
    lab.serve()
    assert dig("nas.example.org", "files.example.org") == ["10.20.0.6"] * 2
    assert dig("www.example.org") == ["10.20.0.20", "10.20.0.21"]
    assert len({lab.claim_at(f"10.20.0.{number}") for number in (6, 20, 21)}) == 3


def test_the_active_address_gets_the_name_of_a_deprecated_one(tenant: Tenant, lab: Lab) -> None:
    """I5."""
    tenant.pool("lan", "10.20.0.0/24")
    lab.ctl("import", "netbox.csv")
    lab.add_zone()
    lab.serve()
    assert dig("db.example.org") == ["10.20.0.21"]


@pytest.mark.parametrize("file", ["kea-comma.json", "kea-ddns.json"])
def test_a_configuration_that_kea_reads_is_imported(lab: Lab, file: str) -> None:
    """I6."""
    run("kea-dhcp4", "-t", HOME / file)
    lab.ctl("import", file)
    assert [pool["cidrs"] for pool in lab.read("pools")["items"]] == [["10.20.0.0/24"]]
    assert lab.read("claims")["items"] == []


def test_the_configuration_in_debians_package_is_imported(lab: Lab) -> None:
    """I6. Its range includes its router."""
    # `.ci/publish` unpacks all packages into one directory.
    lab.ctl("import", Path(shutil.which("named")).parents[2] / "etc/kea/kea-dhcp4.conf")
    lab.add_kea()
    lab.serve()
    options = ("192.0.2.1", "192.0.2.1 192.0.2.2", "example.org", "mydomain.example.com example.com")
    assert lab.lease("kea", "1a:1b:1c:1d:1e:1f", link="192.0.2.1") == Lease("192.0.2.201/24", *options)
    assert lab.lease("kea", GUEST, link="192.0.2.1") == Lease("192.0.2.2/24", *options)


def test_the_comparison_names_lost_changed_and_added_records_and_writes_nothing(tenant: Tenant, lab: Lab) -> None:
    lab.add_zone(original=f"{HEAD}nas A 10.20.0.6\nold A 10.20.0.7\nsame A 10.20.0.8\n")
    lab.add_kea_original(SAMPLES["kea.json"])
    lab.ctl("import", "kea.original", "example.org.original")
    lab.publish("--write-static")
    tenant.claim("new", "10.20.0.9", "new.example.org", pool=lab.read("pools")["items"][0]["name"])
    assert "new.example.org" in lines_starting("added:", lab.publish("--compare").stdout)

    lab.ctl("claim", "release", lab.claim_at("10.20.0.7"), "--yes")
    lab.ctl("claim", "move", lab.claim_at("10.20.0.6"), "--cidr=10.20.0.16/32")
    printed = lab.publish("--compare", code=5).stdout
    assert "old.example.org" in lines_starting("lost:", printed)
    assert "nas.example.org" in lines_starting("changed:", printed)
    assert NAS in lines_starting("changed:", printed)
    assert "same.example.org" not in printed
    assert not (HOME / "example.org.zone").exists() and not (HOME / "kea.published").exists()


def test_a_range_with_the_broadcast_address_is_named_by_the_comparison(lab: Lab) -> None:
    lab.add_kea_original(SAMPLES["kea.json"].replace("10.20.0.100 - 10.20.0.199", "10.20.0.128/25"))
    lab.ctl("import", "kea.original")
    lab.publish("--write-static")
    printed = lab.publish("--compare", code=5).stdout
    assert "10.20.0.128/25" in lines_starting("lost:", printed)
    assert "10.20.0.128-10.20.0.254" in lines_starting("added:", printed)


def migrate_rich_files(lab: Lab) -> None:
    lab.tenant.pool("lan6", "2001:db8::/64")
    write("lab.inc", "scope A 10.20.0.40\n")
    write("hosts.inc", RICH_KEA_HOSTS)
    lab.add_zone(original=RICH_ZONE, ttl_seconds=3600)
    lab.add_zone(REVERSE, original=RICH_REVERSE_ZONE, ttl_seconds=3600)
    # Before 2.6, Kea numbers the subnets that have no id. Leases refer to those numbers.
    version = tuple(map(int, run("kea-dhcp4", "-v").split(".")[:2]))
    lab.add_kea_original(re.sub(r'"id": \d, ', "", RICH_KEA) if version < (2, 6) else RICH_KEA)
    lab.ctl("import", "example.org.original", f"{REVERSE}.original", "kea.original", "--origin=example.org.original=example.org")
    lab.publish("--write-static")


def test_servers_have_the_same_data_before_and_after_a_migration(lab: Lab) -> None:
    migrate_rich_files(lab)
    lab.start_bind("original_file")
    lab.start_kea("kea.original")
    forward, reverse, dhcp = transfer("example.org"), transfer(REVERSE), served_by_kea()
    added = lines_starting("added:", lab.publish("--compare").stdout)
    lab.serve()
    assert transfer("example.org") == forward
    assert served_by_kea() == dhcp
    # Hosts that had no PTR record get one.
    assert transfer(REVERSE) >= reverse
    for name, *_ in transfer(REVERSE) - reverse:
        assert name.rstrip(".") in added
        assert name not in {record[0] for record in reverse}


def test_edits_take_effect_after_a_migration(lab: Lab) -> None:
    migrate_rich_files(lab)
    lab.serve()
    lab.verify()
    nas, switch = lab.claim_at("10.20.0.6"), lab.claim_at("10.21.0.7")
    pool = lab.read(f"claims/{nas}")["status"]["pool"]
    lab.ctl("claim", "move", nas, "--cidr=10.20.0.16/32")
    lab.ctl("claim", "edit", switch, "--mac=02:00:00:00:00:17", "--dns-name=sw2.mgmt.example.org")
    lab.ctl("claim", "release", lab.claim_at("10.20.0.120"), "--yes")
    ranges = ("--dhcp-range=10.20.0.110-10.20.0.149", "--dhcp-range=10.20.0.150-10.20.0.199")
    lab.ctl("pool", "edit", pool, "--gateway=10.20.0.254", "--nameserver=10.9.0.60", "--mtu=1300", *ranges)
    assert lab.publish().stderr.endswith("2 outputs up to date\n")

    assert dig("nas.example.org", "sw2.mgmt.example.org") == ["10.20.0.16", "10.21.0.7"]
    assert dig("-x", "10.20.0.16") == ["nas.example.org."]
    assert dig("printer.example.org", "sw1.mgmt.example.org", "-x", "10.20.0.6") == []
    lease = lab.lease("kea", NAS)
    assert lease == lab.promised(nas) == Lease("10.20.0.16/24", "10.20.0.254", "10.9.0.60", "example.org", mtu=1300)
    assert [lease.variables.get(name) for name in ("boot_file", "ntpsrv", "lease")] == ["nas.efi", "10.9.0.123", "7200"]
    assert lab.lease("kea", "02:00:00:00:00:17", link="10.21.0.1").address == "10.21.0.7/24"
    assert lab.lease("kea", "02:00:00:00:00:ab").address == "10.20.0.110/24"
    (subnet,) = kea_config_get()["subnet4"]
    assert [it["pool"] for it in subnet["pools"] if "voip" in json.dumps(it)] == ["10.20.0.150-10.20.0.199"]


def test_a_later_sheet_adds_its_facts_to_a_host_of_a_zone(lab: Lab) -> None:
    lab.tenant.pool("lan", "10.20.0.0/24")
    (HOME / "zone").write_text("nas.example.org. A 10.20.0.6 ; склад\n", encoding="cp1251")
    lab.ctl("import", "zone", "--encoding=windows-1251")
    assert lab.read("claims/nas.example.org")["description"] == "склад"
    write("hosts.csv", "IP,Hostname,MAC,Comment\n10.20.0.6,nas,02:00:00:00:00:06,cellar\n")
    assert "differs in description" in lab.ctl("import", "hosts.csv").stderr
    lab.ctl("import", "hosts.csv", "--update")
    claim = lab.read("claims/nas.example.org")
    assert (claim["description"], claim["labels"]) == ("cellar", {"dns-name": "nas.example.org", "mac": "02:00:00:00:00:06"})
