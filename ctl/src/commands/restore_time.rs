//! Prints the time to which a continuous backup must be restored to undo `pool delete --cascade`.
//!
//! The event `poolDeleted` does not give that time: it belongs to the last batch, and earlier batches have released
//! most claims. All times come from the cluster, because `ipamd restore --until` compares them with the times in its
//! log.

use std::time::Duration;

use api::scalar::Time;
use client::{Answer, Filter};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::name::Name;

/// The margin between the printed restore time and the writes before and after it. It is needed because the nodes'
/// readings of the cluster's time differ slightly.
const MARGIN_MS: u64 = 50;
/// Number of releases that are read to find the first one of a batch.
const RELEASES_READ_MAX: u64 = 100;

/// Prints the restore time before the first batch of the deletion is sent, so that an interruption cannot lose it.
/// Returns `false` if the caller may not read the cluster's time; [`print_time_before_batch`] then finds the restore
/// time afterwards.
pub(super) async fn print_time_before_deletion(
    context: &Context,
    pool: &Name,
) -> Result<bool, CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    let shown = unless_refused(client.pool_show(tenant, pool).await)?;
    if let Some(since) = shown.and_then(|it| it.draining_since()) {
        // Check whether an earlier run began the deletion. Its first batch would have drained the pool and released
        // claims at the same instant.
        let releases = releases_since(context, since.to_string()).await?;
        if releases.iter().any(|(_, at)| *at == since) {
            output::note(&format!(
                "an earlier run began to delete pool {pool} at {since}"
            ));
            print_time(Time(since.0.saturating_sub(1)));
            return Ok(true);
        }
        output::note(&format!(
            "warning: pool {pool} was draining already; if an earlier run began to delete it, restore from the time that the first run printed, or from before the draining that 'ipamctl pool log {pool}' shows"
        ));
    }
    let Some(page) = unless_refused(client.event_list(&Filter::new().limit(1)).await)? else {
        return Ok(false);
    };
    print_time(Time(page.now.0 + MARGIN_MS));
    tokio::time::sleep(Duration::from_millis(2 * MARGIN_MS)).await;
    Ok(true)
}

/// Prints, as the restore time, the time just before the batch with this revision. Returns `false` if the history shows
/// no claim that the batch released.
pub(super) async fn print_time_before_batch(context: &Context, revision: u64) -> bool {
    // The batch has succeeded, so a failure of this read must not fail the command.
    let releases = releases_since(context, revision.to_string()).await;
    let Some((_, at)) = releases.into_iter().flatten().find(|it| it.0 == revision) else {
        return false;
    };
    print_time(Time(at.0.saturating_sub(1)));
    true
}

fn print_time(until: Time) {
    output::note(&format!(
        "a continuous backup has the state before this deletion: ipamd restore --until {until}"
    ));
}

/// The revision and the time of the tenant's first releases since a time or revision.
async fn releases_since(context: &Context, since: String) -> Result<Vec<(u64, Time)>, CliError> {
    let filter = Filter::new().by("phase", "Released").by("since", since);
    let (filter, tenant) = (filter.limit(RELEASES_READ_MAX), context.tenant()?);
    let page = unless_refused(context.client.history_list(Some(tenant), &filter).await)?;
    let holdings = page.into_iter().flat_map(|it| it.items);
    Ok(holdings
        .filter_map(|it| it.to_revision.zip(it.to))
        .collect())
}

/// Turns a refused read (a status below 500) into `None`. The deletion does not depend on the reads for the restore
/// time, so it goes on without them.
fn unless_refused<T>(answer: Result<Answer<T>, client::Error>) -> Result<Option<T>, CliError> {
    match answer {
        Err(client::Error::Refused(problem)) if problem.status < 500 => Ok(None),
        answer => Ok(Some(answer?.body)),
    }
}
