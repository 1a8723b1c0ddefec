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
        /// The operating system's error.
        reason: String,
    },
    /// A sync of the log hangs.
    #[error("a sync of the log has been hanging for {}", format_seconds(*waited))]
    SyncHangs {
        /// For how long.
        waited: Duration,
    },
    /// An entry of the log could not be applied.
    #[error("entry {index} could not be applied: {reason}")]
    Apply {
        /// Its index.
        index: u64,
        /// Why.
        reason: String,
    },
    /// The checkpoint store could not be written.
    #[error("the applied store could not be written: {reason}")]
    Checkpoint {
        /// The operating system's error.
        reason: String,
    },
    /// A snapshot could not be written or installed.
    #[error("a snapshot could not be written or installed: {reason}")]
    Snapshot {
        /// The operating system's error.
        reason: String,
    },
    /// A part of the store panicked.
    #[error("the {core} thread stopped on a bug: {reason}")]
    Bug {
        /// The part.
        core: &'static str,
        /// The message of the assertion.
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
    /// Nothing has failed yet.
    pub(crate) fn new() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }

    /// Publishes a failure, unless there already is one.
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

    /// Does some work of the named core. If it panics, publishes that as a failure and returns `None`.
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

/// A core whose panic is published as a failure instead of leaving the others waiting.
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
        // After a panic the core is never stepped again, so that its state does not matter.
        let next = self.failures.catch_panic(self.name, || self.core.step());
        next.unwrap_or(Next::Stop)
    }
}
