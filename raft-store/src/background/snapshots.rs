//! The background jobs that build, receive and install Raft snapshots.
//!
//! A received snapshot is fully verified and synced before it is passed to openraft, which treats a corrupt snapshot
//! as a failure of the local storage.

use std::io;
use std::time::Duration;

use tokio::sync::oneshot;

use super::jobs::{
    PendingSnapshotBuild, SnapshotInstallJob, SnapshotJob, SnapshotReceiveJob,
    SnapshotResultSender, SnapshotStage,
};
use super::{BackgroundJob, BackgroundWorker, LastCheckpointCapture};
use crate::applied::{LoadedState, StateSnapshot};
use crate::env::Next;
use crate::errors::format_error_chain;
use crate::failure::StoreFailure;
use crate::snapshot::{SnapshotCommitStep, SnapshotError, SnapshotFile, SnapshotWriter, format};
use crate::types::{Snapshot, SnapshotMeta};

/// The bytes of a snapshot file that one step writes.
const SNAPSHOT_BATCH_BYTES: usize = 1 << 20;
/// The initial and maximum delay between attempts to build a snapshot. The delay doubles after each failure.
const SNAPSHOT_RETRY_DELAY_RANGE: (Duration, Duration) =
    (Duration::from_secs(1), Duration::from_mins(1));

impl BackgroundWorker {
    fn start_snapshot_job(
        &mut self,
        capture: StateSnapshot,
        done: SnapshotResultSender,
        pause: Duration,
        now: Duration,
    ) -> Next {
        let meta = SnapshotMeta {
            last_log_id: capture.last,
            last_membership: capture.membership,
        };
        let begin = || -> io::Result<_> {
            let file = self.dependencies.snapshots.create_temp_file()?;
            let writer = SnapshotWriter::begin(
                file.shared_handle(),
                &meta,
                capture.digest_mark,
                capture.state.digest(),
                None,
            )?;
            Ok((file, writer))
        };
        match begin() {
            Ok((file, writer)) => {
                // The pages keep their own references, so the in-memory snapshot can be dropped.
                let pages: Vec<_> = capture.state.pages().collect();
                self.job = Some(BackgroundJob::Snapshot(Box::new(SnapshotJob {
                    meta,
                    file,
                    stage: SnapshotStage::Pages(writer, pages.into_iter()),
                    memory_bytes: capture.memory_bytes,
                    started_at: now,
                    done,
                    pause,
                })));
                Next::Again
            }
            Err(source) => {
                let path = std::path::PathBuf::from("a new snapshot");
                let error = SnapshotError::Io {
                    action: "creating",
                    path,
                    source,
                };
                self.schedule_snapshot_retry(&error, done, pause, now)
            }
        }
    }

    pub(super) fn step_snapshot(&mut self, mut job: Box<SnapshotJob>, now: Duration) -> Next {
        match self.advance_snapshot_stage(&mut job, now) {
            Ok(None) => {
                self.job = Some(BackgroundJob::Snapshot(job));
                Next::Again
            }
            Ok(Some(snapshot)) => {
                // Ignore a failed send: openraft may have stopped waiting, and the snapshot file is kept either way.
                drop(job.done.send(Ok(snapshot)));
                Next::Again
            }
            Err(error) => self.schedule_snapshot_retry(&error, job.done, job.pause, now),
        }
    }

    fn advance_snapshot_stage(
        &mut self,
        job: &mut SnapshotJob,
        now: Duration,
    ) -> Result<Option<Snapshot>, SnapshotError> {
        let path = job.file.path().to_owned();
        let failed = |source| SnapshotError::Io {
            action: "writing",
            path: path.clone(),
            source,
        };
        match &mut job.stage {
            SnapshotStage::Pages(writer, pages) => {
                while writer.buffered_bytes() < SNAPSHOT_BATCH_BYTES {
                    let Some((key, page)) = pages.next() else {
                        writer.finish().map_err(failed)?;
                        job.stage = SnapshotStage::CommitStep(SnapshotCommitStep::default());
                        return Ok(None);
                    };
                    writer.add_page(key, page).map_err(failed)?;
                }
                let bytes = writer.buffered_bytes() as u64;
                let total = writer.estimated_size(pages.len());
                // The estimate is far too high if the first pages have large records, so bound it by the state's memory.
                let rest = total.min(job.memory_bytes);
                let rest = rest.saturating_sub(writer.written_bytes()).max(bytes);
                let free = self.dependencies.snapshots.free_bytes().map_err(failed)?;
                // Give up early if the rest of the snapshot does not fit, because a partial file would take disk space
                // that the log needs.
                if free < rest {
                    let (path, bytes) = (path.clone(), rest);
                    return Err(SnapshotError::DiskFull { path, bytes, free });
                }
                writer.flush().map_err(failed)?;
                self.throttle_writes(bytes, total, now);
                Ok(None)
            }
            SnapshotStage::CommitStep(commit_step) => {
                let named = self.dependencies.snapshots.step_snapshot_commit(
                    commit_step,
                    &job.file,
                    &job.meta,
                    false,
                )?;
                let Some(current) = named else {
                    return Ok(None);
                };
                self.dependencies
                    .durable
                    .record_snapshot(current.meta.last_log_id);
                self.report_disk_full();
                let took = now.saturating_sub(job.started_at);
                self.dependencies
                    .observer
                    .snapshot_written(took, current.size);
                tracing::info!(
                    index = current.meta.last_log_id.map(|id| id.index),
                    bytes = current.size,
                    took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
                    "a snapshot is durable"
                );
                // If a received snapshot that covers more of the log stays current, still report the snapshot that was
                // just built. openraft treats the reported snapshot as committed, and the received snapshot may never
                // be installed.
                let (meta, file) = if current.meta.last_log_id > job.meta.last_log_id {
                    (job.meta.clone(), job.file.clone())
                } else {
                    (current.meta, current.file)
                };
                Ok(Some(Snapshot {
                    meta,
                    snapshot: file,
                }))
            }
        }
    }

