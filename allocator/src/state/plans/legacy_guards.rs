//! The guards that protected gateways from changes of the plan before state version 5. They remain only to replay older
//! logs: do not extend them. The header of `pools::legacy_guards` explains why they were needed.

use alloc::format;
use alloc::vec::Vec;
use core::slice;

use crate::record::{PoolBlock, PoolId};
use crate::state::find::{containment_chain, tenant_and_pool_name};
use crate::state::pools::gateways::has_hosts;
use crate::state::pools::legacy_guards::{
    could_allocate_address, gateway_unreserved_rejection, gateways_reserved_for_others,
    legacy_gateway_checks_apply,
};
use crate::state::store::Store;
use crate::state::validation::plan_blocked_rejection;
use crate::types::{Name, Prefix, Rejection};

use super::draft::PoolDraft;
use super::validated::{ValidatedPlan, pool_after_plan};

/// Checks that a gateway which is new to a pool's hosts, or new to its space, cannot be allocated by another pool.
pub(super) fn check_new_gateways_unallocatable(
    store: &Store,
    plan: &ValidatedPlan,
    id: PoolId,
    draft: &PoolDraft,
) -> Result<(), Rejection> {
    if !legacy_gateway_checks_apply(store) {
        return Ok(());
    }
    let after = pool_after_plan(store, plan, id);
    for gateway in after.blocks.iter().filter_map(|block| block.gateway) {
        let single = Prefix::single(gateway);
        let is_new = draft.sources.iter().any(|id| {
            let source = store.pool(*id);
            let had_it = source
                .blocks
                .iter()
                .any(|block| block.gateway == Some(gateway));
            (has_hosts(store, *id) || source.spec.usable_only)
                && (!had_it || source.space != after.space)
        });
        if !is_new {
            continue;
        }
        let (around, _) = containment_chain(store, after.tenant, &after.space, single);
        let other = around.last().filter(|other| !draft.sources.contains(other));
        // Ignore a pool that becomes this pool's ancestor, because an ancestor cannot allocate the addresses that this
        // pool takes from it.
        let is_below = around
            .iter()
            .any(|container| draft.sources.contains(container));
        let other = other.filter(|_| is_below || after.block_containing(single).is_none());
        if let Some(other) = other.filter(|other| could_allocate_address(store, **other, gateway)) {
            let (pool, other) = (&after.spec.name, tenant_and_pool_name(store, *other).1);
            return Err(plan_blocked_rejection(format!(
                "{gateway} would be the gateway of the pool {pool}, but it lies in the pool {other}, which does not reserve it. Exclude it there first."
            )));
        }
    }
    Ok(())
}

/// Checks that the gateways which a pool reserves for other pools stay in a pool of their space.
pub(super) fn check_plan_keeps_gateways(
    store: &Store,
    plan: &ValidatedPlan,
    id: PoolId,
) -> Result<(), Rejection> {
    for (gateway, user) in gateways_reserved_for_others(store, id) {
        let successor_ids = plan.draft.removed_pools.get(&user);
        let users = successor_ids
            .map_or(slice::from_ref(&user), Vec::as_slice)
            .iter();
        let successors = plan.draft.removed_pools.get(&id);
        let successors = successors.map_or(slice::from_ref(&id), Vec::as_slice);
        let is_kept_in = |space: &Name| {
            let mut successors = successors
                .iter()
                .map(|id| pool_after_plan(store, plan, *id));
            successors.any(|successor| {
                successor.space == *space
                    && successor
                        .block_containing(Prefix::single(gateway))
                        .is_some()
            })
        };
        for after in users.map(|user| pool_after_plan(store, plan, *user)) {
            let uses_it = after
                .blocks
                .iter()
                .any(|block| block.gateway == Some(gateway));
            if uses_it && after.space == store.pool(id).space && !is_kept_in(&after.space) {
                return Err(gateway_unreserved_rejection(store, id, (gateway, user)));
            }
        }
    }
    Ok(())
}

/// Refuses a split whose parts share a gateway, if `keepEmptySeconds` would delete the part with the gateway once that
/// part is empty.
pub(super) fn check_split_keeps_gateway(
    store: &Store,
    id: PoolId,
    parts: &[PoolBlock],
) -> Result<(), Rejection> {
    let pool = store.pool(id);
    let shares_gateway = |part: &PoolBlock| part.subnet != part.cidr && part.gateway.is_some();
    let is_inherited = pool
        .parent_id()
        .is_some_and(|parent| store.pool(parent).blocks.iter().all(|block| block.flat));
    if legacy_gateway_checks_apply(store)
        && pool.spec.keep_empty_seconds.is_some()
        && !is_inherited
        && parts.iter().any(shares_gateway)
    {
        return Err(plan_blocked_rejection(format!(
            "The part with the shared gateway would be deleted when it is empty. Remove keepEmptySeconds from the pool {} first.",
            pool.spec.name
        )));
    }
    Ok(())
}

/// Whether a resize to these CIDRs must be refused, because it gives up the address of a block's gateway.
pub(super) fn resize_refused_for_gateway(
    store: &Store,
    block: &PoolBlock,
    cidrs: &[Prefix],
) -> bool {
    let is_lost = |gateway| {
        block.cidr.contains_address(gateway)
            && !cidrs.iter().any(|cidr| cidr.contains_address(gateway))
    };
    legacy_gateway_checks_apply(store) && block.gateway.is_some_and(is_lost)
}
