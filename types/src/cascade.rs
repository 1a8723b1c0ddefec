//! Request and result types for deleting a pool together with its claims and child pools.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::name::Name;
use super::owners::PoolTally;

/// Maximum number of pools in a cascading deletion. A larger tree must be deleted in parts.
pub const CASCADE_POOLS_MAX: u32 = 10_000;

/// A request for a cascading deletion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolCascade {
    /// The pool's tenant.
    pub tenant: Name,
    /// The pool.
    pub pool: Name,
    /// If set, the request is rejected unless the pool has this revision.
    pub if_revision: Option<u64>,
    /// Only objects created at or before this revision are removed. It must not exceed the current revision.
    pub as_of_revision: u64,
    /// Releases at most this many blocks (1 to 10,000), in address order. Without a limit, releases all of them, or
    /// none if there are more than 10,000.
    pub limit: Option<u32>,
}

/// The result of a cascading deletion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolCascaded {
    /// Blocks that were freed: those of claims, of grace periods and of child pools.
    pub released: u64,
    /// Matching blocks that were left for the next request.
    pub remaining: u64,
    /// Blocks that stay because they, or allocations in them, are newer than the revision. Includes the pool itself if
    /// it is newer.
    pub newer: u64,
    /// Whether the pool was deleted.
    pub deleted: bool,
    /// How many of `released` were in their grace period.
    pub reclaimed: u32,
    /// The released claims, counted by pool.
    pub pools: Box<[PoolTally]>,
}
