"""A secured three-node cluster from `ipamd dev`, whose nodes the tests can kill and restart."""

import os
import signal
import ssl
import subprocess
from pathlib import Path
from typing import Any

from launcher import Api, Dev, Process, attempts


class Cluster:
    def __init__(self, directory: Path, *flags: str) -> None:
        self.directory, self.secrets = directory, directory / "secrets"
        self.dev = Dev("--secure", "--data-dir", directory, *flags)
        self.urls, self.guide = self.dev.urls, self.dev.guide
        assert len(self.urls) == 3, self.guide
        self.commands: dict[int, list[str]] = {}
        self.restarted: dict[int, Process] = {}
        self.tls = ssl.create_default_context(cafile=self.secrets / "ca.crt")
        self.admin = (self.secrets / "admin.token").read_text().strip()

    def stop(self) -> None:
        for process in self.restarted.values():
            process.kill()
        self.dev.stop()

    def api(self, node: int) -> Api:
        return Api(self.urls[node], self.admin, self.tls)

    def request(self, method: str, path: str, body: object = None, node: int = 1) -> Any:
        """Calls the API as the administrator. Reads are linearizable."""
        return self.api(node).call(method, path, body)

    def token(self, name: str, role: str, tenant: str) -> str:
        return str(self.request("POST", "tokens", {"name": name, "roles": [{"role": role, "tenant": tenant}]})["token"])

    def shell(self, command: str) -> None:
        """Runs a command line as a user would paste it."""
        credentials = {"IPAMCTL_CA_FILE": f"{self.secrets}/ca.crt", "IPAMCTL_TOKEN_FILE": f"{self.secrets}/admin.token"}
        done = subprocess.run(["sh", "-c", command], env=os.environ | credentials, capture_output=True, text=True)
        assert done.returncode == 0, f"{command}\n{done.stderr}"

    def kill(self, node: int) -> None:
        """Kills a node and waits for its exit, because the process keeps its ports and its data directory until then."""
        if node in self.restarted:
            self.restarted.pop(node).kill()
            return
        proc_entry = Path(f"/proc/{self.dev.pids[node]}")
        arguments = (proc_entry / "cmdline").read_text().split("\0")[:-1]
        if "--exit-with-parent" in arguments:
            arguments[arguments.index("--exit-with-parent") + 1] = str(os.getpid())
        self.commands[node] = arguments
        os.kill(self.dev.pids[node], signal.SIGKILL)
        for _ in attempts(f"`ipamd dev` has reaped node {node}"):
            if not proc_entry.exists():
                return

    def restart(self, node: int) -> None:
        self.restarted[node] = Process(self.directory / f"node-{node}.log", *self.commands[node])
        self.api(node).wait_until_ready(self.restarted[node])
