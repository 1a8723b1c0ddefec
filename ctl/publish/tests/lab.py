"""Real servers that a test starts one by one, and the `publish.toml` that feeds them.

BIND listens on loopback. Kea and dnsmasq each have a network namespace, and each DHCP client has an interface on its link.
BIND and dnsmasq run as `nobody`, so all files are in the tests' own `/run`: only root can enter pytest's directories.
"""

import json
import shutil
import socket
import subprocess
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any

import pytest
from harness import PATIENCE_SECONDS, Tenant, run, until
from launcher import Process

HOME = Path("/run/lab")
KEA_SOCKET = HOME / "kea/socket"
DNS_PORT = 5301
APEX = "@ SOA ns.example.net. hostmaster.example.net. 1 1h 10m 2w 60\n@ NS ns.example.net.\n"
# Kea forgets these leases when it reloads.
KEA_BASE = {
    "interfaces-config": {"interfaces": ["*"]},
    "lease-database": {"type": "memfile", "persist": False},
    "control-socket": {"socket-type": "unix", "socket-name": str(KEA_SOCKET)},
}
SCRIPTS = {
    "lease": '[ "$1" != bound ] || exec env',
    "hup": 'read -r pid <"$1.pid"; kill -HUP "$pid"',
    "stop-dnsmasq": """
        [ -e dnsmasq.pid ] || exit 0
        read -r pid <dnsmasq.pid; rm dnsmasq.pid; kill -KILL "$pid"
        while grep -qs '^State:.[^Z]' "/proc/$pid/status"; do sleep 0.01; done""",
    "restart-dnsmasq": "./stop-dnsmasq; exec nsenter --net=/run/netns/lab-dnsmasq dnsmasq --conf-file=dnsmasq.conf",
}


@pytest.fixture(name="lab")
def lab_fixture(tenant: Tenant, monkeypatch: pytest.MonkeyPatch) -> Iterator["Lab"]:
    for name in ("KEA_PIDFILE_DIR", "KEA_DHCP_DATA_DIR", "KEA_CONTROL_SOCKET_DIR"):
        monkeypatch.setenv(name, str(KEA_SOCKET.parent))
    monkeypatch.setenv("KEA_LOCKFILE_DIR", "none")
    lab = Lab(tenant)
    yield lab
    lab.close()


@dataclass(frozen=True)
class Lease:
    """What a host configures. `variables` has everything that udhcpc received."""

    address: str
    gateway: str | None = None
    name_servers: str = ""
    domain: str = ""
    search: str = ""
    routes: tuple[tuple[str, str], ...] = ()
    mtu: int | None = None
    variables: dict[str, str] = field(default_factory=dict, compare=False, repr=False)

    @classmethod
    def received(cls, variables: dict[str, str]) -> "Lease":
        words = variables.get("staticroutes", "").split()
        routes = dict(zip(words[::2], words[1::2], strict=True))
        # RFC 3442: a client that gets classless routes ignores the router option.
        gateway = routes.pop("0.0.0.0/0", None) if routes else variables.get("router")
        dns = (variables.get(name, "") for name in ("dns", "domain", "search"))
        mtu = int(variables["mtu"]) if "mtu" in variables else None
        return cls(f"{variables['ip']}/{variables['mask']}", gateway, *dns, tuple(routes.items()), mtu, variables)

    @classmethod
    def promised(cls, status: dict[str, Any]) -> "Lease":
        """The IPv4 part of a claim's status."""
        gateway, dns = status.get("gateway"), status.get("dns", {})
        routes = {it["dst"]: next_hop(it, gateway) for it in status.get("routes", []) if ":" not in it["dst"]}
        gateway = routes.pop("0.0.0.0/0", gateway)
        name_servers = " ".join(it for it in dns.get("nameservers", []) if ":" not in it)
        domain, search = dns.get("domain", ""), " ".join(dns.get("search", []))
        return cls(status["address"], gateway, name_servers, domain, search, tuple(routes.items()), status.get("mtu"))


