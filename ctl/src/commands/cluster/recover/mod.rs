//! `ipamctl cluster recover`: makes a restored cluster agree with what is really in use, and opens its pools.
//!
//! 1. The files win over the backup, and over an earlier run. They never displace a claim in an open pool, or a pod that its host
//!    has recovered.
//! 2. No pool is opened, and no unlisted claim released, unless every row was applied.
//! 3. A run can be repeated, also after an interruption.

mod differences;
mod outdated;
mod report;
mod reserved;
pub(super) mod status;

use std::collections::BTreeMap;

use allocator::legacy::{CLAIM_KEYS, declared_claim_manager};
use allocator::name::Name;
use allocator::owners::RELEASE_BLOCKS_MAX;
use api::plural::counted;
use api::problem::{Code, Problem};
use api::requests::{Batch, BatchOperation, ClaimCreate, ClaimRelease};
use api::views::BatchResult;
use client::{Client, Consistency, Filter};
use ctl_core::args::Format;
use ctl_core::context::{Context, collect};
use ctl_core::failure::CliError;
use ctl_core::output;
use ctl_core::pool_notes;
use ctl_import::{Import, ImportPipeline, ImportStep};
use serde_json::Value;

use self::differences::RecoveryDiff;
use self::report::{RecoveryChange, RecoveryReportRow};
use crate::commands::inventory::{ClaimSummary, Inventory};

