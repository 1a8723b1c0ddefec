//! Writes one cluster's subdirectory: appends frames, adds full backups and prunes.

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::error::{BackupDirError, io_error};
use crate::files::{
    BackupFile, FileKind, LOCK_NAME, PARTIAL_NAME, cluster_dir, has_valid_checksum, list_files,
};
use crate::frame::Frame;
use crate::reader::LogReader;

/// A log file ends at this size. Object storage cannot append, so each copy uploads the newest file whole.
const LOG_FILE_BYTES: u64 = if cfg!(test) { 400 } else { 4 << 20 };
/// A log that is shorter than this, or than its full backup, is not worth a new full backup.
const LOG_BYTES_PER_FULL_MIN: u64 = 64 << 20;

/// The only writer of a cluster's subdirectory. After an error, drop it and open another.
#[derive(Debug)]
pub struct BackupWriter {
    dir: PathBuf,
    cluster_id: u128,
    timeline: Option<Timeline>,
    _lock: File,
}

/// The end of the synced log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cursor {
    /// The last entry.
    pub index: u64,
    /// See [`Frame::last_checksum`].
    pub checksum: u32,
    /// The last mark.
    pub mark_ms: u64,
}

/// The timeline that is being written.
#[derive(Debug)]
struct Timeline {
    cursor: Cursor,
    /// The newest full backup.
    full: BackupFile,
    full_bytes: u64,
    bytes_since_full: u64,
    log: Option<OpenLog>,
}

#[derive(Debug)]
struct OpenLog {
    file: File,
    path: PathBuf,
    bytes: u64,
}

impl BackupWriter {
    /// Creates and locks the cluster's subdirectory of `root`. The writer has no timeline yet.
    ///
    /// # Errors
    /// It cannot be written, or has another writer.
    pub fn open(root: &Path, cluster_id: u128) -> Result<Self, BackupDirError> {
        let dir = cluster_dir(root, cluster_id);
        Self::create_dir(&dir)?;
        let path = dir.join(LOCK_NAME);
        let lock = private_file().create(true).open(&path);
        let lock = lock.map_err(io_error("write", &path))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => BackupDirError::Locked(dir.clone()),
            TryLockError::Error(source) => io_error("lock", &path)(source),
        })?;
        Ok(Self {
            dir,
            cluster_id,
            timeline: None,
            _lock: lock,
        })
    }

    /// Durably creates a directory that only its owner can read, unless it exists.
    ///
    /// # Errors
    /// An I/O error.
    pub fn create_dir(dir: &Path) -> Result<(), BackupDirError> {
        if dir.is_dir() {
            return Ok(());
        }
        let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        created.map_err(io_error("create the directory", dir))?;
        sync_path(&dir.join(".."))
    }

    /// Continues the newest timeline, if there is one. Returns the damage that prevents that.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn resume(&mut self) -> Result<Option<String>, BackupDirError> {
        let files = list_files(&self.dir)?;
        let newest = files.last().map(|file| file.timeline);
        let full = files.iter().rfind(|file| file.is_full());
        let Some(full) = full.filter(|full| Some(full.timeline) == newest) else {
            return Ok(None);
        };
        if !has_valid_checksum(&full.path)? {
            return Ok(Some(format!(
                "{} has a wrong checksum",
                full.path.display()
            )));
        }
        let mut timeline = Timeline::starting_at(full.clone())?;
        let mut reader = LogReader::new(&files, full, self.cluster_id);
        while let Some(frame) = reader.next_frame()? {
            timeline.advance(&frame);
        }
        // The previous writer may have been killed before its last sync.
        if let Some(log) = full.logs(&files).last() {
            sync_path(&log.path)?;
        }
        self.timeline = reader.damage.is_empty().then_some(timeline);
        Ok(reader.damage.into_iter().next())
    }

    /// The subdirectory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Its cluster.
    pub fn cluster_id(&self) -> u128 {
        self.cluster_id
    }

    /// Where the log continues; `None` if it needs a full backup first.
    pub fn cursor(&self) -> Option<Cursor> {
        self.timeline.as_ref().map(|timeline| timeline.cursor)
    }

    /// Whether the newest files were deleted or moved away. Appending would still succeed, but keep no backup.
    pub fn has_lost_files(&self) -> bool {
        self.timeline.as_ref().is_some_and(|timeline| {
            !timeline.full.path.exists() || timeline.log.iter().any(|log| !log.path.exists())
        })
    }

    /// Appends and syncs a frame.
    ///
    /// # Errors
    /// An I/O error.
    ///
    /// # Panics
    /// If the frame does not continue at the cursor.
    pub fn append(&mut self, frame: &Frame) -> Result<(), BackupDirError> {
        let timeline = self.timeline.as_mut().expect("there is a cursor");
        assert_eq!(frame.cluster_id, self.cluster_id, "it is the same cluster");
        assert_eq!(frame.after, timeline.cursor.index, "the log has no gap");
        let open = timeline.log.take().filter(|log| log.bytes < LOG_FILE_BYTES);
        let mut log = open.map_or_else(|| timeline.create_log(&self.dir), Ok)?;
        let bytes = frame.encode();
        let written = log
            .file
            .write_all(&bytes)
            .and_then(|()| log.file.sync_data());
        if written.is_err() && log.bytes == 0 {
            // On a full disk, each restart would leave another empty file.
            fs::remove_file(&log.path).ok();
        }
        written.map_err(io_error("write", &log.path))?;
        log.bytes += bytes.len() as u64;
        timeline.log = Some(log);
        timeline.advance(frame);
        Ok(())
    }

    /// Whether the log has outgrown the newest full backup, or that is older than `interval_ms`.
    pub fn is_full_due(&self, interval_ms: u64) -> bool {
        self.timeline.as_ref().is_none_or(|it| {
            it.bytes_since_full > it.full_bytes.max(LOG_BYTES_PER_FULL_MIN)
                || it.cursor.mark_ms.saturating_sub(it.full.at_ms) > interval_ms
        })
    }

    /// Where a full backup is written until it is whole.
    pub fn partial_path(&self) -> PathBuf {
        self.dir.join(PARTIAL_NAME)
    }

    /// Adds the synced file at [`Self::partial_path`] as the state after entry `index`. `mark_ms` is a mark from before it.
    ///
    /// # Errors
    /// An I/O error.
    ///
    /// # Panics
    /// If the timeline has not reached that entry.
    pub fn add_full(&mut self, index: u64, mark_ms: u64) -> Result<(), BackupDirError> {
        let id = if let Some(timeline) = &self.timeline {
            assert!(index <= timeline.cursor.index, "the log has reached it");
            timeline.full.timeline
        } else {
            // Unlike a counter, a time still sorts last when this directory is new and its copy is not.
            let newest = list_files(&self.dir)?.pop().map_or(0, |file| file.timeline);
            newest.saturating_add(1).max(mark_ms / 1_000)
        };
        let full = BackupFile::new(&self.dir, FileKind::Full, id, index, mark_ms);
        fs::rename(self.partial_path(), &full.path).map_err(io_error("write", &full.path))?;
        sync_path(&self.dir)?;
        let mut timeline = Timeline::starting_at(full)?;
        timeline.cursor = self.cursor().unwrap_or(timeline.cursor);
        self.timeline = Some(timeline);
        Ok(())
    }

    /// Deletes the files that only a restore to a time before `oldest_ms` needs. Returns their number.
    ///
    /// # Errors
    /// An I/O error.
    pub fn prune(&self, oldest_ms: u64) -> Result<usize, BackupDirError> {
        let files = list_files(&self.dir)?;
        let fulls = files.iter().filter(|file| file.is_full());
        let Some(base) = fulls.take_while(|full| full.at_ms <= oldest_ms).last() else {
            return Ok(0);
        };
        let needed = base.logs(&files).first().copied();
        let is_old = |file: &&BackupFile| *file < base && Some(*file) != needed;
        let mut old: Vec<&BackupFile> = files.iter().filter(is_old).collect();
        // After a crash, a full backup without its first log file would look damaged.
        old.sort_by_key(|file| file.kind);
        for file in &old {
            fs::remove_file(&file.path).map_err(io_error("delete", &file.path))?;
        }
        Ok(old.len())
    }
}

