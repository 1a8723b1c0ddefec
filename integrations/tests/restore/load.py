"""Clients that keep writing in a tenant of their own, so that every kill meets claims and changes of the plan in flight."""

import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from ipaddress import ip_network
from unittest.mock import ANY

from .secured_cluster import Session

LOAD_TENANT = "load"
# A longer time without an acknowledgement means an election, or a starved machine.
STALL_SECONDS = 0.25


class UnknownOutcome(Exception):
    pass


class Load:
    def __init__(self, site, journal):
        self.site, self.journal = site, journal
        # Between two writes of a client.
        self.pause_seconds = 0.25
        self.stopped, self.acknowledgements = threading.Event(), []

    @contextmanager
    def running(self):
        assert self.site.send("POST", "tenants", {"name": LOAD_TENANT})
        with ThreadPoolExecutor() as threads:
            clients = [threads.submit(Client(self, number).run) for number in range(2)]
            try:
                yield
            finally:
                self.stopped.set()
        for client in clients:
            client.result()

    def stalled_seconds(self, start, end):
        times = [start, *sorted(one for one in self.acknowledgements if start < one < end), end]
        return sum(later - earlier for earlier, later in itertools.pairwise(times) if later - earlier > STALL_SECONDS)


class Client:
    def __init__(self, load, number):
        self.load, self.number, self.random = load, number, random.Random(load.site.random.random())
        self.session = Session(load.site.node, self.random.sample([1, 2, 3], 3))
        self.serial = itertools.count(1)

    def run(self):
        blocks = ip_network(f"10.{50 + self.number}.0.0/16").subnets(new_prefix=28)
        with closing(self.session):
            while not self.load.stopped.is_set():
                # After an unknown outcome the client leaves the pool alone, so no later write depends on that outcome.
                with suppress(UnknownOutcome):
                    self.use_pool(next(blocks))

    def use_pool(self, block):
        first, left, right, last = (self.new_name() for _ in range(4))
        whole, (lower, upper) = str(block), map(str, block.subnets())
        self.change_plan("pools", {"name": first, "cidrs": [lower]}, {first: lower})
        self.claim_from(first)
        self.change_plan(f"pools/{first}/resize", {"cidrs": [whole]}, {first: whole})
        self.claim_from(first)
        split = {"prefixLength": block.prefixlen + 1, "names": [left, right]}
        self.change_plan(f"pools/{first}/split", split, {first: None, left: lower, right: upper})
        self.claim_from(right)
        self.change_plan(f"pools/{left}/merge", {"pools": [right]}, {left: whole, right: None})
        self.change_plan(f"pools/{left}/rename", {"name": last}, {left: None, last: whole})
        self.claim_from(last)

    def change_plan(self, path, body, pools):
        self.write("POST", path, body, {f"pool {LOAD_TENANT}/{name}": block for name, block in pools.items()})

    def claim_from(self, pool):
        for _ in range(self.random.randint(2, 3)):
            name = self.new_name()
            fact = f"claim {LOAD_TENANT}/{name}"
            self.write("POST", "claims", {"name": name, "pool": pool}, {fact: ANY})
            if self.random.random() < 0.3:
                self.write("DELETE", f"claims/{name}", None, {fact: None})

    def write(self, method, path, body, facts):
        """ANY stands for the block that ipamd chooses."""
        load = self.load
        load.stopped.wait(self.random.uniform(0, 2 * load.pause_seconds))
        sent = time.time()
        status, answer = self.session.send(method, f"tenants/{LOAD_TENANT}/{path}", body)
        acknowledged = time.time()
        if not status:
            load.journal.add(facts, sent)
            raise UnknownOutcome
        assert status < 300, f"{method} {path} {body}: {answer}"
        facts = {fact: answer["status"]["allocatedCIDR"] if value is ANY else value for fact, value in facts.items()}
        load.journal.add(facts, sent, acknowledged)
        load.acknowledgements.append(acknowledged)

    def new_name(self):
        return f"c{self.number}-{next(self.serial)}"
