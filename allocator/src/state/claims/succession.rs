//! Grows a claim in place, and hands it to another owner.
//!
//! Both replace the allocation with a new generation in one write, so the block is never free, and a late release of
//! the old generation frees nothing.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::iter;

use crate::record::{Allocation, AllocationId, Claim, Holder, Lease, Lifecycle};
use crate::state::State;
use crate::state::pools::closing::open_check;
use crate::state::pools::constraints::{covers, drain_check, length_check, reservation_length};
use crate::state::store::Actor;
use crate::state::validation::invalid;
use crate::types::{
    Alias, ClaimGrow, ClaimHandover, EventKind, FreedBy, Name, Outcome, Phase, Prefix, Rejection,
};

use super::create::extras_of;
use super::lifecycle::not_for_ranges;

impl State {
    pub(crate) fn claim_grow(
        &mut self,
        who: Actor<'_>,
        grow: &ClaimGrow,
    ) -> Result<Outcome, Rejection> {
        let mut id = self.claim_open(&grow.tenant, &grow.name, "prefixLength")?;
        let before = self.tables.allocation(id);
        let is_done = before.block.length() == grow.prefix_length;
        if self.generation_check(id, grow.generation, is_done.then_some(FreedBy::Growth))? {
            let block = self.growth_plan(id, grow.prefix_length)?;
            let mut claim = before.claim().expect("a name leads to a claim").clone();
            claim.asked.prefix_length = (!claim.asked.cidr).then_some(block.length());
            claim.lifecycle = Some(Arc::new(Lifecycle {
                grown_from: before.grown_from().or(Some(before.block.length())),
                given_revision: None,
                returned: None,
                ..before.lifecycle_to_change()
            }));
            let after = Allocation {
                block,
                holder: Holder::Claim(claim),
                ..before.clone()
            };
            id = self.succeed(who, id, after, EventKind::ClaimGrown);
        }
        Ok(Outcome::ClaimEdited(Box::new(self.claim_view_of(id))))
    }

    /// The new owner starts a full lease, and has yet to confirm its use.
    pub(crate) fn claim_handover(
        &mut self,
        who: Actor<'_>,
        handover: &ClaimHandover,
    ) -> Result<Outcome, Rejection> {
        let mut id = self.claim_open(&handover.tenant, &handover.name, "owner")?;
        let before = self.tables.allocation(id);
        let claim = before.claim().expect("a name leads to a claim");
        let is_done = claim.owner() == Some(&handover.owner);
        if self.generation_check(
            id,
            handover.generation,
            is_done.then_some(FreedBy::Handover),
        )? {
            let mut spec = self.claim_view_of(id).spec;
            spec.owner = Some(handover.owner.clone());
            let now_ms = self.meta.clock.now_ms();
            let lifecycle = Lifecycle {
                asked: claim.lifecycle_asked(),
                lease: before.lease().map(|it| Lease::new(it.ttl_seconds, now_ms)),
                grown_from: before.grown_from(),
                ..Lifecycle::default()
            };
            let after = Allocation {
                phase: Phase::Allocated,
                holder: Holder::Claim(Claim {
                    extras: extras_of(&spec),
                    lifecycle: (lifecycle != Lifecycle::default()).then(|| Arc::new(lifecycle)),
                    ..claim.clone()
                }),
                ..before.clone()
            };
            id = self.succeed(who, id, after, EventKind::ClaimHandedOver);
        }
        Ok(Outcome::ClaimEdited(Box::new(self.claim_view_of(id))))
    }

    /// The claim of that name, unless its pool is closed or it holds a range, which lacks `field`.
    fn claim_open(
        &self,
        tenant: &Name,
        name: &Name,
        field: &str,
    ) -> Result<AllocationId, Rejection> {
        let tenant = self.tenant_find(tenant)?;
        let id = self
            .claim_find(tenant, name)
            .ok_or_else(|| self.claim_not_found(tenant, name))?;
        let allocation = self.tables.allocation(id);
        if allocation.claim().is_some_and(Claim::is_range) {
            return Err(not_for_ranges(field));
        }
        open_check(self.tables.pool(allocation.pool))?;
        Ok(id)
    }

