//! Metrics for TLS: failed handshakes, plaintext connections, certificate expiry and failed reloads.

use metrics::{Unit, counter, gauge};

const ENDS: &str = "ipam_certificate_end_timestamp_seconds";
const RELOAD_FAILED: &str = "ipam_certificate_reload_failed";
const PLAIN: &str = "ipam_plain_connections_total";
const FAILED: &str = "ipam_tls_handshakes_failed_total";

/// The certificate of a port ends at this Unix time.
#[expect(
    clippy::cast_precision_loss,
    reason = "a metric; times stay far below 2^52"
)]
pub(crate) fn certificate_ends(port: &'static str, at: i64) {
    gauge!(ENDS, "port" => port).set(at as f64);
}

/// Whether the files of a port were refused when they were last read.
pub(crate) fn reload_failed(port: &'static str, failed: bool) {
    gauge!(RELOAD_FAILED, "port" => port).set(u8::from(failed));
}

/// Somebody came without TLS to a port that has it.
pub(crate) fn plain_connection(port: &'static str) {
    counter!(PLAIN, "port" => port).increment(1);
}

/// A handshake failed.
pub(crate) fn handshake_failed(port: &'static str) {
    counter!(FAILED, "port" => port).increment(1);
}

pub(super) fn describe() {
    metrics::describe_gauge!(
        ENDS,
        Unit::Seconds,
        "Earliest expiry in a port's certificate chain, as a Unix timestamp."
    );
    metrics::describe_gauge!(
        RELOAD_FAILED,
        "1 while the certificate files of a port are refused and the previous ones stay in use, else 0."
    );
    metrics::describe_counter!(
        PLAIN,
        "Plaintext connections to a TLS port: accepted with --allow-plain, otherwise refused."
    );
    metrics::describe_counter!(
        FAILED,
        "Failed incoming TLS handshakes from clients or peers."
    );
}
