//! Request and result types for reconciliation: a client lists the holders that still exist (the live set), so that the
//! claims of all others can be released.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::name::{Labels, Name, Owner};
use super::owners::PoolTally;
use super::prefix::Prefix;

/// Maximum number of live owners or claims per call. A larger set must be split into several scopes.
pub const LIVE_MAX: usize = 5_000;
/// Maximum number of stored suspects, across all tenants.
pub const SUSPECTS_MAX: usize = 100_000;
/// Maximum number of stored scopes, across all tenants.
pub const SCOPES_MAX: usize = 100_000;
/// Maximum number of scopes per tenant.
pub const TENANT_SCOPES_MAX: usize = 10_000;
/// Maximum number of suspects per tenant.
pub const TENANT_SUSPECTS_MAX: usize = 50_000;
/// Maximum size of a scope's labels, in bytes.
pub const SCOPE_BYTES_MAX: usize = 1_024;
/// The exclusive upper bound of epochs: 2^53, so that JSON numbers represent them exactly.
pub const EPOCH_END: u64 = 1 << 53_u32;
/// How long an unused scope is remembered, by the log clock.
pub const SCOPE_IDLE_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// Maximum number of suspects in a result.
pub const SUSPECTS_SHOWN: usize = 1_000;

/// A reconciliation request, which declares a live set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reconcile {
    /// The tenant of the claims.
    pub tenant: Name,
    /// The claims that the request covers.
    pub scope: Scope,
    /// The holders that still exist.
    pub live: Live,
    /// Must increase with each call for a scope. Repeating the last epoch changes nothing.
    pub epoch: u64,
    /// How long a holder must be a suspect before its blocks are released, by the log clock.
    pub grace_seconds: u32,
    /// In how many calls a holder must be a suspect before its blocks are released: 1 or 2.
    pub sightings: u8,
    /// Releases nothing if more than this many blocks would be released.
    pub release_at_most: Option<u64>,
    /// The revision that the caller had seen when it listed the live set. A holder with later activity is not a
    /// suspect.
    pub as_of_revision: Option<u64>,
}

/// The claims that a reconciliation covers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// The claims of this owner, and of all owners that begin with its segments.
    OwnerPrefix(Owner),
    /// The claims that have all these labels; at least one.
    Labels(Labels),
}

/// The holders that still exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Live {
    /// These owners, matched exactly. Claims without an owner are ignored.
    Owners(Vec<Owner>),
    /// These claims. An owner is live if any of its claims is listed.
    Claims(Vec<Name>),
}

/// The result of a reconciliation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reconciled {
    /// Whether the call repeated the last epoch, so that nothing was counted or released.
    pub repeated: bool,
    /// Holders that are not live but still have their blocks: the first [`SUSPECTS_SHOWN`].
    pub suspects: Vec<SuspectView>,
    /// The total number of suspects.
    pub suspects_total: u64,
    /// The released allocations, by address.
    pub released: Vec<ReleasedHolding>,
    /// Live holders that have no allocation.
    pub missing: Vec<Box<str>>,
    /// The released allocations, counted by pool.
    pub pools: Box<[PoolTally]>,
}

/// A suspect: a holder that recent live sets did not list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuspectView {
    /// An owner, or a claim that has none.
    pub holder: SuspectHolder,
    /// Blocks that it holds in the scope.
    pub blocks: u64,
    /// The number of calls that found it absent.
    pub sightings: u32,
    /// Milliseconds since it became a suspect, by the log clock.
    pub age_ms: u64,
}

/// The unit of reconciliation. All claims of one owner count as a single holder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SuspectHolder {
    /// A claim without an owner.
    Claim(Name),
    /// An owner.
    Owner(Owner),
}

impl SuspectHolder {
    /// Its key.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Claim(name) => name.as_str(),
            Self::Owner(owner) => owner.as_str(),
        }
    }

    /// Whether the holder is an owner.
    pub fn is_owner(&self) -> bool {
        matches!(self, Self::Owner(_))
    }
}

/// An allocation that was released.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleasedHolding {
    /// The claim.
    pub claim: Name,
    /// Its owner.
    pub owner: Option<Owner>,
    /// The tenant of its pool.
    pub pool_tenant: Name,
    /// Its pool.
    pub pool: Name,
    /// The routing domain.
    pub space: Name,
    /// The block.
    pub cidr: Prefix,
    /// Its generation.
    pub generation: u64,
}
