//! Writes one cluster's subdirectory: appends frames, adds full backups and prunes.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::{AppendFile, Disk, RealDisk};
use crate::error::{BackupDirError, io_error};
use crate::files::{
    BackupFile, FileKind, LOCK_NAME, PARTIAL_NAME, cluster_dir, has_valid_checksum_on,
    list_files_on,
};
use crate::frame::Frame;
use crate::reader::LogReader;

/// The size at which the writer ends a log file and begins the next. Files are small because object storage cannot
/// append, so each copy of the directory uploads the newest file whole.
const LOG_FILE_BYTES: u64 = if cfg!(test) { 400 } else { 4 << 20 };
/// The minimum size at which the log since the last full backup triggers a new full backup. The log must also be larger
/// than that backup.
const LOG_BYTES_PER_FULL_MIN: u64 = 64 << 20;
/// The number of files above which a log gets a new full backup. Each restart adds a file, and each poll checks all
/// files.
const LOG_FILES_PER_FULL_MAX: usize = 1_000;

/// The only writer of a cluster's subdirectory. After an error, drop the writer and open a new one.
#[derive(Debug)]
pub struct BackupWriter {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    cluster_id: u128,
    timeline: Option<Timeline>,
    _lock: Box<dyn Debug + Send + Sync>,
}

/// The end of the synced log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cursor {
    /// The index of the last synced Raft entry.
    pub index: u64,
    /// See [`Frame::last_checksum`].
    pub checksum: u32,
    /// The last synced mark: the Unix time, in milliseconds, up to which the log is complete.
    pub mark_ms: u64,
}

/// The timeline that is being written.
#[derive(Debug)]
struct Timeline {
    cursor: Cursor,
    /// The newest full backup.
    full: BackupFile,
    /// The files that a restore reads, with their lengths: the newest full backup and its log files.
    needed: BTreeMap<BackupFile, u64>,
    bytes_since_full: u64,
    log: Option<OpenLog>,
}

#[derive(Debug)]
struct OpenLog {
    handle: Box<dyn AppendFile>,
    file: BackupFile,
    bytes: u64,
}

impl BackupWriter {
    /// Creates and locks the cluster's subdirectory of `root`. The writer has no timeline yet.
    ///
    /// # Errors
    /// The subdirectory cannot be written, or has another writer.
    pub fn open(root: &Path, cluster_id: u128) -> Result<Self, BackupDirError> {
        Self::open_on(Arc::new(RealDisk), root, cluster_id)
    }

