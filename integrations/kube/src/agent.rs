//! `ipam-kube agent`: keeps a route on this host to the blocks of every other Kubernetes node, as flannel's host-gw does.
//! It also runs [`crate::node_labels_file`], and nothing else if it has no `--pool`.
//!
//! [`crate::routing`] decides which routes to change. The agent deletes only routes that it made, and replaces none that
//! another program made. Routes stay when it exits, so that a restart interrupts no traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use api::views::Pool;
use client::Filter;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::PoolPhase;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::ipamd::{self, ReloadingClient};
use crate::kubernetes::{self, KubernetesClient, Node, Objects, Watched, record_warning};
use crate::log::{self, LoggedProblems};
use crate::netlink::{self, Route};
use crate::node_labels_file::keep_node_labels_file;
use crate::routing::RoutingSnapshot;

/// How often the pool is checked for new blocks: one small read.
const POOL_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often the watch of the Nodes is renewed. Every host has such a watch, so this is as rare as kube-rs allows.
const WATCH_RENEWAL_SECONDS: u32 = 290;

#[derive(Debug, clap::Args)]
// Make the endpoints optional, because only the routes need ipamd. Refuse endpoints without a pool, because the agent
// would then keep no routes and nobody would notice.
#[command(mut_arg("endpoints", |endpoints| endpoints.required(false).requires("pool")))]
pub(crate) struct AgentArguments {
    #[command(flatten)]
    kubernetes: kubernetes::ApiServerFlags,
    #[command(flatten)]
    ipamd: ipamd::ConnectionFlags,
    /// The parent pools of the hosts' blocks, separated by commas [default: keep no routes]
    #[arg(long, value_name = "NAME", env = "IPAM_CNI_POOL", requires = "endpoints", value_delimiter = ',', value_parser = ipamd::parse_name)]
    pool: Vec<Name>,
    /// Name of this host's Node
    #[arg(long, value_name = "NAME", env = "NODE_NAME")]
    node: String,
    /// Add no routes, and delete those that the agent added earlier
    #[arg(long, requires = "pool")]
    no_routes: bool,
    /// File that records this host's blocks
    #[arg(
        long,
        value_name = "FILE",
        default_value = "/var/lib/cni/ipam-cni/blocks.json"
    )]
    state_file: PathBuf,
    /// File for the labels of this host's Node. ipam-cni reads node.json in its state directory [default: node.json beside --state-file]
    #[arg(long, value_name = "FILE")]
    labels_file: Option<PathBuf>,
}

struct RouteAgent<'a> {
    arguments: &'a AgentArguments,
    kubernetes: KubernetesClient,
    connection: ReloadingClient,
    /// The pools as last read.
    pools: BTreeMap<&'a Name, PoolWithBlocks>,
    nodes: Objects<Node>,
}

struct PoolWithBlocks {
    pool: Pool,
    /// The pool's per-host blocks, each with its owner: the host's name.
    blocks: BTreeMap<Prefix, String>,
}

impl PoolWithBlocks {
    /// Whether the list of blocks is known to be complete. It may not be while the pool is closed for a recovery, which
    /// the API shows as the phase `Draining`.
    fn knows_all_blocks(&self) -> bool {
        self.pool.status.phase != PoolPhase::Draining
    }
}

/// The content of the state file.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct SavedHostBlocks {
    node_uid: String,
    blocks: BTreeSet<String>,
}

pub(crate) async fn run_agent(arguments: &AgentArguments) -> Result<()> {
    let kubernetes = KubernetesClient::new(&arguments.kubernetes)?;
    let default_file = arguments.state_file.with_file_name("node.json");
    let labels_file = arguments.labels_file.as_ref().unwrap_or(&default_file);
    let labels = keep_node_labels_file(&kubernetes, &arguments.node, labels_file);
    if arguments.pool.is_empty() {
        log::log_to_stderr(
            "without --pool, this agent copies the Node's labels and keeps no routes",
        );
        return labels.await;
    }
    tokio::try_join!(labels, keep_routes(arguments, kubernetes.clone())).map(drop)
}

async fn keep_routes(arguments: &AgentArguments, kubernetes: KubernetesClient) -> Result<()> {
    let mut agent = RouteAgent {
        arguments,
        kubernetes,
        connection: ReloadingClient::default(),
        pools: BTreeMap::new(),
        nodes: Objects::default(),
    };
    let nodes = Watched::start(&agent.kubernetes, WATCH_RENEWAL_SECONDS)?;
    let (mut failures, mut route_problems) = (LoggedProblems::default(), LoggedProblems::default());
    loop {
        let mut results = Vec::new();
        for pool in &arguments.pool {
            results.push(agent.read_blocks(pool).await);
        }
        agent.nodes = nodes.last_seen().unwrap_or_default();
        if results.iter().all(Result::is_ok) {
            results.push(agent.report_lost_blocks().await);
        }
        let errors = results.into_iter().filter_map(Result::err);
        failures.replace_and_return_new(errors.map(|error| format!("{error:#}")));
        let mut problems = Vec::new();
        for pool in agent.pools.values() {
            let updated = agent.update_routes(pool).await;
            problems.extend(updated.context("cannot list the routes")?);
        }
        // Record an event for only the first new problem. One event is enough to draw attention to the log, which has
        // them all.
        if let Some(problem) = route_problems.replace_and_return_new(problems).first() {
            record_warning(&agent.kubernetes, &arguments.node, "RouteFailed", problem).await;
        }
        sleep(POOL_POLL_INTERVAL).await;
    }
}

