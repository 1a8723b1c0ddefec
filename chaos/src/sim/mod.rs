//! Deterministic simulation of a cluster: the real replica, allocator, batcher and log run in one thread, on a
//! simulated network and simulated disks.
//!
//! A seed determines the number of nodes, their speed, the workload and the faults, so the same seed gives the same
//! trace. The invariants are checked after every step. At the end all faults are removed, the nodes must converge and
//! serve requests within a minute, every connected majority must serve, and the recorded client history is checked.

mod clients;
mod common;
mod connected_majority;
mod faults;
mod final_state;
mod ledger;
mod links;
mod net;
mod observe;
mod operator;
mod oracle;
mod replacement;
mod restore;
mod scenario;
mod stats;
mod trace;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use raft_store::Runtime;
use raft_store::env::sim::Latency;

use crate::checkers;
use crate::history::{HistoryEvent, HistoryLine};
use faults::FaultInjector;
pub use faults::kinds::FaultKind;
use ledger::DisasterRecoveryStage;
use links::{BlockedLinks, DirectedLinks};
use net::LinkConditions;
use observe::ClusterObserver;
use oracle::Oracle;
pub use scenario::Scenario;
use stats::ObservedLeaderships;
pub use stats::SimulationStats;
pub use trace::SimulationTrace;
use world::SimulationState;

/// The deadline for the cluster to form and the pools to be created.
const CLUSTER_FORMATION_TIMEOUT: Duration = Duration::from_secs(30);
/// The deadline for the nodes to converge after the last fault.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_mins(1);
/// The duration of the load after the last fault.
const POST_FAULT_LOAD_DURATION: Duration = Duration::from_secs(2);
/// A run continues without faults until this many claims have succeeded, so that it tests enough.
const SUCCESSFUL_CLAIMS_MIN: u64 = 100;
/// The same for a restored cluster, in pods that start after the recovery.
const PODS_AFTER_RECOVERY_MIN: u64 = 20;
/// A sync of a slow disk: longer than a follower waits for its leader.
const SLOW_SYNC_LATENCY_RANGE: (Duration, Duration) =
    (Duration::from_millis(700), Duration::from_millis(900));
/// The delay of a congested link: longer than the lease.
const SLOW_LINK_DELAY: Duration = Duration::from_millis(500);

/// The result of a successful run.
#[derive(Debug, PartialEq, Eq)]
pub struct SimulationOutcome {
    /// All events, in order.
    pub trace: SimulationTrace,
    /// Its statistics.
    pub stats: SimulationStats,
    /// The clients' requests and responses.
    pub history: Vec<HistoryLine>,
}

/// Why a run failed, with what had happened until then.
#[derive(Debug)]
pub struct SimulationFailure {
    /// The violation.
    pub error: anyhow::Error,
    /// All events, in order.
    pub trace: SimulationTrace,
}

/// Runs a simulation.
///
/// # Errors
/// An invariant was violated, a node did not recover, or the history failed a check.
pub fn run_simulation(scenario: &Scenario) -> Result<SimulationOutcome, SimulationFailure> {
    run_seeded_simulation(scenario, |run| {
        let mut faults = FaultInjector::new(run.world.scenario.seed);
        run.run_with_faults(&mut faults, run.world.scenario.duration)?;
        run.heal_and_verify(&mut faults)?;
        if run.world.scenario.backup_at.is_some() {
            run.run_restored_cluster()?;
        }
        Ok(())
    })
}

/// Runs a simulation in which each follower's sync takes as long as an election. The healthy leader must keep its
/// leadership.
///
/// # Errors
/// Another leadership began, or something that [`run_simulation`] would not accept.
pub fn run_with_slow_followers(
    scenario: &Scenario,
) -> Result<SimulationOutcome, SimulationFailure> {
    run_seeded_simulation(scenario, |run| {
        let leader = run.world.newest_known_leader().context("somebody leads")?;
        let leaderships = run.leaderships.count();
        let slow = Latency {
            sync: SLOW_SYNC_LATENCY_RANGE,
            ..run.world.scenario.disk
        };
        for (id, machine) in run.world.hosts().filter(|(id, _)| *id != leader) {
            machine.disk().set_latency(slow);
            run.trace_event(&format!("the disk of node {id} is slow"));
        }
        run.run_for(run.world.scenario.duration)?;
        ensure!(
            run.leaderships.count() == leaderships,
            "another leadership began, although the leader was well"
        );
        let mut faults = FaultInjector::new(run.world.scenario.seed);
        run.heal_and_verify(&mut faults)
    })
}

