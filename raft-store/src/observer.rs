//! The callback trait through which the store reports sync, checkpoint and lock timings to the node's metrics.

use std::fmt;
use std::time::Duration;

/// What takes time at the lock of the state: a hold delays every claim behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockUse {
    /// A reader holds it.
    ReadHeld,
    /// It is held to apply a slice of an entry.
    ApplyHeld,
    /// Applying waits for it.
    ApplyWaited,
}

/// Hears of what the store has done. Called on the store's threads; it must not block.
pub trait StoreObserver: Send + Sync + fmt::Debug + 'static {
    /// A sync of the log has come back; it covered so many entries and bytes.
    fn log_synced(&self, took: Duration, entries: usize, bytes: u64);

    /// A checkpoint is durable.
    fn checkpoint_written(&self, took: Duration, pages: u64, bytes: u64);

    /// A snapshot is durable.
    fn snapshot_written(&self, took: Duration, bytes: u64);

    /// The lock of the state was held or waited for.
    fn lock_used(&self, _what: LockUse, _took: Duration) {}

    /// Whether a checkpoint or a snapshot waits for room.
    fn checkpoints_wait(&self, _wait: bool) {}
}

/// Hears nothing.
#[derive(Debug, Clone, Copy)]
pub struct SilentObserver;

impl StoreObserver for SilentObserver {
    fn log_synced(&self, _took: Duration, _entries: usize, _bytes: u64) {}

    fn checkpoint_written(&self, _took: Duration, _pages: u64, _bytes: u64) {}

    fn snapshot_written(&self, _took: Duration, _bytes: u64) {}
}
