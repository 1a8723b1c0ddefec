//! Lists past and current allocations, from the records of ended allocations and the events that mark their start.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::iter;
use core::ops::ControlFlow;

use crate::record::{
    Allocation, AllocationId, Claim, EndedAllocation, EndedHolder, Holder, Pool, PoolId, TenantId,
};
use crate::state::find::{
    LIST_ROWS_EXAMINED_MAX, pool_find, pools_by_name_or_alias, tenant_find_or_reject, tenant_name,
};
use crate::state::reads::list::tenants_after;
use crate::state::reads::list_allocations::named_pools_after;
use crate::state::reads::page::{ListPageBuilder, passes_optional_filter};
use crate::state::recovery::{lost_history_error, restore_that_lost, restore_that_lost_time};
use crate::state::store::Store;
use crate::state::views::{interned_name, requester_of_event};
use crate::types::{
    Asker, Compacted, EndReason, EventId, EventKind, HistoryFilter, HistoryKey, HoldingEnd,
    HoldingView, Moment, Name, Page, PastError, Phase, Prefix, Succession,
};

use super::candidates::{ended_candidates, live_candidates};
use super::edits::{claim_values, events_of_revision, pool_values, with_earlier_values};
use super::past_allocations::{
    AllocationRecord, PastAllocation, allocation_at, succession_of_record,
};
use super::retention::events_reach;

type HistoryPageBuilder = ListPageBuilder<HoldingView, HistoryKey>;

/// Lists the ended allocations that match a filter, and then the current allocations.
/// Implements [`State::history`](crate::State::history).
pub(crate) fn history_list(
    store: &Store,
    filter: &HistoryFilter,
    after: Option<&HistoryKey>,
    limit: usize,
) -> Page<HoldingView, HistoryKey> {
    let mut builder = ListPageBuilder::new(limit);
    let flow = match after {
        None => list_ended_history(
            store,
            filter,
            store.tables().ended.first_sequence_number(),
            &mut builder,
        ),
        Some(HistoryKey::Ended(number)) => {
            list_ended_history(store, filter, number.saturating_add(1), &mut builder)
        }
        Some(HistoryKey::Held { .. }) => ControlFlow::Continue(()),
    };
    let held_after = after.filter(|key| matches!(key, HistoryKey::Held { .. }));
    let flow = match flow {
        ControlFlow::Continue(()) => list_live_history(store, filter, held_after, &mut builder),
        ControlFlow::Break(()) => flow,
    };
    builder.into_page(flow.is_break())
}

/// Returns the key after which the history lists the blocks freed at `revision` or later; `None` means from the start.
/// Implements [`State::history_before`](crate::State::history_before).
pub(crate) fn history_before(store: &Store, revision: u64) -> Option<HistoryKey> {
    let first = store
        .tables()
        .ended
        .partition_point(|ended| ended.gone < revision);
    first.checked_sub(1).map(HistoryKey::Ended)
}

