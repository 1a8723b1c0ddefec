//! Simulation invariant: all nodes report the same sequence of events, and a reported event never changes.

use std::collections::BTreeMap;

use allocator::view::EventKind;
use anyhow::{Context, Result, ensure};

use super::{Change, Told};

/// All reported events.
#[derive(Debug, Default)]
pub(super) struct OneHistory {
    changes: BTreeMap<(u64, u32), Change>,
}

impl OneHistory {
    /// Compares an event with its first report. Returns true if this is the first.
    pub(super) fn check(&mut self, told: &Told) -> Result<bool> {
        let last = self.changes.last_key_value().map(|(id, _)| *id);
        if last.is_none_or(|last| last < told.id) {
            // The end of the replaced generation comes first, and only the audit log has it.
            let hidden = matches!(
                told.change.kind,
                EventKind::ClaimGrown | EventKind::ClaimHandedOver
            );
            let first = (told.id.0, told.id.1.saturating_sub(hidden.into()));
            ensure!(
                last.is_none_or(|last| follows(last, first)),
                "{:?} is told after {last:?} (revision, place), so that something is missing",
                told.id
            );
            self.changes.insert(told.id, told.change.clone());
            return Ok(true);
        }
        let first = self
            .changes
            .get(&told.id)
            .with_context(|| format!("{told:?} was not told of by those who were that far"))?;
        ensure!(
            *first == told.change,
            "at {:?} (revision, place) one node tells of {first:?}, another of {:?}",
            told.id,
            told.change
        );
        Ok(false)
    }

    /// The newest reported revision.
    pub(super) fn reaches(&self) -> u64 {
        self.changes
            .last_key_value()
            .map_or(0, |((revision, _), _)| *revision)
    }

    /// The event after the given id.
    pub(super) fn after(&self, id: (u64, u32)) -> Option<((u64, u32), &Change)> {
        use std::ops::Bound::{Excluded, Unbounded};
        self.changes
            .range((Excluded(id), Unbounded))
            .next()
            .map(|(id, change)| (*id, change))
    }
}

/// The changes of a revision are numbered from 0. Some revisions have none, such as that of a new token.
fn follows(last: (u64, u32), next: (u64, u32)) -> bool {
    next == (last.0, last.1 + 1) || next.1 == 0
}

#[cfg(test)]
mod tests {
    use super::super::reported_change::told;
    use super::*;

    #[test]
    fn two_stories_and_a_missing_page_are_found() -> Result<()> {
        let mut invariant = OneHistory::default();
        let first = told(1, EventKind::Allocated, ("a", "10.0.0.0/32", 1), 0);
        assert!(invariant.check(&first)?);
        assert!(!invariant.check(&first)?);
        let other = told(1, EventKind::Allocated, ("b", "10.0.0.0/32", 1), 0);
        assert!(invariant.check(&other).is_err());
        let second = Told {
            id: (1, 1),
            ..other.clone()
        };
        assert!(invariant.check(&second)?);
        assert!(
            invariant
                .check(&Told {
                    id: (3, 1),
                    ..other
                })
                .is_err()
        );
        assert_eq!(invariant.reaches(), 1);
        Ok(())
    }
}
