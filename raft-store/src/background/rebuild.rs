//! Replaces a corrupt in-memory state with one rebuilt from another node's snapshot and the local log.
//!
//! The node remains the same cluster member, because its log and its vote are intact.

use std::time::Duration;

use openraft::AnyError;

use super::jobs::{RebuildStage, StateRebuildJob};
use super::{BackgroundJob, BackgroundWorker};
use crate::applied::RebuiltState;
use crate::env::Next;
use crate::errors::format_error_chain;
use crate::snapshot::{SnapshotCommitStep, SnapshotError};

/// Maximum bytes of log entries that one replay step reads.
const LOG_READ_BYTES_MAX: u64 = 1 << 20;
/// How often a rebuild checks whether the live state has reached the last entry of the received snapshot.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl BackgroundWorker {
    pub(super) fn step_rebuild(&mut self, mut job: Box<StateRebuildJob>) -> Next {
        match self.advance_rebuild_stage(&mut job) {
            Ok(Some(next)) => {
                self.job = Some(BackgroundJob::Rebuild(job));
                next
            }
            Ok(None) => {
                tracing::info!("the state was rebuilt");
                drop(job.done.send(Ok(())));
                Next::Again
            }
            Err(error) => {
                tracing::warn!(error = %format_error_chain(&error), "the state could not be rebuilt");
                drop(job.done.send(Err(error)));
                Next::Again
            }
        }
    }

    /// Performs the next step of a rebuild, and returns when to run the step after it. Returns `None` once the live
    /// state has been replaced.
    fn advance_rebuild_stage(
        &mut self,
        job: &mut StateRebuildJob,
    ) -> Result<Option<Next>, SnapshotError> {
        match std::mem::replace(&mut job.stage, RebuildStage::Read) {
            RebuildStage::Read => {
                let loaded = self.load_and_verify_snapshot(&mut job.file, &job.meta)?;
                // Mark the local snapshot as damaged, because it may contain the same corruption as the live state.
                self.dependencies.snapshots.mark_current_damaged();
                self.dependencies.durable.record_snapshot(None);
                job.stage =
                    RebuildStage::Commit(RebuiltState::new(loaded), SnapshotCommitStep::default());
            }
            RebuildStage::Commit(replay, mut commit_step) => {
                let snapshots = &self.dependencies.snapshots;
                match snapshots.step_snapshot_commit(
                    &mut commit_step,
                    &job.file,
                    &job.meta,
                    true,
                )? {
                    None => job.stage = RebuildStage::Commit(replay, commit_step),
                    Some(current) => {
                        self.dependencies
                            .durable
                            .record_snapshot(current.meta.last_log_id);
                        job.stage = RebuildStage::Replay(replay);
                    }
                }
            }
            RebuildStage::Replay(mut replay) => {
                let (last, reached) = (replay.last_log_id(), self.dependencies.applied.last());
                if last > reached {
                    job.stage = RebuildStage::Replay(replay);
                    return Ok(Some(Next::Wait(Some(POLL_INTERVAL))));
                }
                if last < reached {
                    self.replay_log_entries(&mut replay, reached.map_or(0, |id| id.index))?;
                    job.stage = RebuildStage::Replay(replay);
                } else if let Some(replay) = self.dependencies.applied.replace_if_caught_up(replay)
                {
                    job.stage = RebuildStage::Replay(replay);
                } else {
                    self.on_state_replaced();
                    return Ok(None);
                }
            }
        }
        Ok(Some(Next::Again))
    }

    /// Applies the next batch of log entries to `replay`, no further than the index `upto`, which the live state has
    /// already applied.
    fn replay_log_entries(
        &self,
        replay: &mut RebuiltState,
        upto: u64,
    ) -> Result<(), SnapshotError> {
        let next = replay.last_log_id().map_or(0, |id| id.index + 1);
        let read = self
            .dependencies
            .log
            .read_entries(next, upto + 1, LOG_READ_BYTES_MAX);
        let entries = read.map_err(|error| SnapshotError::Log(AnyError::new(&error)))?;
        if entries.first().map(|entry| entry.log_id.index) != Some(next) {
            let missing = format!("entry {next} is no longer in the log");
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
