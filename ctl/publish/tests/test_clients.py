"""A client gets what its claim says, and keeps what it is served now."""

import json
import re

import pytest
from harness import EXAMPLES, Tenant, run
from lab import HOME, Lab, Lease, declare_dnsmasq_subnets, kea_config_get, lab_fixture, lines_starting, write  # noqa: F401

WEB, CAMERA, PHONE, GUEST = (f"02:00:00:00:00:0{number}" for number in range(1, 5))
NAME_SERVERS = "192.0.2.1 192.0.2.2"


@pytest.fixture(autouse=True)
def web(tenant: Tenant) -> None:
    tenant.claim("web", "10.20.0.10", "web.example.org", WEB)


def add_children_on_the_same_subnet(tenant: Tenant) -> None:
    link = {"parent": "lan", "subnet": "10.20.0.0/24"}
    tenant.pool("cameras", "10.20.0.32/27", gateway="off", **link)
    tenant.pool("phones", "10.20.0.64/27", gateway="10.20.0.65", dns={"nameservers": ["192.0.2.9"]}, **link)
    tenant.claim("camera", "10.20.0.40", mac=CAMERA, pool="cameras")
    tenant.claim("phone", "10.20.0.70", mac=PHONE, pool="phones")


def test_dnsmasq_names_the_right_router_after_a_resize(lab: Lab) -> None:
    """C1. The operator's `dhcp-range` still sets the former tag."""
    lab.add_dnsmasq()
    lab.serve()
    lab.verify()
    lab.ctl("pool", "resize", "lan", "--to=10.20.0.0/23")
    assert "dhcp-range=set:ipamd-10.20.0.0-23,10.20.0.0,static,255.255.254.0" in lab.publish().stderr
    assert lab.lease("dnsmasq", WEB).gateway == "10.20.0.1"

    lab.ctl("pool", "edit", "lan", "--gateway=10.20.0.254", "--nameserver=192.0.2.9")
    lab.publish()
    lease = lab.lease("dnsmasq", WEB)
    assert (lease.gateway, lease.name_servers) == ("10.20.0.254", "192.0.2.9")


@pytest.mark.parametrize("server", ["kea", "dnsmasq"])
def test_hosts_of_child_pools_get_their_own_gateway_or_none(tenant: Tenant, lab: Lab, server: str) -> None:
    """C2."""
    add_children_on_the_same_subnet(tenant)
    lab.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.100-10.20.0.199")
    if server == "kea":
        lab.add_kea()
    else:
        lab.add_dnsmasq(host_tags=True)
    assert "host_tags" not in lab.serve()
    assert lab.lease(server, WEB) == Lease("10.20.0.10/24", "10.20.0.1", NAME_SERVERS)
    assert lab.lease(server, PHONE) == Lease("10.20.0.70/24", "10.20.0.65", "192.0.2.9")
    assert lab.lease(server, CAMERA) == Lease("10.20.0.40/24", None, NAME_SERVERS)
    if server == "kea":
        assert lab.lease(server, GUEST) == Lease("10.20.0.100/24", "10.20.0.1", NAME_SERVERS)


def test_dnsmasq_without_host_tags_warns_of_child_pools_and_survives_a_reload(tenant: Tenant, lab: Lab) -> None:
    """C2."""
    add_children_on_the_same_subnet(tenant)
    lab.add_dnsmasq()
    assert sorted(re.findall(r"warning: .*: pool (\w+): .*host_tags", lab.serve())) == ["cameras", "phones"]
    assert lab.lease("dnsmasq", PHONE) == Lease("10.20.0.70/24", "10.20.0.1", NAME_SERVERS)
    lab.verify()
    tenant.claim("guest", "10.20.0.11", mac=GUEST)
    lab.publish()
    assert lab.lease("dnsmasq", GUEST) == lab.promised("guest")


