//! Tracks the last log entry that a checkpoint or snapshot has made durable, which limits how far the log may be
//! purged.

use tokio::sync::watch;

use crate::failure::StoreFailureChannel;
use crate::types::LogId;

/// Publishes how far checkpoints and snapshots have made the log durable.
#[derive(Debug)]
pub(crate) struct DurabilityTracker(watch::Sender<DurabilityStatus>);

#[derive(Debug, Clone, Copy, Default)]
struct DurabilityStatus {
    checkpoint: Option<LogId>,
    snapshot: Option<LogId>,
    /// Whether checkpoints lack disk space.
    is_disk_full: bool,
    /// Whether snapshots lack disk space.
    snapshot_disk_full: bool,
}

impl DurabilityTracker {
    pub(crate) fn new(checkpoint: Option<LogId>, snapshot: Option<LogId>) -> Self {
        Self(watch::Sender::new(DurabilityStatus {
            checkpoint,
            snapshot,
            is_disk_full: false,
            snapshot_disk_full: false,
        }))
    }

    /// The last entry in the current checkpoint.
    pub(crate) fn checkpoint_log_id(&self) -> Option<LogId> {
        self.0.borrow().checkpoint
    }

    pub(crate) fn record_checkpoint(&self, last: Option<LogId>) {
        self.0.send_modify(|known| {
            known.checkpoint = last;
            known.is_disk_full = false;
        });
    }

    /// Whether the last checkpoint was abandoned for lack of disk space.
    pub(crate) fn is_checkpoint_disk_full(&self) -> bool {
        self.0.borrow().is_disk_full
    }

    pub(crate) fn record_checkpoint_disk_full(&self) {
        self.0.send_modify(|known| known.is_disk_full = true);
    }

    pub(crate) fn record_snapshot(&self, last: Option<LogId>) {
        self.0.send_modify(|known| {
            known.snapshot = last;
            known.snapshot_disk_full = false;
        });
    }

    /// Whether the last snapshot failed for lack of disk space.
    pub(crate) fn is_snapshot_disk_full(&self) -> bool {
        self.0.borrow().snapshot_disk_full
    }

    pub(crate) fn record_snapshot_failure(&self, is_disk_full: bool) {
        self.0
            .send_modify(|known| known.snapshot_disk_full = is_disk_full);
    }

    /// Waits until a checkpoint or snapshot includes the index. Returns false if the store fails first.
    pub(crate) async fn wait_until_compactable(
        &self,
        index: u64,
        failures: &StoreFailureChannel,
    ) -> bool {
        let mut known = self.0.subscribe();
        let mut failed = failures.watch();
        let reached = |known: &DurabilityStatus| {
            let furthest = known.checkpoint.max(known.snapshot);
            furthest.is_some_and(|last| last.index >= index)
        };
        tokio::select! {
            biased;
            reached = known.wait_for(reached) => reached.is_ok(),
            _ = failed.wait_for(Option::is_some) => false,
        }
    }
}
