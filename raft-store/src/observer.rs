//! The callback trait through which the store reports sync, checkpoint and lock timings to the node's metrics.

use std::fmt;
use std::time::Duration;

/// A use of the state's lock whose duration is measured. While the lock is held, all waiting claims are delayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockUse {
    /// A reader held the state's lock.
    ReadHeld,
    /// The state's lock was held to apply a slice of a log entry's commands.
    ApplyHeld,
    /// The thread that applies log entries waited for the state's lock.
    ApplyWaited,
}

/// Receives the store's timings. It is called on the store's threads, and must not block.
pub trait StoreObserver: Send + Sync + fmt::Debug + 'static {
    /// A sync of the log completed, covering this many entries and bytes.
    fn log_synced(&self, took: Duration, entries: usize, bytes: u64);

    /// Called when a checkpoint has become durable, with its duration and the pages and bytes that it wrote.
    fn checkpoint_written(&self, took: Duration, pages: u64, bytes: u64);

    /// Called when a snapshot file has become durable, with the time that it took and its size.
    fn snapshot_written(&self, took: Duration, bytes: u64);

    /// Called with the time for which the state's lock was held or waited for.
    fn state_lock_timed(&self, _what: LockUse, _took: Duration) {}

    /// Called with true when a checkpoint or snapshot is waiting for disk space, and with false when neither is.
    fn checkpoints_blocked(&self, _wait: bool) {}
}

/// An observer that ignores everything.
#[derive(Debug, Clone, Copy)]
pub struct SilentObserver;

impl StoreObserver for SilentObserver {
    fn log_synced(&self, _took: Duration, _entries: usize, _bytes: u64) {}

    fn checkpoint_written(&self, _took: Duration, _pages: u64, _bytes: u64) {}

    fn snapshot_written(&self, _took: Duration, _bytes: u64) {}
}
