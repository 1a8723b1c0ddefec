//! Request types for claims: create, release, confirm, renew and reclaim.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::lifecycle::{ClaimLifecycle, Phase};
use super::manager::Manager;
use super::name::{Labels, Name, Owner};
use super::pool::PoolRef;
use super::prefix::{Family, Prefix};
use super::range::Range;
use super::selector::PoolSelector;

/// Maximum number of ranges in [`ClaimSpec::within`].
pub const RANGES_PER_CLAIM_MAX: usize = 16;

/// How a claim chooses its pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClaimFrom {
    /// By name.
    Pool(PoolRef),
    /// The first matching pool that can satisfy the claim.
    Selector(Box<PoolSelector>),
    /// The pool that a class has for a scope. Added in version 4.
    Class(Box<ClassChoice>),
}

/// The class and the scope that a claim requests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassChoice {
    /// The class; `None` for the default class of the claim's family. A stored claim always has the name.
    pub name: Option<Name>,
    /// Where the block is used: a value for each role, such as `location`.
    pub scope: Labels,
    /// The claim holds the class's whole carved pool for the scope, instead of a block.
    pub range: bool,
    /// With `cidr`: the pool to use, even if it no longer offers the class. This restores an exported claim, and is not
    /// stored.
    pub pool: Option<Name>,
}

/// The specification of a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimSpec {
    /// The tenant that will own it.
    pub tenant: Name,
    /// Its name: the idempotency key.
    pub name: Name,
    /// The pool to allocate from.
    pub from: ClaimFrom,
    /// Whether this is a reservation, which sets its block aside. It is exempt from the pool's prefix length limits,
    /// counts as reserved, and has no grace period.
    pub reservation: bool,
    /// The requested prefix length. The pool's default applies if neither this nor `cidr` is set.
    pub prefix_length: Option<u8>,
    /// Exactly this block.
    pub cidr: Option<Prefix>,
    /// The block must lie within the union of these ranges. If empty, it may lie anywhere.
    pub within: Vec<Range>,
    /// If set, the pool must have this family.
    pub family: Option<Family>,
    /// The holder's owner key.
    pub owner: Option<Owner>,
    /// Its lease and grace period.
    pub lifecycle: ClaimLifecycle,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
    /// Its description.
    pub description: Box<str>,
    /// The request explicitly says that this is not a reservation. A retry that sets neither flag matches both kinds.
    #[serde(with = "crate::versioned::v2")]
    pub ordinary: bool,
    /// Allocates from a host's own child pools of the pool.
    #[serde(with = "crate::versioned::v3")]
    pub node_block: Option<Box<NodeBlock>>,
    /// The holder is using `cidr` now: the only kind of claim that a closed pool accepts.
    #[serde(with = "crate::versioned::v4")]
    pub recovery: bool,
    /// The block to allocate if it is free. Otherwise the claim gets the next free one after it. It is not stored.
    #[serde(with = "crate::versioned::v4")]
    pub preferred: Option<Prefix>,
    /// The prefix length from which `cidr` has grown, as in an import. Requests for that length then match the claim.
    #[serde(with = "crate::versioned::v4")]
    pub grown_from: Option<u8>,
    /// For an import: the holder has `cidr` already, so the pool records it even against its policy. It is not stored.
    #[serde(with = "crate::versioned::v5")]
    pub exported: Option<Box<ExportedStatus>>,
    /// The program that manages it. If a request names none, the claim's [legacy keys](crate::legacy) may.
    #[serde(with = "crate::versioned::v6")]
    pub manager: Option<Manager>,
    /// Whether it holds an address that its pool gives to nobody else.
    #[serde(with = "crate::versioned::v6")]
    pub placement: Placement,
    /// With `exported`: what else the export says about the claim.
    #[serde(with = "crate::versioned::v6")]
    pub exported_marks: ExportedMarks,
}

/// Why a claim may hold an address that its pool reserves. Only an operator of the pool's tenant can say so.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Placement {
    /// Its holder is the router at a gateway or next hop.
    Router,
    /// Its holder is a fixed host in a DHCP range, and no other client leases the address.
    InDhcpRange,
    /// It may not.
    #[default]
    Ordinary,
}

