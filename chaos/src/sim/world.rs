//! The simulated hosts, each with a disk, a wall clock and a node that can be started and killed.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Result, anyhow};
use node::replica::{
    ClusterStatus, Health, PeerListen, Placement, Replica, ReplicaOptions, Timers,
};
use raft_store::checkpoint::MemoryBackend;
use raft_store::env::Env;
use raft_store::env::sim::{SimEnv, SimFs};
use raft_store::{DigestAnswer, StoreOptions};
use tokio::task::JoinSet;

use super::clients::{self, Seat};
use super::common::{host_name, mix, now, peer_address};
use super::net::{Air, SimNet};
use super::operator;
use super::oracle::Oracle;
use super::plan::Plan;
use super::restore;
use crate::invariants::{EntryId, NodeObservation};

const QUEUE_COMMANDS_MAX: usize = 256;
/// How often a node publishes its status.
const SAYS_EVERY: Duration = Duration::from_millis(100);
/// Small, so that entries are read from the disk, too.
const CACHE_BYTES: usize = 32 << 10;

/// Everything there is besides the network.
pub(super) struct World {
    pub(super) plan: Plan,
    machines: BTreeMap<u64, Machine>,
    pub(super) oracle: Oracle,
    pub(super) air: Air,
}

/// One host. Its disk outlives its processes.
#[derive(Clone)]
pub(super) struct Machine(Arc<Mutex<Inside>>);

struct Inside {
    id: u64,
    disk: SimFs,
    applied: MemoryBackend,
    starts: u64,
    env: Option<Arc<SimEnv>>,
    replica: Option<Replica>,
    /// The node's last published status.
    said: Option<(ClusterStatus, Health)>,
    /// Why the node stopped by itself.
    ended: Option<String>,
    /// By how much its wall clock is wrong, in milliseconds.
    wall_ms: i64,
    disks: u64,
}

impl Machine {
    fn new(seed: u64, id: u64) -> Self {
        let (disk, applied) = disk(seed, id, 0);
        Self(Arc::new(Mutex::new(Inside {
            id,
            disk,
            applied,
            starts: 0,
            env: None,
            replica: None,
            said: None,
            ended: None,
            wall_ms: 0,
            disks: 0,
        })))
    }

    /// Simulates a power loss, which loses unsynced data and invalidates all handles.
    pub(super) fn power_off(&self) {
        let mut inside = self.stopped();
        inside.disk.crash();
        inside.applied.crash();
        inside.replica = None;
    }

    /// Kills the process, but not the host.
    pub(super) fn kill(&self) {
        let mut inside = self.stopped();
        inside.disk.kill();
        inside.replica = None;
    }

    /// Replaces the disk with an empty one.
    pub(super) fn wipe(&self, seed: u64) {
        let mut inside = self.stopped();
        inside.disk.kill();
        inside.disks += 1;
        (inside.disk, inside.applied) = disk(seed, inside.id, inside.disks);
        inside.replica = None;
    }