class Lab:
    """Until `verify` is called, the outputs have only the keys that the test names, and `start` loads the files."""

    def __init__(self, tenant: Tenant) -> None:
        self.tenant = tenant
        self.outputs: dict[str, dict[str, Any]] = {}
        self.processes: dict[str, Process] = {}
        self.links: dict[str, set[str]] = {}
        self.server_address = "10.20.0.2/24"
        self.kea_configuration = "kea.conf"
        for directory, mode in ((HOME, 0o755), (HOME / "bind", 0o777), (KEA_SOCKET.parent, 0o750)):
            directory.mkdir()
            directory.chmod(mode)
        for name, text in SCRIPTS.items():
            write(name, f"#!/bin/sh\ncd {HOME}\n{text}\n").chmod(0o755)

    def add_zone(self, name: str = "example.org", static: str = APEX, original: str = "", **keys: Any) -> None:
        zone = {"name": name, "static_file": f"{name}.static", "file": f"{name}.zone"} | keys
        if original:
            zone["original_file"] = write(f"{name}.original", original).name
        else:
            write(zone["static_file"], static)
        self.outputs.setdefault("dns", {"zones": []})["zones"].append(zone)

    def add_kea(self, settings: dict[str, Any] | None = None, **keys: Any) -> None:
        """Publishes the value of `subnet4`."""
        self.outputs["kea"] = {"file": "kea.published"} | keys
        text = json.dumps({"Dhcp4": KEA_BASE | (settings or {}) | {"subnet4": "SUBNETS"}})
        write("kea.conf", text.replace('"SUBNETS"', f'<?include "{HOME}/kea.published"?>'))

    def add_kea_original(self, original: str) -> None:
        """Publishes a whole configuration."""
        write("kea.original", original)
        self.outputs["kea"] = {"file": "kea.published", "original_file": "kea.original", "static_file": "kea.static"}
        self.kea_configuration = "kea.published"

    def add_dnsmasq(self, **keys: Any) -> None:
        self.outputs["dnsmasq"] = {"file": "dnsmasq.hosts", "options_file": "dnsmasq.options"} | keys
        declare_dnsmasq_subnets(["10.20.0.0/24"])

    def verify(self) -> None:
        """From now on `publish` reloads the servers, and asks BIND and Kea what they serve."""
        has_host_tags = self.outputs.get("dnsmasq", {}).get("host_tags")
        rndc = ["rndc", "-s", "127.0.0.1", "-k", f"{HOME}/rndc.key"]
        keys = {
            "dns": {"server": f"127.0.0.1:{DNS_PORT}", "reload": [*rndc, "reload", "{zone}"]},
            "kea": {"control_socket": str(KEA_SOCKET), "reload": [f"{HOME}/hup", "kea"]},
            "dnsmasq": {"reload": [f"{HOME}/restart-dnsmasq"] if has_host_tags else [f"{HOME}/hup", "dnsmasq"]},
        }
        for kind, output in self.outputs.items():
            output.update(keys[kind])

    def ctl(self, *words: str | Path, code: int | None = 0, umask: int = 0o022) -> subprocess.CompletedProcess[str]:
        """Runs `ipamctl`, and prints a transcript for the report of a failed test. `code=None` accepts any exit code."""
        command = [*self.tenant.command, *words]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, cwd=HOME, umask=umask, input="")
        print("$ ipamctl", *words, f"\n{done.stdout}{done.stderr}", end="")
        assert code in (None, done.returncode), f"exit code {done.returncode}: {done.stdout}{done.stderr}"
        return done

    def read(self, path: str) -> Any:
        return self.tenant.cluster.get(f"tenants/{self.tenant.name}/{path}")

    def promised(self, claim: str) -> Lease:
        return Lease.promised(self.read(f"claims/{claim}")["status"])

    def claim_at(self, address: str) -> str:
        (name,) = (it["name"] for it in self.read("claims")["items"] if it["status"]["allocatedCIDR"] == f"{address}/32")
        return name

    def write_configuration(self) -> Path:
        lines = []
        for kind, output in self.outputs.items():
            keys = {"tenant": self.tenant.name, "check": []} | output
            lines += [f"[[{kind}]]", *(f"{key} = {toml(value)}" for key, value in keys.items())]
        return write("publish.toml", "\n".join(lines))

    def publish(self, *flags: str, **options: Any) -> subprocess.CompletedProcess[str]:
        return self.ctl("publish", self.write_configuration(), *flags, **options)

    def serve(self) -> str:
        """Publishes, starts the servers on the new files, and returns the messages."""
        messages = self.publish().stderr
        self.start()
        return messages

    def start(self) -> None:
        """Starts or restarts the server of each output."""
        for kind in self.outputs:
            {"dns": self.start_bind, "kea": self.start_kea, "dnsmasq": self.start_dnsmasq}[kind]()

    def start_bind(self, file_key: str = "file") -> None:
        write("rndc.key", run("tsig-keygen", "rndc-key"))
        zones = (f'zone "{it["name"]}" {{ type primary; file "{HOME / it[file_key]}"; }};' for it in self.outputs["dns"]["zones"])
        text = f"""
            options {{
                recursion no; dnssec-validation no; notify no; pid-file none; session-keyfile none; directory "{HOME}/bind";
                listen-on port {DNS_PORT} {{ 127.0.0.1; }}; listen-on-v6 {{ none; }}; allow-transfer {{ 127.0.0.1; }};
            }};
            include "{HOME}/rndc.key";
            controls {{ inet 127.0.0.1 allow {{ 127.0.0.1; }} keys {{ rndc-key; }}; }};
            {" ".join(zones)}
        """
        self.spawn("bind", " running\n", "named", "-g", "-n1", "-unobody", "-c", write("named.conf", text))

    def start_kea(self, file: str = "") -> None:
        self.connect("kea")
        command = ("kea-dhcp4", "-c", HOME / (file or self.kea_configuration))
        self.spawn("kea", "DHCP4_STARTED", "nsenter", "--net=/run/netns/lab-kea", *command)

    def start_dnsmasq(self) -> None:
        self.connect("dnsmasq")
        run(HOME / "restart-dnsmasq")

    def spawn(self, name: str, ready: str, *command: str | Path) -> None:
        if name in self.processes:
            self.processes[name].kill()
        process = self.processes[name] = Process(write(f"{name}.log", ""), *command)
        write(f"{name}.pid", f"{process.pid}\n")
        until(lambda: ready in process.printed() or process.poll() is not None)
        assert process.poll() is None, process.printed()

    def connect(self, server: str) -> None:
        if server in self.links:
            return
        name = f"lab-{server}"
        run("ip", "netns", "add", name)
        run("ip", "link", "add", name, "up", "type", "veth", "peer", "name", "eth0", "netns", name)
        self.links[server] = set()
        inside = ("nsenter", f"--net=/run/netns/{name}", "ip")
        run(*inside, "address", "add", self.server_address, "dev", "eth0")
        run(*inside, "link", "set", "eth0", "up")
        # Kea opens no socket on an interface that is not running yet.
        until(lambda: "state UP" in run(*inside, "link", "show", "eth0"))

    def lease(self, server: str, mac: str, *flags: str, link: str = "") -> Lease | None:
        """What udhcpc gets. `link` is an address in the client's subnet, if the server has none there (RFC 3011)."""
        interface = server[0] + mac.replace(":", "")
        if mac not in self.links[server]:
            run("ip", "link", "add", interface, "link", f"lab-{server}", "address", mac, "up", "type", "macvlan")
            self.links[server].add(mac)
        command = ["busybox", "udhcpc", "-fqnB", "-t2", "-T1", "-i", interface, "-s", f"{HOME}/lease", *flags]
        command += ["-Osearch", "-Ostaticroutes", "-Omtu"] + ([f"-x0x76:{ip_address(link).packed.hex()}"] if link else [])
        printed = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS).stdout
        variables = dict(line.split("=", 1) for line in printed.splitlines() if "=" in line and line[0].islower())
        return Lease.received(variables) if variables else None

    def close(self) -> None:
        for process in self.processes.values():
            process.kill()
        run(HOME / "stop-dnsmasq")
        for server in self.links:
            run("ip", "link", "delete", f"lab-{server}")
            run("ip", "netns", "delete", f"lab-{server}")
        for pattern in ("*.log", "*.static", "*.zone", "kea.published", "dnsmasq.[ho]*"):
            for file in HOME.glob(pattern):
                print(f"--- {file.name}\n{file.read_text(errors='replace')[-4000:]}")
        shutil.rmtree(HOME)


