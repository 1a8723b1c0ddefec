//! Simulation invariant: a Raft vote that a node has granted survives crashes and power losses.
//!
//! Vote responses can be reordered in the network, so a node's vote is compared only with those that it granted before
//! its last restart.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use super::NodeObservation;

/// A vote that a node sent to a candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Promise {
    /// The voter.
    pub node: u64,
    /// The voter's process start.
    pub start: u64,
    /// The term, and the candidate.
    pub vote: (u64, u64),
}

/// The highest vote of each node, per process start.
#[derive(Debug, Default)]
pub(super) struct VotesAreKept {
    promised: BTreeMap<(u64, u64), (u64, u64)>,
}

impl VotesAreKept {
    /// Checks that a vote is not lower than one from before a restart.
    pub(super) fn promised(&mut self, promise: Promise) -> Result<()> {
        let Promise { node, start, vote } = promise;
        self.not_below(node, start, vote)?;
        let highest = self.promised.entry((node, start)).or_insert(vote);
        *highest = vote.max(*highest);
        Ok(())
    }

    /// Forgets the votes of a removed member.
    pub(super) fn left(&mut self, left: u64) {
        self.promised.retain(|(node, _), _| *node != left);
    }

    /// Checks that a restarted node's stored vote is not lower than one that it granted earlier.
    pub(super) fn check(&self, glimpse: &NodeObservation) -> Result<()> {
        self.not_below(glimpse.node, glimpse.start, glimpse.vote)
    }

    fn not_below(&self, node: u64, start: u64, vote: (u64, u64)) -> Result<()> {
        let earlier = self.promised.range((node, 0)..(node, start));
        let promised = earlier.map(|(_, vote)| *vote).max();
        ensure!(
            promised.is_none_or(|promised| promised <= vote),
            "node {node} promised the vote {promised:?} (term, node), and now has given {vote:?}"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::glimpse;

    #[test]
    fn a_vote_that_is_forgotten_is_found() -> Result<()> {
        let mut invariant = VotesAreKept::default();
        let promise = |node, start, vote| Promise { node, start, vote };
        invariant.promised(promise(1, 1, (3, 3)))?;
        invariant.promised(promise(1, 1, (3, 2)))?;
        let at = |start, vote| NodeObservation {
            start,
            vote,
            ..glimpse(1)
        };
        invariant.check(&at(1, (3, 2)))?;
        invariant.check(&at(2, (3, 3)))?;
        invariant.check(&NodeObservation {
            node: 2,
            ..at(2, (1, 1))
        })?;
        assert!(invariant.check(&at(2, (3, 2))).is_err());
        assert!(invariant.promised(promise(1, 2, (2, 3))).is_err());
        invariant.left(1);
        invariant.promised(promise(1, 3, (1, 3)))
    }
}
