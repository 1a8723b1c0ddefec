//! The kinds of faults that are injected into real daemons, and the code that runs them.
//!
//! Each fault is started, maintained for a while and then removed; the history records its start and end. After every
//! fault, common code waits for the nodes to recover and checks that they do.

mod absence;
mod clocks;
mod disks;
mod kills;
mod network;
mod partitions;
mod pauses;
mod restarts;
mod schedule;

use std::time::Duration;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use tokio::time::{Instant, sleep};

use super::cluster::Cluster;
use super::leaders::LeaderTracker;
use super::proxy::FaultProxy;
use super::recorder::{RunRecorder, format_seconds};
use crate::history::{FaultStage, HistoryEvent};
pub(super) use schedule::FaultSchedule;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum FaultKind {
    /// Kill one node with SIGKILL
    KillOne,
    /// Kill the leader with SIGKILL
    KillLeader,
    /// Kill enough nodes to lose the quorum
    KillQuorum,
    /// Kill all nodes
    KillAll,
    /// Suspend one node, and resume it later
    PauseOne,
    /// Suspend the leader, and resume it later
    PauseLeader,
    /// Isolate one node from its peers, and sometimes from clients too
    IsolateOne,
    /// Isolate the leader from its peers, and sometimes from clients too
    IsolateLeader,
    /// Partition the nodes into a majority and a minority
    Split,
    /// Drop one node's incoming traffic
    OneWayIn,
    /// Drop one node's outgoing traffic
    OneWayOut,
    /// Partition the nodes into overlapping majorities
    Bridge,
    /// Leave the leader one follower short of a quorum, while a majority stays connected; of five nodes, kill one
    StrandLeader,
    /// Delay the traffic between nodes
    SlowNetwork,
    /// Stall one direction of the traffic between nodes for seconds
    StalledNetwork,
    /// Repeatedly close the connections between nodes
    ClosedConnections,
    /// Fill one node's file system
    FullDisk,
    /// Make every sync of one node fail
    FailingFsync,
    /// Delay every sync of one node by up to 3 s
    SlowFsync,
    /// Cut the power to one node's disk
    PowerLossOne,
    /// Cut the power to all disks at once
    PowerLossAll,
    /// Set a wall clock years ahead for some seconds
    ClockForward,
    /// Set a wall clock years back for some seconds
    ClockBack,
    /// Make wall clocks jump by years every second
    ClockSteps,
    /// Restart each node gracefully, one at a time
    RollingRestart,
    /// Keep one node down until it needs a snapshot to catch up
    LongAbsence,
}

