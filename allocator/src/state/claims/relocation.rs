//! Renames a claim, and moves it to another block.
//!
//! 1. A rename and a move each start a new generation in one write, so a late release of the old generation frees
//!    nothing.
//! 2. A rename or move is recorded as a release and an allocation, because watch clients know a claim by its name and
//!    block.
//! 3. The host uses the old block for a while after a move. Nobody gets that block until it is freed: a name and an
//!    owner do not prove that a claim is the same host's.
//! 4. If a program manages a claim, others can neither rename nor move the claim, because the program repeats and
//!    releases it by name.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use ipam_types::manager_keys;

use crate::record::{
    Allocation, AllocationId, Claim, Holder, Lifecycle, PreviousAllocationTimes, TenantId,
};
use crate::rules::VersionedRule;
use crate::state::class_rules::claims::retain_policy_seconds;
use crate::state::find::{
    claim_find, containment_chain, resolve_pools_for_block, tenant_find_or_reject,
};
use crate::state::pools::closing::check_pool_open;
use crate::state::pools::constraints::check_family_matches_pool;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::{
    check_label_counts, invalid_field_rejection, plan_blocked_rejection,
};
use crate::state::views::claims::{claim_not_found_rejection, claim_view_by_id, ended_claim_view};
use crate::types::{
    ClaimMove, ClaimOrigin, ClaimRename, ClaimSpec, EventKind, FreedBy, LABELS_MAX, Manager, Name,
    Outcome, Phase, PoolRef, Prefix, Rejection,
};

use super::create::claim_decide_and_execute;
use super::expiry::claim_with_expiry_sweep;
use super::record::optional_fields_from_spec;
use super::release::{grace_period_begin, grace_period_seconds};
use super::succession::{GenerationEventKinds, replace_with_next_generation};
use super::taken_in::is_claim_at_move_target;

const RENAME_EVENT_KINDS: GenerationEventKinds = GenerationEventKinds {
    freed_by: FreedBy::Rename,
    end_event: EventKind::Released,
    start_event: EventKind::Allocated,
};

/// Renames a claim. The claim keeps its block, phase, lease and the time of its first allocation.
pub(crate) fn claim_rename(txn: &mut Txn<'_>, rename: &ClaimRename) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let tenant = tenant_find_or_reject(store, &rename.tenant)?;
    let namesake = claim_find(store, tenant, &rename.new_name);
    if let Some(id) = namesake.filter(|id| is_result_of_rename(store, *id, rename)) {
        return Ok(claim_edited_outcome(store, id));
    }
    let id = claim_find(store, tenant, &rename.name)
        .ok_or_else(|| claim_not_found_rejection(store, tenant, &rename.name))?;
    let before = store.allocation(id);
    check_generation(before, rename.generation)?;
    if namesake == Some(id) {
        return Ok(claim_edited_outcome(store, id));
    }
    let claim = check_claim_may_move_or_rename(store, id, rename.marker.as_deref())?;
    if namesake.is_some() {
        return Err(plan_blocked_rejection(format!(
            "Another claim has the name {}.",
            rename.new_name
        )));
    }
    if is_name_of_cni_plugin(store, &rename.new_name) {
        let allowed = format!(
            "a name that does not start with {}",
            manager_keys::CNI_CLAIM_PREFIX
        );
        return Err(invalid_field_rejection(
            "name",
            "it is a name for the CNI plugin",
            allowed,
        ));
    }
    let lifecycle = before.lifecycle_copy_for_update();
    let past = previous_allocation_times(store, before);
    let after = Allocation {
        holder: Holder::Claim(Claim {
            name: rename.new_name.clone(),
            lifecycle: Some(Arc::new(Lifecycle {
                given_revision: None,
                returned: Some(past),
                ..lifecycle
            })),
            ..claim.clone()
        }),
        ..before.clone()
    };
    let id = replace_with_next_generation(txn, id, after, RENAME_EVENT_KINDS);
    if txn.store().allocation(id).phase == Phase::InUse {
        txn.event_push(
            txn.store()
                .build_claim_event(EventKind::Confirmed, id, false),
        );
    }
    Ok(claim_edited_outcome(txn.store(), id))
}

