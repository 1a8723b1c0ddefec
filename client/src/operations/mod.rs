//! The API operations, as methods of [`Client`](crate::Client) named after their operation ids. All fail with
//! [`Error`](crate::Error).

#![expect(
    clippy::missing_errors_doc,
    reason = "all fail as the module's documentation says"
)]

mod access;
mod allocations;
mod claims;
mod classes;
mod cluster;
mod conditional;
mod events;
mod health;
mod owners;
mod plans;
mod pools;
mod recovery;
mod repeated_labels;
mod search;
mod tenants;

use crate::Filter;

/// Which free blocks to show.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FreeBlocks {
    /// The prefix length of the blocks to show. `None` shows the free blocks at their maximal sizes, largest first.
    pub prefix_length: Option<u8>,
    /// Maximum number of blocks.
    pub limit: Option<u64>,
    /// Whether to return only the number of free blocks.
    pub count: bool,
}
