//! The response type for a correction of the cluster's wall time, and the warning about redated events.

use ipam_types::clock::Correction;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::scalar::Time;

/// The result of a correction of the cluster's wall time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimeCorrected {
    /// The time of the hosts' clocks.
    pub time: Time,
    /// By how much the cluster's time was set back; 0 if it was not ahead.
    pub step_seconds: u64,
}

/// The warning for an answer about a time at which a correction has left the dates uncertain.
pub fn redated_warning(correction: &Correction) -> String {
    let uncertainty = match correction.uncertainty_ms() {
        Some(ms) => format!("{} s", ms.div_ceil(1_000)),
        None => "the length of an outage".to_owned(),
    };
    format!(
        "The clocks were wrong around this time. Events were redated afterwards, and may be off by up to {uncertainty}."
    )
}
