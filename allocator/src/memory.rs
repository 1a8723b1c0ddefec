//! Types that measure the memory of the state, and of the views that queries return.

pub use ipam_types::memory::{MemoryBudget, MemoryUse};

/// The size limit of one page of a list or watch. A page ends once the [`ViewBytes`] of its items add up to this many
/// bytes.
pub const PAGE_VIEW_BYTES: u64 = 128 << 10;

/// A view whose size depends on what users have stored. Responses with many views are bounded by this size.
pub trait ViewBytes {
    /// Estimates the bytes that the view's user-defined data takes: its metadata and its network configuration.
    fn view_bytes(&self) -> u64 {
        0
    }
}
