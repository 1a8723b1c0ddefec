//! Counters of expired leases, reclaimed blocks and returned blocks. Each is counted on the node that handled the request, or on
//! the leader.

use allocator::answer::Swept;

const EXPIRATIONS: &str = "ipam_expirations_total";
const RECLAIMS: &str = "ipam_reclaims_total";
const RETURNS: &str = "ipam_returns_total";

/// A holder got back the block that it had.
pub(crate) fn returned() {
    metrics::counter!(RETURNS).increment(1);
}

/// Kept blocks are free again.
pub(crate) fn reclaimed(count: u32) {
    metrics::counter!(RECLAIMS).increment(u64::from(count));
}

/// Counts the results of an expiry sweep.
pub(crate) fn swept(swept: &Swept) {
    if swept.expired > 0 {
        metrics::counter!(EXPIRATIONS).increment(u64::from(swept.expired));
    }
    if swept.reclaimed > 0 {
        reclaimed(swept.reclaimed);
    }
}

pub(super) fn describe() {
    metrics::describe_counter!(EXPIRATIONS, "Leases that expired.");
    metrics::describe_counter!(
        RECLAIMS,
        "Released blocks that were freed, by the end of their grace period or by an operator."
    );
    metrics::describe_counter!(
        RETURNS,
        "Released blocks that were returned to their previous holder."
    );
    // Register the counters, so that they are exported as zero.
    metrics::counter!(EXPIRATIONS).increment(0);
    metrics::counter!(RECLAIMS).increment(0);
    metrics::counter!(RETURNS).increment(0);
}
