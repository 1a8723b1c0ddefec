//! The files of a continuous backup: full backups, and the Raft log that follows them. This crate decodes neither the
//! backups nor the log entries.
//!
//! ```text
//! DIR/cluster-ID/TIMELINE-INDEX-TIME.full   an ordinary backup of the state after entry INDEX, complete up to TIME
//! DIR/cluster-ID/TIMELINE-INDEX-TIME.log    frames with the entries after INDEX, and marks
//! ```
//!
//! A *timeline* is a log without a gap. It begins with a full backup, and a new one begins whenever the log cannot be
//! continued. A *mark* is a time: the entries so far have every write that was acknowledged before it.
//!
//! Invariants:
//! 1. Written bytes never change. A full backup gets its name when it is whole, and only the newest log file grows.
//!    There is no index file that a copy could find out of date.
//! 2. Each frame is synced before the next is written, and a restarted writer begins a new file. A crash therefore
//!    tears only the last frame of a file, and invalid bytes before a valid frame are damage.
//! 3. A reader returns no frame after a gap, so the log is complete up to every mark that it returns.
//! 4. A writer touches only the subdirectory of its cluster.
//! 5. **The time that a backup follower reports is a time up to which its directory restores.** So before each report,
//!    the writer checks that the files which a restore needs exist with their lengths.
//! 6. A restarted writer relies on no file's last frame. After a failed sync, Linux still returns that frame from its
//!    cache, but no later sync writes it to the disk. So the writer copies the frame into its new file, and ends a full
//!    file with an empty frame.

mod disk;
mod error;
#[cfg(test)]
mod fault_tests;
mod files;
mod frame;
mod reader;
#[cfg(test)]
mod tests;
mod timelines;
mod writer;

pub use self::error::BackupDirError;
pub use self::files::{
    BackupFile, FileKind, find_renamed_file, has_valid_checksum, list_clusters, list_files,
    list_other_paths,
};
pub use self::frame::{Frame, FrameError};
pub use self::reader::{LogReader, find_damage, last_index_in};
pub use self::timelines::find_furthest_timeline;
pub use self::writer::{BackupWriter, Cursor};
