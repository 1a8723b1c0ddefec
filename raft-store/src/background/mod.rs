//! The background thread that writes checkpoints and builds and installs snapshots.
//!
//! It runs one job at a time and limits its write rate. Acknowledging a client's write never waits for it.

mod jobs;
mod rebuild;
mod snapshots;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use self::jobs::{
    PendingSnapshotBuild, RebuildStage, SnapshotInstallJob, SnapshotJob, SnapshotReceiveJob,
    SnapshotResultSender, StateRebuildJob,
};
use crate::StoreObserver;
use crate::applied::{AppliedState, StateSnapshot};
use crate::checkpoint::{CheckpointJob, CheckpointProgress, Checkpointer};
use crate::compaction_point::DurabilityTracker;
use crate::env::{Core, Env, Inbox, Next, Wakeup};
use crate::failure::{StoreFailure, StoreFailureChannel};
use crate::snapshot::{SnapshotCommitStep, SnapshotDirectory, SnapshotError, SnapshotFile};
use crate::types::{LogId, SnapshotMeta};
use crate::wal::SharedLogState;

/// When checkpoints are taken, and how fast the background writes.
#[derive(Debug, Clone, Copy)]
pub struct BackgroundOptions {
    /// The bytes of applied log entries after which the next checkpoint is due.
    pub checkpoint_bytes: u64,
    /// The time after which a checkpoint is due, if anything was applied.
    pub checkpoint_interval: Duration,
    /// The maximum write rate of checkpoints and snapshots. Most of them are small, and are throttled to a lower rate.
    pub bytes_per_second: u64,
    /// The bytes of log that a purge keeps even though a snapshot and a checkpoint cover them.
    pub log_kept: u64,
    /// Bytes of checkpoints that sled may keep in memory, roughly.
    pub checkpoint_memory_bytes: u64,
}

impl Default for BackgroundOptions {
    fn default() -> Self {
        Self {
            checkpoint_bytes: 64 << 20,
            checkpoint_interval: Duration::from_secs(10),
            bytes_per_second: 64 << 20,
            log_kept: 64 << 20,
            checkpoint_memory_bytes: u64::MAX,
        }
    }
}

/// The write rate to which checkpoints and snapshots are normally throttled. It is low enough to hardly slow down
/// claims.
const THROTTLED_BYTES_PER_SECOND: u64 = 8 << 20;
/// The time over which a checkpoint or snapshot is spread if it would take longer at `THROTTLED_BYTES_PER_SECOND`. The
/// configured maximum rate still applies.
const THROTTLED_JOB_SECONDS_MAX: u64 = 30;

/// The delay before retrying a checkpoint that lacked disk space.
const DISK_FULL_RETRY_DELAY: Duration = Duration::from_secs(10);

/// The bytes that sled writes to disk for each byte of a checkpoint, as measured during one checkpoint. The factor
/// exceeds 1 because sled rewrites whole pages of its own, each with many rows.
const SLED_WRITE_AMPLIFICATION: u64 = 3;

/// A request to the background worker.
pub(crate) enum BackgroundRequest {
    /// Write a snapshot file. The state is captured only when the job starts, since a queued in-memory snapshot would
    /// keep a second copy of every page that changes.
    Snapshot { done: SnapshotResultSender },
    /// Check a snapshot that came from another node, and make it durable.
    Receive {
        meta: SnapshotMeta,
        file: SnapshotFile,
        done: oneshot::Sender<Result<SnapshotFile, SnapshotError>>,
    },
    /// Replace the state with a received snapshot.
    Install {
        meta: SnapshotMeta,
        file: SnapshotFile,
        done: oneshot::Sender<Result<(), SnapshotError>>,
    },
    /// Rebuild the state from another node's snapshot and the local log.
    Rebuild {
        meta: SnapshotMeta,
        file: SnapshotFile,
        done: oneshot::Sender<Result<(), SnapshotError>>,
    },
    /// Recompute the state's digest from all records, and report whether it equals the digest that the state maintains.
    VerifyDigest { done: oneshot::Sender<bool> },
    /// Take a checkpoint now, and report when it is durable.
    Checkpoint { done: oneshot::Sender<()> },
    /// Verify the newest snapshot file again, and report whether it is valid.
    ReverifySnapshot { done: oneshot::Sender<bool> },
}

/// The dependencies of the background worker.
pub(crate) struct BackgroundDependencies {
    pub(crate) env: Arc<dyn Env>,
    pub(crate) options: BackgroundOptions,
    pub(crate) inbox: Inbox<BackgroundRequest>,
    pub(crate) wakeup: Wakeup,
    pub(crate) applied: Arc<AppliedState>,
    pub(crate) log: Arc<SharedLogState>,
    pub(crate) snapshots: Arc<SnapshotDirectory>,
    pub(crate) checkpointer: Checkpointer,
    pub(crate) durable: Arc<DurabilityTracker>,
    pub(crate) failures: StoreFailureChannel,
    pub(crate) observer: Arc<dyn StoreObserver>,
}

