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
pub use super::pool_spec::PoolChange;

/// An edit of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantEdit {
    /// The tenant.
    pub tenant: Name,
    /// What changes, in order.
    pub changes: Vec<TenantChange>,
}

/// One field of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TenantChange {
    /// Immutable.
    Name(Option<Name>),
    /// Its labels.
    Labels(LabelsChange),
    /// Its annotations.
    Annotations(LabelsChange),
    /// Its description.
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
    /// The pool.
    pub pool: Name,
    /// If set, the edit is rejected unless the pool has this revision.
    pub if_revision: Option<u64>,
    /// What changes, in order.
    pub changes: Vec<PoolChange>,
}

/// An edit of a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimEdit {
    /// The claim's tenant.
    pub tenant: Name,
    /// The claim.
    pub name: Name,
    /// What changes, in order.
    pub changes: Vec<ClaimChange>,
}

/// One field of a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClaimChange {
    /// Immutable.
    Name(Option<Name>),
    /// Immutable: the requested or the actual pool.
    Pool(Option<PoolRef>),
    /// Immutable.
    PoolSelector(Option<Box<PoolSelector>>),
    /// Immutable: whether it is a reservation.
    Reservation(bool),
    /// Immutable: the requested or the actual prefix length.
    PrefixLength(Option<u8>),
    /// Immutable: the requested or the actual block.
    Cidr(Option<Prefix>),
    /// Immutable.
    Within(Vec<Range>),
    /// Immutable: the requested or the actual family.
    Family(Option<Family>),
    /// Immutable.
    Owner(Option<Owner>),
    /// The length of the lease. A different value starts a new lease now, and `None` removes the lease.
    TtlSeconds(Option<u32>),
    /// The length of its grace period.
    GraceSeconds(Option<u32>),
    /// Its reclaim policy.
    ReclaimPolicy(Option<ReclaimPolicy>),
    /// Its labels.
    Labels(LabelsChange),
    /// Its annotations.
    Annotations(LabelsChange),
    /// Its description.
    Description(Box<str>),
    /// Immutable. This variant and the following ones were added in version 4.
    Class(Option<Name>),
    /// Immutable.
    Scope(Labels),
    /// Immutable: whether it holds a carved pool.
    Range(bool),
    /// Its manager. This variant and the following ones were added in version 6.
    Manager(Option<Manager>),
    /// Whether its holder is the router at a gateway's address.
    Router(bool),
    /// Whether its holder is a fixed host in a DHCP range.
    InDhcpRange(bool),
}
