//! Confirms claims, renews their leases, and checks their lifecycle settings.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use crate::record::{
    Allocation, AllocationId, Claim, Holder, Lease, Lifecycle, PreviousAllocationTimes,
};
use crate::state::find::{claim_find, tenant_find_or_reject};
use crate::state::pools::closing::check_pool_open;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::{first_differing_field, invalid_field_rejection};
use crate::state::views::claims::{claim_not_found_rejection, claim_view_by_id};
use crate::types::{
    ClaimConfirm, ClaimLifecycle, ClaimRenew, ClaimSpec, EventKind, Name, Outcome, Owner, Phase,
    PoolLifecycle, ReclaimPolicy, Rejection,
};

pub(crate) fn claim_confirm(
    txn: &mut Txn<'_>,
    confirm: &ClaimConfirm,
) -> Result<Outcome, Rejection> {
    let id = find_claim_checking_holder(
        txn.store(),
        &confirm.tenant,
        &confirm.name,
        confirm.owner.as_ref(),
        confirm.generation,
    )?;
    mark_allocation_in_use(txn, id);
    Ok(Outcome::ClaimConfirmed(Box::new(claim_view_by_id(
        txn.store(),
        id,
    ))))
}

pub(crate) fn mark_allocation_in_use(txn: &mut Txn<'_>, id: AllocationId) {
    if txn.store().allocation(id).phase != Phase::InUse {
        let (wall_ms, revision) = (txn.store().clock().wall_ms(), txn.ensure_command_revision());
        update_allocation_lifecycle(txn, id, EventKind::Confirmed, |phase, lifecycle| {
            *phase = Phase::InUse;
            (lifecycle.in_use_at_ms, lifecycle.in_use_revision) = (Some(wall_ms), Some(revision));
        });
    }
}

pub(crate) fn claim_renew(txn: &mut Txn<'_>, renew: &ClaimRenew) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let id = find_claim_checking_holder(
        store,
        &renew.tenant,
        &renew.name,
        renew.owner.as_ref(),
        renew.generation,
    )?;
    let allocation = store.allocation(id);
    if allocation.is_range_claim() {
        return Err(range_claim_field_rejection("ttlSeconds"));
    }
    let longest = store.pool(allocation.pool).spec.lifecycle.max_ttl_seconds;
    ttl_check(renew.ttl_seconds, longest)?;
    let required = longest.filter(|_| allocation.is_subject_to_policy());
    let present = allocation.lease().map(|lease| match longest {
        Some(longest) => lease.ttl_seconds.min(longest),
        None => lease.ttl_seconds,
    });
    let Some(ttl_seconds) = renew.ttl_seconds.or(present).or(required) else {
        return Err(invalid_field_rejection(
            "ttlSeconds",
            "the claim has no lease to renew",
            format!("1 to {}", u32::MAX),
        ));
    };
    let lease = Lease::new(ttl_seconds, store.clock().now_ms());
    update_allocation_lifecycle(txn, id, EventKind::Renewed, |_, lifecycle| {
        lifecycle.lease = Some(lease);
        if renew.ttl_seconds.is_some() {
            lifecycle.asked.ttl_seconds = renew.ttl_seconds;
        }
    });
    Ok(Outcome::ClaimRenewed(Box::new(claim_view_by_id(
        txn.store(),
        id,
    ))))
}

/// Finds the claim, and checks that its pool is open and that it has the owner and generation that the caller gave.
fn find_claim_checking_holder(
    store: &Store,
    tenant: &Name,
    name: &Name,
    owner: Option<&Owner>,
    generation: Option<u64>,
) -> Result<AllocationId, Rejection> {
    let tenant = tenant_find_or_reject(store, tenant)?;
    let id = claim_find(store, tenant, name)
        .ok_or_else(|| claim_not_found_rejection(store, tenant, name))?;
    let allocation = store.allocation(id);
    check_pool_open(store.pool(allocation.pool))?;
    if allocation.claim().and_then(Claim::owner) != owner {
        return Err(Rejection::NotTheHolder {
            claim: name.clone(),
        });
    }
    match generation {
        Some(given) if given != allocation.generation => Err(Rejection::GenerationStale {
            given,
            current: Some(allocation.generation),
        }),
        Some(_) | None => Ok(id),
    }
}

/// Updates an allocation's lifecycle fields and records an event.
pub(super) fn update_allocation_lifecycle(
    txn: &mut Txn<'_>,
    id: AllocationId,
    kind: EventKind,
    change: impl FnOnce(&mut Phase, &mut Lifecycle),
) {
    let revision = txn.ensure_command_revision();
    let mut allocation = txn.store().allocation(id).clone();
    let mut lifecycle = allocation.lifecycle_copy_for_update();
    let pool = allocation.pool;
    let Holder::Claim(claim) = &mut allocation.holder else {
        return;
    };
    change(&mut allocation.phase, &mut lifecycle);
    claim.lifecycle = Some(Arc::new(lifecycle));
    allocation.revision = revision;
    txn.allocation_replace(id, allocation);
    txn.mark_allocations_changed(pool);
    txn.event_push(txn.store().build_claim_event(kind, id, false));
}

