//! Indexes for leases and grace periods: released blocks by their previous holder, and allocations by their next
//! deadline.

use alloc::collections::BTreeMap;

use crate::ordered_index::{Key, OrderedIndex};
use crate::record::{Allocation, AllocationId, PoolId, TenantId};
use crate::state::store::keys::{Holding, SERIAL_BITS, due_key, end_key, kept_key, kept_name_key};
use crate::state::store::tables::{Contradiction, Tables};
use crate::types::{Name, Prefix};

/// The indexes of leases and grace periods. A claim that has neither is in none of them.
#[derive(Debug, Default)]
pub(crate) struct LifecycleIndex {
    /// Blocks in a grace period by (tenant, pool), holder and length, the most recently released first.
    pub(crate) kept: OrderedIndex,
    /// Blocks in a grace period by tenant and claim name, the most recently released first.
    pub(crate) names: OrderedIndex,
    /// Blocks in a grace period by generation.
    pub(crate) generations: BTreeMap<u64, AllocationId>,
    /// Allocations by their next deadline.
    pub(crate) due: OrderedIndex,
    /// Allocations by pool and end time.
    pub(crate) ends: OrderedIndex,
    /// The number of blocks in a grace period that have grown.
    pub(crate) kept_grown: u64,
}
/// Maximum number of a holder's blocks in a grace period that a claim examines, the most recently released first.
const LOOKED_AT_MAX: usize = 64;

impl LifecycleIndex {
    pub(crate) fn add(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) -> Result<(), Contradiction> {
        if allocation.kept().is_some() {
            let added = self
                .kept
                .insert(kept_key(allocation), id, tables.kept_keys())
                && self
                    .names
                    .insert(kept_name_key(allocation), id, tables.kept_name_keys());
            if !added {
                return Err("two releases have one number");
            }
            self.generations.insert(allocation.generation, id);
            let grown = u64::from(allocation.grown_from().is_some());
            self.kept_grown = self.kept_grown.saturating_add(grown);
        }
        if allocation.due_ms().is_some() {
            let added = self
                .due
                .insert(due_key(id, allocation), id, tables.due_keys())
                && self
                    .ends
                    .insert(end_key(id, allocation), id, tables.end_keys());
            if !added {
                return Err("a hold is due twice");
            }
        }
        Ok(())
    }

    pub(crate) fn remove(&mut self, id: AllocationId, allocation: &Allocation) {
        if allocation.kept().is_some() {
            let removed = [
                self.kept.remove(kept_key(allocation), id),
                self.names.remove(kept_name_key(allocation), id),
                self.generations.remove(&allocation.generation) == Some(id),
            ];
            assert!(
                removed == [true; 3],
                "a kept block is indexed by its holder, its claim and its generation"
            );
            let grown = u64::from(allocation.grown_from().is_some());
            self.kept_grown = self.kept_grown.saturating_sub(grown);
        }
        if allocation.due_ms().is_some() {
            let removed = [
                self.due.remove(due_key(id, allocation), id),
                self.ends.remove(end_key(id, allocation), id),
            ];
            assert!(removed == [true; 2], "what is due is indexed by its time");
        }
    }

    /// Removes an allocation from the indexes by pool, before its pool changes.
    pub(crate) fn pool_leave(&mut self, id: AllocationId, allocation: &Allocation) {
        let removed = (allocation.kept().is_none() || self.kept.remove(kept_key(allocation), id))
            && (allocation.due_ms().is_none() || self.ends.remove(end_key(id, allocation), id));
        assert!(removed, "an allocation is indexed by its pool");
    }

    /// Adds an allocation to the indexes by pool, after its pool has changed.
    pub(crate) fn pool_enter(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) {
        let (kept, ends) = (&mut self.kept, &mut self.ends);
        let added = (allocation.kept().is_none()
            || kept.insert(kept_key(allocation), id, tables.kept_keys()))
            && (allocation.due_ms().is_none()
                || ends.insert(end_key(id, allocation), id, tables.end_keys()));
        assert!(added, "an allocation is indexed once");
    }

    /// A holder's acceptable block in a grace period that has grown from this length.
    pub(crate) fn kept_grown_for(
        &self,
        tables: &Tables,
        holding: &Holding<'_>,
        length: u8,
        will_do: impl Fn(Prefix) -> bool,
    ) -> Option<AllocationId> {
        if self.kept_grown == 0 {
            return None;
        }
        let kept = self.kept.after(holding.key(0), tables.kept_keys());
        kept.take(LOOKED_AT_MAX)
            .map(|id| (id, tables.allocation(id)))
            .take_while(|(_, allocation)| Self::is_kept_for(allocation, holding))
            .find(|(_, kept)| kept.has_had_length(length) && will_do(kept.block))
            .map(|(id, _)| id)
    }

    /// The holder's most recently released block of this length that is acceptable.
    pub(crate) fn kept_for(
        &self,
        tables: &Tables,
        holding: &Holding<'_>,
        length: u8,
        will_do: impl Fn(Prefix) -> bool,
    ) -> Option<AllocationId> {
        if self.kept.is_empty() {
            return None;
        }
        let first = holding.key(u64::from(length) << SERIAL_BITS);
        let of_holder = |id: &AllocationId| {
            let found = kept_key(tables.allocation(*id));
            (found.head, found.text) == (first.head, first.text)
                && found.tail >> SERIAL_BITS == u64::from(length)
        };
        self.kept
            .after(first, tables.kept_keys())
            .take(LOOKED_AT_MAX)
            .take_while(of_holder)
            .find(|id| will_do(tables.allocation(*id).block))
    }

    /// Whether the block is in a grace period for that holder.
    pub(crate) fn is_kept_for(allocation: &Allocation, holding: &Holding<'_>) -> bool {
        let wanted = holding.key(0);
        allocation.kept().is_some() && {
            let found = kept_key(allocation);
            (found.head, found.text) == (wanted.head, wanted.text)
        }
    }

    /// The most recently released block of a claim name.
    pub(crate) fn kept_of_name(
        &self,
        tables: &Tables,
        tenant: TenantId,
        name: &Name,
    ) -> Option<AllocationId> {
        let first = Key::text(u64::from(tenant), name.as_str());
        let id = self.names.after(first, tables.kept_name_keys()).next()?;
        let found = kept_name_key(tables.allocation(id));
        ((found.head, found.text) == (first.head, first.text)).then_some(id)
    }

    /// The allocation with the earliest deadline.
    pub(crate) fn first_due(&self, tables: &Tables) -> Option<AllocationId> {
        self.due.after(Key::number(0), tables.due_keys()).next()
    }

    /// A pool's allocations that have an end time, the earliest first.
    pub(crate) fn ends_of(
        &self,
        tables: &Tables,
        pool: PoolId,
    ) -> impl Iterator<Item = AllocationId> {
        let first = Key::number(u64::from(pool) << 32_u32);
        self.ends
            .after(first, tables.end_keys())
            .take_while(move |id| tables.allocation(*id).pool == pool)
    }
}
