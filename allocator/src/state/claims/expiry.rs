//! Expires leases and grace periods by the log clock, and lets an operator reclaim a released block early. The command
//! that expires them also deletes empty pools and frees former DHCP ranges when their deadlines have passed.
//!
//! Nothing expires before its deadline. An overdue allocation stays in effect until a command processes it.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::iter;

use crate::planted_bugs::{Bug, planted};
use crate::record::{
    Allocation, AllocationId, Closure, Holder, Lease, PoolId, TenantId, seconds_to_ms,
};
use crate::rules::VersionedRule;
use crate::state::find::{containment_chains, pool_find_or_reject, tenant_find_or_reject};
use crate::state::pools::delete::pool_delete_commit;
use crate::state::pools::former_expiry::{expire_former_dhcp_ranges, reclaim_former_addresses};
use crate::state::store::txn::{RequestActor, Txn};
use crate::state::store::{State, Store};
use crate::state::views::pools::pool_view;
use crate::state::views::{allocation_view, reservation_kind};
use crate::types::{
    AllocationReclaim, ClaimSpec, ComingFree, EXPIRE_HOLDS_MAX, EventKind, ExclusionKind, Name,
    Outcome, Prefix, ReclaimPolicy, Rejection, ReservedAs,
};

use super::lifecycle::update_allocation_lifecycle;
use super::pool_selection::claim_candidate_pools;
use super::release::{allocation_free_commit, is_freed_at_next_deadline, release_commit};

/// Maximum number of overdue allocations that a request ends in one full pool to make room. This is called a *sweep*.
const EXPIRY_SWEEP_ENDED_MAX: usize = 64;
/// Maximum number of a pool's allocations that are examined in the search for blocks that become free at their next
/// deadline. Not every deadline frees a block, because a grace period may follow an expired lease.
const EXPIRY_SWEEP_EXAMINED_MAX: usize = 1_000;
/// Maximum number of overdue allocations that one command may end and then restore, because ending them made no room in
/// a full pool.
const EXPIRY_SWEEP_ROLLED_BACK_MAX: usize = 256;

/// The minimum time by which the end of a claim lease or grace period is postponed while its pool is closed.
const EXPIRY_POSTPONEMENT_MIN_MS: u64 = 10_000;

/// The actor recorded for expirations.
const EXPIRY_ACTOR: RequestActor<'static> = RequestActor {
    actor: "",
    source: "clock",
};

/// Returns the earliest deadline of an allocation, an empty pool or a former DHCP range, or `None` if there is none.
/// Implements [`State::next_due_ms`](crate::State::next_due_ms).
pub(crate) fn next_due_ms(store: &Store) -> Option<u64> {
    let allocation = store
        .index()
        .lifecycle
        .earliest_deadline_allocation(store.tables());
    let allocation = allocation.and_then(|id| store.allocation(id).next_deadline_ms());
    let pool = store.index().empty_pools.first().map(|(due_ms, _)| *due_ms);
    let range = store
        .index()
        .dhcp_deadlines
        .first()
        .map(|(due_ms, _)| *due_ms);
    [allocation, pool, range].into_iter().flatten().min()
}

/// Processes up to `holds_max` overdue deadlines: first those of allocations, then of empty pools, then of former DHCP
/// ranges. Within each kind, the earliest deadline comes first.
pub(crate) fn process_overdue_deadlines(txn: &mut Txn<'_>, holds_max: u32) -> Outcome {
    for _ in 0..holds_max.min(EXPIRE_HOLDS_MAX) {
        if let Some(id) = first_overdue_allocation(txn.store()) {
            process_overdue_allocation(txn, id);
        } else if let Some(id) = first_overdue_empty_pool(txn.store()) {
            txn.with_actor(EXPIRY_ACTOR, |txn| {
                pool_delete_commit(txn, id);
            });
        } else if let Some((due_ms, id)) = first_overdue_dhcp_range(txn.store()) {
            txn.with_actor(EXPIRY_ACTOR, |txn| {
                expire_former_dhcp_ranges(txn, id, due_ms);
            });
        } else {
            break;
        }
    }
    let next_due_ms = next_due_ms(txn.store());
    txn.swept_mut().more =
        next_due_ms.is_some_and(|due_ms| has_deadline_passed(txn.store(), due_ms));
    Outcome::Expired(*txn.swept_mut())
}

fn first_overdue_allocation(store: &Store) -> Option<AllocationId> {
    let id = store
        .index()
        .lifecycle
        .earliest_deadline_allocation(store.tables())?;
    let due_ms = store.allocation(id).next_deadline_ms();
    due_ms
        .is_some_and(|due_ms| has_deadline_passed(store, due_ms))
        .then_some(id)
}

