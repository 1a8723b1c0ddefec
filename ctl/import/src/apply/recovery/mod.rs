//! Applies the plan of a recovery, to the cluster or in a dry run.
//!
//! 1. No unlisted claim is released unless every row was applied.
//! 2. A run can be repeated, also after an interruption.

mod batches;
pub(crate) mod rehearsal;
pub(crate) mod target;
pub(crate) mod tenant;

use std::mem::take;

use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL};
use api::requests::{ClaimCreate, PoolCreate};
use client::Client;
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::manager_keys::{CLAIM_KEYS, declared_claim_manager};
use ipam_types::name::Name;

use self::target::Target;
use crate::plan::recovery::differences::{RecoveryClaim, RecoveryDiff};
use crate::plan::recovery::evidence::is_released;
use crate::plan::recovery::outdated::networks;
use crate::plan::recovery::policy::Refusal;
use crate::plan::recovery::report::{RecoveryChange, RecoveryReportRow};

/// Applies a recovery plan to `target`. A refused request turns its line of the report into a conflict, and so does an
/// address that the files show in use and that ends up free. `client` is used only for reading.
pub(crate) async fn apply_recovery(
    target: &mut impl Target,
    client: &Client,
    tenant: &Name,
    plan: &mut RecoveryDiff<'_>,
) -> Result<(), CliError> {
    // Apply nothing while an outdated pool could still be replaced with `--release-unlisted`: a pool cannot be replaced
    // once a claim was recovered in it.
    if !plan.has_replaceable_pool {
        recover_pools(target, client, tenant, plan).await?;
        recover_claims(target, client, tenant, plan).await?;
    }
    target.release_claims(&plan.report_unlisted()).await?;
    if plan.failed_count() == 0 {
        if plan.flags.release_unlisted {
            target.reclaim_unlisted(plan).await?;
        }
        plan.lines
            .extend(target.check_result(&plan.evidence).await?);
    }
    Ok(())
}

async fn recover_pools(
    target: &mut impl Target,
    client: &Client,
    tenant: &Name,
    plan: &mut RecoveryDiff<'_>,
) -> Result<(), CliError> {
    for pool in &plan.replaced_pools {
        target.delete_pool(pool).await?;
        output::note(&format!(
            "pool {} of the backup is replaced with the pools of the export",
            pool.name
        ));
    }
    target.release_claims(&plan.pool_blockers).await?;
    for (line, pool, patch) in &plan.early_edits {
        refuse(&mut plan.lines[*line], target.edit_pool(pool, patch).await?);
    }
    for (line, pool) in &plan.pools {
        // A Terraform state has a pool's gateways, but not the rules that the pool inherits. So omit `resolvedCidrs` if
        // a dry run shows that the pool gets the same networks without it.
        let derived = PoolCreate {
            resolved_cidrs: Vec::new(),
            ..pool.clone()
        };
        let is_derived = plan.terraform_pools.contains(&pool.name)
            && (client.with_dry_run().pool_recover(tenant, &derived).await)
                .is_ok_and(|it| networks(&it.body.status.cidrs) == networks(&pool.resolved_cidrs));
        refuse(
            &mut plan.lines[*line],
            target
                .create_pool(if is_derived { &derived } else { pool })
                .await?,
        );
    }
    for (line, pool, patch) in &plan.edits {
        refuse(&mut plan.lines[*line], target.edit_pool(pool, patch).await?);
    }
    // Restore the exported reserved addresses once more. The edits above have turned the backup's next hops into former
    // gateways, also in the pools that inherit routes.
    if !plan.exact_pools.is_empty() && plan.conflict_count() == 0 {
        target.restore_reserved(&plan.exact_pools).await?;
    }
    Ok(())
}

async fn recover_claims(
    target: &mut impl Target,
    client: &Client,
    tenant: &Name,
    plan: &mut RecoveryDiff<'_>,
) -> Result<(), CliError> {
    let confirmations = take(&mut plan.confirmations);
    for (claim, outcome) in confirmations
        .iter()
        .zip(target.create_claims(&confirmations).await?)
    {
        if let Err(refusal) = outcome {
            plan.unchanged -= 1;
            plan.record_conflict(claim, refusal.detail);
        }
    }
    // Hold back each sighting or fixed host whose address belongs to a restored claim. It gets the address only after
    // another row has moved or ended that claim.
    let (waiting, mut planned): (Vec<_>, Vec<_>) = take(&mut plan.claims)
        .into_iter()
        .partition(|it| it.displaces_without_authority(plan.inventory));
    create_claims(target, client, tenant, plan, &planned).await?;
    if plan.conflict_count() == 0 {
        create_claims(target, client, tenant, plan, &waiting).await?;
    } else {
        for wanted in &waiting {
            let detail = "another row moves or ends the claim at this address; resolve the other conflicts first";
            refuse(
                &mut plan.lines[wanted.line],
                Some(Refusal::new(detail.to_owned())),
            );
        }
    }
    planned.extend(waiting);
    plan.claims = planned;
    Ok(())
}

