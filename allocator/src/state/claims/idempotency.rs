//! Decides whether a claim request is a retry of an existing claim.
//!
//! The claim's name is the idempotency key; the other fields of the request must not contradict the existing claim.

use crate::record::{Allocation, AllocationId, Claim, PoolId};
use crate::rules::Rule;
use crate::state::State;
use crate::state::pools::constraints;
use crate::state::validation;
use crate::types::{ClaimFrom, ClaimSpec, Name, PoolRef, PoolSelector};

/// Each field's name, and whether it matches.
type Compared = [(&'static str, bool); 10];

impl State {
    /// The first field, in the API's order, in which the existing claim differs from the request.
    pub(crate) fn claim_difference(
        &self,
        id: AllocationId,
        spec: &ClaimSpec,
    ) -> Option<&'static str> {
        let allocation = self.tables.allocation(id);
        let claim = allocation.claim().expect("a claim's name leads to a claim");
        let fields = if self.follows(Rule::OpenFieldsMatch) {
            self.compared_as_stated(allocation, claim, spec)
        } else {
            self.compared_as_asked(allocation, claim, spec)
        };
        class_difference(claim, spec).or_else(|| validation::difference(fields))
    }

    /// Compares the fields that the request sets with the existing claim. The owner is compared even if it is absent,
    /// so that a claim is never returned to a different owner.
    fn compared_as_stated(
        &self,
        allocation: &Allocation,
        claim: &Claim,
        spec: &ClaimSpec,
    ) -> Compared {
        let (same_pool, same_selector) = match &spec.from {
            ClaimFrom::Pool(asked) => {
                let same = match &spec.node_block {
                    None => {
                        self.is_held_in((allocation.pool, allocation.block), asked, &spec.tenant)
                    }
                    Some(node) => self.is_held_on(allocation.pool, asked, &node.node, &spec.tenant),
                };
                (same, true)
            }
            ClaimFrom::Selector(asked) => {
                let same = claim.selector() == Some(&**asked)
                    || self.is_selected(allocation, asked, &spec.tenant);
                (true, same)
            }
            ClaimFrom::Class(asked) => {
                let there = &self.tables.pool(allocation.pool).spec;
                let is_there = |name| there.answers_to(name, allocation.block);
                (asked.pool.as_ref().is_none_or(is_there), true)
            }
        };
        let (asked, pool) = (
            claim.lifecycle_asked(),
            &self.tables.pool(allocation.pool).spec.lifecycle,
        );
        let grace = asked.grace_seconds.unwrap_or_else(|| pool.grace());
        let policy = asked.reclaim_policy.unwrap_or_else(|| pool.policy());
        let is_reservation = claim.asked.reservation;
        let contradicts =
            (spec.reservation && !is_reservation) || (spec.ordinary && is_reservation);
        [
            ("pool", same_pool),
            ("poolSelector", same_selector),
            ("purpose", !contradicts),
            (
                "prefixLength",
                spec.prefix_length
                    .is_none_or(|length| allocation.has_had_length(length)),
            ),
            (
                "cidr",
                spec.cidr.is_none_or(|cidr| allocation.has_had_block(cidr)),
            ),
            (
                "within",
                spec.within.is_empty() || constraints::covers(&spec.within, allocation.block),
            ),
            ("family", is_or_open(spec.family, allocation.block.family())),
            ("owner", claim.owner() == spec.owner.as_ref()),
            (
                "graceSeconds",
                is_or_open(spec.lifecycle.grace_seconds, grace),
            ),
            (
                "reclaimPolicy",
                is_or_open(spec.lifecycle.reclaim_policy, policy),
            ),
        ]
    }

    /// Compares all fields with those of the original request.
    fn compared_as_asked(
        &self,
        allocation: &Allocation,
        claim: &Claim,
        spec: &ClaimSpec,
    ) -> Compared {
        let selector = claim.selector();
        let (same_pool, same_selector) = match &spec.from {
            ClaimFrom::Pool(asked) => (
                selector.is_none()
                    && self.is_held_in((allocation.pool, allocation.block), asked, &spec.tenant),
                true,
            ),
            ClaimFrom::Selector(asked) => (selector.is_some(), selector == Some(&**asked)),
            ClaimFrom::Class(_) => (true, true),
        };
        let family = claim.asked.family.then_some(allocation.block.family());
        let asked = claim.lifecycle_asked();
        [
            ("pool", same_pool),
            ("poolSelector", same_selector),
            ("purpose", claim.asked.reservation == spec.reservation),
            (
                "prefixLength",
                claim.asked.prefix_length == spec.prefix_length,
            ),
            (
                "cidr",
                claim.asked.cidr.then_some(allocation.block) == spec.cidr,
            ),
            ("within", constraints::same(claim.within(), &spec.within)),
            ("family", family == spec.family),
            ("owner", claim.owner() == spec.owner.as_ref()),
            (
                "graceSeconds",
                asked.grace_seconds == spec.lifecycle.grace_seconds,
            ),
            (
                "reclaimPolicy",
                asked.reclaim_policy == spec.lifecycle.reclaim_policy,
            ),
        ]
    }

    /// Whether the pool is this host's block of the pool that the caller refers to.
    fn is_held_on(&self, pool: PoolId, asked: &PoolRef, node: &Name, caller: &Name) -> bool {
        let pool = self.tables.pool(pool);
        let owner = pool.spec.owner.as_ref();
        owner.is_some_and(|owner| owner.as_str() == node.as_str())
            && (pool.parent_id().zip(pool.blocks.first()))
                .is_some_and(|(parent, block)| self.is_held_in((parent, block.cidr), asked, caller))
    }

    /// Whether the allocation's pool matches the selector.
    fn is_selected(&self, allocation: &Allocation, selector: &PoolSelector, caller: &Name) -> bool {
        let pool = self.tables.pool(allocation.pool);
        let owner = selector.tenant.as_ref().unwrap_or(caller);
        pool.spec.tenant == *owner && selector.matches(pool.family, &pool.spec.labels)
    }
}

/// The first field about classes in which the claim differs. A request may name the pool of a class's block instead.
fn class_difference(claim: &Claim, spec: &ClaimSpec) -> Option<&'static str> {
    match (claim.class(), spec.class()) {
        (None, None) => None,
        (None, Some(_)) => Some("class"),
        (Some(there), None) => there.range.then_some("target"),
        (Some(there), Some(asked)) => validation::difference([
            ("class", asked.name.is_none() || asked.name == there.name),
            ("scope", asked.scope == there.scope),
            ("target", asked.range == there.range),
        ]),
    }
}

fn is_or_open<T: PartialEq + Copy>(stated: Option<T>, there: T) -> bool {
    stated.is_none_or(|stated| stated == there)
}
