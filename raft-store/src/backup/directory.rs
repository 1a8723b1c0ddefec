//! Reads the data directory of a stopped node, and computes its state with the entire log applied.

use std::error::Error as _;
use std::io;
use std::path::Path;
use std::sync::Arc;

use allocator::State;
use allocator::snapshot::LoadError;
use openraft::RaftLogReader;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use parking_lot::Mutex;
use thiserror::Error;

use super::Backup;
use crate::applied::LoadedState;
use crate::checkpoint::{AppliedBackend, AppliedStore, RowChange, RowVisitor, SledBackend};
use crate::env::{Env, Fs};
use crate::errors::{format_error_chain, is_environment_error};
use crate::identity::{self, IDENTITY_FILE_NAME, Identity, IdentityError, STAGED_BACKUP_FILE_NAME};
use crate::open::{OpenError, StoreOptions, open};
use crate::snapshot::SnapshotError;

/// The number of log entries that are read and applied in one batch.
const ENTRIES_PER_APPLY: u64 = 256;

/// Why a data directory cannot be inspected.
#[derive(Debug, Error)]
pub enum DirectoryError {
    /// The directory has no identity file.
    #[error("{0} is not an ipamd data directory; specify the node's --data-dir")]
    NoIdentity(String),
    /// The directory's identity file cannot be read.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The directory cannot be opened as a store, so a node could not start with it either.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// An entry of the log cannot be read or applied.
    #[error("the log cannot be applied")]
    Log(#[source] io::Error),
    /// The records in memory contradict each other.
    #[error("the state is inconsistent")]
    State(#[source] LoadError),
}

impl DirectoryError {
    /// Whether the data may be intact, and something else is in the way: a running node, a newer format, or missing permissions.
    pub fn is_access_problem(&self) -> bool {
        let (Self::Identity(identity) | Self::Open(OpenError::Identity(identity))) = self else {
            let causes = std::iter::successors(self.source(), |error| (*error).source());
            let mut causes = causes.filter_map(|error| error.downcast_ref());
            return causes.any(is_environment_error);
        };
        match identity {
            IdentityError::Unusable { source, .. } => is_environment_error(source),
            IdentityError::InUse { .. } | IdentityError::OtherFormat { .. } => true,
            _ => false,
        }
    }

    /// Describes the error for a restore. The text omits the usual repair advice, which is to empty the directory,
    /// because the restore may still need the data.
    pub fn describe_for_restore(&self) -> String {
        match self {
            Self::Identity(IdentityError::InUse { .. })
            | Self::Open(OpenError::Identity(IdentityError::InUse { .. })) => {
                "it is in use by another process; stop every old node first".to_owned()
            }
            Self::NoIdentity(_) | Self::Identity(IdentityError::Damaged { .. }) => {
                "its file `identity` is missing or damaged".to_owned()
            }
            Self::Open(OpenError::Log { source, .. }) => format_error_chain(source),
            Self::Open(
                OpenError::AheadOfLog { .. }
                | OpenError::Conflict { .. }
                | OpenError::NoState { .. },
            ) => "its log does not continue its checkpoint or snapshot".to_owned(),
            _ => format_error_chain(self),
        }
    }
}

/// Whether a node has used this directory.
pub fn is_data_dir(fs: &dyn Fs, dir: &Path) -> bool {
    let has = |name| fs.exists(&dir.join(name)).unwrap_or(false);
    has(IDENTITY_FILE_NAME) || has("wal")
}

/// The indexes at which a stopped node's log ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogEnd {
    /// The index of the last entry that the node knew to be committed, or 0.
    pub committed: u64,
    /// The index of the last entry in the log, committed or not, or 0.
    pub last: u64,
}

/// The contents of a stopped node's data directory.
#[derive(Debug)]
pub struct Found {
    /// The directory's identity.
    pub identity: Identity,
    /// The node's state, with the whole log applied.
    pub backup: Backup,
    /// The last index and the last committed index of the node's log.
    pub log: LogEnd,
    /// Why the checkpoint store was unusable, in which case the state came from snapshot and log alone. `None` if the
    /// store was usable.
    pub copy_damaged: Option<String>,
}

impl Backup {
    /// Verifies the snapshot files of a data directory, and any staged backup in it. Changes nothing.
    ///
    /// # Errors
    /// The first file that is damaged or cannot be read.
    pub fn check_snapshots(fs: &dyn Fs, dir: &Path) -> Result<(), SnapshotError> {
        let snapshots = dir.join("snapshots");
        // Ignore a directory that cannot be listed: opening the store reports that error.
        let names = fs.list(&snapshots).unwrap_or_default();
        let names = names.iter().filter(|name| name.ends_with(".snapshot"));
        let waiting =
            Some(dir.join(STAGED_BACKUP_FILE_NAME)).filter(|path| fs.exists(path).unwrap_or(false));
        let mut paths = names.map(|name| snapshots.join(name)).chain(waiting);
        paths.try_for_each(|path| Self::read(fs, &path).map(drop))
    }