/// The empty child pool that is next due for deletion, if one is due now.
fn first_overdue_empty_pool(store: &Store) -> Option<PoolId> {
    let (due_ms, id) = store.index().empty_pools.first()?;
    has_deadline_passed(store, *due_ms).then_some(*id)
}

/// The earliest deadline of a former DHCP range, and the range's pool. `None` if no such deadline has passed.
fn first_overdue_dhcp_range(store: &Store) -> Option<(u64, PoolId)> {
    store
        .index()
        .dhcp_deadlines
        .first()
        .copied()
        .filter(|(due_ms, _)| has_deadline_passed(store, *due_ms))
}

/// Whether a log clock deadline has passed. The clock's timestamps are truncated to milliseconds, so the deadline's own
/// millisecond must be over too; otherwise a lease could end early.
fn has_deadline_passed(store: &Store, at_ms: u64) -> bool {
    let early_ms = u64::from(planted(Bug::EndedATickEarly));
    at_ms < store.clock().now_ms().saturating_add(early_ms)
}

/// A pool's overdue allocations whose end frees their blocks, the earliest first.
fn freeable_overdue_allocations(store: &Store, pool: PoolId) -> impl Iterator<Item = AllocationId> {
    store
        .index()
        .lifecycle
        .pool_allocations_by_expiry(store.tables(), pool)
        .take_while(|id| is_allocation_expired(store, *id))
        .take(EXPIRY_SWEEP_EXAMINED_MAX)
        .filter(|id| is_freed_at_next_deadline(store, *id))
        .take(EXPIRY_SWEEP_ENDED_MAX)
}

impl State {
    /// Estimates when a full pool will have a free block of this length again.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn coming_free(
        &self,
        tenant: &Name,
        pool: &Name,
        length: u8,
    ) -> Result<ComingFree, Rejection> {
        let store = &self.store;
        let pool = pool_find_or_reject(store, tenant, pool)?;
        let end_ms = next_block_free_at_ms(store, pool, length);
        Ok(ComingFree {
            kept: pool_view(store, pool).claims.released,
            at_ms: end_ms.map(|end_ms| store.clock().earliest_wall_ms_at(end_ms)),
        })
    }
}

/// Returns the log clock time at which a block of this length becomes free in the pool, possibly because several
/// smaller blocks become free. Returns `None` if none of the examined deadlines frees a block of this length.
fn next_block_free_at_ms(store: &Store, pool: PoolId, length: u8) -> Option<u64> {
    let ends = store
        .index()
        .lifecycle
        .pool_allocations_by_expiry(store.tables(), pool);
    let ends = ends.take(EXPIRY_SWEEP_EXAMINED_MAX);
    // Maps each block of at least the wanted size to the number of its allocations that will end, and to their latest
    // deadline.
    let mut rooms: BTreeMap<Prefix, (usize, u64)> = BTreeMap::new();
    for id in ends.filter(|id| is_freed_at_next_deadline(store, *id)) {
        let allocation = store.allocation(id);
        let is_enough = allocation.block.length() <= length;
        let room = if is_enough {
            Some(allocation.block)
        } else {
            Prefix::around(allocation.block.first(), length)
        };
        if let (Some(room), Some(end_ms)) = (room, allocation.lease_or_grace_end_ms()) {
            let (ends, last_ms) = rooms.entry(room).or_default();
            *ends = ends.saturating_add(1);
            *last_ms = end_ms.max(*last_ms);
        }
        // Stop at the first allocation that is large enough by itself. The remaining allocations end no earlier, so
        // they cannot free a block sooner.
        if is_enough {
            break;
        }
    }
    let index = store.pool_index(pool);
    let is_whole = |room: &Prefix, ends: usize| {
        let (nodes, tables) = (&store.index().nodes, store.tables());
        let holders =
            index.allocated_blocks_overlapping(nodes, tables, iter::once(room), ends, |_| true);
        holders.len() == ends
    };
    let whole = rooms
        .iter()
        .filter(|(room, (ends, _))| is_whole(room, *ends));
    whole.map(|(_, (_, last_ms))| *last_ms).min()
}

fn is_allocation_expired(store: &Store, id: AllocationId) -> bool {
    let end_ms = store.allocation(id).lease_or_grace_end_ms();
    end_ms.is_some_and(|end_ms| has_deadline_passed(store, end_ms))
}

