//! After a restore, claims the addresses of this host's running pods again and reports the result.
//!
//! 1. It recovers no address of an attachment that is known to have ended. If it cannot tell, the address counts as in use.
//! 2. It holds the lock of the records while it recovers an attachment, so that no ADD or DEL runs in between.
//! 3. It reports only after it has tried all networks of the tenant, and repeats until no conflict is left.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use api::problem::Code as ProblemCode;
use api::requests::{ClaimCreate, RecoveryReport};
use api::views::{Claim, TenantRecovery};

use super::cache::Cached;
use super::namespaces::Presence;
use super::{DEADLINE, Liveness, LocalPods, origin};
use crate::allocate::taken_by;
use crate::call::Attachment;
use crate::failure::{Code, Failure};
use crate::host::{Host, attachment_of, held, is_tenant_missing};
use crate::identity::Holder;
use crate::state::{ClaimRecord, LOCK_POLL, NetworkState, Record};
use crate::{log, pending_deletes};

/// The timeout per request while the lock is held, since CNI calls wait for that lock.
const LOCKED_DEADLINE: Duration = Duration::from_secs(5);

/// The reports that were sent last, by tenant and node.
#[derive(Debug, Default)]
pub(super) struct Reports(BTreeMap<(String, String), RecoveryReport>);

/// The result of one pass over a tenant's networks.
#[derive(Debug, Default)]
struct Outcome {
    recovered: u64,
    conflicts: Vec<String>,
    /// The pool of an address was a guess.
    has_guessed: bool,
}

/// Recovers the networks whose cluster was restored since they were last recovered.
pub(super) async fn recover(
    state_dir: &Path,
    networks: &[(String, NetworkState)],
    pods: &LocalPods,
    reports: &mut Reports,
) {
    let mut groups: BTreeMap<_, (TenantRecovery, Vec<Host>)> = BTreeMap::new();
    let mut unreachable: Vec<(String, String)> = Vec::new();
    for (network, state) in networks {
        let Some(server) = state.server() else {
            continue;
        };
        let tenant = server.tenant.clone();
        let asked = async {
            let host = Host::new(state_dir, network, server, DEADLINE)?;
            Ok::<_, Failure>((host.recovery().await?, host))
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
                let records = state.all_held();
                if records
                    .iter()
                    .any(|record| is_in_use(pods, network, record))
                {
                    unreachable.push((tenant, format!("network {network}: {failure}")));
                }
            }
        }
    }
    for ((tenant, ..), (status, hosts)) in groups {
        let others = unreachable.iter().filter(|(other, _)| *other == tenant);
        let outcome = Outcome {
            conflicts: others.map(|(_, text)| text.clone()).collect(),
            ..Outcome::default()
        };
        if let Err(failure) = recover_tenant(&hosts, &status, pods, outcome, reports).await {
            log(&format!(
                "tenant {tenant}: the recovery will be retried: {failure}"
            ));
        }
    }
}

async fn recover_tenant(
    hosts: &[Host],
    status: &TenantRecovery,
    pods: &LocalPods,
    mut outcome: Outcome,
    reports: &mut Reports,
) -> Result<(), Failure> {
    let (Some(first), Some(restore_revision)) = (hosts.first(), status.restore_revision) else {
        return Ok(());
    };
    if hosts
        .iter()
        .all(|host| host.state.recovered() == Some(restore_revision))
    {
        return Ok(());
    }
    for host in hosts {
        recover_network(host, pods, &mut outcome).await?;
    }
    let report = RecoveryReport {
        node: first.node.clone(),
        restore_revision,
        recovered: outcome.recovered,
        conflicts: outcome.conflicts,
    };
    let key = (first.tenant.to_string(), first.node.clone());
    if reports.0.get(&key) != Some(&report) {
        match first.client.recovery_report(&first.tenant, &report).await {
            // Another host or the operator may still create it.
            Err(error) if is_tenant_missing(&error) && report.conflicts.is_empty() => return Ok(()),
            Err(error) if is_tenant_missing(&error) => {
                return Err(Failure::config(report.conflicts.join("; ")));
            }
            sent => drop(sent?),
        }
        for conflict in &report.conflicts {
            log(&format!("conflict: {conflict}"));
        }
        log(&format!(
            "tenant {}: recovered {} addresses after a restore, {} conflicts",
            first.tenant,
            report.recovered,
            report.conflicts.len()
        ));
    }
    // A guess is corrected if the operator creates the right pool during the recovery.
    if report.conflicts.is_empty() && !(outcome.has_guessed && status.active) {
        for host in hosts {
            host.state.recovered_save(restore_revision)?;
        }
    }
    reports.0.insert(key, report);
    Ok(())
}

