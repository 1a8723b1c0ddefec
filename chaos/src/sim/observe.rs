//! Observes every simulated node after each step, and feeds its state and events to the invariant checks.

use std::collections::BTreeMap;

use allocator::view::{EventId, EventView};
use anyhow::{Context, Result};
use node::replica::{MemberRole, Replica};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::clients::pools;
use super::common::mix;
use super::{Oracle, Run};
use crate::invariants::{Between, NodeObservation, PoolCounts, Promise, Told};

/// The number of watch clients, each of which stays with one node for a while.
const WATCHERS: u64 = 2;
/// A watcher moves to another node once in this many steps.
const MOVES_ONE_IN: u32 = 500;
/// How many revisions of events are read again from a restarted node.
const TOLD_AGAIN: u64 = 200;
/// Most changes that are asked for at once.
const EVENTS_MAX: usize = 1_000;

/// What was seen so far.
pub(super) struct Observer {
    random: StdRng,
    nodes: BTreeMap<u64, Seen>,
    watchers: Vec<Watcher>,
    misses_a_member: bool,
    /// A lower bound on the log clock at the last reported event.
    told_from_ms: u64,
    /// Who voted for another in the last step.
    voter: Option<u64>,
}

/// What was last seen of a node.
struct Seen {
    glimpse: NodeObservation,
    /// The last event that it reported.
    after: EventId,
}

struct Watcher {
    number: u64,
    node: u64,
    after: Option<EventId>,
}

impl Observer {
    pub(super) fn new(seed: u64) -> Self {
        let watcher = |number| Watcher {
            number,
            node: 1,
            after: None,
        };
        Self {
            random: StdRng::seed_from_u64(mix(seed, u64::MAX, 2)),
            nodes: BTreeMap::new(),
            watchers: (0..WATCHERS).map(watcher).collect(),
            misses_a_member: false,
            told_from_ms: 0,
            voter: None,
        }
    }

    /// Who voted for another in the last step.
    pub(super) fn last_voter(&self) -> Option<u64> {
        self.voter
    }

    /// Somebody who should vote does not.
    pub(super) fn misses_a_member(&self) -> bool {
        self.misses_a_member
    }
}

