//! How far back the history reaches, and whether its dates are right.

use std::time::Duration;

use allocator::history::Reach;

const OLDEST: &str = "ipam_history_oldest_event_timestamp_seconds";
const SHORTFALL: &str = "ipam_history_shortfall_seconds";
const AHEAD: &str = "ipam_time_ahead_seconds";

/// Sets the gauges. `ahead_ms` is unknown without a majority.
pub(crate) fn set(reach: &Reach, ahead_ms: Option<u64>) {
    let seconds = |ms| Duration::from_millis(ms).as_secs_f64();
    metrics::gauge!(OLDEST).set(seconds(reach.since_ms));
    metrics::gauge!(SHORTFALL).set(seconds(reach.shortfall_ms));
    metrics::gauge!(AHEAD).set(ahead_ms.map_or(f64::NAN, seconds));
}

pub(super) fn describe() {
    metrics::describe_gauge!(OLDEST, "The Unix time to which the history reaches back.");
    metrics::describe_gauge!(
        SHORTFALL,
        "By how much the limits on the number and size of events cut the history below its configured age."
    );
    metrics::describe_gauge!(
        AHEAD,
        "How far the cluster's time is ahead of the clocks of a majority of the hosts."
    );
}
