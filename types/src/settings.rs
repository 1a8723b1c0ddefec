//! Cluster-wide settings for event retention. They are part of the replicated state and are edited through the log.

use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// The limits on event retention. Events are dropped as soon as any limit is exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Maximum age of an event, in seconds by the log clock.
    pub events_max_age_seconds: u64,
    /// Maximum number of events.
    pub events_max_count: u64,
    /// Maximum size of the events, ended allocations and replaced values, in bytes.
    pub events_max_bytes: u64,
}

/// An edit of the settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsEdit {
    /// See [`Settings::events_max_age_seconds`].
    pub events_max_age_seconds: SettingChange,
    /// See [`Settings::events_max_count`].
    pub events_max_count: SettingChange,
    /// See [`Settings::events_max_bytes`].
    pub events_max_bytes: SettingChange,
}

/// A change of one setting.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettingChange {
    /// Leaves the setting unchanged.
    #[default]
    Keep,
    /// Resets the setting to its default.
    Reset,
    /// Sets the setting to this value.
    To(u64),
}

/// The allowed values of the setting `events_max_age_seconds`: a minute to ten years.
pub const EVENTS_AGE_SECONDS: RangeInclusive<u64> = 60..=315_360_000;
/// The allowed values of the setting `events_max_count`: a thousand to a hundred million.
pub const EVENTS_COUNT: RangeInclusive<u64> = 1_000..=100_000_000;
/// The allowed values of the setting `events_max_bytes`: 1 MiB to 16 GiB.
pub const EVENTS_BYTES: RangeInclusive<u64> = 1_048_576..=17_179_869_184;

/// The maximum age of events, one year, that a new cluster sets through its log.
pub const EVENTS_AGE_SECONDS_DEFAULT: u64 = 31_536_000;

impl Default for Settings {
    /// The settings before the first log entry: seven days, a million events, 128 MiB. Never change these values, or
    /// nodes of different releases would compute different states from the same log.
    fn default() -> Self {
        Self {
            events_max_age_seconds: 604_800,
            events_max_count: 1_000_000,
            events_max_bytes: 134_217_728,
        }
    }
}

impl SettingChange {
    /// Returns the setting's value after this change, given its current value `now` and its default `at_first`.
    pub fn value_after_change(self, now: u64, at_first: u64) -> u64 {
        match self {
            Self::Keep => now,
            Self::Reset => at_first,
            Self::To(value) => value,
        }
    }
}
