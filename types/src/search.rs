//! The position and the results of a search.

use alloc::boxed::Box;

use crate::view::{ClaimView, PoolView, TenantView};

/// The position of a search. Records are scanned in order of their ids, which do not change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SearchCursor {
    /// The table that is being scanned: 0 for tenants, 1 for pools and 2 for claims. Higher values are the history.
    pub table: u8,
    /// The index of the record in `table`.
    pub index: u32,
}

impl SearchCursor {
    /// The position at which a search of the history begins, after all current tenants, pools and claims.
    pub const FIRST_PAST: Self = Self { table: 3, index: 0 };
}

/// A search result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Found {
    /// A tenant.
    Tenant(Box<TenantView>),
    /// A pool.
    Pool(Box<PoolView>),
    /// A claim.
    Claim(Box<ClaimView>),
}