pub(crate) struct BackgroundWorker {
    dependencies: BackgroundDependencies,
    /// Queued jobs, other than checkpoints, that a caller is waiting for.
    queued_jobs: VecDeque<BackgroundJob>,
    job: Option<BackgroundJob>,
    /// The callers waiting for a checkpoint that starts after their request.
    checkpoint_waiters: Vec<oneshot::Sender<()>>,
    /// The slot in which the in-memory snapshot for the next checkpoint arrives.
    capture: Arc<Mutex<Option<StateSnapshot>>>,
    capture_requested: bool,
    last_capture: Option<LastCheckpointCapture>,
    /// The queued requests to build a snapshot file.
    pending_builds: VecDeque<PendingSnapshotBuild>,
    build_capture: Arc<Mutex<Option<StateSnapshot>>>,
    /// The earliest time of the next step, which enforces the rate limit.
    not_before: Duration,
    /// The time spent in the steps of the running checkpoint, excluding the waits between them.
    work_time: Duration,
    /// The earliest time at which the next periodic checkpoint may start. The pause keeps a slow disk from spending all
    /// its time on checkpoints.
    pause_until: Duration,
}

struct LastCheckpointCapture {
    captured_at: Duration,
    last: Option<LogId>,
    applied_bytes: u64,
}

enum BackgroundJob {
    Checkpoint(Box<CheckpointJob>, Vec<oneshot::Sender<()>>),
    Snapshot(Box<SnapshotJob>),
    Receive(Box<SnapshotReceiveJob>),
    Install(Box<SnapshotInstallJob>),
    Rebuild(Box<StateRebuildJob>),
    Recheck(oneshot::Sender<bool>),
    VerifyDigest(oneshot::Sender<bool>),
}

impl BackgroundWorker {
    pub(crate) fn new(dependencies: BackgroundDependencies) -> Self {
        Self {
            dependencies,
            queued_jobs: VecDeque::new(),
            job: None,
            checkpoint_waiters: Vec::new(),
            capture: Arc::default(),
            capture_requested: false,
            last_capture: None,
            pending_builds: VecDeque::new(),
            build_capture: Arc::default(),
            not_before: Duration::ZERO,
            work_time: Duration::ZERO,
            pause_until: Duration::ZERO,
        }
    }

    /// Whether a caller is waiting for the running job or a queued job, in which case the write rate limit is lifted. A
    /// snapshot build never counts, because it is not urgent.
    fn has_waiting_caller(&self) -> bool {
        let awaited = match &self.job {
            Some(BackgroundJob::Checkpoint(_, forced)) => !forced.is_empty(),
            Some(
                BackgroundJob::Receive(_)
                | BackgroundJob::Install(_)
                | BackgroundJob::Rebuild(_)
                | BackgroundJob::Recheck(_)
                | BackgroundJob::VerifyDigest(_),
            ) => true,
            Some(BackgroundJob::Snapshot(_)) | None => false,
        };
        awaited || !self.checkpoint_waiters.is_empty() || !self.queued_jobs.is_empty()
    }

    /// The bytes of log applied since the last checkpoint was captured.
    fn bytes_since_checkpoint(&self) -> u64 {
        let before = self
            .last_capture
            .as_ref()
            .map_or(0, |capture| capture.applied_bytes);
        self.dependencies.applied.applied_bytes() - before
    }

    fn queue_inbox_requests(&mut self) {
        for request in self.dependencies.inbox.take() {
            match request {
                BackgroundRequest::Checkpoint { done } => self.checkpoint_waiters.push(done),
                BackgroundRequest::Snapshot { done } => self.queue_snapshot(done),
                BackgroundRequest::Install { meta, file, done } => {
                    let job = Box::new(SnapshotInstallJob {
                        meta,
                        file,
                        loaded: None,
                        commit_step: SnapshotCommitStep::default(),
                        done,
                    });
                    self.queued_jobs.push_back(BackgroundJob::Install(job));
                }
                BackgroundRequest::Receive { meta, file, done } => {
                    let job = Box::new(SnapshotReceiveJob {
                        meta,
                        file,
                        commit_step: None,
                        done,
                    });
                    self.queued_jobs.push_back(BackgroundJob::Receive(job));
                }
                BackgroundRequest::Rebuild { meta, file, done } => {
                    let job = Box::new(StateRebuildJob {
                        meta,
                        file,
                        stage: RebuildStage::Read,
                        done,
                    });
                    self.queued_jobs.push_back(BackgroundJob::Rebuild(job));
                }
                BackgroundRequest::ReverifySnapshot { done } => {
                    self.queued_jobs.push_back(BackgroundJob::Recheck(done));
                }
                BackgroundRequest::VerifyDigest { done } => {
                    self.queued_jobs
                        .push_back(BackgroundJob::VerifyDigest(done));
                }
            }
        }
    }

