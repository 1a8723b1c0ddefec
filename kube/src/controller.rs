//! `ipam-kube controller`: releases the addresses and blocks of Kubernetes nodes that were deleted, runs the
//! [audit of Pod IPs](crate::pod_audit), and turns address conflicts into events.
//!
//! It considers only names that it has seen as Nodes of this cluster; a `ConfigMap` records them. [`crate::deleted_nodes`]
//! decides what to release, and when. Claims are released by generation, and blocks are deleted only when they are empty.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use allocator::name::Name;
use anyhow::{Context, Result, bail};
use api::problem::Code;
use api::requests::{Batch, BatchOperation, ClaimRelease};
use api::views::Claim;
use client::{Client, Filter};
use tokio::time::{Instant, sleep};

use crate::deleted_nodes::{self, DeletedNodes};
use crate::ipamd::{self, ReloadingClient};
use crate::kubernetes::{self, KubernetesClient, Node};
use crate::log::{self, LoggedProblems};
use crate::pod_audit::{AuditedPool, PodAudit};

/// Records the names of this cluster's Nodes.
const KNOWN_NODES_CONFIG_MAP: &str = "ipam-cni-nodes";
/// The host name under which the controller reports the conflicts that no agent reports.
const REPORTER_HOST_NAME: &str = "ipamd-controller";
/// The maximum number of operations in a batch.
const RELEASES_PER_BATCH_MAX: usize = 1_000;

#[derive(Debug, clap::Args)]
pub(crate) struct ControllerArguments {
    #[command(flatten)]
    kubernetes: kubernetes::ApiServerFlags,
    #[command(flatten)]
    ipamd: ipamd::ConnectionFlags,
    /// How long a Node must stay deleted before its addresses are released
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = clap::value_parser!(u32).range(1..))]
    grace_seconds: u32,
    /// Addresses of the hosts that run ipamd, separated by commas; their Nodes get --label
    #[arg(long, value_name = "IP", value_delimiter = ',', requires = "label")]
    hosts: Vec<IpAddr>,
    /// The label that schedules ipamd on --hosts
    #[arg(long, value_name = "KEY", requires = "hosts")]
    label: Option<String>,
    /// Hold the Pod IPs that lie in these pools, each with the prefix length of its hosts' blocks
    #[arg(long, value_name = "NAME=LENGTH", value_delimiter = ',', value_parser = AuditedPool::parse)]
    pod_pools: Vec<AuditedPool>,
}

struct Controller<'a> {
    arguments: &'a ControllerArguments,
    kubernetes: KubernetesClient,
    connection: ReloadingClient,
    deleted: DeletedNodes,
    audits: Vec<PodAudit>,
    /// The conflicts that have an event: the Node, and the message.
    conflicts: BTreeSet<(String, String)>,
}

pub(crate) async fn run_controller(arguments: &ControllerArguments) -> Result<()> {
    let mut controller = Controller {
        arguments,
        kubernetes: KubernetesClient::new(&arguments.kubernetes)?,
        connection: ReloadingClient::default(),
        deleted: DeletedNodes::new(Duration::from_secs(arguments.grace_seconds.into())),
        audits: arguments
            .pod_pools
            .iter()
            .cloned()
            .map(PodAudit::new)
            .collect(),
        conflicts: BTreeSet::new(),
    };
    let interval = Duration::from_secs(u64::from(arguments.grace_seconds / 4).clamp(1, 10));
    let mut problems = LoggedProblems::default();
    loop {
        let problem = match controller.release_deleted_nodes().await {
            Ok(nodes) => {
                let error = controller.audit_pods(&nodes).await.err();
                error.map(|error| format!("cannot compare the pods with ipamd: {error:#}"))
            }
            Err(error) => {
                controller.deleted.restart_grace_periods();
                Some(format!("releases are paused: {error:#}"))
            }
        };
        problems.replace_and_return_new(problem);
        sleep(interval).await;
    }
}

