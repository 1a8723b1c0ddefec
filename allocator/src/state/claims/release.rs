//! Ends a claim's allocation when the claim is released or its lease expires.
//!
//! If a grace period applies, the allocation record stays until that period ends. The history record is written when
//! the allocation record is removed.

use alloc::boxed::Box;
use alloc::sync::Arc;

use crate::record::{
    Allocation, AllocationId, Claim, Ended, EndedHolder, Holder, Kept, Lifecycle, Pool, ms,
};
use crate::state::State;
use crate::state::layout::holder_network;
use crate::state::store::Actor;
use crate::types::{
    ClaimRelease, ClaimView, EndReason, EventKind, FreedBy, NetworkConfig, Outcome, Phase,
    PoolLifecycle, ReclaimPolicy, Rejection,
};

/// The decision for a release.
enum ReleasePlan {
    /// This allocation ends.
    End(AllocationId),
    /// The allocation has already ended.
    EndedBefore(Box<ClaimView>),
}

impl State {
    pub(crate) fn claim_release(
        &mut self,
        who: Actor<'_>,
        release: &ClaimRelease,
    ) -> Result<Outcome, Rejection> {
        match self.release_plan(release)? {
            ReleasePlan::EndedBefore(view) => Ok(Outcome::ClaimAlreadyReleased(view)),
            ReleasePlan::End(id) => {
                let mut view = Box::new(self.claim_view_of(id));
                if self.tables.allocation(id).is_range() {
                    self.range_release(who, id)?;
                } else {
                    self.release_commit(who, id, EventKind::Released);
                }
                self.released_view(id, &mut view);
                Ok(Outcome::ClaimReleased(view))
            }
        }
    }

    fn release_plan(&self, release: &ClaimRelease) -> Result<ReleasePlan, Rejection> {
        let tenant = self.tenant_find(&release.tenant)?;
        let held = self.claim_find(tenant, &release.name);
        let current = held.map(|id| self.tables.allocation(id).generation);
        if let Some(id) = held
            && release
                .generation
                .is_none_or(|given| Some(given) == current)
        {
            return Ok(ReleasePlan::End(id));
        }
        if let Some(given) = release.generation {
            if let Some(view) = self.ended_claim(tenant, &release.name, given) {
                return Ok(ReleasePlan::EndedBefore(Box::new(view)));
            }
            if held.is_some() {
                return Err(Rejection::GenerationStale { given, current });
            }
        }
        Err(self.claim_not_found(tenant, &release.name))
    }

    /// Updates the view of a claim that was just released to its current or final state.
    fn released_view(&self, id: AllocationId, view: &mut ClaimView) {
        let allocation = self.tables.allocations.get(id);
        let kept = allocation.filter(|allocation| allocation.generation == view.generation);
        if let Some((allocation, claim)) =
            kept.and_then(|allocation| Some((allocation, allocation.claim()?)))
        {
            *view = self.claim_view(allocation, claim);
            return;
        }
        view.phase = Phase::Released;
        view.expires_at_ms = None;
        view.expiring_since_ms = None;
        view.released_at_ms = Some(self.meta.clock.wall_ms());
        view.reclaim_at_ms = Some(self.meta.clock.wall_ms());
        view.revision = self.meta.revision;
        view.network_config = NetworkConfig::default();
    }

