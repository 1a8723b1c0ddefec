//! `ipam-cni agent`: a per-host loop that frees orphaned addresses, and recovers those of running pods that ipamd
//! does not know ([`recovery`]).
//!
//! An address is orphaned if its pod ended without a DEL, for example in a power loss. The agent compares the host's
//! claims with its network namespaces.
//!
//! 1. It frees an address only if the attachment's network namespace is certainly gone ([`namespaces`]).
//! 2. It frees by generation, and only claims that belong to this host's ID.
//! 3. An orphan must be seen twice, a grace period apart. Only claims from an earlier boot are freed immediately.

mod cache;
mod details;
mod imported;
mod namespaces;
mod origin;
mod recovery;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, timeout};

use crate::arguments::AgentArgs;
use crate::call::Attachment;
use crate::config::defaults::installed_connection;
use crate::failure::{CniError, CniErrorCode};
use crate::host::{HostNetworkContext, claim_record};
use crate::state::{AttachmentRecord, ClaimRecord, NetworkStateDir, boot_id};
use crate::{build_async_runtime, install, log_to_stderr, pending_deletes};

use self::cache::CachedAttachment;
use self::namespaces::{NamespacePresence, VisibleNamespaceDirs};

/// The timeout per request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The longest pause after a pass in which a recovery failed. It is short, because new pods may be waiting for the
/// recovery.
const RECOVERY_RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// When each claim was first seen orphaned, by network, claim name and generation.
type OrphanedSince = BTreeMap<(String, String, u64), Instant>;

pub(crate) fn run_agent(arguments: &AgentArgs) -> Result<(), CniError> {
    let failed = |error: std::io::Error| {
        CniError::new(
            CniErrorCode::File,
            format!("the agent could not be started: {error}"),
        )
    };
    build_async_runtime().map_err(failed)?.block_on(async {
        let mut end = signal(SignalKind::terminate()).map_err(failed)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
        let mut orphaned_since = OrphanedSince::new();
        let mut reports = recovery::SentRecoveryReports::default();
        loop {
            let pause = run_agent_pass(arguments, &mut orphaned_since, &mut reports).await;
            let stopped = async {
                tokio::select! {
                    _ = end.recv() => {}
                    _ = interrupt.recv() => {}
                }
            };
            if timeout(pause, stopped).await.is_ok() {
                return Ok(());
            }
        }
    })
}

/// Runs one pass of the agent over all networks, and returns the pause before the next pass. Failures are logged, and
/// retried in the next pass.
async fn run_agent_pass(
    arguments: &AgentArgs,
    orphaned_since: &mut OrphanedSince,
    reports: &mut recovery::SentRecoveryReports,
) -> Duration {
    if let Err(failure) = install::copy_credentials(&arguments.paths) {
        log_to_stderr(&failure.to_string());
    }
    let state_dir = &arguments.paths.state_dir;
    let networks = match NetworkStateDir::list_networks(state_dir) {
        Ok(networks) => networks,
        Err(error) => {
            log_to_stderr(&CniError::from_file_error(state_dir, &error).to_string());
            return arguments.every;
        }
    };
    let cached = cache::read_cached_attachments(&arguments.results_dir);
    let mut known: Vec<String> = cached.iter().map(|one| one.namespace.clone()).collect();
    for (_, state) in &networks {
        known.extend(
            state
                .all_records()
                .into_iter()
                .map(|record| record.namespace),
        );
    }
    let pods = LocalPods {
        boot: boot_id(),
        namespaces: VisibleNamespaceDirs::probe(known.iter().map(Path::new)),
        cached,
    };
    let installed = installed_connection(state_dir);
    imported::record_imported_attachments(state_dir, installed.as_ref(), &pods).await;
    let networks = networks.into_iter().filter_map(|(network, state)| {
        Some((
            network,
            state.load_connection_config()?.updated(installed.as_ref()),
        ))
    });
    let networks: Vec<_> = networks.collect();
    let is_recovered =
        recovery::recover_networks(state_dir, &networks, installed, &pods, reports).await;
    for (network, server) in networks {
        let swept = async {
            let host = HostNetworkContext::new(state_dir, &network, server, REQUEST_TIMEOUT)?;
            pending_deletes::flush_pending_deletes(&host, None).await?;
            release_orphaned_claims(&host, &pods, arguments.grace, orphaned_since).await
        };
        if let Err(failure) = swept.await {
            log_to_stderr(&format!("network {network}: {failure}"));
        }
    }
    if is_recovered {
        arguments.every
    } else {
        arguments.every.min(RECOVERY_RETRY_INTERVAL)
    }
}

/// The evidence of which pods are running on this host.
#[derive(Debug)]
struct LocalPods {
    boot: String,
    namespaces: VisibleNamespaceDirs,
    cached: Vec<CachedAttachment>,
}

