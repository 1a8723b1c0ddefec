//! Classes: named kinds of addresses, which a claim requests instead of naming a pool.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::edit::{LabelsChange, ReservationsChange};
use super::lifecycle::ReclaimPolicy;
use super::name::{Labels, Name};
use super::pool::EndReservations;
use super::prefix::{Family, Prefix};

/// Maximum number of classes per tenant.
pub const CLASSES_MAX: u64 = 1_000;
/// Maximum number of classes above a class.
pub const CLASS_ANCESTORS_MAX: usize = 8;
/// Maximum number of pools that offer one class.
pub const OFFERING_POOLS_MAX: u64 = 1_000;
/// Maximum number of classes that one pool offers.
pub const POOL_CLASSES_MAX: usize = 64;
/// Maximum number of roles in a scope, and in a chain of classes.
pub const ROLES_MAX: usize = 16;
/// Longest value of a role, in bytes.
pub const SCOPE_VALUE_BYTES_MAX: usize = 512;
/// The role in `poolPer` that stands for the tenant itself. No scope has a value for it.
pub const ROLE_TENANT: &str = "project";

/// The specification of a class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassSpec {
    /// The tenant that will own it.
    pub tenant: Name,
    /// Its name.
    pub name: Name,
    /// The family of its blocks.
    pub family: Family,
    /// The class whose carved pools it allocates from. Without one, it allocates from the pools that offer it.
    pub parent: Option<Name>,
    /// It has one carved pool for each combination of values of these roles and those of its ancestors.
    pub pool_per: Vec<Name>,
    /// Roles that a claim must state. Each must be in `pool_per` of the class or an ancestor.
    pub unique_within: Vec<Name>,
    /// The minimum prefix length (largest block) that a claim may request.
    pub min_prefix_length: Option<u8>,
    /// The maximum prefix length (smallest block) that a claim may request.
    pub max_prefix_length: Option<u8>,
    /// The prefix length of its carved pools, and of a claim that requests none.
    pub default_prefix_length: Option<u8>,
    /// What each new carved pool reserves.
    pub reservations: Option<EndReservations>,
    /// The reclaim policy of a new claim that sets none. Default: the pool's.
    pub reclaim_policy: Option<ReclaimPolicy>,
    /// How long a block that was released under `Retain` is kept. Default: until it is reclaimed.
    pub retention_seconds: Option<u32>,
    /// Whether it serves claims that name only a family.
    pub is_default: bool,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
    /// Its description.
    pub description: Box<str>,
}

impl ClassSpec {
    /// A class with defaults for everything but its family.
    pub fn new(tenant: Name, name: Name, family: Family) -> Self {
        Self {
            tenant,
            name,
            family,
            parent: None,
            pool_per: Vec::new(),
            unique_within: Vec::new(),
            min_prefix_length: None,
            max_prefix_length: None,
            default_prefix_length: None,
            reservations: None,
            reclaim_policy: None,
            retention_seconds: None,
            is_default: false,
            labels: Labels::new(),
            annotations: Labels::new(),
            description: Box::from(""),
        }
    }

    /// The effective minimum and maximum prefix length.
    pub fn bounds(&self) -> (u8, u8) {
        (
            self.min_prefix_length.unwrap_or(0),
            self.max_prefix_length.unwrap_or(self.family.bits()),
        )
    }

    /// The effective default prefix length: the stated one, or else the only one that the bounds allow.
    pub fn length(&self) -> Option<u8> {
        let (min, max) = self.bounds();
        self.default_prefix_length.or((min == max).then_some(min))
    }
}

/// An edit of a class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassEdit {
    /// The class's tenant.
    pub tenant: Name,
    /// The class.
    pub class: Name,
    /// If set, the edit is rejected unless the class has this revision.
    pub if_revision: Option<u64>,
    /// What changes, in order.
    pub changes: Vec<ClassChange>,
}

/// One field of a class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClassChange {
    /// Immutable.
    Name(Option<Name>),
    /// Immutable.
    Family(Option<Family>),
    /// Immutable.
    Parent(Option<Name>),
    /// Immutable.
    PoolPer(Vec<Name>),
    /// Immutable.
    UniqueWithin(Vec<Name>),
    /// The minimum prefix length.
    MinPrefixLength(Option<u8>),
    /// The maximum prefix length.
    MaxPrefixLength(Option<u8>),
    /// The default prefix length.
    DefaultPrefixLength(Option<u8>),
    /// What pools reserve that are carved from now on.
    Reservations(Option<Vec<ReservationsChange>>),
    /// The reclaim policy of claims that are created from now on.
    ReclaimPolicy(Option<ReclaimPolicy>),
    /// How long blocks are retained that are released from now on.
    RetentionSeconds(Option<u32>),
    /// Whether it is a default class.
    IsDefault(bool),
    /// Its labels.
    Labels(LabelsChange),
    /// Its annotations.
    Annotations(LabelsChange),
    /// Its description.
    Description(Box<str>),
}

/// A class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassView {
    /// Its specification.
    pub spec: ClassSpec,
    /// The roles that a claim for a block must state, sorted.
    pub required_roles: Vec<Name>,
    /// The number of pools that offer the top class of its chain.
    pub offering_pools: u64,
    /// The number of its carved pools.
    pub carved_pools: u64,
    /// The number of its claims, including released ones whose blocks are kept.
    pub claims: u64,
    /// The revision at which it was created or last edited.
    pub revision: u64,
    /// The revision at which it was created.
    pub created_revision: u64,
    /// When it was created.
    pub created_at_ms: u64,
    /// When it was last edited.
    pub updated_at_ms: u64,
}

/// Why a command that involves a class was rejected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClassRefusal {
    /// No such class.
    NotFound {
        /// Its tenant.
        tenant: Name,
        /// The name.
        class: Name,
    },
    /// A class of that name exists, and differs from the request.
    Exists {
        /// The name.
        class: Name,
        /// The first field that differs, in the API's spelling.
        field: Box<str>,
    },
    /// The class cannot be deleted.
    InUse {
        /// The class.
        class: Name,
        /// The classes that have it as their parent.
        classes: u64,
        /// Its carved pools.
        pools: u64,
        /// Its claims, including released ones whose blocks are kept.
        claims: u64,
    },
    /// The tenant has no default class of that family.
    NoDefault {
        /// The tenant.
        tenant: Name,
        /// The family.
        family: Family,
    },
    /// The claim's family is not the class's.
    Family {
        /// The class.
        class: Name,
        /// The requested family.
        asked: Family,
        /// The class's family.
        family: Family,
    },
    /// The length is outside the class's bounds.
    Length {
        /// The class.
        class: Name,
        /// The requested length; `None` if there is none and the class has no default.
        asked: Option<u8>,
        /// The minimum prefix length.
        min: u8,
        /// The maximum prefix length.
        max: u8,
    },
    /// The claim's scope lacks roles that the class needs.
    RolesMissing {
        /// The class.
        class: Name,
        /// The missing roles, sorted.
        roles: Vec<Name>,
    },
    /// No pool offers the class for the claim's scope.
    NoPool {
        /// The top class of the chain.
        class: Name,
        /// The claim's scope.
        scope: Labels,
    },
    /// A range claim holds the pool.
    RangeHeld {
        /// The pool.
        pool: Name,
        /// The claim.
        claim: Name,
    },
    /// A block is retained under the claim's name, and does not fit the request.
    Retained {
        /// The claim.
        claim: Name,
        /// The block.
        cidr: Prefix,
        /// The first field that differs, in the API's spelling.
        field: Box<str>,
    },
}
