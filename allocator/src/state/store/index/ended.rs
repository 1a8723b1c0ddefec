//! The index of ended allocations in the history: by generation, block, claim name, owner and pool.

use alloc::collections::{BTreeMap, BTreeSet};
use core::num::NonZeroU32;
use core::ops::Bound;

use twox_hash::XxHash3_128;

use crate::record::{EndedAllocation, EndedHolder, InternedStringId, Tenant};
use crate::state::store::keys::key_after_name;
use crate::state::store::tables::Tables;
use crate::types::{FreedBy, Name, Owner, Prefix};

/// Indexes of the ended allocations in the history. Each entry has the record's sequence number, so the entries under
/// one key are in the order in which the allocations ended.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct EndedAllocationIndex {
    /// The ended allocations of claims, as (hash of the tenant and claim name, sequence number).
    names: BTreeSet<(u64, u64)>,
    generations: BTreeMap<u64, u64>,
    blocks: BTreeSet<(TenantAndSpaceIds, Prefix, u64)>,
    /// The allocations that ended in another tenant's pool, as (holder's tenant, block, sequence number).
    cross_tenant: BTreeSet<(InternedStringId, Prefix, u64)>,
    /// The ended allocations that had an owner, by the owner's hash and the holder's tenant.
    owners: BTreeSet<(u32, InternedStringId, u64)>,
    /// All ended allocations, as (pool name, pool's tenant, sequence number).
    pools: BTreeSet<(InternedStringId, InternedStringId, u64)>,
    /// The allocations that a rename, handover or growth has replaced, by their claim's tenant and origin.
    successions: BTreeSet<(OriginKey, u64)>,
    /// The allocations that a rename has replaced, as (tenant, former name, sequence number).
    renames: BTreeSet<(InternedStringId, Name, u64)>,
    /// The total bytes that the ended allocations count against the history's byte limit.
    pub(crate) bytes: u64,
}

/// The interned names of a pool's tenant and space.
type TenantAndSpaceIds = (InternedStringId, InternedStringId);

/// A claim's tenant, and the generation of its origin.
type OriginKey = (InternedStringId, u64);

/// The ID that sorts after those of all interned strings.
const LAST_STRING_ID: InternedStringId = Some(NonZeroU32::MAX);

/// The hash of a tenant's name and a claim name.
fn tenant_claim_name_hash(tenant: InternedStringId, name: &Name) -> u64 {
    let seed = tenant.map_or(0, |id| u64::from(id.get()));
    let hash = XxHash3_128::oneshot_with_seed(seed, name.as_str().as_bytes());
    u64::try_from(hash >> 64_u32).unwrap_or(0)
}

fn owner_hash(owner: &Owner) -> u32 {
    u32::try_from(XxHash3_128::oneshot(owner.as_str().as_bytes()) >> 96_u32).unwrap_or(0)
}

/// An allocation's entry in the index by owner; `None` if the allocation had no owner.
fn owner_entry(number: u64, ended: &EndedAllocation) -> Option<(u32, InternedStringId, u64)> {
    let owner = ended.optional_fields()?.owner.as_ref()?;
    Some((owner_hash(owner), ended.tenant, number))
}

fn succession_entry(number: u64, ended: &EndedAllocation) -> Option<(OriginKey, u64)> {
    let is_replaced = matches!(
        ended.freed?,
        FreedBy::Growth | FreedBy::Handover | FreedBy::Rename
    );
    is_replaced.then(|| ((ended.tenant, ended.origin_generation()), number))
}

fn rename_entry(number: u64, ended: &EndedAllocation) -> Option<(InternedStringId, Name, u64)> {
    (ended.freed? == FreedBy::Rename).then(|| (ended.tenant, ended.holder_name().clone(), number))
}

/// The sequence numbers that a set has under a key, for one tenant or, with `None`, for all tenants.
fn numbers_of_key<K: Ord + Copy>(
    set: &BTreeSet<(K, InternedStringId, u64)>,
    key: K,
    tenant: Option<InternedStringId>,
) -> impl Iterator<Item = u64> {
    let (first, last) = (tenant.unwrap_or(None), tenant.unwrap_or(LAST_STRING_ID));
    let found = set.range((key, first, 0)..=(key, last, u64::MAX));
    found.map(|(.., number)| *number)
}