/// Moves a claim to another block. The new block is an ordinary allocation: it has a full lease, and its use has yet to
/// be confirmed.
pub(crate) fn claim_move(txn: &mut Txn<'_>, request: &ClaimMove) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let tenant = tenant_find_or_reject(store, &request.tenant)?;
    let id = claim_find(store, tenant, &request.name)
        .ok_or_else(|| claim_not_found_rejection(store, tenant, &request.name))?;
    let before = store.allocation(id);
    let is_there = request.cidr.is_none_or(|cidr| cidr == before.block)
        && request
            .pool
            .as_ref()
            .is_none_or(|pool| is_claim_at_move_target(store, before, pool, &request.tenant));
    // Skip the generation check for a retry of a completed move, because a retry names the generation that its first
    // attempt replaced.
    let replaced = ended_claim_view(store, tenant, &request.name, request.generation);
    if !(is_there && replaced.is_some_and(|ended| ended.revision == before.allocated_revision())) {
        check_generation(before, request.generation)?;
    }
    if is_there {
        return Ok(claim_edited_outcome(store, id));
    }
    if check_claim_may_move_or_rename(store, id, None)?
        .asked
        .reservation
    {
        return Err(plan_blocked_rejection(format!(
            "The claim {} is a reservation, which has no grace period for its old block. Create another one, and release this one later.",
            request.name
        )));
    }
    let spec = claim_spec_after_move(store, tenant, id, request)?;
    let past = previous_allocation_times(store, before);
    txn.with_rollback_on_rejection(|txn| {
        release_block_after_move(txn, id)?;
        claim_with_expiry_sweep(txn, &spec, |txn| claim_decide_and_execute(txn, &spec))?;
        let store = txn.store();
        let id = claim_find(store, tenant, &spec.name);
        let id = id.expect("the claim was just created");
        let mut after = store.allocation(id).clone();
        // A block that has returned to the claim's owner looks like a new claim's. The origin marks it as moved to.
        let needs_mark =
            after.returned && store.is_rule_active(VersionedRule::ListingsKeepTheirOrder);
        let origin = ClaimOrigin {
            generation: after.generation,
            allocated_at_ms: after.allocated_at_ms,
        };
        let lifecycle = Lifecycle {
            returned: Some(past),
            origin: needs_mark.then(|| Box::new(origin)),
            ..after.lifecycle_copy_for_update()
        };
        if let Holder::Claim(claim) = &mut after.holder {
            claim.lifecycle = Some(Arc::new(lifecycle));
        }
        txn.allocation_replace(id, after);
        Ok(claim_edited_outcome(txn.store(), id))
    })
}

/// Returns the times that a renamed or moved claim keeps of its previous allocation. The time of the first allocation
/// is kept because it decides which of two duplicate hosts is published: the older host.
fn previous_allocation_times(store: &Store, before: &Allocation) -> PreviousAllocationTimes {
    let past = before.lifecycle().and_then(|lifecycle| lifecycle.returned);
    PreviousAllocationTimes {
        first_allocated_at_ms: past
            .map_or(before.allocated_at_ms, |times| times.first_allocated_at_ms),
        released_at_ms: store.clock().wall_ms(),
    }
}

fn claim_edited_outcome(store: &Store, id: AllocationId) -> Outcome {
    Outcome::ClaimEdited(Box::new(claim_view_by_id(store, id)))
}

/// Whether an earlier attempt of this rename has created the allocation.
fn is_result_of_rename(store: &Store, id: AllocationId, rename: &ClaimRename) -> bool {
    let ended = &store.index().ended;
    let ended = ended.find_by_generation(store.tables(), rename.generation);
    ended.is_some_and(|ended| {
        ended.freed == Some(FreedBy::Rename)
            && *ended.holder_name() == rename.name
            && ended.gone == store.allocation(id).allocated_revision()
    })
}

/// Checks that a claim holds a block in an open pool, and that no program manages the claim, except the Terraform
/// resource that has this `marker`.
fn check_claim_may_move_or_rename<'s>(
    store: &'s Store,
    id: AllocationId,
    marker: Option<&str>,
) -> Result<&'s Claim, Rejection> {
    let allocation = store.allocation(id);
    let claim = allocation
        .claim()
        .expect("the name index refers to a claim");
    check_pool_open(store.pool(allocation.pool))?;
    let manager = if store.is_rule_active(VersionedRule::MarksAreTyped) {
        claim.asked.marks.manager
    } else if is_name_of_cni_plugin(store, &claim.name) {
        Some(Manager::Cni)
    } else {
        claim.declared_manager()
    };
    let key = manager_keys::TERRAFORM_MARKER_ANNOTATION;
    let problem = match (manager, claim.annotation(key)) {
        _ if claim.holds_carved_pool() => {
            String::from("holds a range, which its class finds by the scope")
        }
        (Some(Manager::Cni), _) => {
            String::from("is managed by the CNI plugin, which repeats and releases it by name")
        }
        (Some(Manager::Kubernetes | Manager::NodeCidrs | Manager::LoadBalancers), _) => {
            String::from("is managed by Kubernetes, which repeats and releases it by name")
        }
        (Some(Manager::Terraform), None) => {
            String::from("is managed by Terraform. Change it there, or remove its manager")
        }
        (Some(Manager::Terraform), Some(other)) if marker != Some(other) => {
            let workspace = other.split('/').next().unwrap_or(other);
            format!(
                "is managed by the Terraform workspace {workspace}. Change it there or, if that state no longer has it, remove its annotation {key}"
            )
        }
        (Some(Manager::Terraform) | None, _) => return Ok(claim),
    };
    Err(plan_blocked_rejection(format!(
        "The claim {} {problem}.",
        claim.name
    )))
}

