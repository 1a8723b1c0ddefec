//! `ipam-kube controller`: releases the addresses and blocks of Kubernetes nodes that were deleted or
//! [reinstalled](crate::reinstalled_hosts), runs the [roll call](crate::roll_call) and the
//! [audit of Pod IPs](crate::pod_audit), and turns address conflicts into events.
//!
//! It considers only names that it has seen as Nodes of this cluster; a `ConfigMap` records them. [`crate::deleted_nodes`]
//! decides what to release, and when. Claims are released by generation, and blocks are deleted only when they are empty.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use api::requests::RecoveryReport;
use api::views::{Claim, TenantRecovery};
use client::Client;
use ipam_types::name::Name;
use k8s_openapi::api::core::v1::ConfigMap;
use tokio::time::{Instant, sleep};

use crate::deleted_nodes::{self, DeletedNodes};
use crate::differences::DifferenceTracker;
use crate::heartbeat::HeartbeatFlags;
use crate::host_claims::{list_host_and_sticky_claims, release_claims};
use crate::ipamd::{self, ReloadingClient};
use crate::kubernetes::{
    self, Election, KubernetesClient, LEASE_RENEWAL_INTERVAL, Node, Objects, Pod, PodSightings,
    Warning, Warnings, Watched, config_value,
};
use crate::log::{self, LoggedProblems};
use crate::pod_audit::{AuditedCluster, AuditedPool, PodAudit};
use crate::reinstalled_hosts::{self, NodeBoots};
use crate::{gateways, roll_call};

/// The `ConfigMap` in which the controller records the names and boot IDs of this cluster's Nodes.
const KNOWN_NODES_CONFIG_MAP: &str = "ipam-cni-nodes";
/// How long the agents get to answer a roll call, or to retry after a conflict, before the controller records a warning
/// event on their Nodes.
const AGENT_WAIT: Duration = Duration::from_secs(30);
const WATCH_RENEWAL_SECONDS: u32 = 30;

#[derive(Debug, clap::Args)]
pub(crate) struct ControllerArguments {
    #[command(flatten)]
    kubernetes: kubernetes::ApiServerFlags,
    #[command(flatten)]
    ipamd: ipamd::ConnectionFlags,
    /// How long a Node must stay deleted, or its earlier installation unused, before its addresses are released
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = clap::value_parser!(u32).range(1..))]
    grace_seconds: u32,
    /// Addresses of the hosts that run ipamd, separated by commas; their Nodes get --label
    #[arg(long, value_name = "IP", value_delimiter = ',', requires = "label")]
    hosts: Vec<IpAddr>,
    /// The label that schedules ipamd on --hosts
    #[arg(long, value_name = "KEY", requires = "hosts")]
    label: Option<String>,
    /// Make sure that the Pod IPs in these pools have claims. LENGTH is the prefix length of the pool's per-host blocks
    #[arg(long, value_name = "NAME=LENGTH", value_delimiter = ',', value_parser = AuditedPool::parse)]
    pod_pools: Vec<AuditedPool>,
    /// Work only while this replica holds the Lease ipam-cni-controller
    #[arg(long)]
    leader_elect: bool,
    #[command(flatten)]
    heartbeat: HeartbeatFlags,
}

struct Controller<'a> {
    arguments: &'a ControllerArguments,
    kubernetes: KubernetesClient,
    nodes: Watched<Node>,
    /// The watch of all Pods. `None` without `--pod-pools`, because only the audits of Pod IPs need it.
    pods: Option<Watched<Pod>>,
    connection: ReloadingClient,
    deleted: DeletedNodes,
    audits: Vec<PodAudit>,
    warnings: Warnings,
    conflict_events_due: Instant,
    /// The Nodes that have not answered the roll call.
    silent: DifferenceTracker<String>,
    leftovers: DifferenceTracker<Leftover>,
    leftovers_due: Instant,
}

