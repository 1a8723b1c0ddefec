"""A cluster of ipamd, and a tenant with its configuration file."""

import os
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from launcher import Api, Process, serve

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


class Cluster:
    """Nodes on loopback. Node N listens on `port` + 10 N."""

    def __init__(self, home: Path, size: int, port: int) -> None:
        self.home = home
        self.ports = {node: port + 10 * node for node in range(1, size + 1)}
        self.apis = {node: Api(f"http://127.0.0.1:{port}") for node, port in self.ports.items()}
        self.endpoints = ",".join(api.url for api in self.apis.values())
        self.nodes: dict[int, Process] = {}

    def start(self) -> None:
        """Starts the nodes that are not running, and waits until all are ready."""
        peers = {node: f"127.0.0.1:{port + 1}" for node, port in self.ports.items()}
        for node in self.ports.keys() - self.nodes.keys():
            log, data = self.home / f"node-{node}.log", self.home / f"node-{node}"
            # By default a sync of 200 ms starts an election, which would fail a request of the test.
            self.nodes[node] = serve(log, node, data, f"127.0.0.1:{self.ports[node]}", peers, "--profile=slow-disk")
        for node, api in self.apis.items():
            api.wait_until_ready(self.nodes[node])

    def kill(self, *nodes: int) -> None:
        for node in nodes or list(self.nodes):
            self.nodes.pop(node).kill()

    def restore(self, backup: Path) -> None:
        """Replaces the data of a cluster of one node. Its pools are closed afterwards."""
        self.kill()
        shutil.rmtree(self.home / "node-1")
        run("ipamd", "restore", "--from", backup, "--data-dir", self.home / "node-1")
        self.start()

    def leader(self) -> int:
        return int(self.get("cluster")["leader"])

    def get(self, path: str) -> Any:
        return self.apis[min(self.nodes)].call("GET", path)

    def post(self, path: str, body: dict[str, Any]) -> None:
        self.apis[min(self.nodes)].call("POST", path, body)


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
        command = [*self.command, "publish", "--follow", self.config, *flags]
        self.followers.append(Process(log, *command, env=os.environ | environment))
        return self.followers[-1]

    def close(self) -> None:
        for follower in self.followers:
            follower.kill()
            print(follower.printed())
