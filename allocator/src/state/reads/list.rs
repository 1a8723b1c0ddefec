//! Gets and lists tenants, pools and claims.
//!
//! Lists are paginated by key. Each call examines a bounded number of rows, so that no reader locks the state for long.
//! A page can therefore be short, or even empty, and still have a continuation key.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::ordered_index::Key;
use crate::record::{Allocation, AllocationId, Claim, Pool, PoolId, TenantId};
use crate::state::State;
use crate::state::find::LIST_ROWS_MAX;
use crate::types::{
    Address, ClaimFilter, ClaimView, Family, Name, Owner, Page, PoolFilter, PoolPhase, PoolView,
    Prefix, Rejection, TenantFilter, TenantView,
};

/// Collects rows until the page is full or the limit on examined rows is reached.
pub(crate) struct Pager<T, K> {
    items: Vec<T>,
    limit: usize,
    rows: usize,
    /// Key of the last row examined.
    last: Option<K>,
}

/// The scope of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visibility {
    /// One tenant. A pool name refers to its own pool, and other tenants' allocations in its pools are listed too.
    Tenant,
    /// All tenants. A pool name matches in any tenant, and each allocation is listed once, under its holder's tenant.
    All,
}

impl<T, K> Pager<T, K> {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            items: Vec::new(),
            limit: limit.clamp(1, LIST_ROWS_MAX),
            rows: 0,
            last: None,
        }
    }

    /// Whether no more rows may be examined.
    pub(crate) fn is_full(&self) -> bool {
        self.items.len() >= self.limit || self.rows >= LIST_ROWS_MAX
    }

    pub(crate) fn row(&mut self, key: K, item: Option<T>) {
        self.rows = self.rows.saturating_add(1);
        self.last = Some(key);
        self.items.extend(item);
    }

    /// Counts the end of a sublist as a row, since there may be many empty ones.
    pub(crate) fn part_ended(&mut self) {
        self.rows = self.rows.saturating_add(1);
        self.last = None;
    }

    /// The items, and the last key examined in the interrupted sublist, if any.
    pub(crate) fn broken_off(self) -> (Vec<T>, Option<K>) {
        (self.items, self.last)
    }

    /// Finishes the page. `more` means that at least one row was not examined.
    pub(crate) fn page(self, more: bool) -> Page<T, K> {
        Page {
            items: self.items,
            next: self.last.filter(|_| more),
        }
    }
}

