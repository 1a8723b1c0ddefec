//! Request and result types for reconciliation: a client lists the holders that still exist (the live set), so that the
//! claims of all others can be released.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::name::{Labels, Name, Owner};
use super::owners::PoolTally;
use super::prefix::Prefix;

/// Maximum number of live owners or claims in one reconcile. A larger set must be split into several scopes.
pub const LIVE_MAX: usize = 5_000;
/// Maximum number of stored suspects (holders that recent reconciles did not list as live), across all tenants.
pub const SUSPECTS_MAX: usize = 100_000;
/// Maximum number of stored reconcile scopes, across all tenants.
pub const SCOPES_MAX: usize = 100_000;
/// Maximum number of stored reconcile scopes per tenant.
pub const TENANT_SCOPES_MAX: usize = 10_000;
/// Maximum number of stored suspects (holders that recent reconciles did not list as live) per tenant.
pub const TENANT_SUSPECTS_MAX: usize = 50_000;
/// Maximum size of a scope's labels, in bytes.
pub const SCOPE_BYTES_MAX: usize = 1_024;
/// The exclusive upper bound of epochs: 2^53, so that JSON numbers represent them exactly.
pub const EPOCH_END: u64 = 1 << 53_u32;
/// How long the state remembers a reconcile scope that is no longer used, by the log clock.
pub const SCOPE_IDLE_MS: u64 = 7 * 24 * 60 * 60 * 1_000;
/// Maximum number of suspects (holders that were not listed as live) in the result of a reconcile.
pub const SUSPECTS_SHOWN: usize = 1_000;

/// A request to reconcile: it lists the holders that still exist, so that the claims of the other holders in its scope
/// can be released.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reconcile {
    /// The tenant of the claims.
    pub tenant: Name,
    /// The claims that the request covers.
    pub scope: Scope,
    /// The holders that still exist.
    pub live: Live,
    /// The request's sequence number, which must increase with each call for a scope. A call that repeats the last
    /// epoch changes nothing.
    pub epoch: u64,
    /// How long a holder must have been missing from `live` before its blocks are released, by the log clock.
    pub grace_seconds: u32,
    /// In how many calls a holder must be missing from `live` before its blocks are released: 1 or 2.
    pub sightings: u8,
    /// A safety limit: if more than this many blocks would be released, the request releases nothing.
    pub release_at_most: Option<u64>,
    /// The revision that the caller had seen when it listed the live holders. A holder with later activity is not
    /// treated as missing.
    pub as_of_revision: Option<u64>,
}

/// The claims that a reconciliation covers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// The claims of this owner, and of all owners that begin with its segments.
    OwnerPrefix(Owner),
    /// The claims that have all of these labels. There must be at least one label.
    Labels(Labels),
}

/// The holders that still exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Live {
    /// The live owners, which are matched exactly. Claims without an owner are ignored.
    Owners(Vec<Owner>),
    /// The names of the live claims. An owner is live if any of its claims is listed.
    Claims(Vec<Name>),
}

/// The result of a reconciliation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reconciled {
    /// Whether the call repeated the last epoch, so that nothing was counted or released.
    pub repeated: bool,
    /// The suspects: holders that were not listed as live, but still have their blocks. Only the first
    /// [`SUSPECTS_SHOWN`] are included.
    pub suspects: Vec<SuspectView>,
    /// The total number of suspects, including any that `suspects` omits.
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
    /// The missing holder: an owner, or a claim that has no owner.
    pub holder: SuspectHolder,
    /// The number of blocks that the suspect holds in the scope.
    pub blocks: u64,
    /// The number of reconciles that did not list the suspect as live.
    pub sightings: u32,
    /// Milliseconds since the holder became a suspect, by the log clock.
    pub age_ms: u64,
}

/// A holder that a reconcile can find missing. All claims of one owner count as a single holder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SuspectHolder {
    /// A claim without an owner.
    Claim(Name),
    /// An owner.
    Owner(Owner),
}

impl SuspectHolder {
    /// The claim's name or the owner, as text.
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

/// An allocation that a reconcile released.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleasedHolding {
    /// The name of the released claim.
    pub claim: Name,
    /// The released claim's owner, if it had one.
    pub owner: Option<Owner>,
    /// The tenant of the released block's pool.
    pub pool_tenant: Name,
    /// The pool of the released block.
    pub pool: Name,
    /// The address space (routing domain) of the released block.
    pub space: Name,
    /// The released block.
    pub cidr: Prefix,
    /// The released allocation's generation.
    pub generation: u64,
}