fn is_name_of_cni_plugin(store: &Store, name: &Name) -> bool {
    if store.is_rule_active(VersionedRule::MarksAreTyped) {
        manager_keys::is_cni_claim_name(name.as_str())
    } else {
        name.as_str().starts_with(manager_keys::CNI_CLAIM_PREFIX)
    }
}

/// Builds the request for the claim's new block. The request omits the fields that chose the old block: the class, the
/// selector and `within`.
fn claim_spec_after_move(
    store: &Store,
    tenant: TenantId,
    id: AllocationId,
    request: &ClaimMove,
) -> Result<ClaimSpec, Rejection> {
    let before = claim_view_by_id(store, id);
    let pool = match &request.pool {
        Some(pool) => pool.clone(),
        None => move_target_pool(store, tenant, id, request.cidr.unwrap_or(before.block)),
    };
    let (family, length) = (before.block.family(), before.block.length());
    let mut is_default_length = true;
    for id in resolve_pools_for_block(store, (tenant, &request.tenant), &pool, request.cidr)? {
        let pool = store.pool(id);
        check_family_matches_pool("pool", Some(family), pool.family)?;
        is_default_length &= pool.default_prefix_length == Some(length);
    }
    let states_length = before.spec.prefix_length.is_some() || !is_default_length;
    Ok(ClaimSpec {
        prefix_length: (states_length && request.cidr.is_none()).then_some(length),
        cidr: request.cidr,
        family: before.spec.family,
        owner: before.spec.owner,
        lifecycle: before.spec.lifecycle,
        labels: before.spec.labels,
        annotations: before.spec.annotations,
        description: before.spec.description,
        ..ClaimSpec::new(request.tenant.clone(), request.name.clone(), pool)
    })
}

/// The tenant's innermost pool around a block in the claim's space, or else the claim's own pool.
fn move_target_pool(store: &Store, tenant: TenantId, id: AllocationId, cidr: Prefix) -> PoolRef {
    let own = store.pool(store.allocation(id).pool);
    let (around, _) = containment_chain(store, tenant, &own.space, cidr);
    let innermost = around.last().map(|id| store.pool(*id));
    let pool = innermost
        .filter(|candidate| candidate.tenant == tenant)
        .unwrap_or(own);
    PoolRef {
        tenant: (pool.tenant != tenant).then(|| pool.spec.tenant.clone()),
        name: pool.spec.name.clone(),
    }
}

/// Releases the block that a claim moves from, and marks the block as moved. If the claim has no grace period, the
/// block is kept for the pool's grace period or, if the pool has none either, as under the policy `Retain`.
fn release_block_after_move(txn: &mut Txn<'_>, id: AllocationId) -> Result<(), Rejection> {
    let store = txn.store();
    let mut spec = claim_view_by_id(store, id).spec;
    let is_typed = store.is_rule_active(VersionedRule::MarksAreTyped);
    if !is_typed || spec.annotations.len() < LABELS_MAX {
        let (key, value) = manager_keys::MOVED_ANNOTATION;
        spec.annotations.insert(key.into(), value.into());
    }
    check_label_counts(&spec.labels, &spec.annotations)?;
    let mut allocation = store.allocation(id).clone();
    let pool = store.pool(allocation.pool);
    let Holder::Claim(claim) = &mut allocation.holder else {
        unreachable!("the name index refers to a claim")
    };
    let kept_for = match grace_period_seconds(store, claim, pool) {
        Some(0) if pool.spec.lifecycle.grace() > 0 => Some(pool.spec.lifecycle.grace()),
        Some(0) => retain_policy_seconds(store, claim.class_choice(), pool),
        kept_for => kept_for,
    };
    claim.extras = optional_fields_from_spec(&spec);
    txn.allocation_replace(id, allocation);
    grace_period_begin(txn, id, EventKind::Released, kept_for);
    if is_typed {
        let mut kept = txn.store().allocation(id).clone();
        kept.mark_as_moved();
        txn.allocation_replace(id, kept);
    }
    Ok(())
}

fn check_generation(allocation: &Allocation, given: u64) -> Result<(), Rejection> {
    if given == allocation.generation {
        return Ok(());
    }
    Err(Rejection::GenerationStale {
        given,
        current: Some(allocation.generation),
    })
}
