//! Claims the addresses of this host's running pods again, and reports the result: all of them after a restore, and at
//! any other time those that ipamd does not hold, as after a reinstallation.
//!
//! 1. It recovers no address of an attachment that is known to have ended. If it cannot tell, the address counts as in use
//!    after a restore, and is left alone otherwise.
//! 2. It holds the lock of the records while it recovers an attachment, so that no ADD or DEL runs in between.
//! 3. It reports only after it has tried all networks of the tenant, and repeats until no conflict is left.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use api::problem::Code as ProblemCode;
use api::requests::{ClaimCreate, RecoveryReport};
use api::views::{Claim, TenantRecovery};

use super::cache::CachedAttachment;
use super::namespaces::NamespacePresence;
use super::{AttachmentLiveness, LocalPods, REQUEST_TIMEOUT, origin};
use crate::call::Attachment;
use crate::failure::{CniError, CniErrorCode};
use crate::host::{
    HostNetworkContext, attachment_from_labels, claim_record, conflicting_allocation,
    is_tenant_missing,
};
use crate::identity::AttachmentIdentity;
use crate::state::{AttachmentRecord, ClaimRecord, LOCK_POLL_INTERVAL, NetworkStateDir};
use crate::{log_to_stderr, pending_deletes};

/// The timeout per request while the lock is held, since CNI calls wait for that lock.
const REQUEST_TIMEOUT_UNDER_LOCK: Duration = Duration::from_secs(5);

/// The reports that were sent last, by tenant and node.
#[derive(Debug, Default)]
pub(super) struct SentRecoveryReports(BTreeMap<(String, String), RecoveryReport>);

/// The result of one pass over a tenant's networks.
#[derive(Debug, Default)]
struct RecoveryPassResult {
    recovered: u64,
    conflicts: Vec<String>,
    /// The pool of an address was a guess.
    has_guessed: bool,
}

/// Returns false if a running pod's address could not be checked.
pub(super) async fn recover_networks(
    state_dir: &Path,
    networks: &[(String, NetworkStateDir)],
    pods: &LocalPods,
    reports: &mut SentRecoveryReports,
) -> bool {
    let mut groups: BTreeMap<_, (TenantRecovery, Vec<HostNetworkContext>)> = BTreeMap::new();
    let mut unreachable: Vec<(String, String)> = Vec::new();
    for (network, state) in networks {
        let Some(server) = state.load_connection_config() else {
            continue;
        };
        let tenant = server.tenant.clone();
        let asked = async {
            let host = HostNetworkContext::new(state_dir, network, server, REQUEST_TIMEOUT)?;
            Ok::<_, CniError>((host.fetch_recovery_state().await?, host))
        };
        match asked.await {
            Ok((Some(status), host)) => {
                let key = (tenant, host.node.clone(), status.restore_revision);
                groups
                    .entry(key)
                    .or_insert((status, Vec::new()))
                    .1
                    .push(host);
            }
            Ok((None, _)) => {}
            // The sweep logs the failure.
            Err(failure) => {
                let records = state.all_records();
                if records
                    .iter()
                    .any(|record| is_attachment_in_use(pods, network, record))
                {
                    unreachable.push((tenant, format!("network {network}: {failure}")));
                }
            }
        }
    }
    let mut is_complete = unreachable.is_empty();
    for ((tenant, ..), (status, hosts)) in groups {
        let is_pending = |revision: &u64| {
            let mut recovered = hosts.iter().map(|one| one.state.load_recovered_revision());
            recovered.any(|one| one != Some(*revision))
        };
        let result = if status.restore_revision.as_ref().is_some_and(is_pending) {
            let others = unreachable.iter().filter(|(other, _)| *other == tenant);
            let outcome = RecoveryPassResult {
                conflicts: others.map(|(_, text)| text.clone()).collect(),
                ..RecoveryPassResult::default()
            };
            recover_after_restore(&hosts, &status, pods, outcome, reports).await
        } else {
            recover_unknown_addresses(&hosts, &status, pods).await
        };
        if let Err(failure) = result {
            is_complete = false;
            log_to_stderr(&format!(
                "tenant {tenant}: the recovery will be retried: {failure}"
            ));
        }
    }
    is_complete
}

