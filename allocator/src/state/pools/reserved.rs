//! Reserves the addresses that a pool excludes from allocation. One that is already allocated is reserved once it is
//! freed.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use ipam_types::prefix_set::subtract_blocks;

use crate::record::{Allocation, AllocationId, GatewayRolesByAddress, Holder, PoolId};
use crate::rules::VersionedRule;
use crate::state::layout::{RESERVATIONS_MAX, ReservedBlocks, pool_reserved_blocks};
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::count_limit_check;
use crate::types::{Address, Phase, PoolSpec, Prefix, Rejection, len_to_u64};

use super::fields;
use super::fields::ResolvedPoolFields;

impl Store {
    /// Validates a pool's exclusions, and returns the blocks that it reserves.
    pub(crate) fn validate_blocks_to_reserve(
        &self,
        spec: &PoolSpec,
        fields: &ResolvedPoolFields,
        gateways: &GatewayRolesByAddress,
    ) -> Result<ReservedBlocks, Rejection> {
        fields::validated_reserved_blocks(
            spec,
            fields,
            Some(gateways).filter(|_| self.is_rule_active(VersionedRule::GatewaysAreReserved)),
        )
    }

    /// The blocks to reserve for a pool's exclusions: all parts that are not already allocated.
    pub(crate) fn unallocated_parts_to_reserve(
        &self,
        id: PoolId,
        excluded_blocks: &ReservedBlocks,
    ) -> Result<ReservedBlocks, Rejection> {
        // Other pools' gateways do not count towards the limit.
        let limit = RESERVATIONS_MAX.saturating_add(self.pool(id).gateways.len());
        self.unallocated_parts_up_to(id, excluded_blocks, limit)
    }

    fn unallocated_parts_up_to(
        &self,
        id: PoolId,
        excluded_blocks: &ReservedBlocks,
        limit: usize,
    ) -> Result<ReservedBlocks, Rejection> {
        let (index, nodes) = (self.pool_index(id), &self.index().nodes);
        let held = index.allocated_blocks_overlapping(
            nodes,
            self.tables(),
            excluded_blocks.keys(),
            limit,
            |allocation| !allocation.is_pool_reservation(),
        );
        let mut reservations = BTreeMap::new();
        for (block, reason) in excluded_blocks {
            let _end = visit_unallocated_parts(*block, &held, &mut |part| {
                reservations.insert(part, reason.clone());
                // This many are rejected, so there is no need to find more.
                if reservations.len() > limit {
                    return ControlFlow::Break(());
                }
                ControlFlow::Continue(())
            });
        }
        let most = reservations.len().max(held.len());
        count_limit_check("exclude", len_to_u64(most), len_to_u64(limit))?;
        Ok(reservations)
    }
}

impl Txn<'_> {
    /// Removes the allocation of a claim or child pool, and reserves any part of its block that the pool now excludes.
    pub(crate) fn remove_allocation_reserving_excluded(&mut self, id: AllocationId) {
        let allocation = self.store().allocation(id);
        let (pool, block) = (allocation.pool, allocation.block);
        let policy = &self.store().pool_index(pool).policy;
        if !policy.overlaps_excluded(block) {
            self.allocation_remove(id);
            return;
        }
        let parts: Vec<(Prefix, Arc<str>)> = policy
            .excluded_parts_of(block)
            .map(|(part, why)| (part, Arc::clone(&why.reason)))
            .collect();
        self.allocation_remove(id);
        for (part, reason) in parts {
            self.reserve_block(pool, part, reason);
        }
    }

    /// Makes a pool's reservations those that its policy calls for, around its holders. Fails if they would be too many.
    pub(crate) fn sync_pool_reservations(&mut self, id: PoolId) -> Result<(), Rejection> {
        let wanted = self
            .store()
            .unallocated_parts_to_reserve(id, &pool_reserved_blocks(self.store().pool(id)))?;
        self.replace_reservations(id, wanted);
        Ok(())
    }

    /// Like [`Self::sync_pool_reservations`], for a change that cannot be refused.
    pub(super) fn sync_pool_reservations_unlimited(&mut self, id: PoolId) {
        let wanted = self.store().unallocated_parts_up_to(
            id,
            self.store().pool_index(id).policy.blocks(),
            usize::MAX,
        );
        self.replace_reservations(id, wanted.expect("there is no limit"));
    }

    fn replace_reservations(&mut self, id: PoolId, mut missing: ReservedBlocks) {
        let mut stale = Vec::new();
        for (block, allocation) in &self.store().pool_index(id).excluded_blocks {
            let holder = &self.store().allocation(*allocation).holder;
            let wanted = missing.get(block).map(|why| &why.reason);
            if matches!(holder, Holder::Reservation { reason } if wanted == Some(reason)) {
                missing.remove(block);
            } else {
                stale.push(*allocation);
            }
        }
        for allocation in stale {
            self.allocation_remove(allocation);
        }
        for (block, why) in missing {
            self.reserve_block(id, block, why.reason);
        }
    }

    /// Reserves or frees one address, as the pool's policy says.
    pub(super) fn sync_address_reservation(&mut self, pool: PoolId, address: Address) {
        let single = Prefix::single(address);
        let index = self.store().pool_index(pool);
        let wanted = index
            .policy
            .reserved(single)
            .map(|why| Arc::clone(&why.reason));
        let holder = index
            .trie_containing(single)
            .and_then(|trie| trie.covering_allocation(&self.store().index().nodes, single));
        if let Some(id) = holder {
            match &self.store().allocation(id).holder {
                Holder::Reservation { reason } if Some(reason) != wanted.as_ref() => {
                    self.allocation_remove(id);
                }
                _ => return,
            }
        }
        if let Some(reason) = wanted {
            self.reserve_block(pool, single, reason);
        }
    }
}

