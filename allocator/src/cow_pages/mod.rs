//! Copy-on-write pages of records, which make snapshots of the state cheap.
//!
//! [`CowPages`] is a persistent array: a short root, branches of 64 leaves, and leaves of `N` records, all
//! reference-counted. A snapshot clones the root. While a snapshot exists, the first write to a leaf copies that leaf
//! and its branch. Each leaf records the epoch of its last write, so a later snapshot can find the pages that changed
//! since an earlier one.
//!
//! [`Slab`] stores a new record in the lowest vacant slot; [`PagedQueue`] appends at the back and removes from the front.
//! Vacant slots are derived from the occupied ones, so a state loaded from disk behaves exactly like the one that was
//! saved.

mod ring;
mod slab;
mod vacancy;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::array;
use core::iter::repeat_n;

pub(crate) use ring::PagedQueue;
pub(crate) use slab::Slab;

/// The epoch of the pages that a state was loaded with. Later changes have higher epochs.
pub const LOADED: u64 = 1;
/// Leaves of a branch.
const LEAVES_PER_BRANCH: usize = 64;

/// A persistent array of records, with gaps.
#[derive(Debug)]
pub(crate) struct CowPages<T, const N: usize> {
    /// The branches in order, starting with branch number `base`.
    root: Vec<Option<Arc<PageBranch<T, N>>>>,
    base: u64,
}

#[derive(Debug)]
struct PageBranch<T, const N: usize> {
    leaves: [Option<Arc<LeafPage<T, N>>>; LEAVES_PER_BRANCH],
}

/// The records of one page.
#[derive(Debug, Clone)]
pub(crate) struct LeafPage<T, const N: usize> {
    epoch: u64,
    records: [Option<T>; N],
}

impl<T, const N: usize> Clone for CowPages<T, N> {
    fn clone(&self) -> Self {
        Self {
            root: self.root.clone(),
            base: self.base,
        }
    }
}

impl<T, const N: usize> Clone for PageBranch<T, N> {
    fn clone(&self) -> Self {
        Self {
            leaves: self.leaves.clone(),
        }
    }
}

impl<T, const N: usize> Default for CowPages<T, N> {
    fn default() -> Self {
        Self {
            root: Vec::new(),
            base: 0,
        }
    }
}

impl<T, const N: usize> LeafPage<T, N> {
    /// The epoch in which the page was last written.
    pub(crate) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Marks the page as part of the loaded state.
    pub(crate) fn mark_loaded(&mut self) {
        self.epoch = LOADED;
    }

    /// The records with their slots in the page.
    pub(crate) fn records(&self) -> impl Iterator<Item = (usize, &T)> {
        self.records
            .iter()
            .enumerate()
            .filter_map(|(slot, record)| Some((slot, record.as_ref()?)))
    }

    /// The records with their indexes in the table, given the page's number.
    pub(crate) fn indexed_records(&self, page: u64) -> impl Iterator<Item = (u64, &T)> {
        let first = page.wrapping_shl(N.trailing_zeros());
        self.records()
            .map(move |(slot, record)| (first | u64::try_from(slot).unwrap_or(0), record))
    }

    /// Whether the page has no records left.
    pub(crate) fn is_empty(&self) -> bool {
        self.records.iter().all(Option::is_none)
    }

    /// An empty page, to be filled while loading.
    pub(crate) fn new_empty() -> Self {
        Self {
            epoch: LOADED,
            records: array::from_fn(|_| None),
        }
    }

    /// Stores a loaded record in its slot; `None` if the slot is out of range or occupied.
    pub(crate) fn insert_loaded_record(&mut self, slot: usize, record: T) -> Option<()> {
        let existing = self.records.get_mut(slot)?.replace(record);
        existing.is_none().then_some(())
    }
}

/// Splits an index into (branch, leaf in the branch, record in the leaf).
fn split_record_index<const N: usize>(index: u64) -> (u64, usize, usize) {
    const {
        assert!(
            N.is_power_of_two() && N <= 256,
            "the page size is a power of two"
        );
    };
    let leaf = index.wrapping_shr(N.trailing_zeros());
    let record = index & u64::try_from(N).unwrap_or(1).wrapping_sub(1);
    let in_branch = leaf & 63;
    (
        leaf >> 6_u32,
        usize::try_from(in_branch).unwrap_or(0),
        usize::try_from(record).unwrap_or(0),
    )
}

impl<T: Clone, const N: usize> CowPages<T, N> {
    /// The record at an index.
    #[inline]
    pub(crate) fn get(&self, index: u64) -> Option<&T> {
        let (branch, leaf, record) = split_record_index::<N>(index);
        let branch = self
            .root
            .get(self.branch_index_in_root(branch)?)?
            .as_ref()?;
        branch
            .leaves
            .get(leaf)?
            .as_ref()?
            .records
            .get(record)?
            .as_ref()
    }

