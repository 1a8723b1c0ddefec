//! The handle to an open store, and the controls with which a node schedules snapshots, checkpoints and log purges.

use std::io;
use std::sync::Arc;

use openraft::storage::RaftStateMachine;
use tokio::sync::{oneshot, watch};

use crate::applied::AppliedState;
use crate::background::{BackgroundOptions, BackgroundRequest};
use crate::backup::PendingRestore;
use crate::compaction_point::Durable;
use crate::env::{CoreHandle, Post};
use crate::failure::{Failures, StoreFailure};
use crate::identity::Directory;
use crate::snapshot::{SnapshotError, SnapshotFile, Snapshots};
use crate::state_machine::Machine;
use crate::types::{LogId, Snapshot, SnapshotMeta, StorageError};
use crate::wal::{LogShared, LogStore};

/// Maximum bytes of entries replayed at once.
const REPLAY_BYTES: u64 = 1 << 20;

/// An open data directory. `log` and `machine` go to openraft; when they and all clones of
/// `control` are gone, the store's threads stop.
#[derive(Debug)]
pub struct Store {
    /// The directory's identity.
    pub identity: Arc<Directory>,
    /// The log.
    pub log: LogStore,
    /// The state machine.
    pub machine: Machine,
    /// The applied state.
    pub applied: Arc<AppliedState>,
    /// Failure notifications, and control of snapshots and purges.
    pub control: StoreControl,
    /// The store's threads.
    pub tasks: StoreTasks,
    /// A staged backup from which a cluster has yet to be bootstrapped.
    pub restored: Option<PendingRestore>,
}

/// Handles for waiting until the store's threads have stopped. The directory stays locked until then.
#[derive(Debug)]
pub struct StoreTasks {
    cores: Vec<CoreHandle>,
    directory: Arc<Directory>,
}

impl StoreTasks {
    pub(crate) fn new(cores: Vec<CoreHandle>, directory: Arc<Directory>) -> Self {
        Self { cores, directory }
    }

    /// Waits until all have stopped.
    pub async fn stopped(self) {
        for core in self.cores {
            core.stopped().await;
        }
        drop(self.directory);
    }
}

impl Store {
    /// Keeps answers only for the entries that this node proposes from now on. Nobody reads the others, and the answers to a
    /// megabyte of replayed entries can take more memory than the node has.
    pub fn keep_answers_only_of(&self, node: u64) {
        let last = self.control.log.last();
        self.applied.keep_answers_only_of(node, last);
    }

    /// Applies the committed entries that the state lacks. Openraft would do so, too, but 64 entries at a time, which with
    /// their answers can take more memory than the state.
    ///
    /// # Errors
    /// An entry cannot be read or applied.
    pub async fn replay_committed(&mut self) -> Result<(), StorageError> {
        let log = &self.control.log;
        let end = log.committed().map_or(0, |id| id.index + 1);
        loop {
            let next = self.applied.at().index.map_or(0, |index| index + 1);
            if next >= end {
                return Ok(());
            }
            let entries = log.read(next, end, REPLAY_BYTES)?;
            if entries.first().map(|entry| entry.log_id.index) != Some(next) {
                // Openraft reports the gap.
                return Ok(());
            }
            self.machine.apply(entries).await?;
        }
    }

    /// Drops the store, and waits until its running work has finished.
    pub async fn close(self) {
        let Self {
            identity,
            log,
            machine,
            applied,
            control,
            tasks,
            restored: _,
        } = self;
        drop((identity, log, machine, applied, control));
        tasks.stopped().await;
    }
}

/// The node's handle for monitoring and controlling the store.
#[derive(Debug, Clone)]
pub struct StoreControl {
    pub(crate) log: Arc<LogShared>,
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) durable: Arc<Durable>,
    pub(crate) background: Post<BackgroundRequest>,
    pub(crate) failures: Failures,
    pub(crate) options: BackgroundOptions,
}

