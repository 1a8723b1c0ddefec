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

pub use acknowledged_stays::Acknowledged;
pub use counts_equal_sets::PoolCounts;
pub use reported_change::{Between, Change, Told};
pub use votes_are_kept::Promise;

use acknowledged_stays::AcknowledgedStays;
use applied_grows::AppliedGrows;
use clock_not_ahead::ClockNotAhead;
use commands_once::CommandsOnce;
use committed_stays::CommittedStays;
use counts_equal_sets::CountsEqualSets;
use no_block_twice::NoBlockTwice;
use no_early_end::NoEarlyEnd;
use no_early_reuse::NoEarlyReuse;
use numbers_grow::NumbersGrow;
use one_history::OneHistory;
use one_leader_a_vote::OneLeaderAVote;
use reads_reach::ReadsReach;
use same_state_at_same_index::SameStateAtSameIndex;
use votes_are_kept::VotesAreKept;
use watch_without_gap::WatchWithoutGap;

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
    pub replaced: u64,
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
pub struct Rules {
    /// A pool's grace period, in milliseconds.
    pub grace_ms: fn(pool: &str) -> u64,
    /// A name's lease in milliseconds, if it has one.
    pub ttl_ms: fn(name: &str) -> Option<u64>,
}

/// All invariants.
#[derive(Debug)]
pub struct Invariants {
    one_leader_a_vote: OneLeaderAVote,
    votes_are_kept: VotesAreKept,
    committed_stays: CommittedStays,
    same_state_at_same_index: SameStateAtSameIndex,
    applied_grows: AppliedGrows,
    clock_not_ahead: ClockNotAhead,
    one_history: OneHistory,
    numbers_grow: NumbersGrow,
    no_block_twice: NoBlockTwice,
    no_early_reuse: NoEarlyReuse,
    no_early_end: NoEarlyEnd,
    commands_once: CommandsOnce,
    counts_equal_sets: CountsEqualSets,
    acknowledged_stays: AcknowledgedStays,
    reads_reach: ReadsReach,
    watch_without_gap: WatchWithoutGap,
}

impl Invariants {
    /// Nothing was seen yet.
    pub fn new(rules: Rules) -> Self {
        Self {
            one_leader_a_vote: OneLeaderAVote::default(),
            votes_are_kept: VotesAreKept::default(),
            committed_stays: CommittedStays::default(),
            same_state_at_same_index: SameStateAtSameIndex::default(),
            applied_grows: AppliedGrows::default(),
            clock_not_ahead: ClockNotAhead,
            one_history: OneHistory::default(),
            numbers_grow: NumbersGrow::default(),
            no_block_twice: NoBlockTwice::default(),
            no_early_reuse: NoEarlyReuse::new(rules.grace_ms),
            no_early_end: NoEarlyEnd::new(rules.ttl_ms),
            commands_once: CommandsOnce::default(),
            counts_equal_sets: CountsEqualSets::new(rules.grace_ms),
            acknowledged_stays: AcknowledgedStays::default(),
            reads_reach: ReadsReach::default(),
            watch_without_gap: WatchWithoutGap::default(),
        }
    }

