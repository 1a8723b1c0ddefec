//! Runs `ipamctl lookup` and `ipamctl history` against an event archive (`--archive`) instead of a cluster.

use std::path::PathBuf;

use api::scalar::Time;
use api::views::Allocation;
use ctl_archive::{HistoryFilter, LookupRequest, LookupResult};
use ctl_core::args::Format;
use ctl_core::failure::CliError;
use ctl_core::output::{self, Output, shown};
use ctl_core::settings::Settings;
use ipam_types::history::Moment;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::allocation::{format_titled_lines, titled_lookup_lines};
use crate::args::HistoryArguments;

pub(super) fn lookup_request(
    tenant: &Name,
    cidr: Prefix,
    space: Option<&Name>,
    at: &str,
) -> Result<LookupRequest, CliError> {
    let time = || at.parse().map(|Time(ms)| Moment::Time(ms));
    let at = at
        .parse()
        .map(Moment::Revision)
        .or_else(|_| time())
        .map_err(|_| {
            CliError::Usage(format!(
                "--at {at} is neither a revision nor a time such as 2026-03-01T12:00:00Z"
            ))
        })?;
    let default = || Name::new("default").expect("it is a name");
    Ok(LookupRequest {
        tenant: tenant.clone(),
        space: space.cloned().unwrap_or_else(default),
        cidr,
        at,
    })
}

pub(super) async fn lookup_in_archive(
    output: Output,
    directory: PathBuf,
    lookup_request: LookupRequest,
) -> Result<(), CliError> {
    let found =
        run_on_blocking_thread(move || ctl_archive::lookup(&directory, &lookup_request)).await?;
    let holder = found
        .lookup
        .allocation
        .as_ref()
        .and_then(Allocation::holder_name);
    output.document(&found, &holder.unwrap_or_default(), |_| {
        format_archive_lookup(&found)
    })?;
    print_archive_time_range(found.lookup.history_since, found.history_until);
    if let Some(warning) = &found.lookup.warning {
        output::note(&format!("warning: {warning}"));
    }
    Ok(())
}

pub(super) async fn history_from_archive(
    output: Output,
    settings: &Settings,
    directory: PathBuf,
    asked: &HistoryArguments,
) -> Result<(), CliError> {
    let tenant = (!asked.all_tenants).then(|| settings.tenant().cloned());
    let wanted = HistoryFilter {
        tenant: tenant.transpose()?,
        cidr: asked.cidr,
        space: asked.space.clone(),
        claim: asked.claim.clone(),
        pool: asked.pool.clone(),
        owner: asked.owner.clone(),
        limit: asked.paging.limit,
    };
    let listed = run_on_blocking_thread(move || ctl_archive::history(&directory, &wanted)).await?;
    match output.format() {
        Format::Json | Format::Yaml => output.document(&listed, "", |_| String::new())?,
        Format::Table | Format::Wide | Format::Name => output.list(&listed.items, None)?,
    }
    if listed.more {
        output::note(&format!("{} shown; there are more", listed.items.len()));
    }
    print_archive_time_range(listed.history_since, listed.history_until);
    for gap in &listed.gaps {
        output::note(&format!("warning: {gap}"));
    }
    Ok(())
}

/// Runs `read` on a blocking thread, so that the async runtime still notices Ctrl-C.
async fn run_on_blocking_thread<T: Send + 'static>(read: impl FnOnce() -> T + Send + 'static) -> T {
    let done = tokio::task::spawn_blocking(read).await;
    done.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

fn print_archive_time_range(since: Option<Time>, until: Option<Time>) {
    output::note(&format!(
        "the archive reaches from {} to {}",
        shown(since),
        shown(until)
    ));
}

fn format_archive_lookup(found: &LookupResult) -> String {
    let mut lines = titled_lookup_lines(&found.lookup);
    if found.lookup.allocation.is_none() && !found.lookup.held_in_part {
        // Do not call the block free or say that no pool contained it: an archive knows neither the reservations of
        // pools, nor root pools without events.
        lines.retain(|(title, _)| {
            *title != "Held" && (*title != "Pools" || !found.lookup.pools.is_empty())
        });
        let index = 2 + usize::from(!found.lookup.pools.is_empty());
        lines.insert(
            index,
            ("Held", "no: no claim or child pool held it".to_owned()),
        );
    }
    let others = lines.iter().position(|(title, _)| *title == "Elsewhere");
    let mut others = lines.split_off(others.unwrap_or(lines.len()));
    for ((_, line), other) in others.iter_mut().zip(&found.lookup.elsewhere) {
        if let Some(text) = found.elsewhere_descriptions.get(&other.space) {
            *line = format!("{line} ({text})");
        }
    }
    lines.extend(found.lookup.by.clone().map(|actor| ("By", actor)));
    lines.extend(found.description.clone().map(|text| ("For", text)));
    lines.extend(
        found
            .labels
            .0
            .iter()
            .map(|(key, value)| ("Label", format!("{key}={value}"))),
    );
    lines.extend(others);
    format_titled_lines(&lines)
}
