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

/// Maximum number of claims in the CIDRs that one change replaces.
pub const PLAN_CLAIMS_MAX: usize = 65_536;
/// Maximum number of pools that one change rewrites.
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
    /// The space before.
    pub from: Name,
    /// The space afterwards.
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
    /// What to do.
    pub action: PlanAction,
    /// If set, the change is rejected if a pool or claim that it affects is newer than this revision.
    pub at_revision: Option<u64>,
    /// Only checks and describes the change. Unlike a dry run, this does not write and roll back.
    pub preview: bool,
}

/// A kind of change, with its arguments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlanAction {
    /// Gives the pool exactly these CIDRs.
    Resize(Vec<Prefix>),
    /// Gives the pool's only CIDR this prefix length.
    ResizeTo(u8),
    /// Replaces the pool with its parts.
    Split {
        /// The prefix length of the parts.
        length: u8,
        /// Each part becomes a subnet with its own gateway.
        routed: bool,
        /// The names of the parts, by address. If empty, they are numbered.
        names: Vec<Name>,
    },
    /// Joins these siblings or children to the pool.
    Merge(Vec<Name>),
    /// Moves the pool with everything in it.
    Move {
        /// Where to.
        to: PoolPlace,
        /// The former ancestors may lose the pool's addresses, and the new ones may gain them.
        resize_parents: bool,
    },
    /// Creates the pool above the pools and claims that lie in its CIDRs.
    Insert {
        /// Where those pools are now.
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
    /// Below this pool.
    Below(Name),
    /// Among the root pools of a space. By default that is a moved pool's own space, or else the default space.
    Top(Option<Name>),
}

/// What a change did, or would do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanChanged {
    /// The revision before the change.
    pub at_revision: u64,
    /// The affected pools of the tenant and their parents, before the change; empty if nothing changes.
    pub before: Vec<PlanPool>,
    /// The same after the change.
    pub after: Vec<PlanPool>,
    /// The number of claims whose mask, gateway or routes change.
    pub holders_total: u64,
    /// Those claims, or the first of them.
    pub holders: Vec<HolderChange>,
    /// The pools whose effective routes change.
    pub routes: Vec<RoutesChange>,
    /// For a merge: the pool that stays with its settings afterwards, then the pools that it absorbs.
    pub merged: Vec<PoolView>,
    /// What changes for other tenants, for tokens that are bound to pools and for the quota, as sentences.
    pub access: Vec<String>,
}

/// A pool in the description of a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanPool {
    /// Its name.
    pub name: Name,
    /// Its parent.
    pub parent: Option<PoolRef>,
    /// Its space.
    pub space: Name,
    /// Its CIDRs.
    pub cidrs: Vec<PoolCidrView>,
    /// Its former names.
    pub aliases: Vec<Alias>,
    /// Its claims, including those in a grace period.
    pub claims: u64,
}

/// A claim whose network configuration changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HolderChange {
    /// Its name; `None` if it belongs to another tenant.
    pub claim: Option<Name>,
    /// Its block, which stays.
    pub block: Prefix,
    /// Its subnet and gateway before the change.
    pub before: (Prefix, Option<Address>),
    /// Its subnet and gateway after the change.
    pub after: (Prefix, Option<Address>),
    /// Whether its routes change.
    pub routes: bool,
}

/// A change of the routes that holders get.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutesChange {
    /// The pool of the holders, before the change.
    pub pool: Name,
    /// The routes before.
    pub before: Option<Arc<[Route]>>,
    /// The routes after.
    pub after: Option<Arc<[Route]>>,
}

/// The obstacle to a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    /// The reason, as a sentence. It names no object of another tenant.
    pub reason: String,
    /// The first allocations that are in the way.
    pub holders: Vec<AllocationView>,
    /// For a resize: lists of CIDRs that would be accepted instead.
    pub alternatives: Vec<Vec<Prefix>>,
}
