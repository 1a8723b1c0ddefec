//! An ordered index that stores record ids and reads each key from its record.
//!
//! It is a crit-bit tree. A branch stores the first bit in which its two subtrees differ; a leaf is the id of a record,
//! whose key is fetched on demand. The index takes twelve bytes per key and one string comparison per search. Search,
//! insertion and removal cost O(bits of the key).
//!
//! Invariants: bit positions increase from the root down; keys are unique; leaves are in key order.

use alloc::vec::Vec;

use crate::free::Arena;

/// A key: ordered by `head`, then `text`, then `tail`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IndexKey<'a> {
    pub(crate) head: u64,
    pub(crate) text: &'a [u8],
    pub(crate) tail: u64,
}

impl<'a> IndexKey<'a> {
    pub(crate) fn from_text(head: u64, text: &'a str) -> Self {
        Self {
            head,
            text: text.as_bytes(),
            tail: 0,
        }
    }

    pub(crate) fn from_number(number: u64) -> Self {
        Self {
            head: number,
            text: &[],
            tail: 0,
        }
    }

    /// Returns the symbol at `index` when the key is read as a string of 16-bit symbols. That string has the bytes of
    /// `head`, the bytes of `text`, a zero terminator, and the bytes of `tail`. Each byte of `text` has a marker bit,
    /// so that it sorts after the terminator.
    fn symbol_at(&self, index: usize) -> u16 {
        let Some(text) = index.checked_sub(KEY_HEAD_SYMBOL_COUNT) else {
            return big_endian_byte_at(self.head, index);
        };
        if let Some(byte) = self.text.get(text) {
            return u16::from(*byte) | TEXT_BYTE_MARKER_BIT;
        }
        match text.checked_sub(self.text.len()) {
            None | Some(0) => 0,
            Some(past) => big_endian_byte_at(self.tail, past.saturating_sub(1)),
        }
    }

    fn is_bit_set_at(&self, position: u32) -> bool {
        let index = usize::try_from(position >> SYMBOL_BITS_LOG2).unwrap_or(usize::MAX);
        // `wrapping_shl` uses only the low four bits of `position`, which are the bit's offset within the symbol.
        self.symbol_at(index).wrapping_shl(position) & SYMBOL_HIGH_BIT != 0
    }

    /// Returns the position of the first bit in which the two keys differ, or `None` if they are equal.
    fn first_differing_bit(&self, other: &Self) -> Option<u32> {
        if self == other {
            return None;
        }
        let index = if self.head == other.head {
            let both = self.text.iter().zip(other.text);
            let same = both.take_while(|(one, other)| one == other).count();
            let ends = same == self.text.len() && same == other.text.len();
            // If the texts are equal, the tails differ. Skip the terminator and the tails' common bytes.
            let tail = if ends {
                common_leading_bytes(self.tail, other.tail).saturating_add(1)
            } else {
                0
            };
            KEY_HEAD_SYMBOL_COUNT
                .saturating_add(same)
                .saturating_add(tail)
        } else {
            common_leading_bytes(self.head, other.head)
        };
        let bit = (self.symbol_at(index) ^ other.symbol_at(index)).leading_zeros();
        let index = u32::try_from(index).expect("keys are shorter than 2^28 bytes");
        Some(index.wrapping_shl(SYMBOL_BITS_LOG2) | bit)
    }
}

/// The number of symbols that a key's `head` takes, one for each byte.
const KEY_HEAD_SYMBOL_COUNT: usize = 8;
const TEXT_BYTE_MARKER_BIT: u16 = 0x100;
const SYMBOL_BITS_LOG2: u32 = 4;
const SYMBOL_HIGH_BIT: u16 = 1 << 15;

fn big_endian_byte_at(number: u64, index: usize) -> u16 {
    number
        .to_be_bytes()
        .get(index)
        .copied()
        .map_or(0, u16::from)
}

/// How many leading bytes two numbers share.
fn common_leading_bytes(one: u64, other: u64) -> usize {
    usize::try_from((one ^ other).leading_zeros() >> 3_u32).unwrap_or(usize::MAX)
}

/// An inner node of the tree. The keys under `low` have a 0 bit at `position`, and the keys under `high` have a 1 bit.
#[derive(Debug, Clone, Copy)]
struct CritBitBranch {
    position: u32,
    low: BranchOrLeaf,
    high: BranchOrLeaf,
}

impl CritBitBranch {
    fn child(&self, high: bool) -> BranchOrLeaf {
        if high { self.high } else { self.low }
    }

    fn child_mut(&mut self, high: bool) -> &mut BranchOrLeaf {
        if high { &mut self.high } else { &mut self.low }
    }
}

