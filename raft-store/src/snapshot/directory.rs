//! Manages the directory of snapshot files. The newest valid file is the current snapshot; older ones are removed.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use super::format::verify_snapshot_file;
use super::{SnapshotError, SnapshotFile};
use crate::env::{Env, Fs};
use crate::errors::format_error_chain;
use crate::types::{Snapshot, SnapshotMeta};

/// The suffix of incomplete files.
const TEMP_FILE_SUFFIX: &str = ".tmp";
/// The suffix of files that failed verification.
const DAMAGED_FILE_SUFFIX: &str = ".damaged";
/// Maximum number of damaged snapshot files that are kept.
const DAMAGED_FILES_MAX: usize = 2;

/// The current snapshot.
#[derive(Debug, Clone)]
pub(crate) struct CurrentSnapshot {
    pub(crate) meta: SnapshotMeta,
    pub(crate) file: SnapshotFile,
    pub(crate) size: u64,
    /// Whether the snapshot came from another node.
    pub(crate) received: bool,
    /// Whether the snapshot was found or suspected to be damaged after it was written.
    pub(crate) damaged: bool,
}

/// The next step in making a file the current snapshot.
#[derive(Debug, Default)]
pub(crate) enum SnapshotCommitStep {
    /// Step 1: sync the file's contents.
    #[default]
    Sync,
    /// Step 2: rename the file to its final name.
    Rename,
    /// Step 3: sync the directory, which makes the rename durable.
    SyncDirectory(CurrentSnapshot),
}

/// The directory of snapshot files, which tracks the current snapshot.
pub(crate) struct SnapshotDirectory {
    env: Arc<dyn Env>,
    fs: Arc<dyn Fs>,
    dir: PathBuf,
    current: Mutex<Option<CurrentSnapshot>>,
}

impl SnapshotDirectory {
    /// Opens the directory, creating it if necessary. The newest valid snapshot becomes current. Newer snapshots that
    /// are corrupt are moved aside, and older snapshots are removed.
    pub(crate) fn open(env: &Arc<dyn Env>, dir: PathBuf) -> Result<Self, SnapshotError> {
        let fs = env.fs();
        let listed = fs
            .create_dir_all(&dir)
            .and_then(|()| dir.parent().map_or(Ok(()), |above| fs.sync_dir(above)))
            // Sync the directory, because a rename just before a process crash may not be durable yet.
            .and_then(|()| fs.sync_dir(&dir))
            .and_then(|()| fs.list(&dir));
        let names = listed.map_err(io_error("listing", &dir))?;
        let opened = Self {
            env: Arc::clone(env),
            fs,
            dir,
            current: Mutex::new(None),
        };
        // Go through the names in reverse to see the newest snapshot first: they are sorted, and begin with the log
        // index.
        let mut newest = None;
        for name in names.iter().rev() {
            let path = opened.dir.join(name);
            if name.ends_with(TEMP_FILE_SUFFIX) {
                opened.remove(&path)?;
            } else if let Some(received) = is_received_snapshot_name(name) {
                if newest.is_some() {
                    opened.remove(&path)?;
                } else {
                    newest = opened.verify_or_quarantine_file(&path, received)?;
                }
            }
        }
        opened.prune_quarantined_files()?;
        *opened.current.lock() = newest;
        Ok(opened)
    }

    /// The current snapshot.
    pub(crate) fn current(&self) -> Option<CurrentSnapshot> {
        self.current.lock().clone()
    }

    /// The current snapshot, as openraft's type.
    pub(crate) fn current_for_raft(&self) -> Option<Snapshot> {
        self.current().map(|current| Snapshot {
            meta: current.meta,
            snapshot: current.file,
        })
    }

    /// The free space in bytes.
    pub(crate) fn free_bytes(&self) -> io::Result<u64> {
        self.fs.free_bytes(&self.dir)
    }

    /// Creates a temporary file for a snapshot that is being built or received.
    pub(crate) fn create_temp_file(&self) -> io::Result<SnapshotFile> {
        let path = self
            .dir
            .join(format!("{:016x}{TEMP_FILE_SUFFIX}", self.env.random_u64()));
        let file = self.fs.create(&path)?;
        Ok(SnapshotFile::new_temporary(
            path,
            file,
            Arc::clone(&self.fs),
        ))
    }