/// A store's current statistics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreStats {
    /// The last entry of the log.
    pub log_last: Option<LogId>,
    /// The last purged entry.
    pub log_purged: Option<LogId>,
    /// The last committed entry that was noted in the log.
    pub log_committed: Option<LogId>,
    /// How many entries the log has.
    pub log_entries: u64,
    /// Their bytes.
    pub log_bytes: u64,
    /// The last entry in the newest snapshot.
    pub snapshot_last: Option<LogId>,
    /// The size of its file; 0 if there is none.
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
    pub fn trouble(&self) -> Option<String> {
        let reason = self.log.trouble()?;
        Some(format!("no room for the next segment of the log: {reason}"))
    }

    /// Problems that need attention but do not stop the store.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let text = "the disk has no room for checkpoints of the state: this node goes on with its log alone, which grows until \
                    there is room";
        let checkpoints = self.durable.lacks_room().then(|| text.to_owned());
        let text = "the disk has no room for a snapshot of the state, beside the one before it: the log grows until there is room";
        let snapshot = self.durable.snapshot_lacks_room().then(|| text.to_owned());
        let log = self.trouble();
        let log =
            log.map(|trouble| format!("{trouble}; this node ends when the current one is full"));
        checkpoints.into_iter().chain(snapshot).chain(log)
    }

    /// Whether it is time for `raft.trigger().snapshot()`: the log since the last snapshot is larger
    /// than 64 MiB and than the snapshot itself.
    pub fn snapshot_due(&self) -> bool {
        let current = self.snapshots.current();
        let size = current.as_ref().map_or(0, |current| current.size);
        let last = current.and_then(|current| current.meta.last_log_id);
        self.log.bytes_after(last) > size.max(self.options.log_kept)
    }

    /// The entry up to which `raft.trigger().purge_log()` may purge, if that is worthwhile: 64 MiB before the last
    /// entry that is in both a snapshot and a checkpoint.
    pub fn purge_due(&self) -> Option<LogId> {
        let current = self.snapshots.current();
        let snapshot = current.filter(|current| !current.damaged)?;
        let snapshot = snapshot.meta.last_log_id?;
        let checkpoint = self.durable.checkpoint()?;
        let durable = if snapshot.index < checkpoint.index {
            snapshot
        } else {
            checkpoint
        };
        let (target, gained) = self.log.keeping(durable, self.options.log_kept)?;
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

    /// Whether missing purges have let the log grow to four times its intended maximum.
    pub fn log_too_long(&self) -> bool {
        let snapshot = self.snapshots.current().map_or(0, |current| current.size);
        let ordinary = self.options.log_kept.max(snapshot).saturating_mul(2);
        self.log.bytes_after(None) > ordinary.saturating_mul(4)
    }

    /// Takes a checkpoint now and waits until it is durable, so that the next start has little to
    /// replay. False when the store has failed meanwhile.
    pub async fn checkpoint(&self) -> bool {
        let (done, durable) = oneshot::channel();
        self.background.send(BackgroundRequest::Checkpoint { done });
        durable.await.is_ok()
    }

    /// Creates a file for an incoming snapshot. It is removed with its last handle, unless
    /// [`StoreControl::snapshot_receive`] accepts it.
    ///
    /// # Errors
    /// Those of the operating system.
    pub fn snapshot_create(&self) -> io::Result<SnapshotFile> {
        self.snapshots.create()
    }

    /// Verifies and syncs a fully received snapshot, and returns the file to pass to openraft. This must come first,
    /// because openraft purges the log at once and treats a corrupt snapshot as a local failure.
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

    /// Verifies the newest snapshot after another node rejected it. If it is corrupt, waits until a new one is built.
    pub async fn snapshot_recheck(&self) {
        let (done, sound) = oneshot::channel();
        self.background.send(BackgroundRequest::Recheck { done });
        if sound.await.unwrap_or(true) {
            return;
        }
        let (done, built) = oneshot::channel();
        self.background.send(BackgroundRequest::Snapshot { done });
        // A failure was logged; the next attempt to send is refused again, and leads here again.
        drop(built.await);
    }

    /// Whether the records in memory still match the digest. Reads each record once.
    pub async fn records_are_sound(&self) -> bool {
        let (done, sound) = oneshot::channel();
        self.background.send(BackgroundRequest::Recount { done });
        sound.await.unwrap_or(true)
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
            log_last: self.log.last(),
            log_purged: self.log.purged(),
            log_committed: self.log.committed(),
            log_entries: self.log.count() as u64,
            log_bytes: self.log.bytes_after(None),
            snapshot_bytes: snapshot.as_ref().map_or(0, |current| current.size),
            snapshot_last: snapshot.and_then(|current| current.meta.last_log_id),
            checkpoint_last: self.durable.checkpoint(),
        }
    }
}
