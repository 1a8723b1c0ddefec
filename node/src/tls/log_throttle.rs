//! Throttles a frequent log message to once a minute.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

const REST: Duration = Duration::from_mins(1);

/// When a message was last logged.
#[derive(Debug, Default)]
pub(crate) struct LogThrottle(Mutex<Option<Instant>>);

impl LogThrottle {
    /// Whether the message may be logged now.
    pub(crate) fn now(&self) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| last.elapsed() >= REST);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}
