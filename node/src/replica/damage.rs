//! The results of this node's checks of its own state.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use raft_store::codec::VoteRecord;

/// The leadership whose log is known to contain the applied state. Its appends need no check.
#[derive(Debug, Default)]
pub(super) struct LogVerifiedLeader(pub(super) Mutex<Option<VoteRecord>>);

/// The result of the checks of this node's state.
#[derive(Debug, Default)]
pub(super) struct StateCheckResult {
    pub(super) is_damaged: AtomicBool,
    pub(super) damage: Mutex<Option<StateDamage>>,
    pub(super) verified: LogVerifiedLeader,
}

/// Why the state cannot be trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StateDamage {
    /// A record in memory is corrupt.
    CorruptRecord,
    /// Most voters have another state after the same entry.
    DigestMismatch {
        /// The entry.
        index: u64,
        /// This node's digest.
        ours: u128,
        /// The majority's digest.
        theirs: u128,
    },
    /// The state is sound, but the leader lacks entries that it contains (`divergence.rs`).
    Diverged {
        /// The leader.
        leader: u64,
        /// The last entry applied here.
        index: u64,
    },
}

impl fmt::Display for StateDamage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CorruptRecord => f.write_str("a record in memory is corrupt"),
            Self::DigestMismatch {
                index,
                ours,
                theirs,
            } => write!(
                f,
                "after entry {index} its digest is {ours:032x}, and most members have {theirs:032x}"
            ),
            Self::Diverged { leader, index } => write!(
                f,
                "has committed entries that the leader, node {leader}, lacks (up to entry {index})"
            ),
        }
    }
}

impl StateCheckResult {
    /// Whether the state cannot be trusted. Cheap, since every request checks it.
    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Acquire)
    }

    /// The leader that lacks entries of this node, and the last entry applied here.
    pub(super) fn divergence(&self) -> Option<(u64, u64)> {
        match self.damage()? {
            StateDamage::Diverged { leader, index } => Some((leader, index)),
            StateDamage::CorruptRecord | StateDamage::DigestMismatch { .. } => None,
        }
    }

    /// Why.
    pub(super) fn damage(&self) -> Option<StateDamage> {
        *self.damage.lock()
    }

    pub(super) fn set_damage(&self, damage: Option<StateDamage>) {
        *self.damage.lock() = damage;
        self.is_damaged.store(damage.is_some(), Ordering::Release);
        metrics::gauge!("ipam_state_damaged").set(if damage.is_some() { 1.0 } else { 0.0 });
    }
}
