//! Gets and lists tenants, pools, claims and classes.
//!
//! Lists are paginated by key. Each call examines a bounded number of rows, so that no reader locks the state for long,
//! and a page ends once it has [`PAGE_VIEW_BYTES`](crate::types::PAGE_VIEW_BYTES). A page can therefore be short, or
//! even empty, and still have a continuation key. A filtered list takes its rows from [`super::candidates`] if it can.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::ordered_index::IndexKey;
use crate::record::{Allocation, AllocationId, Claim, Pool, PoolId, TenantId};
use crate::state::class_rules::lookup::class_find_or_reject;
use crate::state::classes::reads::class_view;
use crate::state::find::{claim_find, pools_by_name_or_alias, tenant_find_or_reject};
use crate::state::pools::aliases::pool_or_alias_view;
use crate::state::reads::listing::Lists;
use crate::state::store::{State, Store};
use crate::state::views::claims::{claim_not_found_rejection, claim_view, claim_view_by_id};
use crate::state::views::pools::pool_view;
use crate::state::views::tenant_view;
use crate::types::{
    Address, ClaimFilter, ClaimView, ClassView, Family, LabelSelector, Name, Owner, Page, Phase,
    PoolFilter, PoolPhase, PoolView, Prefix, Rejection, TenantFilter, TenantView,
};

use super::candidates::{
    Candidates, IndexedFilter, candidate_pools, selected_block, selected_owners,
};
use super::claim_order::ClaimOrder;
use super::list_by_claim::released_blocks_after;
use super::listing::ListStep;
use super::page::{ListPageBuilder, ListTenantScope, passes_optional_filter};
use super::pool_order::PoolOrder;

impl State {
    /// Returns the view of one tenant.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn tenant(&self, tenant: &Name) -> Result<TenantView, Rejection> {
        Ok(tenant_view(
            &self.store,
            tenant_find_or_reject(&self.store, tenant)?,
        ))
    }

    /// Returns the view of one class.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`ClassRefusal::NotFound`](crate::types::ClassRefusal::NotFound).
    pub fn class(&self, tenant: &Name, class: &Name) -> Result<ClassView, Rejection> {
        let tenant = tenant_find_or_reject(&self.store, tenant)?;
        let class = class_find_or_reject(&self.store, tenant, class)?;
        Ok(class_view(&self.store, class))
    }

    /// Lists the tenants that match a filter, in order of name.
    pub fn tenants(
        &self,
        filter: &TenantFilter,
        after: Option<&Name>,
        limit: usize,
    ) -> Page<TenantView, Name> {
        let store = &self.store;
        let mut builder = ListPageBuilder::new(limit);
        let mut ids = tenants_after(store, after);
        let more = loop {
            match ids.next() {
                None => break false,
                Some(_) if builder.is_full() => break true,
                Some(id) => {
                    let spec = &store.tenant(id).spec;
                    let passes = filter.labels.matches_labels(&spec.labels);
                    builder.add_examined_row(
                        spec.name.clone(),
                        passes.then(|| tenant_view(store, id)),
                    );
                }
            }
        };
        builder.into_page(more)
    }

    /// Lists only the given tenants, by name.
    pub fn tenants_among(
        &self,
        among: &BTreeSet<&Name>,
        filter: &TenantFilter,
        after: Option<&Name>,
        limit: usize,
    ) -> Page<TenantView, Name> {
        let mut builder = ListPageBuilder::new(limit);
        let mut names = among.iter().filter(|name| Some(**name) > after);
        let more = loop {
            match names.next() {
                None => break false,
                Some(_) if builder.is_full() => break true,
                Some(name) => {
                    let tenant = self.tenant(name).ok();
                    let passes =
                        |tenant: &TenantView| filter.labels.matches_labels(&tenant.spec.labels);
                    builder.add_examined_row(Name::clone(name), tenant.filter(passes));
                }
            }
        };
        builder.into_page(more)
    }

    /// Returns the view of the named pool. For an alias, returns a view that presents the alias as one pool.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn pool(&self, tenant: &Name, pool: &Name) -> Result<PoolView, Rejection> {
        let store = &self.store;
        Ok(pool_or_alias_view(
            store,
            pool,
            &pools_by_name_or_alias(store, tenant, pool)?,
        ))
    }

    /// Returns the view of one active claim.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`]; [`Rejection::ClaimNotFound`] with the last allocation of that name.
    pub fn claim(&self, tenant: &Name, claim: &Name) -> Result<ClaimView, Rejection> {
        let store = &self.store;
        let tenant = tenant_find_or_reject(store, tenant)?;
        match claim_find(store, tenant, claim) {
            Some(id) => Ok(claim_view_by_id(store, id)),
            None => Err(claim_not_found_rejection(store, tenant, claim)),
        }
    }
}