/// Runs a simulation in which the quorum needs a follower that needs a snapshot, over a link that is too slow to renew the lease.
///
/// # Errors
/// The snapshot never arrived, or something that [`run_simulation`] would not accept.
pub fn run_with_slow_snapshot(scenario: &Scenario) -> Result<SimulationOutcome, SimulationFailure> {
    let scenario = Scenario {
        nodes: vec![1, 2, 3],
        log_kept: 4 << 10,
        ..scenario.clone()
    };
    run_seeded_simulation(&scenario, |run| {
        let leader = run.world.newest_known_leader().context("somebody leads")?;
        let (behind, lost) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        run.crash_hosts(&[behind], HostCrashKind::Killed);
        run.run_for(scenario.duration)?;
        run.crash_hosts(&[lost], HostCrashKind::Killed);
        let slow = LinkConditions {
            delay: SLOW_LINK_DELAY,
            ..LinkConditions::default()
        };
        run.world.net_state.set_link_conditions(leader, slow);
        run.start_nodes(&[behind]);
        run.run_until("the snapshot is installed", CONVERGENCE_TIMEOUT, |world| {
            world
                .host(behind)
                .replica()
                .is_some_and(|it| it.applied().replaced() > 0)
        })?;
        run.world
            .net_state
            .set_link_conditions(leader, LinkConditions::default());
        run.start_nodes(&[lost]);
        run.heal_and_verify(&mut FaultInjector::new(scenario.seed))
    })
}

fn run_seeded_simulation(
    scenario: &Scenario,
    drive: impl FnOnce(&mut SimulationRun<'_>) -> Result<()>,
) -> Result<SimulationOutcome, SimulationFailure> {
    Runtime::seed_thread(scenario.seed);
    let mut run = SimulationRun::new(scenario.clone());
    let result = run
        .form_cluster()
        .and_then(|()| drive(&mut run))
        .with_context(|| format!("seed {}", scenario.seed));
    let outcome = run.outcome();
    Runtime::unseed_thread();
    match result {
        Ok(()) => Ok(outcome),
        Err(error) => Err(SimulationFailure {
            error,
            trace: outcome.trace,
        }),
    }
}

/// How a host goes down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HostCrashKind {
    Killed,
    PowerLost,
    Wiped,
}

/// A run under way.
struct SimulationRun<'a> {
    sim: turmoil::Sim<'a>,
    world: SimulationState,
    links: BlockedLinks,
    observer: ClusterObserver,
    leaderships: ObservedLeaderships,
    stats: SimulationStats,
    /// The hosts that are down, each with the links that are blocked for it.
    down: BTreeMap<u64, DirectedLinks>,
    /// The nodes that had a disk failure since their last start, and until when they may stop because of it.
    exit_allowed_until: BTreeMap<u64, Duration>,
    /// The nodes whose disk fails them now.
    failing_disks: BTreeSet<u64>,
    /// The number of hosts that got an empty disk.
    wiped: u64,
    /// For how long the lost cluster ran, if this one was restored from it.
    time_before_restore: Duration,
}