/// Claims the addresses of running pods that ipamd does not hold for them, and reports the conflicts if they have changed.
async fn recover_unknown_addresses(
    hosts: &[HostNetworkContext],
    status: &TenantRecovery,
    pods: &LocalPods,
) -> Result<(), CniError> {
    let Some(first) = hosts.first() else {
        return Ok(());
    };
    let mut outcome = RecoveryPassResult::default();
    for host in hosts {
        // Read before the claims, so that the list has the claims of each record.
        let mut records = host.state.all_records();
        records.retain(|record| {
            pods.namespaces.presence(Path::new(&record.namespace)) == NamespacePresence::Present
        });
        if records.is_empty() {
            continue;
        }
        let listed = host.list_claims_by_host_name().await?;
        for record in records
            .iter()
            .filter(|one| !are_all_addresses_claimed(one, &listed))
        {
            recover_attachment(host, pods, &listed, &record.attachment(), &mut outcome).await?;
            tokio::time::sleep(LOCK_POLL_INTERVAL * 2).await;
        }
    }
    if outcome.recovered > 0 {
        log_to_stderr(&format!(
            "tenant {}: recovered {} addresses that ipamd did not know",
            first.tenant, outcome.recovered
        ));
    }
    outcome.conflicts.sort();
    if let Some(report) = status.conflict_report(&first.node, outcome.conflicts) {
        for conflict in &report.conflicts {
            log_to_stderr(&format!("conflict: {conflict}"));
        }
        first.client.recovery_report(&first.tenant, &report).await?;
    }
    Ok(())
}

/// Whether each address has a claim of the attachment, or one that `ipam-kube controller` made for its pod.
fn are_all_addresses_claimed(record: &AttachmentRecord, listed: &[Claim]) -> bool {
    let is_of_pod = |claim: &Claim| {
        let is_equal = |key: &str| {
            let label = claim.labels.0.get(key);
            label.is_some() && label == record.labels.get(key)
        };
        match attachment_from_labels(claim) {
            Some(attachment) => attachment == record.attachment(),
            None => is_equal("namespace") && is_equal("pod"),
        }
    };
    record.claims.iter().all(|one| {
        let mut claims = listed.iter();
        claims.any(|claim| {
            Some(claim.status.allocated_cidr.0.first()) == one.ip()
                && (claim.name.as_str() == one.name || is_of_pod(claim))
        })
    })
}

async fn recover_after_restore(
    hosts: &[HostNetworkContext],
    status: &TenantRecovery,
    pods: &LocalPods,
    mut outcome: RecoveryPassResult,
    reports: &mut SentRecoveryReports,
) -> Result<(), CniError> {
    let (Some(first), Some(restore_revision)) = (hosts.first(), status.restore_revision) else {
        return Ok(());
    };
    for host in hosts {
        recover_network(host, pods, &mut outcome).await?;
    }
    let report = RecoveryReport {
        node: first.node.clone(),
        restore_revision,
        recovered: outcome.recovered,
        conflicts: outcome.conflicts,
        ..RecoveryReport::default()
    };
    let key = (first.tenant.to_string(), first.node.clone());
    if reports.0.get(&key) != Some(&report) {
        match first.client.recovery_report(&first.tenant, &report).await {
            // Another host or the operator may still create it.
            Err(error) if is_tenant_missing(&error) && report.conflicts.is_empty() => return Ok(()),
            Err(error) if is_tenant_missing(&error) => {
                return Err(CniError::invalid_config(report.conflicts.join("; ")));
            }
            sent => drop(sent?),
        }
        for conflict in &report.conflicts {
            log_to_stderr(&format!("conflict: {conflict}"));
        }
        log_to_stderr(&format!(
            "tenant {}: recovered {} addresses after a restore, {} conflicts",
            first.tenant,
            report.recovered,
            report.conflicts.len()
        ));
    }
    // A guess is corrected if the operator creates the right pool during the recovery.
    if report.conflicts.is_empty() && !(outcome.has_guessed && status.active) {
        for host in hosts {
            host.state.save_recovered_revision(restore_revision)?;
        }
    }
    reports.0.insert(key, report);
    Ok(())
}

/// Fails only on temporary errors. A problem that needs an operator is recorded as a conflict.
async fn recover_network(
    host: &HostNetworkContext,
    pods: &LocalPods,
    outcome: &mut RecoveryPassResult,
) -> Result<(), CniError> {
    pending_deletes::flush_pending_deletes(host, None).await?;
    let listed = match host.list_claims_by_host_name().await {
        Err(error) if is_tenant_missing(&error) => Vec::new(),
        listed => listed?,
    };
    let records = host.state.all_records();
    let cached = pods.cached.iter().filter(|one| one.network == host.network);
    let attachments: BTreeSet<Attachment> = records
        .iter()
        .map(AttachmentRecord::attachment)
        .chain(cached.map(|one| one.attachment.clone()))
        .collect();
    for attachment in &attachments {
        recover_attachment(host, pods, &listed, attachment, outcome).await?;
        // Lets waiting calls take the lock.
        tokio::time::sleep(LOCK_POLL_INTERVAL * 2).await;
    }
    Ok(())
}

