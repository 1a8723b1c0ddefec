//! The entries of the Raft log and the commands that they contain.
//!
//! A command's fields are parsed types, so its syntax is valid by construction. `apply` performs all checks that depend
//! on the state.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::access::{CredentialKind, CredentialSpec, PresentedCredential, TokenHash};
use super::cascade::PoolCascade;
use super::edit::{ClaimEdit, PoolEdit, TenantEdit};
use super::name::Name;
use super::owners::OwnerRelease;
use super::reconcile::Reconcile;
use super::recovery::RecoveryReport;
use super::settings::SettingsEdit;

pub use super::claim::{
    AllocationReclaim, ClaimConfirm, ClaimFrom, ClaimRelease, ClaimRenew, ClaimSpec, NodeBlock,
    Range,
};
pub use super::pool::{
    ChildBlock, Exclusion, Gateway, PRIORITY_DEFAULT, PRIORITY_MAX, PoolCidr, PoolRef, PoolSource,
    PoolSpec, SPACE_DEFAULT, Sharing, Strategy,
};
pub use super::selector::PoolSelector;
pub use super::tenant::{Quota, TenantSpec};

/// Most commands in one entry.
pub const ENTRY_COMMANDS_MAX: usize = 1_024;
/// Most operations in one batch.
pub const BATCH_OPERATIONS_MAX: usize = 1_000;
/// Most holds that one [`Command::Expire`] ends or tells of.
pub const EXPIRE_HOLDS_MAX: u32 = 1_000;

/// Where in the log an entry stands: the leadership that appended it, and its index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Term of the leader that appended the entry.
    pub term: u64,
    /// Id of that leader.
    pub node: u64,
    /// Index in the log.
    pub index: u64,
}

/// One entry of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The times that the leader put on it.
    pub stamp: Stamp,
    /// The commands, in order; at most [`ENTRY_COMMANDS_MAX`].
    pub commands: Vec<Envelope>,
}

/// The time that has passed, as the proposing leader measured it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// Term of the leadership for which the entry was stamped.
    pub clock_term: u64,
    /// The leader of that term.
    pub clock_node: u64,
    /// Milliseconds of that leader's monotonic clock since it took office.
    pub mono_ms: u64,
    /// Wall time for people: milliseconds since the Unix epoch, the lower median of a quorum;
    /// `None` where no quorum of readings was at hand.
    pub wall_ms: Option<u64>,
}

/// A command and who sent it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The subject that sent it; empty while access control is off.
    pub actor: Box<str>,
    /// Where it came from, such as the client's address; may be empty.
    pub source: Box<str>,
    /// What is asked.
    pub command: Command,
    /// What let it in; `None` while access control is off, and for what nodes ask by themselves.
    #[serde(with = "crate::versioned::v3")]
    pub credential: Option<PresentedCredential>,
}

impl Envelope {
    /// A command of a node itself.
    pub fn of_node(command: Command) -> Self {
        Self {
            actor: Box::default(),
            source: Box::default(),
            command,
            credential: None,
        }
    }
}

