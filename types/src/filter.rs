//! Filters and pagination keys for lists of tenants, pools, claims and allocations.
//!
//! A filter field that is `None`, or an empty selector, matches everything.

use serde::{Deserialize, Serialize};

use super::name::{Name, Owner};
use super::prefix::{Address, Family, Prefix};
use super::view::{Phase, PoolPhase, Purpose};

pub use super::selector::{LabelRequirement, LabelSelector, PoolSelector};

/// Which tenants to list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantFilter {
    /// Matches the tenants whose labels satisfy this selector.
    pub labels: LabelSelector,
}

/// Which pools to list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolFilter {
    /// Matches the children of this pool of the same tenant. In a list across tenants, matches the children of any pool
    /// with this name.
    pub parent: Option<Name>,
    /// Matches the pools that offer this class, or were carved for it.
    pub class: Option<Name>,
    /// Matches the pools in this address space (routing domain).
    pub space: Option<Name>,
    /// Matches the pools of this address family.
    pub family: Option<Family>,
    /// Matches the pools in this phase.
    pub phase: Option<PoolPhase>,
    /// Matches the pools with exactly this owner.
    pub owner: Option<Owner>,
    /// Matches the pools whose owner is this value or begins with its segments: `a` matches `a` and `a/b`.
    pub owner_prefix: Option<Owner>,
    /// Matches the pools that have a block inside this CIDR.
    pub within: Option<Prefix>,
    /// Matches the pools that have a block that contains this address.
    pub contains: Option<Address>,
    /// Matches the pools whose labels satisfy this selector.
    pub labels: LabelSelector,
}

/// Which claims to list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimFilter {
    /// Matches the claims in this pool of the same tenant. In a list across tenants, matches the claims in any pool
    /// with this name.
    pub pool: Option<Name>,
    /// Matches the claims of this class.
    pub class: Option<Name>,
    /// Matches the claims with this purpose: `Claim` or `Reservation`.
    pub purpose: Option<Purpose>,
    /// Matches the claims in this address space (routing domain).
    pub space: Option<Name>,
    /// Matches the claims of this address family.
    pub family: Option<Family>,
    /// Matches the claims in this phase.
    pub phase: Option<Phase>,
    /// Matches the claims with exactly this owner.
    pub owner: Option<Owner>,
    /// Matches the claims whose owner is this value or begins with its segments: `a` matches `a` and `a/b`.
    pub owner_prefix: Option<Owner>,
    /// Matches the claims whose block lies inside this CIDR.
    pub within: Option<Prefix>,
    /// Matches the claims whose block contains this address.
    pub contains: Option<Address>,
    /// Matches the claims that were allocated before this wall time, in milliseconds since the Unix epoch.
    pub allocated_before_ms: Option<u64>,
    /// Matches the claims whose labels satisfy this selector.
    pub labels: LabelSelector,
}

/// Which allocations to list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllocationFilter {
    /// Matches the allocations in this pool of the tenant. In a list across tenants, matches the allocations in any
    /// pool with this name.
    pub pool: Option<Name>,
    /// Matches the allocations in this address space (routing domain).
    pub space: Option<Name>,
    /// Matches the allocations of this address family.
    pub family: Option<Family>,
    /// Matches the allocations with this purpose.
    pub purpose: Option<Purpose>,
    /// Matches the allocations in this phase.
    pub phase: Option<Phase>,
    /// Matches the allocations with exactly this owner.
    pub owner: Option<Owner>,
    /// Matches the allocations whose owner is this value or begins with its segments: `a` matches `a` and `a/b`.
    pub owner_prefix: Option<Owner>,
    /// Matches the allocations whose block lies inside this CIDR.
    pub within: Option<Prefix>,
    /// Matches the allocations whose block contains this address.
    pub contains: Option<Address>,
    /// Matches the allocations that were made before this wall time, in milliseconds since the Unix epoch.
    pub allocated_before_ms: Option<u64>,
    /// Matches the allocations whose holder, a claim or a child pool, has labels that satisfy this selector.
    pub labels: LabelSelector,
}

/// The pagination key of an allocation. The allocations in the tenant's own pools come first, by pool name and address.
/// The allocations in other tenants' pools follow, by address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AllocationKey {
    /// An allocation in one of the tenant's own pools.
    Own {
        /// The name of the allocation's pool.
        pool: Name,
        /// The allocation's block.
        cidr: Prefix,
    },
    /// An allocation in another tenant's pool.
    Foreign {
        /// The allocation's block.
        cidr: Prefix,
        /// The record's id, which distinguishes equal blocks in the pools of different tenants.
        allocation: u32,
    },
}

/// The pagination key of a list across tenants: the tenant's name, then the key in that tenant's list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantKey<K> {
    /// The tenant in whose list the key lies.
    pub tenant: Name,
    /// The key in the tenant's list; `None` for the position after the end of that list.
    pub key: Option<K>,
}
