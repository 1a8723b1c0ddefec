//! The index of the allocations that a tenant has in other tenants' shared pools.

use alloc::collections::BTreeSet;
use core::ops::Bound::{Excluded, Included, Unbounded};

use crate::record::{AllocationId, Pool, PoolId, TenantId};
use crate::state::store::tables::Tables;
use crate::types::Prefix;

use super::usage::AddOrRemove;

/// The allocations whose holder belongs to another tenant than the pool, by the holder's tenant and block.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct CrossTenantIndex {
    allocations: BTreeSet<(TenantId, Prefix, AllocationId)>,
    /// The blocks of the child pools whose parent belongs to another tenant, across all tenants and spaces.
    guest_pools: BTreeSet<(Prefix, AllocationId)>,
}

impl CrossTenantIndex {
    /// Adds an allocation in `pool` to the index, or removes it. The tuple is the holder's tenant, the block and the
    /// id. An allocation in its holder's own pool is not indexed.
    pub(crate) fn add_or_remove_allocation(
        &mut self,
        tables: &Tables,
        pool: PoolId,
        allocation: (TenantId, Prefix, AllocationId),
        step: AddOrRemove,
    ) {
        match step {
            AddOrRemove::Add if tables.pool(pool).tenant == allocation.0 => false,
            AddOrRemove::Add => self.allocations.insert(allocation),
            AddOrRemove::Remove => self.allocations.remove(&allocation),
        };
    }

    /// Adds or removes a child pool's allocations.
    pub(crate) fn add_or_remove_child_pool(
        &mut self,
        tables: &Tables,
        pool: &Pool,
        step: AddOrRemove,
    ) {
        if let Some(parent) = pool.parent_id() {
            for (block, allocation) in pool.allocations_in_parent() {
                self.add_or_remove_allocation(
                    tables,
                    parent,
                    (pool.tenant, block, allocation),
                    step,
                );
                let entry = (block, allocation);
                match step {
                    AddOrRemove::Add if tables.pool(parent).tenant == pool.tenant => false,
                    AddOrRemove::Add => self.guest_pools.insert(entry),
                    AddOrRemove::Remove => self.guest_pools.remove(&entry),
                };
            }
        }
    }

    /// Whether `block` contains, in any space, a child pool whose parent belongs to another tenant.
    pub(crate) fn has_guest_pool_inside(&self, block: Prefix) -> bool {
        let first = self.guest_pools.range((block, AllocationId::MIN)..).next();
        first.is_some_and(|(guest, _)| block.contains(*guest))
    }

    /// A tenant's allocations in other tenants' pools that sort after `after`, in address order.
    pub(crate) fn allocations_after(
        &self,
        tenant: TenantId,
        after: Option<(Prefix, AllocationId)>,
    ) -> impl Iterator<Item = (Prefix, AllocationId)> {
        let start = match after {
            None => Included((tenant, Prefix::FIRST, 0)),
            Some((block, id)) => Excluded((tenant, block, id)),
        };
        self.allocations
            .range((start, Unbounded))
            .take_while(move |(holder, ..)| *holder == tenant)
            .map(|(_, block, id)| (*block, *id))
    }

    /// A tenant's allocations in other tenants' pools that lie inside `block`, in address order.
    pub(crate) fn allocations_inside(
        &self,
        tenant: TenantId,
        block: Prefix,
    ) -> impl Iterator<Item = AllocationId> {
        let last = (tenant, Prefix::single(block.last()), AllocationId::MAX);
        self.allocations
            .range((tenant, block, 0)..=last)
            .map(|(.., id)| *id)
    }

    /// A tenant's allocations in other tenants' pools that contain `block` or lie inside it.
    pub(crate) fn allocations_overlapping(
        &self,
        tenant: TenantId,
        block: Prefix,
    ) -> impl Iterator<Item = AllocationId> {
        let wider = (block.length().checked_sub(1))
            .and_then(|length| Prefix::around(block.first(), length))
            .filter(|_| self.allocations_after(tenant, None).next().is_some());
        let around = wider.map(|wider| self.allocations_containing(tenant, wider));
        (around.into_iter().flatten()).chain(self.allocations_inside(tenant, block))
    }

    /// A tenant's allocations in other tenants' pools that contain `block`, the widest first. Costs one lookup per
    /// prefix length.
    pub(crate) fn allocations_containing(
        &self,
        tenant: TenantId,
        block: Prefix,
    ) -> impl Iterator<Item = AllocationId> {
        (0..=block.length())
            .filter_map(move |length| Prefix::around(block.first(), length))
            .flat_map(move |wider| {
                self.allocations
                    .range((tenant, wider, 0)..=(tenant, wider, AllocationId::MAX))
                    .map(|(.., id)| *id)
            })
    }
}
