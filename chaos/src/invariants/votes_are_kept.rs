//! Simulation invariant: a Raft vote that a node has granted survives crashes and power losses.
//!
//! Vote responses can be reordered in the network, so a node's vote is compared only with those that it granted before
//! its last restart.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use super::NodeObservation;

/// A vote that a node sent to a candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GrantedVote {
    /// The voter.
    pub node: u64,
    /// The voter's process start.
    pub start: u64,
    /// The term, and the candidate.
    pub vote: (u64, u64),
}

/// The highest vote of each node, per process start.
#[derive(Debug, Default)]
pub(super) struct DurableVotesInvariant {
    granted: BTreeMap<(u64, u64), (u64, u64)>,
}

impl DurableVotesInvariant {
    /// Checks that a vote is not lower than one from before a restart.
    pub(super) fn check_granted_vote(&mut self, grant: GrantedVote) -> Result<()> {
        let GrantedVote { node, start, vote } = grant;
        self.check_vote_not_lower(node, start, vote)?;
        let highest = self.granted.entry((node, start)).or_insert(vote);
        *highest = vote.max(*highest);
        Ok(())
    }

    /// Forgets the votes of a removed member.
    pub(super) fn forget_member(&mut self, left: u64) {
        self.granted.retain(|(node, _), _| *node != left);
    }

    /// Checks that a restarted node's stored vote is not lower than one that it granted earlier.
    pub(super) fn check(&self, observation: &NodeObservation) -> Result<()> {
        self.check_vote_not_lower(observation.node, observation.start, observation.vote)
    }

    fn check_vote_not_lower(&self, node: u64, start: u64, vote: (u64, u64)) -> Result<()> {
        let earlier = self.granted.range((node, 0)..(node, start));
        let granted = earlier.map(|(_, vote)| *vote).max();
        ensure!(
            granted.is_none_or(|granted| granted <= vote),
            "node {node} promised the vote {granted:?} (term, node), and now has given {vote:?}"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample_observation;

    #[test]
    fn vote_lost_in_a_restart_is_detected() -> Result<()> {
        let mut invariant = DurableVotesInvariant::default();
        let grant = |node, start, vote| GrantedVote { node, start, vote };
        invariant.check_granted_vote(grant(1, 1, (3, 3)))?;
        invariant.check_granted_vote(grant(1, 1, (3, 2)))?;
        let at = |start, vote| NodeObservation {
            start,
            vote,
            ..sample_observation(1)
        };
        invariant.check(&at(1, (3, 2)))?;
        invariant.check(&at(2, (3, 3)))?;
        invariant.check(&NodeObservation {
            node: 2,
            ..at(2, (1, 1))
        })?;
        assert!(invariant.check(&at(2, (3, 2))).is_err());
        assert!(invariant.check_granted_vote(grant(1, 2, (2, 3))).is_err());
        invariant.forget_member(1);
        invariant.check_granted_vote(grant(1, 3, (1, 3)))
    }
}
