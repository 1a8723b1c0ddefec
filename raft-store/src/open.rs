//! Opens a data directory at startup: recovers the log, loads the state and starts the store's threads.
//!
//! Invariants:
//! 1. A node starts from the newest valid checkpoint or snapshot, plus the log entries after it. A state is unusable if
//!    the entries that follow it have been purged.
//! 2. A state that is ahead of the log means that the log has lost its tail, and opening fails. The exception is a
//!    snapshot received from another node that reaches at least as far: it replaces the log up to its last entry.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use thiserror::Error;

use crate::applied::{AppliedState, ApplyWorker, EntryApplier, LoadedState};
use crate::background::{BackgroundDependencies, BackgroundOptions, BackgroundWorker};
use crate::backup::PendingRestore;
use crate::checkpoint::{
    self, AppliedBackend, AppliedStore, CheckpointError, Checkpointer, LoadedCheckpoint,
    SledBackend,
};
use crate::compaction_point::DurabilityTracker;
use crate::control::StoreControl;
use crate::env::{Env, Fs, Wakeup, inbox};
use crate::errors::{format_error_chain, is_environment_error};
use crate::failure::{PanicReportingCore, StoreFailureChannel};
use crate::identity::{CREATING_MARKER_FILE, Directory, IdentityError, LockedDirectory};
use crate::snapshot::{self, SnapshotDirectory, SnapshotError};
use crate::state_machine::Machine;
use crate::store::{Store, StoreTasks};
use crate::types::LogId;
use crate::wal::{self, ScannedLog, WalError, WalLocation, WalOptions, WalOwner};
use crate::{SilentObserver, StoreObserver};

/// The configuration of a store.
#[derive(Debug, Clone)]
pub struct StoreOptions {
    /// The data directory, which is created if necessary.
    pub dir: PathBuf,
    /// The id of the node that opens the directory.
    pub node_id: u64,
    /// The options of the write-ahead log.
    pub wal: WalOptions,
    /// The options for checkpoints and snapshots.
    pub background: BackgroundOptions,
    /// The checkpoint store; if `None`, sled in the data directory.
    pub applied: Option<Arc<dyn AppliedBackend>>,
    /// Receives the store's timings.
    pub observer: Arc<dyn StoreObserver>,
}

impl StoreOptions {
    /// The default options.
    pub fn new(dir: impl Into<PathBuf>, node_id: u64) -> Self {
        Self {
            dir: dir.into(),
            node_id,
            wal: WalOptions::default(),
            background: BackgroundOptions::default(),
            applied: None,
            observer: Arc::new(SilentObserver),
        }
    }
}

/// Why a data directory cannot be opened. Each message includes the remedy.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The data directory belongs to another node, or cannot be used.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// The host's wall clock is before 1970. Opening is refused, because sled would panic and its healthy files would
    /// then be moved aside as corrupt.
    #[error("the host's clock is set before 1970; correct the clock, and start the node again")]
    ClockBefore1970,
    /// The log cannot be read.
    #[error("the log cannot be used; {}", replace_member_hint(*node))]
    Log {
        /// This node's id, for the repair command in the message.
        node: u64,
        /// Why the log cannot be read.
        #[source]
        source: WalError,
    },
    /// The directory of snapshots cannot be read.
    #[error("the snapshots cannot be read; check the disk of the data directory")]
    Snapshot(#[from] SnapshotError),
    /// The operating system failed to open the checkpoint store or to move it aside.
    #[error(
        "the applied store cannot be opened; check that the disk of the data directory has free space and that this user may write to it"
    )]
    Applied(#[source] io::Error),
    /// A checkpoint or snapshot includes entries beyond the end of the log, so the log has lost its tail.
    #[error(
        "the {what} has entry {applied}, but the log ends with {}: the log has lost its end; {}",
        format_log_id(*last), replace_member_hint(*node)
    )]
    AheadOfLog {
        /// This node's id, for the repair command in the message.
        node: u64,
        /// The source of the state that is ahead of the log: "applied store" or "snapshot".
        what: &'static str,
        /// The last entry in the checkpoint or snapshot.
        applied: LogId,
        /// The last entry in the log; `None` if the log is empty.
        last: Option<LogId>,
    },
    /// The state and the log have different entries at the same index.
    #[error("the {what} has entry {applied}, but the log has {found} in its place; {}", replace_member_hint(*node))]
    Conflict {
        /// This node's id, for the repair command in the message.
        node: u64,
        /// The source of the state that contradicts the log: "applied store" or "snapshot".
        what: &'static str,
        /// The last entry in the checkpoint or snapshot.
        applied: LogId,
        /// The entry that the log has at the index of `applied`.
        found: LogId,
    },
    /// No valid checkpoint or snapshot reaches the start of the log.
    #[error(
        "the log is purged up to {purged}, and neither the applied store nor a valid snapshot covers that entry; {}",
        replace_member_hint(*node)
    )]
    NoState {
        /// This node's id, for the repair command in the message.
        node: u64,
        /// The last purged entry.
        purged: LogId,
    },
    /// The operating system refused to start a thread.
    #[error("a thread could not be started")]
    Thread(#[source] io::Error),
}

