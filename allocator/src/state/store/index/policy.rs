//! Counts the allocations that violate a pool's current prefix length limits or exclusions, for example after an edit.

use alloc::collections::BTreeMap;

use core::ops::Bound;

use crate::record::Allocation;
use crate::state::layout::{Reserved, ReservedBlocks};
use crate::types::{Placement, Prefix};

use super::usage::AddOrRemove;

/// Counts of claims and child pools by prefix length, from which violations follow without a scan if the pool's limits
/// change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PolicyViolationIndex {
    /// The pool's excluded blocks, which are disjoint, with their reasons.
    blocks: ReservedBlocks,
    /// Holders by length.
    holders_by_length: BTreeMap<u8, u64>,
    /// The holders that overlap an excluded block, by length.
    excluded_blocks: BTreeMap<u8, u64>,
    /// The number of routers and of fixed hosts in DHCP ranges.
    placed_holders: u64,
}

impl PolicyViolationIndex {
    /// Without holders.
    pub(crate) fn new(excluded_blocks: ReservedBlocks) -> Self {
        Self {
            blocks: excluded_blocks,
            ..Self::default()
        }
    }

    /// Takes over the excluded blocks of `new`. `holders` are the allocations that conflict with them.
    pub(crate) fn set_excluded(&mut self, new: Self, holders: impl Iterator<Item = Prefix>) {
        self.blocks = new.blocks;
        self.excluded_blocks.clear();
        for block in holders {
            update_length_count(&mut self.excluded_blocks, block, AddOrRemove::Add);
        }
    }

    pub(crate) fn blocks(&self) -> &ReservedBlocks {
        &self.blocks
    }

    /// Why the first excluded part of a block is excluded.
    pub(crate) fn reserved(&self, block: Prefix) -> Option<&Reserved> {
        self.excluded_parts_of(block).next().map(|(_, why)| why)
    }

    /// Whether the pool excludes a part of the block from a holder with this placement.
    pub(crate) fn excludes(&self, block: Prefix, placement: Placement) -> bool {
        match placement {
            Placement::Ordinary => self.overlaps_excluded(block),
            Placement::Router => false,
            Placement::InDhcpRange => self.reserved(block).is_some_and(|why| !why.is_for_dhcp()),
        }
    }

    /// Whether the block overlaps an excluded block.
    pub(crate) fn overlaps_excluded(&self, block: Prefix) -> bool {
        !self.blocks.is_empty() && self.excluded_parts_of(block).next().is_some()
    }

    /// The excluded parts of a block, by address.
    pub(crate) fn excluded_parts_of(
        &self,
        block: Prefix,
    ) -> impl Iterator<Item = (Prefix, &Reserved)> {
        // Of those that begin at or before the first address only the last one can reach into the block.
        let (first, last) = (Prefix::single(block.first()), Prefix::single(block.last()));
        let near = self.blocks.range(..=first).next_back();
        let inside = (Bound::Excluded(first), Bound::Included(last));
        // An empty range where the block is a single address: a map takes no range that excludes and
        // includes the same key.
        let rest = (first != last).then(|| self.blocks.range(inside));
        near.into_iter()
            .filter(move |(part, _)| part.overlaps(block))
            .chain(rest.into_iter().flatten())
            .map(move |(part, reason)| {
                let narrower = if part.contains(block) { block } else { *part };
                (narrower, reason)
            })
    }

    pub(crate) fn placed_holder_count(&self) -> u64 {
        self.placed_holders
    }

    /// Whether a holder has a block of this length.
    pub(crate) fn has_holder_of_length(&self, length: u8) -> bool {
        self.holders_by_length.contains_key(&length)
    }

    /// Adds or removes an allocation. Only an ordinary holder can violate the policy.
    pub(crate) fn add_or_remove_holder(&mut self, allocation: &Allocation, step: AddOrRemove) {
        if allocation.marks().placement != Placement::Ordinary {
            step.apply_to_counter(&mut self.placed_holders, 1);
        }
        if !allocation.is_ordinary_holder() {
            return;
        }
        let block = allocation.block;
        update_length_count(&mut self.holders_by_length, block, step);
        if self.excludes(block, allocation.marks().placement) {
            update_length_count(&mut self.excluded_blocks, block, step);
        }
    }

    /// The number of holders that are outside the prefix length limits or overlap an excluded block.
    pub(crate) fn violation_count(&self, min: u8, max: u8) -> u64 {
        let inside = |length: &u8| (min..=max).contains(length);
        let outside = self
            .holders_by_length
            .iter()
            .filter(|(length, _)| !inside(length));
        let excluded_blocks = self
            .excluded_blocks
            .iter()
            .filter(|(length, _)| inside(length));
        outside
            .chain(excluded_blocks)
            .fold(0, |sum, (_, count)| sum.saturating_add(*count))
    }
}

fn update_length_count(counts: &mut BTreeMap<u8, u64>, block: Prefix, step: AddOrRemove) {
    let count = counts.entry(block.length()).or_default();
    step.apply_to_counter(count, 1);
    if *count == 0 {
        counts.remove(&block.length());
    }
}
