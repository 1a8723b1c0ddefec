//! Uses the indexes to find the *candidates* for a filtered list of the history: the allocations that may match the
//! filter. The rules are those of [`crate::state::reads::candidates`].

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::record::{AllocationId, InternedStringId, TenantId};
use crate::state::find::{claim_find, pools_by_name_or_alias};
use crate::state::reads::candidates::{Candidates, IndexedFilter, selected_owners};
use crate::state::reads::list_by_claim::released_blocks_after;
use crate::state::reads::page::ListTenantScope;
use crate::state::store::Store;
use crate::types::{HistoryFilter, Name, Prefix};

/// Returns the sequence numbers of the ended allocations that may match the filter. Returns `None` if no index finds
/// them in `steps_max` steps.
pub(super) fn ended_candidates(
    store: &Store,
    filter: &HistoryFilter,
    steps_max: usize,
) -> Option<Vec<u64>> {
    let index = &store.index().ended;
    // `tenant` is `None` if the filter covers all tenants, and `Some(None)` if it names a tenant that no record has.
    let tenant = filter.tenant.as_ref().map(|name| text_id(store, name));
    let by_claim = |(tenant, name)| {
        Candidates::find(steps_max, |found| {
            found.add(index.numbers_of_claim(tenant, name))
        })
    };
    let by_owner = |owner| {
        Candidates::find(steps_max, |found| {
            found.add(index.numbers_of_owner(tenant, owner))
        })
    };
    let by_block = |block| {
        Candidates::find(steps_max, |found| {
            add_ended_overlapping(store, tenant, block, found)
        })
    };
    let by_pool = |name| {
        Candidates::find(steps_max, |found| {
            add_ended_of_pool(store, filter, name, found)
        })
    };
    let by_tenant = |tenant| {
        Candidates::find(steps_max, |found| {
            found.add(index.numbers_in_pools_of(tenant))?;
            found.add(index.cross_tenant_numbers(tenant))
        })
    };
    (tenant.zip(filter.claim.as_ref()).and_then(by_claim))
        .or_else(|| filter.owner.as_ref().and_then(by_owner))
        .or_else(|| filter.cidr.and_then(by_block))
        .or_else(|| filter.pool.as_ref().and_then(by_pool))
        .or_else(|| tenant.and_then(by_tenant))
}

/// Returns the current allocations that may match the filter, from the pools of `tenants` and from what these tenants
/// hold in other tenants' pools. Returns `None` if no index finds them in `steps_max` steps.
pub(super) fn live_candidates(
    store: &Store,
    tenants: impl Iterator<Item = TenantId>,
    filter: &HistoryFilter,
    steps_max: usize,
) -> Option<Vec<AllocationId>> {
    let indexed = IndexedFilter {
        owners: selected_owners(filter.owner.as_ref(), None),
        block: filter.cidr,
        pool: filter.pool.as_ref(),
        space: filter.space.as_ref(),
    };
    let mut ids = Candidates::find(steps_max, |found| {
        for tenant in tenants {
            found.take_steps(1)?;
            if let Some(name) = &filter.claim {
                found.add(claim_find(store, tenant, name))?;
                let released = released_blocks_after(store, tenant, name.as_str(), 0);
                found.add(released.map_while(|(other, _, id)| (other == name).then_some(id)))?;
            } else {
                // Use `ListTenantScope::All`, because in the history the filter's pool name also matches another
                // tenant's pool.
                found.add(indexed.allocations(
                    store,
                    tenant,
                    ListTenantScope::All,
                    steps_max,
                )?)?;
            }
        }
        Some(())
    })?;
    // Remove duplicates, because an allocation in a shared pool is found under two tenants.
    ids.sort_unstable();
    ids.dedup();
    // Leave out range claims, because the history shows their blocks as allocations of their carved pools.
    ids.retain(|id| !store.allocation(*id).is_range_claim());
    Some(ids)
}

fn add_ended_overlapping(
    store: &Store,
    tenant: Option<InternedStringId>,
    block: Prefix,
    found: &mut Candidates<u64>,
) -> Option<()> {
    let index = &store.index().ended;
    for scope in index.scopes(tenant) {
        // Count one step for each wider block that contains `block`, because each takes an index lookup.
        found.take_steps(usize::from(block.length()))?;
        found.add(index.numbers_overlapping(scope, block))?;
    }
    let elsewhere = tenant.map(|tenant| index.cross_tenant_numbers_overlapping(tenant, block));
    found.add(elsewhere.into_iter().flatten())
}

/// Adds to `found` the allocations that ended in a pool named `name`, or under another name of a pool that currently
/// has `name` as its name or alias.
fn add_ended_of_pool(
    store: &Store,
    filter: &HistoryFilter,
    name: &Name,
    found: &mut Candidates<u64>,
) -> Option<()> {
    let index = &store.index().ended;
    let Some(tenant) = &filter.tenant else {
        // Without a tenant, use the index only if there are no aliases, because no index finds an alias across all
        // tenants.
        let has_no_aliases = store.index().aliases.is_empty();
        return has_no_aliases
            .then(|| found.add(index.numbers_of_pool(None, text_id(store, name))))?;
    };
    let mut names = BTreeSet::from([name]);
    for id in pools_by_name_or_alias(store, tenant, name).unwrap_or_default() {
        let spec = &store.pool(id).spec;
        found.take_steps(spec.aliases.len())?;
        names.insert(&spec.name);
        names.extend(spec.aliases.iter().map(|alias| &alias.name));
    }
    let tenant = text_id(store, tenant);
    for name in names {
        found.add(index.numbers_of_pool(Some(tenant), text_id(store, name)))?;
    }
    found.add(index.cross_tenant_numbers(tenant))
}

fn text_id(store: &Store, name: &Name) -> InternedStringId {
    store.interner().find(store.tables(), name.as_str())
}
