//! `ipam-kube controller`: releases the addresses and blocks of Kubernetes nodes that were deleted.
//!
//! 1. It considers only names that it has seen as Nodes of this cluster; a `ConfigMap` records them. Of their claims it
//!    releases only those that carry the CNI plugin's labels.
//! 2. A Node must be absent from every list for the whole grace period. A restart or a failed read starts the period again.
//! 3. The revision at the start of the period is a fence. A host with a newer claim is alive, and loses nothing. Claims are
//!    released by generation, and blocks are deleted only when they are empty.
//! 4. At most [`NODES_PER_ROUND_MAX`] nodes are released in a round.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use allocator::name::Name;
use anyhow::{Context, Result, bail, ensure};
use api::problem::Code;
use api::requests::{Batch, BatchOperation, ClaimRelease};
use api::views::Claim;
use client::{Client, Filter};
use tokio::time::{Instant, sleep};

use crate::ipamd::{self, Connection};
use crate::kubernetes::{self, Kubernetes, Node};
use crate::log::{self, Problems};

/// Records the names of this cluster's Nodes.
const CONFIG_MAP: &str = "ipam-cni-nodes";
const NODES_PER_ROUND_MAX: usize = 3;
/// The maximum number of operations in a batch.
const RELEASES_MAX: usize = 1_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    kubernetes: kubernetes::Arguments,
    #[command(flatten)]
    ipamd: ipamd::Arguments,
    /// How long a Node must stay deleted before its addresses are released
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = clap::value_parser!(u32).range(1..))]
    grace_seconds: u32,
    /// Addresses of the hosts that run ipamd, separated by commas; their Nodes get --label
    #[arg(long, value_name = "IP", value_delimiter = ',', requires = "label")]
    hosts: Vec<IpAddr>,
    /// The label that schedules ipamd on --hosts
    #[arg(long, value_name = "KEY", requires = "hosts")]
    label: Option<String>,
}

struct Controller<'a> {
    arguments: &'a Arguments,
    kubernetes: Kubernetes,
    connection: Connection,
    absences: BTreeMap<String, Absence>,
}

/// When a Node was first missing.
#[derive(Debug, Clone, Copy)]
struct Absence {
    since: Instant,
    revision: u64,
}

pub(crate) async fn run(arguments: &Arguments) -> Result<()> {
    let mut controller = Controller {
        arguments,
        kubernetes: Kubernetes::new(&arguments.kubernetes)?,
        connection: Connection::default(),
        absences: BTreeMap::new(),
    };
    let interval = Duration::from_secs(u64::from(arguments.grace_seconds / 4).clamp(1, 10));
    let mut problems = Problems::default();
    loop {
        let error = controller.round().await.err();
        if error.is_some() {
            controller.absences.clear();
        }
        problems.set(error.map(|error| format!("releases are paused: {error:#}")));
        sleep(interval).await;
    }
}

impl Controller<'_> {
    async fn round(&mut self) -> Result<()> {
        let nodes = self.kubernetes.nodes().await?;
        self.label_hosts(&nodes).await?;
        ensure!(!nodes.is_empty(), "the Kubernetes API lists no Node");
        let present: BTreeSet<String> = nodes.into_iter().map(|one| one.metadata.name).collect();
        let known = self.update_known(|known| known.extend(present.clone()));
        let deleted: BTreeSet<String> = known.await?.difference(&present).cloned().collect();
        self.absences.retain(|node, _| deleted.contains(node));
        if deleted.is_empty() {
            return Ok(());
        }

        let Arguments {
            ipamd,
            grace_seconds,
            ..
        } = self.arguments;
        let client = self.connection.client(ipamd)?.clone();
        let revision = client.tenant_show(&ipamd.tenant).await?.revision;
        let now = Absence {
            since: Instant::now(),
            revision: revision.context("ipamd's response has no revision")?,
        };
        let mut due = Vec::new();
        for node in deleted {
            let absence = self.absences.entry(node.clone()).or_insert_with(|| {
                log::line(&format!(
                    "Node {node} was deleted: its addresses are released in {grace_seconds} s unless it returns"
                ));
                now
            });
            if absence.since.elapsed().as_secs() >= u64::from(*grace_seconds) {
                due.push((node, absence.revision));
            }
        }
        for (node, fence) in due.into_iter().take(NODES_PER_ROUND_MAX) {
            self.absences.remove(&node);
            let claims = claims_of(&client, &ipamd.tenant, &node).await?;
            if claims.iter().any(|claim| claim.status.revision > fence) {
                log::line(&format!(
                    "warning: {node} has claimed addresses since its Node was deleted, so it keeps all of them"
                ));
                continue;
            }
            release(&client, &ipamd.tenant, &node, &claims).await?;
            self.update_known(|known| known.retain(|name| *name != node))
                .await?;
        }
        Ok(())
    }

    /// Keeps the label on exactly the Nodes with these addresses. A Node that registers again has lost its labels.
    async fn label_hosts(&self, nodes: &[Node]) -> Result<()> {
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
                self.kubernetes.node_label(name, label, is_host).await?;
                log::line(&format!("Node {name}: {label}={is_host}"));
            }
        }
        Ok(())
    }

    /// Changes the recorded names of this cluster's Nodes, and returns them.
    async fn update_known(
        &self,
        change: impl FnOnce(&mut BTreeSet<String>),
    ) -> Result<BTreeSet<String>> {
        let map = self.kubernetes.get("configmaps", CONFIG_MAP).await?;
        let mut map = map.unwrap_or_else(|| kubernetes::object(CONFIG_MAP));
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

/// The claims that the CNI plugin made on a host, or that were imported for it.
async fn claims_of(client: &Client, tenant: &Name, node: &str) -> Result<Vec<Claim>> {
    // The plugin refuses to run under a name that ipamd does not accept.
    if Name::new(node).is_err() {
        return Ok(Vec::new());
    }
    let mut claims = ipamd::claims(client, tenant, Filter::new().by("ownerPrefix", node)).await?;
    // A sticky address is owned by its pod.
    let sticky = ipamd::claims(client, tenant, Filter::new().by("ownerPrefix", "pod")).await?;
    let is_on_node = |claim: &Claim| claim.labels.0.get("node").is_some_and(|name| name == node);
    claims.retain(|claim| !claim.labels.0.contains_key("node") || is_on_node(claim));
    claims.extend(sticky.into_iter().filter(is_on_node));
    let has = |claim: &Claim, label| claim.labels.0.contains_key(label);
    claims.retain(|claim| has(claim, "container") && has(claim, "interface"));
    Ok(claims)
}

async fn release(client: &Client, tenant: &Name, node: &str, claims: &[Claim]) -> Result<()> {
    for claims in claims.chunks(RELEASES_MAX) {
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
        for block in ipamd::blocks(client, tenant, Filter::new().by("owner", node)).await? {
            let revision = Some(block.status.revision);
            match client.pool_delete(tenant, &block.name, revision).await {
                Ok(_) => deleted += 1,
                // With `keepEmptySeconds` it returns by itself once it is empty.
                Err(client::Error::Refused(problem)) => {
                    log::line(&format!("cannot delete block {}: {problem}", block.name));
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
    let count = claims.len();
    log::line(&format!(
        "Node {node}: released {count} addresses and {deleted} blocks"
    ));
    Ok(())
}
