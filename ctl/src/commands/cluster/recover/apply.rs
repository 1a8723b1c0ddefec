//! Sends the changes that the comparison has found.

use api::fields::ClaimPurpose;
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL};
use api::problem::{Code, Problem};
use api::requests::{Batch, BatchOperation, ClaimCreate, ClaimRelease, PoolCreate};
use api::views::BatchResult;
use client::{Client, Filter};
use ctl_core::context::collect;
use ctl_core::failure::CliError;
use ctl_core::{output, pool_notes};
use ctl_import::RowKind;
use ipam_types::legacy::{CLAIM_KEYS, declared_claim_manager};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::Value;

use super::differences::{RecoveryClaim, RecoveryDiff};
use super::outdated::networks;
use super::report::{RecoveryChange, RecoveryReportRow};
use super::reserved;
use crate::commands::inventory::ClaimSummary;

/// Most operations in a batch. A claim with many labels is large, and a request has at most 1 MiB.
const BATCH_OPERATIONS_MAX: usize = 500;
const BATCH_BYTES_MAX: usize = 768 << 10;

/// Creates the pools and sends the recovery claims. A refusal turns its line into a conflict.
pub(super) async fn apply_recovery(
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
            Some(problem) if wanted.is_met_by(&problem) => {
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
            differences
                .coverage
                .add_row(&wanted.location, &wanted.claim, &line.pool);
        }
    }
    Ok(())
}

impl RecoveryClaim {
    /// The refused claim as a router or a fixed host, if that is what its address calls for.
    fn with_placement(&self, mut claim: ClaimCreate, problem: &Problem) -> Option<ClaimCreate> {
        let block: Prefix = claim.cidr.as_ref()?.parse().ok()?;
        if self.is_implied
            || claim.exported.is_some()
            || claim.purpose == Some(ClaimPurpose::Reservation)
            || !block.is_single()
        {
            return None;
        }
        match (reserved_as(problem)?, self.location.kind) {
            (_, RowKind::DynamicRange) => return None,
            ("FormerDhcpRange", _) | ("DhcpRange", RowKind::Holder | RowKind::FixedHost) => {
                claim.in_dhcp_range = true;
            }
            ("Gateway", RowKind::Holder) if self.location.reason_to_skip(problem).is_some() => {
                claim.router = true;
            }
            _ => return None,
        }
        Some(claim)
    }

    /// Whether the refusal shows that the addresses are reserved, and the row asks for no more than that.
    fn is_met_by(&self, problem: &Problem) -> bool {
        let kind = self.location.kind;
        (self.is_implied && problem.known_code() == Some(Code::AddressTaken))
            || (kind.is_sighting()
                && reserved_as(problem).is_some_and(|it| it != "FormerDhcpRange"))
            || (kind == RowKind::DynamicRange && self.location.reason_to_skip(problem).is_some())
    }
}

fn reserved_as(problem: &Problem) -> Option<&str> {
    problem.facts.get("held")?["reservedAs"].as_str()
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
        // A Terraform state has a pool's gateways, but not the rules that it inherits. So they are stated only if they must be.
        let derived = PoolCreate {
            resolved_cidrs: Vec::new(),
            ..pool.clone()
        };
        let is_derived = differences.terraform_pools.contains(&pool.name)
            && (client.with_dry_run().pool_recover(tenant, &derived).await)
                .is_ok_and(|it| networks(&it.body.status.cidrs) == networks(&pool.resolved_cidrs));
        let pool = if is_derived { &derived } else { pool };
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
    BatchOperation::create(claim)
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
        let is_host_label = |key: &String| [DNS_NAME_LABEL, MAC_LABEL].contains(&key.as_str());
        inherited.0.retain(|key, _| {
            stated.0.keys().all(is_host_label)
                || is_host_label(key)
                || keys.iter().any(|(kept, _)| kept == key)
        });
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
pub(super) async fn release_claims(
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
