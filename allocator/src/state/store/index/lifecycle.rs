//! Indexes for leases and grace periods: released blocks by their previous holder, and allocations by their next
//! deadline.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::ordered_index::{IndexKey, OrderedIndex};
use crate::record::{Allocation, AllocationId, PoolId, TenantId};
use crate::state::store::keys::{
    GracePeriodHolder, RELEASE_SERIAL_BITS, grace_block_holder_key, grace_block_name_key,
    next_deadline_key, pool_expiry_key,
};
use crate::state::store::tables::{InconsistencyReason, Tables};
use crate::types::{Name, Prefix};

/// The indexes of claim leases and grace periods. A claim without a lease or grace period is in none of these indexes.
#[derive(Debug, Default)]
pub(crate) struct LifecycleIndex {
    /// Blocks in a grace period by (tenant, pool), holder and length, the most recently released first.
    pub(crate) grace_blocks: OrderedIndex,
    /// Blocks in a grace period by tenant and claim name, the most recently released first.
    pub(crate) names: OrderedIndex,
    /// Blocks in a grace period by generation.
    pub(crate) generations: BTreeMap<u64, AllocationId>,
    /// Allocations by their next deadline.
    pub(crate) by_deadline: OrderedIndex,
    /// Allocations by pool, and by the time at which their lease or grace period ends.
    pub(crate) by_pool_expiry: OrderedIndex,
    /// The number of blocks in a grace period whose claim had grown before its release.
    pub(crate) grown_grace_block_count: u64,
    /// The allocations that began with a rename, move, handover or growth, by the revision of that change.
    pub(crate) successors: BTreeSet<(u64, TenantId, AllocationId)>,
}

/// Maximum number of a holder's released blocks that a new claim examines when it looks for a block to get back. The
/// most recently released are examined first.
const GRACE_BLOCKS_EXAMINED_MAX: usize = 64;

/// An allocation's entry in [`LifecycleIndex::successors`], if it has one.
pub(crate) fn successor_entry(
    id: AllocationId,
    allocation: &Allocation,
) -> Option<(u64, TenantId, AllocationId)> {
    let claim = allocation.claim().filter(|_| allocation.is_successor())?;
    Some((allocation.allocated_revision(), claim.tenant, id))
}

impl LifecycleIndex {
    /// Whether a claim of one tenant, or of any, was last renamed, moved, handed over or grown after `revision`.
    pub(crate) fn has_successor_after(&self, tenant: Option<TenantId>, revision: u64) -> bool {
        let later = self.successors.range((revision.saturating_add(1), 0, 0)..);
        later
            .rev()
            .any(|(_, of, _)| tenant.is_none_or(|tenant| tenant == *of))
    }

    pub(crate) fn add(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) -> Result<(), InconsistencyReason> {
        self.successors.extend(successor_entry(id, allocation));
        if allocation.grace_period().is_some() {
            let added = self.grace_blocks.insert(
                grace_block_holder_key(allocation),
                id,
                tables.kept_keys(),
            ) && self.names.insert(
                grace_block_name_key(allocation),
                id,
                tables.kept_name_keys(),
            );
            if !added {
                return Err("two releases have one number");
            }
            self.generations.insert(allocation.generation, id);
            let grown = u64::from(allocation.length_before_growth().is_some());
            self.grown_grace_block_count = self.grown_grace_block_count.saturating_add(grown);
        }
        if allocation.next_deadline_ms().is_some() {
            let added = self.by_deadline.insert(
                next_deadline_key(id, allocation),
                id,
                tables.deadline_key_fn(),
            ) && self.by_pool_expiry.insert(
                pool_expiry_key(id, allocation),
                id,
                tables.pool_end_time_key_fn(),
            );
            if !added {
                return Err("an allocation has two deadlines");
            }
        }
        Ok(())
    }

    pub(crate) fn remove(&mut self, id: AllocationId, allocation: &Allocation) {
        if let Some(entry) = successor_entry(id, allocation) {
            self.successors.remove(&entry);
        }
        if allocation.grace_period().is_some() {
            let removed = [
                self.grace_blocks
                    .remove(grace_block_holder_key(allocation), id),
                self.names.remove(grace_block_name_key(allocation), id),
                self.generations.remove(&allocation.generation) == Some(id),
            ];
            assert!(
                removed == [true; 3],
                "a kept block is indexed by its holder, its claim and its generation"
            );
            let grown = u64::from(allocation.length_before_growth().is_some());
            self.grown_grace_block_count = self.grown_grace_block_count.saturating_sub(grown);
        }
        if allocation.next_deadline_ms().is_some() {
            let removed = [
                self.by_deadline
                    .remove(next_deadline_key(id, allocation), id),
                self.by_pool_expiry
                    .remove(pool_expiry_key(id, allocation), id),
            ];
            assert!(removed == [true; 2], "a deadline is indexed by its time");
        }
    }

