//! Request and result types for deleting a pool together with its claims and child pools.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::name::Name;
use super::owners::PoolTally;

/// Maximum number of pools in a cascading deletion. A larger tree must be deleted in parts.
pub const CASCADE_POOLS_MAX: u32 = 10_000;

/// A request to delete a pool together with its claims and child pools.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolCascade {
    /// The pool's tenant.
    pub tenant: Name,
    /// The name of the pool to delete.
    pub pool: Name,
    /// If set, the request is rejected unless the pool has this revision.
    pub if_revision: Option<u64>,
    /// Only objects created at or before this revision are removed. It must not exceed the current revision.
    pub as_of_revision: u64,
    /// The maximum number of blocks to release (1 to 10,000), in address order. With `None`, the request releases all
    /// blocks, or nothing if there are more than 10,000.
    pub limit: Option<u32>,
}

/// The result of a cascading deletion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolCascaded {
    /// The number of blocks that were freed. Counts claims, blocks in their grace period, and child pools.
    pub released: u64,
    /// The number of blocks that are still to be freed, by the next request.
    pub remaining: u64,
    /// The number of blocks that stay because they, or allocations in them, are newer than the request's
    /// `as_of_revision`. Includes the pool itself if it is newer.
    pub newer: u64,
    /// Whether the pool was deleted.
    pub deleted: bool,
    /// How many of the blocks counted in `released` were in their grace period.
    pub reclaimed: u32,
    /// The released claims, counted by pool.
    pub pools: Box<[PoolTally]>,
}
