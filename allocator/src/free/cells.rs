//! The layout of a CIDR as cells of one prefix length: free, allocated or mixed.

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
    /// An allocated block that is at least a cell.
    Held(Block<A>, u32),
    /// A cell with smaller allocations, and the length of its largest free block.
    Mixed(Block<A>, Option<u8>),
}

/// The query: the prefix length of a cell, and the first address.
#[derive(Debug, Clone, Copy)]
struct Cells<A> {
    length: u8,
    from: A,
}

impl<A: Width> Trie<A> {
    /// Visits the layout starting at the piece that contains `from`. Each visit costs O(address bits);
    /// the trie below a cell is not read.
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

    /// Visits a block that contains a node. Each recursion descends one node and stops at a cell.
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
        // A block that is no larger than a cell is one piece.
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

    /// Visits a part of a node's slot. Each recursion descends one bit, at most six times.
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
