//! Applies edits to claims, and rejects changes to their immutable fields.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::record::{Allocation, AllocationId, Claim, ClaimMarks, Holder};
use crate::state::class_rules::claims::lifecycle_limits;
use crate::state::class_rules::lookup::class_of_claim;
use crate::state::find::{claim_find, tenant_find_or_reject};
use crate::state::managers::{Metadata, MetadataChange, edit_metadata};
use crate::state::pools::closing::check_pool_open;
use crate::state::pools::constraints;
use crate::state::pools::controllers::check_controller_listed;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::{FieldProblems, check_label_counts};
use crate::state::views::claims::{claim_not_found_rejection, claim_view_by_id};
use crate::types::{
    ClaimChange, ClaimEdit, ClaimFrom, ClaimSpec, EventKind, Outcome, Placement, Rejection,
};

use super::lifecycle::{check_range_claim_lifecycle, claim_lifecycle_check, lifecycle_after_edit};
use super::placement::{check_placement, validate_placement};
use super::record::optional_fields_from_spec;
use super::taken_in::is_claim_in_referenced_pool;

pub(crate) fn claim_edit(txn: &mut Txn<'_>, edit: &ClaimEdit) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let tenant = tenant_find_or_reject(store, &edit.tenant)?;
    let id = claim_find(store, tenant, &edit.name)
        .ok_or_else(|| claim_not_found_rejection(store, tenant, &edit.name))?;
    check_pool_open(store.pool(store.allocation(id).pool))?;
    let mut spec = claim_fields_after_edit(store, id, &edit.changes)?;
    edit_claim_marks(store, id, &mut spec, &edit.changes)?;
    check_edited_lifecycle(store, id, &spec)?;
    let (extras, asked) = (optional_fields_from_spec(&spec), spec.lifecycle);
    let allocation = store.allocation(id);
    let claim = allocation
        .claim()
        .expect("the name index refers to a claim");
    let marks = ClaimMarks {
        manager: spec.manager,
        placement: spec.placement,
        ..claim.asked.marks
    };
    if extras != claim.extras || asked != claim.requested_lifecycle() || marks != claim.asked.marks
    {
        let (allocation, mut claim) = (allocation.clone(), claim.clone());
        let (pool, affects_policy) = (
            allocation.pool,
            marks.placement != claim.asked.marks.placement,
        );
        claim.asked.marks = marks;
        let lifecycle = Some(lifecycle_after_edit(txn.store(), &allocation, &asked));
        let revision = txn.ensure_command_revision();
        txn.allocation_replace(
            id,
            Allocation {
                revision,
                holder: Holder::Claim(Claim {
                    extras,
                    lifecycle,
                    ..claim
                }),
                ..allocation
            },
        );
        if affects_policy {
            txn.mark_allocations_changed(pool);
        }
        txn.event_push(
            txn.store()
                .build_claim_event(EventKind::ClaimChanged, id, false),
        );
    }
    Ok(Outcome::ClaimEdited(Box::new(claim_view_by_id(
        txn.store(),
        id,
    ))))
}