/// A link in the tree: the index of a branch or, if the highest bit is set, the id of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct BranchOrLeaf(u32);

const LEAF_TAG_BIT: u32 = 1 << 31;

impl BranchOrLeaf {
    fn leaf(id: u32) -> Self {
        assert!(id & LEAF_TAG_BIT == 0, "ids are below 2^31");
        Self(id | LEAF_TAG_BIT)
    }

    fn as_leaf(self) -> Option<u32> {
        (self.0 & LEAF_TAG_BIT != 0).then_some(self.0 & !LEAF_TAG_BIT)
    }
}

/// A crit-bit tree of record ids, ordered by the records' keys. It stores no keys, so methods that compare keys take
/// `key_of`, which returns the key of an indexed record.
#[derive(Debug, Clone, Default)]
pub(crate) struct OrderedIndex {
    branches: Arena<CritBitBranch>,
    root: Option<BranchOrLeaf>,
}

impl OrderedIndex {
    /// Follows the bits of `key` down to a leaf, and returns that record's id. No other record can have the key, but
    /// the caller must still compare the keys.
    fn candidate_record(&self, key: &IndexKey<'_>) -> Option<u32> {
        let mut link = self.root?;
        loop {
            if let Some(id) = link.as_leaf() {
                return Some(id);
            }
            let branch = self.branches.get(link.0);
            link = branch.child(key.is_bit_set_at(branch.position));
        }
    }

    /// Returns the id of the record whose key is `key`, if there is one.
    pub(crate) fn get<'a>(
        &self,
        key: IndexKey<'_>,
        key_of: impl Fn(u32) -> IndexKey<'a>,
    ) -> Option<u32> {
        self.candidate_record(&key).filter(|id| key_of(*id) == key)
    }

    /// Adds a record. Returns `false` and changes nothing if its key exists.
    pub(crate) fn insert<'a>(
        &mut self,
        key: IndexKey<'_>,
        id: u32,
        key_of: impl Fn(u32) -> IndexKey<'a>,
    ) -> bool {
        let leaf = BranchOrLeaf::leaf(id);
        let Some(nearest) = self.candidate_record(&key) else {
            self.root = Some(leaf);
            return true;
        };
        let Some(position) = key.first_differing_bit(&key_of(nearest)) else {
            return false;
        };
        let (parent, below) = self.find_insertion_point(&key, position);
        let high = key.is_bit_set_at(position);
        let (low_link, high_link) = if high { (below, leaf) } else { (leaf, below) };
        let branch = CritBitBranch {
            position,
            low: low_link,
            high: high_link,
        };
        let branch = BranchOrLeaf(self.branches.insert(branch));
        self.set_child_or_root(parent, branch);
        true
    }

    /// Finds where to insert a branch that tests the bit `position`. Returns the parent branch and the side that `key`
    /// takes there (`None` at the root), and the link that the new branch replaces.
    fn find_insertion_point(
        &self,
        key: &IndexKey<'_>,
        position: u32,
    ) -> (Option<(u32, bool)>, BranchOrLeaf) {
        let mut parent = None;
        let mut link = self.root.expect("the index is not empty here");
        while link.as_leaf().is_none() {
            let branch = self.branches.get(link.0);
            if branch.position > position {
                break;
            }
            let high = key.is_bit_set_at(branch.position);
            parent = Some((link.0, high));
            link = branch.child(high);
        }
        (parent, link)
    }

    fn set_child_or_root(&mut self, parent: Option<(u32, bool)>, to: BranchOrLeaf) {
        match parent {
            None => self.root = Some(to),
            Some((number, high)) => *self.branches.get_mut(number).child_mut(high) = to,
        }
    }

    /// Removes a record. Returns `false` and changes nothing if it is not indexed.
    pub(crate) fn remove(&mut self, key: IndexKey<'_>, id: u32) -> bool {
        let (mut grandparent, mut parent) = (None, None);
        let Some(mut link) = self.root else {
            return false;
        };
        while link.as_leaf().is_none() {
            let branch = self.branches.get(link.0);
            let high = key.is_bit_set_at(branch.position);
            grandparent = parent;
            parent = Some((link.0, high));
            link = branch.child(high);
        }
        if link != BranchOrLeaf::leaf(id) {
            return false;
        }
        match parent {
            None => self.root = None,
            Some((number, high)) => {
                let other = self.branches.get(number).child(!high);
                self.branches.remove(number);
                self.set_child_or_root(grandparent, other);
            }
        }
        true
    }

    /// Iterates over the records whose keys are greater than `key`, in key order. Each step costs O(bits of the key).
    pub(crate) fn iter_after<'a>(
        &self,
        key: IndexKey<'_>,
        key_of: impl Fn(u32) -> IndexKey<'a>,
    ) -> RecordsAfterKey<'_> {
        let mut stack = Vec::new();
        let (Some(top), Some(nearest)) = (self.root, self.candidate_record(&key)) else {
            return RecordsAfterKey { index: self, stack };
        };
        let parts_at = key.first_differing_bit(&key_of(nearest));
        let mut link = top;
        while link.as_leaf().is_none() {
            let branch = self.branches.get(link.0);
            if parts_at.is_some_and(|position| branch.position > position) {
                break;
            }
            let high = key.is_bit_set_at(branch.position);
            if !high {
                stack.push(branch.high);
            }
            link = branch.child(high);
        }
        // The remaining subtree lies wholly before or wholly after `key`. Include it if `key` has a 0 at the first
        // differing bit, which puts the subtree after `key`.
        if parts_at.is_some_and(|position| !key.is_bit_set_at(position)) {
            stack.push(link);
        }
        RecordsAfterKey { index: self, stack }
    }

    /// Whether the index has no records.
    pub(crate) fn is_empty(&self) -> bool {
        self.root.is_none()
    }

    /// The number of branches, which is one less than the number of records.
    #[cfg(test)]
    pub(crate) fn branch_count(&self) -> usize {
        self.branches.len()
    }
}

