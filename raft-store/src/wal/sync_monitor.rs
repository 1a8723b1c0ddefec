//! Shows how long the log's current write or sync has been running, so that a leader notices a stalled disk.

use std::sync::Arc;
use std::time::Duration;

use super::watchdog::SyncStartTime;
use crate::env::Env;

/// Observes the log's writes and syncs. Clones share their state.
#[derive(Debug, Clone)]
pub struct SyncMonitor {
    env: Arc<dyn Env>,
    clock: Arc<SyncStartTime>,
}

impl SyncMonitor {
    pub(super) fn new(env: &Arc<dyn Env>, clock: &Arc<SyncStartTime>) -> Self {
        Self {
            env: Arc::clone(env),
            clock: Arc::clone(clock),
        }
    }

    /// How long the log's current write or sync has been running; zero if none is.
    pub fn in_progress_for(&self) -> Duration {
        let begun = self.clock.started_at();
        begun.map_or(Duration::ZERO, |begun| {
            self.env.monotonic().saturating_sub(begun)
        })
    }
}
