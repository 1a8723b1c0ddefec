//! Decides whether a claim request is a retry of an existing claim.
//!
//! The claim's name is the idempotency key; the other fields of the request must not contradict the existing claim.

use core::iter;

use crate::record::{Allocation, AllocationId, Claim, Closure};
use crate::rules::VersionedRule;
use crate::state::find::is_block_in_referenced_pool;
use crate::state::pools::constraints;
use crate::state::store::Store;
use crate::state::validation;
use crate::types::{ClaimFrom, ClaimSpec, Name, Placement, PoolRef, PoolSelector};

use super::placement::placement_field;
use super::taken_in::{is_claim_in_referenced_pool, pools_claim_was_taken_from};

/// Each field's name in the API, and whether the request matches the existing claim in that field.
type FieldComparisons = [(&'static str, bool); 10];

/// Returns the name of the first field in which the existing claim differs from the request, or `None` if the request
/// is a retry. The placement, the manager and the fields about classes are compared before the other fields.
pub(crate) fn first_differing_claim_field(
    store: &Store,
    id: AllocationId,
    spec: &ClaimSpec,
) -> Option<&'static str> {
    let allocation = store.allocation(id);
    let claim = allocation
        .claim()
        .expect("the name index refers to a claim");
    let marks = claim.asked.marks;
    if spec.placement != Placement::Ordinary && spec.placement != marks.placement {
        return Some(placement_field(spec.placement));
    }
    if spec.manager.is_some() && spec.manager != marks.manager {
        return Some("manager");
    }
    let fields = if store.is_rule_active(VersionedRule::RetryIgnoresOmittedFields) {
        compare_specified_fields(store, allocation, claim, spec)
    } else {
        compare_with_original_request(store, allocation, claim, spec)
    };
    if !is_created_by_recovery(store, allocation) {
        return first_differing_class_field(claim, spec)
            .or_else(|| validation::first_differing_field(fields));
    }
    // A recovery created the existing claim, and may have known only its name, block and owner. So a retry may differ
    // from the claim in the fields that `is_unknown` accepts.
    let (asked, block) = (claim.requested_lifecycle(), allocation.block);
    let pools = iter::successors(Some(allocation.pool), |id| store.pool(*id).parent_id());
    let may_have_grown = claim
        .lifecycle
        .as_ref()
        .is_none_or(|lifecycle| lifecycle.grown_from.is_none());
    let is_unknown = |field: &str| match field {
        "pool" => {
            spec.node_block.is_some()
                && spec.pool().is_some_and(|named| {
                    pools.clone().take(2).any(|id| {
                        is_block_in_referenced_pool(store, (id, block), named, &spec.tenant)
                    })
                })
        }
        "prefixLength" => may_have_grown && spec.prefix_length > Some(block.length()),
        "cidr" => may_have_grown && spec.cidr.is_some_and(|cidr| block.contains(cidr)),
        "graceSeconds" => asked.grace_seconds.is_none(),
        "reclaimPolicy" => asked.reclaim_policy.is_none(),
        _ => false,
    };
    let of_class = first_differing_class_field(claim, spec)
        .filter(|_| claim.class_choice().is_some() || spec.is_range());
    of_class.or_else(|| {
        validation::first_differing_field(
            fields.map(|(field, same)| (field, same || is_unknown(field))),
        )
    })
}

/// Whether the last recovery created the allocation, because the backup lacked it. `false` until its pool has reopened.
fn is_created_by_recovery(store: &Store, allocation: &Allocation) -> bool {
    let Some(restore) = store.meta().restores.last() else {
        return false;
    };
    let opened = match store.pool(allocation.pool).closure {
        // Return `false` in a closed pool, so that the comparison stays strict and a recovery claim is not taken for a
        // retry of a different recovery claim.
        Closure::Never | Closure::Closed { .. } => return false,
        Closure::Reopened { revision, .. } => revision,
    };
    store.is_rule_active(VersionedRule::RetryMatchesRecoveredClaim)
        && (restore.revision..opened).contains(&allocation.allocated_revision())
}

/// Compares the fields that the request sets with the existing claim. The owner is compared even if it is absent,
/// so that a claim is never returned to a different owner.
fn compare_specified_fields(
    store: &Store,
    allocation: &Allocation,
    claim: &Claim,
    spec: &ClaimSpec,
) -> FieldComparisons {
    let (same_pool, same_selector) = match &spec.from {
        ClaimFrom::Pool(asked) => {
            let same = match &spec.node_block {
                None => is_claim_in_referenced_pool(store, allocation, asked, &spec.tenant),
                Some(node) => is_in_node_block(store, allocation, asked, &node.node, &spec.tenant),
            };
            (same, true)
        }
        ClaimFrom::Selector(asked) => {
            let same = claim.pool_selector() == Some(&**asked)
                || is_pool_matched_by_selector(store, allocation, asked, &spec.tenant);
            (true, same)
        }
        ClaimFrom::Class(asked) => {
            let existing = &store.pool(allocation.pool).spec;
            let is_there = |name| existing.matches_name_or_alias(name, allocation.block);
            (asked.pool.as_ref().is_none_or(is_there), true)
        }
    };
    let (asked, pool) = (
        claim.requested_lifecycle(),
        &store.pool(allocation.pool).spec.lifecycle,
    );
    let grace = asked.grace_seconds.unwrap_or_else(|| pool.grace());
    let policy = asked.reclaim_policy.unwrap_or_else(|| pool.policy());
    let is_reservation = claim.asked.reservation;
    let contradicts = (spec.reservation && !is_reservation) || (spec.ordinary && is_reservation);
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
            spec.within.is_empty()
                || constraints::ranges_cover_block(&spec.within, allocation.block),
        ),
        (
            "family",
            matches_if_set(spec.family, allocation.block.family()),
        ),
        ("owner", claim.owner() == spec.owner.as_ref()),
        (
            "graceSeconds",
            matches_if_set(spec.lifecycle.grace_seconds, grace),
        ),
        (
            "reclaimPolicy",
            matches_if_set(spec.lifecycle.reclaim_policy, policy),
        ),
    ]
}

