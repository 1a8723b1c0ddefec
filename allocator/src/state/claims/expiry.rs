//! Expires leases and grace periods by the replicated clock, and lets an operator reclaim a released block early.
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
use crate::state::store::Store;
use crate::state::store::txn::{RequestActor, Txn};
use crate::types::{
    AllocationReclaim, ClaimSpec, ComingFree, EXPIRE_HOLDS_MAX, EventKind, ExclusionKind, Name,
    Outcome, Prefix, ReclaimPolicy, Rejection, ReservedAs,
};

/// Maximum number of overdue allocations that a claim on a full pool ends before it is rejected.
const EXPIRY_SWEEP_ENDED_MAX: usize = 64;
/// Maximum number of overdue allocations examined to find those. An expired lease frees nothing if a grace period
/// follows.
const EXPIRY_SWEEP_EXAMINED_MAX: usize = 1_000;
/// Maximum number of allocations that one command may end and then roll back because that did not help.
const EXPIRY_SWEEP_ROLLED_BACK_MAX: usize = 256;

/// The minimum time by which a closed pool postpones the end of a lease or grace period.
const EXPIRY_POSTPONEMENT_MIN_MS: u64 = 10_000;

/// The actor recorded for expirations.
const EXPIRY_ACTOR: RequestActor<'static> = RequestActor {
    actor: "",
    source: "clock",
};

impl Store {
    /// Implements [`State::next_due_ms`](crate::State::next_due_ms).
    pub(crate) fn next_due_ms(&self) -> Option<u64> {
        let allocation = self
            .index()
            .lifecycle
            .earliest_deadline_allocation(self.tables());
        let allocation = allocation.and_then(|id| self.allocation(id).next_deadline_ms());
        let pool = self.index().empty_pools.first().map(|(due_ms, _)| *due_ms);
        let range = self
            .index()
            .dhcp_deadlines
            .first()
            .map(|(due_ms, _)| *due_ms);
        [allocation, pool, range].into_iter().flatten().min()
    }
}

impl Txn<'_> {
    /// Processes up to `holds_max` overdue deadlines, the earliest first.
    pub(crate) fn process_overdue_deadlines(&mut self, holds_max: u32) -> Outcome {
        for _ in 0..holds_max.min(EXPIRE_HOLDS_MAX) {
            if let Some(id) = self.store().first_overdue_allocation() {
                self.process_overdue_allocation(id);
            } else if let Some(id) = self.store().first_overdue_empty_pool() {
                self.with_actor(EXPIRY_ACTOR, |txn| {
                    txn.pool_delete_commit(id);
                });
            } else if let Some((due_ms, id)) = self.store().first_overdue_dhcp_range() {
                self.with_actor(EXPIRY_ACTOR, |txn| {
                    txn.expire_former_dhcp_ranges(id, due_ms);
                });
            } else {
                break;
            }
        }
        let next_due_ms = self.store().next_due_ms();
        self.swept_mut().more =
            next_due_ms.is_some_and(|due_ms| self.store().has_deadline_passed(due_ms));
        Outcome::Expired(*self.swept_mut())
    }
}

impl Store {
    fn first_overdue_allocation(&self) -> Option<AllocationId> {
        let id = self
            .index()
            .lifecycle
            .earliest_deadline_allocation(self.tables())?;
        let due_ms = self.allocation(id).next_deadline_ms();
        due_ms
            .is_some_and(|due_ms| self.has_deadline_passed(due_ms))
            .then_some(id)
    }

    /// The empty child pool that is next due for deletion, if one is due now.
    fn first_overdue_empty_pool(&self) -> Option<PoolId> {
        let (due_ms, id) = self.index().empty_pools.first()?;
        self.has_deadline_passed(*due_ms).then_some(*id)
    }

    /// The deadline and the pool of the former DHCP range that is next, if it is due now.
    fn first_overdue_dhcp_range(&self) -> Option<(u64, PoolId)> {
        self.index()
            .dhcp_deadlines
            .first()
            .copied()
            .filter(|(due_ms, _)| self.has_deadline_passed(*due_ms))
    }

