//! An arena allocator for trie nodes. Nodes are addressed by index, freed slots are reused, and growth never moves a
//! node.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

/// Nodes per chunk. The arena grows one chunk at a time, so no write has to copy all nodes.
const NODES_PER_CHUNK: usize = 1_024;
const CHUNK_SHIFT: u32 = 10;
const CHUNK_MASK: u32 = 1_023;

/// The exclusive upper bound of node indexes. It leaves two tag bits and one null value free in a 32-bit link.
const ARENA_INDEX_MAX: u32 = (1 << 30) - 1;

/// A store of nodes, addressed by index. Indexes stay below 2^30, and freed indexes are reused in LIFO order.
#[derive(Debug, Clone)]
pub(crate) struct Arena<T> {
    chunks: Vec<Box<[T; NODES_PER_CHUNK]>>,
    vacant_indexes: Vec<u32>,
    /// One more than the highest index ever used.
    high_water_mark: u32,
}

impl<T> Default for Arena<T> {
    fn default() -> Self {
        Self {
            chunks: Vec::new(),
            vacant_indexes: Vec::new(),
            high_water_mark: 0,
        }
    }
}

impl<T: Copy> Arena<T> {
    /// Adds a node.
    pub(crate) fn insert(&mut self, node: T) -> u32 {
        if let Some(number) = self.vacant_indexes.pop() {
            *self.get_mut(number) = node;
            return number;
        }
        let number = self.high_water_mark;
        assert!(
            number < ARENA_INDEX_MAX,
            "fewer than 2^30 nodes fit into memory"
        );
        self.high_water_mark = number.wrapping_add(1);
        if number & CHUNK_MASK == 0 {
            // Fill the whole chunk at once, so that no slot needs a check for being initialized.
            let chunk = vec![node; NODES_PER_CHUNK].into_boxed_slice();
            let chunk = chunk.try_into().ok();
            self.chunks
                .push(chunk.expect("a chunk is allocated at full length"));
        } else {
            *self.get_mut(number) = node;
        }
        number
    }

    /// Removes a node.
    pub(crate) fn remove(&mut self, number: u32) {
        self.vacant_indexes.push(number);
    }

    /// An existing node.
    #[inline]
    pub(crate) fn get(&self, number: u32) -> &T {
        let (chunk, offset) = chunk_and_offset(number);
        let chunk = self
            .chunks
            .get(chunk)
            .expect("a link refers to an existing node");
        chunk
            .get(offset)
            .expect("a link refers to an existing node")
    }

    /// An existing node, for modification.
    #[inline]
    pub(crate) fn get_mut(&mut self, number: u32) -> &mut T {
        let (chunk, offset) = chunk_and_offset(number);
        let chunk = self
            .chunks
            .get_mut(chunk)
            .expect("a link refers to an existing node");
        chunk
            .get_mut(offset)
            .expect("a link refers to an existing node")
    }

    /// The number of nodes.
    pub(crate) fn len(&self) -> usize {
        usize::try_from(self.high_water_mark)
            .unwrap_or(usize::MAX)
            .saturating_sub(self.vacant_indexes.len())
    }
}

#[inline]
fn chunk_and_offset(number: u32) -> (usize, usize) {
    let chunk = usize::try_from(number >> CHUNK_SHIFT).unwrap_or(usize::MAX);
    let offset = usize::try_from(number & CHUNK_MASK).unwrap_or(usize::MAX);
    (chunk, offset)
}