def write(name: str, text: str) -> Path:
    """Writes Latin-1, which old zone files use."""
    (HOME / name).write_text(text, encoding="latin-1")
    (HOME / name).chmod(0o644)
    return HOME / name


def declare_dnsmasq_subnets(subnets: Iterable[str]) -> None:
    lines = ["port=0", "interface=eth0", "dhcp-authoritative", "leasefile-ro", "user=nobody"]
    files = {"pid-file": "pid", "log-facility": "log", "dhcp-hostsfile": "hosts", "dhcp-optsfile": "options"}
    lines += [f"{key}={HOME}/dnsmasq.{suffix}" for key, suffix in files.items()]
    for it in map(ip_network, subnets):
        lines.append(f"dhcp-range=set:ipamd-{it[0]}-{it.prefixlen},{it[0]},static,{it.netmask}")
    write("dnsmasq.conf", "\n".join(lines) + "\n")


def dig(*questions: str) -> list[str]:
    return sorted(run("dig", "@127.0.0.1", "-p", str(DNS_PORT), "+short", *questions).splitlines())


def transfer(*zones: str) -> set[tuple[str, ...]]:
    """The name, TTL, type and value of each record, without the serials."""
    questions = (word for zone in zones for word in (zone, "AXFR"))
    printed = run("dig", "@127.0.0.1", "-p", str(DNS_PORT), "+noall", "+answer", *questions)
    assert "Transfer failed" not in printed, printed
    records = set()
    for line in printed.splitlines():
        name, ttl, _, kind, *value = line.split()
        records.add((name.lower(), ttl, kind, " ".join(value[:2] + value[3:] if kind == "SOA" else value)))
    return records


def kea_config_get() -> dict[str, Any]:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(PATIENCE_SECONDS)
        connection.connect(str(KEA_SOCKET))
        connection.sendall(b'{"command": "config-get"}')
        connection.shutdown(socket.SHUT_WR)
        with connection.makefile() as answer:
            return json.load(answer)["arguments"]["Dhcp4"]


def lines_starting(start: str | tuple[str, ...], text: str) -> str:
    return "\n".join(line for line in text.splitlines() if line.startswith(start))


def next_hop(route: dict[str, Any], gateway: str | None) -> str:
    """RFC 3442 writes 0.0.0.0 for a destination on the link."""
    is_on_link = route.get("scope") == 253 or gateway is None
    return route.get("gw", "0.0.0.0" if is_on_link else gateway)


def toml(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key} = {toml(it)}" for key, it in value.items()) + "}"
    return f"[{', '.join(map(toml, value))}]" if isinstance(value, list) else json.dumps(value)