/// The sequence numbers that a set has under a key, for the blocks that contain `block` or lie inside it. Costs one
/// lookup per prefix length.
fn numbers_of_overlapping_blocks<K: Ord + Copy>(
    set: &BTreeSet<(K, Prefix, u64)>,
    key: K,
    block: Prefix,
) -> impl Iterator<Item = u64> {
    let wider = (0..block.length()).filter_map(move |length| Prefix::around(block.first(), length));
    let inside = (block, Prefix::single(block.last()));
    (wider.map(|wider| (wider, wider)).chain([inside]))
        .flat_map(move |(first, last)| set.range((key, first, 0)..=(key, last, u64::MAX)))
        .map(|(.., number)| *number)
}

impl EndedAllocationIndex {
    /// The most recently ended allocation of the tenant's claims named `name`.
    pub(crate) fn newest_by_claim_name<'t>(
        &self,
        tables: &'t Tables,
        tenant: &Tenant,
        name: &Name,
    ) -> Option<&'t EndedAllocation> {
        self.all_by_claim_name(tables, (tenant.text, tenant.serial), name)
            .next()
    }

    /// The ended allocations with a claim's name, the newest first. The tenant is given by its name and its serial
    /// number, because an earlier tenant may have had the same name.
    pub(crate) fn all_by_claim_name<'t>(
        &self,
        tables: &'t Tables,
        (tenant, serial): (InternedStringId, u64),
        name: &Name,
    ) -> impl Iterator<Item = &'t EndedAllocation> {
        (self.numbers_of_claim(tenant, name).rev())
            .filter_map(|number| tables.ended.get(number))
            .filter(move |ended| ended.tenant_serial == serial && ended.holder_name() == name)
    }

    /// The sequence numbers of the ended allocations of the tenant's claims named `name`. Includes any claim whose name
    /// has the same hash.
    pub(crate) fn numbers_of_claim(
        &self,
        tenant: InternedStringId,
        name: &Name,
    ) -> impl DoubleEndedIterator<Item = u64> {
        let hash = tenant_claim_name_hash(tenant, name);
        let found = self.names.range((hash, 0)..=(hash, u64::MAX));
        found.map(|(_, number)| *number)
    }

    /// The sequence numbers of an owner's ended allocations, in one tenant or, with `None`, in all. Includes any owner
    /// with the same hash.
    pub(crate) fn numbers_of_owner(
        &self,
        tenant: Option<InternedStringId>,
        owner: &Owner,
    ) -> impl Iterator<Item = u64> {
        numbers_of_key(&self.owners, owner_hash(owner), tenant)
    }

    /// The sequence numbers of the allocations that ended in a pool that was named `pool` at the time, in one tenant
    /// or, with `None`, in all.
    pub(crate) fn numbers_of_pool(
        &self,
        tenant: Option<InternedStringId>,
        pool: InternedStringId,
    ) -> impl Iterator<Item = u64> {
        numbers_of_key(&self.pools, pool, tenant)
    }

    /// The sequence numbers of the allocations that have ended in a tenant's pools.
    pub(crate) fn numbers_in_pools_of(
        &self,
        tenant: InternedStringId,
    ) -> impl Iterator<Item = u64> {
        let first = ((tenant, None), Prefix::FIRST, 0);
        let last = ((tenant, LAST_STRING_ID), Prefix::LAST, u64::MAX);
        self.blocks.range(first..=last).map(|(.., number)| *number)
    }

    /// The sequence numbers of the ended allocations that overlap `block`, in the pools of one tenant and space.
    pub(crate) fn numbers_overlapping(
        &self,
        scope: TenantAndSpaceIds,
        block: Prefix,
    ) -> impl Iterator<Item = u64> {
        numbers_of_overlapping_blocks(&self.blocks, scope, block)
    }

    /// The sequence numbers of the ended allocations that a tenant had in other tenants' pools.
    pub(crate) fn cross_tenant_numbers(
        &self,
        tenant: InternedStringId,
    ) -> impl Iterator<Item = u64> {
        let all = (tenant, Prefix::FIRST, 0)..=(tenant, Prefix::LAST, u64::MAX);
        self.cross_tenant.range(all).map(|(.., number)| *number)
    }

    /// The sequence numbers of the ended allocations that a tenant had in other tenants' pools, and that overlap
    /// `block`.
    pub(crate) fn cross_tenant_numbers_overlapping(
        &self,
        tenant: InternedStringId,
        block: Prefix,
    ) -> impl Iterator<Item = u64> {
        numbers_of_overlapping_blocks(&self.cross_tenant, tenant, block)
    }

    /// The sequence numbers, from `first` on, of a claim's allocations that a rename, handover or growth has replaced.
    pub(crate) fn successions(
        &self,
        tenant: InternedStringId,
        origin: u64,
        first: u64,
    ) -> impl DoubleEndedIterator<Item = u64> {
        let key = (tenant, origin);
        let found = self.successions.range((key, first)..=(key, u64::MAX));
        found.map(|(_, number)| *number)
    }

    /// The first sequence number, from `first` on, of an allocation whose claim was renamed from `name`.
    pub(crate) fn next_rename(
        &self,
        tenant: InternedStringId,
        name: &Name,
        first: u64,
    ) -> Option<u64> {
        let (of, former, number) = self.renames.range((tenant, name.clone(), first)..).next()?;
        (*of == tenant && former == name).then_some(*number)
    }

    /// The first name after `after` from which one of the tenant's claims was renamed.
    pub(crate) fn former_name_after(
        &self,
        tenant: InternedStringId,
        after: Option<&Name>,
    ) -> Option<&Name> {
        let (name, number) = key_after_name(after);
        let (of, former, _) = self.renames.range((tenant, name, number)..).next()?;
        (*of == tenant).then_some(former)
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
                .insert((tenant_claim_name_hash(ended.tenant, name), number));
        }
        self.generations.insert(ended.generation, number);
        self.owners.extend(owner_entry(number, ended));
        self.successions.extend(succession_entry(number, ended));
        self.renames.extend(rename_entry(number, ended));
        self.pools.insert((ended.pool, ended.pool_tenant, number));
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
                .remove(&(tenant_claim_name_hash(ended.tenant, name), number));
        }
        self.generations.remove(&ended.generation);
        if let Some(entry) = owner_entry(number, ended) {
            self.owners.remove(&entry);
        }
        if let Some(entry) = succession_entry(number, ended) {
            self.successions.remove(&entry);
        }
        if let Some(entry) = rename_entry(number, ended) {
            self.renames.remove(&entry);
        }
        self.pools.remove(&(ended.pool, ended.pool_tenant, number));
        let scope = (ended.pool_tenant, ended.space);
        self.blocks.remove(&(scope, ended.block, number));
        self.cross_tenant
            .remove(&(ended.tenant, ended.block, number));
        self.bytes = self.bytes.saturating_sub(ended.history_size_bytes());
    }

    /// The sequence numbers, from `first` on, of the ended allocations of exactly `block` in one tenant and space.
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

    /// The tenants and spaces in whose pools allocations have ended, for one tenant or, with `None`, for all tenants.
    pub(crate) fn scopes(
        &self,
        tenant: Option<InternedStringId>,
    ) -> impl Iterator<Item = TenantAndSpaceIds> {
        let after = move |scope: &TenantAndSpaceIds| {
            let from = Bound::Excluded((*scope, Prefix::LAST, u64::MAX));
            let (next, ..) = self.blocks.range((from, Bound::Unbounded)).next()?;
            tenant
                .is_none_or(|tenant| tenant == next.0)
                .then_some(*next)
        };
        core::iter::successors(after(&(tenant.flatten(), None)), after)
    }

    /// The sequence numbers, from `first` on, of the ended allocations of exactly `block` that a tenant had in other
    /// tenants' pools.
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
