//! Up to where a node has to have applied the log before it reads, so that the read misses nothing that was answered before it was
//! asked for.
//!
//! That is what the leader has committed, if it still leads after the question: if none of a quorum has voted for a later one by then.
//! A follower says whom it follows when it asks, and of three nodes these two are a quorum. Otherwise the leader asks the others.

use std::collections::BTreeSet;

use openraft::error::{CheckIsLeaderError, RaftError};
use openraft::{Membership, ServerState};
use raft_store::codec::{LogIdRecord, VoteRecord};
use raft_store::types::Member;
use thiserror::Error;

use super::status::is_quorum;
use super::{Consensus, Stopped};
use crate::peers::wire::Follower;

/// Why a leader could not say up to where to read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum ReadIndexError {
    /// This node does not lead, or no quorum has confirmed that it does.
    #[error("not the leader of a quorum")]
    NotLeader,
    /// Raft has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl Consensus {
    /// The index up to which all is answered that was answered before the call, confirmed by a
    /// quorum that this node still leads.
    ///
    /// # Errors
    /// It does not lead a quorum, or Raft has stopped.
    pub(crate) async fn read_index(&self) -> Result<u64, ReadIndexError> {
        match self.raft.get_read_log_id().await {
            Ok((read, _)) => Ok(read.map_or(0, |id| id.index)),
            Err(RaftError::APIError(
                CheckIsLeaderError::ForwardToLeader(_) | CheckIsLeaderError::QuorumNotEnough(_),
            )) => Err(ReadIndexError::NotLeader),
            Err(RaftError::Fatal(fatal)) => Err(Stopped::new(&fatal).into()),
        }
    }

    /// The same without a word to others, where this node and a follower that has just asked are a quorum; `None` where they are not, or
    /// where it is not known.
    pub(crate) async fn read_index_with(&self, node: u64, follower: Follower) -> Option<u64> {
        let read = self.raft.with_raft_state(move |state| {
            if state.server_state != ServerState::Leader {
                return None;
            }
            let leader = Leader {
                vote: (*state.vote_ref()).into(),
                committed: state.committed.map(Into::into),
                membership: state.membership_state.effective().membership(),
            };
            leader.read_index_with(node, follower)
        });
        read.await.ok().flatten()
    }

    /// The vote that this node has given by now.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn vote_given(&self) -> Result<VoteRecord, Stopped> {
        self.raft
            .with_raft_state(|state| (*state.vote_ref()).into())
            .await
            .map_err(|error| Stopped::new(&error))
    }
}

/// What a leader knows.
struct Leader<'a> {
    /// Its vote for itself.
    vote: VoteRecord,
    committed: Option<LogIdRecord>,
    /// The newest in its log.
    membership: &'a Membership<u64, Member>,
}

impl Leader<'_> {
    fn read_index_with(&self, node: u64, follower: Follower) -> Option<u64> {
        let leadership = |vote: VoteRecord| (vote.term, vote.node);
        let follows = leadership(follower.vote) == leadership(self.vote);
        // A node that was wiped or replaced may have voted again as another.
        let is_member = self
            .membership
            .get_node(&node)
            .is_some_and(|member| member.instance == follower.instance);
        let both = BTreeSet::from([self.vote.node, node]);
        let agree = is_quorum(self.membership.get_joint_config(), &both);
        // Before an entry of its own is committed a leader does not know all that those before it have committed.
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

    type Change = fn(&mut Follower, &mut Option<LogIdRecord>);
    /// The sets of voters, what else is changed, and up to where to read.
    type Case<'a> = (&'a str, &'a [&'a [u64]], Change, Option<u64>);

    #[test]
    fn a_leader_takes_the_word_of_a_follower_with_which_it_is_a_quorum() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        let cases: [Case<'_>; 9] = [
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
            let mut follower = Follower { instance: 2, vote };
            let mut committed = Some(LogIdRecord {
                term: 7,
                node: 1,
                index: 9,
            });
            change(&mut follower, &mut committed);
            let leader = Leader {
                vote,
                committed,
                membership: &Membership::new(voters, members),
            };
            assert_eq!(leader.read_index_with(2, follower), expected, "{name}");
        }
    }
}
