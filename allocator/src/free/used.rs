//! Counts the used addresses of a block from the trie's bitmaps, without reading allocations.

use crate::types::{Count, add_counts};

use super::nodes::Nodes;
use super::trie::Trie;
use super::width::{Block, Width};

/// Limits the number of steps that counting used addresses may take. If the budget runs out, the result is only a lower
/// bound.
#[derive(Debug)]
pub(crate) struct StepBudget {
    steps: u32,
    exceeded: bool,
}

impl StepBudget {
    pub(crate) fn new(steps: u32) -> Self {
        Self {
            steps,
            exceeded: false,
        }
    }

    /// Takes one step, if one is left.
    pub(crate) fn try_take_step(&mut self) -> bool {
        self.exceeded = self.steps == 0;
        self.steps = self.steps.saturating_sub(1);
        !self.exceeded
    }

    /// Runs `count` with a budget of at most `steps` of the remaining steps, and deducts the steps that it has taken.
    pub(crate) fn with_at_most<T>(&mut self, steps: u32, count: impl FnOnce(&mut Self) -> T) -> T {
        let share = steps.min(self.steps);
        let mut part = Self::new(share);
        let counted = count(&mut part);
        self.steps = self.steps.saturating_sub(share.saturating_sub(part.steps));
        counted
    }

    /// Whether `try_take_step` has failed because no step was left.
    pub(crate) fn is_exceeded(&self) -> bool {
        self.exceeded
    }
}

impl<A: Width> Trie<A> {
    /// The number of addresses in `block` that are not free. Full and empty subtrees cost nothing;
    /// each partly used trie node, which covers up to 64 blocks, costs one step.
    pub(super) fn used_address_count(
        &self,
        nodes: &Nodes<A>,
        block: Block<A>,
        budget: &mut StepBudget,
    ) -> Count {
        self.root.map_or(Count::ZERO, |top| {
            count_used_in_subtree(nodes, top, block, budget)
        })
    }
}

fn count_used_in_subtree<A: Width>(
    nodes: &Nodes<A>,
    number: u32,
    block: Block<A>,
    budget: &mut StepBudget,
) -> Count {
    let node = nodes.node(number);
    if !node.covered_block().overlaps(block) {
        return Count::ZERO;
    }
    let sub_blocks = node.overlapped_sub_blocks(block);
    let full = node
        .used
        .intersection(sub_blocks)
        .difference(node.has_free)
        .count();
    let host_bits = A::BITS.saturating_sub(node.sub_block_length().max(block.length));
    let mut used = Count::from(u64::from(full))
        .checked_shl(host_bits)
        .expect("disjoint blocks fit into the address space");
    for sub_block in node.has_free.intersection(sub_blocks).iter() {
        if !budget.try_take_step() {
            break;
        }
        let below = count_used_in_subtree(
            nodes,
            nodes.child_or_allocation_at(node, sub_block),
            block,
            budget,
        );
        used = add_counts(used, below);
    }
    used
}
