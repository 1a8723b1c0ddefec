//! A slab of records in copy-on-write pages, addressed by id. A new record gets the lowest vacant id.

use super::vacancy::OccupancyBitmap;
use super::{CowPages, LeafPage};
use alloc::sync::Arc;
use alloc::vec::Vec;

/// A table of records, addressed by id, that reuses the ids of removed records.
#[derive(Debug)]
pub(crate) struct Slab<T, const N: usize> {
    paged: CowPages<T, N>,
    vacancy: OccupancyBitmap,
}

impl<T, const N: usize> Default for Slab<T, N> {
    fn default() -> Self {
        Self {
            paged: CowPages::default(),
            vacancy: OccupancyBitmap::default(),
        }
    }
}

impl<T: Clone, const N: usize> Slab<T, N> {
    /// Returns the record with the given id, or `None` if the id is vacant.
    #[inline]
    pub(crate) fn get(&self, id: u32) -> Option<&T> {
        self.paged.get(u64::from(id))
    }

    /// The id that the next record gets.
    pub(crate) fn next_id(&self) -> u32 {
        self.vacancy.lowest_vacant()
    }

    /// Returns the ids that the next `count` records will get, without reserving them.
    pub(crate) fn next_ids(&mut self, count: usize) -> Vec<u32> {
        let mut ids = Vec::with_capacity(count);
        for _ in 0..count {
            let id = self.vacancy.lowest_vacant();
            self.vacancy.mark_occupied(id);
            ids.push(id);
        }
        for id in &ids {
            self.vacancy.mark_vacant(*id);
        }
        ids
    }

    /// Puts a record at an id that is vacant.
    pub(crate) fn insert_at(&mut self, id: u32, record: T, epoch: u64) {
        let existing = self.paged.set(u64::from(id), record, epoch);
        assert!(existing.is_none(), "a new record goes to a vacant id");
        self.vacancy.mark_occupied(id);
    }

    /// Replaces an existing record.
    pub(crate) fn replace(&mut self, id: u32, record: T, epoch: u64) -> T {
        let existing = self.paged.set(u64::from(id), record, epoch);
        existing.expect("the replaced record exists")
    }

    /// Removes the record with the given id, which must exist, and returns it.
    pub(crate) fn remove(&mut self, id: u32, epoch: u64) -> T {
        let existing = self.paged.remove(u64::from(id), epoch);
        self.vacancy.mark_vacant(id);
        existing.expect("the removed record exists")
    }

    /// Stores `record` at `id`, or vacates the id if `record` is `None`. Returns the previous record.
    pub(crate) fn set_or_vacate(&mut self, id: u32, record: Option<T>, epoch: u64) -> Option<T> {
        match (self.get(id).is_some(), record) {
            (true, Some(record)) => Some(self.replace(id, record, epoch)),
            (true, None) => Some(self.remove(id, epoch)),
            (false, Some(record)) => {
                self.insert_at(id, record, epoch);
                None
            }
            (false, None) => None,
        }
    }

    /// The records in order of their ids.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, &T)> {
        self.paged
            .iter()
            .map(|(index, record)| (u32::try_from(index).unwrap_or(u32::MAX), record))
    }

    /// The number of slots, which is an upper bound on the number of records.
    pub(crate) fn slot_count(&self) -> u64 {
        self.paged.end_index()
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
        let records = u64::try_from(N).ok()?;
        let first = page.checked_mul(records)?;
        if first.checked_add(records)? > RECORD_IDS_MAX {
            return None;
        }
        for (slot, _) in leaf.records() {
            let id = u32::try_from(first.checked_add(u64::try_from(slot).ok()?)?).ok()?;
            self.vacancy.mark_occupied(id);
        }
        self.paged.insert_loaded_leaf(page, leaf)
    }
}

/// The exclusive upper bound of record ids. It leaves the top bit of a `u32` free, which indexes use as a tag.
const RECORD_IDS_MAX: u64 = 1 << 31;
