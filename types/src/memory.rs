//! Types for the state's memory usage and for the memory budget that limits it.

use serde::{Deserialize, Serialize};

/// The memory that one voter has for the state: allocations and other objects, and history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryBudget {
    /// The voter's node id.
    pub node: u64,
    /// The number of bytes that the state may use on this voter.
    pub bytes: u64,
}

/// The memory that the state uses. It is computed from the records, so it is the same on every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryUse {
    /// Bytes of everything but history.
    pub objects_bytes: u64,
    /// Bytes of events, ended allocations and replaced values.
    pub history_bytes: u64,
}

impl MemoryBudget {
    /// The memory use of the objects (everything but history) at which the memory alarm is raised.
    pub fn objects_bytes_max(self) -> u64 {
        self.bytes.saturating_sub(self.history_bytes_min())
    }

    /// The memory available for history: what the objects leave, but at least a sixteenth of the budget.
    pub fn history_bytes_max(self, used: MemoryUse) -> u64 {
        let left = self.bytes.saturating_sub(used.objects_bytes);
        left.max(self.history_bytes_min())
    }

    /// Whether the memory alarm is raised.
    pub fn is_full(self, used: MemoryUse) -> bool {
        used.objects_bytes >= self.objects_bytes_max()
    }

    /// The most memory that the claims may take in the result of one batch. The upper bound lets the result fit a
    /// message between nodes.
    pub fn batch_result_bytes_max(self) -> u64 {
        (self.bytes >> 4_u32).clamp(2 << 20_u32, 32 << 20_u32)
    }

    fn history_bytes_min(self) -> u64 {
        self.bytes >> 4_u32
    }
}

impl MemoryUse {
    /// The memory that objects and history use together.
    pub fn total_bytes(self) -> u64 {
        self.objects_bytes.saturating_add(self.history_bytes)
    }
}
