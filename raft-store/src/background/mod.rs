//! The background thread that writes checkpoints and builds and installs snapshots.
//!
//! It runs one job at a time and limits its write rate. Acknowledging a client's write never waits for it.

mod rebuild;
mod snapshots;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use self::rebuild::{RebuildJob, RebuildStage};
use self::snapshots::{BuildDone, InstallJob, ReceiveJob, SnapshotJob, Wanted};
use crate::StoreObserver;
use crate::applied::{AppliedState, StateSnapshot};
use crate::checkpoint::{CheckpointJob, Checkpointer, Progress};
use crate::compaction_point::Durable;
use crate::env::{Bell, Core, Env, Inbox, Next};
use crate::failure::{Failures, StoreFailure};
use crate::snapshot::{Naming, SnapshotError, SnapshotFile, Snapshots};
use crate::types::{LogId, SnapshotMeta};
use crate::wal::LogShared;

/// When checkpoints are taken, and how fast the background writes.
#[derive(Debug, Clone, Copy)]
pub struct BackgroundOptions {
    /// The bytes of log after which a checkpoint is due.
    pub checkpoint_bytes: u64,
    /// The time after which a checkpoint is due, if anything was applied.
    pub checkpoint_interval: Duration,
    /// The maximum write rate of checkpoints and snapshots. Most are small enough to be written more slowly.
    pub bytes_per_second: u64,
    /// The bytes of log retained before the purge point.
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

/// A write rate, in bytes per second, that hardly affects claims.
const GENTLE: u64 = 8 << 20;
/// A job too large for that rate is spread over this many seconds.
const SPREAD_SECONDS: u64 = 30;

/// The delay before retrying a checkpoint that lacked disk space.
const ROOM_RETRY: Duration = Duration::from_secs(10);

/// sled's write amplification, measured at the disk during one checkpoint. It rewrites its own pages, each with many
/// rows.
const SLED_WRITES: u64 = 3;

/// A request to the background worker.
pub(crate) enum BackgroundRequest {
    /// Write a snapshot file. The state is captured only when the job starts, since a queued in-memory snapshot would
    /// keep a second copy of every page that changes.
    Snapshot { done: BuildDone },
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
    /// Recompute the digest from all records, and report whether it matches.
    Recount { done: oneshot::Sender<bool> },
    /// Take a checkpoint now, and report when it is durable.
    Checkpoint { done: oneshot::Sender<()> },
    /// Verify the newest snapshot file again, and report whether it is valid.
    Recheck { done: oneshot::Sender<bool> },
}

/// The dependencies of the background worker.
pub(crate) struct BackgroundParts {
    pub(crate) env: Arc<dyn Env>,
    pub(crate) options: BackgroundOptions,
    pub(crate) inbox: Inbox<BackgroundRequest>,
    pub(crate) bell: Bell,
    pub(crate) applied: Arc<AppliedState>,
    pub(crate) log: Arc<LogShared>,
    pub(crate) snapshots: Arc<Snapshots>,
    pub(crate) checkpointer: Checkpointer,
    pub(crate) durable: Arc<Durable>,
    pub(crate) failures: Failures,
    pub(crate) observer: Arc<dyn StoreObserver>,
}

pub(crate) struct Background {
    parts: BackgroundParts,
    /// Queued jobs, other than checkpoints, that a caller is waiting for.
    waiting: VecDeque<Job>,
    job: Option<Job>,
    /// The callers waiting for a checkpoint that starts after their request.
    forced: Vec<oneshot::Sender<()>>,
    /// Receives the next in-memory snapshot.
    cut: Arc<Mutex<Option<StateSnapshot>>>,
    cut_asked: bool,
    last_cut: Option<LastSnapshot>,
    /// The snapshot files that are waiting to be built.
    wanted: VecDeque<Wanted>,
    wanted_cut: Arc<Mutex<Option<StateSnapshot>>>,
    /// The earliest time of the next step, which enforces the rate limit.
    not_before: Duration,
    /// How long the steps of the running checkpoint took; its waits do not count.
    worked: Duration,
    /// No checkpoint before then, so that a slow disk is not busy with checkpoints alone.
    rest_until: Duration,
}

struct LastSnapshot {
    at: Duration,
    last: Option<LogId>,
    applied_bytes: u64,
}

enum Job {
    Checkpoint(Box<CheckpointJob>, Vec<oneshot::Sender<()>>),
    Snapshot(Box<SnapshotJob>),
    Receive(Box<ReceiveJob>),
    Install(Box<InstallJob>),
    Rebuild(Box<RebuildJob>),
    Recheck(oneshot::Sender<bool>),
    Recount(oneshot::Sender<bool>),
}

impl Background {
    pub(crate) fn new(parts: BackgroundParts) -> Self {
        Self {
            parts,
            waiting: VecDeque::new(),
            job: None,
            forced: Vec::new(),
            cut: Arc::default(),
            cut_asked: false,
            last_cut: None,
            wanted: VecDeque::new(),
            wanted_cut: Arc::default(),
            not_before: Duration::ZERO,
            worked: Duration::ZERO,
            rest_until: Duration::ZERO,
        }
    }

