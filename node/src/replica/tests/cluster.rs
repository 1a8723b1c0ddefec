//! Test harness: an in-process cluster of replicas. Tests wait for a condition with a timeout instead of sleeping.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use ipam_types::answer::{Outcome, Rejection};
use ipam_types::command::{
    ClaimSpec, Command, Envelope, PoolCidr, PoolRef, PoolSource, PoolSpec, Quota, TenantSpec,
};
use ipam_types::name::{Labels, Name};
use raft_store::checkpoint::MemoryBackend;
use raft_store::env::{Core, CoreHandle, Env, Fs, Next, RealEnv, Wakeup};
use raft_store::{BackgroundOptions, IdentityError, OpenError, StoreOptions};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::peers::{Net, TokioNet};
use crate::replica::{
    MemberChange, PeerListen, Placement, ProposeError, Proposed, Replica, ReplicaOptions,
    StartError, Timers,
};

/// Longest wait for a state; reached only by a test that fails.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The deadline that requests have.
pub(super) const TEST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A node's directory and address, and its replica while it runs.
pub(super) struct TestClusterNode {
    pub(super) id: u64,
    dir: PathBuf,
    backend: MemoryBackend,
    /// The skew of its wall clock, which survives restarts.
    clock_skew_ms: Arc<AtomicI64>,
    /// The duration of each step of its log: write, sync and notification.
    log_step_ms: Arc<AtomicU64>,
    pub(super) address: String,
    listener: Option<TcpListener>,
    replica: Option<Replica>,
}

/// A test cluster, and the parent of its data directories.
pub(super) struct TestCluster {
    dir: TempDir,
    pub(super) nodes: BTreeMap<u64, TestClusterNode>,
    initial_members: BTreeMap<u64, String>,
    net: Arc<dyn Net>,
    background: BackgroundOptions,
    timers: Timers,
}

impl TestCluster {
    /// A cluster of this many nodes, configured but not started.
    pub(super) fn new(count: u64) -> TestCluster {
        let dir = TempDir::new().expect("a temporary directory");
        let mut cluster = TestCluster {
            dir,
            nodes: BTreeMap::new(),
            initial_members: BTreeMap::new(),
            net: Arc::new(TokioNet),
            background: BackgroundOptions::default(),
            timers: Timers::Fast,
        };
        for id in 1..=count {
            let address = cluster.add_node(id);
            cluster.initial_members.insert(id, address);
        }
        cluster
    }

    /// A running cluster of this many nodes.
    pub(super) async fn start_new(count: u64) -> TestCluster {
        Self::start_with_options(count, BackgroundOptions::default()).await
    }

    /// A running cluster of this many nodes on the given network.
    pub(super) async fn start_on_network(count: u64, net: Arc<dyn Net>) -> TestCluster {
        let mut cluster = TestCluster::new(count);
        cluster.net = net;
        cluster.start_all().await
    }

    /// A running cluster with the given checkpoint and snapshot options.
    pub(super) async fn start_with_options(
        count: u64,
        background: BackgroundOptions,
    ) -> TestCluster {
        let mut cluster = TestCluster::new(count);
        cluster.background = background;
        cluster.start_all().await
    }

    /// A running cluster for tests that need a stable leader. On a busy host, the lease of `Timers::Fast` expires at any time.
    pub(super) async fn start_stable(count: u64, background: BackgroundOptions) -> TestCluster {
        let mut cluster = TestCluster::new(count);
        (cluster.background, cluster.timers) = (background, Timers::SlowDisk);
        cluster.start_all().await
    }

    async fn start_all(mut self) -> TestCluster {
        let ids: Vec<u64> = self.nodes.keys().copied().collect();
        for id in ids {
            self.start(id).await;
        }
        self.wait_until_all_ready().await;
        self
    }

    /// Members know each other by these names, which the network looks up.
    pub(super) fn use_dns_names(&mut self, names: BTreeMap<u64, String>, net: Arc<dyn Net>) {
        (self.initial_members, self.net) = (names, net);
    }

