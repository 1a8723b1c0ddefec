//! Lists a tenant's allocations: those in its own pools, then those that it has in other tenants' shared pools.

use alloc::boxed::Box;
use core::ops::ControlFlow;

use crate::record::{Allocation, AllocationId, Claim, Holder, Pool, PoolId, TenantId};
use crate::state::store::Store;
use crate::types::{
    Address, AllocationFilter, AllocationKey, AllocationView, Name, Page, Prefix, Rejection,
};

use super::list::{block_matches_filter, owner_matches_filter};
use super::page::{ListPageBuilder, ListTenantScope, passes_optional_filter};

impl Store {
    /// Implements [`State::allocations`](crate::State::allocations).
    pub(crate) fn allocations_list(
        &self,
        tenant: &Name,
        filter: &AllocationFilter,
        after: Option<&AllocationKey>,
        limit: usize,
    ) -> Result<Page<AllocationView, AllocationKey>, Rejection> {
        let tenant = self.tenant_find_or_reject(tenant)?;
        let mut builder = ListPageBuilder::new(limit);
        let flow = self.list_tenant_allocations(
            tenant,
            ListTenantScope::Tenant,
            filter,
            after,
            &mut builder,
        );
        Ok(builder.into_page(flow.is_break()))
    }

    /// Adds a tenant's allocations after a key, until the page is full.
    pub(crate) fn list_tenant_allocations(
        &self,
        tenant: TenantId,
        visibility: ListTenantScope,
        filter: &AllocationFilter,
        after: Option<&AllocationKey>,
        builder: &mut ListPageBuilder<AllocationView, AllocationKey>,
    ) -> ControlFlow<()> {
        if let Some(few) = self.allocations_via_owner_index(tenant, visibility, filter, after) {
            for id in few {
                if builder.is_full() {
                    return ControlFlow::Break(());
                }
                let allocation = self.allocation(id);
                let passes = allocation_pool_matches(self.pool(allocation.pool), filter)
                    && self.allocation_matches_filter(tenant, allocation, filter);
                let item = passes.then(|| self.allocation_view(id));
                builder.add_examined_row(self.allocation_pagination_key(tenant, id), item);
            }
            return ControlFlow::Continue(());
        }
        let own = match after {
            None => None,
            Some(AllocationKey::Own { pool, cidr }) => Some((pool, *cidr)),
            Some(AllocationKey::Foreign { cidr, allocation }) => {
                let after = Some((*cidr, *allocation));
                return self
                    .list_cross_tenant_allocations(tenant, visibility, after, filter, builder);
            }
        };
        let begun = own.and_then(|(pool, cidr)| Some((self.pool_find(tenant, pool)?, Some(cidr))));
        let rest: Box<dyn Iterator<Item = PoolId>> = match &filter.pool {
            Some(name) => {
                let named = self.pools_by_name_or_alias(self.tenant_name(tenant), name);
                let mut pools = named.unwrap_or_default();
                let name_of = |id: &PoolId| &self.pool(*id).spec.name;
                pools.retain(|id| own.is_none_or(|(at, _)| name_of(id) > at));
                pools.sort_by_key(name_of);
                Box::new(pools.into_iter())
            }
            None => Box::new(self.pools_after(tenant, own.map(|(pool, _)| pool))),
        };
        let rest = rest.map(|id| (id, None));
        for (id, from) in begun.into_iter().chain(rest) {
            let pool = self.pool(id);
            if allocation_pool_matches(pool, filter) {
                self.list_pool_allocations(id, visibility, from, filter, builder)?;
                continue;
            }
            // A skipped pool counts as a row too, with a key after all of its allocations.
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            let (pool, cidr) = (pool.spec.name.clone(), last_sorting_prefix());
            builder.add_examined_row(AllocationKey::Own { pool, cidr }, None);
        }
        self.list_cross_tenant_allocations(tenant, visibility, None, filter, builder)
    }