    /// Whether there is something to do. `done` is set if the claim already is as requested; the request may then be a
    /// retry, and name the generation that its first attempt replaced.
    fn generation_check(
        &self,
        id: AllocationId,
        given: u64,
        done: Option<FreedBy>,
    ) -> Result<bool, Rejection> {
        let allocation = self.tables.allocation(id);
        if given == allocation.generation {
            return Ok(done.is_none());
        }
        let ended = self.index.ended.of_generation(&self.tables, given);
        let is_retry = ended.is_some_and(|ended| {
            done.is_some() && ended.freed == done && ended.gone == allocation.given_revision()
        });
        if is_retry {
            return Ok(false);
        }
        Err(Rejection::GenerationStale {
            given,
            current: Some(allocation.generation),
        })
    }

    /// The block of this length around a claim, if the claim may have it.
    fn growth_plan(&self, id: AllocationId, length: u8) -> Result<Prefix, Rejection> {
        let allocation = self.tables.allocation(id);
        let claim = allocation.claim().expect("a name leads to a claim");
        let pool = self.tables.pool(allocation.pool);
        let now = allocation.block;
        let wider = Prefix::around(now.first(), length).filter(|_| length < now.length());
        let Some(block) = wider else {
            let allowed = format!("less than {}", now.length());
            return Err(invalid("prefixLength", "would shrink the claim", allowed));
        };
        if claim.asked.reservation {
            reservation_length("prefixLength", Some(length), pool)?;
        } else {
            length_check("prefixLength", Some(length), pool)?;
            self.class_length_check(claim, length)?;
            drain_check(pool)?;
        }
        let tenant = self.tenant_name(claim.tenant);
        let allows = |alias: &Alias| alias.shared_with.allows(tenant) && alias.covers(block);
        if claim.tenant != pool.tenant
            && !pool.spec.shared_with.allows(tenant)
            && !pool.spec.aliases.iter().any(allows)
        {
            let (tenant, pool) = self.pool_names(allocation.pool);
            return Err(Rejection::PoolNotFound { tenant, pool });
        }
        if !claim.within().is_empty() && !covers(claim.within(), block) {
            let allowed = String::from("a block inside the ranges of the claim's within");
            return Err(invalid(
                "prefixLength",
                "the wider block does not lie in within",
                allowed,
            ));
        }
        let trie = self.inside_check("prefixLength", allocation.pool, block)?;
        // The halves that the block gains, from the nearest.
        let steps = iter::successors(Some(now), |part| part.parent());
        let gained = steps.take_while(|part| *part != block).filter_map(sibling);
        let mut taken = gained.filter_map(|half| trie.overlapping(&self.index.nodes, half));
        if let Some(other) = taken.next() {
            let held = Box::new(self.allocation_view(other));
            return Err(Rejection::AddressTaken { cidr: block, held });
        }
        self.growth_quota_check(claim.tenant, now, block)?;
        Ok(block)
    }

    /// Replaces an allocation with its next generation.
    fn succeed(
        &mut self,
        who: Actor<'_>,
        id: AllocationId,
        after: Allocation,
        kind: EventKind,
    ) -> AllocationId {
        let revision = self.revision_open();
        let ended = self.ended_of(id, kind);
        self.ended_push(ended);
        self.event_push(who, self.happened(EventKind::ClaimSuperseded, id, true));
        self.allocation_remove(id);
        let (pool, generation) = (after.pool, self.generation_next());
        let id = self.allocation_insert(Allocation {
            revision,
            generation,
            allocated_at_ms: self.meta.clock.wall_ms(),
            returned: false,
            ..after
        });
        self.content_touch(pool);
        self.event_push(who, self.happened(kind, id, false));
        id
    }
}

/// The other half of the block's parent.
fn sibling(block: Prefix) -> Option<Prefix> {
    let parent = block.parent()?;
    let halves = [parent.first(), parent.last()].into_iter();
    halves
        .filter_map(|end| Prefix::around(end, block.length()))
        .find(|half| *half != block)
}
