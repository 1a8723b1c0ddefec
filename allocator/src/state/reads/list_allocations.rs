//! Lists a tenant's allocations: those in its own pools, then those that it has in other tenants' shared pools.

use alloc::boxed::Box;
use core::ops::ControlFlow;

use crate::record::{Allocation, AllocationId, Claim, Holder, Pool, PoolId, TenantId};
use crate::state::find::{containment_chains, pool_find, tenant_find_or_reject};
use crate::state::store::Store;
use crate::state::views::allocation_view;
use crate::types::{
    AllocationFilter, AllocationKey, AllocationView, Name, Page, Prefix, Rejection,
};

use super::candidates::{IndexedFilter, pools_named, selected_block, selected_owners};
use super::list::{block_matches_filter, owner_matches_filter, pools_after};
use super::page::{ListPageBuilder, ListTenantScope, passes_optional_filter};

/// Lists a tenant's allocations that match a filter.
/// Implements [`State::allocations`](crate::State::allocations).
pub(crate) fn allocations_list(
    store: &Store,
    tenant: &Name,
    filter: &AllocationFilter,
    after: Option<&AllocationKey>,
    limit: usize,
) -> Result<Page<AllocationView, AllocationKey>, Rejection> {
    let tenant = tenant_find_or_reject(store, tenant)?;
    let mut builder = ListPageBuilder::new(limit);
    let flow = list_tenant_allocations(
        store,
        tenant,
        ListTenantScope::Tenant,
        filter,
        after,
        &mut builder,
    );
    Ok(builder.into_page(flow.is_break()))
}

/// Adds a tenant's allocations after a key, until the page is full.
pub(super) fn list_tenant_allocations(
    store: &Store,
    tenant: TenantId,
    visibility: ListTenantScope,
    filter: &AllocationFilter,
    after: Option<&AllocationKey>,
    builder: &mut ListPageBuilder<AllocationView, AllocationKey>,
) -> ControlFlow<()> {
    let indexed = IndexedFilter {
        owners: selected_owners(filter.owner.as_ref(), filter.owner_prefix.as_ref()),
        block: selected_block(filter.within, filter.contains),
        // Do not use the index by pool, because the scan reads only the named pools anyway.
        pool: None,
        space: filter.space.as_ref(),
    };
    let is_listed = |id: &AllocationId| {
        let allocation = store.allocation(*id);
        let is_in_scope = match visibility {
            ListTenantScope::Tenant => {
                filter.pool.is_none() || store.pool(allocation.pool).tenant == tenant
            }
            ListTenantScope::All => holder_tenant(store, allocation) == tenant,
        };
        // List a range claim only if the filter selects by owner, because such a claim takes no space in its pool.
        is_in_scope && (indexed.owners.is_some() || !allocation.is_range_claim())
    };
    let candidates = |steps_max| {
        let ids = indexed.allocations(store, tenant, visibility, steps_max)?;
        let listed = ids.into_iter().filter(is_listed);
        Some(
            listed
                .map(|id| (allocation_key(store, tenant, id), id))
                .collect(),
        )
    };
    let item_of = |id| allocation_list_item(store, tenant, filter, id);
    builder.fill(after, candidates, item_of, |builder| {
        scan_tenant_allocations(store, tenant, visibility, filter, after, builder)
    })
}

