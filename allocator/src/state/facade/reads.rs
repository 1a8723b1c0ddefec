//! The queries of the current tenants, pools, classes, claims and allocations.

use crate::state::claims::expiry::next_due_ms;
use crate::state::class_rules::lookup::class_find_or_reject;
use crate::state::classes::reads::class_view;
use crate::state::find::tenant_find_or_reject;
use crate::state::reads::list::tenant_get;
use crate::state::reads::pool_loads::{PoolLoad, pool_loads};
use crate::state::reads::search::Searched;
use crate::state::reads::search_scope::{narrow_search, search_size};
use crate::state::store::State;
use crate::types::{ClassView, Name, Page, Rejection, TenantKey, TenantView};

impl State {
    /// The log clock time of the next deadline of an allocation, an empty pool or a former DHCP range; `None` if there
    /// is no deadline.
    pub fn next_due_ms(&self) -> Option<u64> {
        next_due_ms(&self.store)
    }

    /// Returns the view of one class.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`ClassRefusal::NotFound`](crate::types::ClassRefusal::NotFound).
    pub fn class(&self, tenant: &Name, class: &Name) -> Result<ClassView, Rejection> {
        Ok(class_view(
            &self.store,
            class_find_or_reject(
                &self.store,
                tenant_find_or_reject(&self.store, tenant)?,
                class,
            )?,
        ))
    }

    /// Returns the view of one tenant.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn tenant(&self, tenant: &Name) -> Result<TenantView, Rejection> {
        tenant_get(&self.store, tenant)
    }

    /// Lists the usage figures of all tenants' pools, for the metrics, in order of tenant name and pool name.
    pub fn pool_loads(
        &self,
        after: Option<&TenantKey<Name>>,
        limit: usize,
    ) -> Page<PoolLoad, TenantKey<Name>> {
        pool_loads(&self.store, after, limit)
    }

    /// Finds up to `count` more of the records that belong to the tenant of `searched`. Returns `true` once all are
    /// found; from then on, the search skips other tenants' records without reading them.
    pub fn narrow_search(&self, searched: &mut Searched, count: usize) -> bool {
        narrow_search(&self.store, &mut searched.scope, count)
    }

    /// About how many records a search examines, in a tenant or in all tenants.
    ///
    /// # Errors
    /// The tenant does not exist.
    pub fn search_size(&self, tenant: Option<&Name>) -> Result<u64, Rejection> {
        let tenant = tenant.map(|name| tenant_find_or_reject(&self.store, name));
        Ok(search_size(&self.store, tenant.transpose()?))
    }
}
