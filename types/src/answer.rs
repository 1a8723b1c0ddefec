//! The result of applying a command: an outcome or a rejection, with the revision of the state.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::access::{CredentialKind, CredentialView, PoolLimitRefusal, Role};
use super::cascade::PoolCascaded;
use super::class::{ClassRefusal, ClassView};
use super::count::Count;
use super::name::Name;
use super::owners::OwnerReleased;
use super::plan::{Obstacle, PlanChanged};
use super::prefix::{Address, Family, Prefix};
use super::range::Range;
use super::reconcile::Reconciled;
use super::recovery::{HostReport, RecoveryView};
use super::settings::Settings;
use super::view::{AllocationView, ClaimView, PoolView, TenantView};
use super::vlan::VlanRange;

/// The result of one command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The revision of the state after the command.
    pub revision: u64,
    /// The outcome, or the reason for the rejection.
    pub result: Result<Outcome, Rejection>,
    /// The expirations that were processed, by an expiry command or by a claim on a full pool.
    pub swept: Swept,
}

/// What a command did.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The command has no result to return, as for a tick, the bootstrap or a version activation.
    Done,
    /// A tenant was created.
    TenantCreated(Box<TenantView>),
    /// An identical tenant already existed.
    TenantRepeated(Box<TenantView>),
    /// A tenant was deleted; its last state.
    TenantDeleted(Box<TenantView>),
    /// A pool was created.
    PoolCreated(Box<PoolView>),
    /// An identical pool already existed.
    PoolRepeated(Box<PoolView>),
    /// A pool was edited, or already had these values.
    PoolEdited(Box<PoolView>),
    /// A tenant was edited, or already had these values.
    TenantEdited(Box<TenantView>),
    /// A claim was edited, or already had these values.
    ClaimEdited(Box<ClaimView>),
    /// A pool was deleted; its last state.
    PoolDeleted(Box<PoolView>),
    /// The allocations under a pool were released, and the pool was deleted if none remained.
    PoolCascaded(Box<PoolCascaded>),
    /// A block was allocated.
    ClaimCreated(Box<ClaimView>),
    /// The claim already existed, and keeps its block.
    ClaimRepeated(Box<ClaimView>),
    /// A claim was released; its last state.
    ClaimReleased(Box<ClaimView>),
    /// The allocation with that generation had already ended; its last state.
    ClaimAlreadyReleased(Box<ClaimView>),
    /// The claim is confirmed as in use, by this command or an earlier one.
    ClaimConfirmed(Box<ClaimView>),
    /// The lease was renewed.
    ClaimRenewed(Box<ClaimView>),
    /// A block in its grace period was freed early; the allocation's last state.
    AllocationReclaimed(Box<AllocationView>),
    /// An owner's claims were released.
    OwnerReleased(Box<OwnerReleased>),
    /// A live set was recorded, and the claims of absent holders were released if they were due.
    Reconciled(Box<Reconciled>),
    /// Due leases and grace periods were processed.
    Expired(Swept),
    /// The log clock was advanced by a test.
    ClockAdvanced {
        /// The total of all such advances since the cluster was bootstrapped.
        advanced_ms: u64,
    },
    /// The cluster's settings were edited, or already had these values.
    SettingsEdited(Settings),
    /// One result for each operation. A rejected atomic batch yields [`Rejection::BatchRefused`] instead.
    Batch(Vec<Result<Outcome, Rejection>>),
    /// A token or binding was created.
    CredentialCreated(Box<CredentialView>),
    /// An identical token or binding already existed.
    CredentialRepeated(Box<CredentialView>),
    /// A token or binding was deleted; its last state.
    CredentialDeleted(Box<CredentialView>),
    /// A host's report was recorded. This variant and the following ones were added in version 4.
    HostReported(Name, Box<HostReport>),
    /// The recovery has ended, now or earlier.
    RecoveryEnded(RecoveryView),
    /// The plan was changed, would be changed, or already was as requested.
    PlanChanged(Box<PlanChanged>),
    /// A class was created.
    ClassCreated(Box<ClassView>),
    /// An identical class already existed.
    ClassRepeated(Box<ClassView>),
    /// A class was edited, or already had these values.
    ClassEdited(Box<ClassView>),
    /// A class was deleted; its last state.
    ClassDeleted(Box<ClassView>),
    /// A slice was created or updated: its pool afterwards, and the outcomes of its releases and claims. Added in version 7.
    SliceWritten(Box<PoolView>, Vec<Outcome>),
}

