//! The handle to an open store.

use std::io;
use std::sync::Arc;

use crate::applied::AppliedState;
use crate::backup::PendingRestore;
use crate::control::StoreControl;
use crate::env::CoreHandle;
use crate::identity::Directory;
use crate::state_machine::Machine;
use crate::wal::LogStore;

/// Maximum bytes of entries replayed at once.
const REPLAY_BATCH_BYTES_MAX: u64 = 1 << 20;

/// An open data directory. `log` and `machine` go to openraft; when they and all clones of
/// `control` are gone, the store's threads stop.
#[derive(Debug)]
pub struct Store {
    /// The directory's identity.
    pub identity: Arc<Directory>,
    /// The Raft log, to be passed to openraft.
    pub log: LogStore,
    /// The Raft state machine, to be passed to openraft.
    pub machine: Machine,
    /// The in-memory state, from which reads are served.
    pub applied: Arc<AppliedState>,
    /// Failure notifications, and control of snapshots and purges.
    pub control: StoreControl,
    /// The store's threads.
    pub tasks: StoreTasks,
    /// A staged backup from which a cluster has yet to be bootstrapped.
    pub restored: Option<PendingRestore>,
}

/// Handles for waiting until the store's threads have stopped. The directory stays locked until then.
#[derive(Debug)]
pub struct StoreTasks {
    cores: Vec<CoreHandle>,
    directory: Arc<Directory>,
}

impl StoreTasks {
    pub(crate) fn new(cores: Vec<CoreHandle>, directory: Arc<Directory>) -> Self {
        Self { cores, directory }
    }

    /// Waits until all of the store's threads have stopped.
    pub async fn stopped(self) {
        for core in self.cores {
            core.stopped().await;
        }
        drop(self.directory);
    }
}

impl Store {
    /// Keeps commands' results only for the entries that this node proposes from now on. Nobody reads the results of
    /// other entries, and those of a megabyte of replayed entries can take more memory than the node has.
    pub fn keep_answers_only_of(&self, node: u64) {
        let last = self.control.log.last_log_id();
        self.applied.keep_answers_for_proposer(node, last);
    }

    /// Applies the committed entries that the state lacks. Without this call, openraft applies them 64 at a time, and
    /// that many entries with their results can take more memory than the state.
    ///
    /// # Errors
    /// An entry cannot be read or applied.
    pub async fn replay_committed(&mut self) -> io::Result<()> {
        let log = &self.control.log;
        let end = log.committed().map_or(0, |id| id.index + 1);
        loop {
            let next = self.applied.at().index.map_or(0, |index| index + 1);
            if next >= end {
                return Ok(());
            }
            let entries = log.read_entries(next, end, REPLAY_BATCH_BYTES_MAX)?;
            if entries.first().map(|entry| entry.log_id.index) != Some(next) {
                // The log lacks the next entry. Stop without an error, because openraft reports the gap.
                return Ok(());
            }
            self.machine.apply_entries(entries).await?;
        }
    }

    /// Drops the store, and waits until its running work has finished.
    pub async fn close(self) {
        let Self {
            identity,
            log,
            machine,
            applied,
            control,
            tasks,
            restored: _,
        } = self;
        drop((identity, log, machine, applied, control));
        tasks.stopped().await;
    }
}
