//! The index of ended allocations in the history: by generation, by block and by claim name.

use alloc::collections::{BTreeMap, BTreeSet};
use core::ops::Bound;

use twox_hash::XxHash3_128;

use crate::record::{EndedAllocation, EndedHolder, InternedStringId};
use crate::state::store::tables::Tables;
use crate::types::{Address, Name, Prefix};

/// The ended allocations, identified by their sequence number, so those with one key are in the order in which they
/// ended.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct EndedAllocationIndex {
    /// By the hash of a claim's tenant and name.
    names: BTreeSet<(u64, u64)>,
    generations: BTreeMap<u64, u64>,
    blocks: BTreeSet<(TenantAndSpaceIds, Prefix, u64)>,
    /// Those in another tenant's pool, by the holder's tenant and block.
    cross_tenant: BTreeSet<(InternedStringId, Prefix, u64)>,
    /// The size that they count against the history's byte limit.
    pub(crate) bytes: u64,
}

/// The tenant and the routing domain of a pool.
type TenantAndSpaceIds = (InternedStringId, InternedStringId);

/// The hash of a tenant's serial number and a claim name.
fn tenant_claim_name_hash(serial: u64, name: &Name) -> u64 {
    let hash = XxHash3_128::oneshot_with_seed(serial, name.as_str().as_bytes());
    u64::try_from(hash >> 64_u32).unwrap_or(0)
}

impl EndedAllocationIndex {
    /// The newest ended allocation with a claim's name.
    pub(crate) fn newest_by_claim_name<'t>(
        &self,
        tables: &'t Tables,
        serial: u64,
        name: &Name,
    ) -> Option<&'t EndedAllocation> {
        self.all_by_claim_name(tables, serial, name).next()
    }

    /// The ended allocations with a claim's name, the newest first.
    pub(crate) fn all_by_claim_name<'t>(
        &self,
        tables: &'t Tables,
        serial: u64,
        name: &Name,
    ) -> impl Iterator<Item = &'t EndedAllocation> {
        let hash = tenant_claim_name_hash(serial, name);
        let numbers = self.names.range((hash, 0)..=(hash, u64::MAX)).rev();
        numbers
            .filter_map(|(_, number)| tables.ended.get(*number))
            .filter(move |ended| ended.tenant_serial == serial && ended.holder_name() == name)
    }

    /// The ended allocation with a generation.
    pub(crate) fn find_by_generation<'t>(
        &self,
        tables: &'t Tables,
        generation: u64,
    ) -> Option<&'t EndedAllocation> {
        tables.ended.get(*self.generations.get(&generation)?)
    }

    /// Adds an ended allocation, whose generation must be unique.
    pub(crate) fn add(&mut self, number: u64, ended: &EndedAllocation) {
        if let EndedHolder::Claim { name, .. } = &ended.holder {
            self.names
                .insert((tenant_claim_name_hash(ended.tenant_serial, name), number));
        }
        self.generations.insert(ended.generation, number);
        let scope = (ended.pool_tenant, ended.space);
        if !ended.is_range_claim() {
            self.blocks.insert((scope, ended.block, number));
        }
        if ended.tenant != ended.pool_tenant {
            self.cross_tenant
                .insert((ended.tenant, ended.block, number));
        }
        self.bytes = self.bytes.saturating_add(ended.history_size_bytes());
    }

    /// Removes an ended allocation.
    pub(crate) fn remove(&mut self, number: u64, ended: &EndedAllocation) {
        if let EndedHolder::Claim { name, .. } = &ended.holder {
            self.names
                .remove(&(tenant_claim_name_hash(ended.tenant_serial, name), number));
        }
        self.generations.remove(&ended.generation);
        let scope = (ended.pool_tenant, ended.space);
        self.blocks.remove(&(scope, ended.block, number));
        self.cross_tenant
            .remove(&(ended.tenant, ended.block, number));
        self.bytes = self.bytes.saturating_sub(ended.history_size_bytes());
    }

    /// A block's ended allocations, from a sequence number on.
    pub(crate) fn sequence_numbers_of_block(
        &self,
        scope: TenantAndSpaceIds,
        block: Prefix,
        first: u64,
    ) -> impl Iterator<Item = u64> {
        self.blocks
            .range((scope, block, first)..=(scope, block, u64::MAX))
            .map(|(.., number)| *number)
    }

    /// The routing domains in which allocations in a tenant's pools have ended.
    pub(crate) fn spaces_of_tenant(
        &self,
        tenant: InternedStringId,
    ) -> impl Iterator<Item = InternedStringId> {
        let last = Prefix::single(Address::from([u8::MAX; 16]));
        let after = move |space: InternedStringId| {
            let from = Bound::Excluded(((tenant, space), last, u64::MAX));
            let (scope, ..) = self.blocks.range((from, Bound::Unbounded)).next()?;
            (scope.0 == tenant).then_some(scope.1)
        };
        core::iter::successors(after(None), move |space| after(*space))
    }

    /// A block's ended allocations that a tenant had in other tenants' pools, from a sequence number on.
    pub(crate) fn cross_tenant_numbers_of_block(
        &self,
        tenant: InternedStringId,
        block: Prefix,
        first: u64,
    ) -> impl Iterator<Item = u64> {
        self.cross_tenant
            .range((tenant, block, first)..=(tenant, block, u64::MAX))
            .map(|(.., number)| *number)
    }
}
