"""deploy/publish/check-server, with handwritten files and the servers' real checkers."""

import ipaddress
import os
import pwd
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness import EXAMPLES, PATIENCE_SECONDS

SUBNETS = '[{"id": 1, "subnet": "10.20.0.0/24"}]'
NEEDED = "dhcp-range=set:ipamd-10.20.0.0-23,10.20.0.0,static,255.255.254.0"
OUTDATED = "dhcp-range=set:ipamd-10.20.0.0-24,10.20.0.0,static,255.255.255.0"


def check(server: str, *paths: Path, code: int = 0) -> str:
    """Returns the messages. No copy of the configuration may stay behind."""
    before = set(paths[2].parent.iterdir())
    done = subprocess.run(
        [EXAMPLES / "check-server", server, *paths],
        capture_output=True,
        encoding="latin-1",
        timeout=PATIENCE_SECONDS,
        env=os.environ | {"LC_ALL": "C.UTF-8"},
    )
    assert min(done.returncode, 1) == code, done.stdout + done.stderr
    assert set(paths[2].parent.iterdir()) == before
    return done.stdout + done.stderr


def write(path: Path, text: str) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text + "\n", encoding="latin-1")
    return path


@pytest.fixture
def confined_kea_home(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A directory that all users can reach. Kea has no capabilities, much as under Debian's AppArmor profile."""
    with tempfile.TemporaryDirectory(dir="/run") as name:
        home = Path(name)
        home.chmod(0o755)
        confine = '[ "$(id -u)" != 0 ] || confine="setpriv --bounding-set=-all --inh-caps=-all"'
        write(home / "kea-dhcp4", f'#!/bin/sh\n{confine}\nexec $confine {shutil.which("kea-dhcp4")} "$@"').chmod(0o755)
        monkeypatch.setenv("PATH", name, prepend=":")
        yield home


@pytest.mark.parametrize(("owner", "mode"), [("root", 0o644), ("nobody", 0o640), ("nobody", 0o600)])
def test_a_confined_kea_checks_files_in_its_private_directory(confined_kea_home: Path, owner: str, mode: int) -> None:
    home = confined_kea_home / "kea"
    configuration = write(home / "kea.conf", f'{{"Dhcp4": {{"subnet4": <?include "{home}/file"?>}}}}')
    candidate = write(home / ".file.new", SUBNETS)
    for path, user, permissions in [(home, "nobody", 0o750), (configuration, owner, mode), (candidate, owner, mode)]:
        shutil.chown(path, user, pwd.getpwnam(user).pw_gid)
        path.chmod(permissions)
    check("kea", configuration, home / "file", candidate)
    write(candidate, SUBNETS.replace("/24", "/33"))
    assert "33" in check("kea", configuration, home / "file", candidate, code=1)


@pytest.mark.parametrize("layout", ["included", "included link", "main", "new main", "main link"])
def test_kea_checks_the_candidate_in_each_layout(tmp_path: Path, layout: str) -> None:
    configuration = file = tmp_path / "kea.conf"
    text = f'{{"subnet4": {SUBNETS}}}'
    if "included" in layout:
        file = tmp_path / "dhcp4.json"
        write(configuration, f'{{"Dhcp4": <?include "{file}"?>}} // Büro')
    else:
        text = f'{{"Dhcp4": {text}}}'
    if "link" in layout:
        file.symlink_to("elsewhere/target")
    if "new" not in layout:
        write(file.resolve(), "not JSON")
    candidate = write(file.resolve().with_name(".file.new"), text)
    check("kea", configuration, file, candidate)
    write(candidate, text.replace('"id"', '"no-such-key"'))
    assert "no-such-key" in check("kea", configuration, file, candidate, code=1)


@pytest.mark.parametrize("server", ["bind", "knot", "nsd"])
def test_a_zone_may_be_a_link_and_contain_latin_1(tmp_path: Path, server: str) -> None:
    file = tmp_path / "zone"
    file.symlink_to(write(tmp_path / "elsewhere/target", "not a zone"))
    texts = {
        "bind": f'zone "example.org" {{ type primary; file "{file}"; }};',
        "knot": f'database:\n  storage: "{tmp_path}"\nzone:\n  - domain: example.org\n    file: "{file}"',
        "nsd": f'zone:\n  name: example.org\n  zonefile: "{file}"',
    }
    configuration = write(tmp_path / "server.conf", texts[server] + " # Büro")
    zone = "; Büro\n$ORIGIN example.org. ; Büro\n$TTL 60\n" + (EXAMPLES / "example.org.static").read_text()
    candidate = write(tmp_path / "elsewhere/.target.new", zone)
    check(server, configuration, file, candidate)
    write(candidate, zone + "broken A Büro")
    assert ".target.new" in check(server, configuration, file, candidate, code=1)


def check_dnsmasq(home: Path, lines: str, subnets: str = "10.20.0.0/23", code: int = 0) -> str:
    configuration = write(home / "dnsmasq.conf", f"dhcp-optsfile={home}/options\ndhcp-hostsfile={home}/hosts\n{lines}")
    options = []
    for subnet in map(ipaddress.IPv4Network, subnets.split()):
        tag = f"ipamd-{subnet[0]}-{subnet.prefixlen}"
        options += [f"# needs: dhcp-range=set:{tag},{subnet[0]},static,{subnet.netmask}", f"tag:{tag},option:router,{subnet[1]}"]
    return check("dnsmasq", configuration, home / "options", write(home / ".options.new", "\n".join(options)), code=code)


@pytest.mark.parametrize(
    "lines",
    [
        NEEDED,
        f"{NEEDED}\n#{OUTDATED}",
        f"{NEEDED}\ndhcp-range=10.20.2.0,10.20.2.9\ndhcp-range=2001:db8::,ra-only\ndhcp-range=10.20.0.0,proxy",
        "dhcp-range=set:ipamd-10.20.0.0-23,10.20.1.10,10.20.1.20,12h",
        "dhcp-range=tag:eth0,set:ipamd-10.20.0.0-23,10.20.1.10,10.20.1.20,255.255.254.0,10.20.1.255,12h",
        "  dhcp-range = set:ipamd-10.20.0.0-23, 10.20.0.0, static, 255.255.254.0  # Büro",
        "dhcp-range=ipamd-10.20.0.0-23,10.20.0.0,static",
    ],
)
def test_dnsmasq_passes_with_ranges_that_match(tmp_path: Path, lines: str) -> None:
    printed = check_dnsmasq(tmp_path, lines)
    # ipamd has no dynamic range here.
    assert printed.count("warning") == printed.count("ipamd may give other hosts") == lines.count("10.20.1.10")


@pytest.mark.parametrize(
    "lines",
    [
        OUTDATED,
        NEEDED.replace("254", "255"),
        NEEDED.replace("set:", "tag:"),
        f"{NEEDED}\ndhcp-range=10.20.1.250,10.20.1.254",
        "dhcp-range=set:ipamd-10.20.0.0-22,10.20.3.10,10.20.3.20",
        "dhcp-range=set:ipamd-10.0.0.0-8,10.0.0.0,static,255.0.0.0",
    ],
)
def test_dnsmasq_fails_with_the_line_that_a_subnet_needs(tmp_path: Path, lines: str) -> None:
    printed = check_dnsmasq(tmp_path, lines, code=1)
    assert NEEDED in printed
    assert lines.splitlines()[-1] in printed


@pytest.mark.parametrize("lines", ["", "dhcp-range=10.19.255.1,10.19.255.9", OUTDATED.replace("10.20.0", "10.20.2")])
def test_a_subnet_without_a_range_gets_a_warning(tmp_path: Path, lines: str) -> None:
    other = "dhcp-range=set:ipamd-192.168.0.0-24,192.168.0.0,static"
    for printed in check_dnsmasq(tmp_path, lines), check_dnsmasq(tmp_path, f"{lines}\n{other}", "10.20.0.0/23 192.168.0.0/24"):
        assert [line.split()[-1] for line in printed.splitlines() if line.startswith("warning: ")] == [NEEDED]


@pytest.mark.parametrize(
    ("line", "read", "ignored"),
    [
        ("conf-file=DIR/a", "a", "b"),
        ('conf-file="DIR/a b"', "a b", "a"),
        ("conf-dir=DIR", "a", ".a a~ #a# below/a"),
        ("conf-dir=DIR,.bak,.old", "a", "a.bak a.old"),
        ("conf-dir=DIR/,*.conf,*.cfg", "a.conf", "a a.conf.bak"),
    ],
)
def test_ranges_count_in_the_files_that_dnsmasq_reads(tmp_path: Path, line: str, read: str, ignored: str) -> None:
    for name in ignored.split():
        write(tmp_path / "more" / name, f"{OUTDATED}\nno-such-option")
    # dnsmasq reads each file once, so a file may include itself.
    include = f"conf-file={tmp_path}/nested"
    write(tmp_path / "nested", f"{include}\n{line.replace('DIR', f'{tmp_path}/more')}")
    write(tmp_path / "more" / read, NEEDED)
    assert "warning" not in check_dnsmasq(tmp_path, include)
    write(tmp_path / "more" / read, OUTDATED)
    assert NEEDED in check_dnsmasq(tmp_path, include, code=1)


def test_new_hosts_are_checked_against_the_options_that_will_be_served(tmp_path: Path) -> None:
    check_dnsmasq(tmp_path, OUTDATED, code=1)
    options = (tmp_path / ".options.new").rename(tmp_path / "options")
    paths = (tmp_path / "dnsmasq.conf", tmp_path / "hosts", write(tmp_path / ".hosts.new", "02:00:00:00:00:10,10.20.0.10"))
    assert NEEDED in check("dnsmasq", *paths, code=1)
    check("dnsmasq", *paths, options, write(tmp_path / ".options.new", f"# needs: {OUTDATED}"))


def test_an_older_kea_warns_of_the_names_that_get_its_suffix(tmp_path: Path) -> None:
    file = tmp_path / "subnets"
    text = f'{{"Dhcp4": {{"ddns-qualifying-suffix": "Dyn.example.org", "subnet4": <?include "{file}"?>}}}}'
    is_older = subprocess.check_output(["kea-dhcp4", "-v"], text=True) < "3.0"
    for name, is_suffixed in [("web.example.org.", is_older), ("web.dyn.example.org.", False)]:
        host = f'{{"hw-address": "02:00:00:00:00:10", "hostname": "{name}"}}'
        candidate = write(tmp_path / "new", f'[\n{{"subnet": "10.20.0.0/24", "id": 1, "reservations": [\n{host}]}}]')
        printed = check("kea", write(tmp_path / "kea.conf", text), file, candidate)
        assert ("warning: subnet 10.20.0.0/24: this Kea appends" in printed) == is_suffixed
