//! The memory that a page of a list takes.

use allocator::memory::ViewBytes;

use super::budget::LIST_ITEM_MEMORY_BYTES;

/// The memory of items in a response, where they exist twice: as views and as JSON.
pub(crate) fn page_memory_bytes(items: &[impl ViewBytes]) -> usize {
    2 * page_limit_to_usize(total_view_bytes(items)) + items.len() * LIST_ITEM_MEMORY_BYTES
}

pub(crate) fn total_view_bytes(items: &[impl ViewBytes]) -> u64 {
    items.iter().map(ViewBytes::view_bytes).sum()
}

/// Converts a page's limit, which the API has already validated, to `usize`.
pub(super) fn page_limit_to_usize(limit: u64) -> usize {
    usize::try_from(limit).unwrap_or(usize::MAX)
}
