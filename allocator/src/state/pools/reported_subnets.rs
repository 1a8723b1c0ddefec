//! Reserves the ends of the subnets that hosts report during a recovery.
//!
//! When the range of a CNI network grows, its older pods keep the narrower subnet, whose pool reserves their network
//! and broadcast addresses. After a restore, a host with the wider range may be the first to report, and create one
//! pool for the whole range. That pool would not reserve the ends of the narrower subnet.

use alloc::vec;
use alloc::vec::Vec;

use crate::record::{Pool, PoolId, TenantId};
use crate::state::find::pool_find;
use crate::state::store::txn::Txn;
use crate::state::views::pools::former_addresses;
use crate::types::{
    Address, FormerAddresses, FormerUse, HostDetails, Manager, PoolChange, PoolEdit, Prefix, Range,
    Rejection,
};

use super::edit::pool_edit;

/// Adds the network and broadcast addresses of the reported subnets to the former addresses of the tenant's closed CNI
/// root pools that could allocate them. Walks through all pools. The caller must roll back after a rejection.
pub(crate) fn reserve_ends_of_reported_subnets(
    txn: &mut Txn<'_>,
    tenant: TenantId,
    details: &HostDetails,
) -> Result<(), Rejection> {
    let candidates = txn.store().tables().pools.iter().filter(|(_, pool)| {
        pool.tenant == tenant
            && pool.is_closed()
            && pool.parent.is_none()
            && pool.spec.usable_only
            && pool.spec.manager == Some(Manager::Cni)
    });
    let candidates: Vec<PoolId> = candidates.map(|(id, _)| id).collect();
    for (reported, subnet, _) in &details.gateways {
        let Some(reported) = pool_find(txn.store(), tenant, reported) else {
            continue;
        };
        for id in &candidates {
            let store = txn.store();
            let pool = store.pool(*id);
            let missing = unreserved_ends(pool, *subnet);
            if missing.is_empty() || pool.space != store.pool(reported).space {
                continue;
            }
            let former = [former_addresses(store, pool), missing].concat();
            let edit = PoolEdit {
                tenant: pool.spec.tenant.clone(),
                pool: pool.spec.name.clone(),
                if_revision: None,
                changes: vec![PoolChange::FormerAddresses(former)],
            };
            pool_edit(txn, &edit)?;
        }
    }
    Ok(())
}

fn unreserved_ends(pool: &Pool, subnet: Prefix) -> Vec<FormerAddresses> {
    let has_ends = subnet.first().is_ipv4() && subnet.length() < 31;
    let is_allocatable = |address: Address| {
        let block = pool.block_containing(Prefix::single(address));
        block.is_some_and(|block| ![block.subnet.first(), block.subnet.last()].contains(&address))
            && !pool
                .spec
                .exclude
                .iter()
                .any(|exclusion| (exclusion.first..=exclusion.last).contains(&address))
            && pool
                .leased_range_overlapping(Prefix::single(address))
                .is_none()
    };
    [
        (subnet.first(), FormerUse::NetworkAddress),
        (subnet.last(), FormerUse::BroadcastAddress),
    ]
    .into_iter()
    .filter(|(address, _)| has_ends && is_allocatable(*address))
    .map(|(address, was)| FormerAddresses {
        range: Range::single(address),
        was,
        reclaim_at_ms: None,
    })
    .collect()
}
