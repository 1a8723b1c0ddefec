//! The history of a fault test: a record of client requests and responses, injected faults and leader changes.
//!
//! A history is a file of JSON lines in time order, described in `docs/internals/history.md`. The simulation and the
//! harness for real processes write the same format, so the same checkers verify both.

mod holder;
mod record;
mod recorder;

pub use holder::LeaseHolder;
pub use record::{
    AllocationChange, ClaimedBlock, ClientOp, Consistency, FaultStage, HistoryEvent, HistoryLine,
    Listing, PoolConfig, Reply,
};
pub use recorder::{HistoryRecorder, read_history, write_history};
