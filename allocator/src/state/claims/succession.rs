//! Grows a claim in place, and hands it to another owner.
//!
//! Both commands replace the allocation with a new generation in one write, so the block is never free, and a late
//! release of the old generation frees nothing.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use core::iter;

use crate::record::{Allocation, AllocationId, Claim, EndedAllocation, Holder, Lease, Lifecycle};
use crate::rules::VersionedRule;
use crate::state::class_rules::claims::check_class_allows_length;
use crate::state::find::{claim_find, tenant_and_pool_name, tenant_find_or_reject, tenant_name};
use crate::state::pools::closing::check_pool_open;
use crate::state::pools::constraints::{
    check_block_in_pool, check_pool_not_draining, ranges_cover_block, reservation_prefix_length,
    resolve_pool_prefix_length,
};
use crate::state::pools::controllers::check_controller_listed;
use crate::state::quota::growth_quota_check;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::invalid_field_rejection;
use crate::state::views::allocation_view;
use crate::state::views::claims::{claim_not_found_rejection, claim_view_by_id};
use crate::types::{
    Alias, ClaimGrow, ClaimHandover, ClaimOrigin, EventKind, FreedBy, Name, Outcome, Phase,
    Placement, Prefix, Rejection,
};

use super::lifecycle::range_claim_field_rejection;
use super::record::optional_fields_from_spec;
use super::release::build_ended_allocation;

/// How the history and the events report that one generation has replaced another.
#[derive(Clone, Copy)]
pub(super) struct GenerationEventKinds {
    pub(super) freed_by: FreedBy,
    pub(super) end_event: EventKind,
    pub(super) start_event: EventKind,
}

const GROWTH_EVENT_KINDS: GenerationEventKinds = GenerationEventKinds {
    freed_by: FreedBy::Growth,
    end_event: EventKind::ClaimSuperseded,
    start_event: EventKind::ClaimGrown,
};
const HANDOVER_EVENT_KINDS: GenerationEventKinds = GenerationEventKinds {
    freed_by: FreedBy::Handover,
    end_event: EventKind::ClaimSuperseded,
    start_event: EventKind::ClaimHandedOver,
};

pub(crate) fn claim_grow(txn: &mut Txn<'_>, grow: &ClaimGrow) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let mut id = find_block_claim_in_open_pool(store, &grow.tenant, &grow.name, "prefixLength")?;
    let before = store.allocation(id);
    let is_done = before.block.length() == grow.prefix_length;
    if is_change_needed_at_generation(
        txn.store(),
        id,
        grow.generation,
        is_done.then_some(FreedBy::Growth),
    )? {
        let block = decide_grown_block(txn.store(), id, grow.prefix_length)?;
        let mut claim = before
            .claim()
            .expect("the name index refers to a claim")
            .clone();
        claim.asked.prefix_length = (!claim.asked.cidr).then_some(block.length());
        claim.lifecycle = Some(Arc::new(Lifecycle {
            grown_from: before
                .length_before_growth()
                .or(Some(before.block.length())),
            given_revision: None,
            returned: None,
            ..before.lifecycle_copy_for_update()
        }));
        let after = Allocation {
            block,
            holder: Holder::Claim(claim),
            ..before.clone()
        };
        id = replace_with_next_generation(txn, id, after, GROWTH_EVENT_KINDS);
    }
    Ok(Outcome::ClaimEdited(Box::new(claim_view_by_id(
        txn.store(),
        id,
    ))))
}

