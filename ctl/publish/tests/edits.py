"""Random edits of claims and pools, and changes of the plan, as arguments of `ipamctl`. ipamd refuses some of them."""

from ipaddress import IPv4Network
from random import Random
from typing import Any

WEIGHTS = {
    **{"create": 3, "name": 2, "mac": 2, "move": 2, "rename": 1, "release": 1},
    **{"gateway": 3, "name_servers": 1, "search": 1, "routes": 2, "mtu": 1, "ranges": 2},
    **{"resize": 2, "child": 4, "insert": 2, "split": 2, "merge": 3, "move_to_top": 1},
}


class Edit:
    """Each kind of edit is a method, which returns commands. Only the first command has to succeed."""

    def __init__(self, random: Random, number: int, pools: list[dict[str, Any]], claims: list[dict[str, Any]]) -> None:
        self.random, self.number, self.claims = random, number, claims
        self.pools = [it for it in pools if it["name"] != "site"]
        self.claim = random.choice(claims)["name"]
        self.pool = random.choice(self.pools)
        resolved = random.choice(self.pool["status"]["cidrs"])
        self.cidr, self.subnet = IPv4Network(resolved["cidr"]), IPv4Network(resolved["subnet"])

    def commands(self) -> list[str]:
        (kind,) = self.random.choices(list(WEIGHTS), list(WEIGHTS.values()))
        return getattr(self, kind)()

    def create(self, pool: str = "") -> list[str]:
        labels = f"--dns-name={self.label('dns-name', 0.1)} --mac={self.label('mac', 0.1)}"
        place = f"--pool={pool}" if pool else f"--pool={self.pool['name']} --cidr={self.address()}/32"
        if not pool and self.pool["status"].get("leasableRanges") and self.random.random() < 0.5:
            first = self.pool["status"]["leasableRanges"][0].replace("/", "-").split("-")[0]
            place = f"--pool={self.pool['name']} --cidr={first}/32 --in-dhcp-range"
        return [f"claim create c{self.number} {place} {labels}"]

    def name(self) -> list[str]:
        return [f"claim edit {self.claim} --dns-name={self.label('dns-name', 0.5)}"]

    def mac(self) -> list[str]:
        return [f"claim edit {self.claim} --mac={self.label('mac', 0.5)}"]

    def move(self) -> list[str]:
        return [f"claim move {self.claim} --pool={self.pool['name']} --cidr={self.address()}/32"]

    def rename(self) -> list[str]:
        return [f"claim rename {self.claim} c{self.number}"]

    def release(self) -> list[str]:
        return [f"claim release {self.claim} --yes"] if len(self.claims) > 2 else []

    def gateway(self) -> list[str]:
        return self.edit_pool("--gateway=off", "--gateway=last", f"--gateway={self.address()}")

    def name_servers(self) -> list[str]:
        one = f"--nameserver=192.0.2.{self.number}"
        return self.edit_pool(one, f"{one} --nameserver=192.0.2.3", "--nameserver=2001:db8::53", "--inherit=dns")

    def search(self) -> list[str]:
        one = f"--dns-search=s{self.number}.example.org"
        return self.edit_pool(one, f"{one} --dns-search=example.org --dns-domain=example.org")

    def routes(self) -> list[str]:
        one, via = f"--route=10.{self.number + 100}.0.0/{self.random.choice([16, 17, 24, 32])}", f"gw={self.address()}"
        return self.edit_pool(one, f"{one},{via}", f"{one},scope=253", f"{one} --route=0.0.0.0/0,{via}", "--no-routes")

    def mtu(self) -> list[str]:
        return self.edit_pool(f"--mtu={1300 + self.number}", "--mtu=9000", "--inherit=mtu")

    def ranges(self) -> list[str]:
        one = f"--dhcp-range={self.part(3)}"
        return self.edit_pool(one, f"{one} --dhcp-range={self.part(4)}", "--no-dhcp-ranges")

    def resize(self) -> list[str]:
        return [f"pool resize {self.pool['name']} --length={self.cidr.prefixlen + self.random.choice([-1, -1, 1])}"]

    def child(self) -> list[str]:
        name, cidr = f"p{self.number}", self.part(3)
        same = f"--subnet={self.subnet}"
        kinds = [same, f"{same} --gateway=off", f"{same} --gateway={cidr[1]}", f"--subnet={cidr} --gateway=first"]
        flags = f"--parent={self.pool['name']} --cidr={cidr} --default-length=32 --grace=3600 {self.random.choice(kinds)}"
        return [f"pool create {name} {flags}", *self.create(name)]

    def insert(self) -> list[str]:
        return [f"pool insert p{self.number} --parent={self.pool['name']} --cidr={self.part(1)}"]

    def split(self) -> list[str]:
        flags = f"--length={self.cidr.prefixlen + 1} --names=p{self.number}a,p{self.number}b"
        return [f"pool split {self.pool['name']} {flags} {self.random.choice(['', '--routed'])}"]

    def merge(self) -> list[str]:
        others = [it["name"] for it in self.pools if it is not self.pool]
        return [f"pool merge {self.pool['name']} {self.random.choice(others)} --yes"] if others else []

    def move_to_top(self) -> list[str]:
        return [f"pool move {self.pool['name']} --top --resize-parents"]

    def edit_pool(self, *choices: str) -> list[str]:
        return [f"pool edit {self.pool['name']} {self.random.choice(choices)}"]

    def label(self, key: str, duplicate_chance: float) -> str:
        if self.random.random() < duplicate_chance:
            return self.random.choice(self.claims).get("labels", {}).get(key, "none")
        new = f"02:00:00:00:01:{self.number:02x}" if key == "mac" else f"h{self.number}.example.org"
        return new if self.random.random() < 0.9 else "none"

    def address(self) -> str:
        return str(self.cidr[self.random.randrange(1, max(2, self.cidr.num_addresses - 1))])

    def part(self, bits: int) -> IPv4Network:
        length = max(self.cidr.prefixlen, min(self.cidr.prefixlen + bits, 29))
        return self.random.choice(list(self.cidr.subnets(new_prefix=length)))
