"""The commands under "Copies" in docs/reference/backups.md, repeated while the follower writes."""

import itertools
import re
import shlex
import socket
import threading
import time
from contextlib import suppress
from datetime import datetime
from pathlib import Path

import pytest
from launcher import attempts, unused_addresses
from restore.node import HOST, Node

pytestmark = pytest.mark.smoke

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/backups.md"
TARGETS = [("rsync", "local"), ("rclone", "local"), ("rclone", "webdav"), ("rclone", "s3")]


class Source:
    """A node that gets claims all the time, and its follower."""

    def __init__(self, directory):
        self.node, self.follower, self.servers = Node(directory), None, []
        self.is_stopped = threading.Event()
        self.client = threading.Thread(target=self.claim)

    def start(self):
        self.node.start("data")
        self.node.request("POST", "tenants", {"name": "acme"})
        self.node.request("POST", "tenants/acme/pools", {"name": "hosts", "cidrs": ["10.0.0.0/8"]})
        self.client.start()

    def claim(self):
        for number in itertools.takewhile(lambda _: not self.is_stopped.wait(0.02), itertools.count()):
            self.node.request("POST", "tenants/acme/claims", {"name": f"host-{number}", "pool": "hosts"})

    def follow(self, keep_for):
        """Starts the follower anew, which begins a log file."""
        if self.follower:
            self.follower.terminate()
            self.follower.wait()
        self.follower = self.node.spawn("follower.log", "ipamctl", "cluster", "backup", "--follow", "b", "--keep-for", keep_for)

    def await_mark(self):
        """Returns the time of this call, once the backup reaches it."""
        called = time.time()
        for _ in attempts("the follower reports a mark"):
            reported = self.node.request("GET", "cluster")[1].get("backup", {}).get("completeUntil")
            if reported and datetime.fromisoformat(reported).timestamp() > called:
                return called

    def serve(self, protocol):
        """Returns the name under which rclone or rsync writes to the directory `remote/copy`."""
        (self.node.directory / "remote/copy").mkdir(parents=True)
        if protocol == "local":
            return "remote/copy"
        (address,) = unused_addresses(HOST, 1)
        flags = ["--auth-key", "test-key,test-secret"] if protocol == "s3" else []
        self.servers.append(self.node.spawn("server.log", "rclone", "serve", protocol, "remote", "--addr", address, *flags))
        settings = {"TYPE": protocol, "URL": f"http://{address}", "ENDPOINT": f"http://{address}", "PROVIDER": "Rclone"}
        settings |= {"ACCESS_KEY_ID": "test-key", "SECRET_ACCESS_KEY": "test-secret"}
        self.node.environment |= {f"RCLONE_CONFIG_REMOTE_{name}": value for name, value in settings.items()}
        for _ in attempts("rclone listens"):
            with suppress(ConnectionError), socket.create_connection(tuple(address.split(":"))):
                return "remote:copy"

    def stop(self):
        self.is_stopped.set()
        if self.client.is_alive():
            self.client.join()
        for process in filter(None, [self.follower, *self.servers]):
            process.kill()
            process.wait()
        self.node.kill()


@pytest.fixture
def source(tmp_path):
    source = Source(tmp_path)
    try:
        source.start()
        yield source
    finally:
        source.stop()


def documented_command(program, target):
    section = PAGE.read_text().split("\n## Copies\n")[1].split("\n## ")[0]
    (command,) = re.findall(rf"^- `({program} [^`]*)`", section, re.MULTILINE)
    return shlex.split(re.sub("(HOST|REMOTE):DIR", target, command).replace("DIR", "b"))


@pytest.mark.parametrize(("program", "protocol"), TARGETS)
def test_each_copy_reaches_the_time_at_which_it_began(source, tmp_path, program, protocol):
    command = documented_command(program, source.serve(protocol))

    def copy_and_check(*check):
        began = source.await_mark()
        copied = source.node.run(*command)
        assert copied.returncode == 0, copied.stderr
        checked = source.node.run("ipamd", *check, "--from", "remote/copy")
        assert checked.returncode == 0, checked.stderr
        complete = re.search(r"Complete: +up to (\S+Z)", checked.stdout + checked.stderr)[1]
        assert datetime.fromisoformat(complete).timestamp() >= began

    for _ in range(2):
        source.follow("7d")
        for _ in range(2):
            copy_and_check("verify")
    assert len(list(tmp_path.glob("remote/copy/*/*.log"))) == 2

    # New full backups replace all files that were copied, before their ends are.
    (first,) = tmp_path.glob("b/*/*.full")
    source.follow("1s")
    for _ in attempts("the first full backup is pruned"):
        if not first.exists():
            break
    # No more pruning, for which rsync exits with 24.
    source.follow("7d")
    copy_and_check("backup", "--to", "copy.backup")
    assert list(tmp_path.glob(f"remote/copy/*/{first.name}"))