/// Fails only on temporary errors. A problem that needs an operator is recorded as a conflict.
async fn recover_network(
    host: &Host,
    pods: &LocalPods,
    outcome: &mut Outcome,
) -> Result<(), Failure> {
    pending_deletes::flush(host, None).await?;
    let listed = match host.claims_under_name().await {
        Err(error) if is_tenant_missing(&error) => Vec::new(),
        listed => listed?,
    };
    let records = host.state.all_held();
    let cached = pods.cached.iter().filter(|one| one.network == host.network);
    let attachments: BTreeSet<Attachment> = records
        .iter()
        .map(Record::attachment)
        .chain(cached.map(|one| one.attachment.clone()))
        .collect();
    for attachment in &attachments {
        recover_attachment(host, pods, &listed, attachment, outcome).await?;
        // Lets waiting calls take the lock.
        tokio::time::sleep(LOCK_POLL * 2).await;
    }
    Ok(())
}

async fn recover_attachment(
    host: &Host,
    pods: &LocalPods,
    listed: &[Claim],
    attachment: &Attachment,
    outcome: &mut Outcome,
) -> Result<(), Failure> {
    let stored = host.state.held(attachment);
    let Some(mut record) = running(host, pods, listed, attachment) else {
        return Ok(());
    };
    let cached = pods.cached_of(&host.network, attachment);
    let mut requests = Vec::new();
    for (index, held) in record.claims.iter().enumerate() {
        let found = origin::claim_for(host, listed, cached, index, held).await;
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
    let lock = host.state.lock_for_agent(DEADLINE).await;
    let _lock =
        lock.ok_or_else(|| Failure::new(Code::TryAgain, "the records could not be locked"))?;
    match running(host, pods, listed, attachment) {
        None => return Ok(()),
        Some(now) if now == record => {}
        Some(_) => {
            return Err(Failure::new(
                Code::TryAgain,
                "a record changed during the recovery",
            ));
        }
    }
    let pod = pod_of(&record);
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
            Ok(request) => claim(host, pods, listed, &request).await,
            Err(failure) => Err(failure),
        };
        match claimed {
            Ok(claim) => {
                one.generation = claim.status.generation;
                recovered += 1;
            }
            Err(failure) if failure.code == Code::TryAgain => return Err(failure),
            Err(failure) => conflict(&one.address, &failure.message),
        }
    }
    outcome.recovered += recovered;
    // A 0.2.0 plugin takes no lock. If it has deleted the attachment meanwhile, the sweep releases the claims.
    if host.state.held(attachment) == stored && Some(&record) != stored.as_ref() {
        let written = host.state.hold(&record);
        written.map_err(|error| {
            Failure::new(Code::File, format!("failed to write a record: {error}"))
        })?;
    }
    Ok(())
}