    /// Whether a log clock deadline has passed. Stamps are truncated to milliseconds, so the deadline's own millisecond
    /// must be over too; otherwise a lease could end early.
    fn has_deadline_passed(&self, at_ms: u64) -> bool {
        let early_ms = u64::from(planted(Bug::EndedATickEarly));
        at_ms < self.clock().now_ms().saturating_add(early_ms)
    }

    /// A pool's overdue allocations whose end frees their blocks, the earliest first.
    fn freeable_overdue_allocations(&self, pool: PoolId) -> impl Iterator<Item = AllocationId> {
        self.index()
            .lifecycle
            .pool_allocations_by_expiry(self.tables(), pool)
            .take_while(|id| self.is_allocation_expired(*id))
            .take(EXPIRY_SWEEP_EXAMINED_MAX)
            .filter(|id| self.is_freed_at_next_deadline(*id))
            .take(EXPIRY_SWEEP_ENDED_MAX)
    }

    /// Implements [`State::coming_free`](crate::State::coming_free).
    pub(crate) fn coming_free(
        &self,
        tenant: &Name,
        pool: &Name,
        length: u8,
    ) -> Result<ComingFree, Rejection> {
        let pool = self.pool_find_or_reject(tenant, pool)?;
        let end_ms = self.next_block_free_at_ms(pool, length);
        Ok(ComingFree {
            kept: self.pool_view(pool).claims.released,
            at_ms: end_ms.map(|end_ms| self.clock().earliest_wall_ms_at(end_ms)),
        })
    }

    /// The log clock time at which a block of this length becomes free, possibly by merging smaller ones.
    fn next_block_free_at_ms(&self, pool: PoolId, length: u8) -> Option<u64> {
        let ends = self
            .index()
            .lifecycle
            .pool_allocations_by_expiry(self.tables(), pool);
        let ends = ends.take(EXPIRY_SWEEP_EXAMINED_MAX);
        // Blocks of that length, each with the number of allocations that must end first and the latest deadline.
        let mut rooms: BTreeMap<Prefix, (usize, u64)> = BTreeMap::new();
        for id in ends.filter(|id| self.is_freed_at_next_deadline(*id)) {
            let allocation = self.allocation(id);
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
            // The following ones end later.
            if is_enough {
                break;
            }
        }
        let index = self.pool_index(pool);
        let is_whole = |room: &Prefix, ends: usize| {
            let (nodes, tables) = (&self.index().nodes, self.tables());
            let holders =
                index.allocated_blocks_overlapping(nodes, tables, iter::once(room), ends, |_| true);
            holders.len() == ends
        };
        let whole = rooms
            .iter()
            .filter(|(room, (ends, _))| is_whole(room, *ends));
        whole.map(|(_, (_, last_ms))| *last_ms).min()
    }

    fn is_allocation_expired(&self, id: AllocationId) -> bool {
        let end_ms = self.allocation(id).lease_or_grace_end_ms();
        end_ms.is_some_and(|end_ms| self.has_deadline_passed(end_ms))
    }
}

impl Txn<'_> {
    /// Processes one overdue allocation. A lease that has already expired gets no expiry warning.
    fn process_overdue_allocation(&mut self, id: AllocationId) {
        self.with_actor(EXPIRY_ACTOR, |txn| {
            if let Some(end_ms) = txn.store().postponed_expiry_ms(id) {
                txn.postpone_expiry(id, end_ms);
            } else if !txn.store().is_allocation_expired(id) {
                let wall_ms = txn.store().clock().wall_ms();
                txn.update_allocation_lifecycle(id, EventKind::Expiring, |_, lifecycle| {
                    if let Some(lease) = &mut lifecycle.lease {
                        lease.told_at_ms = Some(wall_ms);
                    }
                });
                let swept = txn.swept_mut();
                swept.expiring = swept.expiring.saturating_add(1);
            } else if txn.store().allocation(id).grace_period().is_some() {
                txn.allocation_free_commit(id, EventKind::Reclaimed);
                let swept = txn.swept_mut();
                swept.reclaimed = swept.reclaimed.saturating_add(1);
            } else {
                txn.release_commit(id, EventKind::Expired);
                let swept = txn.swept_mut();
                swept.expired = swept.expired.saturating_add(1);
            }
        });
    }
}

