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
    /// The claim names its pool.
    Pool(PoolRef),
    /// The claim uses the first pool that matches the selector and can satisfy the claim.
    Selector(Box<PoolSelector>),
    /// The claim names a class and a scope, and uses the class's pool for that scope. Added in version 4.
    Class(Box<ClassChoice>),
}

/// The class and the scope that a claim requests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassChoice {
    /// The class; `None` for the default class of the claim's family. A stored claim always has the name.
    pub name: Option<Name>,
    /// Where the block is used: a value for each scope role, such as `location=fra`.
    pub scope: Labels,
    /// Whether the claim holds the class's whole carved pool for the scope, instead of a block in that pool.
    pub range: bool,
    /// For a claim with a `cidr`: the pool to allocate from, even if that pool no longer offers the class. This field
    /// serves to restore an exported claim, and is not stored.
    pub pool: Option<Name>,
}

/// The specification of a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimSpec {
    /// The tenant that will own the claim.
    pub tenant: Name,
    /// The claim's name, which is also the idempotency key of the request.
    pub name: Name,
    /// The pool to allocate from.
    pub from: ClaimFrom,
    /// Whether the claim is a reservation, which takes its block out of use. A reservation is exempt from the pool's
    /// prefix length limits, counts as reserved, and has no grace period.
    pub reservation: bool,
    /// The requested prefix length. The pool's default applies if neither this nor `cidr` is set.
    pub prefix_length: Option<u8>,
    /// The exact block to allocate. If `None`, the pool chooses a block.
    pub cidr: Option<Prefix>,
    /// The block must lie within the union of these ranges. If empty, it may lie anywhere.
    pub within: Vec<Range>,
    /// If set, the pool must have this family.
    pub family: Option<Family>,
    /// The claim's owner: an optional string that groups claims, such as `worker-1/pod-1`.
    pub owner: Option<Owner>,
    /// The claim's lease and grace period.
    pub lifecycle: ClaimLifecycle,
    /// The claim's labels.
    pub labels: Labels,
    /// The claim's annotations.
    pub annotations: Labels,
    /// The claim's description.
    pub description: Box<str>,
    /// Whether the request explicitly says that the claim is not a reservation. A retry that sets neither `ordinary`
    /// nor `reservation` matches an existing claim of either kind.
    #[serde(with = "crate::versioned::v2")]
    pub ordinary: bool,
    /// If set, the block comes from child pools of the named pool that belong to one host.
    #[serde(with = "crate::versioned::v3")]
    pub node_block: Option<Box<NodeBlock>>,
    /// Whether this is a recovery claim, which records that its holder already uses `cidr`. A closed pool accepts no
    /// other kind of claim.
    #[serde(with = "crate::versioned::v4")]
    pub recovery: bool,
    /// The block to allocate if it is free. Otherwise the claim gets the next free block after it. This field is not
    /// stored.
    #[serde(with = "crate::versioned::v4")]
    pub preferred: Option<Prefix>,
    /// For a claim whose `cidr` has grown, as in an import: the prefix length before the growth. Requests for that
    /// length then match the claim.
    #[serde(with = "crate::versioned::v4")]
    pub grown_from: Option<u8>,
    /// For an import: the status of the exported claim. Its holder already has `cidr`, so the pool records the claim
    /// even against its policy. This field is not stored.
    #[serde(with = "crate::versioned::v5")]
    pub exported: Option<Box<ExportedStatus>>,
    /// The program that manages the claim. If a request names no manager, the claim's [legacy keys](crate::manager_keys) may
    /// name one.
    #[serde(with = "crate::versioned::v6")]
    pub manager: Option<Manager>,
    /// Whether, and why, the claim may hold an address that its pool gives to no ordinary claim, such as the gateway.
    #[serde(with = "crate::versioned::v6")]
    pub placement: Placement,
    /// Further facts from an export about the claim. Used together with `exported`.
    #[serde(with = "crate::versioned::v6")]
    pub exported_marks: ExportedMarks,
}

/// Why a claim may hold an address that its pool reserves. Only an operator of the pool's tenant may request a
/// placement other than `Ordinary`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Placement {
    /// The claim's holder is the router at a gateway or next hop.
    Router,
    /// The claim's holder is a fixed host in a DHCP range, and no other client leases the address.
    InDhcpRange,
    /// The claim may not hold an address that its pool reserves.
    #[default]
    Ordinary,
}

