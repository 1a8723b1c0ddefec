//! Simulation invariant: revisions and generations only increase, and each generation identifies one allocation.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use ipam_types::view::EventKind;

use super::ReportedEvent;

/// The revisions and generations issued so far.
#[derive(Debug, Default)]
pub(super) struct MonotonicCountersInvariant {
    last_event_id: (u64, u32),
    generation: u64,
    allocations: BTreeMap<u64, (String, String)>,
}

impl MonotonicCountersInvariant {
    /// Processes an event that no node has reported before.
    pub(super) fn check(&mut self, reported: &ReportedEvent) -> Result<()> {
        ensure!(
            self.last_event_id < reported.id,
            "{:?} (revision, place) comes after {:?}",
            reported.id,
            self.last_event_id
        );
        self.last_event_id = reported.id;
        let Some((name, block, generation)) = &reported.change.allocation else {
            return Ok(());
        };
        let allocation = (name.clone(), block.to_string());
        if matches!(
            reported.change.kind,
            EventKind::Allocated | EventKind::Returned
        ) {
            ensure!(
                self.generation < *generation,
                "{name} was given generation {generation} after {}",
                self.generation
            );
            self.generation = *generation;
            self.allocations.insert(*generation, allocation);
        } else {
            ensure!(
                self.allocations.get(generation) == Some(&allocation),
                "generation {generation} is {allocation:?} in {:?}, and was given to {:?}",
                reported.change.kind,
                self.allocations.get(generation)
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::reported_change::sample_reported_event;
    use super::*;

    #[test]
    fn reused_generation_or_changed_block_is_detected() -> Result<()> {
        let mut invariant = MonotonicCountersInvariant::default();
        let a = ("a", "10.0.0.0/32", 4);
        invariant.check(&sample_reported_event(1, EventKind::Allocated, a, 0))?;
        invariant.check(&sample_reported_event(2, EventKind::Renewed, a, 0))?;
        for (revision, kind, held) in [
            (2, EventKind::Renewed, a),
            (3, EventKind::Released, ("a", "10.0.0.1/32", 4)),
            (4, EventKind::Released, ("b", "10.0.0.0/32", 4)),
            (5, EventKind::Allocated, ("b", "10.0.0.1/32", 4)),
            (6, EventKind::Released, ("c", "10.0.0.1/32", 5)),
        ] {
            assert!(
                invariant
                    .check(&sample_reported_event(revision, kind, held, 0))
                    .is_err(),
                "{held:?}"
            );
        }
        Ok(())
    }
}