    /// Removes an allocation from the indexes by pool, before its pool changes.
    pub(crate) fn remove_from_pool_indexes(&mut self, id: AllocationId, allocation: &Allocation) {
        let removed = (allocation.grace_period().is_none()
            || self
                .grace_blocks
                .remove(grace_block_holder_key(allocation), id))
            && (allocation.next_deadline_ms().is_none()
                || self
                    .by_pool_expiry
                    .remove(pool_expiry_key(id, allocation), id));
        assert!(removed, "an allocation is indexed by its pool");
    }

    /// Adds an allocation to the indexes by pool, after its pool has changed.
    pub(crate) fn add_to_pool_indexes(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) {
        let (kept, ends) = (&mut self.grace_blocks, &mut self.by_pool_expiry);
        let added = (allocation.grace_period().is_none()
            || kept.insert(grace_block_holder_key(allocation), id, tables.kept_keys()))
            && (allocation.next_deadline_ms().is_none()
                || ends.insert(
                    pool_expiry_key(id, allocation),
                    id,
                    tables.pool_end_time_key_fn(),
                ));
        assert!(added, "an allocation is indexed once");
    }

    /// Finds a block in a grace period for `grace_holder` that had the prefix length `length` before it grew, and that
    /// `is_acceptable` accepts.
    pub(crate) fn grown_grace_block_for_holder(
        &self,
        tables: &Tables,
        grace_holder: &GracePeriodHolder<'_>,
        length: u8,
        is_acceptable: impl Fn(Prefix) -> bool,
    ) -> Option<AllocationId> {
        if self.grown_grace_block_count == 0 {
            return None;
        }
        let kept = self
            .grace_blocks
            .iter_after(grace_holder.key(0), tables.kept_keys());
        kept.take(GRACE_BLOCKS_EXAMINED_MAX)
            .map(|id| (id, tables.allocation(id)))
            .take_while(|(_, allocation)| Self::is_grace_block_for_holder(allocation, grace_holder))
            .find(|(_, kept)| kept.has_had_length(length) && is_acceptable(kept.block))
            .map(|(id, _)| id)
    }

    /// Finds the most recently released block of prefix length `length` that is in a grace period for `grace_holder`,
    /// and that `is_acceptable` accepts.
    pub(crate) fn grace_block_for_holder(
        &self,
        tables: &Tables,
        grace_holder: &GracePeriodHolder<'_>,
        length: u8,
        is_acceptable: impl Fn(Prefix) -> bool,
    ) -> Option<AllocationId> {
        if self.grace_blocks.is_empty() {
            return None;
        }
        let first = grace_holder.key(u64::from(length) << RELEASE_SERIAL_BITS);
        let of_holder = |id: &AllocationId| {
            let found = grace_block_holder_key(tables.allocation(*id));
            (found.head, found.text) == (first.head, first.text)
                && found.tail >> RELEASE_SERIAL_BITS == u64::from(length)
        };
        self.grace_blocks
            .iter_after(first, tables.kept_keys())
            .take(GRACE_BLOCKS_EXAMINED_MAX)
            .take_while(of_holder)
            .find(|id| is_acceptable(tables.allocation(*id).block))
    }

    /// Whether `allocation` is in a grace period for `grace_holder`.
    pub(crate) fn is_grace_block_for_holder(
        allocation: &Allocation,
        grace_holder: &GracePeriodHolder<'_>,
    ) -> bool {
        let wanted = grace_holder.key(0);
        allocation.grace_period().is_some() && {
            let found = grace_block_holder_key(allocation);
            (found.head, found.text) == (wanted.head, wanted.text)
        }
    }

    /// The most recently released block of a claim named `name` that is still in its grace period.
    pub(crate) fn grace_block_by_claim_name(
        &self,
        tables: &Tables,
        tenant: TenantId,
        name: &Name,
    ) -> Option<AllocationId> {
        self.grace_blocks_by_claim_name(tables, tenant, name).next()
    }

    /// The blocks in a grace period that were released by claims named `name`, the most recent first.
    pub(crate) fn grace_blocks_by_claim_name<'a>(
        &'a self,
        tables: &'a Tables,
        tenant: TenantId,
        name: &'a Name,
    ) -> impl Iterator<Item = AllocationId> {
        let first = IndexKey::from_text(u64::from(tenant), name.as_str());
        let kept = self.names.iter_after(first, tables.kept_name_keys());
        kept.take(GRACE_BLOCKS_EXAMINED_MAX).take_while(move |id| {
            let found = grace_block_name_key(tables.allocation(*id));
            (found.head, found.text) == (first.head, first.text)
        })
    }

    /// The allocation with the earliest deadline.
    pub(crate) fn earliest_deadline_allocation(&self, tables: &Tables) -> Option<AllocationId> {
        self.by_deadline
            .iter_after(IndexKey::from_number(0), tables.deadline_key_fn())
            .next()
    }

    /// A pool's allocations whose lease or grace period has an end time, the earliest first.
    pub(crate) fn pool_allocations_by_expiry(
        &self,
        tables: &Tables,
        pool: PoolId,
    ) -> impl Iterator<Item = AllocationId> {
        let first = IndexKey::from_number(u64::from(pool) << 32_u32);
        self.by_pool_expiry
            .iter_after(first, tables.pool_end_time_key_fn())
            .take_while(move |id| tables.allocation(*id).pool == pool)
    }
}