impl Controller<'_> {
    /// Returns the names of the Nodes that exist.
    async fn release_deleted_nodes(&mut self) -> Result<BTreeSet<String>> {
        let nodes = self.kubernetes.nodes().await?;
        self.sync_node_labels(&nodes).await?;
        let present: BTreeSet<String> = nodes.into_iter().map(|one| one.metadata.name).collect();
        let known = self.update_known_nodes(|known| known.extend(present.clone()));
        let missing = self.deleted.track_missing(&known.await?, &present)?;
        if missing.is_empty() {
            return Ok(present);
        }

        let ControllerArguments {
            ipamd,
            grace_seconds,
            ..
        } = self.arguments;
        let client = self.connection.client(ipamd)?.clone();
        let revision = client.tenant_show(&ipamd.tenant).await?.revision;
        let revision = revision.context("ipamd's response has no revision")?;
        let now = Instant::now();
        for node in missing {
            if self.deleted.start_grace_period(&node, now, revision) {
                log::log_to_stderr(&format!(
                    "Node {node} was deleted: its addresses are released in {grace_seconds} s unless it returns"
                ));
            }
        }
        for (node, fence) in self.deleted.take_due(now) {
            let candidates = list_host_and_sticky_claims(&client, &ipamd.tenant, &node).await?;
            let Some(claims) = deleted_nodes::claims_to_release(&node, fence, candidates) else {
                log::log_to_stderr(&format!(
                    "warning: {node} has claimed addresses since its Node was deleted, so it keeps all of them"
                ));
                continue;
            };
            release_claims(&client, &ipamd.tenant, &node, &claims).await?;
            let reports = client.tenant_recovery_show(&ipamd.tenant).await?.body;
            if let Some(withdrawal) = reports.conflict_report(&node, Vec::new()) {
                client.recovery_report(&ipamd.tenant, &withdrawal).await?;
            }
            self.update_known_nodes(|known| known.retain(|name| *name != node))
                .await?;
        }
        Ok(present)
    }

    async fn audit_pods(&mut self, nodes: &BTreeSet<String>) -> Result<()> {
        let tenant = &self.arguments.ipamd.tenant;
        let client = self.connection.client(&self.arguments.ipamd)?;
        let reports = client.tenant_recovery_show(tenant).await?.body;
        let mut conflicts = BTreeSet::new();
        for host in &reports.hosts {
            let node = host.node.as_str();
            let messages = host.conflicts.iter().filter(|_| nodes.contains(node));
            conflicts.extend(messages.map(|message| (node.to_owned(), message.clone())));
        }
        let mut own = Vec::new();
        for audit in self.audits.iter_mut().filter(|_| !reports.active) {
            let compared = audit.run_if_due(&self.kubernetes, client, tenant, nodes);
            compared.await?;
            own.extend(audit.conflicts.iter().cloned());
        }
        own.retain(|(node, _)| conflicts.iter().all(|(reported, _)| reported != node));
        let messages = own.iter().map(|(_, message)| message.clone()).collect();
        conflicts.extend(own);
        for (node, message) in conflicts.difference(&self.conflicts) {
            let message = format!("{}. Delete the pod", message.trim_end_matches('.'));
            log::log_to_stderr(&format!("warning: conflict on {node}: {message}"));
            self.kubernetes
                .warn_on_node(node, "AddressConflict", &message)
                .await;
        }
        self.conflicts = conflicts;
        if let Some(report) = reports.conflict_report(REPORTER_HOST_NAME, messages) {
            client.recovery_report(tenant, &report).await?;
        }
        Ok(())
    }

    /// Keeps the label on exactly the Nodes with these addresses. A Node that registers again has lost its labels.
    async fn sync_node_labels(&self, nodes: &[Node]) -> Result<()> {
        let Some(label) = &self.arguments.label else {
            return Ok(());
        };
        for node in nodes {
            // A Node that has just registered may have no address yet.
            let Some(address) = node.internal_addresses().next() else {
                continue;
            };
            let is_host = self.arguments.hosts.contains(&address);
            if is_host != node.metadata.labels.contains_key(label) {
                let name = &node.metadata.name;
                self.kubernetes.set_node_label(name, label, is_host).await?;
                log::log_to_stderr(&format!("Node {name}: {label}={is_host}"));
            }
        }
        Ok(())
    }

    /// Changes the recorded names of this cluster's Nodes, and returns them.
    async fn update_known_nodes(
        &self,
        change: impl FnOnce(&mut BTreeSet<String>),
    ) -> Result<BTreeSet<String>> {
        let map = self
            .kubernetes
            .get("configmaps", KNOWN_NODES_CONFIG_MAP)
            .await?;
        let mut map = map.unwrap_or_else(|| kubernetes::empty_kube_object(KNOWN_NODES_CONFIG_MAP));
        let before = map["data"]["nodes"].as_str().unwrap_or_default();
        let mut known: BTreeSet<String> = before.split_whitespace().map(str::to_owned).collect();
        change(&mut known);
        let text = known.iter().cloned().collect::<Vec<_>>().join("\n");
        if text != before {
            map["data"]["nodes"] = text.into();
            self.kubernetes.save("configmaps", &map).await?;
        }
        Ok(known)
    }
}

/// The claims that a host may hold: those that it owns, and sticky addresses, which are owned by their pod.
async fn list_host_and_sticky_claims(
    client: &Client,
    tenant: &Name,
    node: &str,
) -> Result<Vec<Claim>> {
    let mut claims = Vec::new();
    // The plugin refuses to run under a name that ipamd does not accept.
    if Name::new(node).is_ok() {
        for owner in BTreeSet::from([node, "pod"]) {
            let filter = Filter::new().by("ownerPrefix", owner);
            claims.extend(ipamd::list_claims(client, tenant, filter, Some).await?);
        }
    }
    Ok(claims)
}

async fn release_claims(
    client: &Client,
    tenant: &Name,
    node: &str,
    claims: &[Claim],
) -> Result<()> {
    for claims in claims.chunks(RELEASES_PER_BATCH_MAX) {
        let operations = claims.iter().map(|claim| BatchOperation {
            release_claim: Some(ClaimRelease {
                name: claim.name.to_string(),
                generation: Some(claim.status.generation),
            }),
            ..BatchOperation::default()
        });
        let batch = Batch {
            atomic: false,
            operations: operations.collect(),
        };
        let results = client.batch_apply(tenant, &batch).await?.body.results;
        for problem in results.into_iter().filter_map(|result| result.problem) {
            let code = problem.known_code();
            if !matches!(code, Some(Code::ClaimNotFound | Code::GenerationStale)) {
                bail!("cannot release an address of {node}: {problem}");
            }
        }
    }
    let mut deleted = 0;
    if Name::new(node).is_ok() {
        for block in
            ipamd::list_node_blocks(client, tenant, Filter::new().by("owner", node)).await?
        {
            let revision = Some(block.status.revision);
            match client.pool_delete(tenant, &block.name, revision).await {
                Ok(_) => deleted += 1,
                // With `keepEmptySeconds` it returns by itself once it is empty.
                Err(client::Error::Refused(problem)) => {
                    log::log_to_stderr(&format!("cannot delete block {}: {problem}", block.name));
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
    let count = claims.len();
    log::log_to_stderr(&format!(
        "Node {node}: released {count} addresses and {deleted} blocks"
    ));
    Ok(())
}
