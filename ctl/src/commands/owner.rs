//! `ipamctl owner`: releases all blocks of an owner, in batches, or hands over those of a Kubernetes cluster.

use api::plural::counted;
use api::requests;
use api::views::OwnerReleased;
use client::{Consistency, Filter};
use ctl_core::context::{Context, collect};
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::name::Name;
use ipam_types::owners::RELEASE_BLOCKS_MAX;

use super::restore::print_undo_hint;
use crate::args::{OwnerCommand, OwnerHandover, OwnerRelease};
use crate::confirm::confirm;

pub(super) async fn run_owner_command(
    context: &Context,
    command: OwnerCommand,
) -> Result<(), CliError> {
    match command {
        OwnerCommand::Release(asked) => owner_release(context, asked).await,
        OwnerCommand::Handover(asked) => owner_handover(context, &asked).await,
    }
}

/// Hands the claims of a Kubernetes cluster over to the cluster that replaces it. Each claim is one write, so running
/// the command again completes an interrupted run.
async fn owner_handover(context: &Context, asked: &OwnerHandover) -> Result<(), CliError> {
    let OwnerHandover {
        cluster,
        from_id,
        to_id,
        ..
    } = asked;
    let (tenant, dry_run) = (context.tenant()?, asked.confirm.dry_run);
    let reader = &context.client.with_consistency(Consistency::Linearizable);
    let page = |filter| async move { reader.claim_list(tenant, &filter).await };
    let claims = collect(
        Filter::new().by("ownerPrefix", cluster.as_str()),
        None,
        page,
    )
    .await?
    .0;
    let handovers = claims.iter().filter_map(|claim| {
        let (start, id) = claim.owner.as_ref()?.as_str().rsplit_once('/')?;
        let request = requests::ClaimHandover {
            owner: format!("{start}/{to_id}"),
            generation: claim.status.generation,
        };
        (id == from_id.as_str()).then_some((&claim.name, request))
    });
    let handovers: Vec<_> = handovers.collect();
    if handovers.is_empty() {
        return Err(CliError::NotFound(format!(
            "{cluster} has no claim with the ID {from_id}"
        )));
    }
    let count = counted(handovers.len() as u64, "claim");
    let what =
        format!("{count} will go to the cluster {to_id}; the cluster {from_id} must be shut down");
    confirm(&what, cluster.as_str(), asked.confirm.is_confirmed()).await?;
    for (name, request) in &handovers {
        context
            .writer(dry_run)
            .claim_handover(tenant, name, request)
            .await?;
    }
    let names: Vec<&str> = handovers.iter().map(|(name, _)| name.as_str()).collect();
    let would = if dry_run.dry_run { "would be " } else { "" };
    context.output.document(&names, &names.join("\n"), |_| {
        format!("{count} {would}handed over\n")
    })
}

async fn owner_release(context: &Context, asked: OwnerRelease) -> Result<(), CliError> {
    let tenant = context.tenant()?;
    let as_of_revision = resolve_as_of_revision(context, tenant, asked.as_of).await?;
    let whose = if asked.prefix {
        format!("{} and all owners under it", asked.owner)
    } else {
        asked.owner.clone()
    };
    confirm(
        &format!("all blocks that {whose} got up to revision {as_of_revision} will be released"),
        &asked.owner,
        asked.destroy.is_confirmed(),
    )
    .await?;
    let (owner, owner_prefix) = if asked.prefix {
        (None, Some(asked.owner.clone()))
    } else {
        (Some(asked.owner.clone()), None)
    };
    let request = requests::OwnerRelease {
        owner,
        owner_prefix,
        as_of_revision: Some(as_of_revision),
        limit: Some(asked.limit.unwrap_or(RELEASE_BLOCKS_MAX)),
        pools: (!asked.pools.is_empty()).then_some(asked.pools),
        holdings: None,
    };
    let writer = context.writer(asked.destroy.dry_run);
    let unknown = |error| CliError::fenced(error, || as_of_retry_hint(as_of_revision));
    let first = writer.owner_release(tenant, &request).await;
    let mut sum = first.map_err(unknown)?.body;
    let mut revisions = Vec::from_iter((sum.released > 0).then_some(sum.revision));
    // With `--limit` or `--dry-run`, send one batch. Otherwise continue until nothing is left.
    while sum.remaining > 0 && asked.limit.is_none() && !asked.destroy.dry_run.dry_run {
        output::note(&format!(
            "{} released, {} left",
            sum.released, sum.remaining
        ));
        let step = writer.owner_release(tenant, &request).await;
        let step = step.map_err(unknown)?.body;
        revisions.extend((step.released > 0).then_some(step.revision));
        sum = OwnerReleased {
            released: sum.released.saturating_add(step.released),
            ..step
        };
    }
    let would = if asked.destroy.dry_run.dry_run {
        "would be "
    } else {
        ""
    };
    output::note(&format!("of {whose} {would}released: {}", sum.released));
    print_release_result(context, &sum)?;
    if !asked.destroy.dry_run.dry_run {
        print_undo_hint(context, tenant, revisions);
    }
    Ok(())
}

/// Shows what was released and what is left.
pub(super) fn print_release_result(context: &Context, sum: &OwnerReleased) -> Result<(), CliError> {
    let ended = match sum.already_ended {
        0 => String::new(),
        ended => format!("Ended:      {ended}\n"),
    };
    context
        .output
        .document(sum, &sum.released.to_string(), |_| {
            format!(
                "Released:   {}\nRemaining:  {}\n{ended}",
                sum.released, sum.remaining
            )
        })
}

/// Returns the revision that fences a bulk release, so that blocks allocated later are kept. It is `--as-of`, or else
/// the current revision, which is printed before anything is released.
pub(super) async fn resolve_as_of_revision(
    context: &Context,
    tenant: &Name,
    stated: Option<u64>,
) -> Result<u64, CliError> {
    if let Some(revision) = stated {
        return Ok(revision);
    }
    let shown = context.client.tenant_show(tenant).await?;
    let revision = shown.revision.unwrap_or(shown.body.status.revision);
    output::note(&format!("as of revision {revision}"));
    Ok(revision)
}

/// The hint for repeating a release without affecting newer allocations.
pub(super) fn as_of_retry_hint(revision: u64) -> String {
    format!("add --as-of {revision} to repeat exactly this run")
}
