//! A test cluster of real `ipamd` processes on loopback, which tests can start, stop, kill and wipe.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use hyper::Method;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::binary;
use crate::delay_proxy::DelayProxy;
use crate::http::Connection;
use crate::launch::{self, Serve};
use crate::ports::PortBlock;
use crate::process::Process;
use crate::requirements::print_uncaptured;
use crate::wait;

/// The deadline for a cluster to form or a node to restart.
pub const READY_TIMEOUT: Duration = Duration::from_secs(30);

/// The flags for a test that an election would fail. With the default profile, a leader steps down if a sync takes 200 ms, which
/// happens while other tests share the disk.
pub const STABLE_LEADER_FLAGS: &[&str] = &["--profile", "slow-disk"];

/// Set to keep the logs and data of every cluster, not only of one whose test panicked.
pub const KEEP_FILES_ENV_VAR: &str = "IPAM_TESTS_KEEP";

/// A cluster of `ipamd serve` processes.
#[derive(Debug)]
pub struct TestCluster {
    nodes: Vec<TestNode>,
    extra_flags: Vec<String>,
    /// The peer addresses that the nodes are configured with, in id order.
    initial_peers: Vec<SocketAddr>,
    ports: PortBlock,
    /// The peer addresses that the nodes listen on, if not their reserved ports. The membership may name others.
    peers: Vec<SocketAddr>,
    /// The proxies through which the nodes reach each other, if any.
    proxies: Vec<DelayProxy>,
    folder: Option<TempDir>,
    /// Sent with every request.
    token: Option<String>,
}

#[derive(Debug)]
struct TestNode {
    id: u64,
    data: PathBuf,
    log: PathBuf,
    /// A different `ipamd` binary than the one built here.
    program: Option<PathBuf>,
    /// A command that starts the daemon, with its arguments; may be empty.
    launcher: Vec<String>,
    process: Option<Process>,
}

impl TestCluster {
    /// One node, started and ready. Tests that are not about replication use this.
    pub async fn single_node() -> Result<Self> {
        Self::unstarted(1, &[], None)?.start_and_wait().await
    }

    /// Three nodes, started and ready.
    pub async fn three_nodes() -> Result<Self> {
        Self::with_flags(&[]).await
    }

    /// Three nodes with extra flags for `ipamd serve`, started and ready.
    pub async fn with_flags(extra: &[&str]) -> Result<Self> {
        Self::unstarted(3, extra, None)?.start_and_wait().await
    }

    /// Starts all nodes, and waits until they are ready.
    pub async fn start_and_wait(mut self) -> Result<Self> {
        self.start_all()?;
        self.wait_all_ready().await?;
        Ok(self)
    }

    /// `size` nodes that are not started yet. Their data is under `data_roots`, in id order, or in a temporary
    /// directory.
    pub fn unstarted(size: u64, extra: &[&str], data_roots: Option<&[PathBuf]>) -> Result<Self> {
        let folder = TempDir::with_prefix("ipam-cluster-")?;
        let nodes = (1..=size)
            .map(|id| {
                let root =
                    data_roots.and_then(|data_roots| data_roots.get(usize::try_from(id - 1).ok()?));
                let root = root.cloned().unwrap_or_else(|| folder.path().to_owned());
                TestNode {
                    id,
                    data: root.join(format!("node-{id}")),
                    log: folder.path().join(format!("node-{id}.log")),
                    program: None,
                    launcher: Vec::new(),
                    process: None,
                }
            })
            .collect();
        let ports = PortBlock::reserve()?;
        Ok(Self {
            nodes,
            extra_flags: extra.iter().map(|word| (*word).to_owned()).collect(),
            initial_peers: (1..=size).map(|id| ports.peer_address(id)).collect(),
            ports,
            peers: Vec::new(),
            proxies: Vec::new(),
            folder: Some(folder),
            token: None,
        })
    }

