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
    /// Counts of the expirations that the command processed. Only an expiry command, or a claim on a full pool,
    /// processes any.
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
    /// A tenant was deleted. Contains the tenant's last state.
    TenantDeleted(Box<TenantView>),
    /// A pool was created.
    PoolCreated(Box<PoolView>),
    /// An identical pool already existed.
    PoolRepeated(Box<PoolView>),
    /// A pool was edited, or already had the requested values.
    PoolEdited(Box<PoolView>),
    /// A tenant was edited, or already had the requested values.
    TenantEdited(Box<TenantView>),
    /// A claim was edited, or already had the requested values.
    ClaimEdited(Box<ClaimView>),
    /// A pool was deleted. Contains the pool's last state.
    PoolDeleted(Box<PoolView>),
    /// The allocations under a pool were released, and the pool was deleted if none remained.
    PoolCascaded(Box<PoolCascaded>),
    /// A block was allocated.
    ClaimCreated(Box<ClaimView>),
    /// The claim already existed, and keeps its block.
    ClaimRepeated(Box<ClaimView>),
    /// A claim was released. Contains the claim's last state.
    ClaimReleased(Box<ClaimView>),
    /// The allocation with the generation that the release named had already ended. Contains the claim's last state.
    ClaimAlreadyReleased(Box<ClaimView>),
    /// The claim is confirmed as in use, by this command or an earlier one.
    ClaimConfirmed(Box<ClaimView>),
    /// The claim's lease was renewed.
    ClaimRenewed(Box<ClaimView>),
    /// A block in its grace period was freed early. Contains the allocation's last state.
    AllocationReclaimed(Box<AllocationView>),
    /// An owner's claims were released.
    OwnerReleased(Box<OwnerReleased>),
    /// A reconcile recorded its list of live owners, and released those claims of absent owners that were due.
    Reconciled(Box<Reconciled>),
    /// The claim leases and grace periods that were due were processed.
    Expired(Swept),
    /// The log clock was advanced by a test.
    ClockAdvanced {
        /// The total time by which tests have advanced the log clock since the cluster was bootstrapped.
        advanced_ms: u64,
    },
    /// The cluster's settings were edited, or already had the requested values.
    SettingsEdited(Settings),
    /// A batch was applied, with one result for each operation. A rejected atomic batch yields
    /// [`Rejection::BatchRefused`] instead.
    Batch(Vec<Result<Outcome, Rejection>>),
    /// A token or binding was created.
    CredentialCreated(Box<CredentialView>),
    /// An identical token or binding already existed.
    CredentialRepeated(Box<CredentialView>),
    /// A token or binding was deleted. Contains its last state.
    CredentialDeleted(Box<CredentialView>),
    /// A host's recovery report was recorded. This variant and the following variants were added in version 4.
    HostReported(Name, Box<HostReport>),
    /// The recovery has ended, through this command or an earlier one.
    RecoveryEnded(RecoveryView),
    /// The address plan was changed, would be changed (in a dry run), or already was as requested.
    PlanChanged(Box<PlanChanged>),
    /// A class was created.
    ClassCreated(Box<ClassView>),
    /// An identical class already existed.
    ClassRepeated(Box<ClassView>),
    /// A class was edited, or already had the requested values.
    ClassEdited(Box<ClassView>),
    /// A class was deleted. Contains the class's last state.
    ClassDeleted(Box<ClassView>),
    /// A `KubeSlice` slice was created or updated. Contains the slice's pool after the write, and the outcomes of the
    /// write's releases and claims. Added in version 7.
    SliceWritten(Box<PoolView>, Vec<Outcome>),
}