fn replace_member_hint(node: u64) -> String {
    format!(
        "repair: empty the data directory, start the node, and run `ipamctl cluster replace {node}`; \
         a cluster of one is restored from a backup"
    )
}

fn format_log_id(id: Option<LogId>) -> String {
    id.map_or_else(|| "nothing".to_owned(), |id| format!("entry {id}"))
}

/// Opens a data directory and starts the store's threads.
///
/// # Errors
/// The directory belongs to another node, is unusable, or is corrupt beyond automatic repair.
pub fn open(env: &Arc<dyn Env>, options: StoreOptions) -> Result<Store, OpenError> {
    let uses_sled = options.applied.is_none();
    if uses_sled && env.wall_ms() == 0 {
        return Err(OpenError::ClockBefore1970);
    }
    let directory = lock_and_init_directory(env, &options)?;
    let StoreOptions {
        dir,
        node_id: node,
        wal: wal_options,
        background: background_options,
        applied,
        observer,
    } = options;
    let location = wal_location(env, &dir, &directory);
    let log_error = |source| OpenError::Log { node, source };
    let backend = applied.unwrap_or_else(|| {
        let sled = SledBackend::new(dir.join("applied"));
        Arc::new(sled.with_memory(background_options.checkpoint_memory_bytes))
    });
    let instance = directory.get().instance;
    // Read the log before loading the state, so that the buffer for a whole segment and the state are not in memory
    // together.
    let examined = wal::scan_log(&location, &wal_options).map_err(log_error)?;
    let snapshots = Arc::new(SnapshotDirectory::open(env, dir.join("snapshots"))?);
    let (store, chosen) =
        load_initial_state(node, instance, &examined, backend.as_ref(), &snapshots)?;
    // If the log lacks the state's last entry, the node received a snapshot and crashed before it reset the log. The
    // log is then reset below, to begin after that entry.
    let begins_after = chosen.loaded.last.filter(|last| {
        examined.last_purged_id().map(|id| id.index) < Some(last.index)
            && examined.id_at(last.index) != Some(*last)
    });

    let restored = find_pending_restore(
        env,
        &dir,
        examined.last().is_some() || chosen.loaded.last.is_some(),
    )?;

    let recovered = examined.truncate_tail().map_err(log_error)?;
    let failures = StoreFailureChannel::new();
    let snapshot_at = snapshots
        .current()
        .and_then(|current| current.meta.last_log_id);
    let durable = Arc::new(DurabilityTracker::new(chosen.checkpoint.last, snapshot_at));
    let (log, mut cores) = wal::start_log_workers(
        env,
        &location,
        wal_options,
        recovered,
        &failures,
        &durable,
        &observer,
    )
    .map_err(OpenError::Thread)?;
    if let Some(last) = begins_after {
        log.reset_after_snapshot(last);
    }

    let applied = AppliedState::new(Arc::clone(env), Arc::clone(&observer), chosen.loaded);
    let checkpointer = Checkpointer::new(
        store,
        directory.get().instance,
        chosen.checkpoint,
        chosen.from_checkpoint,
    );

    let wakeup = Wakeup::new();
    let (background, background_inbox) = inbox(wakeup.clone());
    let apply_wakeup = Wakeup::new();
    let entry_applier = EntryApplier::new(
        Arc::clone(&applied),
        wakeup.clone(),
        background_options.checkpoint_bytes,
    );
    let (apply_core, apply) =
        ApplyWorker::new(entry_applier, failures.clone(), apply_wakeup.clone());
    let background_core = BackgroundWorker::new(BackgroundDependencies {
        env: Arc::clone(env),
        options: background_options,
        inbox: background_inbox,
        wakeup: wakeup.clone(),
        applied: Arc::clone(&applied),
        log: log.shared(),
        snapshots: Arc::clone(&snapshots),
        checkpointer,
        durable: Arc::clone(&durable),
        failures: failures.clone(),
        observer,
    });
    let guarded = PanicReportingCore::new("apply", failures.clone(), apply_core);
    let core = env.spawn_core("apply", apply_wakeup, Box::new(guarded));
    cores.0.push(core.map_err(OpenError::Thread)?);
    let guarded = PanicReportingCore::new("background", failures.clone(), background_core);
    let core = env.spawn_core("background", wakeup, Box::new(guarded));
    cores.0.push(core.map_err(OpenError::Thread)?);

    let control = StoreControl {
        log: log.shared(),
        snapshots: Arc::clone(&snapshots),
        durable,
        background: background.clone(),
        failures,
        options: background_options,
    };
    let machine = Machine {
        applied: Arc::clone(&applied),
        log: log.shared(),
        apply,
        background,
        snapshots,
    };
    let identity = Arc::new(directory);
    let tasks = StoreTasks::new(cores.0, Arc::clone(&identity));
    Ok(Store {
        identity,
        log,
        machine,
        applied,
        control,
        tasks,
        restored,
    })
}