impl SimulationRun<'_> {
    fn new(scenario: Scenario) -> Self {
        let (shortest, longest) = scenario.message;
        let mut sim = turmoil::Builder::new()
            .rng_seed(scenario.seed)
            .tick_duration(scenario.tick)
            .min_message_latency(shortest)
            .max_message_latency(longest)
            .simulation_duration(Duration::from_hours(24))
            .build();
        let world = SimulationState::new(scenario);
        for (id, machine) in world.hosts() {
            machine.disk().set_latency(world.scenario.disk);
            world.register_host(&mut sim, id);
        }
        Self {
            sim,
            observer: ClusterObserver::new(world.scenario.seed),
            world,
            links: BlockedLinks::default(),
            leaderships: ObservedLeaderships::default(),
            stats: SimulationStats::default(),
            down: BTreeMap::new(),
            exit_allowed_until: BTreeMap::new(),
            failing_disks: BTreeSet::new(),
            wiped: 0,
            time_before_restore: Duration::ZERO,
        }
    }

    /// The nodes find each other, and the clients make their pools.
    fn form_cluster(&mut self) -> Result<()> {
        let what = HistoryEvent::Run {
            format: 1,
            seed: self.world.scenario.seed,
            nodes: self.world.scenario.nodes.clone(),
            pools: clients::pools::pool_configs(),
        };
        self.world.oracle.lock().history.record(0, what);
        self.run_until(
            "the clients have their pools",
            CLUSTER_FORMATION_TIMEOUT,
            |world| world.oracle.lock().pools_created,
        )
    }

    /// Advances by one tick, and observes every node.
    fn step(&mut self) -> Result<()> {
        self.sim.step().map_err(|error| anyhow!("{error}"))?;
        self.observe_and_check_invariants()
    }

    /// Injects faults for this long.
    fn run_with_faults(&mut self, faults: &mut FaultInjector, time: Duration) -> Result<()> {
        let end = self.sim.elapsed() + time;
        while self.sim.elapsed() < end {
            faults.step(self)?;
            self.step()?;
        }
        Ok(())
    }

    fn run_for(&mut self, time: Duration) -> Result<()> {
        let end = self.sim.elapsed() + time;
        while self.sim.elapsed() < end {
            self.step()?;
        }
        Ok(())
    }

    fn run_until(
        &mut self,
        what: &str,
        within: Duration,
        holds: impl Fn(&SimulationState) -> bool,
    ) -> Result<()> {
        let end = self.sim.elapsed() + within;
        while !holds(&self.world) {
            ensure!(
                self.sim.elapsed() < end,
                "not within {within:?}: {what}: {}",
                self.world.describe_nodes()
            );
            self.step()?;
        }
        Ok(())
    }

    /// Removes all faults, runs some more load, and checks that the nodes converge and the history is valid.
    fn heal_and_verify(&mut self, faults: &mut FaultInjector) -> Result<()> {
        self.trace_event("all is healed");
        faults.heal(self)?;
        self.wait_until_healthy(faults)?;
        if !self.world.scenario.kinds.is_empty() && !self.world.oracle.lock().is_restored() {
            self.check_connected_majorities(faults)?;
        }
        self.world.oracle.lock().clients_stopped = true;
        let end = self.sim.elapsed() + CONVERGENCE_TIMEOUT;
        let quiet = self.sim.elapsed() + POST_FAULT_LOAD_DURATION;
        while self.sim.elapsed() < quiet || !self.world.has_converged() {
            ensure!(
                self.sim.elapsed() < end,
                "not within {CONVERGENCE_TIMEOUT:?} after the last request: the nodes agree: {}",
                self.world.describe_nodes()
            );
            faults.end_expired_faults(self)?;
            self.step()?;
        }
        self.world.verify_node_states()?;
        for (_, replica) in self.world.replicas() {
            final_state::check_pods_have_claims(&replica, &self.world.oracle.lock().ledger)?;
        }
        if self.world.oracle.lock().is_restored() {
            return Ok(());
        }
        self.world.oracle.lock().invariants.check_all_writes()?;
        self.record_and_check_final_state()
    }

    fn wait_until_healthy(&mut self, faults: &mut FaultInjector) -> Result<()> {
        // A node with a hung sync or a failed disk stops now and is restarted.
        let end = self.sim.elapsed() + CONVERGENCE_TIMEOUT;
        let quiet = self.sim.elapsed() + POST_FAULT_LOAD_DURATION;
        while self.sim.elapsed() < quiet
            || !self.world.all_nodes_serving()
            || self.is_member_replacement_pending()
            || !self.has_run_enough_operations()
        {
            ensure!(
                self.sim.elapsed() < end,
                "not within {CONVERGENCE_TIMEOUT:?} after all was healed: all nodes serve and agree, and {SUCCESSFUL_CLAIMS_MIN} claims \
                 have got a block: {}",
                self.world.describe_nodes()
            );
            faults.end_expired_faults(self)?;
            self.step()?;
        }
        Ok(())
    }

    /// Adds each node's final state to the history, and checks the whole history.
    fn record_and_check_final_state(&self) -> Result<()> {
        let at = u64::try_from(self.sim.elapsed().as_micros())?;
        for (node, replica) in self.world.replicas() {
            let (revision, claims) = final_state::list_all_claims(&replica)?;
            let digest = final_state::state_digest_event(node, revision, &replica)?;
            let claims = HistoryEvent::Claims {
                node,
                revision,
                claims,
            };
            let oracle = self.world.oracle.lock();
            oracle.history.record(at, claims);
            oracle.history.record(at, digest);
        }
        let verdict = checkers::run_all_checkers(&self.world.oracle.lock().history.lines());
        let findings: Vec<String> = verdict.findings.iter().map(ToString::to_string).collect();
        ensure!(
            verdict.is_ok(),
            "the history: {}",
            if findings.is_empty() {
                "undecided".to_owned()
            } else {
                findings.join("; ")
            }
        );
        Ok(())
    }

    fn outcome(&self) -> SimulationOutcome {
        let oracle = self.world.oracle.lock();
        let frames = self.world.net_state.frame_fault_counts();
        let stats = SimulationStats {
            elections: self.leaderships.count(),
            frames: (frames.lost, frames.duplicated, frames.reordered),
            acknowledged: oracle.acknowledged,
            claims: oracle.claims,
            plan_changes: oracle.plan_changes,
            generated: oracle.generated,
            unanswered: (oracle.unknown, oracle.not_proposed),
            ..self.stats.clone()
        };
        SimulationOutcome {
            trace: oracle.trace.clone(),
            stats,
            history: oracle.history.lines(),
        }
    }

    fn trace_event(&self, what: &str) {
        self.world
            .oracle
            .lock()
            .trace
            .record_event(self.sim.elapsed(), what);
    }

    /// The nodes whose hosts are up.
    fn running_nodes(&self) -> Vec<u64> {
        let nodes = self.world.scenario.nodes.iter().copied();
        nodes.filter(|id| !self.down.contains_key(id)).collect()
    }

    /// The clients have asked enough, and the backup was taken if one is planned.
    fn has_run_enough_operations(&self) -> bool {
        let oracle = self.world.oracle.lock();
        match oracle.ledger.recovery {
            DisasterRecoveryStage::None => {
                oracle.claims >= SUCCESSFUL_CLAIMS_MIN
                    && oracle.backup.is_some() == self.world.scenario.backup_at.is_some()
            }
            DisasterRecoveryStage::Running | DisasterRecoveryStage::Ending => false,
            DisasterRecoveryStage::Ended { started } => started >= PODS_AFTER_RECOVERY_MIN,
        }
    }

    /// A member's directory is gone and it has not been replaced yet.
    fn is_member_replacement_pending(&self) -> bool {
        self.wiped > 0
            && (self.world.oracle.lock().replacement.is_some() || self.observer.is_voter_missing())
    }

    /// Allows the node to stop because of its disk.
    fn allow_disk_failure_exit(&mut self, node: u64) {
        self.exit_allowed_until.insert(node, Duration::MAX);
        self.failing_disks.insert(node);
    }

    /// Takes hosts down at the same instant.
    fn crash_hosts(&mut self, nodes: &[u64], ending: HostCrashKind) {
        let all = self.world.scenario.nodes.clone();
        let up = self.running_nodes();
        let nodes: Vec<u64> = nodes.iter().copied().filter(|id| up.contains(id)).collect();
        for id in &nodes {
            // Cut the links first: dropping the runtime would still send closing packets, in an order that depends on a
            // process-wide Tokio counter. The disk goes next, so that writes during the shutdown are lost.
            let cut = links::links_between(&[*id], &all);
            self.links.cut(&self.sim, &cut);
            self.down.insert(*id, cut);
            let machine = self.world.host(*id);
            match ending {
                HostCrashKind::Killed => machine.kill(),
                HostCrashKind::PowerLost => {
                    self.stats.power_losses += 1;
                    machine.power_off();
                }
                HostCrashKind::Wiped => {
                    self.wiped += 1;
                    machine.replace_with_empty_disk(self.world.scenario.seed);
                    machine.disk().set_latency(self.world.scenario.disk);
                }
            }
        }
        for id in nodes {
            self.sim.crash(common::host_name(id));
        }
    }

    /// Brings hosts up, and starts their nodes.
    fn start_nodes(&mut self, nodes: &[u64]) {
        for id in nodes {
            if let Some(cut) = self.down.remove(id) {
                if !self.failing_disks.contains(id) {
                    self.exit_allowed_until.remove(id);
                }
                self.links.reconnect(&self.sim, &cut);
                self.sim.bounce(common::host_name(*id));
            }
        }
    }
}
