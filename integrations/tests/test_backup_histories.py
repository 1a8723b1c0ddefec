"""A continuous backup has every write that was acknowledged before the time that it states.

In each random history, HTTP clients, pods and Terraform use three secured nodes, while the leader and the backup's follower are
killed and restarted. Then all nodes lose their disks under load, and the operator restores without any evidence file.

BACKUP_HISTORIES=FIRST-LAST selects the seeds, and PATH the binaries. A seed does not fix the timing, so it may not repeat a
history exactly. With `-rP`, pytest also shows the histories that pass, and how old each stated time was.
"""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import ANY

import pytest
from restore.follower import DIRECTORY, Follower
from restore.http_clients import HttpClients
from restore.journal import Journal
from restore.load import LOAD_TENANT, Load
from restore.operator import Operator
from restore.pods import NETWORKS, Pods
from restore.secured_cluster import SecuredCluster, stated_time
from restore.site import TENANT, Site
from restore.terraform import Terraform

FIRST, LAST = map(int, os.environ.get("BACKUP_HISTORIES", "1-2").split("-"))
AGE_SECONDS_MAX = 2


class History:
    def __init__(self, site, seed):
        self.site, self.cluster, self.record, self.journal = site, site.node, site.record, Journal()
        self.http, self.pods, self.terraform = HttpClients(site), Pods(site), Terraform(site)
        self.operator = Operator(site, self.http, None, self.pods, self.terraform)
        self.follower, self.load = Follower(site), Load(site, self.journal)
        # Not left to chance, so that a few seeds cover the usual cases.
        self.takes_copy, self.applies_late, self.loses_follower = seed % 3 == 1, seed % 5 == 0, seed % 7 == 0
        # When each user in the record got its block, and when Terraform's last apply ended.
        self.user_since, self.applied = {}, None

    def run(self):
        self.cluster.form()
        self.perform([self.http.create_first_pools])
        with self.load.running():
            self.serve_under_faults()
            reported = self.follower.catch_up()
            self.load.pause_seconds = 0.02
            if self.takes_copy:
                self.follower.copy_to("copy")
            copied = time.time()
            self.serve_last_moments()
            self.cluster.check_running()
            killed = time.time()
            self.cluster.destroy()
        ended = time.time()
        self.follower.kill()

        stated = self.restore(DIRECTORY, reported, ended)
        if not self.loses_follower:
            self.check_age(stated, killed)
        self.recover(stated)
        self.check_clients(stated, ended)
        if self.takes_copy:
            self.cluster.destroy()
            self.restore("copy", reported, copied)

    def serve_under_faults(self):
        http, pods, follower = self.http, self.pods, self.follower
        weights = {http.claim: 6, http.repeat: 1, http.release: 3, pods.add: 5, pods.delete: 2}
        weights |= {http.create_pool: 2, http.delete_pool: 1, http.widen_pool: 1, http.add_route: 1}
        weights |= {self.kill_leader: 0.5, self.cluster.start: 1, follower.kill: 1.5, follower.start: 4, self.pause: 3}
        # Sometimes the faults meet the first full backup.
        self.perform([self.site.pick([follower.catch_up, follower.catch_up, follower.start])])
        certain = [self.site.pick([self.apply, self.apply_during_failover]), self.kill_leader, follower.kill, pods.add]
        self.perform(self.site.draw_actions("under faults", weights, 50, *certain))

    def serve_last_moments(self):
        """The backup may lack these writes."""
        site, http = self.site, self.http
        if self.loses_follower:
            self.follower.kill()
        # A follower that no longer marks must have the time to exceed the limit.
        time.sleep(site.random.uniform(0, AGE_SECONDS_MAX))
        weights = {http.claim: 3, http.release: 1, self.add_pod: 4, self.pods.delete: 1, self.kill_leader: 0.2}
        self.perform(site.draw_actions("the last moments", weights, 10, *([self.apply] if self.applies_late else [])))

    def add_pod(self):
        """Avoids the newest pools, because an agent cannot recover a pool that the backup lacks."""
        self.pods.start(*self.site.pick(NETWORKS.items()))

    def pause(self):
        time.sleep(self.site.random.uniform(0, 0.4))

    def kill_leader(self):
        leader = self.cluster.kill_leader()
        self.record.note(f"{time.time():.3f}: the leader, node {leader}, is killed")

    def apply(self):
        self.terraform.change()
        # The plan of an empty configuration would show nothing.
        if not self.terraform.config:
            self.terraform.add_claim()
            self.terraform.apply({})
        self.applied = time.time()

    def apply_during_failover(self):
        delay = self.site.random.uniform(0, 1)
        with ThreadPoolExecutor() as threads:
            applying = threads.submit(self.apply)
            time.sleep(delay)
            self.kill_leader()
            applying.result()

    def perform(self, actions):
        """Journals what each action changes in the clients' view."""
        before = self.clients_state()
        for action in actions:
            sent = time.time()
            action()
            acknowledged, after = time.time(), self.clients_state()
            # A pod's address may stay claimed after its DEL, which also succeeds without a cluster.
            changes = {fact: ANY if fact.startswith("address ") else None for fact in before.keys() - after.keys()}
            self.journal.add(changes | dict(after.items() - before.items()), sent, acknowledged)
            self.user_since = {user: self.user_since.get(user, acknowledged) for user in self.record.blocks}
            before = after

    def clients_state(self):
        state = {f"address {self.record.blocks[f'pod {pod.container}']}": pod.container for pod in self.pods.running}
        for pool in self.site.pools.values():
            state[f"pool {pool.tenant}/{pool.name}"] = str(pool.block)
            state |= {f"route {pool.tenant}/{pool.name} {route['dst']}": route["gw"] for route in pool.routes}
        for claim in self.http.claims:
            state[f"claim {claim.pool.tenant}/{claim.request['name']}"] = claim.block
        return state | {f"claim {TENANT}/{name}": block for name, block in self.terraform.workspace.claims().items()}

    def restored_state(self):
        state = {}
        for tenant in (one["name"] for one in self.cluster.items("tenants")):
            for pool in self.cluster.items(f"tenants/{tenant}/pools"):
                state[f"pool {tenant}/{pool['name']}"] = ",".join(pool["status"]["allocatedCIDRs"])
                state |= {f"route {tenant}/{pool['name']} {route['dst']}": route["gw"] for route in pool.get("routes", [])}
            for claim in self.cluster.items(f"tenants/{tenant}/claims"):
                if claim["status"]["phase"] != "Released":
                    block = state[f"claim {tenant}/{claim['name']}"] = claim["status"]["allocatedCIDR"]
                    state[f"address {block}"] = claim.get("labels", {}).get("container")
        return state

    def restore(self, source, reported, ended):
        """Checks the restored state before any client can repair it, and returns the stated time."""
        stated = self.cluster.restore(source)
        self.record.note(f"== restored from {source}, which ended at {ended:.3f} and is complete up to {stated:.3f}")
        if not reported <= stated <= ended:
            self.record.violation("stated time", f"{stated:.3f} is not between {reported:.3f} and {ended:.3f}")
        for difference in self.journal.differences(self.restored_state(), stated, ended):
            self.record.violation(f"lost in {source}", difference)
        return stated

    def check_age(self, stated, killed):
        """A mark needs a quorum, so the time in which the cluster acknowledged nothing does not count."""
        stalled = self.load.stalled_seconds(stated, killed)
        text = f"the stated time is {killed - stated:.3f} s before the kill; the cluster stalled for {stalled:.3f} s of that"
        self.record.note(text)
        if killed - stated - stalled > AGE_SECONDS_MAX:
            self.record.violation("too old", text)

    def recover(self, stated):
        operator = self.operator
        assert stated_time(operator.ipamctl("cluster", "recover", "--status")) == stated
        for _ in operator.wait_for_hosts():
            pass
        operator.ipamctl("cluster", "recover", "--end", "--kept-serving", "no")
        operator.check_recovery_ended()

    def check_clients(self, stated, ended):
        self.record.note("== final checks")
        # After the stated time, only the addresses of pods are safe, because their agents report them.
        for user, since in self.user_since.items():
            if since >= stated and not user.startswith(("pod ", "block ")):
                self.record.release(user)
        if self.applied < stated:
            self.terraform.check()
        self.http.claims = [claim for claim in self.http.claims if claim.user in self.record.blocks]
        self.http.check()
        self.pods.check()
        self.site.fill_pools()
        in_use = self.journal.certain_addresses(stated, ended)
        for user, address, _ in self.site.claim_free_addresses(LOAD_TENANT):
            if address in in_use:
                self.record.violation("two users", f"{user} got {address}, which a client of the load has")