    /// Gives a stopped node another address.
    pub(super) fn change_node_address(&mut self, id: u64) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let node = self.nodes.get_mut(&id).expect("the node was added");
        assert!(node.replica.is_none(), "only a stopped node moves");
        (node.address, node.listener) = (address.clone(), Some(listener));
        address
    }

    /// Adds a node that is not an initial member, without starting it.
    pub(super) fn add_node(&mut self, id: u64) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let node = TestClusterNode {
            id,
            dir: self.dir.path().join(format!("node-{id}")),
            backend: MemoryBackend::new(id),
            clock_skew_ms: Arc::default(),
            log_step_ms: Arc::default(),
            address: address.clone(),
            listener: Some(listener),
            replica: None,
        };
        self.nodes.insert(id, node);
        address
    }

    /// Starts a node. One that was killed may still hold its directory and its port for a moment.
    pub(super) async fn start(&mut self, id: u64) {
        let limit = Instant::now() + WAIT_TIMEOUT;
        let replica = loop {
            let options = self.options(id);
            let env = TestEnv {
                real: RealEnv::new(),
                clock_skew_ms: Arc::clone(&self.nodes[&id].clock_skew_ms),
                log_step_ms: Arc::clone(&self.nodes[&id].log_step_ms),
            };
            let net = Arc::clone(&self.net);
            match Replica::start(Arc::new(env), net, options).await {
                Ok(replica) => break replica,
                Err(error) => assert!(
                    is_dir_or_port_in_use(&error) && Instant::now() < limit,
                    "the replica starts: {error:?}"
                ),
            }
            sleep(Duration::from_millis(2)).await;
        };
        self.nodes.get_mut(&id).expect("the node was added").replica = Some(replica);
    }

    /// A node's data directory.
    pub(super) fn data_dir(&self, id: u64) -> &Path {
        &self.nodes[&id].dir
    }

    /// Records in a node's directory that it has joined a cluster, without a log.
    pub(super) fn write_cluster_id(&mut self, id: u64, cluster_id: u128) {
        let env: Arc<dyn Env> = Arc::new(RealEnv::new());
        let node = &self.nodes[&id];
        let mut options = StoreOptions::new(&node.dir, id);
        options.applied = Some(Arc::new(node.backend.clone()));
        options.wal.segment_size = 4 << 20;
        let store = raft_store::open(&env, options).expect("the directory can be made");
        store
            .identity
            .set_cluster(cluster_id)
            .expect("it has none yet");
    }

    fn options(&mut self, id: u64) -> ReplicaOptions {
        let node = self.nodes.get_mut(&id).expect("the node was added");
        let mut store = StoreOptions::new(&node.dir, id);
        store.applied = Some(Arc::new(node.backend.clone()));
        store.wal.segment_size = 4 << 20;
        store.background = self.background;
        ReplicaOptions {
            node_id: id,
            store,
            peer_listen: match node.listener.take() {
                Some(listener) => PeerListen::Bound(listener),
                None => PeerListen::Address(node.address.clone()),
            },
            cluster: self.initial_members.clone(),
            http_url: format!("http://node-{id}"),
            timers: self.timers,
            queue_commands_max: 4_096,
            placement: Placement::OwnThread,
            allow_log_reversion: false,
            state_check_interval: None,
        }
    }

    /// Sets a node's wall clock wrong by that much.
    pub(super) fn set_clock_skew(&self, id: u64, ms: i64) {
        self.nodes[&id].clock_skew_ms.store(ms, Ordering::Relaxed);
    }

    /// Sets the duration of each step of a node's log: write, sync and notification.
    pub(super) fn set_log_latency(&self, id: u64, step: Duration) {
        let ms = u64::try_from(step.as_millis()).expect("a short time");
        self.nodes[&id].log_step_ms.store(ms, Ordering::Relaxed);
    }

    /// Drops a node without a shutdown, as if its process were killed.
    pub(super) fn kill(&mut self, id: u64) {
        let replica = self.nodes.get_mut(&id).and_then(|node| node.replica.take());
        assert!(replica.is_some(), "the node runs");
    }

    /// Stops a node gracefully.
    pub(super) async fn stop(&mut self, id: u64) {
        let replica = self.nodes.get_mut(&id).and_then(|node| node.replica.take());
        replica.expect("the node runs").stop().await;
    }

    /// Deletes a stopped node's directory.
    pub(super) fn wipe(&mut self, id: u64) {
        let node = self.nodes.get_mut(&id).expect("the node was added");
        assert!(node.replica.is_none(), "only a stopped node is wiped");
        std::fs::remove_dir_all(&node.dir).expect("its directory can be removed");
        node.backend = MemoryBackend::new(id);
    }

    pub(super) fn replica(&self, id: u64) -> &Replica {
        self.nodes[&id].replica.as_ref().expect("the node runs")
    }

    pub(super) fn is_running(&self, id: u64) -> bool {
        self.nodes[&id].replica.is_some()
    }

    /// The change that adds a node under an id, at its own address or another node's.
    pub(super) fn member_add_request(&self, id: u64, at: u64) -> MemberChange {
        MemberChange::Add {
            id,
            peer_address: self.nodes[&at].address.clone(),
            http_url: None,
        }
    }

    fn running(&self) -> impl Iterator<Item = (u64, &Replica)> {
        self.nodes
            .values()
            .filter_map(|node| Some((node.id, node.replica.as_ref()?)))
    }

    /// The running nodes that belong to a cluster.
    fn joined_replicas(&self) -> impl Iterator<Item = (u64, &Replica)> {
        self.running()
            .filter(|(_, replica)| replica.status().cluster_id.is_some())
    }

    /// Waits until a state is reached.
    pub(super) async fn wait_until<T>(
        &self,
        what: &str,
        read_fn: impl Fn(&TestCluster) -> Option<T>,
    ) -> T {
        let limit = Instant::now() + WAIT_TIMEOUT;
        loop {
            if let Some(found) = read_fn(self) {
                return found;
            }
            if Instant::now() > limit {
                let states: Vec<_> = self
                    .running()
                    .map(|(id, replica)| (id, replica.health(), replica.status()))
                    .collect();
                panic!("not reached: {what}; {states:#?}");
            }
            sleep(Duration::from_millis(2)).await;
        }
    }

    pub(super) async fn wait_until_ready(&self, id: u64) {
        self.wait_until(&format!("node {id} is ready"), |cluster| {
            cluster.replica(id).health().is_ready().then_some(())
        })
        .await;
    }

    pub(super) async fn wait_until_all_ready(&self) {
        self.wait_until("all are ready", |cluster| {
            cluster
                .running()
                .all(|(_, replica)| replica.health().is_ready())
                .then_some(())
        })
        .await;
    }

    /// The leader on which all that run agree.
    pub(super) async fn leader(&self) -> u64 {
        self.wait_until("all know one leader", |cluster| {
            let leaders: Vec<_> = cluster
                .joined_replicas()
                .map(|(_, replica)| replica.status().leader)
                .collect();
            let first = leaders.first().copied().flatten()?;
            let runs = cluster.nodes.get(&first)?.replica.is_some();
            (runs && leaders.iter().all(|leader| *leader == Some(first))).then_some(first)
        })
        .await
    }

    /// The leader according to all nodes but `outside`.
    pub(super) async fn leader_ignoring_node(&self, outside: u64) -> u64 {
        self.wait_until("the rest know one leader", |cluster| {
            let rest = cluster.running().filter(|(id, _)| *id != outside);
            let leaders: Vec<_> = rest.map(|(_, replica)| replica.status().leader).collect();
            let first = leaders.first().copied().flatten()?;
            leaders
                .iter()
                .all(|leader| *leader == Some(first))
                .then_some(first)
        })
        .await
    }

    /// A running node that does not lead.
    pub(super) async fn follower(&self) -> u64 {
        let leader = self.leader().await;
        self.joined_replicas()
            .map(|(id, _)| id)
            .find(|id| *id != leader)
            .expect("there is a follower")
    }

    /// Waits until a reason why the node is not ready contains the text.
    pub(super) async fn wait_for_unready_reason(&self, id: u64, text: &str) {
        self.wait_until(&format!("node {id} says: {text}"), |cluster| {
            let reasons = cluster.replica(id).health().not_ready;
            reasons
                .iter()
                .any(|reason| reason.contains(text))
                .then_some(())
        })
        .await;
    }

    pub(super) async fn propose(
        &self,
        id: u64,
        command: Command,
    ) -> Result<Proposed, ProposeError> {
        self.replica(id)
            .propose(test_envelope(command), TEST_REQUEST_TIMEOUT)
            .await
    }

    /// Proposes a command that must succeed. It retries during an election, since the leader may change at any time on a
    /// busy host.
    pub(super) async fn propose_ok(&self, id: u64, command: Command) -> (Outcome, Proposed) {
        let limit = Instant::now() + WAIT_TIMEOUT;
        let proposed = loop {
            match self.propose(id, command.clone()).await {
                Err(ProposeError::OutcomeUnknown | ProposeError::NoLeader)
                    if Instant::now() < limit => {}
                answer => break answer.expect("there is an answer"),
            }
        };
        let outcome = proposed
            .answer
            .result
            .clone()
            .expect("the command is not refused");
        (outcome, proposed)
    }

    /// The tenant `t` with the pool `p` of 256 addresses.
    pub(super) async fn create_tenant_and_pool(&self) {
        self.propose_ok(1, create_tenant_command("t")).await;
        self.propose_ok(1, create_pool_command("t", "p", "10.0.0.0/24"))
            .await;
    }

    /// The block that a claim has.
    pub(super) async fn claim_block(&self, id: u64, claim_name: &str) -> String {
        match self
            .propose_ok(id, create_claim_command("t", "p", claim_name))
            .await
            .0
        {
            Outcome::ClaimCreated(view) | Outcome::ClaimRepeated(view) => view.block.to_string(),
            other => panic!("a claim answers with a claim, not with {other:?}"),
        }
    }
}

