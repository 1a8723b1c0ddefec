//! Counters of expired claim leases, reclaimed blocks and returned blocks. Each is counted on the node that handled the
//! request, or on the leader.

use ipam_types::answer::Swept;

const EXPIRATIONS_METRIC: &str = "ipam_expirations_total";
const RECLAIMS_METRIC: &str = "ipam_reclaims_total";
const REACQUIRED_BLOCKS_METRIC: &str = "ipam_returns_total";

/// Counts a released block that returned to its last holder.
pub(crate) fn count_reacquired_block() {
    metrics::counter!(REACQUIRED_BLOCKS_METRIC).increment(1);
}

/// Counts released blocks that became free.
pub(crate) fn count_reclaimed_blocks(count: u32) {
    metrics::counter!(RECLAIMS_METRIC).increment(u64::from(count));
}

/// Counts the results of an expiry sweep.
pub(crate) fn count_sweep_results(swept: &Swept) {
    if swept.expired > 0 {
        metrics::counter!(EXPIRATIONS_METRIC).increment(u64::from(swept.expired));
    }
    if swept.reclaimed > 0 {
        count_reclaimed_blocks(swept.reclaimed);
    }
}

pub(super) fn describe_metrics() {
    metrics::describe_counter!(
        EXPIRATIONS_METRIC,
        "Claims that ended because their lease expired."
    );
    metrics::describe_counter!(
        RECLAIMS_METRIC,
        "Released blocks that became free, because their grace period ended or an operator reclaimed them."
    );
    metrics::describe_counter!(
        REACQUIRED_BLOCKS_METRIC,
        "Released blocks that their previous holder got back by claiming again."
    );
    // Register the counters, so that they are exported as zero.
    metrics::counter!(EXPIRATIONS_METRIC).increment(0);
    metrics::counter!(RECLAIMS_METRIC).increment(0);
    metrics::counter!(REACQUIRED_BLOCKS_METRIC).increment(0);
}
