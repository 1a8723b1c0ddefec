//! Reserves every gateway in whichever pool contains it (invariant 22).
//!
//! 1. The innermost pool that contains a gateway reserves it. If a claim holds the address, the claim stays, counts as
//!    out of policy, and leaves a reservation when it ends.
//! 2. A gateway applies to the pools that its tenant may use, and to the other tenant's pool from which its tenant's
//!    part was carved. It also applies to the descendants of these pools, which take over their reservations. An
//!    inherited gateway also applies wherever the ancestor's gateway applies.
//! 3. A request may not name a new gateway in a pool to which the gateway applies, unless its tenant may use that pool.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::iter;

use crate::planted_bugs::{Bug, planted};
use crate::record::{AllocationId, GatewayRole, Holder, Pool, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::layout::current_and_former_gateways;
use crate::state::store::Store;
use crate::state::store::index::gateways::{pool_and_ancestors, root_pool_tenant};
use crate::state::store::txn::Txn;
use crate::state::validation::invalid_field_rejection;
use crate::state::views::reservation_kind;
use crate::types::{Address, Name, Prefix, Rejection, ReservedAs};

use super::reserved::{sync_address_reservation, sync_pool_reservations_unlimited};

/// Updates the reservations of the gateways that writes of pools may have changed since the last call.
pub(crate) fn sync_gateway_reservations(txn: &mut Txn<'_>) {
    let changed = txn.take_changed_gateways();
    let store = txn.store();
    if !store.is_rule_active(VersionedRule::GatewaysAreReserved) {
        return;
    }
    let mut updates: BTreeMap<PoolId, BTreeMap<Address, Option<GatewayRole>>> = BTreeMap::new();
    for (tenant, space, address) in changed {
        for id in pools_containing_address(store, tenant, &space, address) {
            let role = expected_gateway_role(store, id, address);
            if store.pool(id).gateways.get(&address) != role.as_ref() {
                updates.entry(id).or_default().insert(address, role);
            }
        }
    }
    for (id, roles) in updates {
        let mut pool = txn.store().pool(id).clone();
        for (address, role) in &roles {
            match role {
                Some(role) => pool.gateways.insert(*address, *role),
                None => pool.gateways.remove(address),
            };
        }
        txn.pool_replace(id, pool);
        if txn.store().pool(id).leased_ranges().next().is_some() {
            // Rebuild all reservations of a pool with DHCP ranges, because a gateway may have to be cut out of a
            // range's reservation.
            sync_pool_reservations_unlimited(txn, id);
        } else {
            for address in roles.into_keys() {
                sync_address_reservation(txn, id, address);
            }
        }
        txn.mark_allocations_changed(id);
    }
}

/// Updates the gateway reservations and the exhaustion status of all existing pools to follow the active state version.
pub(crate) fn activate_gateway_rules(txn: &mut Txn<'_>) {
    let pools: Vec<PoolId> = txn
        .store()
        .tables()
        .pools
        .iter()
        .map(|(id, _)| id)
        .collect();
    for id in pools {
        txn.mark_gateways_changed(id);
        if txn.store().are_all_free_addresses_skipped(id) {
            txn.mark_allocations_changed(id);
        }
    }
    sync_gateway_reservations(txn);
}

/// The entry that an address of a pool must have in `Pool::gateways`, or `None` if it must have no entry.
fn expected_gateway_role(store: &Store, id: PoolId, address: Address) -> Option<GatewayRole> {
    let pool = store.pool(id);
    let is_own = pool.defaults_to_single_address()
        && pool
            .blocks
            .iter()
            .any(|block| block.gateway == Some(address));
    let is_in_child = child_pool_containing(store, id, address).is_some();
    if is_own || is_in_child {
        return (is_own && is_in_child).then_some(GatewayRole::InChild);
    }
    let mut found = None;
    for (user, role) in gateway_users(store, pool, Prefix::single(address)) {
        if planted(Bug::GatewayFreeInChild) && pool.parent_id() == Some(user) {
            continue;
        }
        if user != id || pool.next_hops.contains(&address) {
            found = Some(role);
            if role == GatewayRole::Current {
                break;
            }
        }
    }
    found
}

/// The pools that have a current or former gateway in this block of `pool`, each with the gateway's role. Only gateways
/// that `pool` must respect count.
pub(super) fn gateway_users<'s>(
    store: &'s Store,
    pool: &'s Pool,
    block: Prefix,
) -> impl Iterator<Item = (PoolId, GatewayRole)> {
    let tenants: BTreeSet<TenantId> = pool_and_ancestors(store.tables(), pool)
        .map(|above| above.tenant)
        .collect();
    let gateways = tenants.into_iter().flat_map(move |tenant| {
        store
            .index()
            .gateways
            .gateways_in_block(tenant, &pool.space, block)
    });
    gateways
        .filter(|(address, user, _)| must_respect_gateway(store, store.pool(*user), *address, pool))
        .map(|(_, user, role)| (user, role))
}

