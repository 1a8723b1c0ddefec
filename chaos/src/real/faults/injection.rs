//! One fault of a round: how the fault chooses its targets, how long it lasts, and how it is recorded.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::ready;
use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::wait;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use tokio::time::{Instant, sleep, sleep_until};

use super::kinds::FaultKind;
use super::testbed::{Effect, Testbed};
use crate::real::cluster::Cluster;
use crate::real::proxy::FaultProxy;
use crate::real::recorder::{RunRecorder, format_seconds};

/// The deadline for a healthy cluster to have a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a fault waits for a leader while other faults may prevent an election.
const LEADER_TIMEOUT_IN_OVERLAP: Duration = Duration::from_millis(1_500);

/// A fault that is being injected.
pub(super) struct Injection<'a> {
    pub(super) kind: FaultKind,
    pub(super) cluster: &'a Cluster,
    pub(super) proxy: &'a FaultProxy,
    pub(super) recorder: &'a RunRecorder,
    pub(super) random: StdRng,
    testbed: &'a Testbed,
    /// The nodes whose processes the faults of this round have reserved.
    reserved: &'a RefCell<BTreeSet<u64>>,
    /// The fault's position in its round.
    index: usize,
    overlap: Overlap,
}

/// Whether a fault shares its round with others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Overlap {
    None,
    /// The fault must last until this time, so that the others start during it.
    Until(Instant),
}

impl<'a> Injection<'a> {
    pub(super) fn new(
        testbed: &'a Testbed,
        reserved: &'a RefCell<BTreeSet<u64>>,
        (index, kind): (usize, FaultKind),
        overlap: Overlap,
        random: StdRng,
    ) -> Self {
        Self {
            kind,
            cluster: &testbed.cluster,
            proxy: &testbed.proxy,
            recorder: &testbed.recorder,
            random,
            testbed,
            reserved,
            index,
            overlap,
        }
    }

    pub(super) fn is_alone(&self) -> bool {
        self.overlap == Overlap::None
    }

    /// The name of the fault's nftables table.
    pub(super) fn firewall_table(&self) -> String {
        format!("fault{}", self.index)
    }

    /// Records the start of the fault. `how` adds detail for the log.
    pub(super) fn record_start(&self, nodes: &[u64], how: &str) {
        self.testbed
            .record_fault_start(self.index, self.kind, nodes);
        let name = self.kind.name();
        self.recorder
            .print_progress(&format!("{name} of {nodes:?} {how}"));
    }

    /// Records the end of the fault, and returns whether the fault had started.
    pub(super) fn record_end(&self, effect: Effect) -> bool {
        let name = self.kind.name();
        let has_started = self.testbed.record_fault_end(self.index, effect);
        if !has_started {
            self.recorder.print_progress(&format!(
                "  {name} is left out, because another fault has its target"
            ));
        } else if effect == Effect::None {
            self.recorder
                .print_progress(&format!("  {name} had no effect"));
        }
        has_started
    }

    /// Maintains the fault for a random number of milliseconds, and at least until it overlaps the others of its round.
    pub(super) async fn hold(&mut self, ms: Range<u64>) {
        self.sleep_random_ms(ms).await;
        self.hold_for_overlap().await;
    }

    pub(super) async fn hold_for_overlap(&self) {
        if let Overlap::Until(until) = self.overlap {
            sleep_until(until).await;
        }
    }

    pub(super) async fn sleep_random_ms(&mut self, ms: Range<u64>) {
        sleep(Duration::from_millis(self.random.random_range(ms))).await;
    }

    /// Checks that a write succeeds during a fault that leaves a majority connected. Overlapping faults may not leave
    /// one, so they are not checked.
    pub(super) async fn expect_write_if_alone(&self) {
        if !self.is_alone() {
            return;
        }
        let since = self.recorder.now_us();
        if let Some(served) = self
            .testbed
            .expect_write_since(since, "a majority is connected")
            .await
        {
            let after = format_seconds(served - since);
            self.recorder
                .print_progress(&format!("  served again after {after} s"));
        }
    }

    /// Chooses `count` random nodes.
    pub(super) fn random_nodes(&mut self, count: usize) -> Vec<u64> {
        let mut ids = self.cluster.ids();
        ids.shuffle(&mut self.random);
        ids.truncate(count);
        ids
    }

    /// Chooses the leader half of the time, since faults affect it differently, and otherwise any node.
    pub(super) async fn random_node_leader_biased(&mut self) -> Result<u64> {
        let any = self.random_nodes(1)[0];
        if self.random.random_bool(0.5) {
            Ok(self.wait_for_leader().await?.unwrap_or(any))
        } else {
            Ok(any)
        }
    }

    pub(super) fn nodes_other_than(&self, id: u64) -> Vec<u64> {
        let mut ids = self.cluster.ids();
        ids.retain(|other| *other != id);
        ids
    }

    /// Waits for a leader whose process no other fault has reserved. Returns `None` if the other faults prevent one.
    ///
    /// # Errors
    /// The cluster has no leader although no fault is active.
    pub(super) async fn wait_for_leader(&self) -> Result<Option<u64>> {
        let leader = || {
            let leader = self.testbed.leaders.current_leader();
            ready(leader.filter(|id| !self.reserved.borrow().contains(id)))
        };
        if self.is_alone() {
            wait::until("a node leads", LEADER_TIMEOUT, leader)
                .await
                .map(Some)
        } else {
            Ok(
                wait::until("a node leads", LEADER_TIMEOUT_IN_OVERLAP, leader)
                    .await
                    .ok(),
            )
        }
    }

    /// Reserves as many random processes among `candidates` as this kind of fault stops. Returns `None`, and reserves
    /// nothing, if other faults have reserved too many of the candidates.
    pub(super) fn reserve_processes(
        &mut self,
        candidates: impl IntoIterator<Item = u64>,
    ) -> Option<Vec<u64>> {
        let count = self.kind.process_count(self.cluster.ids().len());
        let mut reserved = self.reserved.borrow_mut();
        let mut free: Vec<u64> = candidates
            .into_iter()
            .filter(|id| !reserved.contains(id))
            .collect();
        free.shuffle(&mut self.random);
        let chosen = free.get(..count)?.to_vec();
        reserved.extend(&chosen);
        Some(chosen)
    }

    /// Waits for a node to exit, and returns whether it did. Any status but the failure status is a violation.
    pub(super) async fn wait_for_failure_exit(&self, id: u64, within: Duration) -> bool {
        let node = self.cluster.node(id);
        let Some(status) = node.wait_for_exit(within).await else {
            return false;
        };
        if status.code() != Some(1) {
            let tail = node.log_tail();
            self.recorder
                .report_violation(&format!("node {id} ended with {status}, not 1\n{tail}"));
        }
        true
    }
}
