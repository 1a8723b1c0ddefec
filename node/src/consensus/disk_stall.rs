//! Detects a stalled local disk. A leader with a stalled disk sends nothing, so that the other nodes elect a new
//! leader: it cannot answer any write, but its appends would prevent an election.

use raft_store::SyncMonitor;
use tokio::time::sleep;

use super::Timers;

/// Observes this node's disk.
#[derive(Debug, Clone)]
pub(super) struct DiskStallDetector {
    pub(super) syncs: SyncMonitor,
    pub(super) timers: Timers,
}

impl DiskStallDetector {
    /// Whether the current write or sync has outlasted [`Timers::sync_max`].
    pub(super) fn is_stalled(&self) -> bool {
        self.syncs.in_progress_for() > self.timers.sync_max()
    }

    /// Logs a warning at the start of each stall.
    pub(super) async fn warn_of_stalls(self) -> ! {
        let mut was_stalled = false;
        loop {
            let is_stalled = self.is_stalled();
            if is_stalled && !was_stalled {
                tracing::warn!("a disk write or sync is taking longer than the election timeout");
            }
            was_stalled = is_stalled;
            sleep(self.timers.heartbeat()).await;
        }
    }
}
