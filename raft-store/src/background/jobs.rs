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
    /// The memory that the state's records take, which is usually more than their encoding.
    pub(super) memory_bytes: u64,
    pub(super) started_at: Duration,
    pub(super) done: SnapshotResultSender,
    /// How long to wait before retrying if this attempt to build the snapshot fails.
    pub(super) pause: Duration,
}

pub(super) enum SnapshotStage {
    Pages(SnapshotWriter, vec::IntoIter<(PageKey, Page)>),
    CommitStep(SnapshotCommitStep),
}

/// A pending request to build a snapshot.
pub(super) struct PendingSnapshotBuild {
    /// The earliest time at which the build may start. It is set after a failed attempt, to delay the retry.
    pub(super) not_before: Duration,
    /// Whether the in-memory snapshot has been requested.
    pub(super) capture_requested: bool,
    /// How long to wait before retrying if this attempt to build the snapshot fails.
    pub(super) pause: Duration,
    pub(super) done: SnapshotResultSender,
}

pub(super) struct SnapshotReceiveJob {
    pub(super) meta: SnapshotMeta,
    pub(super) file: SnapshotFile,
    /// The next step in making the received file the current snapshot; `None` until the file is verified.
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
    /// Stage 1: load and verify the snapshot file that came from another node.
    Read,
    /// Stage 2: replace the local snapshot file with the received file.
    Commit(RebuiltState, SnapshotCommitStep),
    /// Stage 3: replay the log until the rebuilt state has caught up with the live state.
    Replay(RebuiltState),
}
