//! Visits the allocated or free blocks of a trie in address order, until the caller stops.

use core::ops::ControlFlow;

use super::find::Wanted;
use super::node::{edge, higher, lower};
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
        match self.top {
            Some(top) => allocations_below(nodes, top, (first, last), visit),
            None => ControlFlow::Continue(()),
        }
    }

    /// Visits the maximal free blocks that are wanted, by address. Each visit costs O(address bits).
    pub fn free(
        &self,
        nodes: &Nodes<A>,
        wanted: Wanted,
        visit: &mut impl FnMut(Block<A>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        match self.top {
            Some(top) => free_below(nodes, (self.cidr, top), wanted.lengths::<A>(), visit),
            None if wanted.allows(self.cidr.length) => visit(self.cidr),
            None => ControlFlow::Continue(()),
        }
    }
}

/// Recurses one node per level, and examines only the places in the range.
fn allocations_below<A: Width>(
    nodes: &Nodes<A>,
    number: u32,
    (first, last): (A, A),
    visit: &mut impl FnMut(Block<A>, u32) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let node = nodes.node(number);
    let slot = node.slot();
    if last < slot.address || slot.last() < first {
        return ControlFlow::Continue(());
    }
    let before = node.starts.below(node.place(first.max(slot.address)));
    for place in node.starts.outside(before).each() {
        let link = nodes.link(node, place);
        if node.open.has(place) {
            allocations_below(nodes, link, (first, last), visit)?;
            continue;
        }
        let block = node.held(place);
        if last < block.address {
            break;
        }
        if first <= block.address {
            visit(block, link)?;
        }
    }
    ControlFlow::Continue(())
}

/// Recurses one node per level, and only into subtrees with a wanted free block.
fn free_below<A: Width>(
    nodes: &Nodes<A>,
    (block, number): (Block<A>, u32),
    wanted: A,
    visit: &mut impl FnMut(Block<A>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let node = nodes.node(number);
    let slot = node.slot();
    let siblings = edge::<A>(block.length, slot.length) & wanted;
    lower(slot.address, siblings).try_for_each(&mut *visit)?;
    let holes = node.holes(wanted);
    for place in holes.or(node.roomy).each() {
        if holes.has(place) {
            visit(node.hole(place))?;
        } else if nodes.room(node, place) & wanted != A::ZERO {
            let below = (node.block(place), nodes.link(node, place));
            free_below(nodes, below, wanted, visit)?;
        }
    }
    higher(slot.address, siblings).try_for_each(visit)
}
