//! When a leader sends no signs of life any more, so that the others elect another one: when it is to leave, and while its own
//! disk stalls. It could not get anything committed then, and would go on being heard.

use std::sync::Arc;

use openraft::Raft;
use parking_lot::Mutex;
use raft_store::Synced;
use raft_store::types::TypeConfig;
use tokio::time::sleep;

use super::Timers;

/// Why a leader is silent, if it is; clones are the same.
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

    /// This node is to leave, or stays after all.
    pub(super) fn retire(&self, retired: bool) {
        self.change(|reasons| reasons.retired = retired);
    }

    /// Looks after the disk until Raft stops.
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

    /// Under the lock to the end, or an earlier change could be the last to take effect.
    fn change(&self, change: impl FnOnce(&mut Reasons)) {
        let mut reasons = self.reasons.lock();
        change(&mut reasons);
        let silent = reasons.retired || reasons.stalled;
        self.raft.runtime_config().heartbeat(!silent);
    }
}
