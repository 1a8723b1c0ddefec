//! Detects a leader that lacks entries which this node has applied.
//!
//! Raft rules that out only while disks keep what they acknowledged. If a member is rolled back to an earlier disk image,
//! it can form a majority with a member that was behind. openraft assumes that logs agree up to the committed index, so
//! this node would acknowledge entries that it does not store, and its state would be the only trace of the lost ones.
//!
//! Invariants:
//! 1. Once the leader's log is seen to contradict the applied state, no append reaches openraft until a rebuild. Log and
//!    state stay as they are, so a restart detects it again.
//! 2. Only a leader at least as new as this node's vote is judged: a deposed one may lack committed entries.

use raft_store::codec::{LogIdRecord, VoteRecord};

use super::ReplicaInner;
use crate::peers::wire::{AppendReply, AppendRequest, Reply};

/// Whether the leader's entry `theirs` proves that the leader's log lacks `applied`, the last entry that this node
/// applied.
fn conflicts_with_applied_log(theirs: LogIdRecord, applied: LogIdRecord) -> bool {
    let is_newer = (theirs.term, theirs.node) > (applied.term, applied.node);
    (theirs.index < applied.index && is_newer)
        || (theirs.index == applied.index && theirs != applied)
}

impl ReplicaInner {
    /// Hands a leader's entries to Raft, unless they contradict the applied state.
    pub(super) async fn handle_append(&self, append: AppendRequest) -> Reply {
        let vote = append.vote;
        let mut verifies = false;
        if *self.check.verified.0.lock() != Some(vote) {
            let applied = self.applied.last().map(LogIdRecord::from);
            let entries = append.entries.iter().map(|entry| entry.id);
            let mut ids = append.previous.into_iter().chain(entries);
            verifies = ids.clone().last().map(|id| id.index) >= applied.map(|id| id.index);
            if let Some(applied) = applied
                && ids.any(|id| conflicts_with_applied_log(id, applied))
                && self.is_leader_vote_current(vote).await
            {
                self.mark_diverged(vote.node, applied.index);
            }
        }
        if self.check.divergence().is_some() {
            let reason = "it has committed entries that the leader lacks".to_owned();
            return Reply::Unable { reason };
        }
        match self.consensus.handle_append_request(append).await {
            Ok(reply) => {
                if verifies && reply == AppendReply::Success {
                    *self.check.verified.0.lock() = Some(vote);
                }
                Reply::Append(reply)
            }
            Err(error) => Reply::Unable {
                reason: error.to_string(),
            },
        }
    }

    async fn is_leader_vote_current(&self, leader: VoteRecord) -> bool {
        let ours = self.consensus.current_vote().await;
        ours.is_ok_and(|ours| (leader.term, leader.node) >= (ours.term, ours.node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_conflict_at_or_before_the_applied_index_is_divergence() {
        let id = |term, node, index| LogIdRecord { term, node, index };
        for (theirs, expected) in [
            (id(3, 2, 100), false),
            (id(3, 2, 40), false),
            (id(1, 3, 40), false),
            (id(4, 1, 101), false),
            (id(4, 1, 100), true),
            (id(2, 1, 100), true),
            (id(4, 1, 40), true),
            (id(3, 3, 40), true),
        ] {
            assert_eq!(
                conflicts_with_applied_log(theirs, id(3, 2, 100)),
                expected,
                "{theirs:?}"
            );
        }
    }
}
