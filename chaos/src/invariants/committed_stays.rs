//! Simulation invariant: once any node has applied a log entry, no node ever applies a different entry at that index.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};

use super::{EntryId, NodeObservation};

/// The entries that were seen applied.
#[derive(Debug, Default)]
pub(super) struct CommittedStays {
    entries: BTreeMap<u64, EntryId>,
}

impl CommittedStays {
    /// Compares with the first node that was seen at this index.
    pub(super) fn check(&mut self, glimpse: &NodeObservation) -> Result<()> {
        if let Some(applied) = glimpse.applied {
            let first = *self.entries.entry(applied.index).or_insert(applied);
            ensure!(
                first == applied,
                "node {} has applied {applied:?}, where {first:?} was applied before",
                glimpse.node
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::{entry, glimpse};

    #[test]
    fn an_entry_that_another_took_the_place_of_is_found() -> Result<()> {
        let mut invariant = CommittedStays::default();
        invariant.check(&glimpse(1))?;
        invariant.check(&glimpse(2))?;
        let other = NodeObservation {
            applied: Some(EntryId {
                term: 2,
                ..entry(1)
            }),
            ..glimpse(2)
        };
        assert!(invariant.check(&other).is_err());
        Ok(())
    }
}
