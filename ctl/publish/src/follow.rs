//! Runs the outputs of each tenant, once or continuously.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use api::plural::counted;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output::note;
use futures::future::try_join_all;
use ipam_types::name::Name;
use tokio::time::{Instant, sleep};

use crate::config::{self, OutputConfig, PublishConfig};
use crate::error::PublishError;
use crate::inventory::InventorySelection;
use crate::metrics::MetricsFile;
use crate::migrate::{self, MigrationError};
use crate::mirror::InventoryMirror;
use crate::publisher::{Policy, Publisher, note_error};

/// How often `--follow` asks the cluster for its revision, looks for edited files, and retries the outputs that have
/// failed.
const POLL_AND_RETRY_INTERVAL: Duration = Duration::from_secs(5);
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);
/// The exit code for a refused credential. `--follow` exits on this error instead of retrying, because only a new
/// process reads a new credential.
const FORBIDDEN_EXIT_CODE: i32 = 3;

/// How `ipamctl publish` runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mode {
    /// Publishes the present state.
    Once(Policy),
    /// Publishes every change, and waits out outages.
    Follow,
    /// Writes the static files from the original files.
    WriteStatic,
    /// Compares what would be published with the original files.
    Compare,
}

/// Publishes the outputs of a configuration file.
pub async fn run(context: &Context, config: &Path, mode: Mode) -> Result<(), CliError> {
    let config = std::path::absolute(config).map_err(|source| CliError::Local {
        what: format!("cannot find {}", config.display()),
        source,
    })?;
    let PublishConfig {
        outputs,
        metrics_file,
    } = config::load_publish_config(&config)?;
    let policy = match &mode {
        Mode::WriteStatic => {
            return run_migration(context, &outputs, migrate::write_static_files).await;
        }
        Mode::Compare => {
            return run_migration(context, &outputs, migrate::compare_with_originals).await;
        }
        Mode::Once(policy) => policy,
        Mode::Follow => &Policy::default(),
    };
    let mut tenants: BTreeMap<&Name, Vec<Publisher<'_>>> = BTreeMap::new();
    for output in &outputs {
        let publisher = Publisher::new(output, &outputs, &config, policy, &note);
        tenants.entry(&output.tenant).or_default().push(publisher);
    }
    if mode == Mode::Follow {
        let metrics = metrics_file.map(|path| MetricsFile::new(&path, &config));
        let metrics = metrics.as_ref();
        if let Some(metrics) = metrics {
            let statuses = tenants.values().flatten().map(|it| (it.output, it.status));
            let written = metrics.update(statuses);
            written.map_err(|cause| CliError::File(format!("metrics_file: {cause}")))?;
        }
        let followers = tenants.iter_mut();
        let followers = followers
            .map(|(tenant, publishers)| follow_tenant(context, tenant, publishers, metrics));
        return try_join_all(followers).await.map(|_| ());
    }
    for (&tenant, publishers) in &mut tenants {
        let mut mirror = InventoryMirror::new(context.client.clone(), tenant.clone());
        mirror.refresh().await?;
        for publisher in publishers {
            publisher.publish(mirror.inventory()).await;
        }
    }
    let failed = tenants.values().flatten().filter(|it| it.has_failed());
    check_none_failed(failed.count(), &outputs)?;
    let accepted = || tenants.values().flatten().flat_map(|it| &it.accepted);
    if let Some(text) = policy
        .accept
        .iter()
        .find(|text| !accepted().any(|it| it.contains(*text)))
    {
        return Err(CliError::Partial(format!(
            "the outputs are published, but --accept found no warning with {text:?}"
        )));
    }
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for output in &outputs {
        *counts.entry(output.success_word()).or_default() += 1;
    }
    let parts = counts
        .iter()
        .map(|(word, count)| format!("{} {word}", counted(*count, "output")));
    note(&parts.collect::<Vec<_>>().join(", "));
    Ok(())
}

