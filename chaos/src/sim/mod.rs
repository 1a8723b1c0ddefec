//! Deterministic simulation of a cluster: the real replica, allocator, batcher and log run in one thread, on a
//! simulated network and simulated disks.
//!
//! A seed determines the number of nodes, their speed, the workload and the faults, so the same seed gives the same
//! trace. The invariants are checked after every step. At the end all faults are removed, the nodes must converge and
//! serve requests within a minute, and the recorded client history is checked.

mod clients;
mod common;
mod faults;
mod final_state;
mod ledger;
mod links;
mod net;
mod observe;
mod operator;
mod oracle;
mod plan;
mod replacement;
mod restore;
mod stats;
mod trace;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use raft_store::Runtime;
use raft_store::env::sim::Latency;

use crate::checkers;
use crate::history::{Line, What};
use faults::Faults;
pub use faults::kinds::Kind;
use ledger::Recovery;
use links::{Cut, Links};
use observe::Observer;
use oracle::Oracle;
pub use plan::Plan;
use stats::Leaderships;
pub use stats::Stats;
pub use trace::Trace;
use world::World;

/// The deadline for the cluster to form and the pools to be created.
const FORM_WITHIN: Duration = Duration::from_secs(30);
/// The deadline for the nodes to converge after the last fault.
const CONVERGE_WITHIN: Duration = Duration::from_mins(1);
/// The duration of the load after the last fault.
const QUIET: Duration = Duration::from_secs(2);
/// A run continues without faults until this many claims have succeeded, so that it tests enough.
const CLAIMS_MIN: u64 = 100;
/// The same for a restored cluster, in pods that start after the recovery.
const PODS_MIN: u64 = 20;
/// A sync of a slow disk: longer than a follower waits for its leader.
const SLOW_SYNC: (Duration, Duration) = (Duration::from_millis(700), Duration::from_millis(900));

/// The result of a successful run.
#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    /// All that happened, in order.
    pub trace: Trace,
    /// Its statistics.
    pub figures: Stats,
    /// The clients' requests and responses.
    pub history: Vec<Line>,
}

/// Why a run failed, with what had happened until then.
#[derive(Debug)]
pub struct Failure {
    /// The violation.
    pub error: anyhow::Error,
    /// All that happened, in order.
    pub trace: Trace,
}

/// Runs a simulation.
///
/// # Errors
/// An invariant was violated, a node did not recover, or the history failed a check.
pub fn run(plan: &Plan) -> Result<Outcome, Failure> {
    seeded(plan, |run| {
        let mut faults = Faults::new(run.world.plan.seed);
        run.suffer(&mut faults, run.world.plan.duration)?;
        run.end(&mut faults)?;
        if run.world.plan.backup_at.is_some() {
            run.restore()?;
        }
        Ok(())
    })
}

/// Runs a simulation in which each follower's sync takes as long as an election. The healthy leader must keep its
/// leadership.
///
/// # Errors
/// Another leadership began, or something that [`run`] would not accept.
pub fn run_with_slow_followers(plan: &Plan) -> Result<Outcome, Failure> {
    seeded(plan, |run| {
        let leader = run.world.leader().context("somebody leads")?;
        let leaderships = run.leaderships.count();
        let slow = Latency {
            sync: SLOW_SYNC,
            ..run.world.plan.disk
        };
        for (id, machine) in run.world.machines().filter(|(id, _)| *id != leader) {
            machine.disk().set_latency(slow);
            run.note(&format!("the disk of node {id} is slow"));
        }
        run.steps(run.world.plan.duration)?;
        ensure!(
            run.leaderships.count() == leaderships,
            "another leadership began, although the leader was well"
        );
        let mut faults = Faults::new(run.world.plan.seed);
        run.end(&mut faults)
    })
}

fn seeded(plan: &Plan, live: impl FnOnce(&mut Run<'_>) -> Result<()>) -> Result<Outcome, Failure> {
    Runtime::seed_thread(plan.seed);
    let mut run = Run::new(plan.clone());
    let lived = run
        .form()
        .and_then(|()| live(&mut run))
        .with_context(|| format!("seed {}", plan.seed));
    let outcome = run.outcome();
    Runtime::unseed_thread();
    match lived {
        Ok(()) => Ok(outcome),
        Err(error) => Err(Failure {
            error,
            trace: outcome.trace,
        }),
    }
}

/// How a host goes down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ending {
    Killed,
    PowerLost,
    Wiped,
}