/// Whether this gateway of the pool `user` applies to `pool`, which is in the same space (rule 2 of this module).
pub(crate) fn must_respect_gateway(
    store: &Store,
    user: &Pool,
    gateway: Address,
    pool: &Pool,
) -> bool {
    let is_same_root =
        root_pool_tenant(store.tables(), user) == root_pool_tenant(store.tables(), pool);
    let named_by = iter::once(user).chain(ancestors_with_gateway(store, user, gateway));
    // Whether `guest` lies in the part that its tenant carved from `host`, a pool of another tenant. A gateway applies
    // to such a `host` even if `host` is no longer shared with the guest's tenant.
    let is_carved_from = |guest: &Pool, host: &Pool| {
        let parent =
            pool_and_ancestors(store.tables(), guest).find(|above| above.tenant != guest.tenant);
        parent.is_some_and(|parent| {
            (parent.tenant, &parent.spec.name) == (host.tenant, &host.spec.name)
        })
    };
    pool_and_ancestors(store.tables(), pool).any(|above| {
        above.tenant == user.tenant
            || (is_same_root
                && named_by.clone().any(|naming_pool| {
                    tenant_may_use_pool(naming_pool, above) || is_carved_from(naming_pool, above)
                }))
    })
}

/// The ancestors of a pool that have this gateway, or a route via it.
fn ancestors_with_gateway<'s>(
    store: &'s Store,
    pool: &'s Pool,
    gateway: Address,
) -> impl Iterator<Item = &'s Pool> + Clone {
    let ancestors = pool_and_ancestors(store.tables(), pool).skip(1);
    let has_hops = store.is_rule_active(VersionedRule::NextHopsAreGateways);
    ancestors.filter(move |ancestor| {
        ancestor
            .blocks
            .iter()
            .any(|block| block.gateway == Some(gateway))
            || (has_hops
                && ancestor
                    .spec
                    .network_config
                    .next_hops()
                    .any(|hop| hop == gateway))
    })
}

/// The gateways that the pool `after` is the first to name, each with an existing pool that would have to reserve it.
/// `after` replaces the pools `before`, which is empty for a new pool.
pub(super) fn required_gateway_reservations<'s>(
    store: &'s Store,
    before: &[PoolId],
    after: &Pool,
) -> Vec<(Address, &'s Pool)> {
    if !store.is_rule_active(VersionedRule::GatewaysAreReserved) {
        return Vec::new();
    }
    let known = before
        .iter()
        .flat_map(|id| current_and_former_gateways(store.pool(*id)));
    let known: BTreeSet<Address> = known.map(|(address, _)| address).collect();
    let mut named = Vec::new();
    for (address, _) in current_and_former_gateways(after) {
        // A new pool has no children, so it reserves a gateway in its own CIDRs itself.
        let is_its_own =
            before.is_empty() && after.block_containing(Prefix::single(address)).is_some();
        let is_known = known.contains(&address)
            && before.iter().all(|id| store.pool(*id).space == after.space);
        let is_inherited =
            after.spec.network_config.routes.is_none() && after.next_hops.contains(&address);
        if is_its_own
            || is_known
            || is_inherited
            || ancestors_with_gateway(store, after, address)
                .next()
                .is_some()
        {
            continue;
        }
        for tenant in [after.tenant, root_pool_tenant(store.tables(), after)] {
            for id in pools_containing_address(store, tenant, &after.space, address) {
                let pool = store.pool(id);
                if child_pool_containing(store, id, address).is_none()
                    && !store
                        .pool_index(id)
                        .policy
                        .overlaps_excluded(Prefix::single(address))
                    && must_respect_gateway(store, after, address, pool)
                {
                    named.push((address, pool));
                }
            }
        }
    }
    named
}