/// Sends a recovery claim. An open pool displaces nothing, so this releases outdated claims of this host that are in the way.
async fn claim(
    host: &Host,
    pods: &LocalPods,
    listed: &[Claim],
    request: &ClaimCreate,
) -> Result<Claim, Failure> {
    let client = host.client.with_deadline(LOCKED_DEADLINE);
    let mut released: Vec<&Claim> = Vec::new();
    loop {
        let problem = match client.claim_create(&host.tenant, request).await {
            Ok(claim) => return Ok(claim.body),
            Err(client::Error::Refused(problem)) => problem,
            Err(error) => return Err(error.into()),
        };
        let taken = taken_by(&problem).and_then(|held| held.claim);
        let is_in_the_way = |claim: &&Claim| match problem.known_code() {
            Some(ProblemCode::ClaimMismatch) => {
                Some(claim.name.as_str()) == request.name.as_deref()
            }
            Some(ProblemCode::AddressTaken) => {
                Some(&claim.name) == taken.as_ref() && is_outdated(host, pods, claim)
            }
            _ => false,
        };
        let own = listed.iter().filter(|claim| host.is_own(claim).is_some());
        let Some(outdated) = own
            .filter(|claim| !released.contains(claim))
            .find(is_in_the_way)
        else {
            let failure = Failure::problem(&problem);
            return Err(match problem.known_code() {
                Some(ProblemCode::AddressTaken | ProblemCode::PoolExhausted) => Failure {
                    code: Code::Refused,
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
            && origin::of_pool(host, &status.pool, block.first())
                .await?
                .is_some()
        {
            return Ok(outdated.clone());
        }
        host.release(&[&held(outdated)]).await?;
        released.push(outdated);
    }
}

/// Whether the claim's attachment has ended, or has another address now.
fn is_outdated(host: &Host, pods: &LocalPods, claim: &Claim) -> bool {
    let record = attachment_of(claim).and_then(|one| running(host, pods, &[], &one));
    record.is_none_or(|record| {
        let address = held(claim).ip();
        !record.claims.is_empty() && record.claims.iter().all(|one| one.ip() != address)
    })
}

fn is_in_use(pods: &LocalPods, network: &str, record: &Record) -> bool {
    let attachment = record.attachment();
    pods.running_of(network, &attachment).is_some()
        || (pods.liveness(network, &attachment, Some(record)) == Liveness::Running
            && !record.is_namespace_removed())
}

/// The record of an attachment that is in use, completed from the runtime's cache and from the backup's claims.
fn running(
    host: &Host,
    pods: &LocalPods,
    listed: &[Claim],
    attachment: &Attachment,
) -> Option<Record> {
    if host.state.is_delete_pending(attachment) {
        return None;
    }
    let cached = pods.running_of(&host.network, attachment);
    let args = cached.map(Cached::args).unwrap_or_default();
    let holder = Holder {
        network: &host.network,
        node: &host.node,
        host_id: &host.host_id,
        attachment,
    };
    let known = listed
        .iter()
        .filter(|claim| attachment_of(claim).as_ref() == Some(attachment));
    let known: Vec<&Claim> = known.collect();
    let mut record = match host.state.held(attachment) {
        Some(record) if is_in_use(pods, &host.network, &record) => record,
        Some(_) => return None,
        // Its record was lost, or its address is from another plugin.
        None => {
            let owner = known.first().and_then(|claim| claim.owner.as_ref());
            let owner = owner.map(ToString::to_string);
            let owner = owner.or_else(|| holder.owner(&args, host.server.sticky).ok());
            let owner = owner.or_else(|| holder.owner(&args, false).ok())?;
            Record {
                namespace: cached?.namespace.clone(),
                boot: pods.boot.clone(),
                ..Record::new(attachment, owner)
            }
        }
    };
    if record.claims.is_empty() {
        let addresses = cached.map(Cached::addresses).unwrap_or_default();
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
                let same = known.iter().find(|claim| held(claim).ip() == one.ip());
                same.map_or(one, |claim| held(claim))
            })
            .collect();
    }
    if record.claims.is_empty() {
        record.claims = known.iter().map(|claim| held(claim)).collect();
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

fn pod_of(record: &Record) -> String {
    match (record.labels.get("namespace"), record.labels.get("pod")) {
        (Some(namespace), Some(pod)) => format!("pod {namespace}/{pod}"),
        _ => format!("container {:.12}", record.container),
    }
}

impl LocalPods {
    fn cached_of(&self, network: &str, attachment: &Attachment) -> Option<&Cached> {
        let mut cached = self.cached.iter();
        cached.find(|one| one.network == network && one.attachment == *attachment)
    }

    /// The runtime's entry, if the runtime still has it and its namespace exists.
    fn running_of(&self, network: &str, attachment: &Attachment) -> Option<&Cached> {
        self.cached_of(network, attachment).filter(|one| {
            one.file.exists()
                && self.namespaces.presence(Path::new(&one.namespace)) == Presence::Present
        })
    }
}
