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
/// Highest priority of a pool.
pub const PRIORITY_MAX: u16 = 1_000;
/// The default routing domain of a root pool.
pub const SPACE_DEFAULT: &str = "default";

/// Which other tenants may allocate claims and child pools from a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sharing {
    /// None: it is private.
    #[default]
    Private,
    /// These tenants, which need not exist yet.
    With(BTreeSet<Name>),
    /// All.
    Everyone,
}

impl Sharing {
    /// Maximum number of named tenants.
    pub const TENANTS_MAX: usize = 1_000;

    /// Shared with these tenants; private if there are none.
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

    /// Whether every tenant that this allows is allowed by the other too.
    pub fn is_subset_of(&self, other: &Self) -> bool {
        self.intersection(other) == *self
    }

    /// The tenants that both allow.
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

/// A former name for addresses of a pool. Claims and reads may still use it. The parts of a split pool share one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alias {
    /// The name.
    pub name: Name,
    /// The addresses of the pool that the former pool had, as the fewest blocks and by address.
    pub cidrs: Vec<Prefix>,
    /// The other tenants that may use the name.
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
    /// The one with the lowest address.
    #[default]
    FirstFit,
    /// The one in the smallest hole, which preserves large holes; the lowest on a tie.
    BestFit,
    /// The next one after the last allocation, which delays the reuse of freed blocks.
    NextFit,
    /// The lowest one in the least utilized CIDR.
    LeastUtilized,
}

impl Strategy {
    /// All of them.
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
    /// Specified by the user.
    Root {
        /// The routing domain; [`SPACE_DEFAULT`] when absent.
        space: Option<Name>,
        /// One or more, of one family.
        cidrs: Vec<PoolCidr>,
    },
    /// Carved from another pool in the same write.
    Child {
        /// The parent.
        parent: PoolRef,
        /// The next free block of a length, or a stated one.
        block: ChildBlock,
    },
}

/// One CIDR of a root pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolCidr {
    /// The block.
    pub cidr: Prefix,
    /// Its own on-link prefix.
    pub subnet: Option<Prefix>,
    /// Its own gateway.
    pub gateway: Option<Gateway>,
}

/// One CIDR of an exported pool, with the settings that it had resolved or inherited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportedCidr {
    /// The block.
    pub cidr: Prefix,
    /// The on-link prefix.
    pub subnet: Prefix,
    /// The gateway.
    pub gateway: Option<Address>,
    /// The settings that child pools and wider claims inherit.
    pub inherited: Inherited,
}

/// The settings of a pool's CIDR that pass to the child pools and wider claims in it.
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
    /// The next free one of this length.
    Length(u8),
    /// Exactly this one.
    Cidr(Prefix),
}

impl ChildBlock {
    /// The block, if it is an exact one.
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
    /// Its tenant, if it is another tenant's shared pool.
    pub tenant: Option<Name>,
    /// Its name.
    pub name: Name,
}

/// An inclusive range of addresses of one family that is excluded from allocation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exclusion {
    /// The first address.
    pub first: Address,
    /// The last address, not below the first.
    pub last: Address,
    /// Why; may be empty.
    pub reason: Box<str>,
    /// As the user wrote it, so that it is shown back in the same form.
    pub text: Box<str>,
    /// Who excluded the addresses. The state machine sets it, whatever a request says.
    #[serde(with = "crate::versioned::v6")]
    pub kind: ExclusionKind,
}

impl Exclusion {
    /// Its addresses.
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
    /// It is an ordinary entry of the pool's list.
    Listed,
    /// ipamd has added it for a former address.
    Former(FormerUse),
    /// It stands for one of the pool's [`EndReservations`], and is not stored.
    CidrEnd,
    /// It is part of a request, or was stored before state version 6, when only its reason could tell.
    #[default]
    Untyped,
}

/// Addresses that a DHCP server leases to its clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DhcpRange {
    /// The addresses.
    pub range: Range,
    /// As the user wrote it, so that it is shown back in the same form.
    pub text: Box<str>,
}

impl DhcpRange {
    /// Maximum number of DHCP ranges per pool, and of former ones.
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
    /// This one: in the subnet, or link-local.
    Address(Address),
    /// No gateway, even if the parent has one. Since state version 4.
    Off,
}

/// Blocks at the two ends of each of a pool's CIDRs that are never allocated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndReservations {
    /// The number of blocks at the start.
    pub leading: u16,
    /// The number of blocks at the end.
    pub trailing: u16,
    /// The prefix length of each block. Default: a single address.
    pub unit_prefix_length: Option<u8>,
}

impl EndReservations {
    /// Maximum number of blocks at each end.
    pub const UNITS_MAX: u16 = 1_024;
}
