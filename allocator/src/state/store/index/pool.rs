//! The derived data of one pool: a free-space trie for each of its CIDRs, and usage counters.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::free::{CidrTrie, FreeNodes};
use crate::record::{Allocation, AllocationId, Pool};
use crate::state::layout;
use crate::state::store::tables::Tables;
use crate::types::{Count, Prefix, Strategy, minus, plus};

use super::policy::Policy;
use super::usage::{Held, Step};
use super::utilization::Shares;

/// The derived data of one pool.
#[derive(Debug)]
pub(crate) struct PoolIndex {
    /// One trie for each CIDR, by address.
    pub(crate) tries: Vec<CidrTrie>,
    pub(crate) total: Count,
    pub(crate) held: Held,
    /// The addresses allocated to claims in this pool and its descendants.
    pub(crate) held_below: Count,
    /// For `LeastUtilized`: the CIDRs by utilization.
    pub(crate) shares: Option<Shares>,
    pub(crate) policy: Policy,
    /// The pool's own reservations.
    pub(crate) withheld: BTreeMap<Prefix, AllocationId>,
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
            .fold(Count::ZERO, |sum, block| plus(sum, block.cidr.size()));
        let least_utilized = pool.spec.strategy == Strategy::LeastUtilized;
        Self {
            policy: Policy::new(layout::withheld_of(pool)),
            withheld: BTreeMap::new(),
            shares: least_utilized.then(|| Shares::new(&tries)),
            tries,
            total,
            held: Held::default(),
            held_below: Count::ZERO,
        }
    }

    /// Updates the CIDRs and the strategy after an edit. Allocations are unaffected, because a removed CIDR has none.
    pub(crate) fn blocks_change(&mut self, pool: &Pool) {
        let mut tries: Vec<CidrTrie> = Vec::with_capacity(pool.blocks.len());
        for block in &pool.blocks {
            let there = self.tries.iter().position(|trie| trie.cidr() == block.cidr);
            tries.push(match there {
                Some(place) => self.tries.swap_remove(place),
                None => CidrTrie::new(block.cidr),
            });
        }
        let bits = pool.family.bits();
        for trie in &self.tries {
            assert!(
                trie.available(bits) == trie.cidr().size(),
                "only a block that holds nothing is taken from a pool"
            );
        }
        tries.sort_by_key(CidrTrie::cidr);
        self.total = tries
            .iter()
            .fold(Count::ZERO, |sum, trie| plus(sum, trie.cidr().size()));
        self.shares = (pool.spec.strategy == Strategy::LeastUtilized).then(|| {
            let mut shares = Shares::new(&tries);
            for (place, trie) in tries.iter().enumerate() {
                let held = minus(trie.cidr().size(), trie.available(bits));
                shares.change(place, held, Step::Comes);
            }
            shares
        });
        self.tries = tries;
    }

    /// The index of the trie whose CIDR contains a block.
    fn trie_place(&self, block: Prefix) -> Option<usize> {
        let after = self
            .tries
            .partition_point(|trie| trie.cidr().first() <= block.first());
        let place = after.checked_sub(1)?;
        self.tries
            .get(place)
            .filter(|trie| trie.cidr().contains(block))
            .map(|_| place)
    }

    /// The trie whose CIDR contains a block.
    pub(crate) fn trie(&self, block: Prefix) -> Option<&CidrTrie> {
        self.tries.get(self.trie_place(block)?)
    }

    /// The trie whose CIDR contains a block, for modification.
    pub(crate) fn trie_mut(&mut self, block: Prefix) -> Option<&mut CidrTrie> {
        let place = self.trie_place(block)?;
        self.tries.get_mut(place)
    }

    /// Updates a CIDR's utilization when a block is allocated or freed.
    pub(crate) fn share_change(&mut self, block: Prefix, step: Step) {
        if self.shares.is_some()
            && let Some(place) = self.trie_place(block)
            && let Some(shares) = &mut self.shares
        {
            shares.change(place, block.size(), step);
        }
    }

    /// The addresses that are neither allocated nor reserved.
    pub(crate) fn available(&self) -> Count {
        [self.held.allocated, self.held.released, self.held.reserved]
            .into_iter()
            .fold(self.total, minus)
    }

    /// Whether the pool has no claims, child pools or blocks in a grace period.
    pub(crate) fn holds_nothing(&self) -> bool {
        let Held {
            claims, children, ..
        } = &self.held;
        claims.allocated == 0 && claims.released == 0 && children.is_empty()
    }

    /// Length of the largest free block.
    pub(crate) fn largest(&self) -> Option<u8> {
        self.tries.iter().filter_map(CidrTrie::largest).min()
    }

    /// Whether a block of the default length is free or, without a default, any address.
    pub(crate) fn has_room(&self, pool: &Pool) -> bool {
        let length = pool.default_prefix_length.unwrap_or(pool.family.bits());
        self.tries
            .iter()
            .filter_map(CidrTrie::largest)
            .any(|largest| largest <= length)
    }

    /// The number of holders that violate the pool's current policy.
    pub(crate) fn out_of_policy(&self, pool: &Pool) -> u64 {
        self.policy
            .broken(pool.min_prefix_length, pool.max_prefix_length)
    }

    /// How many more blocks of this length could be allocated.
    pub(crate) fn blocks_available(&self, length: u8) -> Count {
        self.tries
            .iter()
            .fold(Count::ZERO, |sum, trie| plus(sum, trie.available(length)))
    }

    /// The blocks of the wanted allocations that overlap the given disjoint blocks; at most `most + 1`.
    pub(crate) fn holders_in<'a>(
        &self,
        nodes: &FreeNodes,
        tables: &Tables,
        blocks: impl Iterator<Item = &'a Prefix>,
        most: usize,
        wanted: impl Fn(&Allocation) -> bool,
    ) -> BTreeSet<Prefix> {
        let mut holders = BTreeSet::new();
        for block in blocks {
            let Some(trie) = self.trie(*block) else {
                continue;
            };
            if let Some(id) = trie.covering(nodes, *block) {
                let allocation = tables.allocation(id);
                if wanted(allocation) {
                    holders.insert(allocation.block);
                }
                continue;
            }
            let room = most.saturating_sub(holders.len());
            let mut found = Vec::new();
            let _end = trie.allocations_from(nodes, Some(block.first()), &mut |id| {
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