    /// Only the first `count` nodes bootstrap the cluster; the others wait to be added. Call this before starting a
    /// node.
    pub fn bootstrap_with(&mut self, count: usize) {
        self.initial_peers.truncate(count);
    }

    /// Makes the nodes listen for peers on these addresses, in id order. Call this before starting a node.
    pub fn set_peer_addresses(&mut self, addresses: &[SocketAddr]) {
        assert!(addresses.len() == self.nodes.len(), "one address per node");
        self.initial_peers = addresses.to_vec();
        self.peers = addresses.to_vec();
    }

    /// Adds a round-trip time between the nodes. Call this before starting a node.
    pub async fn set_round_trip(&mut self, round_trip: Duration) -> Result<()> {
        for address in &mut self.initial_peers {
            let proxy = DelayProxy::start(*address, round_trip).await?;
            *address = proxy.address();
            self.proxies.push(proxy);
        }
        Ok(())
    }

    /// Adds flags for all nodes, from their next start.
    pub fn add_flags(&mut self, extra: &[&str]) {
        self.extra_flags
            .extend(extra.iter().map(|word| (*word).to_owned()));
    }

    /// Sets the binary that node `id` runs from its next start; `None` is the one built here.
    pub fn set_binary(&mut self, id: u64, program: Option<PathBuf>) {
        self.node_mut(id).program = program;
    }

    /// From its next start on, node `id` runs under a command that executes it, such as `prlimit` or `env`.
    pub fn set_launcher(&mut self, id: u64, launcher: Vec<String>) {
        self.node_mut(id).launcher = launcher;
    }

    /// The ids, ascending.
    pub fn ids(&self) -> Vec<u64> {
        self.nodes.iter().map(|node| node.id).collect()
    }

    /// The HTTP address of node `id`.
    pub fn address(&self, id: u64) -> SocketAddr {
        self.ports.http_address(id)
    }

    /// The peer address of node `id`.
    pub fn peer_address(&self, id: u64) -> SocketAddr {
        let index = usize::try_from(id - 1).unwrap_or(usize::MAX);
        let configured = self.peers.get(index).copied();
        configured.unwrap_or_else(|| self.ports.peer_address(id))
    }