/// Whether an attachment is still in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AttachmentLiveness {
    /// The attachment's pod is running, or its state is unknown.
    Running,
    /// The attachment's network namespace is gone.
    Gone,
    /// The attachment was added before the host's last boot.
    PreviousBoot,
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

    /// Returns the attachment's entry in the runtime's cache, if the cache file and the network namespace both still
    /// exist.
    fn running_attachment(
        &self,
        network: &str,
        attachment: &Attachment,
    ) -> Option<&CachedAttachment> {
        self.cached_attachment(network, attachment)
            .filter(|one| self.is_running(one))
    }

    fn is_running(&self, cached: &CachedAttachment) -> bool {
        cached.file.exists()
            && self.namespaces.presence(Path::new(&cached.namespace)) == NamespacePresence::Present
    }

    /// Whether the attachment runs, or may run.
    fn is_in_use(&self, network: &str, record: &AttachmentRecord) -> bool {
        let attachment = record.attachment();
        self.running_attachment(network, &attachment).is_some()
            || (self.liveness(network, &attachment, Some(record)) == AttachmentLiveness::Running
                && !record.is_namespace_removed())
    }

    fn liveness(
        &self,
        network: &str,
        attachment: &Attachment,
        record: Option<&AttachmentRecord>,
    ) -> AttachmentLiveness {
        let of = |cached: &&CachedAttachment| {
            cached.network == network && cached.attachment == *attachment
        };
        let cached = self.cached.iter().find(of);
        let cached = cached.map(|cached| self.namespaces.presence(Path::new(&cached.namespace)));
        if cached == Some(NamespacePresence::Present) {
            return AttachmentLiveness::Running;
        }
        let seen = match record {
            Some(record) if !record.boot.is_empty() && record.boot != self.boot => {
                return AttachmentLiveness::PreviousBoot;
            }
            Some(record) => self.namespaces.presence(Path::new(&record.namespace)),
            // The claim has no record on this host: the response to its ADD was lost, or its DEL did not release it.
            // Treat the attachment as gone, provided that the agent can see the host's namespaces.
            None if self.namespaces.is_any_namespace_visible() => NamespacePresence::Gone,
            None => NamespacePresence::Unknown,
        };
        if seen == NamespacePresence::Gone
            && cached.is_none_or(|cached| cached == NamespacePresence::Gone)
        {
            AttachmentLiveness::Gone
        } else {
            AttachmentLiveness::Running
        }
    }
}

/// Frees the orphaned addresses of one network.
async fn release_orphaned_claims(
    host: &HostNetworkContext,
    pods: &LocalPods,
    grace: Duration,
    orphaned_since: &mut OrphanedSince,
) -> Result<(), CniError> {
    let now = Instant::now();
    let mut left: Vec<(Attachment, ClaimRecord)> = Vec::new();
    let mut seen = OrphanedSince::new();
    let mut known: Vec<AttachmentRecord> = host.state.all_records();
    let listed = host.list_claims_by_host_name().await?;
    for claim in &listed {
        let Some(attachment) = host.attachment_if_own(claim) else {
            continue;
        };
        known.retain(|record| record.attachment() != attachment);
        let record = host.state.read_record(&attachment);
        let liveness = pods.liveness(&host.network, &attachment, record.as_ref());
        if liveness == AttachmentLiveness::Running {
            continue;
        }
        let held = claim_record(claim);
        let key = (host.network.clone(), held.name.clone(), held.generation);
        let before = orphaned_since.get(&key).copied();
        seen.insert(key, before.unwrap_or(now));
        if liveness == AttachmentLiveness::PreviousBoot
            || before.is_some_and(|before| now - before >= grace)
        {
            left.push((attachment, held));
        }
    }
    // The remaining records have no claim, because another client has released it. Remove the records whose pods have
    // ended.
    for record in known {
        let attachment = record.attachment();
        if pods.liveness(&host.network, &attachment, Some(&record)) != AttachmentLiveness::Running {
            host.state.remove_record(&attachment);
        }
    }
    orphaned_since.retain(|(network, ..), _| *network != host.network);
    orphaned_since.extend(seen);
    let claims: Vec<&ClaimRecord> = left.iter().map(|(_, held)| held).collect();
    let results = host.release_claims(&claims).await?;
    for ((attachment, held), refusal) in left.iter().zip(results) {
        let (address, container) = (&held.address, &attachment.container);
        match refusal {
            None => {
                host.state.remove_record(attachment);
                log_to_stderr(&format!(
                    "freed {address}, left behind by container {container} in network {}",
                    host.network
                ));
            }
            Some(failure) => log_to_stderr(&format!(
                "{address} of container {container} was not freed: {failure}"
            )),
        }
    }
    origin::backfill_attachment_records(host, &listed).await
}
