//! The state of each kind of background job between its steps.

use std::time::Duration;
use std::vec;

use allocator::snapshot::{Page, PageKey};
use tokio::sync::oneshot;

use crate::applied::{LoadedState, RebuiltState};
use crate::snapshot::{SnapshotCommitStep, SnapshotError, SnapshotFile, SnapshotWriter};
use crate::types::{Snapshot, SnapshotMeta};

pub(super) type SnapshotResultSender = oneshot::Sender<Result<Snapshot, SnapshotError>>;

pub(super) struct SnapshotJob {
    pub(super) meta: SnapshotMeta,
    pub(super) file: SnapshotFile,
    pub(super) stage: SnapshotStage,
    pub(super) started_at: Duration,
    pub(super) done: SnapshotResultSender,
    /// How long to wait before the next attempt, should this one fail.
    pub(super) pause: Duration,
}

pub(super) enum SnapshotStage {
    Pages(SnapshotWriter, vec::IntoIter<(PageKey, Page)>),
    CommitStep(SnapshotCommitStep),
}

/// A pending request to build a snapshot.
pub(super) struct PendingSnapshotBuild {
    /// The earliest time of the next attempt, after a failure.
    pub(super) not_before: Duration,
    /// Whether the in-memory snapshot has been requested.
    pub(super) capture_requested: bool,
    /// How long to wait before the next attempt, should this one fail.
    pub(super) pause: Duration,
    pub(super) done: SnapshotResultSender,
}

pub(super) struct SnapshotReceiveJob {
    pub(super) meta: SnapshotMeta,
    pub(super) file: SnapshotFile,
    /// `None` until the file is checked.
    pub(super) commit_step: Option<SnapshotCommitStep>,
    pub(super) done: oneshot::Sender<Result<SnapshotFile, SnapshotError>>,
}

pub(super) struct SnapshotInstallJob {
    pub(super) meta: SnapshotMeta,
    pub(super) file: SnapshotFile,
    pub(super) loaded: Option<LoadedState>,
    pub(super) commit_step: SnapshotCommitStep,
    pub(super) done: oneshot::Sender<Result<(), SnapshotError>>,
}

pub(super) struct StateRebuildJob {
    pub(super) meta: SnapshotMeta,
    pub(super) file: SnapshotFile,
    pub(super) stage: RebuildStage,
    pub(super) done: oneshot::Sender<Result<(), SnapshotError>>,
}

pub(super) enum RebuildStage {
    /// First, read the file.
    Read,
    /// Then replace the local snapshot with it.
    Commit(RebuiltState, SnapshotCommitStep),
    /// Then replay the log until the new state has caught up with the live one.
    Replay(RebuiltState),
}
