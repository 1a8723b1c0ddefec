//! Backup and restore: reads a state from a backup file or from a stopped node's data directory.
//!
//! A backup has the format of a snapshot file. A restore places it in an empty data directory, where it stays until the
//! new cluster forms.
//!
//! Invariants:
//! 1. Inspecting a directory changes nothing that starting the node would not change.
//! 2. A restored state gets the new cluster's membership, and a last log id that precedes the entries of any new
//!    leader. It keeps no reference to the old cluster's members or log.

mod directory;
mod log;
mod pending_restore;
mod stream;

use std::io;
use std::path::Path;
use std::sync::Arc;

use allocator::State;
use ipam_types::recovery::Completeness;

use crate::applied::LoadedState;
use crate::env::{File, Fs};
use crate::snapshot::{SnapshotError, SnapshotFile, SnapshotWriter, format};
use crate::types::{CommittedLeaderId, LogId, Member, Membership, SnapshotMeta, StoredMembership};

pub use self::directory::{DirectoryError, Found, LogEnd, is_data_dir};
pub use self::log::LogBatch;
pub use self::pending_restore::PendingRestore;
pub use self::stream::BackupStream;
pub use crate::snapshot::format::SnapshotSummary;

/// A state with its log position, read from a backup file or from a stopped node's data directory.
#[derive(Debug)]
pub struct Backup {
    loaded: LoadedState,
    /// Up to what time the state is known to have every acknowledged write. `None` for an ordinary backup file.
    pub completeness: Option<Completeness>,
}

impl Backup {
    /// Reads and verifies a backup file, and builds its state.
    ///
    /// # Errors
    /// The file cannot be read, or is not a whole backup.
    pub fn read(fs: &dyn Fs, path: &Path) -> Result<Self, SnapshotError> {
        Self::read_snapshot(&open_backup_file(fs, path)?)
    }

    /// Like [`Backup::read`], for a file that is open, such as a snapshot from another node.
    ///
    /// # Errors
    /// The file cannot be read, or is not a whole snapshot.
    pub fn read_snapshot(file: &SnapshotFile) -> Result<Self, SnapshotError> {
        let (_, loaded) = format::load_snapshot_file(file)?;
        Ok(Self {
            loaded,
            completeness: format::read_completeness(file)?,
        })
    }

    /// Verifies a backup file and summarizes it, without building its state.
    ///
    /// # Errors
    /// The file cannot be read, or is not a whole backup.
    pub fn read_summary(fs: &dyn Fs, path: &Path) -> Result<SnapshotSummary, SnapshotError> {
        format::read_summary(&open_backup_file(fs, path)?)
    }

    /// The state in the backup.
    pub fn state(&self) -> &State {
        &self.loaded.state
    }

    /// The state in the backup, for modification before a restore.
    pub fn state_mut(&mut self) -> &mut State {
        // Drop the recorded digest, because the caller's changes will make it wrong.
        self.loaded.digest_mark = None;
        &mut self.loaded.state
    }

    /// The ID of the last log entry in the backup. IDs compare by term first, as in a Raft election.
    pub fn last_log_id(&self) -> Option<LogId> {
        self.loaded.last
    }

    /// The index of the last log entry in the backup, or 0 if it has none.
    pub fn last_index(&self) -> u64 {
        self.loaded.last.map_or(0, |last| last.index)
    }

    /// The ids of the original cluster's members.
    pub fn members(&self) -> Vec<u64> {
        let nodes = self.loaded.membership.nodes();
        nodes.map(|(id, _)| *id).collect()
    }

    /// Replaces the membership with these members, all of them voters.
    #[must_use]
    fn with_voters(mut self, members: std::collections::BTreeMap<u64, Member>) -> Self {
        // Use term 0, so that the last log id is lower than that of any entry by the new cluster's leaders.
        let last = LogId::new(
            CommittedLeaderId {
                term: 0,
                node_id: 0,
            },
            self.last_index(),
        );
        let voters = members.keys().copied().collect();
        let membership = Membership::new(vec![voters], members).expect("every voter is a member");
        self.loaded.last = Some(last);
        self.loaded.membership = StoredMembership::new(Some(last), membership);
        self.loaded.digest_mark = None;
        self
    }

    /// Writes the backup to an empty file, syncs it, and returns its metadata.
    ///
    /// # Errors
    /// An I/O error.
    pub fn write(&mut self, file: &Arc<dyn File>) -> io::Result<SnapshotMeta> {
        let meta = SnapshotMeta {
            last_log_id: self.loaded.last,
            last_membership: self.loaded.membership.clone(),
        };
        let capture = self.loaded.state.snapshot();
        let mut writer = SnapshotWriter::begin(
            Arc::clone(file),
            &meta,
            self.loaded.digest_mark,
            capture.digest(),
            self.completeness,
        )?;
        for (key, page) in capture.pages() {
            writer.add_page(key, page)?;
            if writer.buffered_bytes() >= FLUSH_THRESHOLD_BYTES {
                writer.flush()?;
            }
        }
        writer.finish()?;
        file.sync_all()?;
        Ok(meta)
    }
}

const FLUSH_THRESHOLD_BYTES: usize = 8 << 20;

fn open_backup_file(fs: &dyn Fs, path: &Path) -> Result<SnapshotFile, SnapshotError> {
    let file = fs.open_to_read(path).map_err(|source| SnapshotError::Io {
        action: "opening",
        path: path.to_owned(),
        source,
    })?;
    Ok(SnapshotFile::new_complete(path.to_owned(), file))
}