/// Counts of the allocations that expiry has processed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Swept {
    /// Leases that were announced as expiring soon.
    pub expiring: u32,
    /// Leases that expired.
    pub expired: u32,
    /// Blocks whose grace period ended.
    pub reclaimed: u32,
    /// Whether more allocations are already due.
    pub more: bool,
}

/// Why a command was rejected. A rejection is deterministic, so it is the same on every node, and it changes nothing.
///
/// If several apply, the order of precedence is: checks that need no state, missing objects and retries, the pool's
/// rules, conflicting allocations, quotas, and finally pool exhaustion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rejection {
    /// The version is not the active one plus 1.
    VersionRefused {
        /// The active version.
        active: u32,
        /// The requested version.
        asked: u32,
    },
    /// The cluster already has an id.
    AlreadyFormed {
        /// Its id.
        cluster_id: u128,
    },
    /// Fields that contradict each other or the object they refer to.
    InvalidField(Vec<FieldProblem>),
    /// The tenant does not exist, or is not visible to the caller.
    TenantNotFound {
        /// The name.
        tenant: Name,
    },
    /// The pool does not exist, or is not visible to the caller.
    PoolNotFound {
        /// Its tenant.
        tenant: Name,
        /// The name.
        pool: Name,
    },
    /// No such claim.
    ClaimNotFound {
        /// Its tenant.
        tenant: Name,
        /// The name.
        claim: Name,
        /// The last allocation of that name, if it is still in the history.
        ended: Option<Box<ClaimView>>,
    },
    /// No allocation in the tenant's space has exactly that block.
    AllocationNotFound {
        /// The tenant.
        tenant: Name,
        /// The routing domain.
        space: Name,
        /// The block.
        cidr: Prefix,
    },
    /// An object with that name exists, and differs from the request.
    AlreadyExists {
        /// `tenant` or `pool`.
        kind: ObjectKind,
        /// The name.
        name: Name,
        /// The first field that differs, in the API's spelling.
        field: String,
    },
    /// A claim with that name exists, and differs from the request.
    ClaimMismatch {
        /// The name.
        claim: Name,
        /// The first field that differs, in the API's spelling.
        field: String,
    },
    /// The requested generation is not the claim's current one.
    GenerationStale {
        /// The requested generation.
        given: u64,
        /// The claim's generation, if the claim exists.
        current: Option<u64>,
    },
    /// The request names a different owner than the claim's, or none.
    NotTheHolder {
        /// The claim.
        claim: Name,
    },
    /// The block is still allocated, not in a grace period, so it cannot be reclaimed.
    NotReleased {
        /// The allocation.
        held: Box<AllocationView>,
    },
    /// The object's revision differs from the one that the caller expects.
    RevisionMismatch {
        /// The expected revision.
        given: u64,
        /// The current revision.
        current: u64,
    },
    /// The family is not the pool's.
    FamilyMismatch {
        /// The offending field.
        field: String,
        /// The requested family.
        asked: Family,
        /// The pool's family.
        pool: Family,
    },
    /// The length is outside the pool's bounds.
    PrefixLengthOutOfBounds {
        /// The offending field.
        field: String,
        /// The requested length; `None` if there is none and the pool has no default.
        asked: Option<u8>,
        /// The pool's minimum prefix length.
        min: u8,
        /// The pool's maximum prefix length.
        max: u8,
    },
    /// The gateway is neither in the subnet nor link-local.
    GatewayNotInSubnet {
        /// The offending field.
        field: String,
        /// The gateway.
        gateway: Address,
        /// The subnet.
        subnet: Prefix,
    },
    /// The pool is for private addresses only (RFC 1918, RFC 4193).
    NotPrivate {
        /// The offending field.
        field: String,
        /// The block that is not private.
        cidr: Prefix,
    },
    /// The pool is draining, and accepts no new allocations.
    PoolDraining {
        /// The pool's tenant.
        tenant: Name,
        /// The pool.
        pool: Name,
    },
    /// A root block overlaps one of the same tenant and space.
    CidrOverlap {
        /// The requested block.
        cidr: Prefix,
        /// The existing block.
        other: Prefix,
        /// The pool that has it.
        pool: Name,
    },
    /// The requested block is allocated, wholly or in part.
    AddressTaken {
        /// The requested block.
        cidr: Prefix,
        /// The first conflicting allocation, by address.
        held: Box<AllocationView>,
    },
    /// The quota would be exceeded.
    QuotaExceeded {
        /// Which one, in the API's spelling.
        quota: String,
        /// Its limit.
        limit: u128,
        /// The current usage.
        used: u128,
        /// The additional amount requested.
        asked: u128,
    },
    /// The pool is not empty.
    PoolInUse {
        /// The pool.
        pool: Name,
        /// Its claims, including released ones in their grace period.
        claims: u64,
        /// Child pools in it.
        children: u64,
        /// The first ten holders, by address.
        holders: Vec<AllocationView>,
    },
    /// A CIDR cannot be removed from the pool, because it contains allocations.
    CidrInUse {
        /// The pool.
        pool: Name,
        /// The block.
        cidr: Prefix,
        /// The first ten holders in it, by address.
        holders: Vec<AllocationView>,
    },
    /// The tenant has pools or claims.
    TenantInUse {
        /// The tenant.
        tenant: Name,
        /// Its pools.
        pools: u64,
        /// Its claims.
        claims: u64,
    },
    /// No pool that the caller may see matches the selector.
    NoPoolMatches {
        /// The tenant whose pools were searched.
        tenant: Name,
    },
    /// No free block of that length.
    PoolExhausted {
        /// The pool's tenant.
        tenant: Name,
        /// The pool.
        pool: Name,
        /// The requested prefix length.
        prefix_length: u8,
        /// Free addresses in total.
        free: Count,
        /// Length of the largest free block; `None` when nothing is free.
        largest_free_prefix_length: Option<u8>,
        /// Whether the claim was restricted to ranges. The figures are for the whole pool in either case.
        within: bool,
        /// The first of the free addresses that the pool does not choose.
        #[serde(with = "crate::versioned::v5")]
        skipped: Vec<Address>,
        /// A current or former DHCP range in the ranges that were searched.
        #[serde(with = "crate::versioned::v7")]
        dhcp_range: Option<Box<Range>>,
    },
    /// The live set's epoch is older than the last one accepted for its scope.
    EpochStale {
        /// The requested epoch.
        given: u64,
        /// The last one that was accepted.
        current: u64,
    },
    /// A live set would release more blocks than its caller expects.
    TooManySuspects {
        /// The number of blocks that would be released.
        count: u64,
        /// The caller's limit.
        limit: u64,
    },
    /// A limit on the size of a command or on the number of objects would be exceeded.
    TooMany {
        /// What there are too many of, in the API's spelling.
        what: String,
        /// How many there would be.
        count: u64,
        /// How many are allowed.
        limit: u64,
    },
    /// An atomic batch was rejected because of at least one of its operations.
    BatchRefused {
        /// Index of the first rejected operation.
        failed_index: u32,
        /// Why; one for each operation, `NotApplied` for those that were not at fault.
        reasons: Vec<Rejection>,
    },
    /// The operation was not at fault, but its atomic batch was rejected.
    NotApplied,
    /// The operation is valid by itself, but conflicts with earlier operations of its atomic batch. Added in version 2.
    NotTogether(Clash),
    /// There is no such token or binding. This variant and the following ones were added in version 3.
    CredentialNotFound {
        /// Token or binding.
        kind: CredentialKind,
        /// The name.
        name: Name,
    },
    /// The command's credential was revoked before the command was applied.
    CredentialInvalid,
    /// The command's credential does not authorize it.
    NotPermitted {
        /// The least privileged role that would.
        role: Role,
        /// The tenant in which the role is needed; `None` for all tenants.
        tenant: Option<Name>,
    },
    /// The pool is closed after a restore. This variant and the following ones were added in version 4.
    PoolClosed {
        /// The pool's tenant.
        tenant: Name,
        /// The pool.
        pool: Name,
    },
    /// The memory alarm is on, and the command would grow the state.
    MemoryFull {
        /// The memory of the state.
        used_bytes: u64,
        /// The memory at which the alarm begins.
        limit_bytes: u64,
    },
    /// A change of the plan is not possible.
    PlanBlocked(Box<Obstacle>),
    /// The name is an alias, which does not serve this request.
    PoolIsAlias {
        /// The name.
        alias: Name,
        /// The pools that have its addresses.
        pools: Vec<Name>,
        /// The request was to give that name to a pool.
        is_new_name: bool,
    },
    /// A rule of classes forbids the command.
    Class(ClassRefusal),
    /// A pool cannot be deleted while DHCP clients may lease its addresses. Added in version 6.
    PoolHasDhcpRange {
        /// The pool.
        pool: Name,
        /// One of its current or former ranges.
        range: Range,
    },
    /// The caller's role is limited to pools, and does not allow the command.
    PoolLimit(Box<PoolLimitRefusal>),
    /// Another pool of the domain has the VLAN ID. This variant and the next were added in version 7.
    VlanTaken {
        /// The ID.
        vlan: u16,
        /// The layer 2 domain.
        domain: Name,
        /// The pool that has the ID.
        pool: Name,
    },
    /// No VLAN ID of the ranges is free.
    VlansExhausted {
        /// The layer 2 domain.
        domain: Name,
        /// The ranges.
        ranges: Vec<VlanRange>,
    },
}

