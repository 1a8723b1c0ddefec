//! The pool and claim fields that a client with the `node` role may set.
//!
//! Any other field must have its default value, so a new field is rejected until it is listed here.

use crate::types::{ClaimChange, ClaimSpec, Placement, PoolSource, PoolSpec};

/// Whether a host may set these fields of a new pool. A host may configure its own pool, but may not share it, drain
/// it, or give a child pool a priority for selectors.
pub(super) fn node_may_set_pool_fields(spec: &PoolSpec) -> bool {
    let default = PoolSpec::new(spec.tenant.clone(), spec.name.clone(), spec.source.clone());
    let allowed = PoolSpec {
        family: spec.family,
        owner: spec.owner.clone(),
        min_prefix_length: spec.min_prefix_length,
        max_prefix_length: spec.max_prefix_length,
        default_prefix_length: spec.default_prefix_length,
        strategy: spec.strategy,
        usable_only: spec.usable_only,
        private_only: spec.private_only,
        exclude: spec.exclude.clone(),
        subnet: spec.subnet,
        gateway: spec.gateway,
        network_config: spec.network_config.clone(),
        lifecycle: spec.lifecycle,
        labels: spec.labels.clone(),
        manager: spec.manager,
        annotations: spec.annotations.clone(),
        description: spec.description.clone(),
        keep_empty_seconds: spec.keep_empty_seconds,
        // A host may set the priority of a root pool, because the CNI plugin orders the root pools of a range set by
        // priority.
        priority: match spec.source {
            PoolSource::Root { .. } => spec.priority,
            PoolSource::Child { .. } => default.priority,
        },
        ..default
    };
    allowed == *spec
}

/// Whether a host may set these fields of a new claim. A host may not make reservations or imports, or take reserved
/// addresses, because all of these are exempt from a pool's policy.
pub(super) fn node_may_set_claim_fields(spec: &ClaimSpec) -> bool {
    // The pattern has no `..`, so a new field does not compile until it is listed here.
    let ClaimSpec {
        reservation,
        exported,
        placement,
        exported_marks: _,
        manager: _,
        tenant: _,
        name: _,
        from: _,
        prefix_length: _,
        cidr: _,
        within: _,
        family: _,
        owner: _,
        lifecycle: _,
        labels: _,
        annotations: _,
        description: _,
        ordinary: _,
        node_block: _,
        recovery: _,
        preferred: _,
        grown_from: _,
    } = spec;
    !reservation && exported.is_none() && *placement == Placement::Ordinary
}

pub(super) fn node_may_change_claim_field(change: &ClaimChange) -> bool {
    matches!(change, ClaimChange::Labels(_) | ClaimChange::Annotations(_))
}
