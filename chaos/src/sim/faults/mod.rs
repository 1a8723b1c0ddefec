//! The simulation's fault injector: starts and ends faults, which may overlap, on a schedule chosen by the seed.

pub(super) mod kinds;

use std::time::Duration;

use anyhow::{Result, ensure};
use raft_store::env::sim::Latency;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::SimulationRun;
use super::common::derive_seed;
use super::links::DirectedLinks;
use super::net::LinkConditions;
use super::replacement::MemberReplacement;
use kinds::FaultKind;

/// Maximum number of concurrent faults.
const ACTIVE_FAULTS_MAX: usize = 3;
/// The duration of a period with faults, in milliseconds.
const FAULT_PERIOD_RANGE_MS: (u64, u64) = (5_000, 15_000);
/// The duration of the quiet period after it.
const QUIET_PERIOD_RANGE_MS: (u64, u64) = (500, 3_000);
/// The time within which a node must notice a disk failure, including a hung sync.
const DISK_FAULT_DETECTION_TIMEOUT: Duration = Duration::from_secs(13);
/// The delay before a stopped node is restarted, in milliseconds.
const RESTART_DELAY_MS: (u64, u64) = (200, 1_500);

pub(super) struct FaultInjector {
    random: StdRng,
    active: Vec<ActiveFault>,
    next_at: Duration,
    /// From then on no fault starts until all have ended, so that every run has healthy periods.
    quiet_period_at: Duration,
    /// The next node that votes for another loses its power.
    cut_next_voter: bool,
}

/// A fault that lasts.
struct ActiveFault {
    kind: FaultKind,
    until: Duration,
    undo: FaultUndoAction,
}

/// How to end a fault.
enum FaultUndoAction {
    /// The nodes start.
    StartNodes(Vec<u64>),
    /// The host loses power, and starts again at once.
    PowerCycle(u64),
    /// The links are restored.
    Reconnect(DirectedLinks),
    /// The disk works again.
    HealDisk(u64),
    /// The network conditions return to normal.
    ResetNetwork(Vec<u64>),
    /// The disk's speed and the network conditions return to normal.
    ResetDiskAndNetwork(u64),
    /// The member whose directory is gone is replaced.
    ReplaceMember(u64),
    /// All wall clocks are set back by so many milliseconds.
    RewindClocks(i64),
    /// Nothing has to be done.
    Nothing,
}

