//! The guards that protected gateways from commands on pools before state version 5. They remain only to replay older
//! logs: do not extend them.
//!
//! Before version 5, only a gateway's own pool reserved it, so a command was refused if it let another pool allocate
//! the gateway. From version 5 on, each guard accepts everything, and `gateway_reservations` reserves the address.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use core::iter;

use crate::record::{Pool, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::find::{containment_chain, tenant_and_pool_name};
use crate::state::layout::ReservedBlocks;
use crate::state::store::Store;
use crate::state::validation::plan_blocked_rejection;
use crate::types::{Address, PLAN_POOLS_MAX, PoolSpec, Prefix, Rejection};

/// The gateways of other pools that this pool keeps from being allocated, each with a pool that uses it.
pub(crate) fn gateways_reserved_for_others(store: &Store, id: PoolId) -> Vec<(Address, PoolId)> {
    let pool = store.pool(id);
    let mut kept = Vec::new();
    for block in blocks_in_wider_subnet(store, pool) {
        let is_inside = |gateway: &Address| block.cidr.contains_address(*gateway);
        // Skip a block that reserves no gateway. A pool can reserve another pool's gateway only as its own gateway, or
        // as an exclusion for a former gateway.
        if !block.gateway.iter().any(is_inside) && pool.spec.exclude.is_empty() {
            continue;
        }
        for other in other_pools_in_subnet(store, id, block.subnet) {
            let gateways = store.pool(other).blocks.iter();
            let gateways = gateways.filter_map(|block| block.gateway).filter(is_inside);
            kept.extend(gateways.map(|gateway| (gateway, other)));
        }
    }
    kept
}

/// Checks that no remaining pool needs a gateway that the pool `id` reserves, when `top` and all its descendants are
/// deleted.
pub(crate) fn check_delete_keeps_gateways(
    store: &Store,
    id: PoolId,
    top: PoolId,
) -> Result<(), Rejection> {
    let above = |id: &PoolId| store.pool(*id).parent_id();
    let stays = |user: PoolId| !iter::successors(Some(user), above).any(|pool| pool == top);
    let mut kept = gateways_reserved_for_others(store, id).into_iter();
    let lost = kept.find(|(_, user)| stays(*user));
    lost.map_or(Ok(()), |lost| {
        Err(gateway_unreserved_rejection(store, id, lost))
    })
}

/// Checks that an edited pool still reserves the gateways of other pools, and that other pools reserve its new
/// gateways.
pub(super) fn check_edit_keeps_gateways(
    store: &Store,
    id: PoolId,
    spec: &PoolSpec,
    blocks: &[PoolBlock],
    reserved: &ReservedBlocks,
) -> Result<(), Rejection> {
    let pool = store.pool(id);
    for (gateway, user) in gateways_reserved_for_others(store, id) {
        let has_it = |prefix: &Prefix| prefix.contains_address(gateway);
        let subnet = pool
            .block_containing(Prefix::single(gateway))
            .map(|block| block.subnet);
        let after = blocks.iter().find(|block| has_it(&block.cidr));
        let is_shared = after
            .zip(subnet)
            .is_some_and(|(block, was)| block.subnet.contains(was));
        let is_freed =
            store.pool_index(id).excluded_blocks.keys().any(has_it) && !reserved.keys().any(has_it);
        let goes_if_empty =
            spec.keep_empty_seconds.is_some() && pool.spec.keep_empty_seconds.is_none();
        if !is_shared || is_freed || goes_if_empty {
            return Err(gateway_unreserved_rejection(store, id, (gateway, user)));
        }
    }
    let is_new = |block: &&PoolBlock| pool.blocks.iter().all(|old| old.gateway != block.gateway);
    let mut new = blocks.iter().filter(is_new);
    new.try_for_each(|block| check_siblings_reserve_gateway(store, id, block))
}

/// Checks that no other part of a split network could allocate the gateway of a block in or below this pool.
pub(super) fn check_siblings_reserve_gateway(
    store: &Store,
    id: PoolId,
    block: &PoolBlock,
) -> Result<(), Rejection> {
    let Some(gateway) = block.gateway else {
        return Ok(());
    };
    for part in iter::successors(Some(id), |id| store.pool(*id).parent_id()) {
        let mut shared = blocks_in_wider_subnet(store, store.pool(part));
        let shared =
            shared.find(|wider| wider.cidr.contains(block.cidr) && wider.gateway != block.gateway);
        let others = shared.map(|shared| other_pools_in_subnet(store, part, shared.subnet));
        let mut others = others.into_iter().flatten();
        if let Some(other) = others.find(|other| could_allocate_address(store, *other, gateway)) {
            let other = tenant_and_pool_name(store, other).1;
            return Err(plan_blocked_rejection(format!(
                "The gateway {gateway} lies in the pool {other}, which does not reserve it. Give {other} this gateway first."
            )));
        }
    }
    Ok(())
}

pub(crate) fn legacy_gateway_checks_apply(store: &Store) -> bool {
    !store.is_rule_active(VersionedRule::GatewaysAreReserved)
}

/// Whether an address is free in a pool, or becomes free when its claim is released.
pub(crate) fn could_allocate_address(store: &Store, id: PoolId, address: Address) -> bool {
    let single = Prefix::single(address);
    let block = store.pool(id).block_containing(single);
    let trie = store.pool_index(id).trie_containing(single);
    let held = trie.and_then(|trie| trie.overlapping_allocation(&store.index().nodes, single));
    let claim = held.map(|held| store.allocation(held).claim());
    block.is_some_and(|block| block.gateway != Some(address))
        && claim.is_none_or(|claim| claim.is_some_and(|claim| !claim.asked.reservation))
}

/// The rejection of a change after which a pool would not reserve another pool's gateway.
pub(crate) fn gateway_unreserved_rejection(
    store: &Store,
    id: PoolId,
    (gateway, user): (Address, PoolId),
) -> Rejection {
    let (pool, user) = (
        tenant_and_pool_name(store, id).1,
        tenant_and_pool_name(store, user).1,
    );
    plan_blocked_rejection(format!(
        "The pool {pool} reserves {gateway}, the gateway of the pool {user}. Merge the two, give {user} another gateway, or delete {user} first."
    ))
}

/// The pool's blocks that a change of the plan has left as part of a wider subnet. A block is omitted if the parent is
/// a flat network with the same gateway, because any new child then inherits the gateway and reserves it.
fn blocks_in_wider_subnet<'a>(
    store: &'a Store,
    pool: &'a Pool,
) -> impl Iterator<Item = &'a PoolBlock> {
    // An imported pool has no `replanned_revision`, so its aliases are the only sign of a change of the plan.
    let is_replanned = pool.replanned_revision != 0 || !pool.spec.aliases.is_empty();
    let parent = pool.parent_id().map(|parent| store.pool(parent));
    pool.blocks.iter().filter(move |block| {
        let above = parent.and_then(|parent| parent.block_containing(block.cidr));
        legacy_gateway_checks_apply(store)
            && is_replanned
            && block.subnet != block.cidr
            && !above.is_some_and(|above| above.flat && above.gateway == block.gateway)
    })
}

/// The tenant's pools in a subnet of the pool's space, without the pool and its descendants.
fn other_pools_in_subnet(store: &Store, id: PoolId, subnet: Prefix) -> Vec<PoolId> {
    let pool = store.pool(id);
    let children = |parent: PoolId| {
        let inside = store.pool_index(parent).usage.children.range((subnet, 0)..);
        let inside = inside.take_while(|(block, _)| subnet.contains(*block));
        inside.map(|(_, child)| *child).take(PLAN_POOLS_MAX)
    };
    let (around, _) = containment_chain(store, pool.tenant, &pool.space, subnet);
    let mut open: Vec<PoolId> = pool.parent_id().into_iter().flat_map(children).collect();
    open.extend(around.last().into_iter().copied().flat_map(children));
    let roots = store.index().roots_inside(pool.tenant, &pool.space, subnet);
    open.extend(roots.map(|(_, root)| root).take(PLAN_POOLS_MAX));
    let mut found = BTreeSet::new();
    while let Some(other) = open.pop().filter(|_| found.len() < PLAN_POOLS_MAX) {
        if other != id && store.pool(other).tenant == pool.tenant && found.insert(other) {
            open.extend(children(other));
        }
    }
    found.into_iter().collect()
}
