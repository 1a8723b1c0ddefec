"""Random changes of Services in two clusters, through faults, and the check of what their watches have seen."""

import collections
import ipaddress
import itertools
import random
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from kube import Object, attempt

from .cases import wait
from .controller_setup import Ipamd
from .installation import PATIENCE, expect
from .load_balancer_setup import ADDRESS, DUAL, KEY, POOL, PREFER, SINGLE, ServiceHistory, Services, addresses, allocated
from .requests import Failed

# `near` is so small that it overflows into `lb`. Only the other allocator chooses addresses from `legacy`.
POOLS = {
    "lb": "192.0.2.0/26",
    "lb-6": "2001:db8::/122",
    "small": "198.51.100.0/29",
    "near": "203.0.113.0/29",
    "near-6": "2001:db8:1::/125",
    "public": "203.0.113.64/28",
    "public-6": "2001:db8:2::/125",
    "legacy": "198.18.0.0/16",
    "legacy-6": "2001:db8:3::/112",
}
LIMITS = {"public": "ipam", "legacy": "ipam"}
FLAGS = [f"--pools={','.join(POOLS)}", "--grace-seconds=1", "--auto-assign=public,near,lb"]
FLAGS += [f"--namespaces={pool}={namespace}" for pool, namespace in LIMITS.items()]
NAMES = [f"{namespace}/s{number}" for namespace in ("default", "ipam") for number in range(12)]
FAULTS = ["controller", "controller", "leader", "restore", "switch-over"]


class Churn:
    """Random changes of one cluster's Services. Whoever holds `lock` makes the only changes."""

    def __init__(self, cluster: Services, seed: int) -> None:
        self.cluster, self.lock = cluster, threading.Lock()
        # The addresses that `allocate_elsewhere` has written, each with the UID of its Service.
        self.foreign: set[tuple[str, str]] = set()
        self._choices, self._name = random.Random(seed + cluster.port), NAMES[0]
        self._is_balancer: dict[str, bool] = {}

    def run(self, count: int) -> None:
        for _ in range(count):
            with self.lock:
                self.change()
                pause = self._choices.choice([0, 0.02, 0.5])
            time.sleep(pause)

    def change(self) -> None:
        cluster, choices, is_balancer = self.cluster, self._choices, self._is_balancer
        # Often the same Service again, while the controllers are still at work on it.
        name = self._name = self._name if choices.random() < 0.2 else choices.choice(NAMES)
        kind, port, family = choices.randrange(8), choices.randrange(1, 9), choices.choice([SINGLE, SINGLE, DUAL, PREFER])
        address = choices.choice([f"192.0.2.{choices.randrange(1, 63)}"] * 2 + [f"203.0.113.{choices.randrange(65, 79)}"])
        place = choices.choice([{}, {}, {}, {POOL: choices.choice(["small", "lb", "public"])}, {ADDRESS: address}])
        annotations = {POOL: None, ADDRESS: None, KEY: choices.choice([None, None, "a", "b"])} | place
        if name not in is_balancer:
            cluster.create(name, {key: value for key, value in annotations.items() if value}, port, **family)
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
            cluster.edit(name, {KEY: annotations[KEY]} if kind == 5 else annotations)

    def allocate_elsewhere(self) -> None:
        """Acts as an allocator that knows only IPv4 and no namespaces, and that leaves Services with a request waiting."""
        for name, service in self.cluster.all().items():
            has_request = _annotation(service, POOL) or _annotation(service, ADDRESS)
            if service["spec"]["type"] == "LoadBalancer" and not addresses(service) and not has_request:
                address = str(ipaddress.ip_network(POOLS["legacy"])[self.cluster.port % 2 * 2**15 + len(self.foreign) + 1])
                self.foreign.add((service["metadata"]["uid"], address))
                self.cluster.overwrite(name, address)


