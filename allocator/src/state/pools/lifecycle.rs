//! Validates a pool's settings for grace periods and leases.

use crate::state::validation::FieldProblems;
use crate::types::{PoolLifecycle, ReclaimPolicy};

/// Checks that the settings for grace periods and leases are consistent.
pub(super) fn check_pool_lifecycle(lifecycle: &PoolLifecycle, problems: &mut FieldProblems) {
    if lifecycle.grace_max() < lifecycle.grace() {
        problems.add(
            &"graceSeconds",
            "it is above the pool's own bound",
            &format_args!("0 to {}", lifecycle.grace_max()),
        );
    }
    if lifecycle.policy() == ReclaimPolicy::Retain && !lifecycle.retain_allowed() {
        problems.add(
            &"reclaimPolicy",
            "the pool does not allow Retain",
            &"Delete, or allowRetain true or absent",
        );
    }
    if lifecycle.max_ttl_seconds == Some(0) {
        problems.add(
            &"maxTtlSeconds",
            "a lease cannot be 0 seconds long",
            &format_args!("1 to {}, or absent", u32::MAX),
        );
    }
}