    /// The addresses of all nodes, by id.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.ids().into_iter().map(|id| self.address(id)).collect()
    }

    /// A new connection to node `id`.
    pub fn connection(&self, id: u64) -> Connection {
        let connection = Connection::new(self.address(id));
        match &self.token {
            Some(token) => connection.with_token(token),
            None => connection,
        }
    }

    /// Connections send this token from now on.
    pub fn use_token(&mut self, token: &str) {
        self.token = Some(token.to_owned());
    }

    /// The data directory of node `id`.
    pub fn data_dir(&self, id: u64) -> &Path {
        &self.node(id).data
    }

    /// The process id of node `id`, while it runs.
    pub fn process_id(&self, id: u64) -> Option<u32> {
        self.node(id).process.as_ref().map(Process::id)
    }

    /// The output of node `id` since its first start.
    pub fn node_output(&self, id: u64) -> String {
        std::fs::read_to_string(&self.node(id).log).unwrap_or_default()
    }

    /// The command that starts node `id`.
    pub fn serve_command(&self, id: u64) -> Result<Command> {
        let program = self.node(id).program.clone();
        let program = program.map_or_else(binary::ipamd_path, Ok)?;
        let mut command = match self.node(id).launcher.split_first() {
            None => Command::new(program),
            Some((launcher, arguments)) => {
                let mut command = Command::new(launcher);
                command.args(arguments).arg(program);
                command
            }
        };
        let serve = Serve {
            id,
            data_dir: self.data_dir(id),
            listen: self.address(id),
            peer_listen: self.peer_address(id),
            members: self
                .ids()
                .into_iter()
                .zip(self.initial_peers.iter().copied())
                .collect(),
        };
        serve.append_to(&mut command);
        command
            .arg(launch::exit_with_this_process())
            .args(&self.extra_flags);
        command.envs(crate::quick_or_full(
            Some(("IPAM_SMALL_WAL_SEGMENTS", "1")),
            None,
        ));
        Ok(command)
    }

    /// Starts node `id`, without waiting for it.
    pub fn start(&mut self, id: u64) -> Result<()> {
        let mut command = self.serve_command(id)?;
        let node = self.node_mut(id);
        ensure!(node.process.is_none(), "node {id} is already running");
        node.process = Some(Process::start(&mut command, &node.log)?);
        Ok(())
    }

    /// Starts all nodes, without waiting for them.
    pub fn start_all(&mut self) -> Result<()> {
        self.ids().into_iter().try_for_each(|id| self.start(id))
    }

    /// `kill -9` of node `id`.
    pub fn kill(&mut self, id: u64) -> Result<()> {
        let mut process = self.node_mut(id).process.take().context("a running node")?;
        process.kill()
    }

    /// Stops node `id` gracefully.
    pub async fn stop(&mut self, id: u64) -> Result<()> {
        let mut process = self.take_process(id)?;
        let status = process.stop(READY_TIMEOUT).await?;
        ensure!(status.success(), "node {id} ended with {status}");
        Ok(())
    }

    /// Kills all running nodes with `SIGKILL`, so that none sees another die first.
    pub fn kill_all(&mut self) -> Result<()> {
        let mut running: Vec<Process> = self
            .nodes
            .iter_mut()
            .filter_map(|node| node.process.take())
            .collect();
        for process in &running {
            process.signal(rustix::process::Signal::KILL)?;
        }
        running.iter_mut().try_for_each(Process::kill)
    }

    /// Sends a signal to node `id`.
    pub fn signal(&self, id: u64, signal: rustix::process::Signal) -> Result<()> {
        self.node(id)
            .process
            .as_ref()
            .context("a running node")?
            .signal(signal)
    }

    /// Takes ownership of the process of node `id`.
    pub fn take_process(&mut self, id: u64) -> Result<Process> {
        self.node_mut(id).process.take().context("a running node")
    }

    /// Deletes the data directory of node `id`, which must be stopped.
    pub fn wipe(&mut self, id: u64) -> Result<()> {
        let node = self.node(id);
        ensure!(node.process.is_none(), "node {id} still runs");
        std::fs::remove_dir_all(&node.data)?;
        Ok(())
    }

    /// Waits until node `id` is ready.
    pub async fn wait_ready(&self, id: u64) -> Result<()> {
        self.wait_ready_within(id, READY_TIMEOUT).await
    }

    /// Like `wait_ready`, with a longer deadline for a node that has much to load.
    pub async fn wait_ready_within(&self, id: u64, within: Duration) -> Result<()> {
        launch::wait_until_ready(self.address(id), within)
            .await
            .with_context(|| self.log_tail(id))
    }

    /// Waits until every node that runs is ready.
    pub async fn wait_all_ready(&self) -> Result<()> {
        for node in self.nodes.iter().filter(|node| node.process.is_some()) {
            self.wait_ready(node.id).await?;
        }
        Ok(())
    }

    /// Adds node `id`, whose directory is empty, as a learner.
    pub async fn add_learner(&self, leader: u64, id: u64) -> Result<()> {
        let body = json!({
            "address": self.peer_address(id).to_string(),
            "httpUrl": format!("http://{}", self.address(id)),
        });
        self.retry_membership_change(leader, id, "", &body).await
    }

    /// Promotes the learner `id` to a voter.
    pub async fn promote(&self, leader: u64, id: u64) -> Result<()> {
        self.retry_membership_change(leader, id, "/promote", &Value::Null)
            .await
    }

    /// Retries a membership change until it succeeds, since a new node is not reachable at once and a learner must
    /// catch up.
    async fn retry_membership_change(
        &self,
        leader: u64,
        id: u64,
        what: &str,
        body: &Value,
    ) -> Result<()> {
        let path = format!("/v1/cluster/members/{id}{what}");
        let body = (!body.is_null()).then(|| Bytes::from(body.to_string()));
        let (path, body) = (&path, &body);
        wait::until(
            &format!("POST {path} is done"),
            READY_TIMEOUT,
            || async move {
                let mut connection = self.connection(leader);
                let sent = connection.send(Method::POST, path, body.clone()).await;
                (sent.ok()?.status == 200).then_some(())
            },
        )
        .await
    }

    /// The response of node `id` to `GET /v1/cluster`.
    pub async fn status(&self, id: u64) -> Result<Value> {
        self.connection(id).get("/v1/cluster").await?.expect(200)
    }

    /// Node `id`'s digest at a revision, else at the latest one.
    pub async fn digest(&self, id: u64, revision: Option<u64>) -> Result<Value> {
        let mut connection = self.connection(id);
        let revision = if let Some(revision) = revision {
            revision
        } else {
            let path = "/v1/cluster/digest?consistency=linearizable";
            let latest = connection.get(path).await?.expect(200)?;
            latest["revision"].as_u64().context("a revision")?
        };
        let path = format!("/v1/cluster/digest?revision={revision}");
        connection.get(&path).await?.expect(200)
    }

    /// The digest of all nodes at the latest revision; an error if they differ.
    pub async fn require_same_digest(&self) -> Result<Value> {
        let first = self.digest(1, None).await?;
        for id in self.ids() {
            let other = self.digest(id, first["revision"].as_u64()).await?;
            ensure!(other == first, "node {id} has {other}, node 1 {first}");
        }
        Ok(first)
    }

    /// The id of a follower.
    pub async fn follower(&self) -> Result<u64> {
        let (leader, _) = self.leader().await?;
        let follower = self.ids().into_iter().find(|id| *id != leader);
        follower.context("a follower")
    }

    /// Waits until all running nodes agree on a running leader, and returns its id and term.
    pub async fn leader(&self) -> Result<(u64, u64)> {
        self.leader_except(0).await
    }

    /// Like `leader`, ignoring node `other`.
    pub async fn leader_except(&self, other: u64) -> Result<(u64, u64)> {
        let running: Vec<u64> = self
            .nodes
            .iter()
            .filter(|node| node.process.is_some() && node.id != other)
            .map(|node| node.id)
            .collect();
        let running = &running;
        wait::until(
            "the nodes agree on a leader",
            READY_TIMEOUT,
            || async move {
                let mut agreed = None;
                for id in running {
                    let status = self.status(*id).await.ok()?;
                    let seen = (status["leader"].as_u64()?, status["term"].as_u64()?);
                    if *agreed.get_or_insert(seen) != seen {
                        return None;
                    }
                }
                agreed.filter(|(leader, _)| running.contains(leader))
            },
        )
        .await
    }

    fn node(&self, id: u64) -> &TestNode {
        self.nodes
            .iter()
            .find(|node| node.id == id)
            .expect("a node of this cluster")
    }

    fn node_mut(&mut self, id: u64) -> &mut TestNode {
        self.nodes
            .iter_mut()
            .find(|node| node.id == id)
            .expect("a node of this cluster")
    }

    fn log_tail(&self, id: u64) -> String {
        let printed = self.node_output(id);
        let lines: Vec<&str> = printed.lines().collect();
        let last = &lines[lines.len().saturating_sub(20)..];
        format!("the last output of node {id}:\n{}", last.join("\n"))
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            node.process = None;
        }
        if (std::thread::panicking() || std::env::var_os(KEEP_FILES_ENV_VAR).is_some())
            && let Some(folder) = self.folder.take()
        {
            print_uncaptured(&format!(
                "the logs of the nodes are kept in {}",
                folder.keep().display()
            ));
        }
    }
}