fn claim_fields_after_edit(
    store: &Store,
    id: AllocationId,
    changes: &[ClaimChange],
) -> Result<ClaimSpec, Rejection> {
    let mut spec = claim_view_by_id(store, id).spec;
    let allocation = store.allocation(id);
    let pool = store.pool(allocation.pool);
    let mut problems = FieldProblems::default();
    for change in changes {
        match change {
            ClaimChange::Name(name) => {
                problems.require_unchanged("name", name.as_ref() == Some(&spec.name));
            }
            ClaimChange::Pool(pool) => {
                let same = match pool {
                    Some(pool) => {
                        is_claim_in_referenced_pool(store, allocation, pool, &spec.tenant)
                    }
                    None => spec.pool().is_none(),
                };
                problems.require_unchanged("pool", same);
            }
            ClaimChange::PoolSelector(selector) => {
                let same = match &spec.from {
                    ClaimFrom::Pool(_) | ClaimFrom::Class(_) => selector.is_none(),
                    ClaimFrom::Selector(existing) => selector.as_ref() == Some(existing),
                };
                problems.require_unchanged("poolSelector", same);
            }
            ClaimChange::Reservation(reservation) => {
                problems.require_unchanged("purpose", *reservation == spec.reservation);
            }
            ClaimChange::PrefixLength(length) => {
                let same = is_immutable_field_unchanged(*length, spec.prefix_length, allocation.block.length())
                    || length.is_some_and(|length| allocation.has_had_length(length))
                    // Accept an absent length for a claim that has grown, because it may have been requested with the
                    // pool's default length.
                    || (length.is_none() && allocation.length_before_growth().is_some());
                problems.require_unchanged("prefixLength", same);
            }
            ClaimChange::Cidr(cidr) => {
                let same = is_immutable_field_unchanged(*cidr, spec.cidr, allocation.block)
                    || cidr.is_some_and(|cidr| allocation.has_had_block(cidr));
                problems.require_unchanged("cidr", same);
            }
            ClaimChange::Within(ranges) => {
                problems.require_unchanged(
                    "within",
                    constraints::ranges_equivalent(ranges, &spec.within),
                );
            }
            ClaimChange::Family(family) => {
                let same =
                    is_immutable_field_unchanged(*family, spec.family, allocation.block.family());
                problems.require_unchanged("family", same);
            }
            ClaimChange::Owner(owner) => {
                problems.require_unchanged("owner", *owner == spec.owner);
            }
            ClaimChange::TtlSeconds(ttl) => spec.lifecycle.ttl_seconds = *ttl,
            ClaimChange::GraceSeconds(grace) => spec.lifecycle.grace_seconds = *grace,
            ClaimChange::ReclaimPolicy(policy) => {
                let class = spec.class().filter(|choice| !choice.range);
                let of_class = || class_of_claim(store, pool.tenant, class?)?.reclaim_policy;
                spec.lifecycle.reclaim_policy = policy.or_else(of_class);
            }
            // `edit_claim_marks` applies these changes.
            ClaimChange::Labels(_)
            | ClaimChange::Annotations(_)
            | ClaimChange::Manager(_)
            | ClaimChange::Router(_)
            | ClaimChange::InDhcpRange(_) => {}
            ClaimChange::Description(description) => spec.description.clone_from(description),
            ClaimChange::Class(name) => {
                let existing = spec.class().and_then(|choice| choice.name.as_ref());
                problems.require_unchanged("class", name.as_ref() == existing);
            }
            ClaimChange::Scope(scope) => {
                let existing = spec.class().map(|choice| &choice.scope);
                let same = existing.map_or(scope.is_empty(), |existing| existing == scope);
                problems.require_unchanged("scope", same);
            }
            ClaimChange::Range(range) => {
                problems.require_unchanged("target", *range == allocation.is_range_claim());
            }
        }
    }
    problems.into_result()?;
    Ok(spec)
}

/// Applies the changes of the labels, annotations, manager and placement.
fn edit_claim_marks(
    store: &Store,
    id: AllocationId,
    spec: &mut ClaimSpec,
    changes: &[ClaimChange],
) -> Result<(), Rejection> {
    let mut metadata = Vec::new();
    for change in changes {
        match (change, spec.placement) {
            (ClaimChange::Labels(change), _) => metadata.push(MetadataChange::Labels(change)),
            (ClaimChange::Annotations(change), _) => {
                metadata.push(MetadataChange::Annotations(change));
            }
            (ClaimChange::Manager(manager), _) => {
                metadata.push(MetadataChange::Manager(*manager));
            }
            (ClaimChange::Router(true), _) => spec.placement = Placement::Router,
            (ClaimChange::InDhcpRange(true), _) => spec.placement = Placement::InDhcpRange,
            (ClaimChange::Router(false), Placement::Router)
            | (ClaimChange::InDhcpRange(false), Placement::InDhcpRange) => {
                spec.placement = Placement::Ordinary;
            }
            _ => {}
        }
    }
    edit_metadata(store, &mut Metadata::of_claim(spec), &metadata)?;
    check_label_counts(&spec.labels, &spec.annotations)?;
    let allocation = store.allocation(id);
    if spec.manager != allocation.marks().manager {
        check_controller_listed(store, spec, store.pool(allocation.pool))?;
    }
    if spec.placement != allocation.marks().placement {
        validate_placement(spec, Some(allocation.block))?;
        check_placement(store, spec, allocation.pool, allocation.block)?;
    }
    Ok(())
}

fn check_edited_lifecycle(
    store: &Store,
    id: AllocationId,
    spec: &ClaimSpec,
) -> Result<(), Rejection> {
    let allocation = store.allocation(id);
    let pool = store.pool(allocation.pool);
    if allocation
        .claim()
        .is_none_or(|claim| claim.requested_lifecycle() != spec.lifecycle)
    {
        if allocation.is_range_claim() {
            check_range_claim_lifecycle(&spec.lifecycle)?;
        }
        let limits = lifecycle_limits(store, spec.class(), pool);
        claim_lifecycle_check(spec.reservation, &spec.lifecycle, &limits)?;
    }
    Ok(())
}

/// Whether an edit leaves an immutable field unchanged. The edit's value (`stated`) may repeat the original request
/// (`asked`) or the resolved value (`existing`). One manifest thus fits a claim whether the claim was imported by block
/// or requested by length.
fn is_immutable_field_unchanged<T: PartialEq + Copy>(
    stated: Option<T>,
    asked: Option<T>,
    existing: T,
) -> bool {
    stated == asked || stated == Some(existing)
}