    /// Whether a caller is waiting, which lifts the rate limit. Building a snapshot is never urgent.
    fn urgent(&self) -> bool {
        let awaited = match &self.job {
            Some(Job::Checkpoint(_, forced)) => !forced.is_empty(),
            Some(
                Job::Receive(_)
                | Job::Install(_)
                | Job::Rebuild(_)
                | Job::Recheck(_)
                | Job::Recount(_),
            ) => true,
            Some(Job::Snapshot(_)) | None => false,
        };
        awaited || !self.forced.is_empty() || !self.waiting.is_empty()
    }

    /// The bytes of log applied since the last checkpoint was captured.
    fn since_cut(&self) -> u64 {
        let before = self.last_cut.as_ref().map_or(0, |cut| cut.applied_bytes);
        self.parts.applied.applied_bytes() - before
    }

    fn take_requests(&mut self) {
        for request in self.parts.inbox.take() {
            match request {
                BackgroundRequest::Checkpoint { done } => self.forced.push(done),
                BackgroundRequest::Snapshot { done } => self.want_snapshot(done),
                BackgroundRequest::Install { meta, file, done } => {
                    let job = Box::new(InstallJob {
                        meta,
                        file,
                        loaded: None,
                        naming: Naming::default(),
                        done,
                    });
                    self.waiting.push_back(Job::Install(job));
                }
                BackgroundRequest::Receive { meta, file, done } => {
                    let job = Box::new(ReceiveJob {
                        meta,
                        file,
                        naming: None,
                        done,
                    });
                    self.waiting.push_back(Job::Receive(job));
                }
                BackgroundRequest::Rebuild { meta, file, done } => {
                    let job = Box::new(RebuildJob {
                        meta,
                        file,
                        stage: RebuildStage::Read,
                        done,
                    });
                    self.waiting.push_back(Job::Rebuild(job));
                }
                BackgroundRequest::Recheck { done } => self.waiting.push_back(Job::Recheck(done)),
                BackgroundRequest::Recount { done } => self.waiting.push_back(Job::Recount(done)),
            }
        }
    }

    /// Starts the next job: a queued request, a wanted snapshot, or a due checkpoint.
    fn begin(&mut self, now: Duration) -> Next {
        self.job = self.waiting.pop_front();
        if self.job.is_some() {
            return Next::Again;
        }
        if self.cut_asked {
            // Start nothing else, which would keep the in-memory snapshot waiting.
            return self.begin_checkpoint(now);
        }
        let wanted_in = match self.begin_snapshot(now) {
            Ok(next) => return next,
            Err(wait) => wait,
        };
        match self.begin_checkpoint(now) {
            Next::Wait(due) => Next::Wait(due.into_iter().chain(wanted_in).min()),
            other => other,
        }
    }

    fn begin_checkpoint(&mut self, now: Duration) -> Next {
        if let Some(cut) = self.cut.lock().take() {
            self.cut_asked = false;
            self.last_cut = Some(LastSnapshot {
                at: now,
                last: cut.last,
                applied_bytes: cut.applied_bytes,
            });
            let forced = std::mem::take(&mut self.forced);
            let job = self.parts.checkpointer.begin(cut, now);
            self.job = Some(Job::Checkpoint(Box::new(job), forced));
            return Next::Again;
        }
        if self.cut_asked {
            return Next::Wait(None);
        }
        if self.parts.inbox.is_closed() {
            return Next::Stop;
        }
        let due = self.due_in(now);
        if !due.is_zero() {
            return Next::Wait(Some(due));
        }
        self.cut_asked = true;
        let (slot, bell) = (Arc::clone(&self.cut), self.parts.bell.clone());
        self.parts.applied.cut_at_boundary(move |cut| {
            *slot.lock() = Some(cut);
            bell.ring();
        });
        Next::Again
    }

    /// The time until a checkpoint is due, or until the next check.
    fn due_in(&mut self, now: Duration) -> Duration {
        if !self.forced.is_empty() {
            return Duration::ZERO;
        }
        let last = self.parts.applied.last();
        let Some(before) = &self.last_cut else {
            // The first one after the start waits its time, too.
            self.last_cut = Some(LastSnapshot {
                at: now,
                last: self.parts.durable.checkpoint(),
                applied_bytes: 0,
            });
            return self.parts.options.checkpoint_interval;
        };
        if before.last == last {
            // Poll after an interval, since applying entries does not ring the bell.
            return self.parts.options.checkpoint_interval;
        }
        let since = now.saturating_sub(before.at);
        let by_time = self.parts.options.checkpoint_interval.saturating_sub(since);
        let due = if self.since_cut() >= self.parts.options.checkpoint_bytes {
            Duration::ZERO
        } else {
            by_time
        };
        due.max(self.rest_until.saturating_sub(now))
    }

