//! The errors of the offline commands.

use std::io;
use std::path::{Path, PathBuf};

use api::scalar::Time;
use backup_dir::BackupDirError;
use raft_store::backup::DirectoryError;
use raft_store::{IdentityError, SnapshotError};

/// Why an offline command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OfflineCommandError {
    /// Reading or writing a file or stream failed.
    #[error("{action} {} failed", path.display())]
    Io {
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// The directory has no backup.
    #[error("{} is no data directory, and has no file whose name ends in .backup, and no subdirectory with .full and .log files", .0.display())]
    NoBackup(PathBuf),
    /// A data directory has nothing to restore.
    #[error("the node of {} has never been in a cluster", .0.display())]
    NoLog(PathBuf),
    /// The sources are from several clusters. The operator must choose, because the newest cluster may be an empty
    /// reinstallation. The string has a line for each source.
    #[error(
        "the sources are from several clusters, so you must choose; pass only those of the cluster that you lost as --from:\n{0}"
    )]
    SeveralClusters(String),
    /// The only given directory has several sources, and one of them is damaged or does not cover `--until`. The string
    /// has a line for each source.
    #[error(
        "one of these backups cannot be used, so you must choose; pass one or more of them as --from:\n{0}"
    )]
    OneUnusable(String),
    /// None of several sources can be loaded.
    #[error("none of the sources can be used:\n{0}")]
    NoneUsable(String),
    /// A continuous backup cannot be read.
    #[error(transparent)]
    Continuous(#[from] BackupDirError),
    /// A file of a continuous backup was renamed or compressed, so its name lacks the expected ending.
    #[error("{} is part of the backup, but its name does not end in Z.full or Z.log; decompress or rename it, or move it away to restore without it", .0.display())]
    Renamed(PathBuf),
    /// A continuous backup has no intact full backup from which to replay its log. The list describes the damaged
    /// files.
    #[error("{} has no intact full backup{}{}", .0.display(), if .1.is_empty() { "" } else { ": " }, .1.join("; "))]
    NoFullBackup(PathBuf, Vec<String>),
    /// A continuous backup is damaged somewhere other than in a torn tail. The fields describe the damage, and give the
    /// last time that can be restored.
    #[error("the backup is damaged: {}. The last good point is {good}: use another copy, or pass --until {good}", .0.join("; "), good = .1)]
    Damaged(Vec<String>, Time),
    /// The requested state can be restored, but backup files that it does not need are damaged.
    #[error("the state of {good} can be restored, but other files are damaged: {}", .0.join("; "), good = .1)]
    OtherFilesDamaged(Vec<String>, Time),
    /// `--until` is earlier than the oldest full backup, whose time is the field.
    #[error("--until is too early: the oldest full backup was taken just after {0}")]
    TooEarly(Time),
    /// `--until` is after the end of the continuous backup, or in a gap between two of its timelines.
    #[error("the backup lacks the state of {until}: its log ends at {good}{}", resumes.map_or_else(String::new, |time| format!(", and resumes just after {time}")))]
    NotReached {
        until: Time,
        good: Time,
        resumes: Option<Time>,
    },
    /// `--until` was given for a source that is not a continuous backup, and so has only one state.
    #[error("--until needs the directory of a continuous backup, and {} is not one", .0.display())]
    NotContinuous(PathBuf),
    /// The file is not a backup, or is corrupt.
    #[error("the backup cannot be used")]
    Backup(#[source] SnapshotError),
    /// A snapshot in a data directory cannot be used.
    #[error(
        "a file of the data directory cannot be used (a node moves a damaged snapshot aside, and starts if its other files are complete)"
    )]
    Snapshot(#[source] SnapshotError),
    /// The data directory that is being verified or backed up cannot be used.
    #[error("the data directory cannot be used")]
    Directory(#[source] DirectoryError),
    /// A data directory that was given with `--from` cannot be read.
    #[error("the data directory {} cannot be read: {}", .0.display(), .1.describe_for_restore())]
    Disk(PathBuf, Box<DirectoryError>),
    /// The target directory cannot be used.
    #[error(transparent)]
    Target(#[from] IdentityError),
    /// The loaded state fails the consistency check: its records contradict each other.
    #[error(
        "the state is inconsistent: {0}; restore an older backup, or rebuild the node from another one"
    )]
    Invalid(String),
}

impl OfflineCommandError {
    /// Whether this error only prevents access to a source whose data may be intact, as a running node or missing
    /// permissions do.
    pub(super) fn is_access_problem(&self) -> bool {
        match self {
            Self::Disk(_, error) => error.is_access_problem(),
            Self::Continuous(BackupDirError::Io { source, .. })
            | Self::Backup(SnapshotError::Io { source, .. }) => {
                source.kind() == io::ErrorKind::PermissionDenied
            }
            Self::Continuous(BackupDirError::NewerFormat(_)) | Self::Renamed(_) => true,
            _ => false,
        }
    }
}

pub(super) fn io_error(
    action: &'static str,
    path: &Path,
) -> impl FnOnce(io::Error) -> OfflineCommandError {
    let path = path.to_owned();
    move |source| OfflineCommandError::Io {
        action,
        path,
        source,
    }
}
