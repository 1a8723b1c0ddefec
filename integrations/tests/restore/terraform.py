"""A team that edits and applies one configuration. A resource uses its block until an apply removes it on purpose."""

from ipaddress import ip_network

from launcher import TIMEOUT_SECONDS
from workspace import Workspace, block

from .site import CLAIM_NAMES, POOL_NAMES, TENANT, Pool


class Terraform:
    def __init__(self, site):
        self.site = site
        self.workspace = Workspace(site.node, site.node.directory / "terraform", "main")
        self.workspace.provider["tenant"] = TENANT
        # The attributes of each resource, by kind and label. A pool's label is its name.
        self.config = {}

    def run(self, *arguments):
        blocks = []
        for (kind, label), attributes in self.config.items():
            if ("pool", attributes.get("pool")) in self.config:
                attributes = attributes | {"pool": f"=ipamd_pool.{attributes['pool']}.id"}
            blocks.append(block(kind, label, **attributes))
        with self.workspace.write(*blocks).start(*arguments) as process:
            try:
                output, errors = process.communicate(timeout=TIMEOUT_SECONDS)
            finally:
                process.kill()
        self.site.record.note(f"tofu {arguments[0]} -> {process.returncode} {' '.join(errors.split())}")
        return process.returncode, output

    def state(self):
        return {(kind, label): one for kind in ("pool", "claim") for label, one in self.workspace.instances(kind)}

    def change(self):
        before = dict(self.config)
        for edit in self.site.random.choices([self.add_claim, self.add_pool, self.remove], [5, 2, 3], k=4):
            edit()
        self.apply(before)

    def add(self, kind, label, attributes):
        self.config[kind, label] = attributes
        self.site.record.note(f"main.tf gains {kind} {label} {attributes}")

    def add_claim(self):
        site = self.site
        own = [label for kind, label in self.config if kind == "pool"]
        pool = site.pick([*own, *own, *(pool.name for pool in site.host_pools() if pool.request and pool.tenant == TENANT)])
        name = site.unused_name(CLAIM_NAMES, site.claim_names | {label for _, label in self.config})
        self.add("claim", name, {"pool": pool} | ({"name_prefix": f"{name}-"} if site.chance(0.3) else {"name": name}))

    def add_pool(self):
        site = self.site
        name = site.unused_name(POOL_NAMES, {*site.pools, *(label for _, label in self.config)})
        source = site.pick([{"parent": "vpcs", "prefix_length": 28}, {"cidrs": [str(site.unused_root_block())]}])
        self.add("pool", name, {"name": name} | source | site.pick([{"gateway": "first"}, {}]))

    def remove(self):
        site = self.site
        needed = {one.get("pool") for one in self.config.values()}
        needed |= {pool.name for pool in site.pools.values() if not site.is_removable(pool)}
        if key := site.pick(key for key in self.config if key[1] not in needed):
            del self.config[key]
            site.record.note(f"main.tf loses {' '.join(key)}")

    def apply(self, before=None):
        """Applies the configuration, and takes back those edits since `before` that have failed."""
        site = self.site
        before = self.config if before is None else before
        self.run("apply", "-parallelism=1")
        state = self.state()
        edited = before.keys() ^ self.config.keys()
        self.config = {key: one for key, one in (before | self.config).items() if key in state or key not in edited}
        for kind, label in before.keys() - self.config.keys():
            if kind == "pool":
                site.release_pool(label)
            else:
                site.record.release(f"resource {label}")
                site.claim_names.discard(label)
        site.record.note(f"the state has { ({key[1]: one.get('allocated_cidrs') or one['cidr'] for key, one in state.items()}) }")
        for (kind, label), one in state.items():
            configured = self.config[kind, label]
            if kind == "pool":
                cidr = ip_network(one["allocated_cidrs"][0])
                site.use_pool(Pool(TENANT, label, cidr, None, configured.get("parent"), "gateway" in configured))
            else:
                site.record.use(f"resource {label}", one["cidr"], site.pools[configured["pool"]].block)
                site.claim_names.add(label)

    def files(self, tenant):
        return {"main.tfstate": self.run("state pull")[1]} if tenant == TENANT and self.state() else {}

    def check(self):
        status, output = self.run("plan", "-detailed-exitcode")
        if status != 0:
            self.site.record.note(output)
            self.site.record.violation("plan", "the plan of the unchanged configuration is not empty")
            self.apply()
