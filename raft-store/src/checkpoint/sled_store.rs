//! The checkpoint store on sled 0.34.7, with workarounds for sled's durability problems.
//!
//! - sled's `flush` never calls fsync, so `sync` adds an `fdatasync` of the database file.
//! - sled refuses to open if a `snap.*.generating` file is left over, so such files are removed first.
//! - Opening after a crash can destroy data or panic. A marker file therefore exists from before the open until all
//!   rows have been read and verified.
//! - sled writes large tree nodes to separate files in `blobs` and never syncs them. `sync` syncs these files before
//!   the data that refers to them.
//! - sled's background threads can hold its file lock after the database was dropped, so opening waits for the lock.
//! - sled's periodic flusher ignores errors, so it is disabled.
//! - sled exceeds its cache capacity: see [`super::sled_cache`].

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{File, TryLockError};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::sled_cache::SledCacheSweeper;
use super::{AppliedBackend, AppliedStore, RowChange, RowVisitor};
use crate::env;
use crate::errors::is_environment_error;

/// The maximum capacity of sled's page cache. It can be small, because reads are served from the in-memory state, not
/// from sled.
const SLED_CACHE_BYTES: u64 = 32 << 20;
/// The marker file that exists while the database is being opened.
const OPENING_MARKER_FILE: &str = "opening";
/// The marker file that exists once a checkpoint was completed.
const COMPLETED_MARKER_FILE: &str = "completed";
/// Maximum number of unusable sled directories that are kept after they were moved aside.
const QUARANTINED_DIRS_MAX: usize = 2;
/// Maximum number of times that opening checks whether sled's file lock was released, `LOCK_CHECK_INTERVAL` apart.
const LOCK_CHECKS_MAX: u32 = 500;
const LOCK_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// A directory with a sled database.
#[derive(Debug)]
pub struct SledBackend {
    dir: PathBuf,
    memory_bytes: u64,
}

impl SledBackend {
    /// The database in `dir`, which is created if necessary.
    pub fn new(dir: PathBuf) -> Self {
        Self {
            dir,
            memory_bytes: u64::MAX,
        }
    }

    /// Limits the database to about this many bytes of memory.
    #[must_use]
    pub fn with_memory(self, memory_bytes: u64) -> Self {
        Self {
            memory_bytes,
            ..self
        }
    }

    fn opening_marker_path(&self) -> PathBuf {
        self.dir.join(OPENING_MARKER_FILE)
    }

    fn parent_dir(&self) -> &Path {
        self.dir.parent().unwrap_or(Path::new("."))
    }