/// The pagination key of an allocation in a tenant's list.
fn allocation_key(store: &Store, viewer: TenantId, id: AllocationId) -> AllocationKey {
    let allocation = store.allocation(id);
    let (pool, cidr) = (store.pool(allocation.pool), allocation.block);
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

/// The view of an allocation; `None` if the allocation or its pool does not match the filter.
fn allocation_list_item(
    store: &Store,
    viewer: TenantId,
    filter: &AllocationFilter,
    id: AllocationId,
) -> Option<AllocationView> {
    let allocation = store.allocation(id);
    let passes = allocation_pool_matches(store.pool(allocation.pool), filter)
        && allocation_matches_filter(store, viewer, allocation, filter);
    passes.then(|| allocation_view(store, id))
}

/// The tenant's pools whose names sort after `after`, in order. With `named`, only the pools of that name or alias.
pub(crate) fn named_pools_after<'s>(
    store: &'s Store,
    tenant: TenantId,
    named: Option<&Name>,
    after: Option<&'s Name>,
) -> Box<dyn Iterator<Item = PoolId> + 's> {
    let Some(name) = named else {
        return Box::new(pools_after(store, tenant, after));
    };
    let mut pools = pools_named(store, tenant, name);
    let name_of = |id: &PoolId| &store.pool(*id).spec.name;
    pools.retain(|id| Some(name_of(id)) > after);
    pools.sort_by_key(name_of);
    Box::new(pools.into_iter())
}

/// Adds a tenant's allocations after a key, pool by pool, until the page is full.
fn scan_tenant_allocations(
    store: &Store,
    tenant: TenantId,
    visibility: ListTenantScope,
    filter: &AllocationFilter,
    after: Option<&AllocationKey>,
    builder: &mut ListPageBuilder<AllocationView, AllocationKey>,
) -> ControlFlow<()> {
    let own = match after {
        None => None,
        Some(AllocationKey::Own { pool, cidr }) => Some((pool, *cidr)),
        Some(AllocationKey::Foreign { cidr, allocation }) => {
            let after = Some((*cidr, *allocation));
            return list_cross_tenant_allocations(
                store, tenant, visibility, after, filter, builder,
            );
        }
    };
    let begun = own.and_then(|(pool, cidr)| Some((pool_find(store, tenant, pool)?, Some(cidr))));
    let rest = named_pools_after(
        store,
        tenant,
        filter.pool.as_ref(),
        own.map(|(pool, _)| pool),
    );
    for (id, from) in begun.into_iter().chain(rest.map(|id| (id, None))) {
        let (pool, rows_before) = (store.pool(id), builder.row_count());
        if allocation_pool_matches(pool, filter) {
            list_pool_allocations(store, id, visibility, from, filter, builder)?;
        }
        if builder.row_count() == rows_before {
            // Count a pool that yielded no rows as one examined row, so that many such pools also end the page. Its key
            // sorts after all of the pool's allocations.
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            let (pool, cidr) = (pool.spec.name.clone(), Prefix::LAST);
            builder.add_examined_row(AllocationKey::Own { pool, cidr }, None);
        }
    }
    list_cross_tenant_allocations(store, tenant, visibility, None, filter, builder)
}

/// Adds a tenant's allocations in other tenants' pools after a block, until the page is full.
fn list_cross_tenant_allocations(
    store: &Store,
    tenant: TenantId,
    visibility: ListTenantScope,
    after: Option<(Prefix, AllocationId)>,
    filter: &AllocationFilter,
    builder: &mut ListPageBuilder<AllocationView, AllocationKey>,
) -> ControlFlow<()> {
    if visibility == ListTenantScope::Tenant && filter.pool.is_some() {
        return ControlFlow::Continue(());
    }
    for (cidr, id) in store.index().cross_tenant.allocations_after(tenant, after) {
        if builder.is_full() {
            return ControlFlow::Break(());
        }
        let item = allocation_list_item(store, tenant, filter, id);
        builder.add_examined_row(
            AllocationKey::Foreign {
                cidr,
                allocation: id,
            },
            item,
        );
    }
    ControlFlow::Continue(())
}

