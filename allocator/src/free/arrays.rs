//! Pooled variable-length arrays, in which a trie node stores one value for each sub-block that it uses.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

use super::slots::SubBlockSet;

/// The number of values in a chunk of the pool, a multiple of the longest array. The pool grows by whole chunks, so
/// growth never moves existing values.
const VALUES_PER_CHUNK: usize = 4_096;
const CHUNK_SHIFT: u32 = 12;
const CHUNK_MASK: u32 = 4_095;

/// The capacity of the longest array. Such an array has a fixed position for every sub-block, so a change in a nearly
/// full trie node moves no values. Shorter arrays store only the used sub-blocks' values, in order.
const ARRAY_CAPACITY_MAX: u32 = 64;
const ARRAY_CAPACITY_LOG2_MAX: usize = 6;

/// An array's position and length, packed as its start (a multiple of its length) plus half its length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PooledArray(u32);

impl PooledArray {
    /// The empty array.
    pub(super) const NONE: Self = Self(0);

    fn new(start: u32, length: u32) -> Self {
        Self(start | length >> 1)
    }

    #[inline]
    fn has_max_capacity(self) -> bool {
        self.0 & (ARRAY_CAPACITY_MAX - 1) == ARRAY_CAPACITY_MAX >> 1
    }

    #[inline]
    fn start(self) -> u32 {
        self.0 & self.0.wrapping_sub(1)
    }

    /// The array's capacity; 0 for the empty array.
    #[inline]
    fn capacity(self) -> u32 {
        (self.0 ^ self.start()).wrapping_shl(1)
    }

    /// The index of a sub-block's value.
    #[inline]
    fn value_index(self, sub_blocks: SubBlockSet, sub_block: u8) -> u32 {
        let before = if self.has_max_capacity() {
            u32::from(sub_block)
        } else {
            sub_blocks.members_below(sub_block).count()
        };
        self.start().wrapping_add(before)
    }
}

/// A pool of arrays of 2, 4, 8, 16, 32 and 64 values. Split arrays are never merged, so each size keeps its peak space.
#[derive(Debug, Clone)]
pub(super) struct ArrayPool<T> {
    chunks: Vec<Box<[T; VALUES_PER_CHUNK]>>,
    /// The starts of unused arrays, by the base-2 logarithm of their length.
    free_lists: [Vec<u32>; ARRAY_CAPACITY_LOG2_MAX + 1],
    /// One more than the last position that was ever in use.
    high_water_mark: u32,
}

impl<T> Default for ArrayPool<T> {
    fn default() -> Self {
        Self {
            chunks: Vec::new(),
            free_lists: Default::default(),
            high_water_mark: 0,
        }
    }
}

impl<T: Copy + Default> ArrayPool<T> {
    /// Returns the value that the array `run` stores for `sub_block`, which must be a member of `sub_blocks`.
    #[inline]
    pub(super) fn value_at(&self, run: PooledArray, sub_blocks: SubBlockSet, sub_block: u8) -> T {
        let (chunk, at) = chunk_and_offset(run.value_index(sub_blocks, sub_block));
        let value = self.chunks.get(chunk).and_then(|chunk| chunk.get(at));
        *value.expect("a run has a value for each place")
    }

    /// The value of a sub-block, for modification.
    #[inline]
    pub(super) fn value_at_mut(
        &mut self,
        run: PooledArray,
        sub_blocks: SubBlockSet,
        sub_block: u8,
    ) -> &mut T {
        let (chunk, at) = chunk_and_offset(run.value_index(sub_blocks, sub_block));
        let chunk = self.chunks.get_mut(chunk);
        let value = chunk.and_then(|chunk| chunk.get_mut(at));
        value.expect("a run has a value for each place")
    }