/// The real environment, with an adjustable wall clock and log latency.
#[derive(Debug)]
struct TestEnv {
    real: RealEnv,
    clock_skew_ms: Arc<AtomicI64>,
    log_step_ms: Arc<AtomicU64>,
}

/// The log's writer on a slow disk.
struct SlowLogWriter {
    writer: Box<dyn Core>,
    step_ms: Arc<AtomicU64>,
}

impl Core for SlowLogWriter {
    fn step(&mut self) -> Next {
        let step = Duration::from_millis(self.step_ms.load(Ordering::Relaxed));
        if !step.is_zero() {
            std::thread::sleep(step);
        }
        self.writer.step()
    }
}

impl Env for TestEnv {
    fn monotonic(&self) -> Duration {
        self.real.monotonic()
    }

    fn wall_ms(&self) -> u64 {
        let skew_ms = self.clock_skew_ms.load(Ordering::Relaxed);
        self.real.wall_ms().saturating_add_signed(skew_ms)
    }

    fn random_u64(&self) -> u64 {
        self.real.random_u64()
    }

    fn fs(&self) -> Arc<dyn Fs> {
        self.real.fs()
    }

    fn spawn_core(
        &self,
        name: &'static str,
        wakeup: Wakeup,
        mut core: Box<dyn Core>,
    ) -> std::io::Result<CoreHandle> {
        if name == "log-writer" {
            core = Box::new(SlowLogWriter {
                writer: core,
                step_ms: Arc::clone(&self.log_step_ms),
            });
        }
        self.real.spawn_core(name, wakeup, core)
    }
}

