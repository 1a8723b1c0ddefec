//! The simulated hosts, each with a disk, a wall clock and a node that can be started and killed.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use node::replica::{
    ClusterStatus, Health, PeerListen, Placement, Replica, ReplicaOptions, Timers,
};
use parking_lot::{Mutex, MutexGuard};
use raft_store::checkpoint::MemoryBackend;
use raft_store::env::Env;
use raft_store::env::sim::{SimEnv, SimFs};
use raft_store::{DigestAnswer, StoreOptions};
use tokio::task::JoinSet;

use super::clients::{self, ClientConfig};
use super::common::{derive_seed, host_name, peer_address, simulated_time};
use super::net::{SimNetEndpoint, SimNetState};
use super::operator;
use super::oracle::Oracle;
use super::restore;
use super::scenario::Scenario;
use crate::invariants::{EntryId, NodeObservation};

const QUEUE_COMMANDS_MAX: usize = 256;
/// How often a node publishes its status.
const STATUS_PUBLISH_INTERVAL: Duration = Duration::from_millis(100);
/// Small, so that entries are read from the disk, too.
const LOG_CACHE_BYTES: usize = 32 << 10;

/// All simulation state except the network.
pub(super) struct SimulationState {
    pub(super) scenario: Scenario,
    machines: BTreeMap<u64, SimulatedHost>,
    pub(super) oracle: Oracle,
    pub(super) net_state: SimNetState,
}

/// One host. Its disk outlives its processes.
#[derive(Clone)]
pub(super) struct SimulatedHost(Arc<Mutex<SimulatedHostState>>);

struct SimulatedHostState {
    id: u64,
    disk: SimFs,
    applied: MemoryBackend,
    start_count: u64,
    env: Option<Arc<SimEnv>>,
    replica: Option<Replica>,
    /// The node's last published status.
    last_status: Option<(ClusterStatus, Health)>,
    /// Why the node stopped by itself.
    exit_reason: Option<String>,
    /// By how much its wall clock is wrong, in milliseconds.
    wall_ms: i64,
    disks: u64,
}

impl SimulatedHost {
    fn new(seed: u64, id: u64) -> Self {
        let (disk, applied) = new_simulated_disk(seed, id, 0);
        Self(Arc::new(Mutex::new(SimulatedHostState {
            id,
            disk,
            applied,
            start_count: 0,
            env: None,
            replica: None,
            last_status: None,
            exit_reason: None,
            wall_ms: 0,
            disks: 0,
        })))
    }

    /// Simulates a power loss, which loses unsynced data and invalidates all handles.
    pub(super) fn power_off(&self) {
        let mut inside = self.clear_process_state();
        inside.disk.crash();
        inside.applied.crash();
        inside.replica = None;
    }

    /// Kills the process, but not the host.
    pub(super) fn kill(&self) {
        let mut inside = self.clear_process_state();
        inside.disk.kill();
        inside.replica = None;
    }

    /// Replaces the disk with an empty one.
    pub(super) fn replace_with_empty_disk(&self, seed: u64) {
        let mut inside = self.clear_process_state();
        inside.disk.kill();
        inside.disks += 1;
        (inside.disk, inside.applied) = new_simulated_disk(seed, inside.id, inside.disks);
        inside.replica = None;
    }

