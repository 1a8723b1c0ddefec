"""Measures the console with a million claims, 1,000 claims a second and 5,000 subnets. It prints figures and asserts none.

Run it with `.ci/console target/dist -s -o python_files=benchmark.py`.
"""

import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from steps import cell, expect_cell, navigate, press

CLAIMS = 1_000_000
SUBNETS = 5000
FIRST_NAME_IS = "name => document.querySelector('td[data-label=Name]')?.textContent === name"
LOAD_SECONDS = 60
# Records how late a 20 ms timer fires, which is how long a click or a key would wait.
MEASURE_DELAY = """() => {
    window.delay = 0;
    let last = performance.now();
    setInterval(() => {
        const now = performance.now();
        window.delay = Math.max(window.delay, now - last - 20);
        last = now;
    }, 20);
}"""


def claim(cluster, numbers):
    operations = [{"createClaim": {"name": f"host-{number}", "pool": "large"}} for number in numbers]
    cluster.request("POST", "tenants/large/batch", {"atomic": True, "operations": operations})


@contextmanager
def timed(what):
    started = time.monotonic()
    yield
    print(f"{what}: {(time.monotonic() - started) * 1000:.0f} ms")


def zoom(page, cidr, inner):
    with timed(f"zoom to {cidr}"):
        cell(page, cidr).click()
        page.wait_for_function("cidr => document.querySelector(`[data-cidr='${cidr}']`)", arg=inner)


def test_a_million_claims_and_a_thousand_more_each_second(cluster, context, visit):
    cluster.request("POST", "tenants", {"name": "large"})
    cluster.request("POST", "tenants/large/pools", {"name": "large", "cidrs": ["10.0.0.0/8"], "defaultPrefixLength": 32})
    for first in range(0, CLAIMS, 1000):
        claim(cluster, range(first, first + 1000))
    page = visit("large", "viewer")
    page.goto(f"{cluster.urls[1]}/healthz")
    with timed("first view"):
        page.goto(f"{cluster.urls[1]}/ui/#/large/pools/large")
        page.wait_for_function("() => document.querySelector('[data-cidr]')")
    zoom(page, "10.15.0.0/16", "10.15.66.0/24")
    zoom(page, "10.15.66.0/24", "10.15.66.1/32")
    expect_cell(page, "10.15.66.1/32", "assigned to host-999937")
    page.go_back()

    stop = threading.Event()
    sent = [0]

    def load():
        started = time.monotonic()
        for step in itertools.count():
            claim(cluster, range(CLAIMS + step * 50, CLAIMS + step * 50 + 50))
            sent[0] += 50
            if stop.wait(max(0, started + (step + 1) / 20 - time.monotonic())):
                return

    devtools = context.new_cdp_session(page)
    page.evaluate(MEASURE_DELAY)
    thread = threading.Thread(target=load)
    thread.start()
    try:
        for seconds in range(15, LOAD_SECONDS + 1, 15):
            page.wait_for_timeout(15_000)
            delay = page.evaluate("window.delay")
            devtools.send("HeapProfiler.collectGarbage")
            heap = devtools.send("Runtime.getHeapUsage")["usedSize"] / 2**20
            nodes = devtools.send("Memory.getDOMCounters")["nodes"]
            print(f"{seconds} s, {sent[0]} claims: longest delay {delay:.0f} ms, heap {heap:.1f} MiB, {nodes} DOM nodes")
            page.evaluate("window.delay = 0")
    finally:
        stop.set()
        thread.join()


def test_five_thousand_subnets(cluster, visit):
    cluster.request("POST", "tenants", {"name": "wide"})
    for site in range(25):
        cluster.request("POST", "tenants/wide/pools", {"name": f"site-{site}", "cidrs": [f"10.{site}.0.0/16"]})

    def create(number):
        site, subnet = divmod(number, 200)
        pool = {"name": f"net-{number}", "parent": f"site-{site}", "cidr": f"10.{site}.{subnet}.0/24", "gateway": "first"}
        cluster.request("POST", "tenants/wide/pools", pool | {"parameters": {"vlan": str(number % 4000 + 1)}})

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(create, range(SUBNETS)))
    for first in range(0, SUBNETS * 4, 1000):
        operations = [{"createClaim": {"name": f"host-{n}", "pool": f"net-{n // 4}"}} for n in range(first, first + 1000)]
        cluster.request("POST", "tenants/wide/batch", {"atomic": True, "operations": operations})
    page = visit("wide/cluster", "viewer")

    def step(what, route, first_name):
        with timed(what):
            navigate(page, f"wide/{route}")
            page.wait_for_function(FIRST_NAME_IS, arg=first_name)

    step("first view", "subnets?sort=name", "net-0")
    step("sort", "subnets?sort=-name&show=subnets", "net-4999")
    step("filter", "subnets?text=net-4321", "net-4321")
    step("last page", "subnets?sort=name&page=4950", "net-4950")
    with timed("download"), page.expect_download():
        press(page, "Export")
        page.get_by_role("menuitem", name="Subnets (CSV)").click()
    step("800 hosts of a site", "hosts?site=site-1", "host-800")
    step("20,000 hosts", "hosts", "host-0")
    step("sort hosts", "hosts?sort=-name", "host-19999")
    step("filter hosts", "hosts?text=host-12345", "host-12345")
