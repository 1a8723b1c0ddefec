//! The response type for a correction of the cluster's wall time, and the warning about redated events.

use ipam_types::clock::Correction;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::scalar::Time;

/// The result of a correction of the cluster's wall time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimeCorrected {
    /// The current time according to the clocks of the nodes' hosts.
    pub time: Time,
    /// How far the cluster's time was set back, in seconds. It is 0 if the cluster's time was not ahead.
    pub step_seconds: u64,
}

/// Returns the warning for a query about a moment whose events were redated by `correction`, so that their times are
/// uncertain.
pub fn redated_warning(correction: &Correction) -> String {
    let uncertainty = match correction.uncertainty_ms() {
        Some(ms) => format!("{} s", ms.div_ceil(1_000)),
        None => "the length of an outage".to_owned(),
    };
    format!(
        "The clocks were wrong around this time. Events were redated afterwards, and may be off by up to {uncertainty}."
    )
}
