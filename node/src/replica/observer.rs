//! Records the store's timings as metrics: log syncs, checkpoints, snapshots and use of the state lock.

use std::time::Duration;

use raft_store::{LockUse, StoreObserver};

/// Records how long the store's work took.
#[derive(Debug)]
pub(super) struct StoreMetricsObserver;

impl StoreObserver for StoreMetricsObserver {
    fn log_synced(&self, took: Duration, _entries: usize, _bytes: u64) {
        metrics::histogram!("ipam_raft_fsync_seconds").record(took.as_secs_f64());
    }

    fn checkpoint_written(&self, took: Duration, _pages: u64, _bytes: u64) {
        metrics::histogram!("ipam_raft_checkpoint_seconds").record(took.as_secs_f64());
    }

    fn snapshot_written(&self, took: Duration, _bytes: u64) {
        metrics::histogram!("ipam_raft_snapshot_seconds").record(took.as_secs_f64());
    }

    fn state_lock_timed(&self, what: LockUse, took: Duration) {
        // Repeat the macro for each label, because only literal labels give a static metric key. A dynamic key would be
        // allocated and hashed for each log entry.
        let histogram = match what {
            LockUse::ReadHeld => {
                metrics::histogram!("ipam_state_lock_seconds", "use" => "read_held")
            }
            LockUse::ApplyHeld => {
                metrics::histogram!("ipam_state_lock_seconds", "use" => "apply_held")
            }
            LockUse::ApplyWaited => {
                metrics::histogram!("ipam_state_lock_seconds", "use" => "apply_waited")
            }
        };
        histogram.record(took.as_secs_f64());
    }

    fn checkpoints_blocked(&self, wait: bool) {
        metrics::gauge!("ipam_raft_checkpoints_wait_for_room").set(if wait { 1.0 } else { 0.0 });
    }
}
