//! `pool drain --end` for a pool that a restore has closed. It needs the same decision as `cluster recover --end`.

use std::io::{self, IsTerminal};

use ctl_core::args::DryRun;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::name::Name;
use serde_json::json;

use super::decision::require_nothing_missing;
use crate::args::KeptServing;

/// Checks that `pool drain --end` may open the pool. If a restore has closed the pool, the restored state must lack no
/// writes. Any other pool passes.
pub(in crate::commands) async fn require_pool_may_open(
    context: &Context,
    name: &Name,
    kept_serving: Option<KeptServing>,
    dry_run: DryRun,
) -> Result<(), CliError> {
    let (client, tenant) = (&context.client, context.tenant()?);
    let pool = match client.pool_show(tenant, name).await {
        // Let a missing pool pass, because the edit that follows reports it.
        Err(client::Error::Refused(problem)) if problem.status == 404 => return Ok(()),
        answer => answer?.body,
    };
    if !pool.is_closed() {
        return Ok(());
    }
    let recovery = client.tenant_recovery_show(tenant).await?.body;
    let restore = recovery.restore.filter(|_| recovery.active);
    let Some(restore) = restore.filter(|it| it.has_closed(&pool)) else {
        return Ok(());
    };
    // Try the edit as a dry run first, so that the user is not prompted if the edit would fail anyway: the caller may
    // lack the permission, or the pool may be waiting for its controllers.
    let (trial, patch) = (client.with_dry_run(), json!({ "drain": false }));
    trial.pool_edit(tenant, name, &patch, None).await?;
    let tail = recovery.tail;
    let marked_time = tail.as_ref().and_then(|it| it.complete_until);
    // In a dry run or without a terminal, assume the answer `no`, because nobody can be asked.
    let is_unasked = dry_run.dry_run || !io::stdin().is_terminal();
    let answer = kept_serving.or(is_unasked.then_some(KeptServing::No));
    let complete_until = marked_time.unwrap_or(restore.backup_at);
    require_nothing_missing(complete_until, tail.as_ref(), answer).await?;
    if is_unasked && kept_serving.is_none() {
        output::note(&format!(
            "warning: this assumes that the old cluster allocated nothing in pool {name} after {complete_until}; --kept-serving states whether it did"
        ));
    }
    Ok(())
}
