//! Ends a claim's allocation when the claim is released or its lease expires.
//!
//! If a grace period applies, the allocation record stays until that period ends. The history record is written when
//! the allocation record is removed.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::{
    Allocation, AllocationId, Claim, EndedAllocation, EndedHolder, GracePeriod, Holder, Lifecycle,
    Pool, PoolId, seconds_to_ms,
};
use crate::state::class_rules::claims::{check_no_range_claim, retain_policy_seconds};
use crate::state::find::{claim_find, tenant_find_or_reject};
use crate::state::layout::holder_subnet_and_gateway;
use crate::state::pools::closing::check_pool_open;
use crate::state::pools::delete::{first_pool_holders, pool_delete_commit};
use crate::state::pools::dhcp::check_no_leased_range;
use crate::state::pools::former_expiry::outside_former_addresses_expire;
use crate::state::pools::reserved::remove_allocation_reserving_excluded;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::count_limit_check;
use crate::state::views::claims::{
    claim_not_found_rejection, claim_view, claim_view_by_id, ended_claim_view,
};
use crate::types::{
    CASCADE_POOLS_MAX, ClaimRelease, ClaimView, EndReason, EventKind, FreedBy, NetworkConfig,
    Outcome, Phase, PoolLifecycle, ReclaimPolicy, Rejection, len_to_u64,
};

/// What a release request does.
enum ReleaseDecision {
    /// The release ends this allocation.
    Release(AllocationId),
    /// The allocation has already ended.
    AlreadyEnded(Box<ClaimView>),
}

pub(crate) fn claim_release(
    txn: &mut Txn<'_>,
    release: &ClaimRelease,
) -> Result<Outcome, Rejection> {
    match release_decide(txn.store(), release)? {
        ReleaseDecision::AlreadyEnded(view) => Ok(Outcome::ClaimAlreadyReleased(view)),
        ReleaseDecision::Release(id) => {
            let mut view = Box::new(claim_view_by_id(txn.store(), id));
            if txn.store().allocation(id).is_range_claim() {
                range_claim_release(txn, id)?;
            } else {
                release_commit(txn, id, EventKind::Released);
            }
            refresh_released_claim_view(txn.store(), id, &mut view);
            Ok(Outcome::ClaimReleased(view))
        }
    }
}

fn release_decide(store: &Store, release: &ClaimRelease) -> Result<ReleaseDecision, Rejection> {
    let tenant = tenant_find_or_reject(store, &release.tenant)?;
    let held = claim_find(store, tenant, &release.name);
    let current = held.map(|id| store.allocation(id).generation);
    if let Some(id) = held
        && release
            .generation
            .is_none_or(|given| Some(given) == current)
    {
        return Ok(ReleaseDecision::Release(id));
    }
    if let Some(given) = release.generation {
        if let Some(view) = ended_claim_view(store, tenant, &release.name, given) {
            return Ok(ReleaseDecision::AlreadyEnded(Box::new(view)));
        }
        if held.is_some() {
            return Err(Rejection::GenerationStale { given, current });
        }
    }
    Err(claim_not_found_rejection(store, tenant, &release.name))
}

/// Updates the view of a claim that was just released. If the block is in a grace period, the view is rebuilt from its
/// record. Otherwise the record is gone, and the view's fields are set to show that the block is free.
fn refresh_released_claim_view(store: &Store, id: AllocationId, view: &mut ClaimView) {
    let allocation = store.tables().allocations.get(id);
    let kept = allocation.filter(|allocation| allocation.generation == view.generation);
    if let Some((allocation, claim)) =
        kept.and_then(|allocation| Some((allocation, allocation.claim()?)))
    {
        *view = claim_view(store, allocation, claim);
        return;
    }
    view.phase = Phase::Released;
    view.expires_at_ms = None;
    view.expiring_since_ms = None;
    view.released_at_ms = Some(store.clock().wall_ms());
    view.reclaim_at_ms = Some(store.clock().wall_ms());
    view.revision = store.meta().revision;
    view.network_config = NetworkConfig::default();
    view.vlan = None;
}

