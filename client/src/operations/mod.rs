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

use crate::request::Request;

/// Filters and pagination for a list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    limit: Option<u64>,
    page_token: Option<String>,
    pairs: Vec<(&'static str, String)>,
}

impl Filter {
    /// No filters, and the first page.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a query parameter of the list, such as `pool`, `owner` or `labelSelector`.
    #[must_use]
    pub fn by(mut self, parameter: &'static str, value: impl Into<String>) -> Self {
        self.pairs.push((parameter, value.into()));
        self
    }

    /// Sets the maximum number of items on the page.
    #[must_use]
    pub fn limit(mut self, limit: u64) -> Self {
        self.limit = Some(limit);
        self
    }

    /// Continues from the previous page's `nextPageToken`.
    #[must_use]
    pub fn page_token(mut self, token: impl Into<String>) -> Self {
        self.page_token = Some(token.into());
        self
    }

    fn add_to_query(&self, mut request: Request) -> Request {
        request.query.extend(self.pairs.iter().cloned());
        request
            .query("limit", self.limit)
            .query("pageToken", self.page_token.as_ref())
    }
}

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