impl<'a> RouteAgent<'a> {
    async fn read_blocks(&mut self, name: &'a Name) -> Result<()> {
        let ipamd = &self.arguments.ipamd;
        let client = self.connection.client(ipamd)?;
        let pool = client.pool_show(&ipamd.tenant, name).await;
        let pool = pool.with_context(|| format!("cannot read pool {name}"))?;
        let pool = pool.body;
        let revision = |pool: &Pool| (pool.status.revision, pool.status.content_revision);
        if self.pools.get(name).map(|known| revision(&known.pool)) == Some(revision(&pool)) {
            return Ok(());
        }
        let filter = Filter::new().by("parent", name.as_str());
        let blocks = ipamd::list_node_blocks(client, &ipamd.tenant, filter).await;
        let blocks = blocks.context("cannot list the blocks, which needs the role viewer")?;
        let with_owner = |block: &Pool| {
            let cidr = block.status.allocated_cidrs.first()?;
            Some((cidr.0, block.owner.as_ref()?.to_string()))
        };
        let blocks: BTreeMap<Prefix, String> = blocks.iter().filter_map(with_owner).collect();
        self.pools.insert(name, PoolWithBlocks { pool, blocks });
        Ok(())
    }

    /// Adds and deletes this host's routes to match a pool's blocks. Returns a message for each route that could not be
    /// added or deleted.
    async fn update_routes(&self, known: &PoolWithBlocks) -> Result<Vec<String>> {
        let cidrs: Vec<Prefix> = known.pool.allocated_cidrs().collect();
        let routing = RoutingSnapshot {
            own_node: &self.arguments.node,
            enabled: !self.arguments.no_routes,
            pool_cidrs: &cidrs,
            blocks: &known.blocks,
            knows_all_blocks: known.knows_all_blocks(),
            nodes: &self.nodes,
        };
        let installed = netlink::list_routes().await?.into_iter().collect();
        let mut problems = Vec::new();
        for route in routing.obsolete_routes(&installed) {
            let block = route.destination;
            match netlink::delete_route(route).await {
                Ok(()) => log::log_to_stderr(&format!("deleted the route to {block}")),
                Err(error) => problems.push(format!("cannot delete the route to {block}: {error}")),
            }
        }
        for (route, owner) in routing.missing_routes(&installed) {
            problems.extend(install_route(route, owner).await.err());
        }
        problems.extend(routing.unroutable_blocks().map(|(block, owner)| {
            format!("cannot route {block}: Node {owner} has no internal IP of that family")
        }));
        Ok(problems)
    }

    /// Warns about the blocks that this host had before its Node was deleted and no longer has. Records the current
    /// blocks in the state file for the next comparison.
    async fn report_lost_blocks(&self) -> Result<()> {
        let AgentArguments {
            node, state_file, ..
        } = self.arguments;
        let is_complete = self.pools.values().all(PoolWithBlocks::knows_all_blocks);
        let Some(own) = self.nodes.get(node).filter(|_| is_complete) else {
            return Ok(());
        };
        let blocks = self.pools.values().flat_map(|known| &known.blocks);
        let blocks = blocks.filter(|(_, owner)| *owner == node);
        let now = SavedHostBlocks {
            node_uid: own.uid.clone(),
            blocks: blocks.map(|(block, _)| block.to_string()).collect(),
        };
        // Treat a missing or partly written state file as empty. Only the warning about lost blocks depends on it.
        let text = fs::read(state_file).unwrap_or_default();
        let before: SavedHostBlocks = serde_json::from_slice(&text).unwrap_or_default();
        if before == now {
            return Ok(());
        }
        let written = fs::write(state_file, serde_json::to_vec(&now)?);
        written.with_context(|| format!("cannot write {}", state_file.display()))?;
        let lost: Vec<String> = before.blocks.difference(&now.blocks).cloned().collect();
        if before.node_uid != now.node_uid && !lost.is_empty() {
            let message = format!(
                "this host lost its blocks {} while its Node was deleted; new pods get their addresses from new blocks",
                lost.join(", ")
            );
            log::log_to_stderr(&format!("warning: {message}"));
            record_warning(&self.kubernetes, node, "BlocksLost", &message).await;
        }
        Ok(())
    }
}

async fn install_route(route: Route, owner: &str) -> Result<(), String> {
    let Route {
        destination,
        gateway,
    } = route;
    let Err(error) = netlink::add_route(route).await else {
        log::log_to_stderr(&format!(
            "added a route to {destination} via {gateway} ({owner})"
        ));
        return Ok(());
    };
    let reason = match error.kind() {
        ErrorKind::NetworkUnreachable | ErrorKind::HostUnreachable => format!(
            "{gateway} is not on a link of this host. Put all Kubernetes nodes on one link, or route the blocks by other means and set podNetwork.routes=false"
        ),
        ErrorKind::AlreadyExists => {
            "a route to it already exists and is not managed by this agent".to_owned()
        }
        _ => error.to_string(),
    };
    Err(format!(
        "cannot add a route to {destination} of {owner}: {reason}"
    ))
}
