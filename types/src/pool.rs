//! The value types of a pool's fields: source, sharing, strategy, exclusions and gateway.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::ToString;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::former::FormerUse;
use super::name::Name;
use super::prefix::{Address, Prefix};
use super::range::Range;

/// The default priority of a pool.
pub const PRIORITY_DEFAULT: u16 = 100;
/// The largest value that a pool's priority may have.
pub const PRIORITY_MAX: u16 = 1_000;
/// The default routing domain of a root pool.
pub const SPACE_DEFAULT: &str = "default";

/// Which other tenants may allocate claims and child pools from a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sharing {
    /// No other tenant may use the pool.
    #[default]
    Private,
    /// The named tenants may use the pool. They need not exist yet.
    With(BTreeSet<Name>),
    /// All tenants may use the pool.
    Everyone,
}

impl Sharing {
    /// Maximum number of tenants with which a pool can be shared by name.
    pub const TENANTS_MAX: usize = 1_000;

    /// Returns the setting that shares a pool with `tenants`, or `Private` if the set is empty.
    pub fn with(tenants: BTreeSet<Name>) -> Self {
        if tenants.is_empty() {
            Self::Private
        } else {
            Self::With(tenants)
        }
    }

    /// Whether another tenant may use the pool.
    pub fn allows(&self, tenant: &Name) -> bool {
        match self {
            Self::Private => false,
            Self::With(tenants) => tenants.contains(tenant),
            Self::Everyone => true,
        }
    }

    /// Whether `other` allows every tenant that `self` allows.
    pub fn is_subset_of(&self, other: &Self) -> bool {
        self.intersection(other) == *self
    }

    /// Returns the setting that allows only the tenants that both `self` and `other` allow.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        match self {
            Self::Private => Self::Private,
            Self::With(tenants) => {
                let both = tenants.iter().filter(|tenant| other.allows(tenant));
                Self::with(both.cloned().collect())
            }
            Self::Everyone => other.clone(),
        }
    }
}

/// A former pool's name, which claims and reads may still use for the addresses that the former pool had. The parts of
/// a split pool share one alias.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alias {
    /// The former pool's name.
    pub name: Name,
    /// The addresses of the current pool that belonged to the former pool, as the fewest possible blocks, sorted by
    /// address.
    pub cidrs: Vec<Prefix>,
    /// The other tenants that may use the alias.
    pub shared_with: Sharing,
}

impl Alias {
    /// Maximum number of aliases per pool.
    pub const PER_POOL_MAX: usize = 256;

    /// Whether the block lies in the alias's addresses.
    pub fn covers(&self, block: Prefix) -> bool {
        self.cidrs.iter().any(|cidr| cidr.contains(block))
    }
}

/// How a pool chooses among the suitable free blocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Strategy {
    /// Chooses the free block with the lowest address.
    #[default]
    FirstFit,
    /// Chooses a block in the smallest free area that fits, which preserves large free areas. The lowest address wins a
    /// tie.
    BestFit,
    /// Chooses the next free block after the last allocation, which delays the reuse of freed blocks.
    NextFit,
    /// Chooses the lowest free block in the pool's least utilized CIDR.
    LeastUtilized,
}

impl Strategy {
    /// All strategies.
    pub const ALL: [Self; 4] = [
        Self::FirstFit,
        Self::BestFit,
        Self::NextFit,
        Self::LeastUtilized,
    ];
}

impl fmt::Display for Strategy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::FirstFit => "FirstFit",
            Self::BestFit => "BestFit",
            Self::NextFit => "NextFit",
            Self::LeastUtilized => "LeastUtilized",
        })
    }
}

/// Where a pool's address space comes from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PoolSource {
    /// A root pool, whose CIDRs the user specifies.
    Root {
        /// The routing domain; [`SPACE_DEFAULT`] when absent.
        space: Option<Name>,
        /// The pool's CIDRs: at least one, all of the same address family.
        cidrs: Vec<PoolCidr>,
    },
    /// A child pool, whose block is allocated from its parent in the write that creates the child.
    Child {
        /// The parent pool.
        parent: PoolRef,
        /// Which block the child gets from its parent: the next free block of a length, or an exact block.
        block: ChildBlock,
    },
}

