//! When the cluster was last backed up.
//!
//! A backup adds nothing to the Raft log. Instead, the node that serves it tells its peers, and every node keeps the latest times
//! in a file, so that a restart neither raises nor clears an alert.

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use raft_store::env::{Env, write_durably};

use crate::peers::wire::BackupTimes;

const FILE_NAME: &str = "last-backup";
/// How far the saved time of the continuous backup may differ from the current value before the file is written again.
const SAVE_INTERVAL_MS: u64 = 30_000;
/// How far a backup's time may be ahead of this node's clock. `merge` discards a later time: it must come from a wrong
/// clock, and would keep the alert for a missing backup from firing.
const CLOCK_SKEW_MAX_MS: u64 = 60_000;

/// Tracks the times of the latest full and continuous backups that this node knows of.
#[derive(Debug)]
pub(crate) struct BackupTracker {
    env: Arc<dyn Env>,
    dir: PathBuf,
    known: Mutex<BackupTimes>,
    /// The backup times that were last written to the file. The lock is held while the file is written.
    saved: Mutex<BackupTimes>,
}

impl BackupTracker {
    /// Loads the backup times from the file in `dir`. If the file is missing or invalid, the tracker reports that there
    /// was no backup, which raises the alert.
    pub(super) fn load(env: Arc<dyn Env>, dir: PathBuf) -> Self {
        let read = || {
            let mut bytes = [0; 64];
            let file = env.fs().open_to_read(&dir.join(FILE_NAME)).ok()?;
            let size = file.read_at(0, &mut bytes).ok()?;
            let (full, mark) = str::from_utf8(&bytes[..size])
                .ok()?
                .trim()
                .split_once(' ')?;
            Some(BackupTimes {
                full_ms: full.parse().ok()?,
                mark_ms: mark.parse().ok()?,
            })
        };
        let times = read().unwrap_or_default();
        Self {
            env,
            dir,
            known: Mutex::new(times),
            saved: Mutex::new(times),
        }
    }

    /// This node's wall clock.
    pub(crate) fn now_ms(&self) -> u64 {
        self.env.wall_ms()
    }

    /// The times of the latest backups that this node knows of.
    pub(crate) fn times(&self) -> BackupTimes {
        self.merge(BackupTimes::default())
    }

    /// Records that a client has downloaded a whole backup.
    pub(crate) fn record_full(&self) {
        self.merge(BackupTimes {
            full_ms: self.now_ms(),
            mark_ms: 0,
        });
    }

    /// Records that a backup follower has synced a continuous backup that is complete up to `mark_ms`.
    pub(crate) fn record_mark(&self, mark_ms: u64) {
        self.merge(BackupTimes {
            full_ms: 0,
            mark_ms,
        });
    }

    /// Merges `other` into the known backup times, keeping the later of each pair, and returns the result.
    pub(super) fn merge(&self, other: BackupTimes) -> BackupTimes {
        let limit_ms = self.now_ms().saturating_add(CLOCK_SKEW_MAX_MS);
        let latest = |both: [u64; 2]| both.into_iter().filter(|ms| *ms <= limit_ms).max();
        let mut known = self.known.lock();
        known.full_ms = latest([known.full_ms, other.full_ms]).unwrap_or(0);
        known.mark_ms = latest([known.mark_ms, other.mark_ms]).unwrap_or(0);
        *known
    }

    /// Writes the backup times to their file in the background, if the file is out of date.
    pub(super) fn save(self: &Arc<Self>) {
        let times = self.times();
        let is_due = self.saved.try_lock().is_some_and(|saved| {
            saved.full_ms != times.full_ms
                || saved.mark_ms.abs_diff(times.mark_ms) > SAVE_INTERVAL_MS
        });
        if !is_due {
            return;
        }
        let this = Arc::clone(self);
        tokio::task::spawn_blocking(move || {
            let mut saved = this.saved.lock();
            *saved = times;
            let text = format!("{} {}\n", times.full_ms, times.mark_ms);
            if let Err(error) = write_durably(
                this.env.fs().as_ref(),
                &this.dir,
                FILE_NAME,
                text.as_bytes(),
            ) {
                tracing::warn!(%error, "cannot record the time of the last backup in the data directory");
            }
        });
    }
}
