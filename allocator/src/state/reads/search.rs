//! Text and address search over tenants, pools and claims.
//!
//! There is no search index. Records are scanned in id order in a copy-on-write snapshot, so a search does not block
//! writes.

use alloc::boxed::Box;

use crate::cow_pages::CowPages;
use crate::record::{Allocation, Claim, PackedLabels, Pool, PoolBlock, Tenant, TenantId};
use crate::snapshot::size;
use crate::state::State;
use crate::types::{ClaimView, Labels, Name, Owner, PoolView, Prefix, Rejection, TenantView};

impl Seen<'_> {
    /// Its name.
    pub fn name(&self) -> &Name {
        self.name
    }

    /// Whether the test matches its name, owner, description, labels or annotations.
    pub fn any_text(&self, test: &mut impl FnMut(&str) -> bool) -> bool {
        if test(self.name.as_str()) || self.owner.is_some_and(&mut *test) || test(self.description)
        {
            return true;
        }
        match &self.labels {
            LabelsSeen::Plain(both) => both
                .iter()
                .flat_map(|labels| labels.iter())
                .any(|(key, value)| test(key) || test(value)),
            LabelsSeen::Packed(both) => both
                .iter()
                .flatten()
                .flat_map(|labels| labels.iter())
                .any(|(key, value)| test(key) || test(value)),
        }
    }

    /// Whether the test matches any of its blocks.
    pub fn any_block(&self, test: &mut impl FnMut(Prefix) -> bool) -> bool {
        self.first.is_some_and(&mut *test) || self.others.iter().any(|block| test(block.cidr))
    }
}

impl core::fmt::Debug for Seen<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Seen")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

const TENANTS: u8 = 0;
const POOLS: u8 = 1;
const CLAIMS: u8 = 2;

/// A copy-on-write snapshot of the objects to search, of one tenant or all. While it exists, the state copies each of
/// its pages before changing it.
#[derive(Debug, Clone)]
pub struct Searched {
    tenant: Option<TenantId>,
    tenants: CowPages<Tenant, { size::TENANTS }>,
    pools: CowPages<Pool, { size::POOLS }>,
    allocations: CowPages<Allocation, { size::HOLDS }>,
}

impl State {
    /// Takes a snapshot for a search. Tenants themselves are found only in a search across all tenants.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn searched(&self, tenant: Option<&Name>) -> Result<Searched, Rejection> {
        Ok(Searched {
            tenant: tenant.map(|tenant| self.tenant_find(tenant)).transpose()?,
            tenants: self.tables.tenants.paged(),
            pools: self.tables.pools.paged(),
            allocations: self.tables.allocations.paged(),
        })
    }

    /// The object that is currently at a cursor, if it belongs to that tenant and matches.
    pub fn found(
        &self,
        tenant: Option<&Name>,
        place: SearchCursor,
        matches: impl FnOnce(&Seen<'_>) -> bool,
    ) -> Option<Found> {
        let tenant = match tenant {
            Some(tenant) => Some(self.tenant_find(tenant).ok()?),
            None => None,
        };
        let (tables, index) = (&self.tables, place.index);
        match place.table {
            TENANTS => {
                let is_wanted = seen_tenant(tables.tenants.get(index), tenant)
                    .is_some_and(|seen| matches(&seen));
                is_wanted.then(|| Found::Tenant(Box::new(self.tenant_view(index))))
            }
            POOLS => {
                let is_wanted =
                    seen_pool(tables.pools.get(index), tenant).is_some_and(|seen| matches(&seen));
                is_wanted.then(|| Found::Pool(Box::new(self.pool_view(index))))
            }
            _ => {
                let allocation = tables.allocations.get(index)?;
                let claim = claim_of(allocation, tenant)?;
                matches(&seen_claim(claim, allocation.block))
                    .then(|| Found::Claim(Box::new(self.claim_view(allocation, claim))))
            }
        }
    }
}

