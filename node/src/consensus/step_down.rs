//! Makes a leader step down by suppressing its heartbeats, so that the others elect a new one.
//!
//! This happens when it is to leave, and while its own disk is stalled: it could commit nothing then, but its heartbeats would
//! prevent an election.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::Raft;
use parking_lot::Mutex;
use raft_store::Synced;
use raft_store::types::TypeConfig;
use tokio::time::sleep;

use super::Timers;

/// Suppresses a leader's heartbeats while it should step down. Clones share the state.
#[derive(Clone)]
pub(super) struct StepDownControl {
    raft: Raft<TypeConfig>,
    reasons: Arc<Mutex<StepDownReasons>>,
}

#[derive(Default)]
struct StepDownReasons {
    retired: bool,
    stalled: bool,
}

impl StepDownControl {
    pub(super) fn new(raft: Raft<TypeConfig>) -> StepDownControl {
        StepDownControl {
            raft,
            reasons: Arc::default(),
        }
    }

    /// Sets or clears the request for this node to step down.
    pub(super) fn set_requested(&self, retired: bool) {
        self.update_reasons(|reasons| reasons.retired = retired);
    }

    /// Monitors the disk for stalls until Raft stops.
    pub(super) async fn run(self, synced: Synced, timers: Timers) {
        let metrics = self.raft.metrics();
        let mut was_stalled = false;
        while metrics.borrow().running_state.is_ok() {
            let stalled = synced.in_progress_for() > timers.sync_max();
            if stalled != was_stalled {
                if stalled {
                    tracing::warn!(
                        "a disk write or sync is taking longer than the election timeout"
                    );
                }
                self.update_reasons(|reasons| reasons.stalled = stalled);
                was_stalled = stalled;
            }
            sleep(timers.heartbeat()).await;
        }
    }

    /// Holds the lock throughout, so that an earlier change cannot take effect last.
    fn update_reasons(&self, change: impl FnOnce(&mut StepDownReasons)) {
        let mut reasons = self.reasons.lock();
        change(&mut reasons);
        let silent = reasons.retired || reasons.stalled;
        self.raft.runtime_config().heartbeat(!silent);
    }
}

/// Whether this node may start elections.
#[derive(Debug, Clone)]
pub(super) struct ElectionsEnabled(Arc<AtomicBool>);

impl ElectionsEnabled {
    pub(super) fn new() -> ElectionsEnabled {
        ElectionsEnabled(Arc::new(AtomicBool::new(true)))
    }

    pub(super) fn set(&self, may: bool) {
        self.0.store(may, Ordering::Release);
    }

    pub(super) fn get(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}
