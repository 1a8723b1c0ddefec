//! Reads the local wall clock, for the ages in tables, times such as `yesterday`, and the default epoch of `reconcile`.

use std::time::{SystemTime, UNIX_EPOCH};

/// Returns the local wall-clock time, in milliseconds since the Unix epoch.
#[expect(
    clippy::disallowed_methods,
    reason = "a command line has no environment to take its time from; AGE and EXPIRES depend on it, and the epoch of a reconcile that states none, which need only grow"
)]
pub fn now_ms() -> u64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
