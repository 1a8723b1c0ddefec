//! Counts the used addresses of a block from the trie's bitmaps, without reading allocations.

use crate::types::{Count, plus};

use super::nodes::Nodes;
use super::trie::Trie;
use super::width::{Block, Width};

/// Limits the work of a count. Once it is spent, the count is a lower bound.
#[derive(Debug)]
pub(crate) struct Budget {
    steps: u32,
    exceeded: bool,
}

impl Budget {
    pub(crate) fn new(steps: u32) -> Self {
        Self {
            steps,
            exceeded: false,
        }
    }

    /// Takes one step, if one is left.
    pub(crate) fn step(&mut self) -> bool {
        self.exceeded = self.steps == 0;
        self.steps = self.steps.saturating_sub(1);
        !self.exceeded
    }

    /// Whether a step was refused.
    pub(crate) fn is_exceeded(&self) -> bool {
        self.exceeded
    }
}

impl<A: Width> Trie<A> {
    /// The number of addresses in `block` that are not free. Full and empty subtrees cost nothing;
    /// each partly used trie node, which covers up to 64 blocks, costs one step.
    pub(super) fn used(&self, nodes: &Nodes<A>, block: Block<A>, budget: &mut Budget) -> Count {
        self.top
            .map_or(Count::ZERO, |top| used_below(nodes, top, block, budget))
    }
}

fn used_below<A: Width>(
    nodes: &Nodes<A>,
    number: u32,
    block: Block<A>,
    budget: &mut Budget,
) -> Count {
    let node = nodes.node(number);
    if !node.slot().overlaps(block) {
        return Count::ZERO;
    }
    let places = node.places(block);
    let full = node.used.within(places).outside(node.roomy).count();
    let host_bits = A::BITS.saturating_sub(node.length().max(block.length));
    let mut used = Count::from(u64::from(full))
        .checked_shl(host_bits)
        .expect("disjoint blocks fit into the address space");
    for place in node.roomy.within(places).each() {
        if !budget.step() {
            break;
        }
        let below = used_below(nodes, nodes.link(node, place), block, budget);
        used = plus(used, below);
    }
    used
}
