"""Requests to ipamd, as a careful client sends them: short time-outs, a new look at who is there, a repeat."""

import http.client
import json
import ssl
import threading
import time
from dataclasses import dataclass
from urllib.parse import urlsplit

CONNECT_SECONDS = 0.5
ANSWER_SECONDS = 2
GIVE_UP_SECONDS = 60

TENANT = "acceptance"


class Failed(Exception):
    """What a user relies on is not so."""


class NotPossible(Exception):
    """This cluster has no way to do what a case needs."""


def released(folder):
    """The folder of the release before, if it is there."""
    if not (folder / "ipamd").is_file():
        raise NotPossible(f"the release before is not in {folder}; README.md says how to make it")
    return folder


@dataclass(frozen=True)
class Endpoint:
    """A node or the service for clients, and how one is let in there."""

    url: str
    token: str | None = None
    authority: ssl.SSLContext | None = None

    def ask(self, method, path, body=None, seconds=None):
        """Answers the status and the document. Raises OSError or HTTPException if there is no answer."""
        parts = urlsplit(self.url)
        if parts.scheme == "https":
            connection = http.client.HTTPSConnection(
                parts.hostname, parts.port, timeout=seconds or CONNECT_SECONDS, context=self.authority
            )
        else:
            connection = http.client.HTTPConnection(parts.hostname, parts.port, timeout=seconds or CONNECT_SECONDS)
        headers = {"Content-Type": "application/json"}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        try:
            connection.connect()
            connection.sock.settimeout(seconds or ANSWER_SECONDS)
            text = None if body is None else json.dumps(body)
            connection.request(method, parts.path + path, text, headers)
            answer = connection.getresponse()
            return answer.status, json.loads(answer.read() or "null")
        except ValueError as error:  # an answer of something between us and the node
            raise http.client.HTTPException(f"not JSON: {error}") from error
        finally:
            connection.close()


def insist(cluster, method, path, body=None, avoided=None):
    """Repeats a request through the cluster's service until it is answered for good, never by the avoided pod."""
    end = time.monotonic() + GIVE_UP_SECONDS
    last = "no pod is ready"
    while time.monotonic() < end:
        if service := cluster.service(avoided):
            try:
                status, document = service.ask(method, path, body)
                if status < 400:
                    return document
                last = f"{status} {document}"
                # A `Status` is the answer of the API server's proxy, for a pod that is gone.
                if status < 500 and status not in (408, 429) and document.get("kind") != "Status":
                    raise Failed(f"{method} {path}: {last}")
            except (OSError, http.client.HTTPException) as error:
                last = repr(error)
        time.sleep(0.02)
    raise Failed(f"{method} {path}: no good answer in {GIVE_UP_SECONDS} s, the last was {last}")


def claim(cluster, name, avoided=None):
    """Claims an address and answers it."""
    made = insist(cluster, "POST", f"/v1/tenants/{TENANT}/claims", {"name": name, "pool": "addresses"}, avoided)
    return made["status"]["allocatedCIDR"]


def claims_at(endpoint):
    """All claims with their blocks, as one node knows them once it has caught up; None if it cannot say now."""
    found, token = {}, ""
    while True:
        path = f"/v1/tenants/{TENANT}/claims?consistency=linearizable&limit=1000{token}"
        status, page = endpoint.ask("GET", path)
        if status >= 500:
            return None
        if status != 200:
            raise Failed(f"the list of claims: {status} {page}")
        found.update({item["name"]: item["status"]["allocatedCIDR"] for item in page["items"]})
        if not page.get("nextPageToken"):
            return found
        token = f"&pageToken={page['nextPageToken']}"


class Load:
    """Clients that share a pace, each of which claims one address after the other while the `with` block runs."""

    def __init__(self, cluster, prefix, avoided=None, clients=1, claims_a_second=50):
        self._end = threading.Event()
        pause = clients / claims_a_second
        self._clients = [_Client(cluster, f"{prefix}-{number}", avoided, pause, self._end) for number in range(clients)]

    def __enter__(self):
        self._begun = time.monotonic()
        for client in self._clients:
            client.start()
        return self

    def __exit__(self, kind, *_):
        self._end.set()
        if kind is not None:
            return
        for client in self._clients:
            client.join()
        self.seconds = time.monotonic() - self._begun
        for client in self._clients:
            if client.failure:
                raise client.failure

    @property
    def count(self):
        return sum(len(client.given) for client in self._clients)

    @property
    def given(self):
        """Every claim that was answered, with its block. To be asked at the end."""
        return {name: block for client in self._clients for name, block in client.given.items()}

    @property
    def longest_gap(self):
        """The longest time in which one client got no answer."""
        return max(client.longest_gap for client in self._clients)


class _Client(threading.Thread):
    def __init__(self, cluster, prefix, avoided, pause, end):
        super().__init__(name=prefix, daemon=True)
        self._cluster, self._prefix, self._avoided, self._pause, self._end = cluster, prefix, avoided, pause, end
        self.failure = None
        self.given = {}
        self.longest_gap = 0.0

    def run(self):
        last = turn = time.monotonic()
        while not self._end.wait(max(0, turn - time.monotonic())):
            name = f"{self._prefix}-{len(self.given)}"
            try:
                self.given[name] = claim(self._cluster, name, self._avoided)
            except Exception as failure:  # raised again where the load ends
                self.failure = failure
                return
            now = time.monotonic()
            self.longest_gap = max(self.longest_gap, now - last)
            last = now
            turn = max(turn + self._pause, now)  # turns that were missed are not made up for