impl From<ClassRefusal> for Rejection {
    fn from(refusal: ClassRefusal) -> Self {
        Self::Class(refusal)
    }
}

/// A conflict between the operations of one atomic batch. The figures describe the state before the batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Clash {
    /// Two operations allocate overlapping blocks.
    Block {
        /// The requested block.
        cidr: Prefix,
        /// The block that the earlier operation allocated.
        taken: Prefix,
        /// The claim that allocated it, if any.
        claim: Option<Name>,
    },
    /// Two different claims have the same name.
    Claim {
        /// The name.
        claim: Name,
        /// The first field that differs, in the API's spelling.
        field: String,
    },
    /// Two operations release the same claim.
    Release {
        /// The tenant.
        tenant: Name,
        /// The claim.
        claim: Name,
    },
    /// The pool has enough free space for only some of the claims.
    Room {
        /// The pool's tenant.
        tenant: Name,
        /// The pool.
        pool: Name,
        /// The requested prefix length.
        prefix_length: u8,
        /// The number of claims in the batch that need a block from this pool.
        claims: u32,
        /// Free addresses in total.
        free: Count,
        /// Length of the largest free block; `None` when nothing is free.
        largest_free_prefix_length: Option<u8>,
    },
}

/// A kind of object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectKind {
    /// A tenant.
    Tenant,
    /// A pool.
    Pool,
    /// A token.
    Token,
    /// A binding.
    Binding,
}

/// A problem with one field of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FieldProblem {
    /// The field in the API's spelling: `cidrs[1]`, `exclude[0]`.
    pub field: String,
    /// The problem, as a clause.
    pub problem: String,
    /// The allowed values, as a clause.
    pub allowed: String,
}
