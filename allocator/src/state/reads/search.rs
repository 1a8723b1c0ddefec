//! Text and address search over tenants, pools and claims.
//!
//! There is no search index. Records are scanned in id order in a copy-on-write snapshot, so a search does not block
//! writes. A search in a small tenant reads only that tenant's records (see `search_scope`).

use alloc::boxed::Box;
use core::hash::Hash;

use crate::cow_pages::CowPages;
use crate::record::{
    Allocation, Claim, Extras, PackedLabels, Pool, PoolBlock, Tenant, TenantId, table,
};
use crate::state::find::{claim_find, is_old_block_of_moved_claim, tenant_find_or_reject};
use crate::state::store::State;
use crate::state::views::claims::claim_view;
use crate::state::views::pools::pool_view;
use crate::state::views::tenant_view;
use crate::types::{Labels, Name, Owner, Prefix, Rejection, ViewBytes};

use super::search_scope::{SearchScope, narrow_search, search_size};

pub use ipam_types::search::{Found, SearchCursor};

impl<'a> Seen<'a> {
    pub(crate) fn of_pool(pool: &'a Pool) -> Self {
        let spec = &pool.spec;
        Self {
            tenant_serial: 0,
            placed_revision: pool.created_revision.max(pool.replanned_revision),
            name: &spec.name,
            owner: spec.owner.as_ref().map(Owner::as_str),
            description: &spec.description,
            labels: SearchableLabels::Plain([&spec.labels, &spec.annotations]),
            parameters: spec.network_config.parameters.as_deref(),
            first_block: None,
            other_blocks: &pool.blocks,
        }
    }

    pub(crate) fn of_claim(name: &'a Name, extras: Option<&'a Extras>, block: Prefix) -> Self {
        Self {
            tenant_serial: 0,
            placed_revision: 0,
            name,
            owner: extras.and_then(|extras| Some(extras.owner.as_ref()?.as_str())),
            description: extras.map_or("", |extras| &extras.description),
            labels: SearchableLabels::Packed(
                extras.map(|extras| [&extras.labels, &extras.annotations]),
            ),
            parameters: None,
            first_block: Some(block),
            other_blocks: &[],
        }
    }

    /// Returns a key that identifies the object across its past states: its tenant, its name and, for a claim, its
    /// block.
    pub fn identity(&self) -> impl Hash {
        (self.tenant_serial, self.name, self.first_block)
    }

    /// The revision since which the object has had its place in a search.
    pub fn placed_revision(&self) -> u64 {
        self.placed_revision
    }

    /// The object's name.
    pub fn name(&self) -> &Name {
        self.name
    }

    /// The value of the object's label `key`; `None` if it has no such label.
    pub fn label(&self, key: &str) -> Option<&str> {
        match &self.labels {
            SearchableLabels::Plain([labels, _]) => labels.get(key).map(|value| &**value),
            SearchableLabels::Packed(both) => both.and_then(|[labels, _]| labels.get(key)),
        }
    }

    /// Whether the object is a pool.
    pub fn is_pool(&self) -> bool {
        !self.other_blocks.is_empty()
    }

    /// The value of a parameter that a pool sets itself, and does not merely inherit.
    pub fn parameter(&self, key: &str) -> Option<&str> {
        self.parameters?.get(key).map(|value| &**value)
    }

    /// Whether `test` matches the object's name, owner or description, or a key or value of its labels or annotations.
    pub fn any_text(&self, test: &mut impl FnMut(&str) -> bool) -> bool {
        if test(self.name.as_str()) || self.owner.is_some_and(&mut *test) || test(self.description)
        {
            return true;
        }
        match &self.labels {
            SearchableLabels::Plain(both) => both
                .iter()
                .flat_map(|labels| labels.iter())
                .any(|(key, value)| test(key) || test(value)),
            SearchableLabels::Packed(both) => both
                .iter()
                .flatten()
                .flat_map(|labels| labels.iter())
                .any(|(key, value)| test(key) || test(value)),
        }
    }

    /// Whether `test` matches any of the object's blocks.
    pub fn any_block(&self, test: &mut impl FnMut(Prefix) -> bool) -> bool {
        self.first_block.is_some_and(&mut *test)
            || self.other_blocks.iter().any(|block| test(block.cidr))
    }
}

