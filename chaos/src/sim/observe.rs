//! Observes every simulated node after each step, and feeds its state and events to the invariant checks.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use ipam_types::view::{EventId, EventView};
use node::replica::{MemberRole, Replica};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::clients::pools;
use super::common::derive_seed;
use super::{Oracle, SimulationRun};
use crate::invariants::{GrantedVote, LogClockBounds, NodeObservation, PoolCounts, ReportedEvent};

/// The number of watch clients, each of which stays with one node for a while.
const WATCHER_COUNT: u64 = 2;
/// A watcher moves to another node once in this many steps.
const WATCHER_SWITCH_ONE_IN: u32 = 500;
/// How many revisions of events are read again from a restarted node.
const REVISIONS_REREAD_AFTER_RESTART: u64 = 200;
/// Most changes that are asked for at once.
const EVENTS_PER_READ_MAX: usize = 1_000;

/// The observations so far.
pub(super) struct ClusterObserver {
    random: StdRng,
    nodes: BTreeMap<u64, LastNodeObservation>,
    watchers: Vec<SimWatchCursor>,
    is_member_missing: bool,
    /// A lower bound on the log clock at the last reported event.
    last_event_ms: u64,
    /// The node that granted a vote in the last step.
    last_voter: Option<u64>,
}

/// The last observation of a node.
struct LastNodeObservation {
    observation: NodeObservation,
    /// The last event that it reported.
    last_event: EventId,
}

struct SimWatchCursor {
    number: u64,
    node: u64,
    after: Option<EventId>,
}

impl ClusterObserver {
    pub(super) fn new(seed: u64) -> Self {
        let watcher = |number| SimWatchCursor {
            number,
            node: 1,
            after: None,
        };
        Self {
            random: StdRng::seed_from_u64(derive_seed(seed, u64::MAX, 2)),
            nodes: BTreeMap::new(),
            watchers: (0..WATCHER_COUNT).map(watcher).collect(),
            is_member_missing: false,
            last_event_ms: 0,
            last_voter: None,
        }
    }

    /// The node that granted a vote in the last step.
    pub(super) fn node_that_just_voted(&self) -> Option<u64> {
        self.last_voter
    }

    /// Whether an expected voter is missing from the membership.
    pub(super) fn is_voter_missing(&self) -> bool {
        self.is_member_missing
    }
}