    /// Adds a tenant's allocations in other tenants' pools after a block, until the page is full.
    fn list_cross_tenant_allocations(
        &self,
        tenant: TenantId,
        visibility: ListTenantScope,
        after: Option<(Prefix, AllocationId)>,
        filter: &AllocationFilter,
        builder: &mut ListPageBuilder<AllocationView, AllocationKey>,
    ) -> ControlFlow<()> {
        if visibility == ListTenantScope::Tenant && filter.pool.is_some() {
            return ControlFlow::Continue(());
        }
        for (cidr, id) in self.index().cross_tenant.allocations_after(tenant, after) {
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            let allocation = self.allocation(id);
            let passes = allocation_pool_matches(self.pool(allocation.pool), filter)
                && self.allocation_matches_filter(tenant, allocation, filter);
            let item = passes.then(|| self.allocation_view(id));
            builder.add_examined_row(
                AllocationKey::Foreign {
                    cidr,
                    allocation: id,
                },
                item,
            );
        }
        ControlFlow::Continue(())
    }

    /// Adds one pool's allocations after a block, until the page is full.
    fn list_pool_allocations(
        &self,
        pool: PoolId,
        visibility: ListTenantScope,
        after: Option<Prefix>,
        filter: &AllocationFilter,
        builder: &mut ListPageBuilder<AllocationView, AllocationKey>,
    ) -> ControlFlow<()> {
        let (tenant, name) = {
            let pool = self.pool(pool);
            (pool.tenant, &pool.spec.name)
        };
        for trie in &self.pool_index(pool).tries {
            trie.visit_allocations_from(
                &self.index().nodes,
                after.map(Prefix::first),
                &mut |id| {
                    let allocation = self.allocation(id);
                    if after.is_some_and(|after| allocation.block <= after) {
                        return ControlFlow::Continue(());
                    }
                    if builder.is_full() {
                        return ControlFlow::Break(());
                    }
                    let listed = visibility == ListTenantScope::Tenant
                        || self.holder_tenant(allocation) == tenant;
                    let passes =
                        listed && self.allocation_matches_filter(tenant, allocation, filter);
                    let item = passes.then(|| self.allocation_view(id));
                    builder.add_examined_row(
                        AllocationKey::Own {
                            pool: name.clone(),
                            cidr: allocation.block,
                        },
                        item,
                    );
                    ControlFlow::Continue(())
                },
            )?;
        }
        ControlFlow::Continue(())
    }

    /// The tenant that owns an allocation. A pool's own reservation belongs to the pool's tenant.
    fn holder_tenant(&self, allocation: &Allocation) -> TenantId {
        match &allocation.holder {
            Holder::Claim(claim) => claim.tenant,
            Holder::Child { pool } => self.pool(*pool).tenant,
            Holder::Reservation { .. } => self.pool(allocation.pool).tenant,
        }
    }

    /// Whether an allocation matches the filter. Owner and labels are private to the holder's tenant, so other tenants
    /// cannot filter by them.
    fn allocation_matches_filter(
        &self,
        viewer: TenantId,
        allocation: &Allocation,
        filter: &AllocationFilter,
    ) -> bool {
        let child = match &allocation.holder {
            Holder::Child { pool } => Some(self.pool(*pool)),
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
        let pool = &self.pool(allocation.pool).spec;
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

    /// Implements [`State::allocation`](crate::State::allocation).
    pub(crate) fn allocation_get(
        &self,
        tenant: &Name,
        space: &Name,
        cidr: Prefix,
    ) -> Result<AllocationView, Rejection> {
        let id = self.tenant_find_or_reject(tenant)?;
        let exact = self
            .containment_chains(id, space, cidr)
            .find_map(|(_, allocations)| {
                let is_exact =
                    |allocation: &AllocationId| self.allocation(*allocation).block == cidr;
                allocations.into_iter().rev().find(is_exact)
            });
        exact
            .map(|allocation: AllocationId| self.allocation_view(allocation))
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

/// The block that sorts last.
fn last_sorting_prefix() -> Prefix {
    Prefix::single(Address::from([u8::MAX; 16]))
}
