//! This process's memory: its limit, how the limit is divided, and how much is in use.
//!
//! The alarm itself is part of the state (`allocator::memory`). `replica::memory` connects the two.

mod cgroup;
mod limit;
mod size;

pub use limit::{Limit, LimitSource, resident_bytes};
pub use size::{ByteSize, InvalidSize};

const MIB: u64 = 1 << 20;

/// The smallest limit that fits all [`Shares`]. An idle node already takes up to 80 MiB.
pub const LIMIT_BYTES_MIN: u64 = 128 * MIB;
/// Thread stacks, connections, the log's buffers and the allocator's slack.
const PROCESS_OVERHEAD_BYTES: u64 = 96 * MIB;

/// How a limit is divided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shares {
    /// The budget for the state. It fits twice: a node holds two states while it installs a snapshot, and two versions of each
    /// page that changes while it writes one.
    pub state_bytes: u64,
    /// Recent entries of the log.
    pub log_cache_bytes: u64,
    /// sled's cache.
    pub checkpoint_bytes: u64,
    /// Bodies of the requests in progress. Parsed and answered, a body takes several times its size.
    pub bodies_bytes: u64,
    /// Responses that are being built or sent.
    pub responses_bytes: u64,
}

impl Shares {
    /// The shares of a limit. The caches, the bodies and the responses come out of the fixed part and an eighth of the limit.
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

    /// Even a tiny node holds a small state.
    pub fn state_bytes_min(limit_bytes: u64) -> u64 {
        limit_bytes / 16
    }
}

/// The smaller of a default and a share.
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
