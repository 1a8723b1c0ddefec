//! Reserves the addresses that a pool excludes from allocation. An address that is already allocated is reserved once
//! it is freed.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use ipam_types::prefix_set::subtract_blocks;

use crate::record::{Allocation, AllocationId, GatewayRolesByAddress, Holder, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::layout::{
    RESERVATIONS_MAX, ReservedBlocks, is_former_end_exclusion, is_former_gateway_exclusion,
    pool_reserved_blocks,
};
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::count_limit_check;
use crate::state::views::allocation_view;
use crate::types::{Address, Exclusion, Phase, PoolSpec, Prefix, Rejection, len_to_u64};

use super::constraints::check_block_in_pool;
use super::fields;
use super::fields::ResolvedPoolFields;

/// Validates a pool's exclusions, and returns the blocks that it reserves.
pub(crate) fn validate_blocks_to_reserve(
    store: &Store,
    spec: &PoolSpec,
    fields: &ResolvedPoolFields,
    gateways: &GatewayRolesByAddress,
) -> Result<ReservedBlocks, Rejection> {
    fields::validated_reserved_blocks(
        spec,
        fields,
        store
            .is_rule_active(VersionedRule::GatewaysAreReserved)
            .then_some(gateways),
        |exclusion| is_outside_former_address(store, exclusion, &fields.blocks),
    )
}

/// Whether an exclusion is a former address that a pool may list although it lies outside the pool's `blocks`: a
/// former gateway or, from state version 8 on, the end of a former subnet.
pub(super) fn is_outside_former_address(
    store: &Store,
    exclusion: &Exclusion,
    blocks: &[PoolBlock],
) -> bool {
    let may_lie_outside = (is_former_gateway_exclusion(exclusion)
        && store.is_rule_active(VersionedRule::GatewaysAreReserved))
        || (is_former_end_exclusion(exclusion)
            && store.is_rule_active(VersionedRule::ChangedSubnetsKeepTheirEnds));
    may_lie_outside
        && !blocks
            .iter()
            .any(|block| block.cidr.contains_address(exclusion.first))
}

/// The blocks to reserve for a pool's exclusions: all parts that are not already allocated.
pub(super) fn unallocated_parts_to_reserve(
    store: &Store,
    id: PoolId,
    excluded_blocks: &ReservedBlocks,
) -> Result<ReservedBlocks, Rejection> {
    // Raise the limit on reservations, so that the gateways which this pool reserves for other pools do not count
    // towards it.
    let limit = RESERVATIONS_MAX.saturating_add(store.pool(id).gateways.len());
    unallocated_parts_up_to(store, id, excluded_blocks, limit)
}

fn unallocated_parts_up_to(
    store: &Store,
    id: PoolId,
    excluded_blocks: &ReservedBlocks,
    limit: usize,
) -> Result<ReservedBlocks, Rejection> {
    let (index, nodes) = (store.pool_index(id), &store.index().nodes);
    let held = index.allocated_blocks_overlapping(
        nodes,
        store.tables(),
        excluded_blocks.keys(),
        limit,
        |allocation| !allocation.is_pool_reservation(),
    );
    let mut reservations = BTreeMap::new();
    for (block, reason) in excluded_blocks {
        let _end = visit_unallocated_parts(*block, &held, &mut |part| {
            reservations.insert(part, reason.clone());
            // The check below rejects this many reservations, so there is no need to find more.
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

/// Removes the allocation of a claim or child pool, and reserves any part of its block that the pool now excludes.
pub(crate) fn remove_allocation_reserving_excluded(txn: &mut Txn<'_>, id: AllocationId) {
    let store = txn.store();
    let allocation = store.allocation(id);
    let (pool, block) = (allocation.pool, allocation.block);
    let policy = &store.pool_index(pool).policy;
    if !policy.overlaps_excluded(block) {
        txn.allocation_remove(id);
        return;
    }
    let parts: Vec<(Prefix, Arc<str>)> = policy
        .excluded_parts_of(block)
        .map(|(part, why)| (part, Arc::clone(&why.reason)))
        .collect();
    txn.allocation_remove(id);
    for (part, reason) in parts {
        reserve_block(txn, pool, part, reason);
    }
}

/// Updates a pool's reservations to cover the addresses that its policy excludes, except where a holder has them. Fails
/// if that takes too many reservations.
pub(crate) fn sync_pool_reservations(txn: &mut Txn<'_>, id: PoolId) -> Result<(), Rejection> {
    let store = txn.store();
    let wanted = unallocated_parts_to_reserve(store, id, &pool_reserved_blocks(store.pool(id)))?;
    replace_reservations(txn, id, wanted);
    Ok(())
}

/// Updates a pool's reservations like [`sync_pool_reservations`], but without a limit on their number, for a change
/// that cannot be refused.
pub(super) fn sync_pool_reservations_unlimited(txn: &mut Txn<'_>, id: PoolId) {
    let store = txn.store();
    let wanted =
        unallocated_parts_up_to(store, id, store.pool_index(id).policy.blocks(), usize::MAX);
    replace_reservations(txn, id, wanted.expect("there is no limit"));
}

fn replace_reservations(txn: &mut Txn<'_>, id: PoolId, mut missing: ReservedBlocks) {
    let mut stale = Vec::new();
    let store = txn.store();
    for (block, allocation) in &store.pool_index(id).excluded_blocks {
        let holder = &store.allocation(*allocation).holder;
        let wanted = missing.get(block).map(|why| &why.reason);
        if matches!(holder, Holder::Reservation { reason } if wanted == Some(reason)) {
            missing.remove(block);
        } else {
            stale.push(*allocation);
        }
    }
    for allocation in stale {
        txn.allocation_remove(allocation);
    }
    for (block, why) in missing {
        reserve_block(txn, id, block, why.reason);
    }
}

/// Reserves or frees one address, as the pool's policy says.
pub(super) fn sync_address_reservation(txn: &mut Txn<'_>, pool: PoolId, address: Address) {
    let single = Prefix::single(address);
    let store = txn.store();
    let index = store.pool_index(pool);
    let wanted = index
        .policy
        .reserved(single)
        .map(|why| Arc::clone(&why.reason));
    let holder = index
        .trie_containing(single)
        .and_then(|trie| trie.covering_allocation(&store.index().nodes, single));
    if let Some(id) = holder {
        match &txn.store().allocation(id).holder {
            Holder::Reservation { reason } if Some(reason) != wanted.as_ref() => {
                txn.allocation_remove(id);
            }
            _ => return,
        }
    }
    if let Some(reason) = wanted {
        reserve_block(txn, pool, single, reason);
    }
}

/// Checks that an exact block lies in the pool, and overlaps only allocations for which `gives_way` returns `true`.
pub(crate) fn check_exact_block_obtainable(
    store: &Store,
    pool: PoolId,
    cidr: Prefix,
    gives_way: impl Fn(AllocationId) -> bool,
) -> Result<(), Rejection> {
    let (trie, nodes) = (
        check_block_in_pool(store, "cidr", pool, cidr)?,
        &store.index().nodes,
    );
    let Some(first) = trie.overlapping_allocation(nodes, cidr) else {
        return Ok(());
    };
    let mut taken = None;
    let _end = trie.visit_allocations_from(
        nodes,
        Some(store.allocation(first).block.first()),
        &mut |id| {
            if !store.allocation(id).block.overlaps(cidr) {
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
        let held = Box::new(allocation_view(store, id));
        Err(Rejection::AddressTaken { cidr, held })
    })
}

/// Removes a block from the pool's reservations, for a holder that is about to get it.
pub(crate) fn unreserve_block(txn: &mut Txn<'_>, pool: PoolId, cidr: Prefix) {
    let reserved = &txn.store().pool_index(pool).excluded_blocks;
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
        let Allocation { block, holder, .. } = txn.store().allocation(id).clone();
        txn.allocation_remove(id);
        if let Holder::Reservation { reason } = holder {
            for rest in subtract_blocks(block, &[cidr]) {
                reserve_block(txn, pool, rest, Arc::clone(&reason));
            }
        }
    }
}

/// Reserves a free block.
pub(super) fn reserve_block(txn: &mut Txn<'_>, pool: PoolId, block: Prefix, reason: Arc<str>) {
    let (revision, generation) = (txn.ensure_command_revision(), txn.issue_generation());
    txn.allocation_insert(Allocation {
        block,
        phase: Phase::Allocated,
        returned: false,
        pool,
        generation,
        revision,
        allocated_at_ms: txn.store().clock().wall_ms(),
        holder: Holder::Reservation { reason },
    });
}

/// Calls `keep` for each of the largest parts of a block that overlap none of the disjoint blocks in `held`.
fn visit_unallocated_parts(
    block: Prefix,
    held: &BTreeSet<Prefix>,
    keep: &mut impl FnMut(Prefix) -> ControlFlow<()>,
) -> ControlFlow<()> {
    // The held blocks are disjoint, so it is enough to test the last one that does not begin after this block.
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
