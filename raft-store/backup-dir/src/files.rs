//! The names of the subdirectories and files, and which log files a full backup needs.

use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use api::scalar::{Hex128, Time};

use crate::disk::{Disk, RealDisk};
use crate::error::{BackupDirError, io_error};

const CLUSTER_PREFIX: &str = "cluster-";
pub(crate) const LOCK_NAME: &str = "lock";
pub(crate) const PARTIAL_NAME: &str = "full.part";

/// A full backup or log file in a cluster's subdirectory. Files sort from the oldest to the newest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupFile {
    /// The ID of the file's timeline (a log without a gap): the Unix time at which the timeline began, in milliseconds.
    /// A backup follower of release 0.6.0 used seconds.
    pub timeline: u64,
    /// For a full backup, the index of the last Raft entry that it includes. For a log file, the index before its first
    /// entry.
    pub index: u64,
    /// The backup's last mark when the file was begun: the Unix time, in milliseconds, up to which the backup was
    /// complete.
    pub at_ms: u64,
    /// Whether the file is a full backup or a log file.
    pub kind: FileKind,
    /// The file's path, including the cluster's subdirectory.
    pub path: PathBuf,
}

/// What a file contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileKind {
    /// An ordinary backup of the whole state. Its extension is `.full`, because files that end in `.backup` are treated
    /// as nightly backups and pruned.
    Full,
    /// A log file: a sequence of frames with Raft entries.
    Log,
}

impl FileKind {
    fn extension(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Log => "log",
        }
    }
}

impl BackupFile {
    pub(crate) fn new(dir: &Path, kind: FileKind, timeline: u64, index: u64, at_ms: u64) -> Self {
        let time = Time(at_ms).to_string().replace([':', '-'], "");
        let name = format!("{timeline}-{index:012}-{time}.{}", kind.extension());
        Self {
            timeline,
            index,
            at_ms,
            kind,
            path: dir.join(name),
        }
    }

    fn parse(path: PathBuf) -> Option<Self> {
        let (stem, extension) = path.file_name()?.to_str()?.rsplit_once('.')?;
        let mut kinds = [FileKind::Full, FileKind::Log].into_iter();
        let (timeline, rest) = stem.split_once('-')?;
        let (index, time) = rest.split_once('-')?;
        // Parse the milliseconds separately. The parser of this ISO 8601 format reads fractions as floats, which can
        // lose a millisecond.
        let (seconds, ms) = time.strip_suffix('Z')?.split_once('.')?;
        let seconds: Time = format!("{seconds}Z").parse().ok()?;
        Some(Self {
            timeline: timeline.parse().ok()?,
            index: index.parse().ok()?,
            at_ms: seconds.0 + u64::from(ms.parse::<u16>().ok()?),
            kind: kinds.find(|kind| kind.extension() == extension)?,
            path,
        })
    }

    /// Whether this file is a full backup.
    pub fn is_full(&self) -> bool {
        self.kind == FileKind::Full
    }

    /// Returns the log files among `files` that continue this full backup. The first log file may begin before the full
    /// backup.
    pub(crate) fn logs<'a>(&self, files: &'a [Self]) -> Vec<&'a Self> {
        let is_log = |file: &&Self| !file.is_full() && file.timeline == self.timeline;
        let mut logs: Vec<&Self> = files.iter().filter(is_log).collect();
        logs.split_off(logs.partition_point(|log| *log < self).saturating_sub(1))
    }
}

/// The full backups and log files in a cluster's subdirectory, in order.
///
/// # Errors
/// The directory cannot be read.
pub fn list_files(dir: &Path) -> Result<Vec<BackupFile>, BackupDirError> {
    list_files_on(&RealDisk, dir)
}

pub(crate) fn list_files_on(
    disk: &dyn Disk,
    dir: &Path,
) -> Result<Vec<BackupFile>, BackupDirError> {
    let paths = disk.list(dir).map_err(io_error("read", dir))?.into_iter();
    let mut files: Vec<BackupFile> = paths.filter_map(BackupFile::parse).collect();
    files.sort_unstable();
    Ok(files)
}

/// Returns the sorted paths of all entries of `dir` that a backup follower did not write.
///
/// # Errors
/// The directory cannot be read.
pub fn list_other_paths(dir: &Path) -> Result<Vec<PathBuf>, BackupDirError> {
    let mut paths = list_paths(dir)?;
    paths.retain(|path| {
        !path.ends_with(LOCK_NAME)
            && !path.ends_with(PARTIAL_NAME)
            && BackupFile::parse(path.clone()).is_none()
    });
    Ok(paths)
}

/// Finds a backup file that exists only with a changed extension, such as `.log.gz`. A replay would miss that file.
///
/// # Errors
/// The directory cannot be read.
pub fn find_renamed_file(dir: &Path) -> Result<Option<PathBuf>, BackupDirError> {
    let paths = list_paths(dir)?;
    let is_renamed = |path: &&PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let stem = name.split_inclusive('Z').next().unwrap_or_default();
        let [full, log] = [FileKind::Full, FileKind::Log]
            .map(|kind| dir.join(format!("{stem}.{}", kind.extension())));
        paths.binary_search(&full).is_err()
            && paths.binary_search(&log).is_err()
            && BackupFile::parse(log).is_some()
    };
    Ok(paths.iter().find(is_renamed).cloned())
}

/// The subdirectories of clusters, including those that an operator has renamed.
///
/// # Errors
/// The directory cannot be read.
pub fn list_clusters(root: &Path) -> Result<Vec<PathBuf>, BackupDirError> {
    let mut paths = list_paths(root)?;
    paths.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let id = name
            .strip_prefix(CLUSTER_PREFIX)
            .and_then(|it| it.get(..32));
        let has_files = || list_files(path).is_ok_and(|files| !files.is_empty());
        path.is_dir() && (id.is_some_and(|id| id.parse::<Hex128>().is_ok()) || has_files())
    });
    Ok(paths)
}

pub(crate) fn cluster_dir(root: &Path, cluster_id: u128) -> PathBuf {
    root.join(format!("{CLUSTER_PREFIX}{}", Hex128(cluster_id)))
}

fn list_paths(dir: &Path) -> Result<Vec<PathBuf>, BackupDirError> {
    let mut paths = RealDisk.list(dir).map_err(io_error("read", dir))?;
    paths.sort_unstable();
    Ok(paths)
}

/// Whether a full backup ends with the CRC-32C of all its other bytes.
///
/// # Errors
/// The file cannot be read.
pub fn has_valid_checksum(path: &Path) -> Result<bool, BackupDirError> {
    has_valid_checksum_on(&RealDisk, path)
}

pub(crate) fn has_valid_checksum_on(disk: &dyn Disk, path: &Path) -> Result<bool, BackupDirError> {
    let check = || -> io::Result<bool> {
        let (file, size) = (disk.open(path)?, disk.size(path)?.saturating_sub(4));
        let mut content = BufReader::with_capacity(1 << 20, file).take(size);
        let (mut sum, mut stated) = (0, Vec::new());
        while let bytes @ [_, ..] = content.fill_buf()? {
            sum = crc32c::crc32c_append(sum, bytes);
            let count = bytes.len();
            content.consume(count);
        }
        content.into_inner().read_to_end(&mut stated)?;
        Ok(stated == sum.to_le_bytes())
    };
    check().map_err(io_error("read", path))
}