async fn recover_attachment(
    host: &HostNetworkContext,
    pods: &LocalPods,
    listed: &[Claim],
    attachment: &Attachment,
    outcome: &mut RecoveryPassResult,
) -> Result<(), CniError> {
    let stored = host.state.read_record(attachment);
    let Some(mut record) = live_attachment_record(host, pods, listed, attachment) else {
        return Ok(());
    };
    let cached = pods.cached_attachment(&host.network, attachment);
    let mut requests = Vec::new();
    for (index, held) in record.claims.iter().enumerate() {
        let found = origin::build_recovery_claim(host, listed, cached, index, held).await;
        requests.push(found.map(|(claim, is_guess)| {
            outcome.has_guessed |= is_guess;
            ClaimCreate {
                name: Some(held.name.clone()),
                owner: Some(record.owner.clone()),
                labels: api::fields::Labels(record.labels.clone()),
                recovery: true,
                ..claim
            }
        }));
    }
    let lock = host.state.lock_out_plugin_calls(REQUEST_TIMEOUT).await;
    let _lock = lock
        .ok_or_else(|| CniError::new(CniErrorCode::TryAgain, "the records could not be locked"))?;
    match live_attachment_record(host, pods, listed, attachment) {
        None => return Ok(()),
        Some(now) if now == record => {}
        Some(_) => {
            return Err(CniError::new(
                CniErrorCode::TryAgain,
                "a record changed during the recovery",
            ));
        }
    }
    let pod = describe_pod(&record);
    let mut conflict = |what: &str, reason: &str| {
        let network = &host.network;
        outcome
            .conflicts
            .push(format!("{what} of {pod} in network {network}: {reason}"));
    };
    if requests.is_empty() {
        conflict(
            "the address",
            "neither ipamd nor this host has a record of it",
        );
    }
    let mut recovered = 0;
    for (one, request) in record.claims.iter_mut().zip(requests) {
        let claimed = match request {
            Ok(request) => send_recovery_claim(host, pods, listed, &request).await,
            Err(failure) => Err(failure),
        };
        match claimed {
            Ok(claim) => {
                one.generation = claim.status.generation;
                recovered += 1;
            }
            Err(failure) if failure.code == CniErrorCode::TryAgain => return Err(failure),
            Err(failure) => conflict(&one.address, &failure.message),
        }
    }
    outcome.recovered += recovered;
    // A 0.2.0 plugin takes no lock. If it has deleted the attachment meanwhile, the sweep releases the claims.
    if host.state.read_record(attachment) == stored && Some(&record) != stored.as_ref() {
        let written = host.state.save_record(&record);
        written.map_err(|error| {
            CniError::new(
                CniErrorCode::File,
                format!("failed to write a record: {error}"),
            )
        })?;
    }
    Ok(())
}

/// Sends a recovery claim. An open pool displaces nothing, so this releases outdated claims of this host that are in the way.
async fn send_recovery_claim(
    host: &HostNetworkContext,
    pods: &LocalPods,
    listed: &[Claim],
    request: &ClaimCreate,
) -> Result<Claim, CniError> {
    let client = host.client.with_deadline(REQUEST_TIMEOUT_UNDER_LOCK);
    let mut released: Vec<&Claim> = Vec::new();
    loop {
        let problem = match client.claim_create(&host.tenant, request).await {
            Ok(claim) => return Ok(claim.body),
            Err(client::Error::Refused(problem)) => problem,
            Err(error) => return Err(error.into()),
        };
        let taken = conflicting_allocation(&problem).and_then(|held| held.claim);
        let is_conflicting = |claim: &&Claim| match problem.known_code() {
            Some(ProblemCode::ClaimMismatch) => {
                Some(claim.name.as_str()) == request.name.as_deref()
            }
            Some(ProblemCode::AddressTaken) => {
                Some(&claim.name) == taken.as_ref() && is_claim_outdated(host, pods, claim)
            }
            _ => false,
        };
        let own = listed
            .iter()
            .filter(|claim| host.attachment_if_own(claim).is_some());
        let Some(outdated) = own
            .filter(|claim| !released.contains(claim))
            .find(is_conflicting)
        else {
            let failure = CniError::from_problem(&problem);
            return Err(match problem.known_code() {
                Some(ProblemCode::AddressTaken | ProblemCode::PoolExhausted) => CniError {
                    code: CniErrorCode::Refused,
                    ..failure
                },
                _ => failure,
            });
        };
        let status = &outdated.status;
        let block = status.allocated_cidr.0;
        // An operator has given the attachment this address in another way. Only a guessed pool is left for the right one.
        if problem.known_code() == Some(ProblemCode::ClaimMismatch)
            && request.cidr == Some(block.to_string())
            && origin::origin_from_pool(host, &status.pool, block.first())
                .await?
                .is_some()
        {
            return Ok(outdated.clone());
        }
        host.release_claims(&[&claim_record(outdated)]).await?;
        released.push(outdated);
    }
}

