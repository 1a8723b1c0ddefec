//! Adapts the write-ahead log to openraft's log storage. The adapter changes two behaviours.
//!
//! **A restarted node does not resume leadership.** openraft would resume it if the saved vote grants it. But a leader sends
//! entries that its own disk does not have yet. After a power loss it may have forgotten entry A while a follower has it. In the
//! same term it would write another entry under A's id, and no member could tell the two apart. So the saved vote is reported as
//! requested but not granted: the node waits for a leader, or is elected with a higher term. The replicated clock needs this too:
//! it measures time within one leadership, and restarts with the process.
//!
//! **A leader replicates entries while its own disk syncs them.** openraft waits until an entry is in the leader's log before
//! sending it, so a claim would wait for two syncs in sequence. Here the leader's log reports an entry as stored as soon as it is
//! submitted, and `network` reports a follower's acknowledgement only once this node's disk has the entry too. So a committed entry
//! is on the disks of a quorum, provided that the leader alone is not a quorum. If it is, during a membership change, and while the
//! disk is stalled, the append waits for the sync as usual.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::RangeBounds;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use allocator::planted_bugs::{Bug, planted};
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader, RaftMetrics, ServerState};
use raft_store::types::{LogEntry, LogId, Member, StorageError, TypeConfig, Vote};
use raft_store::{LogReader, LogStore, Synced};
use tokio::sync::watch;

/// openraft's metrics, available once it runs.
pub(super) type RaftMetricsCell = Arc<OnceLock<watch::Receiver<RaftMetrics<u64, Member>>>>;

/// The log that openraft is given.
pub(super) struct RaftLog {
    log: LogStore,
    synced: Synced,
    node_id: u64,
    /// A sync that lasts longer than this is a stall.
    sync_max: Duration,
    metrics: RaftMetricsCell,
    /// Whether the last saved vote makes this node leader.
    is_leader: bool,
    /// The term of that vote.
    term: u64,
    /// Whether a quorum of the newest membership needs other nodes; `None` until checked in this leadership.
    needs_follower_ack: Option<bool>,
}

impl RaftLog {
    pub(super) fn new(
        log: LogStore,
        node_id: u64,
        sync_max: Duration,
        metrics: RaftMetricsCell,
    ) -> RaftLog {
        RaftLog {
            synced: log.synced(),
            log,
            node_id,
            sync_max,
            metrics,
            is_leader: false,
            term: 0,
            needs_follower_ack: None,
        }
    }

    /// Whether these entries may be replicated before they are on this node's disk.
    fn may_send_before_sync(&mut self, entries: &[LogEntry]) -> bool {
        for entry in entries {
            if let EntryPayload::Membership(membership) = &entry.payload {
                self.needs_follower_ack = Some(quorum_needs_followers(
                    membership.get_joint_config(),
                    self.node_id,
                ));
                return false;
            }
        }
        if !self.is_leader || self.synced.in_progress_for() > self.sync_max {
            return false;
        }
        if self.needs_follower_ack.is_none() {
            self.needs_follower_ack = self.metrics_quorum_needs_followers();
        }
        self.needs_follower_ack == Some(true)
    }

    /// Derives `quorum_needs_followers` from openraft's metrics, once they show this node as leader. They then include all earlier membership
    /// changes, and later ones pass through this log.
    fn metrics_quorum_needs_followers(&self) -> Option<bool> {
        let metrics = self.metrics.get()?.borrow();
        let leads = metrics.state == ServerState::Leader && metrics.current_term == self.term;
        let membership = metrics.membership_config.membership();
        leads.then(|| quorum_needs_followers(membership.get_joint_config(), self.node_id))
    }
}

/// The vote that a node starts with: a vote for itself is reported as requested but not granted.
fn with_self_vote_uncommitted(vote: Vote, node: u64) -> Vote {
    let own = vote.leader_id.node_id == node;
    Vote {
        committed: vote.committed && (!own || planted(Bug::TermResumed)),
        ..vote
    }
}

/// Whether the leader alone is not a quorum of some voter set.
fn quorum_needs_followers(voters: &[BTreeSet<u64>], leader: u64) -> bool {
    voters
        .iter()
        .any(|set| set.iter().any(|voter| *voter != leader))
}

impl RaftLogReader<TypeConfig> for RaftLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, StorageError> {
        self.log.try_get_log_entries(range).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, StorageError> {
        self.log.limited_get_log_entries(start, end).await
    }
}

impl RaftLogStorage<TypeConfig> for RaftLog {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        self.log.get_log_state().await
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.log.get_log_reader().await
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        self.is_leader = vote.committed && vote.leader_id.node_id == self.node_id;
        self.term = vote.leader_id.term;
        self.needs_follower_ack = None;
        self.log.save_vote(vote).await
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let vote = self.log.read_vote().await?;
        Ok(vote.map(|vote| with_self_vote_uncommitted(vote, self.node_id)))
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        self.log.save_committed(committed).await
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        self.log.read_committed().await
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<TypeConfig>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<LogEntry> = entries.into_iter().collect();
        if !self.may_send_before_sync(&entries) {
            return self.log.append(entries, callback).await;
        }
        self.log.append_ahead(entries)?;
        callback.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.log.truncate(log_id).await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.log.purge(log_id).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarted_leader_does_not_resume_its_term() {
        for (leader, granted, expected) in [(1, true, false), (1, false, false), (2, true, true)] {
            let vote = if granted {
                Vote::new_committed(7, leader)
            } else {
                Vote::new(7, leader)
            };
            let read = with_self_vote_uncommitted(vote, 1);
            assert_eq!(read.committed, expected, "voted for {leader}");
            assert_eq!(read.leader_id, vote.leader_id, "no term is voted in twice");
        }
    }

    #[test]
    fn leader_is_a_quorum_alone_only_if_it_is_the_sole_voter() {
        let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        let cases: [(&str, &[BTreeSet<u64>], bool); 6] = [
            ("none is known", &[], false),
            ("alone", &[set(&[1])], false),
            ("one of three", &[set(&[1, 2, 3])], true),
            ("from three to one", &[set(&[1, 2, 3]), set(&[1])], true),
            ("from one to two", &[set(&[1]), set(&[1, 2])], true),
            ("no voter any more", &[set(&[2])], true),
        ];
        for (name, voters, expected) in cases {
            assert_eq!(quorum_needs_followers(voters, 1), expected, "{name}");
        }
    }
}
