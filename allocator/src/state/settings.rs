//! Reads, validates and edits the cluster-wide settings, which limit how many events are retained.

use alloc::format;

use crate::record::EventRetentionLimits;
use crate::types::{
    EVENTS_AGE_SECONDS, EVENTS_BYTES, EVENTS_COUNT, Outcome, Rejection, Settings, SettingsEdit,
};

use super::store::Store;
use super::store::txn::Txn;
use super::validation::FieldProblems;

/// Milliseconds per second.
const MS_PER_SECOND: u64 = 1_000;

/// Returns the current settings. Implements [`State::settings`](crate::State::settings).
pub(super) fn current_settings(store: &Store) -> Settings {
    let bounds = &store.meta().bounds;
    Settings {
        events_max_age_seconds: bounds.age_ms.checked_div(MS_PER_SECOND).unwrap_or(0),
        events_max_count: bounds.count,
        events_max_bytes: bounds.bytes,
    }
}

/// Edits the settings. Events beyond a lowered limit are dropped gradually.
pub(super) fn settings_edit(txn: &mut Txn<'_>, edit: &SettingsEdit) -> Result<Outcome, Rejection> {
    let (now, first) = (current_settings(txn.store()), Settings::default());
    let wanted = Settings {
        events_max_age_seconds: edit
            .events_max_age_seconds
            .value_after_change(now.events_max_age_seconds, first.events_max_age_seconds),
        events_max_count: edit
            .events_max_count
            .value_after_change(now.events_max_count, first.events_max_count),
        events_max_bytes: edit
            .events_max_bytes
            .value_after_change(now.events_max_bytes, first.events_max_bytes),
    };
    validate_settings(&wanted)?;
    if wanted != now {
        txn.ensure_command_revision();
        txn.set_retention_limits(EventRetentionLimits {
            age_ms: wanted.events_max_age_seconds.saturating_mul(MS_PER_SECOND),
            count: wanted.events_max_count,
            bytes: wanted.events_max_bytes,
        });
    }
    Ok(Outcome::SettingsEdited(wanted))
}

/// Checks each setting's range, and reports all violations.
fn validate_settings(wanted: &Settings) -> Result<(), Rejection> {
    let mut problems = FieldProblems::default();
    for (field, value, bounds) in [
        (
            "eventsMaxAgeSeconds",
            wanted.events_max_age_seconds,
            EVENTS_AGE_SECONDS,
        ),
        ("eventsMaxCount", wanted.events_max_count, EVENTS_COUNT),
        ("eventsMaxBytes", wanted.events_max_bytes, EVENTS_BYTES),
    ] {
        if !bounds.contains(&value) {
            problems.add(
                &field,
                &format!("is {value}"),
                &format_args!("{} to {}", bounds.start(), bounds.end()),
            );
        }
    }
    problems.into_result()
}