impl Store {
    /// The later end of a due lease or grace period, if a restore postpones it. Nothing ends in a closed pool. Holders could not
    /// renew meanwhile, so each lease lasts at least its full length from the opening.
    fn postponed_expiry_ms(&self, id: AllocationId) -> Option<u64> {
        let allocation = self.allocation(id);
        let ttl_ms = allocation
            .lease()
            .map(|lease| seconds_to_ms(lease.ttl_seconds));
        match self.pool(allocation.pool).closure {
            Closure::Never => None,
            Closure::Closed { .. } => {
                let wait_ms = ttl_ms.unwrap_or(0).max(EXPIRY_POSTPONEMENT_MIN_MS);
                Some(self.clock().now_ms().saturating_add(wait_ms))
            }
            Closure::Reopened { at_ms, .. } => {
                let end_ms = at_ms.saturating_add(ttl_ms?);
                (Some(end_ms) > allocation.lease_or_grace_end_ms()).then_some(end_ms)
            }
        }
    }
}

impl Txn<'_> {
    /// Moves the end of a lease or grace period. This is no event, and the allocation keeps its revision.
    fn postpone_expiry(&mut self, id: AllocationId, end_ms: u64) {
        self.ensure_command_revision();
        let mut allocation = self.store().allocation(id).clone();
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
        self.allocation_replace(id, allocation);
    }

    /// Runs an attempt and, if the pool is full, ends the pool's overdue allocations and retries. If that does not
    /// help, they are restored, so the rejection changes nothing.
    pub(crate) fn with_expiry_sweep(
        &mut self,
        attempt: impl Fn(&mut Self) -> Result<Outcome, Rejection>,
    ) -> Result<Outcome, Rejection> {
        let refused = match attempt(self) {
            Err(refused @ Rejection::PoolExhausted { .. }) => refused,
            other => return other,
        };
        let pool = match &refused {
            Rejection::PoolExhausted { tenant, pool, .. } => {
                self.store().pool_find_or_reject(tenant, pool).ok()
            }
            _ => None,
        };
        self.sweep_expired_and_retry(pool, refused, &attempt)
    }

    /// Like `with_expiry_sweep`, for a claim that may have tried several pools. They are swept in the same order, until one
    /// has space.
    pub(crate) fn claim_with_expiry_sweep(
        &mut self,
        spec: &ClaimSpec,
        attempt: impl Fn(&mut Self) -> Result<Outcome, Rejection>,
    ) -> Result<Outcome, Rejection> {
        let refused = match attempt(self) {
            Err(refused @ Rejection::PoolExhausted { .. }) => refused,
            other => return other,
        };
        let pools = self
            .store()
            .claim_candidate_pools(self.pool_limit(), spec)?;
        self.sweep_expired_and_retry(pools, refused, &attempt)
    }

    /// Ends overdue allocations pool by pool, in deadline order, until the retry succeeds. Those with the same deadline
    /// end together.
    fn sweep_expired_and_retry(
        &mut self,
        pools: impl IntoIterator<Item = PoolId>,
        refused: Rejection,
        attempt: &impl Fn(&mut Self) -> Result<Outcome, Rejection>,
    ) -> Result<Outcome, Rejection> {
        for pool in pools {
            let room = EXPIRY_SWEEP_ROLLED_BACK_MAX.saturating_sub(self.swept_rolled_back());
            let allocations: Vec<AllocationId> = self
                .store()
                .freeable_overdue_allocations(pool)
                .take(room)
                .collect();
            if allocations.is_empty() {
                continue;
            }
            let savepoint = self.savepoint();
            let end_ms = |id: &AllocationId| self.store().allocation(*id).lease_or_grace_end_ms();
            let moments: Vec<&[AllocationId]> = allocations
                .chunk_by(|one, next| end_ms(one) == end_ms(next))
                .collect();
            for moment in moments {
                for id in moment {
                    self.process_overdue_allocation(*id);
                }
                if let Ok(outcome) = attempt(self) {
                    self.savepoint_commit(&savepoint);
                    return Ok(outcome);
                }
            }
            self.savepoint_rollback(&savepoint);
            self.count_swept_rolled_back(allocations.len());
        }
        Err(refused)
    }

    pub(crate) fn allocation_reclaim(
        &mut self,
        reclaim: &AllocationReclaim,
    ) -> Result<Outcome, Rejection> {
        let id = self.store().find_allocation_to_reclaim(reclaim)?;
        let view = self.store().allocation_view(id);
        let allocation = self.store().allocation(id);
        if allocation.grace_period().is_some() {
            self.allocation_free_commit(id, EventKind::Reclaimed);
        } else if self.store().is_former_address(allocation) {
            self.reclaim_former_addresses(allocation.pool, allocation.block.into())?;
        } else {
            return Err(Rejection::NotReleased {
                held: Box::new(view),
            });
        }
        Ok(Outcome::AllocationReclaimed(Box::new(view)))
    }
}

