//! Wraps a running store for the crash tests, and updates the model before and after each operation.

use std::time::Duration;

use openraft::RaftSnapshotBuilder;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use raft_store::types::{LogEntry, LogId, Snapshot, TypeConfig, Vote};
use raft_store::{OpenError, SnapshotError, SnapshotFile, Store, StoreFailure, StoreOptions, open};
use thiserror::Error;

use super::model::ExpectedStoreModel;
use super::points::FaultInjector;
use crate::world::{SimHost, advance_time, create_tenants_entry, log_id, truncate_from};

/// The outcome of a script.
pub(super) type ScriptResult = Result<(), ScriptError>;

/// Why a script did not finish.
#[derive(Debug, Error)]
pub(super) enum ScriptError {
    #[error("the store is not opened: {0}")]
    Open(#[from] OpenError),
    #[error("the store has stopped: {0}")]
    Storage(#[from] openraft::StorageError<TypeConfig>),
    #[error("a snapshot is refused: {0}")]
    Snapshot(#[from] SnapshotError),
    #[error("the store has failed: {0}")]
    Io(#[from] std::io::Error),
    #[error("no checkpoint is taken")]
    Checkpoint,
    #[error("the cluster is not noted: {0}")]
    Identity(#[from] raft_store::IdentityError),
    #[error("the power is off")]
    PoweredOff,
}

/// A snapshot of another node.
#[derive(Debug, Clone)]
pub(super) struct PeerSnapshot {
    pub(super) snapshot: Snapshot,
    pub(super) bytes: Vec<u8>,
}

impl PeerSnapshot {
    pub(super) fn last_index(&self) -> u64 {
        self.snapshot.meta.last_log_id.map_or(0, |id| id.index)
    }
}

/// A simulated process.
pub(super) struct SimProcess<'a> {
    pub(super) host: &'a SimHost,
    pub(super) injector: FaultInjector,
    pub(super) model: &'a mut ExpectedStoreModel,
    store: Option<Store>,
}

impl Drop for SimProcess<'_> {
    fn drop(&mut self) {
        // A killed process runs no destructors.
        self.injector.power_off();
    }
}

impl<'a> SimProcess<'a> {
    pub(super) fn new(
        host: &'a SimHost,
        injector: FaultInjector,
        model: &'a mut ExpectedStoreModel,
    ) -> Self {
        Self {
            host,
            injector,
            model,
            store: None,
        }
    }

    pub(super) fn label_step(&self, name: &'static str) {
        self.injector.label_step(name);
    }

    /// The store, which a script opens first.
    pub(super) fn store(&mut self) -> &mut Store {
        self.store.as_mut().expect("the script has opened it")
    }

    pub(super) fn store_and_model(&mut self) -> (&mut Store, &mut ExpectedStoreModel) {
        let store = self.store.as_mut().expect("the script has opened it");
        (store, self.model)
    }

    pub(super) fn failure(&self) -> Option<StoreFailure> {
        self.store.as_ref()?.control.failure()
    }

    pub(super) fn open(&mut self) -> ScriptResult {
        let quiet = |options: &mut StoreOptions| {
            // Checkpoints come when the script asks for them.
            options.background.checkpoint_bytes = 1 << 30;
            options.background.checkpoint_interval = Duration::from_hours(1);
        };
        self.open_with_options(quiet)
    }

    pub(super) fn open_with_options(
        &mut self,
        change: impl FnOnce(&mut StoreOptions),
    ) -> ScriptResult {
        let mut options = self.host.options();
        change(&mut options);
        options.applied = Some(self.injector.wrap_checkpoint_backend(&self.host.applied));
        // Each process gets its own random numbers.
        let seed = self.host.seed << 32 | self.host.disk.syncs();
        let store = open(&self.injector.wrap_env(seed, &self.host.disk), options)?;
        self.model.check_and_record_identity(&store);
        self.store = Some(store);
        Ok(())
    }

    /// Opens it, and applies what was committed before, as openraft does.
    pub(super) async fn start(&mut self) -> ScriptResult {
        self.open()?;
        self.replay().await
    }

    pub(super) async fn replay(&mut self) -> ScriptResult {
        let (store, model) = self.store_and_model();
        let applied = store.applied.last().map_or(0, |id| id.index);
        let committed = model.previously_applied_after(applied);
        if !committed.is_empty() {
            store.machine.apply_entries(committed).await?;
        }
        Ok(())
    }

    /// Runs the checks that follow every start.
    pub(super) async fn check_after_start(&mut self) {
        let store = self.store.as_mut().expect("it is open");
        self.model.check_after_start(self.host, store).await;
    }

    /// Shuts the process down gracefully.
    pub(super) async fn close(&mut self) {
        if let Some(store) = self.store.take() {
            store.close().await;
        }
    }

    pub(super) fn set_cluster_id(&mut self, cluster: u128) -> ScriptResult {
        let (store, model) = self.store_and_model();
        model.record_cluster_id_request(cluster);
        store.identity.generate_cluster_id(cluster)?;
        model.check_and_record_identity(store);
        Ok(())
    }

    pub(super) async fn append(&mut self, entries: &[LogEntry]) -> ScriptResult {
        let (store, model) = self.store_and_model();
        model.record_append_request(entries);
        store.log.blocking_append(entries.to_vec()).await?;
        model.record_append_acknowledged(entries);
        Ok(())
    }

    pub(super) async fn vote(&mut self, term: u64) -> ScriptResult {
        let (store, model) = self.store_and_model();
        let vote = Vote::new(term, 1);
        model.record_vote_request(vote);
        store.log.save_vote(&vote).await?;
        model.record_vote_acknowledged(vote);
        Ok(())
    }

    /// Saves a vote without waiting, so that it is written with the next request.
    pub(super) async fn spawn_vote(&mut self, term: u64) {
        let (store, model) = self.store_and_model();
        let vote = Vote::new(term, 1);
        model.record_vote_request(vote);
        let saved = store.log.save_vote(&vote);
        tokio::time::timeout(Duration::ZERO, saved).await.ok();
    }

    pub(super) async fn truncate(&mut self, from: &LogEntry) -> ScriptResult {
        let (store, model) = self.store_and_model();
        model.record_truncate_request(from.log_id.index);
        Ok(truncate_from(store, from.log_id).await?)
    }

    /// Saves a commit index again, which is written without a sync.
    pub(super) async fn save_committed(&mut self, id: LogId) -> ScriptResult {
        let (store, _) = self.store_and_model();
        Ok(store.log.save_committed(Some(id)).await?)
    }

    /// Entries that were appended are committed, and applied.
    pub(super) async fn apply(&mut self, entries: &[LogEntry]) -> ScriptResult {
        let (store, model) = self.store_and_model();
        let last = entries.last().expect("there is something to apply").log_id;
        model.record_apply_request(last);
        store.log.save_committed(Some(last)).await?;
        store.machine.apply_entries(entries.to_vec()).await?;
        model.check_applied(store, last.index);
        Ok(())
    }

    pub(super) async fn append_and_apply(&mut self, entries: &[LogEntry]) -> ScriptResult {
        self.append(entries).await?;
        self.apply(entries).await
    }

    pub(super) async fn purge(&mut self, id: LogId) -> ScriptResult {
        let (store, model) = self.store_and_model();
        model.record_purge_request(id.index);
        Ok(store.log.purge(id).await?)
    }

    pub(super) async fn checkpoint(&mut self) -> ScriptResult {
        let (store, model) = self.store_and_model();
        let last = store.applied.last().map_or(0, |id| id.index);
        if !store.control.checkpoint().await {
            return Err(ScriptError::Checkpoint);
        }
        model.record_checkpoint_durable(last);
        Ok(())
    }

    pub(super) async fn build_snapshot(&mut self) -> ScriptResult {
        let (store, model) = self.store_and_model();
        let mut builder = store.machine.get_snapshot_builder().await;
        let built = builder.build_snapshot().await?;
        model.record_snapshot_durable(built.meta.last_log_id.map_or(0, |id| id.index));
        Ok(())
    }

    /// Builds a snapshot without waiting for it.
    pub(super) async fn spawn_snapshot_build(&mut self) {
        let mut builder = self.store().machine.get_snapshot_builder().await;
        drop(tokio::spawn(async move {
            builder.build_snapshot().await.map(|_| ())
        }));
    }

    /// Takes the bytes of a snapshot, as they come over the network.
    pub(super) fn deliver_snapshot_bytes(
        &mut self,
        foreign: &PeerSnapshot,
    ) -> Result<SnapshotFile, ScriptError> {
        let (store, model) = self.store_and_model();
        model.record_incoming_snapshot(foreign.last_index());
        let file = store.control.snapshot_create()?;
        let half = foreign.bytes.len() / 2;
        file.write_at(0, &foreign.bytes[..half])?;
        file.write_at(half as u64, &foreign.bytes[half..])?;
        Ok(file)
    }

    /// Verifies a snapshot and makes it durable. A rejected one is sent again.
    pub(super) async fn receive_snapshot(
        &mut self,
        foreign: &PeerSnapshot,
    ) -> Result<SnapshotFile, ScriptError> {
        match self.try_receive_snapshot(foreign).await {
            Err(ScriptError::Snapshot(_) | ScriptError::Io(_)) => {
                advance_time(Duration::from_secs(10)).await;
                self.try_receive_snapshot(foreign).await
            }
            other => other,
        }
    }

    async fn try_receive_snapshot(
        &mut self,
        foreign: &PeerSnapshot,
    ) -> Result<SnapshotFile, ScriptError> {
        let file = self.deliver_snapshot_bytes(foreign)?;
        let (store, model) = self.store_and_model();
        let meta = foreign.snapshot.meta.clone();
        let file = store.control.snapshot_receive(meta, file).await?;
        model.record_snapshot_durable(foreign.last_index());
        Ok(file)
    }

    /// Installs a snapshot and purges the log concurrently, as openraft does.
    pub(super) async fn install_snapshot(
        &mut self,
        foreign: &PeerSnapshot,
        file: SnapshotFile,
    ) -> ScriptResult {
        let (store, model) = self.store_and_model();
        let last = log_id(1, foreign.last_index());
        let Store { log, machine, .. } = store;
        let (installed, purged) = tokio::join!(
            machine.install_snapshot(&foreign.snapshot.meta, file),
            log.purge(last)
        );
        installed?;
        model.record_snapshot_durable(foreign.last_index());
        Ok(purged?)
    }
}

/// An entry of about 2.5 KiB: three fill a segment.
pub(super) fn large_entry(term: u64, index: u64) -> LogEntry {
    entry_with_tenant_count(term, index, 10)
}

/// An entry that is larger than a segment.
pub(super) fn entry_larger_than_segment(term: u64, index: u64) -> LogEntry {
    entry_with_tenant_count(term, index, 40)
}

fn entry_with_tenant_count(term: u64, index: u64, tenants_count: usize) -> LogEntry {
    let names: Vec<String> = (0..tenants_count)
        .map(|number| format!("t{term}-{index}-{number}-{}", "x".repeat(230)))
        .collect();
    create_tenants_entry(term, index, &names)
}
