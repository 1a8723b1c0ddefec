//! Storage for the nodes of all free-space tries of one address family, and the operations that link and unlink them.

use alloc::vec::Vec;

use super::arena::Arena;
use super::node::{Node, edge};
use super::runs::Runs;
use super::slots::PLACE_BITS;
use super::width::{Block, Width};

/// The nodes of all tries of one family.
#[derive(Debug, Clone)]
pub struct Nodes<A: Width> {
    all: Arena<Node<A>>,
    /// The nodes' allocation ids and child ids.
    links: Runs<u32>,
    /// The lengths of the free blocks under each child.
    rooms: Runs<A::Packed>,
    /// The ancestors of the node at which the last path ended, from the root. It is a reusable buffer for writes.
    pub(super) way: Vec<u32>,
}

impl<A: Width> Default for Nodes<A> {
    fn default() -> Self {
        Self {
            all: Arena::default(),
            links: Runs::default(),
            rooms: Runs::default(),
            way: Vec::new(),
        }
    }
}

impl<A: Width> Nodes<A> {
    #[inline]
    pub(super) fn node(&self, number: u32) -> &Node<A> {
        self.all.get(number)
    }

    /// The child at a place, or the allocation that starts there.
    #[inline]
    pub(super) fn link(&self, node: &Node<A>, place: u8) -> u32 {
        self.links.get(node.links, node.starts, place)
    }

    /// The lengths of the maximal free blocks under a child that has free space.
    #[inline]
    pub(super) fn room(&self, node: &Node<A>, place: u8) -> A {
        A::unpack(self.rooms.get(node.rooms, node.open, place))
    }

    /// The next node on the path to a block. `None` if the place has no child, or the node's places are no larger than
    /// the block. Path compression skips bits, so the block need not lie in the slots along the path.
    #[inline]
    pub(super) fn step(&self, number: u32, block: Block<A>) -> Option<u32> {
        let node = self.node(number);
        let place = node.place(block.address);
        let leads_on = node.length() < block.length && node.open.has(place);
        leads_on.then(|| self.link(node, place))
    }

    /// Lengths of the maximal free blocks in the slot of a node.
    #[inline]
    pub(super) fn lengths(&self, number: u32) -> A {
        let node = self.node(number);
        let holes = A::from_six_bits(node.used.hole_sizes(), node.length());
        let open = node.roomy.each().map(|place| self.room(node, place));
        open.fold(holes, |all, lengths| all | lengths)
    }

    /// The lengths of the maximal free blocks in a block of `length` that contains only this node.
    #[inline]
    pub(super) fn lengths_from(&self, length: u8, number: u32) -> A {
        edge::<A>(length, self.node(number).slot().length) | self.lengths(number)
    }

    /// The allocated block that contains a place without a child, and its allocation id.
    #[inline]
    pub(super) fn held_at(&self, node: &Node<A>, place: u8) -> Option<(Block<A>, u32)> {
        if !node.used.has(place) || node.open.has(place) {
            return None;
        }
        let start = node.starts.highest_to(place)?;
        Some((node.held(start), self.link(node, start)))
    }

    /// The first allocated block in the slot of a node.
    pub(super) fn lowest_below(&self, number: u32) -> (Block<A>, u32) {
        let mut node = self.node(number);
        loop {
            let place = node.starts.lowest().expect("a node has something");
            if !node.open.has(place) {
                return (node.held(place), self.link(node, place));
            }
            node = self.node(self.link(node, place));
        }
    }

    /// The first allocated block that overlaps a block, in the node at which the path to that block ends.
    pub(super) fn first_of(&self, number: u32, block: Block<A>) -> Option<(Block<A>, u32)> {
        let node = self.node(number);
        let place = node.used.within(node.places(block)).lowest()?;
        if node.open.has(place) {
            return Some(self.lowest_below(self.link(node, place)));
        }
        self.held_at(node, place)
    }

    /// The only child of a node that has nothing else, and can therefore be skipped.
    #[inline]
    pub(super) fn only_below(&self, number: u32) -> Option<u32> {
        let node = self.node(number);
        let place = node.open.lowest()?;
        (node.starts == node.open && node.open.is_one()).then(|| self.link(node, place))
    }

    /// Creates a node for a single allocated block, in a free block of `length`. Its places have the size of the block.
    pub(super) fn insert_held(&mut self, length: u8, block: Block<A>, allocation: u32) -> u32 {
        let node = Node::new(block.address, block.length, length);
        let number = self.all.insert(node);
        self.allocate(number, block, allocation);
        number
    }

