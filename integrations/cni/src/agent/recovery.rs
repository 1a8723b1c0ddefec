//! Claims the addresses of this host's running pods again, and reports the result: all of them after a restore, and at
//! any other time those that ipamd does not hold, as after a reinstallation.
//!
//! 1. It recovers no address of an attachment that is known to have ended. If it cannot tell, the address counts as in use
//!    after a restore and in a roll call, and is left alone otherwise.
//! 2. It holds the lock of the records while it recovers an attachment, so that no ADD or DEL runs in between.
//! 3. It reports only after it has tried all networks of the tenant, and repeats until no conflict is left.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use api::problem::Code as ProblemCode;
use api::requests::{ClaimCreate, RecoveryReport};
use api::views::{Claim, HostDetails, TenantRecovery};

use super::cache::CachedAttachment;
use super::namespaces::NamespacePresence;
use super::{LocalPods, REQUEST_TIMEOUT, details, imported, origin};
use crate::call::Attachment;
use crate::config::ConnectionConfig;
use crate::failure::{CniError, CniErrorCode};
use crate::host::{HostNetworkContext, attachment_from_labels, claim_record, is_tenant_missing};
use crate::identity::AttachmentIdentity;
use crate::state::{
    AttachmentRecord, ClaimRecord, LOCK_POLL_INTERVAL, NetworkStateDir, first_install_file_path,
};
use crate::{log_to_stderr, pending_deletes};

/// The timeout per request while the lock is held, since CNI calls wait for that lock.
const REQUEST_TIMEOUT_UNDER_LOCK: Duration = Duration::from_secs(5);

/// The last recovery report that the agent sent for each tenant and host name.
#[derive(Debug, Default)]
pub(super) struct SentRecoveryReports(BTreeMap<(String, String), RecoveryReport>);

/// The result of one pass over a tenant's networks.
#[derive(Debug, Default)]
struct RecoveryPassResult {
    recovered: u64,
    conflicts: Vec<String>,
    /// Whether the pool of at least one address had to be guessed.
    has_guessed: bool,
}

/// The networks that one report covers.
#[derive(Debug)]
struct ReportedNetworks {
    status: TenantRecovery,
    hosts: Vec<HostNetworkContext>,
    /// The connection with the settings that `ipam-cni install` saved, if those name this tenant. A host without pods
    /// sends its report through this connection.
    installed: Option<HostNetworkContext>,
    is_first_install: bool,
}