    fn step_job(&mut self, job: Job, now: Duration) -> Next {
        match job {
            Job::Checkpoint(job, forced) => self.step_checkpoint(job, forced, now),
            Job::Snapshot(job) => self.step_snapshot(job, now),
            Job::Receive(job) => self.step_receive(job),
            Job::Install(job) => self.step_install(job),
            Job::Rebuild(job) => self.step_rebuild(job),
            Job::Recheck(done) => self.recheck(done),
            Job::Recount(done) => self.recount(done),
        }
    }

    fn step_checkpoint(
        &mut self,
        mut job: Box<CheckpointJob>,
        mut forced: Vec<oneshot::Sender<()>>,
        now: Duration,
    ) -> Next {
        if self.parts.checkpointer.lacks_room(&job) {
            // Waiting callers learn that the checkpoint failed.
            drop(forced);
            return self.give_up(*job, now);
        }
        let stepped = self.parts.checkpointer.step(&mut job);
        self.worked += self.parts.env.monotonic().saturating_sub(now);
        match stepped {
            Err(error) => {
                self.parts.failures.publish(StoreFailure::Checkpoint {
                    reason: error.to_string(),
                });
                return Next::Stop;
            }
            Ok(Progress::Wrote(bytes)) => {
                self.pace(bytes * SLED_WRITES, job.reckoned() * SLED_WRITES, now);
            }
            Ok(Progress::Switched) => {
                if self.parts.durable.lacks_room() {
                    tracing::info!("there is room for checkpoints again");
                }
                self.parts.durable.note_checkpoint(job.last);
                self.room_told();
                let took = now.saturating_sub(job.began);
                self.parts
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
                    // The caller may be gone.
                    done.send(()).ok();
                }
            }
            Ok(Progress::Done) => {
                self.rest_until = now + std::mem::take(&mut self.worked);
                return Next::Again;
            }
        }
        self.job = Some(Job::Checkpoint(job, forced));
        Next::Again
    }

    /// Reports whether a checkpoint or snapshot is waiting for disk space.
    fn room_told(&self) {
        let durable = &self.parts.durable;
        let waits = durable.lacks_room() || durable.snapshot_lacks_room();
        self.parts.observer.checkpoints_wait(waits);
    }

    /// Abandons a checkpoint that lacks disk space, and schedules a retry.
    fn give_up(&mut self, job: CheckpointJob, now: Duration) -> Next {
        if !self.parts.durable.lacks_room() {
            tracing::error!(
                retry_in_s = ROOM_RETRY.as_secs(),
                "the disk has no room for a checkpoint; the log cannot be purged until there is one"
            );
            self.parts.durable.note_no_room();
            self.room_told();
        }
        self.parts.checkpointer.give_up(job);
        self.worked = Duration::ZERO;
        self.rest_until = now + ROOM_RETRY;
        if let Some(cut) = &mut self.last_cut {
            // The entries applied so far still need a checkpoint, even if no more follow.
            cut.last = self.parts.durable.checkpoint();
        }
        Next::Again
    }

    /// Recomputes the digest to detect memory corruption.
    fn recount(&self, done: oneshot::Sender<bool>) -> Next {
        let cut = self.parts.applied.cut();
        // The caller may be gone, and will ask again.
        done.send(cut.digest_recount() == cut.digest()).ok();
        Next::Again
    }

    /// Applies the rate limit after writing `bytes` of a job of `in_all` bytes. If the next checkpoint is already due,
    /// the rate must keep up with the log, which cannot be purged until then.
    fn pace(&mut self, bytes: u64, in_all: u64, now: Duration) {
        let options = self.parts.options;
        let gently = if self.since_cut() < options.checkpoint_bytes {
            (in_all / SPREAD_SECONDS).max(GENTLE)
        } else {
            u64::MAX
        };
        let rate = gently.min(options.bytes_per_second).max(1);
        let time = Duration::from_nanos(bytes.saturating_mul(1_000_000_000) / rate);
        self.not_before = self.not_before.max(now) + time;
    }
}

impl Core for Background {
    fn step(&mut self) -> Next {
        let now = self.parts.env.monotonic();
        self.take_requests();
        if self.parts.inbox.is_closed() && self.waiting.is_empty() && self.forced.is_empty() {
            // An unfinished checkpoint leaves rows that the next start removes.
            return Next::Stop;
        }
        if self.job.is_none() {
            return self.begin(now);
        }
        let early = self.not_before.saturating_sub(now);
        if !early.is_zero() && !self.urgent() {
            return Next::Wait(Some(early));
        }
        match self.job.take() {
            Some(job) => self.step_job(job, now),
            None => Next::Again,
        }
    }
}

/// Formats an error with its chain of causes.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text.push_str(": ");
        text.push_str(&cause.to_string());
        source = cause.source();
    }
    text
}
