//! This process's memory: its limit, how the limit is divided, and how much is in use.
//!
//! The memory alarm is part of the replicated state (`allocator::memory`). `replica::memory` connects it to this
//! module.

mod cgroup;
mod limit;

pub use limit::{Limit, LimitSource, resident_bytes};

const MIB: u64 = 1 << 20;

/// The smallest limit that fits all [`Shares`]. An idle node already takes up to 80 MiB.
pub const LIMIT_BYTES_MIN: u64 = 128 * MIB;
/// The fixed memory allowance for thread stacks, connections, the log's buffers and the memory allocator's slack.
const PROCESS_OVERHEAD_BYTES: u64 = 96 * MIB;

/// How a node's memory limit is divided among its state, caches, requests and responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shares {
    /// The memory budget for the state. The limit leaves room for twice this amount: a node holds two states while it
    /// installs a snapshot, and two versions of each page that changes while it writes a snapshot.
    pub state_bytes: u64,
    /// The memory budget for the cache of recent Raft log entries.
    pub log_cache_bytes: u64,
    /// The memory budget for the cache of sled, which stores the checkpoint.
    pub checkpoint_bytes: u64,
    /// The memory budget for the bodies of requests in progress. Parsing and answering a body takes several times its
    /// size.
    pub bodies_bytes: u64,
    /// The memory budget for responses that are being built or sent.
    pub responses_bytes: u64,
}

impl Shares {
    /// Divides a memory limit into shares. `PROCESS_OVERHEAD_BYTES` and an eighth of the limit are set aside, also for
    /// the caches, bodies and responses. The state gets half of the rest.
    pub fn of(limit_bytes: u64) -> Self {
        let left = limit_bytes.saturating_sub(PROCESS_OVERHEAD_BYTES + limit_bytes / 8);
        Self {
            state_bytes: (left / 2).max(Self::state_bytes_min(limit_bytes)),
            log_cache_bytes: limit_bytes / 32,
            checkpoint_bytes: limit_bytes / 32,
            bodies_bytes: (limit_bytes / 64).max(2 * MIB),
            responses_bytes: limit_bytes / 16 + (limit_bytes / 16).min(16 * MIB),
        }
    }

    /// The smallest budget for the state, so that even a node with very little memory can hold a small state.
    pub fn state_bytes_min(limit_bytes: u64) -> u64 {
        limit_bytes / 16
    }
}

/// Returns the size `default`, capped at the memory budget `share_bytes`.
pub fn at_most(default: usize, share_bytes: u64) -> usize {
    usize::try_from(share_bytes).map_or(default, |share| share.min(default))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_budgets_match_the_docs() {
        let budgets =
            [64, 256, 384, 1_024, 4_096].map(|mib| Shares::of(mib * MIB).state_bytes / MIB);
        assert_eq!(budgets, [4, 64, 120, 400, 1_744]);
        let responses =
            [128, 256, 384, 1_024].map(|mib| Shares::of(mib * MIB).responses_bytes / MIB);
        assert_eq!(responses, [16, 32, 40, 80]);
    }
}