fn is_dir_or_port_in_use(error: &StartError) -> bool {
    match error {
        StartError::Store(OpenError::Identity(IdentityError::InUse { .. })) => true,
        StartError::Listen { source, .. } => source.kind() == ErrorKind::AddrInUse,
        _ => false,
    }
}

pub(super) fn test_envelope(command: Command) -> Envelope {
    Envelope {
        credential: None,
        actor: "".into(),
        source: "".into(),
        command,
    }
}

pub(super) fn parse_name(text: &str) -> Name {
    Name::new(text).expect("a name")
}

pub(super) fn create_tenant_command(tenant: &str) -> Command {
    Command::TenantCreate(Box::new(TenantSpec {
        name: parse_name(tenant),
        labels: Labels::default(),
        annotations: Labels::default(),
        description: "".into(),
        quota: Quota::default(),
    }))
}

pub(super) fn create_pool_command(tenant: &str, pool: &str, cidr: &str) -> Command {
    let cidr = PoolCidr {
        cidr: cidr.parse().expect("a prefix"),
        subnet: None,
        gateway: None,
    };
    Command::PoolCreate(Box::new(PoolSpec {
        default_prefix_length: Some(32),
        ..PoolSpec::new(
            parse_name(tenant),
            parse_name(pool),
            PoolSource::Root {
                space: None,
                cidrs: vec![cidr],
            },
        )
    }))
}

pub(super) fn create_claim_command(tenant: &str, pool: &str, claim: &str) -> Command {
    Command::ClaimCreate(Box::new(ClaimSpec::new(
        parse_name(tenant),
        parse_name(claim),
        PoolRef {
            tenant: None,
            name: parse_name(pool),
        },
    )))
}

/// Whether the rejection is for a missing tenant.
pub(super) fn is_tenant_not_found(rejection: &Rejection) -> bool {
    matches!(rejection, Rejection::TenantNotFound { .. })
}
