//! Deletes empty pools, and lists the holders that keep a pool from being deleted.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::free::CidrTrie;
use crate::record::{AllocationId, PoolId};
use crate::state::class_rules::claims::check_no_range_claim;
use crate::state::find::pool_find_or_reject;
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::txn::Txn;
use crate::state::validation::check_expected_revision;
use crate::state::views::allocation_view;
use crate::state::views::pools::pool_view;
use crate::types::{AllocationView, EventKind, Name, Outcome, PoolView, Rejection, len_to_u64};

use super::carved::{build_ended_child_allocation, record_child_block_removed};
use super::dhcp;
use super::gateway_reservations::sync_gateway_reservations;
use super::legacy_guards::check_delete_keeps_gateways;
use super::reserved::remove_allocation_reserving_excluded;

/// Maximum number of holders listed when the deletion of a pool is rejected.
pub(crate) const REJECTION_HOLDERS_MAX: usize = 10;

pub(crate) fn pool_delete(
    txn: &mut Txn<'_>,
    tenant: &Name,
    pool: &Name,
    if_revision: Option<u64>,
) -> Result<Outcome, Rejection> {
    let id = pool_delete_check(txn.store(), tenant, pool, if_revision)?;
    Ok(Outcome::PoolDeleted(Box::new(pool_delete_commit(txn, id))))
}

fn pool_delete_check(
    store: &Store,
    tenant: &Name,
    pool: &Name,
    if_revision: Option<u64>,
) -> Result<PoolId, Rejection> {
    let id = pool_find_or_reject(store, tenant, pool)?;
    check_expected_revision(if_revision, store.pool(id).revision)?;
    check_no_range_claim(store, id)?;
    let index = store.pool_index(id);
    let claims = index
        .usage
        .claims
        .allocated
        .saturating_add(index.usage.claims.released);
    let children = len_to_u64(index.usage.child_pools.len());
    if claims > 0 || children > 0 {
        return Err(Rejection::PoolInUse {
            pool: pool.clone(),
            claims,
            children,
            holders: first_pool_holders(store, id),
        });
    }
    dhcp::check_no_leased_range(store.pool(id))?;
    check_delete_keeps_gateways(store, id, id)?;
    Ok(id)
}

/// The first [`REJECTION_HOLDERS_MAX`] holders of a pool, by address.
pub(crate) fn first_pool_holders(store: &Store, pool: PoolId) -> Vec<AllocationView> {
    first_holders_in_cidrs(store, store.pool_index(pool).tries.iter())
}

/// The first [`REJECTION_HOLDERS_MAX`] holders in the given CIDRs of a pool, without the pool's own reservations. The
/// scan is bounded by the maximum number of reservations plus the holders returned.
pub(crate) fn first_holders_in_cidrs<'a>(
    store: &Store,
    tries: impl Iterator<Item = &'a CidrTrie>,
) -> Vec<AllocationView> {
    let mut holders = Vec::new();
    for trie in tries {
        let visited = trie.visit_allocations_from(&store.index().nodes, None, &mut |id| {
            if !store.allocation(id).is_pool_reservation() {
                holders.push(allocation_view(store, id));
            }
            if holders.len() < REJECTION_HOLDERS_MAX {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        if visited.is_break() {
            break;
        }
    }
    holders
}

pub(crate) fn pool_delete_commit(txn: &mut Txn<'_>, id: PoolId) -> PoolView {
    txn.ensure_command_revision();
    let view = pool_view(txn.store(), id);
    for reservation in pool_allocation_ids(txn.store(), id) {
        txn.allocation_remove(reservation);
    }
    let store = txn.store();
    let pool = store.pool(id);
    let tenant = store.tenant(pool.tenant).text;
    let mut new_event = NewEvent::for_tenant_or_pool(EventKind::PoolDeleted, tenant, pool.text);
    new_event.ends = pool.parent.is_some();
    match pool.parent {
        None => txn.pool_remove(id),
        Some((parent, allocation)) => {
            for further in pool.further.clone() {
                record_child_block_removed(txn, further, None);
                remove_allocation_reserving_excluded(txn, further);
            }
            let ended = build_ended_child_allocation(txn, allocation);
            new_event.generation = ended.generation;
            new_event.allocation = allocation;
            txn.push_ended_allocation(ended);
            remove_allocation_reserving_excluded(txn, allocation);
            txn.mark_allocations_changed(parent);
            txn.pool_remove(id);
        }
    }
    // The pool's name stays interned, because its history record or this event refers to it.
    new_event.pool = txn.text_intern(view.spec.name.as_str());
    txn.event_push(new_event);
    sync_gateway_reservations(txn);
    view
}

/// All allocations of a pool, by address. For a pool that can be deleted, these are its reservations.
fn pool_allocation_ids(store: &Store, pool: PoolId) -> Vec<AllocationId> {
    let mut allocations = Vec::new();
    for trie in &store.pool_index(pool).tries {
        let visited = trie.visit_allocations_from(&store.index().nodes, None, &mut |id| {
            allocations.push(id);
            ControlFlow::Continue(())
        });
        assert!(visited.is_continue(), "every hold is visited");
    }
    allocations
}
