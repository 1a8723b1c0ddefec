//! `ipamctl cluster correct-time`: sets the cluster's time back after a host's clock ran ahead.

use ctl_core::args::ConfirmFlags;
use ctl_core::context::Context;
use ctl_core::failure::CliError;

use crate::confirm::confirm;

pub(super) async fn correct_cluster_time(
    context: &Context,
    destroy: ConfirmFlags,
) -> Result<(), CliError> {
    let mut result = context.client.with_dry_run().time_correct().await?.body;
    if result.step_seconds > 0 && !destroy.dry_run.dry_run {
        let what = format!(
            "the cluster's time will be set back by {} s to {}, and the timestamps in its history corrected",
            result.step_seconds, result.time
        );
        let date = &result.time.to_string()[..10];
        confirm(&what, date, destroy.is_confirmed()).await?;
        result = context.client.time_correct().await?.body;
    }
    let (step, time) = (result.step_seconds, result.time);
    let text = match (step, destroy.dry_run.dry_run) {
        (0, _) => format!("the cluster's time is not ahead of the hosts' clocks ({time})\n"),
        (_, true) => {
            format!("the cluster's time would be set back by {step} s to {time} (dry run)\n")
        }
        (_, false) => format!("the cluster's time was set back by {step} s to {time}\n"),
    };
    context
        .output
        .document(&result, &time.to_string(), |_| text)
}