pub(crate) fn tenants_after(store: &Store, after: Option<&Name>) -> impl Iterator<Item = TenantId> {
    let key = IndexKey::from_text(0, after.map_or("", Name::as_str));
    store
        .index()
        .tenant_names
        .iter_after(key, store.tables().tenant_keys())
}

impl Lists<'_> {
    /// Lists a tenant's pools that match a filter, in order of name.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn pools(
        &self,
        tenant: &Name,
        filter: &PoolFilter,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<PoolView, Name>, Rejection> {
        let step = &self.step;
        let tenant = tenant_find_or_reject(step.store, tenant)?;
        let mut builder = ListPageBuilder::new(limit);
        let flow = list_tenant_pools(
            step,
            tenant,
            ListTenantScope::Tenant,
            filter,
            after,
            &mut builder,
        );
        Ok(builder.into_page(flow.is_break()))
    }

    /// Lists a tenant's claims by name. If the filter asks for the phase `Released`, lists the tenant's blocks in a
    /// grace period instead, by generation.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn claims(
        &self,
        tenant: &Name,
        filter: &ClaimFilter,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<ClaimView, Name>, Rejection> {
        let step = &self.step;
        let tenant = tenant_find_or_reject(step.store, tenant)?;
        let mut builder = ListPageBuilder::new(limit);
        let flow = list_tenant_claims(
            step,
            tenant,
            ListTenantScope::Tenant,
            filter,
            after,
            &mut builder,
        );
        Ok(builder.into_page(flow.is_break()))
    }
}

/// Adds a tenant's matching pools whose names sort after `after` to the page, until the page is full.
pub(super) fn list_tenant_pools(
    step: &ListStep<'_>,
    tenant: TenantId,
    visibility: ListTenantScope,
    filter: &PoolFilter,
    after: Option<&Name>,
    builder: &mut ListPageBuilder<PoolView, Name>,
) -> ControlFlow<()> {
    let (store, order) = (step.store, PoolOrder::new(step, tenant, after));
    let candidates = |steps_max| {
        let ids = candidate_pools(store, tenant, visibility, filter, steps_max)?;
        let listed = ids
            .into_iter()
            .filter(|id| !step.skips_pool(store.pool(*id)));
        let keyed = listed.filter_map(|id| Some((order.name_of(id)?.clone(), id)));
        Some(keyed.collect())
    };
    let item_of = |id| {
        pool_matches_filter(store, id, store.pool(id), visibility, filter)
            .then(|| pool_view(store, id))
    };
    builder.fill(after, candidates, item_of, |builder| {
        for (name, pool) in order.pools_after(tenant, None, after) {
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            builder.add_examined_row(name.clone(), order.current_id(pool).and_then(item_of));
        }
        ControlFlow::Continue(())
    })
}