/// One CIDR of a root pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolCidr {
    /// The CIDR's addresses.
    pub cidr: Prefix,
    /// The on-link prefix of this CIDR, if it has its own instead of the pool's.
    pub subnet: Option<Prefix>,
    /// The gateway of this CIDR, if it has its own instead of the pool's.
    pub gateway: Option<Gateway>,
}

/// One CIDR of an exported pool, with the settings that it had resolved or inherited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedCidr {
    /// The CIDR's addresses.
    pub cidr: Prefix,
    /// The on-link prefix that the CIDR had at the export.
    pub subnet: Prefix,
    /// The gateway address that the CIDR had at the export, if any.
    pub gateway: Option<Address>,
    /// The settings that child pools and wider claims inherit.
    pub inherited: Inherited,
}

/// The settings that a pool's CIDR passes on to its child pools, and to its claims of more than one address.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inherited {
    /// The gateway setting of the pool or an ancestor.
    pub gateway: Option<Gateway>,
    /// Whether child pools share the subnet; `None` before state version 5.
    pub flat: Option<bool>,
}

/// Which block a child pool gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChildBlock {
    /// The parent's next free block of this prefix length.
    Length(u8),
    /// Exactly this block.
    Cidr(Prefix),
}

impl ChildBlock {
    /// The requested block; `None` if only a prefix length is requested.
    pub fn cidr(self) -> Option<Prefix> {
        match self {
            Self::Length(_) => None,
            Self::Cidr(cidr) => Some(cidr),
        }
    }
}

/// A pool by name, in the caller's tenant unless another is named.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PoolRef {
    /// The pool's tenant, if the pool is another tenant's shared pool.
    pub tenant: Option<Name>,
    /// The pool's name.
    pub name: Name,
}

/// An inclusive range of addresses of one family that is excluded from allocation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exclusion {
    /// The first address.
    pub first: Address,
    /// The last address, not below the first.
    pub last: Address,
    /// Why the addresses are excluded; may be empty.
    pub reason: Box<str>,
    /// The range as the user wrote it, so that responses show it in the same form.
    pub text: Box<str>,
    /// Whether a user or ipamd excluded the addresses, and why. The state machine sets this field, whatever a request
    /// says.
    #[serde(with = "crate::versioned::v6")]
    pub kind: ExclusionKind,
}

impl Exclusion {
    /// The excluded addresses.
    pub fn range(&self) -> Range {
        Range {
            first: self.first,
            last: self.last,
        }
    }
}

/// Where an exclusion comes from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExclusionKind {
    /// An ordinary entry of the pool's list of exclusions.
    Listed,
    /// An exclusion that ipamd added for a former address, such as an old gateway.
    Former(FormerUse),
    /// An exclusion that stands for one of the pool's [`EndReservations`]. It is not stored.
    CidrEnd,
    /// An exclusion that is part of a request, or was stored before state version 6. In those versions, only an
    /// exclusion's `reason` showed its kind.
    #[default]
    Untyped,
}

/// Addresses that a DHCP server leases to its clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DhcpRange {
    /// The addresses that the DHCP server may lease.
    pub range: Range,
    /// The range as the user wrote it, so that responses show it in the same form.
    pub text: Box<str>,
}

impl DhcpRange {
    /// Maximum number of DHCP ranges per pool. The same limit applies to former DHCP ranges.
    pub const PER_POOL_MAX: usize = 256;
}

impl From<Range> for DhcpRange {
    fn from(range: Range) -> Self {
        Self {
            range,
            text: range.to_string().into(),
        }
    }
}

/// The specification of a gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Gateway {
    /// The first usable address of the subnet.
    First,
    /// The last usable address of the subnet.
    Last,
    /// Exactly this address, which must be in the subnet or link-local.
    Address(Address),
    /// No gateway, even if the parent has one. Since state version 4.
    Off,
}

/// Blocks at the two ends of each of a pool's CIDRs that are never allocated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndReservations {
    /// The number of reserved blocks at the start of each CIDR.
    pub leading: u16,
    /// The number of reserved blocks at the end of each CIDR.
    pub trailing: u16,
    /// The prefix length of each reserved block. Default: a single address.
    pub unit_prefix_length: Option<u8>,
}

impl EndReservations {
    /// Maximum number of reserved blocks at each end of a CIDR.
    pub const UNITS_MAX: u16 = 1_024;
}
