//! Finds the candidates of a filtered list in the indexes, so that the list need not scan the tenant's records.
//!
//! 1. The candidates include every record that passes the filter, each once and in no particular order. They may
//!    include other records too, so the list still tests its filter.
//! 2. A search gives up and returns `None` when it has taken its number of steps. This bounds its time under the lock.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::iter;
use core::ops::ControlFlow;

use crate::record::{AllocationId, Holder, PoolId, TenantId};
use crate::state::find::{allocations_of_owners, pools_by_name_or_alias, tenant_name};
use crate::state::store::Store;
use crate::types::{Address, Name, Owner, OwnerMatch, PoolFilter, Prefix, len_to_u64};

use super::page::ListTenantScope;

/// The parts of a filter of claims or allocations that an index can answer.
pub(crate) struct IndexedFilter<'f> {
    pub(crate) owners: Option<OwnerMatch>,
    /// If set, only allocations that overlap this block are wanted.
    pub(crate) block: Option<Prefix>,
    /// If set, only allocations in the pool with this name or alias are wanted.
    pub(crate) pool: Option<&'f Name>,
    /// If set, only allocations in this space are wanted. The index search uses it only together with `block`.
    pub(crate) space: Option<&'f Name>,
}

/// The IDs that a search has found, and the number of steps that it may still take.
pub(crate) struct Candidates<I> {
    ids: Vec<I>,
    steps_left: usize,
}

impl<I> Candidates<I> {
    /// Runs `search` with at most `steps_max` steps, and returns the IDs that it has added.
    pub(crate) fn find(
        steps_max: usize,
        search: impl FnOnce(&mut Self) -> Option<()>,
    ) -> Option<Vec<I>> {
        let mut found = Self {
            ids: Vec::new(),
            steps_left: steps_max,
        };
        search(&mut found).map(|()| found.ids)
    }

    /// Deducts `count` steps for work that finds no ID. Returns `None` if too few steps are left.
    pub(crate) fn take_steps(&mut self, count: usize) -> Option<()> {
        self.steps_left = self.steps_left.checked_sub(count)?;
        Some(())
    }

    /// Adds IDs, one in each step. Returns `None` if too few steps are left.
    pub(crate) fn add(&mut self, ids: impl IntoIterator<Item = I>) -> Option<()> {
        for id in ids {
            self.take_steps(1)?;
            self.ids.push(id);
        }
        Some(())
    }
}

impl IndexedFilter<'_> {
    /// Uses the indexes to find the allocations that may match the filter, including range claims. It searches the
    /// tenant's pools, and the tenant's allocations in other tenants' pools. Returns `None` if no index finds them in
    /// `steps_max` steps.
    pub(crate) fn allocations(
        &self,
        store: &Store,
        tenant: TenantId,
        scope: ListTenantScope,
        steps_max: usize,
    ) -> Option<Vec<AllocationId>> {
        let by_block = |block| {
            Candidates::find(steps_max, |found| {
                add_allocations_overlapping(store, tenant, self.space, block, found)
            })
        };
        let by_owner = |owners| {
            Candidates::find(steps_max, |found| {
                add_allocations_of_owners(store, tenant, owners, found)
            })
        };
        let by_pool = |name| {
            Candidates::find(steps_max, |found| {
                add_allocations_of_pool(store, tenant, scope, name, found)
            })
        };
        // Try the index search by block first for a single address, which has the fewest candidates. Try it last for a
        // wider block, where giving up wastes the most work.
        let address = self.block.filter(|block| block.is_single());
        (address.and_then(by_block))
            .or_else(|| self.owners.as_ref().and_then(by_owner))
            .or_else(|| self.pool.and_then(by_pool))
            .or_else(|| self.block.and_then(by_block))
    }
}

