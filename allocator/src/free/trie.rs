//! The free-space trie of one CIDR: allocates and releases blocks, and counts the free blocks of each prefix length.

use alloc::vec;
use alloc::vec::Vec;

use crate::types::Count;

use super::nodes::Nodes;
use super::width::{Block, Width};

/// Why a block cannot be allocated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refused<A> {
    /// The block does not lie within the trie's CIDR.
    Outside,
    /// The block overlaps at least one allocated block. The fields describe the overlap with the lowest address.
    Taken {
        /// The allocated block.
        block: Block<A>,
        /// The allocation id of the allocated block.
        allocation: u32,
    },
}

/// The allocated and free blocks of one CIDR.
#[derive(Debug, Clone)]
pub struct Trie<A: Width> {
    pub(super) cidr: Block<A>,
    /// The index of the trie's root node. `None` if nothing is allocated.
    pub(super) root: Option<u32>,
    /// The number of maximal free blocks of each prefix length, starting with the CIDR's own length. No count exceeds
    /// the number of allocations, so 32 bits suffice.
    free_counts: Vec<u32>,
}

impl<A: Width> Trie<A> {
    /// An empty trie for a CIDR.
    pub fn new(cidr: Block<A>) -> Self {
        let mut free_counts = zeroed_free_counts(cidr);
        free_counts.iter_mut().take(1).for_each(|count| *count = 1);
        Self {
            cidr,
            root: None,
            free_counts,
        }
    }

    /// The CIDR that the trie covers.
    pub fn cidr(&self) -> Block<A> {
        self.cidr
    }

    /// Whether nothing is allocated.
    pub fn is_empty(&self) -> bool {
        self.root.is_none()
    }

    /// Allocates a free block.
    ///
    /// # Errors
    /// [`Refused`] if the block is outside the CIDR or not free. The trie is then unchanged.
    pub fn take(
        &mut self,
        nodes: &mut Nodes<A>,
        block: Block<A>,
        allocation: u32,
    ) -> Result<(), Refused<A>> {
        if !self.cidr.contains(block) {
            return Err(Refused::Outside);
        }
        let Some(top) = self.root else {
            self.root = Some(nodes.insert_allocation_node(self.cidr.length, block, allocation));
            self.update_counts_after_split(self.cidr.length, block.length);
            return Ok(());
        };
        let mut number = Self::descend_recording_path(nodes, top, block);
        if nodes.node(number).covered_block().contains(block) {
            return self.allocate_inside_node(nodes, number, (block, allocation));
        }
        while let Some(above) = nodes.path.last()
            && !nodes.node(*above).covered_block().contains(block)
        {
            number = *above;
            nodes.path.pop();
        }
        self.allocate_beside_child(nodes, number, (block, allocation))
    }

    /// Allocates `block`, which lies within the node `number`. The descent toward `block` ended at that node.
    fn allocate_inside_node(
        &mut self,
        nodes: &mut Nodes<A>,
        number: u32,
        (block, allocation): (Block<A>, u32),
    ) -> Result<(), Refused<A>> {
        let node = nodes.node(number);
        if !node
            .used
            .intersection(node.overlapped_sub_blocks(block))
            .is_empty()
        {
            let taken = nodes.first_overlapping_allocation(number, block);
            let (block, allocation) = taken.expect("a used place has an allocation or a child");
            return Err(Refused::Taken { block, allocation });
        }
        let (length, sizes) = (node.sub_block_length(), node.used.free_block_sizes());
        let whole = node
            .free_block_around(node.sub_block_index(block.address))
            .length;
        self.update_counts_after_split(whole, block.length);
        if block.length > length {
            let below = nodes.insert_allocation_node(length, block, allocation);
            nodes.link_child(number, below);
            Self::propagate_free_space(nodes, number);
            return Ok(());
        }
        nodes.mark_allocated(number, block, allocation);
        // Update the ancestors only if the node's set of free block sizes has changed. Usually it has not.
        if nodes.node(number).used.free_block_sizes() != sizes {
            Self::propagate_free_space(nodes, number);
        }
        Ok(())
    }

