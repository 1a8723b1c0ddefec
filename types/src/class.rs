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
/// Maximum number of ancestors of a class.
pub const CLASS_ANCESTORS_MAX: usize = 8;
/// Maximum number of pools that offer one class.
pub const OFFERING_POOLS_MAX: u64 = 1_000;
/// Maximum number of classes that one pool offers.
pub const POOL_CLASSES_MAX: usize = 64;
/// Maximum number of scope roles (keys such as `location`) in a scope, and in a class together with its ancestors.
pub const ROLES_MAX: usize = 16;
/// Maximum length of a scope role's value, such as `fra` in `location=fra`, in bytes.
pub const SCOPE_VALUE_BYTES_MAX: usize = 512;
/// The scope role that stands for the tenant itself in a class's `poolPer`. No claim's scope has a value for this role.
pub const ROLE_TENANT: &str = "project";

/// The specification of a class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassSpec {
    /// The tenant that will own the class.
    pub tenant: Name,
    /// The class's name.
    pub name: Name,
    /// The address family of the class's blocks.
    pub family: Family,
    /// The parent class, from whose carved pools this class allocates. A class without a parent allocates from the
    /// pools that offer it.
    pub parent: Option<Name>,
    /// The scope roles, such as `location`, by which pools are carved. The class has one carved pool for each
    /// combination of values of these roles and its ancestors' roles.
    pub pool_per: Vec<Name>,
    /// Scope roles for which a claim must give a value. Each must be in `pool_per` of the class or an ancestor.
    pub unique_within: Vec<Name>,
    /// The minimum prefix length (largest block) that a claim may request.
    pub min_prefix_length: Option<u8>,
    /// The maximum prefix length (smallest block) that a claim may request.
    pub max_prefix_length: Option<u8>,
    /// The prefix length of the class's carved pools, and of a claim that requests no length.
    pub default_prefix_length: Option<u8>,
    /// The blocks that each new carved pool reserves at its start and end.
    pub reservations: Option<EndReservations>,
    /// The reclaim policy of a new claim that sets none. If `None`, the pool's policy applies.
    pub reclaim_policy: Option<ReclaimPolicy>,
    /// How long a block that was released under the policy `Retain` is kept. If `None`, the block is kept until it is
    /// reclaimed.
    pub retention_seconds: Option<u32>,
    /// Whether this is a default class, which serves claims that name only an address family.
    pub is_default: bool,
    /// The class's labels.
    pub labels: Labels,
    /// The class's annotations.
    pub annotations: Labels,
    /// The class's description.
    pub description: Box<str>,
}

impl ClassSpec {
    /// Creates the specification of a class, with defaults for all optional fields.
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

    /// The effective default prefix length: `default_prefix_length`, or else the only length that the bounds allow.
    /// `None` if the bounds allow several and there is no default.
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
    /// The name of the class to edit.
    pub class: Name,
    /// If set, the edit is rejected unless the class has this revision.
    pub if_revision: Option<u64>,
    /// The changes to apply, in order.
    pub changes: Vec<ClassChange>,
}

/// A change to one field of a class.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClassChange {
    /// The class's name cannot be edited. An edit may repeat the current value; any other value is refused.
    Name(Option<Name>),
    /// The address family cannot be edited. An edit may repeat the current value; any other value is refused.
    Family(Option<Family>),
    /// The parent class cannot be edited. An edit may repeat the current value; any other value is refused.
    Parent(Option<Name>),
    /// The scope roles in `pool_per` cannot be edited. An edit may repeat the current value; any other value is
    /// refused.
    PoolPer(Vec<Name>),
    /// The scope roles in `unique_within` cannot be edited. An edit may repeat the current value; any other value is
    /// refused.
    UniqueWithin(Vec<Name>),
    /// The minimum prefix length.
    MinPrefixLength(Option<u8>),
    /// The maximum prefix length.
    MaxPrefixLength(Option<u8>),
    /// The default prefix length.
    DefaultPrefixLength(Option<u8>),
    /// Changes the blocks that new carved pools reserve. Existing pools keep their reservations.
    Reservations(Option<Vec<ReservationsChange>>),
    /// Sets the reclaim policy for claims that are created after the edit.
    ReclaimPolicy(Option<ReclaimPolicy>),
    /// Sets the retention time for blocks that are released after the edit.
    RetentionSeconds(Option<u32>),
    /// Sets whether the class is a default class, which serves claims that name only an address family.
    IsDefault(bool),
    /// Changes the class's labels.
    Labels(LabelsChange),
    /// Changes the class's annotations.
    Annotations(LabelsChange),
    /// Replaces the class's description.
    Description(Box<str>),
}

