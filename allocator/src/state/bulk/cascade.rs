//! Cascading deletion of a pool, with the claims and child pools under it.
//!
//! A cascade removes only what was allocated at or before a given revision, and never another tenant's objects. Blocks
//! get no grace period, since their pool is being deleted, and blocks that are already in a grace period are freed too.
//! A request with a limit is one *step*, which may leave objects for the next request. The cost is proportional to the
//! number of allocations under the pool.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::record::{Allocation, AllocationId, Holder, Pool, PoolId, TenantId};
use crate::state::claims::release::allocation_free_commit;
use crate::state::find::pool_find_or_reject;
use crate::state::pools::delete::{REJECTION_HOLDERS_MAX, pool_delete_commit};
use crate::state::pools::legacy_guards::check_delete_keeps_gateways;
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::txn::Txn;
use crate::state::validation::{check_expected_revision, count_limit_check};
use crate::state::views::allocation_view;
use crate::types::{
    AllocationView, CASCADE_POOLS_MAX, EventKind, Outcome, PoolCascade, PoolCascaded, PoolSpec,
    PoolTally, RELEASE_BLOCKS_MAX, Rejection, len_to_u64,
};

use super::owner_release::{check_release_limit, check_revision_not_future, to_release_tallies};

/// An object that the cascade removes.
enum CascadeRemoval {
    /// A claim's allocation.
    Claim(AllocationId),
    /// An allocation in its grace period.
    GraceBlock(AllocationId),
    /// A child pool that has become empty.
    ChildPool(PoolId),
}

/// What remains in a pool after one step of a cascading deletion.
#[derive(PartialEq, Eq)]
enum CascadeRemainder {
    /// Nothing remains.
    Nothing,
    /// Allocations remain for a later step.
    NextStep,
    /// Allocations remain that are newer than the request's revision.
    NewerAllocations,
}

/// What one step of a cascading deletion will remove, and what it will leave.
struct CascadeDeleteStep {
    tenant: TenantId,
    as_of_revision: u64,
    limit: usize,
    /// The objects to remove, in order: a pool's contents come before the pool.
    removals: Vec<CascadeRemoval>,
    /// The number of reservations in the child pools to remove. They count towards `limit`.
    reservations: usize,
    remaining: u64,
    newer_count: u64,
    /// Whether this step also deletes the pool that the request names.
    deleted: bool,
    /// The number of pools visited.
    pools: u32,
    surviving_pools: Vec<PoolId>,
    /// The number of other tenants' claims, and the number of their child pools. `allocation_views` shows the first
    /// few.
    other_tenants: (u64, u64),
    allocation_views: Vec<AllocationView>,
}

pub(crate) fn pool_cascade_delete(
    txn: &mut Txn<'_>,
    request: &PoolCascade,
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let (id, decision) = cascade_decide(store, request)?;
    let mut outcome = PoolCascaded {
        released: len_to_u64(decision.removals.len()),
        remaining: decision.remaining,
        newer: decision.newer_count,
        deleted: decision.deleted,
        reclaimed: 0,
        pools: cascade_releases_by_pool(store, &decision.removals),
    };
    for pool in decision.surviving_pools {
        mark_pool_draining(txn, pool);
    }
    for end in decision.removals {
        match end {
            CascadeRemoval::Claim(id) => {
                allocation_free_commit(txn, id, EventKind::Released);
            }
            CascadeRemoval::GraceBlock(id) => {
                allocation_free_commit(txn, id, EventKind::Reclaimed);
                outcome.reclaimed = outcome.reclaimed.saturating_add(1);
            }
            CascadeRemoval::ChildPool(id) => {
                pool_delete_commit(txn, id);
            }
        }
    }
    if outcome.deleted {
        pool_delete_commit(txn, id);
    }
    Ok(Outcome::PoolCascaded(Box::new(outcome)))
}

