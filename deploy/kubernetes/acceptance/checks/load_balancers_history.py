"""Random changes of Services in two clusters, through faults, and the check of what their watches have seen."""

import collections
import ipaddress
import itertools
import random
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from kube import Object, attempt

from .cases import wait
from .controller_setup import Ipamd
from .installation import PATIENCE, expect
from .load_balancer_setup import DUAL, SINGLE, ServiceHistory, Services, addresses, allocated
from .requests import Failed

POOLS = {"lb": "192.0.2.0/26", "lb-6": "2001:db8::/122", "small": "198.51.100.0/29"}
FLAGS = [f"--pools={','.join(POOLS)}", "--grace-seconds=1"]
ADDRESS, POOL, KEY = "ipamd/addresses", "ipamd/pool", "ipamd/sharing-key"
NAMES = [f"{namespace}/s{number}" for namespace in ("default", "ipam") for number in range(12)]


def run_history(ipamd: Ipamd, clusters: tuple[Services, ...], seed: int, change_count: int) -> str:
    histories, choices = [ServiceHistory(it) for it in clusters], random.Random(seed)
    for cluster in clusters * 2:
        cluster.start_controller(*FLAGS)
    backups, faults = [ipamd.back_up()], collections.Counter()
    rounds = (choices.sample(["controller", "controller", "leader", "restore"], 4) for _ in itertools.count())
    with ThreadPoolExecutor() as threads:
        churns = [threads.submit(_churn, it, random.Random(seed + it.port), change_count // 2) for it in clusters]
        for fault in itertools.chain.from_iterable(rounds):
            time.sleep(choices.uniform(1, 4))
            if len(faults) == 3 and all(churn.done() for churn in churns):
                break
            faults[fault] += 1
            try:
                _inject(fault, ipamd, choices.choice(clusters), choices.choice(backups[-8:]), choices)
            except Failed as failure:
                raise Failed(f"{failure}, after the faults {dict(faults)}\n{_diagnosis(ipamd, clusters)}") from failure
            backups.append(ipamd.back_up())
        for churn in churns:
            churn.result()
    for cluster in clusters:
        wait("each request is met or refused", lambda it=cluster: _is_settled(list(it.all().values())), PATIENCE, 0.5)
        cluster.wait_until_recorded(ipamd)
        cluster.delete(*cluster.all())
    for history in histories:
        history.end()
    counts = _check(sorted(version for history in histories for version in history.versions))
    wait("no address is held", lambda: all("claim" not in it for it in ipamd.items("allocations")), PATIENCE, 0.5)
    expect(counts["assigned"] > 0, True, f"assignments among {counts}")
    return f"{change_count} changes; addresses: {dict(counts)}; faults: {dict(faults)}"


def _inject(fault: str, ipamd: Ipamd, cluster: Services, backup: list[str], choices: random.Random) -> None:
    if fault == "leader":
        ipamd.kill_leader()
        return
    is_killed = fault == "controller" or choices.random() < 0.5
    if is_killed:
        cluster.kill_controllers()
    end = ipamd.command("cluster recover --end --yes")
    if fault == "restore":
        ipamd.replace(*backup)
        expect(is_killed and attempt(*end).returncode == 0, False, "the end of a recovery without a cluster")
    for _ in range(choices.choice([1, 2, 2]) * is_killed):
        cluster.start_controller(*FLAGS)
    wait("the recovery ends", lambda: attempt(*end).returncode == 0, 90, 0.2)


def _diagnosis(ipamd: Ipamd, clusters: tuple[Services, ...]) -> str:
    """Why a recovery does not end, and the last lines that the controllers have logged."""
    outputs = [attempt(*ipamd.command(f"cluster recover {flags}")) for flags in ("--status", "--end --yes --dry-run")]
    logs = [f"{cluster.name}: {line}\n" for cluster in clusters for line in cluster.log().splitlines()[-10:]]
    return "".join([*(output.stdout + output.stderr for output in outputs), *logs])


def _churn(cluster: Services, choices: random.Random, count: int) -> None:
    def annotations() -> Object:
        address = f"192.0.2.{choices.randrange(1, 63)}"
        place = choices.choice([{}, {}, {}, {POOL: "small"}, {POOL: "lb"}, {ADDRESS: address}])
        return {POOL: None, ADDRESS: None, KEY: choices.choice([None, None, "a", "b"])} | place

    is_balancer: dict[str, bool] = {}
    name = NAMES[0]
    for _ in range(count):
        # Often the same one again, while the controllers are still at work on it.
        name = name if choices.random() < 0.2 else choices.choice(NAMES)
        kind, port, family = choices.randrange(8), choices.randrange(1, 9), choices.choice([SINGLE, DUAL])
        if name not in is_balancer:
            cluster.create(name, {key: value for key, value in annotations().items() if value}, port, **family)
            is_balancer[name] = True
        elif kind < 2:
            cluster.delete(name)
            del is_balancer[name]
        elif kind == 2 or not is_balancer[name]:
            is_balancer[name] = not is_balancer[name]
            cluster.edit(name, type="LoadBalancer" if is_balancer[name] else "ClusterIP")
        elif kind == 3:
            cluster.edit(name, **family)
        elif kind == 4:
            cluster.edit(name, ports=[{"port": port}])
        else:
            cluster.edit(name, {KEY: annotations()[KEY]} if kind == 5 else annotations())
        time.sleep(choices.choice([0, 0.02, 0.5]))


def _annotation(service: Object, key: str) -> str | None:
    return service["metadata"].get("annotations", {}).get(key)


def _fits(service: Object, address: str) -> bool:
    ip, pool = ipaddress.ip_address(address), _annotation(service, POOL)
    if service["spec"]["type"] != "LoadBalancer" or f"IPv{ip.version}" not in service["spec"]["ipFamilies"]:
        return False
    is_in_pool = not pool or ip in ipaddress.ip_network(POOLS[pool])
    return ip.version == 6 or (is_in_pool and _annotation(service, ADDRESS) in (None, address))


def _is_settled(services: list[Object]) -> bool:
    groups: dict[str, str] = {}
    for service in services:
        if service["spec"]["type"] != "LoadBalancer":
            if service["status"].get("conditions"):
                return False
        elif allocated(service).get("reason") not in ("PoolExhausted", "AddressInUse"):
            group, own = _annotation(service, KEY) or service["metadata"]["name"], addresses(service)
            if allocated(service).get("status") != "True" or len(own) != len(service["spec"]["ipFamilies"]):
                return False
            if not all(_fits(service, it) and groups.setdefault(it, group) == group for it in own):
                return False
    return True


@dataclass
class Use:
    cluster: str
    namespace: str
    # The sharing keys that the Service has had since it got the address.
    keys: set[str | None]


def _check(versions: list[tuple[int, str, Object]]) -> collections.Counter[str]:
    """No address has two users, and none changes unasked."""
    uses: dict[str, dict[str, Use]] = collections.defaultdict(dict)
    last_cluster: dict[str, str] = {}
    counts: collections.Counter[str] = collections.Counter()
    for revision, cluster, event in versions:
        service, is_deleted = event["object"], event["type"] == "DELETED"
        uid, namespace, key = service["metadata"]["uid"], service["metadata"]["namespace"], _annotation(service, KEY)
        now, what = [] if is_deleted else addresses(service), f"{cluster}/{namespace}/{service['metadata']['name']} at {revision}"
        for address in [address for address, users in uses.items() if uid in users]:
            uses[address][uid].keys.add(key)
            if address not in now:
                has_regrouped = len(uses[address].pop(uid).keys) > 1
                expect(is_deleted or has_regrouped or not _fits(service, address), True, f"that {what} gave up {address}")
        for address in [it for it in now if uid not in uses[it]]:
            expect(_fits(service, address), True, f"that {what} asked for {address}")
            for other in uses[address].values():
                is_group = key is not None and key in other.keys and (other.cluster, other.namespace) == (cluster, namespace)
                expect(is_group, True, f"that {what} may share {address} with {other}")
            counts.update(assigned=1, shared=int(bool(uses[address])))
            counts["from the other cluster"] += last_cluster.get(address, cluster) != cluster
            uses[address][uid], last_cluster[address] = Use(cluster, namespace, {key}), cluster
    return counts
