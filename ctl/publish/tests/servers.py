"""The real servers, configured with the examples in deploy/publish, whose paths are moved below the tenant's directory.

BIND's primary and secondary listen on loopback. Kea and dnsmasq each have a network namespace, whose `eth0` is connected to the
interface of the server's name. A DHCP client runs on that interface.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

from harness import EXAMPLES, Tenant, run, until
from launcher import Process

PRIMARY, SECONDARY = 5301, 5302
DHCP_SERVERS = ("kea", "dnsmasq")
# Since 2.6.3, Kea refuses files outside these directories, and a socket in a directory whose mode is not 0750.
KEA_DIRECTORIES = {"KEA_DHCP_DATA_DIR": "var/lib/kea", "KEA_LOG_FILE_DIR": "var/log/kea", "KEA_CONTROL_SOCKET_DIR": "run/kea"}


class Servers:
    def __init__(self, tenant: Tenant) -> None:
        self.tenant, self.home = tenant, tenant.home
        self.processes: dict[str, Process] = {}
        self.namespaces: list[str] = []
        for directory in ("etc/bind", "etc/kea", "var/lib/bind", "var/lib/ipamd-publish", "bin", "secondary"):
            (self.home / directory).mkdir(parents=True)
        for variable, directory in KEA_DIRECTORIES.items():
            (self.home / directory).mkdir(mode=0o750, parents=True)
            # Kea's checker needs them too, whichever publisher runs it.
            os.environ[variable] = str(self.home / directory)
        for path in ("publish.toml", "etc/kea/kea-dhcp4.conf", "etc/dnsmasq.conf"):
            self.copy_example(path)
        for name in ("example.org.static", "reverse.static", "named.conf.local"):
            self.copy_example(f"etc/bind/{name}")
        self.write_bind_configurations()
        # The example's reload commands, for servers that systemd did not start.
        self.write_script("systemctl", f'read -r pid <"{self.home}/${{4%%-*}}.pid"; kill -HUP "$pid"')
        self.write_script("rndc", f'PATH=${{PATH#*:}} exec rndc -s 127.0.0.1 -k {self.home}/rndc.key "$@"')
        self.write_script("lease", '[ "$1" != bound ] || echo "lease $ip/$mask via $router dns $dns"')

    def copy_example(self, path: str) -> None:
        text = (EXAMPLES / Path(path).name).read_text()
        text = re.sub(r"(?<=[\"=])/(etc|run|var)/", rf"{self.home}/\1/", text).replace("/usr/share/ipamd/publish", str(EXAMPLES))
        text = text.replace('"127.0.0.1"', f'"127.0.0.1:{PRIMARY}"')
        (self.home / path).write_text(text.replace('"acme"', f'"{self.tenant.name}"'))

    def write_script(self, name: str, line: str) -> None:
        (self.home / "bin" / name).write_text(f"#!/bin/sh\n{line}\n")
        (self.home / "bin" / name).chmod(0o755)

    def write_bind_configurations(self) -> None:
        (self.home / "rndc.key").write_text(run("tsig-keygen", "rndc-key"))
        common = "recursion no; dnssec-validation no; listen-on-v6 { none; }; pid-file none; session-keyfile none;"
        (self.home / "etc/bind/named.conf").write_text(f"""
            options {{
                {common} directory "{self.home}/var/lib/bind"; listen-on port {PRIMARY} {{ 127.0.0.1; }};
                notify explicit; also-notify {{ 127.0.0.1 port {SECONDARY}; }};
                allow-transfer {{ 127.0.0.1; }}; ixfr-from-differences yes; notify-delay 0;
            }};
            include "{self.home}/rndc.key";
            controls {{ inet 127.0.0.1 allow {{ 127.0.0.1; }} keys {{ rndc-key; }}; }};
            include "{self.home}/etc/bind/named.conf.local";
        """)
        names = re.findall(r'^zone ("[^"]*")', (EXAMPLES / "named.conf.local").read_text(), re.MULTILINE)
        zones = "\n".join(f"zone {name} {{ type secondary; primaries {{ 127.0.0.1 port {PRIMARY}; }}; }};" for name in names)
        (self.home / "secondary/named.conf").write_text(f"""
            options {{ {common} directory "{self.home}/secondary"; listen-on port {SECONDARY} {{ 127.0.0.1; }}; notify no; }};
            controls {{ }};
            {zones}
        """)

    def start(self) -> None:
        """As an operator would: the follower writes the first files, whose reload fails until the servers run."""
        for name in DHCP_SERVERS:
            run("ip", "netns", "add", name)
            self.namespaces.append(name)
            run("ip", "link", "add", name, "up", "type", "veth", "peer", "name", "eth0", "netns", name)
            run("ip", "-n", name, "address", "add", "10.20.0.2/24", "dev", "eth0")
            run("ip", "-n", name, "link", "set", "eth0", "up")
        # Kea's check wants the configured interface to exist where the check runs.
        run("ip", "link", "add", "eth0", "type", "veth", "peer", "name", "unused")
        first = self.follow()
        first.wait_for("the reload failed", count=3)
        first.kill()
        self.spawn("primary", "named", "-g", "-n1", "-c", self.home / "etc/bind/named.conf")
        kea = ("kea-dhcp4", "-c", self.home / "etc/kea/kea-dhcp4.conf")
        paths = {"KEA_PIDFILE_DIR": str(self.home), "KEA_LFC_EXECUTABLE": str(shutil.which("kea-lfc"))}
        self.spawn("kea", "ip", "netns", "exec", "kea", *kea, KEA_LOCKFILE_DIR="none", **paths)
        dnsmasq = ("dnsmasq", "--keep-in-foreground", "--log-facility=-", "--user=root", "--pid-file=", "--leasefile-ro")
        self.spawn("dnsmasq", "ip", "netns", "exec", "dnsmasq", *dnsmasq, f"--conf-file={self.home}/etc/dnsmasq.conf")
        self.processes["primary"].wait_for("all zones loaded")
        self.spawn("secondary", "named", "-g", "-n1", "-c", self.home / "secondary/named.conf")
        self.processes["secondary"].wait_for("transferred serial", count=3)
        self.processes["kea"].wait_for("DHCP4_STARTED")
        self.processes["dnsmasq"].wait_for("dnsmasq.options")
        self.follower = self.follow()
        until(lambda: list(self.home.rglob(".*.reload")), [])

    def follow(self, *flags: str) -> Process:
        return self.tenant.follow(*flags, PATH=f"{self.home}/bin:{os.environ['PATH']}")

    def spawn(self, name: str, *command: str | Path, **environment: str) -> None:
        self.processes[name] = Process(self.home / f"{name}.log", *command, env=os.environ | environment)
        (self.home / f"{name}.pid").write_text(f"{self.processes[name].pid}\n")

    def stop(self) -> None:
        for variable in KEA_DIRECTORIES:
            del os.environ[variable]
        for name, process in self.processes.items():
            process.kill()
            print(f"--- {name}\n{process.printed()[-3000:]}")
        for link in (*self.namespaces, "eth0"):
            run("ip", "link", "delete", link)
        for name in self.namespaces:
            run("ip", "netns", "delete", name)

    def dig(self, *question: str) -> list[str]:
        """The answers of the primary and of the secondary."""
        return [run("dig", "+short", "@127.0.0.1", "-p", str(port), *question).strip() for port in (PRIMARY, SECONDARY)]

    def leases(self, mac: str) -> list[str]:
        """What a client with this MAC address gets from Kea and from dnsmasq; empty if it gets nothing within a second."""
        clients = []
        for name in DHCP_SERVERS:
            run("ip", "link", "set", name, "address", mac)
            command = ["busybox", "udhcpc", "-fqn", "-t1", "-T1", "-i", name, "-s", str(self.home / "bin/lease")]
            clients.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        return [client.communicate(timeout=30)[0].strip().removeprefix("lease ") for client in clients]