/// What can be asked of the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Nothing but the passing of time.
    Tick,
    /// The first command of a new cluster: its id, drawn by the node that formed it.
    Form {
        /// 128 random bits.
        cluster_id: u128,
    },
    /// Switches to the next version of formats and rules; refused unless it is the active one plus 1.
    ActivateVersion {
        /// The version to activate.
        version: u32,
    },
    /// Makes a tenant.
    TenantCreate(Box<TenantSpec>),
    /// Removes an empty tenant.
    TenantDelete {
        /// Its name.
        tenant: Name,
    },
    /// Edits a tenant.
    TenantEdit(Box<TenantEdit>),
    /// Makes a root or child pool.
    PoolCreate(Box<PoolSpec>),
    /// Removes a pool that holds nothing.
    PoolDelete {
        /// Its tenant.
        tenant: Name,
        /// Its name.
        pool: Name,
        /// Refused unless the pool's own revision is this one.
        if_revision: Option<u64>,
    },
    /// Removes a pool with what is under it.
    PoolCascade(PoolCascade),
    /// Edits a pool. Nobody is renumbered.
    PoolEdit(Box<PoolEdit>),
    /// Edits what a claim says of itself.
    ClaimEdit(Box<ClaimEdit>),
    /// Takes a block.
    ClaimCreate(Box<ClaimSpec>),
    /// Gives a block back.
    ClaimRelease(ClaimRelease),
    /// Tells that the holder uses its block.
    ClaimConfirm(ClaimConfirm),
    /// Begins a claim's lease anew, from now.
    ClaimRenew(ClaimRenew),
    /// Ends the grace of a released block before its time.
    AllocationReclaim(AllocationReclaim),
    /// Gives back what an owner holds, or some holdings.
    OwnerRelease(Box<OwnerRelease>),
    /// Declares who is there, and gives back what others hold.
    OwnersReconcile(Box<Reconcile>),
    /// Does what the log's clock says is due: leases that are over, or soon will be, and blocks whose
    /// grace is over. The earliest first; what is left is done by the next one.
    Expire {
        /// At most so many holds, and never more than [`EXPIRE_HOLDS_MAX`].
        holds_max: u32,
    },
    /// Moves the log's clock forward, for tests; the state shows it for ever.
    ClockAdvance {
        /// By so many milliseconds.
        ms: u64,
    },
    /// Edits the cluster's settings.
    SettingsEdit(SettingsEdit),
    /// Several claims and releases of one tenant.
    Batch {
        /// The tenant of all operations.
        tenant: Name,
        /// All or none, as one revision; otherwise each on its own, in order.
        atomic: bool,
        /// At most [`BATCH_OPERATIONS_MAX`].
        operations: Vec<Operation>,
    },
    /// A change of something only as it was seen. Since version 2.
    IfRevision {
        /// Refused unless the revision of what is changed is this one.
        revision: u64,
        /// The change.
        change: Conditional,
    },
    /// Makes a token or a binding. This and what follows: since version 3.
    CredentialCreate(Box<CredentialSpec>),
    /// Revokes a token, or removes a binding.
    CredentialDelete {
        /// Which of the two.
        kind: CredentialKind,
        /// Its name.
        name: Name,
    },
    /// Lets in only those who have a pass, from now on. The first one is an administrator's token.
    AccessBegin {
        /// Its hash.
        hash: TokenHash,
    },
    /// Makes another administrator's token, for a cluster in which nobody has one any more.
    AccessRecover {
        /// Its hash.
        hash: TokenHash,
    },
    /// Notes when passes were last used: their numbers, with wall times.
    CredentialsUsed {
        /// At most as many as nodes gather.
        uses: Vec<(u64, u64)>,
    },
    /// Creates a pool that is in use and that the restored backup lacks. This and what follows: since version 4.
    PoolRecover(Box<PoolSpec>),
    /// Opens a pool that a restore closed.
    PoolOpen {
        /// Its tenant.
        tenant: Name,
        /// Its name.
        pool: Name,
    },
    /// Records that a host has recovered its addresses.
    RecoveryReport(Box<RecoveryReport>),
    /// Opens all closed pools and ends the recovery.
    RecoveryEnd,
    /// Sets wall time back to the stamp of this entry, if it is ahead, and redates the history.
    TimeCorrect,
    /// Records how much memory a voter has for the state. The smallest budget decides when the memory alarm begins.
    MemoryBudget {
        /// The voter.
        node: u64,
        /// Its budget; `None` for a node that is no longer a voter.
        bytes: Option<u64>,
    },
}

impl Command {
    /// The same, done only where what it changes has that revision. Commands that cannot depend on one stay as they are.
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

/// A change whose own fields have no place for a revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Conditional {
    /// Edits a tenant.
    TenantEdit(Box<TenantEdit>),
    /// Removes an empty tenant.
    TenantDelete(Name),
    /// Edits a claim.
    ClaimEdit(Box<ClaimEdit>),
    /// Gives a block back.
    ClaimRelease(ClaimRelease),
}

/// One operation of a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Takes a block.
    CreateClaim(Box<ClaimSpec>),
    /// Gives a block back; one that has already ended counts as done.
    ReleaseClaim(ClaimRelease),
}

// Names of 0.2.0, which programs that use `ipam-client` may still have.
#[doc(hidden)]
pub use Conditional as Guarded;
