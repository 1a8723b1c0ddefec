//! Applies the changes of an edit to a pool's specification, and rejects those of immutable fields.

use crate::record::Pool;
use crate::state::managers::MetadataChange;
use crate::state::validation::FieldProblems;
use crate::types::{
    ChildBlock, PoolChange, PoolRef, PoolSource, PoolSpec, Prefix, Rejection, SPACE_DEFAULT,
};

use super::network_config::{apply_dns_changes, apply_parameters_change};

/// The pool's specification after the changes.
pub(super) fn pool_spec_after_edit(
    pool: &Pool,
    changes: &[PoolChange],
    is_parent: impl Fn(&PoolRef) -> bool,
) -> Result<PoolSpec, Rejection> {
    let mut spec = PoolSpec::clone(&pool.spec);
    let mut problems = FieldProblems::default();
    for change in changes {
        match change {
            PoolChange::Name(name) => {
                problems.require_unchanged("name", name.as_ref() == Some(&spec.name));
            }
            PoolChange::Space(space) => {
                let default = space.is_none()
                    && (pool.parent.is_some() || pool.space.as_str() == SPACE_DEFAULT);
                problems.require_unchanged("space", default || space.as_ref() == Some(&pool.space));
            }
            PoolChange::Family(family) => {
                problems
                    .require_unchanged("family", family.is_none_or(|family| family == pool.family));
            }
            PoolChange::Parent(parent) => {
                let same = parent.as_ref().map_or(pool.parent.is_none(), &is_parent);
                problems.require_unchanged("parent", same);
            }
            PoolChange::PrefixLength(length) => {
                problems
                    .require_unchanged("prefixLength", *length == child_length_and_cidr(&spec).0);
            }
            PoolChange::Cidr(cidr) => {
                problems.require_unchanged("cidr", *cidr == child_length_and_cidr(&spec).1);
            }
            PoolChange::Owner(owner) => problems.require_unchanged("owner", *owner == spec.owner),
            PoolChange::CarvedFor(class) => {
                problems.require_unchanged("carvedFor", *class == spec.carved_for);
            }
            PoolChange::Cidrs(asked) => match &mut spec.source {
                PoolSource::Root { cidrs, .. } => cidrs.clone_from(asked),
                PoolSource::Child { .. } => {
                    problems.require_unchanged("cidrs", *asked == spec.child_cidrs);
                }
            },
            PoolChange::Dns(parts) => {
                apply_dns_changes(&mut spec.network_config.dns, parts.as_deref());
            }
            PoolChange::Parameters(change) => {
                apply_parameters_change(&mut spec.network_config.parameters, change.as_ref());
            }
            plain => plain.apply_to(&mut spec),
        }
    }
    problems.into_result()?;
    Ok(spec)
}

pub(super) fn metadata_change(change: &PoolChange) -> Option<MetadataChange<'_>> {
    match change {
        PoolChange::Labels(change) => Some(MetadataChange::Labels(change)),
        PoolChange::Annotations(change) => Some(MetadataChange::Annotations(change)),
        PoolChange::Manager(manager) => Some(MetadataChange::Manager(*manager)),
        _ => None,
    }
}

/// The `prefixLength` and the `cidr` with which a child pool was requested; at most one is set. Both are `None` for a
/// root pool, and for a child pool that lists its CIDRs.
fn child_length_and_cidr(spec: &PoolSpec) -> (Option<u8>, Option<Prefix>) {
    if !spec.child_cidrs.is_empty() {
        return (None, None);
    }
    match &spec.source {
        PoolSource::Root { .. } => (None, None),
        PoolSource::Child {
            block: ChildBlock::Length(length),
            ..
        } => (Some(*length), None),
        PoolSource::Child {
            block: ChildBlock::Cidr(cidr),
            ..
        } => (None, Some(*cidr)),
    }
}