    fn stopped(&self) -> MutexGuard<'_, Inside> {
        let mut inside = self.lock();
        inside.ended = None;
        inside.env = None;
        inside.said = None;
        inside
    }

    pub(super) fn disk(&self) -> SimFs {
        self.lock().disk.clone()
    }

    /// Sets its wall clock, for good.
    pub(super) fn wall_jump(&self, by_ms: i64) {
        let mut inside = self.lock();
        inside.wall_ms = inside.wall_ms.saturating_add(by_ms);
        if let Some(env) = &inside.env {
            env.wall_jump_ms(by_ms);
        }
    }

    /// Counts the starts of its node.
    pub(super) fn start(&self) -> u64 {
        self.lock().starts
    }

    /// Why what ran there has ended by itself, if it has.
    pub(super) fn ended(&self) -> Option<String> {
        self.lock().ended.clone()
    }

    pub(super) fn replica(&self) -> Option<Replica> {
        self.lock().replica.clone()
    }

    fn glimpse(&self) -> Option<NodeObservation> {
        let inside = self.lock();
        let replica = inside.replica.as_ref()?;
        let stand = replica.stand();
        let applied = replica.applied();
        let DigestAnswer::At(mark) = applied.digest_at(None) else {
            return None;
        };
        let (revision, clock_ms) = applied.read(|state| (state.revision(), state.clock().now_ms()));
        let last = applied.last().filter(|last| last.index == mark.index)?;
        Some(NodeObservation {
            node: inside.id,
            start: inside.starts,
            disk: inside.disks,
            vote: stand.vote,
            leader: stand.leader,
            applied: Some(EntryId {
                term: last.leader_id.term,
                node: last.leader_id.node_id,
                index: last.index,
            }),
            revision,
            digest: mark.digest,
            clock_ms,
            replaced: applied.replaced(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, Inside> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn disk(seed: u64, id: u64, number: u64) -> (SimFs, MemoryBackend) {
    let seed = mix(seed, id, number);
    (SimFs::new(seed), MemoryBackend::new(mix(seed, 0, u64::MAX)))
}

impl World {
    pub(super) fn new(plan: Plan) -> Self {
        let machines = plan
            .nodes
            .iter()
            .map(|id| (*id, Machine::new(plan.seed, *id)))
            .collect();
        let air = Air::new(mix(plan.seed, u64::MAX, 0));
        Self {
            machines,
            oracle: Oracle::new(),
            air,
            plan,
        }
    }

    /// Registers node `id` as a host in the simulation.
    pub(super) fn host(&self, sim: &mut turmoil::Sim<'_>, id: u64) {
        let machine = self.machines[&id].clone();
        let (plan, oracle, air) = (self.plan.clone(), self.oracle.clone(), self.air.clone());
        sim.host(host_name(id), move || {
            let (machine, plan) = (machine.clone(), plan.clone());
            let (oracle, air) = (oracle.clone(), air.clone());
            async move {
                run_node(machine, plan, oracle, air)
                    .await
                    .map_err(|error| format!("{error:#}").into())
            }
        });
    }

    pub(super) fn machine(&self, id: u64) -> &Machine {
        &self.machines[&id]
    }

    pub(super) fn machines(&self) -> impl Iterator<Item = (u64, &Machine)> {
        self.machines.iter().map(|(id, machine)| (*id, machine))
    }

    /// The observed state of each running node.
    pub(super) fn glimpses(&self) -> Vec<NodeObservation> {
        self.machines
            .values()
            .filter_map(Machine::glimpse)
            .collect()
    }

    /// The newest leadership that anybody knows.
    pub(super) fn leader(&self) -> Option<u64> {
        let led = self
            .glimpses()
            .into_iter()
            .filter_map(|glimpse| Some((glimpse.vote, glimpse.leader?)));
        led.max().map(|(_, leader)| leader)
    }

    /// All nodes run and say that they serve.
    pub(super) fn all_serve(&self) -> bool {
        let says_so = |machine: &Machine| {
            let inside = machine.lock();
            let said = inside.said.as_ref();
            inside.ended.is_none() && said.is_some_and(|(_, health)| health.is_ready())
        };
        self.machines().all(|(_, machine)| says_so(machine))
    }

    /// All nodes follow the same leader and have applied the whole of its log.
    pub(super) fn has_converged(&self) -> bool {
        let replicas = self.replicas();
        let stands: Vec<_> = replicas
            .iter()
            .map(|(_, replica)| (replica.stand(), replica.applied().at().index))
            .collect();
        self.all_serve()
            && stands.iter().all(|(stand, applied)| {
                stand.leader.is_some()
                    && stand.leader == stands[0].0.leader
                    && stand.last_log_index == stands[0].0.last_log_index
                    && *applied == Some(stand.last_log_index)
            })
    }

    /// Verifies every node's state by recomputing it.
    pub(super) fn verify(&self) -> Result<()> {
        for (id, replica) in self.replicas() {
            replica
                .applied()
                .read(allocator::State::verify)
                .map_err(|failure| anyhow!("node {id}: {failure}"))?;
        }
        Ok(())
    }

    /// For a failure's report.
    pub(super) fn describe(&self) -> String {
        let of = |(id, machine): (u64, &Machine)| {
            let inside = machine.lock();
            match &inside.said {
                Some((status, health)) => format!("node {id}: {status:?} {health:?}"),
                None => format!("node {id} does not run: {:?}", inside.ended),
            }
        };
        self.machines().map(of).collect::<Vec<_>>().join("; ")
    }

    pub(super) fn replicas(&self) -> Vec<(u64, Replica)> {
        self.machines()
            .filter_map(|(id, machine)| Some((id, machine.replica()?)))
            .collect()
    }
}

/// Runs one process of a node. It returns only if a client gets an impossible response. A node that stops by itself
/// records why, and waits until the simulation removes it.
async fn run_node(machine: Machine, plan: Plan, oracle: Oracle, air: Air) -> Result<()> {
    let (id, start, env) = {
        let mut inside = machine.lock();
        inside.starts += 1;
        let seed = mix(plan.seed, inside.id, inside.starts);
        let env = Arc::new(SimEnv::new(seed, inside.disk.clone()));
        let passed_ms = i64::try_from(now().as_millis()).unwrap_or(i64::MAX);
        env.wall_jump_ms(passed_ms.saturating_add(inside.wall_ms));
        inside.env = Some(env.clone());
        (inside.id, inside.starts, env)
    };
    let options = options(&plan, &machine);
    let net = Arc::new(SimNet::new(id, air));
    let replica = match Replica::start(env as Arc<dyn Env>, net, options).await {
        Ok(replica) => replica,
        Err(error) => {
            machine.lock().ended = Some(format!("{:#}", anyhow!(error)));
            return std::future::pending().await;
        }
    };
    machine.lock().replica = Some(replica.clone());
    let mut tasks = JoinSet::new();
    for number in 0..plan.clients_a_node {
        let seat = Seat {
            node: id,
            number: (id * 1_000_000 + start) * 10 + number,
            seed: mix(plan.seed, id * 10 + number, start),
            think_ms: plan.think_ms,
            secured: plan.secured,
            replans: plan.replans,
        };
        tasks.spawn(clients::run(seat, replica.clone(), oracle.clone()));
    }
    if let Some(at) = plan.backup_at {
        tasks.spawn(restore::back_up(at, replica.clone(), oracle.clone()));
    }
    tasks.spawn(operator::run(id, replica.clone(), oracle));
    tasks.spawn(say(machine.clone(), replica.clone()));
    tokio::select! {
        biased;
        fatal = replica.fatal() => {
            machine.lock().ended = Some(fatal.to_string());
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
async fn say(machine: Machine, replica: Replica) -> Result<()> {
    loop {
        machine.lock().said = Some((replica.status(), replica.health()));
        tokio::time::sleep(SAYS_EVERY).await;
    }
}

fn options(plan: &Plan, machine: &Machine) -> ReplicaOptions {
    let inside = machine.lock();
    let id = inside.id;
    let mut store = StoreOptions::new(PathBuf::from(format!("/{}", host_name(id))), id);
    store.applied = Some(Arc::new(inside.applied.clone()));
    store.wal.segment_size = plan.segment_bytes;
    store.wal.cache_size = CACHE_BYTES;
    store.background.log_kept = plan.log_kept;
    store.background.checkpoint_bytes = plan.log_kept;
    store.background.checkpoint_interval = plan.checkpoint_every;
    ReplicaOptions {
        node_id: id,
        store,
        peer_listen: PeerListen::Address(peer_address(id)),
        cluster: plan
            .nodes
            .iter()
            .map(|id| (*id, peer_address(*id)))
            .collect(),
        http_url: format!("http://{}:7400", host_name(id)),
        timers: Timers::Fast,
        queue_commands_max: QUEUE_COMMANDS_MAX,
        placement: Placement::Caller,
    }
}
