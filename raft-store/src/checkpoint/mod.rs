//! Checkpoints: incremental on-disk copies of the applied state, stored as pages in a key-value store.
//!
//! Checkpoints make restarts fast and allow the log to be purged; no acknowledged write depends on one. If the store
//! cannot be opened or fails verification, it is moved aside and the node starts from a snapshot and the log.
//!
//! Invariants:
//! 1. The row `c` names the current checkpoint. All of its pages, keyed by (page, checkpoint that last wrote it), stay
//!    until a later checkpoint has become current and is synced.
//! 2. A checkpoint's rows are synced before it becomes current, which is a write of that single row.
//! 3. No value is larger than `ROW_VALUE_BYTES_MAX`; larger pages are split.
//! 4. Loading verifies each page against the size and checksum in the manifest. If the state is built, it is also
//!    verified against its digest.

mod layout;
mod load;
mod memory;
mod sled_cache;
mod sled_store;
mod writer;

use std::fmt;
use std::io;

use allocator::snapshot::LoadError;
use thiserror::Error;

pub(crate) use self::load::{LoadedCheckpoint, read_checkpoint};
pub use self::memory::MemoryBackend;
pub use self::sled_store::SledBackend;
pub(crate) use self::writer::{CheckpointJob, CheckpointProgress, Checkpointer};
use crate::codec::DecodeError;

/// The free disk space required to write a checkpoint. The margin is needed because a checkpoint store that has hit a
/// full disk becomes unwritable, and because the log needs space too.
pub const FREE_BYTES_MIN: u64 = 32 << 20;

/// A change of one row: its key, and its new value or `None` to delete it.
pub type RowChange = (Vec<u8>, Option<Vec<u8>>);

/// A callback that receives the key and value of each row of a store.
pub type RowVisitor<'a> = dyn FnMut(&[u8], &[u8]) + 'a;

/// An ordered key-value store in which checkpoints are kept.
pub trait AppliedStore: Send + fmt::Debug {
    /// Visits all rows in order of their keys.
    ///
    /// # Errors
    /// A row cannot be read.
    fn scan(&mut self, visit: &mut RowVisitor<'_>) -> io::Result<()>;

    /// Writes a batch of changes atomically.
    ///
    /// # Errors
    /// The store can no longer be written.
    fn write(&mut self, changes: Vec<RowChange>) -> io::Result<()>;

    /// Makes all that was written durable.
    ///
    /// # Errors
    /// The store can no longer be trusted.
    fn sync(&mut self) -> io::Result<()>;

    /// Records that the store's contents have been read and verified.
    ///
    /// # Errors
    /// The marker cannot be written.
    fn mark_verified(&mut self) -> io::Result<()>;

    /// Durably records that a checkpoint was completed. From then on a store without a checkpoint counts as corrupt,
    /// and stores that were moved aside may be deleted.
    ///
    /// # Errors
    /// The marker cannot be written.
    fn mark_checkpoint_completed(&mut self) -> io::Result<()>;

    /// Whether a checkpoint was ever completed.
    fn has_completed_checkpoint(&self) -> bool;

    /// The free space in bytes.
    ///
    /// # Errors
    /// The operating system does not report it.
    fn free_bytes(&self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

/// Opens an [`AppliedStore`]: sled in production, and memory in the simulation.
pub trait AppliedBackend: Send + Sync + fmt::Debug {
    /// Opens the store, creating it if necessary.
    ///
    /// # Errors
    /// The store cannot be opened. After [`AppliedBackend::move_aside`], a new store can be created.
    fn open(&self) -> io::Result<Box<dyn AppliedStore>>;

    /// Moves the store's files aside, under a name that includes the reason (one short word).
    ///
    /// # Errors
    /// The files cannot be moved.
    fn move_aside(&self, reason: &str) -> io::Result<()>;
}

/// Why a checkpoint cannot be loaded.
#[derive(Debug, Error)]
pub enum CheckpointError {
    /// The key-value store could not be opened or read.
    #[error("the applied store cannot be read")]
    Store(#[source] io::Error),
    /// A required row is missing or corrupt.
    #[error("the applied store is damaged: {problem}")]
    Damaged {
        /// A description of the missing or corrupt data.
        problem: String,
    },
    /// A row cannot be decoded.
    #[error("the applied store has a record that cannot be read")]
    Record(#[source] DecodeError),
    /// The store belongs to another data directory.
    #[error("the applied store belongs to instance {found:032x}")]
    Foreign {
        /// The instance id of the data directory that wrote the checkpoint store.
        found: u128,
    },
    /// The pages cannot be loaded as a state.
    #[error("the pages of the applied store are not a state")]
    State(#[source] LoadError),
}
