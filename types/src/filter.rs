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
    /// Whose labels match.
    pub labels: LabelSelector,
}

/// Which pools to list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolFilter {
    /// Children of this pool of the same tenant. In a list across tenants, children of any pool with this name.
    pub parent: Option<Name>,
    /// That offer this class, or were carved for it.
    pub class: Option<Name>,
    /// Of this routing domain.
    pub space: Option<Name>,
    /// Of this family.
    pub family: Option<Family>,
    /// In this phase.
    pub phase: Option<PoolPhase>,
    /// With this owner.
    pub owner: Option<Owner>,
    /// With this owner, or an owner that begins with these segments.
    pub owner_prefix: Option<Owner>,
    /// With a block inside this one.
    pub within: Option<Prefix>,
    /// With a block that has this address.
    pub contains: Option<Address>,
    /// Whose labels match.
    pub labels: LabelSelector,
}

/// Which claims to list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimFilter {
    /// Allocated from this pool of the same tenant. In a list across tenants, from any pool with this name.
    pub pool: Option<Name>,
    /// Of this class.
    pub class: Option<Name>,
    /// For this purpose: `Claim` or `Reservation`.
    pub purpose: Option<Purpose>,
    /// Of this routing domain.
    pub space: Option<Name>,
    /// Of this family.
    pub family: Option<Family>,
    /// In this phase.
    pub phase: Option<Phase>,
    /// With this owner.
    pub owner: Option<Owner>,
    /// With this owner, or an owner that begins with these segments.
    pub owner_prefix: Option<Owner>,
    /// Whose block lies inside this one.
    pub within: Option<Prefix>,
    /// Whose block has this address.
    pub contains: Option<Address>,
    /// Allocated before this wall time, in milliseconds since the Unix epoch.
    pub allocated_before_ms: Option<u64>,
    /// Whose labels match.
    pub labels: LabelSelector,
}

/// Which allocations to list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllocationFilter {
    /// Allocated from this pool of the tenant. In a list across tenants, from any pool with this name.
    pub pool: Option<Name>,
    /// Of this routing domain.
    pub space: Option<Name>,
    /// Of this family.
    pub family: Option<Family>,
    /// With this purpose.
    pub purpose: Option<Purpose>,
    /// In this phase.
    pub phase: Option<Phase>,
    /// With this owner.
    pub owner: Option<Owner>,
    /// With this owner, or an owner that begins with these segments.
    pub owner_prefix: Option<Owner>,
    /// Whose block lies inside this one.
    pub within: Option<Prefix>,
    /// Whose block has this address.
    pub contains: Option<Address>,
    /// Allocated before this wall time, in milliseconds since the Unix epoch.
    pub allocated_before_ms: Option<u64>,
    /// Whose labels match: those of the claim or of the child pool.
    pub labels: LabelSelector,
}

/// The pagination key of an allocation. Those in the tenant's own pools come first, by pool name and address; those in
/// other tenants' pools follow, by address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AllocationKey {
    /// An allocation in one of the tenant's own pools.
    Own {
        /// The pool.
        pool: Name,
        /// The block.
        cidr: Prefix,
    },
    /// An allocation in another tenant's pool.
    Foreign {
        /// The block.
        cidr: Prefix,
        /// The record's id, which distinguishes equal blocks in the pools of different tenants.
        allocation: u32,
    },
}

/// The pagination key of a list across tenants: the tenant's name, then the key in that tenant's list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantKey<K> {
    /// The tenant.
    pub tenant: Name,
    /// The key in the tenant's list; `None` after its end.
    pub key: Option<K>,
}
