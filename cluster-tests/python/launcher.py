"""Starts `ipamd` processes for the Python tests, and sends requests to them."""

import http.client
import json
import os
import re
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlsplit

# Only a failing test waits this long.
TIMEOUT_SECONDS = 120
# What a request raises if it gets no response.
NO_RESPONSE = (OSError, http.client.HTTPException)

Word = str | Path


def attempts(goal: str) -> Iterator[None]:
    """Paces a loop that waits for something, and fails it at the deadline."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        yield
        time.sleep(0.05)
    raise AssertionError(f"timed out: {goal}")


def unused_addresses(host: str, count: int) -> list[str]:
    with ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server((host, 0))) for _ in range(count)]
        return [f"{host}:{listener.getsockname()[1]}" for listener in listeners]


class Process(subprocess.Popen[bytes]):
    """A program in the background, which appends its output to `log`. The end of a `with` block kills it."""

    def __init__(self, log: Path, *command: Word, cwd: Path | None = None, env: Mapping[str, str] | None = None) -> None:
        self.log = log
        with log.open("a") as output:
            super().__init__(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd=cwd, env=env)

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        self.kill()
        if error_type:
            print(self.printed()[-2000:])

    def kill(self) -> None:
        """Also waits for the exit, which frees the ports and the data directory."""
        super().kill()
        self.wait()

    def printed(self) -> str:
        return self.log.read_text(errors="replace")

    def wait_for(self, text: str, count: int = 1) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while (printed := self.printed()).count(text) < count:
            assert time.monotonic() < deadline, f"timed out: {text!r} is printed {count} times; the output:\n{printed}"
            time.sleep(0.05)

    def check_running(self) -> None:
        assert self.poll() is None, f"the process has exited; the end of {self.log}:\n{self.printed()[-2000:]}"


def serve(
    log: Path,
    node: int,
    data: Word,
    listen: str,
    peers: Mapping[int, str],
    *flags: Word,
    program: Word = "ipamd",
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
) -> Process:
    """Starts a node, without waiting for it. `peers` has the peer address of every member, including this node.

    The node exits with the thread that started it, so that a killed test leaves no node behind.
    """
    members = ",".join(f"{member}={address}" for member, address in peers.items())
    identity = [f"--node-id={node}", f"--data-dir={data}", f"--cluster={members}"]
    addresses = [f"--listen={listen}", f"--peer-listen={peers[node]}"]
    return Process(log, program, "serve", *identity, *addresses, f"--exit-with-parent={os.getpid()}", *flags, cwd=cwd, env=env)


class Dev:
    """A cluster from `ipamd dev`, by default on free ports. The end of a `with` block stops it."""

    def __init__(self, *flags: Word, port: int = 0) -> None:
        self.child = subprocess.Popen(["ipamd", "dev", f"--listen=127.0.0.1:{port}", *flags], stdout=subprocess.PIPE, text=True)
        assert self.child.stdout
        self.guide = ""
        for line in self.child.stdout:
            self.guide += line
            if line.startswith("Ctrl-C"):
                break
        nodes = re.findall(r"node (\d)  (\S+)  \(process (\d+)", self.guide)
        assert nodes, self.guide
        self.urls = {int(node): str(url) for node, url, _ in nodes}
        self.pids = {int(node): int(pid) for node, _, pid in nodes}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        self.child.terminate()
        self.child.communicate()


class ApiError(AssertionError):
    """A response with an error status."""

    def __init__(self, request: str, status: int, problem: Any) -> None:
        super().__init__(f"{request}: {status} {problem}")
        self.status, self.problem = status, problem


@dataclass(frozen=True)
class Api:
    """The API of one node. Paths are relative to `/v1/`."""

    url: str
    token: str | None = None
    tls: ssl.SSLContext | None = None

    def connect(self) -> http.client.HTTPConnection:
        parts = urlsplit(self.url)
        if parts.scheme == "https":
            return http.client.HTTPSConnection(parts.netloc, timeout=TIMEOUT_SECONDS, context=self.tls)
        return http.client.HTTPConnection(parts.netloc, timeout=TIMEOUT_SECONDS)

    def exchange(self, connection: http.client.HTTPConnection, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """Returns the status and the body of the response."""
        headers = {"content-type": "application/json"} | ({"authorization": f"Bearer {self.token}"} if self.token else {})
        connection.request(method, f"/v1/{path}", None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, json.load(response)

    def send(self, method: str, path: str, body: object = None) -> tuple[int, Any]:
        """Like `exchange`, on a new connection."""
        with closing(self.connect()) as connection:
            return self.exchange(connection, method, path, body)

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Returns the body of a successful response, or raises `ApiError`. Reads are linearizable."""
        if method == "GET":
            path += ("&" if "?" in path else "?") + "consistency=linearizable"
        status, answer = self.send(method, path, body)
        if status >= 400:
            raise ApiError(f"{method} {path}", status, answer)
        return answer

    def wait_until_ready(self, process: Process) -> None:
        """Waits until the node serves linearizable reads, and fails with its log if it exits first."""
        for _ in attempts(f"{self.url} is ready; its log is {process.log}"):
            process.check_running()
            with suppress(ApiError, *NO_RESPONSE):
                self.call("GET", "tenants")
                return