/// Uses the indexes to find the tenant's pools that may match `filter`. Returns `None` if no index finds them in
/// `steps_max` steps.
pub(super) fn candidate_pools(
    store: &Store,
    tenant: TenantId,
    scope: ListTenantScope,
    filter: &PoolFilter,
    steps_max: usize,
) -> Option<Vec<PoolId>> {
    let by_block = |block| {
        Candidates::find(steps_max, |found| {
            let pools = pools_overlapping(store, tenant, filter.space.as_ref(), block, found)?;
            found.ids.extend(pools);
            Some(())
        })
    };
    let by_owner = |owners| {
        Candidates::find(steps_max, |found| {
            found.add(child_pools_of_owners(store, tenant, &owners))
        })
    };
    let by_parent = |name| {
        Candidates::find(steps_max, |found| {
            add_children_of_pool(store, tenant, scope, name, found)
        })
    };
    let owners = selected_owners(filter.owner.as_ref(), filter.owner_prefix.as_ref());
    (filter.contains.map(Prefix::single).and_then(by_block))
        .or_else(|| owners.and_then(by_owner))
        .or_else(|| filter.parent.as_ref().and_then(by_parent))
        .or_else(|| filter.within.and_then(by_block))
}

/// The owners that a filter selects; `None` if it has neither an owner nor an owner prefix.
pub(crate) fn selected_owners(owner: Option<&Owner>, prefix: Option<&Owner>) -> Option<OwnerMatch> {
    match (owner, prefix) {
        (Some(owner), _) => Some(OwnerMatch::Exact(owner.clone())),
        (None, Some(prefix)) => Some(OwnerMatch::Prefix(prefix.clone())),
        (None, None) => None,
    }
}

/// A block that every match of the filters `within` and `contains` overlaps; `None` if neither filter is set.
pub(super) fn selected_block(within: Option<Prefix>, contains: Option<Address>) -> Option<Prefix> {
    contains.map(Prefix::single).or(within)
}

/// Returns the tenant's pool named `name`, or its pools with that alias. The list is empty if there are none.
pub(crate) fn pools_named(store: &Store, tenant: TenantId, name: &Name) -> Vec<PoolId> {
    pools_by_name_or_alias(store, tenant_name(store, tenant), name).unwrap_or_default()
}

/// Adds the owners' active claims, blocks in a grace period and blocks of child pools.
fn add_allocations_of_owners(
    store: &Store,
    tenant: TenantId,
    owners: &OwnerMatch,
    found: &mut Candidates<AllocationId>,
) -> Option<()> {
    let kept = &store.index().owners.grace_blocks;
    found.add(allocations_of_owners(store, tenant, owners))?;
    found.add(kept.ids_matching_owners(store.tables(), tenant, owners))?;
    let carved = child_pools_of_owners(store, tenant, owners)
        .flat_map(|id| store.pool(id).allocations_in_parent());
    found.add(carved.map(|(_, allocation)| allocation))
}

fn child_pools_of_owners<'s>(
    store: &'s Store,
    tenant: TenantId,
    owners: &OwnerMatch,
) -> impl Iterator<Item = PoolId> + use<'s> {
    let index = &store.index().owners.pools;
    index.ids_matching_owners(store.tables(), tenant, owners)
}

fn add_allocations_of_pool(
    store: &Store,
    tenant: TenantId,
    scope: ListTenantScope,
    name: &Name,
    found: &mut Candidates<AllocationId>,
) -> Option<()> {
    for id in pools_named(store, tenant, name) {
        let claims = store.pool_index(id).usage.claims;
        if claims.allocated.saturating_add(claims.released) > len_to_u64(found.steps_left) {
            return None;
        }
        add_allocations_in(store, id, None, found)?;
    }
    if scope == ListTenantScope::All {
        // Add the tenant's allocations in other tenants' pools too, because `name` may refer to one of those pools.
        found.add(cross_tenant_allocations(store, tenant))?;
    }
    Some(())
}

