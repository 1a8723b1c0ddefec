//! Simulation invariant: no address is allocated to two claims at once.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use ipam_types::prefix::Prefix;
use ipam_types::view::EventKind;

use super::ReportedEvent;

/// The allocated blocks with their holders, by first address.
#[derive(Debug, Default)]
pub(super) struct UniqueAllocationInvariant {
    allocations: BTreeMap<String, (Prefix, String)>,
}

impl UniqueAllocationInvariant {
    /// Processes an event that no node has reported before.
    pub(super) fn check(&mut self, reported: &ReportedEvent) -> Result<()> {
        let Some((name, block, _)) = &reported.change.allocation else {
            return Ok(());
        };
        match reported.change.kind {
            EventKind::Allocated | EventKind::Returned => {
                let other = self
                    .allocations
                    .values()
                    .find(|(other, _)| other.overlaps(*block));
                ensure!(
                    other.is_none(),
                    "{block} is given to {name}, while {other:?} is held"
                );
                self.allocations
                    .insert(block.to_string(), (*block, name.clone()));
            }
            EventKind::Released | EventKind::Expired => {
                let before = self.allocations.remove(&block.to_string());
                ensure!(
                    before.as_ref().is_some_and(|(_, holder)| holder == name),
                    "{name} releases {block}, which is held by {before:?}"
                );
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::reported_change::sample_reported_event;
    use super::*;

    #[test]
    fn allocation_inside_allocated_block_is_detected() -> Result<()> {
        let mut invariant = UniqueAllocationInvariant::default();
        let allocated =
            |revision, held| sample_reported_event(revision, EventKind::Allocated, held, 0);
        invariant.check(&allocated(1, ("a", "10.0.0.0/30", 1)))?;
        invariant.check(&allocated(2, ("b", "10.0.0.4/32", 2)))?;
        assert!(
            invariant
                .check(&allocated(3, ("c", "10.0.0.3/32", 3)))
                .is_err()
        );
        assert!(
            invariant
                .check(&allocated(3, ("c", "10.0.0.0/29", 3)))
                .is_err()
        );
        let released = |held| sample_reported_event(4, EventKind::Released, held, 0);
        assert!(invariant.check(&released(("b", "10.0.0.0/30", 1))).is_err());
        invariant.check(&allocated(5, ("c", "10.0.0.0/30", 3)))?;
        invariant.check(&released(("c", "10.0.0.0/30", 3)))?;
        invariant.check(&allocated(6, ("d", "10.0.0.3/32", 4)))
    }
}
