//! The memory of the state, and of the views that it returns.

pub use ipam_types::memory::{MemoryBudget, MemoryUse};

/// A page of a list or a watch ends when its items have this many [`ViewBytes`].
pub const PAGE_VIEW_BYTES: u64 = 128 << 10;

/// A view whose size depends on what users have stored. Responses with many views are bounded by this size.
pub trait ViewBytes {
    /// An estimate of the memory of its metadata and its network configuration.
    fn view_bytes(&self) -> u64 {
        0
    }
}
