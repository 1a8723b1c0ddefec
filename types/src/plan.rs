//! Types for changes to the address plan: resize, split, merge, move, insert and rename.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::name::Name;
use super::network_config::Route;
use super::pool::{Alias, PoolRef};
use super::prefix::{Address, Prefix};
use super::view::{AllocationView, PoolCidrView, PoolView};

/// Maximum number of claims in the CIDRs that one change of the address plan replaces.
pub const PLAN_CLAIMS_MAX: usize = 65_536;
/// Maximum number of pools that one change of the address plan rewrites.
pub const PLAN_POOLS_MAX: usize = 8_192;
/// Maximum number of pools that a split creates or a merge joins, and so of the pools that share an alias.
pub const PLAN_PARTS_MAX: usize = 256;

/// Maximum number of moves between spaces that the history remembers.
pub const SPACE_MOVES_MAX: usize = 1_024;

/// The record that a pool has moved to another space, with everything in it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceMove {
    /// The revision of the move.
    pub revision: u64,
    /// The tenants of the pool and of its descendants.
    pub tenants: Vec<Name>,
    /// The pool's CIDRs.
    pub cidrs: Vec<Prefix>,
    /// The address space that the pool was in before the move.
    pub from: Name,
    /// The address space that the pool is in after the move.
    pub to: Name,
}

impl SpaceMove {
    /// Whether a block in a pool of this tenant was among the moved addresses.
    pub fn covers(&self, tenant: &Name, block: Prefix) -> bool {
        self.tenants.contains(tenant) && self.cidrs.iter().any(|cidr| cidr.contains(block))
    }
}

/// A request to change the address plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanChange {
    /// The tenant of the pools.
    pub tenant: Name,
    /// The pool to change. For an insertion, the pool to create.
    pub pool: Name,
    /// The kind of change, such as a resize or a split, with its arguments.
    pub action: PlanAction,
    /// If set, the change is rejected if a pool or claim that it affects is newer than this revision.
    pub at_revision: Option<u64>,
    /// Whether to only check and describe the change. Unlike a dry run, a preview does not write and then roll back.
    pub preview: bool,
}

/// A kind of change to the address plan, with its arguments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlanAction {
    /// Gives the pool exactly these CIDRs.
    Resize(Vec<Prefix>),
    /// Gives the pool's only CIDR this prefix length.
    ResizeTo(u8),
    /// Splits the pool into several pools, its *parts*, which replace it.
    Split {
        /// The prefix length of each pool that the split creates.
        length: u8,
        /// Whether each pool that the split creates becomes a subnet with its own gateway.
        routed: bool,
        /// The names of the pools that the split creates, in address order. If empty, the pools get numbered names.
        names: Vec<Name>,
    },
    /// Merges the named sibling or child pools into the pool.
    Merge(Vec<Name>),
    /// Moves the pool with everything in it.
    Move {
        /// The pool's new place in the tree of pools.
        to: PoolPlace,
        /// Whether the former ancestors may shrink by the pool's addresses, and the new ancestors may grow by them.
        resize_parents: bool,
    },
    /// Creates the pool as the new parent of the pools and claims that lie in its CIDRs.
    Insert {
        /// Where the new pool is inserted: the current place of the pools that will become its children.
        at: PoolPlace,
        /// The CIDRs of the new pool.
        cidrs: Vec<Prefix>,
    },
    /// Gives the pool this name.
    Rename(Name),
}

/// A place in a tenant's tree of pools.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PoolPlace {
    /// As a child of the named pool.
    Below(Name),
    /// Among the root pools of the named space. `None` means a moved pool's own space, or else the default space.
    Top(Option<Name>),
}

/// What a change of the address plan did, or would do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanChanged {
    /// The revision before the change.
    pub at_revision: u64,
    /// The affected pools of the tenant and their parents, before the change; empty if nothing changes.
    pub before: Vec<PlanPool>,
    /// The affected pools of the tenant and their parents, after the change.
    pub after: Vec<PlanPool>,
    /// The number of claims whose mask, gateway or routes change.
    pub holders_total: u64,
    /// The claims whose mask, gateway or routes change. The list may be truncated; `holders_total` has the full count.
    pub holders: Vec<HolderChange>,
    /// The pools whose effective routes change.
    pub routes: Vec<RoutesChange>,
    /// For a merge: first the remaining pool, with its settings after the merge, and then the pools that it absorbs.
    pub merged: Vec<PoolView>,
    /// Sentences that describe what changes for other tenants, for tokens that are limited to pools, and for the quota.
    pub access: Vec<String>,
}

/// A pool, as the description of an address plan change shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanPool {
    /// The pool's name.
    pub name: Name,
    /// The pool's parent; `None` for a root pool.
    pub parent: Option<PoolRef>,
    /// The pool's address space.
    pub space: Name,
    /// The pool's CIDRs.
    pub cidrs: Vec<PoolCidrView>,
    /// The pool's former names.
    pub aliases: Vec<Alias>,
    /// The number of the pool's claims, including claims in their grace period.
    pub claims: u64,
}

/// A claim whose network configuration changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderChange {
    /// The claim's name; `None` if the claim belongs to another tenant.
    pub claim: Option<Name>,
    /// The claim's block, which does not change.
    pub block: Prefix,
    /// The claim's subnet and gateway before the change.
    pub before: (Prefix, Option<Address>),
    /// The claim's subnet and gateway after the change.
    pub after: (Prefix, Option<Address>),
    /// Whether the claim's routes change.
    pub routes: bool,
}

/// A change of the routes that holders get.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutesChange {
    /// The name that the holders' pool had before the change.
    pub pool: Name,
    /// The routes that the holders got before the change.
    pub before: Option<Arc<[Route]>>,
    /// The routes that the holders get after the change.
    pub after: Option<Arc<[Route]>>,
}

/// Why a change of the address plan is not possible.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    /// The reason, as a sentence. It names no object of another tenant.
    pub reason: String,
    /// The first few allocations that prevent the change.
    pub holders: Vec<AllocationView>,
    /// For a resize: lists of CIDRs that would be accepted instead.
    pub alternatives: Vec<Vec<Prefix>>,
}
