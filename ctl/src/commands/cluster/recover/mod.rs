//! `ipamctl cluster recover`: makes a restored cluster agree with what is really in use, and opens its pools.
//!
//! 1. The files win over the backup, and over an earlier run. They never displace a claim in an open pool, or a pod that its host
//!    has recovered. A sighting displaces nothing, and a Terraform state nothing that is newer.
//! 2. No pool is opened, and no unlisted claim released, unless every row was applied.
//! 3. No pool is opened unless a new read of the state shows every address of the files held or reserved.
//! 4. A run can be repeated, also after an interruption.

mod allocations;
mod apply;
mod check;
mod decision;
mod differences;
mod origin;
mod outdated;
mod reclaim;
mod report;
mod reserved;
pub(super) mod status;
mod steps;
mod tenant;

use std::collections::BTreeMap;

use api::plural::counted;
use client::Consistency;
use ctl_core::args::Format;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use ctl_import::{Import, ImportInputs, ImportPipeline, ImportStep};
use ipam_types::name::Name;
use ipam_types::owners::RELEASE_BLOCKS_MAX;
use serde_json::json;

use self::allocations::Allocations;
use self::apply::{apply_recovery, release_claims};
use self::differences::RecoveryDiff;
use self::report::{RecoveryChange, RecoveryReportRow};
use crate::commands::inventory::{ClaimSummary, Inventory};

/// The files, and what to do besides applying them.
pub(super) struct RecoverArguments {
    pub(super) import: Import,
    pub(super) release_unlisted: bool,
    pub(super) keep_closed: bool,
}

pub(super) async fn run_recover_command(
    context: &Context,
    recover: &RecoverArguments,
) -> Result<(), CliError> {
    if recover.import.update || recover.import.report.is_some() {
        let reason = "--update and --report are flags of import; '-o json' prints the differences";
        return Err(CliError::Usage(reason.to_owned()));
    }
    let tenant = context.tenant()?;
    // A node that lags would show a state from before an earlier run.
    let fresh = context.client.with_consistency(Consistency::Linearizable);
    let state = fresh.tenant_recovery_show(tenant).await?.body;
    let restore_revision = state.restore_revision.ok_or_else(|| {
        let reason = "this cluster was not restored from a backup; 'ipamctl import' adds claims";
        CliError::Usage(reason.to_owned())
    })?;
    let mut inputs = ImportInputs::new(&recover.import, tenant).await?;
    if let Some(fields) = inputs.take_tenant() {
        tenant::recover_tenant(context, fields, &state, recover.import.dry_run).await?;
    }
    let mut inventory = Inventory::load(&context.client, tenant, restore_revision).await?;
    let mut pipeline = ImportPipeline::for_recovery(context, &recover.import, inputs).await?;
    let mut steps = Vec::new();
    while let Some(step) = pipeline.next().await? {
        steps.push(step);
    }
    origin::refuse_foreign_exports(&steps, tenant)?;
    steps::prepare_steps(&mut steps, tenant, &inventory)?;
    origin::refuse_outdated_exports(&steps, &inventory)?;
    if recover.release_unlisted {
        delete_contradicted_pools(context, recover, &mut inventory, &steps).await?;
    }
    let mut allocations = Allocations::load(&fresh, tenant, &inventory).await?;
    allocations
        .load_shared_pools(&fresh, tenant, &steps)
        .await?;
    let mut differences = RecoveryDiff::new(
        &inventory,
        &allocations,
        pipeline.evidence(),
        recover.release_unlisted,
    );
    let unreadable = compare_rows_with_state(steps, &mut differences);
    differences.finish();
    // A pool cannot be replaced once a claim was recovered in it.
    let is_dry = recover.import.dry_run.dry_run || differences.has_replaceable_pool;
    if !is_dry {
        apply_recovery(&context.client, tenant, &mut differences).await?;
    }
    let is_applied = unreadable + differences.conflict_count() == 0;
    let mut released = Vec::new();
    for held in differences.unlisted_claims() {
        let change = if recover.release_unlisted && is_applied && differences.has_ended(held) {
            released.push(held);
            RecoveryChange::Release
        } else {
            RecoveryChange::Unlisted
        };
        differences.lines.push(unlisted_claim_row(change, held));
    }
    if !is_dry {
        release_claims(&context.client, tenant, &released).await?;
    }
    if recover.release_unlisted && is_applied {
        let writer = (!is_dry).then_some(&context.client);
        reclaim::reclaim_unlisted(writer, tenant, &mut differences, restore_revision).await?;
    }
    if is_applied && !is_dry {
        let free = check::find_free_evidence(&fresh, tenant, &differences.evidence).await?;
        differences.lines.extend(free);
    }
    let failed = unreadable + differences.conflict_count();
    print_recovery_report(context, &differences, recover)?;
    if failed > 0 {
        return Err(CliError::Partial(format!(
            "{} could not be applied, so no pool was opened; resolve each conflict, and run the command again",
            counted(failed, "row")
        )));
    }
    open_recovered_pools(context, recover, &inventory, &differences).await?;
    if state.active {
        output::note(
            "'ipamctl cluster recover --status' shows what is still closed; '--end' ends the recovery",
        );
    }
    Ok(())
}

