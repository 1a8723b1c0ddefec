//! Simulation invariant: a leadership, identified by (term, node), is used only by that node with the disk on which it
//! won the election.
//!
//! openraft allows two successive leaders in one term; the one with the higher node id is the newer.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use super::NodeObservation;

/// The disk on which each leadership was seen.
#[derive(Debug, Default)]
pub(super) struct LeaderKeepsDiskInvariant {
    disks: BTreeMap<(u64, u64), u64>,
}

impl LeaderKeepsDiskInvariant {
    /// Checks that a node that considers itself leader has voted for itself with this disk.
    pub(super) fn check(&mut self, observation: &NodeObservation) -> Result<()> {
        let NodeObservation {
            node,
            vote,
            leader,
            disk,
            ..
        } = *observation;
        if leader != Some(node) {
            return Ok(());
        }
        ensure!(
            vote.1 == node,
            "node {node} leads by the vote {vote:?} (term, node)"
        );
        let first = *self.disks.entry(vote).or_insert(disk);
        ensure!(
            first == disk,
            "node {node} leads by the vote {vote:?} (term, node) of a disk that is gone"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample_observation;

    #[test]
    fn leader_without_own_vote_on_current_disk_is_detected() -> Result<()> {
        let leading = NodeObservation {
            leader: Some(1),
            ..sample_observation(1)
        };
        let mut invariant = LeaderKeepsDiskInvariant::default();
        invariant.check(&leading)?;
        invariant.check(&NodeObservation { node: 2, ..leading })?;
        let impostor = NodeObservation {
            vote: (1, 2),
            ..leading
        };
        assert!(invariant.check(&impostor).is_err());
        assert!(
            invariant
                .check(&NodeObservation { disk: 1, ..leading })
                .is_err()
        );
        invariant.check(&NodeObservation {
            disk: 1,
            vote: (2, 1),
            ..leading
        })
    }
}
