//! Keeps the requests of hosts working after an inserted pool has *taken in* their claims, that is, after a new child
//! pool has taken over claims of its parent.
//!
//! The pool that the requests name still exists, so its name cannot become an alias. The inserted pool lists such names
//! in `taken_from` instead.
//!
//! 1. Every claim of the inserted pool also matches requests that name an ancestor of that pool. Such a request never
//!    gets a free block of the inserted pool.
//! 2. A claim that was taken in matches the names in `taken_from`, wherever its pool is moved.

use alloc::vec::Vec;
use core::iter;

use ipam_types::manager_keys;

use crate::record::{Allocation, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::find::{is_block_in_referenced_pool, pools_by_name_or_alias};
use crate::state::store::Store;
use crate::state::store::pool_limit::PoolLimit;
use crate::types::{ClaimSpec, Name, PoolRef};

use super::pool_selection::claim_candidate_pools;

/// Whether `asked` names the claim's pool, or a pool that may have had the claim before an inserted pool took it over.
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

/// Whether a move to the pool `target` has nothing to do: the claim is in `target`, or an inserted pool took the claim
/// over from `target` and still lies below `target`.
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

/// Whether the claim may ask for `kept`, a released block of an inserted pool. It may if the claim may use an ancestor
/// of the inserted pool, or if the block has the claim's name and was taken in from a pool that the claim may use.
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
            .is_none_or(|named| is_claim_in_referenced_pool(store, kept, named, &spec.tenant))
}

/// Returns the pools from which the claim's pool took in claims, by resolving the names in its `taken_from`. Empty if
/// this claim was not taken in.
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

/// The pool's ancestors, the nearest first, if the pool has taken in claims. Empty for any other pool.
fn ancestors_of_inserted_pool(store: &Store, id: PoolId) -> impl Iterator<Item = PoolId> {
    let pool = store.pool(id);
    let has_taken_in = if store.is_rule_active(VersionedRule::MarksAreTyped) {
        !pool.spec.taken_from.is_empty()
    } else {
        store.is_rule_active(VersionedRule::ClaimsMoveBetweenPools)
            && pool
                .spec
                .annotations
                .contains_key(manager_keys::TAKEN_FROM_ANNOTATION)
    };
    let parent = pool.parent_id().filter(|_| has_taken_in);
    iter::successors(parent, |id| store.pool(*id).parent_id())
}
