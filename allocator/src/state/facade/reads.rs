//! The queries of the current tenants, pools, classes, claims and allocations.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use ipam_types::cells::GridView;

use crate::state::bulk::batch::batch_answer_bytes;
use crate::state::bulk::slice::slice_record;
use crate::state::claims::expiry::{coming_free, next_due_ms};
use crate::state::claims::pool_selection::pools_selected;
use crate::state::class_rules::lookup::class_find_or_reject;
use crate::state::classes::reads::class_view;
use crate::state::find::tenant_find_or_reject;
use crate::state::reads::cells::pool_cells;
use crate::state::reads::free_space::{free_blocks, free_count, pool_family};
use crate::state::reads::list::{claim_get, pool_get, tenant_get, tenants_among, tenants_list};
use crate::state::reads::list_allocations::allocation_get;
use crate::state::reads::list_by_claim::released_claim;
use crate::state::reads::lookup::address_lookup;
use crate::state::reads::map::pool_map;
use crate::state::reads::pool_loads::{PoolLoad, pool_loads};
use crate::state::reads::search::{
    Found, SearchCursor, Searched, Seen, found_objects, searched_snapshot,
};
use crate::state::reads::search_scope::{narrow_search, search_size};
use crate::state::reads::tree::pool_tree;
use crate::types::{
    Address, AllocationFilter, AllocationKey, AllocationView, ClaimFilter, ClaimView, ClassView,
    ComingFree, Count, Family, LabelSelector, LookupView, MapView, Name, Operation, Page,
    PoolFilter, PoolSelector, PoolView, Prefix, Rejection, SliceRecord, TenantFilter, TenantKey,
    TenantView, TreeNode,
};

use super::State;

impl State {
    /// Estimates how many bytes a batch's result copies from the state: existing and released claims, and the network
    /// configuration of their pools.
    pub fn batch_answer_bytes(&self, operations: &[Operation]) -> u64 {
        batch_answer_bytes(&self.store, operations)
    }

    /// The record that the last write of a `SliceConfig` stored with its pool; `None` if the pool does not exist or has
    /// no such record.
    pub fn slice_record(&self, tenant: &Name, pool: &Name) -> Option<&SliceRecord> {
        slice_record(&self.store, tenant, pool)
    }

    /// The log clock time of the next deadline of an allocation, an empty pool or a former DHCP range; `None` if there
    /// is no deadline.
    pub fn next_due_ms(&self) -> Option<u64> {
        next_due_ms(&self.store)
    }