/// Compares all fields of the request with those of the request that created the claim, as state version 1 does.
/// Omitting a field that the original request set is a difference too.
fn compare_with_original_request(
    store: &Store,
    allocation: &Allocation,
    claim: &Claim,
    spec: &ClaimSpec,
) -> FieldComparisons {
    let selector = claim.pool_selector();
    let (same_pool, same_selector) = match &spec.from {
        ClaimFrom::Pool(asked) => (
            selector.is_none()
                && is_block_in_referenced_pool(
                    store,
                    (allocation.pool, allocation.block),
                    asked,
                    &spec.tenant,
                ),
            true,
        ),
        ClaimFrom::Selector(asked) => (selector.is_some(), selector == Some(&**asked)),
        ClaimFrom::Class(_) => (true, true),
    };
    let family = claim.asked.family.then_some(allocation.block.family());
    let asked = claim.requested_lifecycle();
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
        (
            "within",
            constraints::ranges_equivalent(claim.allowed_ranges(), &spec.within),
        ),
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

/// Whether the allocation's pool belongs to the host `node`, and is a child of the pool that `asked` refers to.
fn is_in_node_block(
    store: &Store,
    allocation: &Allocation,
    asked: &PoolRef,
    node: &Name,
    caller: &Name,
) -> bool {
    let pool = store.pool(allocation.pool);
    let first = pool.blocks.first().map(|block| block.cidr);
    let own = store
        .is_rule_active(VersionedRule::AliasResolvedByBlock)
        .then_some(allocation.block);
    let is_in = |parent| {
        first
            .into_iter()
            .chain(own)
            .any(|block| is_block_in_referenced_pool(store, (parent, block), asked, caller))
    };
    let owner = pool.spec.owner.as_ref();
    owner.is_some_and(|owner| owner.as_str() == node.as_str())
        && pool.parent_id().is_some_and(is_in)
}

/// Whether the selector matches the allocation's pool, or a pool from which the claim was taken in (see `taken_in`).
fn is_pool_matched_by_selector(
    store: &Store,
    allocation: &Allocation,
    selector: &PoolSelector,
    caller: &Name,
) -> bool {
    let owner = selector.tenant.as_ref().unwrap_or(caller);
    let pools = iter::once(allocation.pool).chain(pools_claim_was_taken_from(store, allocation));
    pools
        .map(|id| store.pool(id))
        .any(|pool| pool.spec.tenant == *owner && selector.matches(pool.family, &pool.spec.labels))
}

/// Returns the first of `class`, `scope` and `target` in which the claim differs from the request, or `None` if they
/// match. A request without a class may repeat a claim of a class, unless that claim is a range claim.
fn first_differing_class_field(claim: &Claim, spec: &ClaimSpec) -> Option<&'static str> {
    match (claim.class_choice(), spec.class()) {
        (None, None) => None,
        (None, Some(_)) => Some("class"),
        (Some(existing), None) => existing.range.then_some("target"),
        (Some(existing), Some(asked)) => validation::first_differing_field([
            ("class", asked.name.is_none() || asked.name == existing.name),
            ("scope", asked.scope == existing.scope),
            ("target", asked.range == existing.range),
        ]),
    }
}

fn matches_if_set<T: PartialEq + Copy>(stated: Option<T>, existing: T) -> bool {
    stated.is_none_or(|stated| stated == existing)
}
