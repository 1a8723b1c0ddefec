"""A client for one tenant of ipamd's HTTP API, with failover between nodes."""

from __future__ import annotations

import codecs
import http.client
import json
import os
import random
import re
import ssl
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit

Document = dict[str, Any]

# The request may succeed on another node, or later. All requests here are named or fenced, so repeating one is harmless.
RETRY_CODES = {"no_leader", "stale", "stopping", "too_busy", "request_timeout", "outcome_unknown", "internal_error"}
CONNECT_SECONDS = 2
ATTEMPT_SECONDS = 6
# How often a listing that has expired (410) begins again.
LIST_RESTARTS_MAX = 20


class IpamdError(Exception):
    """A failed request or an invalid option. `problem` is ipamd's error response, if there is one."""

    def __init__(self, message: str, problem: Document | None = None) -> None:
        super().__init__(message)
        self.problem = problem or {}
        self.code = self.problem.get("code")


def checked_name(option: str, value: str | None) -> str:
    """The value, if it is a name and so can be part of a path."""
    if value is None or not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._:~-]{0,252}", value):
        raise IpamdError(f"{option} is {value!r}; allowed: 1 to 253 of A-Z a-z 0-9 . _ : ~ -, starting with a letter or digit")
    return value


class Client:
    def __init__(self, options: Mapping[str, Any]) -> None:
        """Takes the options of the `connection` documentation fragment."""

        def option(name: str) -> Any:
            return options[name] if options[name] is not None else os.environ.get(f"IPAMCTL_{name.upper()}") or None

        endpoints = option("endpoints")
        if isinstance(endpoints, str):
            endpoints = [one for one in endpoints.split(",") if one.strip()]
        for name, value in ("endpoints", endpoints), ("tenant", option("tenant")):
            if not value:
                raise IpamdError(f"set the option {name}, or IPAMCTL_{name.upper()}")
        if options["token"] is not None and options["token_file"] is not None:
            raise IpamdError("set either token or token_file")
        if options["timeout"] < 1:
            raise IpamdError("timeout must be at least 1")
        self.endpoints = [_checked_endpoint(one.strip()) for one in endpoints]
        self.tenant = checked_name("tenant", option("tenant"))
        self.timeout: int = options["timeout"]
        self.headers = {"Content-Type": "application/json"}
        token = options["token"]
        if token is None and option("token_file"):
            token = _read_text("token_file", option("token_file"))
        if token is not None:
            if not re.fullmatch(r"[!-~]+", token.strip()):
                raise IpamdError("the token must be one word of printable ASCII")
            self.headers["Authorization"] = f"Bearer {token.strip()}"
        self.tls = _tls_context(option("ca_file"), option("cert"))

    def find(self, path: str) -> Document | None:
        """The pool or claim at this path, or None."""
        try:
            return self.request("GET", path)
        except IpamdError as error:
            if error.code in ("pool_not_found", "claim_not_found"):
                return None
            raise

    def items(self, path: str, filters: Mapping[str, str]) -> Iterator[Document]:
        """The items of all pages of a list."""
        for _ in range(LIST_RESTARTS_MAX):
            try:
                return iter(list(self._page_items(path, filters)))
            except IpamdError as error:
                if error.code != "compacted":
                    raise
        return iter(list(self._page_items(path, filters)))

    def _page_items(self, path: str, filters: Mapping[str, str]) -> Iterator[Document]:
        query = {**filters, "limit": "1000"}
        while True:
            page = self.request("GET", path, query=query)
            yield from page["items"]
            if "nextPageToken" not in page:
                return
            query["pageToken"] = page["nextPageToken"]

    def request(
        self,
        method: str,
        path: str,
        body: Document | None = None,
        query: Mapping[str, str] | None = None,
        if_revision: int | None = None,
    ) -> Document:
        """Sends a request for a path below the tenant, until a node gives a final response or the time is up."""
        # A stale node could report an existing claim as missing.
        query = {**(query or {}), **({"consistency": "linearizable"} if method == "GET" else {})}
        target = f"/v1/tenants/{self.tenant}/{path}" + (f"?{urlencode(query)}" if query else "")
        headers = self.headers if if_revision is None else {**self.headers, "If-Revision": str(if_revision)}
        payload = None if body is None else json.dumps(body, default=str).encode()
        deadline = time.monotonic() + self.timeout
        while True:
            causes, is_transient = [], False
            for endpoint in list(self.endpoints):
                try:
                    status, answer = self._send(endpoint, method, target, payload, headers)
                except (OSError, http.client.HTTPException) as error:
                    causes.append(f"{endpoint}: {error}")
                    is_transient |= not isinstance(error, ssl.SSLCertVerificationError)
                else:
                    if answer is not None and status < 300:
                        return answer
                    if answer is not None and "code" in answer:
                        message = f"{answer.get('detail')} ({answer['code']})"
                        if answer["code"] not in RETRY_CODES:
                            raise IpamdError(message, answer)
                    else:
                        message = f"status {status} with a body that is not an ipamd response"
                    causes.append(f"{endpoint}: {message}")
                    is_transient |= status >= 500 or status in (408, 429)
                # Later requests start with a node that has not failed.
                self.endpoints.append(self.endpoints.pop(0))
            if not is_transient or time.monotonic() >= deadline:
                raise IpamdError("no node of ipamd served the request: " + "; ".join(causes))
            # ipamd's Retry-After is one second.
            time.sleep(random.uniform(1, 1.5))

    def _send(
        self, endpoint: str, method: str, target: str, payload: bytes | None, headers: Mapping[str, str]
    ) -> tuple[int, Document | None]:
        """One attempt. Unlike urllib, http.client never passes the token to a proxy or to the target of a redirect."""
        url = urlsplit(endpoint)
        connection: http.client.HTTPConnection
        if url.scheme == "https":
            connection = http.client.HTTPSConnection(url.netloc, timeout=CONNECT_SECONDS, context=self.tls)
        else:
            connection = http.client.HTTPConnection(url.netloc, timeout=CONNECT_SECONDS)
        try:
            connection.connect()
            connection.sock.settimeout(min(ATTEMPT_SECONDS, self.timeout))
            connection.request(method, target, payload, headers)
            response = connection.getresponse()
            content = response.read()
        finally:
            connection.close()
        try:
            answer = json.loads(content)
        except ValueError:
            answer = None
        return response.status, answer if isinstance(answer, dict) else None