/// Adds one pool's allocations after a block, until the page is full.
fn list_pool_allocations(
    store: &Store,
    pool: PoolId,
    visibility: ListTenantScope,
    after: Option<Prefix>,
    filter: &AllocationFilter,
    builder: &mut ListPageBuilder<AllocationView, AllocationKey>,
) -> ControlFlow<()> {
    let (tenant, name) = {
        let pool = store.pool(pool);
        (pool.tenant, &pool.spec.name)
    };
    let (nodes, block) = (
        &store.index().nodes,
        selected_block(filter.within, filter.contains),
    );
    store
        .pool_index(pool)
        .visit_allocations(nodes, block, after.map(Prefix::first), &mut |id| {
            let allocation = store.allocation(id);
            if after.is_some_and(|after| allocation.block <= after) {
                return ControlFlow::Continue(());
            }
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            let listed =
                visibility == ListTenantScope::Tenant || holder_tenant(store, allocation) == tenant;
            let passes = listed && allocation_matches_filter(store, tenant, allocation, filter);
            let item = passes.then(|| allocation_view(store, id));
            builder.add_examined_row(
                AllocationKey::Own {
                    pool: name.clone(),
                    cidr: allocation.block,
                },
                item,
            );
            ControlFlow::Continue(())
        })
}

/// The tenant that owns an allocation. A pool's own reservation belongs to the pool's tenant.
fn holder_tenant(store: &Store, allocation: &Allocation) -> TenantId {
    match &allocation.holder {
        Holder::Claim(claim) => claim.tenant,
        Holder::Child { pool } => store.pool(*pool).tenant,
        Holder::Reservation { .. } => store.pool(allocation.pool).tenant,
    }
}

/// Whether an allocation matches the filter. Owner and labels are private to the holder's tenant, so other tenants
/// cannot filter by them.
fn allocation_matches_filter(
    store: &Store,
    viewer: TenantId,
    allocation: &Allocation,
    filter: &AllocationFilter,
) -> bool {
    let child = match &allocation.holder {
        Holder::Child { pool } => Some(store.pool(*pool)),
        Holder::Claim(_) | Holder::Reservation { .. } => None,
    };
    let child = child
        .filter(|child| child.tenant == viewer)
        .map(|child| &*child.spec);
    let claim = allocation.claim().filter(|claim| claim.tenant == viewer);
    let owner = claim
        .and_then(Claim::owner)
        .or_else(|| child.and_then(|child| child.owner.as_ref()));
    let label = |key: &str| match (claim, child) {
        (Some(claim), _) => claim.label(key),
        (None, Some(child)) => child.labels.get(key).map(|value| &**value),
        (None, None) => None,
    };
    let pool = &store.pool(allocation.pool).spec;
    passes_optional_filter(filter.pool.as_ref(), |name| {
        pool.matches_name_or_alias(name, allocation.block)
    }) && passes_optional_filter(filter.purpose, |purpose| allocation.purpose() == purpose)
        && passes_optional_filter(filter.phase, |phase| allocation.phase == phase)
        && block_matches_filter(allocation.block, None, filter.within, filter.contains)
        && owner_matches_filter(owner, filter.owner.as_ref(), filter.owner_prefix.as_ref())
        && passes_optional_filter(filter.allocated_before_ms, |before| {
            allocation.allocated_at_ms < before
        })
        && filter.labels.matches(label)
}

/// Returns the innermost allocation of exactly the block `cidr`.
/// Implements [`State::allocation`](crate::State::allocation).
pub(crate) fn allocation_get(
    store: &Store,
    tenant: &Name,
    space: &Name,
    cidr: Prefix,
) -> Result<AllocationView, Rejection> {
    let id = tenant_find_or_reject(store, tenant)?;
    let exact = containment_chains(store, id, space, cidr).find_map(|(_, allocations)| {
        let is_exact = |allocation: &AllocationId| store.allocation(*allocation).block == cidr;
        allocations.into_iter().rev().find(is_exact)
    });
    exact
        .map(|allocation: AllocationId| allocation_view(store, allocation))
        .ok_or_else(|| Rejection::AllocationNotFound {
            tenant: tenant.clone(),
            space: space.clone(),
            cidr,
        })
}

fn allocation_pool_matches(pool: &Pool, filter: &AllocationFilter) -> bool {
    passes_optional_filter(filter.pool.as_ref(), |name| {
        pool.spec.name == *name || pool.spec.alias(name).is_some()
    }) && passes_optional_filter(filter.space.as_ref(), |space| pool.space == *space)
        && passes_optional_filter(filter.family, |family| pool.family == family)
}
