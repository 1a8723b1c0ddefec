//! The safety invariants that the simulation checks after every step, one per file.
//!
//! Each node's state is compared with earlier observations of it and of the other nodes. Changes to allocations are
//! read from the nodes' events: the first report of an event is recorded, and all later reports must match it.

mod acknowledged_stays;
mod applied_grows;
mod clock_not_ahead;
mod commands_once;
mod committed_stays;
mod counts_equal_sets;
mod no_block_twice;
mod no_early_end;
mod no_early_reuse;
mod numbers_grow;
mod one_history;
mod one_leader_a_vote;
mod reads_reach;
mod reported_change;
mod same_state_at_same_index;
mod votes_are_kept;
mod watch_without_gap;

use anyhow::{Context, Result};

pub use acknowledged_stays::AcknowledgedWrite;
pub use counts_equal_sets::PoolCounts;
pub use reported_change::{LogClockBounds, ReplicatedChange, ReportedEvent};
pub use votes_are_kept::GrantedVote;

use acknowledged_stays::DurableWritesInvariant;
use applied_grows::MonotonicApplyInvariant;
use clock_not_ahead::LogClockNotAheadInvariant;
use commands_once::AtMostOnceInvariant;
use committed_stays::CommittedEntryInvariant;
use counts_equal_sets::PoolCountersInvariant;
use no_block_twice::UniqueAllocationInvariant;
use no_early_end::NoEarlyExpiryInvariant;
use no_early_reuse::GracePeriodInvariant;
use numbers_grow::MonotonicCountersInvariant;
use one_history::SameEventsInvariant;
use one_leader_a_vote::LeaderKeepsDiskInvariant;
use reads_reach::ReadFreshnessInvariant;
use same_state_at_same_index::SameStateInvariant;
use votes_are_kept::DurableVotesInvariant;
use watch_without_gap::GaplessWatchInvariant;

/// The observed state of one node at one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeObservation {
    /// The node.
    pub node: u64,
    /// The number of its process starts. Only its disk carries anything across a crash.
    pub start: u64,
    /// The number of disks that it has had. An empty disk has no earlier votes.
    pub disk: u64,
    /// Its vote: the term and the candidate.
    pub vote: (u64, u64),
    /// The leader that it knows.
    pub leader: Option<u64>,
    /// The last entry that it has applied.
    pub applied: Option<EntryId>,
    /// Revision of its state.
    pub revision: u64,
    /// Digest of its state.
    pub digest: u128,
    /// The log clock in its state, in milliseconds.
    pub clock_ms: u64,
    /// How often a snapshot has replaced its state since this start.
    pub snapshot_installs: u64,
}

/// The id of a log entry: the leadership that appended it, and its index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId {
    /// The term of the leadership.
    pub term: u64,
    /// The leader.
    pub node: u64,
    /// Its index in the log.
    pub index: u64,
}

/// The grace periods and leases of the simulation's workload.
#[derive(Debug, Clone, Copy)]
pub struct LifecycleRules {
    /// A pool's grace period, in milliseconds.
    pub grace_ms: fn(pool: &str) -> u64,
    /// A name's lease in milliseconds, if it has one.
    pub ttl_ms: fn(name: &str) -> Option<u64>,
}

/// All invariants.
#[derive(Debug)]
pub struct Invariants {
    unique_leader: LeaderKeepsDiskInvariant,
    durable_votes: DurableVotesInvariant,
    committed_entries: CommittedEntryInvariant,
    same_state_at_same_index: SameStateInvariant,
    monotonic_apply: MonotonicApplyInvariant,
    clock_not_ahead: LogClockNotAheadInvariant,
    same_events: SameEventsInvariant,
    monotonic_counters: MonotonicCountersInvariant,
    unique_allocation: UniqueAllocationInvariant,
    no_early_reuse: GracePeriodInvariant,
    no_early_expiry: NoEarlyExpiryInvariant,
    at_most_once: AtMostOnceInvariant,
    pool_counters: PoolCountersInvariant,
    durable_writes: DurableWritesInvariant,
    read_freshness: ReadFreshnessInvariant,
    watch_without_gap: GaplessWatchInvariant,
}

impl Invariants {
    /// Starts with no observations.
    pub fn new(rules: LifecycleRules) -> Self {
        Self {
            unique_leader: LeaderKeepsDiskInvariant::default(),
            durable_votes: DurableVotesInvariant::default(),
            committed_entries: CommittedEntryInvariant::default(),
            same_state_at_same_index: SameStateInvariant::default(),
            monotonic_apply: MonotonicApplyInvariant::default(),
            clock_not_ahead: LogClockNotAheadInvariant,
            same_events: SameEventsInvariant::default(),
            monotonic_counters: MonotonicCountersInvariant::default(),
            unique_allocation: UniqueAllocationInvariant::default(),
            no_early_reuse: GracePeriodInvariant::new(rules.grace_ms),
            no_early_expiry: NoEarlyExpiryInvariant::new(rules.ttl_ms),
            at_most_once: AtMostOnceInvariant::default(),
            pool_counters: PoolCountersInvariant::new(rules.grace_ms),
            durable_writes: DurableWritesInvariant::default(),
            read_freshness: ReadFreshnessInvariant::default(),
            watch_without_gap: GaplessWatchInvariant::default(),
        }
    }

