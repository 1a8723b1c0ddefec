//! Frees former addresses: on request, at the deadline of a former DHCP range, or when the last host that used them is gone.

use alloc::sync::Arc;

use crate::record::{Pool, PoolId};
use crate::state::store::pool_limit::is_within_pool_limit;
use crate::state::store::txn::Txn;
use crate::types::{Exclusion, Range, Rejection};

use super::dhcp::check_dhcp_ranges;
use super::former::{commit_former_addresses, drop_former_addresses, pool_change_commit};
use super::former_ends::is_former_end_of_children;
use super::gateway_reservations::{pools_containing_address, sync_gateway_reservations};
use super::gateways::has_hosts;
use super::reserved::is_outside_former_address;

/// Frees the former addresses in a block that the pool reserves.
pub(crate) fn reclaim_former_addresses(
    txn: &mut Txn<'_>,
    id: PoolId,
    range: Range,
) -> Result<(), Rejection> {
    let mut after = txn.store().pool(id).clone();
    drop_former_addresses(
        &mut Arc::make_mut(&mut after.spec).exclude,
        &mut after.former_dhcp_ranges,
        range,
    );
    check_dhcp_ranges(&after)?;
    commit_freed_addresses(txn, id, after);
    Ok(())
}

/// Frees the pool's former DHCP ranges whose deadline is `due_ms`.
pub(crate) fn expire_former_dhcp_ranges(txn: &mut Txn<'_>, id: PoolId, due_ms: u64) {
    let mut after = txn.store().pool(id).clone();
    after
        .former_dhcp_ranges
        .retain(|former_range| former_range.reclaim_ms != Some(due_ms));
    commit_freed_addresses(txn, id, after);
}

fn commit_freed_addresses(txn: &mut Txn<'_>, id: PoolId, after: Pool) {
    commit_former_addresses(txn, id, after);
    sync_gateway_reservations(txn);
    outside_former_addresses_expire(txn, id);
}

/// Drops the former addresses that lie outside a pool, once its last host has gone. A closed pool keeps them, because
/// its hosts have yet to be recovered.
pub(crate) fn outside_former_addresses_expire(txn: &mut Txn<'_>, id: PoolId) {
    let store = txn.store();
    let pool = store.pool(id);
    // If the caller's role is limited to some pools, keep a former gateway that a pool outside that limit reserves.
    // Freeing it would make the caller's release fail.
    let may_free = |exclusion: &Exclusion| {
        let around = pools_containing_address(store, pool.tenant, &pool.space, exclusion.first);
        around
            .last()
            .is_some_and(|id| is_within_pool_limit(store, txn.pool_limit(), *id))
    };
    let is_outside = |exclusion: &Exclusion| {
        is_outside_former_address(store, exclusion, &pool.blocks)
            && !is_former_end_of_children(store, id, exclusion)
            && (txn.pool_limit().is_none() || may_free(exclusion))
    };
    if has_hosts(store, id) || pool.is_closed() || !pool.spec.exclude.iter().any(is_outside) {
        return;
    }
    let mut after = pool.clone();
    Arc::make_mut(&mut after.spec)
        .exclude
        .retain(|exclusion| !is_outside(exclusion));
    pool_change_commit(txn, id, after);
    sync_gateway_reservations(txn);
}