def run_history(ipamd: Ipamd, clusters: tuple[Services, ...], seed: int, change_count: int) -> str:
    histories, choices = [ServiceHistory(it) for it in clusters], random.Random(seed)
    churns = [Churn(it, seed) for it in clusters]
    for cluster in clusters * 2:
        cluster.start_controller(*FLAGS)
    backups, faults, foreseen_count = [ipamd.back_up()], collections.Counter(), 0
    rounds = (choices.sample(FAULTS, len(FAULTS)) for _ in itertools.count())
    with ThreadPoolExecutor() as threads:
        running = [threads.submit(it.run, change_count // 2) for it in churns]
        for fault in itertools.chain.from_iterable(rounds):
            time.sleep(choices.uniform(1, 4))
            if set(faults) == set(FAULTS) and all(it.done() for it in running):
                break
            faults[fault] += 1
            churn, backup = choices.choice(churns), choices.choice(backups[-8:])
            try:
                if fault == "switch-over":
                    with churn.lock:
                        foreseen_count += _switch_back_and_over(churn)
                else:
                    _inject(fault, ipamd, churn.cluster, backup, choices)
            except Failed as failure:
                raise Failed(f"{failure}, after the faults {dict(faults)}\n{_diagnosis(ipamd, clusters)}") from failure
            backups.append(ipamd.back_up())
        for future in running:
            future.result()
    for cluster in clusters:
        _wait_until_settled(cluster)
        cluster.wait_until_recorded(ipamd)
        cluster.delete(*cluster.all())
    for history in histories:
        history.end()
    foreign = {pair for churn in churns for pair in churn.foreign}
    counts = _check(sorted(version for history in histories for version in history.versions), foreign)
    wait("no address is held", lambda: all("claim" not in it for it in ipamd.items("allocations")), PATIENCE, 0.5)
    expect(counts["assigned"] > 0, True, f"assignments among {counts}")
    return f"{change_count} changes; addresses: {dict(counts)}; faults: {dict(faults)}; foreseen changes: {foreseen_count}"


def _switch_back_and_over(churn: Churn) -> int:
    """Another allocator serves some changes. Returns how many Services then change at the switch-over, all after a warning."""
    cluster = churn.cluster
    cluster.restart_controller(*FLAGS, "--record-only")
    for _ in range(15):
        churn.change()
        churn.allocate_elsewhere()
    # Only the warnings about the final state count, so a new controller gives them.
    cluster.kill_controllers()
    log_start, before = len(cluster.log()), cluster.addresses()
    cluster.start_controller(*FLAGS, "--record-only")
    waiting = {name for name, it in cluster.all().items() if it["spec"]["type"] == "LoadBalancer" and not addresses(it)}

    def warned() -> set[str]:
        return set(re.findall(r"warning: (?:PendingChange|InvalidRequest|AddressInUse) on (\S+):", cluster.log()[log_start:]))

    wait("record-only mode has reported", lambda: "addresses recorded" in cluster.log()[log_start:] and waiting <= warned(), 60)
    foreseen = warned()
    expect(cluster.addresses(), before, "the addresses in record-only mode")
    cluster.kill_controllers()
    log_start = len(cluster.log())
    for _ in range(2):
        cluster.start_controller(*FLAGS)
    wait("the controller assigns", lambda: "addresses recorded" in cluster.log()[log_start:], 60)
    _wait_until_settled(cluster)
    changed = {name for name, now in cluster.addresses().items() if now != before[name]}
    expect(changed - foreseen, set(), "the Services that changed without a warning")
    expect("turn it off" in cluster.log()[log_start:], False, "a warning about the allocator that is off")
    return len(changed)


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


def _annotation(service: Object, key: str) -> str | None:
    return service["metadata"].get("annotations", {}).get(key)


def _pool_of(address: str) -> str:
    """The name of the address's pool, without the suffix `-6`."""
    (name,) = [name for name, cidr in POOLS.items() if ipaddress.ip_address(address) in ipaddress.ip_network(cidr)]
    return name.removesuffix("-6")


def _fits(service: Object, address: str) -> bool:
    version, pool = ipaddress.ip_address(address).version, _annotation(service, POOL)
    if service["spec"]["type"] != "LoadBalancer" or f"IPv{version}" not in service["spec"]["ipFamilies"]:
        return False
    if version == 6:
        return pool in (None, "small", _pool_of(address))
    return pool in (None, _pool_of(address)) and _annotation(service, ADDRESS) in (None, address)


def _is_refusal_expected(service: Object) -> bool:
    condition, is_dual = allocated(service), len(service["spec"]["ipFamilies"]) == 2
    message = condition.get("message", "")
    return (
        condition.get("reason") in ("PoolExhausted", "AddressInUse")
        or ("does not serve the namespace default" in message and service["metadata"]["namespace"] == "default")
        # The Service was edited while the other allocator was on, and that allocator ignores edits.
        or ("is not the requested address" in message and _pool_of(message.split()[0]) == "legacy")
        or (is_dual and any(it in message for it in ("that goes with pool", "has given the Service no IPv6")))
    )


def _wait_until_settled(cluster: Services) -> None:
    """Waits until each request is met or refused, and no Service has changed for a second."""
    services: dict[str, Object] = {}

    def is_settled() -> bool:
        nonlocal services
        earlier, services = services, cluster.all()
        return earlier == services and not _unsettled(list(services.values()))

    try:
        wait("each request is met or refused", is_settled, PATIENCE, 1)
    except Failed as failure:
        raise Failed(f"{failure}: {_describe(_unsettled(list(services.values())))}") from failure


def _describe(service: Object | None) -> str:
    if not service:
        return "the Services keep changing"
    return str([service["metadata"]["name"], service["metadata"].get("annotations"), service["spec"], service["status"]])


def _unsettled(services: list[Object]) -> Object | None:
    groups: dict[str, str] = {}
    for service in services:
        if service["spec"]["type"] != "LoadBalancer":
            if service["status"].get("conditions"):
                return service
        elif not _is_refusal_expected(service):
            group, own = _annotation(service, KEY) or service["metadata"]["name"], addresses(service)
            is_preferring = service["spec"]["ipFamilyPolicy"] == "PreferDualStack"
            may_lack_ipv6 = is_preferring and own and _pool_of(own[0]) in ("small", "legacy")
            is_complete = may_lack_ipv6 or len(own) == len(service["spec"]["ipFamilies"])
            if allocated(service).get("status") != "True" or not is_complete:
                return service
            if not all(_fits(service, it) and groups.setdefault(it, group) == group for it in own):
                return service
    return None


@dataclass
class Use:
    cluster: str
    namespace: str
    # The sharing keys that the Service has had since it got the address.
    keys: set[str | None]


def _check(versions: list[tuple[int, str, Object]], foreign: set[tuple[str, str]]) -> collections.Counter[str]:
    """No address has two users, none changes unasked, and none newly goes to a namespace that may not use it."""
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
            pool = _pool_of(address)
            if (uid, address) in foreign:
                counts["from the other allocator"] += 1
            else:
                expect(LIMITS.get(pool, namespace), namespace, f"the namespace of {address}, which {what} got")
            if not any(_annotation(service, it) for it in (POOL, ADDRESS, KEY)):
                expect({_pool_of(it) for it in now}, {pool}, f"the pools of {what}")
                counts["in the last pool of autoAssign"] += pool == "lb"
            for other in uses[address].values():
                is_group = key is not None and key in other.keys and (other.cluster, other.namespace) == (cluster, namespace)
                expect(is_group, True, f"that {what} may share {address} with {other}")
            counts.update(assigned=1, shared=int(bool(uses[address])))
            counts["from the other cluster"] += last_cluster.get(address, cluster) != cluster
            uses[address][uid], last_cluster[address] = Use(cluster, namespace, {key}), cluster
    return counts
