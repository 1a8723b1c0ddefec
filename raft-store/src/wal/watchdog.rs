//! A watchdog that detects a hung sync of the log, as when a disk fails without the kernel returning an error.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::env::{Core, Env, Inbox, Next};
use crate::failure::{StoreFailure, StoreFailureChannel};

/// The interval between checks.
const WATCHDOG_INTERVAL: Duration = Duration::from_secs(1);

/// The start time of the log writer's current sync, in microseconds of the monotonic clock; 0 if no sync is running.
#[derive(Debug, Default)]
pub(super) struct SyncStartTime(AtomicU64);

impl SyncStartTime {
    /// Records that a sync starts at `now`. A time of 0 is stored as 1 microsecond, because 0 means that no sync is
    /// running.
    pub(super) fn begin(&self, now: Duration) {
        let micros = u64::try_from(now.as_micros()).unwrap_or(u64::MAX).max(1);
        self.0.store(micros, Ordering::Relaxed);
    }

    /// Clears the start time, and returns it if there was one.
    pub(super) fn end(&self) -> Option<Duration> {
        nonzero_micros_to_duration(self.0.swap(0, Ordering::Relaxed))
    }

    pub(super) fn started_at(&self) -> Option<Duration> {
        nonzero_micros_to_duration(self.0.load(Ordering::Relaxed))
    }
}

fn nonzero_micros_to_duration(micros: u64) -> Option<Duration> {
    (micros > 0).then(|| Duration::from_micros(micros))
}

/// Checks the duration of the current sync once a second.
pub(super) struct SyncWatchdog {
    env: Arc<dyn Env>,
    /// An inbox that never gets a message. It closes when the log writer is dropped, which stops the watchdog.
    writer: Inbox<!>,
    clock: Arc<SyncStartTime>,
    timeout: Duration,
    failures: StoreFailureChannel,
}

impl SyncWatchdog {
    pub(super) fn new(
        env: Arc<dyn Env>,
        writer: Inbox<!>,
        clock: Arc<SyncStartTime>,
        timeout: Duration,
        failures: StoreFailureChannel,
    ) -> Self {
        Self {
            env,
            writer,
            clock,
            timeout,
            failures,
        }
    }
}

impl Core for SyncWatchdog {
    fn step(&mut self) -> Next {
        if self.writer.is_closed() {
            return Next::Stop;
        }
        if let Some(since) = self.clock.started_at() {
            let waited = self.env.monotonic().saturating_sub(since);
            if waited >= self.timeout {
                self.failures.publish(StoreFailure::SyncHangs { waited });
                return Next::Stop;
            }
        }
        Next::Wait(Some(WATCHDOG_INTERVAL))
    }
}
