"""A model of one DHCP server for each pool. It leases the addresses of its ranges without asking ipamd."""

from dataclasses import dataclass
from ipaddress import IPv4Address, ip_network

from .http_clients import Claim
from .site import CLAIM_NAMES, Pool

FUTURE, PAST = 4102444800, 946684800
KEA_HEADER = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context\n"


@dataclass(eq=False)
class Lease:
    pool: Pool
    address: IPv4Address
    mac: str
    # The client chooses it, so it may be empty, or the name of another user's claim.
    hostname: str
    # Only a fixed host has one.
    claim: Claim | None = None
    is_active: bool = True

    def row(self):
        if self.claim:
            return self.claim.row() | {"mac": self.mac, "dns name": self.claim.request["labels"]["dns-name"]}
        return {"name": f"guest-{self.mac.replace(':', '')}", "cidr": str(self.address), "mac": self.mac}


def kea_file(leases):
    return KEA_HEADER + "".join(
        f"{one.address},{one.mac},01:{one.mac},3600,{FUTURE if one.is_active else PAST},1,0,0,{one.hostname},0,\n"
        for one in leases
    )


def dnsmasq_file(leases):
    return "".join(f"{FUTURE} {one.mac} {one.address} {one.hostname or '*'} *\n" for one in leases if one.is_active)


def dhcpd_file(leases):
    text = ""
    for one in leases:
        ends, state = ("5 2100/01/01", "active") if one.is_active else ("6 2000/01/01", "free")
        text += f"lease {one.address} {{\n  starts 5 1999/12/31 00:00:00;\n  ends {ends} 00:00:00;\n  binding state {state};\n"
        text += f"  hardware ethernet {one.mac};\n" + (f'  client-hostname "{one.hostname}";\n' if one.hostname else "") + "}\n"
    return text


FORMATS = {"kea-leases4.csv": kea_file, "dnsmasq.leases": dnsmasq_file, "dhcpd.leases": dhcpd_file}


class Dhcp:
    def __init__(self, site):
        self.site, self.leases, self.formats = site, [], {}

    def active(self):
        return [lease for lease in self.leases if lease.is_active]

    def fixed_hosts(self):
        return [lease for lease in self.active() if lease.claim]

    def pools(self):
        return [pool for pool in self.site.host_pools() if pool.block.version == 4 and pool.has_gateway]

    def new_mac(self):
        return (0x02_00_00_00_00_00 + next(self.site.serial)).to_bytes(6).hex(":")

    def add_range(self):
        site = self.site
        pool = site.pick(pool for pool in self.pools() if pool.request)
        blocks = list(pool.block.subnets(new_prefix=30))[1:-1]
        # A low block may have claims in the backup.
        block = site.pick([one for one in blocks if one not in pool.dhcp_ranges and not site.record.hosts_in(one)][:2])
        if block and self.send_range(pool, block):
            pool.dhcp_ranges.append(block)

    def send_range(self, pool, block):
        return self.site.send("PATCH", pool.path, {"dhcpRanges": [str(one) for one in [*pool.dhcp_ranges, block]]})

    def lease(self):
        """Returns false if all ranges are full."""
        site, leased = self.site, {lease.address for lease in self.active()}
        free = [(pool, one) for pool in site.pools.values() for block in pool.dhcp_ranges for one in block if one not in leased]
        if free:
            lease = Lease(*site.pick(free), self.new_mac(), site.pick(["", "", "laptop", site.pick(CLAIM_NAMES[:6])]))
            self.leases.append(lease)
            site.record.note(f"DHCP leases {lease.address} to {lease.mac} {lease.hostname}")
            site.record.use(f"DHCP client {lease.mac}", lease.address, lease.pool.block)
        return bool(free)

    def expire(self):
        if lease := self.site.pick(one for one in self.active() if not one.claim):
            lease.is_active = False
            self.site.record.note(f"the lease of {lease.address} expires")
            self.site.record.release(f"DHCP client {lease.mac}")

    def add_fixed_host(self):
        site = self.site
        pool, name, mac = site.pick(self.pools()), site.unused_name(CLAIM_NAMES, site.claim_names), self.new_mac()
        labels = {"mac": mac, "dns-name": f"{name}.example.org"}
        claim = Claim(f"fixed host {name}", pool, {"name": name, "pool": pool.name, "owner": f"apps/{mac}", "labels": labels})
        if claim.send(site):
            hostname = site.pick([name, name, "", site.pick(CLAIM_NAMES[:6])])
            self.leases.append(Lease(pool, ip_network(claim.block)[0], mac, hostname, claim))

    def replace_network_card(self):
        if host := self.site.pick(self.fixed_hosts()):
            request, host.mac = host.claim.request, self.new_mac()
            request["labels"]["mac"] = host.mac
            assert self.site.send("PATCH", f"tenants/{host.pool.tenant}/claims/{request['name']}", {"labels": request["labels"]})

    def remove_fixed_host(self):
        if lease := self.site.pick(self.fixed_hosts()):
            lease.is_active = False
            lease.claim.release(self.site)

    def files(self, tenant):
        files = {}
        for pool in dict.fromkeys(lease.pool for lease in self.active() if lease.pool.tenant == tenant):
            name = self.formats.setdefault(pool, self.site.pick(FORMATS))
            files[f"{pool.name}/{name}"] = FORMATS[name]([lease for lease in self.leases if lease.pool is pool])
        return files

    def check(self):
        """A fixed host keeps its address and its name only if the labels of its claim are still published."""
        site = self.site
        claims = [claim for tenant in site.tenants for claim in site.node.items(f"tenants/{tenant}/claims")]
        labels = {claim["status"]["allocatedCIDR"]: claim.get("labels", {}) for claim in claims}
        for host in self.fixed_hosts():
            expected = host.claim.request["labels"]
            found = labels.get(host.claim.block, {})
            if not expected.items() <= found.items():
                site.record.violation("labels lost", f"{host.claim.user} at {host.address} had {expected}, and has {found}")