/// Recovers the addresses of running pods in all networks, and reports to ipamd. Returns false if a running pod's
/// address could not be checked, or a roll call may be waiting for this host.
pub(super) async fn recover_networks(
    state_dir: &Path,
    networks: &[(String, ConnectionConfig)],
    installed: Option<ConnectionConfig>,
    pods: &LocalPods,
    reports: &mut SentRecoveryReports,
) -> bool {
    let mut groups = BTreeMap::new();
    let mut unreachable: Vec<(String, String)> = Vec::new();
    let mut is_complete = true;
    let marker = first_install_file_path(state_dir);
    let networks = networks
        .iter()
        .map(|(name, server)| (Some(name.as_str()), server.clone()));
    for (network, server) in networks.chain(installed.map(|server| (None, server))) {
        let tenant = server.tenant.clone();
        let asked = async {
            let host = HostNetworkContext::new(
                state_dir,
                network.unwrap_or_default(),
                server,
                REQUEST_TIMEOUT,
            )?;
            Ok::<_, CniError>((host.fetch_recovery_state().await?, host))
        };
        match (asked.await, network) {
            (Ok((status, host)), _) => {
                if network.is_none() && !status.has_roll_call() {
                    drop(std::fs::remove_file(&marker));
                }
                let key = (tenant, host.node.clone(), status.restore_revision);
                let group = groups.entry(key).or_insert_with(|| ReportedNetworks {
                    status: status.clone(),
                    hosts: Vec::new(),
                    installed: None,
                    is_first_install: marker.exists(),
                });
                if network.is_some() {
                    group.hosts.push(host);
                } else {
                    (group.status, group.installed) = (status, Some(host));
                }
            }
            (Err(failure), None) => {
                is_complete = false;
                log_to_stderr(&format!("tenant {tenant}: {failure}"));
            }
            // Do not log the failure here: `run_agent_pass` logs it when it looks for the network's orphaned addresses.
            (Err(failure), Some(network)) => {
                let records = NetworkStateDir::new(state_dir, network).all_records();
                if records.iter().any(|record| pods.is_in_use(network, record)) {
                    unreachable.push((tenant, format!("network {network}: {failure}")));
                }
            }
        }
    }
    for ((tenant, ..), group) in groups {
        let status = &group.status;
        let is_pending = status.restore_revision.is_some_and(|revision| {
            let mut hosts = group.hosts.iter();
            hosts.any(|one| one.state.load_recovered_revision() != Some(revision))
        });
        // Report unreachable networks with running pods as conflicts. In a roll call, include the networks of other
        // tenants, because a reinstallation of ipamd may have changed the tenant.
        let others = unreachable.iter().filter(|(other, _)| {
            status.has_roll_call() || (*other == tenant && (is_pending || status.active))
        });
        let outcome = RecoveryPassResult {
            conflicts: others.map(|(_, text)| text.clone()).collect(),
            ..RecoveryPassResult::default()
        };
        let result = if is_pending && !status.has_roll_call() {
            recover_after_restore(&group, pods, outcome, reports).await
        } else {
            recover_unknown_addresses(&group, pods, outcome).await
        };
        if let Err(failure) = result {
            is_complete = false;
            log_to_stderr(&format!(
                "tenant {tenant}: the recovery will be retried: {failure}"
            ));
        }
        is_complete &= !status.has_roll_call();
    }
    is_complete && unreachable.is_empty()
}

impl ReportedNetworks {
    /// Whether pools stay closed until this host has reported.
    fn is_asked(&self) -> bool {
        self.status.active || self.status.has_roll_call()
    }

    /// Collects the details for this host's report, such as its pods' gateways. They are empty if the ipamd cluster
    /// cannot store details.
    async fn details(&self, pods: &LocalPods) -> Result<HostDetails, CniError> {
        let mut found = HostDetails::default();
        if self.status.roll_call.is_none() {
            return Ok(found);
        }
        if let Some(host) = &self.installed {
            found.other_host_ids = details::other_host_ids(host).await?;
        }
        if self.is_asked() {
            found.first_install = self.is_first_install;
            found.gateways = match details::gateways_in_use(&self.hosts, pods).await {
                Err(error) if is_tenant_missing(&error) => Vec::new(),
                gateways => gateways?,
            };
        }
        Ok(found)
    }
}

/// Claims the addresses of running pods for which ipamd has no claim. Sends a report if ipamd is waiting for one, or if
/// the conflicts or details differ from the stored report.
async fn recover_unknown_addresses(
    group: &ReportedNetworks,
    pods: &LocalPods,
    mut outcome: RecoveryPassResult,
) -> Result<(), CniError> {
    let ReportedNetworks { status, hosts, .. } = group;
    let Some(first) = group.installed.as_ref().or(hosts.first()) else {
        return Ok(());
    };
    let mut already_held = 0;
    for host in hosts {
        // Read the records before listing the claims, so that the list includes the claims of every record, even of a
        // pod that has just started.
        let mut records = host.state.all_records();
        records.retain(|record| {
            pods.namespaces.presence(Path::new(&record.namespace)) == NamespacePresence::Present
                || (status.has_roll_call() && pods.is_in_use(&host.network, record))
        });
        if records.is_empty() {
            continue;
        }
        let listed = host.list_claims_by_host_name().await?;
        for record in &records {
            let cached = pods.cached_attachment(&host.network, &record.attachment());
            let unclaimed = unclaimed_addresses(record, &listed);
            if unclaimed.is_empty()
                || imported::are_held_by_import(host, cached, &unclaimed).await?
            {
                already_held += record.claims.len() as u64;
                continue;
            }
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
    let (stored, details) = (status.report_of(&first.node), group.details(pods).await?);
    let has_news = match stored {
        Some(stored) if group.is_asked() => stored.details != details,
        Some(stored) => stored.details.other_host_ids != details.other_host_ids,
        None => group.is_asked() || !details.is_empty(),
    };
    if has_news
        || status
            .conflict_report(&first.node, outcome.conflicts.clone())
            .is_some()
    {
        let report = RecoveryReport {
            node: first.node.clone(),
            restore_revision: status.restore_revision.unwrap_or(0),
            recovered: if status.has_roll_call() {
                already_held + outcome.recovered
            } else {
                stored.map_or(0, |stored| stored.recovered)
            },
            conflicts: outcome.conflicts,
            details,
            roll_call: None,
        };
        for conflict in &report.conflicts {
            log_to_stderr(&format!("conflict: {conflict}"));
        }
        first.client.recovery_report(&first.tenant, &report).await?;
    }
    Ok(())
}

/// The addresses that have neither a claim of the attachment, nor one that `ipam-kube controller` made for its pod.
fn unclaimed_addresses<'a>(record: &'a AttachmentRecord, listed: &[Claim]) -> Vec<&'a ClaimRecord> {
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
    let unclaimed = record.claims.iter().filter(|one| {
        !listed.iter().any(|claim| {
            Some(claim.status.allocated_cidr.0.first()) == one.ip()
                && (claim.name.as_str() == one.name || is_of_pod(claim))
        })
    });
    unclaimed.collect()
}

