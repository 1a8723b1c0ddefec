"""A migrated site with BIND and a Kea whose clients keep their leases, on a cluster of one node that a test may restore."""

import json
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness import Cluster, Tenant, run
from lab import APEX, HOME, KEA_BASE, Lab

LEASE_SECONDS = 1800
NAME_SERVER = "192.0.2.53"
REVERSE_ZONE = "20.10.in-addr.arpa"
# Only a static record has this address.
PLOTTER = "10.20.0.60"
MIGRATED_HOSTS = {1: "10.20.0.11", 2: "10.20.0.12", 3: "10.20.0.13"}


@pytest.fixture(name="tenant")
def own_cluster_fixture(tmp_path: Path) -> Iterator[Tenant]:
    cluster = Cluster(tmp_path, size=1, port=7700)
    cluster.start()
    tenant = Tenant(cluster, "acme", tmp_path)
    yield tenant
    tenant.close()
    cluster.kill()


def mac_of(host: int, version: int = 0) -> str:
    return f"02:00:00:00:{version:02}:{host:02}"


def kea_original() -> str:
    subnet = {"id": 1, "subnet": "10.20.0.0/24", "pools": [{"pool": "10.20.0.100-10.20.0.119"}]}
    subnet |= {"option-data": [{"name": "routers", "data": "10.20.0.1"}]}
    subnet["reservations"] = [
        {"hw-address": mac_of(host), "ip-address": address, "hostname": f"h{host}.example.org", "comment": "by the door"}
        for host, address in MIGRATED_HOSTS.items()
    ]
    options = {"domain-name-servers": NAME_SERVER, "domain-name": "example.org", "domain-search": "example.org"}
    settings = {
        "lease-database": {"type": "memfile", "name": f"{HOME}/kea/leases.csv", "lfc-interval": 0},
        "hooks-libraries": [{"library": f"{os.environ['KEA_HOOKS_PATH']}/libdhcp_lease_cmds.so"}],
        "option-data": [{"name": name, "data": data} for name, data in options.items()],
        "valid-lifetime": LEASE_SECONDS,
        "subnet4": [subnet],
    }
    return json.dumps({"Dhcp4": KEA_BASE | settings}, indent=1)


def migrate(lab: Lab) -> None:
    """Follows the guide. The plotter has no claim, and the warning about that is accepted."""
    lab.ctl("pool", "delete", "lan", "--yes")
    records = "".join(f"h{host} A {address}\n" for host, address in MIGRATED_HOSTS.items())
    lab.add_zone(original=f"$ORIGIN example.org.\n$TTL 300\n{APEX}{records}")
    lab.add_kea_original(kea_original())
    lab.ctl("import", "example.org.original", "kea.original", "--grace=2h")
    lab.publish("--write-static")
    lab.add_zone(REVERSE_ZONE)
    with (HOME / "example.org.static").open("a") as static:
        static.write(f"plotter A {PLOTTER}\n")
    lab.server_address = "192.0.2.250/24"
    lab.publish("--strict", "--accept=plotter")
    lab.start()
    lab.verify()
    del lab.outputs["kea"]["reload"]


def leased_address(lab: Lab, mac: str, wanted: str) -> str | None:
    """What a client in the subnet of `wanted` gets when it asks for that address."""
    lease = lab.lease("kea", mac, f"-r{wanted}", link=wanted)
    return lease and lease.address.split("/")[0]


def delete_leases(messages: str) -> None:
    """Runs the commands in the notes about Kea's leases, as they are printed."""
    for command in re.findall(r"^note: kea .* lease_cmds: (.*)", messages, re.MULTILINE):
        # 3 means that the former MAC address had no lease.
        assert json.loads(run("sh", "-c", command))["result"] in (0, 3)


def restore(lab: Lab, backup: Path) -> None:
    """An operator who wrongly says that nothing has happened since the backup."""
    lab.tenant.cluster.restore(backup)
    lab.ctl("cluster", "recover", "--end", "--kept-serving=no")
