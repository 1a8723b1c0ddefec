//! The error of reading or writing a backup directory.

use std::io;
use std::path::{Path, PathBuf};

/// Why a backup directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BackupDirError {
    /// A file system call failed.
    #[error("cannot {action} {}", path.display())]
    Io {
        /// The operation that failed, as a verb for the message, such as `read`.
        action: &'static str,
        /// The file or directory on which the operation failed.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// Another process has the lock on this subdirectory of a backup directory.
    #[error("another 'ipamctl cluster backup --follow' is writing to {}", .0.display())]
    Locked(PathBuf),
    /// A log file has an unknown format.
    #[error("{} was written by a newer release; use its binaries", .0.display())]
    NewerFormat(PathBuf),
}

pub(crate) fn io_error<'a>(
    action: &'static str,
    path: &'a Path,
) -> impl Fn(io::Error) -> BackupDirError + 'a {
    move |source| BackupDirError::Io {
        action,
        path: path.to_owned(),
        source,
    }
}