    /// Logs a failed snapshot build and schedules a retry. The failure loses no data, because the log is not purged
    /// without a snapshot.
    fn schedule_snapshot_retry(
        &mut self,
        error: &SnapshotError,
        done: SnapshotResultSender,
        pause: Duration,
        now: Duration,
    ) -> Next {
        tracing::error!(
            error = %format_error_chain(error),
            retry_in_s = pause.as_secs(),
            "a snapshot could not be built; the log cannot be purged until one is"
        );
        let is_disk_full = match error {
            SnapshotError::DiskFull { .. } => true,
            SnapshotError::Io { source, .. } => source.kind() == io::ErrorKind::StorageFull,
            _ => false,
        };
        self.dependencies
            .durable
            .record_snapshot_failure(is_disk_full);
        self.report_disk_full();
        self.pending_builds.push_back(PendingSnapshotBuild {
            not_before: now + pause,
            capture_requested: false,
            pause: (pause * 2).min(SNAPSHOT_RETRY_DELAY_RANGE.1),
            done,
        });
        Next::Again
    }

    /// Advances the first pending snapshot build: once the build is due, requests an in-memory snapshot, and starts the
    /// job when that arrives. Returns `Err` with the time until the build is due, or `Err(None)` if no build is
    /// pending.
    pub(super) fn poll_pending_snapshot_build(
        &mut self,
        now: Duration,
    ) -> Result<Next, Option<Duration>> {
        let capture = self.build_capture.lock().take();
        if let Some(capture) = capture
            && let Some(PendingSnapshotBuild { pause, done, .. }) = self.pending_builds.pop_front()
        {
            return Ok(self.start_snapshot_job(capture, done, pause, now));
        }
        let Some(pending_builds) = self.pending_builds.front_mut() else {
            return Err(None);
        };
        if now < pending_builds.not_before {
            return Err(Some(pending_builds.not_before.saturating_sub(now)));
        }
        if !pending_builds.capture_requested {
            pending_builds.capture_requested = true;
            let (slot, wakeup) = (self.build_capture.clone(), self.dependencies.wakeup.clone());
            self.dependencies
                .applied
                .snapshot_at_entry_end(move |capture| {
                    *slot.lock() = Some(capture);
                    wakeup.wake();
                });
            return Ok(Next::Again);
        }
        // Wait for the requested in-memory snapshot. Start no checkpoint first, because that snapshot would stay in
        // memory meanwhile.
        Ok(Next::Wait(None))
    }

    /// Queues a snapshot build. If an earlier build is waiting for its retry, it is retried at once, because the new
    /// build would otherwise wait behind it.
    pub(super) fn queue_snapshot(&mut self, done: SnapshotResultSender) {
        if let Some(first) = self.pending_builds.front_mut() {
            first.not_before = Duration::ZERO;
        }
        self.pending_builds.push_back(PendingSnapshotBuild {
            not_before: Duration::ZERO,
            capture_requested: false,
            pause: SNAPSHOT_RETRY_DELAY_RANGE.0,
            done,
        });
    }

