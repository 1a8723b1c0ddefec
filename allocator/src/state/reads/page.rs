//! Builds the pages of lists.

use alloc::vec::Vec;

use crate::state::find::LIST_ROWS_EXAMINED_MAX;
use crate::types::{PAGE_VIEW_BYTES, Page, ViewBytes};

/// The scope of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListTenantScope {
    /// One tenant. A pool name refers to its own pool, and other tenants' allocations in its pools are listed too.
    Tenant,
    /// All tenants. A pool name matches in any tenant, and each allocation is listed once, under its holder's tenant.
    All,
}

/// Collects rows until the page is full or the limit on examined rows is reached.
pub(crate) struct ListPageBuilder<T, K> {
    items: Vec<T>,
    limit: usize,
    rows: usize,
    bytes: u64,
    /// Key of the last row examined.
    last_key: Option<K>,
}

impl<T, K> ListPageBuilder<T, K> {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            items: Vec::new(),
            limit: limit.clamp(1, LIST_ROWS_EXAMINED_MAX),
            rows: 0,
            bytes: 0,
            last_key: None,
        }
    }

    /// Whether no more rows may be examined.
    pub(crate) fn is_full(&self) -> bool {
        self.items.len() >= self.limit
            || self.rows >= LIST_ROWS_EXAMINED_MAX
            || self.bytes >= PAGE_VIEW_BYTES
    }

    pub(crate) fn add_examined_row(&mut self, key: K, item: Option<T>)
    where
        T: ViewBytes,
    {
        self.bytes = self
            .bytes
            .saturating_add(item.as_ref().map_or(0, T::view_bytes));
        self.rows = self.rows.saturating_add(1);
        self.last_key = Some(key);
        self.items.extend(item);
    }

    /// Counts the end of a sublist as an examined row, so that many empty sublists also fill a page.
    pub(crate) fn count_sublist_end_as_row(&mut self) {
        self.rows = self.rows.saturating_add(1);
        self.last_key = None;
    }

    /// The items, and the last key examined in the interrupted sublist, if any.
    pub(crate) fn into_items_and_last_key(self) -> (Vec<T>, Option<K>) {
        (self.items, self.last_key)
    }

    /// Finishes the page. `more` means that at least one row was not examined.
    pub(crate) fn into_page(self, more: bool) -> Page<T, K> {
        Page {
            items: self.items,
            next: self.last_key.filter(|_| more),
        }
    }
}

pub(crate) fn passes_optional_filter<T>(wanted: Option<T>, test: impl FnOnce(T) -> bool) -> bool {
    wanted.is_none_or(test)
}