async fn recover_after_restore(
    group: &ReportedNetworks,
    pods: &LocalPods,
    mut outcome: RecoveryPassResult,
    reports: &mut SentRecoveryReports,
) -> Result<(), CniError> {
    let ReportedNetworks { status, hosts, .. } = group;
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
        details: group.details(pods).await?,
        roll_call: None,
    };
    let key = (first.tenant.to_string(), first.node.clone());
    if reports.0.get(&key) != Some(&report) {
        match first.client.recovery_report(&first.tenant, &report).await {
            // The tenant does not exist, but another host or the operator may still create it. If there are no
            // conflicts, just try again in the next pass.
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
    // Mark the restore as handled, unless there are conflicts or a pool was guessed while the recovery is still active.
    // A later pass corrects the guess if the operator creates the right pool.
    if report.conflicts.is_empty() && !(outcome.has_guessed && status.active) {
        for host in hosts {
            host.state.save_recovered_revision(restore_revision)?;
        }
    }
    reports.0.insert(key, report);
    Ok(())
}

/// Recovers the addresses of all running pods in one network. Fails only on temporary errors: a problem that needs an
/// operator is recorded as a conflict.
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
        // Pause, so that waiting CNI calls can take the lock of the records.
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
    let pod = record.describe_pod();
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
            Err(_) if imported::are_held_by_import(host, cached, &[one]).await? => recovered += 1,
            Err(failure) => conflict(&one.address, &failure.message),
        }
    }
    outcome.recovered += recovered;
    if Some(&record) != stored.as_ref() {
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

/// Sends a recovery claim, and releases any outdated claims of this host that conflict with it. ipamd does not replace
/// such claims itself if the pool is open.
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
        let taken = problem.held().and_then(|held| held.claim);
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
        // Keep the existing claim if it already has this address: an operator has given it to the attachment in another
        // way. Only a claim in a guessed pool is released and made again in the right pool.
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
    let args = cached.map_or_default(CachedAttachment::args);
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
        Some(record) if pods.is_in_use(&host.network, &record) => record,
        Some(_) => return None,
        // The attachment has no record, because the record was lost or the address is from another plugin. Build a
        // record from the runtime's cache.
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
        let addresses = cached.map_or_default(CachedAttachment::addresses);
        record.claims = addresses
            .into_iter()
            .enumerate()
            .map(|(index, address)| {
                let one = ClaimRecord {
                    name: holder.claim_name(index),
                    generation: 0,
                    address,
                    origin: None,
                    gateway: None,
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
        record.labels = known.first().map_or_default(|claim| claim.labels.0.clone());
        record.labels.extend(holder.labels(&args).0);
    }
    Some(record)
}
