//! Fatal storage errors: after the first one, every part of the store stops.
//!
//! The failure is published once to the store's owner, which stops the process. The operation is never retried, because
//! after a failed `fdatasync` the kernel may have dropped the unwritten pages.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use tokio::sync::watch;

use crate::env::{Core, Next};

/// Why this node's storage can no longer be trusted.
#[derive(Debug, Clone, Error)]
pub enum StoreFailure {
    /// The log could not be written or synced.
    #[error("the log could not be written: {reason}")]
    Log {
        /// The message of the I/O or encoding error.
        reason: String,
    },
    /// A sync of the log hangs.
    #[error("a sync of the log has been hanging for {}", format_seconds(*waited))]
    SyncHangs {
        /// How long the sync had been running.
        waited: Duration,
    },
    /// An entry of the log could not be applied.
    #[error("entry {index} could not be applied: {reason}")]
    Apply {
        /// The index of the log entry.
        index: u64,
        /// The message of the error from decoding the entry.
        reason: String,
    },
    /// The checkpoint store could not be written.
    #[error("the applied store could not be written: {reason}")]
    Checkpoint {
        /// The message of the checkpoint store's error.
        reason: String,
    },
    /// A snapshot could not be written or installed.
    #[error("a snapshot could not be written or installed: {reason}")]
    Snapshot {
        /// The message of the snapshot error, with its causes.
        reason: String,
    },
    /// A part of the store panicked.
    #[error("the {core} thread stopped on a bug: {reason}")]
    Bug {
        /// The name of the worker that panicked.
        core: &'static str,
        /// The panic's message.
        reason: String,
    },
}

fn format_seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}

/// The channel on which the first failure is published.
#[derive(Debug, Clone)]
pub(crate) struct StoreFailureChannel(Arc<watch::Sender<Option<StoreFailure>>>);

impl StoreFailureChannel {
    /// Creates a channel on which no failure has been published.
    pub(crate) fn new() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }

    /// Logs a failure, and publishes it unless an earlier failure was published.
    pub(crate) fn publish(&self, failure: StoreFailure) {
        tracing::error!(%failure, "storage failed; this node must stop");
        self.0.send_if_modified(|first| {
            let changed = first.is_none();
            if changed {
                *first = Some(failure);
            }
            changed
        });
    }

    /// Runs `work` on behalf of the worker named `core`. If `work` panics, publishes the panic as a storage failure and
    /// returns `None`.
    pub(crate) fn catch_panic<T>(&self, core: &'static str, work: impl FnOnce() -> T) -> Option<T> {
        let panic = match catch_unwind(AssertUnwindSafe(work)) {
            Ok(result) => return Some(result),
            Err(panic) => panic,
        };
        let reason = panic
            .downcast_ref::<String>()
            .cloned()
            .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
            .unwrap_or_else(|| "no message".to_owned());
        self.publish(StoreFailure::Bug { core, reason });
        None
    }

    /// The first failure, if any.
    pub(crate) fn first(&self) -> Option<StoreFailure> {
        self.0.borrow().clone()
    }

    /// Subscribes to the first failure.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<StoreFailure>> {
        self.0.subscribe()
    }
}

/// Wraps a background worker, and publishes its panic as a storage failure, so that the rest of the store does not wait
/// for it forever.
pub(crate) struct PanicReportingCore<C> {
    name: &'static str,
    failures: StoreFailureChannel,
    core: C,
}

impl<C: Core> PanicReportingCore<C> {
    pub(crate) fn new(name: &'static str, failures: StoreFailureChannel, core: C) -> Self {
        Self {
            name,
            failures,
            core,
        }
    }
}

impl<C: Core> Core for PanicReportingCore<C> {
    fn step(&mut self) -> Next {
        // Stop after a panic. The worker is never stepped again, so it does not matter if the panic left it
        // inconsistent.
        let next = self.failures.catch_panic(self.name, || self.core.step());
        next.unwrap_or(Next::Stop)
    }
}
