//! The controls with which a node schedules snapshots, checkpoints and log purges.

use std::io;
use std::sync::Arc;

use tokio::sync::{oneshot, watch};

use crate::background::{BackgroundOptions, BackgroundRequest};
use crate::compaction_point::DurabilityTracker;
use crate::env::InboxSender;
use crate::failure::{StoreFailure, StoreFailureChannel};
use crate::snapshot::{SnapshotDirectory, SnapshotError, SnapshotFile};
use crate::types::{LogId, Snapshot, SnapshotMeta};
use crate::wal::SharedLogState;

/// The node's handle for monitoring and controlling the store.
#[derive(Debug, Clone)]
pub struct StoreControl {
    pub(crate) log: Arc<SharedLogState>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) durable: Arc<DurabilityTracker>,
    pub(crate) background: InboxSender<BackgroundRequest>,
    pub(crate) failures: StoreFailureChannel,
    pub(crate) options: BackgroundOptions,
}

/// A store's current statistics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreStats {
    /// The last entry of the log.
    pub log_last: Option<LogId>,
    /// The last purged entry.
    pub log_purged: Option<LogId>,
    /// The last entry that the log has recorded as committed.
    pub log_committed: Option<LogId>,
    /// How many entries the log has.
    pub log_entries: u64,
    /// The total size of the log's entries in bytes.
    pub log_bytes: u64,
    /// The last entry in the newest snapshot.
    pub snapshot_last: Option<LogId>,
    /// The size of the newest snapshot's file in bytes; 0 if there is no snapshot.
    pub snapshot_bytes: u64,
    /// The last entry in the last checkpoint.
    pub checkpoint_last: Option<LogId>,
}

impl StoreControl {
    /// Subscribes to the first storage failure, after which the process must stop.
    pub fn failure_watch(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.failures.watch()
    }

    /// The first failure of storage, if there was one.
    pub fn failure(&self) -> Option<StoreFailure> {
        self.failures.first()
    }

    /// A problem that will soon stop the store unless it is fixed, such as a full disk.
    pub fn problem(&self) -> Option<String> {
        let reason = self.log.preallocation_error()?;
        Some(format!("no disk space for the next log segment: {reason}"))
    }