/// Processes an allocation whose deadline has passed: postpones its end, warns that its lease is expiring, or ends its
/// lease or grace period. A lease that has already expired gets no warning.
fn process_overdue_allocation(txn: &mut Txn<'_>, id: AllocationId) {
    txn.with_actor(EXPIRY_ACTOR, |txn| {
        if let Some(end_ms) = postponed_expiry_ms(txn.store(), id) {
            postpone_expiry(txn, id, end_ms);
        } else if !is_allocation_expired(txn.store(), id) {
            let wall_ms = txn.store().clock().wall_ms();
            update_allocation_lifecycle(txn, id, EventKind::Expiring, |_, lifecycle| {
                if let Some(lease) = &mut lifecycle.lease {
                    lease.told_at_ms = Some(wall_ms);
                }
            });
            let swept = txn.swept_mut();
            swept.expiring = swept.expiring.saturating_add(1);
        } else if txn.store().allocation(id).grace_period().is_some() {
            allocation_free_commit(txn, id, EventKind::Reclaimed);
            let swept = txn.swept_mut();
            swept.reclaimed = swept.reclaimed.saturating_add(1);
        } else {
            release_commit(txn, id, EventKind::Expired);
            let swept = txn.swept_mut();
            swept.expired = swept.expired.saturating_add(1);
        }
    });
}

/// Returns the new end of a due lease or grace period, or `None` if no restore postpones the end. Nothing ends in a
/// closed pool. Holders cannot renew while the pool is closed, so each lease lasts at least its full length from the
/// time at which the pool opens.
fn postponed_expiry_ms(store: &Store, id: AllocationId) -> Option<u64> {
    let allocation = store.allocation(id);
    let ttl_ms = allocation
        .lease()
        .map(|lease| seconds_to_ms(lease.ttl_seconds));
    match store.pool(allocation.pool).closure {
        Closure::Never => None,
        Closure::Closed { .. } => {
            let wait_ms = ttl_ms.unwrap_or(0).max(EXPIRY_POSTPONEMENT_MIN_MS);
            Some(store.clock().now_ms().saturating_add(wait_ms))
        }
        Closure::Reopened { at_ms, .. } => {
            let end_ms = at_ms.saturating_add(ttl_ms?);
            (Some(end_ms) > allocation.lease_or_grace_end_ms()).then_some(end_ms)
        }
    }
}

/// Moves the end of a lease or grace period. No event is recorded, and the allocation keeps its revision.
fn postpone_expiry(txn: &mut Txn<'_>, id: AllocationId, end_ms: u64) {
    txn.ensure_command_revision();
    let mut allocation = txn.store().allocation(id).clone();
    if let Holder::Claim(claim) = &mut allocation.holder
        && let Some(lifecycle) = claim.lifecycle.as_mut().map(Arc::make_mut)
    {
        lifecycle.lease = lifecycle.lease.map(|lease| Lease {
            expires_ms: end_ms,
            told_at_ms: None,
            ..lease
        });
        if let Some(kept) = &mut lifecycle.kept {
            kept.reclaim_ms = Some(end_ms);
        }
    }
    txn.allocation_replace(id, allocation);
}