/// Deletes the backup's pools that an export contradicts, so that they are created from it.
async fn delete_contradicted_pools(
    context: &Context,
    recover: &RecoverArguments,
    inventory: &mut Inventory,
    steps: &[ImportStep],
) -> Result<(), CliError> {
    let (mut pools, mut claims) = (Vec::new(), Vec::new());
    for step in steps {
        match step {
            ImportStep::Pool { location, .. } | ImportStep::Claim { location, .. }
                if location.terraform.is_some() => {}
            ImportStep::Pool { pool, .. } => pools.push(&**pool),
            ImportStep::Claim { claim, .. } => claims.push(&**claim),
            ImportStep::Refused { .. } => return Ok(()),
            _ => {}
        }
    }
    // The claims of a deleted pool come from the files alone.
    if claims.iter().all(|claim| claim.exported.is_none()) {
        return Ok(());
    }
    let (client, tenant) = (&context.client, context.tenant()?);
    for pool in outdated::pools_contradicting_export(inventory, &pools, &claims) {
        let revision = client
            .tenant_recovery_show(tenant)
            .await?
            .revision
            .unwrap_or_default();
        let step = async || {
            client
                .pool_cascade(tenant, &pool, revision, Some(RELEASE_BLOCKS_MAX), None)
                .await
        };
        while !recover.import.dry_run.dry_run && step().await?.body.remaining > 0 {}
        output::note(&format!(
            "pool {pool} of the backup is replaced with the pools of the export"
        ));
        inventory.remove_pool_subtree(&pool);
    }
    Ok(())
}

/// Compares the rows with the state. Returns the number of rows that cannot be read.
fn compare_rows_with_state(steps: Vec<ImportStep>, differences: &mut RecoveryDiff<'_>) -> usize {
    let (mut unreadable, mut skipped) = (0, BTreeMap::<String, u64>::new());
    for step in steps {
        match step {
            ImportStep::Pool { location, pool } => {
                differences
                    .shared
                    .extend((!pool.shared_with.is_empty()).then(|| pool.name.clone()));
                differences.compare_pool_row(&location, *pool);
            }
            ImportStep::Claim {
                location, claim, ..
            } if location.is_of_other_tenant => {
                differences.shared.extend(claim.pool.map(|pool| pool.name));
                let reason = "another tenant has the block, and recovers it itself";
                *skipped.entry(reason.to_owned()).or_default() += 1;
            }
            ImportStep::Claim {
                location, claim, ..
            } => differences.compare_claim_row(&location, *claim),
            ImportStep::Class { .. } => {
                let reason = "a class holds no addresses; create it first with 'ipamctl import'";
                *skipped.entry(reason.to_owned()).or_default() += 1;
            }
            ImportStep::Exists(_) => differences.unchanged += 1,
            ImportStep::Skipped { reason, .. } => *skipped.entry(reason).or_default() += 1,
            ImportStep::Refused {
                location,
                code,
                mut detail,
                ..
            } => {
                unreadable += 1;
                if code == "pool_not_found" {
                    "no pool has this block; add the pool to the files, as a table with the columns name, cidrs and gateway".clone_into(&mut detail);
                }
                output::note(&format!("{}: {detail}", location.at()));
            }
            ImportStep::SkippedAddress(..) => {}
            ImportStep::Note(text) => output::note(&text),
        }
    }
    for (reason, rows) in skipped {
        output::note(&format!("{} skipped: {reason}", counted(rows, "row")));
    }
    unreadable
}

fn unlisted_claim_row(change: RecoveryChange, held: &ClaimSummary) -> RecoveryReportRow {
    RecoveryReportRow {
        change,
        block: held.block.to_string(),
        pool: held.pool.clone(),
        name: held.name.clone(),
        owner: held.owner.clone(),
        detail: "in the backup, and in none of the files".to_owned(),
    }
}