/// Checks that the pool `after`, which replaces the pools `before`, reserves no new gateway in a pool that its tenant
/// may not use.
pub(crate) fn check_gateway_reservation_access(
    store: &Store,
    before: &[PoolId],
    after: &Pool,
) -> Result<(), Rejection> {
    let mut named = required_gateway_reservations(store, before, after).into_iter();
    match named.find(|(_, pool)| !tenant_may_use_pool(after, pool)) {
        None => Ok(()),
        Some((address, _)) => Err(invalid_field_rejection(
            if after.next_hops.contains(&address) {
                "routes"
            } else {
                "gateway"
            },
            &format!("{address} lies in a pool of another tenant, which is not shared"),
            String::from("an address that the tenant may use"),
        )),
    }
}

/// Whether an allocation is the reservation of a gateway, which a new child pool takes over.
pub(crate) fn is_gateway_reservation(store: &Store, id: AllocationId) -> bool {
    let allocation = store.allocation(id);

    let (pool, block) = (store.pool(allocation.pool), allocation.block);
    store.is_rule_active(VersionedRule::GatewaysAreReserved)
        && allocation.is_pool_reservation()
        && pool.leased_range_overlapping(block).is_none()
        && match reservation_kind(store, allocation) {
            ReservedAs::Gateway => true,
            ReservedAs::FormerGateway => pool
                .spec
                .exclude
                .iter()
                .all(|exclusion| exclusion.first != block.first()),
            _ => false,
        }
}

/// The pools that contain an address, whichever tenant owns them. The search descends from the tenant's root pools, and
/// from its child pools in other tenants' pools. A parent comes before its child.
pub(super) fn pools_containing_address(
    store: &Store,
    tenant: TenantId,
    space: &Name,
    address: Address,
) -> Vec<PoolId> {
    let single = Prefix::single(address);
    let root = store
        .index()
        .root_overlapping(tenant, space, single)
        .map(|(_, id)| id);
    let guests = store
        .index()
        .cross_tenant
        .allocations_containing(tenant, single)
        .filter_map(|id| match store.allocation(id).holder {
            Holder::Child { pool } => Some(pool).filter(|child| store.pool(*child).space == *space),
            Holder::Claim(_) | Holder::Reservation { .. } => None,
        });
    let downwards =
        |top| iter::successors(Some(top), |id| child_pool_containing(store, *id, address));
    root.into_iter().chain(guests).flat_map(downwards).collect()
}

pub(super) fn child_pool_containing(store: &Store, id: PoolId, address: Address) -> Option<PoolId> {
    let single = Prefix::single(address);
    let allocation = store
        .pool_index(id)
        .trie_containing(single)?
        .covering_allocation(&store.index().nodes, single)?;
    match store.allocation(allocation).holder {
        Holder::Child { pool } => Some(pool),
        Holder::Claim(_) | Holder::Reservation { .. } => None,
    }
}

/// Whether the tenant of `user` may allocate from the pool.
fn tenant_may_use_pool(user: &Pool, pool: &Pool) -> bool {
    pool.tenant == user.tenant || pool.spec.shared_with.allows(&user.spec.tenant)
}
