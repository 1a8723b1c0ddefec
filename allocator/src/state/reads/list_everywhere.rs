//! Lists pools, claims and allocations across all tenants, by concatenating the per-tenant lists.
//!
//! 1. Each object appears once, under the tenant that owns it. An allocation in another tenant's shared pool is listed
//!    under the holder's tenant, not the pool's.
//! 2. A skipped or empty tenant counts as an examined row, so the time under the lock does not grow with the number of
//!    tenants.

use core::ops::ControlFlow;

use crate::record::TenantId;
use crate::state::find::{tenant_find_or_reject, tenant_name};
use crate::state::reads::listing::Lists;
use crate::state::store::Store;
use crate::types::{
    AllocationFilter, AllocationKey, AllocationView, ClaimFilter, ClaimView, Name, Page,
    PoolFilter, PoolView, TenantKey,
};

use super::list::{list_tenant_claims, list_tenant_pools, tenants_after};
use super::list_allocations::list_tenant_allocations;
use super::page::{ListPageBuilder, ListTenantScope};

impl Lists<'_> {
    /// Lists the pools of all tenants that match a filter, in order of tenant name and pool name.
    pub fn pools_everywhere(
        &self,
        filter: &PoolFilter,
        after: Option<&TenantKey<Name>>,
        limit: usize,
    ) -> Page<PoolView, TenantKey<Name>> {
        let step = &self.step;
        list_across_tenants(step.store, after, limit, |tenant, after, builder| {
            list_tenant_pools(step, tenant, ListTenantScope::All, filter, after, builder)
        })
    }

    /// Lists the claims of all tenants that match a filter, in order of tenant name and claim name.
    pub fn claims_everywhere(
        &self,
        filter: &ClaimFilter,
        after: Option<&TenantKey<Name>>,
        limit: usize,
    ) -> Page<ClaimView, TenantKey<Name>> {
        let step = &self.step;
        list_across_tenants(step.store, after, limit, |tenant, after, builder| {
            list_tenant_claims(step, tenant, ListTenantScope::All, filter, after, builder)
        })
    }

    /// Lists the allocations of all tenants, by the name of the holder's tenant and then as in that tenant's own list.
    /// A pool's own reservations are listed under the pool's tenant.
    pub fn allocations_everywhere(
        &self,
        filter: &AllocationFilter,
        after: Option<&TenantKey<AllocationKey>>,
        limit: usize,
    ) -> Page<AllocationView, TenantKey<AllocationKey>> {
        let step = &self.step;
        list_across_tenants(step.store, after, limit, |tenant, after, builder| {
            list_tenant_allocations(step, tenant, ListTenantScope::All, filter, after, builder)
        })
    }
}

/// Builds a page from per-tenant lists. `part` adds one tenant's items after a key, until the page is full.
pub(super) fn list_across_tenants<T, K>(
    store: &Store,
    after: Option<&TenantKey<K>>,
    limit: usize,
    part: impl Fn(TenantId, Option<&K>, &mut ListPageBuilder<T, K>) -> ControlFlow<()>,
) -> Page<T, TenantKey<K>> {
    let begun = after.and_then(|at| {
        let key = at.key.as_ref()?;
        Some((tenant_find_or_reject(store, &at.tenant).ok()?, Some(key)))
    });
    let rest = tenants_after(store, after.map(|at| &at.tenant)).map(|tenant| (tenant, None));
    let mut builder = ListPageBuilder::new(limit);
    let mut ended = None;
    for (tenant, from) in begun.into_iter().chain(rest) {
        if builder.is_full() || part(tenant, from, &mut builder).is_break() {
            let (items, key) = builder.into_items_and_last_key();
            let (tenant, key) = match key {
                Some(key) => (tenant, Some(key)),
                None => (ended.expect("a full page has a row"), None),
            };
            let tenant = tenant_name(store, tenant).clone();
            return Page {
                items,
                next: Some(TenantKey { tenant, key }),
            };
        }
        builder.count_sublist_end_as_row();
        ended = Some(tenant);
    }
    Page {
        items: builder.into_items_and_last_key().0,
        next: None,
    }
}
