//! Lists the history: the ended allocations in the order of their end, and then the current ones by pool and address.
//!
//! An allocation that ends before the listing has reached it appears on the next page, among the current allocations.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use core::iter;
use core::ops::ControlFlow;

use crate::record::{
    Allocation, AllocationId, Claim, EndedAllocation, EndedHolder, Holder, Pool, TenantId,
};
use crate::state::find::{
    LIST_ROWS_EXAMINED_MAX, pools_by_name_or_alias, tenant_find_or_reject, tenant_name,
};
use crate::state::past_pools::{PoolAt, former_pool_of_block, parent_at, pool_named_at};
use crate::state::reads::list::tenants_after;
use crate::state::reads::listing::ListStep;
use crate::state::reads::listing::Lists;
use crate::state::reads::page::{ListPageBuilder, passes_optional_filter};
use crate::state::reads::pool_order::PoolOrder;
use crate::state::store::{State, Store};
use crate::state::views::interned_name;
use crate::types::{HistoryFilter, HistoryKey, HoldingView, Name, Page, Prefix};

use super::allocations::{history_item, revision_before};
use super::candidates::{ended_candidates, live_candidates};
use super::past_allocations::AllocationRecord;

type HistoryPageBuilder = ListPageBuilder<HoldingView, HistoryKey>;

impl Lists<'_> {
    /// Lists the allocations of claims and child pools: ended ones in the order in which their blocks were freed, then
    /// those that are active or in a grace period. Examines at most 2,000 rows.
    pub fn history(
        &self,
        filter: &HistoryFilter,
        after: Option<&HistoryKey>,
        limit: usize,
    ) -> Page<HoldingView, HistoryKey> {
        let step = &self.step;
        let mut builder = ListPageBuilder::new(limit);
        let (first, held) = match after {
            None => (0, None),
            Some(HistoryKey::Ended(number)) => (number.saturating_add(1), None),
            Some(HistoryKey::Held { .. }) => (step.listing().next_ended, after),
        };
        let flow = list_ended_history(step, filter, first, held, &mut builder);
        step.set_next_ended(match (flow, builder.last_key_mut()) {
            (ControlFlow::Break(()), Some(HistoryKey::Ended(number))) => number.saturating_add(1),
            _ => step.store.tables().ended.next_sequence_number(),
        });
        if held.is_some() {
            *builder.last_key_mut() = held.cloned();
        }
        // The position among the current allocations advances only when every ended allocation has been examined. So that
        // position still tells, when an allocation ends, whether it was listed while it was current.
        let is_full =
            flow.is_break() || list_live_history(step, filter, held, &mut builder).is_break();
        builder.into_page(is_full)
    }
}

impl State {
    /// The key from which [`Lists::history`](crate::state::Lists::history) skips all allocations that were removed before a revision. `None` means
    /// that the list starts at the beginning.
    pub fn history_before(&self, revision: u64) -> Option<HistoryKey> {
        let first = self
            .store
            .tables()
            .ended
            .partition_point(|ended| ended.gone < revision);
        first.checked_sub(1).map(HistoryKey::Ended)
    }
}

/// Adds the ended allocations from the sequence number `first` on. With `held`, the position among the current
/// allocations, adds only those that ended before the listing reached them.
fn list_ended_history(
    step: &ListStep<'_>,
    filter: &HistoryFilter,
    first: u64,
    held: Option<&HistoryKey>,
    builder: &mut HistoryPageBuilder,
) -> ControlFlow<()> {
    let (store, ring) = (step.store, &step.store.tables().ended);
    let after = revision_before(store, filter.since);
    let first = first.max(ring.partition_point(|ended| ended.gone <= after));
    if first >= ring.next_sequence_number() {
        return ControlFlow::Continue(());
    }
    let candidates = |steps_max| {
        let numbers = ended_candidates(store, filter, steps_max)?.into_iter();
        let keyed = numbers.map(|number| (HistoryKey::Ended(number), number));
        Some(keyed.collect())
    };
    let item_of = |number| {
        let ended = ring.get(number)?;
        let is_listed = !step.skips_generation(ended.generation)
            && ended_allocation_matches(store, ended, filter)
            && held.is_none_or(|held| is_ahead_of(step, ended, filter, held));
        step.skip_if(held.is_some() && !is_listed);
        is_listed.then(|| history_item(store, AllocationRecord::Ended(ended), filter))?
    };
    let before_first = first.checked_sub(1).map(HistoryKey::Ended);
    builder.fill(before_first.as_ref(), candidates, item_of, |builder| {
        for number in first.max(ring.first_sequence_number())..ring.next_sequence_number() {
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            builder.add_examined_row(HistoryKey::Ended(number), item_of(number));
        }
        ControlFlow::Continue(())
    })
}