/// Identifies a claim from an earlier installation of a host:
/// `((Node name, reason to keep the claim), fence, claim name)`. The fence is ipamd's revision when the Node's UID or
/// boot ID last changed.
type Leftover = ((String, Option<&'static str>), u64, Name);

/// Runs `ipam-kube controller`. Unlike the node CIDR and load balancer controllers, its replicas must elect a leader: a
/// replica with an older view could restart a roll call that has just ended.
pub(crate) async fn run_controller(arguments: &ControllerArguments) -> Result<()> {
    let kubernetes = KubernetesClient::new(&arguments.kubernetes)?;
    if !arguments.leader_elect {
        return run_rounds(arguments, kubernetes).await;
    }
    let (mut election, mut logged) = (
        Election::new(&kubernetes, "ipam-cni-controller"),
        String::new(),
    );
    loop {
        arguments.heartbeat.beat()?;
        let reason = match election.try_to_lead().await {
            Ok(()) => {
                logged.clear();
                log::log_to_stderr("this replica is the leader");
                tokio::select! {
                    biased;
                    reason = election.keep_leading() => reason,
                    result = Box::pin(run_rounds(arguments, kubernetes.clone())) => return result,
                }
            }
            Err(reason) => reason,
        };
        let line = format!("standing by: {reason:#}");
        if line != logged {
            log::log_to_stderr(&line);
            logged = line;
        }
        sleep(LEASE_RENEWAL_INTERVAL).await;
    }
}

async fn run_rounds(arguments: &ControllerArguments, kubernetes: KubernetesClient) -> Result<()> {
    let grace = Duration::from_secs(arguments.grace_seconds.into());
    let pods = arguments
        .pod_pools
        .first()
        .map(|_| Watched::start(&kubernetes, WATCH_RENEWAL_SECONDS));
    let mut controller = Controller {
        arguments,
        nodes: Watched::start(&kubernetes, WATCH_RENEWAL_SECONDS)?,
        pods: pods.transpose()?,
        kubernetes,
        connection: ReloadingClient::default(),
        deleted: DeletedNodes::new(grace),
        audits: arguments
            .pod_pools
            .iter()
            .cloned()
            .map(PodAudit::new)
            .collect(),
        warnings: Warnings::default(),
        conflict_events_due: Instant::now(),
        silent: DifferenceTracker::new(AGENT_WAIT),
        leftovers: DifferenceTracker::new(grace),
        leftovers_due: Instant::now(),
    };
    let interval = Duration::from_secs(u64::from(arguments.grace_seconds / 4).clamp(1, 10));
    let mut problems = LoggedProblems::default();
    loop {
        arguments.heartbeat.beat()?;
        let problem = match controller.release_deleted_nodes().await {
            Ok(nodes) => {
                let error = controller.compare_hosts(&nodes).await.err();
                error.map(|error| format!("cannot compare the pods with ipamd: {error:#}"))
            }
            Err(error) => {
                controller.deleted.restart_grace_periods();
                Some(format!("releases are paused: {error:#}"))
            }
        };
        if problem.is_some() {
            controller.leftovers = DifferenceTracker::new(grace);
        }
        problems.replace_and_return_new(problem);
        sleep(interval).await;
    }
}

impl Controller<'_> {
    /// Releases the addresses and blocks of the Nodes that have stayed deleted for the grace period. Returns the Nodes
    /// that exist.
    async fn release_deleted_nodes(&mut self) -> Result<Objects<Node>> {
        let nodes = self.nodes.current().await?;
        self.sync_node_labels(&nodes).await;
        let present: BTreeSet<String> = nodes.keys().cloned().collect();
        let known = self.update_known_nodes(|known| known.extend(present.clone()));
        let missing = self.deleted.track_missing(&known.await?, &present)?;
        if missing.is_empty() {
            return Ok(nodes);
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
            if self.kubernetes.node(&node).await?.is_some() {
                continue;
            }
            let candidates = list_host_and_sticky_claims(&client, &ipamd.tenant, &node).await?;
            let Some(claims) = deleted_nodes::claims_to_release(&node, fence, candidates) else {
                log::log_to_stderr(&format!(
                    "warning: {node} has claimed addresses since its Node was deleted, so it keeps all of them"
                ));
                continue;
            };
            release_claims(&client, &ipamd.tenant, &node, &claims).await?;
            let reports = client.tenant_recovery_show(&ipamd.tenant).await?.body;
            if reports.report_of(&node).is_some() {
                let withdrawal = RecoveryReport {
                    node: node.clone(),
                    restore_revision: reports.restore_revision.unwrap_or(0),
                    ..RecoveryReport::default()
                };
                client.recovery_report(&ipamd.tenant, &withdrawal).await?;
            }
            self.update_known_nodes(|known| known.retain(|name| *name != node))
                .await?;
        }
        Ok(nodes)
    }

    async fn compare_hosts(&mut self, nodes: &Objects<Node>) -> Result<()> {
        let tenant = &self.arguments.ipamd.tenant;
        let client = &self.connection.client(&self.arguments.ipamd)?.clone();
        let boots = self.update_boots(client, nodes).await?;
        let reports = client.tenant_recovery_show(tenant).await?.body;
        if (reports.active || reports.has_roll_call())
            && gateways::keep_reported_gateways(client, tenant, &reports).await?
        {
            self.conflict_events_due = Instant::now() + AGENT_WAIT;
        }
        let awaited = roll_call::awaited_nodes(&reports, nodes);
        let has_conflicts = self.audit_pods(client, &reports, nodes, &awaited).await?;
        let silent = self
            .silent
            .persistent_differences(awaited.iter().cloned().collect(), Instant::now());
        let message = "new pods wait until the agent on this host has reported its addresses. If the host is off, delete its Node, or run `ipamctl cluster recover --end`";
        self.warn(
            "HostAwaited",
            silent
                .into_iter()
                .map(|node| (node, message.to_owned()))
                .collect(),
        )
        .await;
        if reports.active {
            return Ok(());
        }
        if reports.has_roll_call() {
            // Keep the hosts that have answered in the list that is sent to ipamd, because an empty list would end the
            // roll call.
            let answered = reports.hosts.iter().map(|host| host.node.as_str());
            let asked: Vec<&str> = awaited.iter().map(String::as_str).chain(answered).collect();
            if awaited.is_empty() && !has_conflicts && !self.audits.iter().any(PodAudit::is_closed)
            {
                client
                    .recovery_report(tenant, &reports.roll_call_report([]))
                    .await?;
                log::log_to_stderr("the hosts have reported their addresses: all pools are open");
            } else if !awaited.iter().eq(&reports.waiting_for) && !asked.is_empty() {
                client
                    .recovery_report(tenant, &reports.roll_call_report(asked))
                    .await?;
            }
        }
        self.release_earlier_installations(client, &reports, &boots)
            .await
    }

    /// Runs the audits of Pod IPs that are due, and turns address conflicts into events. Returns whether the agent of
    /// any existing Node has reported a conflict.
    async fn audit_pods(
        &mut self,
        client: &Client,
        reports: &TenantRecovery,
        nodes: &Objects<Node>,
        awaited: &BTreeSet<String>,
    ) -> Result<bool> {
        let tenant = &self.arguments.ipamd.tenant;
        let (mut conflicts, mut has_conflicts) = (BTreeSet::new(), false);
        for host in reports
            .hosts
            .iter()
            .filter(|host| nodes.contains_key(host.node.as_str()))
        {
            has_conflicts |= host.conflict_count > 0;
            conflicts.extend(
                host.conflicts
                    .iter()
                    .map(|message| (host.node.to_string(), message.clone())),
            );
        }
        let mut own = Vec::new();
        if let Some(pods) = self.pods.as_ref().filter(|_| !reports.active) {
            let kubernetes = &self.kubernetes;
            let cluster = AuditedCluster {
                kubernetes,
                nodes,
                pods,
            };
            for audit in &mut self.audits {
                let compared = audit.run_if_due(cluster, client, tenant, reports, awaited);
                compared.await?;
                own.extend(audit.conflicts.iter().cloned());
            }
        }
        own.retain(|(node, _)| conflicts.iter().all(|(reported, _)| reported != node));
        let messages = own.iter().map(|(_, message)| message.clone()).collect();
        let events = conflicts.into_iter().chain(own).map(|(node, message)| {
            (
                node,
                format!(
                    "{}. Delete the pod, unless you can remove the cause",
                    message.trim_end_matches('.')
                ),
            )
        });
        if Instant::now() >= self.conflict_events_due {
            self.warn("AddressConflict", events.collect()).await;
        }
        if let Some(report) = reports.conflict_report(TenantRecovery::CONTROLLER, messages) {
            client.recovery_report(tenant, &report).await?;
        }
        Ok(has_conflicts)
    }

    async fn release_earlier_installations(
        &mut self,
        client: &Client,
        reports: &TenantRecovery,
        boots: &NodeBoots,
    ) -> Result<()> {
        let (tenant, now) = (&self.arguments.ipamd.tenant, Instant::now());
        let hosts = reports
            .hosts
            .iter()
            .filter(|host| !host.details.other_host_ids.is_empty());
        let hosts: Vec<_> = hosts
            .filter_map(|host| Some((host, boots.get(host.node.as_str())?.1)))
            .collect();
        if now < self.leftovers_due {
            return Ok(());
        }
        let pods = if hosts.is_empty() {
            PodSightings::default()
        } else {
            self.kubernetes.pod_sightings().await?
        };
        let (mut verdicts, mut claims) = (Vec::new(), BTreeMap::new());
        for (host, fence) in hosts {
            let (node, ids) = (host.node.as_str(), &host.details.other_host_ids);
            let listed = list_host_and_sticky_claims(client, tenant, node).await?;
            for (claim, reason) in reinstalled_hosts::judge_claims(node, ids, fence, &listed, &pods)
            {
                verdicts.push(((node.to_owned(), reason), fence, claim.name.clone()));
                claims.insert(claim.name.clone(), claim.clone());
            }
        }
        // Pause this check for 20 times as long as it took, because listing the Pods and claims of a large cluster is
        // expensive.
        self.leftovers_due = now + now.elapsed() * 20;
        let mut kept = BTreeSet::new();
        let verdicts = self.leftovers.persistent_differences(verdicts, now);
        for alike in verdicts.chunk_by(|one, other| one.0 == other.0) {
            let claims: Vec<Claim> = alike
                .iter()
                .filter_map(|(.., name)| claims.remove(name))
                .collect();
            match &alike[0].0 {
                (node, None) => release_claims(client, tenant, node, &claims).await?,
                (node, Some(reason)) => {
                    let count = claims.len();
                    let message = format!(
                        "addresses of an earlier installation of this host ({count}) are kept, because {reason}. See `ipamctl cluster recover --status`"
                    );
                    kept.insert((node.clone(), message));
                }
            }
        }
        self.warn("AddressesKept", kept).await;
        Ok(())
    }

    /// Replaces the current warning events that have this `reason`. Each warning is a pair of a Node's name and a
    /// message.
    async fn warn(&mut self, reason: &'static str, warnings: BTreeSet<(String, String)>) {
        let warnings = warnings.into_iter().map(|(node, message)| Warning {
            object: node,
            message,
        });
        self.warnings
            .replace(&self.kubernetes, reason, warnings.collect())
            .await;
    }

    /// Records the UID and boot ID of each known Node in the `ConfigMap`, and returns them. If the tenant was created
    /// anew since the last record, ipamd has lost its data, so this also starts a roll call.
    async fn update_boots(&self, client: &Client, nodes: &Objects<Node>) -> Result<NodeBoots> {
        let tenant = client.tenant_show(&self.arguments.ipamd.tenant).await?;
        let revision = tenant
            .revision
            .context("ipamd's response has no revision")?;
        let before = self
            .kubernetes
            .get::<ConfigMap>(KNOWN_NODES_CONFIG_MAP)
            .await?;
        let before = before.context("the record of the Nodes was deleted")?;
        let text = |key: &str| config_value(&before, key).unwrap_or_default();
        let mut boots: NodeBoots = serde_json::from_str(text("boots")).unwrap_or_default();
        let created_at = tenant.body.status.created_at.to_string();
        if !["", created_at.as_str()].contains(&text("tenantCreatedAt")) {
            client.roll_call_start(&tenant.body.name).await?;
            boots.clear();
        }
        let known: BTreeSet<&str> = text("nodes").split_whitespace().collect();
        boots.retain(|node, _| known.contains(node.as_str()));
        reinstalled_hosts::record_boots(&mut boots, nodes.values(), revision);
        let mut map = before.clone();
        let data = map.data.get_or_insert_default();
        data.insert("boots".to_owned(), serde_json::to_string(&boots)?);
        data.insert("tenantCreatedAt".to_owned(), created_at);
        if map != before {
            self.kubernetes.save(&map).await?;
        }
        Ok(boots)
    }

    /// Keeps the label of `--label` on exactly the Nodes whose addresses are in `--hosts`. Runs in every round, because
    /// a Node that registers again has lost its labels.
    async fn sync_node_labels(&self, nodes: &Objects<Node>) {
        let Some(label) = &self.arguments.label else {
            return;
        };
        for node in nodes.values() {
            // Skip a Node that has no address yet, as may happen just after it has registered.
            let Some(address) = node.internal_addresses.first() else {
                continue;
            };
            let is_host = self.arguments.hosts.contains(address);
            if is_host != node.labels.get(label).is_some() {
                let name = &node.name;
                let labeled = self.kubernetes.set_node_label(name, label, is_host).await;
                log::log_to_stderr(&match labeled {
                    Ok(()) => format!("Node {name}: {label}={is_host}"),
                    Err(error) => format!("warning: cannot label Node {name}: {error:#}"),
                });
            }
        }
    }

    /// Changes the recorded names of this cluster's Nodes, and returns them.
    async fn update_known_nodes(
        &self,
        change: impl FnOnce(&mut BTreeSet<String>),
    ) -> Result<BTreeSet<String>> {
        let mut map: ConfigMap = self.kubernetes.get_or_new(KNOWN_NODES_CONFIG_MAP).await?;
        let before = config_value(&map, "nodes").unwrap_or_default();
        let mut known: BTreeSet<String> = before.split_whitespace().map(str::to_owned).collect();
        change(&mut known);
        let text = known.iter().cloned().collect::<Vec<_>>().join("\n");
        if text != before {
            map.data
                .get_or_insert_default()
                .insert("nodes".to_owned(), text);
            self.kubernetes.save(&map).await?;
        }
        Ok(known)
    }
}
