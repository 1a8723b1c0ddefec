"""Fixtures for the console's browser tests. `.ci/console` runs them, with ipamd and ipamctl on the PATH."""

import itertools
import os
import shutil
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from cluster import Cluster
from playwright.sync_api import expect, sync_playwright

# Only a failing test waits this long. On a busy machine, loading the page through the load balancer takes 20 s.
TIMEOUT_MS = 90_000
expect.set_options(timeout=TIMEOUT_MS)
serial = itertools.count(1)


@pytest.fixture(scope="session")
def cluster(tmp_path_factory):
    started = Cluster(tmp_path_factory.mktemp("cluster"))
    yield started
    started.stop()


@pytest.fixture(scope="session")
def browser():
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=shutil.which("chromium"))


def serve_from_disk(route):
    """Serves node/ui in place of the files in the binary, so that a change needs no build."""
    name = urlsplit(route.request.url).path.removeprefix("/ui/")
    file = Path(__file__).parents[2] / "ui" / (name or "index.html")
    # The page's response has the Content-Security-Policy.
    route.fulfill(path=file, response=None if name else route.fetch())


@pytest.fixture
def context(browser):
    """A browser profile. An uncaught exception or a violation of the Content-Security-Policy fails the test."""
    profile = browser.new_context(viewport={"width": 1440, "height": 900}, ignore_https_errors=True)
    profile.set_default_timeout(TIMEOUT_MS)
    errors = []
    if os.environ.get("IPAM_CONSOLE_FROM_DISK"):
        profile.route(lambda url: urlsplit(url).path.startswith("/ui/"), serve_from_disk)
    profile.on("weberror", lambda error: errors.append(error.error.stack))
    profile.on("console", lambda message: "Content Security Policy" in message.text and errors.append(message.text))
    yield profile
    profile.close()
    assert not errors


@pytest.fixture
def tenant(cluster):
    """A new tenant with the pool `lan`, 10.0.0.0/16."""
    name = f"t{next(serial)}"
    cluster.request("POST", "tenants", {"name": name})
    cluster.request("POST", f"tenants/{name}/pools", {"name": "lan", "cidrs": ["10.0.0.0/16"], "defaultPrefixLength": 24})
    return name


@pytest.fixture
def visit(cluster, context):
    """Opens a route in a new tab and signs in, as the administrator or with a role in the route's tenant."""

    def open_tab(route, role=None, node=1):
        token = cluster.token(f"{role}-{next(serial)}", role, route.split("/")[0]) if role else cluster.admin
        page = context.new_page()
        page.goto(f"{cluster.urls[node]}/ui/#/{route}")
        page.get_by_label("Token").fill(token)
        page.get_by_role("button", name="Sign in").click()
        expect(page.get_by_role("button", name="Sign out")).to_be_visible()
        return page

    return open_tab
