//! Visits the allocated or free blocks of a trie in address order, until the caller stops.

use core::ops::ControlFlow;

use super::find::Wanted;
use super::node::{left_sibling_blocks, right_sibling_blocks, sibling_lengths_between};
use super::nodes::Nodes;
use super::trie::Trie;
use super::width::{Block, Width};

impl<A: Width> Trie<A> {
    /// Visits the allocated blocks that start in an inclusive range, by address. Each visit costs O(address bits).
    pub fn holds(
        &self,
        nodes: &Nodes<A>,
        first: A,
        last: A,
        visit: &mut impl FnMut(Block<A>, u32) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        match self.root {
            Some(top) => visit_subtree_allocations(nodes, top, (first, last), visit),
            None => ControlFlow::Continue(()),
        }
    }

    /// Visits the maximal free blocks whose prefix length `wanted` allows, in address order. Each visit costs O(address
    /// bits).
    pub fn free(
        &self,
        nodes: &Nodes<A>,
        wanted: Wanted,
        visit: &mut impl FnMut(Block<A>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        match self.root {
            Some(top) => {
                visit_subtree_free_blocks(nodes, (self.cidr, top), wanted.length_mask::<A>(), visit)
            }
            None if wanted.allows_length(self.cidr.length) => visit(self.cidr),
            None => ControlFlow::Continue(()),
        }
    }
}

/// Visits the allocations under the trie node `number` that start in `first..=last`. It examines only the sub-blocks in
/// that range.
fn visit_subtree_allocations<A: Width>(
    nodes: &Nodes<A>,
    number: u32,
    (first, last): (A, A),
    visit: &mut impl FnMut(Block<A>, u32) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let node = nodes.node(number);
    let slot = node.covered_block();
    if last < slot.address || slot.last() < first {
        return ControlFlow::Continue(());
    }
    let before = node
        .entry_starts
        .members_below(node.sub_block_index(first.max(slot.address)));
    for sub_block in node.entry_starts.difference(before).iter() {
        let link = nodes.child_or_allocation_at(node, sub_block);
        if node.has_child.contains(sub_block) {
            visit_subtree_allocations(nodes, link, (first, last), visit)?;
            continue;
        }
        let block = node.allocated_block_at(sub_block);
        if last < block.address {
            break;
        }
        if first <= block.address {
            visit(block, link)?;
        }
    }
    ControlFlow::Continue(())
}

/// Visits the maximal free blocks in `block` whose prefix length is in the mask `wanted`. `block` contains the trie
/// node `number`. Subtrees without such a free block are skipped.
fn visit_subtree_free_blocks<A: Width>(
    nodes: &Nodes<A>,
    (block, number): (Block<A>, u32),
    wanted: A,
    visit: &mut impl FnMut(Block<A>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let node = nodes.node(number);
    let slot = node.covered_block();
    let siblings = sibling_lengths_between::<A>(block.length, slot.length) & wanted;
    left_sibling_blocks(slot.address, siblings).try_for_each(&mut *visit)?;
    let holes = node.free_block_starts(wanted);
    for sub_block in holes.union(node.has_free).iter() {
        if holes.contains(sub_block) {
            visit(node.free_block_around(sub_block))?;
        } else if nodes.child_free_lengths(node, sub_block) & wanted != A::ZERO {
            let below = (
                node.sub_block_at(sub_block),
                nodes.child_or_allocation_at(node, sub_block),
            );
            visit_subtree_free_blocks(nodes, below, wanted, visit)?;
        }
    }
    right_sibling_blocks(slot.address, siblings).try_for_each(visit)
}