async fn run_migration(
    context: &Context,
    outputs: &[OutputConfig],
    step: fn(&OutputConfig, &InventorySelection<'_>) -> Result<(), MigrationError>,
) -> Result<(), CliError> {
    let has_original =
        |output: &OutputConfig| output.format.original_files().iter().any(Option::is_some);
    if !outputs.iter().any(has_original) {
        return Err(CliError::File(
            "no zone and no [[kea]] table has an original_file".to_owned(),
        ));
    }
    let mut failed = 0;
    for output in outputs {
        if !has_original(output) {
            note(&format!("{} has no original_file", output.title));
            continue;
        }
        let mut mirror = InventoryMirror::new(context.client.clone(), output.tenant.clone());
        mirror.refresh().await?;
        let attempt = || {
            let selection = mirror.inventory().select(&output.space, &output.pools)?;
            match selection.closed_pool() {
                Some(pool) => Err(PublishError::Closed(pool.name.clone()).into()),
                None => step(output, &selection),
            }
        };
        if let Err(reason) = attempt() {
            note_error(&output.title, &reason.to_string(), &note);
            failed += 1;
        }
    }
    check_none_failed(failed, outputs)
}

fn check_none_failed(failed: usize, outputs: &[OutputConfig]) -> Result<(), CliError> {
    match failed {
        0 => Ok(()),
        _ => Err(CliError::Partial(format!(
            "{failed} of {} failed",
            counted(outputs.len(), "output")
        ))),
    }
}

async fn follow_tenant(
    context: &Context,
    tenant: &Name,
    publishers: &mut [Publisher<'_>],
    metrics: Option<&MetricsFile>,
) -> Result<!, CliError> {
    let mut is_failing = false;
    loop {
        // Create a new client for each attempt, because the cluster may be a restored or new one, whose revisions are
        // unrelated to the earlier ones.
        let mut mirror = InventoryMirror::new(context.settings.client()?, tenant.clone());
        let failure = match mirror.refresh().await {
            Ok(_) => {
                is_failing = false;
                note(&format!("following tenant {tenant}"));
                let Err(failure) = publish_changes(&mut mirror, publishers, metrics).await;
                failure
            }
            Err(failure) => failure,
        };
        if failure.exit_code() == FORBIDDEN_EXIT_CODE {
            return Err(failure);
        }
        if !std::mem::replace(&mut is_failing, true) {
            note(&format!(
                "warning: tenant {tenant}: {failure}; the files stay, trying again"
            ));
        }
        sleep(RECONNECT_PAUSE).await;
    }
}

async fn publish_changes(
    mirror: &mut InventoryMirror,
    publishers: &mut [Publisher<'_>],
    metrics: Option<&MetricsFile>,
) -> Result<!, CliError> {
    let (mut has_changed, mut is_metrics_file_failing) = (true, false);
    let mut probe_at = Instant::now() + POLL_AND_RETRY_INTERVAL;
    loop {
        let is_probe = Instant::now() >= probe_at;
        for publisher in &mut *publishers {
            if has_changed || (is_probe && publisher.needs_republish(mirror.inventory())) {
                publisher.publish(mirror.inventory()).await;
            }
        }
        if is_probe {
            probe_at = Instant::now() + POLL_AND_RETRY_INTERVAL;
            publishers.iter_mut().for_each(Publisher::confirm_success);
            let statuses = publishers.iter().map(|it| (it.output, it.status));
            // If the metrics file cannot be written, print the error once and keep publishing. The file's stale
            // timestamps raise the alert.
            let failure = metrics.and_then(|it| it.update(statuses).err());
            if let Some(cause) = failure.as_ref().filter(|_| !is_metrics_file_failing) {
                note(&format!("error: metrics_file: {cause}"));
            }
            is_metrics_file_failing = failure.is_some();
        }
        mirror.wait_until_stale(probe_at).await?;
        has_changed = mirror.refresh().await?;
    }
}