/// Ends a claim's allocation, which starts a grace period or frees the block. `kind` is the reason.
pub(crate) fn release_commit(txn: &mut Txn<'_>, id: AllocationId, kind: EventKind) {
    let allocation = txn.store().allocation(id);
    let claim = allocation
        .claim()
        .expect("the allocation belongs to a claim");
    match grace_period_seconds(txn.store(), claim, txn.store().pool(allocation.pool)) {
        Some(0) => allocation_free_commit(txn, id, kind),
        kept_for => grace_period_begin(txn, id, kind, kept_for),
    }
}

/// Ends a claim's allocation, and keeps its block for `kept_for` seconds. With `None`, the block is kept until it is
/// reclaimed.
pub(super) fn grace_period_begin(
    txn: &mut Txn<'_>,
    id: AllocationId,
    kind: EventKind,
    kept_for: Option<u32>,
) {
    let revision = txn.ensure_command_revision();
    let store = txn.store();
    let allocation = store.allocation(id);
    let claim = allocation
        .claim()
        .expect("the allocation belongs to a claim");
    let now_ms = store.clock().now_ms();
    let reclaim_ms = kept_for.map(|grace| now_ms.saturating_add(seconds_to_ms(grace)));
    let pool = allocation.pool;
    let kept = GracePeriod {
        released_at_ms: store.clock().wall_ms(),
        expired: kind == EventKind::Expired,
        reclaim_ms,
        // Use the number of the release's event as the serial, because event numbers are unique.
        serial: store.tables().events.next_sequence_number(),
        moved: false,
    };
    let lifecycle = Lifecycle {
        lease: None,
        kept: Some(kept),
        ..allocation.lifecycle_copy_for_update()
    };
    let claim = Claim {
        lifecycle: Some(Arc::new(lifecycle)),
        ..claim.clone()
    };
    let allocation = Allocation {
        phase: Phase::Released,
        revision,
        holder: Holder::Claim(claim),
        ..allocation.clone()
    };
    txn.allocation_replace(id, allocation);
    txn.mark_allocations_changed(pool);
    txn.event_push(txn.store().build_claim_event(kind, id, false));
}

/// Whether the allocation's block becomes free when its time is up: the allocation is in a grace period, or no grace
/// period follows its lease.
pub(super) fn is_freed_at_next_deadline(store: &Store, id: AllocationId) -> bool {
    let allocation = store.allocation(id);
    let pool = store.pool(allocation.pool);
    allocation.grace_period().is_some()
        || allocation
            .claim()
            .is_some_and(|claim| grace_period_seconds(store, claim, pool) == Some(0))
}

/// Removes an allocation and frees its block, without a grace period or at the end of one. `kind` is the reason.
pub(crate) fn allocation_free_commit(txn: &mut Txn<'_>, id: AllocationId, kind: EventKind) {
    txn.ensure_command_revision();
    let store = txn.store();
    let new_event = store.build_claim_event(kind, id, true);
    let pool = store.allocation(id).pool;
    let ended = build_ended_allocation(txn, id, kind);
    txn.push_ended_allocation(ended);
    if txn.store().allocation(id).is_range_claim() {
        txn.allocation_remove(id);
    } else {
        remove_allocation_reserving_excluded(txn, id);
    }
    txn.mark_allocations_changed(pool);
    txn.event_push(new_event);
    outside_former_addresses_expire(txn, pool);
}

