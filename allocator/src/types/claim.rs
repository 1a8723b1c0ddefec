//! Request types for claims: create, release, confirm, renew and reclaim.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::lifecycle::ClaimLifecycle;
use super::name::{Labels, Name, Owner};
use super::pool::PoolRef;
use super::prefix::{Address, Family, Prefix};
use super::selector::PoolSelector;

/// Which pool a claim is for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClaimFrom {
    /// This one.
    Pool(PoolRef),
    /// The first that can satisfy the claim, of those that match.
    Selector(Box<PoolSelector>),
}

/// A claim as asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimSpec {
    /// The tenant that will own it.
    pub tenant: Name,
    /// Its name: the idempotency key.
    pub name: Name,
    /// The pool to take from.
    pub from: ClaimFrom,
    /// It withholds its block from automatic allocation: outside of the pool's length bounds, counted as
    /// reserved, without grace.
    pub reservation: bool,
    /// The length wanted; the pool's default where neither this nor `cidr` is given.
    pub prefix_length: Option<u8>,
    /// Exactly this block.
    pub cidr: Option<Prefix>,
    /// Where the block must lie, in any of them together; anywhere where there is none.
    pub within: Vec<Range>,
    /// The family as a check.
    pub family: Option<Family>,
    /// Key of the holder.
    pub owner: Option<Owner>,
    /// How long it is held, and kept afterwards.
    pub lifecycle: ClaimLifecycle,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
    /// What it is for.
    pub description: Box<str>,
    /// It is stated to be no reservation. A repeat that says neither leaves that open.
    #[serde(with = "crate::versioned::v2")]
    pub ordinary: bool,
    /// The block is to come from what a machine has of the pool.
    #[serde(with = "crate::versioned::v3")]
    pub node_block: Option<Box<NodeBlock>>,
    /// The holder is using `cidr` now: the only kind of claim that a closed pool accepts.
    #[serde(with = "crate::versioned::v4")]
    pub recovery: bool,
}

/// Blocks that a machine has of a pool for itself: child pools that it owns. One more is carved with the claim that finds them
/// full, and goes back when it is empty.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeBlock {
    /// The machine.
    pub node: Name,
    /// Length of each block.
    pub prefix_length: u8,
    /// How many it may have, at most [`NodeBlock::BLOCKS_MAX`].
    pub blocks_max: u16,
    /// How long an empty one is kept.
    pub keep_empty_seconds: u32,
}

impl NodeBlock {
    /// Most blocks that a machine can have of a pool.
    pub const BLOCKS_MAX: u16 = 64;
}

/// A release as asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimRelease {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// The holding that is meant; without it, whatever the name holds now.
    pub generation: Option<u64>,
}

/// A confirmation as asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimConfirm {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// Who asks: the claim's owner, if it has one.
    pub owner: Option<Owner>,
    /// The holding that is meant; without it, whatever the name holds now.
    pub generation: Option<u64>,
}

/// A renewal as asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimRenew {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// Who asks: the claim's owner, if it has one.
    pub owner: Option<Owner>,
    /// The holding that is meant; without it, whatever the name holds now.
    pub generation: Option<u64>,
    /// The length of the lease from now on; without it, the length that it has.
    pub ttl_seconds: Option<u32>,
}

/// An early reclaim as asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllocationReclaim {
    /// Tenant of the pool that the block is kept in.
    pub tenant: Name,
    /// The routing domain.
    pub space: Name,
    /// The block.
    pub cidr: Prefix,
    /// The holding that was released.
    pub generation: u64,
}

/// A run of addresses of one family, both ends inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Range {
    /// The first address.
    pub first: Address,
    /// The last address, not below the first.
    pub last: Address,
}

impl ClaimSpec {
    /// The pool that it names, if it names one.
    pub fn pool(&self) -> Option<&PoolRef> {
        match &self.from {
            ClaimFrom::Pool(pool) => Some(pool),
            ClaimFrom::Selector(_) => None,
        }
    }

    /// A claim that states nothing but its pool.
    pub fn new(tenant: Name, name: Name, pool: PoolRef) -> Self {
        Self {
            tenant,
            name,
            from: ClaimFrom::Pool(pool),
            reservation: false,
            prefix_length: None,
            cidr: None,
            within: Vec::new(),
            family: None,
            owner: None,
            lifecycle: ClaimLifecycle::default(),
            labels: Labels::new(),
            annotations: Labels::new(),
            description: Box::from(""),
            ordinary: false,
            node_block: None,
            recovery: false,
        }
    }
}

impl From<Prefix> for Range {
    fn from(prefix: Prefix) -> Self {
        Self {
            first: prefix.first(),
            last: prefix.last(),
        }
    }
}

/// An address, a CIDR, or `first-last`.
impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            return self.first.fmt(f);
        }
        let cidr = (0..Family::of(self.first).bits())
            .filter_map(|length| Prefix::new(self.first, length).ok())
            .find(|cidr| cidr.last() == self.last);
        match cidr {
            Some(cidr) => cidr.fmt(f),
            None => write!(f, "{}-{}", self.first, self.last),
        }
    }
}
