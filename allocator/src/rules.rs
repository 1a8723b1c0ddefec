//! What each version of the state changed: the one place that says so.
//!
//! | version | what it changed |
//! |---|---|
//! | 1 | The first released one. |
//! | 2 | `Rule::OpenFieldsMatch`, `Rule::GatewaysStay`, `Rule::RefusalsTellWhatWas`. A claim may state that it is no reservation. Any command may depend on a revision. The state knows since when a version counts. |
//! | 3 | Access control: `Command::CredentialCreate` and those behind it. A command carries the pass that let it in. Claims from the blocks of a machine; child pools that go back when they are empty. |
//! | 4 | Recovery after a restore: closed pools and recovery claims. `Rule::NodeRoleListsFields`, `Rule::RecoveryTokenOnce`. `Rule::WallTimeIsCorrected`. The memory alarm, and `Rule::HistoryCountsMemory`. |
//!
//! A version is switched on by an entry of the log, so that every node changes over at the same command, and a log that is
//! applied again is decided as it was then. Until that entry nothing that is stored or sent differs from the version before.
//!
//! To change a rule, add a `Rule` and ask [`State::follows`](crate::State) for it. To add a field, see [`crate::versioned`].
//! To add a command, have [`Command::versioned`] tell its version. A version is open to
//! further changes until a program that knows it was released.

use crate::types::{Command, Operation, PoolChange};

/// The version of a state before the first entry.
pub const FIRST: u32 = 1;
/// The newest version that this program knows.
pub const NEWEST: u32 = 4;

/// A rule that did not count from the beginning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    /// A repeated claim is compared by what the request states, with what the claim has. Before, all fields were compared
    /// with those of the first request, so that leaving one open was a difference, too.
    OpenFieldsMatch,
    /// An edit of a pool moves no gateway by itself, and what was withheld as a gateway, network or broadcast address
    /// becomes an exclusion. Before, gateways were counted anew, and the former ones were free.
    GatewaysStay,
    /// The refusal of an atomic batch tells of the state before it. Before, it told of what its first operations had done,
    /// which was taken back.
    RefusalsTellWhatWas,
    /// The role `node` may set only the fields in `state::access::node_role`, and may name a pool that is shared with its tenant.
    /// Before, it could set any field, `sharedWith` included, and reached shared pools only by selector.
    NodeRoleListsFields,
    /// A recovery token is accepted once. Before, a second copy of its file revived it after its revocation.
    RecoveryTokenOnce,
    /// Wall time that ran ahead is set back, and the history is redated. Before, it stood still until the clocks caught up,
    /// and a wrong date purged tokens that had not expired.
    WallTimeIsCorrected,
    /// The bound on the bytes of history counts their memory. Before, it counted a little more than half of it.
    HistoryCountsMemory,
}

impl Rule {
    /// The version that brought it.
    pub(crate) const fn since(self) -> u32 {
        match self {
            Self::OpenFieldsMatch | Self::GatewaysStay | Self::RefusalsTellWhatWas => 2,
            Self::NodeRoleListsFields
            | Self::RecoveryTokenOnce
            | Self::WallTimeIsCorrected
            | Self::HistoryCountsMemory => 4,
        }
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
impl Command {
    /// The first version of the state that has this command; a field of it may need a later one.
    pub fn since(&self) -> u32 {
        match self {
            // What does not know a version must not get past its beginning.
            Self::ActivateVersion { version } => *version,
            Self::IfRevision { .. } => 2,
            Self::CredentialCreate(_)
            | Self::CredentialDelete { .. }
            | Self::AccessBegin { .. }
            | Self::AccessRecover { .. }
            | Self::CredentialsUsed { .. } => 3,
            Self::PoolRecover(_)
            | Self::PoolOpen { .. }
            | Self::RecoveryReport(_)
            | Self::TimeCorrect
            | Self::MemoryBudget { .. }
            | Self::RecoveryEnd => 4,
            Self::PoolEdit(edit) => edit
                .changes
                .iter()
                .map(PoolChange::since)
                .max()
                .unwrap_or(FIRST),
            Self::Tick
            | Self::Form { .. }
            | Self::TenantCreate(_)
            | Self::TenantDelete { .. }
            | Self::TenantEdit(_)
            | Self::PoolCreate(_)
            | Self::PoolDelete { .. }
            | Self::PoolCascade(_)
            | Self::ClaimEdit(_)
            | Self::ClaimCreate(_)
            | Self::ClaimRelease(_)
            | Self::ClaimConfirm(_)
            | Self::ClaimRenew(_)
            | Self::AllocationReclaim(_)
            | Self::OwnerRelease(_)
            | Self::OwnersReconcile(_)
            | Self::Expire { .. }
            | Self::ClockAdvance { .. }
            | Self::SettingsEdit(_)
            | Self::Batch { .. } => FIRST,
        }
    }

    /// Takes out what only refines a command, as far as a version of the state has no place for it. What cannot be left
    /// out stays.
    pub fn fit(&mut self, version: u32) {
        if version >= 2 {
            return;
        }
        if let Self::ClaimCreate(spec) = self {
            spec.ordinary = false;
        } else if let Self::Batch { operations, .. } = self {
            for operation in operations {
                if let Operation::CreateClaim(spec) = operation {
                    spec.ordinary = false;
                }
            }
        }
    }
}
