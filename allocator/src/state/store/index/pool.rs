//! The derived data of one pool: a free-space trie for each of its CIDRs, and usage counters.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::free::{CidrTrie, TrieNodeStore};
use crate::record::{Allocation, AllocationId, Pool, TenantId};
use crate::state::layout;
use crate::state::store::tables::Tables;
use crate::types::{Address, Count, Prefix, Strategy, add_counts, subtract_counts};

use super::policy::PolicyViolationIndex;
use super::usage::{AddOrRemove, PoolUsage, SubtreeUsage};
use super::utilization::CidrsByUtilization;

/// The derived data of one pool.
#[derive(Debug)]
pub(crate) struct PoolIndex {
    /// The free-space trie of each of the pool's CIDRs, in address order.
    pub(crate) tries: Vec<CidrTrie>,
    pub(crate) total: Count,
    pub(crate) usage: PoolUsage,
    pub(crate) subtree: SubtreeUsage,
    /// The pool's CIDRs ordered by utilization. `None` unless the pool's strategy is `LeastUtilized`.
    pub(crate) by_utilization: Option<CidrsByUtilization>,
    pub(crate) policy: PolicyViolationIndex,
    /// The blocks that the pool has reserved itself, such as gateways and exclusions, with their allocation ids.
    pub(crate) excluded_blocks: BTreeMap<Prefix, AllocationId>,
    /// The tenant of the pool's root, under which its gateways are indexed.
    pub(crate) root_tenant: TenantId,
}

impl PoolIndex {
    pub(crate) fn new(pool: &Pool) -> Self {
        let mut tries: Vec<CidrTrie> = pool
            .blocks
            .iter()
            .map(|block| CidrTrie::new(block.cidr))
            .collect();
        tries.sort_by_key(CidrTrie::cidr);
        let total = pool
            .blocks
            .iter()
            .fold(Count::ZERO, |sum, block| add_counts(sum, block.cidr.size()));
        let least_utilized = pool.spec.strategy == Strategy::LeastUtilized;
        Self {
            policy: PolicyViolationIndex::new(layout::pool_reserved_blocks(pool)),
            excluded_blocks: BTreeMap::new(),
            by_utilization: least_utilized.then(|| CidrsByUtilization::new(&tries)),
            tries,
            total,
            usage: PoolUsage::default(),
            subtree: SubtreeUsage::default(),
            root_tenant: pool.tenant,
        }
    }

    /// Updates the CIDRs and the strategy after an edit. Allocations are unaffected, because a removed CIDR has none.
    pub(crate) fn update_cidrs_and_strategy(&mut self, pool: &Pool) {
        let mut tries: Vec<CidrTrie> = Vec::with_capacity(pool.blocks.len());
        for block in &pool.blocks {
            let there = self.tries.iter().position(|trie| trie.cidr() == block.cidr);
            tries.push(match there {
                Some(index) => self.tries.swap_remove(index),
                None => CidrTrie::new(block.cidr),
            });
        }
        let bits = pool.family.bits();
        for trie in &self.tries {
            assert!(
                trie.available_block_count(bits) == trie.cidr().size(),
                "only a block that holds nothing is taken from a pool"
            );
        }
        tries.sort_by_key(CidrTrie::cidr);
        self.total = tries
            .iter()
            .fold(Count::ZERO, |sum, trie| add_counts(sum, trie.cidr().size()));
        self.by_utilization = (pool.spec.strategy == Strategy::LeastUtilized).then(|| {
            let mut shares = CidrsByUtilization::new(&tries);
            for (index, trie) in tries.iter().enumerate() {
                let held = subtract_counts(trie.cidr().size(), trie.available_block_count(bits));
                shares.update_usage(index, held, AddOrRemove::Add);
            }
            shares
        });
        self.tries = tries;
    }

    /// The index of the trie whose CIDR contains a block.
    fn trie_index_containing(&self, block: Prefix) -> Option<usize> {
        let after = self
            .tries
            .partition_point(|trie| trie.cidr().first() <= block.first());
        let index = after.checked_sub(1)?;
        self.tries
            .get(index)
            .filter(|trie| trie.cidr().contains(block))
            .map(|_| index)
    }

    /// The trie whose CIDR contains a block.
    pub(crate) fn trie_containing(&self, block: Prefix) -> Option<&CidrTrie> {
        self.tries.get(self.trie_index_containing(block)?)
    }

