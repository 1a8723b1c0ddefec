//! Looks up tenants, pools and claims by name, and allocations by block or owner.

use alloc::boxed::Box;
use alloc::vec::Vec;

use ipam_types::manager_keys;

use crate::ordered_index::IndexKey;
use crate::record::{Allocation, AllocationId, Holder, Pool, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::types::{Alias, Name, OwnerMatch, PoolRef, Prefix, Rejection};

use super::store::Store;

/// Maximum number of rows that one call of a list or lookup examines.
pub(crate) const LIST_ROWS_EXAMINED_MAX: usize = 2_000;

/// Returns the id of the tenant named `name`, or a not-found rejection.
pub(super) fn tenant_find_or_reject(store: &Store, name: &Name) -> Result<TenantId, Rejection> {
    let found = store.index().tenant_names.get(
        IndexKey::from_text(0, name.as_str()),
        store.tables().tenant_keys(),
    );
    found.ok_or_else(|| Rejection::TenantNotFound {
        tenant: name.clone(),
    })
}

/// Returns the id of the tenant's pool named `name`. Aliases are not resolved.
pub(super) fn pool_find(store: &Store, tenant: TenantId, name: &Name) -> Option<PoolId> {
    store.index().pool_names.get(
        IndexKey::from_text(u64::from(tenant), name.as_str()),
        store.tables().pool_keys(),
    )
}

/// Returns the id of the named pool, or a not-found rejection. An alias is rejected with [`Rejection::PoolIsAlias`].
pub(super) fn pool_find_or_reject(
    store: &Store,
    tenant: &Name,
    pool: &Name,
) -> Result<PoolId, Rejection> {
    let id = tenant_find_or_reject(store, tenant)?;
    pool_find(store, id, pool).ok_or_else(|| {
        let missing = || Rejection::PoolNotFound {
            tenant: tenant.clone(),
            pool: pool.clone(),
        };
        alias_rejection(store, id, pool, false).unwrap_or_else(missing)
    })
}

/// Returns the pool named `pool` or, if the name is an alias, the pools that have it, in order of address. The list is
/// never empty.
pub(super) fn pools_by_name_or_alias(
    store: &Store,
    tenant: &Name,
    pool: &Name,
) -> Result<Vec<PoolId>, Rejection> {
    let reference = PoolRef {
        tenant: None,
        name: pool.clone(),
    };
    resolve_pool_or_alias(
        store,
        (tenant_find_or_reject(store, tenant)?, tenant),
        &reference,
    )
}

/// Returns the pool named `pool`. An alias is accepted only if a single pool has it and it covers all of that pool.
pub(super) fn pool_by_name_or_full_alias(
    store: &Store,
    tenant: &Name,
    pool: &Name,
) -> Result<PoolId, Rejection> {
    match *pools_by_name_or_alias(store, tenant, pool)? {
        [id] if store.pool(id).has_name_or_full_alias(pool) => Ok(id),
        _ => pool_find_or_reject(store, tenant, pool),
    }
}

/// The rejection for a request that cannot use an alias; `None` if the name is not an alias. `is_new_name` says whether
/// the request wants to give the name to a pool.
pub(super) fn alias_rejection(
    store: &Store,
    tenant: TenantId,
    name: &Name,
    is_new_name: bool,
) -> Option<Rejection> {
    let pools = store.index().aliases.pools_with_alias(tenant, name);
    let pools: Vec<Name> = pools.map(|id| tenant_and_pool_name(store, id).1).collect();
    (!pools.is_empty()).then(|| Rejection::PoolIsAlias {
        alias: name.clone(),
        pools,
        is_new_name,
    })
}

/// Like `resolve_pool_reference`, but also resolves an alias, to its pools in order of address. Another tenant gets
/// only the pools whose alias is shared with it.
pub(super) fn resolve_pool_or_alias(
    store: &Store,
    caller: (TenantId, &Name),
    reference: &PoolRef,
) -> Result<Vec<PoolId>, Rejection> {
    let hidden = match resolve_pool_reference(store, caller, reference) {
        Ok(id) => return Ok(Vec::from([id])),
        Err(hidden) => hidden,
    };
    let Ok(tenant) = tenant_find_or_reject(store, reference.tenant.as_ref().unwrap_or(caller.1))
    else {
        return Err(hidden);
    };
    let may_use = |id: &PoolId| {
        let alias = store.pool(*id).spec.alias(&reference.name);
        tenant == caller.0 || alias.is_some_and(|alias| alias.shared_with.allows(caller.1))
    };
    let pools = store
        .index()
        .aliases
        .pools_with_alias(tenant, &reference.name);
    let pools: Vec<PoolId> = pools.filter(may_use).collect();
    if pools.is_empty() {
        return Err(hidden);
    }
    Ok(pools)
}

/// Like `resolve_pool_or_alias`, for a request that may name an exact block. If a pool shares with the caller only an
/// alias that covers the block, the caller may still use the pool's current name, because the caller's claims show that
/// name.
pub(super) fn resolve_pools_for_block(
    store: &Store,
    caller: (TenantId, &Name),
    reference: &PoolRef,
    block: Option<Prefix>,
) -> Result<Vec<PoolId>, Rejection> {
    resolve_pool_or_alias(store, caller, reference).or_else(|hidden| {
        let block = block.filter(|_| store.is_rule_active(VersionedRule::AliasResolvedByBlock));
        let allows = |alias: &Alias| {
            alias.shared_with.allows(caller.1) && block.is_some_and(|block| alias.covers(block))
        };
        let id = reference
            .tenant
            .as_ref()
            .and_then(|tenant| pool_find_or_reject(store, tenant, &reference.name).ok());
        let id = id.filter(|id| store.pool(*id).spec.aliases.iter().any(allows));
        id.map(|id| Vec::from([id])).ok_or(hidden)
    })
}

/// Whether a caller's reference names the pool that holds a block, directly or by an alias.
pub(super) fn is_block_in_referenced_pool(
    store: &Store,
    (pool, block): (PoolId, Prefix),
    asked: &PoolRef,
    caller: &Name,
) -> bool {
    let pool = &store.pool(pool).spec;
    *asked.tenant.as_ref().unwrap_or(caller) == pool.tenant
        && pool.matches_name_or_alias(&asked.name, block)
}

/// The pool's allocation that contains a block.
pub(super) fn allocation_covering(
    store: &Store,
    pool: PoolId,
    block: Prefix,
) -> Option<AllocationId> {
    store
        .pool_index(pool)
        .trie_containing(block)?
        .covering_allocation(&store.index().nodes, block)
}

/// Whether a reference names the parent of a child pool, directly or by an alias.
pub(super) fn is_child_of_referenced_pool(store: &Store, pool: &Pool, asked: &PoolRef) -> bool {
    let carved = pool.parent_id().zip(pool.blocks.first());
    carved.is_some_and(|(parent, block)| {
        is_block_in_referenced_pool(store, (parent, block.cidr), asked, &pool.spec.tenant)
    })
}

/// Resolves a pool reference for a caller. Another tenant's pool is visible only if it is shared with the caller.
pub(super) fn resolve_pool_reference(
    store: &Store,
    (caller_id, caller): (TenantId, &Name),
    reference: &PoolRef,
) -> Result<PoolId, Rejection> {
    let tenant = reference.tenant.as_ref().unwrap_or(caller);
    let hidden = || Rejection::PoolNotFound {
        tenant: tenant.clone(),
        pool: reference.name.clone(),
    };
    if tenant == caller {
        return pool_find(store, caller_id, &reference.name).ok_or_else(hidden);
    }
    let id = tenant_find_or_reject(store, tenant).map_err(|_| hidden())?;
    let shared = |id: &PoolId| store.pool(*id).spec.shared_with.allows(caller);
    pool_find(store, id, &reference.name)
        .filter(shared)
        .ok_or_else(hidden)
}

/// Returns the allocation id of the tenant's active claim named `name`.
pub(super) fn claim_find(store: &Store, tenant: TenantId, name: &Name) -> Option<AllocationId> {
    store.index().claim_names.get(
        IndexKey::from_text(u64::from(tenant), name.as_str()),
        store.tables().claim_keys(),
    )
}

/// The allocations of the claims whose owner matches `owners`, in no particular order.
pub(super) fn allocations_of_owners<'s>(
    store: &'s Store,
    tenant: TenantId,
    owners: &OwnerMatch,
) -> Box<dyn Iterator<Item = AllocationId> + 's> {
    let index = &store.index().owners;
    index
        .claims
        .ids_matching_owners(store.tables(), tenant, owners)
}