/// Finds the backup that a restore has staged in `dir`, if any. If `has_log` is true, the cluster has already been
/// bootstrapped from the backup, so this removes it and returns `None`.
fn find_pending_restore(
    env: &Arc<dyn Env>,
    dir: &Path,
    has_log: bool,
) -> Result<Option<PendingRestore>, OpenError> {
    let unusable = |source| IdentityError::Unusable {
        dir: dir.to_owned(),
        action: "reading it",
        source,
    };
    let waiting = PendingRestore::find(&env.fs(), dir).map_err(unusable)?;
    if has_log {
        waiting.iter().for_each(PendingRestore::done);
        return Ok(None);
    }
    Ok(waiting)
}

/// Locks the directory, and initializes it if it is new.
fn lock_and_init_directory(
    env: &Arc<dyn Env>,
    options: &StoreOptions,
) -> Result<Directory, OpenError> {
    let fs = env.fs();
    let dir = &options.dir;
    let unusable = |action| {
        let dir = dir.clone();
        move |source| IdentityError::Unusable {
            dir,
            action,
            source,
        }
    };
    let marker = dir.join(CREATING_MARKER_FILE);
    match Directory::lock_and_read_identity(env.as_ref(), dir, options.node_id)? {
        LockedDirectory::Existing(directory) => {
            if fs.exists(&marker).map_err(unusable("reading it"))? {
                fs.remove(&marker).map_err(unusable("writing to it"))?;
            }
            Ok(directory)
        }
        LockedDirectory::New(directory) => {
            begin_directory_creation(fs.as_ref(), dir, &marker).map_err(unusable("making it"))?;
            let location = wal_location(env, dir, &directory);
            wal::create_empty_log(&location, &options.wal).map_err(|source| OpenError::Log {
                node: options.node_id,
                source,
            })?;
            fs.sync_dir(dir).map_err(unusable("syncing it"))?;
            directory.write_initial_identity()?;
            fs.remove(&marker).map_err(unusable("writing to it"))?;
            tracing::info!(dir = %dir.display(), instance = %format!("{:032x}", directory.get().instance), "a data directory was created");
            Ok(directory)
        }
    }
}

/// Marks a directory as being created, and removes the leftovers of an earlier attempt.
fn begin_directory_creation(fs: &dyn Fs, dir: &Path, marker: &Path) -> io::Result<()> {
    if !fs.exists(marker)? {
        fs.create(marker)?;
        fs.sync_dir(dir)?;
    }
    for part in ["wal", "snapshots", "applied"] {
        let path = dir.join(part);
        if fs.exists(&path)? {
            fs.remove_dir_all(&path)?;
        }
    }
    fs.create_dir_all(&dir.join("wal"))
}

fn wal_location(env: &Arc<dyn Env>, dir: &Path, directory: &Directory) -> WalLocation {
    let identity = directory.get();
    let owner = WalOwner {
        node: identity.node,
        instance: identity.instance,
    };
    WalLocation {
        fs: env.fs(),
        dir: dir.join("wal"),
        owner,
    }
}

/// Opens and loads the checkpoint store. A store that is unreadable, corrupt or from another data directory is moved
/// aside and replaced by an empty store.
fn load_or_reset_checkpoint(
    backend: &dyn AppliedBackend,
    instance: u128,
    snapshot_index: Option<u64>,
) -> Result<(Box<dyn AppliedStore>, LoadedCheckpoint), OpenError> {
    let reason = match load_checkpoint(backend, instance, snapshot_index) {
        Ok(opened) => return Ok(opened),
        Err(error) => {
            tracing::error!(error = %format_error_chain(&error), "the applied store cannot be used");
            match error {
                CheckpointError::Store(source) if is_environment_error(&source) => {
                    return Err(OpenError::Applied(source));
                }
                CheckpointError::Store(_) => "unreadable",
                CheckpointError::Damaged { .. }
                | CheckpointError::Record(_)
                | CheckpointError::State(_) => "damaged",
                CheckpointError::Foreign { .. } => "foreign",
            }
        }
    };
    backend.move_aside(reason).map_err(OpenError::Applied)?;
    load_checkpoint(backend, instance, snapshot_index)
        .map_err(|error| OpenError::Applied(io::Error::other(error)))
}

