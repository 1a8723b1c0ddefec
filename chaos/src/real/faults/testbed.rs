//! The cluster and environment into which faults are injected, and the record of the active faults.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::ready;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::wait;

use super::kinds::FaultKind;
use crate::history::{FaultStage, HistoryEvent};
use crate::real::cluster::Cluster;
use crate::real::leaders::LeaderTracker;
use crate::real::proxy::FaultProxy;
use crate::real::recorder::RunRecorder;

/// The deadline for service to resume after a fault.
const WRITES_RESUME_TIMEOUT: Duration = Duration::from_secs(20);

/// The cluster and environment into which faults are injected.
pub(in crate::real) struct Testbed {
    pub(in crate::real) cluster: Cluster,
    pub(in crate::real) recorder: RunRecorder,
    pub(super) leaders: LeaderTracker,
    pub(super) proxy: FaultProxy,
    /// The kind and the nodes of each active fault, by its index in the round.
    active_faults: RefCell<BTreeMap<usize, (FaultKind, Vec<u64>)>>,
}

/// Whether a fault reached any node. Only such a fault counts as injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// A process was stopped, a packet dropped or delayed, or a system call changed.
    Some,
    None,
}

impl From<bool> for Effect {
    fn from(has_effect: bool) -> Self {
        if has_effect { Self::Some } else { Self::None }
    }
}

impl Testbed {
    pub(in crate::real) fn new(
        cluster: Cluster,
        leaders: LeaderTracker,
        proxy: FaultProxy,
        recorder: RunRecorder,
    ) -> Self {
        Self {
            cluster,
            recorder,
            leaders,
            proxy,
            active_faults: RefCell::default(),
        }
    }

    /// Removes all faults at the end of the run. Faults are still active only if the run was interrupted.
    pub(in crate::real) async fn heal(&self) -> Result<()> {
        self.proxy.clear_faults();
        self.cluster.heal().await?;
        for (kind, nodes) in self.active_faults.take().into_values() {
            self.record_fault(kind, nodes, FaultStage::Ends, Effect::Some);
        }
        Ok(())
    }

    pub(super) fn record_fault_start(&self, index: usize, kind: FaultKind, nodes: &[u64]) {
        self.record_fault(kind, nodes.to_vec(), FaultStage::Begins, Effect::Some);
        let mut active = self.active_faults.borrow_mut();
        active.insert(index, (kind, nodes.to_vec()));
    }

    /// Records the end of a fault, and returns whether the fault had started.
    pub(super) fn record_fault_end(&self, index: usize, effect: Effect) -> bool {
        let Some((kind, nodes)) = self.active_faults.borrow_mut().remove(&index) else {
            return false;
        };
        self.record_fault(kind, nodes, FaultStage::Ends, effect);
        true
    }

    /// Waits until a write that was sent at or after `since_us` is acknowledged, and returns that time. Otherwise reports
    /// a violation, with the `reason` why a write had to succeed.
    pub(super) async fn expect_write_since(&self, since_us: u64, reason: &str) -> Option<u64> {
        let acknowledged = || ready(self.recorder.first_write_ack_since(since_us));
        let at_us = wait::until("a write", WRITES_RESUME_TIMEOUT, acknowledged).await;
        if at_us.is_err() {
            self.recorder.report_violation(&format!(
                "no write was acknowledged for {WRITES_RESUME_TIMEOUT:?} though {reason}"
            ));
        }
        at_us.ok()
    }

    fn record_fault(&self, kind: FaultKind, nodes: Vec<u64>, stage: FaultStage, effect: Effect) {
        self.recorder.record_event(HistoryEvent::Fault {
            kind: kind.name(),
            nodes,
            stage,
            no_effect: effect == Effect::None,
        });
    }
}