    /// Starts the next job: a queued request, a pending snapshot build, or a checkpoint that is due.
    fn begin_next_job(&mut self, now: Duration) -> Next {
        self.job = self.queued_jobs.pop_front();
        if self.job.is_some() {
            return Next::Again;
        }
        if self.capture_requested {
            // A checkpoint has already requested its in-memory snapshot. Start no other job first, because that
            // snapshot would stay in memory meanwhile.
            return self.begin_checkpoint(now);
        }
        let wanted_in = match self.poll_pending_snapshot_build(now) {
            Ok(next) => return next,
            Err(wait) => wait,
        };
        match self.begin_checkpoint(now) {
            Next::Wait(due) => Next::Wait(due.into_iter().chain(wanted_in).min()),
            other => other,
        }
    }

    fn begin_checkpoint(&mut self, now: Duration) -> Next {
        if let Some(capture) = self.capture.lock().take() {
            self.capture_requested = false;
            self.last_capture = Some(LastCheckpointCapture {
                captured_at: now,
                last: capture.last,
                applied_bytes: capture.applied_bytes,
            });
            let forced = std::mem::take(&mut self.checkpoint_waiters);
            let job = self.dependencies.checkpointer.begin(capture, now);
            self.job = Some(BackgroundJob::Checkpoint(Box::new(job), forced));
            return Next::Again;
        }
        if self.capture_requested {
            return Next::Wait(None);
        }
        if self.dependencies.inbox.is_closed() {
            return Next::Stop;
        }
        let due = self.time_until_checkpoint(now);
        if !due.is_zero() {
            return Next::Wait(Some(due));
        }
        self.capture_requested = true;
        let (slot, wakeup) = (Arc::clone(&self.capture), self.dependencies.wakeup.clone());
        self.dependencies
            .applied
            .snapshot_at_entry_end(move |capture| {
                *slot.lock() = Some(capture);
                wakeup.wake();
            });
        Next::Again
    }

    /// The time until the next checkpoint is due. If nothing was applied since the last checkpoint, returns the time
    /// until the worker should check again.
    fn time_until_checkpoint(&mut self, now: Duration) -> Duration {
        if !self.checkpoint_waiters.is_empty() {
            return Duration::ZERO;
        }
        let last = self.dependencies.applied.last();
        let Some(before) = &self.last_capture else {
            // The first checkpoint after startup also waits for the interval.
            self.last_capture = Some(LastCheckpointCapture {
                captured_at: now,
                last: self.dependencies.durable.checkpoint_log_id(),
                applied_bytes: 0,
            });
            return self.dependencies.options.checkpoint_interval;
        };
        if before.last == last {
            // Nothing was applied since the last checkpoint. Check again after the interval, because applying a few
            // entries does not wake this worker.
            return self.dependencies.options.checkpoint_interval;
        }
        let since = now.saturating_sub(before.captured_at);
        let by_time = self
            .dependencies
            .options
            .checkpoint_interval
            .saturating_sub(since);
        let due = if self.bytes_since_checkpoint() >= self.dependencies.options.checkpoint_bytes {
            Duration::ZERO
        } else {
            by_time
        };
        due.max(self.pause_until.saturating_sub(now))
    }

    fn step_job(&mut self, job: BackgroundJob, now: Duration) -> Next {
        match job {
            BackgroundJob::Checkpoint(job, forced) => self.step_checkpoint(job, forced, now),
            BackgroundJob::Snapshot(job) => self.step_snapshot(job, now),
            BackgroundJob::Receive(job) => self.step_receive(job),
            BackgroundJob::Install(job) => self.step_install(job),
            BackgroundJob::Rebuild(job) => self.step_rebuild(job),
            BackgroundJob::Recheck(done) => self.reverify_snapshot(done),
            BackgroundJob::VerifyDigest(done) => self.verify_digest(done),
        }
    }