/// A class, as queries return it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassView {
    /// The class's specification.
    pub spec: ClassSpec,
    /// The scope roles for which a claim for a block of this class must give a value, sorted.
    pub required_roles: Vec<Name>,
    /// The number of pools that offer the class's topmost ancestor, or the class itself if it has no parent.
    pub offering_pools: u64,
    /// The number of the class's carved pools.
    pub carved_pools: u64,
    /// The number of the class's claims, including released claims whose blocks are still kept.
    pub claims: u64,
    /// The revision at which the class was created or last edited.
    pub revision: u64,
    /// The revision at which the class was created.
    pub created_revision: u64,
    /// When the class was created.
    pub created_at_ms: u64,
    /// When the class was last edited.
    pub updated_at_ms: u64,
}

/// Why a command that involves a class was rejected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClassRefusal {
    /// The class does not exist.
    NotFound {
        /// The tenant in which the class was looked up.
        tenant: Name,
        /// The name of the class that was not found.
        class: Name,
    },
    /// A class with the requested name exists, and differs from the request.
    Exists {
        /// The name of the existing class.
        class: Name,
        /// The first field that differs, in the API's spelling.
        field: Box<str>,
    },
    /// The class cannot be deleted, because it has child classes, carved pools or claims.
    InUse {
        /// The name of the class that is in use.
        class: Name,
        /// The number of classes that have this class as their parent.
        classes: u64,
        /// The number of the class's carved pools.
        pools: u64,
        /// The number of the class's claims, including released claims whose blocks are still kept.
        claims: u64,
    },
    /// The claim names no class, and the tenant has no default class for the claim's address family.
    NoDefault {
        /// The tenant that lacks a default class.
        tenant: Name,
        /// The address family that the claim requested.
        family: Family,
    },
    /// The claim's address family differs from the class's.
    Family {
        /// The class that the claim requested.
        class: Name,
        /// The requested family.
        asked: Family,
        /// The class's family.
        family: Family,
    },
    /// The requested prefix length is outside the class's bounds.
    Length {
        /// The class that the claim requested.
        class: Name,
        /// The requested length; `None` if there is none and the class has no default.
        asked: Option<u8>,
        /// The minimum prefix length.
        min: u8,
        /// The maximum prefix length.
        max: u8,
    },
    /// The claim's scope lacks values for scope roles that the class needs.
    RolesMissing {
        /// The class that the claim requested.
        class: Name,
        /// The scope roles for which the claim gives no value, sorted.
        roles: Vec<Name>,
    },
    /// No pool offers the class for the claim's scope.
    NoPool {
        /// The class that no pool offers: the topmost ancestor of the requested class, or that class itself if it has
        /// no parent.
        class: Name,
        /// The claim's scope.
        scope: Labels,
    },
    /// The pool is held by a range claim, which is a claim for a whole carved pool.
    RangeHeld {
        /// The carved pool that the range claim holds.
        pool: Name,
        /// The name of the range claim.
        claim: Name,
    },
    /// A block is retained under the claim's name, and does not fit the request.
    Retained {
        /// The name of the claim for which the block is retained.
        claim: Name,
        /// The retained block.
        cidr: Prefix,
        /// The first field that differs, in the API's spelling.
        field: Box<str>,
    },
}
