//! A fast path for lists filtered by owner: if the owner has few objects, they are read from the owner index without a
//! scan.
//!
//! The order is the same as in the unfiltered list, so a continuation key works with either path.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::record::{AllocationId, PoolId, TenantId};
use crate::state::find::{LIST_ROWS_EXAMINED_MAX, allocations_of_owners};
use crate::state::store::Store;
use crate::types::{AllocationFilter, AllocationKey, ClaimFilter, Owner, OwnerMatch, PoolFilter};

use super::page::ListTenantScope;

/// Returns the owners that a filter selects; `None` if it has neither an owner nor an owner prefix.
fn owner_match_from_filter(owner: Option<&Owner>, prefix: Option<&Owner>) -> Option<OwnerMatch> {
    match (owner, prefix) {
        (Some(owner), _) => Some(OwnerMatch::Exact(owner.clone())),
        (None, Some(prefix)) => Some(OwnerMatch::Prefix(prefix.clone())),
        (None, None) => None,
    }
}

/// Collects the IDs; `None` if there are more than one call may examine.
fn collect_ids_unless_too_many(ids: impl Iterator<Item = u32>) -> Option<Vec<u32>> {
    let ids: Vec<u32> = ids.take(LIST_ROWS_EXAMINED_MAX.saturating_add(1)).collect();
    (ids.len() <= LIST_ROWS_EXAMINED_MAX).then_some(ids)
}

/// The claims of the filter's owners, by name; `None` if there are too many or the filter has no owner.
pub(super) fn claims_via_owner_index(
    store: &Store,
    tenant: TenantId,
    filter: &ClaimFilter,
) -> Option<Vec<AllocationId>> {
    let owners = owner_match_from_filter(filter.owner.as_ref(), filter.owner_prefix.as_ref())?;
    let mut ids = collect_ids_unless_too_many(allocations_of_owners(store, tenant, &owners))?;
    let name = |id: &AllocationId| store.allocation(*id).claim().map(|claim| &claim.name);
    ids.sort_unstable_by(|claim, other| name(claim).cmp(&name(other)));
    Some(ids)
}

/// The pools of the filter's owners, by name; `None` if there are too many or the filter has no owner.
pub(super) fn pools_via_owner_index(
    store: &Store,
    tenant: TenantId,
    filter: &PoolFilter,
) -> Option<Vec<PoolId>> {
    let owners = owner_match_from_filter(filter.owner.as_ref(), filter.owner_prefix.as_ref())?;
    let mut ids = collect_ids_unless_too_many(child_pools_of_owners(store, tenant, &owners))?;
    let name = |id: &PoolId| &store.pool(*id).spec.name;
    ids.sort_unstable_by(|pool, other| name(pool).cmp(name(other)));
    Some(ids)
}

/// Returns the allocations of the filter's owners after a key, in list order: active claims, blocks in a grace period
/// and child pools. Returns `None` if there are too many or the filter has no owner.
pub(super) fn allocations_via_owner_index(
    store: &Store,
    tenant: TenantId,
    visibility: ListTenantScope,
    filter: &AllocationFilter,
    after: Option<&AllocationKey>,
) -> Option<Vec<AllocationId>> {
    let owners = owner_match_from_filter(filter.owner.as_ref(), filter.owner_prefix.as_ref())?;
    let index = &store.index().owners;
    let kept = index
        .grace_blocks
        .ids_matching_owners(store.tables(), tenant, &owners);
    let carved = child_pools_of_owners(store, tenant, &owners).flat_map(|id| {
        let carved = store.pool(id).allocations_in_parent();
        carved.map(|(_, allocation)| allocation)
    });
    let all = allocations_of_owners(store, tenant, &owners)
        .chain(kept)
        .chain(carved);
    let mut ids = collect_ids_unless_too_many(all)?;
    let key = |id: &AllocationId| allocation_pagination_key(store, tenant, *id);
    ids.retain(|id| {
        let key = key(id);
        let is_listed = visibility == ListTenantScope::All
            || filter.pool.is_none()
            || matches!(key, AllocationKey::Own { .. });
        is_listed && after.is_none_or(|after| key > *after)
    });
    ids.sort_by_cached_key(key);
    Some(ids)
}

/// The pagination key of an allocation.
pub(super) fn allocation_pagination_key(
    store: &Store,
    viewer: TenantId,
    id: AllocationId,
) -> AllocationKey {
    let allocation = store.allocation(id);
    let pool = store.pool(allocation.pool);
    let cidr = allocation.block;
    if pool.tenant == viewer {
        let pool = pool.spec.name.clone();
        AllocationKey::Own { pool, cidr }
    } else {
        AllocationKey::Foreign {
            cidr,
            allocation: id,
        }
    }
}

/// Returns the tenant's child pools whose owner matches `owners`.
fn child_pools_of_owners<'s>(
    store: &'s Store,
    tenant: TenantId,
    owners: &OwnerMatch,
) -> Box<dyn Iterator<Item = PoolId> + 's> {
    let index = &store.index().owners;
    index
        .pools
        .ids_matching_owners(store.tables(), tenant, owners)
}
