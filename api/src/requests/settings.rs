//! The request body that edits the cluster-wide settings for event retention.

use ipam_types::command::Command;
use ipam_types::settings::{EVENTS_AGE_SECONDS_DEFAULT, SettingChange, SettingsEdit};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::diff::Fields;
use crate::patch;
use crate::problem::Problem;

/// An edit of the cluster's settings, as a merge patch. `null` resets a setting to its default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SettingsPatch {
    /// Maximum age of retained events, in seconds of the replicated clock: 60 to 315360000. A reset sets it to one
    /// year.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events_max_age_seconds: Option<u64>,
    /// Maximum number of retained events: 1000 to 100000000. A reset sets it to 1000000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events_max_count: Option<u64>,
    /// Maximum size in bytes of retained events and the records that they refer to: 1048576 to 17179869184. A reset
    /// sets it to 128 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events_max_bytes: Option<u64>,
}

impl SettingsPatch {
    /// Parses the body into a command.
    pub fn parse(body: &[u8]) -> Result<Command, Problem> {
        let (document, stated) = patch::decode_merge_patch::<Self>(body, Fields(&[]), &[])?;
        let change = |field: &str, value: Option<u64>| match value {
            Some(value) => SettingChange::To(value),
            None if stated.has(field) => SettingChange::Reset,
            None => SettingChange::Keep,
        };
        Ok(Command::SettingsEdit(SettingsEdit {
            events_max_age_seconds: match change(
                "eventsMaxAgeSeconds",
                document.events_max_age_seconds,
            ) {
                // Send the default age as an explicit value, because a `Reset` in the log means seven days, the default
                // of the first releases.
                SettingChange::Reset => SettingChange::To(EVENTS_AGE_SECONDS_DEFAULT),
                other => other,
            },
            events_max_count: change("eventsMaxCount", document.events_max_count),
            events_max_bytes: change("eventsMaxBytes", document.events_max_bytes),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_patch_sets_resets_or_keeps_each_field() {
        let body = br#"{"eventsMaxCount": 5000, "eventsMaxBytes": null}"#;
        let expected = SettingsEdit {
            events_max_age_seconds: SettingChange::Keep,
            events_max_count: SettingChange::To(5_000),
            events_max_bytes: SettingChange::Reset,
        };
        assert_eq!(
            SettingsPatch::parse(body),
            Ok(Command::SettingsEdit(expected))
        );
        for bad in [
            r#"{"eventsMaxCount": "many"}"#,
            r#"{"eventMaxCount": 5000}"#,
        ] {
            let problem = SettingsPatch::parse(bad.as_bytes()).unwrap_err();
            assert_eq!(problem.code, "invalid_field", "{bad}");
        }
    }
}