/// Most operations in a batch. A claim with many labels is large, and a request has at most 1 MiB.
const BATCH_OPERATIONS_MAX: usize = 500;
const BATCH_BYTES_MAX: usize = 768 << 10;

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
    let mut inventory = Inventory::load(&context.client, tenant, restore_revision).await?;
    let mut pipeline = ImportPipeline::new(context, &recover.import).await?;
    let mut steps = Vec::new();
    while let Some(step) = pipeline.next().await? {
        steps.push(step);
    }
    if recover.release_unlisted {
        delete_contradicted_pools(context, recover, &mut inventory, &steps).await?;
    }
    let mut differences = RecoveryDiff::new(
        &inventory,
        &pipeline.covering_claims,
        recover.release_unlisted,
    );
    let unreadable = compare_rows_with_state(steps, &mut differences);
    differences.finish();
    // A pool cannot be replaced once a claim was recovered in it.
    let is_dry = recover.import.dry_run.dry_run || differences.has_replaceable_pool;
    if !is_dry {
        apply_recovery(&context.client, tenant, &mut differences).await?;
    }
    let failed = unreadable + differences.conflict_count();
    let unlisted = differences.unlisted_claims();
    let releases = recover.release_unlisted && failed == 0;
    if releases && !is_dry {
        release_claims(&context.client, tenant, &unlisted).await?;
    }
    let change = if releases {
        RecoveryChange::Release
    } else {
        RecoveryChange::Unlisted
    };
    let lines = unlisted.iter().map(|held| unlisted_claim_row(change, held));
    differences.lines.extend(lines);
    print_recovery_report(context, &differences, is_dry)?;
    for held in differences.kept_reservations() {
        output::note(&format!(
            "the reservation {} is in the backup, and not in the export; it is kept",
            held.short_description()
        ));
    }
    if failed > 0 {
        return Err(CliError::Partial(format!(
            "{} could not be applied, so no pool was opened; correct the files, or resize or delete a pool that is in the way, and run the command again",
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
                    // A pool from `pool create` would be open, and allocate the addresses that are in use.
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

/// Creates the pools and sends the recovery claims. A refusal turns its line into a conflict.
async fn apply_recovery(
    client: &Client,
    tenant: &Name,
    differences: &mut RecoveryDiff<'_>,
) -> Result<(), CliError> {
    recover_pools(client, tenant, differences).await?;
    let confirmations = std::mem::take(&mut differences.confirmations);
    let results = send_in_batches(
        client,
        tenant,
        confirmations
            .iter()
            .cloned()
            .map(create_claim_operation)
            .collect(),
    )
    .await?;
    for (claim, result) in confirmations.iter().zip(results) {
        if let Some(problem) = result.problem {
            differences.unchanged -= 1;
            differences.record_conflict(claim, problem.detail.clone());
        }
    }
    let mut operations = Vec::new();
    for wanted in &differences.claims {
        let mut claim = wanted.claim.clone();
        claim.recovery = true;
        if wanted.is_successor {
            inherit_claim_fields(client, tenant, &mut claim).await?;
            if wanted.is_export {
                claim.ttl_seconds = wanted.claim.ttl_seconds;
            }
        }
        operations.push(create_claim_operation(claim));
    }
    release_claims(client, tenant, &differences.blockers).await?;
    let mut results = send_in_batches(client, tenant, operations.clone()).await?;
    // A host that the files list at a reserved address must not stay leasable, nor be freed with a former range.
    let (mut indexes, mut placed) = (Vec::new(), Vec::new());
    for (index, (wanted, operation)) in differences.claims.iter().zip(operations).enumerate() {
        let refused = operation.create_claim.zip(results[index].problem.as_ref());
        if let Some(claim) =
            refused.and_then(|(claim, problem)| wanted.with_placement(claim, problem))
        {
            indexes.push(index);
            placed.push(create_claim_operation(claim));
        }
    }
    for (index, result) in indexes
        .into_iter()
        .zip(send_in_batches(client, tenant, placed).await?)
    {
        results[index] = result;
    }
    for (wanted, result) in differences.claims.iter().zip(results) {
        let line = &mut differences.lines[wanted.line];
        match result.problem {
            Some(problem)
                if (wanted.is_implied && problem.known_code() == Some(Code::AddressTaken))
                    || (wanted.location.is_for_dhcp_clients
                        && wanted.location.reason_to_skip(&problem).is_some()) =>
            {
                "reserved already".clone_into(&mut line.detail);
            }
            Some(problem) => refuse(line, &problem),
            None => {}
        }
        if let Some(claim) = result.body {
            if let Some(placement) = output::placement(&claim).filter(|_| line.detail.is_empty()) {
                line.detail = format!("as {placement}");
            }
            line.pool = claim.status.pool.to_string();
            differences.pools_with_claims.insert(line.pool.clone());
        }
    }
    Ok(())
}

async fn recover_pools(
    client: &Client,
    tenant: &Name,
    differences: &mut RecoveryDiff<'_>,
) -> Result<(), CliError> {
    release_claims(client, tenant, &differences.pool_blockers).await?;
    edit_pools(
        client,
        tenant,
        &differences.early_edits,
        &mut differences.lines,
    )
    .await?;
    for (line, pool) in &differences.pools {
        match client.pool_recover(tenant, pool).await {
            Ok(answer) => pool_notes::warn_of_next_hop(&answer.body),
            Err(client::Error::Refused(problem)) => refuse(&mut differences.lines[*line], &problem),
            Err(error) => return Err(error.into()),
        }
    }
    edit_pools(client, tenant, &differences.edits, &mut differences.lines).await?;
    if differences.exact_pools.is_empty() || differences.conflict_count() > 0 {
        return Ok(());
    }
    // The edits have turned the backup's next hops into former gateways, also in the pools that inherit routes.
    let page = |filter| async move { client.pool_list(tenant, &filter).await };
    for pool in collect(Filter::new(), None, page).await?.0 {
        let patch = differences
            .exact_pools
            .get(&pool.name)
            .map(|row| reserved::replacing_patch(&pool, row));
        if let Some(patch) = patch.filter(|it| !it.is_empty()) {
            client.pool_edit(tenant, &pool.name, &patch, None).await?;
        }
    }
    Ok(())
}

async fn edit_pools(
    client: &Client,
    tenant: &Name,
    edits: &[(usize, Name, Value)],
    lines: &mut [RecoveryReportRow],
) -> Result<(), CliError> {
    for (line, pool, patch) in edits {
        match client.pool_edit(tenant, pool, patch, None).await {
            Ok(answer) => pool_notes::warn_of_next_hop(&answer.body),
            Err(client::Error::Refused(problem)) => refuse(&mut lines[*line], &problem),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn refuse(line: &mut RecoveryReportRow, problem: &Problem) {
    line.change = RecoveryChange::Conflict;
    line.detail.clone_from(&problem.detail);
}

fn create_claim_operation(claim: ClaimCreate) -> BatchOperation {
    BatchOperation {
        create_claim: Some(claim),
        release_claim: None,
    }
}

/// Fills in what the row leaves open from the cluster's claim of the same name.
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
        inherited
            .0
            .retain(|key, _| stated.is_empty() || keys.iter().any(|(kept, _)| kept == key));
        inherited.0.append(&mut stated.0);
        *stated = inherited;
    }
    // The field needs state version 6, so it is not sent if the name or a key declares the manager.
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

/// Releases claims by generation. One that has ended meanwhile is no error.
async fn release_claims(
    client: &Client,
    tenant: &Name,
    claims: &[&ClaimSummary],
) -> Result<(), CliError> {
    let operations = claims.iter().map(|held| BatchOperation {
        create_claim: None,
        release_claim: Some(ClaimRelease {
            name: held.name.clone(),
            generation: Some(held.generation),
        }),
    });
    let results = send_in_batches(client, tenant, operations.collect()).await?;
    let mut problems = results.into_iter().filter_map(|result| result.problem);
    match problems.find(|problem| !matches!(problem.status, 404 | 412)) {
        Some(problem) => Err(client::Error::Refused(problem).into()),
        None => Ok(()),
    }
}

/// Sends operations in order, in batches. One result for each.
async fn send_in_batches(
    client: &Client,
    tenant: &Name,
    operations: Vec<BatchOperation>,
) -> Result<Vec<BatchResult>, CliError> {
    let mut results = Vec::with_capacity(operations.len());
    let mut operations = operations.into_iter().peekable();
    while operations.peek().is_some() {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while batch.len() < BATCH_OPERATIONS_MAX
            && bytes < BATCH_BYTES_MAX
            && let Some(operation) = operations.next()
        {
            bytes += serde_json::to_vec(&operation)
                .map_err(client::Error::Unwritable)?
                .len();
            batch.push(operation);
        }
        let batch = Batch {
            atomic: false,
            operations: batch,
        };
        results.extend(client.batch_apply(tenant, &batch).await?.body.results);
    }
    Ok(results)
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
    is_dry: bool,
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
        if is_dry { " (dry run)" } else { "" }
    ));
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
    let hosts = status::format_unreported_hosts(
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
        let reason = if recover.keep_closed {
            Some("--keep-closed was given".to_owned())
        } else if differences.without_gateway.contains(pool) {
            Some(
                "its gateway is unknown; give its row a gateway, or 'off' if it has none"
                    .to_owned(),
            )
        } else if !differences.pools_with_claims.contains(pool) {
            Some("no file lists a claim in it".to_owned())
        } else if pool.contains('/') {
            Some("it belongs to another tenant".to_owned())
        } else if differences.shared.contains(pool)
            || known.is_some_and(|it| !it.shared_with.is_empty())
        {
            Some("it is shared, so other tenants have to recover their claims first".to_owned())
        } else {
            let hosts = hosts.get(pool);
            hosts.map(|hosts| format!("the CNI agents of {hosts} have not reported"))
        };
        match (reason, Name::new(pool)) {
            (Some(reason), _) => output::note(&format!("pool {pool} stays closed: {reason}")),
            (None, _) if recover.import.dry_run.dry_run => {
                output::note(&format!("pool {pool} would be opened (dry run)"));
            }
            (None, name) => {
                let name = name.map_err(|error| CliError::File(format!("{pool}: {error}")))?;
                context.client.pool_open(tenant, &name).await?;
                output::note(&format!("pool {pool} opened"));
            }
        }
    }
    Ok(())
}
