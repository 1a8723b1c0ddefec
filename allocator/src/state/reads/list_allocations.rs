//! Lists a tenant's allocations: those in its own pools, then those that it has in other tenants' shared pools.

use alloc::boxed::Box;
use core::ops::ControlFlow;

use crate::record::{Allocation, AllocationId, Claim, Holder, Pool, PoolId, TenantId};
use crate::state::State;
use crate::types::{
    Address, AllocationFilter, AllocationKey, AllocationView, Name, Page, Prefix, Rejection,
};

use super::list::{Pager, Visibility, block_passes, owner_passes, passes};

impl State {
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
        let tenant = self.tenant_find(tenant)?;
        let mut pager = Pager::new(limit);
        let flow = self.allocations_of(tenant, Visibility::Tenant, filter, after, &mut pager);
        Ok(pager.page(flow.is_break()))
    }

    /// Adds a tenant's allocations after a key, until the page is full.
    pub(crate) fn allocations_of(
        &self,
        tenant: TenantId,
        sight: Visibility,
        filter: &AllocationFilter,
        after: Option<&AllocationKey>,
        pager: &mut Pager<AllocationView, AllocationKey>,
    ) -> ControlFlow<()> {
        if let Some(few) = self.few_owned_allocations(tenant, sight, filter, after) {
            for id in few {
                if pager.is_full() {
                    return ControlFlow::Break(());
                }
                let allocation = self.tables.allocation(id);
                let passes = allocations_pool_passes(self.tables.pool(allocation.pool), filter)
                    && self.allocation_passes(tenant, allocation, filter);
                let item = passes.then(|| self.allocation_view(id));
                pager.row(self.allocation_key(tenant, id), item);
            }
            return ControlFlow::Continue(());
        }
        let own = match after {
            None => None,
            Some(AllocationKey::Own { pool, cidr }) => Some((pool, *cidr)),
            Some(AllocationKey::Foreign { cidr, allocation }) => {
                let after = Some((*cidr, *allocation));
                return self.allocations_elsewhere(tenant, sight, after, filter, pager);
            }
        };
        let begun = own.and_then(|(pool, cidr)| Some((self.pool_find(tenant, pool)?, Some(cidr))));
        let rest: Box<dyn Iterator<Item = PoolId>> = match &filter.pool {
            Some(name) => {
                let named = self.pools_named(self.tenant_name(tenant), name);
                let mut pools = named.unwrap_or_default();
                let name_of = |id: &PoolId| &self.tables.pool(*id).spec.name;
                pools.retain(|id| own.is_none_or(|(at, _)| name_of(id) > at));
                pools.sort_by_key(name_of);
                Box::new(pools.into_iter())
            }
            None => Box::new(self.pools_after(tenant, own.map(|(pool, _)| pool))),
        };
        let rest = rest.map(|id| (id, None));
        for (id, from) in begun.into_iter().chain(rest) {
            let pool = self.tables.pool(id);
            if allocations_pool_passes(pool, filter) {
                self.allocations_of_pool(id, sight, from, filter, pager)?;
                continue;
            }
            // A skipped pool counts as a row too, with a key after all of its allocations.
            if pager.is_full() {
                return ControlFlow::Break(());
            }
            let (pool, cidr) = (pool.spec.name.clone(), last_of_all());
            pager.row(AllocationKey::Own { pool, cidr }, None);
        }
        self.allocations_elsewhere(tenant, sight, None, filter, pager)
    }

    /// Adds a tenant's allocations in other tenants' pools after a block, until the page is full.
    fn allocations_elsewhere(
        &self,
        tenant: TenantId,
        sight: Visibility,
        after: Option<(Prefix, AllocationId)>,
        filter: &AllocationFilter,
        pager: &mut Pager<AllocationView, AllocationKey>,
    ) -> ControlFlow<()> {
        if sight == Visibility::Tenant && filter.pool.is_some() {
            return ControlFlow::Continue(());
        }
        for (cidr, id) in self.index.foreign.after(tenant, after) {
            if pager.is_full() {
                return ControlFlow::Break(());
            }
            let allocation = self.tables.allocation(id);
            let passes = allocations_pool_passes(self.tables.pool(allocation.pool), filter)
                && self.allocation_passes(tenant, allocation, filter);
            let item = passes.then(|| self.allocation_view(id));
            pager.row(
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
    fn allocations_of_pool(
        &self,
        pool: PoolId,
        sight: Visibility,
        after: Option<Prefix>,
        filter: &AllocationFilter,
        pager: &mut Pager<AllocationView, AllocationKey>,
    ) -> ControlFlow<()> {
        let (tenant, name) = {
            let pool = self.tables.pool(pool);
            (pool.tenant, &pool.spec.name)
        };
        for trie in &self.pool_index(pool).tries {
            trie.allocations_from(&self.index.nodes, after.map(Prefix::first), &mut |id| {
                let allocation = self.tables.allocation(id);
                if after.is_some_and(|after| allocation.block <= after) {
                    return ControlFlow::Continue(());
                }
                if pager.is_full() {
                    return ControlFlow::Break(());
                }
                let listed =
                    sight == Visibility::Tenant || self.holder_tenant(allocation) == tenant;
                let passes = listed && self.allocation_passes(tenant, allocation, filter);
                let item = passes.then(|| self.allocation_view(id));
                pager.row(
                    AllocationKey::Own {
                        pool: name.clone(),
                        cidr: allocation.block,
                    },
                    item,
                );
                ControlFlow::Continue(())
            })?;
        }
        ControlFlow::Continue(())
    }

    /// The tenant that owns an allocation. A pool's own reservation belongs to the pool's tenant.
    fn holder_tenant(&self, allocation: &Allocation) -> TenantId {
        match &allocation.holder {
            Holder::Claim(claim) => claim.tenant,
            Holder::Child { pool } => self.tables.pool(*pool).tenant,
            Holder::Reservation { .. } => self.tables.pool(allocation.pool).tenant,
        }
    }

    /// Whether an allocation matches the filter. Owner and labels are private to the holder's tenant, so other tenants
    /// cannot filter by them.
    fn allocation_passes(
        &self,
        viewer: TenantId,
        allocation: &Allocation,
        filter: &AllocationFilter,
    ) -> bool {
        let child = match &allocation.holder {
            Holder::Child { pool } => Some(self.tables.pool(*pool)),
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
        let pool = &self.tables.pool(allocation.pool).spec;
        passes(filter.pool.as_ref(), |name| {
            pool.answers_to(name, allocation.block)
        }) && passes(filter.purpose, |purpose| allocation.purpose() == purpose)
            && passes(filter.phase, |phase| allocation.phase == phase)
            && block_passes(allocation.block, None, filter.within, filter.contains)
            && owner_passes(owner, filter.owner.as_ref(), filter.owner_prefix.as_ref())
            && passes(filter.allocated_before_ms, |before| {
                allocation.allocated_at_ms < before
            })
            && filter.labels.matches(label)
    }

    /// The allocation of exactly that block. If there are several, as for a claim of a whole child pool, the innermost.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::AllocationNotFound`].
    pub fn allocation(
        &self,
        tenant: &Name,
        space: &Name,
        cidr: Prefix,
    ) -> Result<AllocationView, Rejection> {
        let id = self.tenant_find(tenant)?;
        let exact = self.chains(id, space, cidr).find_map(|(_, allocations)| {
            let is_exact =
                |allocation: &AllocationId| self.tables.allocation(*allocation).block == cidr;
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

fn allocations_pool_passes(pool: &Pool, filter: &AllocationFilter) -> bool {
    passes(filter.pool.as_ref(), |name| {
        pool.spec.name == *name || pool.spec.alias(name).is_some()
    }) && passes(filter.space.as_ref(), |space| pool.space == *space)
        && passes(filter.family, |family| pool.family == family)
}

/// The block that sorts last.
fn last_of_all() -> Prefix {
    Prefix::single(Address::from([u8::MAX; 16]))
}
