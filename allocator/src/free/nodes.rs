//! Storage for the nodes of all free-space tries of one address family, and the operations that link and unlink them.

use alloc::vec::Vec;

use super::arena::Arena;
use super::arrays::ArrayPool;
use super::node::{TrieNode, sibling_lengths_between};
use super::slots::SUB_BLOCK_INDEX_BITS;
use super::width::{Block, Width};

/// The nodes of all tries of one family.
#[derive(Debug, Clone)]
pub struct Nodes<A: Width> {
    arena: Arena<TrieNode<A>>,
    /// The nodes' allocation ids and child ids.
    links: ArrayPool<u32>,
    /// The lengths of the free blocks under each child.
    free_lengths: ArrayPool<A::Packed>,
    /// The ancestors of the trie node at which the last descent ended, starting at the root. Writes reuse this buffer.
    pub(super) path: Vec<u32>,
}

impl<A: Width> Default for Nodes<A> {
    fn default() -> Self {
        Self {
            arena: Arena::default(),
            links: ArrayPool::default(),
            free_lengths: ArrayPool::default(),
            path: Vec::new(),
        }
    }
}

impl<A: Width> Nodes<A> {
    #[inline]
    pub(super) fn node(&self, number: u32) -> &TrieNode<A> {
        self.arena.get(number)
    }

    /// Returns the id of the child node at `sub_block`, or of the allocation that starts there.
    #[inline]
    pub(super) fn child_or_allocation_at(&self, node: &TrieNode<A>, sub_block: u8) -> u32 {
        self.links
            .value_at(node.links, node.entry_starts, sub_block)
    }

    /// The lengths of the maximal free blocks under a child that has free space.
    #[inline]
    pub(super) fn child_free_lengths(&self, node: &TrieNode<A>, sub_block: u8) -> A {
        A::unpack(
            self.free_lengths
                .value_at(node.free_lengths, node.has_child, sub_block),
        )
    }

    /// Returns the child of node `number` that is next on the path to `block`. `None` if the sub-block has no child, or
    /// the node's sub-blocks are no larger than `block`. Path compression skips bits, so the nodes along the path need
    /// not contain `block`.
    #[inline]
    pub(super) fn next_node_toward(&self, number: u32, block: Block<A>) -> Option<u32> {
        let node = self.node(number);
        let sub_block = node.sub_block_index(block.address);
        let has_child =
            node.sub_block_length() < block.length && node.has_child.contains(sub_block);
        has_child.then(|| self.child_or_allocation_at(node, sub_block))
    }

    /// Returns the mask of the prefix lengths of the maximal free blocks in the node `number` and its descendants.
    #[inline]
    pub(super) fn free_block_lengths(&self, number: u32) -> A {
        let node = self.node(number);
        let holes =
            A::from_last_six_prefix_bits(node.used.free_block_sizes(), node.sub_block_length());
        let open = node
            .has_free
            .iter()
            .map(|sub_block| self.child_free_lengths(node, sub_block));
        open.fold(holes, |all, lengths| all | lengths)
    }

    /// Returns the mask of the prefix lengths of the maximal free blocks in the block of prefix length `length` around
    /// the node `number`. Everything in that block outside the node must be free.
    #[inline]
    pub(super) fn free_lengths_in_enclosing(&self, length: u8, number: u32) -> A {
        sibling_lengths_between::<A>(length, self.node(number).covered_block().length)
            | self.free_block_lengths(number)
    }

    /// The allocated block that contains a sub-block without a child, and its allocation id.
    #[inline]
    pub(super) fn allocation_at(
        &self,
        node: &TrieNode<A>,
        sub_block: u8,
    ) -> Option<(Block<A>, u32)> {
        if !node.used.contains(sub_block) || node.has_child.contains(sub_block) {
            return None;
        }
        let start = node.entry_starts.highest_at_or_below(sub_block)?;
        Some((
            node.allocated_block_at(start),
            self.child_or_allocation_at(node, start),
        ))
    }

