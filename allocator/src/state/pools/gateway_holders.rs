//! Keeps gateways and holders apart.
//!
//! 1. A gateway that ipamd derives or moves lands on no ordinary claim and in no DHCP range, in any pool that must
//!    respect the gateway. A gateway whose address the user names may have a holder, since that holder may be the
//!    router.
//! 2. A tenant cannot take the address of another tenant's gateway, unless the pool with that gateway lies in one of
//!    the first tenant's pools.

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

/// Checks that no new gateway from the rules `first` and `last` lands on an ordinary claim or in a DHCP range. `before`
/// is `None` for a new pool.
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
        .filter(|block| is_positional_gateway(block.rule))
        .filter_map(|block| block.gateway);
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

/// Whether `held` is an ordinary holder of several addresses in the child's parent, and has this address as its own
/// gateway. This happens on a flat network with per-host blocks.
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
            .any(|block| block.gateway == Some(gateway))
        && holder_subnet_and_gateway(store.pool(held.pool), held.block).1 == Some(gateway)
}

/// Finds an ordinary claim or DHCP range at the address of a new gateway of the pool `user`, in any pool that must
/// respect the gateway.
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

/// The allocation of the pool's ordinary claim or DHCP range at an address. Returns `None` if there is neither, or if
/// the address is already a gateway.
pub(crate) fn holder_in_way_of_gateway(
    store: &Store,
    pool: PoolId,
    address: Address,
) -> Option<AllocationId> {
    let single = Prefix::single(address);
    let id = allocation_covering(store, pool, single)?;
    let held = store.allocation(id);
    let is_host = held.claim().is_some() && held.is_ordinary_holder();
    // An address in a DHCP range counts even if an exclusion or a reservation covers it, because neither ends the DHCP
    // leases there.
    let is_leased =
        !held.is_subject_to_policy() && store.pool(pool).leased_range_overlapping(single).is_some();
    ((is_host || is_leased) && !is_current_gateway(store, pool, address)).then_some(id)
}

/// Whether an address of the pool is a gateway or next hop, of this pool or another.
pub(crate) fn is_current_gateway(store: &Store, id: PoolId, address: Address) -> bool {
    let pool = store.pool(id);
    pool.gateways.get(&address) == Some(&GatewayRole::Current)
        || current_gateways(pool).any(|gateway| gateway == address)
}

/// Whether a block of the pool contains a current or former gateway of another tenant's pool. That pool does not count
/// if it lies in a pool of this pool's tenant.
pub(crate) fn has_foreign_gateway(store: &Store, id: PoolId, block: Prefix) -> bool {
    let pool = store.pool(id);
    let is_foreign = |user: PoolId| {
        pool_and_ancestors(store.tables(), store.pool(user))
            .all(|above| above.tenant != pool.tenant)
    };
    store.is_rule_active(VersionedRule::GatewaysAvoidHolders)
        && gateway_users(store, pool, block).any(|(user, _)| is_foreign(user))
}

/// The view of an allocation. Returns `None` if its pool neither belongs to the tenant `viewer` nor is shared with it.
pub(crate) fn allocation_view_for(
    store: &Store,
    viewer: TenantId,
    id: AllocationId,
) -> Option<AllocationView> {
    let pool = store.pool(store.allocation(id).pool);
    (pool.tenant == viewer || pool.spec.shared_with.allows(tenant_name(store, viewer)))
        .then(|| allocation_view(store, id))
}
