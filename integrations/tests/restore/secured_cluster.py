"""Three nodes with TLS and tokens, which keep their URLs across a restore."""

import itertools
import re
import secrets
import shutil
import ssl
from contextlib import suppress
from datetime import datetime

from launcher import NO_RESPONSE, Api, attempts

from .node import HOST, Installation


class SecuredCluster(Installation):
    def __init__(self, directory):
        super().__init__(directory, "https", 3)
        self.ipamd("cert", "ca", "ca")
        self.ipamd("cert", "node", "ca", "node", "--host", HOST)
        ca_file, token_file = directory / "ca/node/ca.crt", directory / "token"
        token, tls = secrets.token_hex(32), ssl.create_default_context(cafile=ca_file)
        self.apis = {node: Api(f"https://{address}", token, tls) for node, address in self.addresses.items()}
        token_file.touch(0o600)
        token_file.write_text(token)
        self.cni_connection |= {"caFile": str(ca_file), "tokenFile": str(token_file)}
        self.environment |= {"IPAMCTL_CA_FILE": str(ca_file), "IPAMCTL_TOKEN_FILE": str(token_file)}
        # A debug build then starts faster.
        self.environment["IPAM_SMALL_WAL_SEGMENTS"] = "1"
        self.session = Session(self)

    def ipamd(self, *arguments):
        done = self.run("ipamd", *arguments)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def form(self):
        self.start()
        # A new cluster stays at the first state version if a member answers late, as on a starved machine.
        for _ in attempts("the newest state version is active"):
            if self.request("POST", "cluster/upgrade")[0] == 200:
                return

    def start(self):
        """Starts the nodes that are down, and waits until each serves linearizable reads."""
        flags = ["--tls-cert", "ca/node", "--peer-cert", "ca/node", "--bootstrap-token-file", "token"]
        down = self.addresses.keys() - self.processes.keys()
        for node in down:
            self.serve(node, f"node-{node}", *flags)
        for node in down:
            self.apis[node].wait_until_ready(self.processes[node])

    def check_running(self):
        for process in self.processes.values():
            process.check_running()

    def kill_leader(self):
        """Restarts the previous victim first, to keep a quorum."""
        self.start()
        for _ in attempts("a node leads"):
            if leader := self.request("GET", "cluster")[1].get("leader"):
                self.processes.pop(leader).kill()
                return leader

    def destroy(self):
        self.kill()
        self.session.close()
        for node in self.addresses:
            if (data := self.directory / f"node-{node}").exists():
                shutil.rmtree(data)

    def restore(self, source):
        """Starts a new cluster from a continuous backup, and returns the time up to which it is said to be complete."""
        report = self.ipamd("restore", "--from", source, "--data-dir", "node-1")
        self.start()
        return stated_time(report)

    def request(self, method, path, body=None):
        """Repeats the request until its outcome is known."""
        for attempt, _ in enumerate(attempts(f"{method} {path}")):
            status, answer = self.session.send(method, path, body)
            if attempt > 0 and (method, status) == ("DELETE", 404):
                return 200, {"status": {}}
            if status:
                return status, answer
            self.check_running()


class Session:
    """One thread's connection, which moves to the next node after a failure."""

    def __init__(self, cluster, nodes=(1, 2, 3)):
        self.cluster, self.nodes, self.connection = cluster, itertools.cycle(nodes), None

    def send(self, method, path, body=None):
        """The status and the body of the response. Both are None if the outcome is unknown."""
        if not self.connection:
            self.api = self.cluster.apis[next(self.nodes)]
            self.connection = self.api.connect()
        with suppress(*NO_RESPONSE):
            status, answer = self.api.exchange(self.connection, method, path, body)
            if status not in (503, 504) or answer["code"] == "pool_closed":
                return status, answer
        self.close()
        return None, None

    def close(self):
        if self.connection:
            self.connection.close()
        self.connection = None


def stated_time(report):
    found = re.search(r"Complete: +up to (\S+Z)", report)
    assert found, report
    return datetime.fromisoformat(found[1]).timestamp()