/// Hands a claim to another owner. The new owner starts a full lease, and has yet to confirm that it uses the block.
pub(crate) fn claim_handover(
    txn: &mut Txn<'_>,
    handover: &ClaimHandover,
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let mut id = find_block_claim_in_open_pool(store, &handover.tenant, &handover.name, "owner")?;
    let before = store.allocation(id);
    let claim = before.claim().expect("the name index refers to a claim");
    let is_done = claim.owner() == Some(&handover.owner);
    if is_change_needed_at_generation(
        txn.store(),
        id,
        handover.generation,
        is_done.then_some(FreedBy::Handover),
    )? {
        let store = txn.store();
        let mut spec = claim_view_by_id(store, id).spec;
        spec.owner = Some(handover.owner.clone());
        check_controller_listed(store, &spec, store.pool(before.pool))?;
        let now_ms = store.clock().now_ms();
        let lifecycle = Lifecycle {
            asked: claim.requested_lifecycle(),
            lease: before
                .lease()
                .map(|lease| Lease::new(lease.ttl_seconds, now_ms)),
            grown_from: before.length_before_growth(),
            ..Lifecycle::default()
        };
        let after = Allocation {
            phase: Phase::Allocated,
            holder: Holder::Claim(Claim {
                extras: optional_fields_from_spec(&spec),
                lifecycle: (lifecycle != Lifecycle::default()).then(|| Arc::new(lifecycle)),
                ..claim.clone()
            }),
            ..before.clone()
        };
        id = replace_with_next_generation(txn, id, after, HANDOVER_EVENT_KINDS);
    }
    Ok(Outcome::ClaimEdited(Box::new(claim_view_by_id(
        txn.store(),
        id,
    ))))
}

/// Finds a claim by name. Rejects a claim in a closed pool. Also rejects a claim that holds a whole pool (a range
/// claim), with an error that names `field`.
fn find_block_claim_in_open_pool(
    store: &Store,
    tenant: &Name,
    name: &Name,
    field: &str,
) -> Result<AllocationId, Rejection> {
    let tenant = tenant_find_or_reject(store, tenant)?;
    let id = claim_find(store, tenant, name)
        .ok_or_else(|| claim_not_found_rejection(store, tenant, name))?;
    let allocation = store.allocation(id);
    if allocation.claim().is_some_and(Claim::holds_carved_pool) {
        return Err(range_claim_field_rejection(field));
    }
    check_pool_open(store.pool(allocation.pool))?;
    Ok(id)
}

/// Checks the request's generation (`given`), and returns whether the claim still has to be changed. `done` is the kind
/// of change if the claim already is as requested, and otherwise `None`. If `done` is set, the request may be a retry,
/// and may name the generation that its first attempt replaced.
fn is_change_needed_at_generation(
    store: &Store,
    id: AllocationId,
    given: u64,
    done: Option<FreedBy>,
) -> Result<bool, Rejection> {
    let allocation = store.allocation(id);
    if given == allocation.generation {
        return Ok(done.is_none());
    }
    let ended = store
        .index()
        .ended
        .find_by_generation(store.tables(), given);
    let is_retry = ended.is_some_and(|ended| {
        done.is_some() && ended.freed == done && ended.gone == allocation.allocated_revision()
    });
    if is_retry {
        return Ok(false);
    }
    Err(Rejection::GenerationStale {
        given,
        current: Some(allocation.generation),
    })
}

