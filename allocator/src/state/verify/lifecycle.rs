//! Consistency checks for leases, grace periods and their indexes.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use crate::record::{Allocation, AllocationId};
use crate::state::store::Store;
use crate::state::store::index::lifecycle::successor_entry;
use crate::types::{Phase, len_to_u64};

use super::{VerifyFailure, check_invariant, verify_index};

/// Checks that each allocation's phase agrees with its holder, lease and grace period (invariant 13). Also checks the
/// indexes of grace periods and deadlines (invariant 7).
pub(super) fn verify_lifecycle(store: &Store) -> Result<(), VerifyFailure> {
    let (lifecycle, tables) = (&store.index().lifecycle, store.tables());
    for (_, allocation) in tables.allocations.iter() {
        let kept = allocation.grace_period();
        let is_valid = (allocation.phase == Phase::Released) == kept.is_some()
            && (kept.is_none() || allocation.lease().is_none())
            && kept.is_none_or(|kept| kept.serial < tables.events.next_sequence_number())
            && (allocation.claim().is_some() || allocation.phase == Phase::Allocated)
            && allocation.allocated_revision() <= allocation.revision;
        check_invariant(is_valid, 13, || {
            format!("{} is {:?}", allocation.block, allocation.phase)
        })?;
    }
    let kept = allocations_where(store, |allocation| allocation.grace_period().is_some());
    let due = allocations_where(store, |allocation| allocation.next_deadline_ms().is_some());
    verify_index(
        "what is kept",
        &lifecycle.grace_blocks,
        tables.kept_keys(),
        &kept,
    )?;
    verify_index(
        "kept names",
        &lifecycle.names,
        tables.kept_name_keys(),
        &kept,
    )?;
    verify_index(
        "what is due",
        &lifecycle.by_deadline,
        tables.deadline_key_fn(),
        &due,
    )?;
    verify_index(
        "the end times of a pool",
        &lifecycle.by_pool_expiry,
        tables.pool_end_time_key_fn(),
        &due,
    )?;
    let grown = kept
        .iter()
        .filter_map(|id| tables.allocation(*id).length_before_growth());
    check_invariant(
        lifecycle.grown_grace_block_count == len_to_u64(grown.count()),
        7,
        || String::from("the number of kept blocks that have grown"),
    )?;
    let generations = kept
        .iter()
        .map(|id| (tables.allocation(*id).generation, *id));
    let successors = (tables.allocations.iter()).filter_map(|(id, it)| successor_entry(id, it));
    let pools = tables
        .pools
        .iter()
        .map(|(id, it)| (it.replanned_revision, id));
    check_invariant(
        lifecycle.successors == successors.collect()
            && store.index().replanned_pools == pools.filter(|it| it.0 > 0).collect(),
        7,
        || "the indexes of the changes that reorder lists".into(),
    )?;
    check_invariant(lifecycle.generations == generations.collect(), 7, || {
        String::from("the generations of kept blocks")
    })
}

fn allocations_where(store: &Store, test: impl Fn(&Allocation) -> bool) -> BTreeSet<AllocationId> {
    let allocations = store.tables().allocations.iter();
    allocations
        .filter(|(_, allocation)| test(allocation))
        .map(|(id, _)| id)
        .collect()
}