impl FaultInjector {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(derive_seed(seed, u64::MAX, 1)),
            active: Vec::new(),
            next_at: Duration::ZERO,
            quiet_period_at: Duration::ZERO,
            cut_next_voter: false,
        }
    }

    /// Ends expired faults and starts the next one.
    pub(super) fn step(&mut self, run: &mut SimulationRun<'_>) -> Result<()> {
        self.end_expired_faults(run)?;
        let now = run.sim.elapsed();
        self.cut_power_after_granted_vote(run);
        if self.quiet_period_at.is_zero() {
            self.quiet_period_at =
                now + self.random_duration(FAULT_PERIOD_RANGE_MS.0, FAULT_PERIOD_RANGE_MS.1);
        }
        if now >= self.quiet_period_at {
            if self.active.is_empty() {
                self.next_at =
                    now + self.random_duration(QUIET_PERIOD_RANGE_MS.0, QUIET_PERIOD_RANGE_MS.1);
                self.quiet_period_at = self.next_at
                    + self.random_duration(FAULT_PERIOD_RANGE_MS.0, FAULT_PERIOD_RANGE_MS.1);
            }
        } else if now >= self.next_at {
            if self.active.len() < ACTIVE_FAULTS_MAX
                && let Some(kind) = run.world.scenario.kinds.choose(&mut self.random).copied()
            {
                self.start_fault(run, kind);
            }
            let (from, to) = run.world.scenario.pause_ms;
            self.next_at = now + self.random_duration(from, to);
        }
        Ok(())
    }

    /// If that fault is active, cuts the power to the node that has just granted a vote.
    fn cut_power_after_granted_vote(&mut self, run: &mut SimulationRun<'_>) {
        if !self.cut_next_voter {
            return;
        }
        if let Some(voter) = run.observer.node_that_just_voted() {
            self.cut_next_voter = false;
            run.crash_hosts(&[voter], super::HostCrashKind::PowerLost);
            run.trace_event(&format!("node {voter} has voted, and loses its power"));
            let until = run.sim.elapsed() + self.random_duration(20, 400);
            self.active.push(ActiveFault {
                kind: FaultKind::VoterPowerLoss,
                until,
                undo: FaultUndoAction::StartNodes(vec![voter]),
            });
        }
    }

    /// Ends expired faults, and restarts nodes that stopped by themselves.
    pub(super) fn end_expired_faults(&mut self, run: &mut SimulationRun<'_>) -> Result<()> {
        let now = run.sim.elapsed();
        for over in self.active.extract_if(.., |active| active.until <= now) {
            undo_fault(run, &over);
        }
        self.restart_disk_failed_nodes(run)
    }

    /// Ends all faults and starts all nodes.
    pub(super) fn heal(&mut self, run: &mut SimulationRun<'_>) -> Result<()> {
        self.cut_next_voter = false;
        for over in self.active.drain(..) {
            undo_fault(run, &over);
        }
        for id in run.world.scenario.nodes.clone() {
            heal_disk(run, id);
        }
        self.restart_disk_failed_nodes(run)
    }

    /// Restarts nodes that stopped after a disk failure, as a supervisor would. Any other stop is a violation.
    fn restart_disk_failed_nodes(&mut self, run: &mut SimulationRun<'_>) -> Result<()> {
        let ended: Vec<(u64, String)> = run
            .world
            .hosts()
            .filter_map(|(id, machine)| Some((id, machine.exit_reason()?)))
            .collect();
        for (id, reason) in ended {
            run.trace_event(&format!("node {id} has stopped: {reason}"));
            ensure!(
                run.exit_allowed_until
                    .get(&id)
                    .is_some_and(|until| run.sim.elapsed() <= *until),
                "node {id} stopped by itself, though nothing was wrong with its disk: {reason}"
            );
            run.stats.disk_failure_exits += 1;
            run.crash_hosts(&[id], super::HostCrashKind::Killed);
            let until =
                run.sim.elapsed() + self.random_duration(RESTART_DELAY_MS.0, RESTART_DELAY_MS.1);
            self.active.push(ActiveFault {
                kind: FaultKind::Crash,
                until,
                undo: FaultUndoAction::StartNodes(vec![id]),
            });
        }
        Ok(())
    }

    fn start_fault(&mut self, run: &mut SimulationRun<'_>, kind: FaultKind) {
        let Some((lasts, nodes, undo)) = self.inject(run, kind) else {
            return;
        };
        if !kind.is_disk_error() {
            run.stats.count_fault(kind);
        }
        run.trace_event(&format!("{kind} of {nodes:?} for {lasts:?}"));
        self.active.push(ActiveFault {
            kind,
            until: run.sim.elapsed() + lasts,
            undo,
        });
    }

    /// Injects a fault. Returns its duration, its targets and how to end it; `None` if there is no target.
    fn inject(
        &mut self,
        run: &mut SimulationRun<'_>,
        kind: FaultKind,
    ) -> Option<(Duration, Vec<u64>, FaultUndoAction)> {
        let all = run.world.scenario.nodes.clone();
        let up = run.running_nodes();
        let one = *up.choose(&mut self.random)?;
        let leader = run.world.newest_known_leader().filter(|id| up.contains(id));
        let lasts = |this: &mut Self, from, to| this.random_duration(from, to);
        Some(match kind {
            FaultKind::Crash | FaultKind::LeaderCrash => {
                let victim = if kind == FaultKind::Crash {
                    one
                } else {
                    leader?
                };
                run.crash_hosts(&[victim], super::HostCrashKind::Killed);
                let lasts = lasts(self, 100, 3_000);
                (
                    lasts,
                    vec![victim],
                    FaultUndoAction::StartNodes(vec![victim]),
                )
            }
            FaultKind::FollowersCrash => {
                let leader = leader?;
                let victims: Vec<u64> = up.into_iter().filter(|id| *id != leader).collect();
                run.crash_hosts(&victims, super::HostCrashKind::Killed);
                let lasts = lasts(self, 4_000, 7_000);
                (lasts, victims.clone(), FaultUndoAction::StartNodes(victims))
            }
            FaultKind::PowerLoss | FaultKind::PowerLossOfAll => {
                let victims: Vec<u64> = if kind == FaultKind::PowerLoss {
                    let count = self.random.random_range(1..=up.len());
                    up.sample(&mut self.random, count).copied().collect()
                } else {
                    up
                };
                run.crash_hosts(&victims, super::HostCrashKind::PowerLost);
                let lasts = lasts(self, 100, 2_000);
                (lasts, victims.clone(), FaultUndoAction::StartNodes(victims))
            }
            FaultKind::VoterPowerLoss => {
                let leader = leader?;
                run.crash_hosts(&[leader], super::HostCrashKind::Killed);
                self.cut_next_voter = true;
                let lasts = lasts(self, 500, 3_000);
                (
                    lasts,
                    vec![leader],
                    FaultUndoAction::StartNodes(vec![leader]),
                )
            }
            FaultKind::LeaderPowerCycle => {
                let leader = leader?;
                // No sync that begins now ends before the power loss.
                let lasts = lasts(self, 30, 150);
                run.world.host(leader).disk().set_latency(Latency {
                    sync: (lasts, lasts * 2),
                    ..run.world.scenario.disk
                });
                (lasts, vec![leader], FaultUndoAction::PowerCycle(leader))
            }
            FaultKind::LongAbsence => {
                run.crash_hosts(&[one], super::HostCrashKind::Killed);
                let lasts = lasts(self, 6_000, 15_000);
                (lasts, vec![one], FaultUndoAction::StartNodes(vec![one]))
            }
            FaultKind::NewDisk => {
                if run.wiped > 0 || up.len() < all.len() {
                    return None;
                }
                run.crash_hosts(&[one], super::HostCrashKind::Wiped);
                run.start_nodes(&[one]);
                let lasts = lasts(self, 1_000, 6_000);
                (lasts, vec![one], FaultUndoAction::ReplaceMember(one))
            }
            _ => return self.inject_without_stopping_node(run, kind, one, leader),
        })
    }

    /// Injects the faults that stop no node.
    fn inject_without_stopping_node(
        &mut self,
        run: &mut SimulationRun<'_>,
        kind: FaultKind,
        one: u64,
        leader: Option<u64>,
    ) -> Option<(Duration, Vec<u64>, FaultUndoAction)> {
        let all = run.world.scenario.nodes.clone();
        let others =
            |id: u64| -> Vec<u64> { all.iter().copied().filter(|other| *other != id).collect() };
        let is_disk = matches!(
            kind,
            FaultKind::WriteError
                | FaultKind::ShortWrite
                | FaultKind::SyncError
                | FaultKind::DiskFull
                | FaultKind::SlowSync
                | FaultKind::SlowNode
        );
        let is_weather = matches!(
            kind,
            FaultKind::Loss
                | FaultKind::Duplication
                | FaultKind::Reordering
                | FaultKind::Break
                | FaultKind::Delay
                | FaultKind::Stall
                | FaultKind::SlowNode
        );
        // Two faults on one target would both end with the first.
        let taken = self.active.iter().any(|active| match &active.undo {
            FaultUndoAction::HealDisk(node) => is_disk && *node == one,
            FaultUndoAction::ResetDiskAndNetwork(node) => is_weather || is_disk && *node == one,
            FaultUndoAction::ResetNetwork(_) => is_weather,
            _ => false,
        });
        if taken {
            return None;
        }
        let disk = run.world.host(one).disk();
        let short = self.random_duration(300, 3_000);
        let long = self.random_duration(1_000, 6_000);
        Some(match kind {
            FaultKind::WriteError
            | FaultKind::ShortWrite
            | FaultKind::SyncError
            | FaultKind::DiskFull => {
                run.allow_disk_failure_exit(one);
                let count = self.random.random_range(1..=3);
                match kind {
                    FaultKind::WriteError => disk.fail_writes(count),
                    FaultKind::ShortWrite => disk.tear_writes(count),
                    FaultKind::SyncError => disk.fail_syncs(count),
                    _ => disk.set_capacity(Some(disk.used() + self.random.random_range(0..4_096))),
                }
                (long, vec![one], FaultUndoAction::HealDisk(one))
            }
            FaultKind::SlowSync => {
                run.allow_disk_failure_exit(one);
                disk.set_latency(Latency {
                    sync: (
                        Duration::from_millis(200),
                        self.random_duration(500, 12_000),
                    ),
                    ..run.world.scenario.disk
                });
                (long, vec![one], FaultUndoAction::HealDisk(one))
            }
            FaultKind::SlowNode => {
                let slow = self.random_duration(20, 120);
                disk.set_latency(Latency {
                    write: (Duration::ZERO, slow / 4),
                    sync: (Duration::ZERO, slow),
                });
                let conditions = LinkConditions {
                    delay: slow,
                    ..LinkConditions::default()
                };
                run.world.net_state.set_link_conditions(one, conditions);
                (long, vec![one], FaultUndoAction::ResetDiskAndNetwork(one))
            }
            FaultKind::Isolated | FaultKind::LeaderIsolated => {
                let victim = if kind == FaultKind::Isolated {
                    one
                } else {
                    leader?
                };
                inject_link_cut(
                    run,
                    long,
                    vec![victim],
                    super::links::links_between(&[victim], &others(victim)),
                )
            }
            FaultKind::Split => {
                let size = self.random.random_range(1..all.len());
                let half: Vec<u64> = all.sample(&mut self.random, size).copied().collect();
                let rest: Vec<u64> = all
                    .iter()
                    .copied()
                    .filter(|id| !half.contains(id))
                    .collect();
                inject_link_cut(
                    run,
                    long,
                    half.clone(),
                    super::links::links_between(&half, &rest),
                )
            }
            FaultKind::OneWay => {
                let victim = if self.random.random_bool(0.5) {
                    leader?
                } else {
                    one
                };
                let rest = others(victim);
                let directions = if self.random.random_bool(0.5) {
                    super::links::one_way_links(&[victim], &rest)
                } else {
                    super::links::one_way_links(&rest, &[victim])
                };
                inject_link_cut(run, long, vec![victim], directions)
            }
            FaultKind::AroundLeader => {
                // The leader reaches all but one, which reaches all but the leader.
                let leader = leader?;
                let other = *others(leader).choose(&mut self.random)?;
                inject_link_cut(
                    run,
                    long,
                    vec![leader, other],
                    super::links::links_between(&[leader], &[other]),
                )
            }
            FaultKind::Loss
            | FaultKind::Duplication
            | FaultKind::Reordering
            | FaultKind::Break
            | FaultKind::Delay => {
                let rate = self.random.random_range(10..250);
                let mut conditions = LinkConditions::default();
                match kind {
                    FaultKind::Loss => conditions.drop_per_mille = rate / 2,
                    FaultKind::Duplication => conditions.duplicate_per_mille = rate * 2,
                    FaultKind::Reordering => conditions.reorder_per_mille = rate,
                    FaultKind::Break => conditions.reset_per_mille = rate / 5,
                    _ => conditions.delay = self.random_duration(5, 150),
                }
                for id in &all {
                    run.world.net_state.set_link_conditions(*id, conditions);
                }
                (long, all.clone(), FaultUndoAction::ResetNetwork(all))
            }
            FaultKind::Stall => {
                let conditions = LinkConditions {
                    stalled: true,
                    ..LinkConditions::default()
                };
                run.world.net_state.set_link_conditions(one, conditions);
                (short, vec![one], FaultUndoAction::ResetNetwork(vec![one]))
            }
            FaultKind::WallClock => {
                let by_s: i64 = *[-3, 5, 70, -4_000, 40_000_000, -2_000_000_000, 2_000_000_000]
                    .choose(&mut self.random)?;
                run.world.host(one).shift_wall_clock(by_s * 1_000);
                (Duration::ZERO, vec![one], FaultUndoAction::Nothing)
            }
            FaultKind::AllWallClocks => {
                let by_s: i64 = *[70, 31_536_000, -31_536_000].choose(&mut self.random)?;
                for (_, machine) in run.world.hosts() {
                    machine.shift_wall_clock(by_s * 1_000);
                }
                (long, all, FaultUndoAction::RewindClocks(by_s * 1_000))
            }
            _ => return None,
        })
    }

    fn random_duration(&mut self, from_ms: u64, to_ms: u64) -> Duration {
        Duration::from_millis(self.random.random_range(from_ms..to_ms))
    }
}