    /// Returns the lowest allocated block in the node `number` or its descendants, and its allocation id.
    pub(super) fn first_allocation_below(&self, number: u32) -> (Block<A>, u32) {
        let mut node = self.node(number);
        loop {
            let sub_block = node.entry_starts.lowest().expect("a node has something");
            if !node.has_child.contains(sub_block) {
                return (
                    node.allocated_block_at(sub_block),
                    self.child_or_allocation_at(node, sub_block),
                );
            }
            node = self.node(self.child_or_allocation_at(node, sub_block));
        }
    }

    /// Returns the lowest allocated block that overlaps `block`, and its allocation id. `number` is the node at which
    /// the descent toward `block` ends.
    pub(super) fn first_overlapping_allocation(
        &self,
        number: u32,
        block: Block<A>,
    ) -> Option<(Block<A>, u32)> {
        let node = self.node(number);
        let sub_block = node
            .used
            .intersection(node.overlapped_sub_blocks(block))
            .lowest()?;
        if node.has_child.contains(sub_block) {
            return Some(self.first_allocation_below(self.child_or_allocation_at(node, sub_block)));
        }
        self.allocation_at(node, sub_block)
    }

    /// If the node `number` has exactly one child and no allocation, returns that child. Path compression skips such a
    /// node.
    #[inline]
    pub(super) fn only_child(&self, number: u32) -> Option<u32> {
        let node = self.node(number);
        let sub_block = node.has_child.lowest()?;
        (node.entry_starts == node.has_child && node.has_child.has_one_member())
            .then(|| self.child_or_allocation_at(node, sub_block))
    }

    /// Creates a node whose only content is the allocated `block`, and whose sub-blocks have the size of `block`. The
    /// node lies within a free block of prefix length `length`.
    pub(super) fn insert_allocation_node(
        &mut self,
        length: u8,
        block: Block<A>,
        allocation: u32,
    ) -> u32 {
        let node = TrieNode::new(block.address, block.length, length);
        let number = self.arena.insert(node);
        self.mark_allocated(number, block, allocation);
        number
    }

    /// Creates a common parent for the existing node `below` and the newly allocated `block`, whose addresses share
    /// `shared` leading bits. The parent lies within a block of prefix length `length`. The prefix that `below` covers
    /// is as long as that of the parent's sub-blocks, or a multiple of six bits longer.
    pub(super) fn insert_parent_node(
        &mut self,
        (length, below): (u8, u32),
        (block, allocation): (Block<A>, u32),
        shared: u8,
    ) -> u32 {
        let slot = self.node(below).covered_block().length;
        let shortest = shared.saturating_add(1);
        let places = shortest.saturating_add(slot.saturating_sub(shortest) % SUB_BLOCK_INDEX_BITS);
        let number = self
            .arena
            .insert(TrieNode::new(block.address, places, length));
        self.link_child(number, below);
        if block.length <= places {
            self.mark_allocated(number, block, allocation);
        } else {
            let other = self.insert_allocation_node(places, block, allocation);
            self.link_child(number, other);
        }
        number
    }

    /// Marks a free block, which covers one or more of the node's sub-blocks, as allocated.
    #[inline]
    pub(super) fn mark_allocated(&mut self, number: u32, block: Block<A>, allocation: u32) {
        let node = self.arena.get_mut(number);
        let sub_block = node.sub_block_index(block.address);
        node.links = self
            .links
            .insert_value(node.links, node.entry_starts, sub_block, allocation);
        node.used = node.used.union(node.overlapped_sub_blocks(block));
        node.entry_starts = node.entry_starts.with(sub_block);
    }

