"""What all clients share: the cluster, the record, the names and the address plan."""

import itertools
import random
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network, ip_network

from .record import Record

TENANT, OTHER_TENANT = "acme", "lab"
# Few names, so that clients of all kinds reuse each other's.
CLAIM_NAMES = ["web", "db", "mail", "dns", "git", "ci", "log", "vpn", "nas", "wiki", "cam", "pbx", "ldap", "ntp", "shop", "crm"]
POOL_NAMES = ["red", "green", "blue", "grey", "pink", "gold"]


@dataclass(eq=False)
class Pool:
    tenant: str
    name: str
    block: IPv4Network | IPv6Network
    # The body that created it. A pool of Terraform has none.
    request: dict | None = None
    parent: str | None = None
    has_gateway: bool = True
    dhcp_ranges: list = field(default_factory=list)
    routes: list = field(default_factory=list)

    @property
    def path(self):
        return f"tenants/{self.tenant}/pools/{self.name}"


class Site:
    def __init__(self, node, seed):
        self.node, self.random, self.record = node, random.Random(seed), Record()
        self.serial = itertools.count(1)
        self.tenants, self.pools, self.claim_names = [], {}, set()
        # Its pools stay closed until the recovery ends. Those of the other tenant open earlier.
        self.pod_tenant = self.pick([TENANT, TENANT, OTHER_TENANT])

    def send(self, method, path, body=None):
        """The response to a client's request, or None if ipamd refuses it."""
        status, answer = self.node.request(method, path, body)
        if status < 300:
            result = answer.get("status", {}).get("allocatedCIDR") or answer.get("status", {}).get("allocatedCIDRs", "")
        else:
            result = f"{answer['code']}: {answer['detail']}"
        self.record.note(f"{method} {path} {body or ''} -> {status} {result}")
        assert status not in (400, 500, 504), answer
        return answer if status < 300 else None

    def act(self, phase, weights, count_max, *certain):
        for action in self.draw_actions(phase, weights, count_max, *certain):
            action()

    def draw_actions(self, phase, weights, count_max, *certain):
        self.record.note(f"== {phase}")
        count = self.random.randint(count_max // 5, count_max)
        actions = [*certain, *self.random.choices(list(weights), list(weights.values()), k=count)]
        self.random.shuffle(actions)
        return actions

    def fill_pools(self):
        for tenant in self.tenants:
            for user, address, block in self.claim_free_addresses(tenant):
                self.record.use(user, address, block)

    def claim_free_addresses(self, tenant):
        """Claims every address that ipamd takes for free. Yields the user, the address and its pool's block."""
        for pool in self.node.items(f"tenants/{tenant}/pools"):
            [block] = map(ip_network, pool["status"]["allocatedCIDRs"])
            request = {"pool": pool["name"], "prefixLength": block.max_prefixlen}
            names = [f"filler-{next(self.serial)}" for _ in range(block.num_addresses + 1)]
            batch = {"atomic": False, "operations": [{"createClaim": request | {"name": name}} for name in names]}
            results = self.node.request("POST", f"tenants/{tenant}/batch", batch)[1]["results"]
            for name, result in zip(names, results, strict=True):
                if "problem" not in result:
                    yield f"{name} in {pool['name']}", result["body"]["status"]["allocatedCIDR"], block
            assert results[-1]["problem"]["code"] == "pool_exhausted", f"unfinished: {results[-1]}"

    def pick(self, choices):
        choices = list(choices)
        return self.random.choice(choices) if choices else None

    def chance(self, probability):
        return self.random.random() < probability

    def unused_name(self, names, used):
        return self.pick([name for name in names if name not in used][:3]) or f"n{next(self.serial)}"

    def unused_root_block(self):
        serial = next(self.serial)
        return ip_network(f"fd00:{serial}::/124" if self.chance(0.2) else f"10.{100 + serial // 256}.{serial % 256}.0/28")

    def host_pools(self):
        """The pools of single addresses. `lan` is the busiest."""
        return [self.pools["lan"], *(pool for pool in self.pools.values() if pool.name not in ("pods", "vpcs"))]

    def use_pool(self, pool):
        self.pools.setdefault(pool.name, pool)
        self.record.use_subnet(f"pool {pool.name}", pool.block, pool.parent and self.pools[pool.parent].block)
        if pool.has_gateway:
            self.record.use(f"gateway of {pool.name}", pool.block[1], pool.block)

    def is_removable(self, pool):
        is_empty = set(self.record.hosts_in(pool.block)) <= {f"gateway of {pool.name}"}
        return is_empty and not pool.dhcp_ranges and pool.name not in ("lan", "pods", "vpcs")

    def release_pool(self, name):
        del self.pools[name]
        self.record.release(f"pool {name}")
        self.record.release(f"gateway of {name}")
