"""`publish` says "up to date" only if the server has the data."""

import pytest
from harness import PATIENCE_SECONDS, Tenant, run, until
from lab import APEX, HOME, Lab, dig, lab_fixture, lines_starting, write  # noqa: F401
from launcher import Process

WEB, SHOP = "02:00:00:00:00:01", "02:00:00:00:00:02"
# Larger than the Unix time until 2036.
DATED_APEX = APEX.replace(" 1 ", " 2099010100 ")
ZONE = HOME / "example.org.zone"


@pytest.fixture(autouse=True)
def web(tenant: Tenant) -> None:
    tenant.claim("web", "10.20.0.10", "web.example.org", WEB)


def served_serial() -> int:
    return int(dig("example.org", "SOA")[0].split()[2])


def test_the_serial_grows_after_the_output_is_deleted_or_replaced_by_an_older_one(tenant: Tenant, lab: Lab) -> None:
    """U1. A second publisher has no file, or an older one."""
    lab.add_zone(static=DATED_APEX)
    lab.serve()
    lab.verify()
    first = ZONE.read_text()
    for number, damage in enumerate((ZONE.touch, ZONE.unlink, lambda: ZONE.write_text(first)), 20):
        before = served_serial()
        damage()
        tenant.claim(f"h{number}", f"10.20.0.{number}", f"h{number}.example.org")
        assert lab.publish().stderr.endswith("1 output up to date\n")
        assert served_serial() > before
        assert dig(f"h{number}.example.org") == [f"10.20.0.{number}"]


def test_servers_can_read_the_files_of_a_first_run_under_a_strict_umask(lab: Lab) -> None:
    """U2."""
    lab.add_zone()
    lab.add_dnsmasq()
    lab.publish(umask=0o027)
    lab.start()
    assert dig("web.example.org") == ["10.20.0.10"]
    assert lab.lease("dnsmasq", WEB) == lab.promised("web")


def test_included_and_generated_records_are_served_and_win_over_claims(tenant: Tenant, lab: Lab) -> None:
    """U4."""
    included = write("more.inc", "mail A 192.0.2.25\n")
    lab.add_zone(static=f"{APEX}$INCLUDE {included}\n$GENERATE 100-102 guest-$ A 192.0.2.$\n")
    tenant.claim("mail", "10.20.0.11", "mail.example.org")
    tenant.claim("guest", "10.20.0.12", "guest-101.example.org")
    warnings = lines_starting("warning:", lab.serve())
    assert dig("web.example.org", "guest-101.example.org", "mail.example.org") == ["10.20.0.10", "192.0.2.101", "192.0.2.25"]
    assert "claim mail " in warnings and "claim guest " in warnings

    lab.verify()
    before = served_serial()
    included.write_text("mail A 192.0.2.26\n")
    lab.publish()
    assert dig("mail.example.org") == ["192.0.2.26"]
    assert served_serial() > before


def test_a_static_file_may_be_in_latin_1(lab: Lab) -> None:
    """U4."""
    lab.add_zone(static=f'; Büro Köln\n{APEX}office TXT "Köln"\n')
    lab.serve()
    assert dig("web.example.org") == ["10.20.0.10"]
    assert dig("office.example.org", "TXT") == [r'"K\246ln"']
    assert "wrote" not in lab.publish().stderr


def test_the_name_of_a_zone_may_have_an_underscore(lab: Lab) -> None:
    """U4."""
    lab.add_zone("_msdcs.example.org", f"{APEX}_ldap._tcp.dc SRV 0 100 389 web.example.org.\n")
    lab.serve()
    assert dig("_ldap._tcp.dc._msdcs.example.org", "SRV") == ["0 100 389 web.example.org."]


def test_an_output_that_is_a_symbolic_link_stays_one(tenant: Tenant, lab: Lab) -> None:
    """U4. The link's target does not exist at first."""
    ZONE.symlink_to("bind/real.zone")
    lab.add_zone()
    lab.publish()
    tenant.claim("shop", "10.20.0.11", "shop.example.org")
    lab.serve()
    assert ZONE.is_symlink()
    assert dig("shop.example.org") == ["10.20.0.11"]


def test_only_outputs_whose_server_has_the_data_are_up_to_date(tenant: Tenant, lab: Lab) -> None:
    lab.add_zone()
    lab.add_kea()
    lab.add_dnsmasq()
    assert lab.serve().endswith("\n3 outputs written\n")
    # The files change beforehand, because `publish` would wait ten seconds for a file that it has just written.
    tenant.claim("shop", "10.20.0.11", "shop.example.org", SHOP)
    lab.publish()
    lab.verify()
    lab.outputs["dns"]["reload"] = lab.outputs["kea"]["reload"] = ["true"]
    messages = lab.publish(code=5).stderr
    assert "example.org" in lines_starting("error:", messages)
    assert "kea" in lines_starting("error:", messages)
    assert dig("shop.example.org") == []

    lab.verify()
    assert lab.publish().stderr.endswith("2 outputs up to date, 1 output written\n")
    assert dig("shop.example.org") == ["10.20.0.11"]
    assert lab.lease("kea", SHOP) == lab.promised("shop")


def test_publish_waits_until_kea_has_a_changed_option(tenant: Tenant, lab: Lab) -> None:
    lab.add_kea()
    lab.serve()
    lab.verify()
    lab.outputs["kea"]["reload"] = ["touch", "reloaded"]
    lab.ctl("pool", "edit", "lan", "--nameserver=192.0.2.9")
    publisher = lab.processes["publish"] = Process(HOME / "publish.log", *tenant.command, "publish", lab.write_configuration())
    until(lambda: (HOME / "reloaded").exists() or publisher.poll() is not None)
    assert lab.lease("kea", WEB).name_servers == "192.0.2.1 192.0.2.2"
    assert publisher.poll() is None

    run(HOME / "hup", "kea")
    assert publisher.wait(PATIENCE_SECONDS) == 0
    assert publisher.printed().endswith("1 output up to date\n")
    assert lab.lease("kea", WEB).name_servers == "192.0.2.9"