fn cascade_decide(
    store: &Store,
    request: &PoolCascade,
) -> Result<(PoolId, CascadeDeleteStep), Rejection> {
    check_release_limit(request.limit)?;
    let id = pool_find_or_reject(store, &request.tenant, &request.pool)?;
    check_revision_not_future(store, request.as_of_revision)?;
    let pool = store.pool(id);
    check_expected_revision(request.if_revision, pool.revision)?;
    let most = request.limit.unwrap_or(RELEASE_BLOCKS_MAX);
    let mut decision = CascadeDeleteStep {
        tenant: pool.tenant,
        as_of_revision: request.as_of_revision,
        limit: usize::try_from(most).unwrap_or(usize::MAX),
        removals: Vec::new(),
        reservations: 0,
        remaining: 0,
        newer_count: 0,
        deleted: false,
        pools: 0,
        surviving_pools: Vec::new(),
        other_tenants: (0, 0),
        allocation_views: Vec::new(),
    };
    if pool.created_revision.max(pool.replanned_revision) > request.as_of_revision {
        // The pool was created after the request's revision, or was replanned since and may have absorbed other pools.
        // A late retry must not touch such a pool.
        decision.newer_count = 1;
        return Ok((id, decision));
    }
    check_delete_keeps_gateways(store, id, id)?;
    decision.deleted = cascade_schedule_pool(store, &mut decision, id) == CascadeRemainder::Nothing;
    // If the search stopped at the limit on pools, the rest of the decision is incomplete.
    count_limit_check("pools", decision.pools.into(), CASCADE_POOLS_MAX.into())?;
    if decision.other_tenants != (0, 0) {
        return Err(Rejection::PoolInUse {
            pool: request.pool.clone(),
            claims: decision.other_tenants.0,
            children: decision.other_tenants.1,
            holders: decision.allocation_views,
        });
    }
    for end in &decision.removals {
        if let CascadeRemoval::ChildPool(child) = end {
            check_delete_keeps_gateways(store, *child, id)?;
        }
    }
    if request.limit.is_none() && decision.remaining > 0 {
        return Err(Rejection::TooMany {
            what: String::from("blocks"),
            count: len_to_u64(decision.removals.len())
                .saturating_add(len_to_u64(decision.reservations))
                .saturating_add(decision.remaining),
            limit: u64::from(RELEASE_BLOCKS_MAX),
        });
    }
    Ok((id, decision))
}

/// Schedules the removal of a pool's contents, and returns what remains in the pool. Stops early once it has visited
/// more than [`CASCADE_POOLS_MAX`] pools. The recursion is as deep as the pool tree.
fn cascade_schedule_pool(
    store: &Store,
    decision: &mut CascadeDeleteStep,
    id: PoolId,
) -> CascadeRemainder {
    decision.pools = decision.pools.saturating_add(1);
    let (mut more, mut newer) = (false, false);
    for trie in &store.pool_index(id).tries {
        let _end = trie.visit_allocations_from(&store.index().nodes, None, &mut |allocation| {
            if decision.pools > CASCADE_POOLS_MAX {
                return ControlFlow::Break(());
            }
            match cascade_schedule_allocation(store, decision, allocation) {
                CascadeRemainder::Nothing => {}
                CascadeRemainder::NextStep => more = true,
                CascadeRemainder::NewerAllocations => newer = true,
            }
            ControlFlow::Continue(())
        });
    }
    if let Some(range) = store.index().classes.range_claim_of_pool(id)
        && !more
        && !newer
    {
        // If a claim holds this whole pool as its range, remove that claim last, so that it holds the pool as long as
        // anything is left in it.
        let left = cascade_schedule_allocation(store, decision, range);
        (more, newer) = (
            left == CascadeRemainder::NextStep,
            left == CascadeRemainder::NewerAllocations,
        );
    }
    if !more && !newer {
        return CascadeRemainder::Nothing;
    }
    decision.surviving_pools.push(id);
    if newer {
        CascadeRemainder::NewerAllocations
    } else {
        CascadeRemainder::NextStep
    }
}

fn cascade_schedule_allocation(
    store: &Store,
    decision: &mut CascadeDeleteStep,
    id: AllocationId,
) -> CascadeRemainder {
    let allocation = store.allocation(id);
    let mut given = allocation.allocated_revision() <= decision.as_of_revision;
    if let Holder::Child { pool } = allocation.holder {
        let child = store.pool(pool);
        if child.further.contains(&id) {
            // Skip a child pool's further blocks. The child pool is handled once, at its first block.
            return CascadeRemainder::Nothing;
        }
        given &= child.replanned_revision <= decision.as_of_revision;
    }
    match &allocation.holder {
        // A reservation is removed with its pool.
        Holder::Reservation { .. } => CascadeRemainder::Nothing,
        Holder::Claim(claim) if claim.tenant != decision.tenant => {
            decision.other_tenants.0 = decision.other_tenants.0.saturating_add(1);
            cascade_record_foreign_holder(store, decision, id)
        }
        Holder::Child { pool } if store.pool(*pool).tenant != decision.tenant => {
            decision.other_tenants.1 = decision.other_tenants.1.saturating_add(1);
            cascade_record_foreign_holder(store, decision, id)
        }
        Holder::Claim(_) | Holder::Child { .. } if !given => {
            decision.tally_remaining_object(CascadeRemainder::NewerAllocations)
        }
        Holder::Claim(_) => decision.schedule_removal(to_cascade_removal(id, allocation)),
        Holder::Child { pool } => match cascade_schedule_pool(store, decision, *pool) {
            CascadeRemainder::Nothing => {
                let left = decision
                    .schedule_child_removal(*pool, store.pool_index(*pool).excluded_blocks.len());
                if left != CascadeRemainder::Nothing {
                    decision.surviving_pools.push(*pool);
                }
                left
            }
            left => decision.tally_remaining_object(left),
        },
    }
}

