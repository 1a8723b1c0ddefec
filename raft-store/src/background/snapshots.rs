//! The background jobs that build, receive and install Raft snapshots.
//!
//! A received snapshot is fully verified and synced before it is passed to openraft. openraft purges the log while the
//! installation is still running, and treats a corrupt snapshot as a failure of the local storage.

use std::io;
use std::time::Duration;
use std::vec;

use allocator::snapshot::{Page, PageKey};
use tokio::sync::oneshot;

use super::{Background, Job, LastSnapshot, chain};
use crate::applied::{Loaded, StateSnapshot};
use crate::env::Next;
use crate::failure::StoreFailure;
use crate::snapshot::{Naming, SnapshotError, SnapshotFile, SnapshotWriter, format};
use crate::types::{Snapshot, SnapshotMeta};

/// How much of a snapshot is written at once.
const SNAPSHOT_BATCH: usize = 1 << 20;
/// The initial and maximum delay between attempts to build a snapshot. The delay doubles after each failure.
const RETRY: (Duration, Duration) = (Duration::from_secs(1), Duration::from_mins(1));

pub(super) type BuildDone = oneshot::Sender<Result<Snapshot, SnapshotError>>;

pub(super) struct SnapshotJob {
    meta: SnapshotMeta,
    file: SnapshotFile,
    stage: SnapshotStage,
    began: Duration,
    done: BuildDone,
    /// How long to wait before the next attempt, should this one fail.
    pause: Duration,
}

enum SnapshotStage {
    Pages(SnapshotWriter, vec::IntoIter<(PageKey, Page)>),
    Naming(Naming),
}

/// A pending request to build a snapshot.
pub(super) struct Wanted {
    /// The earliest time of the next attempt, after a failure.
    at: Duration,
    /// Whether the in-memory snapshot has been requested.
    asked: bool,
    /// How long to wait before the next attempt, should this one fail.
    pause: Duration,
    done: BuildDone,
}

pub(super) struct ReceiveJob {
    pub(super) meta: SnapshotMeta,
    pub(super) file: SnapshotFile,
    /// `None` until the file is checked.
    pub(super) naming: Option<Naming>,
    pub(super) done: oneshot::Sender<Result<SnapshotFile, SnapshotError>>,
}

pub(super) struct InstallJob {
    pub(super) meta: SnapshotMeta,
    pub(super) file: SnapshotFile,
    pub(super) loaded: Option<Loaded>,
    pub(super) naming: Naming,
    pub(super) done: oneshot::Sender<Result<(), SnapshotError>>,
}

