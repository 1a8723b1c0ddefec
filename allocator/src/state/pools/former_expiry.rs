//! Frees former addresses: on request, at the deadline of a former DHCP range, or when the last host of a former gateway is gone.

use alloc::sync::Arc;

use crate::record::{Pool, PoolId};
use crate::state::layout::excludes_outside_former_gateway;
use crate::state::store::pool_limit::is_within_pool_limit;
use crate::state::store::txn::Txn;
use crate::types::{Exclusion, Range, Rejection};

use super::dhcp::check_dhcp_ranges;
use super::former::{commit_former_addresses, drop_former_addresses, pool_change_commit};
use super::gateway_reservations::{pools_containing_address, sync_gateway_reservations};
use super::gateways::has_hosts;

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

/// Frees the former DHCP ranges of a pool whose deadline is this one.
pub(crate) fn expire_former_dhcp_ranges(txn: &mut Txn<'_>, id: PoolId, due_ms: u64) {
    let mut after = txn.store().pool(id).clone();
    after
        .former_dhcp_ranges
        .retain(|it| it.reclaim_ms != Some(due_ms));
    commit_freed_addresses(txn, id, after);
}

fn commit_freed_addresses(txn: &mut Txn<'_>, id: PoolId, after: Pool) {
    commit_former_addresses(txn, id, after);
    sync_gateway_reservations(txn);
    former_gateways_expire(txn, id);
}

/// Drops the former gateways outside a pool whose last host has gone. The hosts of a closed pool have yet to be recovered.
pub(crate) fn former_gateways_expire(txn: &mut Txn<'_>, id: PoolId) {
    let store = txn.store();
    let pool = store.pool(id);
    // A role that is limited to pools leaves the reservations of other pools, so that its release succeeds.
    let may_free = |one: &Exclusion| {
        let around = pools_containing_address(store, pool.tenant, &pool.space, one.first);
        around
            .last()
            .is_some_and(|id| is_within_pool_limit(store, txn.pool_limit(), *id))
    };
    let is_outside = |one: &Exclusion| {
        excludes_outside_former_gateway(one, &pool.blocks)
            && (txn.pool_limit().is_none() || may_free(one))
    };
    if has_hosts(store, id) || pool.is_closed() || !pool.spec.exclude.iter().any(is_outside) {
        return;
    }
    let mut after = pool.clone();
    Arc::make_mut(&mut after.spec)
        .exclude
        .retain(|one| !is_outside(one));
    pool_change_commit(txn, id, after);
    sync_gateway_reservations(txn);
}
