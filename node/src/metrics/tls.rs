//! Metrics for TLS: failed handshakes, plaintext connections, certificate expiry and failed reloads.

use metrics::{Unit, counter, gauge};

const CERTIFICATE_EXPIRY_METRIC: &str = "ipam_certificate_end_timestamp_seconds";
const TLS_RELOAD_FAILED_METRIC: &str = "ipam_certificate_reload_failed";
const PLAINTEXT_CONNECTIONS_METRIC: &str = "ipam_plain_connections_total";
const FAILED_HANDSHAKES_METRIC: &str = "ipam_tls_handshakes_failed_total";

/// Sets the gauge for when a port's certificate expires. `at` is a Unix time in seconds.
#[expect(
    clippy::cast_precision_loss,
    reason = "a metric; times stay far below 2^52"
)]
pub(crate) fn set_certificate_expiry_gauge(port: &'static str, at: i64) {
    gauge!(CERTIFICATE_EXPIRY_METRIC, "port" => port).set(at as f64);
}

/// Sets the gauge for whether a port's certificate files were rejected when they were last read.
pub(crate) fn set_reload_failed_gauge(port: &'static str, failed: bool) {
    gauge!(TLS_RELOAD_FAILED_METRIC, "port" => port).set(u8::from(failed));
}

/// Counts a plaintext connection to a TLS port.
pub(crate) fn count_plaintext_connection(port: &'static str) {
    counter!(PLAINTEXT_CONNECTIONS_METRIC, "port" => port).increment(1);
}

/// Counts a failed TLS handshake on a port.
pub(crate) fn count_failed_handshake(port: &'static str) {
    counter!(FAILED_HANDSHAKES_METRIC, "port" => port).increment(1);
}

pub(super) fn describe_metrics() {
    metrics::describe_gauge!(
        CERTIFICATE_EXPIRY_METRIC,
        Unit::Seconds,
        "When the first certificate in this node's TLS certificate chain expires, as a Unix timestamp. The label `port` says which listener uses the chain."
    );
    metrics::describe_gauge!(
        TLS_RELOAD_FAILED_METRIC,
        "1 while this node has rejected new TLS certificate files and still uses the previous certificate, else 0. The label `port` says which listener is affected."
    );
    metrics::describe_counter!(
        PLAINTEXT_CONNECTIONS_METRIC,
        "Plaintext connections to a TLS port: accepted with --allow-plain, otherwise refused."
    );
    metrics::describe_counter!(
        FAILED_HANDSHAKES_METRIC,
        "Failed incoming TLS handshakes from clients or peers."
    );
}