fn add_children_of_pool(
    store: &Store,
    tenant: TenantId,
    scope: ListTenantScope,
    name: &Name,
    found: &mut Candidates<PoolId>,
) -> Option<()> {
    for id in pools_named(store, tenant, name) {
        found.add(store.pool_index(id).usage.child_pools.keys().copied())?;
    }
    found.ids.retain(|id| store.pool(*id).tenant == tenant);
    if scope == ListTenantScope::All {
        // Add the tenant's child pools of other tenants' pools too, because `name` may refer to one of those parents.
        let mut guests = BTreeSet::new();
        for id in cross_tenant_allocations(store, tenant) {
            found.take_steps(1)?;
            guests.extend(child_pool_of_allocation(store, id));
        }
        found.ids.extend(guests);
    }
    Some(())
}

fn cross_tenant_allocations(store: &Store, tenant: TenantId) -> impl Iterator<Item = AllocationId> {
    let all = store.index().cross_tenant.allocations_after(tenant, None);
    all.map(|(_, id)| id)
}

fn add_allocations_overlapping(
    store: &Store,
    tenant: TenantId,
    space: Option<&Name>,
    block: Prefix,
    found: &mut Candidates<AllocationId>,
) -> Option<()> {
    for pool in pools_overlapping(store, tenant, space, block, found)? {
        add_allocations_in(store, pool, Some(block), found)?;
    }
    let elsewhere = &store.index().cross_tenant;
    found.add(elsewhere.allocations_overlapping(tenant, block))
}

/// Adds to `found` the pool's range claim, and the pool's allocations that overlap `block`. If `block` is `None`, adds
/// all of its allocations.
fn add_allocations_in(
    store: &Store,
    pool: PoolId,
    block: Option<Prefix>,
    found: &mut Candidates<AllocationId>,
) -> Option<()> {
    found.add(store.index().classes.range_claim_of_pool(pool))?;
    let nodes = &store.index().nodes;
    let flow = (store.pool_index(pool)).visit_allocations(nodes, block, None, &mut |id| {
        found
            .add(iter::once(id))
            .map_or(ControlFlow::Break(()), ControlFlow::Continue)
    });
    flow.continue_value()
}

/// The tenant's pools that overlap a block, in one space or in all. The search descends from the tenant's root pools,
/// and from its child pools in other tenants' pools. It takes its steps from `budget`.
fn pools_overlapping<I>(
    store: &Store,
    tenant: TenantId,
    space: Option<&Name>,
    block: Prefix,
    budget: &mut Candidates<I>,
) -> Option<BTreeSet<PoolId>> {
    let index = store.index();
    let mut pending = Vec::new();
    let all_spaces = space.is_none().then(|| index.root_spaces(tenant));
    for space in space.into_iter().chain(all_spaces.into_iter().flatten()) {
        budget.take_steps(1)?;
        let around = index.root_overlapping(tenant, space, block);
        for (_, id) in (around.into_iter()).chain(index.roots_inside(tenant, space, block)) {
            budget.take_steps(1)?;
            pending.push(id);
        }
    }
    for id in index.cross_tenant.allocations_overlapping(tenant, block) {
        budget.take_steps(1)?;
        pending.extend(child_pool_of_allocation(store, id));
    }
    let mut pools = BTreeSet::new();
    while let Some(id) = pending.pop() {
        if store.pool(id).tenant != tenant || !pools.insert(id) {
            continue;
        }
        for child in store.pool_index(id).usage.children_overlapping(block) {
            budget.take_steps(1)?;
            pending.push(child);
        }
    }
    Some(pools)
}

/// The child pool that holds an allocation; `None` if a claim or a reservation holds it.
fn child_pool_of_allocation(store: &Store, id: AllocationId) -> Option<PoolId> {
    match store.allocation(id).holder {
        Holder::Child { pool } => Some(pool),
        Holder::Claim(_) | Holder::Reservation { .. } => None,
    }
}