    pub(crate) fn open_on(
        disk: Arc<dyn Disk>,
        root: &Path,
        cluster_id: u128,
    ) -> Result<Self, BackupDirError> {
        let dir = cluster_dir(root, cluster_id);
        let created = disk.create_dir(&dir);
        created.map_err(io_error("create the directory", &dir))?;
        let path = dir.join(LOCK_NAME);
        let lock = disk.lock(&path).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => BackupDirError::Locked(dir.clone()),
            _ => io_error("write", &path)(error),
        })?;
        // Sync both directories, because the previous writer may have stopped after it created a file or directory and
        // before it synced the name.
        for synced in [&dir, root] {
            disk.sync_dir(synced).map_err(io_error("sync", synced))?;
        }
        Ok(Self {
            disk,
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
        let created = RealDisk.create_dir(dir);
        created.map_err(io_error("create the directory", dir))?;
        let parent = dir.join("..");
        RealDisk
            .sync_dir(&parent)
            .map_err(io_error("sync", &parent))
    }

    /// Continues the newest timeline, if there is one, and deletes the files that `keep_ms` does not need. If damage
    /// keeps the timeline from being continued, returns a description of the damage.
    ///
    /// # Errors
    /// An I/O error.
    pub fn resume(&mut self, keep_ms: u64) -> Result<Option<String>, BackupDirError> {
        let unconfirmed = match self.load_timeline()? {
            Ok(frame) => frame,
            Err(damage) => return Ok(Some(damage)),
        };
        // Prune before the first write, so that a restart with a shorter `--keep-for` can free a full disk.
        self.prune(keep_ms)?;
        if let Some((frame, timeline)) = unconfirmed.zip(self.timeline.as_mut()) {
            timeline.cursor.index = frame.after;
            self.append(&frame)?;
        }
        Ok(None)
    }

    /// Reads the newest timeline. The inner result is a description of its damage, or else its last frame, which may
    /// not be on the disk (invariant 6).
    pub(crate) fn load_timeline(
        &mut self,
    ) -> Result<Result<Option<Frame>, String>, BackupDirError> {
        let disk = self.disk.as_ref();
        let files = list_files_on(disk, &self.dir)?;
        let newest = files.last().map(|file| file.timeline);
        let full = files.iter().rfind(|file| file.is_full());
        let Some(full) = full.filter(|full| Some(full.timeline) == newest) else {
            return Ok(Ok(None));
        };
        let mut timeline = Timeline::starting_at(disk, full.clone())?;
        let logs = full.logs(&files);
        for log in &logs {
            timeline.needed.insert((*log).clone(), size_of(disk, log)?);
        }
        if !has_valid_checksum_on(disk, &full.path)? {
            return Ok(Err(format!("{} has a wrong checksum", full.path.display())));
        }
        let mut reader = LogReader::on(disk, &files, full, Some(self.cluster_id));
        // The entries up to `synced` are certainly on the disk, because a later frame follows them in their file.
        let (mut synced, mut last, mut last_path) = (full.index, None, full.path.as_path());
        while let Some(frame) = reader.next_frame()? {
            if reader.path == last_path {
                synced = synced.max(frame.after);
            } else if frame.after > synced {
                break;
            }
            timeline.advance(&frame);
            (last, last_path) = (Some(frame), reader.path);
        }
        if let Some(damage) = reader.damage.into_iter().next() {
            return Ok(Err(damage));
        }
        if logs.last().is_some_and(|log| log.index > synced) {
            let path = last_path.display();
            return Ok(Err(format!(
                "the end of {path} is not known to be on the disk"
            )));
        }
        self.timeline = Some(timeline);
        Ok(Ok(last))
    }

    /// The cluster's subdirectory, to which this writer writes.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The ID of the cluster whose backup is being written.
    pub fn cluster_id(&self) -> u128 {
        self.cluster_id
    }

    /// The position at which the log continues, or `None` if the writer needs a full backup first. Report the cursor's
    /// mark only after [`Self::check_files`] has succeeded.
    pub fn cursor(&self) -> Option<Cursor> {
        self.timeline.as_ref().map(|timeline| timeline.cursor)
    }

    /// Checks that the files which a restore needs exist and have the expected lengths. Appending would succeed even if
    /// they were deleted, but the backup could not be restored.
    ///
    /// # Errors
    /// A description of what is wrong with a file. The timeline has then ended, so the writer has no cursor.
    pub fn check_files(&mut self) -> Result<(), String> {
        let mut needed = self.timeline.iter().flat_map(|timeline| &timeline.needed);
        let checked = needed.try_for_each(|(file, expected)| {
            let path = file.path.display();
            match self.disk.size(&file.path) {
                Ok(bytes) if bytes == *expected => Ok(()),
                Ok(bytes) => Err(format!("{path} has {bytes} bytes instead of {expected}")),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    Err(format!("{path} has disappeared"))
                }
                Err(error) => Err(format!("{path} cannot be read: {error}")),
            }
        });
        checked.inspect_err(|_| self.timeline = None)
    }

    /// Appends and syncs a frame.
    ///
    /// # Errors
    /// An I/O error.
    ///
    /// # Panics
    /// If the frame does not continue at the cursor.
    pub fn append(&mut self, frame: &Frame) -> Result<(), BackupDirError> {
        let open = self.timeline.as_ref().and_then(|it| it.log.as_ref());
        if open.is_some_and(|log| log.bytes >= LOG_FILE_BYTES) {
            self.close_log()?;
        }
        self.write_frame(frame)
    }

    /// Ends the open log file with an empty frame, which shows a restarted writer that the entries before it were synced.
    fn close_log(&mut self) -> Result<(), BackupDirError> {
        if let Some(timeline) = self.timeline.as_ref().filter(|it| it.log.is_some()) {
            self.write_frame(&Frame {
                cluster_id: self.cluster_id,
                after: timeline.cursor.index,
                last: timeline.cursor.index,
                last_checksum: timeline.cursor.checksum,
                ..Frame::default()
            })?;
        }
        if let Some(timeline) = &mut self.timeline {
            timeline.log = None;
        }
        Ok(())
    }

    fn write_frame(&mut self, frame: &Frame) -> Result<(), BackupDirError> {
        let disk = self.disk.as_ref();
        let timeline = self.timeline.as_mut().expect("there is a cursor");
        assert_eq!(frame.cluster_id, self.cluster_id, "it is the same cluster");
        assert_eq!(frame.after, timeline.cursor.index, "the log has no gap");
        let open = timeline.log.take();
        let mut log = open.map_or_else(|| timeline.create_log(disk, &self.dir), Ok)?;
        let bytes = frame.encode();
        let written = log.handle.append_durably(&bytes);
        if written.is_err() && log.bytes == 0 {
            // Remove the new file, whose first write failed. Otherwise each restart on a full disk would leave another
            // empty file.
            disk.remove(&log.file.path).ok();
        }
        written.map_err(io_error("write", &log.file.path))?;
        log.bytes += bytes.len() as u64;
        if timeline
            .needed
            .insert(log.file.clone(), log.bytes)
            .is_none()
        {
            timeline.forget_unneeded_files();
        }
        timeline.log = Some(log);
        timeline.advance(frame);
        Ok(())
    }

    /// Whether a new full backup is due: there is none, the log has outgrown the newest one, or that backup is older
    /// than `interval_ms`.
    pub fn is_full_due(&self, interval_ms: u64) -> bool {
        self.timeline.as_ref().is_none_or(|timeline| {
            let full_bytes = timeline.needed[&timeline.full];
            timeline.bytes_since_full > full_bytes.max(LOG_BYTES_PER_FULL_MIN)
                || timeline.needed.len() > LOG_FILES_PER_FULL_MAX
                // Use the absolute difference, so that a full backup that a wrong clock dated in the future does not
                // delay the next backup.
                || timeline.cursor.mark_ms.abs_diff(timeline.full.at_ms) > interval_ms
        })
    }

    /// The temporary path to which a full backup is written until it is complete.
    pub fn partial_path(&self) -> PathBuf {
        self.dir.join(PARTIAL_NAME)
    }

    /// Adds the synced file at [`Self::partial_path`] as a full backup of the state after entry `index`. `mark_ms` is a
    /// mark from before the file's download, and `bytes` is the length of the download.
    ///
    /// # Errors
    /// An I/O error.
    ///
    /// # Panics
    /// If the timeline has not reached entry `index`.
    pub fn add_full(&mut self, index: u64, mark_ms: u64, bytes: u64) -> Result<(), BackupDirError> {
        self.close_log()?;
        let disk = self.disk.as_ref();
        let id = if let Some(timeline) = &self.timeline {
            assert!(index <= timeline.cursor.index, "the log has reached it");
            timeline.full.timeline
        } else {
            // Use a time as the new timeline's ID. Unlike a counter, a time differs between two backup followers, and
            // it still sorts last if this directory is new but is copied to a place that has older timelines.
            let newest = list_files_on(disk, &self.dir)?.pop();
            let newest = newest.map_or(0, |file| file.timeline);
            newest.saturating_add(1).max(mark_ms)
        };
        let full = BackupFile::new(&self.dir, FileKind::Full, id, index, mark_ms);
        let partial = self.partial_path();
        if disk.size(&partial).map_err(io_error("read", &partial))? != bytes {
            let error = io::Error::other("another program has changed its length");
            return Err(io_error("use", &partial)(error));
        }
        let renamed = disk.rename(&partial, &full.path);
        renamed.map_err(io_error("write", &full.path))?;
        let synced = disk.sync_dir(&self.dir);
        synced.map_err(io_error("sync", &self.dir))?;
        let mut timeline = Timeline::starting_at(disk, full)?;
        if let Some(previous) = self.timeline.take() {
            timeline.cursor = previous.cursor;
            let logs = previous.needed.into_iter();
            timeline
                .needed
                .extend(logs.filter(|(file, _)| !file.is_full()));
            timeline.forget_unneeded_files();
        }
        self.timeline = Some(timeline);
        Ok(())
    }

    /// Deletes the files that no restore within `keep_ms` before the last mark needs. Returns their number.
    ///
    /// Ages count from the last mark and not from this host's clock, so neither an outage nor a wrong clock deletes anything.
    ///
    /// # Errors
    /// An I/O error.
    pub fn prune(&self, keep_ms: u64) -> Result<usize, BackupDirError> {
        let Some(timeline) = &self.timeline else {
            return Ok(0);
        };
        let oldest_ms = timeline.cursor.mark_ms.saturating_sub(keep_ms);
        let files = list_files_on(self.disk.as_ref(), &self.dir)?;
        let fulls = files.iter().filter(|file| file.is_full());
        let Some(base) = fulls.take_while(|full| full.at_ms <= oldest_ms).last() else {
            return Ok(0);
        };
        let first_log = base.logs(&files).first().copied();
        let is_old = |file: &&BackupFile| *file < base && Some(*file) != first_log;
        let mut old: Vec<&BackupFile> = files.iter().filter(is_old).collect();
        // Delete the full backups before the log files. Otherwise a crash could leave a full backup without its first
        // log file, which would look like damage.
        old.sort_by_key(|file| file.kind);
        for file in &old {
            let removed = self.disk.remove(&file.path);
            removed.map_err(io_error("delete", &file.path))?;
        }
        Ok(old.len())
    }
}

