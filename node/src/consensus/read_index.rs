//! Raft's `ReadIndex`: finds the log index that a node must apply before a linearizable read.
//!
//! That index is the leader's commit index, provided that a quorum confirms its leadership after the read began. A follower's
//! request carries its vote, and in a cluster of three these two nodes are a quorum. Otherwise the leader asks the others.

use std::collections::BTreeSet;

use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{Membership, ReadPolicy, ServerState};
use raft_store::codec::{LogIdRecord, VoteRecord};
use raft_store::types::Member;
use thiserror::Error;

use super::status::is_quorum;
use super::{Consensus, RaftStopped};
use crate::peers::wire::FollowerVote;

/// Why no read index could be determined.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum ReadIndexError {
    /// This node does not lead, or no quorum has confirmed that it does.
    #[error("not the leader of a quorum")]
    NotLeader,
    /// Raft has stopped.
    #[error(transparent)]
    Stopped(#[from] RaftStopped),
}

impl Consensus {
    /// Has a quorum confirm that this node is still leader, and returns a log index that covers every write
    /// acknowledged before this call.
    ///
    /// # Errors
    /// This node is not the leader of a quorum, or Raft has stopped.
    pub(crate) async fn read_index(&self) -> Result<u64, ReadIndexError> {
        match self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
            Ok(read) => Ok(read.read_log_id().index()),
            Err(RaftError::APIError(
                LinearizableReadError::ForwardToLeader(_)
                | LinearizableReadError::QuorumNotEnough(_),
            )) => Err(ReadIndexError::NotLeader),
            Err(RaftError::Fatal(fatal)) => Err(RaftStopped::new(&fatal).into()),
        }
    }

    /// Returns the read index for a follower's request without asking other nodes, if this leader and that follower
    /// form a quorum. Returns `None` if they do not, or if that is unknown.
    pub(crate) async fn read_index_for_follower(
        &self,
        node: u64,
        follower: FollowerVote,
    ) -> Option<u64> {
        let read = self.raft.with_raft_state(move |state| {
            if state.server_state != ServerState::Leader {
                return None;
            }
            let leader = ReadIndexLeaderState {
                vote: (*state.vote_ref()).into(),
                committed: state.local_committed().map(|id| (*id).into()),
                membership: state.membership_state.effective().membership(),
            };
            leader.read_index_for_follower(node, follower)
        });
        read.await.ok().flatten()
    }

    /// Returns this node's current Raft vote.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn current_vote(&self) -> Result<VoteRecord, RaftStopped> {
        self.raft
            .with_raft_state(|state| (*state.vote_ref()).into())
            .await
            .map_err(|error| RaftStopped::new(&error))
    }
}

/// The parts of the leader's Raft state that decide whether it can give a follower a read index without a round trip.
struct ReadIndexLeaderState<'a> {
    /// The leader's vote for itself.
    vote: VoteRecord,
    committed: Option<LogIdRecord>,
    /// The newest membership in the leader's log.
    membership: &'a Membership<u64, Member>,
}

impl ReadIndexLeaderState<'_> {
    fn read_index_for_follower(&self, node: u64, follower: FollowerVote) -> Option<u64> {
        let leadership = |vote: VoteRecord| (vote.term, vote.node);
        let follows = leadership(follower.vote) == leadership(self.vote);
        // Require the member's recorded instance ID: a node that was wiped or replaced may have voted again as another
        // instance.
        let is_member = self
            .membership
            .get_node(&node)
            .is_some_and(|member| member.instance == follower.instance);
        let both = BTreeSet::from([self.vote.node, node]);
        let agree = is_quorum(self.membership.get_joint_config(), &both);
        // Use the commit index only if this leader wrote that entry. Until a leader has committed an entry of its own,
        // it does not know everything that its predecessors committed.
        let committed = self
            .committed
            .filter(|id| (id.term, id.node) == leadership(self.vote));
        (follows && is_member && agree).then_some(committed?.index)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    type FollowerVoteMutator = fn(&mut FollowerVote, &mut Option<LogIdRecord>);
    /// The voter sets, a further change, and the expected read index.
    type ReadIndexCase<'a> = (&'a str, &'a [&'a [u64]], FollowerVoteMutator, Option<u64>);

    #[test]
    fn read_index_needs_no_round_trip_if_leader_and_follower_are_a_quorum() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        let cases: [ReadIndexCase<'_>; 9] = [
            ("of three", three, |_, _| {}, Some(9)),
            ("of two", &[&[1, 2]], |_, _| {}, Some(9)),
            ("of five", &[&[1, 2, 3, 4, 5]], |_, _| {}, None),
            (
                "from three to five",
                &[&[1, 2, 3], &[1, 2, 3, 4, 5]],
                |_, _| {},
                None,
            ),
            ("it does not vote", &[&[1, 3]], |_, _| {}, None),
            (
                "it has voted for a later leader",
                three,
                |it, _| it.vote.term = 8,
                None,
            ),
            (
                "it has voted for another one",
                three,
                |it, _| it.vote.node = 3,
                None,
            ),
            (
                "it is another node now",
                three,
                |it, _| it.instance = 77,
                None,
            ),
            (
                "nothing of this leader is committed",
                three,
                |_, committed| *committed = committed.map(|id| LogIdRecord { term: 6, ..id }),
                None,
            ),
        ];
        for (name, voters, change, expected) in cases {
            let voters = voters
                .iter()
                .map(|set| set.iter().copied().collect())
                .collect();
            let member = |id: u64| Member {
                instance: id.into(),
                peer_address: String::new(),
                http_url: String::new(),
            };
            let members: BTreeMap<u64, Member> = (1..=5).map(|id| (id, member(id))).collect();
            let vote = VoteRecord {
                term: 7,
                node: 1,
                committed: true,
            };
            let mut follower = FollowerVote { instance: 2, vote };
            let mut committed = Some(LogIdRecord {
                term: 7,
                node: 1,
                index: 9,
            });
            change(&mut follower, &mut committed);
            let leader = ReadIndexLeaderState {
                vote,
                committed,
                membership: &Membership::new(voters, members).unwrap(),
            };
            assert_eq!(
                leader.read_index_for_follower(2, follower),
                expected,
                "{name}"
            );
        }
    }
}
