//! The consistency check of gateways. It rebuilds their index, and examines every gateway in every pool.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{GatewayRole, GatewayRolesByAddress, PoolId};
use crate::rules::VersionedRule;
use crate::state::pools::gateway_reservations::must_respect_gateway;
use crate::state::pools::next_hops::effective_next_hops;
use crate::state::store::Store;
use crate::state::store::index::gateways::{GatewayIndex, pool_and_ancestors, root_pool_tenant};
use crate::state::store::index::usage::AddOrRemove;
use crate::types::Prefix;

use super::{VerifyFailure, check_invariant};

/// Checks that each pool stores the next hops of its effective routes (invariant 22).
pub(super) fn verify_next_hops(store: &Store) -> Result<(), VerifyFailure> {
    store.tables().pools.iter().try_for_each(|(_, pool)| {
        check_invariant(
            pool.next_hops == effective_next_hops(store, pool),
            22,
            || format!("the next hops of pool {}", pool.spec.name),
        )
    })
}

/// Checks that each pool reserves exactly the gateways that apply to it (invariant 22). Also checks the index of
/// gateways (invariant 7).
pub(super) fn verify_gateways(store: &Store) -> Result<(), VerifyFailure> {
    let mut index = GatewayIndex::default();
    let mut children: BTreeMap<(PoolId, Prefix), PoolId> = BTreeMap::new();
    for (id, pool) in store.tables().pools.iter() {
        index.add_or_remove_pool(
            store.tables(),
            (id, pool),
            root_pool_tenant(store.tables(), pool),
            AddOrRemove::Add,
        );
        if let Some(parent) = pool.parent_id() {
            children.extend(pool.cidrs().into_iter().map(|cidr| ((parent, cidr), id)));
        }
    }
    check_invariant(
        index.pools_by_gateway == store.index().gateways.pools_by_gateway
            && index.guest_gateways == store.index().gateways.guest_gateways,
        7,
        || String::from("the index of gateways"),
    )?;
    for (id, pool) in store.tables().pools.iter() {
        let mut expected = GatewayRolesByAddress::new();
        let blocks = pool
            .blocks
            .iter()
            .filter(|_| store.is_rule_active(VersionedRule::GatewaysAreReserved));
        let tenants: Vec<_> = pool_and_ancestors(store.tables(), pool)
            .map(|pool| pool.tenant)
            .collect();
        for (block, tenant) in
            blocks.flat_map(|block| tenants.iter().map(move |tenant| (block.cidr, *tenant)))
        {
            let key = |address, id| ((tenant, pool.space.clone(), address), id);
            for (((.., address), user), role) in index
                .pools_by_gateway
                .range(key(block.first(), 0)..=key(block.last(), PoolId::MAX))
            {
                let near = children
                    .range(..=(id, Prefix::single(*address)))
                    .next_back();
                let is_in_child = near.is_some_and(|((parent, cidr), _)| {
                    *parent == id && cidr.contains_address(*address)
                });
                let is_own = pool.defaults_to_single_address()
                    && pool.blocks.iter().any(|own| own.gateway == Some(*address));
                if is_own && is_in_child {
                    expected.insert(*address, GatewayRole::InChild);
                } else if !is_own
                    && !is_in_child
                    && (*user != id || pool.next_hops.contains(address))
                    && must_respect_gateway(store, store.pool(*user), *address, pool)
                {
                    let known = expected.entry(*address).or_insert(*role);
                    *known = (*role).min(*known);
                }
            }
        }
        check_invariant(expected == pool.gateways, 22, || {
            format!(
                "pool {} reserves the gateways {:?} instead of {expected:?}",
                pool.spec.name, pool.gateways
            )
        })?;
    }
    Ok(())
}
