//! Keeps the requests of hosts working after an inserted pool has taken in their claims.
//!
//! The pool that they name still exists, so its name cannot be an alias. The inserted pool lists such names in `taken_from`.
//!
//! 1. Every claim of that pool also matches the requests for its ancestors. New claims never get a block from it that way.
//! 2. A claim that was taken in matches those names wherever its pool is moved.

use alloc::vec::Vec;
use core::iter;

use crate::legacy;
use crate::record::{Allocation, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::find::{is_block_in_referenced_pool, pools_by_name_or_alias};
use crate::state::store::Store;
use crate::state::store::pool_limit::PoolLimit;
use crate::types::{ClaimSpec, Name, PoolRef};

use super::pool_selection::claim_candidate_pools;

/// Whether a caller's reference names a claim's pool, or one from which the claim may have been taken in.
pub(super) fn is_claim_in_referenced_pool(
    store: &Store,
    allocation: &Allocation,
    asked: &PoolRef,
    caller: &Name,
) -> bool {
    let mut pools =
        iter::once(allocation.pool).chain(ancestors_of_inserted_pool(store, allocation.pool));
    pools.any(|id| is_block_in_referenced_pool(store, (id, allocation.block), asked, caller))
        || was_taken_from_referenced_pool(store, allocation, asked, caller)
}

/// Whether a move to this pool has nothing to do: the claim is in it, or was taken in from it and still lies below it.
pub(super) fn is_claim_at_move_target(
    store: &Store,
    allocation: &Allocation,
    target: &PoolRef,
    caller: &Name,
) -> bool {
    let is_named = |id| is_block_in_referenced_pool(store, (id, allocation.block), target, caller);
    is_named(allocation.pool)
        || (was_taken_from_referenced_pool(store, allocation, target, caller)
            && ancestors_of_inserted_pool(store, allocation.pool).any(is_named))
}

/// Whether a block of an inserted pool lies below a pool that the claim may use, or is the claim's own and came from one.
pub(super) fn is_taken_in_block_requested(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    kept: &Allocation,
    spec: &ClaimSpec,
    tenant: TenantId,
) -> bool {
    let pool = store.pool(kept.pool);
    let mut former: Vec<PoolId> = ancestors_of_inserted_pool(store, kept.pool).collect();
    if kept.claim().is_some_and(|claim| claim.name == spec.name) {
        former.extend(pools_claim_was_taken_from(store, kept));
    }
    !former.is_empty()
        && spec.node_block.is_none()
        && claim_candidate_pools(store, pool_limit, spec)
            .is_ok_and(|candidates| former.iter().any(|id| candidates.contains(id)))
        && (pool.tenant == tenant || pool.spec.shared_with.allows(&spec.tenant))
        && spec
            .pool()
            .is_none_or(|it| is_claim_in_referenced_pool(store, kept, it, &spec.tenant))
}

/// The pools that now have the names by which a taken-in claim knows its pool; none for another claim.
pub(super) fn pools_claim_was_taken_from(
    store: &Store,
    allocation: &Allocation,
) -> impl Iterator<Item = PoolId> {
    let pool = &store.pool(allocation.pool).spec;
    let names = pool
        .taken_from
        .iter()
        .filter(|_| allocation.marks().taken_in);
    names.flat_map(|name| pools_by_name_or_alias(store, &pool.tenant, name).unwrap_or_default())
}

fn was_taken_from_referenced_pool(
    store: &Store,
    allocation: &Allocation,
    asked: &PoolRef,
    caller: &Name,
) -> bool {
    let pool = &store.pool(allocation.pool).spec;
    let has_name_now = |id| store.pool(id).spec.name == asked.name;
    allocation.marks().taken_in
        && *asked.tenant.as_ref().unwrap_or(caller) == pool.tenant
        && (pool.taken_from.contains(&asked.name)
            || pools_claim_was_taken_from(store, allocation).any(has_name_now))
}

/// The ancestors of a pool that has taken in claims; none for another pool.
fn ancestors_of_inserted_pool(store: &Store, id: PoolId) -> impl Iterator<Item = PoolId> {
    let pool = store.pool(id);
    let has_taken_in = if store.is_rule_active(VersionedRule::MarksAreTyped) {
        !pool.spec.taken_from.is_empty()
    } else {
        store.is_rule_active(VersionedRule::ClaimsMoveBetweenPools)
            && pool
                .spec
                .annotations
                .contains_key(legacy::TAKEN_FROM_ANNOTATION)
    };
    let parent = pool.parent_id().filter(|_| has_taken_in);
    iter::successors(parent, |id| store.pool(*id).parent_id())
}
