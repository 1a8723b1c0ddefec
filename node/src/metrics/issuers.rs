//! Metrics for each JWT issuer: whether its keys could be loaded, and how many there are.

use metrics::gauge;

const ISSUER_UP_METRIC: &str = "ipam_jwt_issuer_up";
const ISSUER_KEYS_METRIC: &str = "ipam_jwt_issuer_keys";

/// Records an attempt to load an issuer's keys, and how many keys are in use after it.
pub(crate) fn record_jwks_load_metrics(issuer: &str, succeeded: bool, keys: usize) {
    gauge!(ISSUER_UP_METRIC, "issuer" => issuer.to_owned()).set(u8::from(succeeded));
    gauge!(ISSUER_KEYS_METRIC, "issuer" => issuer.to_owned())
        .set(u32::try_from(keys).unwrap_or(u32::MAX));
}

pub(super) fn describe_metrics() {
    metrics::describe_gauge!(
        ISSUER_UP_METRIC,
        "1 if the last attempt to load the keys of a JWT issuer succeeded, else 0."
    );
    metrics::describe_gauge!(
        ISSUER_KEYS_METRIC,
        "Signing keys loaded for a JWT issuer. At 0, requests with that issuer's tokens get 503."
    );
}
