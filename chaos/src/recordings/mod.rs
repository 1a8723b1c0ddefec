//! Recordings of how the releases decide: histories of log entries, with the results of a released state machine.
//!
//! Invariants:
//! 1. Every recorded result comes from a release's own code. This build only chooses the commands.
//! 2. A recording is never replaced. If its replay fails, this build has changed a released state version.

mod answer_hash;
mod builder;
mod cases;
mod file;
mod random;
mod record;
mod step;

pub use file::{RecordedHistory, Recording};
pub use record::{RecordOptions, record};