/// What an exported claim has been through. An export of 0.4.0 or earlier states none of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedMarks {
    /// Whether this is a block that its claim has moved from.
    pub moved: Option<bool>,
    /// Whether an inserted pool has taken it in.
    pub taken_in: Option<bool>,
    /// The selector that chose its pool. A restored claim states it too.
    pub selector: Option<Box<PoolSelector>>,
}

/// The lifecycle of an exported claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedStatus {
    /// Its phase.
    pub phase: Phase,
    /// The wall time at which its lease or grace period ends; `None` if it has no lease, or is retained.
    pub ends_at_ms: Option<u64>,
}

/// Per-host blocks: child pools that belong to one host. A claim that finds them all full creates another, and an empty
/// one is returned to the parent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeBlock {
    /// The host.
    pub node: Name,
    /// The prefix length of each block.
    pub prefix_length: u8,
    /// The host's maximum number of blocks, at most [`NodeBlock::BLOCKS_MAX`].
    pub blocks_max: u16,
    /// How long an empty block stays before it is returned.
    pub keep_empty_seconds: u32,
}

impl NodeBlock {
    /// Maximum number of blocks per host and pool.
    pub const BLOCKS_MAX: u16 = 64;
}

/// A request to release a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimRelease {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// If set, only the allocation with this generation is released.
    pub generation: Option<u64>,
}

/// A request to confirm that a claim is in use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimConfirm {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// Must be the claim's owner, if it has one.
    pub owner: Option<Owner>,
    /// If set, the claim must have this generation.
    pub generation: Option<u64>,
}

/// A request to renew a claim's lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimRenew {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// Must be the claim's owner, if it has one.
    pub owner: Option<Owner>,
    /// If set, the claim must have this generation.
    pub generation: Option<u64>,
    /// The new length of the lease; unchanged if absent.
    pub ttl_seconds: Option<u32>,
}

/// A request to widen a claim's block in place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimGrow {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// The claim's current generation.
    pub generation: u64,
    /// The new prefix length.
    pub prefix_length: u8,
}

/// A request to give a claim to another owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimHandover {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// The claim's current generation.
    pub generation: u64,
    /// The new owner.
    pub owner: Owner,
}

/// A request to give a claim another name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimRename {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// The claim's current generation.
    pub generation: u64,
    /// The new name.
    pub new_name: Name,
    /// The claim's Terraform marker, with which the state that manages it identifies itself.
    pub marker: Option<Box<str>>,
}

/// A request to give a claim a block in another pool or at another address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimMove {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// The claim's current generation.
    pub generation: u64,
    /// The new pool. By default, the pool of the claim's space that has `cidr`.
    pub pool: Option<PoolRef>,
    /// The new block. By default, the pool chooses one of the same size.
    pub cidr: Option<Prefix>,
}

/// A request to free a released block before its grace period ends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllocationReclaim {
    /// The tenant of the block's pool.
    pub tenant: Name,
    /// The routing domain.
    pub space: Name,
    /// The block.
    pub cidr: Prefix,
    /// The generation of the released allocation.
    pub generation: u64,
}

impl ClaimSpec {
    /// The pool that it names, if it names one.
    pub fn pool(&self) -> Option<&PoolRef> {
        match &self.from {
            ClaimFrom::Pool(pool) => Some(pool),
            ClaimFrom::Selector(_) | ClaimFrom::Class(_) => None,
        }
    }

    /// The class that it requests, if it requests one.
    pub fn class(&self) -> Option<&ClassChoice> {
        match &self.from {
            ClaimFrom::Class(choice) => Some(choice),
            ClaimFrom::Pool(_) | ClaimFrom::Selector(_) => None,
        }
    }

    /// Whether it holds a carved pool instead of a block.
    pub fn is_range(&self) -> bool {
        self.class().is_some_and(|class| class.range)
    }

    /// A claim with defaults for everything but its pool.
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
            preferred: None,
            grown_from: None,
            exported: None,
            manager: None,
            placement: Placement::Ordinary,
            exported_marks: ExportedMarks::default(),
        }
    }
}