    /// Waits a limited time until the lock on sled's database file is free. Any other problem with the file is left for
    /// sled to report.
    fn wait_for_lock_release(&self) {
        let Ok(file) = File::open(self.dir.join("db")) else {
            return;
        };
        for _ in 0..LOCK_CHECKS_MAX {
            if !matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
                break;
            }
            std::thread::sleep(LOCK_CHECK_INTERVAL);
        }
        // Unlock explicitly. Closing the file would not release the lock if a child process that was just forked shares
        // the descriptor.
        file.unlock().ok();
    }

    fn remove_unfinished_snapshots(&self) -> io::Result<()> {
        for entry in std::fs::read_dir(&self.dir)? {
            let entry = entry?;
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if name.starts_with("snap.") && name.ends_with(".generating") {
                tracing::warn!(file = %entry.path().display(), "an unfinished snapshot of sled is removed");
                std::fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

impl SledBackend {
    fn open_as_applied_store(&self) -> io::Result<Box<dyn AppliedStore>> {
        let store = self.open_with_marker_file()?;
        Ok(Box::new(store))
    }

    fn open_with_marker_file(&self) -> io::Result<SledStore> {
        File::create(self.opening_marker_path())?.sync_all()?;
        sync_dir(&self.dir)?;
        let open = || {
            sled::Config::new()
                .path(&self.dir)
                .flush_every_ms(None)
                .cache_capacity(SLED_CACHE_BYTES.min(self.memory_bytes / 2))
                .open()
        };
        let db = catch_sled_panic(open)??;
        let file = File::options()
            .read(true)
            .write(true)
            .open(self.dir.join("db"))?;
        file.sync_all()?;
        sync_dir(&self.dir)?;
        sync_dir(self.parent_dir())?;
        Ok(SledStore {
            db,
            file,
            dir: self.dir.clone(),
            blobs: BTreeSet::new(),
            sweeper: SledCacheSweeper::new(self.memory_bytes),
            has_completed_marker: self.dir.join(COMPLETED_MARKER_FILE).try_exists()?,
        })
    }
}

impl AppliedBackend for SledBackend {
    fn open(&self) -> io::Result<Box<dyn AppliedStore>> {
        std::fs::create_dir_all(&self.dir)?;
        if self.opening_marker_path().try_exists()? {
            return Err(io::Error::other(
                "an earlier attempt to open it did not finish",
            ));
        }
        self.wait_for_lock_release();
        self.remove_unfinished_snapshots()?;
        let opened = self.open_as_applied_store();
        if let Err(error) = &opened
            && is_environment_error(error)
        {
            // An error of the host, such as a full disk, does not mean that the database is corrupt. Remove the marker,
            // so that the next attempt may open the database.
            std::fs::remove_file(self.opening_marker_path()).ok();
        }
        opened
    }

    fn move_aside(&self, reason: &str) -> io::Result<()> {
        let prefix = quarantine_dir_prefix(&self.dir);
        let aside = list_quarantined_dirs(self.parent_dir(), &prefix)?;
        let next = aside.last().map_or(1, |(number, _)| number + 1);
        let target = self.parent_dir().join(format!("{prefix}{next}.{reason}"));
        if self.dir.try_exists()? {
            std::fs::rename(&self.dir, &target)?;
            sync_dir(self.parent_dir())?;
        }
        tracing::error!(reason, moved_to = %target.display(), "the applied store is moved aside; it is rebuilt from snapshot and log");
        Ok(())
    }
}

fn quarantine_dir_prefix(dir: &Path) -> String {
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    format!("{name}.aside.")
}

/// The directories that were moved aside, with their numbers, in order.
fn list_quarantined_dirs(parent: &Path, prefix: &str) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut aside = Vec::new();
    for entry in std::fs::read_dir(parent)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let number = name
            .strip_prefix(prefix)
            .and_then(|rest| rest.split('.').next())
            .map(str::parse::<u64>);
        if let Some(Ok(number)) = number {
            aside.push((number, entry.path()));
        }
    }
    aside.sort();
    Ok(aside)
}

/// An open sled database that stores checkpoints.
#[derive(Debug)]
struct SledStore {
    db: sled::Db,
    /// A second handle to sled's database file, for the `fdatasync` that sled's `flush` omits.
    file: File,
    dir: PathBuf,
    /// The names of the blob files that are already synced. Blob files are immutable, so one sync is enough.
    blobs: BTreeSet<OsString>,
    sweeper: SledCacheSweeper,
    /// Whether the marker of a completed checkpoint exists.
    has_completed_marker: bool,
}

impl SledStore {
    fn sync_blobs(&mut self) -> io::Result<()> {
        let folder = self.dir.join("blobs");
        let entries = match std::fs::read_dir(&folder) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        let mut there = BTreeSet::new();
        let mut is_new = false;
        for entry in entries {
            let entry = entry?;
            let name = entry.file_name();
            if !self.blobs.contains(&name) {
                match File::open(entry.path()) {
                    Ok(file) => file.sync_all()?,
                    // Skip a blob file that sled has deleted since the directory was listed.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    Err(error) => return Err(error),
                }
                is_new = true;
            }
            there.insert(name);
        }
        self.blobs = there;
        if is_new { sync_dir(&folder) } else { Ok(()) }
    }
}

impl AppliedStore for SledStore {
    fn scan(&mut self, visit: &mut RowVisitor<'_>) -> io::Result<()> {
        let (db, sweeper) = (&self.db, &mut self.sweeper);
        catch_sled_panic(move || {
            for row in db.iter() {
                let (key, value) = row?;
                visit(&key, &value);
                sweeper.record_row_access(value.len());
                sweeper.sweep_if_due(db)?;
            }
            Ok::<(), sled::Error>(())
        })?
        .map_err(Into::into)
    }

    fn write(&mut self, changes: Vec<RowChange>) -> io::Result<()> {
        let mut batch = sled::Batch::default();
        for (key, value) in changes {
            self.sweeper
                .record_row_access(value.as_ref().map_or(0, Vec::len));
            match value {
                Some(value) => batch.insert(key, value),
                None => batch.remove(key),
            }
        }
        let (db, sweeper) = (&self.db, &mut self.sweeper);
        catch_sled_panic(move || db.apply_batch(batch))??;
        Ok(catch_sled_panic(move || sweeper.sweep_if_due(db))??)
    }

    fn sync(&mut self) -> io::Result<()> {
        let db = &self.db;
        catch_sled_panic(|| db.flush())??;
        self.sync_blobs()?;
        self.file.sync_data()
    }

    fn mark_verified(&mut self) -> io::Result<()> {
        std::fs::remove_file(self.dir.join(OPENING_MARKER_FILE))?;
        sync_dir(&self.dir)
    }

    fn mark_checkpoint_completed(&mut self) -> io::Result<()> {
        if self.has_completed_marker {
            return Ok(());
        }
        File::create(self.dir.join(COMPLETED_MARKER_FILE))?.sync_all()?;
        sync_dir(&self.dir)?;
        self.has_completed_marker = true;
        let parent = self.dir.parent().unwrap_or(Path::new("."));
        let aside = list_quarantined_dirs(parent, &quarantine_dir_prefix(&self.dir))?;
        for (_, old) in aside.iter().rev().skip(QUARANTINED_DIRS_MAX) {
            std::fs::remove_dir_all(old)?;
        }
        Ok(())
    }

    fn has_completed_checkpoint(&self) -> bool {
        self.has_completed_marker
    }

    fn free_bytes(&self) -> io::Result<u64> {
        env::free_bytes(&self.dir)
    }
}

impl Drop for SledStore {
    /// Syncs the database, and leaks it if that fails, because sled would panic when its own final sync fails. The leak
    /// is harmless: a storage failure stops the process anyway.
    fn drop(&mut self) {
        if self.sync().is_err() {
            std::mem::forget(self.db.clone());
        }
    }
}

/// Converts the panics that sled raises on some corruption into errors.
fn catch_sled_panic<R>(act: impl FnOnce() -> R) -> io::Result<R> {
    catch_unwind(AssertUnwindSafe(act)).map_err(|_| io::Error::other("sled panicked"))
}

fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sled_blob_files_are_synced_with_its_log() {
        let folder = tempfile::tempdir().unwrap();
        let mut store = SledBackend::new(folder.path().to_owned())
            .open_with_marker_file()
            .unwrap();
        // As many part-sized values as fit in one tree node.
        for number in 0..200_u32 {
            let row = (number.to_be_bytes().to_vec(), Some(vec![7; 32 << 10]));
            store.write(vec![row]).unwrap();
        }
        store.sync().unwrap();
        let there: BTreeSet<OsString> = std::fs::read_dir(folder.path().join("blobs"))
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        assert!(
            !there.is_empty(),
            "sled writes large nodes to files of their own"
        );
        // sled deletes unused blobs at any time; all remaining ones must be synced.
        let unsynced: Vec<_> = there.difference(&store.blobs).collect();
        assert!(unsynced.is_empty(), "{unsynced:?}");
    }

    #[test]
    fn opening_waits_for_a_lock_that_is_about_to_be_released() {
        let folder = tempfile::tempdir().unwrap();
        let file = File::create(folder.path().join("db")).unwrap();
        file.lock().unwrap();
        let holder = std::thread::spawn(move || {
            std::thread::sleep(Duration::from_millis(200));
            drop(file);
        });
        SledBackend::new(folder.path().to_owned()).open().unwrap();
        holder.join().unwrap();
    }

    #[test]
    fn sled_store_that_cannot_sync_is_leaked_instead_of_dropped() {
        // A device file, which no host can sync.
        for (synced, is_let_go) in [("db", true), ("/dev/null", false)] {
            let folder = tempfile::tempdir().unwrap();
            let dir = folder.path().to_owned();
            let open = || sled::Config::new().path(&dir).flush_every_ms(None).open();
            drop(SledStore {
                db: open().unwrap(),
                file: File::open(dir.join(synced)).unwrap(),
                dir: dir.clone(),
                blobs: BTreeSet::new(),
                sweeper: SledCacheSweeper::new(u64::MAX),
                has_completed_marker: false,
            });
            // sled's background threads may hold the lock for a moment after the drop.
            let attempts = if is_let_go { 1_000 } else { 10 };
            let has_reopened = (0..attempts).any(|_| {
                std::thread::sleep(Duration::from_millis(10));
                open().is_ok()
            });
            assert_eq!(has_reopened, is_let_go, "its lock, synced by {synced}");
        }
    }
}