fn pool_matches_filter(
    store: &Store,
    id: PoolId,
    pool: &Pool,
    visibility: ListTenantScope,
    filter: &PoolFilter,
) -> bool {
    let parent = pool
        .parent
        .map(|(parent, _)| &*store.pool(parent).spec)
        .filter(|parent| visibility == ListTenantScope::All || parent.tenant == pool.spec.tenant)
        .zip(pool.blocks.first());
    let owner = pool.spec.owner.as_ref();
    passes_optional_filter(filter.parent.as_ref(), |name| {
        parent.is_some_and(|(parent, block)| parent.matches_name_or_alias(name, block.cidr))
    }) && passes_optional_filter(filter.space.as_ref(), |space| pool.space == *space)
        && passes_optional_filter(filter.class.as_ref(), |class| {
            pool.spec.classes.contains(class) || pool.spec.carved_for.as_ref() == Some(class)
        })
        && passes_optional_filter(filter.family, |family| pool.family == family)
        && passes_optional_filter(filter.phase, |phase| pool_phase(store, id) == phase)
        && owner_matches_filter(owner, filter.owner.as_ref(), filter.owner_prefix.as_ref())
        && passes_optional_filter(filter.within, |within| {
            pool.blocks.iter().any(|block| within.contains(block.cidr))
        })
        && passes_optional_filter(filter.contains, |address| {
            pool.blocks
                .iter()
                .any(|block| block.cidr.contains_address(address))
        })
        && filter.labels.matches_labels(&pool.spec.labels)
}

fn pool_phase(store: &Store, id: PoolId) -> PoolPhase {
    let exhausted = store.tables().pool_statuses.get(id);
    PoolPhase::of(
        store.pool(id).not_allocating_since_ms(),
        exhausted.and_then(|content| content.exhausted_since_ms),
    )
}

/// Adds a tenant's matching claims whose names sort after `after` to the page, until the page is full.
pub(super) fn list_tenant_claims(
    step: &ListStep<'_>,
    tenant: TenantId,
    visibility: ListTenantScope,
    filter: &ClaimFilter,
    after: Option<&Name>,
    builder: &mut ListPageBuilder<ClaimView, Name>,
) -> ControlFlow<()> {
    if filter.phase == Some(Phase::Released) {
        return list_tenant_released_claims(step, tenant, visibility, filter, after, builder);
    }
    let (store, order) = (step.store, ClaimOrder::new(step, tenant, after));
    let is_listed = |id: &AllocationId| {
        let allocation = store.allocation(*id);
        allocation.phase != Phase::Released
            && allocation
                .claim()
                .is_some_and(|claim| claim.tenant == tenant)
            && !step.skips_claim(allocation)
    };
    let candidates = |steps_max| {
        let ids = indexed_claim_filter(filter).allocations(store, tenant, visibility, steps_max)?;
        let active = ids.into_iter().filter(is_listed);
        let keyed = active.filter_map(|id| Some((order.name_of(id)?.clone(), id)));
        Some(keyed.collect())
    };
    let item_of = |id| claim_list_item(store, tenant, visibility, filter, id);
    builder.fill(after, candidates, item_of, |builder| {
        for (name, id) in order.claims_after(after) {
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            builder.add_examined_row(name.clone(), id.filter(is_listed).and_then(item_of));
        }
        ControlFlow::Continue(())
    })
}

/// Adds a tenant's released claims that still keep their blocks, until the page is full. Several released claims may
/// have the same name, so the continuation key is the generation.
fn list_tenant_released_claims(
    step: &ListStep<'_>,
    tenant: TenantId,
    visibility: ListTenantScope,
    filter: &ClaimFilter,
    after: Option<&Name>,
    builder: &mut ListPageBuilder<ClaimView, Name>,
) -> ControlFlow<()> {
    let (store, last) = (step.store, step.listing().generation);
    // The leading zeros make the keys sort as the generations do.
    let key_of =
        |generation: u64| Name::new(&format!("{generation:020}")).expect("a number is a name");
    let after: u64 = after.and_then(|key| key.as_str().parse().ok()).unwrap_or(0);
    let candidates = |steps_max| {
        let indexed =
            indexed_claim_filter(filter).allocations(store, tenant, visibility, steps_max);
        let ids = indexed.or_else(|| {
            let all = released_blocks_after(store, tenant, "", 0);
            Candidates::find(steps_max, |found| found.add(all.map(|(.., id)| id)))
        })?;
        let released = ids.into_iter().filter_map(|id| {
            let allocation = store.allocation(id);
            (allocation.phase == Phase::Released && allocation.generation <= last)
                .then(|| (key_of(allocation.generation), id))
        });
        Some(released.collect())
    };
    let item_of = |id| claim_list_item(store, tenant, visibility, filter, id);
    builder.fill(Some(&key_of(after)), candidates, item_of, |builder| {
        let generations = &store.index().lifecycle.generations;
        let rest = generations.range(after.saturating_add(1)..);
        for (generation, id) in rest.take_while(|(generation, _)| **generation <= last) {
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            builder.add_examined_row(key_of(*generation), item_of(*id));
        }
        ControlFlow::Continue(())
    })
}

