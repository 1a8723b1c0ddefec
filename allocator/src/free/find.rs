//! Searches in the free-space trie: finds a free block, or the allocation that covers or overlaps a block.

use super::node::{Node, edge, higher, longest_of, lower};
use super::nodes::Nodes;
use super::trie::Trie;
use super::width::{Block, Width};

/// Which maximal free blocks may be split.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// Those of this length and all larger ones.
    UpTo(u8),
    /// Those of exactly this length.
    Exactly(u8),
}

impl Wanted {
    /// As a set of lengths. Length 0 has no bit; see [`Self::allows`].
    pub(super) fn lengths<A: Width>(self) -> A {
        match self {
            Self::UpTo(length) => A::netmask(length),
            Self::Exactly(length) => A::bit(length),
        }
    }

    pub(super) fn allows(self, length: u8) -> bool {
        match self {
            Self::UpTo(most) => length <= most,
            Self::Exactly(only) => length == only,
        }
    }
}

/// The parameters of a search.
struct Search<A> {
    /// The requested prefix length.
    length: u8,
    /// The lengths of the maximal free blocks that may be split for it.
    lengths: A,
    /// First address of the range in which it must lie.
    first: A,
    /// Last address of that range.
    last: A,
}

impl<A: Width> Search<A> {
    /// The lowest block of the requested length that lies in both a free block and the range.
    fn fit(&self, free: Block<A>) -> Option<Block<A>> {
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

    fn meets(&self, block: Block<A>) -> bool {
        block.address <= self.last && self.first <= block.last()
    }

    /// Whether the range contains the whole block.
    fn surrounds(&self, block: Block<A>) -> bool {
        self.first <= block.address && block.last() <= self.last
    }

    /// Searches a block that contains a node, by address: the free siblings left of the path, the node's slot, then the
    /// siblings to the right. The length sets are exact for subtrees that are fully in the range, so only the range's
    /// two edges can be searched in vain. Each level examines at most 64 places.
    fn below(&self, nodes: &Nodes<A>, block: Block<A>, number: u32) -> Option<Block<A>> {
        if !self.meets(block) {
            return None;
        }
        if self.surrounds(block) {
            let hole = self.lowest_hole(nodes, block.length, number)?;
            return Some(Block {
                length: self.length,
                ..hole
            });
        }
        let node = nodes.node(number);
        let slot = node.slot();
        let siblings = edge::<A>(block.length, slot.length) & self.lengths;
        lower(slot.address, siblings)
            .find_map(|free| self.fit(free))
            .or_else(|| self.inside(nodes, node))
            .or_else(|| higher(slot.address, siblings).find_map(|free| self.fit(free)))
    }

    /// Searches the slot of a node.
    fn inside(&self, nodes: &Nodes<A>, node: &Node<A>) -> Option<Block<A>> {
        let slot = node.slot();
        if !self.meets(slot) {
            return None;
        }
        let holes = node.holes(self.lengths);
        // Skip what ends before the range, but not the hole in which the range starts.
        let start = node.place(self.first.max(slot.address));
        let start = if node.used.has(start) {
            start
        } else {
            node.place(node.hole(start).address)
        };
        let places = holes.or(node.roomy);
        places
            .outside(places.below(start))
            .each()
            .find_map(|place| {
                if holes.has(place) {
                    self.fit(node.hole(place))
                } else if nodes.room(node, place) & self.lengths == A::ZERO {
                    None
                } else {
                    self.below(nodes, node.block(place), nodes.link(node, place))
                }
            })
    }

    /// The lowest wanted free block under a node whose enclosing block is fully in the range. The length sets direct
    /// each step, so there is no backtracking.
    fn lowest_hole(&self, nodes: &Nodes<A>, length: u8, number: u32) -> Option<Block<A>> {
        let (mut length, mut number) = (length, number);
        loop {
            let node = nodes.node(number);
            let slot = node.slot();
            let siblings = edge::<A>(length, slot.length) & self.lengths;
            if let Some(free) = lower(slot.address, siblings).next() {
                return Some(free);
            }
            let hole = node.lowest_hole(self.lengths);
            let before = hole.map_or(node.roomy, |hole| node.roomy.below(hole));
            let wanted = |place: &u8| nodes.room(node, *place) & self.lengths != A::ZERO;
            match (before.each().find(wanted), hole) {
                (Some(place), _) => {
                    (length, number) = (node.length(), nodes.link(node, place));
                }
                (None, Some(hole)) => return Some(node.hole(hole)),
                (None, None) => return higher(slot.address, siblings).next(),
            }
        }
    }

    /// The longest prefix length among the maximal free blocks under a node that have a requested block in the range.
    /// `lengths` is the set for the whole subtree. It answers for subtrees that are fully in the range, so only the
    /// range's two edges are descended.
    fn longest(
        &self,
        nodes: &Nodes<A>,
        (block, lengths): (Block<A>, A),
        number: u32,
    ) -> Option<u8> {
        let lengths = lengths & self.lengths;
        if lengths == A::ZERO || !self.meets(block) {
            return None;
        }
        if self.surrounds(block) {
            return Some(longest_of(lengths));
        }
        let node = nodes.node(number);
        let slot = node.slot();
        let siblings = edge::<A>(block.length, slot.length) & self.lengths;
        let holes = node.holes(self.lengths).each();
        let free = lower(slot.address, siblings)
            .chain(higher(slot.address, siblings))
            .chain(holes.map(|place| node.hole(place)));
        let fitting = free.filter(|free| self.fit(*free).is_some());
        let below = node.roomy.each().filter_map(|place| {
            let part = (node.block(place), nodes.room(node, place));
            self.longest(nodes, part, nodes.link(node, place))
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
        let search = Search {
            length,
            lengths: A::netmask(length),
            first,
            last,
        };
        let Some(top) = self.top else {
            return search.fit(self.cidr).map(|_| self.cidr.length);
        };
        let lengths = nodes.lengths_from(self.cidr.length, top);
        search.longest(nodes, (self.cidr, lengths), top)
    }

    /// The lowest free block of `length`, within a maximal free block of a wanted size.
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
        // A larger free block can be split; a smaller one is of no use.
        let lengths = wanted.lengths::<A>() & A::netmask(length);
        let search = Search {
            length,
            lengths,
            first,
            last,
        };
        match self.top {
            Some(top) => search.below(nodes, self.cidr, top),
            None if wanted.allows(self.cidr.length) => search.fit(self.cidr),
            None => None,
        }
    }

    /// The allocation of exactly that block.
    pub fn get(&self, nodes: &Nodes<A>, block: Block<A>) -> Option<u32> {
        self.covering(nodes, block)
            .filter(|(there, _)| *there == block)
            .map(|(_, allocation)| allocation)
    }

    /// The allocated block that contains or equals `block`.
    pub fn covering(&self, nodes: &Nodes<A>, block: Block<A>) -> Option<(Block<A>, u32)> {
        let node = nodes.node(self.nearest(nodes, block)?);
        let held = nodes.held_at(node, node.place(block.address));
        held.filter(|(there, _)| there.contains(block))
    }

    /// The first allocated block, by address, that overlaps `block`.
    pub fn overlapping(&self, nodes: &Nodes<A>, block: Block<A>) -> Option<(Block<A>, u32)> {
        let number = self.nearest(nodes, block)?;
        let slot = nodes.node(number).slot();
        if slot.contains(block) {
            return nodes.first_of(number, block);
        }
        block.contains(slot).then(|| nodes.lowest_below(number))
    }

    /// The node at which the path to a block ends; `None` if no allocation can overlap the block.
    fn nearest(&self, nodes: &Nodes<A>, block: Block<A>) -> Option<u32> {
        let mut number = self.top.filter(|_| self.cidr.overlaps(block))?;
        while let Some(next) = nodes.step(number, block) {
            number = next;
        }
        Some(number)
    }
}
