//! Converts stored records into the view types that queries and commands return.

pub(super) mod claims;
pub(super) mod pools;

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::sync::Arc;

use crate::record::{
    Allocation, AllocationId, Event, GracePeriod, Holder, InternedStringId, Pool, TenantId,
};
use crate::rules::VersionedRule;
use crate::types::{
    AllocationView, Asker, Name, NetworkConfig, ReservedAs, TenantSpec, TenantView, VLAN_KEY,
};

use super::find::{tenant_and_pool_name, tenant_name};
use super::store::Store;
use super::store::index::gateways::pool_and_ancestors;
use super::store::index::vlans::effective_vlan;

/// Converts an interned string back into the name that it was made from.
pub(super) fn interned_name(store: &Store, id: InternedStringId) -> Name {
    Name::new(store.tables().text(id)).expect("the text was a name when it was interned")
}

pub(super) fn tenant_view(store: &Store, id: TenantId) -> TenantView {
    let tenant = store.tenant(id);
    TenantView {
        spec: TenantSpec::clone(&tenant.spec),
        usage: store.index().tenant_usage(id).copied().unwrap_or_default(),
        revision: tenant.revision,
        created_at_ms: tenant.created_at_ms,
        updated_at_ms: tenant.updated_at_ms,
    }
}

/// The effective VLAN ID of the first pool of `lineage`, which is a pool and its ancestors. `None` if the pool has no
/// VLAN, and before `PoolsHaveVlans` is active, because older nodes could not decode the ID in a result.
pub(super) fn vlan_for_view<'p>(
    store: &Store,
    lineage: impl Iterator<Item = &'p Pool>,
) -> Option<u16> {
    effective_vlan(lineage).filter(|_| store.is_rule_active(VersionedRule::PoolsHaveVlans))
}

/// Why a pool has reserved this block itself, such as for a gateway or an exclusion.
pub(super) fn reservation_kind(store: &Store, reservation: &Allocation) -> ReservedAs {
    let why = store
        .pool_index(reservation.pool)
        .policy
        .reserved(reservation.block);
    why.map_or(ReservedAs::Exclusion, |cause| cause.kind)
}

fn reclaim_at_ms(store: &Store, kept: Option<&GracePeriod>) -> Option<u64> {
    Some(store.clock().earliest_wall_ms_at(kept?.reclaim_ms?))
}

pub(super) fn allocation_view(store: &Store, id: AllocationId) -> AllocationView {
    let allocation = store.allocation(id);
    let pool = store.pool(allocation.pool);
    let (claim, child, reason, owner) = match &allocation.holder {
        Holder::Claim(claim) => {
            let names = (tenant_name(store, claim.tenant).clone(), claim.name.clone());
            (Some(names), None, None, claim.owner().cloned())
        }
        Holder::Child { pool } => {
            let owner = store.pool(*pool).spec.owner.clone();
            (None, Some(tenant_and_pool_name(store, *pool)), None, owner)
        }
        Holder::Reservation { reason } => {
            let reason = Some(&**reason).filter(|reason| !reason.is_empty());
            (None, None, reason.map(String::from), None)
        }
    };
    AllocationView {
        cidr: allocation.block,
        space: pool.space.clone(),
        tenant: pool.spec.tenant.clone(),
        pool: pool.spec.name.clone(),
        purpose: allocation.purpose(),
        claim,
        child,
        reason,
        owner,
        phase: allocation.phase,
        generation: allocation.generation,
        allocated_at_ms: allocation.allocated_at_ms,
        expires_at_ms: allocation
            .lease()
            .map(|lease| store.clock().earliest_wall_ms_at(lease.expires_ms)),
        released_at_ms: allocation.grace_period().map(|kept| kept.released_at_ms),
        reclaim_at_ms: reclaim_at_ms(store, allocation.grace_period()),
        revision: allocation.revision,
        reserved_as: match &allocation.holder {
            Holder::Reservation { .. }
                if store.is_rule_active(VersionedRule::GatewaysAreReserved) =>
            {
                Some(reservation_kind(store, allocation))
            }
            _ => None,
        },
    }
}

/// A pool's effective network configuration: each part is the pool's own or that of the nearest ancestor that sets
/// it.
pub(super) fn effective_network_config(store: &Store, pool: &Pool) -> NetworkConfig {
    inherited_network_config(pool_and_ancestors(store.tables(), pool))
}

/// Returns who requested the allocation with the given generation. `None` if the event that began the allocation is no
/// longer retained.
pub(super) fn allocation_start_requester(store: &Store, generation: u64) -> Option<Asker> {
    store
        .allocation_start_event(generation)
        .map(|event| requester_of_event(store, event))
}

pub(super) fn requester_of_event(store: &Store, event: &Event) -> Asker {
    Asker {
        actor: Box::from(store.tables().text(event.actor)),
        source: Box::from(store.tables().text(event.source)),
    }
}

/// The effective network configuration of the first pool of `lineage`, which is a pool and its ancestors. If the
/// network parameters come from an ancestor, the field `vlan` of a nearer pool overrides the parameter `vlan`.
pub(super) fn inherited_network_config<'p>(
    lineage: impl Iterator<Item = &'p Pool>,
) -> NetworkConfig {
    let (mut config, mut vlan) = (NetworkConfig::default(), None);
    for pool in lineage {
        config.inherit_unset_fields(&pool.spec.network_config);
        if config.has_all_fields() {
            break;
        }
        if config.parameters.is_none() {
            vlan = vlan.or(pool.spec.vlan.number());
        }
    }
    if let Some((id, parameters)) = vlan.zip(config.parameters.as_mut())
        && parameters.contains_key(VLAN_KEY)
    {
        Arc::make_mut(parameters).insert(VLAN_KEY.into(), id.to_string().into());
    }
    config
}