def test_a_subnet_keeps_dhcp_when_a_child_with_more_hosts_appears_in_it(tenant: Tenant, lab: Lab) -> None:
    """C3."""
    lab.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.100-10.20.0.199")
    lab.add_kea()
    lab.publish()
    tenant.pool("small", "10.20.0.32/27", parent="lan", subnet="10.20.0.32/27", gateway="first")
    for number in (40, 41, 42):
        tenant.claim(f"h{number}", f"10.20.0.{number}", mac=f"02:00:00:00:00:{number}", pool="small")
    done = lab.publish(code=None)
    lab.start()
    assert lab.lease("kea", WEB) == lab.promised("web")
    assert lab.lease("kea", GUEST) == Lease("10.20.0.100/24", "10.20.0.1", NAME_SERVERS)
    # Either the new subnet is left out, or the old one waits for a confirmation.
    start, subnet = {0: ("warning:", "10.20.0.32/27"), 5: ("error:", "10.20.0.0/24")}[done.returncode]
    assert subnet in lines_starting(start, done.stderr)


def test_a_subnet_that_moves_out_of_the_selected_parent_stays_until_confirmed(tenant: Tenant, lab: Lab) -> None:
    """C3."""
    tenant.pool("campus", "10.30.0.0/16")
    tenant.pool("floor", "10.30.0.0/24", parent="campus", labels={}, gateway="first", dhcpRanges=["10.30.0.128/26"])
    tenant.claim("phone", "10.30.0.10", mac=PHONE, pool="floor")
    lab.add_kea(pools="site=fra")
    lab.add_dnsmasq(pools="site=fra")
    lab.publish()
    lab.ctl("pool", "move", "floor", "--top", "--resize-parents")
    for _ in range(2):
        assert "10.30.0.0/24" in lines_starting("error:", lab.publish(code=5).stderr)
    lab.start_kea()
    assert lab.lease("kea", PHONE, link="10.30.0.1") == lab.promised("phone")
    assert PHONE in (HOME / "dnsmasq.hosts").read_text()

    lab.publish("--force")
    lab.publish()
    assert "10.30.0." not in (HOME / "kea.published").read_text() + (HOME / "dnsmasq.hosts").read_text()


def test_the_editor_is_warned_of_a_name_in_use(tenant: Tenant, lab: Lab) -> None:
    """C4."""
    tenant.claim("shop", "10.20.0.11", "shop.example.org")
    edit = lab.ctl("claim", "edit", "web", "--dns-name=shop.example.org")
    assert "the DNS name shop.example.org is already used by shop" in edit.stderr


def test_clients_get_the_mtu_the_search_list_and_routes_with_a_default_route(lab: Lab) -> None:
    """C5."""
    routes = (("10.9.0.0/16", "10.20.0.254"), ("198.51.100.128/25", "10.20.0.253"))
    flags = ["--mtu=1400", "--dns-domain=example.org", "--dns-search=a.example.org", "--dns-search=example.org"]
    lab.ctl("pool", "edit", "lan", *flags, *(f"--route={to},gw={via}" for to, via in routes), "--route=2001:db8::/32")
    lab.add_kea()
    lab.add_dnsmasq()
    lab.serve()
    expected = Lease("10.20.0.10/24", "10.20.0.1", NAME_SERVERS, "example.org", "a.example.org example.org", routes, 1400)
    assert lab.promised("web") == expected
    for server in ("kea", "dnsmasq"):
        lease = lab.lease(server, WEB)
        assert lease == expected, server
        # For clients that know no classless routes.
        assert lease.variables["router"] == "10.20.0.1", server


def test_one_subnet_gets_pxe_ntp_and_a_relay_from_the_static_file(tenant: Tenant, lab: Lab) -> None:
    """C6."""
    tenant.pool("floor", "10.30.0.0/24", gateway="first")
    tenant.claim("phone", "10.30.0.10", mac=PHONE, pool="floor")
    relay = {"ip-addresses": ["10.99.0.1"]}
    subnet = {"subnet": "10.20.0.0/24", "next-server": "10.9.0.69", "boot-file-name": "pxelinux.0", "relay": relay}
    subnet["option-data"] = [{"name": "ntp-servers", "data": "10.9.0.123"}]
    lab.add_kea(static_file=write("kea.static", json.dumps([subnet])).name)
    lab.serve()
    web, phone = lab.lease("kea", WEB), lab.lease("kea", PHONE, link="10.30.0.1")
    assert (web, phone) == (lab.promised("web"), lab.promised("phone"))
    assert [web.variables.get(name) for name in ("siaddr", "boot_file", "ntpsrv")] == ["10.9.0.69", "pxelinux.0", "10.9.0.123"]
    assert not {"siaddr", "boot_file", "ntpsrv"} & phone.variables.keys()
    assert [it["subnet"] for it in kea_config_get()["subnet4"] if it["relay"] == relay] == ["10.20.0.0/24"]


