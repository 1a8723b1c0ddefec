"""A cluster of one node, which keeps its URL across a restore, and what it shares with larger clusters."""

import os
import signal
import subprocess
from urllib.parse import urlencode

from launcher import TIMEOUT_SECONDS, Api, Process, serve, unused_addresses

# Outgoing connections take their ports on 127.0.0.1, so these stay free while the node is down.
HOST = f"127.0.1.{os.getpid() % 250 + 1}"


class Installation:
    """The processes and files of a cluster, and the settings of its clients. A subclass adds `start` and `request`."""

    def __init__(self, directory, scheme, size):
        self.directory, self.processes = directory, {}
        addresses = unused_addresses(HOST, 2 * size)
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
        place = self.directory / f"{data}.log", node, data, self.addresses[node], self.peers
        self.processes[node] = serve(*place, "--request-timeout-ms=60000", *flags, cwd=self.directory, env=self.environment)

    def kill(self):
        for process in self.processes.values():
            process.send_signal(signal.SIGKILL)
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
        return Process(self.directory / log, *command, cwd=self.directory, env=self.environment)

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
        self.api = Api(f"http://{self.addresses[1]}")

    def start(self, data):
        self.serve(1, data)
        self.api.wait_until_ready(self.processes[1])

    def request(self, method, path, body=None):
        return self.api.send(method, path, body)
