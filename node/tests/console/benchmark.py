"""Measures the console with a million claims, and under 1,000 claims a second. It prints figures and asserts none.

Run it with `.ci/console target/dist -s -o python_files=benchmark.py`.
"""

import itertools
import threading
import time
from contextlib import contextmanager

from steps import cell, expect_cell

CLAIMS = 1_000_000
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
    expect_cell(page, "10.15.66.1/32", "allocated to host-999937")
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