    /// Makes a file from [`SnapshotDirectory::create_temp_file`] durable under a name in the data directory, and returns its path.
    pub(crate) fn move_to_data_dir(&self, file: &SnapshotFile, name: &str) -> io::Result<PathBuf> {
        let data_dir = self.dir.parent().unwrap_or(&self.dir);
        let path = data_dir.join(name);
        file.file().sync_all()?;
        self.fs.rename(file.path(), &path)?;
        file.disable_delete_on_drop();
        self.fs.sync_dir(data_dir)?;
        Ok(path)
    }

    /// Copies a snapshot file from another directory into a temporary file in this directory. A file that is already
    /// here is returned unchanged.
    pub(crate) fn copy_from_other_dir(
        &self,
        foreign: SnapshotFile,
    ) -> Result<SnapshotFile, SnapshotError> {
        if foreign.path().parent() == Some(&self.dir) {
            return Ok(foreign);
        }
        let copy = || -> io::Result<SnapshotFile> {
            let copy = self.create_temp_file()?;
            let mut buffer = vec![0; 1 << 20];
            let mut offset = 0;
            loop {
                let read = foreign.read_at(offset, &mut buffer)?;
                if read == 0 {
                    return Ok(copy);
                }
                copy.write_at(offset, &buffer[..read])?;
                offset += read as u64;
            }
        };
        copy().map_err(io_error("copying", foreign.path()))
    }

    /// Performs the next step of making a complete file the current snapshot: sync, rename, sync the directory. Returns
    /// `None` while steps remain, and then the current snapshot, which is this file unless an existing snapshot takes
    /// precedence.
    pub(crate) fn step_snapshot_commit(
        &self,
        commit_step: &mut SnapshotCommitStep,
        file: &SnapshotFile,
        meta: &SnapshotMeta,
        received: bool,
    ) -> Result<Option<CurrentSnapshot>, SnapshotError> {
        match commit_step {
            SnapshotCommitStep::Sync => {
                let synced = file.file().sync_all();
                synced.map_err(io_error("syncing", file.path()))?;
                *commit_step = SnapshotCommitStep::Rename;
                Ok(None)
            }
            SnapshotCommitStep::Rename => {
                if let Some(stays) = self.current_if_supersedes(meta, received) {
                    return Ok(Some(stays));
                }
                *commit_step = SnapshotCommitStep::SyncDirectory(
                    self.rename_to_final_path(file, meta, received)?,
                );
                Ok(None)
            }
            SnapshotCommitStep::SyncDirectory(named) => {
                let synced = self.fs.sync_dir(&self.dir);
                synced.map_err(io_error("naming", named.file.path()))?;
                let before = self.current.lock().replace(named.clone());
                let cleared = match before {
                    Some(before) if before.damaged => self.quarantine_file(before.file.path()),
                    Some(before) => self.remove(before.file.path()),
                    None => Ok(()),
                };
                if let Err(error) = cleared {
                    // Only warn: the new snapshot is current regardless, and the next start removes the old file.
                    tracing::warn!(error = %format_error_chain(&error), "an old snapshot could not be removed");
                }
                Ok(Some(named.clone()))
            }
        }
    }

    /// Returns the current snapshot if it should stay instead of the new snapshot that `meta` describes. An undamaged
    /// current snapshot stays if it covers more of the log, or if it covers as much and was received while the new
    /// snapshot was built locally.
    fn current_if_supersedes(
        &self,
        meta: &SnapshotMeta,
        received: bool,
    ) -> Option<CurrentSnapshot> {
        let current = self.current.lock();
        let stays = |current: &&CurrentSnapshot| {
            let (this, other) = (current.meta.last_log_id, meta.last_log_id);
            !current.damaged && (this > other || (this == other && current.received && !received))
        };
        current.as_ref().filter(stays).cloned()
    }

