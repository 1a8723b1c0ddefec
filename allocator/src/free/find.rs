//! Searches in the free-space trie: finds a free block, or the allocation that covers or overlaps a block.

use super::node::{
    TrieNode, left_sibling_blocks, longest_length_in, right_sibling_blocks, sibling_lengths_between,
};
use super::nodes::Nodes;
use super::trie::Trie;
use super::width::{Block, Width};

/// Which maximal free blocks may be split.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// Free blocks of this prefix length or a shorter one, that is, of this size or larger.
    UpTo(u8),
    /// Only free blocks of exactly this prefix length.
    Exactly(u8),
}

impl Wanted {
    /// Returns the allowed prefix lengths as a bit mask. Length 0 has no bit; see [`Self::allows_length`].
    pub(super) fn length_mask<A: Width>(self) -> A {
        match self {
            Self::UpTo(length) => A::netmask(length),
            Self::Exactly(length) => A::prefix_length_bit(length),
        }
    }

    pub(super) fn allows_length(self, length: u8) -> bool {
        match self {
            Self::UpTo(most) => length <= most,
            Self::Exactly(only) => length == only,
        }
    }
}

/// The parameters of a search.
struct FreeBlockSearch<A> {
    /// The requested prefix length.
    length: u8,
    /// A bit mask with the prefix lengths of the maximal free blocks that may be split to get the requested block.
    lengths: A,
    /// The first address of the range in which the requested block must lie.
    first: A,
    /// The last address of the range in which the requested block must lie.
    last: A,
}

impl<A: Width> FreeBlockSearch<A> {
    /// Returns the lowest block of the requested length that lies within both `free` and the search range.
    fn lowest_fit_in(&self, free: Block<A>) -> Option<Block<A>> {
        let start = free.address.max(self.first);
        let host_bits = !A::netmask(self.length);
        let aligned = if start & host_bits == A::ZERO {
            start
        } else {
            (start | host_bits).next()?
        };
        let block = Block {
            address: aligned,
            length: self.length,
        };
        (block.last() <= free.last().min(self.last) && free.contains(block)).then_some(block)
    }

    fn range_overlaps(&self, block: Block<A>) -> bool {
        block.address <= self.last && self.first <= block.last()
    }

    /// Whether the search range contains all of `block`.
    fn range_contains(&self, block: Block<A>) -> bool {
        self.first <= block.address && block.last() <= self.last
    }

    /// Returns the lowest fitting free block in `block`, which contains the trie node `number`. It searches the free
    /// siblings left of the path to the node, then the node itself, then the siblings to the right.
    ///
    /// The sets of free prefix lengths are exact for subtrees that lie fully in the search range, so a descent can fail
    /// only at the range's two edges. Each level examines at most 64 sub-blocks.
    fn search_subtree(&self, nodes: &Nodes<A>, block: Block<A>, number: u32) -> Option<Block<A>> {
        if !self.range_overlaps(block) {
            return None;
        }
        if self.range_contains(block) {
            let hole = self.lowest_free_block(nodes, block.length, number)?;
            return Some(Block {
                length: self.length,
                ..hole
            });
        }
        let node = nodes.node(number);
        let slot = node.covered_block();
        let siblings = sibling_lengths_between::<A>(block.length, slot.length) & self.lengths;
        left_sibling_blocks(slot.address, siblings)
            .find_map(|free| self.lowest_fit_in(free))
            .or_else(|| self.search_inside_node(nodes, node))
            .or_else(|| {
                right_sibling_blocks(slot.address, siblings)
                    .find_map(|free| self.lowest_fit_in(free))
            })
    }

    /// Returns the lowest fitting free block within the addresses that `node` covers.
    fn search_inside_node(&self, nodes: &Nodes<A>, node: &TrieNode<A>) -> Option<Block<A>> {
        let slot = node.covered_block();
        if !self.range_overlaps(slot) {
            return None;
        }
        let holes = node.free_block_starts(self.lengths);
        // Skip the sub-blocks before the search range. If the range starts inside a free block, begin at that block's
        // start.
        let start = node.sub_block_index(self.first.max(slot.address));
        let start = if node.used.contains(start) {
            start
        } else {
            node.sub_block_index(node.free_block_around(start).address)
        };
        let sub_blocks = holes.union(node.has_free);
        sub_blocks
            .difference(sub_blocks.members_below(start))
            .iter()
            .find_map(|sub_block| {
                if holes.contains(sub_block) {
                    self.lowest_fit_in(node.free_block_around(sub_block))
                } else if nodes.child_free_lengths(node, sub_block) & self.lengths == A::ZERO {
                    None
                } else {
                    self.search_subtree(
                        nodes,
                        node.sub_block_at(sub_block),
                        nodes.child_or_allocation_at(node, sub_block),
                    )
                }
            })
    }

    /// Returns the lowest free block that may be split, within the block of prefix length `length` around the trie node
    /// `number`. That block must lie fully in the search range. Each node records the free prefix lengths below it, so
    /// the descent never backtracks.
    fn lowest_free_block(&self, nodes: &Nodes<A>, length: u8, number: u32) -> Option<Block<A>> {
        let (mut length, mut number) = (length, number);
        loop {
            let node = nodes.node(number);
            let slot = node.covered_block();
            let siblings = sibling_lengths_between::<A>(length, slot.length) & self.lengths;
            if let Some(free) = left_sibling_blocks(slot.address, siblings).next() {
                return Some(free);
            }
            let hole = node.lowest_free_block_start(self.lengths);
            let before = hole.map_or(node.has_free, |hole| node.has_free.members_below(hole));
            let wanted = |sub_block: &u8| {
                nodes.child_free_lengths(node, *sub_block) & self.lengths != A::ZERO
            };
            match (before.iter().find(wanted), hole) {
                (Some(sub_block), _) => {
                    (length, number) = (
                        node.sub_block_length(),
                        nodes.child_or_allocation_at(node, sub_block),
                    );
                }
                (None, Some(hole)) => return Some(node.free_block_around(hole)),
                (None, None) => return right_sibling_blocks(slot.address, siblings).next(),
            }
        }
    }

