"""A cluster of one node, which keeps its URL across a restore, and what it shares with larger clusters."""

import http.client
import json
import os
import socket
import subprocess
import time
from contextlib import ExitStack, closing, suppress
from urllib.parse import urlencode

# Outgoing connections take their ports on 127.0.0.1, so these stay free while the node is down.
HOST = f"127.0.1.{os.getpid() % 250 + 1}"
TIMEOUT_SECONDS = 120


class Installation:
    """The processes and files of a cluster, and the settings of its clients. A subclass adds `start` and `request`."""

    def __init__(self, directory, scheme, size):
        self.directory, self.processes = directory, {}
        addresses = unused_addresses(2 * size)
        self.addresses, self.peers = dict(enumerate(addresses[:size], 1)), dict(enumerate(addresses[size:], 1))
        urls = [f"{scheme}://{address}" for address in self.addresses.values()]
        self.cni_connection = {"endpoints": urls}
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(directory),
            "CHECKPOINT_DISABLE": "1",
            "IPAMCTL_ENDPOINTS": ",".join(urls),
        }

    def serve(self, node, data, *flags):
        members = ",".join(f"{member}={peer}" for member, peer in self.peers.items())
        command = ["ipamd", "serve", "--node-id", str(node), "--data-dir", data, "--cluster", members]
        command += ["--listen", self.addresses[node], "--peer-listen", self.peers[node], "--request-timeout-ms", "60000"]
        self.processes[node] = self.spawn(f"{data}.log", *command, *flags)

    def kill(self):
        for process in self.processes.values():
            process.kill()
        while self.processes:
            self.processes.popitem()[1].wait()

    def items(self, path):
        items, query = [], {"limit": 1000, "consistency": "linearizable"}
        while True:
            status, page = self.request("GET", f"{path}?{urlencode(query)}")
            assert status == 200, page
            items += page["items"]
            if not page.get("nextPageToken"):
                return items
            query["pageToken"] = page["nextPageToken"]

    def spawn(self, log, *command):
        with (self.directory / log).open("a") as output:
            return subprocess.Popen(command, cwd=self.directory, env=self.environment, stderr=output)

    def run(self, *command, stdin="", **environment):
        return subprocess.run(
            command,
            input=stdin,
            cwd=self.directory,
            env=self.environment | environment,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_SECONDS,
        )


class Node(Installation):
    def __init__(self, directory):
        super().__init__(directory, "http", 1)

    def start(self, data):
        self.serve(1, data)
        for _ in attempts("the node is ready"):
            with suppress(ConnectionError):
                if self.request("GET", "tenants?consistency=linearizable")[0] == 200:
                    return
            assert self.processes[1].poll() is None, (self.directory / f"{data}.log").read_text()

    def request(self, method, path, body=None):
        with closing(http.client.HTTPConnection(self.addresses[1], timeout=TIMEOUT_SECONDS)) as connection:
            return exchange(connection, method, path, body)


def exchange(connection, method, path, body, **headers):
    """The status and the body of the response."""
    connection.request(method, f"/v1/{path}", body and json.dumps(body), {"content-type": "application/json"} | headers)
    response = connection.getresponse()
    return response.status, json.load(response)


def attempts(goal):
    """Paces a loop that waits for something, and fails it at the deadline."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        yield
        time.sleep(0.05)
    raise AssertionError(f"timed out: {goal}")


def unused_addresses(count):
    with ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server((HOST, 0))) for _ in range(count)]
        return [f"{HOST}:{listener.getsockname()[1]}" for listener in listeners]
