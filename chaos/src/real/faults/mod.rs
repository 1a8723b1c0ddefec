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
mod plan;
mod restarts;

use std::time::Duration;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use tokio::time::{Instant, sleep};

use super::cluster::Cluster;
use super::leaders::Leaders;
use super::proxy::Proxy;
use super::recorder::{RunRecorder, seconds};
use crate::history::{Stage, What};
pub(super) use plan::Plan;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Kind {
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

impl Kind {
    /// The fault's name on the command line and in the history.
    pub fn name(self) -> String {
        let value = self.to_possible_value();
        value.map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

/// The deadline for service to resume after a fault.
const SERVED_WITHIN: Duration = Duration::from_secs(20);
/// The polling interval while waiting for that.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// The cluster and environment into which faults are injected.
pub(super) struct Scene {
    pub(super) cluster: Cluster,
    pub(super) leaders: Leaders,
    pub(super) proxy: Proxy,
    pub(super) recorder: RunRecorder,
    pub(super) random: StdRng,
    /// The active fault.
    broken: Option<Broken>,
}

struct Broken {
    kind: Kind,
    nodes: Vec<u64>,
}

impl Scene {
    pub(super) fn new(
        cluster: Cluster,
        leaders: Leaders,
        proxy: Proxy,
        recorder: RunRecorder,
        random: StdRng,
    ) -> Self {
        Self {
            cluster,
            leaders,
            proxy,
            recorder,
            random,
            broken: None,
        }
    }

    /// Runs one fault, and waits until all nodes are ready and a write succeeds.
    ///
    /// # Errors
    /// The fault could not be injected, or a node did not recover.
    pub(super) async fn strike(&mut self, kind: Kind) -> Result<()> {
        // Whoever is killed next must not have ended before.
        self.cluster.raise("while nothing was broken").await?;
        let begun = self.recorder.now_us();
        match kind {
            Kind::KillOne | Kind::KillLeader | Kind::KillQuorum | Kind::KillAll => {
                kills::kill(self, kind).await?;
            }
            Kind::PauseOne | Kind::PauseLeader => pauses::pause(self, kind).await?,
            Kind::IsolateOne
            | Kind::IsolateLeader
            | Kind::Split
            | Kind::OneWayIn
            | Kind::OneWayOut
            | Kind::Bridge => partitions::part(self, kind).await?,
            Kind::SlowNetwork | Kind::StalledNetwork | Kind::ClosedConnections => {
                network::disturb(self, kind).await?;
            }
            Kind::FullDisk => disks::full(self).await?,
            Kind::FailingFsync => disks::failing_fsync(self).await?,
            Kind::SlowFsync => disks::slow_fsync(self).await?,
            Kind::PowerLossOne | Kind::PowerLossAll => disks::power_loss(self, kind).await?,
            Kind::ClockForward | Kind::ClockBack | Kind::ClockSteps => {
                clocks::set(self, kind).await?;
            }
            Kind::RollingRestart => restarts::rolling(self).await?,
            Kind::LongAbsence => absence::long(self).await?,
        }
        let whole = self.recorder.now_us();
        self.cluster.settle(&kind.name()).await?;
        self.served_since(whole, kind).await;
        let back = self.recorder.now_us();
        self.recorder.say(&format!(
            "  {} was over after {} s, all well after {} s",
            kind.name(),
            seconds(whole - begun),
            seconds(back - begun)
        ));
        // So that what comes next meets nodes that are not still at it.
        self.hold(700..1_500).await;
        Ok(())
    }

    /// Removes all faults at the end of the run.
    pub(super) async fn heal(&mut self) -> Result<()> {
        self.proxy.clear();
        self.cluster.heal().await?;
        self.ends();
        Ok(())
    }

    /// Records the start of a fault. `how` adds detail for the log.
    fn begins(&mut self, kind: Kind, nodes: &[u64], how: &str) {
        self.recorder.note(What::Fault {
            kind: kind.name(),
            nodes: nodes.to_vec(),
            stage: Stage::Begins,
        });
        self.recorder
            .say(&format!("{} of {nodes:?} {how}", kind.name()));
        self.broken = Some(Broken {
            kind,
            nodes: nodes.to_vec(),
        });
    }

    /// Records the end of the active fault, if any.
    fn ends(&mut self) {
        if let Some(Broken { kind, nodes }) = self.broken.take() {
            self.recorder.note(What::Fault {
                kind: kind.name(),
                nodes,
                stage: Stage::Ends,
            });
        }
    }

    /// Waits until a write that is sent from now on is acknowledged.
    async fn served_again(&self) {
        let since = self.recorder.now_us();
        if let Some(served) = self.served(since).await {
            let after = seconds(served - since);
            self.recorder
                .say(&format!("  served again after {after} s"));
        }
    }

    async fn served_since(&self, since: u64, kind: Kind) {
        if self.served(since).await.is_none() {
            let what = format!(
                "no write was acknowledged for {SERVED_WITHIN:?} though {} was over and all nodes are ready",
                kind.name()
            );
            self.recorder.found(&what);
        }
    }

    async fn served(&self, since: u64) -> Option<u64> {
        let until = Instant::now() + SERVED_WITHIN;
        while Instant::now() < until {
            if let Some(at) = self.recorder.served_again(since) {
                return Some(at);
            }
            sleep(LOOK_EVERY).await;
        }
        None
    }

    /// Waits for a random number of milliseconds in the range.
    async fn hold(&mut self, ms: std::ops::Range<u64>) {
        sleep(Duration::from_millis(self.random.random_range(ms))).await;
    }

    /// Chooses `count` random nodes.
    fn some(&mut self, count: usize) -> Vec<u64> {
        let mut ids = self.cluster.ids();
        ids.shuffle(&mut self.random);
        ids.truncate(count);
        ids
    }

    fn one(&mut self) -> u64 {
        self.some(1)[0]
    }

    async fn leader(&self) -> Result<u64> {
        let (leader, _) = self.leaders.leader().await?;
        Ok(leader)
    }

    /// Chooses the leader half of the time, since faults affect it differently, and otherwise any node.
    async fn one_or_the_leader(&mut self) -> Result<u64> {
        if self.random.random_bool(0.5) {
            self.leader().await
        } else {
            Ok(self.one())
        }
    }

    fn others(&self, id: u64) -> Vec<u64> {
        let mut ids = self.cluster.ids();
        ids.retain(|other| *other != id);
        ids
    }

    /// Waits for a node to exit with the failure status, and returns whether it did.
    async fn ends_itself(&mut self, id: u64, within: Duration) -> Result<bool> {
        ensure!(self.cluster.node(id).is_started(), "node {id} is started");
        let node = self.cluster.node_mut(id);
        let Some(status) = node.ended(within).await else {
            return Ok(false);
        };
        if status.code() != Some(1) {
            let words = node.last_words();
            self.recorder
                .found(&format!("node {id} ended with {status}, not 1\n{words}"));
        }
        Ok(true)
    }
}