/// Returns the block of this length that contains the claim's block, or the reason why the claim cannot grow to it.
fn decide_grown_block(store: &Store, id: AllocationId, length: u8) -> Result<Prefix, Rejection> {
    let allocation = store.allocation(id);
    let claim = allocation
        .claim()
        .expect("the name index refers to a claim");
    let pool = store.pool(allocation.pool);
    let now = allocation.block;
    let wider = Prefix::around(now.first(), length).filter(|_| length < now.length());
    let Some(block) = wider else {
        let allowed = format!("less than {}", now.length());
        return Err(invalid_field_rejection(
            "prefixLength",
            "would shrink the claim",
            allowed,
        ));
    };
    if claim.asked.marks.placement != Placement::Ordinary {
        return Err(invalid_field_rejection(
            "prefixLength",
            "a router or a host in a DHCP range has one address",
            format!("{}", now.length()),
        ));
    }
    if claim.asked.reservation {
        reservation_prefix_length("prefixLength", Some(length), pool)?;
    } else {
        resolve_pool_prefix_length("prefixLength", Some(length), pool)?;
        check_class_allows_length(store, claim, length)?;
        check_pool_not_draining(pool)?;
    }
    let tenant = tenant_name(store, claim.tenant);
    let allows = |alias: &Alias| alias.shared_with.allows(tenant) && alias.covers(block);
    if claim.tenant != pool.tenant
        && !pool.spec.shared_with.allows(tenant)
        && !pool.spec.aliases.iter().any(allows)
    {
        let (tenant, pool) = tenant_and_pool_name(store, allocation.pool);
        return Err(Rejection::PoolNotFound { tenant, pool });
    }
    if !claim.allowed_ranges().is_empty() && !ranges_cover_block(claim.allowed_ranges(), block) {
        let allowed = String::from("a block inside the ranges of the claim's within");
        return Err(invalid_field_rejection(
            "prefixLength",
            "the wider block does not lie in within",
            allowed,
        ));
    }
    let trie = check_block_in_pool(store, "prefixLength", allocation.pool, block)?;
    // Each doubling of the block gains a sibling block. The siblings must be free, and the nearest is checked first.
    let steps = iter::successors(Some(now), |part| part.parent());
    let gained = steps
        .take_while(|part| *part != block)
        .filter_map(sibling_block);
    let mut taken =
        gained.filter_map(|half| trie.overlapping_allocation(&store.index().nodes, half));
    if let Some(other) = taken.next() {
        let held = Box::new(allocation_view(store, other));
        return Err(Rejection::AddressTaken { cidr: block, held });
    }
    growth_quota_check(store, claim.tenant, now, block)?;
    Ok(block)
}

/// Replaces an allocation with `after`, under a new generation, and records the history and events. Returns the new
/// allocation's ID.
pub(super) fn replace_with_next_generation(
    txn: &mut Txn<'_>,
    id: AllocationId,
    mut after: Allocation,
    succession: GenerationEventKinds,
) -> AllocationId {
    let revision = txn.ensure_command_revision();
    let store = txn.store();
    if let Holder::Claim(claim) = &mut after.holder
        && store.is_rule_active(VersionedRule::OriginsKeepUidsStable)
    {
        let before = store.allocation(id);
        let first = ClaimOrigin {
            generation: before.generation,
            allocated_at_ms: before.allocated_at_ms,
        };
        let origin = before
            .lifecycle_copy_for_update()
            .origin
            .unwrap_or_else(|| Box::new(first));
        Arc::make_mut(claim.lifecycle.get_or_insert_default()).origin = Some(origin);
    }
    let ended = EndedAllocation {
        freed: Some(succession.freed_by),
        ..build_ended_allocation(txn, id, succession.end_event)
    };
    txn.push_ended_allocation(ended);
    txn.event_push(
        txn.store()
            .build_claim_event(succession.end_event, id, true),
    );
    txn.allocation_remove(id);
    let (pool, generation) = (after.pool, txn.issue_generation());
    let after = Allocation {
        revision,
        generation,
        allocated_at_ms: txn.store().clock().wall_ms(),
        returned: false,
        ..after
    };
    let id = if txn
        .store()
        .is_rule_active(VersionedRule::ListingsKeepTheirOrder)
    {
        txn.allocation_insert_with_id(id, after)
    } else {
        txn.allocation_insert(after)
    };
    txn.mark_allocations_changed(pool);
    txn.event_push(
        txn.store()
            .build_claim_event(succession.start_event, id, false),
    );
    id
}

/// Returns the other half of the prefix that is one bit shorter: for 10.0.0.0/25, that is 10.0.0.128/25.
fn sibling_block(block: Prefix) -> Option<Prefix> {
    let parent = block.parent()?;
    let halves = [parent.first(), parent.last()].into_iter();
    halves
        .filter_map(|end| Prefix::around(end, block.length()))
        .find(|half| *half != block)
}
