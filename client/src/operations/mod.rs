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
    /// Blocks of this length; without it the maximal ones, largest first.
    pub prefix_length: Option<u8>,
    /// Maximum number of blocks.
    pub limit: Option<u64>,
    /// Return only their count.
    pub count: bool,
}
