//! The write-ahead log (WAL), on which the durability of every acknowledged write depends.
//!
//! The log is a sequence of preallocated, fixed-size segment files. A segment has a header followed by *groups*. A
//! group is the data of one write, aligned to 512 bytes. Its header contains its own position and `synced_to`, the
//! position up to which the log was known to be synced at that time. A group contains *records*: entries, votes, the
//! committed id, truncations and purges.
//!
//! Invariants:
//! 1. There is one writer. Data is synced before it is reported as durable, and one sync covers all waiting requests.
//! 2. A segment is started only after the previous one is fully synced. It begins with the metadata that is still
//!    needed from earlier segments, so those can be deleted whole.
//! 3. Each checksum is seeded with the position of its data, so misplaced data fails verification.
//! 4. During recovery, invalid bytes below the highest readable `synced_to` are corruption, and opening fails. Invalid
//!    bytes at or above it were never acknowledged, so the log is truncated there. That applies even if valid groups
//!    follow, because sectors reach the disk in any order during a power loss.
//! 5. An idle log ends with an empty group that marks all earlier data as synced, so corruption of the last records is
//!    detected too.
//! 6. Votes are stored both in the log and in a two-slot file; the greater vote wins.
//! 7. After a sync fails or hangs, nothing is acknowledged or retried.
//! 8. An entry can be read as soon as it is appended, so a leader replicates it during its own sync.

mod entries;
mod format;
mod recovery;
mod segment_files;
mod store;
mod sync_monitor;
mod tail;
mod vote_file;
mod watchdog;
mod writer;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;

pub use self::format::Position;
pub(crate) use self::format::WalOwner;
pub(crate) use self::recovery::{ScannedLog, create_empty_log, scan_log};
pub use self::store::{LogReader, LogStore};
pub(crate) use self::store::{SharedLogState, start_log_workers};
pub use self::sync_monitor::SyncMonitor;
use crate::codec::DecodeError;
use crate::env::Fs;
use crate::types::LogId;

/// The configuration of the log.
#[derive(Debug, Clone, Copy)]
pub struct WalOptions {
    /// Size of a segment file in bytes.
    pub segment_size: u64,
    /// Bytes of recent entries that are kept in memory.
    pub cache_size: usize,
    /// How long the log must be idle before the writer appends an empty group, which records that all earlier data is
    /// synced.
    pub idle: Duration,
    /// Time after which a sync counts as hanging.
    pub sync_timeout: Duration,
}

impl Default for WalOptions {
    fn default() -> Self {
        Self {
            segment_size: 64 << 20,
            cache_size: 32 << 20,
            idle: Duration::from_millis(100),
            sync_timeout: Duration::from_secs(10),
        }
    }
}

/// A log's file system, directory and owner.
#[derive(Debug, Clone)]
pub(crate) struct WalLocation {
    pub(crate) fs: Arc<dyn Fs>,
    pub(crate) dir: PathBuf,
    pub(crate) owner: WalOwner,
}

impl WalLocation {
    fn segment_path(&self, number: u64) -> PathBuf {
        self.dir.join(segment_name(number))
    }

    fn vote_file_path(&self) -> PathBuf {
        self.dir.join("vote")
    }
}

fn segment_name(number: u64) -> String {
    format!("{number:016x}.wal")
}

fn parse_segment_number(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".wal")?;
    (digits.len() == 16)
        .then(|| u64::from_str_radix(digits, 16).ok())
        .flatten()
}

/// Why a log cannot be opened.
#[derive(Debug, Error)]
pub enum WalError {
    /// A file operation failed.
    #[error("{action} {} failed", path.display())]
    Io {
        /// The operation that failed, such as "writing".
        action: &'static str,
        /// The path of the file or directory on which the operation failed.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// Synced data is corrupt.
    #[error(
        "the log {} is damaged at segment {:016x}, offset {}: {problem}; \
         it was known to be on disk up to segment {:016x}, offset {}, \
         so that acknowledged writes may be in the damaged part",
        dir.display(), at.segment, at.offset, synced_to.segment, synced_to.offset
    )]
    Damaged {
        /// The log's directory.
        dir: PathBuf,
        /// The position of the damaged part of the log.
        at: Position,
        /// What is wrong at the damaged position.
        problem: &'static str,
        /// The position up to which the log was known to be synced.
        synced_to: Position,
    },
    /// A segment in the middle of the log is missing.
    #[error("the log {} lacks segment {missing:016x}", dir.display())]
    SegmentMissing {
        /// The log's directory.
        dir: PathBuf,
        /// The number of the missing segment.
        missing: u64,
    },
    /// A segment belongs to another node or another data directory.
    #[error("the log segment {} is that of node {node}, instance {instance:032x}", path.display())]
    Foreign {
        /// The path of the segment file.
        path: PathBuf,
        /// The node id in the segment's header.
        node: u64,
        /// The instance id of the data directory that wrote the segment.
        instance: u128,
    },
    /// A segment was written in another format.
    #[error("the log segment {} has format {found}; this binary supports {}", path.display(), format::SEGMENT_FORMAT_VERSION)]
    Format {
        /// The path of the segment file.
        path: PathBuf,
        /// The format version in the segment's header.
        found: u16,
    },
    /// A record has a valid checksum, but cannot be decoded.
    #[error("the log {} has a record at segment {:016x}, offset {} that cannot be read", dir.display(), at.segment, at.offset)]
    Record {
        /// The log's directory.
        dir: PathBuf,
        /// The record's position in the log.
        at: Position,
        /// Why the record cannot be decoded.
        #[source]
        source: DecodeError,
    },
    /// A complete record has a kind that this binary does not know.
    #[error("the log {} has a record of unknown kind {kind} at segment {:016x}, offset {}", dir.display(), at.segment, at.offset)]
    RecordKind {
        /// The log's directory.
        dir: PathBuf,
        /// The record's position in the log.
        at: Position,
        /// The record's kind byte.
        kind: u8,
    },
    /// Entries that were never purged are missing before the log's first segment.
    #[error("the log {} begins after entry {begins_after}, but was purged only up to {purged:?}", dir.display())]
    EntriesMissing {
        /// The log's directory.
        dir: PathBuf,
        /// The last entry before the first segment.
        begins_after: LogId,
        /// The last purged entry.
        purged: Option<LogId>,
    },
    /// Neither slot of the vote file can be read.
    #[error("neither copy of the vote in {} can be read", path.display())]
    VoteDamaged {
        /// The path of the vote file.
        path: PathBuf,
    },
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WalError {
    let path = path.to_owned();
    move |source| WalError::Io {
        action,
        path,
        source,
    }
}