fn print_recovery_report(
    context: &Context,
    differences: &RecoveryDiff<'_>,
    recover: &RecoverArguments,
) -> Result<(), CliError> {
    if !differences.lines.is_empty()
        || matches!(context.output.format(), Format::Json | Format::Yaml)
    {
        context.output.list(&differences.lines, None)?;
    }
    let count = |change| {
        differences
            .lines
            .iter()
            .filter(|line| line.change == change)
            .count()
    };
    output::note(&format!(
        "{} unchanged, {} added, {} replaced, {} released, {} unlisted and kept{}",
        differences.unchanged,
        count(RecoveryChange::Add) + count(RecoveryChange::Pool),
        count(RecoveryChange::Replace),
        count(RecoveryChange::Release),
        count(RecoveryChange::Unlisted),
        match (
            recover.import.dry_run.dry_run,
            differences.has_replaceable_pool
        ) {
            (true, _) => " (dry run)",
            (false, true) => " (nothing was applied)",
            (false, false) => "",
        }
    ));
    if recover.release_unlisted
        && differences
            .unlisted_claims()
            .iter()
            .any(|it| !differences.has_ended(it))
    {
        output::note(
            "some unlisted claims are kept, since they are of other clients than the files, or newer than a state; release them yourself if they have ended",
        );
    }
    for held in differences.kept_reservations() {
        output::note(&format!(
            "the reservation {} is in the backup, and not in the export; it is kept",
            held.short_description()
        ));
    }
    if differences.seen_in_dhcp_ranges > 0 {
        output::note(&format!(
            "{} in DHCP ranges left to the DHCP server; list any fixed host among them in a table with names",
            counted(differences.seen_in_dhcp_ranges, "sighting")
        ));
    }
    Ok(())
}

/// Opens the pools that the files cover, unless others than this tenant's files have to report on them.
async fn open_recovered_pools(
    context: &Context,
    recover: &RecoverArguments,
    inventory: &Inventory,
    differences: &RecoveryDiff<'_>,
) -> Result<(), CliError> {
    let tenant = context.tenant()?;
    let with_other_clients = differences.pools_with_other_clients();
    let with_pods = status::pools_of_pods(inventory);
    let hosts = status::reason_to_wait_for_hosts(
        inventory,
        &context.client.tenant_recovery_show(tenant).await?.body,
    );
    for pool in differences
        .pools_with_claims
        .union(&differences.described_pools)
    {
        let known = inventory.pools.get(pool);
        if known.is_some_and(|known| !known.is_closed()) || pool.is_empty() {
            continue;
        }
        // A client without evidence may have begun to use other pools after the backup.
        let elsewhere = with_other_clients.values().next().filter(|_| {
            !differences.terraform_pools.contains(pool) && !differences.is_exported(pool)
        });
        let reason = if recover.keep_closed {
            Some("--keep-closed was given".to_owned())
        } else if differences.without_gateway.contains(pool) {
            Some(
                "its gateway is unknown; give its row a gateway, or 'off' if it has none"
                    .to_owned(),
            )
        } else if !differences.pools_with_claims.contains(pool) {
            Some("no file lists a claim in it".to_owned())
        } else if let Some(held) = with_other_clients.get(pool.as_str()).or(elsewhere) {
            let file = if held.marker.is_some() {
                "Terraform state"
            } else {
                "table or export"
            };
            Some(format!(
                "no file is from the client that has {}; pass its {file}, too",
                held.short_description()
            ))
        } else if pool.contains('/') {
            Some("it belongs to another tenant".to_owned())
        } else if differences.shared.contains(pool)
            || known.is_some_and(|it| !it.shared_with.is_empty())
        {
            Some("it is shared, so other tenants have to recover their claims first".to_owned())
        } else {
            let has_pods = with_pods.contains(&inventory.parent_if_node_block(pool));
            hosts.clone().filter(|_| has_pods || known.is_none())
        };
        match (reason, Name::new(pool)) {
            (Some(reason), _) if differences.no_longer_draining.contains(pool) => {
                output::note(&format!(
                    "pool {pool} stays closed, and keeps draining until 'ipamctl pool drain {pool} --end': {reason}"
                ));
            }
            (Some(reason), _) => output::note(&format!("pool {pool} stays closed: {reason}")),
            (None, _) if recover.import.dry_run.dry_run => {
                output::note(&format!("pool {pool} would be opened (dry run)"));
            }
            (None, name) => {
                let name = name.map_err(|error| CliError::File(format!("{pool}: {error}")))?;
                if differences.no_longer_draining.contains(pool) {
                    let patch = json!({ "drain": false });
                    context
                        .client
                        .pool_edit(tenant, &name, &patch, None)
                        .await?;
                }
                context.client.pool_open(tenant, &name).await?;
                output::note(&format!("pool {pool} opened"));
            }
        }
    }
    Ok(())
}