/// The chain of pools and allocations that contain a block, outermost first. If the tenant has several chains, returns
/// the chain with the smallest innermost allocation, and on a tie the chain from the tenant's own root pool.
pub(super) fn containment_chain(
    store: &Store,
    tenant: TenantId,
    space: &Name,
    block: Prefix,
) -> (Vec<PoolId>, Vec<AllocationId>) {
    let depth = |chain: &(Vec<PoolId>, Vec<AllocationId>)| {
        let innermost = chain.1.last();
        innermost.map_or(0, |id| {
            store.allocation(*id).block.length().saturating_add(1)
        })
    };
    let further = |best: (Vec<PoolId>, Vec<AllocationId>),
                   other: (Vec<PoolId>, Vec<AllocationId>)| {
        if depth(&other) > depth(&best) {
            other
        } else {
            best
        }
    };
    containment_chains(store, tenant, space, block)
        .reduce(further)
        .unwrap_or_default()
}

/// All chains of pools and allocations that contain a block. The first starts at the tenant's own root pool. The others
/// start at the tenant's allocations in other tenants' pools in a space named `space`, the widest first.
pub(super) fn containment_chains(
    store: &Store,
    tenant: TenantId,
    space: &Name,
    block: Prefix,
) -> impl Iterator<Item = (Vec<PoolId>, Vec<AllocationId>)> {
    let root = store.index().root_overlapping(tenant, space, block);
    let root = root.filter(|(cidr, _)| cidr.contains(block));
    let own = root.map(|(_, pool)| containment_chain_from(store, tenant, Some(pool), None, block));
    let elsewhere = store
        .index()
        .cross_tenant
        .allocations_containing(tenant, block)
        .filter(move |id| {
            let pool = store.allocation(*id).pool;
            store.pool(pool).space == *space
        })
        .map(move |id| {
            let next = match store.allocation(id).holder {
                Holder::Child { pool } => Some(pool),
                Holder::Claim(_) | Holder::Reservation { .. } => None,
            };
            containment_chain_from(store, tenant, next, Some(id), block)
        });
    own.into_iter().chain(elsewhere)
}