/// Builds the history record of an allocation that is being removed. `kind` is the reason.
pub(super) fn build_ended_allocation(
    txn: &mut Txn<'_>,
    id: AllocationId,
    kind: EventKind,
) -> EndedAllocation {
    let space = txn.intern_pool_space(txn.store().allocation(id).pool);
    let store = txn.store();
    let allocation = store.allocation(id);
    let claim = allocation.claim().expect("it is a claim's holding");
    let kept = allocation.grace_period();
    let tenant = store.tenant(claim.tenant);
    let pool = store.pool(allocation.pool);
    let (subnet, gateway) = holder_subnet_and_gateway(pool, allocation.block);
    EndedAllocation {
        block: allocation.block,
        subnet_length: subnet.length(),
        gateway,
        returned: allocation.returned,
        generation: allocation.generation,
        revision: kept.map_or(store.meta().revision, |_| allocation.revision),
        gone: store.meta().revision,
        reason: if kept.map_or(kind == EventKind::Expired, |kept| kept.expired) {
            EndReason::Expired
        } else {
            EndReason::Released
        },
        freed: match kind {
            EventKind::Returned => Some(FreedBy::Return),
            EventKind::Reclaimed => Some(FreedBy::Reclaim),
            _ => None,
        },
        allocated_at_ms: allocation.allocated_at_ms,
        until_ms: kept.map_or(store.clock().wall_ms(), |kept| kept.released_at_ms),
        tenant_serial: tenant.serial,
        tenant: tenant.text,
        pool_tenant: store.tenant(pool.tenant).text,
        pool: pool.text,
        space,
        holder: EndedHolder::Claim {
            asked: claim.asked,
            name: claim.name.clone(),
            extras: claim.extras.clone(),
            lifecycle: claim.lifecycle.clone(),
        },
    }
}

/// A claim's effective grace period in seconds; `None` if an operator must reclaim the block.
pub(super) fn grace_period_seconds(store: &Store, claim: &Claim, pool: &Pool) -> Option<u32> {
    let asked = claim.requested_lifecycle();
    // Ignore the pool's settings for a reservation or a claim that holds a whole pool, because neither has a grace
    // period.
    let pool_lifecycle = if claim.asked.reservation || claim.holds_carved_pool() {
        PoolLifecycle::default()
    } else {
        pool.spec.lifecycle
    };
    match asked
        .reclaim_policy
        .unwrap_or_else(|| pool_lifecycle.policy())
    {
        ReclaimPolicy::Retain => retain_policy_seconds(store, claim.class_choice(), pool),
        ReclaimPolicy::Delete => Some(
            asked
                .grace_seconds
                .unwrap_or_else(|| pool_lifecycle.grace()),
        ),
    }
}

/// Ends a range claim, and deletes its pool and the carved pools below that pool. The release is rejected if any of
/// these pools holds anything else.
fn range_claim_release(txn: &mut Txn<'_>, id: AllocationId) -> Result<(), Rejection> {
    let store = txn.store();
    // Each pool is listed after its parent, so deleting in reverse order removes the children first.
    let mut pools = Vec::from([store.allocation(id).pool]);
    let mut next = 0_usize;
    while let Some(pool) = pools.get(next).copied() {
        if next > 0 {
            check_no_range_claim(store, pool)?;
        }
        pools.extend(carved_children_or_reject(store, pool)?);
        count_limit_check("pools", len_to_u64(pools.len()), CASCADE_POOLS_MAX.into())?;
        next = next.saturating_add(1);
    }
    allocation_free_commit(txn, id, EventKind::Released);
    for pool in pools.into_iter().rev() {
        pool_delete_commit(txn, pool);
    }
    Ok(())
}

/// Returns the pool's children. Rejects a pool that is closed, or has a DHCP range, a claim, a released block, or a
/// child that is not a carved pool of the same tenant.
fn carved_children_or_reject(store: &Store, id: PoolId) -> Result<Vec<PoolId>, Rejection> {
    let (pool, held) = (store.pool(id), &store.pool_index(id).usage);
    // A closed pool must not be deleted, because the backup may lack blocks that are in use.
    check_pool_open(pool)?;
    check_no_leased_range(pool)?;
    let children: Vec<PoolId> = held.child_pools.keys().copied().collect();
    let is_carved = |child: &PoolId| {
        let child = store.pool(*child);
        child.tenant == pool.tenant && child.spec.carved_for.is_some()
    };
    let claims = held.claims.allocated.saturating_add(held.claims.released);
    if claims == 0 && children.iter().all(is_carved) {
        return Ok(children);
    }
    Err(Rejection::PoolInUse {
        pool: pool.spec.name.clone(),
        claims,
        children: len_to_u64(children.len()),
        holders: first_pool_holders(store, id),
    })
}