/// Facts about an exported claim's history, such as a move. An export of 0.4.0 or earlier has none of these fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedMarks {
    /// Whether the exported block is the old block of a claim that has moved.
    pub moved: Option<bool>,
    /// Whether a pool that was inserted into the address plan has taken over the claim from its original pool.
    pub taken_in: Option<bool>,
    /// The selector that chose the claim's pool. A request that restores a released claim also sets this field.
    pub selector: Option<Box<PoolSelector>>,
}

/// The lifecycle of an exported claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedStatus {
    /// The exported claim's phase.
    pub phase: Phase,
    /// The wall time at which the exported claim's lease or grace period ends; `None` if the claim has no lease, or is
    /// retained.
    pub ends_at_ms: Option<u64>,
}

/// The settings of per-host blocks: child pools that belong to one host. A claim that finds all of its host's blocks
/// full creates another block, and an empty block is returned to the parent pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeBlock {
    /// The host to which the blocks belong.
    pub node: Name,
    /// The prefix length of each block.
    pub prefix_length: u8,
    /// The host's maximum number of blocks, at most [`NodeBlock::BLOCKS_MAX`].
    pub blocks_max: u16,
    /// How long a host keeps an empty block before the block is returned to the parent pool.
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
    /// The name of the claim to release.
    pub name: Name,
    /// If set, only the allocation with this generation is released.
    pub generation: Option<u64>,
}

/// A request to confirm that a claim is in use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimConfirm {
    /// The claim's tenant.
    pub tenant: Name,
    /// The name of the claim to confirm.
    pub name: Name,
    /// The owner that the caller states. It must equal the claim's owner, and be `None` if the claim has no owner.
    pub owner: Option<Owner>,
    /// If set, the claim must have this generation.
    pub generation: Option<u64>,
}

/// A request to renew a claim's lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimRenew {
    /// The claim's tenant.
    pub tenant: Name,
    /// The name of the claim to renew.
    pub name: Name,
    /// The owner that the caller states. It must equal the claim's owner, and be `None` if the claim has no owner.
    pub owner: Option<Owner>,
    /// If set, the claim must have this generation.
    pub generation: Option<u64>,
    /// The new duration of the claim's lease; `None` keeps the current duration.
    pub ttl_seconds: Option<u32>,
}

/// A request to widen a claim's block in place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimGrow {
    /// The claim's tenant.
    pub tenant: Name,
    /// The name of the claim whose block grows.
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
    /// The name of the claim to hand over.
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
    /// The claim's current name.
    pub name: Name,
    /// The claim's current generation.
    pub generation: u64,
    /// The new name.
    pub new_name: Name,
    /// The claim's annotation `terraform.ipamd/marker`, which identifies the Terraform state that manages the claim. A
    /// claim that has a marker is renamed only if the request repeats it.
    pub marker: Option<Box<str>>,
}

/// A request to give a claim a block in another pool or at another address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimMove {
    /// The claim's tenant.
    pub tenant: Name,
    /// The name of the claim to move.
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
    /// The address space (routing domain) of the block.
    pub space: Name,
    /// The released block to free.
    pub cidr: Prefix,
    /// The generation of the released allocation.
    pub generation: u64,
}

impl ClaimSpec {
    /// The pool that the claim names; `None` if it uses a selector or a class.
    pub fn pool(&self) -> Option<&PoolRef> {
        match &self.from {
            ClaimFrom::Pool(pool) => Some(pool),
            ClaimFrom::Selector(_) | ClaimFrom::Class(_) => None,
        }
    }

    /// The class and scope that the claim requests; `None` if it names a pool or uses a selector.
    pub fn class(&self) -> Option<&ClassChoice> {
        match &self.from {
            ClaimFrom::Class(choice) => Some(choice),
            ClaimFrom::Pool(_) | ClaimFrom::Selector(_) => None,
        }
    }

    /// Whether the claim holds a class's whole carved pool instead of a block.
    pub fn is_range(&self) -> bool {
        self.class().is_some_and(|class| class.range)
    }

    /// Creates the specification of a claim from `pool`, with defaults for all optional fields.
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