/// The chain from the pool `next` down to a block, as far as the tenant may see it. If `begin` is given, the chain
/// starts with that allocation and its pool.
fn containment_chain_from(
    store: &Store,
    tenant: TenantId,
    mut next: Option<PoolId>,
    begin: Option<AllocationId>,
    block: Prefix,
) -> (Vec<PoolId>, Vec<AllocationId>) {
    let mut allocations: Vec<AllocationId> = begin.into_iter().collect();
    let mut pools: Vec<PoolId> = allocations
        .iter()
        .map(|id| store.allocation(*id).pool)
        .collect();
    // Each step goes down to a child pool, so the depth of the pools bounds this loop.
    while let Some(pool) = next {
        pools.push(pool);
        let allocation = store
            .pool_index(pool)
            .trie_containing(block)
            .and_then(|trie| trie.covering_allocation(&store.index().nodes, block));
        next = allocation.and_then(|id| {
            allocations.push(id);
            match store.allocation(id).holder {
                Holder::Child { pool } => Some(pool),
                Holder::Claim(_) | Holder::Reservation { .. } => None,
            }
        });
        // The contents of another tenant's child pool are private, unless that pool is shared with the tenant.
        next = next.filter(|id| {
            let pool = store.pool(*id);
            pool.tenant == tenant || pool.spec.shared_with.allows(tenant_name(store, tenant))
        });
    }
    (pools, allocations)
}

/// A tenant's allocations inside a block, in other tenants' pools in a space named `space`. Examines at most
/// [`LIST_ROWS_EXAMINED_MAX`] allocations, including those in other spaces.
pub(super) fn cross_tenant_allocations_in(
    store: &Store,
    tenant: TenantId,
    space: &Name,
    block: Prefix,
) -> impl Iterator<Item = AllocationId> {
    store
        .index()
        .cross_tenant
        .allocations_inside(tenant, block)
        .take(LIST_ROWS_EXAMINED_MAX)
        .filter(move |id| {
            let pool = store.allocation(*id).pool;
            store.pool(pool).space == *space
        })
}

pub(super) fn tenant_name(store: &Store, id: TenantId) -> &Name {
    &store.tenant(id).spec.name
}

pub(super) fn tenant_and_pool_name(store: &Store, id: PoolId) -> (Name, Name) {
    let spec = &store.pool(id).spec;
    (spec.tenant.clone(), spec.name.clone())
}

pub(super) fn last_pool_change(store: &Store, id: PoolId) -> u64 {
    let content = store
        .tables()
        .pool_statuses
        .get(id)
        .map_or(0, |status| status.revision);
    store.pool(id).revision.max(content)
}

/// Whether `kept` is the released block that a claim has moved from. The claim's host may still use that block.
pub(super) fn is_old_block_of_moved_claim(store: &Store, kept: &Allocation) -> bool {
    if store.is_rule_active(VersionedRule::MarksAreTyped) {
        return kept.grace_period().is_some_and(|grace| grace.moved);
    }
    store.is_rule_active(VersionedRule::ClaimsMoveBetweenPools)
        && kept.grace_period().is_some()
        && kept
            .claim()
            .is_some_and(|claim| claim.annotation(manager_keys::MOVED_ANNOTATION.0).is_some())
}
