//! The callback trait through which the store reports sync, checkpoint and lock timings to the node's metrics.

use std::fmt;
use std::time::Duration;

/// A timed use of the state's lock. Holding it delays all waiting claims.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockUse {
    /// A reader holds it.
    ReadHeld,
    /// It is held to apply a slice of an entry.
    ApplyHeld,
    /// Applying waits for it.
    ApplyWaited,
}

/// Receives the store's timings. It is called on the store's threads, and must not block.
pub trait StoreObserver: Send + Sync + fmt::Debug + 'static {
    /// A sync of the log completed, covering this many entries and bytes.
    fn log_synced(&self, took: Duration, entries: usize, bytes: u64);

    /// A checkpoint is durable.
    fn checkpoint_written(&self, took: Duration, pages: u64, bytes: u64);

    /// A snapshot is durable.
    fn snapshot_written(&self, took: Duration, bytes: u64);

    /// The lock of the state was held or waited for.
    fn state_lock_timed(&self, _what: LockUse, _took: Duration) {}

    /// Whether a checkpoint or snapshot is waiting for disk space.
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
