//! The entries of the Raft log and the commands that they contain.
//!
//! A command's fields are parsed types, so its syntax is valid by construction. `apply` performs all checks that depend
//! on the state.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::access::{CredentialKind, CredentialSpec, PresentedCredential, TokenHash};
use super::cascade::PoolCascade;
use super::class::{ClassEdit, ClassSpec};
use super::edit::{ClaimEdit, PoolEdit, TenantEdit};
use super::name::Name;
use super::owners::OwnerRelease;
use super::plan::PlanChange;
use super::reconcile::Reconcile;
use super::recovery::RecoveryReport;
use super::settings::SettingsEdit;
use super::slice::SliceWrite;

pub use super::claim::{
    AllocationReclaim, ClaimConfirm, ClaimFrom, ClaimGrow, ClaimHandover, ClaimMove, ClaimRelease,
    ClaimRename, ClaimRenew, ClaimSpec, ClassChoice, ExportedMarks, ExportedStatus, NodeBlock,
    Placement, RANGES_PER_CLAIM_MAX,
};
pub use super::former::{FormerAddresses, FormerUse};
pub use super::manager::Manager;
pub use super::pool::{
    Alias, ChildBlock, DhcpRange, EndReservations, Exclusion, ExclusionKind, ExportedCidr, Gateway,
    Inherited, PRIORITY_DEFAULT, PRIORITY_MAX, PoolCidr, PoolRef, PoolSource, SPACE_DEFAULT,
    Sharing, Strategy,
};
pub use super::pool_spec::PoolSpec;
pub use super::range::Range;
pub use super::selector::PoolSelector;
pub use super::tenant::{Quota, TenantSpec};

/// Maximum number of commands per entry.
pub const ENTRY_COMMANDS_MAX: usize = 1_024;
/// Maximum number of operations per batch.
pub const BATCH_OPERATIONS_MAX: usize = 1_000;
/// Maximum number of allocations that one [`Command::Expire`] processes.
pub const EXPIRE_HOLDS_MAX: u32 = 1_000;

/// The position of an entry in the Raft log: the term and leader that appended the entry, and its index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Term of the leader that appended the entry.
    pub term: u64,
    /// The node id of the leader that appended the entry.
    pub node: u64,
    /// Index in the log.
    pub index: u64,
}

/// One entry of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The leader's timestamps.
    pub stamp: Stamp,
    /// The commands, in order; at most [`ENTRY_COMMANDS_MAX`].
    pub commands: Vec<Envelope>,
}

/// The timestamps that the proposing leader puts on an entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// Term of the leadership for which the entry was stamped.
    pub clock_term: u64,
    /// The node id of the leader of `clock_term`.
    pub clock_node: u64,
    /// The milliseconds in which the stamping leader could commit since its election, by its monotonic clock.
    pub mono_ms: u64,
    /// Wall time in milliseconds since the Unix epoch: the lower median of a quorum's clocks. `None` if no quorum of
    /// readings was available.
    pub wall_ms: Option<u64>,
}

/// A command with its sender.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The authenticated subject that sent the command; empty while access control is off.
    pub actor: Box<str>,
    /// Where the command came from, such as the client's address; may be empty.
    pub source: Box<str>,
    /// The command.
    pub command: Command,
    /// The sender's credential; `None` while access control is off, and for the nodes' own commands.
    #[serde(with = "crate::versioned::v3")]
    pub credential: Option<PresentedCredential>,
}

impl Envelope {
    /// Wraps a command that a node issues itself, without a sender or credential.
    pub fn of_node(command: Command) -> Self {
        Self {
            actor: Box::default(),
            source: Box::default(),
            command,
            credential: None,
        }
    }
}