def test_a_host_keeps_its_address_with_another_client_id(lab: Lab) -> None:
    """C7."""
    lab.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.100-10.20.0.199")
    lab.add_kea()
    lab.serve()
    for client_id in ("00aaaaaa", "00bbbbbb"):
        assert lab.lease("kea", WEB, f"-x0x3d:{client_id}") == lab.promised("web")


def test_kea_appends_no_suffix_to_a_full_name(lab: Lab) -> None:
    """C9."""
    lab.add_kea({"ddns-qualifying-suffix": "dynamic.example.net"})
    lab.serve()
    assert lab.lease("kea", WEB).variables["hostname"].rstrip(".") == "web.example.org"
    # Dynamic clients need the suffix, and only a newer Kea spares the full names then.
    lab.verify()
    lab.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.100-10.20.0.199")
    lab.publish()
    is_spared = lab.lease("kea", WEB).variables["hostname"].rstrip(".") == "web.example.org"
    assert is_spared == (run("kea-dhcp4", "-v") >= "3.0")


def test_dnsmasq_leases_no_claimed_address_of_a_range(tenant: Tenant, lab: Lab) -> None:
    lab.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.100-10.20.0.101")
    tenant.claim("no-mac", "10.20.0.100", inDhcpRange=True)
    lab.add_dnsmasq(check=[str(EXAMPLES / "check-server"), "dnsmasq", "dnsmasq.conf", "{changes}"])
    text = (HOME / "dnsmasq.conf").read_text()
    write("dnsmasq.conf", text.replace("10.20.0.0,static", "10.20.0.100,10.20.0.101") + "no-ping\n")
    assert "ipamd may give" not in lab.serve()
    assert lab.lease("dnsmasq", GUEST, "-r10.20.0.100") == Lease("10.20.0.101/24", "10.20.0.1", NAME_SERVERS)
    assert "dhcp-range" not in lab.publish().stderr
    lab.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.110-10.20.0.119")
    assert "ipamd may give other hosts the addresses of dhcp-range" in lab.publish().stderr
    # It still runs with the former range, from which it must lease nothing.
    lab.publish()
    lab.ctl("pool", "edit", "lan", "--dhcp-range=10.20.0.110-10.20.0.120")
    lab.publish()
    assert re.findall("^id:.*,(.*)", (HOME / "dnsmasq.hosts").read_text(), re.MULTILINE) == ["10.20.0.100", "10.20.0.101"]


def test_a_subnet_that_dnsmasqs_check_refuses_holds_back_no_other(tenant: Tenant, lab: Lab) -> None:
    tenant.pool("floor", "10.30.0.0/24", gateway="first")
    tenant.claim("phone", "10.30.0.10", mac=PHONE, pool="floor")
    lab.add_dnsmasq(check=[str(EXAMPLES / "check-server"), "dnsmasq", "dnsmasq.conf", "{changes}"])
    declare_dnsmasq_subnets(["10.20.0.0/24", "10.30.0.0/24"])
    lab.serve()
    lab.verify()
    before = lab.promised("phone")
    lab.ctl("pool", "resize", "floor", "--length=23")
    tenant.claim("guest", "10.20.0.11", mac=GUEST)
    assert "10.30.0.0/23: the check fails" in lab.publish(code=5).stderr
    assert lab.lease("dnsmasq", GUEST) == lab.promised("guest")
    assert lab.lease("dnsmasq", PHONE, link="10.30.0.1") == before