    /// Returns the prefix length of the smallest maximal free block in `block` from which the request can be met within
    /// the search range. `block` contains the trie node `number`, and `lengths` is the set of its free prefix lengths.
    /// That set gives the answer for a subtree that lies fully in the range, so the search descends only at the range's
    /// two edges.
    fn best_fit_length(
        &self,
        nodes: &Nodes<A>,
        (block, lengths): (Block<A>, A),
        number: u32,
    ) -> Option<u8> {
        let lengths = lengths & self.lengths;
        if lengths == A::ZERO || !self.range_overlaps(block) {
            return None;
        }
        if self.range_contains(block) {
            return Some(longest_length_in(lengths));
        }
        let node = nodes.node(number);
        let slot = node.covered_block();
        let siblings = sibling_lengths_between::<A>(block.length, slot.length) & self.lengths;
        let holes = node.free_block_starts(self.lengths).iter();
        let free = left_sibling_blocks(slot.address, siblings)
            .chain(right_sibling_blocks(slot.address, siblings))
            .chain(holes.map(|sub_block| node.free_block_around(sub_block)));
        let fitting = free.filter(|free| self.lowest_fit_in(*free).is_some());
        let below = node.has_free.iter().filter_map(|sub_block| {
            let part = (
                node.sub_block_at(sub_block),
                nodes.child_free_lengths(node, sub_block),
            );
            self.best_fit_length(nodes, part, nodes.child_or_allocation_at(node, sub_block))
        });
        fitting.map(|free| free.length).chain(below).max()
    }
}

impl<A: Width> Trie<A> {
    /// The length of the smallest maximal free block that has a block of `length` in the inclusive address range.
    pub fn tightest_within(&self, nodes: &Nodes<A>, length: u8, first: A, last: A) -> Option<u8> {
        if length < self.cidr.length || length > A::BITS {
            return None;
        }
        let search = FreeBlockSearch {
            length,
            lengths: A::netmask(length),
            first,
            last,
        };
        let Some(top) = self.root else {
            return search.lowest_fit_in(self.cidr).map(|_| self.cidr.length);
        };
        let lengths = nodes.free_lengths_in_enclosing(self.cidr.length, top);
        search.best_fit_length(nodes, (self.cidr, lengths), top)
    }

    /// Finds the lowest free block of prefix length `length`. It splits only the maximal free blocks that `wanted`
    /// allows.
    pub fn find(&self, nodes: &Nodes<A>, length: u8, wanted: Wanted) -> Option<Block<A>> {
        self.find_within(nodes, length, wanted, self.cidr.address, self.cidr.last())
    }

    /// Like `find`, within an inclusive address range.
    pub fn find_within(
        &self,
        nodes: &Nodes<A>,
        length: u8,
        wanted: Wanted,
        first: A,
        last: A,
    ) -> Option<Block<A>> {
        if length < self.cidr.length || length > A::BITS {
            return None;
        }
        // Ignore free blocks that are smaller than the requested block. Larger ones can be split.
        let lengths = wanted.length_mask::<A>() & A::netmask(length);
        let search = FreeBlockSearch {
            length,
            lengths,
            first,
            last,
        };
        match self.root {
            Some(top) => search.search_subtree(nodes, self.cidr, top),
            None if wanted.allows_length(self.cidr.length) => search.lowest_fit_in(self.cidr),
            None => None,
        }
    }

    /// Returns the id of the allocation of exactly `block`, if there is one.
    pub fn get(&self, nodes: &Nodes<A>, block: Block<A>) -> Option<u32> {
        self.covering(nodes, block)
            .filter(|(there, _)| *there == block)
            .map(|(_, allocation)| allocation)
    }

    /// The allocated block that contains or equals `block`.
    pub fn covering(&self, nodes: &Nodes<A>, block: Block<A>) -> Option<(Block<A>, u32)> {
        let node = nodes.node(self.deepest_node_toward(nodes, block)?);
        let held = nodes.allocation_at(node, node.sub_block_index(block.address));
        held.filter(|(there, _)| there.contains(block))
    }

    /// The first allocated block, by address, that overlaps `block`.
    pub fn overlapping(&self, nodes: &Nodes<A>, block: Block<A>) -> Option<(Block<A>, u32)> {
        let number = self.deepest_node_toward(nodes, block)?;
        let slot = nodes.node(number).covered_block();
        if slot.contains(block) {
            return nodes.first_overlapping_allocation(number, block);
        }
        block
            .contains(slot)
            .then(|| nodes.first_allocation_below(number))
    }

    /// Returns the trie node at which the descent toward `block` ends. `None` if the trie is empty or `block` is
    /// outside its CIDR.
    fn deepest_node_toward(&self, nodes: &Nodes<A>, block: Block<A>) -> Option<u32> {
        let mut number = self.root.filter(|_| self.cidr.overlaps(block))?;
        while let Some(next) = nodes.next_node_toward(number, block) {
            number = next;
        }
        Some(number)
    }
}