impl Store {
    /// Finds the allocation to reclaim. A block can be allocated at several levels of the pool tree, so the generation
    /// selects one.
    fn find_allocation_to_reclaim(
        &self,
        reclaim: &AllocationReclaim,
    ) -> Result<AllocationId, Rejection> {
        let tenant = self.tenant_find_or_reject(&reclaim.tenant)?;
        let mut exact = self
            .containment_chains(tenant, &reclaim.space, reclaim.cidr)
            .flat_map(|(_, allocations)| allocations.into_iter().rev())
            .filter(|id| {
                let allocation = self.allocation(*id);
                allocation.block == reclaim.cidr && self.tenant_may_reclaim(tenant, allocation)
            })
            .peekable();
        let Some(innermost) = exact.peek().copied() else {
            return Err(Rejection::AllocationNotFound {
                tenant: reclaim.tenant.clone(),
                space: reclaim.space.clone(),
                cidr: reclaim.cidr,
            });
        };
        let matching = exact.find(|id| self.allocation(*id).generation == reclaim.generation);
        let Some(id) = matching else {
            return Err(Rejection::GenerationStale {
                given: reclaim.generation,
                current: Some(self.allocation(innermost).generation),
            });
        };
        Ok(id)
    }

    /// The pool's tenant may reclaim any block. Another tenant may reclaim its own, if the pool keeps it only because it has moved.
    fn tenant_may_reclaim(&self, tenant: TenantId, allocation: &Allocation) -> bool {
        let pool = self.pool(allocation.pool);
        let lifecycle = &pool.spec.lifecycle;
        let is_kept_by_move = allocation.grace_period().is_some_and(|kept| {
            kept.moved
                && lifecycle.policy() != ReclaimPolicy::Retain
                && (kept.reclaim_ms.is_none() || lifecycle.grace() == 0)
        });
        pool.tenant == tenant
            || (self.is_rule_active(VersionedRule::GuestsReclaimMovedBlocks)
                && is_kept_by_move
                && allocation
                    .claim()
                    .is_some_and(|claim| claim.tenant == tenant))
    }

    /// Whether the pool reserves a block as one of its own former addresses.
    fn is_former_address(&self, allocation: &Allocation) -> bool {
        let mut exclusions = self.pool(allocation.pool).spec.exclude.iter();
        allocation.is_pool_reservation()
            && (self.reservation_kind(allocation) == ReservedAs::FormerDhcpRange
                || exclusions.any(|it| {
                    matches!(it.kind, ExclusionKind::Former(_))
                        && it.range() == allocation.block.into()
                }))
    }
}

impl Txn<'_> {
    pub(crate) fn clock_advance_for_test(&mut self, ms: u64) -> Outcome {
        if ms > 0 {
            self.ensure_command_revision();
            self.advance_clock_for_test(ms);
        }
        Outcome::ClockAdvanced {
            advanced_ms: self.store().clock().advanced_ms(),
        }
    }
}
