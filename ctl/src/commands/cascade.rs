//! `ipamctl pool delete --cascade`: deletes a pool together with its claims and child pools.

use api::views::PoolCascaded;
use ctl_core::args::ConfirmFlags;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::name::Name;
use ipam_types::owners::RELEASE_BLOCKS_MAX;

use super::owner::{as_of_retry_hint, resolve_as_of_revision};
use super::restore::print_undo_hint;
use super::restore_time::{print_time_before_batch, print_time_before_deletion};
use crate::args::CascadeDeleteFlags;
use crate::confirm::confirm;

/// Deletes a pool and its contents in batches. With `--limit`, only one batch is sent.
pub(super) async fn pool_delete_cascade(
    context: &Context,
    pool: &Name,
    if_revision: Option<u64>,
    cascade: CascadeDeleteFlags,
    destroy: ConfirmFlags,
) -> Result<(), CliError> {
    let tenant = context.tenant()?;
    let as_of = resolve_as_of_revision(context, tenant, cascade.as_of).await?;
    confirm(
        &format!("pool {pool}, its child pools and all their claims will be deleted"),
        pool.as_str(),
        destroy.is_confirmed(),
    )
    .await?;
    let dry_run = destroy.dry_run.dry_run;
    let writer = context.writer(destroy.dry_run);
    let limit = Some(cascade.limit.unwrap_or(RELEASE_BLOCKS_MAX));
    let unknown = |error| CliError::fenced(error, || as_of_retry_hint(as_of));
    let mut lacks_time = !dry_run && !print_time_before_deletion(context, pool).await?;
    let first = writer
        .pool_cascade(tenant, pool, as_of, limit, if_revision)
        .await;
    let mut sum = first.map_err(unknown)?.body;
    lacks_time = lacks_time && !print_time_before_batch(context, sum.revision).await;
    let mut revisions = Vec::from_iter((sum.released > 0 && !dry_run).then_some(sum.revision));
    while sum.remaining > 0 && cascade.limit.is_none() && !dry_run {
        output::note(&format!(
            "{} released, {} left",
            sum.released, sum.remaining
        ));
        // Later batches are sent without `if_revision`, because the first batch has drained the pool and so changed its
        // revision.
        let step = writer.pool_cascade(tenant, pool, as_of, limit, None).await;
        let step = step.map_err(unknown)?.body;
        lacks_time = lacks_time && !print_time_before_batch(context, step.revision).await;
        revisions.extend((step.released > 0).then_some(step.revision));
        sum = PoolCascaded {
            released: sum.released.saturating_add(step.released),
            ..step
        };
    }
    let summary = format_deletion_status(pool, &sum, as_of, dry_run);
    let newer = sum.newer > 0 && !dry_run;
    if !newer {
        output::note(&summary);
    }
    context
        .output
        .document(&sum, pool.as_str(), |_| format_cascade_result(&sum))?;
    if !revisions.is_empty() {
        output::note(&format!(
            "before an undo, the pools must accept claims again; 'ipamctl pool log {pool}' has the settings"
        ));
    }
    print_undo_hint(context, tenant, revisions);
    if newer {
        return Err(CliError::Partial(summary));
    }
    Ok(())
}

/// Returns the message that says whether the pool was deleted, and if not, why.
fn format_deletion_status(pool: &Name, sum: &PoolCascaded, as_of: u64, dry_run: bool) -> String {
    match (sum.deleted, dry_run) {
        (true, false) => format!("pool {pool} deleted"),
        (true, true) => format!("pool {pool} would be deleted (dry run)"),
        (false, _) if sum.newer > 0 => format!(
            "pool {pool} was not deleted: {} allocated after revision {as_of}",
            match sum.newer {
                1 => "1 block was".to_owned(),
                newer => format!("{newer} blocks were"),
            }
        ),
        (false, _) => format!("pool {pool} is not deleted yet: some blocks are left to release"),
    }
}

fn format_cascade_result(sum: &PoolCascaded) -> String {
    format!(
        "Released:   {}\nRemaining:  {}\nNewer:      {}\nDeleted:    {}\n",
        sum.released, sum.remaining, sum.newer, sum.deleted
    )
}
