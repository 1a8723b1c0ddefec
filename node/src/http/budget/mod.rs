//! The response budget: the memory that all responses of this node may take together, on every port.
//!
//! The listener gives each request a [`RequestMemoryMeter`], and passes each response through it. A route therefore
//! cannot avoid the budget.
//!
//! 1. A request reserves memory before it builds a response, and a stream before each chunk. The reservation is then
//!    replaced with the real size, which is returned when the connection has sent the bytes.
//! 2. Between reserving and returning a response or a chunk, code may wait only if its reservation covers all the
//!    memory that it holds during the wait. The budget is thus exceeded by at most one object for each worker thread.
//! 3. Nobody keeps a reservation while waiting for a larger one, so waiters cannot deadlock.
//! 4. A request waits for at most [`MEMORY_WAIT_TIMEOUT`], without its concurrency slot, and then gets 429. A stream
//!    that has begun is delayed, but never ended.
//!
//! `ledger` decides who is admitted.

mod estimate;
mod ledger;
mod meter;

use std::time::Duration;

pub(crate) use self::estimate::{estimate_bulk_response_bytes, estimate_result_bytes};
pub(crate) use self::ledger::{BudgetAccount, MemoryCharge, ResponseMemoryBudget};
pub(crate) use self::meter::RequestMemoryMeter;

/// How long a request waits for memory. Clients give up on an attempt after six seconds.
pub(crate) const MEMORY_WAIT_TIMEOUT: Duration = Duration::from_secs(2);

/// The memory that is reserved for a response with one claim, or for a read of one object.
pub(crate) const OBJECT_RESERVATION_BYTES: usize = 32 << 10;
/// The memory that is reserved for a chunk of a stream. It is less than [`PAGE_RESERVATION_BYTES`], so that open
/// streams get memory before new lists do.
const CHUNK_RESERVATION_BYTES: usize = 64 << 10;
/// The memory that is reserved for reading the first items of a list.
pub(crate) const PAGE_RESERVATION_BYTES: usize = 256 << 10;
/// The memory that is reserved for a write that may return a pool, which can be far larger than the request.
pub(crate) const POOL_RESERVATION_BYTES: usize = 2 << 20;
/// The memory of an item of a list, as a view and as JSON, without its metadata.
pub(crate) const LIST_ITEM_MEMORY_BYTES: usize = 1 << 10;
