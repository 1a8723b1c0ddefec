//! Raft snapshot files, each a complete, checksummed copy of the state at one log entry.
//!
//! Invariants:
//! 1. A file is complete and synced before it is renamed to its final name, and the rename is synced before the
//!    snapshot is announced.
//! 2. A file that fails verification is never installed. Once a replacement exists, it is moved aside rather than
//!    deleted.
//! 3. The file name shows whether a snapshot was received from another node or built locally. Only a received snapshot
//!    justifies a state that is ahead of the log.
//! 4. A snapshot never replaces one that covers more of the log. Nor does a local snapshot replace a received one that
//!    covers as much, because invariant 3 needs the received one until the log is known to start after it.

mod directory;
mod file;
pub(crate) mod format;

use std::io;
use std::path::PathBuf;

use allocator::snapshot::LoadError;
use openraft::AnyError;
use thiserror::Error;

pub(crate) use self::directory::{SnapshotCommitStep, SnapshotDirectory};
pub use self::file::SnapshotFile;
pub(crate) use self::format::SnapshotWriter;
use crate::codec::DecodeError;

/// Why a snapshot cannot be read, written or installed.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// A file operation failed.
    #[error("{action} the snapshot {} failed", path.display())]
    Io {
        /// The operation that failed, such as "writing".
        action: &'static str,
        /// The path of the file or directory on which the operation failed.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// There is not enough disk space. The partial file was removed.
    #[error("the snapshot {} needs {bytes} more bytes, and {free} are free", path.display())]
    DiskFull {
        /// The path of the snapshot file.
        path: PathBuf,
        /// The estimated bytes that were still to be written.
        bytes: u64,
        /// The free disk space in bytes.
        free: u64,
    },
    /// The file is truncated or corrupt.
    #[error("the snapshot {} is damaged: {problem}", path.display())]
    Damaged {
        /// The path of the snapshot file.
        path: PathBuf,
        /// What is wrong with the file, such as "it is cut short".
        problem: &'static str,
    },
    /// The file was compressed after it was written.
    #[error("{} is compressed with {format}; unpack it first, with `{command}`", path.display())]
    Compressed {
        /// The path of the compressed file.
        path: PathBuf,
        /// The compression format.
        format: &'static str,
        /// The shell command that unpacks the file, such as `gzip -d`.
        command: &'static str,
    },
    /// A record in the file cannot be read.
    #[error("the snapshot {} has a record that cannot be read", path.display())]
    Record {
        /// The path of the snapshot file.
        path: PathBuf,
        /// Why the record cannot be decoded.
        #[source]
        source: DecodeError,
    },
    /// The pages cannot be loaded as a state.
    #[error("the pages of the snapshot {} are not a state", path.display())]
    State {
        /// The path of the snapshot file.
        path: PathBuf,
        /// Why the pages do not form a valid state.
        #[source]
        source: LoadError,
    },
    /// The file's metadata differs from the metadata that its sender announced.
    #[error("the snapshot {} covers {found}, but {announced} was announced", path.display())]
    MetadataMismatch {
        /// The path of the snapshot file.
        path: PathBuf,
        /// The snapshot metadata in the file's header.
        found: String,
        /// The snapshot metadata that the sender announced.
        announced: String,
    },
    /// The log does not continue from the end of the snapshot.
    #[error("the log after the snapshot cannot be applied")]
    Log(#[source] AnyError),
    /// The store is stopping, or has failed.
    #[error("the store has stopped")]
    Stopped,
}