/// Whether the place that an ended allocation had among the current ones is after the position `held`.
fn is_ahead_of(
    step: &ListStep<'_>,
    ended: &EndedAllocation,
    filter: &HistoryFilter,
    held: &HistoryKey,
) -> bool {
    let (store, revision) = (step.store, step.listing().order_revision);
    let (name, last) = (|id| interned_name(store, id), ended.gone.saturating_sub(1));
    let (tenant, pool) = (name(ended.pool_tenant), name(ended.pool));
    let former = match &ended.holder {
        EndedHolder::Claim { .. } => pool_named_at(store, &tenant, &pool, last)
            .and_then(|pool| former_pool_of_block(store, (pool, last), ended.block, revision)),
        EndedHolder::Child { name: child, .. } => {
            pool_named_at(store, &name(ended.tenant), child, last)
                .and_then(|(id, _)| parent_at(store, id, revision))
        }
    };
    let cidr = ended.block;
    let key = former.map_or(HistoryKey::Held { tenant, pool, cidr }, |(_, pool)| {
        held_key(pool, cidr)
    });
    // A tenant's allocations in other tenants' pools come last, and only their blocks order them.
    let foreign_block = |key: &HistoryKey| match (key, &filter.tenant) {
        (HistoryKey::Held { tenant, cidr, .. }, Some(own)) if tenant != own => Some(*cidr),
        _ => None,
    };
    match (foreign_block(&key), foreign_block(held)) {
        (None, None) => key > *held,
        (block, position) => block > position,
    }
}

fn ended_allocation_matches(
    store: &Store,
    ended: &EndedAllocation,
    filter: &HistoryFilter,
) -> bool {
    let is = |id, name: &Name| store.tables().text(id) == name.as_str();
    // The filter's claim name and owner must not match a holder that belongs to another tenant.
    let seen = passes_optional_filter(filter.tenant.as_ref(), |name| is(ended.tenant, name));
    let of_claim = seen && matches!(ended.holder, EndedHolder::Claim { .. });
    let owner = ended
        .optional_fields()
        .and_then(|extras| extras.owner.as_ref());
    let owner = owner.filter(|_| seen);
    !ended.is_range_claim()
        && passes_optional_filter(filter.tenant.as_ref(), |name| {
            is(ended.tenant, name) || is(ended.pool_tenant, name)
        })
        && passes_optional_filter(filter.space.as_ref(), |name| is(ended.space, name))
        && passes_optional_filter(filter.cidr, |cidr| cidr.overlaps(ended.block))
        && passes_optional_filter(filter.claim.as_ref(), |name| {
            of_claim && ended.holder_name() == name
        })
        && passes_optional_filter(filter.pool.as_ref(), |name| {
            is(ended.pool, name) || alias_matches_ended_pool(store, ended, name)
        })
        && passes_optional_filter(filter.owner.as_ref(), |wanted| owner == Some(wanted))
}

/// Whether some current pool has both `name` and the name of the ended allocation's pool, each as its own name or as an
/// alias that covers the allocation's block.
fn alias_matches_ended_pool(store: &Store, ended: &EndedAllocation, name: &Name) -> bool {
    if store.index().aliases.is_empty() {
        return false;
    }
    let (tenant, then) = (
        interned_name(store, ended.pool_tenant),
        interned_name(store, ended.pool),
    );
    let pools = pools_by_name_or_alias(store, &tenant, &then).unwrap_or_default();
    pools.into_iter().any(|id| {
        let spec = &store.pool(id).spec;
        spec.matches_name_or_alias(name, ended.block)
            && spec.matches_name_or_alias(&then, ended.block)
    })
}

