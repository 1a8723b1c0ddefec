//! The results of this node's checks of its own state.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use raft_store::codec::VoteRecord;

/// The Raft vote of the leader whose log is known to contain this node's applied entries. That leader's appends need no
/// check for divergence.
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
    /// Most voters have a different state digest than this node after the same log entry.
    DigestMismatch {
        /// The log index of the entry after which the digests were compared.
        index: u64,
        /// This node's digest.
        ours: u128,
        /// The majority's digest.
        theirs: u128,
    },
    /// This node's state is intact, but includes entries that the leader lacks (see `divergence.rs`).
    Diverged {
        /// The id of the leader that lacks the entries.
        leader: u64,
        /// The log index of the last entry that this node applied.
        index: u64,
    },
    /// This node's state is that of a cluster which it formed by mistake (see `second_cluster.rs`). No rebuild ends this.
    SecondCluster,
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
            Self::SecondCluster => f.write_str(
                "has formed a second cluster, although the leader of another cluster has it as a member",
            ),
        }
    }
}

impl StateCheckResult {
    /// Whether the state cannot be trusted. Cheap, since every request checks it.
    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Acquire)
    }

    /// If this node has diverged from the leader, returns that leader's id and the index of the last entry that this
    /// node applied.
    pub(super) fn divergence(&self) -> Option<(u64, u64)> {
        match self.damage()? {
            StateDamage::Diverged { leader, index } => Some((leader, index)),
            StateDamage::CorruptRecord
            | StateDamage::DigestMismatch { .. }
            | StateDamage::SecondCluster => None,
        }
    }

    /// Whether this node has stopped because it formed a second cluster.
    pub(super) fn is_second_cluster(&self) -> bool {
        self.is_damaged() && self.damage() == Some(StateDamage::SecondCluster)
    }

    /// Why this node's state cannot be trusted; `None` if no damage was found.
    pub(super) fn damage(&self) -> Option<StateDamage> {
        *self.damage.lock()
    }

    pub(super) fn set_damage(&self, damage: Option<StateDamage>) {
        let mut current = self.damage.lock();
        if *current == Some(StateDamage::SecondCluster) {
            return;
        }
        *current = damage;
        self.is_damaged.store(damage.is_some(), Ordering::Release);
        metrics::gauge!("ipam_state_damaged").set(if damage.is_some() { 1.0 } else { 0.0 });
    }
}
