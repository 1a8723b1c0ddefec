//! A FIFO queue of records in copy-on-write pages, addressed by sequence number.

use super::{CowPages, LeafPage};
use alloc::sync::Arc;

/// A queue of records with consecutive sequence numbers, from `first` (inclusive) to `end` (exclusive).
#[derive(Debug)]
pub(crate) struct PagedQueue<T, const N: usize> {
    paged: CowPages<T, N>,
    first: u64,
    end: u64,
}

impl<T, const N: usize> Default for PagedQueue<T, N> {
    fn default() -> Self {
        Self {
            paged: CowPages::default(),
            first: 0,
            end: 0,
        }
    }
}

impl<T: Clone, const N: usize> PagedQueue<T, N> {
    pub(crate) fn get(&self, number: u64) -> Option<&T> {
        self.paged.get(number)
    }

    /// The sequence number of the oldest record. If the queue is empty, the number that the next record gets.
    pub(crate) fn first_sequence_number(&self) -> u64 {
        self.first
    }

    /// Number that the next record gets.
    pub(crate) fn next_sequence_number(&self) -> u64 {
        self.end
    }

    pub(crate) fn len(&self) -> u64 {
        self.end.saturating_sub(self.first)
    }

    pub(crate) fn push(&mut self, record: T, epoch: u64) -> u64 {
        let number = self.end;
        self.paged.set(number, record, epoch);
        self.end = number.saturating_add(1);
        number
    }

    /// Overwrites an existing record, and returns the old record.
    pub(crate) fn replace(&mut self, number: u64, record: T, epoch: u64) -> T {
        let existing = self.paged.set(number, record, epoch);
        existing.expect("the replaced record exists")
    }

    /// Removes the newest record.
    pub(crate) fn pop_newest(&mut self, epoch: u64) -> Option<T> {
        let number = self
            .end
            .checked_sub(1)
            .filter(|number| *number >= self.first)?;
        let record = self.paged.remove(number, epoch);
        self.end = number;
        record
    }

    /// Removes the oldest record.
    pub(crate) fn pop_oldest(&mut self, epoch: u64) -> Option<T> {
        if self.first == self.end {
            return None;
        }
        let record = self.paged.remove(self.first, epoch);
        self.first = self.first.saturating_add(1);
        self.paged.trim_before(self.first);
        record
    }

    /// The number of the first record for which `is_before` is false. The predicate must be monotonic.
    pub(crate) fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> u64 {
        let (mut low, mut high) = (self.first, self.end);
        while low < high {
            let middle = low.midpoint(high);
            if self.get(middle).is_some_and(&is_before) {
                low = middle.saturating_add(1);
            } else {
                high = middle;
            }
        }
        low
    }

    /// The records in order of their numbers.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        self.paged.iter()
    }

    /// A copy-on-write copy of the pages, for a snapshot.
    pub(crate) fn snapshot_pages(&self) -> CowPages<T, N> {
        self.paged.clone()
    }

    /// Adds a page that was loaded from disk. Returns `None` if the page already exists or its number is out of range.
    pub(crate) fn insert_loaded_leaf(
        &mut self,
        page: u64,
        leaf: Arc<LeafPage<T, N>>,
    ) -> Option<()> {
        self.paged.insert_loaded_leaf(page, leaf)
    }

    /// Sets the queue's bounds after all pages were loaded. Returns `None` unless the records fill `first..end`
    /// exactly.
    pub(crate) fn set_bounds(&mut self, first: u64, end: u64) -> Option<()> {
        let mut next = first;
        for (number, _) in self.paged.iter() {
            if number != next {
                return None;
            }
            next = next.checked_add(1)?;
        }
        self.first = first;
        self.end = end;
        (next == end).then_some(())
    }
}
