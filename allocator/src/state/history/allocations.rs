//! Lists past and current allocations, from the records of ended allocations and the events that mark their start.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::record::{
    Allocation, AllocationId, Claim, EndedAllocation, EndedHolder, Holder, PoolId, TenantId,
};
use crate::state::find::{
    LIST_ROWS_EXAMINED_MAX, pool_find, pools_by_name_or_alias, tenant_find_or_reject, tenant_name,
};
use crate::state::reads::list::{pools_after, tenants_after};
use crate::state::reads::page::{ListPageBuilder, passes_optional_filter};
use crate::state::recovery::{lost_history_error, restore_that_lost, restore_that_lost_time};
use crate::state::store::Store;
use crate::state::views::{interned_name, requester_of_event};
use crate::types::{
    Address, Asker, Compacted, EndReason, EventId, EventKind, HistoryFilter, HistoryKey,
    HoldingEnd, HoldingView, Moment, Name, Page, PastError, Phase, Prefix, Succession,
};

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
    let held_after = match after {
        Some(HistoryKey::Held { tenant, pool, cidr }) => Some((tenant, pool, *cidr)),
        _ => None,
    };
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
    for number in
        first.max(ring.partition_point(|ended| ended.gone <= after))..ring.next_sequence_number()
    {
        let Some(ended) = ring.get(number) else {
            break;
        };
        if builder.is_full() {
            return ControlFlow::Break(());
        }
        let item = ended_allocation_matches(store, ended, filter)
            .then(|| history_item(store, AllocationRecord::Ended(ended), filter))
            .flatten();
        builder.add_examined_row(HistoryKey::Ended(number), item);
    }
    ControlFlow::Continue(())
}