    fn rename_to_final_path(
        &self,
        file: &SnapshotFile,
        meta: &SnapshotMeta,
        received: bool,
    ) -> Result<CurrentSnapshot, SnapshotError> {
        let index = meta.last_log_id.map_or(0, |id| id.index);
        let kind = if received { "received" } else { "built" };
        let path = self.dir.join(format!(
            "{index:020}-{:016x}.{kind}.snapshot",
            self.env.random_u64()
        ));
        let size = file.size().map_err(io_error("reading", file.path()))?;
        self.fs
            .rename(file.path(), &path)
            .map_err(io_error("naming", &path))?;
        file.disable_delete_on_drop();
        Ok(CurrentSnapshot {
            meta: meta.clone(),
            file: SnapshotFile::new_complete(path, file.shared_handle()),
            size,
            received,
            damaged: false,
        })
    }

    /// Verifies the current snapshot again, and returns whether it is valid. If not, it is marked as damaged.
    pub(crate) fn reverify_current(&self) -> bool {
        let Some(current) = self.current() else {
            return true;
        };
        let Err(error) = verify_snapshot_file(&current.file) else {
            return true;
        };
        tracing::error!(path = %current.file.path().display(), %error, "the newest snapshot has been damaged since it was written");
        self.mark_current_damaged();
        false
    }

    /// Marks the current snapshot as damaged. The next snapshot then replaces it even if that covers less of the log,
    /// and `purge_due` proposes no purge meanwhile.
    pub(crate) fn mark_current_damaged(&self) {
        if let Some(current) = &mut *self.current.lock() {
            current.damaged = true;
        }
    }

    /// Discards the current snapshot because it is corrupt.
    pub(crate) fn quarantine_current(&self) -> Result<(), SnapshotError> {
        match self.current.lock().take() {
            Some(current) => self.quarantine_file(current.file.path()),
            None => Ok(()),
        }
    }

    fn verify_or_quarantine_file(
        &self,
        path: &Path,
        received: bool,
    ) -> Result<Option<CurrentSnapshot>, SnapshotError> {
        let file = self.fs.open(path).map_err(io_error("opening", path))?;
        let file = SnapshotFile::new_complete(path.to_owned(), file);
        match verify_snapshot_file(&file) {
            Ok(header) => {
                let size = file.size().map_err(io_error("reading", path))?;
                Ok(Some(CurrentSnapshot {
                    meta: header.meta.into(),
                    file,
                    size,
                    received,
                    damaged: false,
                }))
            }
            Err(error @ SnapshotError::Io { .. }) => Err(error),
            Err(error) => {
                tracing::error!(path = %path.display(), %error, "a snapshot is corrupt and is moved aside");
                self.quarantine_file(path)?;
                Ok(None)
            }
        }
    }

    fn quarantine_file(&self, path: &Path) -> Result<(), SnapshotError> {
        let mut target = path.as_os_str().to_owned();
        target.push(DAMAGED_FILE_SUFFIX);
        self.fs
            .rename(path, Path::new(&target))
            .and_then(|()| self.fs.sync_dir(&self.dir))
            .map_err(io_error("moving aside", path))
    }

    fn prune_quarantined_files(&self) -> Result<(), SnapshotError> {
        let names = self
            .fs
            .list(&self.dir)
            .map_err(io_error("listing", &self.dir))?;
        let aside: Vec<_> = names
            .iter()
            .filter(|name| name.ends_with(DAMAGED_FILE_SUFFIX))
            .collect();
        for name in aside.iter().rev().skip(DAMAGED_FILES_MAX) {
            self.remove(&self.dir.join(name))?;
        }
        Ok(())
    }

    fn remove(&self, path: &Path) -> Result<(), SnapshotError> {
        self.fs.remove(path).map_err(io_error("removing", path))
    }
}

impl fmt::Debug for SnapshotDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SnapshotDirectory")
            .field("dir", &self.dir)
            .finish_non_exhaustive()
    }
}

/// Whether the file name is that of a received snapshot; `None` if it is not a snapshot's name.
fn is_received_snapshot_name(name: &str) -> Option<bool> {
    if name.ends_with(".received.snapshot") {
        Some(true)
    } else {
        name.ends_with(".built.snapshot").then_some(false)
    }
}

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> SnapshotError {
    let path = path.to_owned();
    move |source| SnapshotError::Io {
        action,
        path,
        source,
    }
}