    /// The trie whose CIDR contains a block, for modification.
    pub(crate) fn trie_containing_mut(&mut self, block: Prefix) -> Option<&mut CidrTrie> {
        let index = self.trie_index_containing(block)?;
        self.tries.get_mut(index)
    }

    /// Updates a CIDR's utilization when a block is allocated or freed.
    pub(crate) fn update_cidr_utilization(&mut self, block: Prefix, step: AddOrRemove) {
        if self.by_utilization.is_some()
            && let Some(index) = self.trie_index_containing(block)
            && let Some(shares) = &mut self.by_utilization
        {
            shares.update_usage(index, block.size(), step);
        }
    }

    /// The addresses that are neither allocated nor reserved.
    pub(crate) fn available_address_count(&self) -> Count {
        [
            self.usage.allocated,
            self.usage.released,
            self.usage.reserved,
        ]
        .into_iter()
        .fold(self.total, subtract_counts)
    }

    /// Whether the pool has no claims, child pools or blocks in a grace period.
    pub(crate) fn is_unused(&self) -> bool {
        let PoolUsage {
            claims, children, ..
        } = &self.usage;
        claims.allocated == 0 && claims.released == 0 && children.is_empty()
    }

    /// Length of the largest free block.
    pub(crate) fn largest_free_length(&self) -> Option<u8> {
        self.tries
            .iter()
            .filter_map(CidrTrie::largest_free_length)
            .min()
    }

    /// Whether a block of the default length is free or, without a default, any address.
    pub(crate) fn has_free_default_block(&self, pool: &Pool) -> bool {
        let length = pool.default_prefix_length.unwrap_or(pool.family.bits());
        self.tries
            .iter()
            .filter_map(CidrTrie::largest_free_length)
            .any(|largest| largest <= length)
    }

    /// The number of holders that violate the pool's current policy.
    pub(crate) fn policy_violation_count(&self, pool: &Pool) -> u64 {
        self.policy
            .violation_count(pool.min_prefix_length, pool.max_prefix_length)
    }

    /// How many more blocks of this length could be allocated.
    pub(crate) fn count_allocatable_blocks(&self, length: u8) -> Count {
        self.tries.iter().fold(Count::ZERO, |sum, trie| {
            add_counts(sum, trie.available_block_count(length))
        })
    }

    /// Visits the pool's allocations in address order. If `block` is given, visits only the allocations that overlap
    /// it. If `first` is given, may skip the allocations that start before that address.
    pub(crate) fn visit_allocations(
        &self,
        nodes: &TrieNodeStore,
        block: Option<Prefix>,
        first: Option<Address>,
        visit: &mut impl FnMut(AllocationId) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if let Some((block, trie)) =
            block.and_then(|block| Some((block, self.trie_containing(block)?)))
        {
            return match trie.covering_allocation(nodes, block) {
                Some(id) => visit(id),
                None => trie.visit_allocations_inside(nodes, block, first, visit),
            };
        }
        (self.tries.iter())
            .filter(|trie| block.is_none_or(|block| block.contains(trie.cidr())))
            .try_for_each(|trie| trie.visit_allocations_from(nodes, first, visit))
    }

    /// Collects the blocks of the allocations that `wanted` accepts and that overlap any of the disjoint `blocks`. The
    /// search may stop once it has found more than `most`.
    pub(crate) fn allocated_blocks_overlapping<'a>(
        &self,
        nodes: &TrieNodeStore,
        tables: &Tables,
        blocks: impl Iterator<Item = &'a Prefix>,
        most: usize,
        wanted: impl Fn(&Allocation) -> bool,
    ) -> BTreeSet<Prefix> {
        let mut holders = BTreeSet::new();
        for block in blocks {
            let Some(trie) = self.trie_containing(*block) else {
                continue;
            };
            if let Some(id) = trie.covering_allocation(nodes, *block) {
                let allocation = tables.allocation(id);
                if wanted(allocation) {
                    holders.insert(allocation.block);
                }
                continue;
            }
            let room = most.saturating_sub(holders.len());
            let mut found = Vec::new();
            let _end = trie.visit_allocations_from(nodes, Some(block.first()), &mut |id| {
                let allocation = tables.allocation(id);
                if allocation.block.first() > block.last() || found.len() > room {
                    return ControlFlow::Break(());
                }
                if wanted(allocation) {
                    found.push(allocation.block);
                }
                ControlFlow::Continue(())
            });
            holders.extend(found);
            if holders.len() > most {
                break;
            }
        }
        holders
    }
}
