//! Metrics for the age of the cluster's backups.

use std::time::Duration;

const LAST_FULL_METRIC: &str = "ipam_backup_last_full_timestamp_seconds";
const COMPLETE_METRIC: &str = "ipam_backup_complete_timestamp_seconds";

pub(crate) fn set_backup_gauges(full_ms: u64, mark_ms: u64) {
    let seconds = |ms| Duration::from_millis(ms).as_secs_f64();
    metrics::gauge!(LAST_FULL_METRIC).set(seconds(full_ms));
    metrics::gauge!(COMPLETE_METRIC).set(seconds(mark_ms));
}

pub(super) fn describe_metrics() {
    metrics::describe_gauge!(
        LAST_FULL_METRIC,
        "When a full backup was last downloaded from any node, as a Unix timestamp; 0 if never."
    );
    metrics::describe_gauge!(
        COMPLETE_METRIC,
        "The time up to which the continuous backup contains every acknowledged write, as a Unix timestamp. 0 if there is no continuous backup."
    );
}
