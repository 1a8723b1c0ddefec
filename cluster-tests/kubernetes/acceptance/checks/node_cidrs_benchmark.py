"""The benchmark of `ipam-kube` with 1,000 Nodes. It prints times, and fails only for a wrong result."""

import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kube import run

from .cases import wait
from .controller_setup import Ipamd, peak_memory, start_process
from .installation import PATIENCE, Context, expect
from .node_cidr_setup import Kubernetes, NodeHistory, check_no_overlap

NODE_COUNT = 1000
JOINS = 100
AGENTS = 5
# Longer than the agents' watches last.
IDLE_SECONDS = 305
# A kubelet reports up to 50 images, which make up most of a Node.
STATUS = {"images": [{"names": [f"registry.example/image-{it}@sha256:{it:064}"] * 2, "sizeBytes": it} for it in range(50)]}


class NodeCidrsBenchmark:
    def __init__(self, context: Context) -> None:
        self._context, self._ipamd, self._east = context, Ipamd(context), Kubernetes(context, "east")
        self._ipamd.ctl("tenant create default")
        self._ipamd.ctl("pool create pods --cidr=10.0.0.0/8")
        self._ipamd.create_pool("east", "east", "10.128.0.0/12")
        self._east.install(self._ipamd)

    def baseline(self) -> str:
        """From the creation of one more Node to its CIDR, with kube-controller-manager's allocator"""
        run("cluster", "restart-controller-manager", "--allocate-node-cidrs", "--cluster-cidr=10.128.0.0/12")
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda number: self._east.join(f"node-{number}", status=STATUS), range(NODE_COUNT)))
        wait("all Nodes have CIDRs", lambda: all(self._east.cidrs().values()), PATIENCE, 2)
        return self._measure_joins("old")

    def assigning(self) -> str:
        """The same with the controller"""
        run("cluster", "restart-controller-manager")
        begun, controller = time.monotonic(), self._east.start_controller("--grace-seconds=1")
        self._east.wait_for_metrics(recorded=NODE_COUNT)
        recording = time.monotonic() - begun
        figures = self._measure_joins("new")
        self._east.wait_until_recorded(self._ipamd)
        return f"{figures}; the first recording took {recording:.1f} s; {peak_memory(controller.pid)}"

    def idling(self) -> str:
        """Idle agents and an idle controller list no Nodes"""
        lists, memory = self._idle_lists(self._context.programs)
        expect(lists, 0, "lists")
        return memory

    def _measure_joins(self, prefix: str) -> str:
        self._wait_until_quiet()
        history, seconds = NodeHistory(self._east), []
        names = [f"{prefix}-{number}" for number in range(JOINS)]
        for name in names:
            begun = time.monotonic()
            self._east.join(name, status=STATUS)
            seconds.append(wait(f"{name} has a CIDR", lambda it=name: history.assigned_at.get(it)) - begun)
            time.sleep(0.1)
        self._east.delete(*names)
        history.end()
        check_no_overlap(history)
        return f"median {statistics.median(seconds) * 1000:.0f} ms, longest {max(seconds) * 1000:.0f} ms"

    def _wait_until_quiet(self) -> None:
        """kube-controller-manager marks each Node as unreachable, since it has no kubelet."""

        def is_quiet() -> bool:
            before = self._requests("PUT|PATCH")
            time.sleep(15)
            return self._requests("PUT|PATCH") - before < 10

        wait("the Nodes stop changing", is_quiet, 2 * PATIENCE)

    def _idle_lists(self, programs: Path) -> tuple[int, str]:
        agents, watches, lists = [], self._requests("WATCH"), self._requests("LIST")
        for number in range(AGENTS):
            flags = [f"--node=node-{number}", "--pool=pods", "--no-routes", f"--state-file={self._context.work}/{number}.json"]
            agents.append(start_process(self._context, "agents", programs / "ipam-kube", "agent", *self._east.flags(), *flags))
        wait("the agents have listed the Nodes", lambda: self._requests("LIST") >= lists + 2 * AGENTS, pause=1)
        time.sleep(20)
        lists = self._requests("LIST")
        time.sleep(IDLE_SECONDS)
        expect([agent.poll() for agent in agents], [None] * AGENTS, "the exit codes of the agents")
        expect(self._requests("WATCH") > watches, True, "that the API server counts watches")
        found = self._requests("LIST") - lists, peak_memory(agents[0].pid)
        for agent in agents:
            agent.kill()
        return found

    def _requests(self, verbs: str) -> int:
        return self._east.request_count("nodes", verbs)