    /// Adds a value for a sub-block that has none, and returns the possibly moved array.
    #[inline]
    pub(super) fn insert_value(
        &mut self,
        run: PooledArray,
        sub_blocks: SubBlockSet,
        sub_block: u8,
        value: T,
    ) -> PooledArray {
        let mut run = run;
        if !run.has_max_capacity() && sub_blocks.count() == run.capacity() {
            run = self.resize(run, sub_blocks, run.capacity().wrapping_shl(1).max(2));
        }
        if !run.has_max_capacity() {
            let (all, at) = self.storage_and_offset(run, sub_blocks.members_below(sub_block));
            all.copy_within(at..all.len().saturating_sub(1), at.saturating_add(1));
        }
        *self.value_at_mut(run, sub_blocks.with(sub_block), sub_block) = value;
        run
    }

    /// Removes a sub-block's value, and returns the possibly moved array.
    #[inline]
    pub(super) fn remove_value(
        &mut self,
        run: PooledArray,
        sub_blocks: SubBlockSet,
        sub_block: u8,
    ) -> PooledArray {
        if !run.has_max_capacity() {
            let (all, at) = self.storage_and_offset(run, sub_blocks.members_below(sub_block));
            all.copy_within(at.saturating_add(1).., at);
        }
        let after = sub_blocks.without(sub_block);
        // Shrink the array only when it is a quarter full. If it shrank when half full, adding and removing one
        // sub-block would move all values each time.
        let few = run.capacity() >> 2;
        if after.count() <= few {
            return self.resize(run, after, run.capacity() >> 1);
        }
        run
    }

    /// The array's whole storage, and the index after the values of the sub-blocks in `before`.
    #[inline]
    fn storage_and_offset(&mut self, run: PooledArray, before: SubBlockSet) -> (&mut [T], usize) {
        let (chunk, at) = chunk_and_offset(run.start());
        let end = at.saturating_add(to_usize(run.capacity()));
        let chunk = self.chunks.get_mut(chunk);
        let all = chunk.and_then(|chunk| chunk.get_mut(at..end));
        (all.expect("a node's run exists"), to_usize(before.count()))
    }

    /// Moves the values from the array `run` to a new array of capacity `length`, frees `run`, and returns the new
    /// array.
    #[cold]
    fn resize(&mut self, run: PooledArray, sub_blocks: SubBlockSet, length: u32) -> PooledArray {
        let new = match length {
            0 | 1 => PooledArray::NONE,
            length => PooledArray::new(self.allocate(capacity_log2(length)), length),
        };
        for sub_block in sub_blocks.iter() {
            let value = self.value_at(run, sub_blocks, sub_block);
            *self.value_at_mut(new, sub_blocks, sub_block) = value;
        }
        if run != PooledArray::NONE {
            self.deallocate(run.start(), capacity_log2(run.capacity()));
        }
        new
    }

    /// Allocates an array of 2^`power` values, splitting a longer one if none is vacant.
    fn allocate(&mut self, power: usize) -> u32 {
        if let Some(start) = self.free_lists.get_mut(power).and_then(Vec::pop) {
            return start;
        }
        if power < ARRAY_CAPACITY_LOG2_MAX {
            let start = self.allocate(power.saturating_add(1));
            let length = 1_u32.wrapping_shl(u32::try_from(power).unwrap_or(0));
            self.deallocate(start | length, power);
            return start;
        }
        let start = self.high_water_mark;
        if start & CHUNK_MASK == 0 {
            let chunk = vec![T::default(); VALUES_PER_CHUNK].into_boxed_slice();
            let chunk = chunk.try_into().ok();
            self.chunks
                .push(chunk.expect("a chunk is allocated at full length"));
        }
        let end = start.checked_add(ARRAY_CAPACITY_MAX);
        self.high_water_mark = end.expect("fewer than 2^32 values fit into memory");
        start
    }

    fn deallocate(&mut self, start: u32, power: usize) {
        if let Some(vacant) = self.free_lists.get_mut(power) {
            vacant.push(start);
        }
    }
}

fn capacity_log2(length: u32) -> usize {
    to_usize(length.trailing_zeros())
}

#[inline]
fn chunk_and_offset(at: u32) -> (usize, usize) {
    (to_usize(at >> CHUNK_SHIFT), to_usize(at & CHUNK_MASK))
}

#[inline]
fn to_usize(number: u32) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}