    /// Estimates when a full pool will have a free block of this length again.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn coming_free(
        &self,
        tenant: &Name,
        pool: &Name,
        length: u8,
    ) -> Result<ComingFree, Rejection> {
        coming_free(&self.store, tenant, pool, length)
    }

    /// The tenant and name of each pool that matches the selector, in the order in which they are tried.
    pub fn pools_selected(&self, caller: &Name, selector: &PoolSelector) -> Vec<(Name, Name)> {
        pools_selected(&self.store, caller, selector)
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
        self.lists().classes(tenant, labels, after, limit)
    }

    /// Divides `within` into at most 256 cells of prefix length `length`. By default, `within` is
    /// the pool's lowest CIDR and `length` is the next octet boundary.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`]; [`Rejection::InvalidField`] if
    /// `within` is not inside a CIDR of the pool or `length` does not give 1 to 256 cells.
    pub fn cells(
        &self,
        tenant: &Name,
        pool: &Name,
        within: Option<Prefix>,
        length: Option<u8>,
    ) -> Result<GridView, Rejection> {
        pool_cells(&self.store, tenant, pool, within, length)
    }

    /// The family of a pool.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn pool_family(&self, tenant: &Name, pool: &Name) -> Result<Family, Rejection> {
        pool_family(&self.store, tenant, pool)
    }

    /// Lists a pool's free blocks of `prefix_length` by address or, without a length, its maximal free blocks by size
    /// and then address. Returns at most `limit` blocks, capped at 2,000, and none for a length that is invalid in the
    /// family.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn free_blocks(
        &self,
        tenant: &Name,
        pool: &Name,
        prefix_length: Option<u8>,
        limit: usize,
    ) -> Result<Vec<Prefix>, Rejection> {
        free_blocks(&self.store, tenant, pool, prefix_length, limit)
    }

    /// Counts a pool's free blocks of `prefix_length` or, without a length, its maximal free blocks.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn free_count(
        &self,
        tenant: &Name,
        pool: &Name,
        prefix_length: Option<u8>,
    ) -> Result<Count, Rejection> {
        free_count(&self.store, tenant, pool, prefix_length)
    }

    /// Returns the view of one tenant.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn tenant(&self, tenant: &Name) -> Result<TenantView, Rejection> {
        tenant_get(&self.store, tenant)
    }

    /// Lists the tenants that match a filter, in order of name.
    pub fn tenants(
        &self,
        filter: &TenantFilter,
        after: Option<&Name>,
        limit: usize,
    ) -> Page<TenantView, Name> {
        tenants_list(&self.store, filter, after, limit)
    }

    /// Lists only the given tenants, by name.
    pub fn tenants_among(
        &self,
        among: &BTreeSet<&Name>,
        filter: &TenantFilter,
        after: Option<&Name>,
        limit: usize,
    ) -> Page<TenantView, Name> {
        tenants_among(&self.store, among, filter, after, limit)
    }

    /// Returns the view of the named pool. For an alias, returns a view that presents the alias as one pool.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn pool(&self, tenant: &Name, pool: &Name) -> Result<PoolView, Rejection> {
        pool_get(&self.store, tenant, pool)
    }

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
        self.lists().pools(tenant, filter, after, limit)
    }

    /// Returns the view of one active claim.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`]; [`Rejection::ClaimNotFound`] with the last allocation of that name.
    pub fn claim(&self, tenant: &Name, claim: &Name) -> Result<ClaimView, Rejection> {
        claim_get(&self.store, tenant, claim)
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
        self.lists().claims(tenant, filter, after, limit)
    }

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
        self.lists().allocations(tenant, filter, after, limit)
    }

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
        allocation_get(&self.store, tenant, space, cidr)
    }

    /// Returns the most recently released claim named `claim` whose block is still retained or in its grace period.
    pub fn released_claim(&self, tenant: &Name, claim: &Name) -> Option<ClaimView> {
        released_claim(&self.store, tenant, claim)
    }

    /// Lists the pools of all tenants that match a filter, in order of tenant name and pool name.
    pub fn pools_everywhere(
        &self,
        filter: &PoolFilter,
        after: Option<&TenantKey<Name>>,
        limit: usize,
    ) -> Page<PoolView, TenantKey<Name>> {
        self.lists().pools_everywhere(filter, after, limit)
    }

    /// Lists the usage figures of all tenants' pools, for the metrics, in order of tenant name and pool name.
    pub fn pool_loads(
        &self,
        after: Option<&TenantKey<Name>>,
        limit: usize,
    ) -> Page<PoolLoad, TenantKey<Name>> {
        pool_loads(&self.store, after, limit)
    }

    /// Lists the claims of all tenants that match a filter, in order of tenant name and claim name.
    pub fn claims_everywhere(
        &self,
        filter: &ClaimFilter,
        after: Option<&TenantKey<Name>>,
        limit: usize,
    ) -> Page<ClaimView, TenantKey<Name>> {
        self.lists().claims_everywhere(filter, after, limit)
    }

    /// Lists the allocations of all tenants, by the name of the holder's tenant and then as in that tenant's own list.
    /// A pool's own reservations are listed under the pool's tenant.
    pub fn allocations_everywhere(
        &self,
        filter: &AllocationFilter,
        after: Option<&TenantKey<AllocationKey>>,
        limit: usize,
    ) -> Page<AllocationView, TenantKey<AllocationKey>> {
        self.lists().allocations_everywhere(filter, after, limit)
    }

    /// Looks up an address or block: the pools that contain it, root first, and its allocation in the innermost pool. A
    /// child pool's own block yields that child, unless one allocation covers all of it. If no pool contains the block,
    /// the first 2,000 root CIDRs inside it determine whether it is partly allocated.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn lookup(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
    ) -> Result<LookupView, Rejection> {
        address_lookup(&self.store, tenant, space, query)
    }

    /// The layout of a pool in cells of prefix length `length`, starting at `from`. Adjacent cells of
    /// one kind form a run. Returns at most `limit` runs and visits at most 2,000 pieces, however many
    /// allocations the pool has. By default, the largest CIDR has 256 cells.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`]; [`Rejection::InvalidField`] for a
    /// length that the family does not have, [`Rejection::FamilyMismatch`] for `from`.
    pub fn map(
        &self,
        tenant: &Name,
        pool: &Name,
        length: Option<u8>,
        from: Option<Address>,
        limit: usize,
    ) -> Result<MapView, Rejection> {
        pool_map(&self.store, tenant, pool, length, from, limit)
    }

    /// Takes a snapshot for a search. Tenants themselves are found only in a search across all tenants.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn searched(&self, tenant: Option<&Name>) -> Result<Searched, Rejection> {
        searched_snapshot(&self.store, tenant)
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

    /// Returns the current view of the object at the search cursor `place`. `None` unless the object exists, belongs to
    /// `tenant` and passes `matches`.
    pub fn found(
        &self,
        tenant: Option<&Name>,
        place: SearchCursor,
        matches: impl FnOnce(&Seen<'_>) -> bool,
    ) -> Option<Found> {
        found_objects(&self.store, tenant, place, matches)
    }

    /// A pool with its descendants, truncated to the 1,000 pools nearest to the root. `children_total` has each pool's
    /// full count.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn tree(&self, tenant: &Name, pool: &Name) -> Result<TreeNode, Rejection> {
        pool_tree(&self.store, tenant, pool)
    }
}