/// The lifecycle fields of a new allocation; `None` if they all have their default values.
pub(super) fn initial_lifecycle(
    store: &Store,
    spec: &ClaimSpec,
    pool: &PoolLifecycle,
    past: Option<PreviousAllocationTimes>,
) -> Option<Arc<Lifecycle>> {
    let required = pool.max_ttl_seconds.filter(|_| !spec.reservation);
    let ttl_seconds = spec.lifecycle.ttl_seconds.or(required);
    let lifecycle = Lifecycle {
        asked: spec.lifecycle,
        lease: ttl_seconds.map(|ttl| Lease::new(ttl, store.clock().now_ms())),
        returned: past,
        grown_from: spec.grown_from,
        ..Lifecycle::default()
    };
    (lifecycle != Lifecycle::default()).then(|| Arc::new(lifecycle))
}

/// The lifecycle fields after an edit. A changed TTL starts a new lease now.
pub(super) fn lifecycle_after_edit(
    store: &Store,
    allocation: &Allocation,
    asked: &ClaimLifecycle,
) -> Arc<Lifecycle> {
    let mut lifecycle = allocation.lifecycle_copy_for_update();
    if lifecycle.asked.ttl_seconds != asked.ttl_seconds {
        let longest = store.pool(allocation.pool).spec.lifecycle.max_ttl_seconds;
        let required = longest.filter(|_| allocation.is_subject_to_policy());
        let ttl_seconds = asked.ttl_seconds.or(required);
        lifecycle.lease = ttl_seconds.map(|ttl| Lease::new(ttl, store.clock().now_ms()));
    }
    lifecycle.asked = *asked;
    Arc::new(lifecycle)
}

/// Checks a claim's lease and grace period against the pool's limits.
pub(crate) fn claim_lifecycle_check(
    reservation: bool,
    asked: &ClaimLifecycle,
    pool: &PoolLifecycle,
) -> Result<(), Rejection> {
    let kept = [
        ("graceSeconds", asked.grace_seconds.is_some()),
        ("reclaimPolicy", asked.reclaim_policy.is_some()),
    ];
    if let Some((field, _)) = kept.iter().find(|(_, stated)| reservation && *stated) {
        return Err(invalid_field_rejection(
            field,
            "a reservation has no grace period",
            String::from("absent beside purpose Reservation"),
        ));
    }
    ttl_check(asked.ttl_seconds, pool.max_ttl_seconds)?;
    if asked
        .grace_seconds
        .is_some_and(|grace| grace > pool.grace_max())
    {
        return Err(invalid_field_rejection(
            "graceSeconds",
            "it is above the pool's bound",
            format!("0 to {}", pool.grace_max()),
        ));
    }
    if asked.reclaim_policy == Some(ReclaimPolicy::Retain) && !pool.retain_allowed() {
        return Err(invalid_field_rejection(
            "reclaimPolicy",
            "the pool does not allow Retain",
            String::from("Delete or absent"),
        ));
    }
    Ok(())
}

/// Checks that a range claim, which holds a whole pool, requests no lease, grace period or reclaim policy. A range
/// claim cannot expire, because its release can be refused.
pub(crate) fn check_range_claim_lifecycle(asked: &ClaimLifecycle) -> Result<(), Rejection> {
    let stated = first_differing_field([
        ("ttlSeconds", asked.ttl_seconds.is_none()),
        ("graceSeconds", asked.grace_seconds.is_none()),
        ("reclaimPolicy", asked.reclaim_policy.is_none()),
    ]);
    stated.map_or(Ok(()), |field| Err(range_claim_field_rejection(field)))
}

/// The rejection of a field that a range claim cannot have.
pub(crate) fn range_claim_field_rejection(field: &str) -> Rejection {
    let allowed = String::from("only with target Block");
    invalid_field_rejection(field, "is set for a range claim", allowed)
}

/// Checks that a requested TTL is positive and within the pool's maximum.
fn ttl_check(asked: Option<u32>, longest: Option<u32>) -> Result<(), Rejection> {
    let longest = longest.unwrap_or(u32::MAX);
    match asked {
        Some(ttl) if ttl == 0 || ttl > longest => Err(invalid_field_rejection(
            "ttlSeconds",
            "it is outside of what the pool allows",
            format!("1 to {longest}"),
        )),
        Some(_) | None => Ok(()),
    }
}