    fn branch_index_in_root(&self, branch: u64) -> Option<usize> {
        usize::try_from(branch.checked_sub(self.base)?).ok()
    }

    /// Returns the slot at an index for writing. First copies the slot's leaf if a snapshot shares it, and stamps the
    /// leaf with `epoch`. Panics if the slot's branch has been trimmed.
    fn slot_mut(&mut self, index: u64, epoch: u64) -> &mut Option<T> {
        let (branch, leaf, record) = split_record_index::<N>(index);
        if self.root.is_empty() {
            self.base = branch;
        }
        let slot = self
            .branch_index_in_root(branch)
            .expect("trimmed slots are not reused");
        while self.root.len() <= slot {
            self.root.push(None);
        }
        let branch = self
            .root
            .get_mut(slot)
            .expect("the root was made long enough");
        let branch = branch.get_or_insert_with(|| {
            Arc::new(PageBranch {
                leaves: array::from_fn(|_| None),
            })
        });
        let leaf = Arc::make_mut(branch)
            .leaves
            .get_mut(leaf)
            .expect("a branch has 64 leaves");
        let leaf = leaf.get_or_insert_with(|| {
            Arc::new(LeafPage {
                epoch,
                records: array::from_fn(|_| None),
            })
        });
        let leaf = Arc::make_mut(leaf);
        leaf.epoch = epoch;
        leaf.records
            .get_mut(record)
            .expect("a leaf has a slot for each record")
    }

    /// Stores a record at an index, and returns the previous one.
    pub(crate) fn set(&mut self, index: u64, record: T, epoch: u64) -> Option<T> {
        self.slot_mut(index, epoch).replace(record)
    }

    /// Removes the record at an index.
    pub(crate) fn remove(&mut self, index: u64, epoch: u64) -> Option<T> {
        self.get(index)?;
        self.slot_mut(index, epoch).take()
    }

    /// Inserts a page; `None` if one exists there or the position is out of range.
    pub(crate) fn insert_loaded_leaf(
        &mut self,
        page: u64,
        leaf: Arc<LeafPage<T, N>>,
    ) -> Option<()> {
        let (branch, index) = (page >> 6_u32, usize::try_from(page & 63).ok()?);
        if self.root.is_empty() {
            self.base = branch;
        }
        // Pages arrive in any order. A key that needs an impossibly long root is corrupt.
        if let Some(before) = self.base.checked_sub(branch) {
            let before = usize::try_from(before).ok()?;
            if self.root.len().checked_add(before)? > BRANCHES_MAX {
                return None;
            }
            self.root.splice(..0, repeat_n(None, before));
            self.base = branch;
        }
        let root_place = self.branch_index_in_root(branch)?;
        if root_place >= BRANCHES_MAX {
            return None;
        }
        while self.root.len() <= root_place {
            self.root.push(None);
        }
        let branch = self.root.get_mut(root_place)?.get_or_insert_with(|| {
            Arc::new(PageBranch {
                leaves: array::from_fn(|_| None),
            })
        });
        let slot = Arc::make_mut(branch).leaves.get_mut(index)?;
        if slot.is_some() {
            return None;
        }
        *slot = Some(leaf);
        Some(())
    }

    /// Drops the branches before the one that contains this index.
    fn trim_before(&mut self, index: u64) {
        let (branch, ..) = split_record_index::<N>(index);
        if self.base < branch {
            let before = self.branch_index_in_root(branch).unwrap_or(usize::MAX);
            self.root.drain(..before.min(self.root.len()));
            self.base = branch;
        }
    }
}

/// The maximum number of branches, enough for more records than fit into memory.
const BRANCHES_MAX: usize = 1 << 20;

impl<T, const N: usize> CowPages<T, N> {
    /// Iterates over the pages with their numbers, in order, including pages that have become empty.
    pub(crate) fn leaves(&self) -> impl Iterator<Item = (u64, &Arc<LeafPage<T, N>>)> {
        (self.base..)
            .zip(self.root.iter())
            .filter_map(|(number, branch)| Some((number, branch.as_ref()?)))
            .flat_map(|(number, branch)| {
                (number << 6_u32..)
                    .zip(branch.leaves.iter())
                    .filter_map(|(page, leaf)| Some((page, leaf.as_ref()?)))
            })
    }

    /// The records in index order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &T)> {
        self.leaves()
            .flat_map(|(page, leaf)| leaf.indexed_records(page))
    }

    /// An index beyond all existing pages.
    pub(crate) fn end_index(&self) -> u64 {
        let branches = u64::try_from(self.root.len()).unwrap_or(u64::MAX);
        let pages = self.base.saturating_add(branches) << 6_u32;
        pages.wrapping_shl(N.trailing_zeros())
    }

    /// The first page that can exist. Earlier pages have been dropped.
    pub(crate) fn first_page(&self) -> u64 {
        self.base << 6_u32
    }
}