impl Store {
    /// Checks that an exact block lies in the pool, and overlaps only allocations that may give way.
    pub(crate) fn check_exact_block_obtainable(
        &self,
        pool: PoolId,
        cidr: Prefix,
        gives_way: impl Fn(AllocationId) -> bool,
    ) -> Result<(), Rejection> {
        let (trie, nodes) = (
            self.check_block_in_pool("cidr", pool, cidr)?,
            &self.index().nodes,
        );
        let Some(first) = trie.overlapping_allocation(nodes, cidr) else {
            return Ok(());
        };
        let mut taken = None;
        let _end = trie.visit_allocations_from(
            nodes,
            Some(self.allocation(first).block.first()),
            &mut |id| {
                if !self.allocation(id).block.overlaps(cidr) {
                    return ControlFlow::Break(());
                }
                if gives_way(id) {
                    return ControlFlow::Continue(());
                }
                taken = Some(id);
                ControlFlow::Break(())
            },
        );
        taken.map_or(Ok(()), |id| {
            let held = Box::new(self.allocation_view(id));
            Err(Rejection::AddressTaken { cidr, held })
        })
    }
}

impl Txn<'_> {
    /// Removes a block from the pool's reservations, for a holder that is about to get it.
    pub(crate) fn unreserve_block(&mut self, pool: PoolId, cidr: Prefix) {
        let reserved = &self.store().pool_index(pool).excluded_blocks;
        let around = reserved
            .range(..cidr)
            .next_back()
            .filter(|(block, _)| block.contains(cidr));
        let inside = reserved.range(cidr..=Prefix::single(cidr.last()));
        let overlapping: Vec<AllocationId> = around
            .into_iter()
            .chain(inside)
            .map(|(_, id)| *id)
            .collect();
        for id in overlapping {
            let Allocation { block, holder, .. } = self.store().allocation(id).clone();
            self.allocation_remove(id);
            if let Holder::Reservation { reason } = holder {
                for rest in subtract_blocks(block, &[cidr]) {
                    self.reserve_block(pool, rest, Arc::clone(&reason));
                }
            }
        }
    }

    /// Reserves a free block.
    pub(crate) fn reserve_block(&mut self, pool: PoolId, block: Prefix, reason: Arc<str>) {
        let (revision, generation) = (self.ensure_command_revision(), self.issue_generation());
        self.allocation_insert(Allocation {
            block,
            phase: Phase::Allocated,
            returned: false,
            pool,
            generation,
            revision,
            allocated_at_ms: self.store().clock().wall_ms(),
            holder: Holder::Reservation { reason },
        });
    }
}

/// The largest parts of a block that overlap none of the given disjoint blocks.
fn visit_unallocated_parts(
    block: Prefix,
    held: &BTreeSet<Prefix>,
    keep: &mut impl FnMut(Prefix) -> ControlFlow<()>,
) -> ControlFlow<()> {
    // Of those that begin at or before the last address only the last one can reach into the block.
    let last = Prefix::single(block.last());
    let Some(near) = held
        .range(..=last)
        .next_back()
        .filter(|near| near.overlaps(block))
    else {
        return keep(block);
    };
    if near.contains(block) {
        return ControlFlow::Continue(());
    }
    let length = block.length().saturating_add(1);
    for half in [block.first(), block.last()] {
        // The recursion goes down to single addresses at most.
        let half = Prefix::around(half, length).expect("a block that contains another has halves");
        visit_unallocated_parts(half, held, keep)?;
    }
    ControlFlow::Continue(())
}