impl Run<'_> {
    /// Observes every node.
    ///
    /// # Errors
    /// A violated invariant.
    pub(super) fn look(&mut self) -> Result<()> {
        let at = self.sim.elapsed();
        let at_ms = u64::try_from((self.clock_before + at).as_millis())?;
        let is_restored = self.world.oracle.lock().is_restored();
        let promises = self.world.air.promises();
        let voter = promises.iter().find(|(node, vote)| vote.1 != *node);
        self.looks.voter = voter.map(|(node, _)| *node);
        {
            let mut oracle = self.world.oracle.lock();
            for (node, vote) in promises {
                let start = self.world.machine(node).start();
                oracle.invariants.promised(Promise { node, start, vote })?;
            }
        }
        for glimpse in self.world.glimpses() {
            if glimpse.leader == Some(glimpse.node) {
                self.leaderships.saw(glimpse.vote);
            }
            {
                let mut oracle = self.world.oracle.lock();
                oracle.trace.glimpse(at, &glimpse);
                oracle.invariants.look(at_ms, &glimpse)?;
            }
            // The invariants about events follow a cluster from its first event on.
            if !is_restored {
                self.look_at_changes(glimpse)?;
            }
            if glimpse.leader == Some(glimpse.node) {
                self.look_at_members(glimpse.node);
            }
        }
        if is_restored { Ok(()) } else { self.watch() }
    }

    fn look_at_changes(&mut self, glimpse: NodeObservation) -> Result<()> {
        let node = glimpse.node;
        let Some(replica) = self.world.machine(node).replica() else {
            return Ok(());
        };
        let before = self.looks.nodes.get(&node);
        let before = before.filter(|seen| seen.glimpse.start == glimpse.start);
        if before.is_some_and(|seen| seen.glimpse == glimpse) {
            return Ok(());
        }
        let (after, mut clock) = if let Some(seen) = before {
            (seen.after, between(&seen.glimpse, &glimpse))
        } else {
            // It tells the latest part of its story again, which must be the one that is known.
            let clock = Between {
                from_ms: 0,
                to_ms: glimpse.clock_ms,
            };
            let known = self.world.oracle.lock().invariants.told_up_to();
            let from = known.min(glimpse.revision).saturating_sub(TOLD_AGAIN);
            (EventId::end_of(from), clock)
        };
        clock.from_ms = clock.from_ms.max(self.looks.told_from_ms);
        let installed = before.map_or(glimpse.replaced, |seen| {
            glimpse.replaced - seen.glimpse.replaced
        });
        self.figures.snapshot_installs += installed;
        let known = self.world.oracle.lock().invariants.told_up_to();
        let after = if after.revision < glimpse.revision {
            tell(&self.world.oracle, &replica, after, clock)?
        } else {
            after
        };
        if known < glimpse.revision {
            self.looks.told_from_ms = clock.from_ms;
        }
        self.looks.nodes.insert(node, Seen { glimpse, after });
        let is_newest = glimpse.revision == self.world.oracle.lock().invariants.told_up_to();
        let counts = if is_newest {
            counts(&replica)?
        } else {
            Vec::new()
        };
        let mut oracle = self.world.oracle.lock();
        oracle.invariants.counts(&counts)?;
        oracle.invariants.settle()
    }

    fn look_at_members(&mut self, node: u64) {
        if self.wiped > 0
            && let Some(replica) = self.world.machine(node).replica()
        {
            let members = replica.status().members;
            let voters = members
                .iter()
                .filter(|member| member.role == MemberRole::Voter);
            self.looks.misses_a_member = voters.count() < self.world.plan.nodes.len();
        }
    }

    /// Watchers follow the changes, at whichever node they are.
    fn watch(&mut self) -> Result<()> {
        let nodes = self.world.plan.nodes.clone();
        for watcher in &mut self.looks.watchers {
            if self.looks.random.random_ratio(1, MOVES_ONE_IN) {
                watcher.node = nodes[self.looks.random.random_range(..nodes.len())];
            }
            let Some(replica) = self.world.machine(watcher.node).replica() else {
                continue;
            };
            let from = watcher.after.map_or(0, |after| after.revision);
            if replica.applied().at().revision <= from {
                continue;
            }
            let page = replica
                .applied()
                .read(|state| state.events(watcher.after, EVENTS_MAX))
                .map_err(|gone| anyhow::anyhow!("{gone:?}"))
                .context("a watch has no gap")?;
            let mut oracle = self.world.oracle.lock();
            for event in page.items {
                watcher.after = Some(event.id);
                let clock = Between {
                    from_ms: 0,
                    to_ms: u64::MAX,
                };
                oracle
                    .invariants
                    .watched(watcher.number, &told(event, clock))?;
            }
        }
        Ok(())
    }
}

/// The log clock interval in which the changes between two observations happened. It is exact if only one entry was
/// applied.
fn between(before: &NodeObservation, now: &NodeObservation) -> Between {
    let index = |glimpse: &NodeObservation| glimpse.applied.map_or(0, |applied| applied.index);
    let one_entry = before.replaced == now.replaced && index(now) == index(before) + 1;
    Between {
        from_ms: if one_entry {
            now.clock_ms
        } else {
            before.clock_ms
        },
        to_ms: now.clock_ms,
    }
}

/// Reads a node's events after the given one, and returns the last id.
fn tell(oracle: &Oracle, replica: &Replica, mut after: EventId, clock: Between) -> Result<EventId> {
    loop {
        let page = replica
            .applied()
            .read(|state| state.events(Some(after), EVENTS_MAX))
            .map_err(|gone| anyhow::anyhow!("{gone:?}"))
            .context("one history")?;
        let mut oracle = oracle.lock();
        for event in page.items {
            after = event.id;
            oracle.invariants.told(&told(event, clock))?;
        }
        if page.next.is_none() {
            return Ok(after);
        }
    }
}

/// An event for the invariants. They follow the claims of one tenant; of the others they only compare the events.
fn told(mut event: EventView, clock: Between) -> Told {
    if event.tenant != pools::tenant() {
        event.claim = None;
    }
    Told::of(event, clock)
}

/// What a node counts in its pools.
fn counts(replica: &Replica) -> Result<Vec<PoolCounts>> {
    replica.applied().read(|state| {
        let mut counts = Vec::new();
        for pool in pools::names() {
            // Before it is made, there is nothing to count.
            if let Ok(view) = state.pool(&pools::tenant(), &pools::name(pool)?) {
                counts.push(PoolCounts {
                    pool: pool.to_owned(),
                    held: view.claims.allocated,
                    kept: view.claims.released,
                });
            }
        }
        Ok(counts)
    })
}