impl Searched {
    /// Visits the next `examined` records from a cursor, and returns the cursor to continue from, if any.
    pub fn look(
        &self,
        from: SearchCursor,
        examined: u32,
        see: &mut dyn FnMut(SearchCursor, &Seen<'_>),
    ) -> Option<SearchCursor> {
        let mut at = from;
        for _ in 0..examined {
            let end = match at.table {
                TENANTS => self.tenants.end(),
                POOLS => self.pools.end(),
                CLAIMS => self.allocations.end(),
                _ => return None,
            };
            let index = u64::from(at.index);
            if index >= end {
                at = SearchCursor {
                    table: at.table.saturating_add(1),
                    index: 0,
                };
                continue;
            }
            let seen = match at.table {
                TENANTS => seen_tenant(self.tenants.get(index), self.tenant),
                POOLS => seen_pool(self.pools.get(index), self.tenant),
                _ => self.allocations.get(index).and_then(|allocation| {
                    Some(seen_claim(
                        claim_of(allocation, self.tenant)?,
                        allocation.block,
                    ))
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

fn seen_tenant(tenant: Option<&Tenant>, of: Option<TenantId>) -> Option<Seen<'_>> {
    let spec = &tenant.filter(|_| of.is_none())?.spec;
    Some(Seen {
        name: &spec.name,
        owner: None,
        description: &spec.description,
        labels: LabelsSeen::Plain([&spec.labels, &spec.annotations]),
        first: None,
        others: &[],
    })
}

fn seen_pool(pool: Option<&Pool>, of: Option<TenantId>) -> Option<Seen<'_>> {
    let pool = pool.filter(|pool| of.is_none_or(|tenant| tenant == pool.tenant))?;
    let spec = &pool.spec;
    Some(Seen {
        name: &spec.name,
        owner: spec.owner.as_ref().map(Owner::as_str),
        description: &spec.description,
        labels: LabelsSeen::Plain([&spec.labels, &spec.annotations]),
        first: None,
        others: &pool.blocks,
    })
}

/// The allocation's active claim; `None` for a block in its grace period.
fn claim_of(allocation: &Allocation, of: Option<TenantId>) -> Option<&Claim> {
    let claim = allocation.claim().filter(|_| allocation.kept().is_none())?;
    of.is_none_or(|tenant| tenant == claim.tenant)
        .then_some(claim)
}

fn seen_claim(claim: &Claim, block: Prefix) -> Seen<'_> {
    let extras = claim.extras.as_deref();
    Seen {
        name: &claim.name,
        owner: extras.and_then(|extras| Some(extras.owner.as_ref()?.as_str())),
        description: extras.map_or("", |extras| &extras.description),
        labels: LabelsSeen::Packed(extras.map(|extras| [&extras.labels, &extras.annotations])),
        first: Some(block),
        others: &[],
    }
}

/// The position of a search. Records are scanned in order of their ids, which do not change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SearchCursor {
    /// Tenants, pools or claims, in this order.
    pub table: u8,
    /// The record in it.
    pub index: u32,
}

/// A search result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Found {
    /// A tenant.
    Tenant(Box<TenantView>),
    /// A pool.
    Pool(Box<PoolView>),
    /// A claim.
    Claim(Box<ClaimView>),
}

/// An object's labels in their stored form.
pub(crate) enum LabelsSeen<'a> {
    Plain([&'a Labels; 2]),
    Packed(Option<[&'a PackedLabels; 2]>),
}

/// An object that a search examines.
pub struct Seen<'a> {
    pub(crate) name: &'a Name,
    pub(crate) owner: Option<&'a str>,
    pub(crate) description: &'a str,
    pub(crate) labels: LabelsSeen<'a>,
    pub(crate) first: Option<Prefix>,
    pub(crate) others: &'a [PoolBlock],
}

// Names of 0.2.0, which programs that use `ipam-client` may still have.
#[doc(hidden)]
pub use SearchCursor as SearchPlace;