impl FaultKind {
    /// The fault's name on the command line and in the history.
    pub fn name(self) -> String {
        let value = self.to_possible_value();
        value.map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

/// The deadline for service to resume after a fault.
const WRITES_RESUME_TIMEOUT: Duration = Duration::from_secs(20);
/// The polling interval while waiting for that.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The cluster and environment into which faults are injected.
pub(super) struct Testbed {
    pub(super) cluster: Cluster,
    pub(super) leaders: LeaderTracker,
    pub(super) proxy: FaultProxy,
    pub(super) recorder: RunRecorder,
    pub(super) random: StdRng,
    /// The active fault.
    active_fault: Option<ActiveFault>,
}

struct ActiveFault {
    kind: FaultKind,
    nodes: Vec<u64>,
}

impl Testbed {
    pub(super) fn new(
        cluster: Cluster,
        leaders: LeaderTracker,
        proxy: FaultProxy,
        recorder: RunRecorder,
        random: StdRng,
    ) -> Self {
        Self {
            cluster,
            leaders,
            proxy,
            recorder,
            random,
            active_fault: None,
        }
    }

    /// Runs one fault, and waits until all nodes are ready and a write succeeds.
    ///
    /// # Errors
    /// The fault could not be injected, or a node did not recover.
    pub(super) async fn inject_and_await_recovery(&mut self, kind: FaultKind) -> Result<()> {
        // The next fault's target must still be running.
        self.cluster
            .report_and_restart_exited("while nothing was broken")
            .await?;
        let begun = self.recorder.now_us();
        match kind {
            FaultKind::KillOne
            | FaultKind::KillLeader
            | FaultKind::KillQuorum
            | FaultKind::KillAll => {
                kills::kill_and_restart_nodes(self, kind).await?;
            }
            FaultKind::PauseOne | FaultKind::PauseLeader => {
                pauses::pause_and_resume_node(self, kind).await?;
            }
            FaultKind::IsolateOne
            | FaultKind::IsolateLeader
            | FaultKind::Split
            | FaultKind::OneWayIn
            | FaultKind::OneWayOut
            | FaultKind::Bridge => partitions::inject_partition(self, kind).await?,
            FaultKind::StrandLeader => partitions::strand_leader(self).await?,
            FaultKind::SlowNetwork | FaultKind::StalledNetwork | FaultKind::ClosedConnections => {
                network::inject_network_fault(self, kind).await?;
            }
            FaultKind::FullDisk => disks::inject_full_disk(self).await?,
            FaultKind::FailingFsync => disks::inject_failing_fsync(self).await?,
            FaultKind::SlowFsync => disks::inject_slow_fsync(self).await?,
            FaultKind::PowerLossOne | FaultKind::PowerLossAll => {
                disks::inject_power_loss(self, kind).await?;
            }
            FaultKind::ClockForward | FaultKind::ClockBack | FaultKind::ClockSteps => {
                clocks::inject_clock_skew(self, kind).await?;
            }
            FaultKind::RollingRestart => restarts::inject_rolling_restart(self).await?,
            FaultKind::LongAbsence => absence::inject_outage_past_log_purge(self).await?,
        }
        let whole = self.recorder.now_us();
        self.cluster.wait_until_all_ready(&kind.name()).await?;
        self.check_writes_resume(whole, kind).await;
        let back = self.recorder.now_us();
        self.recorder.print_progress(&format!(
            "  {} ended after {} s, recovered after {} s",
            kind.name(),
            format_seconds(whole - begun),
            format_seconds(back - begun)
        ));
        // Let the nodes finish recovering before the next fault.
        self.sleep_random_ms(700..1_500).await;
        Ok(())
    }

    /// Removes all faults at the end of the run.
    pub(super) async fn heal(&mut self) -> Result<()> {
        self.proxy.clear_faults();
        self.cluster.heal().await?;
        self.record_fault_end();
        Ok(())
    }

    /// Records the start of a fault. `how` adds detail for the log.
    fn record_fault_start(&mut self, kind: FaultKind, nodes: &[u64], how: &str) {
        self.recorder.record_event(HistoryEvent::Fault {
            kind: kind.name(),
            nodes: nodes.to_vec(),
            stage: FaultStage::Begins,
        });
        self.recorder
            .print_progress(&format!("{} of {nodes:?} {how}", kind.name()));
        self.active_fault = Some(ActiveFault {
            kind,
            nodes: nodes.to_vec(),
        });
    }

    /// Records the end of the active fault, if any.
    fn record_fault_end(&mut self) {
        if let Some(ActiveFault { kind, nodes }) = self.active_fault.take() {
            self.recorder.record_event(HistoryEvent::Fault {
                kind: kind.name(),
                nodes,
                stage: FaultStage::Ends,
            });
        }
    }

    /// Waits until a write that is sent from now on is acknowledged. Call it only while a majority is connected.
    async fn wait_for_next_write(&self) {
        let since = self.recorder.now_us();
        if let Some(served) = self.wait_for_write_since(since).await {
            let after = format_seconds(served - since);
            self.recorder
                .print_progress(&format!("  served again after {after} s"));
        } else {
            let what = format!(
                "no write was acknowledged for {WRITES_RESUME_TIMEOUT:?} though a majority is connected"
            );
            self.recorder.report_violation(&what);
        }
    }

    async fn check_writes_resume(&self, since: u64, kind: FaultKind) {
        if self.wait_for_write_since(since).await.is_none() {
            let what = format!(
                "no write was acknowledged for {WRITES_RESUME_TIMEOUT:?} though {} was over and all nodes are ready",
                kind.name()
            );
            self.recorder.report_violation(&what);
        }
    }

    async fn wait_for_write_since(&self, since: u64) -> Option<u64> {
        let until = Instant::now() + WRITES_RESUME_TIMEOUT;
        while Instant::now() < until {
            if let Some(at) = self.recorder.first_write_ack_since(since) {
                return Some(at);
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }

    /// Waits for a random number of milliseconds in the range.
    async fn sleep_random_ms(&mut self, ms: std::ops::Range<u64>) {
        sleep(Duration::from_millis(self.random.random_range(ms))).await;
    }

    /// Chooses `count` random nodes.
    fn random_nodes(&mut self, count: usize) -> Vec<u64> {
        let mut ids = self.cluster.ids();
        ids.shuffle(&mut self.random);
        ids.truncate(count);
        ids
    }

    fn random_node(&mut self) -> u64 {
        self.random_nodes(1)[0]
    }

    async fn wait_for_leader(&self) -> Result<u64> {
        let (leader, _) = self.leaders.wait_for_leader().await?;
        Ok(leader)
    }

    /// Chooses the leader half of the time, since faults affect it differently, and otherwise any node.
    async fn random_node_leader_biased(&mut self) -> Result<u64> {
        if self.random.random_bool(0.5) {
            self.wait_for_leader().await
        } else {
            Ok(self.random_node())
        }
    }

    fn nodes_other_than(&self, id: u64) -> Vec<u64> {
        let mut ids = self.cluster.ids();
        ids.retain(|other| *other != id);
        ids
    }

    /// Waits for a node to exit, and returns whether it did. Any status but the failure status is a violation.
    async fn wait_for_failure_exit(&mut self, id: u64, within: Duration) -> Result<bool> {
        ensure!(self.cluster.node(id).is_started(), "node {id} is started");
        let node = self.cluster.node_mut(id);
        let Some(status) = node.wait_for_exit(within).await else {
            return Ok(false);
        };
        if status.code() != Some(1) {
            let tail = node.log_tail();
            self.recorder
                .report_violation(&format!("node {id} ended with {status}, not 1\n{tail}"));
        }
        Ok(true)
    }
}