    /// Problems that need attention but do not stop the store.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let text = "no disk space for checkpoints: this node continues with only its log, which grows until \
                    space is freed";
        let checkpoints = self
            .durable
            .is_checkpoint_disk_full()
            .then(|| text.to_owned());
        let text = "no disk space for a snapshot next to the previous one: the log grows until space is freed";
        let snapshot = self
            .durable
            .is_snapshot_disk_full()
            .then(|| text.to_owned());
        let log = self.problem();
        let log =
            log.map(|problem| format!("{problem}; this node stops when the current one is full"));
        checkpoints.into_iter().chain(snapshot).chain(log)
    }

    /// Whether `raft.trigger().snapshot()` is due: true when the log since the last snapshot is larger than both that
    /// snapshot and `log_kept` (64 MiB by default).
    pub fn snapshot_due(&self) -> bool {
        let current = self.snapshots.current();
        let size = current.as_ref().map_or(0, |current| current.size);
        let last = current.and_then(|current| current.meta.last_log_id);
        self.log.bytes_after(last) > size.max(self.options.log_kept)
    }

    /// The entry up to which `raft.trigger().purge_log()` should purge: `log_kept` bytes (64 MiB by default) before the
    /// last entry that is in both a snapshot and a checkpoint. Returns `None` if the purge would free too little to be
    /// worthwhile.
    pub fn purge_due(&self) -> Option<LogId> {
        let current = self.snapshots.current();
        let snapshot = current.filter(|current| !current.damaged)?;
        let snapshot = snapshot.meta.last_log_id?;
        let checkpoint = self.durable.checkpoint_log_id()?;
        let durable = if snapshot.index < checkpoint.index {
            snapshot
        } else {
            checkpoint
        };
        let (target, gained) = self
            .log
            .last_purgeable_id_and_bytes(durable, self.options.log_kept)?;
        (gained > self.options.log_kept / 16).then_some(target)
    }

    /// Bytes of the committed entries after an index. Openraft holds them in memory until they are applied.
    pub fn committed_bytes_after(&self, index: u64) -> u64 {
        let Some(committed) = self.log.committed() else {
            return 0;
        };
        let after = self.log.bytes_after(Some(LogId { index, ..committed }));
        after.saturating_sub(self.log.bytes_after(Some(committed)))
    }

    /// Whether the log has grown to more than four times its intended maximum size, because it has not been purged.
    pub fn log_too_long(&self) -> bool {
        let snapshot = self.snapshots.current().map_or(0, |current| current.size);
        let ordinary = self.options.log_kept.max(snapshot).saturating_mul(2);
        self.log.bytes_after(None) > ordinary.saturating_mul(4)
    }

    /// Takes a checkpoint now and waits until it is durable, so that the next start has little to replay. Returns false
    /// if the store has failed meanwhile.
    pub async fn checkpoint(&self) -> bool {
        let (done, durable) = oneshot::channel();
        self.background.send(BackgroundRequest::Checkpoint { done });
        durable.await.is_ok()
    }

    /// Creates a file for an incoming snapshot. The file is removed when its last handle is dropped, unless
    /// [`StoreControl::snapshot_receive`] accepts it.
    ///
    /// # Errors
    /// An I/O error.
    pub fn snapshot_create(&self) -> io::Result<SnapshotFile> {
        self.snapshots.create_temp_file()
    }

    /// Verifies and syncs a fully received snapshot, and returns the file to pass to openraft. Call this before
    /// openraft sees the snapshot, because openraft purges the log at once and treats a corrupt snapshot as a local
    /// failure.
    ///
    /// # Errors
    /// The snapshot is corrupt, differs from its announced metadata, or cannot be synced. The node is unchanged.
    pub async fn snapshot_receive(
        &self,
        meta: SnapshotMeta,
        file: SnapshotFile,
    ) -> Result<SnapshotFile, SnapshotError> {
        let (done, received) = oneshot::channel();
        let request = BackgroundRequest::Receive { meta, file, done };
        self.background.send(request);
        received.await.unwrap_or(Err(SnapshotError::Stopped))
    }

    /// Verifies the newest snapshot after another node rejected it. If the snapshot is corrupt, builds a new snapshot
    /// and waits for it.
    pub async fn snapshot_recheck(&self) {
        let (done, is_valid) = oneshot::channel();
        self.background
            .send(BackgroundRequest::ReverifySnapshot { done });
        if is_valid.await.unwrap_or(true) {
            return;
        }
        let (done, built) = oneshot::channel();
        self.background.send(BackgroundRequest::Snapshot { done });
        // Ignore a failed build, which is already logged. The peer will reject the corrupt snapshot again, and that
        // triggers another check.
        drop(built.await);
    }

    /// Whether the state's records in memory still match the state's digest. Reads each record once. Returns true if
    /// the store has stopped.
    pub async fn verify_records(&self) -> bool {
        let (done, is_valid) = oneshot::channel();
        self.background
            .send(BackgroundRequest::VerifyDigest { done });
        is_valid.await.unwrap_or(true)
    }

    /// Builds a new snapshot of the current state, which replaces the previous one.
    ///
    /// # Errors
    /// The store has stopped.
    pub async fn snapshot_now(&self) -> Result<Snapshot, SnapshotError> {
        let (done, built) = oneshot::channel();
        self.background.send(BackgroundRequest::Snapshot { done });
        built.await.unwrap_or(Err(SnapshotError::Stopped))
    }

    /// Replaces this node's state with one built from another node's snapshot and the local log, and waits until it is
    /// durable.
    ///
    /// # Errors
    /// The snapshot is invalid, or the log does not continue from it. The state is unchanged.
    pub async fn state_rebuild(
        &self,
        meta: SnapshotMeta,
        file: SnapshotFile,
    ) -> Result<(), SnapshotError> {
        let (done, rebuilt) = oneshot::channel();
        let request = BackgroundRequest::Rebuild { meta, file, done };
        self.background.send(request);
        rebuilt.await.unwrap_or(Err(SnapshotError::Stopped))?;
        if self.checkpoint().await {
            Ok(())
        } else {
            Err(SnapshotError::Stopped)
        }
    }

    /// Statistics for metrics.
    pub fn stats(&self) -> StoreStats {
        let snapshot = self.snapshots.current();
        StoreStats {
            log_last: self.log.last_log_id(),
            log_purged: self.log.last_purged_id(),
            log_committed: self.log.committed(),
            log_entries: self.log.count() as u64,
            log_bytes: self.log.bytes_after(None),
            snapshot_bytes: snapshot.as_ref().map_or(0, |current| current.size),
            snapshot_last: snapshot.and_then(|current| current.meta.last_log_id),
            checkpoint_last: self.durable.checkpoint_log_id(),
        }
    }
}
