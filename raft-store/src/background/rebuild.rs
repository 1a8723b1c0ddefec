//! Replaces a corrupt in-memory state with one rebuilt from another node's snapshot and the local log.
//!
//! The node remains the same cluster member, because its log and its vote are intact.

use std::time::Duration;

use openraft::AnyError;
use tokio::sync::oneshot;

use super::{Background, Job, chain};
use crate::applied::Replay;
use crate::env::Next;
use crate::snapshot::{Naming, SnapshotError, SnapshotFile};
use crate::types::SnapshotMeta;

/// Maximum bytes of entries per read.
const READ_BYTES: u64 = 1 << 20;
/// The polling interval while this node has not yet reached the snapshot's entry.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

pub(super) struct RebuildJob {
    pub(super) meta: SnapshotMeta,
    pub(super) file: SnapshotFile,
    pub(super) stage: RebuildStage,
    pub(super) done: oneshot::Sender<Result<(), SnapshotError>>,
}

pub(super) enum RebuildStage {
    /// First, read the file.
    Read,
    /// Then replace the local snapshot with it.
    Name(Replay, Naming),
    /// Then replay the log until the new state has caught up with the live one.
    Replay(Replay),
}

impl Background {
    pub(super) fn step_rebuild(&mut self, mut job: Box<RebuildJob>) -> Next {
        match self.rebuild_stage(&mut job) {
            Ok(Some(next)) => {
                self.job = Some(Job::Rebuild(job));
                next
            }
            Ok(None) => {
                tracing::info!("the state was made anew");
                drop(job.done.send(Ok(())));
                Next::Again
            }
            Err(error) => {
                tracing::warn!(error = %chain(&error), "the state could not be made anew");
                drop(job.done.send(Err(error)));
                Next::Again
            }
        }
    }

    /// Performs the next step; `None` once the state has been replaced.
    fn rebuild_stage(&mut self, job: &mut RebuildJob) -> Result<Option<Next>, SnapshotError> {
        match std::mem::replace(&mut job.stage, RebuildStage::Read) {
            RebuildStage::Read => {
                let loaded = self.checked(&mut job.file, &job.meta)?;
                // The local snapshot may contain the same corruption.
                self.parts.snapshots.distrust_current();
                self.parts.durable.note_snapshot(None);
                job.stage = RebuildStage::Name(Replay::new(loaded), Naming::default());
            }
            RebuildStage::Name(replay, mut naming) => {
                let snapshots = &self.parts.snapshots;
                match snapshots.step(&mut naming, &job.file, &job.meta, true)? {
                    None => job.stage = RebuildStage::Name(replay, naming),
                    Some(current) => {
                        self.parts.durable.note_snapshot(current.meta.last_log_id);
                        job.stage = RebuildStage::Replay(replay);
                    }
                }
            }
            RebuildStage::Replay(mut replay) => {
                let (last, reached) = (replay.last(), self.parts.applied.last());
                if last > reached {
                    job.stage = RebuildStage::Replay(replay);
                    return Ok(Some(Next::Wait(Some(LOOK_AGAIN))));
                }
                if last < reached {
                    self.replay(&mut replay, reached.map_or(0, |id| id.index))?;
                    job.stage = RebuildStage::Replay(replay);
                } else if let Some(replay) = self.parts.applied.replace_equal(replay) {
                    job.stage = RebuildStage::Replay(replay);
                } else {
                    self.state_replaced();
                    return Ok(None);
                }
            }
        }
        Ok(Some(Next::Again))
    }

    /// Applies the next entries of the log, up to one that has been applied here.
    fn replay(&self, replay: &mut Replay, upto: u64) -> Result<(), SnapshotError> {
        let next = replay.last().map_or(0, |id| id.index + 1);
        let read = self.parts.log.read(next, upto + 1, READ_BYTES);
        let entries = read.map_err(|error| SnapshotError::Log(AnyError::new(&error)))?;
        if entries.first().map(|entry| entry.log_id.index) != Some(next) {
            let missing = format!("entry {next} is not there any more");
            return Err(SnapshotError::Log(AnyError::error(missing)));
        }
        for entry in entries {
            replay
                .apply(entry)
                .map_err(|error| SnapshotError::Log(AnyError::new(&error)))?;
        }
        Ok(())
    }
}