impl Timeline {
    fn starting_at(disk: &dyn Disk, full: BackupFile) -> Result<Self, BackupDirError> {
        Ok(Self {
            cursor: Cursor {
                index: full.index,
                checksum: 0,
                mark_ms: full.at_ms,
            },
            needed: BTreeMap::from([(full.clone(), size_of(disk, &full)?)]),
            full,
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

    /// Forgets the log files that end before the newest full backup, since pruning may delete them.
    fn forget_unneeded_files(&mut self) {
        let files: Vec<BackupFile> = self.needed.keys().cloned().collect();
        let first = self.full.logs(&files).first().copied();
        self.needed
            .retain(|file, _| file.is_full() || Some(file) >= first);
    }

    fn create_log(&self, disk: &dyn Disk, dir: &Path) -> Result<OpenLog, BackupDirError> {
        let (id, index) = (self.full.timeline, self.cursor.index);
        // Choose a time that makes the new file's name sort last, even if the previous file got no frame, or the clock
        // was set back.
        let files = list_files_on(disk, dir)?.into_iter();
        let same = files.filter(|file| (file.timeline, file.index) == (id, index));
        let at_ms = same.fold(self.cursor.mark_ms, |ms, file| ms.max(file.at_ms + 1));
        let file = BackupFile::new(dir, FileKind::Log, id, index, at_ms);
        let handle = disk.create(&file.path);
        let handle = handle.map_err(io_error("write", &file.path))?;
        disk.sync_dir(dir).map_err(io_error("sync", dir))?;
        Ok(OpenLog {
            handle,
            file,
            bytes: 0,
        })
    }
}

fn size_of(disk: &dyn Disk, file: &BackupFile) -> Result<u64, BackupDirError> {
    disk.size(&file.path).map_err(io_error("read", &file.path))
}