/// A command of the state machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Advances the log clock, and does nothing else.
    Tick,
    /// The first command of a new cluster. It sets the cluster id, which the bootstrapping node generates.
    Form {
        /// The new cluster's id: 128 random bits.
        cluster_id: u128,
    },
    /// Activates the next state version, which must be the active one plus 1.
    ActivateVersion {
        /// The version to activate.
        version: u32,
    },
    /// Creates a tenant.
    TenantCreate(Box<TenantSpec>),
    /// Deletes an empty tenant.
    TenantDelete {
        /// The name of the tenant to delete.
        tenant: Name,
    },
    /// Edits a tenant.
    TenantEdit(Box<TenantEdit>),
    /// Creates a root or child pool.
    PoolCreate(Box<PoolSpec>),
    /// Deletes an empty pool.
    PoolDelete {
        /// The pool's tenant.
        tenant: Name,
        /// The name of the pool to delete.
        pool: Name,
        /// If set, the command is rejected unless the pool has this revision.
        if_revision: Option<u64>,
    },
    /// Deletes a pool with its claims and child pools.
    PoolCascade(PoolCascade),
    /// Edits a pool. Existing claims keep their addresses.
    PoolEdit(Box<PoolEdit>),
    /// Edits a claim's mutable fields.
    ClaimEdit(Box<ClaimEdit>),
    /// Creates a claim, which allocates a block.
    ClaimCreate(Box<ClaimSpec>),
    /// Releases a claim.
    ClaimRelease(ClaimRelease),
    /// Confirms that the holder uses its block.
    ClaimConfirm(ClaimConfirm),
    /// Restarts a claim's lease from now.
    ClaimRenew(ClaimRenew),
    /// Ends the grace period of a released block early.
    AllocationReclaim(AllocationReclaim),
    /// Releases an owner's claims, or a list of allocations.
    OwnerRelease(Box<OwnerRelease>),
    /// Declares which owners in a scope still exist, and releases the claims of the scope's other owners.
    OwnersReconcile(Box<Reconcile>),
    /// Processes the claim leases, expiry warnings and grace periods that are due, earliest first. The next `Expire`
    /// command continues with any that remain.
    Expire {
        /// Maximum number of allocations to process, capped at [`EXPIRE_HOLDS_MAX`].
        holds_max: u32,
    },
    /// Advances the log clock, for tests. The state permanently records that this happened.
    ClockAdvance {
        /// How far to advance the log clock, in milliseconds.
        ms: u64,
    },
    /// Edits the cluster's settings.
    SettingsEdit(SettingsEdit),
    /// Creates and releases several claims of one tenant.
    Batch {
        /// The tenant of all operations.
        tenant: Name,
        /// If true, all operations are applied as one revision, or none is. Otherwise each is applied separately, in
        /// order.
        atomic: bool,
        /// The batch's operations; at most [`BATCH_OPERATIONS_MAX`].
        operations: Vec<Operation>,
    },
    /// A change that applies only at an expected revision. Added in version 2.
    IfRevision {
        /// The command is rejected unless the object has this revision.
        revision: u64,
        /// The change to apply if the object has `revision`.
        change: Conditional,
    },
    /// Creates a token or a binding. This variant and the following variants were added in version 3.
    CredentialCreate(Box<CredentialSpec>),
    /// Revokes a token, or removes a binding.
    CredentialDelete {
        /// Whether a token or a binding is deleted.
        kind: CredentialKind,
        /// The name of the token or binding.
        name: Name,
    },
    /// Enables access control, and creates the first admin token.
    AccessBegin {
        /// The token's hash.
        hash: TokenHash,
    },
    /// Creates another admin token, for a cluster whose admin tokens are all lost.
    AccessRecover {
        /// The token's hash.
        hash: TokenHash,
    },
    /// Records when credentials were last used.
    CredentialsUsed {
        /// Pairs of credential id and wall time. The sending node bounds their number.
        uses: Vec<(u64, u64)>,
    },
    /// Creates a pool that is in use and that the restored backup lacks. This variant and the following ones were added
    /// in version 4.
    PoolRecover(Box<PoolSpec>),
    /// Opens a pool that a restore closed.
    PoolOpen {
        /// The pool's tenant.
        tenant: Name,
        /// The name of the pool to open.
        pool: Name,
    },
    /// Records that a host has recovered its addresses.
    RecoveryReport(Box<RecoveryReport>),
    /// Opens all closed pools and ends the recovery.
    RecoveryEnd,
    /// Sets the state's wall time back to this entry's timestamp, if the state is ahead, and corrects the timestamps in
    /// the history.
    TimeCorrect,
    /// Records how much memory a voter has for the state. The smallest budget decides when the memory alarm begins.
    MemoryBudget {
        /// The voter's node id.
        node: u64,
        /// The voter's memory budget for the state; `None` for a node that is no longer a voter.
        bytes: Option<u64>,
    },
    /// Resizes, splits, merges, moves, inserts or renames pools. Claims keep their blocks and generations.
    PlanChange(Box<PlanChange>),
    /// Deletes an alias (a former name of pools), so that the name can be used again.
    AliasDelete {
        /// The alias's tenant.
        tenant: Name,
        /// The alias to delete.
        alias: Name,
    },
    /// Widens a claim's block in place.
    ClaimGrow(ClaimGrow),
    /// Gives a claim to another owner.
    ClaimHandover(ClaimHandover),
    /// Creates a class.
    ClassCreate(Box<ClassSpec>),
    /// Edits a class. Existing pools and claims stay as they are.
    ClassEdit(Box<ClassEdit>),
    /// Deletes a class that nothing uses.
    ClassDelete {
        /// The class's tenant.
        tenant: Name,
        /// The name of the class to delete.
        class: Name,
        /// If set, the command is rejected unless the class has this revision.
        if_revision: Option<u64>,
    },
    /// Gives a claim another name. This variant and the following ones were added in version 5.
    ClaimRename(Box<ClaimRename>),
    /// Gives a claim another block. For a while, no other holder can get the old block.
    ClaimMove(Box<ClaimMove>),
    /// Creates, changes or deletes the pool of a `KubeSlice` slice, together with the claims of the slice's clusters.
    /// Added in version 7.
    SliceWrite(Box<SliceWrite>),
}

impl Command {
    /// Makes the command conditional on its object's revision. Commands that do not support this are returned
    /// unchanged.
    #[must_use]
    pub fn if_revision(self, revision: Option<u64>) -> Self {
        let Some(revision) = revision else {
            return self;
        };
        let change = match self {
            Self::TenantEdit(edit) => Conditional::TenantEdit(edit),
            Self::TenantDelete { tenant } => Conditional::TenantDelete(tenant),
            Self::ClaimEdit(edit) => Conditional::ClaimEdit(edit),
            Self::ClaimRelease(release) => Conditional::ClaimRelease(release),
            other => return other,
        };
        Self::IfRevision { revision, change }
    }
}

/// A command that has no revision field of its own, for use in [`Command::IfRevision`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Conditional {
    /// Edits a tenant.
    TenantEdit(Box<TenantEdit>),
    /// Deletes an empty tenant.
    TenantDelete(Name),
    /// Edits a claim.
    ClaimEdit(Box<ClaimEdit>),
    /// Releases a claim.
    ClaimRelease(ClaimRelease),
}

/// One operation of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Creates a claim.
    CreateClaim(Box<ClaimSpec>),
    /// Releases a claim. An allocation that has already ended counts as a success.
    ReleaseClaim(ClaimRelease),
}
