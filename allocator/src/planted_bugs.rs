//! Deliberate bugs that tests can enable, to prove that the simulation and the checkers detect them.
//!
//! They are compiled only with the `planted-bugs` feature and debug assertions, so never into a release build, and each
//! is off until it is selected. In every other build [`planted`] is the constant `false`.

use core::sync::atomic::Ordering::SeqCst;
use core::sync::atomic::{AtomicU32, AtomicUsize};

const HAS_PLANTED_BUGS: bool = cfg!(all(feature = "planted-bugs", debug_assertions));

/// The index of the enabled bug; out of range if there is none.
static ENABLED_BUG_INDEX: AtomicUsize = AtomicUsize::new(usize::MAX);
/// The index of the versioned rule that takes its other branch; out of range if there is none.
static SWITCHED_RULE_INDEX: AtomicUsize = AtomicUsize::new(usize::MAX);
/// The state version in which it does so.
static SWITCHED_RULE_VERSION: AtomicU32 = AtomicU32::new(0);

macro_rules! bugs {
    ($($(#[doc = $doc:literal])+ $bug:ident => $name:literal,)+) => {
        /// A bug that can be planted.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Bug {
            $($(#[doc = $doc])+ $bug,)+
        }

        impl Bug {
            /// All of them.
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$bug),+];

            /// The bug's name.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$bug => $name,)+
                }
            }
        }
    };
}

bugs! {
    /// Entries are acknowledged when they are written, before they are synced.
    AcknowledgedBeforeSync => "acknowledged-before-sync",
    /// A vote is sent to the candidate before it is synced.
    VoteNotSynced => "vote-not-synced",
    /// The log does not report which entries were purged.
    PurgedForgotten => "purged-forgotten",
    /// The first entry after a start is applied twice.
    AppliedTwice => "applied-twice",
    /// The last command of an entry is answered but not applied.
    LastCommandSkipped => "last-command-skipped",
    /// Leases and grace periods end one tick early.
    EndedATickEarly => "ended-a-tick-early",
    /// Leaders measure time by their wall clocks.
    WallClockForExpiry => "wall-clock-for-expiry",
    /// A state that is read from a snapshot or checkpoint has lost the end of one lease.
    LeaseForgotten => "lease-forgotten",
    /// A checkpoint records a last log index that is one too low.
    CheckpointSplit => "checkpoint-split",
    /// A linearizable read skips the quorum check.
    ReadWithoutIndex => "read-without-index",
    /// A group of log records is accepted despite bad checksums.
    BadChecksumAccepted => "bad-checksum-accepted",
    /// A follower's reply to one append counts for all that are in flight.
    WindowAcknowledgedEarly => "window-acknowledged-early",
    /// A heartbeat counts as acknowledged when it is sent.
    HeartbeatNotAwaited => "heartbeat-not-awaited",
    /// A leader that cannot reach a quorum keeps sending appends.
    CutOffLeaderSends => "cut-off-leader-sends",
    /// Time that was stamped in an earlier term is counted too.
    TimeCountedTwice => "time-counted-twice",
    /// The log clock counts the time in which the leader cannot commit.
    OutageCounted => "outage-counted",
    /// A forwarded command whose outcome is unknown is proposed again.
    ForwardedTwice => "forwarded-twice",
    /// A node that lost its data directory votes as its former member.
    WipedMemberVotes => "wiped-member-votes",
    /// Editing a pool gives one of its claims a new allocation.
    RenumberedOnEdit => "renumbered-on-edit",
    /// A restore leaves the pools open.
    RestoredPoolOpen => "restored-pool-open",
    /// The state machine accepts a command whose token was revoked.
    RevokedTokenAccepted => "revoked-token-accepted",
    /// A gateway is not reserved in the child pool that contains it.
    GatewayFreeInChild => "gateway-free-in-child",
    /// A change of the plan forgets the gateways that hosts still use.
    FormerGatewayForgotten => "former-gateway-forgotten",
    /// An imported pool inherits its subnets and gateways instead of getting the exported ones.
    ImportedPoolInherits => "imported-pool-inherits",
    /// An imported block in its grace period gets no deadline.
    ImportedGraceEndless => "imported-grace-endless",
    /// Storage refuses a page above 16 MiB, and no command is refused for the size of a record.
    LargePagesAreRefused => "large-pages-are-refused",
    /// A page continues after the last key in the current order, whatever has been renamed or has ended since.
    PagesIgnoreMoves => "pages-ignore-moves",
}

/// Whether a bug is in effect.
#[inline]
pub fn planted(bug: Bug) -> bool {
    HAS_PLANTED_BUGS && Bug::ALL.get(ENABLED_BUG_INDEX.load(SeqCst)) == Some(&bug)
}

/// Enables one bug, or none, in the whole process. Returns whether this build has planted bugs.
pub fn choose(bug: Option<Bug>) -> bool {
    let position = Bug::ALL.iter().position(|known| Some(*known) == bug);
    ENABLED_BUG_INDEX.store(position.unwrap_or(usize::MAX), SeqCst);
    SWITCHED_RULE_INDEX.store(usize::MAX, SeqCst);
    HAS_PLANTED_BUGS
}

pub(crate) fn switch_rule(index: usize, version: u32) {
    SWITCHED_RULE_INDEX.store(index, SeqCst);
    SWITCHED_RULE_VERSION.store(version, SeqCst);
}

#[inline]
pub(crate) fn is_rule_switched(index: usize, version: u32) -> bool {
    HAS_PLANTED_BUGS
        && SWITCHED_RULE_INDEX.load(SeqCst) == index
        && SWITCHED_RULE_VERSION.load(SeqCst) == version
}