fn indexed_claim_filter(filter: &ClaimFilter) -> IndexedFilter<'_> {
    IndexedFilter {
        owners: selected_owners(filter.owner.as_ref(), filter.owner_prefix.as_ref()),
        block: selected_block(filter.within, filter.contains),
        pool: filter.pool.as_ref(),
        space: filter.space.as_ref(),
    }
}

/// The view of an allocation's claim; `None` unless the claim is the tenant's and matches the filter.
fn claim_list_item(
    store: &Store,
    tenant: TenantId,
    visibility: ListTenantScope,
    filter: &ClaimFilter,
    id: AllocationId,
) -> Option<ClaimView> {
    let allocation = store.allocation(id);
    let claim = allocation.claim().filter(|claim| claim.tenant == tenant)?;
    claim_matches_filter(store, allocation, claim, visibility, filter)
        .then(|| claim_view(store, allocation, claim))
}

fn claim_matches_filter(
    store: &Store,
    allocation: &Allocation,
    claim: &Claim,
    visibility: ListTenantScope,
    filter: &ClaimFilter,
) -> bool {
    let pool = store.pool(allocation.pool);
    passes_optional_filter(filter.pool.as_ref(), |name| {
        pool.spec.matches_name_or_alias(name, allocation.block)
            && (visibility == ListTenantScope::All || pool.tenant == claim.tenant)
    }) && passes_optional_filter(filter.purpose, |purpose| allocation.purpose() == purpose)
        && passes_optional_filter(filter.space.as_ref(), |space| pool.space == *space)
        && passes_optional_filter(filter.phase, |phase| allocation.phase == phase)
        && passes_optional_filter(filter.class.as_ref(), |class| {
            claim
                .class_choice()
                .is_some_and(|choice| choice.name.as_ref() == Some(class))
        })
        && block_matches_filter(
            allocation.block,
            filter.family,
            filter.within,
            filter.contains,
        )
        && owner_matches_filter(
            claim.owner(),
            filter.owner.as_ref(),
            filter.owner_prefix.as_ref(),
        )
        && passes_optional_filter(filter.allocated_before_ms, |before| {
            allocation.allocated_at_ms < before
        })
        && filter.labels.matches(|key| claim.label(key))
}

pub(super) fn block_matches_filter(
    block: Prefix,
    family: Option<Family>,
    within: Option<Prefix>,
    contains: Option<Address>,
) -> bool {
    passes_optional_filter(family, |family| block.family() == family)
        && passes_optional_filter(within, |within| within.contains(block))
        && passes_optional_filter(contains, |address| block.contains_address(address))
}

pub(super) fn owner_matches_filter(
    owner: Option<&Owner>,
    exact: Option<&Owner>,
    prefix: Option<&Owner>,
) -> bool {
    passes_optional_filter(exact, |exact| owner == Some(exact))
        && passes_optional_filter(prefix, |prefix| {
            owner.is_some_and(|owner| prefix.covers(owner))
        })
}

impl Lists<'_> {
    /// The classes of a tenant whose labels match, by name.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn classes(
        &self,
        tenant: &Name,
        labels: &LabelSelector,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<ClassView, Name>, Rejection> {
        let (store, revision) = (self.step.store, self.step.listing().revision);
        let ids = store
            .index()
            .classes
            .classes_after(tenant_find_or_reject(store, tenant)?, after);
        let mut ids = ids.filter(|id| {
            let class = store.tables().class(*id);
            class.created_revision <= revision && labels.matches_labels(&class.spec.labels)
        });
        let items = ids.by_ref().take(limit.max(1));
        let items: Vec<ClassView> = items.map(|id| class_view(store, id)).collect();
        let last = items.last().map(|class| class.spec.name.clone());
        Ok(Page {
            next: last.filter(|_| ids.next().is_some()),
            items,
        })
    }
}
