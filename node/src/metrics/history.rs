//! Metrics for history retention, and for how far the cluster's wall time is ahead of the hosts' clocks.

use std::time::Duration;

use ipam_types::history::Reach;

const OLDEST_EVENT_TIME_METRIC: &str = "ipam_history_oldest_event_timestamp_seconds";
const HISTORY_SHORTFALL_METRIC: &str = "ipam_history_shortfall_seconds";
const STATE_TIME_AHEAD_METRIC: &str = "ipam_time_ahead_seconds";

/// Sets the history's gauges. `ahead_ms` is how far the cluster's time is ahead of the hosts' clocks, or `None` without
/// contact with a majority.
pub(crate) fn set_history_gauges(reach: &Reach, ahead_ms: Option<u64>) {
    let seconds = |ms| Duration::from_millis(ms).as_secs_f64();
    metrics::gauge!(OLDEST_EVENT_TIME_METRIC).set(seconds(reach.since_ms));
    metrics::gauge!(HISTORY_SHORTFALL_METRIC).set(seconds(reach.shortfall_ms));
    metrics::gauge!(STATE_TIME_AHEAD_METRIC).set(ahead_ms.map_or(f64::NAN, seconds));
}

pub(super) fn describe_metrics() {
    metrics::describe_gauge!(
        OLDEST_EVENT_TIME_METRIC,
        "Start of the retained history, as a Unix timestamp."
    );
    metrics::describe_gauge!(
        HISTORY_SHORTFALL_METRIC,
        "How far the retained history falls short of the configured maximum age of events. Above 0 if events were dropped early because of the limits on their number or total size."
    );
    metrics::describe_gauge!(
        STATE_TIME_AHEAD_METRIC,
        "How far the cluster's time, with which it dates events, is ahead of the clocks of a majority of the nodes' hosts."
    );
}