    /// Creates a node in a block of `length`, above an existing node and a new allocated block next to it. The child's
    /// slot fills its place exactly, or is a multiple of six bits longer.
    pub(super) fn insert_above(
        &mut self,
        (length, below): (u8, u32),
        (block, allocation): (Block<A>, u32),
        shared: u8,
    ) -> u32 {
        let slot = self.node(below).slot().length;
        let shortest = shared.saturating_add(1);
        let places = shortest.saturating_add(slot.saturating_sub(shortest) % PLACE_BITS);
        let number = self.all.insert(Node::new(block.address, places, length));
        self.hang(number, below);
        if block.length <= places {
            self.allocate(number, block, allocation);
        } else {
            let other = self.insert_held(places, block, allocation);
            self.hang(number, other);
        }
        number
    }

    /// Marks a free block, which covers one or more of the node's places, as allocated.
    #[inline]
    pub(super) fn allocate(&mut self, number: u32, block: Block<A>, allocation: u32) {
        let node = self.all.get_mut(number);
        let place = node.place(block.address);
        node.links = self.links.add(node.links, node.starts, place, allocation);
        node.used = node.used.or(node.places(block));
        node.starts = node.starts.with(place);
    }

    /// Frees an allocated block and returns its allocation id; `None` unless exactly that block is allocated.
    #[inline]
    pub(super) fn free(&mut self, number: u32, block: Block<A>) -> Option<u32> {
        let node = self.all.get_mut(number);
        let place = node.place(block.address);
        let starts = node.starts.outside(node.open).has(place);
        if !starts || node.held(place) != block {
            return None;
        }
        let allocation = self.links.get(node.links, node.starts, place);
        node.links = self.links.take_out(node.links, node.starts, place);
        node.used = node.used.outside(node.places(block));
        node.starts = node.starts.without(place);
        Some(allocation)
    }

    /// Links a child into a free place of a node.
    pub(super) fn hang(&mut self, above: u32, below: u32) {
        let slot = self.node(below).slot();
        let lengths = self.lengths_from(self.node(above).length(), below);
        let node = self.all.get_mut(above);
        let place = node.place(slot.address);
        node.links = self.links.add(node.links, node.starts, place, below);
        node.rooms = (self.rooms).add(node.rooms, node.open, place, lengths.pack());
        node.used = node.used.with(place);
        node.starts = node.starts.with(place);
        node.open = node.open.with(place);
        if lengths != A::ZERO {
            node.roomy = node.roomy.with(place);
        }
    }

    /// Unlinks the child at an address.
    pub(super) fn unhang(&mut self, above: u32, address: A) {
        let node = self.all.get_mut(above);
        let place = node.place(address);
        node.links = self.links.take_out(node.links, node.starts, place);
        node.rooms = self.rooms.take_out(node.rooms, node.open, place);
        node.used = node.used.without(place);
        node.starts = node.starts.without(place);
        node.open = node.open.without(place);
        node.roomy = node.roomy.without(place);
    }

    /// Replaces a child of a node; see [`Nodes::refresh`].
    pub(super) fn hang_instead(&mut self, above: u32, below: u32) {
        let address = self.node(below).slot().address;
        let node = self.all.get(above);
        let place = node.place(address);
        *self.links.get_mut(node.links, node.starts, place) = below;
    }

    /// Updates a node's record of a child's free space, and returns whether it changed.
    #[inline]
    pub(super) fn refresh(&mut self, above: u32, below: u32) -> bool {
        let slot = self.node(below).slot();
        let inside = self.lengths(below);
        let node = self.all.get_mut(above);
        let lengths = edge::<A>(node.length(), slot.length) | inside;
        let place = node.place(slot.address);
        let (was_roomy, roomy) = (node.roomy.has(place), lengths != A::ZERO);
        // In a densely allocated trie most places are full, so their values in the run need not be read.
        if roomy {
            let known = self.rooms.get_mut(node.rooms, node.open, place);
            if was_roomy && A::unpack(*known) == lengths {
                return false;
            }
            *known = lengths.pack();
            node.roomy = node.roomy.with(place);
        } else {
            node.roomy = node.roomy.without(place);
        }
        roomy || was_roomy
    }

    /// Removes an empty node.
    pub(super) fn remove(&mut self, number: u32) {
        self.all.remove(number);
    }

    /// The number of nodes in use, for memory accounting.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// Whether all tries of the family are empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