/// Adds to the page the current allocations after the key `after`, which must not be the key of an ended allocation.
fn list_live_history(
    step: &ListStep<'_>,
    filter: &HistoryFilter,
    after: Option<&HistoryKey>,
    builder: &mut HistoryPageBuilder,
) -> ControlFlow<()> {
    let store = step.store;
    let find = |tenant| tenant_find_or_reject(store, tenant);
    let Ok(own) = filter.tenant.as_ref().map(find).transpose() else {
        return ControlFlow::Continue(());
    };
    let position = match after {
        Some(HistoryKey::Held { tenant, pool, cidr }) => Some((tenant, pool, *cidr)),
        Some(HistoryKey::Ended(_)) | None => None,
    };
    let order = &match (own, position.and_then(|(tenant, ..)| find(tenant).ok())) {
        (Some(own), _) => PoolOrder::new(step, own, after),
        (None, Some(begun)) => PoolOrder::by_pool_tenant(step, begun),
        (None, None) => PoolOrder::current(step),
    };
    let list = LiveHistory {
        step,
        order,
        filter,
        own,
    };
    // A tenant's allocations in other tenants' pools are listed last. If the key names another tenant, the list has
    // reached that last part, so continue there.
    if let Some((own, (tenant, _, cidr))) = own.zip(position)
        && tenant != tenant_name(store, own)
    {
        return list.scan_cross_tenant(own, Some(cidr), builder);
    }
    let candidates = |steps_max| {
        let all = own.is_none().then(|| tenants_after(store, None));
        let tenants = own.into_iter().chain(all.into_iter().flatten());
        let ids = live_candidates(store, tenants, filter, steps_max)?;
        let keyed = ids.into_iter().filter_map(|id| {
            let (_, pool) = order.pool_of(id)?;
            own.is_none_or(|own| pool.tenant == own)
                .then(|| (held_key(pool, store.allocation(id).block), id))
        });
        Some(keyed.collect())
    };
    let item_of = |id| list.item(id);
    let flow = builder.fill(after, candidates, item_of, |builder| {
        list.scan(position, builder)
    });
    if let Some(HistoryKey::Held { tenant, .. }) = builder.last_key_mut()
        && tenant_find_or_reject(store, tenant).is_ok_and(|id| order.revision_for(id).is_none())
    {
        step.use_current_order();
    }
    flow?;
    own.map_or(ControlFlow::Continue(()), |own| {
        list.scan_cross_tenant(own, None, builder)
    })
}

/// The current allocations of the history, in one step of a listing.
struct LiveHistory<'s> {
    step: &'s ListStep<'s>,
    order: &'s PoolOrder<'s>,
    filter: &'s HistoryFilter,
    /// The tenant of the filter; `None` in a list of all tenants.
    own: Option<TenantId>,
}