fn ended_allocation_matches(
    store: &Store,
    ended: &EndedAllocation,
    filter: &HistoryFilter,
) -> bool {
    let is = |id, name: &Name| store.tables().text(id) == name.as_str();
    // A filter does not match the names and owners of another tenant's holders.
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

/// Whether one current pool has both `name` and the name of the ended allocation's pool, each as its own name or as an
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

fn list_live_history(
    store: &Store,
    filter: &HistoryFilter,
    after: Option<(&Name, &Name, Prefix)>,
    builder: &mut HistoryPageBuilder,
) -> ControlFlow<()> {
    let own = match &filter.tenant {
        Some(tenant) => match tenant_find_or_reject(store, tenant) {
            Ok(tenant) => Some(tenant),
            Err(_) => return ControlFlow::Continue(()),
        },
        None => None,
    };
    // A tenant's allocations in other tenants' pools come last. A key that names another tenant points into that part.
    let elsewhere = own.and_then(|own| {
        let (tenant, _, cidr) = after?;
        (tenant != tenant_name(store, own)).then_some((own, cidr))
    });
    if let Some((own, cidr)) = elsewhere {
        return list_cross_tenant_history(store, own, Some(cidr), filter, builder);
    }
    let at = after.and_then(|(tenant, pool, cidr)| {
        Some((tenant_find_or_reject(store, tenant).ok()?, pool, cidr))
    });
    let begun =
        at.and_then(|(tenant, pool, cidr)| Some((pool_find(store, tenant, pool)?, Some(cidr))));
    let tenant_begun = match after {
        Some((tenant, pool, _)) => {
            let id = tenant_find_or_reject(store, tenant).ok();
            id.map(|id| (id, Some(pool)))
        }
        None => own.map(|tenant| (tenant, None)),
    };
    let rest = tenant_begun
        .into_iter()
        .flat_map(|(tenant, pool)| pools_after(store, tenant, pool));
    let others = own.is_none().then(|| {
        let tenants = tenants_after(store, after.map(|(tenant, ..)| tenant));
        tenants.flat_map(|tenant| pools_after(store, tenant, None))
    });
    let pools = rest
        .chain(others.into_iter().flatten())
        .map(|pool| (pool, None));
    for (pool, from) in begun.into_iter().chain(pools) {
        list_pool_history(store, pool, from, filter, builder)?;
    }
    match own {
        Some(own) => list_cross_tenant_history(store, own, None, filter, builder),
        None => ControlFlow::Continue(()),
    }
}

/// Adds a tenant's allocations in other tenants' pools, after a block. Stops when the page is full, but never
/// between two allocations of one block.
fn list_cross_tenant_history(
    store: &Store,
    tenant: TenantId,
    after: Option<Prefix>,
    filter: &HistoryFilter,
    builder: &mut HistoryPageBuilder,
) -> ControlFlow<()> {
    let after = after.map(|cidr| (cidr, AllocationId::MAX));
    let mut last = None;
    for (cidr, id) in store.index().cross_tenant.allocations_after(tenant, after) {
        if builder.is_full() && last != Some(cidr) {
            return ControlFlow::Break(());
        }
        last = Some(cidr);
        let allocation = store.allocation(id);
        let pool = store.pool(allocation.pool);
        let passes = passes_optional_filter(filter.space.as_ref(), |space| pool.space == *space)
            && live_allocation_matches(store, allocation, filter);
        let item = passes
            .then(|| history_item(store, AllocationRecord::Live(allocation), filter))
            .flatten();
        let key = HistoryKey::Held {
            tenant: pool.spec.tenant.clone(),
            pool: pool.spec.name.clone(),
            cidr,
        };
        builder.add_examined_row(key, item);
    }
    ControlFlow::Continue(())
}

/// Adds one pool's allocations after a block, until the page is full.
fn list_pool_history(
    store: &Store,
    id: PoolId,
    after: Option<Prefix>,
    filter: &HistoryFilter,
    builder: &mut HistoryPageBuilder,
) -> ControlFlow<()> {
    let pool = store.pool(id);
    let (tenant, name) = (&pool.spec.tenant, &pool.spec.name);
    let key = |cidr| HistoryKey::Held {
        tenant: tenant.clone(),
        pool: name.clone(),
        cidr,
    };
    let may_hold = passes_optional_filter(filter.space.as_ref(), |space| pool.space == *space)
        && passes_optional_filter(filter.pool.as_ref(), |wanted| {
            name == wanted || pool.spec.alias(wanted).is_some()
        });
    let tries = &store.pool_index(id).tries;
    for trie in tries {
        let block = trie.cidr();
        if !may_hold || !passes_optional_filter(filter.cidr, |cidr| cidr.overlaps(block)) {
            continue;
        }
        let nodes = &store.index().nodes;
        let mut visit = |id: AllocationId| {
            let allocation = store.allocation(id);
            if after.is_some_and(|after| allocation.block <= after) {
                return ControlFlow::Continue(());
            }
            if builder.is_full() {
                return ControlFlow::Break(());
            }
            let passes = live_allocation_matches(store, allocation, filter);
            let item = passes
                .then(|| history_item(store, AllocationRecord::Live(allocation), filter))
                .flatten();
            builder.add_examined_row(key(allocation.block), item);
            ControlFlow::Continue(())
        };
        let inside = filter.cidr.filter(|cidr| block.contains(*cidr));
        let around = inside.and_then(|cidr| trie.covering_allocation(nodes, cidr));
        if let Some(id) = around {
            visit(id)?;
            continue;
        }
        let first = filter.cidr.map(|cidr| block.first().max(cidr.first()));
        let first = first.max(after.map(Prefix::first));
        let mut beyond = false;
        let flow = trie.visit_allocations_from(nodes, first, &mut |id| {
            let begins = store.allocation(id).block.first();
            beyond = filter.cidr.is_some_and(|cidr| begins > cidr.last());
            if beyond {
                return ControlFlow::Break(());
            }
            visit(id)
        });
        if !beyond {
            flow?;
        }
    }
    if builder.is_full() {
        return ControlFlow::Break(());
    }
    // The pool counts as a row too, with a key after all of its allocations.
    let last = Prefix::single(Address::from([u8::MAX; 16]));
    builder.add_examined_row(key(last), None);
    ControlFlow::Continue(())
}

fn live_allocation_matches(store: &Store, allocation: &Allocation, filter: &HistoryFilter) -> bool {
    // A filter does not match the names and owners of another tenant's holders.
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
    let pool = &store.pool(allocation.pool).spec;
    passes_optional_filter(filter.cidr, |cidr| cidr.overlaps(allocation.block))
        && passes_optional_filter(filter.pool.as_ref(), |name| {
            pool.matches_name_or_alias(name, allocation.block)
        })
        && passes_optional_filter(filter.claim.as_ref(), |name| {
            claim.is_some_and(|claim| claim.name == *name)
        })
        && passes_optional_filter(filter.owner.as_ref(), |wanted| owner == Some(wanted))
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
