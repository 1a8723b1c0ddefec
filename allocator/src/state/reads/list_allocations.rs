//! Lists a tenant's allocations: those in its own pools, then those that it has in other tenants' shared pools.

use core::ops::ControlFlow;

use crate::record::{Allocation, AllocationId, Claim, Holder, Pool, TenantId};
use crate::state::find::{containment_chains, tenant_find_or_reject};
use crate::state::reads::listing::Lists;
use crate::state::store::{State, Store};
use crate::state::views::allocation_view;
use crate::types::{
    AllocationFilter, AllocationKey, AllocationView, Name, Page, Prefix, Rejection,
};

use super::candidates::{IndexedFilter, selected_block, selected_owners};
use super::list::{block_matches_filter, owner_matches_filter};
use super::listing::ListStep;
use super::page::{ListPageBuilder, ListTenantScope, passes_optional_filter};
use super::pool_order::PoolOrder;

impl Lists<'_> {
    /// Lists the allocations in a tenant's pools by pool name and address, then its allocations in other tenants' pools
    /// by address.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn allocations(
        &self,
        tenant: &Name,
        filter: &AllocationFilter,
        after: Option<&AllocationKey>,
        limit: usize,
    ) -> Result<Page<AllocationView, AllocationKey>, Rejection> {
        let step = &self.step;
        let tenant = tenant_find_or_reject(step.store, tenant)?;
        let mut builder = ListPageBuilder::new(limit);
        let flow = list_tenant_allocations(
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

/// Adds a tenant's allocations after a key, until the page is full.
pub(super) fn list_tenant_allocations(
    step: &ListStep<'_>,
    tenant: TenantId,
    visibility: ListTenantScope,
    filter: &AllocationFilter,
    after: Option<&AllocationKey>,
    builder: &mut AllocationPageBuilder,
) -> ControlFlow<()> {
    let list = AllocationList {
        step,
        order: &PoolOrder::new(step, tenant, after),
        tenant,
        visibility,
        filter,
    };
    let indexed = IndexedFilter {
        owners: selected_owners(filter.owner.as_ref(), filter.owner_prefix.as_ref()),
        block: selected_block(filter.within, filter.contains),
        // Do not use the index by pool, because the scan reads only the named pools anyway.
        pool: None,
        space: filter.space.as_ref(),
    };
    let candidates = |steps_max| {
        let mut ids = indexed.allocations(step.store, tenant, visibility, steps_max)?;
        // List a range claim only if the filter selects by owner, because such a claim takes no space in its pool.
        ids.retain(|id| indexed.owners.is_some() || !step.store.allocation(*id).is_range_claim());
        let ranked = |id| Some((list.key(id)?, (step.rank_among_equal_keys(id), id)));
        let keyed = ids.into_iter().filter_map(ranked);
        Some(keyed.collect())
    };
    if let Some(after) = after {
        list.add_blocks_widened_over(after, builder)?;
    }
    let item_of = |(_, id)| list.item(id);
    builder.fill(after, candidates, item_of, |builder| {
        list.scan(after, builder)
    })
}

type AllocationPageBuilder = ListPageBuilder<AllocationView, AllocationKey>;

/// One tenant's list of allocations, in one step of a listing.
struct AllocationList<'s> {
    step: &'s ListStep<'s>,
    order: &'s PoolOrder<'s>,
    tenant: TenantId,
    visibility: ListTenantScope,
    filter: &'s AllocationFilter,
}

impl AllocationList<'_> {
    /// The pagination key of an allocation; `None` if the allocation is newer than the order.
    fn key(&self, id: AllocationId) -> Option<AllocationKey> {
        let (pool, cidr) = (
            self.order.pool_of(id)?.1,
            self.step.store.allocation(id).block,
        );
        Some(if pool.tenant == self.tenant {
            let pool = pool.spec.name.clone();
            AllocationKey::Own { pool, cidr }
        } else {
            let allocation = id;
            AllocationKey::Foreign { cidr, allocation }
        })
    }

    /// The view of an allocation; `None` if the allocation is not in the list.
    fn item(&self, id: AllocationId) -> Option<AllocationView> {
        let (store, tenant, filter) = (self.step.store, self.tenant, self.filter);
        let allocation = store.allocation(id);
        let pool = store.pool(allocation.pool);
        let is_held = || holder_tenant(store, allocation) == tenant;
        let is_in_scope = match self.visibility {
            ListTenantScope::Tenant => {
                pool.tenant == tenant || (filter.pool.is_none() && is_held())
            }
            ListTenantScope::All => is_held(),
        };
        let passes = !self.step.skips_block(allocation)
            && is_in_scope
            && allocation_pool_matches(pool, filter)
            && allocation_matches_filter(store, tenant, allocation, filter);
        passes.then(|| allocation_view(store, id))
    }

    /// Adds the blocks that have come to reach from before the key `after` to behind it. The position does not advance.
    fn add_blocks_widened_over(
        &self,
        after: &AllocationKey,
        builder: &mut AllocationPageBuilder,
    ) -> ControlFlow<()> {
        let pool_of = |key: &AllocationKey| match key {
            AllocationKey::Own { pool, .. } => Some(pool.clone()),
            AllocationKey::Foreign { .. } => None,
        };
        let (AllocationKey::Own { cidr, .. } | AllocationKey::Foreign { cidr, .. }) = after;
        for id in self.step.blocks_widened_over(*cidr) {
            if self
                .key(id)
                .is_some_and(|key| pool_of(&key) == pool_of(after))
            {
                builder.add_examined_row(after.clone(), self.item(id));
            }
            if builder.is_full() {
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    }

    /// Adds the allocations after a key, pool by pool, until the page is full.
    fn scan(
        &self,
        after: Option<&AllocationKey>,
        builder: &mut AllocationPageBuilder,
    ) -> ControlFlow<()> {
        let (order, tenant, filter) = (self.order, self.tenant, self.filter);
        let own = match after {
            None => None,
            Some(AllocationKey::Own { pool, cidr }) => Some((pool, *cidr)),
            Some(AllocationKey::Foreign { cidr, allocation }) => {
                return self.scan_cross_tenant(Some((*cidr, *allocation)), builder);
            }
        };
        let begun = own.map(|(name, cidr)| (name, order.pool_named(tenant, name), Some(cidr)));
        let rest = order.pools_after(tenant, filter.pool.as_ref(), own.map(|(name, _)| name));
        let block = selected_block(filter.within, filter.contains);
        for (name, pool, from) in begun.into_iter().chain(rest.map(|it| (it.0, it.1, None))) {
            let rows_before = builder.row_count();
            let add = |builder: &mut AllocationPageBuilder, cidr, id: Option<AllocationId>| {
                if builder.is_full() {
                    return ControlFlow::Break(());
                }
                let (pool, item) = (name.clone(), id.and_then(|id| self.item(id)));
                builder.add_examined_row(AllocationKey::Own { pool, cidr }, item);
                ControlFlow::Continue(())
            };
            if let Some(pool) = pool.filter(|(_, pool)| {
                !self.step.skips_content(pool) && allocation_pool_matches(pool, filter)
            }) {
                order
                    .visit_allocations(pool, block, from, &mut |cidr, id| add(builder, cidr, id))?;
            }
            if builder.row_count() == rows_before {
                // Count a pool that yielded no rows as one examined row, so that many such pools also end the page. Its
                // key sorts after all of the pool's allocations.
                add(builder, Prefix::LAST, None)?;
            }
        }
        self.scan_cross_tenant(None, builder)
    }

    /// Adds the tenant's allocations in other tenants' pools after a block, until the page is full.
    fn scan_cross_tenant(
        &self,
        after: Option<(Prefix, AllocationId)>,
        builder: &mut AllocationPageBuilder,
    ) -> ControlFlow<()> {
        if self.visibility == ListTenantScope::Tenant && self.filter.pool.is_some() {
            return ControlFlow::Continue(());
        }
        for (cidr, allocation) in self.order.cross_tenant_after(self.tenant, after) {
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            let key = AllocationKey::Foreign { cidr, allocation };
            builder.add_examined_row(key, self.item(allocation));
        }
        ControlFlow::Continue(())
    }
}

/// The tenant that owns an allocation. A pool's own reservation belongs to the pool's tenant.
fn holder_tenant(store: &Store, allocation: &Allocation) -> TenantId {
    match &allocation.holder {
        Holder::Claim(claim) => claim.tenant,
        Holder::Child { pool } => store.pool(*pool).tenant,
        Holder::Reservation { .. } => store.pool(allocation.pool).tenant,
    }
}

/// Whether an allocation matches the filter. Owner and labels are private to the holder's tenant, so other tenants
/// cannot filter by them.
fn allocation_matches_filter(
    store: &Store,
    viewer: TenantId,
    allocation: &Allocation,
    filter: &AllocationFilter,
) -> bool {
    let child = match &allocation.holder {
        Holder::Child { pool } => Some(store.pool(*pool)),
        Holder::Claim(_) | Holder::Reservation { .. } => None,
    };
    let child = child
        .filter(|child| child.tenant == viewer)
        .map(|child| &*child.spec);
    let claim = allocation.claim().filter(|claim| claim.tenant == viewer);
    let owner = claim
        .and_then(Claim::owner)
        .or_else(|| child.and_then(|child| child.owner.as_ref()));
    let label = |key: &str| match (claim, child) {
        (Some(claim), _) => claim.label(key),
        (None, Some(child)) => child.labels.get(key).map(|value| &**value),
        (None, None) => None,
    };
    let pool = &store.pool(allocation.pool).spec;
    passes_optional_filter(filter.pool.as_ref(), |name| {
        pool.matches_name_or_alias(name, allocation.block)
    }) && passes_optional_filter(filter.purpose, |purpose| allocation.purpose() == purpose)
        && passes_optional_filter(filter.phase, |phase| allocation.phase == phase)
        && block_matches_filter(allocation.block, None, filter.within, filter.contains)
        && owner_matches_filter(owner, filter.owner.as_ref(), filter.owner_prefix.as_ref())
        && passes_optional_filter(filter.allocated_before_ms, |before| {
            allocation.allocated_at_ms < before
        })
        && filter.labels.matches(label)
}

impl State {
    /// Returns the allocation of exactly the block `cidr`. If there are several, as for a claim of a whole child pool,
    /// returns the innermost.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::AllocationNotFound`].
    pub fn allocation(
        &self,
        tenant: &Name,
        space: &Name,
        cidr: Prefix,
    ) -> Result<AllocationView, Rejection> {
        let store = &self.store;
        let id = tenant_find_or_reject(store, tenant)?;
        let exact = containment_chains(store, id, space, cidr).find_map(|(_, allocations)| {
            let is_exact = |allocation: &AllocationId| store.allocation(*allocation).block == cidr;
            allocations.into_iter().rev().find(is_exact)
        });
        exact
            .map(|allocation: AllocationId| allocation_view(store, allocation))
            .ok_or_else(|| Rejection::AllocationNotFound {
                tenant: tenant.clone(),
                space: space.clone(),
                cidr,
            })
    }
}

fn allocation_pool_matches(pool: &Pool, filter: &AllocationFilter) -> bool {
    passes_optional_filter(filter.pool.as_ref(), |name| {
        pool.spec.name == *name || pool.spec.alias(name).is_some()
    }) && passes_optional_filter(filter.space.as_ref(), |space| pool.space == *space)
        && passes_optional_filter(filter.family, |family| pool.family == family)
}
