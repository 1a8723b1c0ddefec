//! Consistency checks for leases, grace periods and their indexes.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use crate::record::{Allocation, AllocationId};
use crate::state::State;
use crate::types::{Phase, count};

use super::{VerifyFailure, check, verify_index};

impl State {
    /// Invariant 13, and 7 for the indexes of grace periods and deadlines.
    pub(crate) fn verify_lifecycle(&self) -> Result<(), VerifyFailure> {
        let (lifecycle, tables) = (&self.index.lifecycle, &self.tables);
        for (_, allocation) in tables.allocations.iter() {
            let kept = allocation.kept();
            let sound = (allocation.phase == Phase::Released) == kept.is_some()
                && (kept.is_none() || allocation.lease().is_none())
                && kept.is_none_or(|kept| kept.serial < tables.events.end())
                && (allocation.claim().is_some() || allocation.phase == Phase::Allocated)
                && allocation.given_revision() <= allocation.revision;
            check(sound, 13, || {
                format!("{} is {:?}", allocation.block, allocation.phase)
            })?;
        }
        let kept = self.holds_that(|allocation| allocation.kept().is_some());
        let due = self.holds_that(|allocation| allocation.due_ms().is_some());
        verify_index("what is kept", &lifecycle.kept, tables.kept_keys(), &kept)?;
        verify_index(
            "kept names",
            &lifecycle.names,
            tables.kept_name_keys(),
            &kept,
        )?;
        verify_index("what is due", &lifecycle.due, tables.due_keys(), &due)?;
        verify_index(
            "what ends in a pool",
            &lifecycle.ends,
            tables.end_keys(),
            &due,
        )?;
        let grown = kept
            .iter()
            .filter_map(|id| tables.allocation(*id).grown_from());
        check(lifecycle.kept_grown == count(grown.count()), 7, || {
            String::from("the number of kept blocks that have grown")
        })?;
        let generations = kept
            .iter()
            .map(|id| (tables.allocation(*id).generation, *id));
        check(lifecycle.generations == generations.collect(), 7, || {
            String::from("the generations of kept blocks")
        })
    }

    fn holds_that(&self, test: impl Fn(&Allocation) -> bool) -> BTreeSet<AllocationId> {
        let allocations = self.tables.allocations.iter();
        allocations
            .filter(|(_, allocation)| test(allocation))
            .map(|(id, _)| id)
            .collect()
    }
}