    fn step_checkpoint(
        &mut self,
        mut job: Box<CheckpointJob>,
        mut forced: Vec<oneshot::Sender<()>>,
        now: Duration,
    ) -> Next {
        if self.dependencies.checkpointer.is_disk_full(&job) {
            // Dropping the reply channels tells the waiting callers that the checkpoint failed.
            drop(forced);
            return self.abort_checkpoint_disk_full(*job, now);
        }
        let stepped = self.dependencies.checkpointer.step(&mut job);
        self.work_time += self.dependencies.env.monotonic().saturating_sub(now);
        match stepped {
            Err(error) => {
                self.dependencies
                    .failures
                    .publish(StoreFailure::Checkpoint {
                        reason: error.to_string(),
                    });
                return Next::Stop;
            }
            Ok(CheckpointProgress::Wrote(bytes)) => {
                self.throttle_writes(
                    bytes * SLED_WRITE_AMPLIFICATION,
                    job.estimated_size() * SLED_WRITE_AMPLIFICATION,
                    now,
                );
            }
            Ok(CheckpointProgress::Switched) => {
                if self.dependencies.durable.is_checkpoint_disk_full() {
                    tracing::info!("there is disk space for checkpoints again");
                }
                self.dependencies.durable.record_checkpoint(job.last);
                self.report_disk_full();
                let took = now.saturating_sub(job.started_at);
                self.dependencies
                    .observer
                    .checkpoint_written(took, job.pages, job.bytes);
                tracing::debug!(
                    index = job.last.map(|id| id.index),
                    pages = job.pages,
                    bytes = job.bytes,
                    took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
                    "a checkpoint is durable"
                );
                for done in forced.drain(..) {
                    // Ignore a caller that has stopped waiting.
                    done.send(()).ok();
                }
            }
            Ok(CheckpointProgress::Done) => {
                self.pause_until = now + std::mem::take(&mut self.work_time);
                return Next::Again;
            }
        }
        self.job = Some(BackgroundJob::Checkpoint(job, forced));
        Next::Again
    }

    /// Reports whether a checkpoint or snapshot is waiting for disk space.
    fn report_disk_full(&self) {
        let durable = &self.dependencies.durable;
        let waits = durable.is_checkpoint_disk_full() || durable.is_snapshot_disk_full();
        self.dependencies.observer.checkpoints_blocked(waits);
    }

    /// Abandons a checkpoint that lacks disk space, and schedules a retry.
    fn abort_checkpoint_disk_full(&mut self, job: CheckpointJob, now: Duration) -> Next {
        if !self.dependencies.durable.is_checkpoint_disk_full() {
            tracing::error!(
                retry_in_s = DISK_FULL_RETRY_DELAY.as_secs(),
                "no disk space for a checkpoint; the log cannot be purged until one is written"
            );
            self.dependencies.durable.record_checkpoint_disk_full();
            self.report_disk_full();
        }
        self.dependencies.checkpointer.abort(job);
        self.work_time = Duration::ZERO;
        self.pause_until = now + DISK_FULL_RETRY_DELAY;
        if let Some(capture) = &mut self.last_capture {
            // Forget how far the abandoned checkpoint reached, so that the retry happens even if no further entry is
            // applied.
            capture.last = self.dependencies.durable.checkpoint_log_id();
        }
        Next::Again
    }

    /// Recomputes the state's digest from its records, to detect memory corruption. Sends true to `done` if the digest
    /// matches.
    fn verify_digest(&self, done: oneshot::Sender<bool>) -> Next {
        let capture = self.dependencies.applied.snapshot();
        // Ignore a caller that has stopped waiting: it will ask again.
        done.send(capture.digest_recount() == capture.digest()).ok();
        Next::Again
    }

    /// Delays the job's next step to limit its write rate, after it wrote `bytes` of about `total` bytes. If enough log
    /// has accumulated for another checkpoint, only the configured maximum rate applies, because the log cannot be
    /// purged until that checkpoint is written.
    fn throttle_writes(&mut self, bytes: u64, total: u64, now: Duration) {
        let options = self.dependencies.options;
        let gently = if self.bytes_since_checkpoint() < options.checkpoint_bytes {
            (total / THROTTLED_JOB_SECONDS_MAX).max(THROTTLED_BYTES_PER_SECOND)
        } else {
            u64::MAX
        };
        let rate = gently.min(options.bytes_per_second).max(1);
        let time = Duration::from_nanos(bytes.saturating_mul(1_000_000_000) / rate);
        self.not_before = self.not_before.max(now) + time;
    }
}

impl Core for BackgroundWorker {
    fn step(&mut self) -> Next {
        let now = self.dependencies.env.monotonic();
        self.queue_inbox_requests();
        if self.dependencies.inbox.is_closed()
            && self.queued_jobs.is_empty()
            && self.checkpoint_waiters.is_empty()
        {
            // Stop even in the middle of a checkpoint. The rows that it has written are removed after the next start.
            return Next::Stop;
        }
        if self.job.is_none() {
            return self.begin_next_job(now);
        }
        let early = self.not_before.saturating_sub(now);
        if !early.is_zero() && !self.has_waiting_caller() {
            return Next::Wait(Some(early));
        }
        match self.job.take() {
            Some(job) => self.step_job(job, now),
            None => Next::Again,
        }
    }
}