def _checked_endpoint(endpoint: str) -> str:
    if not re.fullmatch(r"https?://([\w.-]+|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?/?", endpoint):
        raise IpamdError(f"the endpoint {endpoint!r} is not of the form http://host:port or https://host:port")
    return endpoint


def _read_text(option: str, path: str) -> str:
    """A file in UTF-8 or UTF-16, with or without a byte order mark."""
    try:
        content = Path(path).read_bytes()
    except OSError as error:
        raise IpamdError(f"{option}: cannot read {path}: {error.strerror}") from error
    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return content.decode("utf-16" if is_utf16 else "utf-8", "replace").replace("\ufeff", "").replace("\0", "")


def _tls_context(ca_file: str | None, cert: str | None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        if ca_file is None:
            context.load_default_certs()
        else:
            lines = _read_text("ca_file", ca_file).encode("ascii", "ignore").decode().splitlines()
            context.load_verify_locations(cadata="\n".join(line.strip() for line in lines))
    except (OSError, ValueError) as error:
        raise IpamdError(f"ca_file: {ca_file} has no certificate in PEM format: {error}") from error
    try:
        if cert is not None:
            files = (f"{cert}/tls.crt", f"{cert}/tls.key") if Path(cert).is_dir() else (cert, cert)
            # Without a password, OpenSSL would prompt for one.
            context.load_cert_chain(*files, password="")
    except OSError as error:
        raise IpamdError(f"cert: {cert} is not a certificate with its key in PEM format: {error}") from error
    return context