    /// Ends a claim's allocation, which starts a grace period or frees the block. `kind` is the reason.
    pub(crate) fn release_commit(&mut self, who: Actor<'_>, id: AllocationId, kind: EventKind) {
        let revision = self.revision_open();
        let allocation = self.tables.allocation(id);
        let claim = allocation.claim().expect("a claim's hold is released");
        let pool = self.tables.pool(allocation.pool);
        let kept_for = self.kept_for(claim, pool);
        if kept_for == Some(0) {
            self.end_commit(who, id, kind);
        } else {
            let now_ms = self.meta.clock.now_ms();
            let reclaim_ms = kept_for.map(|grace| now_ms.saturating_add(ms(grace)));
            let pool = allocation.pool;
            let kept = Kept {
                released_at_ms: self.meta.clock.wall_ms(),
                expired: kind == EventKind::Expired,
                reclaim_ms,
                // Each release has an event, and event numbers are unique.
                serial: self.tables.events.end(),
            };
            let lifecycle = Lifecycle {
                lease: None,
                kept: Some(kept),
                ..allocation.lifecycle_to_change()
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
            self.allocation_replace(id, allocation);
            self.content_touch(pool);
            self.event_push(who, self.happened(kind, id, false));
        }
    }

    /// Whether the allocation's next deadline frees its block: the end of a grace period, or of a lease without one.
    pub(crate) fn is_freed_by_its_end(&self, id: AllocationId) -> bool {
        let allocation = self.tables.allocation(id);
        let pool = self.tables.pool(allocation.pool);
        allocation.kept().is_some()
            || allocation
                .claim()
                .is_some_and(|claim| self.kept_for(claim, pool) == Some(0))
    }

    /// Removes an allocation and frees its block, without a grace period or at the end of one. `kind` is the reason.
    pub(crate) fn end_commit(&mut self, who: Actor<'_>, id: AllocationId, kind: EventKind) {
        self.revision_open();
        let happened = self.happened(kind, id, true);
        let pool = self.tables.allocation(id).pool;
        let ended = self.ended_of(id, kind);
        self.ended_push(ended);
        if self.tables.allocation(id).is_range() {
            self.allocation_remove(id);
        } else {
            self.allocation_end(id);
        }
        self.content_touch(pool);
        self.event_push(who, happened);
    }

    /// Builds the history record of an allocation that is being removed. `kind` is the reason.
    pub(crate) fn ended_of(&mut self, id: AllocationId, kind: EventKind) -> Ended {
        let space = self.space_text(self.tables.allocation(id).pool);
        let allocation = self.tables.allocation(id);
        let claim = allocation.claim().expect("it is a claim's holding");
        let kept = allocation.kept();
        let tenant = self.tables.tenant(claim.tenant);
        let pool = self.tables.pool(allocation.pool);
        let (subnet, gateway) = holder_network(pool, allocation.block);
        Ended {
            block: allocation.block,
            subnet_length: subnet.length(),
            gateway,
            returned: allocation.returned,
            generation: allocation.generation,
            revision: kept.map_or(self.meta.revision, |_| allocation.revision),
            gone: self.meta.revision,
            reason: if kept.map_or(kind == EventKind::Expired, |kept| kept.expired) {
                EndReason::Expired
            } else {
                EndReason::Released
            },
            freed: match kind {
                EventKind::Returned => Some(FreedBy::Return),
                EventKind::Reclaimed => Some(FreedBy::Reclaim),
                EventKind::ClaimGrown => Some(FreedBy::Growth),
                EventKind::ClaimHandedOver => Some(FreedBy::Handover),
                _ => None,
            },
            allocated_at_ms: allocation.allocated_at_ms,
            until_ms: kept.map_or(self.meta.clock.wall_ms(), |kept| kept.released_at_ms),
            tenant_serial: tenant.serial,
            tenant: tenant.text,
            pool_tenant: self.tables.tenant(pool.tenant).text,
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
    fn kept_for(&self, claim: &Claim, pool: &Pool) -> Option<u32> {
        let asked = claim.lifecycle_asked();
        // Reservations and ranges have no grace period.
        let pool_lifecycle = if claim.asked.reservation || claim.is_range() {
            PoolLifecycle::default()
        } else {
            pool.spec.lifecycle
        };
        match asked
            .reclaim_policy
            .unwrap_or_else(|| pool_lifecycle.policy())
        {
            ReclaimPolicy::Retain => self.retention_seconds(claim.class(), pool),
            ReclaimPolicy::Delete => Some(
                asked
                    .grace_seconds
                    .unwrap_or_else(|| pool_lifecycle.grace()),
            ),
        }
    }
}
