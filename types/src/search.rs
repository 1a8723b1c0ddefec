//! The position and the results of a search.

use alloc::boxed::Box;

use crate::view::{ClaimView, PoolView, TenantView};

/// The position of a search. Records are scanned in order of their ids, which do not change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SearchCursor {
    /// Tenants, pools or claims, in this order.
    pub table: u8,
    /// The record in it.
    pub index: u32,
}

impl SearchCursor {
    /// The records from this one on are those of the history.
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