    /// Frees an allocated block and returns its allocation id; `None` unless exactly that block is allocated.
    #[inline]
    pub(super) fn release(&mut self, number: u32, block: Block<A>) -> Option<u32> {
        let node = self.arena.get_mut(number);
        let sub_block = node.sub_block_index(block.address);
        let starts = node
            .entry_starts
            .difference(node.has_child)
            .contains(sub_block);
        if !starts || node.allocated_block_at(sub_block) != block {
            return None;
        }
        let allocation = self
            .links
            .value_at(node.links, node.entry_starts, sub_block);
        node.links = self
            .links
            .remove_value(node.links, node.entry_starts, sub_block);
        node.used = node.used.difference(node.overlapped_sub_blocks(block));
        node.entry_starts = node.entry_starts.without(sub_block);
        Some(allocation)
    }

    /// Links a child into a free sub-block of a node.
    pub(super) fn link_child(&mut self, above: u32, below: u32) {
        let slot = self.node(below).covered_block();
        let lengths = self.free_lengths_in_enclosing(self.node(above).sub_block_length(), below);
        let node = self.arena.get_mut(above);
        let sub_block = node.sub_block_index(slot.address);
        node.links = self
            .links
            .insert_value(node.links, node.entry_starts, sub_block, below);
        node.free_lengths = (self.free_lengths).insert_value(
            node.free_lengths,
            node.has_child,
            sub_block,
            lengths.pack(),
        );
        node.used = node.used.with(sub_block);
        node.entry_starts = node.entry_starts.with(sub_block);
        node.has_child = node.has_child.with(sub_block);
        if lengths != A::ZERO {
            node.has_free = node.has_free.with(sub_block);
        }
    }

    /// Unlinks the child at an address.
    pub(super) fn unlink_child(&mut self, above: u32, address: A) {
        let node = self.arena.get_mut(above);
        let sub_block = node.sub_block_index(address);
        node.links = self
            .links
            .remove_value(node.links, node.entry_starts, sub_block);
        node.free_lengths =
            self.free_lengths
                .remove_value(node.free_lengths, node.has_child, sub_block);
        node.used = node.used.without(sub_block);
        node.entry_starts = node.entry_starts.without(sub_block);
        node.has_child = node.has_child.without(sub_block);
        node.has_free = node.has_free.without(sub_block);
    }

    /// Makes `below` the child of `above` in place of the child at the same sub-block. The caller must then update the
    /// free space with [`Nodes::refresh_child_free_space`].
    pub(super) fn replace_child(&mut self, above: u32, below: u32) {
        let address = self.node(below).covered_block().address;
        let node = self.arena.get(above);
        let sub_block = node.sub_block_index(address);
        *self
            .links
            .value_at_mut(node.links, node.entry_starts, sub_block) = below;
    }

    /// Updates a node's record of a child's free space, and returns whether it changed.
    #[inline]
    pub(super) fn refresh_child_free_space(&mut self, above: u32, below: u32) -> bool {
        let slot = self.node(below).covered_block();
        let inside = self.free_block_lengths(below);
        let node = self.arena.get_mut(above);
        let lengths = sibling_lengths_between::<A>(node.sub_block_length(), slot.length) | inside;
        let sub_block = node.sub_block_index(slot.address);
        let (was_open, has_free) = (node.has_free.contains(sub_block), lengths != A::ZERO);
        // In a densely allocated trie most sub-blocks are full, so their values in the array need not be read.
        if has_free {
            let known =
                self.free_lengths
                    .value_at_mut(node.free_lengths, node.has_child, sub_block);
            if was_open && A::unpack(*known) == lengths {
                return false;
            }
            *known = lengths.pack();
            node.has_free = node.has_free.with(sub_block);
        } else {
            node.has_free = node.has_free.without(sub_block);
        }
        has_free || was_open
    }

    /// Removes an empty node.
    pub(super) fn remove(&mut self, number: u32) {
        self.arena.remove(number);
    }

    /// The number of nodes in use, for memory accounting.
    pub fn len(&self) -> usize {
        self.arena.len()
    }

    /// Whether all tries of the family are empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
