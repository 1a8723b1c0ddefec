//! Validates the fields of a class, compares two classes, and applies an edit. These functions do not read the state.

use crate::state::class_rules::names::{check_name_list, is_valid_scope_role};
use crate::state::pools::fields::check_end_reservations;
use crate::state::validation::{FieldProblems, check_label_counts, first_differing_field};
use crate::types::{
    ClassChange, ClassSpec, LABEL_KEY_BYTES_MAX, ROLES_MAX, Rejection, ReservationsChange,
    same_name_set,
};

/// Validates the scope roles, prefix lengths, reservations and retention of a class.
pub(super) fn validate_class_fields(spec: &ClassSpec) -> Result<(), Rejection> {
    let mut problems = FieldProblems::default();
    for (field, roles) in [
        ("poolPer", &spec.pool_per),
        ("uniqueWithin", &spec.unique_within),
    ] {
        check_name_list(field, roles, ROLES_MAX, &mut problems);
        if roles.iter().any(|role| !is_valid_scope_role(role.as_str())) {
            let allowed = format_args!("names of at most {LABEL_KEY_BYTES_MAX} bytes");
            problems.add(&field, "has a role that is too long", &allowed);
        }
    }
    let ((min, max), bits) = (spec.bounds(), spec.family.bits());
    let is_outside = |length| !(min..=max).contains(&length);
    if min > bits {
        let allowed = format_args!("0 to {bits}");
        problems.add(&"minPrefixLength", "is too large for the family", &allowed);
    } else if max < min || max > bits {
        problems.add(
            &"maxPrefixLength",
            "is less than minPrefixLength, or too large for the family",
            &format_args!("{min} to {bits}"),
        );
    } else if spec.default_prefix_length.is_some_and(is_outside) {
        let allowed = format_args!("{min} to {max}");
        problems.add(&"defaultPrefixLength", "is outside the bounds", &allowed);
    } else if !spec.pool_per.is_empty() && spec.length().is_none() {
        problems.add(
            &"defaultPrefixLength",
            "is missing, and a class with poolPer needs it as the size of its pools",
            &format_args!("{min} to {max}"),
        );
    } else if let Some(ends) = spec.reservations {
        match spec.length().filter(|_| !spec.pool_per.is_empty()) {
            Some(length) => check_end_reservations(ends, spec.family, length, &mut problems),
            None => problems.add(
                &"reservations",
                "is set for a class that carves no pools",
                &"only with poolPer; otherwise set it on the pool",
            ),
        }
    }
    if spec.retention_seconds == Some(0) {
        let allowed = format_args!("1 to {}, or absent", u32::MAX);
        problems.add(&"retentionSeconds", "is 0", &allowed);
    }
    problems.into_result()
}

/// The first field in which the existing class differs from the request; `None` if the request is a retry.
pub(super) fn first_differing_class_field(
    existing: &ClassSpec,
    spec: &ClassSpec,
) -> Option<&'static str> {
    let ClassSpec {
        tenant: _,
        name: _,
        family,
        parent,
        pool_per,
        unique_within,
        min_prefix_length: _,
        max_prefix_length: _,
        default_prefix_length: _,
        reservations,
        reclaim_policy,
        retention_seconds,
        is_default,
        labels,
        annotations,
        description,
    } = existing;
    first_differing_field([
        ("family", *family == spec.family),
        ("parent", *parent == spec.parent),
        ("poolPer", same_name_set(pool_per, &spec.pool_per)),
        (
            "uniqueWithin",
            same_name_set(unique_within, &spec.unique_within),
        ),
        ("minPrefixLength", existing.bounds().0 == spec.bounds().0),
        ("maxPrefixLength", existing.bounds().1 == spec.bounds().1),
        ("defaultPrefixLength", existing.length() == spec.length()),
        ("reservations", *reservations == spec.reservations),
        ("reclaimPolicy", *reclaim_policy == spec.reclaim_policy),
        (
            "retentionSeconds",
            *retention_seconds == spec.retention_seconds,
        ),
        ("default", *is_default == spec.is_default),
        ("labels", *labels == spec.labels),
        ("annotations", *annotations == spec.annotations),
        ("description", *description == spec.description),
    ])
}

/// The class's specification after the changes.
pub(super) fn class_spec_after_edit(
    existing: &ClassSpec,
    changes: &[ClassChange],
) -> Result<ClassSpec, Rejection> {
    let mut spec = existing.clone();
    let mut problems = FieldProblems::default();
    for change in changes {
        match change {
            ClassChange::Name(name) => {
                problems.require_unchanged("name", name.as_ref() == Some(&spec.name));
            }
            ClassChange::Family(family) => {
                problems.require_unchanged("family", *family == Some(spec.family));
            }
            ClassChange::Parent(parent) => {
                problems.require_unchanged("parent", *parent == spec.parent);
            }
            ClassChange::PoolPer(roles) => {
                problems.require_unchanged("poolPer", same_name_set(roles, &spec.pool_per));
            }
            ClassChange::UniqueWithin(roles) => {
                problems
                    .require_unchanged("uniqueWithin", same_name_set(roles, &spec.unique_within));
            }
            ClassChange::MinPrefixLength(length) => spec.min_prefix_length = *length,
            ClassChange::MaxPrefixLength(length) => spec.max_prefix_length = *length,
            ClassChange::DefaultPrefixLength(length) => spec.default_prefix_length = *length,
            ClassChange::Reservations(changes) => {
                ReservationsChange::apply(changes.as_deref(), &mut spec.reservations);
            }
            ClassChange::ReclaimPolicy(policy) => spec.reclaim_policy = *policy,
            ClassChange::RetentionSeconds(seconds) => spec.retention_seconds = *seconds,
            ClassChange::IsDefault(is_default) => spec.is_default = *is_default,
            ClassChange::Labels(labels) => labels.apply(&mut spec.labels),
            ClassChange::Annotations(annotations) => annotations.apply(&mut spec.annotations),
            ClassChange::Description(description) => spec.description.clone_from(description),
        }
    }
    problems.into_result()?;
    check_label_counts(&spec.labels, &spec.annotations)?;
    Ok(spec)
}