impl State {
    /// One tenant.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn tenant(&self, tenant: &Name) -> Result<TenantView, Rejection> {
        Ok(self.tenant_view(self.tenant_find(tenant)?))
    }

    /// Tenants by name.
    pub fn tenants(
        &self,
        filter: &TenantFilter,
        after: Option<&Name>,
        limit: usize,
    ) -> Page<TenantView, Name> {
        let mut pager = Pager::new(limit);
        let mut ids = self.tenants_after(after);
        let more = loop {
            match ids.next() {
                None => break false,
                Some(_) if pager.is_full() => break true,
                Some(id) => {
                    let spec = &self.tables.tenant(id).spec;
                    let passes = filter.labels.matches_labels(&spec.labels);
                    pager.row(spec.name.clone(), passes.then(|| self.tenant_view(id)));
                }
            }
        };
        pager.page(more)
    }

    /// Lists only the given tenants, by name.
    pub fn tenants_among(
        &self,
        among: &BTreeSet<&Name>,
        filter: &TenantFilter,
        after: Option<&Name>,
        limit: usize,
    ) -> Page<TenantView, Name> {
        let mut pager = Pager::new(limit);
        let mut names = among.iter().filter(|name| Some(**name) > after);
        let more = loop {
            match names.next() {
                None => break false,
                Some(_) if pager.is_full() => break true,
                Some(name) => {
                    let tenant = self.tenant(name).ok();
                    let passes =
                        |tenant: &TenantView| filter.labels.matches_labels(&tenant.spec.labels);
                    pager.row(Name::clone(name), tenant.filter(passes));
                }
            }
        };
        pager.page(more)
    }

    pub(crate) fn tenants_after(&self, after: Option<&Name>) -> impl Iterator<Item = TenantId> {
        let key = Key::text(0, after.map_or("", Name::as_str));
        self.index
            .tenant_names
            .after(key, self.tables.tenant_keys())
    }

    /// One pool, or an alias as a pool.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn pool(&self, tenant: &Name, pool: &Name) -> Result<PoolView, Rejection> {
        Ok(self.named_view(pool, &self.pools_named(tenant, pool)?))
    }

    /// Pools of a tenant by name.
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
        let tenant = self.tenant_find(tenant)?;
        let mut pager = Pager::new(limit);
        let flow = self.pools_of(tenant, Visibility::Tenant, filter, after, &mut pager);
        Ok(pager.page(flow.is_break()))
    }

    /// Adds a tenant's pools after a name, until the page is full.
    pub(crate) fn pools_of(
        &self,
        tenant: TenantId,
        sight: Visibility,
        filter: &PoolFilter,
        after: Option<&Name>,
        pager: &mut Pager<PoolView, Name>,
    ) -> ControlFlow<()> {
        let ids: Box<dyn Iterator<Item = PoolId>> = match self.few_owned_pools(tenant, filter) {
            Some(few) => Box::new(few.into_iter().filter(move |id| {
                let name = &self.tables.pool(*id).spec.name;
                after.is_none_or(|after| name > after)
            })),
            None => Box::new(self.pools_after(tenant, after)),
        };
        for id in ids {
            if pager.is_full() {
                return ControlFlow::Break(());
            }
            let pool = self.tables.pool(id);
            let passes = self.pool_passes(id, pool, sight, filter);
            let item = passes.then(|| self.pool_view(id));
            pager.row(pool.spec.name.clone(), item);
        }
        ControlFlow::Continue(())
    }

    pub(crate) fn pools_after(
        &self,
        tenant: TenantId,
        after: Option<&Name>,
    ) -> impl Iterator<Item = PoolId> {
        let key = Key::text(u64::from(tenant), after.map_or("", Name::as_str));
        let ids = self.index.pool_names.after(key, self.tables.pool_keys());
        ids.take_while(move |id| self.tables.pool(*id).tenant == tenant)
    }

    fn pool_passes(&self, id: PoolId, pool: &Pool, sight: Visibility, filter: &PoolFilter) -> bool {
        let parent = pool
            .parent
            .map(|(parent, _)| &*self.tables.pool(parent).spec)
            .filter(|parent| sight == Visibility::All || parent.tenant == pool.spec.tenant)
            .zip(pool.blocks.first());
        let owner = pool.spec.owner.as_ref();
        passes(filter.parent.as_ref(), |name| {
            parent.is_some_and(|(parent, block)| parent.answers_to(name, block.cidr))
        }) && passes(filter.space.as_ref(), |space| pool.space == *space)
            && passes(filter.class.as_ref(), |class| {
                pool.spec.classes.contains(class) || pool.spec.carved_for.as_ref() == Some(class)
            })
            && passes(filter.family, |family| pool.family == family)
            && passes(filter.phase, |phase| self.pool_phase(id) == phase)
            && owner_passes(owner, filter.owner.as_ref(), filter.owner_prefix.as_ref())
            && passes(filter.within, |within| {
                pool.blocks.iter().any(|block| within.contains(block.cidr))
            })
            && passes(filter.contains, |address| {
                pool.blocks
                    .iter()
                    .any(|block| block.cidr.contains_address(address))
            })
            && filter.labels.matches_labels(&pool.spec.labels)
    }

    fn pool_phase(&self, id: PoolId) -> PoolPhase {
        let exhausted = self.tables.contents.get(id);
        PoolPhase::of(
            self.tables.pool(id).not_allocating_since_ms(),
            exhausted.and_then(|content| content.exhausted_since_ms),
        )
    }

    /// One claim.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`]; [`Rejection::ClaimNotFound`] with the last allocation of that name.
    pub fn claim(&self, tenant: &Name, claim: &Name) -> Result<ClaimView, Rejection> {
        let tenant = self.tenant_find(tenant)?;
        match self.claim_find(tenant, claim) {
            Some(id) => Ok(self.claim_view_of(id)),
            None => Err(self.claim_not_found(tenant, claim)),
        }
    }

    /// Claims of a tenant by name.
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
        let tenant = self.tenant_find(tenant)?;
        let mut pager = Pager::new(limit);
        let flow = self.claims_of(tenant, Visibility::Tenant, filter, after, &mut pager);
        Ok(pager.page(flow.is_break()))
    }

    /// Adds a tenant's claims after a name, until the page is full.
    pub(crate) fn claims_of(
        &self,
        tenant: TenantId,
        sight: Visibility,
        filter: &ClaimFilter,
        after: Option<&Name>,
        pager: &mut Pager<ClaimView, Name>,
    ) -> ControlFlow<()> {
        let key = Key::text(u64::from(tenant), after.map_or("", Name::as_str));
        let ids: Box<dyn Iterator<Item = AllocationId>> =
            match self.few_owned_claims(tenant, filter) {
                Some(few) => Box::new(few.into_iter().filter(move |id| {
                    let name = self.tables.allocation(*id).claim().map(|claim| &claim.name);
                    after.is_none_or(|after| name > Some(after))
                })),
                None => Box::new(self.index.claim_names.after(key, self.tables.claim_keys())),
            };
        for id in ids {
            let allocation = self.tables.allocation(id);
            let claim = allocation
                .claim()
                .expect("the index of claims leads to claims");
            if claim.tenant != tenant {
                break;
            }
            if pager.is_full() {
                return ControlFlow::Break(());
            }
            let item = self
                .claim_passes(allocation, claim, sight, filter)
                .then(|| self.claim_view(allocation, claim));
            pager.row(claim.name.clone(), item);
        }
        ControlFlow::Continue(())
    }

    fn claim_passes(
        &self,
        allocation: &Allocation,
        claim: &Claim,
        sight: Visibility,
        filter: &ClaimFilter,
    ) -> bool {
        let pool = self.tables.pool(allocation.pool);
        passes(filter.pool.as_ref(), |name| {
            pool.spec.answers_to(name, allocation.block)
                && (sight == Visibility::All || pool.tenant == claim.tenant)
        }) && passes(filter.purpose, |purpose| allocation.purpose() == purpose)
            && passes(filter.space.as_ref(), |space| pool.space == *space)
            && passes(filter.phase, |phase| allocation.phase == phase)
            && passes(filter.class.as_ref(), |class| {
                claim
                    .class()
                    .is_some_and(|it| it.name.as_ref() == Some(class))
            })
            && block_passes(
                allocation.block,
                filter.family,
                filter.within,
                filter.contains,
            )
            && owner_passes(
                claim.owner(),
                filter.owner.as_ref(),
                filter.owner_prefix.as_ref(),
            )
            && passes(filter.allocated_before_ms, |before| {
                allocation.allocated_at_ms < before
            })
            && filter.labels.matches(|key| claim.label(key))
    }
}

pub(crate) fn passes<T>(wanted: Option<T>, test: impl FnOnce(T) -> bool) -> bool {
    wanted.is_none_or(test)
}

pub(crate) fn block_passes(
    block: Prefix,
    family: Option<Family>,
    within: Option<Prefix>,
    contains: Option<Address>,
) -> bool {
    passes(family, |family| block.family() == family)
        && passes(within, |within| within.contains(block))
        && passes(contains, |address| block.contains_address(address))
}

pub(crate) fn owner_passes(
    owner: Option<&Owner>,
    exact: Option<&Owner>,
    prefix: Option<&Owner>,
) -> bool {
    passes(exact, |exact| owner == Some(exact))
        && passes(prefix, |prefix| {
            owner.is_some_and(|owner| prefix.covers(owner))
        })
}
