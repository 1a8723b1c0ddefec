//! Simulation invariant: all nodes report the same sequence of events, and a reported event never changes.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use ipam_types::view::EventKind;

use super::{ReplicatedChange, ReportedEvent};

/// All reported events.
#[derive(Debug, Default)]
pub(super) struct SameEventsInvariant {
    changes: BTreeMap<(u64, u32), ReplicatedChange>,
}

impl SameEventsInvariant {
    /// Compares an event with its first report. Returns true if this is the first.
    pub(super) fn check(&mut self, reported: &ReportedEvent) -> Result<bool> {
        let last = self.changes.last_key_value().map(|(id, _)| *id);
        if last.is_none_or(|last| last < reported.id) {
            // The end of the replaced generation comes first, and only the audit log has it.
            let hidden = matches!(
                reported.change.kind,
                EventKind::ClaimGrown | EventKind::ClaimHandedOver
            );
            let first = (reported.id.0, reported.id.1.saturating_sub(hidden.into()));
            ensure!(
                last.is_none_or(|last| is_next_event_id(last, first)),
                "{:?} is reported after {last:?} (revision, ordinal), so an event is missing",
                reported.id
            );
            self.changes.insert(reported.id, reported.change.clone());
            return Ok(true);
        }
        let first = self.changes.get(&reported.id).with_context(|| {
            format!("{reported:?} was not reported by the nodes that had passed it")
        })?;
        ensure!(
            *first == reported.change,
            "at {:?} (revision, ordinal) one node reports {first:?}, another {:?}",
            reported.id,
            reported.change
        );
        Ok(false)
    }

    /// The newest reported revision.
    pub(super) fn latest_revision(&self) -> u64 {
        self.changes
            .last_key_value()
            .map_or(0, |((revision, _), _)| *revision)
    }

    /// The event after the given id.
    pub(super) fn event_after(&self, id: (u64, u32)) -> Option<((u64, u32), &ReplicatedChange)> {
        use std::ops::Bound::{Excluded, Unbounded};
        self.changes
            .range((Excluded(id), Unbounded))
            .next()
            .map(|(id, change)| (*id, change))
    }
}

/// The changes of a revision are numbered from 0. Some revisions have none, such as that of a new token.
fn is_next_event_id(last: (u64, u32), next: (u64, u32)) -> bool {
    next == (last.0, last.1 + 1) || next.1 == 0
}

#[cfg(test)]
mod tests {
    use super::super::reported_change::sample_reported_event;
    use super::*;

    #[test]
    fn conflicting_and_missing_events_are_detected() -> Result<()> {
        let mut invariant = SameEventsInvariant::default();
        let first = sample_reported_event(1, EventKind::Allocated, ("a", "10.0.0.0/32", 1), 0);
        assert!(invariant.check(&first)?);
        assert!(!invariant.check(&first)?);
        let other = sample_reported_event(1, EventKind::Allocated, ("b", "10.0.0.0/32", 1), 0);
        assert!(invariant.check(&other).is_err());
        let second = ReportedEvent {
            id: (1, 1),
            ..other.clone()
        };
        assert!(invariant.check(&second)?);
        assert!(
            invariant
                .check(&ReportedEvent {
                    id: (3, 1),
                    ..other
                })
                .is_err()
        );
        assert_eq!(invariant.latest_revision(), 1);
        Ok(())
    }
}