impl Timeline {
    fn starting_at(full: BackupFile) -> Result<Self, BackupDirError> {
        let metadata = fs::metadata(&full.path).map_err(io_error("read", &full.path))?;
        Ok(Self {
            cursor: Cursor {
                index: full.index,
                checksum: 0,
                mark_ms: full.at_ms,
            },
            full,
            full_bytes: metadata.len(),
            bytes_since_full: 0,
            log: None,
        })
    }

    fn advance(&mut self, frame: &Frame) {
        self.bytes_since_full += frame.entries.len() as u64;
        self.cursor = Cursor {
            index: frame.last,
            checksum: frame.last_checksum,
            mark_ms: frame.mark_ms.unwrap_or(self.cursor.mark_ms),
        };
    }

    fn create_log(&self, dir: &Path) -> Result<OpenLog, BackupDirError> {
        let (id, index) = (self.full.timeline, self.cursor.index);
        // It must sort last, even if the previous file got no frame, or the clock was set back.
        let files = list_files(dir)?.into_iter();
        let same = files.filter(|file| (file.timeline, file.index) == (id, index));
        let at_ms = same.fold(self.cursor.mark_ms, |ms, file| ms.max(file.at_ms + 1));
        let path = BackupFile::new(dir, FileKind::Log, id, index, at_ms).path;
        let file = private_file().create_new(true).open(&path);
        let file = file.map_err(io_error("write", &path))?;
        sync_path(dir)?;
        Ok(OpenLog {
            file,
            path,
            bytes: 0,
        })
    }
}

/// A log has all allocations and the hashes of tokens.
fn private_file() -> fs::OpenOptions {
    let mut options = File::options();
    options.write(true).mode(0o600);
    options
}

fn sync_path(path: &Path) -> Result<(), BackupDirError> {
    let synced = File::open(path).and_then(|file| file.sync_all());
    synced.map_err(io_error("sync", path))
}