fn load_checkpoint(
    backend: &dyn AppliedBackend,
    instance: u128,
    snapshot_index: Option<u64>,
) -> Result<(Box<dyn AppliedStore>, LoadedCheckpoint), CheckpointError> {
    // Add no other check that can fail between `open` and `mark_verified`: at the next start, a store that was opened
    // but not marked counts as corrupt.
    let mut store = backend.open().map_err(CheckpointError::Store)?;
    let loaded = checkpoint::read_checkpoint(store.as_mut(), instance, snapshot_index);
    let is_unjudged =
        matches!(&loaded, Err(CheckpointError::Store(error)) if is_environment_error(error));
    if loaded.is_ok() || is_unjudged {
        // Mark the store as verified even after an error of the host, such as a lack of memory, because that error is
        // no sign of corruption.
        store.mark_verified().map_err(CheckpointError::Store)?;
    }
    Ok((store, loaded?))
}

/// The state that the node starts from, and the checkpoint that was found.
struct InitialState {
    loaded: LoadedState,
    checkpoint: LoadedCheckpoint,
    from_checkpoint: bool,
}

/// Opens the checkpoint store, and loads the state from the newer of checkpoint and snapshot, after checking both
/// against the log (invariants 1 and 2 of the module). Only one state is built, unless the newer snapshot turns out to
/// be unusable.
fn load_initial_state(
    node: u64,
    instance: u128,
    log: &ScannedLog,
    backend: &dyn AppliedBackend,
    snapshots: &SnapshotDirectory,
) -> Result<(Box<dyn AppliedStore>, InitialState), OpenError> {
    let snapshot_index =
        (snapshots.current()).and_then(|current| Some(current.meta.last_log_id?.index));
    let (store, mut checkpoint) = load_or_reset_checkpoint(backend, instance, snapshot_index)?;
    let (purged, last) = (log.last_purged_id(), log.last());
    let index = |id: Option<LogId>| id.map(|id| id.index);
    let judge = |what, at: Option<LogId>| -> Result<(), OpenError> {
        let Some(applied) = at else { return Ok(()) };
        let received = snapshots.current().filter(|current| current.received);
        if received.is_some_and(|current| current.meta.last_log_id >= at) {
            return Ok(());
        }
        if index(at) > index(last) {
            return Err(OpenError::AheadOfLog {
                node,
                what,
                applied,
                last,
            });
        }
        let at_purge = purged.filter(|purged| purged.index == applied.index);
        match at_purge.or_else(|| log.id_at(applied.index)) {
            Some(found) if found != applied => Err(OpenError::Conflict {
                node,
                what,
                applied,
                found,
            }),
            _ => Ok(()),
        }
    };
    let (loaded, checkpoint_at) = (checkpoint.loaded.take(), checkpoint.last);
    judge("applied store", checkpoint_at)?;
    if let Some(current) = snapshots.current() {
        judge("snapshot", current.meta.last_log_id)?;
        if index(current.meta.last_log_id) > index(checkpoint_at) {
            match snapshot::format::load_snapshot_file(&current.file) {
                Ok((_, loaded)) if index(loaded.last) >= index(purged) => {
                    tracing::info!(
                        index = index(loaded.last),
                        "the state is loaded from a snapshot"
                    );
                    let initial = InitialState {
                        loaded,
                        checkpoint,
                        from_checkpoint: false,
                    };
                    return Ok((store, initial));
                }
                Ok(_) => {}
                Err(error) => {
                    tracing::error!(error = %format_error_chain(&error), "the snapshot cannot be used and is moved aside");
                    snapshots.quarantine_current()?;
                    // Start over without the snapshot. The second pass builds the checkpoint's state, and checks it
                    // against the log alone.
                    drop(store);
                    return load_initial_state(node, instance, log, backend, snapshots);
                }
            }
        }
    }
    let (loaded, from_checkpoint) = match (loaded, purged) {
        (Some(loaded), purged) if index(checkpoint_at) >= index(purged) => {
            tracing::info!(
                index = index(loaded.last),
                "the state is loaded from the last checkpoint"
            );
            (loaded, true)
        }
        (_, Some(purged)) => return Err(OpenError::NoState { node, purged }),
        (_, None) => {
            if last.is_some() {
                tracing::warn!(
                    "no checkpoint or snapshot found; the state is replayed from the whole log"
                );
            }
            (LoadedState::empty(), false)
        }
    };
    let initial = InitialState {
        loaded,
        checkpoint,
        from_checkpoint,
    };
    Ok((store, initial))
}
