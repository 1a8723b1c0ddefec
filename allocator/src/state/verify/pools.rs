//! Consistency checks for pools: reservations, network configuration, allocation strategies and pool indexes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;

use crate::record::Holder;
use crate::state::layout;
use crate::state::pools::network_config::check_network_config;
use crate::state::store::Store;
use crate::state::store::index::children::ChildBlockIndex;
use crate::state::store::index::cross_tenant::CrossTenantIndex;
use crate::state::store::index::policy::PolicyViolationIndex;
use crate::state::store::index::selectors::SelectorIndex;
use crate::state::store::index::usage::AddOrRemove;
use crate::state::store::index::utilization::CidrsByUtilization;
use crate::types::{Count, Family, Strategy, add_counts};

use super::{AllocationsByPool, VerifyFailure, check_invariant};

/// Checks that every address which a pool excludes is reserved or allocated, that the pool reserves nothing else, and
/// that its policy violations are counted (invariant 15).
pub(super) fn verify_excluded_reservations(
    store: &Store,
    allocations: &AllocationsByPool<'_>,
) -> Result<(), VerifyFailure> {
    for (id, pool) in store.tables().pools.iter() {
        let name = &pool.spec.name;
        let index = store.pool_index(id);
        let excluded_blocks = layout::pool_reserved_blocks(pool);
        let mut policy = PolicyViolationIndex::new(excluded_blocks.clone());
        let total = excluded_blocks
            .keys()
            .fold(Count::ZERO, |sum, block| add_counts(sum, block.size()));
        let mut held = Count::ZERO;
        let mut reservations = BTreeMap::new();
        for (allocation_id, allocation) in allocations.get(&id).into_iter().flatten() {
            let block = allocation.block;
            match &allocation.holder {
                Holder::Reservation { reason } => {
                    reservations.insert(block, *allocation_id);
                    let is_valid = excluded_blocks
                        .iter()
                        .any(|(whole, cause)| whole.contains(block) && cause.reason == *reason);
                    check_invariant(is_valid, 15, || {
                        format!("{block} is reserved in pool {name}")
                    })?;
                    held = add_counts(held, block.size());
                }
                Holder::Claim(_) | Holder::Child { .. } => {
                    policy.add_or_remove_holder(allocation, AddOrRemove::Add);
                    for part in excluded_blocks.keys().filter(|part| part.overlaps(block)) {
                        let shared = if part.contains(block) { block } else { *part };
                        held = add_counts(held, shared.size());
                    }
                }
            }
        }
        check_invariant(held == total, 15, || {
            format!("of {total} addresses that pool {name} excludes, {held} are allocated")
        })?;
        check_invariant(
            policy == index.policy && reservations == index.excluded_blocks,
            15,
            || format!("the policy of pool {name}"),
        )?;
    }
    Ok(())
}

/// Checks that each pool's network configuration is within the limits (invariant 17).
pub(super) fn verify_network_configs(store: &Store) -> Result<(), VerifyFailure> {
    for (_, pool) in store.tables().pools.iter() {
        let is_valid = check_network_config(&pool.spec.network_config, pool.family).is_ok();
        check_invariant(is_valid, 17, || {
            format!("the network configuration of pool {}", pool.spec.name)
        })?;
    }
    Ok(())
}

/// Checks the indexes of cross-tenant allocations, child blocks, empty pools and selectors (invariant 7).
pub(super) fn verify_cross_pool_indexes(store: &Store) -> Result<(), VerifyFailure> {
    let mut foreign = CrossTenantIndex::default();
    for (id, allocation) in store.tables().allocations.iter() {
        if let Holder::Claim(claim) = &allocation.holder {
            let key = (claim.tenant, allocation.block, id);
            foreign.add_or_remove_allocation(
                store.tables(),
                allocation.pool,
                key,
                AddOrRemove::Add,
            );
        }
    }
    let mut children = ChildBlockIndex::default();
    for (_, pool) in store.tables().pools.iter() {
        foreign.add_or_remove_child_pool(store.tables(), pool, AddOrRemove::Add);
        children.add_or_remove_pool(pool, AddOrRemove::Add);
    }
    check_invariant(children == store.index().child_blocks, 7, || {
        String::from("the blocks of child pools by length")
    })?;
    check_invariant(foreign == store.index().cross_tenant, 7, || {
        String::from("the allocations in other tenants' pools")
    })?;
    let mut empty = BTreeSet::new();
    for (id, pool) in store.tables().pools.iter() {
        let content = store.tables().pool_statuses.get(id);
        let is_due_for_deletion =
            pool.spec.keep_empty_seconds.is_some() && store.pool_index(id).is_unused();
        let since_ms = content.and_then(|content| content.empty_since_ms);
        check_invariant(is_due_for_deletion == since_ms.is_some(), 7, || {
            format!("since when pool {} is empty", pool.spec.name)
        })?;
        empty.extend(pool.delete_at_ms(content).map(|due_ms| (due_ms, id)));
    }
    check_invariant(empty == store.index().empty_pools, 7, || {
        String::from("the empty pools by deletion time")
    })?;
    let mut selectors = SelectorIndex::default();
    for (id, pool) in store.tables().pools.iter() {
        selectors.add(id, pool);
    }
    check_invariant(selectors == store.index().selectors, 7, || {
        String::from("the pools by label and priority")
    })
}

/// Checks that only a `NextFit` pool has a cursor, and that exactly the `LeastUtilized` pools keep their CIDRs ordered
/// by utilization (invariant 14).
pub(super) fn verify_strategies(
    store: &Store,
    allocations: &AllocationsByPool<'_>,
) -> Result<(), VerifyFailure> {
    for (id, pool) in store.tables().pools.iter() {
        let name = &pool.spec.name;
        let cursor = store
            .tables()
            .pool_statuses
            .get(id)
            .and_then(|status| status.cursor);
        let is_valid = cursor.is_none_or(|cursor| {
            pool.spec.strategy == Strategy::NextFit && Family::of(cursor) == pool.family
        });
        check_invariant(is_valid, 14, || format!("the cursor of pool {name}"))?;
        let index = store.pool_index(id);
        let least_utilized = pool.spec.strategy == Strategy::LeastUtilized;
        let mut shares = least_utilized.then(|| CidrsByUtilization::new(&index.tries));
        for (_, allocation) in allocations.get(&id).into_iter().flatten() {
            let position = index
                .tries
                .iter()
                .position(|trie| trie.cidr().contains(allocation.block));
            if let (Some(shares), Some(position)) = (&mut shares, position) {
                shares.update_usage(position, allocation.block.size(), AddOrRemove::Add);
            }
        }
        check_invariant(shares == index.by_utilization, 14, || {
            format!("the CIDRs of pool {name} by utilization")
        })?;
    }
    Ok(())
}
