"""The benchmark of the load balancer controller with 2,000 Services. It prints times, and fails only for a wrong result."""

import re
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from kube import run

from .cases import wait
from .controller_setup import URLS, Ipamd, peak_memory
from .installation import PATIENCE, Context, expect
from .load_balancer_setup import DUAL, ServiceHistory, Services

SERVICE_COUNT = 2000
NEW_COUNT = 100
# Longer than a watch lasts, and than every interval of the controller.
IDLE_SECONDS = 70


class LoadBalancersBenchmark:
    def __init__(self, context: Context) -> None:
        self._ipamd, self._east = Ipamd(context), Services(context, "east")
        self._ipamd.ctl("tenant create default")
        for name, cidr in {"lb": "10.50.0.0/20", "lb-6": "fd00:50::/112"}.items():
            self._ipamd.ctl(f"pool create {name} --cidr={cidr} --usable-only --grace=1h --controller=east")
        self._east.install(self._ipamd)

    def assigning(self) -> str:
        """From the creation of one more dual-stack Service to its addresses, with two replicas and during releases"""
        east = self._east
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda number: east.create(f"old-{number}", **DUAL), range(SERVICE_COUNT)))
        begun, replicas = time.monotonic(), [east.start_controller("--pools=lb,lb-6", "--grace-seconds=5") for _ in range(2)]
        done = f"recorded: {2 * SERVICE_COUNT}, conflicts: 0, refused: 0, Services without an address: 0"
        wait("all Services have addresses", lambda: east.log().count(done) >= 2, PATIENCE, 0.2)
        first, history, seconds = time.monotonic() - begun, ServiceHistory(east), []
        for number in range(NEW_COUNT):
            begun, name = time.monotonic(), f"new-{number}"
            east.create(name, **DUAL)
            seconds.append(wait(f"{name} has addresses", lambda it=name: history.assigned_at.get(it)) - begun)
            east.delete(f"old-{number}")
            time.sleep(0.1)
        history.end()
        east.wait_until_recorded(self._ipamd)
        figures = f"median {statistics.median(seconds) * 1000:.0f} ms, longest {max(seconds) * 1000:.0f} ms"
        return f"{figures}; the first {SERVICE_COUNT} took {first:.1f} s; {peak_memory(replicas[0].pid)}"

    def idling(self) -> None:
        """The idle controller lists neither Services nor claims"""
        time.sleep(15)
        before = self._lists()
        expect(0 in before, False, f"a count that does not work among {before}")
        time.sleep(IDLE_SECONDS)
        services, claims = (count - earlier for count, earlier in zip(self._lists(), before, strict=True))
        # The API server lists the Services itself, every three minutes. A list by the controller would take 20 pages.
        expect(services <= 1, True, f"{services} requests to list Services")
        expect(claims, 0, "requests to list claims")

    def _lists(self) -> tuple[int, int]:
        with open(self._ipamd.settings["IPAMCTL_TOKEN_FILE"]) as token:
            urls = [f"{url}/metrics" for url in URLS]
            metrics = run("curl", "--silent", "--cacert", self._ipamd.ca, "--oauth2-bearer", token.read(), *urls)
        claims = re.findall(r'^ipam_http_requests_total{method="GET",.*/claims".*} (\d+)$', metrics, re.MULTILINE)
        return self._east.request_count("services", "LIST"), sum(map(int, claims))