/// The iterator that [`OrderedIndex::iter_after`] returns.
#[derive(Debug)]
pub(crate) struct RecordsAfterKey<'i> {
    index: &'i OrderedIndex,
    stack: Vec<BranchOrLeaf>,
}

impl Iterator for RecordsAfterKey<'_> {
    type Item = u32;

    fn next(&mut self) -> Option<u32> {
        let mut link = self.stack.pop()?;
        loop {
            if let Some(id) = link.as_leaf() {
                return Some(id);
            }
            let branch = self.index.branches.get(link.0);
            self.stack.push(branch.high);
            link = branch.low;
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::vec;

    use proptest::prelude::*;

    use super::*;

    type OwnedKey = (u64, Vec<u8>, u64);

    fn borrow_key(owned: &OwnedKey) -> IndexKey<'_> {
        IndexKey {
            head: owned.0,
            text: &owned.1,
            tail: owned.2,
        }
    }

    fn owned_key_strategy() -> impl Strategy<Value = OwnedKey> {
        (
            0_u64..3,
            prop::collection::vec(prop::sample::select(vec![0_u8, 1, b'a', b'b', 255]), 0..5),
            0_u64..3,
        )
    }

    #[test]
    fn prefix_of_key_sorts_before_it() {
        let keys: Vec<OwnedKey> = vec![
            (1, b"a".to_vec(), 9),
            (1, b"ab".to_vec(), 0),
            (1, b"a".to_vec(), 10),
        ];
        let mut index = OrderedIndex::default();
        for (id, one) in keys.iter().enumerate() {
            index.insert(borrow_key(one), u32::try_from(id).unwrap(), |id| {
                borrow_key(&keys[id as usize])
            });
        }
        let order: Vec<u32> = index
            .iter_after(IndexKey::from_number(0), |id| {
                borrow_key(&keys[id as usize])
            })
            .collect();
        assert_eq!(order, [0, 2, 1]);
    }

    proptest! {
        #[test]
        fn index_matches_sorted_set(steps in prop::collection::vec((any::<bool>(), owned_key_strategy()), 0..120), probe in owned_key_strategy()) {
            let mut keys: Vec<OwnedKey> = Vec::new();
            let mut model: BTreeSet<OwnedKey> = BTreeSet::new();
            let mut index = OrderedIndex::default();
            for (add, one) in steps {
                if add {
                    keys.push(one.clone());
                    let id = u32::try_from(keys.len() - 1).unwrap();
                    let added = index.insert(borrow_key(&one), id, |id| borrow_key(&keys[id as usize]));
                    prop_assert_eq!(added, model.insert(one.clone()));
                } else {
                    let there = index.get(borrow_key(&one), |id| borrow_key(&keys[id as usize]));
                    let removed = there.is_some_and(|id| index.remove(borrow_key(&one), id));
                    prop_assert_eq!(removed, model.remove(&one));
                }
                prop_assert_eq!(index.get(borrow_key(&one), |id| borrow_key(&keys[id as usize])).is_some(), model.contains(&one));
                prop_assert_eq!(index.branch_count(), model.len().saturating_sub(1));
            }
            let found: Vec<&OwnedKey> = index.iter_after(borrow_key(&probe), |id| borrow_key(&keys[id as usize])).map(|id| &keys[id as usize]).collect();
            let expected: Vec<&OwnedKey> = model.iter().filter(|one| **one > probe).collect();
            prop_assert_eq!(found, expected);
        }
    }
}