impl core::fmt::Debug for Seen<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Seen")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

const SEARCH_STAGE_TENANTS: u8 = 0;
pub(crate) const SEARCH_STAGE_POOLS: u8 = 1;
pub(crate) const SEARCH_STAGE_CLAIMS: u8 = 2;
const _: () = assert!(SearchCursor::FIRST_PAST.table == SEARCH_STAGE_CLAIMS + 1);

/// A copy-on-write snapshot of the objects to search, of one tenant or of all tenants. While the snapshot exists, the
/// state copies a shared page before it changes the page.
#[derive(Debug, Clone)]
pub struct Searched {
    pub(crate) tenant: Option<TenantId>,
    pub(crate) scope: SearchScope,
    tenants: CowPages<Tenant, { table::TENANTS_PER_PAGE }>,
    pools: CowPages<Pool, { table::POOLS_PER_PAGE }>,
    pub(crate) allocations: CowPages<Allocation, { table::ALLOCATIONS_PER_PAGE }>,
}

impl State {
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

    /// Takes a snapshot for a search. Tenants themselves are found only in a search across all tenants.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn searched(&self, tenant: Option<&Name>) -> Result<Searched, Rejection> {
        let store = &self.store;
        let tenant = tenant
            .map(|tenant| tenant_find_or_reject(store, tenant))
            .transpose()?;
        Ok(Searched {
            tenant,
            scope: SearchScope::new(store, tenant),
            tenants: store.tables().tenants.snapshot_pages(),
            pools: store.tables().pools.snapshot_pages(),
            allocations: store.tables().allocations.snapshot_pages(),
        })
    }

    /// Returns the current view of the object at the search cursor `place`. `None` unless the object exists, belongs to
    /// `tenant` and passes `matches`.
    pub fn found(
        &self,
        tenant: Option<&Name>,
        place: SearchCursor,
        matches: impl FnOnce(&Seen<'_>) -> bool,
    ) -> Option<Found> {
        let store = &self.store;
        let tenant = match tenant {
            Some(tenant) => Some(tenant_find_or_reject(store, tenant).ok()?),
            None => None,
        };
        let (tables, index) = (store.tables(), place.index);
        match place.table {
            SEARCH_STAGE_TENANTS => {
                let is_wanted = searchable_tenant_fields(tables.tenants.get(index), tenant)
                    .is_some_and(|seen| matches(&seen));
                is_wanted.then(|| Found::Tenant(Box::new(tenant_view(store, index))))
            }
            SEARCH_STAGE_POOLS => {
                let is_wanted = searchable_pool_fields(tables.pools.get(index), tenant)
                    .is_some_and(|seen| matches(&seen));
                is_wanted.then(|| Found::Pool(Box::new(pool_view(store, index))))
            }
            _ => {
                let mut allocation = tables.allocations.get(index)?;
                // Follow a claim that has moved since the search took its snapshot.
                if is_old_block_of_moved_claim(store, allocation) {
                    let claim = allocation.claim()?;
                    allocation = store.allocation(claim_find(store, claim.tenant, &claim.name)?);
                }
                let claim = active_claim_of_allocation(allocation, tenant)?;
                matches(&searchable_claim_fields(claim, allocation))
                    .then(|| Found::Claim(Box::new(claim_view(store, allocation, claim))))
            }
        }
    }
}

impl Searched {
    pub(crate) fn tenant_serial(&self, id: TenantId) -> Option<u64> {
        Some(self.tenants.get(id.into())?.serial)
    }