    /// Performs the next of the four steps that accept a received snapshot file: verify, sync, rename, sync the
    /// directory. An invalid file is the sender's error, so it is discarded and does not fail the store.
    pub(super) fn step_receive(&mut self, mut job: Box<SnapshotReceiveJob>) -> Next {
        let stepped = match &mut job.commit_step {
            None => self
                .load_and_verify_snapshot(&mut job.file, &job.meta)
                .map(|_| job.commit_step = Some(SnapshotCommitStep::default()))
                .map(|()| None),
            Some(commit_step) => self.dependencies.snapshots.step_snapshot_commit(
                commit_step,
                &job.file,
                &job.meta,
                true,
            ),
        };
        match stepped {
            Ok(None) => {
                self.job = Some(BackgroundJob::Receive(job));
                return Next::Again;
            }
            Ok(Some(current)) => {
                let ours = current.meta.last_log_id == job.meta.last_log_id;
                self.dependencies
                    .durable
                    .record_snapshot(current.meta.last_log_id);
                // If the current snapshot is newer, the received file was not kept. Return the temporary file then,
                // because openraft may still install it.
                let file = if ours { current.file } else { job.file };
                drop(job.done.send(Ok(file)));
            }
            Err(error) => {
                tracing::warn!(error = %format_error_chain(&error), "a received snapshot is refused");
                drop(job.done.send(Err(error)));
            }
        }
        Next::Again
    }

    /// Performs the next step of installing a snapshot: loads and verifies the file, makes it durable if necessary,
    /// then replaces the state.
    pub(super) fn step_install(&mut self, mut job: Box<SnapshotInstallJob>) -> Next {
        let Some(loaded) = job.loaded.take() else {
            return match self.load_and_verify_snapshot(&mut job.file, &job.meta) {
                Ok(loaded) => {
                    job.loaded = Some(loaded);
                    self.job = Some(BackgroundJob::Install(job));
                    Next::Again
                }
                Err(error) => self.on_install_failure(error, job.done),
            };
        };
        if !job.file.is_complete() {
            let named = self.dependencies.snapshots.step_snapshot_commit(
                &mut job.commit_step,
                &job.file,
                &job.meta,
                true,
            );
            match named {
                Ok(None) => {
                    job.loaded = Some(loaded);
                    self.job = Some(BackgroundJob::Install(job));
                    return Next::Again;
                }
                Ok(Some(current)) => self
                    .dependencies
                    .durable
                    .record_snapshot(current.meta.last_log_id),
                Err(error) => return self.on_install_failure(error, job.done),
            }
        }
        tracing::info!(
            index = loaded.last.map(|id| id.index),
            "a received snapshot is installed"
        );
        self.dependencies.applied.replace(loaded);
        self.on_state_replaced();
        drop(job.done.send(Ok(())));
        Next::Again
    }

    /// Discards the in-memory snapshots of the replaced state, and schedules a checkpoint of the new one.
    pub(super) fn on_state_replaced(&mut self) {
        self.dependencies.checkpointer.on_state_replaced();
        self.capture_requested = false;
        drop(self.capture.lock().take());
        if let Some(first) = self.pending_builds.front_mut() {
            first.capture_requested = false;
        }
        drop(self.build_capture.lock().take());
        self.last_capture = Some(LastCheckpointCapture {
            captured_at: Duration::ZERO,
            last: None,
            applied_bytes: 0,
        });
    }

    /// Loads a received file, and verifies its contents and its announced metadata.
    pub(super) fn load_and_verify_snapshot(
        &self,
        file: &mut SnapshotFile,
        announced: &SnapshotMeta,
    ) -> Result<LoadedState, SnapshotError> {
        *file = self
            .dependencies
            .snapshots
            .copy_from_other_dir(file.clone())?;
        let (meta, loaded) = format::load_snapshot_file(file)?;
        if meta.last_log_id != announced.last_log_id
            || meta.last_membership != announced.last_membership
        {
            return Err(SnapshotError::MetadataMismatch {
                path: file.path().to_owned(),
                found: meta.to_string(),
                announced: announced.to_string(),
            });
        }
        Ok(loaded)
    }

    /// Publishes a failed installation as a fatal storage failure, because openraft cannot continue without the
    /// snapshot that it is installing.
    fn on_install_failure(
        &mut self,
        error: SnapshotError,
        done: oneshot::Sender<Result<(), SnapshotError>>,
    ) -> Next {
        self.dependencies.failures.publish(StoreFailure::Snapshot {
            reason: format_error_chain(&error),
        });
        drop(done.send(Err(error)));
        Next::Stop
    }

    /// Verifies the newest snapshot again after a receiver rejected it, and reports whether it is valid.
    pub(super) fn reverify_snapshot(&self, done: oneshot::Sender<bool>) -> Next {
        let is_valid = self.dependencies.snapshots.reverify_current();
        if !is_valid {
            self.dependencies.durable.record_snapshot(None);
        }
        // Ignore a caller that has stopped waiting: a corrupt snapshot stays marked as damaged either way.
        done.send(is_valid).ok();
        Next::Again
    }
}