/// Whether the claim's attachment has ended, or has another address now.
fn is_claim_outdated(host: &HostNetworkContext, pods: &LocalPods, claim: &Claim) -> bool {
    let record =
        attachment_from_labels(claim).and_then(|one| live_attachment_record(host, pods, &[], &one));
    record.is_none_or(|record| {
        let address = claim_record(claim).ip();
        !record.claims.is_empty() && record.claims.iter().all(|one| one.ip() != address)
    })
}

fn is_attachment_in_use(pods: &LocalPods, network: &str, record: &AttachmentRecord) -> bool {
    let attachment = record.attachment();
    pods.running_attachment(network, &attachment).is_some()
        || (pods.liveness(network, &attachment, Some(record)) == AttachmentLiveness::Running
            && !record.is_namespace_removed())
}

/// The record of an attachment that is in use, completed from the runtime's cache and from the backup's claims.
fn live_attachment_record(
    host: &HostNetworkContext,
    pods: &LocalPods,
    listed: &[Claim],
    attachment: &Attachment,
) -> Option<AttachmentRecord> {
    if host.state.is_delete_pending(attachment) {
        return None;
    }
    let cached = pods.running_attachment(&host.network, attachment);
    let args = cached.map(CachedAttachment::args).unwrap_or_default();
    let holder = AttachmentIdentity {
        network: &host.network,
        node: &host.node,
        host_id: &host.host_id,
        attachment,
    };
    let known = listed
        .iter()
        .filter(|claim| attachment_from_labels(claim).as_ref() == Some(attachment));
    let known: Vec<&Claim> = known.collect();
    let mut record = match host.state.read_record(attachment) {
        Some(record) if is_attachment_in_use(pods, &host.network, &record) => record,
        Some(_) => return None,
        // Its record was lost, or its address is from another plugin.
        None => {
            let owner = known.first().and_then(|claim| claim.owner.as_ref());
            let owner = owner.map(ToString::to_string);
            let owner = owner.or_else(|| holder.owner(&args, host.server.sticky).ok());
            let owner = owner.or_else(|| holder.owner(&args, false).ok())?;
            AttachmentRecord {
                namespace: cached?.namespace.clone(),
                boot: pods.boot.clone(),
                ..AttachmentRecord::new(attachment, owner)
            }
        }
    };
    if record.claims.is_empty() {
        let addresses = cached.map(CachedAttachment::addresses).unwrap_or_default();
        record.claims = addresses
            .into_iter()
            .enumerate()
            .map(|(index, address)| {
                let one = ClaimRecord {
                    name: holder.claim_name(index),
                    generation: 0,
                    address,
                    origin: None,
                };
                let same = known
                    .iter()
                    .find(|claim| claim_record(claim).ip() == one.ip());
                same.map_or(one, |claim| claim_record(claim))
            })
            .collect();
    }
    if record.claims.is_empty() {
        record.claims = known.iter().map(|claim| claim_record(claim)).collect();
    }
    if record.labels.is_empty() {
        record.labels = known
            .first()
            .map(|claim| claim.labels.0.clone())
            .unwrap_or_default();
        record.labels.extend(holder.labels(&args).0);
    }
    Some(record)
}

fn describe_pod(record: &AttachmentRecord) -> String {
    match (record.labels.get("namespace"), record.labels.get("pod")) {
        (Some(namespace), Some(pod)) => format!("pod {namespace}/{pod}"),
        _ => format!("container {:.12}", record.container),
    }
}

impl LocalPods {
    fn cached_attachment(
        &self,
        network: &str,
        attachment: &Attachment,
    ) -> Option<&CachedAttachment> {
        let mut cached = self.cached.iter();
        cached.find(|one| one.network == network && one.attachment == *attachment)
    }

    /// The runtime's entry, if the runtime still has it and its namespace exists.
    fn running_attachment(
        &self,
        network: &str,
        attachment: &Attachment,
    ) -> Option<&CachedAttachment> {
        self.cached_attachment(network, attachment).filter(|one| {
            one.file.exists()
                && self.namespaces.presence(Path::new(&one.namespace)) == NamespacePresence::Present
        })
    }
}
