//! Tracks how far the local log is synced, for a leader that replicates entries in parallel with its own disk write.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::watchdog::SyncClock;
use crate::env::Env;
use crate::types::LogId;

/// How far a log is on its own disk; clones are the same.
#[derive(Debug, Clone)]
pub struct Synced {
    env: Arc<dyn Env>,
    last: watch::Receiver<Option<LogId>>,
    clock: Arc<SyncClock>,
}

impl Synced {
    pub(super) fn new(
        env: &Arc<dyn Env>,
        last: watch::Receiver<Option<LogId>>,
        clock: &Arc<SyncClock>,
    ) -> Self {
        Self {
            env: Arc::clone(env),
            last,
            clock: Arc::clone(clock),
        }
    }

    /// Waits until the entry `id` of this leadership, and with it all before it, is on disk; false where it will never
    /// be, since the log has stopped.
    pub async fn reaches(&self, id: LogId) -> bool {
        let mut last = self.last.clone();
        last.wait_for(|last| *last >= Some(id)).await.is_ok()
    }

    /// For how long the write or the sync that is under way has lasted.
    pub fn under_way(&self) -> Duration {
        let begun = self.clock.since();
        begun.map_or(Duration::ZERO, |begun| {
            self.env.monotonic().saturating_sub(begun)
        })
    }
}
