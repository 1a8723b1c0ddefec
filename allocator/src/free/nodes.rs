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
    /// Who holds the blocks of nodes, and which nodes hang in them.
    links: Runs<u32>,
    /// What is free in nodes that hang in others.
    rooms: Runs<A::Packed>,
    /// The nodes above the one at which the last way ended, from the top. Only a change uses it, and it is kept to
    /// be used again.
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

    /// The node that hangs in an open place, or who holds the block that starts at a place.
    #[inline]
    pub(super) fn link(&self, node: &Node<A>, place: u8) -> u32 {
        self.links.get(node.links, node.starts, place)
    }

    /// Lengths of the maximal free blocks in a roomy place.
    #[inline]
    pub(super) fn room(&self, node: &Node<A>, place: u8) -> A {
        A::unpack(self.rooms.get(node.rooms, node.open, place))
    }

    /// The next node on the way to a block. `None` where the way ends: at a place that does not lead on, or at a node
    /// with places that are no larger than the block. Only some bits of the block lead there, so that it need not lie
    /// in the slot of any node on the way.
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

    /// The same for a block of `length` in which there is no other node.
    #[inline]
    pub(super) fn lengths_from(&self, length: u8, number: u32) -> A {
        edge::<A>(length, self.node(number).slot().length) | self.lengths(number)
    }

    /// The held block to which a place belongs that does not lead on, and who holds it.
    #[inline]
    pub(super) fn held_at(&self, node: &Node<A>, place: u8) -> Option<(Block<A>, u32)> {
        if !node.used.has(place) || node.open.has(place) {
            return None;
        }
        let start = node.starts.highest_to(place)?;
        Some((node.held(start), self.link(node, start)))
    }

    /// The first held block in the slot of a node.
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

    /// The first held block that has an address in common with a block which lies in the slot of the node where the
    /// way to it ends.
    pub(super) fn first_of(&self, number: u32, block: Block<A>) -> Option<(Block<A>, u32)> {
        let node = self.node(number);
        let place = node.used.within(node.places(block)).lowest()?;
        if node.open.has(place) {
            return Some(self.lowest_below(self.link(node, place)));
        }
        self.held_at(node, place)
    }

    /// The node that hangs in one which has nothing else: a step that a way can skip.
    #[inline]
    pub(super) fn only_below(&self, number: u32) -> Option<u32> {
        let node = self.node(number);
        let place = node.open.lowest()?;
        (node.starts == node.open && node.open.is_one()).then(|| self.link(node, place))
    }

    /// A new node for a held block alone, in a free block of `length`. Its places are as long as the block.
    pub(super) fn insert_held(&mut self, length: u8, block: Block<A>, allocation: u32) -> u32 {
        let node = Node::new(block.address, block.length, length);
        let number = self.all.insert(node);
        self.allocation(number, block, allocation);
        number
    }

    /// A new node in a block of `length`, for the one that is there and for a held block beside it; they share so
    /// many bits. Slots below it fill its places: they are as long, or six bits longer, and so on.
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
            self.allocation(number, block, allocation);
        } else {
            let other = self.insert_held(places, block, allocation);
            self.hang(number, other);
        }
        number
    }

    /// A free block of a node, as large as its places or larger, is held from now on.
    #[inline]
    pub(super) fn allocation(&mut self, number: u32, block: Block<A>, allocation: u32) {
        let node = self.all.get_mut(number);
        let place = node.place(block.address);
        node.links = self.links.add(node.links, node.starts, place, allocation);
        node.used = node.used.or(node.places(block));
        node.starts = node.starts.with(place);
    }

    /// A held block of a node is free from now on; who held it. `None` where exactly that block is not held.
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

    /// Hangs a node in a free place of another one.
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

    /// Takes what hangs in the place of an address out of a node.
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

    /// Hangs a node in an open place of another one, in place of what was there; see [`Nodes::refresh`].
    pub(super) fn hang_instead(&mut self, above: u32, below: u32) {
        let address = self.node(below).slot().address;
        let node = self.all.get(above);
        let place = node.place(address);
        *self.links.get_mut(node.links, node.starts, place) = below;
    }

    /// Brings what a node knows of one that hangs in it up to date; whether it did not know it already.
    #[inline]
    pub(super) fn refresh(&mut self, above: u32, below: u32) -> bool {
        let slot = self.node(below).slot();
        let inside = self.lengths(below);
        let node = self.all.get_mut(above);
        let lengths = edge::<A>(node.length(), slot.length) | inside;
        let place = node.place(slot.address);
        let (was_roomy, roomy) = (node.roomy.has(place), lengths != A::ZERO);
        // Where much is held nothing is free in most places, and what a run has for them need not be read.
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

    /// Takes a node out that has nothing any more.
    pub(super) fn remove(&mut self, number: u32) {
        self.all.remove(number);
    }

    /// How many nodes are in use, for an account of memory.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// No trie of the family holds anything.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
