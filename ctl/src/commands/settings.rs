//! `ipamctl cluster settings`: shows and edits the retention limits of the event history.

use api::requests::SettingsPatch;
use api::views::Settings;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;

use crate::args::ClusterSettingsFlags;
use crate::confirm::confirm;

/// Applies the requested changes, if any, and prints the settings.
pub(super) async fn run_settings_command(
    context: &Context,
    command: ClusterSettingsFlags,
) -> Result<(), CliError> {
    let patch = SettingsPatch {
        events_max_age_seconds: command.events_max_age,
        events_max_count: command.events_max_count,
        events_max_bytes: command.events_max_bytes,
    };
    let settings = if patch == SettingsPatch::default() {
        context.client.settings_show().await?.body
    } else {
        if !command.destroy.is_confirmed() {
            let current = context.client.settings_show().await?.body;
            if lowers_retention_limit(&current, &patch) {
                let what = "events beyond the new limits will be deleted permanently";
                confirm(what, "settings", false).await?;
            }
        }
        let writer = context.writer(command.destroy.dry_run);
        let edited = writer.settings_edit(&patch).await?.body;
        output::note(if command.destroy.dry_run.dry_run {
            "settings would be edited (dry run)"
        } else {
            "settings edited"
        });
        edited
    };
    context
        .output
        .document(&settings, "settings", |_| format_settings(&settings))
}

/// Whether a limit is lowered, which deletes events.
fn lowers_retention_limit(current: &Settings, patch: &SettingsPatch) -> bool {
    let bounds = [
        (current.events_max_age_seconds, patch.events_max_age_seconds),
        (current.events_max_count, patch.events_max_count),
        (current.events_max_bytes, patch.events_max_bytes),
    ];
    bounds
        .into_iter()
        .any(|(before, after)| after.is_some_and(|after| after < before))
}

fn format_settings(settings: &Settings) -> String {
    format!(
        "Events are kept for at most\n  Age:    {} s\n  Count:  {}\n  Bytes:  {}\n",
        settings.events_max_age_seconds, settings.events_max_count, settings.events_max_bytes
    )
}
