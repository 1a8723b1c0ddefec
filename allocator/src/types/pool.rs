//! What a pool is asked for with.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::lifecycle::PoolLifecycle;
use super::name::{Labels, Name, Owner};
use super::network_config::NetworkConfig;
use super::prefix::{Address, Family, Prefix};

/// Priority of a pool that states none.
pub const PRIORITY_DEFAULT: u16 = 100;
/// Highest priority of a pool.
pub const PRIORITY_MAX: u16 = 1_000;
/// The routing domain of a root pool that names none.
pub const SPACE_DEFAULT: &str = "default";

/// A pool as asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolSpec {
    /// The tenant that will own it.
    pub tenant: Name,
    /// Its name.
    pub name: Name,
    /// Root or child.
    pub source: PoolSource,
    /// The family as a check; otherwise told by the blocks.
    pub family: Option<Family>,
    /// The holder of a child pool.
    pub owner: Option<Owner>,
    /// Smallest number (largest block) that may be asked for.
    pub min_prefix_length: Option<u8>,
    /// Largest number (smallest block) that may be asked for.
    pub max_prefix_length: Option<u8>,
    /// What a claim that names no length gets.
    pub default_prefix_length: Option<u8>,
    /// Which free block is handed out.
    pub strategy: Strategy,
    /// A pool of single addresses withholds those that no holder can use: in IPv4 the network and
    /// broadcast addresses, in IPv6 the subnet-router anycast address.
    pub usable_only: bool,
    /// Every CIDR is RFC 1918 or RFC 4193.
    pub private_only: bool,
    /// Nothing new is handed out.
    pub drain: bool,
    /// Which other tenants may take from it.
    pub shared_with: Sharing,
    /// Its place among the candidates of a selector, the lowest first: 0 to [`PRIORITY_MAX`].
    pub priority: u16,
    /// What is withheld from allocation.
    pub exclude: Vec<Exclusion>,
    /// The on-link prefix that a holder configures, where it is not the CIDR itself.
    pub subnet: Option<Prefix>,
    /// The gateway that a holder configures.
    pub gateway: Option<Gateway>,
    /// What else a holder gets with its block.
    pub network_config: NetworkConfig,
    /// How long its blocks are held, and kept afterwards.
    pub lifecycle: PoolLifecycle,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
    /// What it is for.
    pub description: Box<str>,
    /// A child pool that has held nothing for so long goes back to its parent by itself.
    #[serde(with = "crate::versioned::v3")]
    pub keep_empty_seconds: Option<u32>,
}

impl PoolSpec {
    /// A pool of which nothing is stated but where its space comes from.
    pub fn new(tenant: Name, name: Name, source: PoolSource) -> Self {
        Self {
            tenant,
            name,
            source,
            family: None,
            owner: None,
            min_prefix_length: None,
            max_prefix_length: None,
            default_prefix_length: None,
            strategy: Strategy::default(),
            usable_only: false,
            private_only: false,
            drain: false,
            shared_with: Sharing::default(),
            priority: PRIORITY_DEFAULT,
            exclude: Vec::new(),
            subnet: None,
            gateway: None,
            network_config: NetworkConfig::default(),
            lifecycle: PoolLifecycle::default(),
            labels: Labels::new(),
            annotations: Labels::new(),
            description: Box::from(""),
            keep_empty_seconds: None,
        }
    }
}

/// Which other tenants may take claims and child pools from a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sharing {
    /// None: it is private.
    #[default]
    Private,
    /// These; they need not be there yet.
    With(BTreeSet<Name>),
    /// All.
    Everyone,
}

impl Sharing {
    /// Most tenants that can be named.
    pub const TENANTS_MAX: usize = 1_000;

    /// These tenants; private where there are none.
    pub fn with(tenants: BTreeSet<Name>) -> Self {
        if tenants.is_empty() {
            Self::Private
        } else {
            Self::With(tenants)
        }
    }

    /// Another tenant may use the pool.
    pub fn allows(&self, tenant: &Name) -> bool {
        match self {
            Self::Private => false,
            Self::With(tenants) => tenants.contains(tenant),
            Self::Everyone => true,
        }
    }
}

/// Which of the free blocks that would do is handed out.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Strategy {
    /// The one with the lowest address.
    #[default]
    FirstFit,
    /// The one in the smallest hole, so that large holes last; of equal ones the lowest.
    BestFit,
    /// The next one after the last that was handed out, so that a freed one rests longest.
    NextFit,
    /// The lowest one in the CIDR of which the smallest share is held.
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
    /// Stated by the user.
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

/// Which block a child pool gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChildBlock {
    /// The next free one of this length.
    Length(u8),
    /// Exactly this one.
    Cidr(Prefix),
}

/// A pool by name, in the caller's tenant unless another is named.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PoolRef {
    /// Its tenant, where it is another's shared pool.
    pub tenant: Option<Name>,
    /// Its name.
    pub name: Name,
}

/// Something that is withheld: a run of addresses, first and last inclusive, of one family.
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
}

/// A gateway as asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Gateway {
    /// The first usable address of the subnet.
    First,
    /// The last usable address of the subnet.
    Last,
    /// This one: in the subnet, or link-local.
    Address(Address),
}