    /// Allocates `block` next to the node `below`: in the same sub-block of the parent, but not within the addresses
    /// that `below` covers.
    fn allocate_beside_child(
        &mut self,
        nodes: &mut Nodes<A>,
        below: u32,
        (block, allocation): (Block<A>, u32),
    ) -> Result<(), Refused<A>> {
        let there = nodes.node(below).covered_block();
        if block.contains(there) {
            let (block, allocation) = nodes.first_allocation_below(below);
            return Err(Refused::Taken { block, allocation });
        }
        let shared = (block.address ^ there.address).high_zeros();
        let above = nodes
            .path
            .last()
            .map(|above| nodes.node(*above).sub_block_length());
        let length = above.unwrap_or(self.cidr.length);
        let new = nodes.insert_parent_node((length, below), (block, allocation), shared);
        self.replace_child(nodes, new);
        self.update_counts_after_split(shared.saturating_add(1), block.length);
        Ok(())
    }

    /// Descends from the node `top` toward `block`, and returns the last node. Records that node's ancestors in
    /// `nodes.path`.
    fn descend_recording_path(nodes: &mut Nodes<A>, top: u32, block: Block<A>) -> u32 {
        nodes.path.clear();
        let mut number = top;
        while let Some(next) = nodes.next_node_toward(number, block) {
            nodes.path.push(number);
            number = next;
        }
        number
    }

    /// Frees an allocated block; `None` unless exactly that block is allocated.
    pub fn give(&mut self, nodes: &mut Nodes<A>, block: Block<A>) -> Option<u32> {
        let top = self.root.filter(|_| self.cidr.contains(block))?;
        let mut number = Self::descend_recording_path(nodes, top, block);
        let node = nodes.node(number);
        if node.sub_block_length() < block.length || !node.covered_block().contains(block) {
            return None;
        }
        let sizes = node.used.free_block_sizes();
        let allocation = nodes.release(number, block)?;
        let mut changed = nodes.node(number).used.free_block_sizes() != sizes;
        if nodes.node(number).entry_starts.is_empty() {
            nodes.remove(number);
            let Some(above) = nodes.path.pop() else {
                self.root = None;
                self.update_counts_after_merge(self.cidr.length, block.length);
                return Some(allocation);
            };
            nodes.unlink_child(above, block.address);
            (number, changed) = (above, true);
        }
        let node = nodes.node(number);
        let whole = node
            .free_block_around(node.sub_block_index(block.address))
            .length;
        self.update_counts_after_merge(whole, block.length);
        if let Some(below) = nodes.only_child(number) {
            nodes.unlink_child(number, nodes.node(below).covered_block().address);
            nodes.remove(number);
            self.replace_child(nodes, below);
        } else if changed {
            Self::propagate_free_space(nodes, number);
        }
        Some(allocation)
    }

    /// Links the node `number` in place of the old child of the last node in `nodes.path`, or as the root if the path
    /// is empty.
    fn replace_child(&mut self, nodes: &mut Nodes<A>, number: u32) {
        match nodes.path.last() {
            Some(above) => nodes.replace_child(*above, number),
            None => self.root = Some(number),
        }
        Self::propagate_free_space(nodes, number);
    }

    /// Propagates a node's free space to its ancestors, until one is unchanged.
    fn propagate_free_space(nodes: &mut Nodes<A>, number: u32) {
        let mut below = number;
        while let Some(above) = nodes.path.pop()
            && nodes.refresh_child_free_space(above, below)
        {
            below = above;
        }
    }

    /// Updates `free_counts` after a block of prefix length `length` was split off a maximal free block of prefix
    /// length `whole`.
    pub(super) fn update_counts_after_split(&mut self, whole: u8, length: u8) {
        let mut counts = self.free_counts_between_mut(whole, length);
        if let Some(count) = counts.next() {
            *count = count
                .checked_sub(1)
                .expect("the split free block was counted");
        }
        for count in counts {
            *count = count
                .checked_add(1)
                .expect("there are fewer than 2^32 held blocks");
        }
    }

