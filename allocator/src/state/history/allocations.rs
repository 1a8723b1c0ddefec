//! Builds the history's items, from the records of allocations and the events that mark their start.

use alloc::vec::Vec;

use crate::record::EndedAllocation;
use crate::state::find::LIST_ROWS_EXAMINED_MAX;
use crate::state::past_claims::events_of_revision;
use crate::state::reads::page::passes_optional_filter;
use crate::state::recovery::{lost_history_error, restore_that_lost, restore_that_lost_time};
use crate::state::store::Store;
use crate::state::views::requester_of_event;
use crate::types::{
    Asker, Compacted, EndReason, EventId, EventKind, HistoryFilter, HoldingEnd, HoldingView,
    Moment, Name, PastError, Phase, Prefix, Succession,
};

use super::edits::{claim_values, pool_values, with_earlier_values};
use super::past_allocations::{
    AllocationRecord, PastAllocation, allocation_at, succession_of_record,
};
use super::retention::events_reach;

/// Builds the history item of an allocation, with its last and earlier values. Returns `None` for a pool's reservation,
/// or if the allocation does not match the filter's phase, `since` or labels.
pub(super) fn history_item(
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
pub(super) fn revision_before(store: &Store, moment: Option<Moment>) -> u64 {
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