@pytest.mark.parametrize("seed", range(FIRST, LAST + 1))
@pytest.mark.smoke
def test_a_continuous_backup_has_every_write_up_to_its_stated_time(tmp_path, seed):
    site = Site(SecuredCluster(tmp_path), seed)
    history = History(site, seed)
    try:
        history.run()
    finally:
        print(f"BACKUP_HISTORIES={seed}-{seed}, with logs in {tmp_path}", *site.record.log, sep="\n")
        site.node.destroy()
        history.follower.kill()
    assert not site.record.violations, f"seed {seed}"


@pytest.mark.smoke
def test_the_journal_requires_only_the_writes_before_the_stated_time():
    journal = Journal()
    journal.add({"kept": "a", "lost": "b", "released": "c", "released late": "d"}, sent=1, acknowledged=2)
    journal.add({"released": None}, sent=3, acknowledged=4)
    journal.add({"unanswered": ANY}, sent=3)
    journal.add({"late": "e", "released late": None}, sent=4, acknowledged=6)
    journal.add({"lost": None}, sent=8, acknowledged=9)
    assert journal.differences({"kept": "a", "released": "c", "unanswered": "f"}, complete_until=5, ended=7) == [
        "lost is None, and not one of ['b']",
        "released is c, and not one of [None]",
    ]