/// Runs `attempt` and, if it finds a pool full, ends that pool's overdue allocations and retries. If the retry fails
/// too, the allocations are restored, so the rejection changes nothing.
pub(crate) fn with_expiry_sweep(
    txn: &mut Txn<'_>,
    attempt: impl Fn(&mut Txn<'_>) -> Result<Outcome, Rejection>,
) -> Result<Outcome, Rejection> {
    let refused = match attempt(txn) {
        Err(refused @ Rejection::PoolExhausted { .. }) => refused,
        other => return other,
    };
    let pool = match &refused {
        Rejection::PoolExhausted { tenant, pool, .. } => {
            pool_find_or_reject(txn.store(), tenant, pool).ok()
        }
        _ => None,
    };
    sweep_expired_and_retry(txn, pool, refused, &attempt)
}

/// Runs `attempt` and, if it finds a pool full, ends overdue allocations and retries, like `with_expiry_sweep`. A claim
/// may have tried several pools, so this goes through the pools of `claim_candidate_pools` in order, until the claim
/// succeeds.
pub(crate) fn claim_with_expiry_sweep(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    attempt: impl Fn(&mut Txn<'_>) -> Result<Outcome, Rejection>,
) -> Result<Outcome, Rejection> {
    let refused = match attempt(txn) {
        Err(refused @ Rejection::PoolExhausted { .. }) => refused,
        other => return other,
    };
    let pools = claim_candidate_pools(txn.store(), txn.pool_limit(), spec)?;
    sweep_expired_and_retry(txn, pools, refused, &attempt)
}

/// Ends overdue allocations pool by pool, in deadline order, until `attempt` succeeds. Allocations with the same
/// deadline end together. If ending a pool's allocations does not help, they are restored. Returns `refused` if
/// `attempt` never succeeds.
fn sweep_expired_and_retry(
    txn: &mut Txn<'_>,
    pools: impl IntoIterator<Item = PoolId>,
    refused: Rejection,
    attempt: &impl Fn(&mut Txn<'_>) -> Result<Outcome, Rejection>,
) -> Result<Outcome, Rejection> {
    for pool in pools {
        let room = EXPIRY_SWEEP_ROLLED_BACK_MAX.saturating_sub(txn.swept_rolled_back());
        let allocations: Vec<AllocationId> = freeable_overdue_allocations(txn.store(), pool)
            .take(room)
            .collect();
        if allocations.is_empty() {
            continue;
        }
        let savepoint = txn.savepoint();
        let end_ms = |id: &AllocationId| txn.store().allocation(*id).lease_or_grace_end_ms();
        let moments: Vec<&[AllocationId]> = allocations
            .chunk_by(|previous, next| end_ms(previous) == end_ms(next))
            .collect();
        for moment in moments {
            for id in moment {
                process_overdue_allocation(txn, *id);
            }
            if let Ok(outcome) = attempt(txn) {
                txn.savepoint_commit(&savepoint);
                return Ok(outcome);
            }
        }
        txn.savepoint_rollback(&savepoint);
        txn.count_swept_rolled_back(allocations.len());
    }
    Err(refused)
}

pub(crate) fn allocation_reclaim(
    txn: &mut Txn<'_>,
    reclaim: &AllocationReclaim,
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let id = find_allocation_to_reclaim(store, reclaim)?;
    let view = allocation_view(store, id);
    let allocation = store.allocation(id);
    if allocation.grace_period().is_some() {
        allocation_free_commit(txn, id, EventKind::Reclaimed);
    } else if is_former_address(txn.store(), allocation) {
        reclaim_former_addresses(txn, allocation.pool, allocation.block.into())?;
    } else {
        return Err(Rejection::NotReleased {
            held: Box::new(view),
        });
    }
    Ok(Outcome::AllocationReclaimed(Box::new(view)))
}

/// Finds the allocation to reclaim. A block can be allocated at several levels of the pool tree, so the request's
/// generation selects the allocation.
fn find_allocation_to_reclaim(
    store: &Store,
    reclaim: &AllocationReclaim,
) -> Result<AllocationId, Rejection> {
    let tenant = tenant_find_or_reject(store, &reclaim.tenant)?;
    let mut exact = containment_chains(store, tenant, &reclaim.space, reclaim.cidr)
        .flat_map(|(_, allocations)| allocations.into_iter().rev())
        .filter(|id| {
            let allocation = store.allocation(*id);
            allocation.block == reclaim.cidr && tenant_may_reclaim(store, tenant, allocation)
        })
        .peekable();
    let Some(innermost) = exact.peek().copied() else {
        return Err(Rejection::AllocationNotFound {
            tenant: reclaim.tenant.clone(),
            space: reclaim.space.clone(),
            cidr: reclaim.cidr,
        });
    };
    let matching = exact.find(|id| store.allocation(*id).generation == reclaim.generation);
    let Some(id) = matching else {
        return Err(Rejection::GenerationStale {
            given: reclaim.generation,
            current: Some(store.allocation(innermost).generation),
        });
    };
    Ok(id)
}

/// Whether the tenant may reclaim the allocation. The pool's tenant may reclaim any block. Another tenant may reclaim
/// the old block of its own moved claim, if only the move keeps that block from being free.
fn tenant_may_reclaim(store: &Store, tenant: TenantId, allocation: &Allocation) -> bool {
    let pool = store.pool(allocation.pool);
    let lifecycle = &pool.spec.lifecycle;
    let is_kept_by_move = allocation.grace_period().is_some_and(|kept| {
        kept.moved
            && lifecycle.policy() != ReclaimPolicy::Retain
            && (kept.reclaim_ms.is_none() || lifecycle.grace() == 0)
    });
    pool.tenant == tenant
        || (store.is_rule_active(VersionedRule::GuestsReclaimMovedBlocks)
            && is_kept_by_move
            && allocation
                .claim()
                .is_some_and(|claim| claim.tenant == tenant))
}

/// Whether the allocation is the pool's reservation of a former DHCP range or a former address, such as a gateway.
fn is_former_address(store: &Store, allocation: &Allocation) -> bool {
    let mut exclusions = store.pool(allocation.pool).spec.exclude.iter();
    allocation.is_pool_reservation()
        && (reservation_kind(store, allocation) == ReservedAs::FormerDhcpRange
            || exclusions.any(|exclusion| {
                matches!(exclusion.kind, ExclusionKind::Former(_))
                    && exclusion.range() == allocation.block.into()
            }))
}

pub(crate) fn clock_advance_for_test(txn: &mut Txn<'_>, ms: u64) -> Outcome {
    if ms > 0 {
        txn.ensure_command_revision();
        txn.advance_clock_for_test(ms);
    }
    Outcome::ClockAdvanced {
        advanced_ms: txn.store().clock().advanced_ms(),
    }
}
