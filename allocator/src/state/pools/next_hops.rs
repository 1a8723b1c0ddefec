//! Keeps each pool's list of next hops equal to the next hops of its effective routes. The index of gateways reads that
//! list.
//!
//! Inherited routes are looked up on each read. The next hops are copied into each pool instead, because they decide
//! what is reserved. An edit rewrites only the descendants whose next hops it changes.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::{GatewayRole, Pool, PoolId};
use crate::rules::VersionedRule;
use crate::state::size_limits::check_copied_bytes;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::views::effective_network_config;
use crate::types::{Address, PoolSpec, Rejection, Route};

use super::fields::{ResolvedPoolFields, validate_pool_fields};
use super::former::commit_former_addresses;
use super::gateways::carry_over_former_gateways;

/// The next hops that a pool must list, from its own routes or the routes that it inherits from its stored ancestors.
/// Empty unless the pool allocates single addresses by default.
pub(crate) fn effective_next_hops(store: &Store, pool: &Pool) -> Vec<Address> {
    let routes = effective_network_config(store, pool).routes;
    next_hops_of_routes(
        store,
        routes
            .as_deref()
            .filter(|_| pool.defaults_to_single_address()),
    )
}

/// The next hops that a pool passes on to the descendants that inherit its routes.
pub(super) fn inheritable_next_hops(store: &Store, pool: &Pool) -> Vec<Address> {
    next_hops_of_routes(
        store,
        effective_network_config(store, pool).routes.as_deref(),
    )
}

/// The next hops of the routes of a pool of single addresses, in order of address.
pub(crate) fn next_hops_of_routes(store: &Store, routes: Option<&[Route]>) -> Vec<Address> {
    let routes = routes.filter(|_| store.is_rule_active(VersionedRule::NextHopsAreGateways));
    let hops: BTreeSet<Address> = routes
        .into_iter()
        .flatten()
        .filter_map(|route| route.gw)
        .collect();
    hops.into_iter()
        .filter(|hop| !hop.is_unspecified())
        .collect()
}

/// Updates the next hops of the descendants that inherit an edited pool's routes. Fails if a descendant would get too
/// many exclusions, or all of them together too much memory.
pub(super) fn pass_on_next_hops(txn: &mut Txn<'_>, edited: PoolId) -> Result<(), Rejection> {
    let objects_bytes = |txn: &Txn<'_>| txn.store().memory_counts().objects_bytes;
    let before = objects_bytes(txn);
    let mut parents = Vec::from([edited]);
    while let Some(parent) = parents.pop() {
        let store = txn.store();
        let children = store.pool_index(parent).usage.child_pools.keys().copied();
        let heirs: Vec<PoolId> = children
            .filter(|id| store.pool(*id).spec.network_config.routes.is_none())
            .collect();
        for id in &heirs {
            inherit_next_hops(txn, *id)?;
            check_copied_bytes(txn.store(), objects_bytes(txn).saturating_sub(before))?;
        }
        parents.extend(heirs);
    }
    Ok(())
}

fn inherit_next_hops(txn: &mut Txn<'_>, id: PoolId) -> Result<(), Rejection> {
    let store = txn.store();
    let before = store.pool(id);
    let fields = ResolvedPoolFields {
        next_hops: effective_next_hops(store, before),
        ..ResolvedPoolFields::from(before)
    };
    if fields.next_hops == before.next_hops {
        return Ok(());
    }
    let mut spec = PoolSpec::clone(&before.spec);
    carry_over_former_next_hops(store, id, &mut spec, &fields)?;
    let after = Pool {
        next_hops: fields.next_hops,
        spec: Arc::new(spec),
        ..before.clone()
    };
    if after.spec == before.spec {
        txn.pool_replace(id, after);
    } else {
        commit_former_addresses(txn, id, after);
    }
    Ok(())
}

/// Excludes the next hops that a pool loses, so that they stay reserved as former gateways. Use it only if the pool's
/// blocks stay the same.
pub(crate) fn carry_over_former_next_hops(
    store: &Store,
    id: PoolId,
    spec: &mut PoolSpec,
    fields: &ResolvedPoolFields,
) -> Result<(), Rejection> {
    let hops = &store.pool(id).next_hops;
    if *hops == fields.next_hops {
        return Ok(());
    }
    carry_over_former_gateways(
        store,
        id,
        hops.iter().map(|hop| (*hop, GatewayRole::Current)),
        spec,
        fields,
    );
    validate_pool_fields(spec)
}
