//! Edits: merge patches (RFC 7396) as typed changes, which the state machine applies to what is there.
//!
//! A change carries the value that a field gets; one that was `null` in the patch carries what an absent
//! field means. Fields that are immutable can be stated too, as long as they say what is there.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::claim::Range;
use super::lifecycle::ReclaimPolicy;
use super::name::{Labels, Name, Owner};
use super::pool::PoolRef;
use super::prefix::{Address, Family, Prefix};
use super::selector::PoolSelector;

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
    /// What it is for.
    Description(Box<str>),
    /// Most pools.
    QuotaPools(Option<u64>),
    /// Most claims.
    QuotaClaims(Option<u64>),
    /// Most IPv4 addresses in claims.
    QuotaIpv4Addresses(Option<u64>),
    /// Most IPv6 claims in units of a /64.
    QuotaIpv6Prefixes64(Option<u128>),
}

/// An edit of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolEdit {
    /// The pool's tenant.
    pub tenant: Name,
    /// The pool.
    pub pool: Name,
    /// Refused unless the pool's own revision is this one.
    pub if_revision: Option<u64>,
    /// What changes, in order.
    pub changes: Vec<PoolChange>,
}

/// One part of a pool's resolver.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DnsChange {
    /// All nameservers.
    Nameservers(Vec<Address>),
    /// The domain of short names.
    Domain(Option<Box<str>>),
    /// All domains in which short names are looked up.
    Search(Vec<Box<str>>),
    /// All options.
    Options(Vec<Box<str>>),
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
    /// Immutable: as asked for, or the pool that it is from.
    Pool(Option<PoolRef>),
    /// Immutable.
    PoolSelector(Option<Box<PoolSelector>>),
    /// Immutable: whether it withholds its block.
    Reservation(bool),
    /// Immutable: as asked for, or that of its block.
    PrefixLength(Option<u8>),
    /// Immutable: as asked for, or its block.
    Cidr(Option<Prefix>),
    /// Immutable.
    Within(Vec<Range>),
    /// Immutable: as asked for, or that of its block.
    Family(Option<Family>),
    /// Immutable.
    Owner(Option<Owner>),
    /// The length of the lease: another one begins a lease now, none ends it.
    TtlSeconds(Option<u32>),
    /// For how long the block is kept once it is released.
    GraceSeconds(Option<u32>),
    /// What becomes of the block then.
    ReclaimPolicy(Option<ReclaimPolicy>),
    /// Its labels.
    Labels(LabelsChange),
    /// Its annotations.
    Annotations(LabelsChange),
    /// What it is for.
    Description(Box<str>),
}

/// A change of labels, annotations or parameters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelsChange {
    /// None of those that are there stays.
    pub clear: bool,
    /// Keys that get a value, or go.
    pub entries: Vec<(Box<str>, Option<Box<str>>)>,
}

impl LabelsChange {
    /// What becomes of labels.
    pub(crate) fn apply(&self, labels: &mut Labels) {
        if self.clear {
            labels.clear();
        }
        for (key, value) in &self.entries {
            match value {
                Some(value) => {
                    labels.insert(key.clone(), value.clone());
                }
                None => {
                    labels.remove(key);
                }
            }
        }
    }
}