async fn create_claims(
    target: &mut impl Target,
    client: &Client,
    tenant: &Name,
    plan: &mut RecoveryDiff<'_>,
    planned: &[RecoveryClaim],
) -> Result<(), CliError> {
    let mut claims = Vec::new();
    for wanted in planned {
        let mut claim = ClaimCreate {
            recovery: true,
            ..wanted.claim.clone()
        };
        if wanted.is_successor {
            inherit_claim_fields(client, tenant, &mut claim).await?;
            if wanted.is_export {
                claim.ttl_seconds = wanted.claim.ttl_seconds;
            }
        }
        claims.push(claim);
    }
    target.release_claims(&take(&mut plan.blockers)).await?;
    let mut outcomes = target.create_claims(&claims).await?;
    // Retry the hosts that were refused at a reserved address, as a router or as a fixed host in a DHCP range. Without
    // a claim, such an address would stay leasable, or be freed with a former DHCP range.
    let placed = outcomes.iter().enumerate().filter_map(|(at, outcome)| {
        Some((
            at,
            planned[at].with_placement(&claims[at], outcome.as_ref().err()?)?,
        ))
    });
    let (indexes, placed): (Vec<_>, Vec<_>) = placed.unzip();
    for (at, retried) in indexes
        .into_iter()
        .zip(target.create_claims(&placed).await?.into_iter().zip(placed))
    {
        (outcomes[at], claims[at]) = retried;
    }
    for ((wanted, claim), outcome) in planned.iter().zip(claims).zip(outcomes) {
        let line = &mut plan.lines[wanted.line];
        match outcome {
            Err(refusal) if wanted.is_met_by(&refusal) => {
                // Whatever has taken a released block may end before the block's grace period would have.
                line.detail = if is_released(&claim) {
                    format!("gets no grace period: {}", refusal.detail)
                } else {
                    "reserved already".to_owned()
                };
            }
            Err(refusal) => refuse(line, Some(refusal)),
            Ok(pool) => {
                if line.detail.is_empty() && (claim.router || claim.in_dhcp_range) {
                    line.detail = format!(
                        "as {}",
                        if claim.router {
                            "Router"
                        } else {
                            "InDhcpRange"
                        }
                    );
                }
                plan.cover_pool(&wanted.location.origin, &wanted.claim, &pool);
                plan.lines[wanted.line].pool = pool;
            }
        }
    }
    Ok(())
}

fn refuse(line: &mut RecoveryReportRow, refusal: Option<Refusal>) {
    if let Some(refusal) = refusal {
        (line.change, line.detail) = (RecoveryChange::Conflict, refusal.detail);
    }
}

/// Fills in the fields that a row leaves open, with the values of the cluster's claim of the same name.
async fn inherit_claim_fields(
    client: &Client,
    tenant: &Name,
    claim: &mut ClaimCreate,
) -> Result<(), CliError> {
    let Some(Ok(name)) = claim.name.as_deref().map(Name::new) else {
        return Ok(());
    };
    let before = match client.claim_show(tenant, &name).await {
        Ok(answer) => answer.body,
        Err(client::Error::Refused(problem)) if problem.status == 404 => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    claim.ttl_seconds = claim.ttl_seconds.or(before.ttl_seconds);
    claim.grace_seconds = claim.grace_seconds.or(before.grace_seconds);
    claim.reclaim_policy = claim.reclaim_policy.or(before.reclaim_policy);
    for (stated, mut inherited, keys) in [
        (&mut claim.labels, before.labels, CLAIM_KEYS.labels),
        (
            &mut claim.annotations,
            before.annotations,
            CLAIM_KEYS.annotations,
        ),
    ] {
        let is_host_label = |key: &String| [DNS_NAME_LABEL, MAC_LABEL].contains(&key.as_str());
        inherited.0.retain(|key, _| {
            stated.0.keys().all(is_host_label)
                || is_host_label(key)
                || keys.iter().any(|(kept, _)| kept == key)
        });
        inherited.0.append(&mut stated.0);
        *stated = inherited;
    }
    // Inherit `manager` only if neither the claim's name nor a label or annotation declares the manager.
    let declared = declared_claim_manager(
        name.as_str(),
        |key| claim.labels.0.contains_key(key),
        |key| claim.annotations.0.contains_key(key),
    );
    if claim.manager.is_none() && declared.is_none() {
        claim.manager = before.status.manager;
    }
    if claim.description.is_empty() {
        claim.description = before.description;
    }
    Ok(())
}
