//! Describes a CIDR as a sequence of cells, which are blocks of one prefix length. Each cell is free, allocated or
//! mixed.

use core::ops::ControlFlow;

use super::node::{TrieNode, left_sibling_blocks, right_sibling_blocks, sibling_lengths_between};
use super::nodes::Nodes;
use super::trie::Trie;
use super::width::{Block, Width};

/// One piece of a CIDR's layout in cells (blocks of one prefix length). Pieces are visited in address order, without
/// gaps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Piece<A> {
    /// A maximal free block that is at least as large as a cell.
    Free(Block<A>),
    /// An allocated block that is at least as large as a cell, and its allocation id.
    Held(Block<A>, u32),
    /// A cell that contains smaller allocations, and the prefix length of its largest free block (`None` if it is
    /// full).
    Mixed(Block<A>, Option<u8>),
}

/// The parameters of a layout query: the prefix length of a cell, and the address at which to start.
#[derive(Debug, Clone, Copy)]
struct CellQuery<A> {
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
        let cells = CellQuery { length, from };
        match self.root {
            Some(top) => cells.visit_subtree(nodes, self.cidr, top, visit),
            None => cells.visit_free_block(self.cidr, visit),
        }
    }
}

impl<A: Width> CellQuery<A> {
    fn visit_free_block(
        self,
        block: Block<A>,
        visit: &mut impl FnMut(Piece<A>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if block.last() < self.from {
            return ControlFlow::Continue(());
        }
        visit(Piece::Free(block))
    }

    fn visit_mixed_cell(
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

    /// Visits the pieces of `block`, which contains the trie node `number`. The recursion descends one trie node per
    /// call, and stops at the size of a cell.
    fn visit_subtree(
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
        let slot = node.covered_block();
        // Follow the path to the node only down to the size of a cell, because a cell is reported as one piece.
        let end = slot.length.min(self.length.max(block.length));
        let siblings = sibling_lengths_between::<A>(block.length, end);
        for free in left_sibling_blocks(slot.address, siblings) {
            self.visit_free_block(free, visit)?;
        }
        if end == slot.length {
            self.visit_inside_node(nodes, node, slot, visit)?;
        } else {
            let cell = Block::around(slot.address, end);
            self.visit_mixed_cell(cell, nodes.free_lengths_in_enclosing(end, number), visit)?;
        }
        for free in right_sibling_blocks(slot.address, siblings) {
            self.visit_free_block(free, visit)?;
        }
        ControlFlow::Continue(())
    }

    /// Visits the pieces of `part`, a block within the range that `node` covers. Each recursive call halves `part`, at
    /// most six times per trie node.
    fn visit_inside_node(
        self,
        nodes: &Nodes<A>,
        node: &TrieNode<A>,
        part: Block<A>,
        visit: &mut impl FnMut(Piece<A>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if part.last() < self.from {
            return ControlFlow::Continue(());
        }
        let sub_blocks = node.overlapped_sub_blocks(part);
        if node.used.intersection(sub_blocks).is_empty() {
            return visit(Piece::Free(part));
        }
        let sub_block = node.sub_block_index(part.address);
        if let Some((block, allocation)) = nodes.allocation_at(node, sub_block)
            && block == part
        {
            return visit(Piece::Held(part, allocation));
        }
        if part.length >= self.length {
            let open = node.has_free.intersection(sub_blocks).iter();
            let open = open.map(|sub_block| nodes.child_free_lengths(node, sub_block));
            let lengths = open.fold(node.free_block_lengths(sub_blocks), |all, lengths| {
                all | lengths
            });
            return self.visit_mixed_cell(part, lengths, visit);
        }
        if part.length == node.sub_block_length() {
            return self.visit_subtree(
                nodes,
                part,
                nodes.child_or_allocation_at(node, sub_block),
                visit,
            );
        }
        let half = Block::around(part.address, part.length.saturating_add(1));
        self.visit_inside_node(nodes, node, half, visit)?;
        self.visit_inside_node(nodes, node, half.sibling(), visit)
    }
}