impl LiveHistory<'_> {
    /// Adds to the page the allocations after a position, pool by pool.
    fn scan(
        &self,
        after: Option<(&Name, &Name, Prefix)>,
        builder: &mut HistoryPageBuilder,
    ) -> ControlFlow<()> {
        let (store, order, own) = (self.step.store, self.order, self.own);
        let at = after.and_then(|(tenant, pool, cidr)| {
            Some((tenant_find_or_reject(store, tenant).ok()?, pool, cidr))
        });
        if let Some((tenant, name, cidr)) = at {
            let row = (name, order.pool_named(tenant, name));
            self.scan_pool(tenant, row, Some(cidr), builder)?;
        }
        let tenant_begun = match after {
            Some(_) => at.map(|(tenant, pool, _)| (tenant, Some(pool))),
            None => own.map(|tenant| (tenant, None)),
        };
        let others = own
            .is_none()
            .then(|| tenants_after(store, after.map(|(tenant, ..)| tenant)));
        let others = others.into_iter().flatten().map(|tenant| (tenant, None));
        // Skip to the filter's pool only in a list of one tenant. A list of all tenants visits every pool, because each
        // visited pool counts as a row, which limits the number of tenants that one page examines.
        let named = self.filter.pool.as_ref().filter(|_| own.is_some());
        for (tenant, after) in tenant_begun.into_iter().chain(others) {
            for row in order.pools_after(tenant, named, after) {
                self.scan_pool(tenant, row, None, builder)?;
            }
        }
        ControlFlow::Continue(())
    }

    /// Adds to the page one pool's allocations, starting after the block `after`, until the page is full.
    fn scan_pool(
        &self,
        tenant: TenantId,
        (name, pool): (&Name, Option<PoolAt<'_>>),
        after: Option<Prefix>,
        builder: &mut HistoryPageBuilder,
    ) -> ControlFlow<()> {
        let (tenant, filter) = (tenant_name(self.step.store, tenant), self.filter);
        let mut add = |cidr, id: Option<AllocationId>| {
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            let (tenant, pool) = (tenant.clone(), name.clone());
            let item = id.and_then(|id| self.item(id));
            builder.add_examined_row(HistoryKey::Held { tenant, pool, cidr }, item);
            ControlFlow::Continue(())
        };
        let may_hold = |(_, pool): &PoolAt<'_>| {
            !self.step.skips_content(pool)
                && passes_optional_filter(filter.space.as_ref(), |space| pool.space == *space)
                && passes_optional_filter(filter.pool.as_ref(), |wanted| {
                    pool.spec.name == *wanted || pool.spec.alias(wanted).is_some()
                })
        };
        if let Some(pool) = pool.filter(may_hold) {
            self.order
                .visit_allocations(pool, filter.cidr, after, &mut add)?;
        }
        // Count the pool itself as an examined row, with a key that sorts after all of its allocations.
        add(Prefix::LAST, None)
    }

    /// Adds to the page a tenant's allocations in other tenants' pools, starting after the block `after`. Stops when the
    /// page is full, but never between two allocations of one block.
    fn scan_cross_tenant(
        &self,
        tenant: TenantId,
        after: Option<Prefix>,
        builder: &mut HistoryPageBuilder,
    ) -> ControlFlow<()> {
        let (store, after) = (self.step.store, after.map(|cidr| (cidr, AllocationId::MAX)));
        let mut all = self.order.cross_tenant_after(tenant, after).peekable();
        let few = (all.peek()).and_then(|_| {
            live_candidates(
                store,
                iter::once(tenant),
                self.filter,
                LIST_ROWS_EXAMINED_MAX,
            )
        });
        // A claim never changes to a pool of another tenant, so its current pool gives the right key.
        let pool_of = |id| match store.allocation(id).holder {
            Holder::Child { .. } => Some(self.order.pool_of(id)?.1),
            _ => Some(store.pool(store.allocation(id).pool)),
        };
        let rows: Box<dyn Iterator<Item = (Prefix, AllocationId)>> = match few {
            None => Box::new(all),
            Some(ids) => {
                let rows = ids.into_iter().map(|id| (store.allocation(id).block, id));
                let ordered: BTreeSet<_> = rows.filter(|row| Some(*row) > after).collect();
                Box::new(ordered.into_iter())
            }
        };
        let mut last = None;
        for (cidr, id) in rows {
            let Some(pool) = pool_of(id).filter(|pool| pool.tenant != tenant) else {
                continue;
            };
            if builder.is_full() && last != Some(cidr) {
                return ControlFlow::Break(());
            }
            last = Some(cidr);
            builder.add_examined_row(held_key(pool, cidr), self.item(id));
        }
        ControlFlow::Continue(())
    }

    /// The history item of a current allocation; `None` if the allocation is not in the list.
    fn item(&self, id: AllocationId) -> Option<HoldingView> {
        let (store, allocation) = (self.step.store, self.step.store.allocation(id));
        let is_listed = !self.step.skips_holding(allocation)
            && live_allocation_matches(store, allocation, self.filter);
        let item = is_listed
            .then(|| history_item(store, AllocationRecord::Live(allocation), self.filter))??;
        // Another tenant's child pool may have moved out of the tenant's pools since the order revision.
        let is_seen = |own: &Name| *own == item.tenant || *own == item.holder.0;
        passes_optional_filter(self.filter.tenant.as_ref(), is_seen).then_some(item)
    }
}

fn held_key(pool: &Pool, cidr: Prefix) -> HistoryKey {
    HistoryKey::Held {
        tenant: pool.spec.tenant.clone(),
        pool: pool.spec.name.clone(),
        cidr,
    }
}

fn live_allocation_matches(store: &Store, allocation: &Allocation, filter: &HistoryFilter) -> bool {
    // The filter's claim name and owner must not match a holder that belongs to another tenant.
    let seen =
        |tenant: &Name| passes_optional_filter(filter.tenant.as_ref(), |name| name == tenant);
    let claim = allocation
        .claim()
        .filter(|claim| seen(tenant_name(store, claim.tenant)));
    let owner = match &allocation.holder {
        Holder::Claim(_) => claim.and_then(Claim::owner),
        Holder::Child { pool } => {
            let spec = &store.pool(*pool).spec;
            spec.owner.as_ref().filter(|_| seen(&spec.tenant))
        }
        Holder::Reservation { .. } => None,
    };
    let pool = store.pool(allocation.pool);
    passes_optional_filter(filter.space.as_ref(), |space| pool.space == *space)
        && passes_optional_filter(filter.cidr, |cidr| cidr.overlaps(allocation.block))
        && passes_optional_filter(filter.pool.as_ref(), |name| {
            pool.spec.matches_name_or_alias(name, allocation.block)
        })
        && passes_optional_filter(filter.claim.as_ref(), |name| {
            claim.is_some_and(|claim| claim.name == *name)
        })
        && passes_optional_filter(filter.owner.as_ref(), |wanted| owner == Some(wanted))
        // Test a claim's labels here to save work. `history_item` tests the labels of every holder, but only after it
        // has built the view.
        && claim.is_none_or(|claim| filter.labels.matches(|key| claim.label(key)))
}
