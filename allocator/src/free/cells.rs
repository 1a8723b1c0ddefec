//! The layout of a CIDR as cells of one length: what is free, what is held, and what is both.

use core::ops::ControlFlow;

use super::node::{Node, edge, higher, lower};
use super::nodes::Nodes;
use super::trie::Trie;
use super::width::{Block, Width};

/// A piece of the layout. Pieces come by address, without gaps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Piece<A> {
    /// A maximal free block that is at least a cell.
    Free(Block<A>),
    /// A held block that is at least a cell.
    Held(Block<A>, u32),
    /// A cell in which something smaller is held, and the length of its largest free block.
    Mixed(Block<A>, Option<u8>),
}

/// What is wanted: cells of a length, from an address on.
#[derive(Debug, Clone, Copy)]
struct Cells<A> {
    length: u8,
    from: A,
}

impl<A: Width> Trie<A> {
    /// Visits the layout from the piece on that contains `from`. Each visit costs O(address bits); what
    /// lies below a cell is not looked at.
    pub fn cells(
        &self,
        nodes: &Nodes<A>,
        length: u8,
        from: A,
        visit: &mut impl FnMut(Piece<A>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let cells = Cells { length, from };
        match self.top {
            Some(top) => cells.below(nodes, self.cidr, top, visit),
            None => cells.free(self.cidr, visit),
        }
    }
}

impl<A: Width> Cells<A> {
    fn free(
        self,
        block: Block<A>,
        visit: &mut impl FnMut(Piece<A>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if block.last() < self.from {
            return ControlFlow::Continue(());
        }
        visit(Piece::Free(block))
    }

    fn mixed(
        self,
        cell: Block<A>,
        lengths: A,
        visit: &mut impl FnMut(Piece<A>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if cell.last() < self.from {
            return ControlFlow::Continue(());
        }
        let largest = (lengths != A::ZERO).then(|| lengths.high_zeros().saturating_add(1));
        visit(Piece::Mixed(cell, largest))
    }

    /// A block in which a node hangs. The recursion goes down a node each time, and not below a cell.
    fn below(
        self,
        nodes: &Nodes<A>,
        block: Block<A>,
        number: u32,
        visit: &mut impl FnMut(Piece<A>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if block.last() < self.from {
            return ControlFlow::Continue(());
        }
        let node = nodes.node(number);
        let slot = node.slot();
        // Where the block itself is no larger than a cell it is one piece.
        let end = slot.length.min(self.length.max(block.length));
        let siblings = edge::<A>(block.length, end);
        for free in lower(slot.address, siblings) {
            self.free(free, visit)?;
        }
        if end == slot.length {
            self.inside(nodes, node, slot, visit)?;
        } else {
            let cell = Block::around(slot.address, end);
            self.mixed(cell, nodes.lengths_from(end, number), visit)?;
        }
        for free in higher(slot.address, siblings) {
            self.free(free, visit)?;
        }
        ControlFlow::Continue(())
    }

    /// A part of the slot of a node. The recursion goes down a bit each time, and there are six.
    fn inside(
        self,
        nodes: &Nodes<A>,
        node: &Node<A>,
        part: Block<A>,
        visit: &mut impl FnMut(Piece<A>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if part.last() < self.from {
            return ControlFlow::Continue(());
        }
        let places = node.places(part);
        if node.used.within(places).is_empty() {
            return visit(Piece::Free(part));
        }
        let place = node.place(part.address);
        if let Some((block, allocation)) = nodes.held_at(node, place)
            && block == part
        {
            return visit(Piece::Held(part, allocation));
        }
        if part.length >= self.length {
            let open = node.roomy.within(places).each();
            let open = open.map(|place| nodes.room(node, place));
            let lengths = open.fold(node.hole_lengths(places), |all, lengths| all | lengths);
            return self.mixed(part, lengths, visit);
        }
        if part.length == node.length() {
            return self.below(nodes, part, nodes.link(node, place), visit);
        }
        let half = Block::around(part.address, part.length.saturating_add(1));
        self.inside(nodes, node, half, visit)?;
        self.inside(nodes, node, half.sibling(), visit)
    }
}
