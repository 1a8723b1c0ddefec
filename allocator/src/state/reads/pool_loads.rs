//! Lists how much of each pool is in use, for the metrics. This costs a fraction of a pool's view, which also copies
//! the pool's settings and resolves what it inherits.

use core::ops::ControlFlow;

use crate::record::PoolId;
use crate::rules::VersionedRule;
use crate::state::store::{State, Store};
use crate::state::views::pools::{
    default_block_counts, fragmentation_e4, pool_address_capacity, pool_fullness, utilization_e4,
};
use crate::types::{
    Blocks, Capacity, ClaimCounts, Family, Name, Page, TenantKey, ViewBytes, len_to_u64,
};

use super::list_everywhere::list_across_tenants;
use super::pool_order::pools_after;

/// The usage figures of one pool, for the metrics. The fields mean the same as in a
/// [`PoolView`](ipam_types::view::PoolView).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolLoad {
    /// The pool's tenant.
    pub tenant: Name,
    /// The pool's name.
    pub name: Name,
    /// The pool's address family.
    pub family: Family,
    /// The pool's addresses by their use.
    pub capacity: Capacity,
    /// The pool's capacity in blocks of its default length; `None` if it has no default length.
    pub blocks: Option<Blocks>,
    /// The numbers of the pool's claims.
    pub claims: ClaimCounts,
    /// The number of the pool's child pools.
    pub children: u64,
    /// The prefix length of the largest free block; `None` if nothing is free.
    pub largest_free_prefix_length: Option<u8>,
    /// The utilization, in ten-thousandths.
    pub utilization_e4: u32,
    /// The fragmentation, in ten-thousandths.
    pub fragmentation_e4: u32,
    /// The fullness, in ten-thousandths; `None` if the pool cannot run out.
    pub fullness_e4: Option<u32>,
    /// Whether the pool is draining or closed.
    pub is_draining: bool,
}

impl ViewBytes for PoolLoad {
    fn view_bytes(&self) -> u64 {
        len_to_u64(size_of::<Self>())
    }
}

impl State {
    /// Lists the usage figures of all tenants' pools, for the metrics, in order of tenant name and pool name.
    pub fn pool_loads(
        &self,
        after: Option<&TenantKey<Name>>,
        limit: usize,
    ) -> Page<PoolLoad, TenantKey<Name>> {
        let store = &self.store;
        list_across_tenants(store, after, limit, |tenant, after, builder| {
            for id in pools_after(store, tenant, after) {
                if builder.is_full() {
                    return ControlFlow::Break(());
                }
                let load = pool_load(store, id);
                builder.add_examined_row(load.name.clone(), Some(load));
            }
            ControlFlow::Continue(())
        })
    }
}

fn pool_load(store: &Store, id: PoolId) -> PoolLoad {
    let (pool, index) = (store.pool(id), store.pool_index(id));
    let (capacity, largest) = (pool_address_capacity(index), index.largest_free_length());
    PoolLoad {
        tenant: pool.spec.tenant.clone(),
        name: pool.spec.name.clone(),
        family: pool.family,
        capacity,
        blocks: default_block_counts(store, id),
        claims: index.usage.claims,
        children: len_to_u64(index.usage.child_pools.len()),
        largest_free_prefix_length: largest,
        utilization_e4: utilization_e4(&capacity),
        fragmentation_e4: fragmentation_e4(pool.family.bits(), capacity.available, largest),
        fullness_e4: if store.is_rule_active(VersionedRule::PoolsReportFullness) {
            pool_fullness(store, id).ratio_e4()
        } else {
            Some(utilization_e4(&capacity))
        },
        is_draining: pool.not_allocating_since_ms().is_some(),
    }
}