fn list_ended_history(
    store: &Store,
    filter: &HistoryFilter,
    first: u64,
    builder: &mut HistoryPageBuilder,
) -> ControlFlow<()> {
    let ring = &store.tables().ended;
    let after = revision_before(store, filter.since);
    let first = first.max(ring.partition_point(|ended| ended.gone <= after));
    let candidates = |steps_max| {
        let numbers = ended_candidates(store, filter, steps_max)?.into_iter();
        let keyed = numbers.map(|number| (HistoryKey::Ended(number), number));
        Some(keyed.collect())
    };
    let item_of = |number| {
        let ended = ring.get(number)?;
        ended_allocation_matches(store, ended, filter)
            .then(|| history_item(store, AllocationRecord::Ended(ended), filter))?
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
    store: &Store,
    filter: &HistoryFilter,
    after: Option<&HistoryKey>,
    builder: &mut HistoryPageBuilder,
) -> ControlFlow<()> {
    let own = match &filter.tenant {
        Some(tenant) => match tenant_find_or_reject(store, tenant) {
            Ok(tenant) => Some(tenant),
            Err(_) => return ControlFlow::Continue(()),
        },
        None => None,
    };
    let position = match after {
        Some(HistoryKey::Held { tenant, pool, cidr }) => Some((tenant, pool, *cidr)),
        Some(HistoryKey::Ended(_)) | None => None,
    };
    // A tenant's allocations in other tenants' pools are listed last. If the key names another tenant, the list has
    // reached that last part, so continue there.
    if let Some((own, (tenant, _, cidr))) = own.zip(position)
        && tenant != tenant_name(store, own)
    {
        return list_cross_tenant_history(store, own, Some(cidr), filter, builder);
    }
    let candidates = |steps_max| {
        let all = own.is_none().then(|| tenants_after(store, None));
        let tenants = own.into_iter().chain(all.into_iter().flatten());
        let mut ids = live_candidates(store, tenants, filter, steps_max)?;
        ids.retain(|id| own.is_none_or(|own| store.pool(store.allocation(*id).pool).tenant == own));
        Some(
            ids.into_iter()
                .map(|id| (live_key(store, id), id))
                .collect(),
        )
    };
    let item_of = |id| live_item(store, id, filter);
    builder.fill(after, candidates, item_of, |builder| {
        scan_live_history(store, own, position, filter, builder)
    })?;
    match own {
        Some(own) => list_cross_tenant_history(store, own, None, filter, builder),
        None => ControlFlow::Continue(()),
    }
}

/// Adds to the page the current allocations after a position, pool by pool, from the pools of the tenant `own` or, with
/// `None`, of all tenants.
fn scan_live_history(
    store: &Store,
    own: Option<TenantId>,
    after: Option<(&Name, &Name, Prefix)>,
    filter: &HistoryFilter,
    builder: &mut HistoryPageBuilder,
) -> ControlFlow<()> {
    let at = after.and_then(|(tenant, pool, cidr)| {
        Some((tenant_find_or_reject(store, tenant).ok()?, pool, cidr))
    });
    let begun =
        at.and_then(|(tenant, pool, cidr)| Some((pool_find(store, tenant, pool)?, Some(cidr))));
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
    let named = filter.pool.as_ref().filter(|_| own.is_some());
    let pools = (tenant_begun.into_iter().chain(others))
        .flat_map(|(tenant, pool)| named_pools_after(store, tenant, named, pool));
    for (pool, from) in begun.into_iter().chain(pools.map(|pool| (pool, None))) {
        list_pool_history(store, pool, from, filter, builder)?;
    }
    ControlFlow::Continue(())
}

/// Adds to the page a tenant's allocations in other tenants' pools, starting after the block `after`. Stops when the
/// page is full, but never between two allocations of one block.
fn list_cross_tenant_history(
    store: &Store,
    tenant: TenantId,
    after: Option<Prefix>,
    filter: &HistoryFilter,
    builder: &mut HistoryPageBuilder,
) -> ControlFlow<()> {
    let after = after.map(|cidr| (cidr, AllocationId::MAX));
    let mut all = store
        .index()
        .cross_tenant
        .allocations_after(tenant, after)
        .peekable();
    let few = (all.peek())
        .and_then(|_| live_candidates(store, iter::once(tenant), filter, LIST_ROWS_EXAMINED_MAX));
    let rows: Box<dyn Iterator<Item = (Prefix, AllocationId)>> = match few {
        None => Box::new(all),
        Some(ids) => {
            let elsewhere = ids.into_iter().filter_map(|id| {
                let allocation = store.allocation(id);
                (store.pool(allocation.pool).tenant != tenant).then_some((allocation.block, id))
            });
            let ordered: BTreeSet<_> = elsewhere.filter(|row| Some(*row) > after).collect();
            Box::new(ordered.into_iter())
        }
    };
    let mut last = None;
    for (cidr, id) in rows {
        if builder.is_full() && last != Some(cidr) {
            return ControlFlow::Break(());
        }
        last = Some(cidr);
        builder.add_examined_row(live_key(store, id), live_item(store, id, filter));
    }
    ControlFlow::Continue(())
}

/// Adds to the page one pool's allocations, starting after the block `after`, until the page is full.
fn list_pool_history(
    store: &Store,
    id: PoolId,
    after: Option<Prefix>,
    filter: &HistoryFilter,
    builder: &mut HistoryPageBuilder,
) -> ControlFlow<()> {
    let pool = store.pool(id);
    let may_hold = passes_optional_filter(filter.space.as_ref(), |space| pool.space == *space)
        && passes_optional_filter(filter.pool.as_ref(), |wanted| {
            pool.spec.name == *wanted || pool.spec.alias(wanted).is_some()
        });
    if may_hold {
        let (nodes, first) = (&store.index().nodes, after.map(Prefix::first));
        (store.pool_index(id)).visit_allocations(nodes, filter.cidr, first, &mut |id| {
            if after.is_some_and(|after| store.allocation(id).block <= after) {
                return ControlFlow::Continue(());
            }
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            builder.add_examined_row(live_key(store, id), live_item(store, id, filter));
            ControlFlow::Continue(())
        })?;
    }
    if builder.is_full() {
        return ControlFlow::Break(());
    }
    // Count the pool itself as an examined row, with a key that sorts after all of its allocations.
    builder.add_examined_row(held_key(pool, Prefix::LAST), None);
    ControlFlow::Continue(())
}

fn live_key(store: &Store, id: AllocationId) -> HistoryKey {
    let allocation = store.allocation(id);
    held_key(store.pool(allocation.pool), allocation.block)
}

fn held_key(pool: &Pool, cidr: Prefix) -> HistoryKey {
    HistoryKey::Held {
        tenant: pool.spec.tenant.clone(),
        pool: pool.spec.name.clone(),
        cidr,
    }
}

/// The history item of a current allocation; `None` if the allocation does not match the filter.
fn live_item(store: &Store, id: AllocationId, filter: &HistoryFilter) -> Option<HoldingView> {
    let allocation = store.allocation(id);
    live_allocation_matches(store, allocation, filter)
        .then(|| history_item(store, AllocationRecord::Live(allocation), filter))?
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

/// Builds the history item of an allocation, with its last and earlier values. Returns `None` for a pool's reservation,
/// or if the allocation does not match the filter's phase, `since` or labels.
fn history_item(
    store: &Store,
    record: AllocationRecord<'_>,
    filter: &HistoryFilter,
) -> Option<HoldingView> {
    let is_older = record
        .end()
        .zip(filter.since)
        .is_some_and(|((revision, at_ms), since)| match since {
            Moment::Revision(since) => revision < since,
            Moment::Time(since) => at_ms < since,
        });
    let phase = match record {
        AllocationRecord::Live(allocation) => allocation.phase,
        AllocationRecord::Ended(_) => Phase::Released,
    };
    if is_older || !passes_optional_filter(filter.phase, |wanted| wanted == phase) {
        return None;
    }
    let view = holding_view(store, &allocation_at(store, record, store.meta().revision)?)?;
    let is_seen = passes_optional_filter(filter.tenant.as_ref(), |tenant| *tenant == view.holder.0);
    let matches = filter.labels.requirements.is_empty()
        || (is_seen && filter.labels.matches_labels(&view.labels));
    matches.then(|| with_earlier_values(store, view, revision_before(store, filter.since)))
}

/// Returns the last revision before `moment`; 0 if `moment` is `None`, or is a time before which no event is retained.
fn revision_before(store: &Store, moment: Option<Moment>) -> u64 {
    let ring = &store.tables().events;
    match moment {
        None => 0,
        Some(Moment::Revision(revision)) => revision.saturating_sub(1),
        Some(Moment::Time(at_ms)) => {
            let last = ring
                .partition_point(|event| event.at_ms < at_ms)
                .checked_sub(1);
            last.and_then(|number| ring.get(number))
                .map_or(0, |event| event.revision)
        }
    }
}

/// Builds the view of a past allocation. The view includes the allocation's end, even if the end came later. Returns
/// `None` for a pool's reservation.
pub(super) fn holding_view(store: &Store, past: &PastAllocation<'_>) -> Option<HoldingView> {
    let (record, then) = (past.record, &past.then);
    let (labels, description) = match (past.child, then.claim()) {
        (Some((_, child)), _) => pool_values(child),
        (None, Some(claim)) => claim_values(claim.extras.as_deref()),
        (None, None) => claim_values(record.optional_fields()),
    };
    let (reason, gone_revision, freed) = match record {
        AllocationRecord::Ended(ended) => (ended.reason, Some(ended.gone), ended.freed),
        AllocationRecord::Live(allocation)
            if allocation.grace_period().is_some_and(|grace| grace.expired) =>
        {
            (EndReason::Expired, None, None)
        }
        AllocationRecord::Live(_) => (EndReason::Released, None, None),
    };
    let start = store.allocation_start_event(then.generation);
    Some(HoldingView {
        cidr: then.block,
        space: past.space.clone(),
        tenant: past.pool_name.0.clone(),
        pool: past.pool_name.1.clone(),
        purpose: then.purpose(),
        holder: past.holder.clone()?,
        owner: past.owner(),
        labels,
        description,
        generation: then.generation,
        phase: then.phase,
        from_ms: then.allocated_at_ms,
        from_revision: start.map(|event| event.revision),
        from_by: start.map(|event| requester_of_event(store, event)),
        end: record.end().map(|(revision, at_ms)| HoldingEnd {
            at_ms,
            revision,
            reason,
            gone_revision,
            freed,
            by: allocation_end_requester(store, revision, then.generation),
            moved: succession_of_record(store, record) == Some(Succession::Move),
        }),
        earlier: Vec::new(),
        earlier_omitted: false,
        values_unknown_before_ms: None,
    })
}

/// Returns who requested the end of an allocation at `revision`; `None` if it expired, or if the event is not found.
fn allocation_end_requester(store: &Store, revision: u64, generation: u64) -> Option<Asker> {
    let mut events = events_of_revision(store, revision).take(LIST_ROWS_EXAMINED_MAX);
    let event = events.find(|event| event.generation == generation)?;
    (event.kind != EventKind::Expired).then(|| requester_of_event(store, event))
}

/// Resolves a point in the history to a revision.
pub(super) fn resolve_history_point(store: &Store, moment: Moment) -> Result<u64, PastError> {
    let gone = |dropped: EventId| {
        let oldest = dropped.revision.saturating_add(1);
        PastError::Compacted(Compacted { oldest })
    };
    let lost_by = match moment {
        Moment::Revision(revision) => restore_that_lost(store, revision),
        Moment::Time(at_ms) => restore_that_lost_time(store, at_ms),
    };
    if let Some(restore) = lost_by {
        return Err(PastError::Compacted(lost_history_error(store, restore)));
    }
    let ring = &store.tables().events;
    let last_before = |number: u64| ring.get(number.checked_sub(1)?);
    match moment {
        Moment::Revision(revision) if revision > store.meta().revision => {
            Err(PastError::NotReached(store.meta().revision))
        }
        Moment::Revision(revision) => {
            let end = EventId::end_of(revision);
            events_reach(store, end).map_err(PastError::Compacted)?;
            Ok(revision)
        }
        Moment::Time(at_ms) => {
            let next = store
                .tables()
                .events
                .partition_point(|event| event.at_ms <= at_ms);
            let revision = match (last_before(next), store.meta().dropped) {
                (Some(_), _) if next == ring.next_sequence_number() => store.meta().revision,
                (Some(event), _) => event.revision,
                (None, Some(dropped)) if at_ms < store.meta().dropped_at_ms => {
                    return Err(gone(dropped));
                }
                (None, Some(dropped)) => dropped.revision,
                (None, None) => 0,
            };
            Ok(revision)
        }
    }
}

/// Returns the allocations of exactly `block` that ended after `revision`: those in the tenant's own pools, and those
/// that the tenant had in other tenants' pools. Examines at most [`LIST_ROWS_EXAMINED_MAX`] of each kind.
pub(super) fn allocations_ended_after<'s>(
    store: &'s Store,
    tenant: &Name,
    space: &Name,
    block: Prefix,
    revision: u64,
) -> Vec<&'s EndedAllocation> {
    let text = |name: &Name| store.interner().find(store.tables(), name.as_str());
    let (Some(tenant), Some(space)) = (text(tenant), text(space)) else {
        return Vec::new();
    };
    let (tenant, space) = (Some(tenant), Some(space));
    let first = store
        .tables()
        .ended
        .partition_point(|ended| ended.gone <= revision);
    let index = &store.index().ended;
    let own = index.sequence_numbers_of_block((tenant, space), block, first);
    let elsewhere = index.cross_tenant_numbers_of_block(tenant, block, first);
    own.take(LIST_ROWS_EXAMINED_MAX)
        .chain(elsewhere.take(LIST_ROWS_EXAMINED_MAX))
        .filter_map(|number| store.tables().ended.get(number))
        .filter(|ended| ended.space == space)
        .collect()
}
