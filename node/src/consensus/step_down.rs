//! Makes a leader step down by suppressing its heartbeats, so that the others elect a new one.
//!
//! This happens when it is to leave, and while its own disk is stalled: it could commit nothing then, but its heartbeats would
//! prevent an election.

use std::sync::Arc;

use openraft::Raft;
use parking_lot::Mutex;
use raft_store::Synced;
use raft_store::types::TypeConfig;
use tokio::time::sleep;

use super::Timers;

/// The reasons for which a leader suppresses its heartbeats. Clones share the data.
#[derive(Clone)]
pub(super) struct StepDown {
    raft: Raft<TypeConfig>,
    reasons: Arc<Mutex<Reasons>>,
}

#[derive(Default)]
struct Reasons {
    retired: bool,
    stalled: bool,
}

impl StepDown {
    pub(super) fn new(raft: Raft<TypeConfig>) -> StepDown {
        StepDown {
            raft,
            reasons: Arc::default(),
        }
    }

    /// Sets or clears the request for this node to step down.
    pub(super) fn retire(&self, retired: bool) {
        self.change(|reasons| reasons.retired = retired);
    }

    /// Monitors the disk for stalls until Raft stops.
    pub(super) async fn run(self, synced: Synced, timers: Timers) {
        let metrics = self.raft.metrics();
        let mut was_stalled = false;
        while metrics.borrow().running_state.is_ok() {
            let stalled = synced.under_way() > timers.sync_max();
            if stalled != was_stalled {
                if stalled {
                    tracing::warn!(
                        "a disk write or sync is taking longer than the election timeout"
                    );
                }
                self.change(|reasons| reasons.stalled = stalled);
                was_stalled = stalled;
            }
            sleep(timers.heartbeat()).await;
        }
    }

    /// Holds the lock throughout, so that an earlier change cannot take effect last.
    fn change(&self, change: impl FnOnce(&mut Reasons)) {
        let mut reasons = self.reasons.lock();
        change(&mut reasons);
        let silent = reasons.retired || reasons.stalled;
        self.raft.runtime_config().heartbeat(!silent);
    }
}
