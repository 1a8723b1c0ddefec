//! Counts the allocations that violate a pool's current prefix length limits or exclusions, for example after an edit.

use alloc::collections::BTreeMap;

use core::ops::Bound;

use crate::record::Allocation;
use crate::state::layout::{Reserved, ReservedBlocks};
use crate::types::{Placement, Prefix};

use super::usage::AddOrRemove;

/// Counts a pool's claims and child pools by prefix length. If the pool's limits change, the number of policy
/// violations follows from these counts without a scan.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PolicyViolationIndex {
    /// The pool's excluded blocks, which are disjoint, with their reasons.
    blocks: ReservedBlocks,
    /// The number of ordinary holders for each prefix length.
    holders_by_length: BTreeMap<u8, u64>,
    /// For each prefix length, the number of ordinary holders that overlap an excluded block.
    excluded_blocks: BTreeMap<u8, u64>,
    /// The number of claims in the pool that are routers, or fixed hosts in a DHCP range.
    placed_holders: u64,
}

impl PolicyViolationIndex {
    /// Creates the index for a pool's excluded blocks, with no holders counted yet.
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

    /// The reason for the first exclusion that overlaps `block`. `None` if no part of the block is excluded.
    pub(crate) fn reserved(&self, block: Prefix) -> Option<&Reserved> {
        self.excluded_parts_of(block).next().map(|(_, why)| why)
    }

    /// Whether the pool's exclusions forbid `block` to a holder with this placement. Always false for a router, and
    /// false for a fixed host if the address is excluded only for DHCP.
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
        // Excluded blocks are disjoint, so of those that start at or before `block`, only the last one can overlap it.
        let (first, last) = (Prefix::single(block.first()), Prefix::single(block.last()));
        let near = self.blocks.range(..=first).next_back();
        let inside = (Bound::Excluded(first), Bound::Included(last));
        // Skip the range query for a single address, because its range would be empty: it excludes and includes the
        // same key.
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

    /// Updates the counts for an allocation that is added or removed. Only an ordinary holder counts as a possible
    /// policy violation.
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