    fn clear_process_state(&self) -> MutexGuard<'_, SimulatedHostState> {
        let mut inside = self.lock();
        inside.exit_reason = None;
        inside.env = None;
        inside.last_status = None;
        inside
    }

    pub(super) fn disk(&self) -> SimFs {
        self.lock().disk.clone()
    }

    /// Shifts its wall clock permanently.
    pub(super) fn shift_wall_clock(&self, by_ms: i64) {
        let mut inside = self.lock();
        inside.wall_ms = inside.wall_ms.saturating_add(by_ms);
        if let Some(env) = &inside.env {
            env.wall_jump_ms(by_ms);
        }
    }

    /// Counts the starts of its node.
    pub(super) fn start_count(&self) -> u64 {
        self.lock().start_count
    }

    /// Why the node stopped by itself, if it did.
    pub(super) fn exit_reason(&self) -> Option<String> {
        self.lock().exit_reason.clone()
    }

    pub(super) fn replica(&self) -> Option<Replica> {
        self.lock().replica.clone()
    }

    fn observation(&self) -> Option<NodeObservation> {
        let inside = self.lock();
        let replica = inside.replica.as_ref()?;
        let status = replica.position();
        let applied = replica.applied();
        let DigestAnswer::At(mark) = applied.digest_at(None) else {
            return None;
        };
        let (revision, clock_ms) = applied.read(|state| (state.revision(), state.clock().now_ms()));
        let last = applied.last().filter(|last| last.index == mark.index)?;
        Some(NodeObservation {
            node: inside.id,
            start: inside.start_count,
            disk: inside.disks,
            vote: status.vote,
            leader: status.leader,
            applied: Some(EntryId {
                term: last.leader_id.term,
                node: last.leader_id.node_id,
                index: last.index,
            }),
            revision,
            digest: mark.digest,
            clock_ms,
            snapshot_installs: applied.replaced(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, SimulatedHostState> {
        self.0.lock()
    }
}

fn new_simulated_disk(seed: u64, id: u64, number: u64) -> (SimFs, MemoryBackend) {
    let seed = derive_seed(seed, id, number);
    (
        SimFs::new(seed),
        MemoryBackend::new(derive_seed(seed, 0, u64::MAX)),
    )
}

impl SimulationState {
    pub(super) fn new(scenario: Scenario) -> Self {
        let machines = scenario
            .nodes
            .iter()
            .map(|id| (*id, SimulatedHost::new(scenario.seed, *id)))
            .collect();
        let net_state = SimNetState::new(derive_seed(scenario.seed, u64::MAX, 0));
        Self {
            machines,
            oracle: Oracle::new(),
            net_state,
            scenario,
        }
    }

    /// Registers node `id` as a host in the simulation.
    pub(super) fn register_host(&self, sim: &mut turmoil::Sim<'_>, id: u64) {
        let machine = self.machines[&id].clone();
        let (scenario, oracle, net_state) = (
            self.scenario.clone(),
            self.oracle.clone(),
            self.net_state.clone(),
        );
        sim.host(host_name(id), move || {
            let (machine, scenario) = (machine.clone(), scenario.clone());
            let (oracle, net_state) = (oracle.clone(), net_state.clone());
            async move {
                run_node(machine, scenario, oracle, net_state)
                    .await
                    .map_err(|error| format!("{error:#}").into())
            }
        });
    }

    pub(super) fn host(&self, id: u64) -> &SimulatedHost {
        &self.machines[&id]
    }

    pub(super) fn hosts(&self) -> impl Iterator<Item = (u64, &SimulatedHost)> {
        self.machines.iter().map(|(id, machine)| (*id, machine))
    }

    /// The observed state of each running node.
    pub(super) fn observations(&self) -> Vec<NodeObservation> {
        self.machines
            .values()
            .filter_map(SimulatedHost::observation)
            .collect()
    }

    /// The newest leader that any node knows.
    pub(super) fn newest_known_leader(&self) -> Option<u64> {
        let led = self
            .observations()
            .into_iter()
            .filter_map(|observation| Some((observation.vote, observation.leader?)));
        led.max().map(|(_, leader)| leader)
    }

    /// All nodes run and say that they serve.
    pub(super) fn all_nodes_serving(&self) -> bool {
        let says_so = |machine: &SimulatedHost| {
            let inside = machine.lock();
            let last_status = inside.last_status.as_ref();
            inside.exit_reason.is_none() && last_status.is_some_and(|(_, health)| health.is_ready())
        };
        self.hosts().all(|(_, machine)| says_so(machine))
    }

    /// All nodes follow the same leader and have applied the whole of its log.
    pub(super) fn has_converged(&self) -> bool {
        let replicas = self.replicas();
        let statuses: Vec<_> = replicas
            .iter()
            .map(|(_, replica)| (replica.position(), replica.applied().at().index))
            .collect();
        self.all_nodes_serving()
            && statuses.iter().all(|(status, applied)| {
                status.leader.is_some()
                    && status.leader == statuses[0].0.leader
                    && status.last_log_index == statuses[0].0.last_log_index
                    && *applied == Some(status.last_log_index)
            })
    }

    /// Verifies every node's state by recomputing it.
    pub(super) fn verify_node_states(&self) -> Result<()> {
        for (id, replica) in self.replicas() {
            replica
                .applied()
                .read(allocator::State::verify)
                .map_err(|failure| anyhow!("node {id}: {failure}"))?;
        }
        Ok(())
    }

    /// For a failure's report.
    pub(super) fn describe_nodes(&self) -> String {
        let of = |(id, machine): (u64, &SimulatedHost)| {
            let inside = machine.lock();
            match &inside.last_status {
                Some((status, health)) => format!("node {id}: {status:?} {health:?}"),
                None => format!("node {id} does not run: {:?}", inside.exit_reason),
            }
        };
        self.hosts().map(of).collect::<Vec<_>>().join("; ")
    }

    pub(super) fn replicas(&self) -> Vec<(u64, Replica)> {
        self.hosts()
            .filter_map(|(id, machine)| Some((id, machine.replica()?)))
            .collect()
    }
}

/// Runs one process of a node. It returns only if a client gets an impossible response. A node that stops by itself
/// records why, and waits until the simulation removes it.
async fn run_node(
    machine: SimulatedHost,
    scenario: Scenario,
    oracle: Oracle,
    net_state: SimNetState,
) -> Result<()> {
    let (id, start, env) = {
        let mut inside = machine.lock();
        inside.start_count += 1;
        let seed = derive_seed(scenario.seed, inside.id, inside.start_count);
        let env = Arc::new(SimEnv::new(seed, inside.disk.clone()));
        let passed_ms = i64::try_from(simulated_time().as_millis()).unwrap_or(i64::MAX);
        env.wall_jump_ms(passed_ms.saturating_add(inside.wall_ms));
        inside.env = Some(env.clone());
        (inside.id, inside.start_count, env)
    };
    let options = replica_options(&scenario, &machine);
    let net = Arc::new(SimNetEndpoint::new(id, net_state));
    let replica = match Replica::start(env as Arc<dyn Env>, net, options).await {
        Ok(replica) => replica,
        Err(error) => {
            machine.lock().exit_reason = Some(format!("{:#}", anyhow!(error)));
            return std::future::pending().await;
        }
    };
    machine.lock().replica = Some(replica.clone());
    let mut tasks = JoinSet::new();
    for number in 0..=scenario.clients_per_node {
        let config = ClientConfig {
            node: id,
            number: (id * 1_000_000 + start) * 10 + number,
            seed: derive_seed(scenario.seed, id * 10 + number, start),
            think_time_ms: scenario.think_time_ms,
            secured: scenario.secured,
            changes_plan: scenario.changes_plan,
            generated_family: scenario.generated_family,
        };
        let (replica, oracle) = (replica.clone(), oracle.clone());
        if number < scenario.clients_per_node {
            tasks.spawn(clients::run_client(config, replica, oracle));
        } else {
            tasks.spawn(clients::run_lease_holder(config, replica, oracle));
        }
    }
    if let Some(at) = scenario.backup_at {
        tasks.spawn(restore::take_backup_when_due(
            at,
            replica.clone(),
            oracle.clone(),
        ));
    }
    tasks.spawn(operator::run_member_replacements(
        id,
        replica.clone(),
        oracle,
    ));
    tasks.spawn(publish_status_periodically(
        machine.clone(),
        replica.clone(),
    ));
    tokio::select! {
        biased;
        fatal = replica.fatal() => {
            machine.lock().exit_reason = Some(fatal.to_string());
            std::future::pending().await
        }
        ended = async {
            while let Some(client) = tasks.join_next().await {
                client??;
            }
            std::future::pending().await
        } => ended,
    }
}

/// Publishes the node's status periodically. This must run in the node's runtime, because the status contains ages that
/// would otherwise be measured by the real clock.
async fn publish_status_periodically(machine: SimulatedHost, replica: Replica) -> Result<()> {
    loop {
        machine.lock().last_status = Some((replica.status(), replica.health()));
        tokio::time::sleep(STATUS_PUBLISH_INTERVAL).await;
    }
}

fn replica_options(scenario: &Scenario, machine: &SimulatedHost) -> ReplicaOptions {
    let inside = machine.lock();
    let id = inside.id;
    let mut store = StoreOptions::new(PathBuf::from(format!("/{}", host_name(id))), id);
    store.applied = Some(Arc::new(inside.applied.clone()));
    store.wal.segment_size = scenario.segment_bytes;
    store.wal.cache_size = LOG_CACHE_BYTES;
    store.background.log_kept = scenario.log_kept;
    store.background.checkpoint_bytes = scenario.log_kept;
    store.background.checkpoint_interval = scenario.checkpoint_every;
    ReplicaOptions {
        node_id: id,
        store,
        peer_listen: PeerListen::Address(peer_address(id)),
        cluster: scenario
            .nodes
            .iter()
            .map(|id| (*id, peer_address(*id)))
            .collect(),
        http_url: format!("http://{}:7400", host_name(id)),
        timers: Timers::Fast,
        queue_commands_max: QUEUE_COMMANDS_MAX,
        placement: Placement::Caller,
        allow_log_reversion: false,
        state_check_interval: None,
    }
}