    /// Updates `free_counts` after a freed block of prefix length `length` has merged into a maximal free block of
    /// prefix length `whole`.
    pub(super) fn update_counts_after_merge(&mut self, whole: u8, length: u8) {
        let mut counts = self.free_counts_between_mut(whole, length);
        if let Some(count) = counts.next() {
            *count = count
                .checked_add(1)
                .expect("there are fewer than 2^32 held blocks");
        }
        for count in counts {
            *count = count
                .checked_sub(1)
                .expect("a sibling that is merged was counted");
        }
    }

    /// Iterates over the counters of free blocks for the prefix lengths from `whole` to `length`, both inclusive.
    fn free_counts_between_mut(&mut self, whole: u8, length: u8) -> impl Iterator<Item = &mut u32> {
        let index = |length: u8| usize::from(length.saturating_sub(self.cidr.length));
        let range = index(whole)..=index(length);
        self.free_counts.get_mut(range).into_iter().flatten()
    }

    /// How many maximal free blocks of `length` there are.
    pub fn count(&self, length: u8) -> u32 {
        let place = length.checked_sub(self.cidr.length).map(usize::from);
        place
            .and_then(|place| self.free_counts.get(place))
            .copied()
            .unwrap_or(0)
    }

    /// How many more blocks of `length` could be allocated.
    pub fn available(&self, length: u8) -> Count {
        if length > A::BITS {
            return Count::ZERO;
        }
        let counts = (self.cidr.length..=length).zip(&self.free_counts);
        counts.fold(Count::ZERO, |sum, (whole, count)| {
            let blocks = Count::from(u64::from(*count)).checked_shl(length.wrapping_sub(whole));
            blocks.and_then(|blocks| sum.checked_add(blocks)).expect(
                "free blocks are disjoint, so that at most 2^128 fit into the address space",
            )
        })
    }

    /// Length of the largest free block; `None` when nothing is free.
    pub fn largest(&self) -> Option<u8> {
        let lengths = self.cidr.length..=A::BITS;
        let mut counts = lengths.zip(&self.free_counts);
        counts
            .find(|(_, count)| **count > 0)
            .map(|(length, _)| length)
    }

    /// Checks the trie's invariants, by recomputing the free prefix lengths and counts and comparing them with the
    /// stored values.
    ///
    /// # Errors
    /// The number of the invariant (see [`super`]) that does not hold.
    pub fn verify(&self, nodes: &Nodes<A>) -> Result<(), u8> {
        let mut recounted = Self::new(self.cidr);
        if let Some(top) = self.root {
            recounted.free_counts = zeroed_free_counts(self.cidr);
            // A stack of the nodes still to check, each with the block in which it must lie.
            let mut open = vec![(top, self.cidr)];
            while let Some((number, place)) = open.pop() {
                let node = nodes.node(number);
                let slot = node.covered_block();
                let alone = nodes.only_child(number).is_some();
                if !place.contains(slot) || node.entry_starts.is_empty() || alone {
                    return Err(1);
                }
                // Count the free blocks that path compression skips: one sibling of each prefix length between the
                // parent's sub-block and this node.
                let siblings = place.length.saturating_add(1)..=slot.length;
                siblings.for_each(|length| recounted.increment_free_count(length));
                for hole in node.free_block_starts(A::netmask(A::BITS)).iter() {
                    recounted.increment_free_count(node.free_block_around(hole).length);
                }
                for place in node.has_child.iter() {
                    let below = nodes.child_or_allocation_at(node, place);
                    let lengths = nodes.free_lengths_in_enclosing(node.sub_block_length(), below);
                    let known = node
                        .has_free
                        .contains(place)
                        .then(|| nodes.child_free_lengths(node, place));
                    if known.unwrap_or(A::ZERO) != lengths || known == Some(A::ZERO) {
                        return Err(2);
                    }
                    open.push((below, node.sub_block_at(place)));
                }
            }
        }
        if self.free_counts == recounted.free_counts {
            Ok(())
        } else {
            Err(3)
        }
    }

    /// Counts one more maximal free block of a length.
    fn increment_free_count(&mut self, length: u8) {
        let counts = self.free_counts_between_mut(length, length);
        counts.for_each(|count| *count = count.saturating_add(1));
    }
}

fn zeroed_free_counts<A: Width>(cidr: Block<A>) -> Vec<u32> {
    vec![0; usize::from(A::BITS.saturating_sub(cidr.length)).saturating_add(1)]
}
