"""Processes, a cluster of ipamd, and a tenant with its configuration file."""

import http.client
import json
import os
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

EXAMPLES = Path(__file__).resolve().parents[3] / "deploy/publish"
# For waits whose length is not the subject of the test.
PATIENCE_SECONDS = 30


def run(*command: str | Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, stdin=subprocess.DEVNULL)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def until(read: Callable[[], object], expected: object = True, seconds: float = PATIENCE_SECONDS) -> None:
    deadline = time.monotonic() + seconds
    while (found := read()) != expected and time.monotonic() < deadline:
        time.sleep(0.05)
    assert found == expected


class Process:
    """A program in the background, with its output in a file."""

    def __init__(self, log: Path, *command: str | Path, **environment: str) -> None:
        self.log = log
        with log.open("a") as output:
            self.child = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=os.environ | environment
            )

    def printed(self) -> str:
        return self.log.read_text()

    def wait_for(self, text: str, count: int = 1) -> None:
        until(lambda: self.printed().count(text) >= count or self.printed())

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()


class Cluster:
    """Nodes on loopback. Node N listens on `port` + 10 N."""

    def __init__(self, home: Path, size: int, port: int) -> None:
        self.home = home
        self.ports = {node: port + 10 * node for node in range(1, size + 1)}
        self.members = ",".join(f"{node}=127.0.0.1:{port + 1}" for node, port in self.ports.items())
        self.endpoints = ",".join(f"http://127.0.0.1:{port}" for port in self.ports.values())
        self.nodes: dict[int, Process] = {}

    def start(self) -> None:
        """Starts the nodes that are not running, and waits until all are ready."""
        for node, port in self.ports.items():
            if node not in self.nodes:
                flags = ["--node-id", str(node), "--data-dir", str(self.home / f"node-{node}"), "--cluster", self.members]
                flags += ["--listen", f"127.0.0.1:{port}", "--peer-listen", f"127.0.0.1:{port + 1}"]
                # By default a sync of 200 ms starts an election, which would fail a request of the test.
                flags += ["--profile", "slow-disk"]
                self.nodes[node] = Process(self.home / f"node-{node}.log", "ipamd", "serve", *flags)
        for node in self.ports:
            until(lambda node=node: self.get(node, "readyz") is not None)

    def kill(self, *nodes: int) -> None:
        for node in nodes or list(self.nodes):
            self.nodes.pop(node).kill()

    def leader(self) -> int:
        return int(json.loads(self.get(min(self.nodes), "v1/cluster") or "")["leader"])

    def get(self, node: int, path: str) -> str | None:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.ports[node]}/{path}", timeout=5) as response:
                return str(response.read().decode())
        except (OSError, http.client.HTTPException):
            return None

    def post(self, path: str, body: dict[str, Any]) -> None:
        url = f"http://127.0.0.1:{self.ports[min(self.nodes)]}/v1/{path}"
        request = urllib.request.Request(url, json.dumps(body).encode(), {"content-type": "application/json"})
        try:
            urllib.request.urlopen(request, timeout=PATIENCE_SECONDS).close()
        except urllib.error.HTTPError as error:
            raise AssertionError(error.read().decode()) from error


class Tenant:
    """A new tenant with the pool `lan`, and a directory for its files."""

    def __init__(self, cluster: Cluster, name: str, home: Path) -> None:
        self.cluster, self.name, self.home = cluster, name, home
        self.config = home / "publish.toml"
        self.command = ["ipamctl", "--tenant", name, *(f"--endpoint={url}" for url in cluster.endpoints.split(","))]
        self.followers: list[Process] = []
        cluster.post("tenants", {"name": name})
        self.pool("lan", "10.20.0.0/24", gateway="first", dns={"nameservers": ["192.0.2.1", "2001:db8::53", "192.0.2.2"]})

    def ctl(self, *words: str | Path) -> str:
        return run(*self.command, *words)

    def pool(self, name: str, cidr: str, **fields: Any) -> None:
        body = {"name": name, "cidrs": [cidr], "labels": {"site": "fra"}, "graceSeconds": 3600}
        self.cluster.post(f"tenants/{self.name}/pools", body | {"defaultPrefixLength": 128 if ":" in cidr else 32} | fields)

    def claim(self, name: str, cidr: str, dns_name: str = "", mac: str = "", **fields: Any) -> None:
        """Uses the API, which accepts any label value."""
        labels = {key: value for key, value in {"dns-name": dns_name, "mac": mac}.items() if value}
        cidr += "" if "/" in cidr else "/128" if ":" in cidr else "/32"
        self.cluster.post(f"tenants/{self.name}/claims", {"name": name, "pool": "lan", "cidr": cidr, "labels": labels} | fields)

    def dynamic_range(self, name: str, cidr: str) -> None:
        self.claim(name, cidr, purpose="Reservation", labels={"dhcp-range": "true"})

    def publish(self, *flags: str, code: int = 0) -> str:
        """Publishes once, and returns the messages."""
        done = subprocess.run([*self.command, "publish", self.config, *flags], capture_output=True, text=True, timeout=60)
        assert done.returncode == code, done.stderr
        return done.stderr

    def follow(self, *flags: str, **environment: str) -> Process:
        log = self.home / f"follower-{len(self.followers)}.log"
        self.followers.append(Process(log, *self.command, "publish", "--follow", self.config, *flags, **environment))
        return self.followers[-1]

    def close(self) -> None:
        for follower in self.followers:
            follower.kill()
            print(follower.printed())