    /// Examines up to `examined` records from a cursor, and calls `see` for each object that is part of the search.
    /// Returns the cursor to continue from; `None` at the end.
    pub fn look(
        &self,
        from: SearchCursor,
        examined: u32,
        see: &mut dyn FnMut(SearchCursor, &Seen<'_>),
    ) -> Option<SearchCursor> {
        let in_tenant = |id, seen| {
            Some(Seen {
                tenant_serial: self.tenant_serial(id)?,
                ..seen
            })
        };
        let mut at = from;
        for _ in 0..examined {
            let (next, end) = match at.table {
                SEARCH_STAGE_TENANTS => (
                    self.tenant.is_none().then_some(at.index),
                    self.tenants.end_index(),
                ),
                SEARCH_STAGE_POOLS => (self.scope.next_pool_slot(at.index), self.pools.end_index()),
                SEARCH_STAGE_CLAIMS => (
                    self.scope.next_allocation_slot(at.index),
                    self.allocations.end_index(),
                ),
                _ => return None,
            };
            let Some(next) = next.filter(|next| u64::from(*next) < end) else {
                at = SearchCursor {
                    table: at.table.saturating_add(1),
                    index: 0,
                };
                continue;
            };
            at.index = next;
            let index = u64::from(next);
            let seen = match at.table {
                SEARCH_STAGE_TENANTS => {
                    searchable_tenant_fields(self.tenants.get(index), self.tenant)
                }
                SEARCH_STAGE_POOLS => self.pools.get(index).and_then(|pool| {
                    in_tenant(
                        pool.tenant,
                        searchable_pool_fields(Some(pool), self.tenant)?,
                    )
                }),
                _ => self.allocations.get(index).and_then(|allocation| {
                    let claim = active_claim_of_allocation(allocation, self.tenant)?;
                    in_tenant(claim.tenant, searchable_claim_fields(claim, allocation))
                }),
            };
            if let Some(seen) = seen {
                see(at, &seen);
            }
            at.index = at.index.saturating_add(1);
        }
        Some(at)
    }
}

fn searchable_tenant_fields(tenant: Option<&Tenant>, of: Option<TenantId>) -> Option<Seen<'_>> {
    let spec = &tenant.filter(|_| of.is_none())?.spec;
    Some(Seen {
        tenant_serial: 0,
        placed_revision: 0,
        name: &spec.name,
        owner: None,
        description: &spec.description,
        labels: SearchableLabels::Plain([&spec.labels, &spec.annotations]),
        parameters: None,
        first_block: None,
        other_blocks: &[],
    })
}

fn searchable_pool_fields(pool: Option<&Pool>, of: Option<TenantId>) -> Option<Seen<'_>> {
    let pool = pool.filter(|pool| of.is_none_or(|tenant| tenant == pool.tenant))?;
    Some(Seen::of_pool(pool))
}

/// Returns the allocation's active claim; `None` if it has none, or if `of` names a tenant other than the claim's.
fn active_claim_of_allocation(allocation: &Allocation, of: Option<TenantId>) -> Option<&Claim> {
    let claim = allocation
        .claim()
        .filter(|_| allocation.grace_period().is_none())?;
    of.is_none_or(|tenant| tenant == claim.tenant)
        .then_some(claim)
}

fn searchable_claim_fields<'a>(claim: &'a Claim, allocation: &Allocation) -> Seen<'a> {
    Seen {
        placed_revision: allocation.allocated_revision(),
        ..Seen::of_claim(&claim.name, claim.extras.as_deref(), allocation.block)
    }
}

impl ViewBytes for Found {
    fn view_bytes(&self) -> u64 {
        match self {
            Self::Tenant(view) => view.view_bytes(),
            Self::Pool(view) => view.view_bytes(),
            Self::Claim(view) => view.view_bytes(),
        }
    }
}

/// An object's labels and annotations, in that order, in their stored form.
pub(crate) enum SearchableLabels<'a> {
    Plain([&'a Labels; 2]),
    Packed(Option<[&'a PackedLabels; 2]>),
}

/// An object that a search examines.
pub struct Seen<'a> {
    /// The serial number of the tenant of a pool or claim. It is 0 until a scan sets it.
    pub(crate) tenant_serial: u64,
    pub(crate) placed_revision: u64,
    pub(crate) name: &'a Name,
    pub(crate) owner: Option<&'a str>,
    pub(crate) description: &'a str,
    pub(crate) labels: SearchableLabels<'a>,
    pub(crate) parameters: Option<&'a Labels>,
    pub(crate) first_block: Option<Prefix>,
    pub(crate) other_blocks: &'a [PoolBlock],
}