impl SimulationRun<'_> {
    /// Observes every node.
    ///
    /// # Errors
    /// A violated invariant.
    pub(super) fn observe_and_check_invariants(&mut self) -> Result<()> {
        let at = self.sim.elapsed();
        let at_ms = u64::try_from((self.time_before_restore + at).as_millis())?;
        let is_restored = self.world.oracle.lock().is_restored();
        let granted_votes = self.world.net_state.take_granted_votes();
        let voter = granted_votes.iter().find(|(node, vote)| vote.1 != *node);
        self.observer.last_voter = voter.map(|(node, _)| *node);
        {
            let mut oracle = self.world.oracle.lock();
            for (node, vote) in granted_votes {
                let start = self.world.host(node).start_count();
                oracle
                    .invariants
                    .check_granted_vote(GrantedVote { node, start, vote })?;
            }
        }
        for observation in self.world.observations() {
            if observation.leader == Some(observation.node) {
                self.leaderships.record(observation.vote);
            }
            {
                let mut oracle = self.world.oracle.lock();
                oracle.trace.record_observation(at, &observation);
                oracle
                    .invariants
                    .check_node_observation(at_ms, &observation)?;
            }
            // The invariants about events follow a cluster from its first event on.
            if !is_restored {
                self.check_new_node_events(observation)?;
            }
            if observation.leader == Some(observation.node) {
                self.update_missing_voter_flag(observation.node);
            }
        }
        if is_restored {
            Ok(())
        } else {
            self.advance_watchers()
        }
    }

    fn check_new_node_events(&mut self, observation: NodeObservation) -> Result<()> {
        let node = observation.node;
        let Some(replica) = self.world.host(node).replica() else {
            return Ok(());
        };
        let before = self.observer.nodes.get(&node);
        let before = before.filter(|seen| seen.observation.start == observation.start);
        if before.is_some_and(|seen| seen.observation == observation) {
            return Ok(());
        }
        let (last_event, mut clock) = if let Some(seen) = before {
            (
                seen.last_event,
                log_clock_bounds_between(&seen.observation, &observation),
            )
        } else {
            // Read its latest events again: they must match the earlier reports.
            let clock = LogClockBounds {
                from_ms: 0,
                to_ms: observation.clock_ms,
            };
            let known = self
                .world
                .oracle
                .lock()
                .invariants
                .newest_reported_revision();
            let from = known
                .min(observation.revision)
                .saturating_sub(REVISIONS_REREAD_AFTER_RESTART);
            (EventId::end_of(from), clock)
        };
        clock.from_ms = clock.from_ms.max(self.observer.last_event_ms);
        let installed = before.map_or(observation.snapshot_installs, |seen| {
            observation.snapshot_installs - seen.observation.snapshot_installs
        });
        self.stats.snapshot_installs += installed;
        let known = self
            .world
            .oracle
            .lock()
            .invariants
            .newest_reported_revision();
        let last_event = if last_event.revision < observation.revision {
            feed_events_to_invariants(&self.world.oracle, &replica, last_event, clock)?
        } else {
            last_event
        };
        if known < observation.revision {
            self.observer.last_event_ms = clock.from_ms;
        }
        self.observer.nodes.insert(
            node,
            LastNodeObservation {
                observation,
                last_event,
            },
        );
        let is_newest = observation.revision
            == self
                .world
                .oracle
                .lock()
                .invariants
                .newest_reported_revision();
        let counts = if is_newest {
            read_pool_counts(&replica)?
        } else {
            Vec::new()
        };
        let mut oracle = self.world.oracle.lock();
        oracle.invariants.check_pool_counts(&counts)?;
        oracle.invariants.check_reported_writes()
    }

    fn update_missing_voter_flag(&mut self, node: u64) {
        if self.wiped > 0
            && let Some(replica) = self.world.host(node).replica()
        {
            let members = replica.status().members;
            let voters = members
                .iter()
                .filter(|member| member.role == MemberRole::Voter);
            self.observer.is_member_missing = voters.count() < self.world.scenario.nodes.len();
        }
    }

    /// Watchers follow the changes, at whichever node they are.
    fn advance_watchers(&mut self) -> Result<()> {
        let nodes = self.world.scenario.nodes.clone();
        for watcher in &mut self.observer.watchers {
            if self.observer.random.random_ratio(1, WATCHER_SWITCH_ONE_IN) {
                watcher.node = nodes[self.observer.random.random_range(..nodes.len())];
            }
            let Some(replica) = self.world.host(watcher.node).replica() else {
                continue;
            };
            let from = watcher.after.map_or(0, |after| after.revision);
            if replica.applied().at().revision <= from {
                continue;
            }
            let page = replica
                .applied()
                .read(|state| state.events(watcher.after, EVENTS_PER_READ_MAX))
                .map_err(|gone| anyhow::anyhow!("{gone:?}"))
                .context("a watch has no gap")?;
            let mut oracle = self.world.oracle.lock();
            for event in page.items {
                watcher.after = Some(event.id);
                let clock = LogClockBounds {
                    from_ms: 0,
                    to_ms: u64::MAX,
                };
                oracle
                    .invariants
                    .check_watch_event(watcher.number, &to_reported_event(event, clock))?;
            }
        }
        Ok(())
    }
}

/// The log clock interval in which the changes between two observations happened. It is exact if only one entry was
/// applied.
fn log_clock_bounds_between(before: &NodeObservation, now: &NodeObservation) -> LogClockBounds {
    let index =
        |observation: &NodeObservation| observation.applied.map_or(0, |applied| applied.index);
    let one_entry =
        before.snapshot_installs == now.snapshot_installs && index(now) == index(before) + 1;
    LogClockBounds {
        from_ms: if one_entry {
            now.clock_ms
        } else {
            before.clock_ms
        },
        to_ms: now.clock_ms,
    }
}

/// Reads a node's events after the given one, and returns the last id.
fn feed_events_to_invariants(
    oracle: &Oracle,
    replica: &Replica,
    mut after: EventId,
    clock: LogClockBounds,
) -> Result<EventId> {
    loop {
        let page = replica
            .applied()
            .read(|state| state.events(Some(after), EVENTS_PER_READ_MAX))
            .map_err(|gone| anyhow::anyhow!("{gone:?}"))
            .context("one history")?;
        let mut oracle = oracle.lock();
        for event in page.items {
            after = event.id;
            oracle
                .invariants
                .check_event(&to_reported_event(event, clock))?;
        }
        if page.next.is_none() {
            return Ok(after);
        }
    }
}

/// An event for the invariants. They follow the claims of one tenant; of the others they only compare the events.
fn to_reported_event(mut event: EventView, clock: LogClockBounds) -> ReportedEvent {
    if event.tenant != pools::workload_tenant() {
        event.claim = None;
    }
    ReportedEvent::from_view(event, clock)
}

/// Reads a node's pool counters.
fn read_pool_counts(replica: &Replica) -> Result<Vec<PoolCounts>> {
    replica.applied().read(|state| {
        let mut counts = Vec::new();
        for pool in pools::pool_names() {
            // The pool may not exist yet.
            if let Ok(view) = state.pool(&pools::workload_tenant(), &pools::parse_name(pool)?) {
                counts.push(PoolCounts {
                    pool: pool.to_owned(),
                    claims: view.claims.allocated,
                    grace_blocks: view.claims.released,
                });
            }
        }
        Ok(counts)
    })
}
