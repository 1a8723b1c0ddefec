//! Commands that affect many allocations at once: batches, release by owner, reconciliation, cascading pool
//! deletion and the write of a slice.
//!
//! They end each allocation through the same code in `claims` and `pools` as the single-object commands.

pub(super) mod batch;
pub(super) mod batch_refusal;
pub(super) mod cascade;
mod operation;
pub(super) mod owner_release;
pub(super) mod reconcile;
pub(super) mod slice;
