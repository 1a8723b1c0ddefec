//! Implements openraft's `RaftStateMachine` by passing each call to one of the store's workers and awaiting the result.
//!
//! Invariant: an entry is applied only after this node's log has synced it. openraft would apply a committed entry
//! earlier, but then a checkpoint could get ahead of the log, which [`crate::open`] takes for a lost end of the log.

use std::error::Error;
use std::io;
use std::sync::Arc;

use futures::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use tokio::sync::oneshot;

use crate::applied::{AppliedState, ApplyHandle};
use crate::background::BackgroundRequest;
use crate::env::InboxSender;
use crate::errors::format_error_chain;
use crate::snapshot::{SnapshotDirectory, SnapshotFile};
use crate::types::{
    Applied, LogEntry, LogId, Snapshot, SnapshotMeta, StoredMembership, TypeConfig,
};
use crate::wal::SharedLogState;

/// Openraft's `RaftStateMachine`. Clones are the same machine.
#[derive(Debug, Clone)]
pub struct Machine {
    pub(crate) applied: Arc<AppliedState>,
    pub(crate) log: Arc<SharedLogState>,
    pub(crate) apply: ApplyHandle,
    pub(crate) background: InboxSender<BackgroundRequest>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
}

/// Builds one snapshot, of the state at the time when the background worker starts the job.
#[derive(Debug)]
pub struct SnapshotBuilder {
    /// The background worker's inbox. `None` once the request is sent: holding the sender while waiting for a snapshot
    /// that cannot be built would keep the store from stopping.
    background: Option<InboxSender<BackgroundRequest>>,
}

impl Machine {
    /// Applies committed entries once the log has synced them, and returns the result of each.
    ///
    /// # Errors
    /// An entry cannot be applied, or the store has stopped.
    pub async fn apply_entries(
        &self,
        entries: impl IntoIterator<Item = LogEntry>,
    ) -> io::Result<Vec<Applied>> {
        let entries: Vec<LogEntry> = entries.into_iter().collect();
        if let Some(last) = entries.last() {
            self.log.wait_until_synced(last.log_id).await?;
        }
        await_worker(self.apply.submit(entries), "the applying thread").await
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok(self.applied.last_id_and_membership())
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let (entries, responders): (Vec<_>, Vec<_>) = entries.try_collect().await?;
        let results = self.apply_entries(entries).await?;
        for (responder, result) in responders.into_iter().zip(results) {
            if let Some(responder) = responder {
                responder.send(result);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            background: Some(self.background.clone()),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        file: SnapshotFile,
    ) -> io::Result<()> {
        let (done, result) = oneshot::channel();
        let meta = meta.clone();
        self.background
            .send(BackgroundRequest::Install { meta, file, done });
        await_worker(result, "the background thread").await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.snapshots.current_for_raft())
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let background = self.background.take();
        let background =
            background.ok_or_else(|| io::Error::other("a builder builds one snapshot"))?;
        let (done, result) = oneshot::channel();
        background.send(BackgroundRequest::Snapshot { done });
        drop(background);
        await_worker(result, "the background thread").await
    }
}

/// Awaits a worker's reply to a request, and converts a failure into an I/O error. `worker` names the worker in the
/// error if it has stopped.
async fn await_worker<T, E: Error + 'static>(
    result: oneshot::Receiver<Result<T, E>>,
    worker: &str,
) -> io::Result<T> {
    match result.await {
        Ok(result) => result.map_err(|error| io::Error::other(format_error_chain(&error))),
        Err(_) => Err(io::Error::other(format!("{worker} has stopped"))),
    }
}
