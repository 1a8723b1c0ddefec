//! The load balancer controllers that share a pool.
//!
//! Pools list their controllers in advance, because a backup has no trace of a Kubernetes cluster that got its first
//! address after the backup was taken.
//!
//! 1. A claim of the manager `LoadBalancers` needs a pool that lists its controller, or has an ancestor that does.
//! 2. No command opens a closed pool until each of those controllers has reported without conflicts.
//! 3. Reports belong to a tenant, so a list counts only in the pools and for the claims of its own tenant.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::{Pool, PoolId, TenantId};
use crate::state::store::Store;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::state::store::txn::Txn;
use crate::state::validation::{invalid_field_rejection, plan_blocked_rejection};
use crate::types::{ClaimSpec, Manager, Name, Rejection};

/// Checks that the pool or an ancestor lists the controller of a `LoadBalancers` claim (invariant 1 of this module).
pub(crate) fn check_controller_listed(
    store: &Store,
    claim: &ClaimSpec,
    pool: &Pool,
) -> Result<(), Rejection> {
    if claim.manager != Some(Manager::LoadBalancers) {
        return Ok(());
    }
    let Some(controller) = Manager::controller(claim.manager, claim.owner.as_ref()) else {
        let allowed = String::from("an owner that starts with the controller's name");
        return Err(invalid_field_rejection("owner", "is missing", allowed));
    };
    if claim.tenant != pool.spec.tenant {
        let allowed = String::from("for LoadBalancers, a pool of the claim's tenant");
        return Err(invalid_field_rejection(
            "pool",
            "belongs to another tenant",
            allowed,
        ));
    }
    if controllers_of(store, pool).any(|listed| listed.as_str() == controller) {
        return Ok(());
    }
    let name = &pool.spec.name;
    Err(invalid_field_rejection(
        "pool",
        &format!("{name} does not list the controller {controller}"),
        format!("a pool that does, after `ipamctl pool edit {name} --add-controller {controller}`"),
    ))
}

/// Checks that every load balancer controller of a closed pool has reported without conflicts (invariant 2 of this
/// module).
pub(super) fn check_controllers_reported(store: &Store, pool: &Pool) -> Result<(), Rejection> {
    if !pool.is_closed() {
        return Ok(());
    }
    let reports = &store.tenant(pool.tenant).reports;
    let awaited: BTreeSet<&str> = controllers_of(store, pool)
        .filter(|name| reports.get(*name).is_none_or(|report| report.conflicts > 0))
        .map(Name::as_str)
        .collect();
    if awaited.is_empty() {
        return Ok(());
    }
    Err(plan_blocked_rejection(format!(
        "The pool {}/{} stays closed until these controllers have reported without conflicts: {}. \
         See `ipamctl cluster recover --status`. If a cluster is gone, use `ipamctl pool edit --remove-controller`.",
        pool.spec.tenant,
        pool.spec.name,
        Vec::from_iter(awaited).join(", "),
    )))
}

/// Whether `name` is a load balancer controller of one of the tenant's closed pools. Walks through all pools.
pub(crate) fn is_controller_of_closed_pool(store: &Store, tenant: TenantId, name: &Name) -> bool {
    store.tables().pools.iter().any(|(_, pool)| {
        pool.tenant == tenant
            && pool.is_closed()
            && controllers_of(store, pool).any(|controller| controller == name)
    })
}

/// Discards the recovery reports of a new pool's load balancer controllers if the pool starts closed. A report says
/// nothing about a pool that was created after the report.
pub(super) fn discard_reports_of_controllers(txn: &mut Txn<'_>, id: PoolId) {
    let store = txn.store();
    let pool = store.pool(id);
    if !pool.is_closed() || controllers_of(store, pool).next().is_none() {
        return;
    }
    let (tenant, mut record) = (pool.tenant, store.tenant(pool.tenant).clone());
    for name in controllers_of(store, pool) {
        Arc::make_mut(&mut record.reports).remove(name);
    }
    txn.tenant_replace(tenant, record);
}

/// The load balancer controllers that a pool or an ancestor of the same tenant lists. A name may repeat.
pub(super) fn controllers_of<'s>(
    store: &'s Store,
    pool: &'s Pool,
) -> impl Iterator<Item = &'s Name> {
    pool_and_ancestors(store.tables(), pool)
        .take_while(|above| above.tenant == pool.tenant)
        .flat_map(|above| &above.spec.controllers)
}
