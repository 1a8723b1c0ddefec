"""Programs that create pools and claims over HTTP, and repeat their requests as reconcilers do."""

from dataclasses import dataclass
from ipaddress import ip_network

from .site import CLAIM_NAMES, OTHER_TENANT, POOL_NAMES, TENANT, Pool

FIRST_POOLS = [
    {"name": "lan", "cidrs": ["10.0.0.0/27"], "gateway": "first"},
    {"name": "pods", "cidrs": ["10.1.0.0/26"], "subnet": "10.1.0.0/26", "gateway": "first"},
    {"name": "vpcs", "cidrs": ["10.2.0.0/25"]},
]


@dataclass(eq=False)
class Claim:
    user: str
    pool: Pool
    request: dict
    block: str = ""
    generation: int = 0

    def send(self, site):
        answer = site.send("POST", f"tenants/{self.pool.tenant}/claims", self.request)
        if answer:
            self.block, self.generation = answer["status"]["allocatedCIDR"], answer["status"]["generation"]
            site.record.use(self.user, self.block, self.pool.block)
            site.claim_names.add(self.request["name"])
        return answer

    def release(self, site):
        """The user stops using the block, whatever the response is."""
        site.record.release(self.user)
        site.claim_names.discard(self.request["name"])
        site.send("DELETE", f"tenants/{self.pool.tenant}/claims/{self.request['name']}?generation={self.generation}")

    def row(self):
        return {"name": self.request["name"], "cidr": self.block, "owner": self.request["owner"]}


class HttpClients:
    def __init__(self, site):
        self.site, self.claims = site, []

    def create_first_pools(self):
        for request in FIRST_POOLS:
            self.send_pool(self.site.pod_tenant if request["name"] == "pods" else TENANT, dict(request))

    def claim(self):
        site = self.site
        pool, name = site.pick([*site.host_pools(), site.pools["vpcs"]]), site.unused_name(CLAIM_NAMES, site.claim_names)
        length = 30 if pool.name == "vpcs" else pool.block.max_prefixlen
        request = {"name": name, "pool": pool.name, "prefixLength": length, "owner": site.pick(["apps/a", "apps/b"])}
        claim = Claim(f"HTTP client {name}", pool, request)
        if claim.send(site):
            self.claims.append(claim)

    def repeat(self):
        if claim := self.site.pick(self.claims):
            if claim.pool.request and self.site.chance(0.5):
                self.send_pool(claim.pool.tenant, claim.pool.request)
            claim.send(self.site)

    def release(self):
        if claim := self.site.pick(self.claims):
            self.claims.remove(claim)
            claim.release(self.site)

    def create_pool(self):
        site = self.site
        request = {"name": site.unused_name(POOL_NAMES, site.pools)} | site.pick([{"gateway": "first"}, {}])
        if site.chance(0.5):
            self.send_pool(TENANT, request | {"parent": "vpcs", "prefixLength": 28})
        else:
            self.send_pool(site.pick([TENANT, TENANT, OTHER_TENANT]), request | {"cidrs": [str(site.unused_root_block())]})

    def send_pool(self, tenant, request):
        site = self.site
        if tenant not in site.tenants:
            assert site.send("POST", "tenants", {"name": tenant})
            site.tenants.append(tenant)
        if answer := site.send("POST", f"tenants/{tenant}/pools", request):
            block = ip_network(answer["status"]["allocatedCIDRs"][0])
            site.use_pool(Pool(tenant, request["name"], block, request, request.get("parent"), "gateway" in request))

    def delete_pool(self):
        site = self.site
        pool = site.pick(pool for pool in site.host_pools() if pool.request and pool.name != "lan")
        for claim in [claim for claim in self.claims if claim.pool is pool]:
            self.claims.remove(claim)
            claim.release(site)
        if pool and site.is_removable(pool) and site.send("DELETE", pool.path):
            site.release_pool(pool.name)

    def widen_pool(self):
        site = self.site
        pool = site.pick(pool for pool in site.host_pools() if pool.request and not pool.parent and pool.block.num_addresses < 64)
        if pool and site.send("POST", f"{pool.path}/resize", cidrs := {"cidrs": [str(pool.block.supernet())]}):
            pool.block = site.record.blocks[f"pool {pool.name}"] = pool.block.supernet()
            pool.request |= cidrs

    def add_route(self):
        site, pool = self.site, self.site.pools["lan"]
        hop = pool.block[site.random.randrange(2, 16)]
        routes = [*pool.routes, {"dst": f"172.16.{len(pool.routes)}.0/24", "gw": str(hop)}]
        is_unused = not site.record.hosts_in(hop) and not any(hop in one for one in pool.dhcp_ranges)
        if is_unused and site.send("PATCH", pool.path, {"routes": routes}):
            pool.routes = routes
            site.record.use(f"next hop {hop}", hop, pool.block)

    def check(self):
        for claim in self.claims:
            if not claim.send(self.site):
                self.site.record.violation("refused", f"{claim.user} cannot repeat its claim")
