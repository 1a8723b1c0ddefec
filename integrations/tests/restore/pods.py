"""Hosts that call the CNI plugin as a container runtime does, each with its own state directory and agent."""

import json
import signal
import subprocess
import time
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from ipaddress import ip_interface, ip_network
from pathlib import Path

from launcher import TIMEOUT_SECONDS

HOSTS = ["host-1", "host-2", "host-3"]
HOST_BLOCK_LENGTH = 30
NETWORKS = {
    "podnet": {"pools": ["pods"], "nodeBlock": {"prefixLength": HOST_BLOCK_LENGTH}},
    "storage": {"range": "10.3.0.0/27"},
    "stateful": {"subnet": "10.4.0.0/27", "sticky": "pod"},
}


@dataclass(eq=False)
class Pod:
    name: str
    container: str
    host: str
    network: str
    ipam: dict
    result: dict | None = None
    # Its host's block, as a user in the record.
    host_block: str | None = None


class Pods:
    def __init__(self, site):
        self.site, self.running = site, []
        for host in HOSTS:
            (site.node.directory / host / "netns").mkdir(parents=True)
            (site.node.directory / host / "state").mkdir()

    def namespace(self, pod):
        return self.site.node.directory / pod.host / "netns" / pod.container

    def call(self, command, pod):
        node = self.site.node
        ipam = {"type": "ipam-cni", "tenant": self.site.pod_tenant, "nodeName": pod.host} | node.cni_connection
        ipam["stateDir"] = str(node.directory / pod.host / "state")
        config = {"cniVersion": "1.0.0", "name": pod.network, "ipam": ipam | pod.ipam}
        done = node.run(
            "ipam-cni",
            stdin=json.dumps(config | ({"prevResult": pod.result} if pod.result else {})),
            CNI_COMMAND=command,
            CNI_CONTAINERID=pod.container,
            CNI_NETNS=str(self.namespace(pod)),
            CNI_IFNAME="eth0",
            CNI_PATH=str(node.directory),
            CNI_ARGS=f"IgnoreUnknown=1;K8S_POD_NAMESPACE=default;K8S_POD_NAME={pod.name}",
        )
        self.site.record.note(f"{pod.host}: {command} {pod.name} ({pod.container}) in {pod.network} -> {done.stdout}")
        return done

    def add(self):
        site = self.site
        pool = site.pick(pool for pool in site.host_pools() if pool.tenant == site.pod_tenant)
        if pool and site.chance(0.4):
            # As with macvlan, the pod shares a subnet with other clients.
            self.start(f"vlan-{pool.name}", {"pools": [pool.name]})
        else:
            self.start(*site.pick(NETWORKS.items()))

    def start(self, network, ipam, name=None):
        site = self.site
        name = name or site.unused_name([f"pod-{n}" for n in range(20)], [pod.name for pod in self.running])
        pod = Pod(name, f"c{next(site.serial)}", site.pick(HOSTS), network, ipam)
        # The agent only asks whether the path is a network namespace, and a link needs no privileges.
        self.namespace(pod).symlink_to("/proc/self/ns/net")
        done = self.call("ADD", pod)
        if done.returncode != 0:
            self.call("DEL", pod)
            self.namespace(pod).unlink()
            return False
        pod.result = json.loads(done.stdout)
        self.running.append(pod)
        [given] = pod.result["ips"]
        address = ip_interface(given["address"]).ip
        source = site.pools[ipam["pools"][0]].block if "pools" in ipam else None
        if "gateway" in given:
            site.record.use(f"gateway of {ipam.get('pools', [network])[0]}", given["gateway"], source)
        if "nodeBlock" in ipam:
            block = ip_network((address, HOST_BLOCK_LENGTH), strict=False)
            pod.host_block = f"block {block} of {pod.host}"
            # The first block may contain the gateway of the whole subnet.
            if source[1] not in block:
                site.record.use_subnet(pod.host_block, block, source)
            source = block
        site.record.use(f"pod {pod.container}", address, source)
        return True

    def delete(self):
        site = self.site
        if not (pod := site.pick(self.running)):
            return
        self.running.remove(pod)
        site.record.release(f"pod {pod.container}")
        if all(other.host_block != pod.host_block for other in self.running):
            site.record.release(pod.host_block)
        self.call("DEL", pod)
        self.namespace(pod).unlink()

    @contextmanager
    def agent(self, host):
        """Runs a host's agent for at least one pass: once it handles SIGTERM, it stops only between passes."""
        directory = self.site.node.directory / host
        command = ["ipam-cni", "agent", "--state-dir", directory / "state", "--results-dir", directory / "results"]
        command += ["--every", "1s", "--grace", "1s"]
        with subprocess.Popen(command, env=self.site.node.environment, stderr=subprocess.PIPE, text=True) as agent:
            try:
                deadline = time.monotonic() + TIMEOUT_SECONDS
                while agent.poll() is None and not handles_sigterm(agent.pid):
                    assert time.monotonic() < deadline
                    time.sleep(0.005)
                yield
                agent.terminate()
                self.site.record.note(f"{host}: the agent runs\n{agent.communicate(timeout=TIMEOUT_SECONDS)[1]}")
                assert agent.returncode == 0
            finally:
                agent.kill()

    def run_agent(self, host=None):
        with self.agent(host or self.site.pick(HOSTS)):
            pass

    @contextmanager
    def all_agents(self):
        """Runs the agents for longer than their grace period, so that they free what they take for orphans."""
        with ExitStack() as agents:
            for host in HOSTS:
                agents.enter_context(self.agent(host))
            end = time.monotonic() + 1.5
            yield
            time.sleep(max(0, end - time.monotonic()))

    def check(self):
        for pod in self.running:
            if self.call("CHECK", pod).returncode != 0:
                self.site.record.violation("refused", f"CHECK fails for pod {pod.container}")
        for network, ipam in NETWORKS.items():
            if not self.start(network, ipam, f"new-{network}"):
                self.site.record.violation("refused", f"no pod starts in {network}")


def handles_sigterm(pid):
    """A signal is lost while its handler is being registered. The agent registers that of SIGINT next, so wait for both."""
    caught = int(Path(f"/proc/{pid}/status").read_text().split("SigCgt:")[1].split()[0], 16)
    return all(caught >> (number - 1) & 1 for number in (signal.SIGTERM, signal.SIGINT))
