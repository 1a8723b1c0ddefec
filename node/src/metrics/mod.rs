//! Prometheus metrics: what a node records, and what `/metrics` serves.
//!
//! 1. Counters and histograms are recorded on the node that handled the request, by the process-wide recorder of the `metrics`
//!    crate.
//! 2. Pool gauges are computed from the state at scrape time, so a deleted pool leaves no series behind. A scrape holds the state
//!    lock for one page of pools at a time.
//! 3. Cardinality is bounded: 1,000 pools have their own series, and the rest are summed as `other`.

pub(crate) mod allocations;
pub(crate) mod backup;
mod cardinality;
pub(crate) mod exhaustion;
pub(crate) mod history;
pub(crate) mod http;
pub(crate) mod issuers;
pub(crate) mod lifecycle;
pub(crate) mod memory;
mod pools;
mod raft;
mod scrape;
pub(crate) mod stages;
pub(crate) mod tls;

use std::sync::OnceLock;
use std::time::Duration;

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

#[cfg(test)]
pub(crate) use scrape::describe_scrape_metrics;
pub(crate) use scrape::render_all_metrics;

/// The upper bounds of the buckets for durations, in seconds. They are finer for short durations, and the three up to 1
/// ms are for work that needs no network.
const DURATION_BUCKETS_SECONDS: &[f64] = &[
    0.000_25, 0.000_5, 0.001, 0.001_5, 0.002, 0.003, 0.004, 0.005, 0.007_5, 0.01, 0.015, 0.02,
    0.03, 0.05, 0.075, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0,
];
/// The upper bounds of the buckets for the time spent holding or waiting for the state's lock, in seconds.
const LOCK_TIME_BUCKETS_SECONDS: &[f64] = &[
    0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002, 0.005, 0.01, 0.05,
];
/// The upper bounds of the buckets for the number of commands in a Raft log entry.
const COMMANDS_PER_ENTRY_BUCKETS: &[f64] = &[
    1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 512.0, 1_024.0,
];

/// How often recorded samples are added to their histograms' buckets. This limits how many raw samples are kept in
/// memory.
const HISTOGRAM_UPKEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Why the metrics recorder cannot be installed: the process already has another recorder, or the histogram buckets are
/// invalid.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the metrics recorder cannot be installed: {reason}")]
pub struct MetricsError {
    reason: String,
}

/// Returns the process's Prometheus recorder, which the first call installs.
///
/// # Errors
/// [`MetricsError`] if another recorder was installed before.
pub(crate) fn get_or_install_recorder() -> Result<&'static PrometheusHandle, MetricsError> {
    static PROMETHEUS_RECORDER: OnceLock<Result<PrometheusHandle, MetricsError>> = OnceLock::new();
    PROMETHEUS_RECORDER
        .get_or_init(install_metrics_recorder)
        .as_ref()
        .map_err(Clone::clone)
}

fn install_metrics_recorder() -> Result<PrometheusHandle, MetricsError> {
    let wrong = |error: metrics_exporter_prometheus::BuildError| MetricsError {
        reason: error.to_string(),
    };
    let handle = PrometheusBuilder::new()
        .set_buckets_for_metric(
            Matcher::Suffix("_seconds".to_owned()),
            DURATION_BUCKETS_SECONDS,
        )
        .and_then(|builder| {
            builder.set_buckets_for_metric(
                Matcher::Suffix("_commands".to_owned()),
                COMMANDS_PER_ENTRY_BUCKETS,
            )
        })
        .and_then(|builder| {
            builder.set_buckets_for_metric(
                Matcher::Full(raft::STATE_LOCK_TIME_METRIC.to_owned()),
                LOCK_TIME_BUCKETS_SECONDS,
            )
        })
        .map_err(wrong)?
        .install_recorder()
        .map_err(wrong)?;
    describe_metrics();
    Ok(handle)
}

/// Registers the help texts.
pub(crate) fn describe_metrics() {
    allocations::describe_metrics();
    lifecycle::describe_metrics();
    memory::describe_metrics();
    backup::describe_metrics();
    history::describe_metrics();
    http::describe_metrics();
    issuers::describe_metrics();
    stages::describe_metrics();
    raft::describe_metrics();
    tls::describe_metrics();
}

/// Periodically adds the recorded samples to their histograms' buckets, and never returns. Without this loop, a
/// histogram keeps every sample until the next scrape.
pub(crate) async fn histogram_upkeep_loop(handle: &PrometheusHandle) {
    let mut ticks = tokio::time::interval(HISTOGRAM_UPKEEP_INTERVAL);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        handle.run_upkeep();
    }
}