/// A run under way.
struct Run<'a> {
    sim: turmoil::Sim<'a>,
    world: World,
    links: Links,
    looks: Observer,
    leaderships: Leaderships,
    figures: Stats,
    /// The hosts that are down, each with the links that are blocked for it.
    down: BTreeMap<u64, Cut>,
    /// The nodes that had a disk failure since their last start, and until when they may stop because of it.
    blamed: BTreeMap<u64, Duration>,
    /// The nodes whose disk fails them now.
    broken: BTreeSet<u64>,
    /// The number of hosts that got an empty disk.
    wiped: u64,
    /// For how long the lost cluster ran, if this one was restored from it.
    clock_before: Duration,
}

impl Run<'_> {
    fn new(plan: Plan) -> Self {
        let (shortest, longest) = plan.message;
        let mut sim = turmoil::Builder::new()
            .rng_seed(plan.seed)
            .tick_duration(plan.tick)
            .min_message_latency(shortest)
            .max_message_latency(longest)
            .simulation_duration(Duration::from_hours(24))
            .build();
        let world = World::new(plan);
        for (id, machine) in world.machines() {
            machine.disk().set_latency(world.plan.disk);
            world.host(&mut sim, id);
        }
        Self {
            sim,
            looks: Observer::new(world.plan.seed),
            world,
            links: Links::default(),
            leaderships: Leaderships::default(),
            figures: Stats::default(),
            down: BTreeMap::new(),
            blamed: BTreeMap::new(),
            broken: BTreeSet::new(),
            wiped: 0,
            clock_before: Duration::ZERO,
        }
    }

    /// The nodes find each other, and the clients make their pools.
    fn form(&mut self) -> Result<()> {
        let what = What::Run {
            format: 1,
            seed: self.world.plan.seed,
            nodes: self.world.plan.nodes.clone(),
            pools: clients::pools::facts(),
        };
        self.world.oracle.lock().history.note(0, what);
        self.until("the clients have their pools", FORM_WITHIN, |world| {
            world.oracle.lock().have_pools
        })
    }

    /// Advances by one tick, and observes every node.
    fn step(&mut self) -> Result<()> {
        self.sim.step().map_err(|error| anyhow!("{error}"))?;
        self.look()
    }

    /// Faults come and go for so long.
    fn suffer(&mut self, faults: &mut Faults, time: Duration) -> Result<()> {
        let end = self.sim.elapsed() + time;
        while self.sim.elapsed() < end {
            faults.step(self)?;
            self.step()?;
        }
        Ok(())
    }

    fn steps(&mut self, time: Duration) -> Result<()> {
        let end = self.sim.elapsed() + time;
        while self.sim.elapsed() < end {
            self.step()?;
        }
        Ok(())
    }

    fn until(
        &mut self,
        what: &str,
        within: Duration,
        holds: impl Fn(&World) -> bool,
    ) -> Result<()> {
        let end = self.sim.elapsed() + within;
        while !holds(&self.world) {
            ensure!(
                self.sim.elapsed() < end,
                "not within {within:?}: {what}: {}",
                self.world.describe()
            );
            self.step()?;
        }
        Ok(())
    }

    /// Removes all faults, runs some more load, and checks that the nodes converge and the history is valid.
    fn end(&mut self, faults: &mut Faults) -> Result<()> {
        self.note("all is healed");
        faults.heal(self)?;
        // A node that waits for a sync of before, or that found its disk broken, stops now and is started again.
        let end = self.sim.elapsed() + CONVERGE_WITHIN;
        let quiet = self.sim.elapsed() + QUIET;
        while self.sim.elapsed() < quiet
            || !self.world.all_serve()
            || self.is_replacing()
            || !self.has_worked()
        {
            ensure!(
                self.sim.elapsed() < end,
                "not within {CONVERGE_WITHIN:?} after all was healed: all nodes serve and agree, and {CLAIMS_MIN} claims \
                 have got a block: {}",
                self.world.describe()
            );
            faults.end_over(self)?;
            self.step()?;
        }
        self.world.oracle.lock().closed = true;
        let end = self.sim.elapsed() + CONVERGE_WITHIN;
        let quiet = self.sim.elapsed() + QUIET;
        while self.sim.elapsed() < quiet || !self.world.has_converged() {
            ensure!(
                self.sim.elapsed() < end,
                "not within {CONVERGE_WITHIN:?} after the last request: the nodes agree: {}",
                self.world.describe()
            );
            faults.end_over(self)?;
            self.step()?;
        }
        self.world.verify()?;
        for (_, replica) in self.world.replicas() {
            final_state::pods_check(&replica, &self.world.oracle.lock().ledger)?;
        }
        if self.world.oracle.lock().is_restored() {
            return Ok(());
        }
        self.world.oracle.lock().invariants.settle_all()?;
        self.note_last()
    }

    /// Adds each node's final state to the history, and checks the whole history.
    fn note_last(&self) -> Result<()> {
        let at = u64::try_from(self.sim.elapsed().as_micros())?;
        for (node, replica) in self.world.replicas() {
            let (revision, claims) = final_state::claims(&replica)?;
            let digest = final_state::digest(node, revision, &replica)?;
            let claims = What::Claims {
                node,
                revision,
                claims,
            };
            let oracle = self.world.oracle.lock();
            oracle.history.note(at, claims);
            oracle.history.note(at, digest);
        }
        let verdict = checkers::check(&self.world.oracle.lock().history.lines());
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

    fn outcome(&self) -> Outcome {
        let oracle = self.world.oracle.lock();
        let frames = self.world.air.frames();
        let figures = Stats {
            elections: self.leaderships.count(),
            frames: (frames.lost, frames.twice, frames.late),
            acknowledged: oracle.acknowledged,
            claims: oracle.claims,
            plan_changes: oracle.plan_changes,
            unanswered: (oracle.unknown, oracle.not_proposed),
            ..self.figures.clone()
        };
        Outcome {
            trace: oracle.trace.clone(),
            figures,
            history: oracle.history.lines(),
        }
    }

    fn note(&self, what: &str) {
        self.world
            .oracle
            .lock()
            .trace
            .event(self.sim.elapsed(), what);
    }

    /// The nodes whose hosts are up.
    fn up(&self) -> Vec<u64> {
        let nodes = self.world.plan.nodes.iter().copied();
        nodes.filter(|id| !self.down.contains_key(id)).collect()
    }

    /// The clients have asked enough, and the backup was taken if one is planned.
    fn has_worked(&self) -> bool {
        let oracle = self.world.oracle.lock();
        match oracle.ledger.recovery {
            Recovery::None => {
                oracle.claims >= CLAIMS_MIN
                    && oracle.backup.is_some() == self.world.plan.backup_at.is_some()
            }
            Recovery::Running | Recovery::Ending => false,
            Recovery::Ended { started } => started >= PODS_MIN,
        }
    }

    /// A member's directory is gone and it has not been replaced yet.
    fn is_replacing(&self) -> bool {
        self.wiped > 0 && (self.world.oracle.lock().order.is_some() || self.looks.misses_a_member())
    }

    /// Allows the node to stop because of its disk.
    fn blame(&mut self, node: u64) {
        self.blamed.insert(node, Duration::MAX);
        self.broken.insert(node);
    }

    /// Takes hosts down at the same instant.
    fn take_down(&mut self, nodes: &[u64], ending: Ending) {
        let all = self.world.plan.nodes.clone();
        let up = self.up();
        let nodes: Vec<u64> = nodes.iter().copied().filter(|id| up.contains(id)).collect();
        for id in &nodes {
            // A machine without power says nothing: without this, what is dropped with the runtime would still send
            // its farewells, in an order that Tokio takes from a counter of the process. The disk goes before the
            // process for the same reason: what it would write on its way down must not count.
            let cut = links::between(&[*id], &all);
            self.links.cut(&self.sim, &cut);
            self.down.insert(*id, cut);
            let machine = self.world.machine(*id);
            match ending {
                Ending::Killed => machine.kill(),
                Ending::PowerLost => {
                    self.figures.power_losses += 1;
                    machine.power_off();
                }
                Ending::Wiped => {
                    self.wiped += 1;
                    machine.wipe(self.world.plan.seed);
                    machine.disk().set_latency(self.world.plan.disk);
                }
            }
        }
        for id in nodes {
            self.sim.crash(common::host_name(id));
        }
    }

    /// Brings hosts up, and starts their nodes.
    fn start(&mut self, nodes: &[u64]) {
        for id in nodes {
            if let Some(cut) = self.down.remove(id) {
                if !self.broken.contains(id) {
                    self.blamed.remove(id);
                }
                self.links.mend(&self.sim, &cut);
                self.sim.bounce(common::host_name(*id));
            }
        }
    }
}