    /// Checks one node, `at_ms` after the start of the simulation.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn check_node_observation(
        &mut self,
        at_ms: u64,
        observation: &NodeObservation,
    ) -> Result<()> {
        self.unique_leader
            .check(observation)
            .context("one leader a vote")?;
        self.durable_votes
            .check(observation)
            .context("votes are kept")?;
        self.committed_entries
            .check(observation)
            .context("what is committed stays")?;
        self.same_state_at_same_index
            .check(observation)
            .context("the same state at the same index")?;
        self.monotonic_apply
            .check(observation)
            .context("what is applied grows")?;
        self.clock_not_ahead
            .check(at_ms, observation)
            .context("the log's clock is not ahead of time")
    }

    /// Records that a node granted its vote to a candidate.
    ///
    /// # Errors
    /// This contradicts an earlier vote.
    pub fn check_granted_vote(&mut self, grant: GrantedVote) -> Result<()> {
        self.durable_votes
            .check_granted_vote(grant)
            .context("votes are kept")
    }

    /// Processes a node's next event. Returns true if no node has reported it before.
    ///
    /// # Errors
    /// It contradicts an earlier report.
    pub fn check_event(&mut self, reported: &ReportedEvent) -> Result<bool> {
        let new = self.same_events.check(reported).context("one history")?;
        if new {
            self.monotonic_counters
                .check(reported)
                .context("revisions and generations grow")?;
            self.no_early_reuse
                .check(reported)
                .context("no block is used again before its time")?;
            self.no_early_expiry
                .check(reported)
                .context("no lease ends before its time")?;
            self.unique_allocation
                .check(reported)
                .context("no block is held twice")?;
            self.at_most_once
                .check(reported)
                .context("a command is done once")?;
            self.pool_counters.record_event(reported);
            self.durable_writes
                .check_event(reported)
                .context("what was acknowledged stays")?;
        }
        Ok(new)
    }

    /// Forgets a removed member's votes, which do not bind its replacement.
    pub fn forget_member(&mut self, node: u64) {
        self.durable_votes.forget_member(node);
    }

    /// The newest revision that any node has reported.
    pub fn newest_reported_revision(&self) -> u64 {
        self.same_events.latest_revision()
    }

    /// Records that a client is about to release an allocation.
    pub fn record_release_request(&mut self, generation: u64) {
        self.durable_writes.record_release_request(generation);
    }

    /// Records an acknowledged write.
    pub fn record_acknowledged_write(&mut self, acknowledged: AcknowledgedWrite) {
        self.durable_writes.record_acknowledged(acknowledged);
    }

    /// Checks that every acknowledged write has its event, as far as events have been reported.
    ///
    /// # Errors
    /// An acknowledged write is missing.
    pub fn check_reported_writes(&mut self) -> Result<()> {
        self.durable_writes
            .check_writes_up_to(self.same_events.latest_revision())
            .context("what was acknowledged stays")
    }

    /// Checks that every acknowledged write has its event.
    ///
    /// # Errors
    /// An acknowledged write is missing.
    pub fn check_all_writes(&mut self) -> Result<()> {
        self.durable_writes
            .check_writes_up_to(u64::MAX)
            .context("what was acknowledged stays")
    }

    /// Checks a node's pool counters at the newest reported revision.
    ///
    /// # Errors
    /// They do not match the allocations.
    pub fn check_pool_counts(&self, counts: &[PoolCounts]) -> Result<()> {
        self.pool_counters
            .check(counts)
            .context("counts equal sets")
    }

    /// Records the revision of a response.
    pub fn record_response(&mut self, revision: u64) {
        self.read_freshness.record_acknowledged(revision);
    }

    /// The newest acknowledged revision, which a linearizable read that starts now must include.
    pub fn newest_acknowledged_revision(&self) -> u64 {
        self.read_freshness.required_revision()
    }

    /// Checks the revision of a read against its required minimum.
    ///
    /// # Errors
    /// It is older.
    pub fn check_read_freshness(&self, wanted: u64, shown: u64) -> Result<()> {
        ReadFreshnessInvariant::check(wanted, shown).context("reads reach what they must")
    }

    /// Checks an event that a watch client received.
    ///
    /// # Errors
    /// An earlier event is missing, or this one is wrong.
    pub fn check_watch_event(&mut self, watcher: u64, reported: &ReportedEvent) -> Result<()> {
        self.watch_without_gap
            .check(watcher, reported, &self.same_events)
            .context("a watch has no gap")
    }
}

#[cfg(test)]
pub(crate) fn sample_observation(node: u64) -> NodeObservation {
    NodeObservation {
        node,
        start: 1,
        disk: 0,
        vote: (1, 1),
        leader: None,
        applied: Some(sample_entry_id(1)),
        revision: 1,
        digest: 1,
        clock_ms: 0,
        snapshot_installs: 0,
    }
}

#[cfg(test)]
pub(crate) fn sample_entry_id(index: u64) -> EntryId {
    EntryId {
        term: 1,
        node: 1,
        index,
    }
}
