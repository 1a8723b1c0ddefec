//! The response type for the cluster-wide settings, which limit event retention.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The cluster's settings. Old events are dropped as soon as any of these limits is exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// Maximum age of retained events, in seconds of the replicated clock.
    pub events_max_age_seconds: u64,
    /// Maximum number of retained events.
    pub events_max_count: u64,
    /// Maximum size in bytes of retained events and the records that they refer to.
    pub events_max_bytes: u64,
}

impl From<&ipam_types::settings::Settings> for Settings {
    fn from(settings: &ipam_types::settings::Settings) -> Self {
        Self {
            events_max_age_seconds: settings.events_max_age_seconds,
            events_max_count: settings.events_max_count,
            events_max_bytes: settings.events_max_bytes,
        }
    }
}
