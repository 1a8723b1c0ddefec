//! One node of the free-space trie: an aligned address block, divided into up to 64 equal sub-blocks.

use core::iter;

use super::arrays::PooledArray;
use super::slots::{SUB_BLOCK_INDEX_BITS, SubBlockSet};
use super::width::{Block, Width};

/// A trie node. Its per-sub-block values are stored in arrays, which [`super::Nodes`] owns.
#[derive(Debug, Clone, Copy)]
pub(super) struct TrieNode<A: Width> {
    /// The sub-blocks that are not free. In a node with fewer than 64 sub-blocks, the surplus bits are set too.
    pub(super) used: SubBlockSet,
    /// The first sub-block of each allocated block, and each sub-block with a child.
    pub(super) entry_starts: SubBlockSet,
    /// Sub-blocks with a child.
    pub(super) has_child: SubBlockSet,
    /// Sub-blocks with a child that has free space.
    pub(super) has_free: SubBlockSet,
    /// For each member of `entry_starts`: the id of the allocation or of the child node.
    pub(super) links: PooledArray,
    /// For each sub-block with a child: the lengths of its maximal free blocks.
    pub(super) free_lengths: PooledArray,
    address: A::Packed,
    slot_length: u8,
    length: u8,
}

impl<A: Width> TrieNode<A> {
    /// Creates an empty node around `address`, with sub-blocks of prefix length `length`. The node covers at most 64
    /// sub-blocks, and at most a block of prefix length `slot_length`.
    pub(super) fn new(address: A, length: u8, slot_length: u8) -> Self {
        let slot_length = slot_length.max(length.saturating_sub(SUB_BLOCK_INDEX_BITS));
        let sub_blocks = SubBlockSet::aligned_range_around(0, length.saturating_sub(slot_length));
        Self {
            used: SubBlockSet::aligned_range_around(0, SUB_BLOCK_INDEX_BITS).difference(sub_blocks),
            entry_starts: SubBlockSet::NONE,
            has_child: SubBlockSet::NONE,
            has_free: SubBlockSet::NONE,
            links: PooledArray::NONE,
            free_lengths: PooledArray::NONE,
            address: Block::around(address, slot_length).address.pack(),
            slot_length,
            length,
        }
    }

    /// The block that the node covers.
    #[inline]
    pub(super) fn covered_block(&self) -> Block<A> {
        Block {
            address: A::unpack(self.address),
            length: self.slot_length,
        }
    }

    /// The prefix length of the node's sub-blocks.
    #[inline]
    pub(super) fn sub_block_length(&self) -> u8 {
        self.length
    }

    #[inline]
    fn stride_bits(&self) -> u8 {
        self.length.wrapping_sub(self.slot_length)
    }

    /// Returns the index of the sub-block that contains `address`, which must lie in the block that the node covers.
    #[inline]
    pub(super) fn sub_block_index(&self, address: A) -> u8 {
        let count = 1_u8.wrapping_shl(u32::from(self.stride_bits()));
        address.last_six_prefix_bits(self.length) & count.wrapping_sub(1)
    }

    /// Returns the sub-blocks that `block` overlaps. `block` must lie within the block that the node covers, or contain
    /// it.
    #[inline]
    pub(super) fn overlapped_sub_blocks(&self, block: Block<A>) -> SubBlockSet {
        let power = self
            .length
            .saturating_sub(block.length)
            .min(self.stride_bits());
        SubBlockSet::aligned_range_around(self.sub_block_index(block.address), power)
    }

    /// Returns the address block of the sub-block with the given index.
    #[inline]
    pub(super) fn sub_block_at(&self, sub_block: u8) -> Block<A> {
        Block {
            address: A::unpack(self.address) | A::from_last_six_prefix_bits(sub_block, self.length),
            length: self.length,
        }
    }

    /// The allocated block that starts at a sub-block.
    #[inline]
    pub(super) fn allocated_block_at(&self, start: u8) -> Block<A> {
        let all = SubBlockSet::aligned_range_around(0, self.stride_bits());
        let more = self.used.difference(self.entry_starts).intersection(all);
        let count = more.consecutive_count_after(start).wrapping_add(1);
        let power = u8::try_from(count.trailing_zeros()).unwrap_or(0);
        Block {
            length: self.length.wrapping_sub(power),
            ..self.sub_block_at(start)
        }
    }

    /// The maximal free block that contains a free sub-block.
    #[inline]
    pub(super) fn free_block_around(&self, sub_block: u8) -> Block<A> {
        let length = self
            .length
            .wrapping_sub(self.used.free_size_log2_around(sub_block));
        Block::around(self.sub_block_at(sub_block).address, length)
    }

    /// Returns the first sub-block of each maximal free block whose prefix length is in the mask `lengths`. Free blocks
    /// inside child nodes are not included.
    #[inline]
    pub(super) fn free_block_starts(&self, lengths: A) -> SubBlockSet {
        self.used
            .free_block_starts(lengths.last_six_prefix_bits(self.length))
    }

    /// Returns the lowest sub-block that starts a maximal free block whose prefix length is in the mask `lengths`.
    #[inline]
    pub(super) fn lowest_free_block_start(&self, lengths: A) -> Option<u8> {
        self.used
            .lowest_free_block_start(lengths.last_six_prefix_bits(self.length))
    }

    /// The lengths of the maximal free blocks within some sub-blocks, which must not all be free.
    #[inline]
    pub(super) fn free_block_lengths(&self, sub_blocks: SubBlockSet) -> A {
        let all = SubBlockSet::aligned_range_around(0, SUB_BLOCK_INDEX_BITS);
        let used = self.used.union(all.difference(sub_blocks));
        A::from_last_six_prefix_bits(used.free_block_sizes(), self.length)
    }
}

/// Returns the mask of the prefix lengths from `above` (exclusive) to `below` (inclusive). The free siblings on the
/// compressed path from a sub-block down to its child node have these lengths.
#[inline]
pub(super) fn sibling_lengths_between<A: Width>(above: u8, below: u8) -> A {
    // Fast path: in a densely allocated trie, most child nodes cover their whole sub-block, so there are no siblings.
    if above == below {
        return A::ZERO;
    }
    A::netmask(below) ^ A::netmask(above)
}

/// Yields, in address order, the sibling blocks to the left of the trie path to `address` whose prefix length is in the
/// mask `lengths`.
#[inline]
pub(super) fn left_sibling_blocks<A: Width>(
    address: A,
    lengths: A,
) -> impl Iterator<Item = Block<A>> {
    let mut left = lengths & address;
    iter::from_fn(move || {
        let length = left.high_zeros().saturating_add(1);
        (left != A::ZERO).then(|| {
            left = left ^ A::prefix_length_bit(length);
            Block::around(address, length).sibling()
        })
    })
}

/// Yields, in address order, the sibling blocks to the right of the trie path to `address` whose prefix length is in
/// the mask `lengths`.
#[inline]
pub(super) fn right_sibling_blocks<A: Width>(
    address: A,
    lengths: A,
) -> impl Iterator<Item = Block<A>> {
    let mut left = lengths & !address;
    iter::from_fn(move || {
        (left != A::ZERO).then(|| {
            let length = longest_length_in(left);
            left = left ^ A::prefix_length_bit(length);
            Block::around(address, length).sibling()
        })
    })
}

/// Returns the longest prefix length in the mask `lengths`, which must not be empty.
#[inline]
pub(super) fn longest_length_in<A: Width>(lengths: A) -> u8 {
    A::BITS.saturating_sub(lengths.low_zeros())
}