    /// Loads the state of a stopped node. The state includes log entries that may never have been committed.
    ///
    /// # Errors
    /// The directory is in use, or a node could not start with it.
    pub async fn of_directory(env: &Arc<dyn Env>, dir: &Path) -> Result<Found, DirectoryError> {
        let identity = identity::read_identity(env.fs().as_ref(), dir)?;
        let identity =
            identity.ok_or_else(|| DirectoryError::NoIdentity(dir.display().to_string()))?;
        let backend = Arc::new(ReadOnlyBackend {
            backend: SledBackend::new(dir.join("applied")),
            damaged: Mutex::default(),
        });
        let mut store = open(
            env,
            StoreOptions {
                applied: Some(Arc::clone(&backend) as _),
                ..StoreOptions::new(dir, identity.node)
            },
        )?;
        let failed = DirectoryError::Log;
        let committed = store.log.read_committed().await.map_err(failed)?;
        let ends = store.log.get_log_state().await.map_err(failed)?;
        let (applied, _) = store.machine.applied_state().await.map_err(failed)?;
        let last = ends.last_log_id.map_or(0, |id| id.index);
        let mut next = applied.map_or(0, |id| id.index + 1);
        while ends.last_log_id.is_some() && next <= last {
            let end = (next + ENTRIES_PER_APPLY).min(last + 1);
            let entries = store.log.reader().try_get_log_entries(next..end).await;
            let entries = entries.map_err(failed)?;
            store.machine.apply_entries(entries).await.map_err(failed)?;
            next = end;
        }
        let (last_applied, membership) = store.machine.applied_state().await.map_err(failed)?;
        let capture = store.applied.snapshot();
        store.close().await;
        let state = State::from_pages(capture.pages()).map_err(DirectoryError::State)?;
        let copy_damaged = backend.damaged.lock().take();
        Ok(Found {
            identity,
            backup: Backup {
                completeness: None,
                loaded: LoadedState {
                    state,
                    last: last_applied,
                    membership,
                    digest_mark: None,
                },
            },
            log: LogEnd {
                committed: committed.map_or(0, |id| id.index),
                last,
            },
            copy_damaged,
        })
    }
}

/// A checkpoint backend that discards all writes. Inspecting a directory applies entries that may never have been
/// committed, and those must not reach a checkpoint.
#[derive(Debug)]
struct ReadOnlyBackend {
    backend: SledBackend,
    damaged: Mutex<Option<String>>,
}

impl AppliedBackend for ReadOnlyBackend {
    fn open(&self) -> io::Result<Box<dyn AppliedStore>> {
        let store = match &*self.damaged.lock() {
            None => Some(self.backend.open()?),
            Some(_) => None,
        };
        Ok(Box::new(ReadOnlyStore(store)))
    }

    fn move_aside(&self, reason: &str) -> io::Result<()> {
        *self.damaged.lock() = Some(reason.to_owned());
        Ok(())
    }
}

/// A read-only view of the checkpoint store's rows. `None` stands for an empty store, which replaces a damaged store.
#[derive(Debug)]
struct ReadOnlyStore(Option<Box<dyn AppliedStore>>);

impl AppliedStore for ReadOnlyStore {
    fn scan(&mut self, visit: &mut RowVisitor<'_>) -> io::Result<()> {
        self.0.as_mut().map_or(Ok(()), |store| store.scan(visit))
    }

    fn write(&mut self, _: Vec<RowChange>) -> io::Result<()> {
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn mark_verified(&mut self) -> io::Result<()> {
        self.0
            .as_mut()
            .map_or(Ok(()), |store| store.mark_verified())
    }

    fn mark_checkpoint_completed(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn has_completed_checkpoint(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|store| store.has_completed_checkpoint())
    }
}
