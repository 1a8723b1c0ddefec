//! Typed forms of JSON merge patches (RFC 7396) for tenants, pools and claims, which the state machine applies.
//!
//! Each change carries a field's new value; `null` in the patch becomes the field's default. A patch may include
//! immutable fields, as long as it repeats their current values.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::lifecycle::ReclaimPolicy;
use super::manager::Manager;
use super::name::{Labels, Name, Owner};
use super::pool::PoolRef;
use super::prefix::{Family, Prefix};
use super::range::Range;
use super::selector::PoolSelector;

pub use super::field_change::{DnsChange, LabelsChange, ReservationsChange};
pub use super::pool_change::PoolChange;

/// An edit of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantEdit {
    /// The name of the tenant to edit.
    pub tenant: Name,
    /// The changes to apply, in order.
    pub changes: Vec<TenantChange>,
}

/// A change to one field of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TenantChange {
    /// The tenant's name cannot be edited. An edit may repeat the current value; any other value is refused.
    Name(Option<Name>),
    /// Changes the tenant's labels.
    Labels(LabelsChange),
    /// Changes the tenant's annotations.
    Annotations(LabelsChange),
    /// Replaces the tenant's description.
    Description(Box<str>),
    /// The quota of pools.
    QuotaPools(Option<u64>),
    /// The quota of claims.
    QuotaClaims(Option<u64>),
    /// The quota of IPv4 addresses in claims.
    QuotaIpv4Addresses(Option<u64>),
    /// The quota of IPv6 claims, in units of a /64.
    QuotaIpv6Prefixes64(Option<u128>),
}

/// An edit of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolEdit {
    /// The pool's tenant.
    pub tenant: Name,
    /// The name of the pool to edit.
    pub pool: Name,
    /// If set, the edit is rejected unless the pool has this revision.
    pub if_revision: Option<u64>,
    /// The changes to apply, in order.
    pub changes: Vec<PoolChange>,
}

/// An edit of a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimEdit {
    /// The claim's tenant.
    pub tenant: Name,
    /// The name of the claim to edit.
    pub name: Name,
    /// The changes to apply, in order.
    pub changes: Vec<ClaimChange>,
}

/// A change to one field of a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClaimChange {
    /// The claim's name cannot be edited. An edit may repeat the current value; any other value is refused.
    Name(Option<Name>),
    /// The claim's pool cannot be edited. An edit may repeat the pool that the claim requested or the pool that it got.
    Pool(Option<PoolRef>),
    /// The pool selector cannot be edited. An edit may repeat the current value; any other value is refused.
    PoolSelector(Option<Box<PoolSelector>>),
    /// Whether the claim is a reservation. This cannot be edited, so an edit may only repeat the current value.
    Reservation(bool),
    /// The prefix length cannot be edited. An edit may repeat the length that the claim requested or the length that it
    /// got.
    PrefixLength(Option<u8>),
    /// The claim's block cannot be edited. An edit may repeat the block that the claim requested or the block that it
    /// got.
    Cidr(Option<Prefix>),
    /// The ranges in which the block must lie cannot be edited. An edit may only repeat the current value.
    Within(Vec<Range>),
    /// The address family cannot be edited. An edit may repeat the family that the claim requested or the family that
    /// it got.
    Family(Option<Family>),
    /// The claim's owner cannot be edited. An edit may repeat the current value; any other value is refused.
    Owner(Option<Owner>),
    /// Sets the duration of the claim's lease. A different value starts a new lease at once, and `None` removes the
    /// lease.
    TtlSeconds(Option<u32>),
    /// Sets the duration of the claim's grace period.
    GraceSeconds(Option<u32>),
    /// Sets the claim's reclaim policy.
    ReclaimPolicy(Option<ReclaimPolicy>),
    /// Changes the claim's labels.
    Labels(LabelsChange),
    /// Changes the claim's annotations.
    Annotations(LabelsChange),
    /// Replaces the claim's description.
    Description(Box<str>),
    /// The claim's class cannot be edited, so an edit may only repeat the current value. This variant and the following
    /// variants were added in version 4.
    Class(Option<Name>),
    /// The claim's scope cannot be edited. An edit may repeat the current value; any other value is refused.
    Scope(Labels),
    /// Whether the claim holds a whole carved pool. This cannot be edited, so an edit may only repeat the current
    /// value.
    Range(bool),
    /// Sets the program that manages the claim. This variant and the following variants were added in version 6.
    Manager(Option<Manager>),
    /// Sets whether the claim's holder is the router at a gateway's address.
    Router(bool),
    /// Sets whether the claim's holder is a fixed host in a DHCP range.
    InDhcpRange(bool),
}