    /// Checks one node, `at_ms` after the start of the simulation.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn look(&mut self, at_ms: u64, glimpse: &NodeObservation) -> Result<()> {
        self.one_leader_a_vote
            .check(glimpse)
            .context("one leader a vote")?;
        self.votes_are_kept
            .check(glimpse)
            .context("votes are kept")?;
        self.committed_stays
            .check(glimpse)
            .context("what is committed stays")?;
        self.same_state_at_same_index
            .check(glimpse)
            .context("the same state at the same index")?;
        self.applied_grows
            .check(glimpse)
            .context("what is applied grows")?;
        self.clock_not_ahead
            .check(at_ms, glimpse)
            .context("the log's clock is not ahead of time")
    }

    /// Records that a node granted its vote to a candidate.
    ///
    /// # Errors
    /// This contradicts an earlier vote.
    pub fn promised(&mut self, promise: Promise) -> Result<()> {
        self.votes_are_kept
            .promised(promise)
            .context("votes are kept")
    }

    /// Processes a node's next event. Returns true if no node has reported it before.
    ///
    /// # Errors
    /// It contradicts an earlier report.
    pub fn told(&mut self, told: &Told) -> Result<bool> {
        let new = self.one_history.check(told).context("one history")?;
        if new {
            self.numbers_grow
                .check(told)
                .context("revisions and generations grow")?;
            self.no_early_reuse
                .check(told)
                .context("no block is used again before its time")?;
            self.no_early_end
                .check(told)
                .context("no lease ends before its time")?;
            self.no_block_twice
                .check(told)
                .context("no block is held twice")?;
            self.commands_once
                .check(told)
                .context("a command is done once")?;
            self.counts_equal_sets.told(told);
            self.acknowledged_stays
                .told(told)
                .context("what was acknowledged stays")?;
        }
        Ok(new)
    }

    /// Forgets a removed member's votes, which do not bind its replacement.
    pub fn left(&mut self, node: u64) {
        self.votes_are_kept.left(node);
    }

    /// How far the events of all nodes together reach.
    pub fn told_up_to(&self) -> u64 {
        self.one_history.reaches()
    }

    /// Records that a client is about to release an allocation.
    pub fn release_asked(&mut self, generation: u64) {
        self.acknowledged_stays.release_asked(generation);
    }

    /// Records an acknowledged write.
    pub fn acknowledged(&mut self, acknowledged: Acknowledged) {
        self.acknowledged_stays.acknowledged(acknowledged);
    }

    /// Checks that every acknowledged write has its event, as far as events have been reported.
    ///
    /// # Errors
    /// An acknowledged write is missing.
    pub fn settle(&mut self) -> Result<()> {
        self.acknowledged_stays
            .settle(self.one_history.reaches())
            .context("what was acknowledged stays")
    }

    /// Checks that every acknowledged write has its event.
    ///
    /// # Errors
    /// An acknowledged write is missing.
    pub fn settle_all(&mut self) -> Result<()> {
        self.acknowledged_stays
            .settle(u64::MAX)
            .context("what was acknowledged stays")
    }

    /// Checks a node's pool counters at the newest reported revision.
    ///
    /// # Errors
    /// They do not match the allocations.
    pub fn counts(&self, counts: &[PoolCounts]) -> Result<()> {
        self.counts_equal_sets
            .check(counts)
            .context("counts equal sets")
    }

    /// Records the revision of a response.
    pub fn answered(&mut self, revision: u64) {
        self.reads_reach.acknowledged(revision);
    }

    /// The newest acknowledged revision, which a linearizable read that starts now must include.
    pub fn newest_acknowledged(&self) -> u64 {
        self.reads_reach.newest()
    }

    /// Checks the revision of a read against its required minimum.
    ///
    /// # Errors
    /// It is older.
    pub fn read(&self, wanted: u64, shown: u64) -> Result<()> {
        ReadsReach::check(wanted, shown).context("reads reach what they must")
    }

    /// Checks an event that a watch client received.
    ///
    /// # Errors
    /// An earlier event is missing, or this one is wrong.
    pub fn watched(&mut self, watcher: u64, told: &Told) -> Result<()> {
        self.watch_without_gap
            .check(watcher, told, &self.one_history)
            .context("a watch has no gap")
    }
}

#[cfg(test)]
pub(crate) fn glimpse(node: u64) -> NodeObservation {
    NodeObservation {
        node,
        start: 1,
        disk: 0,
        vote: (1, 1),
        leader: None,
        applied: Some(entry(1)),
        revision: 1,
        digest: 1,
        clock_ms: 0,
        replaced: 0,
    }
}

#[cfg(test)]
pub(crate) fn entry(index: u64) -> EntryId {
    EntryId {
        term: 1,
        node: 1,
        index,
    }
}
