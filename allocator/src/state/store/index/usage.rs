//! A pool's usage counters, updated whenever an allocation is added or removed.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::record::{Allocation, Holder, PoolId};
use crate::types::{ClaimCounts, Count, Phase, Placement, Prefix, add_counts, subtract_counts};

/// Whether an item is added to a count or removed from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddOrRemove {
    Add,
    Remove,
}

impl AddOrRemove {
    pub(crate) fn apply_to_address_count(self, sum: &mut Count, part: Count) {
        *sum = match self {
            Self::Add => add_counts(*sum, part),
            Self::Remove => subtract_counts(*sum, part),
        };
    }

    pub(crate) fn apply_to_counter(self, sum: &mut u64, part: u64) {
        *sum = match self {
            Self::Add => sum.saturating_add(part),
            Self::Remove => sum.saturating_sub(part),
        };
    }
}

/// The addresses that are taken in a pool and its descendants, apart from the blocks of the pools themselves.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SubtreeUsage {
    /// The addresses that claims hold, or keep during a grace period.
    pub(crate) claimed: Count,
    /// The addresses that the pools reserve themselves.
    pub(crate) excluded: Count,
}

impl SubtreeUsage {
    /// What one allocation adds to the usage of its pool and of each ancestor.
    pub(crate) fn of_allocation(allocation: &Allocation) -> Self {
        let (size, none) = (allocation.block.size(), Count::ZERO);
        let (claimed, excluded) = match allocation.holder {
            Holder::Claim(_) => (size, none),
            Holder::Reservation { .. } => (none, size),
            Holder::Child { .. } => (none, none),
        };
        Self { claimed, excluded }
    }

    pub(crate) fn add_or_remove(&mut self, part: Self, step: AddOrRemove) {
        step.apply_to_address_count(&mut self.claimed, part.claimed);
        step.apply_to_address_count(&mut self.excluded, part.excluded);
    }
}

/// The usage counters of a pool.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct PoolUsage {
    /// The addresses allocated to claims and child pools.
    pub(crate) allocated: Count,
    pub(crate) in_use: Count,
    pub(crate) released: Count,
    pub(crate) reserved: Count,
    /// The part of `allocated` and `released` that routers and fixed hosts in DHCP ranges hold.
    pub(crate) placed: Count,
    pub(crate) claims: ClaimCounts,
    /// The blocks of child pools, by address.
    pub(crate) children: BTreeSet<(Prefix, PoolId)>,
    /// Child pools, with the number of their blocks.
    pub(crate) child_pools: BTreeMap<PoolId, u64>,
}

impl PoolUsage {
    /// The child pools that overlap a block, once for each of their CIDRs that does.
    pub(crate) fn children_overlapping(&self, block: Prefix) -> impl Iterator<Item = PoolId> {
        // Check only the last child before `block` for containing it. Child pools are disjoint, so no earlier one can.
        let before = self.children.range(..(block, PoolId::MIN)).next_back();
        let around = before.filter(|(cidr, _)| cidr.contains(block));
        let from_block = self.children.range((block, PoolId::MIN)..);
        let inside = from_block.take_while(move |(cidr, _)| block.contains(*cidr));
        around.into_iter().chain(inside).map(|(_, id)| *id)
    }

    pub(crate) fn add_or_remove_allocation(&mut self, allocation: &Allocation, step: AddOrRemove) {
        if allocation.is_range_claim() {
            return;
        }
        let size = allocation.block.size();
        if allocation.claim().is_some_and(|claim| {
            !claim.asked.reservation && claim.asked.marks.placement != Placement::Ordinary
        }) {
            step.apply_to_address_count(&mut self.placed, size);
        }
        let (addresses, claims) = match (&allocation.holder, allocation.phase) {
            (Holder::Reservation { .. }, _) => (&mut self.reserved, None),
            (Holder::Child { pool }, _) => {
                let child = (allocation.block, *pool);
                match step {
                    AddOrRemove::Add => self.children.insert(child),
                    AddOrRemove::Remove => self.children.remove(&child),
                };
                let blocks = self.child_pools.entry(*pool).or_default();
                step.apply_to_counter(blocks, 1);
                if *blocks == 0 {
                    self.child_pools.remove(pool);
                }
                (&mut self.allocated, None)
            }
            (Holder::Claim(claim), _) if claim.asked.reservation => {
                (&mut self.reserved, Some(&mut self.claims.allocated))
            }
            (Holder::Claim(_), Phase::Released) => {
                (&mut self.released, Some(&mut self.claims.released))
            }
            (Holder::Claim(_), phase @ (Phase::Allocated | Phase::InUse)) => {
                if phase == Phase::InUse {
                    step.apply_to_address_count(&mut self.in_use, size);
                    step.apply_to_counter(&mut self.claims.in_use, 1);
                }
                (&mut self.allocated, Some(&mut self.claims.allocated))
            }
        };
        step.apply_to_address_count(addresses, size);
        if let Some(claims) = claims {
            step.apply_to_counter(claims, 1);
        }
    }
}