/// Counts of the allocations that expiry has processed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Swept {
    /// The number of claim leases that were announced as expiring soon.
    pub expiring: u32,
    /// The number of claim leases that expired.
    pub expired: u32,
    /// The number of blocks whose grace period ended.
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
    /// The state version to activate is not the active version plus 1.
    VersionRefused {
        /// The active state version.
        active: u32,
        /// The state version that the command tried to activate.
        asked: u32,
    },
    /// The cluster cannot be formed, because it already has an id.
    AlreadyFormed {
        /// The id that the cluster already has.
        cluster_id: u128,
    },
    /// Fields of the request contradict each other, or the object that they refer to.
    InvalidField(Vec<FieldProblem>),
    /// The tenant does not exist, or is not visible to the caller.
    TenantNotFound {
        /// The name of the tenant that was not found.
        tenant: Name,
    },
    /// The pool does not exist, or is not visible to the caller.
    PoolNotFound {
        /// The tenant in which the pool was looked up.
        tenant: Name,
        /// The name of the pool that was not found.
        pool: Name,
    },
    /// The claim does not exist.
    ClaimNotFound {
        /// The tenant in which the claim was looked up.
        tenant: Name,
        /// The name of the claim that was not found.
        claim: Name,
        /// The last allocation of a claim with this name, if it is still in the history.
        ended: Option<Box<ClaimView>>,
    },
    /// No allocation in the tenant's space has exactly the requested block.
    AllocationNotFound {
        /// The tenant in which the allocation was looked up.
        tenant: Name,
        /// The address space (routing domain) in which the allocation was looked up.
        space: Name,
        /// The requested block.
        cidr: Prefix,
    },
    /// An object with the requested name exists, and differs from the request.
    AlreadyExists {
        /// The kind of the existing object, such as a tenant or a pool.
        kind: ObjectKind,
        /// The name of the existing object.
        name: Name,
        /// The first field that differs, in the API's spelling.
        field: String,
    },
    /// A claim with the requested name exists, and differs from the request.
    ClaimMismatch {
        /// The name of the existing claim.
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
    /// The request's owner differs from the claim's, or only one of the two has an owner.
    NotTheHolder {
        /// The name of the claim whose owner differs from the request's.
        claim: Name,
    },
    /// The block is still allocated, not in a grace period, so it cannot be reclaimed.
    NotReleased {
        /// The allocation that still has the block.
        held: Box<AllocationView>,
    },
    /// The object's revision differs from the one that the caller expects.
    RevisionMismatch {
        /// The expected revision.
        given: u64,
        /// The current revision.
        current: u64,
    },
    /// The request's address family differs from the pool's.
    FamilyMismatch {
        /// The offending field.
        field: String,
        /// The requested family.
        asked: Family,
        /// The pool's family.
        pool: Family,
    },
    /// The requested prefix length is outside the pool's bounds.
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
        /// The gateway address that was refused.
        gateway: Address,
        /// The subnet that should contain the gateway.
        subnet: Prefix,
    },
    /// A block is not private (RFC 1918, RFC 4193), but the pool is for private addresses only.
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
        /// The name of the draining pool.
        pool: Name,
    },
    /// A root pool's CIDR would overlap a CIDR of a root pool in the same tenant and space.
    CidrOverlap {
        /// The requested block.
        cidr: Prefix,
        /// The existing CIDR that overlaps the requested block.
        other: Prefix,
        /// The root pool that has the existing CIDR.
        pool: Name,
    },
    /// The requested block is allocated, wholly or in part.
    AddressTaken {
        /// The requested block.
        cidr: Prefix,
        /// The first conflicting allocation, by address.
        held: Box<AllocationView>,
    },
    /// The command would exceed a quota.
    QuotaExceeded {
        /// The quota's name in the API, such as `claims` or `ipv4Addresses`.
        quota: String,
        /// The quota's limit.
        limit: u128,
        /// The current usage.
        used: u128,
        /// The additional amount requested.
        asked: u128,
    },
    /// The pool cannot be deleted, because it is not empty.
    PoolInUse {
        /// The name of the pool that is not empty.
        pool: Name,
        /// The number of claims in the pool, including released claims in their grace period.
        claims: u64,
        /// The number of the pool's child pools.
        children: u64,
        /// The first ten holders, by address.
        holders: Vec<AllocationView>,
    },
    /// A CIDR cannot be removed from the pool, because it contains allocations.
    CidrInUse {
        /// The name of the pool whose CIDR was to be removed.
        pool: Name,
        /// The CIDR that contains allocations.
        cidr: Prefix,
        /// The first ten holders in the CIDR, by address.
        holders: Vec<AllocationView>,
    },
    /// The tenant cannot be deleted, because it has pools or claims.
    TenantInUse {
        /// The name of the tenant that is not empty.
        tenant: Name,
        /// The number of the tenant's pools.
        pools: u64,
        /// The number of the tenant's claims.
        claims: u64,
    },
    /// No pool that the caller may see matches the selector.
    NoPoolMatches {
        /// The tenant whose pools were searched.
        tenant: Name,
    },
    /// The pool has no free block of the requested prefix length.
    PoolExhausted {
        /// The pool's tenant.
        tenant: Name,
        /// The name of the exhausted pool.
        pool: Name,
        /// The requested prefix length.
        prefix_length: u8,
        /// The total number of free addresses in the pool.
        free: Count,
        /// The prefix length of the pool's largest free block; `None` if nothing is free.
        largest_free_prefix_length: Option<u8>,
        /// Whether the claim was restricted to some ranges of the pool. Even then, `free` and
        /// `largest_free_prefix_length` describe the whole pool.
        within: bool,
        /// The first few addresses that are free, but that the pool skips when it chooses an address.
        #[serde(with = "crate::versioned::v5")]
        skipped: Vec<Address>,
        /// A current or former DHCP range in the ranges that were searched.
        #[serde(with = "crate::versioned::v7")]
        dhcp_range: Option<Box<Range>>,
    },
    /// A reconcile's epoch is older than the last epoch that was accepted for its scope.
    EpochStale {
        /// The requested epoch.
        given: u64,
        /// The last epoch that was accepted for the reconcile's scope.
        current: u64,
    },
    /// A reconcile would release more blocks than its caller expects.
    TooManySuspects {
        /// The number of blocks that would be released.
        count: u64,
        /// The maximum number of blocks that the caller allowed the reconcile to release.
        limit: u64,
    },
    /// A limit on the size of a command or on the number of objects would be exceeded.
    TooMany {
        /// What there are too many of, in the API's spelling.
        what: String,
        /// The number of items or objects that there would be.
        count: u64,
        /// The number of items or objects that is allowed.
        limit: u64,
    },
    /// An atomic batch was rejected because of at least one of its operations.
    BatchRefused {
        /// Index of the first rejected operation.
        failed_index: u32,
        /// One rejection for each operation of the batch. An operation that was not at fault has `NotApplied`.
        reasons: Vec<Rejection>,
    },
    /// The operation was not at fault, but its atomic batch was rejected.
    NotApplied,
    /// The operation is valid by itself, but conflicts with earlier operations of its atomic batch. Added in version 2.
    NotTogether(Clash),
    /// There is no token or binding with the requested name. This variant and the following variants were added in
    /// version 3.
    CredentialNotFound {
        /// Whether a token or a binding was looked up.
        kind: CredentialKind,
        /// The name of the token or binding that was not found.
        name: Name,
    },
    /// The command's credential was revoked before the command was applied.
    CredentialInvalid,
    /// The command's credential does not authorize the command.
    NotPermitted {
        /// The least privileged role that would authorize the command.
        role: Role,
        /// The tenant in which the role is needed; `None` for all tenants.
        tenant: Option<Name>,
    },
    /// The pool is closed after a restore. This variant and the following ones were added in version 4.
    PoolClosed {
        /// The pool's tenant.
        tenant: Name,
        /// The name of the closed pool.
        pool: Name,
    },
    /// The memory alarm is on, and the command would grow the state.
    MemoryFull {
        /// The memory that the state uses.
        used_bytes: u64,
        /// The memory at which the alarm begins.
        limit_bytes: u64,
    },
    /// A change of the address plan is not possible, because of this obstacle.
    PlanBlocked(Box<Obstacle>),
    /// The request uses an alias (a pool's former name) where an alias is not accepted.
    PoolIsAlias {
        /// The alias that the request used.
        alias: Name,
        /// The pools that have the addresses of the alias's former pool.
        pools: Vec<Name>,
        /// Whether the request tried to give the alias to a pool as its new name.
        is_new_name: bool,
    },
    /// A rule of classes forbids the command.
    Class(ClassRefusal),
    /// A pool cannot be deleted while DHCP clients may lease its addresses. Added in version 6.
    PoolHasDhcpRange {
        /// The name of the pool that was to be deleted.
        pool: Name,
        /// A current or former DHCP range of the pool.
        range: Range,
    },
    /// The caller's role is limited to pools, and does not allow the command.
    PoolLimit(Box<PoolLimitRefusal>),
    /// Another pool in the same layer 2 domain has the requested VLAN ID. This variant and the next were added in
    /// version 7.
    VlanTaken {
        /// The requested VLAN ID.
        vlan: u16,
        /// The layer 2 domain.
        domain: Name,
        /// The pool that already has the VLAN ID.
        pool: Name,
    },
    /// All VLAN IDs are taken in the ranges from which the pool chooses its ID.
    VlansExhausted {
        /// The layer 2 domain.
        domain: Name,
        /// The ranges of VLAN IDs that were searched.
        ranges: Vec<VlanRange>,
    },
}

