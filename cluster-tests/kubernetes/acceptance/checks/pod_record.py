"""The record, outside ipamd and Kubernetes, of the addresses in the pods' network namespaces."""

import json
from collections.abc import Iterable

from kube import NODES, get, on

from .cases import wait
from .installation import PATIENCE, expect, items, seen_from
from .requests import Endpoint, Failed

SHOW = "for ns in /run/netns/*; do [ ! -e $ns ] || nsenter --net=$ns ip -j address show scope global || echo []; done"


def addresses_in_use(nodes: Iterable[str] = NODES) -> list[str]:
    """Sorted, and with repetitions."""
    links = [link for node in nodes for line in on(node, SHOW).splitlines() for link in json.loads(line)]
    return sorted(one["local"] for link in links for one in link.get("addr_info", []) if "local" in one)


def check_record(ipamd: Endpoint, nodes: Iterable[str] = NODES) -> int:
    """Fails at once if two pods have one address, and waits until ipamd holds exactly those in use."""
    difference: set[str] = set()

    def agree() -> bool:
        nonlocal difference
        used = addresses_in_use(nodes)
        expect([one for one in used if used.count(one) > 1], [], "addresses of two pods")
        difference = set(used) ^ {one["status"]["address"].split("/")[0] for one in items(ipamd, "claims")}
        return not difference

    try:
        wait("ipamd holds the addresses in use", agree, PATIENCE, pause=1)
    except Failed as failure:
        raise Failed(f"{failure}; the difference is {sorted(difference)}") from None
    return len(addresses_in_use(nodes))


def pod_ips(name: str) -> list[str]:
    return [one["ip"] for one in get("pod", name)["status"].get("podIPs", [])]


def check_ring(*pods: str) -> None:
    """Each pod reaches the next one over each of its families, with its own source address."""
    for client, server in zip(pods, [*pods[1:], pods[0]], strict=True):
        for source, target in zip(pod_ips(client), pod_ips(server), strict=True):
            expect(seen_from(client, target), source, f"the source address of {client} at {server}")