fn inject_link_cut(
    run: &mut SimulationRun<'_>,
    lasts: Duration,
    nodes: Vec<u64>,
    cut: DirectedLinks,
) -> (Duration, Vec<u64>, FaultUndoAction) {
    run.links.cut(&run.sim, &cut);
    (lasts, nodes, FaultUndoAction::Reconnect(cut))
}

fn undo_fault(run: &mut SimulationRun<'_>, over: &ActiveFault) {
    let ActiveFault { kind, undo, .. } = over;
    match undo {
        FaultUndoAction::Nothing => return,
        FaultUndoAction::StartNodes(nodes) => run.start_nodes(nodes),
        FaultUndoAction::PowerCycle(node) => {
            run.world
                .host(*node)
                .disk()
                .set_latency(run.world.scenario.disk);
            run.crash_hosts(&[*node], super::HostCrashKind::PowerLost);
            run.start_nodes(&[*node]);
        }
        FaultUndoAction::Reconnect(cut) => run.links.reconnect(&run.sim, cut),
        FaultUndoAction::HealDisk(node) => {
            if kind.is_disk_error() && run.world.host(*node).disk().take_injected_error() {
                run.stats.count_fault(*kind);
            }
            heal_disk(run, *node);
        }
        FaultUndoAction::ResetDiskAndNetwork(node) => {
            heal_disk(run, *node);
            run.world
                .net_state
                .set_link_conditions(*node, LinkConditions::default());
        }
        FaultUndoAction::ResetNetwork(nodes) => {
            for node in nodes {
                run.world
                    .net_state
                    .set_link_conditions(*node, LinkConditions::default());
            }
        }
        FaultUndoAction::RewindClocks(by_ms) => {
            for (_, machine) in run.world.hosts() {
                machine.shift_wall_clock(-by_ms);
            }
        }
        FaultUndoAction::ReplaceMember(node) => {
            run.world.oracle.lock().replacement = Some(MemberReplacement::new(*node));
        }
    }
    run.trace_event(&format!("{kind} is over"));
}

/// Restores a disk's normal behaviour and speed. Lost data stays lost.
fn heal_disk(run: &mut SimulationRun<'_>, node: u64) {
    run.failing_disks.remove(&node);
    let now = run.sim.elapsed();
    if let Some(until) = run.exit_allowed_until.get_mut(&node) {
        *until = (*until).min(now + DISK_FAULT_DETECTION_TIMEOUT);
    }
    let disk = run.world.host(node).disk();
    disk.fail_writes(0);
    disk.tear_writes(0);
    disk.fail_syncs(0);
    disk.set_capacity(None);
    disk.set_latency(run.world.scenario.disk);
}
