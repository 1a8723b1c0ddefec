//! Keeps gateways and holders apart.
//!
//! 1. A gateway that ipamd derives or moves lands on no ordinary claim and in no DHCP range, in any pool that must respect it.
//!    An address that the user names may, since its holder may be the router.
//! 2. Nobody takes the place of another tenant's gateway, unless that tenant's pool lies in one of their own.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;

use crate::record::{AllocationId, GatewayRole, Pool, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::find::{allocation_covering, tenant_name};
use crate::state::layout::{current_gateways, holder_subnet_and_gateway, is_positional_gateway};
use crate::state::store::Store;
use crate::state::store::index::gateways::{pool_and_ancestors, root_pool_tenant};
use crate::state::validation::invalid_field_rejection;
use crate::state::views::allocation_view;
use crate::types::{Address, AllocationView, Prefix, Rejection};

use super::gateway_reservations::{gateway_users, must_respect_gateway, pools_containing_address};

/// Checks the gateways that the rules `first` and `last` give to a new or edited pool.
pub(super) fn check_derived_gateways(
    store: &Store,
    before: Option<&Pool>,
    after: &Pool,
) -> Result<(), Rejection> {
    if !store.is_rule_active(VersionedRule::GatewaysAvoidHolders)
        || !after.defaults_to_single_address()
    {
        return Ok(());
    }
    let derived = after
        .blocks
        .iter()
        .filter(|it| is_positional_gateway(it.rule))
        .filter_map(|it| it.gateway);
    for gateway in derived.filter(|new| {
        !before
            .into_iter()
            .flat_map(current_gateways)
            .any(|old| old == *new)
    }) {
        let Some(held) = holder_under_new_gateway(store, after, gateway) else {
            continue;
        };
        if before.is_none() && is_gateway_of_wider_sibling(store, after, held, gateway) {
            continue;
        }
        return Err(match allocation_view_for(store, after.tenant, held) {
            Some(held) => Rejection::AddressTaken {
                cidr: Prefix::single(gateway),
                held: Box::new(held),
            },
            None => invalid_field_rejection(
                "gateway",
                &format!("{gateway} is in use in a pool of another tenant"),
                String::from("a free address"),
            ),
        });
    }
    Ok(())
}

/// Whether a wider claim of the pool's parent has this address as its own gateway, as on a flat network with per-host blocks.
fn is_gateway_of_wider_sibling(
    store: &Store,
    child: &Pool,
    held: AllocationId,
    gateway: Address,
) -> bool {
    let held = store.allocation(held);
    child.parent_id() == Some(held.pool)
        && held.is_ordinary_holder()
        && !held.block.is_single()
        && store
            .pool(held.pool)
            .blocks
            .iter()
            .any(|it| it.gateway == Some(gateway))
        && holder_subnet_and_gateway(store.pool(held.pool), held.block).1 == Some(gateway)
}

/// The allocation that a new gateway of `user` must not land on, in any pool of its space.
pub(crate) fn holder_under_new_gateway(
    store: &Store,
    user: &Pool,
    gateway: Address,
) -> Option<AllocationId> {
    let tenants = [user.tenant, root_pool_tenant(store.tables(), user)].into_iter();
    let pools =
        tenants.flat_map(|tenant| pools_containing_address(store, tenant, &user.space, gateway));
    pools
        .filter(|id| must_respect_gateway(store, user, gateway, store.pool(*id)))
        .find_map(|id| holder_in_way_of_gateway(store, id, gateway))
}

/// The pool's ordinary claim or DHCP range at an address, unless that is a gateway already.
pub(crate) fn holder_in_way_of_gateway(
    store: &Store,
    pool: PoolId,
    address: Address,
) -> Option<AllocationId> {
    let single = Prefix::single(address);
    let id = allocation_covering(store, pool, single)?;
    let held = store.allocation(id);
    let is_host = held.claim().is_some() && held.is_ordinary_holder();
    // An exclusion or a reservation in a range does not end the leases there.
    let is_leased =
        !held.is_subject_to_policy() && store.pool(pool).leased_range_overlapping(single).is_some();
    ((is_host || is_leased) && !is_current_gateway(store, pool, address)).then_some(id)
}

/// Whether an address of the pool is a gateway or next hop, of this pool or another.
pub(crate) fn is_current_gateway(store: &Store, id: PoolId, address: Address) -> bool {
    let pool = store.pool(id);
    pool.gateways.get(&address) == Some(&GatewayRole::Current)
        || current_gateways(pool).any(|it| it == address)
}

/// Whether a block of the pool has a gateway of another tenant, whose pool lies in none of this tenant's.
pub(crate) fn has_foreign_gateway(store: &Store, id: PoolId, block: Prefix) -> bool {
    let pool = store.pool(id);
    let is_foreign = |user: PoolId| {
        pool_and_ancestors(store.tables(), store.pool(user)).all(|it| it.tenant != pool.tenant)
    };
    store.is_rule_active(VersionedRule::GatewaysAvoidHolders)
        && gateway_users(store, pool, block).any(|(user, _)| is_foreign(user))
}

/// The view of an allocation, unless its pool is private to another tenant than `viewer`.
pub(crate) fn allocation_view_for(
    store: &Store,
    viewer: TenantId,
    id: AllocationId,
) -> Option<AllocationView> {
    let pool = store.pool(store.allocation(id).pool);
    (pool.tenant == viewer || pool.spec.shared_with.allows(tenant_name(store, viewer)))
        .then(|| allocation_view(store, id))
}
