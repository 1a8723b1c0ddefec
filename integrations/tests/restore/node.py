"""A cluster of one node, which keeps its URL across a restore."""

import http.client
import json
import os
import socket
import subprocess
import time
from contextlib import closing, suppress

# Outgoing connections take their ports on 127.0.0.1, so these stay free while the node is down.
HOST = f"127.0.1.{os.getpid() % 250 + 1}"
TIMEOUT_SECONDS = 120


class Node:
    def __init__(self, directory):
        self.directory, self.process = directory, None
        with socket.create_server((HOST, 0)) as api, socket.create_server((HOST, 0)) as peer:
            self.address, self.peer = (f"{HOST}:{one.getsockname()[1]}" for one in (api, peer))
        self.url = f"http://{self.address}"
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(directory),
            "CHECKPOINT_DISABLE": "1",
            "IPAMCTL_ENDPOINTS": self.url,
        }

    def start(self, data):
        command = ["ipamd", "serve", "--node-id", "1", "--data-dir", data, "--cluster", f"1={self.peer}"]
        command += ["--listen", self.address, "--peer-listen", self.peer, "--request-timeout-ms", "60000"]
        log = self.directory / f"{data}.log"
        with log.open("w") as output:
            self.process = subprocess.Popen(command, cwd=self.directory, env=self.environment, stderr=output)
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            with suppress(ConnectionError):
                if self.request("GET", "tenants?consistency=linearizable")[0] == 200:
                    return
            assert self.process.poll() is None and time.monotonic() < deadline, log.read_text()
            time.sleep(0.05)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def request(self, method, path, body=None):
        """The status and the body of the response."""
        with closing(http.client.HTTPConnection(self.address, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(method, f"/v1/{path}", body and json.dumps(body), {"content-type": "application/json"})
            response = connection.getresponse()
            return response.status, json.load(response)

    def items(self, path):
        status, page = self.request("GET", f"{path}?limit=1000")
        assert status == 200, page
        return page["items"]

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
