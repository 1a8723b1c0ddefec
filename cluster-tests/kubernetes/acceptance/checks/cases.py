"""What a user relies on. Each case is a function whose first line of documentation is its title."""

import http.client
import re
import time

from .requests import TENANT, Failed, Load, claim, claims_at, insist

READY_SECONDS = 120
ELECTION_SECONDS = 4  # more than clients notice of one
STALL_SECONDS = 25

TESTED, BEFORE = "tested", "before"  # releases


def wait(what, condition, seconds=READY_SECONDS, pause=0.05):
    """Waits until the condition holds, and answers what it gave."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            if found := condition():
                return found
        except (OSError, http.client.HTTPException):
            pass  # no answer yet
        time.sleep(pause)
    raise Failed(f"not after {seconds} s: {what}")


class Cases:
    """The cases share one cluster and what was claimed in it before."""

    def __init__(self, cluster, random, say):
        self.cluster, self.random, self.say = cluster, random, say
        self.given = {}  # every claim that was answered, with its block
        self.identity = None

    # What several cases use

    def ordinals(self):
        return range(self.cluster.replicas)

    def wait_until_ready(self, ordinals=None):
        for ordinal in self.ordinals() if ordinals is None else ordinals:
            wait(f"pod {ordinal} is ready", lambda: self.cluster.is_ready(ordinal), pause=0.5)

    def view(self, ordinal):
        """The cluster as a pod sees it, or None while it does not answer."""
        endpoint = self.cluster.endpoint(ordinal)
        return endpoint and endpoint.ask("GET", "/v1/cluster")[1]

    def leader(self):
        """The ordinal of the pod that leads."""
        return wait("there is a leader", lambda: insist(self.cluster, "GET", "/v1/cluster").get("leader")) - 1

    def check_one_cluster(self):
        """All pods are voters of one cluster, the one from before if there was one."""
        views = [wait(f"pod {ordinal} shows the cluster", lambda: self.view(ordinal)) for ordinal in self.ordinals()]
        identities = {view["clusterId"] for view in views}
        if self.identity:
            identities.add(self.identity)
        if len(identities) != 1:
            raise Failed(f"there are several clusters: {identities}")
        (self.identity,) = identities
        voters = [member["id"] for member in views[0]["members"] if member["role"] == "voter"]
        if voters != [ordinal + 1 for ordinal in self.ordinals()]:
            raise Failed(f"the voters are {voters}")

    def check_claims(self):
        """Every answered claim is there with its block, through each pod, and no block is given twice."""
        for ordinal in self.ordinals():
            endpoint = self.cluster.endpoint(ordinal)
            found = wait(f"pod {ordinal} lists the claims", lambda: claims_at(endpoint))
            changed = {name: (block, found.get(name)) for name, block in self.given.items() if found.get(name) != block}
            if changed:
                raise Failed(f"pod {ordinal} has other claims than were answered: {dict(list(changed.items())[:5])}")
            if len(set(found.values())) != len(found):
                raise Failed(f"pod {ordinal} has a block twice")

    def load(self, prefix, **how):
        return Load(self.cluster, f"{prefix}-{self.random.randrange(1 << 32)}", **how)

    def settle(self, load):
        """After a load: the cluster is whole, and has all that it answered."""
        self.given.update(load.given)
        self.wait_until_ready()
        self.check_one_cluster()
        self.check_claims()
        return f"{len(load.given)} claims, longest gap {load.longest_gap:.2f} s"

    # The cases

    def forming(self):
        """Pods that are started together form one cluster"""
        self.cluster.start()
        self.wait_until_ready()
        self.check_one_cluster()

    def claiming(self):
        """A claim through one pod is seen through all"""
        self.make_pool()
        self.given["first"] = claim(self.cluster, "first")
        self.check_claims()

    def rolling(self):
        """A rolling restart under load loses no claim and fails no client that repeats"""
        with self.load("rolling") as load:
            self.cluster.roll(lambda ordinal: self.wait_until_ready([ordinal]))
        return self.settle(load)

    def deleting_all(self):
        """All pods deleted at once come back as the same cluster"""
        with self.load("deleting") as load:
            self.cluster.replace(list(self.ordinals()))
            self.wait_until_ready()
        return self.settle(load)

    def killing_the_leader(self):
        """The leader's process is killed, and claims go on"""
        with self.load("killing") as load:
            leader = self.leader()
            life = self.cluster.life(leader)
            self.cluster.kill(leader)
            wait("another container runs", lambda: self.cluster.life(leader) != life)
            self.wait_until_ready()
        return self.settle(load)

    def losing_a_volume(self):
        """A pod with an empty volume is refused, and the commands that it names bring it back"""
        lost = self.random.choice(self.ordinals())
        with self.load("losing") as load:
            self.cluster.lose_volume(lost)
            self.bring_back(lost)
        return f"pod {lost}, " + self.settle(load)

    def stalling(self):
        """A pod that does not answer for 25 s, as on an overloaded host, is not restarted"""
        stalled = self.random.choice(self.ordinals())
        life = self.cluster.life(stalled)
        self.cluster.freeze(stalled)
        time.sleep(STALL_SECONDS)
        self.cluster.freeze(stalled, "CONT")
        self.wait_until_ready()
        self.check_claims()
        if self.cluster.life(stalled) != life:
            raise Failed(f"the liveness probe killed pod {stalled}")

    def freezing(self):
        """One pod hangs, and a rolling restart goes on: the majority stays"""
        hung = self.random.choice(self.ordinals())
        # Whoever asks the pod that hangs waits for his own time-out, which says nothing about the majority.
        with self.load("freezing", avoided=hung) as load:
            self.cluster.freeze(hung)
            self.cluster.roll(lambda ordinal: self.wait_until_ready([ordinal]), away_seconds=2 * ELECTION_SECONDS)
        if load.longest_gap > ELECTION_SECONDS:
            raise Failed(f"pod {hung} hung, and nobody could claim for {load.longest_gap:.1f} s")
        return f"pod {hung}, " + self.settle(load)

    def upgrading(self):
        """The release before is upgraded pod by pod, taken back, and upgraded for good, under 200 claims a second"""
        self.cluster.use_release(BEFORE)
        self.begin_anew()
        self.cluster.start()
        self.wait_until_ready()
        self.check_one_cluster()
        self.make_pool()
        old = self.state_version()
        with self.load("upgrading", clients=10, claims_a_second=200) as load:
            for release in (TESTED, BEFORE, TESTED):
                self.cluster.use_release(release)
                self.cluster.roll(lambda ordinal: self.wait_until_ready([ordinal]))
            if self.state_version() != old:
                raise Failed("the new formats are in use before `ipamctl cluster upgrade`")
            self._insist_on(0, ["cluster", "upgrade"])
            wait("the new formats are in use", lambda: self.state_version() > old)
            before = load.count
            wait("claims go on with them", lambda: load.count > before + 100)
        return f"{load.count / load.seconds:.0f} a second, " + self.settle(load)

    # Steps of them

    def make_pool(self):
        """The pool from which all claims come."""
        insist(self.cluster, "POST", "/v1/tenants", {"name": TENANT})
        pool = {"name": "addresses", "cidrs": ["10.0.0.0/8"], "minPrefixLength": 32, "maxPrefixLength": 32}
        insist(self.cluster, "POST", f"/v1/tenants/{TENANT}/pools", pool)

    def state_version(self):
        return insist(self.cluster, "GET", "/v1/cluster").get("stateVersion", 1)  # older ones state none

    def begin_anew(self):
        """Removes all pods with their volumes."""
        self.cluster.stop(grace_seconds=0)
        for ordinal in self.ordinals():
            self.cluster.lose_volume(ordinal)
        self.identity, self.given = None, {}

    def bring_back(self, lost):
        """Follows what the refused pod says, word by word."""
        commands = wait(
            f"the log of pod {lost} names the commands that bring it back",
            lambda: re.findall(r"`ipamctl (cluster [^`]+)`", self.cluster.log(lost)),
        )
        if self.cluster.is_ready(lost):
            raise Failed(f"pod {lost} is ready with an empty volume")
        other = next(ordinal for ordinal in self.ordinals() if ordinal != lost)
        members = self.view(other)["members"]
        address = next(member["address"] for member in members if member["id"] == lost + 1)
        for command in dict.fromkeys(commands):
            words = command.replace("HOST:PORT", address).split()
            words += ["--yes"] if "replace" in words else []
            self._insist_on(other, words)
        self.wait_until_ready([lost])

    def _insist_on(self, ordinal, words):
        """Runs ipamctl in a pod until it succeeds: a new address may not be known yet, or a log not caught up."""
        end, said = time.monotonic() + READY_SECONDS, None
        while True:
            code, written = self.cluster.ipamctl(ordinal, *words)
            if code == 0:
                return
            if written != said:
                self.say(f"     ipamctl {' '.join(words)}: {written.strip()}")
                said = written
            if time.monotonic() > end:
                raise Failed(f"`ipamctl {' '.join(words)}` does not succeed in {READY_SECONDS} s")
            time.sleep(0.5)