impl Background {
    fn attempt_snapshot(
        &mut self,
        cut: StateSnapshot,
        done: BuildDone,
        pause: Duration,
        now: Duration,
    ) -> Next {
        let meta = SnapshotMeta {
            last_log_id: cut.last,
            last_membership: cut.membership,
            snapshot_id: self.parts.snapshots.new_id(cut.last),
        };
        let begin = || -> io::Result<_> {
            let file = self.parts.snapshots.create()?;
            let writer = SnapshotWriter::begin(file.shared(), &meta, cut.mark, cut.cut.digest())?;
            Ok((file, writer))
        };
        match begin() {
            Ok((file, writer)) => {
                // The pages keep their own references, so the in-memory snapshot can be dropped.
                let pages: Vec<_> = cut.cut.pages().collect();
                self.job = Some(Job::Snapshot(Box::new(SnapshotJob {
                    meta,
                    file,
                    stage: SnapshotStage::Pages(writer, pages.into_iter()),
                    began: now,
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
                self.build_failed(&error, done, pause, now)
            }
        }
    }

    pub(super) fn step_snapshot(&mut self, mut job: Box<SnapshotJob>, now: Duration) -> Next {
        match self.snapshot_stage(&mut job, now) {
            Ok(None) => {
                self.job = Some(Job::Snapshot(job));
                Next::Again
            }
            Ok(Some(snapshot)) => {
                // Openraft may have stopped waiting; the file is there all the same.
                drop(job.done.send(Ok(snapshot)));
                Next::Again
            }
            Err(error) => self.build_failed(&error, job.done, job.pause, now),
        }
    }

    fn snapshot_stage(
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
                while writer.waiting() < SNAPSHOT_BATCH {
                    let Some((key, page)) = pages.next() else {
                        writer.finish().map_err(failed)?;
                        job.stage = SnapshotStage::Naming(Naming::default());
                        return Ok(None);
                    };
                    writer.page(key, page).map_err(failed)?;
                }
                let bytes = writer.waiting() as u64;
                let in_all = writer.reckoned(pages.len());
                let rest = in_all.saturating_sub(writer.written());
                let room = self.parts.snapshots.room().map_err(failed)?;
                // A partial snapshot would waste disk space that the log needs.
                if room < rest {
                    let (path, bytes) = (path.clone(), rest);
                    return Err(SnapshotError::NoRoom { path, bytes, room });
                }
                writer.flush().map_err(failed)?;
                self.pace(bytes, in_all, now);
                Ok(None)
            }
            SnapshotStage::Naming(naming) => {
                let named = self
                    .parts
                    .snapshots
                    .step(naming, &job.file, &job.meta, false)?;
                let Some(current) = named else {
                    return Ok(None);
                };
                self.parts.durable.note_snapshot(current.meta.last_log_id);
                self.room_told();
                let took = now.saturating_sub(job.began);
                self.parts.observer.snapshot_written(took, current.size);
                tracing::info!(
                    index = current.meta.last_log_id.map(|id| id.index),
                    bytes = current.size,
                    took_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
                    "a snapshot is durable"
                );
                // openraft treats the reported snapshot as committed. A received one that covers more stays, and may
                // never be installed.
                let (meta, file) = if current.meta.last_log_id > job.meta.last_log_id {
                    (job.meta.clone(), job.file.clone())
                } else {
                    (current.meta, current.file)
                };
                Ok(Some(Snapshot {
                    meta,
                    snapshot: Box::new(file),
                }))
            }
        }
    }

    /// Schedules a retry. A failed build is harmless, since the log is kept.
    fn build_failed(
        &mut self,
        error: &SnapshotError,
        done: BuildDone,
        pause: Duration,
        now: Duration,
    ) -> Next {
        tracing::error!(
            error = %chain(error),
            retry_in_s = pause.as_secs(),
            "a snapshot could not be built; the log cannot be purged until one is"
        );
        let lacks_room = match error {
            SnapshotError::NoRoom { .. } => true,
            SnapshotError::Io { source, .. } => source.kind() == io::ErrorKind::StorageFull,
            _ => false,
        };
        self.parts.durable.note_snapshot_failed(lacks_room);
        self.room_told();
        self.wanted.push_back(Wanted {
            at: now + pause,
            asked: false,
            pause: (pause * 2).min(RETRY.1),
            done,
        });
        Next::Again
    }

    /// Starts the first pending build if it is due and its in-memory snapshot is ready. Otherwise returns the time to
    /// wait.
    pub(super) fn begin_snapshot(&mut self, now: Duration) -> Result<Next, Option<Duration>> {
        let cut = self.wanted_cut.lock().take();
        if let Some(cut) = cut
            && let Some(Wanted { pause, done, .. }) = self.wanted.pop_front()
        {
            return Ok(self.attempt_snapshot(cut, done, pause, now));
        }
        let Some(wanted) = self.wanted.front_mut() else {
            return Err(None);
        };
        if now < wanted.at {
            return Err(Some(wanted.at.saturating_sub(now)));
        }
        if !wanted.asked {
            wanted.asked = true;
            let (slot, bell) = (self.wanted_cut.clone(), self.parts.bell.clone());
            self.parts.applied.cut_at_boundary(move |cut| {
                *slot.lock() = Some(cut);
                bell.ring();
            });
            return Ok(Next::Again);
        }
        // Start no checkpoint meanwhile, which would keep the in-memory snapshot waiting.
        Ok(Next::Wait(None))
    }

    /// Queues a snapshot build. A failed earlier build is retried at once, since this one would wait behind it.
    pub(super) fn want_snapshot(&mut self, done: BuildDone) {
        if let Some(first) = self.wanted.front_mut() {
            first.at = Duration::ZERO;
        }
        self.wanted.push_back(Wanted {
            at: Duration::ZERO,
            asked: false,
            pause: RETRY.0,
            done,
        });
    }

    /// Four steps: verify, sync, rename, sync the directory. An invalid file is the sender's error, and leaves nothing
    /// behind.
    pub(super) fn step_receive(&mut self, mut job: Box<ReceiveJob>) -> Next {
        let stepped = match &mut job.naming {
            None => self
                .checked(&mut job.file, &job.meta)
                .map(|_| job.naming = Some(Naming::default()))
                .map(|()| None),
            Some(naming) => self
                .parts
                .snapshots
                .step(naming, &job.file, &job.meta, true),
        };
        match stepped {
            Ok(None) => {
                self.job = Some(Job::Receive(job));
                return Next::Again;
            }
            Ok(Some(current)) => {
                let ours = current.meta.last_log_id == job.meta.last_log_id;
                self.parts.durable.note_snapshot(current.meta.last_log_id);
                // One that is older than what is here is not kept, but may be installed.
                let file = if ours { current.file } else { job.file };
                drop(job.done.send(Ok(file)));
            }
            Err(error) => {
                tracing::warn!(error = %chain(&error), "a received snapshot is refused");
                drop(job.done.send(Err(error)));
            }
        }
        Next::Again
    }

    /// Loads and verifies the snapshot, makes it durable if necessary, then swaps the state.
    pub(super) fn step_install(&mut self, mut job: Box<InstallJob>) -> Next {
        let Some(loaded) = job.loaded.take() else {
            return match self.checked(&mut job.file, &job.meta) {
                Ok(loaded) => {
                    job.loaded = Some(loaded);
                    self.job = Some(Job::Install(job));
                    Next::Again
                }
                Err(error) => self.install_failed(error, job.done),
            };
        };
        if !job.file.is_complete() {
            let named = self
                .parts
                .snapshots
                .step(&mut job.naming, &job.file, &job.meta, true);
            match named {
                Ok(None) => {
                    job.loaded = Some(loaded);
                    self.job = Some(Job::Install(job));
                    return Next::Again;
                }
                Ok(Some(current)) => self.parts.durable.note_snapshot(current.meta.last_log_id),
                Err(error) => return self.install_failed(error, job.done),
            }
        }
        tracing::info!(
            index = loaded.last.map(|id| id.index),
            "a received snapshot is installed"
        );
        self.parts.applied.replace(loaded);
        self.state_replaced();
        drop(job.done.send(Ok(())));
        Next::Again
    }

    /// Discards the in-memory snapshots of the replaced state, and schedules a checkpoint of the new one.
    pub(super) fn state_replaced(&mut self) {
        self.parts.checkpointer.state_replaced();
        self.cut_asked = false;
        drop(self.cut.lock().take());
        if let Some(first) = self.wanted.front_mut() {
            first.asked = false;
        }
        drop(self.wanted_cut.lock().take());
        self.last_cut = Some(LastSnapshot {
            at: Duration::ZERO,
            last: None,
            applied_bytes: 0,
        });
    }

    /// Loads a received file, and verifies its contents and its announced metadata.
    pub(super) fn checked(
        &self,
        file: &mut SnapshotFile,
        announced: &SnapshotMeta,
    ) -> Result<Loaded, SnapshotError> {
        *file = self.parts.snapshots.adopt(file.clone())?;
        let (meta, loaded) = format::load(file)?;
        if meta.last_log_id != announced.last_log_id
            || meta.last_membership != announced.last_membership
        {
            return Err(SnapshotError::OtherThanAnnounced {
                path: file.path().to_owned(),
                found: meta.to_string(),
                announced: announced.to_string(),
            });
        }
        Ok(loaded)
    }

    /// Fails the store, since openraft cannot continue without the snapshot that it is installing.
    fn install_failed(
        &mut self,
        error: SnapshotError,
        done: oneshot::Sender<Result<(), SnapshotError>>,
    ) -> Next {
        self.parts.failures.publish(StoreFailure::Snapshot {
            reason: chain(&error),
        });
        drop(done.send(Err(error)));
        Next::Stop
    }

    /// Verifies the newest snapshot again after a receiver rejected it, and reports whether it is valid.
    pub(super) fn recheck(&self, done: oneshot::Sender<bool>) -> Next {
        let sound = self.parts.snapshots.recheck();
        if !sound {
            self.parts.durable.note_snapshot(None);
        }
        // The caller may be gone; a corrupt snapshot stays marked either way.
        done.send(sound).ok();
        Next::Again
    }
}
