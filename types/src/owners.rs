//! Request and result types for releasing many claims at once, by owner or from a list.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::name::{Name, Owner};
use super::pool::PoolRef;
use super::prefix::{Family, Prefix};

/// Maximum number of blocks that one command releases.
pub const RELEASE_BLOCKS_MAX: u32 = 10_000;

/// A request to release an owner's claims, or a list of allocations.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerRelease {
    /// The tenant of the claims.
    pub tenant: Name,
    /// The claims to release.
    pub what: OwnerHoldings,
}

/// Which allocations an owner release ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OwnerHoldings {
    /// An owner's allocations made at or before a revision, so that a late retry frees nothing newer.
    Owned(OwnedBefore),
    /// Exactly the listed allocations. An allocation that has already ended counts as a success.
    Listed(Vec<HoldingRef>),
}

/// Selects an owner's allocations that were made at or before a revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnedBefore {
    /// The owner or owners.
    pub owners: OwnerMatch,
    /// Only allocations made at or before this revision are released. It must not exceed the current revision.
    pub as_of_revision: u64,
    /// The maximum number of allocations to release (1 to [`RELEASE_BLOCKS_MAX`]), in address order. With `None`, the
    /// request releases all of them, or nothing if they exceed that maximum.
    pub limit: Option<u32>,
    /// Restricts the release to allocations directly in these pools, not in their child pools. If empty, any pool
    /// matches.
    pub pools: Vec<PoolRef>,
}

/// Selects one owner, or all owners under a prefix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OwnerMatch {
    /// Exactly this owner.
    Exact(Owner),
    /// This owner, and all owners that begin with its segments: `a` matches `a` and `a/b`.
    Prefix(Owner),
}

impl OwnerMatch {
    /// Whether the owner matches.
    pub fn matches(&self, owner: &Owner) -> bool {
        match self {
            Self::Exact(exact) => exact == owner,
            Self::Prefix(prefix) => prefix.covers(owner),
        }
    }
}

/// Identifies one allocation by its block and generation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HoldingRef {
    /// The tenant of the allocation's pool; `None` if it is the caller's own tenant.
    pub tenant: Option<Name>,
    /// The address space (routing domain) of the block.
    pub space: Name,
    /// The allocation's block.
    pub cidr: Prefix,
    /// The allocation's generation.
    pub generation: u64,
}

/// The result of an owner release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnerReleased {
    /// The number of allocations released.
    pub released: u64,
    /// The number of listed allocations that had already ended.
    pub already_ended: u64,
    /// The number of matching allocations that were left for the next request.
    pub remaining: u64,
    /// The released allocations, counted by pool.
    pub pools: Box<[PoolTally]>,
}

/// The number of allocations released in one pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolTally {
    /// The pool's tenant.
    pub tenant: Name,
    /// The pool's name.
    pub pool: Name,
    /// The pool's address family.
    pub family: Family,
    /// The number of allocations that were released in the pool.
    pub released: u64,
}
