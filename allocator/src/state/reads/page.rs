//! Builds the pages of lists.

use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::ControlFlow;
use core::{iter, mem};

use crate::state::find::LIST_ROWS_EXAMINED_MAX;
use crate::types::{PAGE_VIEW_BYTES, Page, ViewBytes};

/// Maximum number of steps that a list takes in an index after a scan has found too few matches. The list orders that
/// many candidates in about a millisecond, and does so again for each page.
const INDEX_STEPS_MAX: usize = 16_384;

/// Whether a list covers one tenant or all tenants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListTenantScope {
    /// The list covers a single tenant. A pool name refers to that tenant's pool, and other tenants' allocations in its
    /// pools are listed too.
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
    /// Whether this page has already tried the long index search of up to [`INDEX_STEPS_MAX`] steps. Each page tries it
    /// only once.
    has_searched_far: bool,
}

impl<T, K> ListPageBuilder<T, K> {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            items: Vec::new(),
            limit: limit.clamp(1, LIST_ROWS_EXAMINED_MAX),
            rows: 0,
            bytes: 0,
            last_key: None,
            has_searched_far: false,
        }
    }

    /// Whether no more rows may be examined.
    pub(crate) fn is_full(&self) -> bool {
        self.has_all_items() || self.rows >= LIST_ROWS_EXAMINED_MAX
    }

    /// The number of rows that were examined so far.
    pub(crate) fn row_count(&self) -> usize {
        self.rows
    }

    fn has_all_items(&self) -> bool {
        self.items.len() >= self.limit || self.bytes >= PAGE_VIEW_BYTES
    }

    /// Adds the rows after a key until the page is full, from an index if that is cheaper than a scan.
    ///
    /// - `candidates` searches the indexes in at most the given number of steps. It returns the key and ID of every row
    ///   that may match, in any order, or `None` if it gives up.
    /// - `item_of` returns the item of a candidate that matches.
    /// - `scan` adds all rows after the key, in order.
    ///
    /// Each page must order all candidates again. A scan is therefore cheaper if there are many and they lie close
    /// together, so a list with many candidates uses them only when a scan has failed to fill the page.
    pub(crate) fn fill<I: Ord>(
        &mut self,
        after: Option<&K>,
        candidates: impl Fn(usize) -> Option<Vec<(K, I)>>,
        item_of: impl Fn(I) -> Option<T>,
        scan: impl FnOnce(&mut Self) -> ControlFlow<()>,
    ) -> ControlFlow<()>
    where
        T: ViewBytes,
        K: Ord + Clone,
    {
        if let Some(few) = candidates(LIST_ROWS_EXAMINED_MAX) {
            return self.add_candidates(few, after, item_of);
        }
        let flow = scan(self);
        if flow.is_continue()
            || self.has_all_items()
            || mem::replace(&mut self.has_searched_far, true)
        {
            return flow;
        }
        let Some(many) = candidates(INDEX_STEPS_MAX) else {
            return flow;
        };
        self.rows = 0;
        let scanned = self.last_key.clone();
        self.add_candidates(many, after.max(scanned.as_ref()), item_of)
    }

    fn add_candidates<I: Ord>(
        &mut self,
        mut candidates: Vec<(K, I)>,
        after: Option<&K>,
        item_of: impl Fn(I) -> Option<T>,
    ) -> ControlFlow<()>
    where
        T: ViewBytes,
        K: Ord,
    {
        candidates.retain(|(key, _)| Some(key) > after);
        // Use a heap instead of sorting, so that only the candidates that fit on the page are put in order.
        let mut ordered: BinaryHeap<_> = candidates.into_iter().map(Reverse).collect();
        while let Some(Reverse((key, id))) = ordered.pop() {
            if self.is_full() {
                return ControlFlow::Break(());
            }
            self.add_examined_row(key, item_of(id));
        }
        ControlFlow::Continue(())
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

    /// The key of the last row examined, for a list that consists of several parts.
    pub(crate) fn last_key_mut(&mut self) -> &mut Option<K> {
        &mut self.last_key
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

/// Merges two ascending sequences. A value that both have appears once.
pub(super) fn merge_sorted<T: Ord + Copy>(
    one: impl Iterator<Item = T>,
    other: impl Iterator<Item = T>,
) -> impl Iterator<Item = T> {
    let (mut one, mut other) = (one.peekable(), other.peekable());
    iter::from_fn(move || {
        let least = *one.peek().into_iter().chain(other.peek()).min()?;
        one.next_if_eq(&least);
        other.next_if_eq(&least);
        Some(least)
    })
}