impl From<ClassRefusal> for Rejection {
    fn from(refusal: ClassRefusal) -> Self {
        Self::Class(refusal)
    }
}

/// A conflict between the operations of one atomic batch. Any counts in it describe the state before the batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Clash {
    /// Two operations allocate overlapping blocks.
    Block {
        /// The requested block.
        cidr: Prefix,
        /// The block that the earlier operation allocated.
        taken: Prefix,
        /// The claim that holds the block `taken`, if a claim holds it.
        claim: Option<Name>,
    },
    /// Two different claims have the same name.
    Claim {
        /// The name that both claims have.
        claim: Name,
        /// The first field that differs, in the API's spelling.
        field: String,
    },
    /// Two operations release the same claim.
    Release {
        /// The tenant of the claim that is released twice.
        tenant: Name,
        /// The name of the claim that is released twice.
        claim: Name,
    },
    /// The pool has enough free space for only some of the batch's claims.
    Room {
        /// The pool's tenant.
        tenant: Name,
        /// The name of the pool that has too little free space.
        pool: Name,
        /// The requested prefix length.
        prefix_length: u8,
        /// The number of claims in the batch that need a block from this pool.
        claims: u32,
        /// The total number of free addresses in the pool before the batch.
        free: Count,
        /// The prefix length of the pool's largest free block before the batch; `None` if nothing was free.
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
    /// What is wrong with the field, as a clause for the error message.
    pub problem: String,
    /// Which values the field allows, as a clause for the error message.
    pub allowed: String,
}
