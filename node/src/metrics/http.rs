//! Metrics for HTTP requests, by route and status.
//!
//! A metric handle is registered on the first response with a given route and status, and then cached: looking it up by its labels
//! costs more than a local read.

use std::sync::OnceLock;
use std::time::Duration;

use metrics::{Counter, Histogram, Unit};

const HTTP_REQUESTS_METRIC: &str = "ipam_http_requests_total";
const REQUEST_DURATION_METRIC: &str = "ipam_http_request_seconds";
const CONFLICTS_METRIC: &str = "ipam_conflicts_total";
const ANONYMOUS_REQUESTS_METRIC: &str = "ipam_anonymous_requests_total";

/// The HTTP statuses that have their own series. Any other status is counted as `other`.
const LABELED_STATUS_CODES: [u16; 20] = [
    200, 201, 400, 401, 403, 404, 405, 408, 409, 410, 412, 413, 415, 422, 424, 429, 500, 503, 504,
    507,
];

/// The metrics of one route.
#[derive(Debug)]
pub(crate) struct RouteMetrics {
    method: &'static str,
    route: &'static str,
    requests: [OnceLock<Counter>; LABELED_STATUS_CODES.len() + 1],
    seconds: OnceLock<Histogram>,
    conflicts: Counter,
}

impl RouteMetrics {
    /// Creates the metrics of one route. Call this once per route, after the recorder is installed.
    pub(crate) fn new(method: &'static str, route: &'static str) -> Self {
        Self {
            method,
            route,
            requests: [const { OnceLock::new() }; LABELED_STATUS_CODES.len() + 1],
            seconds: OnceLock::new(),
            conflicts: conflicts_counter(),
        }
    }

    /// Counts a response by its status, and records the request's duration.
    pub(crate) fn record_response(&self, status: u16, duration: Duration) {
        let index = LABELED_STATUS_CODES
            .iter()
            .position(|known| *known == status)
            .unwrap_or(LABELED_STATUS_CODES.len());
        self.requests[index]
            .get_or_init(|| self.register_status_counter(index))
            .increment(1);
        self.seconds
            .get_or_init(
                || metrics::histogram!(REQUEST_DURATION_METRIC, "method" => self.method, "route" => self.route),
            )
            .record(duration.as_secs_f64());
        if matches!(status, 409 | 412) {
            self.conflicts.increment(1);
        }
    }

    fn register_status_counter(&self, index: usize) -> Counter {
        let status = LABELED_STATUS_CODES.get(index).map_or_else(
            || super::cardinality::OTHER_POOLS_LABEL.to_owned(),
            u16::to_string,
        );
        metrics::counter!(HTTP_REQUESTS_METRIC, "method" => self.method, "route" => self.route, "status" => status)
    }
}

/// Counts conflicts: responses with 409 or 412.
pub(super) fn conflicts_counter() -> Counter {
    metrics::counter!(CONFLICTS_METRIC)
}

/// Counts an anonymous request that was accepted because access control is off.
pub(crate) fn count_anonymous_request() {
    static ANONYMOUS_REQUESTS_COUNTER: OnceLock<Counter> = OnceLock::new();
    ANONYMOUS_REQUESTS_COUNTER
        .get_or_init(|| metrics::counter!(ANONYMOUS_REQUESTS_METRIC))
        .increment(1);
}

pub(super) fn describe_metrics() {
    metrics::describe_counter!(
        ANONYMOUS_REQUESTS_METRIC,
        "Requests without a valid token that were accepted because access control is disabled."
    );
    metrics::describe_counter!(
        HTTP_REQUESTS_METRIC,
        "HTTP requests handled by this node, by route and status."
    );
    metrics::describe_histogram!(
        REQUEST_DURATION_METRIC,
        Unit::Seconds,
        "Time from receiving a request's headers to sending its response."
    );
    metrics::describe_counter!(
        CONFLICTS_METRIC,
        "Requests that this node refused with the HTTP status 409 (Conflict) or 412 (Precondition Failed)."
    );
}
