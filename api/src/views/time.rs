//! A correction of the cluster's wall time.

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