/// Records another tenant's allocation, which causes the whole cascade to be rejected.
fn cascade_record_foreign_holder(
    store: &Store,
    decision: &mut CascadeDeleteStep,
    id: AllocationId,
) -> CascadeRemainder {
    if decision.allocation_views.len() < REJECTION_HOLDERS_MAX {
        decision.allocation_views.push(allocation_view(store, id));
    }
    CascadeRemainder::NewerAllocations
}

/// Counts, for each pool, the claims that the cascade releases.
fn cascade_releases_by_pool(store: &Store, ends: &[CascadeRemoval]) -> Box<[PoolTally]> {
    let mut pools: BTreeMap<PoolId, u64> = BTreeMap::new();
    for end in ends {
        if let CascadeRemoval::Claim(id) = end {
            let released = pools.entry(store.allocation(*id).pool).or_default();
            *released = released.saturating_add(1);
        }
    }
    to_release_tallies(store, &pools)
}

/// Marks the pool as draining.
fn mark_pool_draining(txn: &mut Txn<'_>, id: PoolId) {
    let pool = txn.store().pool(id);
    if pool.spec.drain {
        return;
    }
    let pool = pool.clone();
    let (revision, wall_ms) = (txn.ensure_command_revision(), txn.store().clock().wall_ms());
    let tenant = txn.store().tenant(pool.tenant).text;
    let new_event = NewEvent::for_tenant_or_pool(EventKind::PoolChanged, tenant, pool.text);
    let drained = Pool {
        spec: Arc::new(PoolSpec {
            drain: true,
            ..PoolSpec::clone(&pool.spec)
        }),
        draining_since_ms: Some(wall_ms),
        revision,
        updated_at_ms: wall_ms,
        ..pool
    };
    txn.pool_replace(id, drained);
    txn.event_push(new_event);
}

fn to_cascade_removal(id: AllocationId, allocation: &Allocation) -> CascadeRemoval {
    if allocation.grace_period().is_some() {
        CascadeRemoval::GraceBlock(id)
    } else {
        CascadeRemoval::Claim(id)
    }
}

impl CascadeDeleteStep {
    /// Schedules a removal in this step if the limit allows, and otherwise leaves it for a later step.
    fn schedule_removal(&mut self, end: CascadeRemoval) -> CascadeRemainder {
        if self.removals.len().saturating_add(self.reservations) < self.limit {
            self.removals.push(end);
            CascadeRemainder::Nothing
        } else {
            self.tally_remaining_object(CascadeRemainder::NextStep)
        }
    }

    /// Schedules the removal of a child pool with its reservations. If they do not fit into the limit, the pool waits
    /// for a later step. The first removal of a step is always scheduled, even if it exceeds the limit.
    fn schedule_child_removal(&mut self, pool: PoolId, reservations: usize) -> CascadeRemainder {
        let ending = self.removals.len().saturating_add(self.reservations);
        let room = self.limit.saturating_sub(ending);
        if reservations >= room && ending > 0 {
            return self.tally_remaining_object(CascadeRemainder::NextStep);
        }
        self.reservations = self.reservations.saturating_add(reservations);
        self.removals.push(CascadeRemoval::ChildPool(pool));
        CascadeRemainder::Nothing
    }

    /// Counts an object that stays for the reason `left`, and returns `left`.
    fn tally_remaining_object(&mut self, left: CascadeRemainder) -> CascadeRemainder {
        let counted = match left {
            CascadeRemainder::NewerAllocations => &mut self.newer_count,
            CascadeRemainder::NextStep | CascadeRemainder::Nothing => &mut self.remaining,
        };
        *counted = counted.saturating_add(1);
        left
    }
}
